//! A simulated DigitalOcean account: droplets boot, take load, report metrics late, and fail.
//! `dropscale demo` runs on it, and so do the tests.
//!
//! A [`Scenario`] describes an account, and [`World`] is the account itself. `workload`, `clients`,
//! `trouble`, `application` and `machine` produce its load, `telemetry` records its metrics, and
//! `logs` and `live` derive logs and programs from them. `first_minute` has the droplets' SSH
//! servers, and `reports` other forms that the load balancer's metrics may have. [`SimulatedCloud`]
//! serves the account in memory, and `http` serves it over the real protocol. The simulator shares
//! no code with the real client, so that each checks the other.

mod access;
mod application;
mod balancer;
mod chance;
mod clients;
mod clock;
mod cloud;
mod convert;
mod database;
mod droplet;
mod error;
mod fault;
mod first_minute;
pub mod http;
mod limits;
mod live;
mod logs;
mod machine;
mod recording;
mod reports;
mod request_kind;
mod scenario;
mod scenario_file;
mod shared;
mod shell;
mod size;
mod telemetry;
mod trouble;
mod workload;
mod world;

pub(crate) use balancer::Balancer;
pub use balancer::{Member, Traffic};
pub use clock::TokioClock;
pub use cloud::SimulatedCloud;
pub use droplet::{Droplet, State};
pub use error::ApiError;
pub(crate) use fault::FaultConfig;
pub use fault::{ApiFault, Call};
pub use first_minute::{FirstMinute, SshServers};
pub use request_kind::RequestKind;
pub use scenario::Scenario;
pub(crate) use scenario_file::ScenarioError;
pub use shared::SharedWorld;
pub(crate) use shell::SimulatedShell;
pub use size::Size;
pub use telemetry::LabelledSamples;
pub(crate) use world::Action;
pub use world::{Flaw, Image, LastingFault, SimulatedRule, World};

/// The UUID of the account's team.
const TEAM_ID: &str = "5df3e3004a17e242b7c20ca6c9fc25b701a47ece";
