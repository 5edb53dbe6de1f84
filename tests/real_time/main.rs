//! The tests on the real clock: the binary, sockets, terminals and servers. They mostly wait, so
//! many run side by side.
//!
//! Such a test must also pass on a machine that stalls for seconds. Use `poll::PATIENCE` for every
//! deadline, and assert no duration. Use a steady scenario or a `ManualClock`, and judge samples
//! that change over time in virtual time instead. To act during a boot or a snapshot, give it the
//! duration `SKIPPED_TIME`. Act, and then move the clock forward by that time.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a test fails by panicking"
)]

mod account;
mod backtest;
mod certificates;
mod cloud;
mod commands;
mod compatibility;
mod databases;
mod deploy;
mod doctor;
mod earlier_behaviour;
mod guide;
mod journal;
mod kill;
mod launcher;
mod passthrough;
mod poll;
mod proxy;
mod queue_workers;
mod remote_api;
mod reserved_port;
mod rewritten_api;
mod servers;
mod service;
mod simulated_api;
mod simulator;
mod token;
mod token_expiry;
mod tui;

/// The parts of `support` that these tests need. Leaving out the others saves build time.
#[path = "../support"]
mod support {
    pub mod common;
    pub mod request_log;
    pub mod sample;
}
