//! The tests that never wait: pure functions, screens in memory, and the engine in virtual time.
//! Folders are named after topics. The tests that start dropscale or a server are in `real_time`,
//! which cargo runs separately, so that these tests cannot slow them down.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a test fails by panicking"
)]

mod account;
mod alerts;
mod api_variants;
mod architecture;
mod backtest;
mod command_output;
mod compatibility;
mod config;
mod deploy;
mod docs;
mod logs;
mod observe;
mod policy;
mod queue_workers;
mod random;
mod recording;
mod scaling;
mod sentences;
mod setup;
mod simulator;
#[path = "../support/mod.rs"]
mod support;
mod trace;
mod tui;
mod worker;
