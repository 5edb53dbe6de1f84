//! Clusters without a load balancer.

pub mod commands;
mod metrics;

pub use crate::common::workers_configuration as configuration;
