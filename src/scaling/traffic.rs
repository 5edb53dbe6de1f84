//! Puts droplets behind the load balancer and takes them out.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::Phase;
use super::result::Stop;
use super::work::{DropletWork, TaggedClone};
use crate::cloud::{Cloud, CloudError};
use crate::cluster::{
    Droplet, DropletId, FailureClass, Health, Intake, LoadBalancer, Membership, Observation, format_duration,
};
use crate::observe::health::{Checked, OUTAGE_PATIENCE};

/// After this many responses without any health, the load balancer is assumed not to report it.
const MAX_RESPONSES_WITHOUT_HEALTH: u32 = 3;

impl<C: Cloud> DropletWork<'_, C> {
    /// Lets a new clone join the cluster, and waits until it is healthy. Returns a remark if its health is unknown.
    pub async fn join(
        &self,
        intake: Intake<'_>,
        droplet: &Droplet,
        observation: &Observation,
    ) -> Result<Option<String>, Stop> {
        let Some(balancer) = intake.load_balancer() else {
            self.enter(Phase::Health);
            return self.run_check(droplet).await.map(|()| None);
        };
        self.run_check(droplet).await?;
        self.enter(Phase::Attach);
        self.attach(balancer, droplet).await?;
        self.enter(Phase::Health);
        self.wait_for_health(balancer, droplet, observation).await
    }

    /// Adds a droplet to the load balancer, and waits until it is listed.
    pub async fn attach(&self, balancer: &LoadBalancer, droplet: &Droplet) -> Result<(), Stop> {
        let (id, ids) = (droplet.id, [droplet.id]);
        let attached = match &balancer.membership {
            // Also if it is listed, since that can be older than its detaching by an interrupted operation.
            Membership::ById => self.change(|| self.run.cloud.attach(&balancer.id, &ids)).await,
            // Most clones have had the tag since they were created, but an interrupted removal may have taken it away.
            Membership::ByTag(tag) if droplet.has_tag(tag) => Ok(()),
            Membership::ByTag(tag) => self.tag(tag, id).await,
        };
        attached.map_err(|stop| match stop {
            Stop::Failed { class: FailureClass::Refused, text } => Stop::failed(FailureClass::Attach, text),
            other => other,
        })?;
        let timeout = self.run.spec.timing.attach;
        let is_listed =
            |response: Result<LoadBalancer, CloudError>| Ok(Some(response?).filter(|lb| lb.has(id)).map(|_| ()));
        self.poll(timeout, || self.run.cloud.load_balancer(&balancer.id), is_listed).await?.ok_or_else(|| {
            let text = format!("{} did not list the droplet within {}", balancer.name, format_duration(timeout));
            Stop::failed(FailureClass::Attach, text)
        })
    }

    /// Waits until the clone is healthy. Fails only if it is known to be unhealthy at the deadline. Returns a remark if its
    /// health is unknown.
    pub async fn wait_for_health(
        &self,
        balancer: &LoadBalancer,
        droplet: &Droplet,
        observation: &Observation,
    ) -> Result<Option<String>, Stop> {
        let timing = &self.run.spec.timing;
        let others = observation.serving().map(|member| &member.droplet).filter(|other| other.id != droplet.id);
        let droplets: Vec<&Droplet> = others.chain([droplet]).collect();
        // If even the serving droplets have no results, none will come. A release needs one, and waits all the same.
        let may_give_up = droplets.len() > 1 && observation.releasing.is_none();
        let mut responses_without_health = 0_u32;
        // A result from before a command says nothing about the droplet after it.
        let is_rolling = self.run.order.kind() == super::OperationKind::ROLL;
        let returned_at = is_rolling.then(|| self.run.cloud.clock().now());
        // After an outage, a later operation continues an addition. Nothing continues a rolling command.
        let timeout = timing.health_known() + if is_rolling { OUTAGE_PATIENCE } else { Duration::ZERO };
        let deadline = Instant::now() + timing.health_known();
        let interval = timing.step_poll.max(timing.metrics_step / 8);
        let request = || async {
            let is_late = Instant::now() >= deadline;
            Ok((is_late, self.read_health(balancer, &droplets, interval).await?))
        };
        let check = |response: Result<(bool, BTreeMap<DropletId, Checked>), CloudError>| {
            let (is_late, all) = match response {
                Err(error) if !error.is_transient() => return Ok(Some(Err(error))),
                response => response?,
            };
            responses_without_health = if may_give_up && all.is_empty() { responses_without_health + 1 } else { 0 };
            let checked = all.get(&droplet.id).filter(|checked| Some(checked.at) > returned_at);
            let health = checked.map_or(Health::Unknown, |checked| checked.health);
            let is_over = is_late || responses_without_health >= MAX_RESPONSES_WITHOUT_HEALTH;
            Ok((is_over || health == Health::Healthy).then_some(Ok(health)))
        };
        match self.poll_every(interval, timeout, request, check).await?.unwrap_or(Ok(Health::Unknown)) {
            Ok(Health::Healthy) => Ok(None),
            Ok(Health::Unhealthy) => {
                let wait = format_duration(timing.health_known());
                let text = format!("{} was not healthy {wait} after joining {}", droplet.name, balancer.name);
                Err(Stop::failed(FailureClass::Health, text))
            }
            Ok(Health::Unknown) => Ok(Some("the load balancer has not reported its health yet".to_owned())),
            // The token may not be allowed to read metrics. The droplet is still attached.
            Err(error) => Ok(Some(format!("its health could not be read: {error}"))),
        }
    }

    /// How long the requests of a droplet may take after it has left the load balancer.
    pub fn drain_time(&self, balancer: Option<&LoadBalancer>) -> Duration {
        if !self.run.spec.has_load_balancer() {
            return Duration::ZERO;
        }
        let of_balancer = balancer.and_then(|balancer| balancer.request_timeout);
        of_balancer.filter(|_| self.run.policy.drains_like_balancer).unwrap_or(self.run.spec.timing.drain)
    }

    /// Takes a droplet out of the load balancer, and waits until it is out.
    pub async fn detach(&self, balancer: &LoadBalancer, id: DropletId) -> Result<(), Stop> {
        let (timeout, ids) = (self.run.spec.timing.attach, [id]);
        match &balancer.membership {
            Membership::ById if !balancer.has(id) => return Ok(()),
            Membership::ById => self.change(|| self.run.cloud.detach(&balancer.id, &ids)).await?,
            Membership::ByTag(tag) => self.change(|| self.run.cloud.untag_droplet(tag, id)).await?,
        }
        let has_left = |response: Result<LoadBalancer, CloudError>| match response {
            Ok(lb) => Ok((!lb.has(id)).then_some(())),
            Err(error) if error.is_not_found() => Ok(Some(())),
            Err(error) => Err(error),
        };
        self.poll(timeout, || self.run.cloud.load_balancer(&balancer.id), has_left).await?.ok_or_else(|| {
            let text = format!("{} still lists the droplet after {}", balancer.name, format_duration(timeout));
            Stop::failed(FailureClass::Attach, text)
        })
    }

    /// Returns the load balancer if the clone is behind it again. `scale.go` attaches the clones that it created, even if they
    /// have been detached since.
    pub async fn find_reattached(
        &self,
        balancer: Option<&LoadBalancer>,
        clone: &TaggedClone,
    ) -> Result<Option<LoadBalancer>, Stop> {
        let Some(balancer) = balancer else { return Ok(None) };
        let current = self.read(|| self.run.cloud.load_balancer(&balancer.id)).await?;
        let Some(current) = current.filter(|balancer| balancer.has(clone.id)) else { return Ok(None) };
        // To keep the clone, users remove the draining tag or protect it.
        if self.check_removable(clone).await?.is_none() {
            return Ok(None);
        }
        self.note("it was attached to the load balancer again");
        Ok(Some(current))
    }
}
