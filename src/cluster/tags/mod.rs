//! The tags in which dropscale keeps its state.

pub(super) mod backoff;
pub(super) mod cooldown;
pub(super) mod fields;
pub mod legacy;
pub(super) mod limits;
pub(super) mod lock;
pub(super) mod lost;
pub(super) mod operation;
pub(super) mod presence;
pub(super) mod scalings;
pub(super) mod tag;
