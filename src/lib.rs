//! `dropscale` monitors and autoscales a cluster of DigitalOcean Droplets from the terminal.
//!
//! Most people want the program. The library is for tools that reuse one of its parts:
//!
//! - [`policy`] is the scaling rule. It turns an observation of a [`cluster`] into a decision.
//! - [`observe`] reads a cluster through the [`cloud`] API, and [`scaling`] changes it.
//! - [`worker`] is the control loop, which does all of that continuously.
//! - [`simulator`] is a simulated DigitalOcean, and [`backtest`] replays recorded traffic.
//!
//! # Example
//!
//! Ask the scaling rule about a cluster that has two droplets, but a minimum of three:
//!
//! ```
//! use dropscale::policy::{Policy, ScalingAction, decide};
//! use dropscale::simulator::Scenario;
//!
//! let spec = Scenario::named("demo")?.cluster_spec();
//! let now = "2026-01-05T09:00:00Z".parse()?;
//! let observation = dropscale::backtest::cluster::observe(&spec, now, 2, None);
//!
//! let policy = Policy { min: 3, max: 10, ..Policy::default() };
//! let decision = decide(&observation, &spec, &policy);
//!
//! assert_eq!(decision.action, ScalingAction::Up);
//! assert_eq!(decision.desired, 3);
//! println!("{decision}");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Stability
//!
//! A program that uses what these pages show keeps compiling with later versions. The types here
//! therefore get no new fields or variants, and newer features exist only in the program.
//!
//! Items marked `#[doc(hidden)]` are only there for dropscale's own tests. They can change or
//! disappear in any version, unless an earlier version documented them.

#[cfg(not(unix))]
compile_error!("dropscale only runs on Linux and macOS");

// `model` has the rules, without I/O. `io` reaches the outside world, and `control` uses both to read and
// change a cluster. `app` and `tui` are what people start. `compat` only keeps the released paths and
// types, so the program's own code is never there.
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
pub use app::commands::VirtualDemo;
#[doc(hidden)]
pub use app::commands::outputs::CommandOutputs;
#[doc(hidden)]
pub use app::service::NotificationFeed;
#[doc(hidden)]
pub use compat::commands as cli;
pub use compat::glossary;
pub use compat::{commands, observe, policy, scaling, setup, worker};
#[doc(hidden)]
pub use control::recording;
pub use control::{backtest, doctor, journal};
pub use io::{cloud, logs, ssh, trace};
#[doc(hidden)]
pub use io::{hook, live};
pub use model::{cluster, findings, release};
