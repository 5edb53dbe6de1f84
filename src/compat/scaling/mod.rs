//! Adds and removes clones, and finishes operations that were interrupted. A [`Scaler`] runs an
//! [`Operation`].

mod operation;
mod scaler;

pub use operation::{Change, Operation, Plan, change_to_count};
#[doc(hidden)]
pub use operation::{Intent, Order};
pub use scaler::{Scaler, delete_tags};

pub use crate::control::scaling::*;
#[doc(hidden)]
pub use crate::model::findings::{
    Finding, FindingGroup, FindingKey, FindingKind, Level, ReleaseFinding, findings,
    group_findings, other_limits,
};
