//! The cloud as the steps of an operation see it. It has no method that writes, so a change needs a
//! `lock::Permit`.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;

use crate::control::observe::health::{self, HealthChecks};
use crate::control::observe::{SnapshotUsesError, read_snapshot_uses};
use crate::io::cloud::{
    ActionId, Cloud, CloudError, ConsistentCloud, DropletAction, ServerClock, TagSummary, Usage,
};
use crate::model::cluster::{Droplet, DropletId, LoadBalancer, LoadBalancerId, Timing};
use crate::model::release::SnapshotUses;

/// A request to the cloud, which is sent when it is awaited.
pub type Request<'a, T = ()> = BoxFuture<'a, Result<T, CloudError>>;

/// The reads of a [`ConsistentCloud`], which repeats them until they show this process's writes.
pub struct CloudReader(Arc<ConsistentCloud>);

impl CloudReader {
    pub fn new(cloud: Arc<ConsistentCloud>) -> Self {
        Self(cloud)
    }

    pub fn droplet(&self, id: DropletId) -> Request<'_, Droplet> {
        self.0.droplet(id)
    }

    pub fn droplets<'a>(&'a self, tag: &'a str) -> Request<'a, Vec<Droplet>> {
        self.0.droplets(tag)
    }

    /// Like [`Self::droplet`], but accepts a stale response instead of repeating the request.
    pub fn droplet_once(&self, id: DropletId) -> Request<'_, Droplet> {
        self.0.client().droplet(id)
    }

    /// Like [`Self::droplets`], but accepts a stale response instead of repeating the request.
    pub fn droplets_once<'a>(&'a self, tag: &'a str) -> Request<'a, Vec<Droplet>> {
        self.0.client().droplets(tag)
    }

    pub fn action(&self, id: DropletId, action: ActionId) -> Request<'_, DropletAction> {
        self.0.action(id, action)
    }

    pub fn actions(&self, id: DropletId) -> Request<'_, Vec<DropletAction>> {
        self.0.actions(id)
    }

    pub fn load_balancer<'a>(&'a self, id: &'a LoadBalancerId) -> Request<'a, LoadBalancer> {
        self.0.load_balancer(id)
    }

    pub fn tags(&self) -> Request<'_, Vec<TagSummary>> {
        self.0.tags()
    }

    pub async fn health_checks(
        &self,
        balancer: &LoadBalancer,
        known: &[&Droplet],
        timing: &Timing,
    ) -> Result<HealthChecks, CloudError> {
        health::request(&*self.0, balancer, known, timing).await
    }

    pub async fn snapshot_uses(&self) -> Result<SnapshotUses, SnapshotUsesError> {
        read_snapshot_uses(&*self.0).await
    }

    pub fn clock(&self) -> &ServerClock {
        self.0.clock()
    }

    pub fn usage(&self) -> Usage {
        self.0.usage()
    }

    pub fn lag(&self) -> Duration {
        self.0.lag()
    }

    pub fn longest_wait(&self) -> Duration {
        self.0.longest_wait()
    }

    pub fn remember(&self, droplet: &Droplet) {
        self.0.remember(droplet);
    }

    pub fn missing_tags(&self, id: DropletId) -> Vec<String> {
        self.0.missing_tags(id)
    }

    pub async fn delayed(&self) {
        self.0.delayed().await;
    }

    pub async fn settle_load_balancer(&self) {
        self.0.settle_load_balancer().await;
    }
}
