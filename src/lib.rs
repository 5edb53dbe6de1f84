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
//! The example above and the paths of the eight modules that this page names stay, but their items
//! can change in any version, and everything else in the library is internal.

#[cfg(not(unix))]
compile_error!("dropscale only runs on Linux and macOS");

// `model` has the rules, without I/O. `io` reaches the outside world, and `control` uses both to read and
// change a cluster. `app` and `tui` are what people start. The hidden folders are only public for
// the binary and the tests.
#[doc(hidden)]
pub mod app;
#[doc(hidden)]
pub mod config;
#[doc(hidden)]
pub mod control;
#[doc(hidden)]
pub mod io;
#[doc(hidden)]
pub mod model;
pub mod simulator;
#[doc(hidden)]
pub mod tui;
#[doc(hidden)]
pub mod util;

#[doc(inline)]
pub use control::{backtest, observe, scaling, worker};
#[doc(inline)]
pub use io::cloud;
#[doc(inline)]
pub use model::{cluster, policy};
