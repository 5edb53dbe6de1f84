//! What a person or systemd starts: the commands, the service, and what both need of the process
//! and its console.

pub mod commands;
pub(crate) mod program;
pub mod service;

pub use program::unfinished::{ended_series, unfinished};
