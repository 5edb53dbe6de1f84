//! `dropscale` monitors and autoscales a cluster of DigitalOcean Droplets from the terminal.
//!
//! The library contains all code; `main.rs` only starts it. It is there for the program and its tests, and for tools that reuse the
//! scaling rule ([`policy`]) or the simulated cloud ([`simulator`]). `docs/architecture.md` explains the modules and their order.

#[cfg(not(unix))]
compile_error!("dropscale only runs on Linux and macOS");

pub mod backtest;

pub mod cloud;
pub mod cluster;
mod column;
pub mod commands;
mod compat;
pub mod config;
pub mod doctor;
pub mod findings;
pub mod glossary;
mod hang;
#[doc(hidden)]
pub mod hook;
mod input;
pub mod journal;
mod keymap;
#[doc(hidden)]
pub mod live;
pub mod logs;
mod next;
pub mod observe;
pub mod policy;
mod program;
#[doc(hidden)]
pub mod recording;
pub mod release;
mod sandbox;
pub mod scaling;
mod service;
pub mod setup;
pub mod simulator;
mod sort;
mod sources;
pub mod ssh;
mod suggest;
mod text;
pub mod trace;
pub mod tui;
pub mod worker;
mod zone;

#[doc(hidden)]
pub use commands as cli;
