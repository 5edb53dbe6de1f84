//! `dropscale` monitors and autoscales a cluster of DigitalOcean Droplets from the terminal.
//!
//! The library contains all code; `main.rs` only starts it. It is there for the program and its
//! tests, and for tools that reuse the scaling rule ([`policy`]) or the simulated cloud
//! ([`simulator`]). `docs/architecture.md` explains the folders and their order.

#[cfg(not(unix))]
compile_error!("dropscale only runs on Linux and macOS");

mod app;
mod compat;
pub mod config;
#[doc(hidden)]
pub mod control;
mod io;
mod model;
pub mod simulator;
pub mod tui;
mod util;

#[doc(hidden)]
pub use compat::commands as cli;
pub use compat::{commands, observe, policy, scaling, setup, worker};
#[doc(hidden)]
pub use control::recording;
pub use control::{backtest, doctor, journal};
pub use io::{cloud, logs, ssh, trace};
#[doc(hidden)]
pub use io::{hook, live};
pub use model::{cluster, findings, release};
pub use util::glossary;
