//! The commands that need no cluster.

pub(super) mod completions;
pub(super) mod man;
pub(super) mod simulate;
