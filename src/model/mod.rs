//! What a cluster is, and the rules for it: how many droplets it needs, how a release proceeds, and
//! what is wrong. There is no I/O and no clock here, so equal inputs always give equal results.

pub mod cluster;
pub mod findings;
pub mod ledger;
pub(crate) mod log_summary;
pub mod policy;
pub mod release;
pub(crate) mod survey;
#[cfg(test)]
mod tests;
