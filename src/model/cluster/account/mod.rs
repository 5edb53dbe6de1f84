//! The droplets of a whole account, in groups that are only watched.

pub(super) mod group;
pub(super) mod pool;
