//! All integration tests, in one binary: each further one would link the whole crate again. Folders mirror `src`. `account`,
//! `jobs`, `kill`, `released` and `torture` test the whole program.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]

mod account;
mod architecture;
mod backtest;
mod cloud;
mod commands;
mod config;
mod databases;
mod docs;
mod doctor;
mod jobs;
mod journal;
mod kill;
mod logs;
mod observe;
mod policy;
mod recording;
mod release;
mod released;
mod rewritten_api;
mod scaling;
mod sentences;
mod service;
mod setup;
mod simulated_api;
mod simulator;
mod ssh;
mod torture;
mod trace;
mod tui;
mod worker;
