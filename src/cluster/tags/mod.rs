//! The tags in which dropscale keeps its state.

pub(super) mod backoff;
pub mod legacy;
pub(super) mod limits;
pub(super) mod lost;
pub(super) mod presence;
pub(super) mod scalings;
pub(super) mod tag;
