//! Turns an account with a droplet into a cluster.

use std::marker::PhantomData;

use crate::control::setup::ClusterBuilder;
pub use crate::control::setup::{
    Candidate, Cluster, Configured, Inventory, Proposal, ProposalError, SNAPSHOT_TIME, SetupError,
    SetupStep, Wanted, Wishes, propose,
};
use crate::control::worker::cancelled_by;
use crate::io::cloud::Cloud;
use crate::model::cluster::{Droplet, Image};

pub struct Builder<'a, C>(ClusterBuilder<'a>, PhantomData<&'a C>);

impl<'a, C: Cloud> Builder<'a, C> {
    pub fn new(cloud: &'a C, report: &'a dyn Fn(&str)) -> Self {
        Self(ClusterBuilder::new(cloud, report), PhantomData)
    }

    /// Creates everything that is missing. `stop` only ends the time during which the base droplet
    /// is off; it is powered on again first.
    pub async fn build(
        &self,
        proposal: &Proposal,
        power_off: bool,
        stop: impl Future<Output = ()>,
    ) -> Result<Cluster, SetupError> {
        cancelled_by(stop, async |stop| self.0.build(proposal, power_off, &stop).await).await
    }

    /// Takes a snapshot of a droplet, or waits for the one that is being taken.
    pub async fn take_snapshot(&self, droplet: &Droplet, name: &str) -> Result<Image, SetupError> {
        self.0.take_snapshot(droplet, name).await
    }

    /// Powers a droplet on and removes the tag that asks for it. Retries until it succeeds, unless
    /// the API refuses it.
    pub async fn power_on(&self, droplet: &Droplet) -> Result<(), SetupError> {
        self.0.power_on(droplet).await
    }
}
