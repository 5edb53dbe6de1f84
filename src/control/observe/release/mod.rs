//! Reads what only releases need: how a new version does, and the state of the snapshots.

mod load;
pub(super) mod rebuild;
pub(super) mod snapshot_request;
pub(super) mod snapshots;
pub(super) mod trial;
