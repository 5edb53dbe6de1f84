//! The commands that deploy a new version to the droplets.

pub(super) mod deploy;
pub(super) mod hosts;
