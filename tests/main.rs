//! All integration tests, in one binary: each further one would link the whole crate again.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]

mod account;
mod adopt;
mod architecture;
mod backtest;
mod cli;
mod cli_cloud;
mod cli_habits;
mod client;
mod config;
mod config_token;
mod docs;
mod doctor;
mod init;
mod journal;
mod kill;
mod large;
mod logs;
mod observe;
mod policy;
mod rehearse;
mod release;
mod released;
mod scaling;
mod screen;
mod service;
mod setup;
mod simulated_api;
mod simulator;
mod ssh;
mod torture;
mod trace;
mod tui;
mod worker;
