//! The outside world: DigitalOcean's API, droplets over SSH, the user's commands and metrics, and
//! files with past traffic. Nothing here decides anything.

pub mod cloud;
pub mod hook;
pub mod live;
pub mod logs;
pub mod multiplexer;
pub(crate) mod sources;
pub mod ssh;
pub mod trace;
