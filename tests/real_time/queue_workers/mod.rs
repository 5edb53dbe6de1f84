//! Clusters of queue workers, which have no load balancer.

pub mod commands;
mod metrics;

pub use crate::support::common::workers_configuration as configuration;
