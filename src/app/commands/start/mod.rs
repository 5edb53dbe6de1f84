//! Commands to try dropscale, set up a cluster and check it. `init` and `doctor` share `survey`.

pub(super) mod adopt;
pub(super) mod demo;
pub(super) mod doctor;
pub(super) mod init;
mod survey;
