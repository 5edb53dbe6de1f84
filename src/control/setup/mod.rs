//! Turns an account into a cluster that dropscale can scale. `inventory` reads the account,
//! `proposal` derives a cluster from it, and `steps` says what is missing. `builder` creates the
//! missing resources, and `snapshot` takes the snapshot, which is the longest step. `undo` removes
//! the cluster's tags.
//!
//! Nothing is remembered between runs. An interrupted run can be repeated because each one starts
//! from what exists.

mod builder;
mod ceiling;
mod certificate;
mod domain;
mod inventory;
mod names;
mod proposal;
mod snapshot;
mod snapshot_age;
mod snapshot_choice;
mod steps;
mod undo;

pub(crate) use builder::BuildStage;
pub use builder::{Builder, Cluster, SetupError};
pub(crate) use ceiling::Ceiling;
pub(crate) use certificate::{
    CertificateError, WantedCertificate, named_certificate, obtain_certificate, propose_certificate,
};
pub(crate) use domain::{is_in_zone, parse_domain};
pub use inventory::{Configured, Inventory};
pub(crate) use proposal::{Candidate, Proposal, ProposalError, Wanted};
pub use proposal::{InitOptions, propose};
pub(crate) use snapshot::{SNAPSHOT_TIME, SnapshotRelease, SnapshotTaker};
pub(crate) use steps::{SNAPSHOT_MONTHLY_PER_GB, SetupStep};
pub(crate) use undo::{TagRemoval, UndoError};

#[cfg(test)]
mod tests;
