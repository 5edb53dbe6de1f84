//! Clusters without a load balancer. `real` uses Redis and Prometheus.

pub mod commands;
mod metrics;
mod real;

pub use crate::common::workers_configuration as configuration;
