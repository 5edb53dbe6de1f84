//! Reads what only releases need: how the droplets of a new version perform, and the state of the
//! snapshots.

pub(super) mod canary;
mod load;
pub(super) mod rebuild;
pub(super) mod snapshot_request;
pub(super) mod snapshots;
