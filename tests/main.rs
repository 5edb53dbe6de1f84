//! The tests that never wait: pure functions, screens in memory, and the engine in virtual time.
//! Folders mirror `src`. Whatever depends on the real clock is in `real_time`, which cargo runs
//! afterwards, so that these tests cannot slow it down.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a test fails by panicking"
)]

mod account;
mod architecture;
mod backtest;
mod common;
mod config;
mod days;
mod differences;
mod docs;
mod jobs;
mod logs;
mod observe;
mod policy;
mod recording;
mod release;
mod released;
mod sample;
mod scaling;
mod seeds;
mod sentences;
mod setup;
mod simulator;
mod stuck;
mod torture;
mod trace;
mod tui;
mod visitors;
mod worker;
