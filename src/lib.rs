//! `dropscale` monitors and autoscales a cluster of DigitalOcean Droplets from the terminal.
//!
//! The library contains all code; `main.rs` only starts it. Modules import only those below them: `keymap`, `glossary`,
//! `cluster`, `column`, `policy` and `trace` are at the bottom, then `cloud`, `observe`, `scaling` and `backtest`, `journal`, `worker`,
//! and on top `tui`, `commands`, `cli` and the binary. `docs/architecture.md` explains the modules and their limits.

#[cfg(not(unix))]
compile_error!("dropscale only runs on Linux and macOS");

pub mod backtest;
pub mod cli;
pub mod cloud;
pub mod cluster;
mod column;
pub mod commands;
pub mod config;
pub mod doctor;
pub mod glossary;
mod hook;
mod input;
pub mod journal;
mod keymap;
#[doc(hidden)]
pub mod live;
pub mod logs;
pub mod observe;
pub mod policy;
mod program;
pub mod release;
pub mod scaling;
mod service;
pub mod setup;
pub mod simulator;
pub mod ssh;
mod suggest;
mod text;
pub mod trace;
pub mod tui;
pub mod worker;
mod zone;
