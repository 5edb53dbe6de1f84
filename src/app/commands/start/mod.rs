//! The commands that try dropscale, set up a cluster and check it. `survey` serves two of them.

pub(super) mod adopt;
pub(super) mod demo;
pub(super) mod doctor;
pub(super) mod init;
mod survey;
