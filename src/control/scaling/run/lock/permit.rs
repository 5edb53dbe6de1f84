//! The only way in which a step can write to the cloud. No type can prove that a lock is still valid,
//! because it expires with time. A [`Permit`] proves that the request was made directly after a
//! check, so await that request at once.
//!
//! | to write | use |
//! |---|---|
//! | once, and handle the error yourself | [`DropletWork::permit`] |
//! | until it works, if the request is safe to repeat | [`DropletWork::change`], `tag` or `untag` |
//! | once, if a failure is harmless | `Run::attempt`, which does not check the lock's age |
//!
//! An operation that has not taken the lock, such as a pause, passes every check.

use std::marker::PhantomData;
use std::time::Duration;

use super::ClusterLock;
use crate::control::scaling::firewalls::FirewallError;
use crate::control::scaling::result::OperationError;
use crate::control::scaling::run::{DropletWork, Request};
use crate::io::cloud::{ActionId, Cloud, CloudError, ConsistentCloud, NewDroplet, RebootMethod};
use crate::model::cluster::{Droplet, DropletId, FirewallExtension, LoadBalancerId};

/// Permits one change. Operations are `Send` and a permit is not, so holding one across an `await`
/// does not compile. Its methods are not `async`, so that their futures do not contain it.
#[must_use]
pub struct Permit<'a> {
    cloud: &'a ConsistentCloud,
    not_send: PhantomData<*const ()>,
}

impl<'a> Permit<'a> {
    fn new(lock: &'a ClusterLock) -> Self {
        Self { cloud: &lock.cloud, not_send: PhantomData }
    }

    pub fn create_droplet(self, new: &'a NewDroplet) -> Request<'a, Droplet> {
        self.cloud.create_droplet(new)
    }

    pub fn delete_droplet(self, id: DropletId) -> Request<'a> {
        self.cloud.delete_droplet(id)
    }

    pub fn shut_down(self, id: DropletId) -> Request<'a, Option<ActionId>> {
        self.cloud.shut_down(id)
    }

    pub fn power_on(self, id: DropletId) -> Request<'a, Option<ActionId>> {
        self.cloud.power_on(id)
    }

    pub fn reboot(self, id: DropletId, method: RebootMethod) -> Request<'a, ActionId> {
        self.cloud.reboot(id, method)
    }

    pub fn assign_to_project(self, project: &'a str, id: DropletId) -> Request<'a> {
        self.cloud.assign_to_project(project, id)
    }

    pub fn attach(self, balancer: &'a LoadBalancerId, droplets: &'a [DropletId]) -> Request<'a> {
        self.cloud.attach(balancer, droplets)
    }

    pub fn detach(self, balancer: &'a LoadBalancerId, droplets: &'a [DropletId]) -> Request<'a> {
        self.cloud.detach(balancer, droplets)
    }

    pub fn create_tag(self, tag: &'a str) -> Request<'a> {
        self.cloud.create_tag(tag)
    }

    pub fn delete_tag(self, tag: &'a str) -> Request<'a> {
        self.cloud.delete_tag(tag)
    }

    pub fn tag_droplet(self, tag: &'a str, id: DropletId) -> Request<'a> {
        self.cloud.tag_droplet(tag, id)
    }

    pub fn add_tag(self, tag: &'a str, id: DropletId) -> Request<'a> {
        self.cloud.add_tag(tag, id)
    }

    pub fn untag_droplet(self, tag: &'a str, id: DropletId) -> Request<'a> {
        self.cloud.untag_droplet(tag, id)
    }

    pub fn delete_snapshot(self, id: u64) -> Request<'a> {
        self.cloud.delete_snapshot(id)
    }

    /// Sends several requests with this one permit, because the firewalls must not stay half changed.
    pub fn extend_firewalls(
        self,
        extension: &'a FirewallExtension,
    ) -> impl Future<Output = Result<(), Box<FirewallError>>> {
        extension.apply(self.cloud)
    }
}

impl ClusterLock {
    /// Ignores the lock's age, so that an operation whose lock is about to expire can still clean up.
    pub(in crate::control::scaling::run) fn permit_to_clean_up(
        &self,
    ) -> Result<Permit<'_>, OperationError> {
        self.require_closed()?;
        Ok(Permit::new(self))
    }
}

impl DropletWork<'_> {
    /// Checks the lock. Bind the permit with `let`, and use it in the next statement.
    pub async fn permit(&self) -> Result<Permit<'_>, OperationError> {
        self.run.lock.check().await?;
        Ok(Permit::new(&self.run.lock))
    }

    /// Makes a change that is safe to repeat, and retries temporary errors.
    pub async fn change<'a, T>(
        &'a self,
        request: impl Fn(Permit<'a>) -> Request<'a, T>,
    ) -> Result<(), OperationError> {
        let patience = self.run.failures.patience(self.run.spec.timing.attach);
        self.change_until(patience, request, |response| response.map(|_| Some(()))).await?;
        Ok(())
    }

    /// Like [`Self::poll`], for a change. `check` decides which errors allow another request.
    pub async fn change_until<'a, T, R>(
        &'a self,
        timeout: Duration,
        request: impl Fn(Permit<'a>) -> Request<'a, T>,
        check: impl FnMut(Result<T, CloudError>) -> Result<Option<R>, CloudError>,
    ) -> Result<Option<R>, OperationError> {
        let lock = &self.run.lock;
        // One check is enough, because the lock only opens while all droplets wait, and this one is
        // not waiting. `poll` checks the lock's age before each request.
        lock.require_closed()?;
        self.poll(timeout, move || request(Permit::new(lock)), check).await
    }
}
