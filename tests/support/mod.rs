//! Code that several test binaries, examples or benches share. It contains no tests, and imports no
//! other test code. `virtual_time` includes all of it, and the others list the modules they need.

pub mod actors;
pub mod common;
pub mod driving;
pub mod promises;
pub mod recorded_cluster;
pub mod release_cases;
pub mod request_log;
pub mod sample;
pub mod simulated_account;
