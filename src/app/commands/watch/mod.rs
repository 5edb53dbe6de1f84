//! The commands that show a cluster, and the start of the terminal interface.

pub(super) mod cost;
pub(super) mod history;
pub(super) mod info;
pub(super) mod interface;
pub(super) mod jobs;
pub(super) mod status;
pub(super) mod top;
