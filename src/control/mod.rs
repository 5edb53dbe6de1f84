//! Reads a cluster, applies the rules of the model, changes the cluster, and records that. Nothing
//! here knows how it is displayed.
//!
//! `observe` reads, `next` chooses the operation that is due, `scaling` carries it out, and
//! `worker` is the loop around them.

pub mod backtest;
pub mod doctor;
pub mod journal;
pub mod next;
pub mod observe;
pub mod recording;
pub mod scaling;
pub mod setup;
pub mod worker;
