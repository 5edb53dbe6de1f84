//! The tests on the real clock: the binary, sockets, terminals and servers. They mostly wait, so
//! many run side by side.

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
#[path = "../common.rs"]
mod common;
mod databases;
mod doctor;
mod earlier_behaviour;
mod guide;
mod jobs;
mod journal;
mod kill;
mod launcher;
mod passthrough;
mod poll;
mod proxy;
mod release;
mod released;
mod remote_api;
#[path = "../random/actors/run/recording.rs"]
mod request_log;
mod reserved_port;
mod rewritten_api;
#[path = "../sample.rs"]
mod sample;
mod servers;
mod service;
mod simulated_api;
mod simulator;
mod token;
mod token_expiry;
mod tui;
