//! Reads a cluster, applies the rules of the model, changes the cluster, and records that. Nothing
//! here knows how it is displayed.

pub mod backtest;
pub mod doctor;
pub mod journal;
pub(crate) mod next;
pub mod observe;
pub mod recording;
pub mod scaling;
pub mod setup;
pub mod worker;
