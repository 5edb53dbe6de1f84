//! What a person or systemd starts: the `commands` and the `service`. `program` has what both need,
//! such as options, console output and signal handling.

pub mod commands;
pub(crate) mod program;
pub mod service;

pub use program::unfinished::{ended_series, unfinished};
