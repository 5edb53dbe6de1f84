//! What droplets cost, and what a cluster has cost this month.

pub(super) mod bill;
pub(super) mod cost;
