//! Checks right before each step of a removal that the cluster can still spare the clone.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::time::Instant;

use super::deletion;
use super::leave::Removal;
use crate::control::scaling::result::OperationError;
use crate::control::scaling::run::{Reads, RetryPause};
use crate::model::cluster::{
    ClusterSpec, Droplet, DropletStatus, FailureClass, Health, Member, Membership, Observation,
    Problem, elapsed,
};
use crate::model::policy::Refusal;

impl Removal<'_> {
    /// Reads the cluster, and refuses if the clone is needed: others may have failed since the plan
    /// was made.
    pub async fn read_if_spare(&self) -> Result<Arc<Observation>, OperationError> {
        let mut observation = self.work.read_cluster().await?;
        if self.may_get_work(&observation) {
            observation = self.require_health(observation).await?;
        }
        self.check_minimum(&observation)?;
        Ok(observation)
    }

    fn may_get_work(&self, observation: &Observation) -> bool {
        let Some(member) = observation.member(self.clone.id) else { return false };
        let balancer = observation.load_balancer.as_ref();
        balancer.is_some_and(|balancer| balancer.has(self.clone.id))
            || may_serve(member, observation, &self.work.run.spec)
    }

    /// Repeats the read of the cluster until it includes the health checks, which a recovery's
    /// reads may omit. Without them, it is unknown whether the clone can be spared.
    pub async fn require_health(
        &self,
        mut observation: Arc<Observation>,
    ) -> Result<Arc<Observation>, OperationError> {
        let run = self.work.run;
        if !matches!(run.options.reads, Reads::HealthIfPossible) {
            return Ok(observation);
        }

        let deadline = Instant::now() + run.failures.patience(run.spec.timing.attach);
        let mut retry = RetryPause::new(&run.spec.timing);
        let is_unread = |problem: &&Problem| matches!(problem, Problem::MetricsUnread { .. });
        while let Some(problem) = observation.problems.iter().find(is_unread) {
            if Instant::now() >= deadline {
                return Err(OperationError::failed(FailureClass::Api, problem.what()));
            }
            self.work.wait(retry.after_failure()).await?;
            observation = self.work.read_cluster().await?;
        }
        Ok(observation)
    }

    fn check_minimum(&self, observation: &Observation) -> Result<(), Refusal> {
        let id = self.clone.id;
        let Some(member) = observation.member(id) else { return Ok(()) };
        if may_serve(member, observation, &self.work.run.spec) {
            return self.check_others(observation);
        }
        let is_listed = observation.load_balancer.as_ref().is_some_and(|balancer| balancer.has(id));
        if !is_listed || member.is_failing_trial(&self.work.run.spec) {
            return Ok(());
        }
        self.check_mass_failure(observation)
    }

    /// Refuses unless enough healthy droplets serve without this one.
    pub fn check_others(&self, observation: &Observation) -> Result<(), Refusal> {
        let mut leaving = BTreeSet::from([self.clone.id]);
        if self.options.is_simultaneous {
            leaving.extend(self.work.run.progress.droplets());
        }
        let min = self.work.run.policy.in_force(observation).min;
        if !observation.can_spare_all(&leaving, min) {
            return Err(Refusal::AtMinimum { min });
        }
        self.check_mass_failure(observation)
    }

    fn check_mass_failure(&self, observation: &Observation) -> Result<(), Refusal> {
        if !self.options.despite_mass_failure
            && let Some(failure) = observation.mass_failure()
        {
            return Err(Refusal::MassFailure(failure));
        }
        Ok(())
    }

    /// Refuses to remove a clone that an earlier operation has detached, if no droplet serves any
    /// more and this one still could.
    pub async fn check_last_resort(&self, droplet: &Droplet) -> Result<(), OperationError> {
        if droplet.status != DropletStatus::Active || droplet.pending().is_some() {
            return Ok(());
        }
        let observation = self.work.read_cluster().await?;
        if observation.serving().next().is_none() && !deletion::was_shut_down(self).await? {
            let min = self.work.run.policy.in_force(&observation).min;
            return Err(Refusal::AtMinimum { min }.into());
        }
        Ok(())
    }
}

/// Returns true if a droplet is serving, or may start to at any moment.
pub fn may_serve(member: &Member, observation: &Observation, spec: &ClusterSpec) -> bool {
    let droplet = &member.droplet;

    // A queue worker that cannot be reached may well be working. It only counts as failing once the
    // fault has lasted, which sets `failing_since`.
    let is_briefly_unreachable = spec.has_own_checks() && member.failing_since.is_none();
    let is_failing = member.health == Health::Unhealthy && !is_briefly_unreachable;
    if is_failing || droplet.finishing().is_some() {
        return false;
    }

    // The list of droplets is updated late, so also check the load balancer's own list of members.
    let balancer = observation.load_balancer.as_ref();
    let is_listed = balancer.is_some_and(|balancer| balancer.has(droplet.id));
    let joins_after_boot = match balancer.map(|balancer| &balancer.membership) {
        Some(Membership::ByTag(tag)) => droplet.has_tag(tag),
        _ => is_listed,
    };
    let is_young = elapsed(droplet.created_at, observation.at) <= spec.timing.boot;

    match droplet.status {
        DropletStatus::Active => member.attached || is_listed,
        DropletStatus::New => is_young && joins_after_boot,
        _ => false,
    }
}
