//! The tests that never wait: pure functions, screens in memory, and the engine in virtual time.
//! Folders are named after topics. The tests that start dropscale or a server are in `real_time`,
//! which cargo runs afterwards, so that these tests cannot slow them down.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a test fails by panicking"
)]

mod account;
mod alerts;
mod architecture;
mod assumptions;
mod backtest;
mod command_output;
mod common;
mod config;
mod docs;
mod driving;
mod jobs;
mod logs;
mod observe;
mod policy;
mod random;
mod recording;
mod release;
mod released;
mod sample;
mod scaling;
mod sentences;
mod setup;
mod simulation;
mod simulator;
mod trace;
mod tui;
mod worker;
