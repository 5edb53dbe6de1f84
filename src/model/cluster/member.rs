//! A droplet as a member of the cluster: its role, its health and its readings.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

use super::{
    ClusterSpec, Droplet, DropletId, DropletStatus, Health, LoadBalancer, Metric, Reading, Role,
    ScalingReason, ScalingRecord, Stage, elapsed,
};

/// How long DigitalOcean may take to create a droplet. Restoring a large snapshot takes up to half
/// an hour.
const LONGEST_CREATION: Duration = Duration::from_secs(3600);

/// A droplet of the cluster and what is known about it.
#[derive(Debug, Clone, PartialEq)]
pub struct Member {
    pub droplet: Droplet,
    pub role: Role,
    /// True if it carries the cluster's tag and the load balancer, if there is one, sends it
    /// requests.
    pub attached: bool,
    /// The result of the load balancer's health check.
    pub health: Health,
    /// Since when the health check has failed without a break, or the creation of a droplet that has
    /// never passed it. `None` unless it fails now.
    pub failing_since: Option<Timestamp>,
    /// True if it is back from planned work, and has not passed the health check since. That is no
    /// problem yet, but the droplet does not count as serving either.
    pub is_returning: bool,
    /// During a release, the droplet that this one replaces, as long as that droplet exists.
    pub replaces: Option<DropletId>,
    /// False if its metrics are not read at the moment, because the cluster is too large to read
    /// every droplet.
    pub is_sampled: bool,
    /// The mean of each metric over the averaging window; metrics without a sample are missing.
    pub readings: BTreeMap<Metric, Reading>,
    /// The time of the newest sample from its metrics agent.
    pub last_sample: Option<Timestamp>,
    /// The time of the last request for its metrics.
    pub metrics_fetched_at: Option<Timestamp>,
}

impl Member {
    /// A member whose health and metrics are unknown.
    pub fn new(droplet: Droplet, role: Role, attached: bool) -> Self {
        Self {
            droplet,
            role,
            attached,
            health: Health::Unknown,
            failing_since: None,
            is_returning: false,
            replaces: None,
            is_sampled: true,
            readings: BTreeMap::new(),
            last_sample: None,
            metrics_fetched_at: None,
        }
    }

    /// Returns true while an operation adds it. Operation tags mean nothing on droplets that are
    /// not ours.
    pub fn is_pending(&self) -> bool {
        self.stage().is_pending()
    }

    /// Returns true while DigitalOcean creates a clone. Until then nothing can be done with it: it
    /// cannot even be deleted.
    pub(crate) fn is_being_created(&self, now: Timestamp) -> bool {
        let is_new = self.droplet.status == DropletStatus::New;
        is_new
            && self.stage().is_pending()
            && elapsed(self.droplet.created_at, now) < LONGEST_CREATION
    }

    /// Returns true while an operation removes it.
    pub fn is_draining(&self) -> bool {
        self.stage().is_going()
    }

    /// Returns true while an operation adds or removes it. An interrupted operation leaves it like
    /// this.
    pub(crate) fn is_unfinished(&self) -> bool {
        !self.stage().is_settled()
    }

    /// Returns true if it is meant to get requests: active, attached, and not being added or
    /// removed.
    pub fn is_in_rotation(&self) -> bool {
        self.stage() == Stage::InService
    }

    /// Returns true if it handles requests: in rotation, not failing the health check, and not returning.
    pub fn serves(&self) -> bool {
        self.may_serve() && !self.is_returning
    }

    /// Like [`Self::serves`], with a returning droplet that has no result yet. It may get requests
    /// already, so it can only leave if the others are enough.
    pub(crate) fn may_serve(&self) -> bool {
        self.is_in_rotation() && self.health != Health::Unhealthy
    }

    /// Returns true if it fails the health check, and no planned work explains that.
    pub(crate) fn fails_check(&self) -> bool {
        self.health == Health::Unhealthy && !self.is_returning
    }

    /// Returns the record of the scaling that has created it, while that is kept.
    pub(crate) fn scaling_record(&self, spec: &ClusterSpec) -> Option<ScalingRecord> {
        self.droplet.tags.iter().find_map(|tag| ScalingRecord::parse(&spec.clone_prefix, tag))
    }

    /// Returns the start of the scale-up that has created this clone.
    pub(crate) fn added_at(&self) -> Option<Timestamp> {
        Some(self.droplet.addition()?.started_at())
    }

    /// Returns true if it was only added to try the health check, and does not pass it. No other
    /// clone is removed automatically while most droplets fail.
    pub(crate) fn is_failing_trial(&self, spec: &ClusterSpec) -> bool {
        self.role == Role::Clone
            && self.health != Health::Healthy
            && self
                .scaling_record(spec)
                .is_some_and(|it| it.scaling_reason() == ScalingReason::HealthTrial)
    }

    /// Returns true unless it is known to have failed the health check ever since its creation.
    pub(crate) fn has_passed_check(&self) -> bool {
        self.failing_since.is_none_or(|since| since > self.droplet.created_at)
    }

    pub fn is_active(&self) -> bool {
        self.droplet.status == DropletStatus::Active
    }

    pub fn is_off(&self) -> bool {
        self.droplet.is_off()
    }

    /// Its health as far as that can be current: the last result for a droplet that is off is
    /// outdated.
    pub(crate) fn health_now(&self) -> Health {
        if self.is_off() && self.health == Health::Healthy { Health::Unknown } else { self.health }
    }
}

/// More than half of the droplets fail the load balancer's health check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, serde::Serialize, thiserror::Error)]
#[error("{}, so the check itself may be wrong", self.describe_count())]
pub struct MassFailure {
    /// How many droplets fail the health check.
    pub failing: usize,
    /// How many droplets are checked.
    pub checked: usize,
}

impl MassFailure {
    pub(crate) fn describe_count(self) -> String {
        if self.checked == 1 {
            return "the only droplet fails the health check".to_owned();
        }
        format!("{} of {} droplets fail the health check", self.failing, self.checked)
    }

    pub(crate) fn find<'a>(
        members: impl Iterator<Item = &'a Member>,
        balancer: Option<&LoadBalancer>,
    ) -> Option<Self> {
        let mut failing = 0;
        let mut checked = 0;
        for member in members {
            // A clone that has lost the cluster's tag can still be checked.
            let is_behind = member.attached
                || balancer.is_some_and(|balancer| balancer.sends_to(&member.droplet));
            if !is_behind || !member.stage().is_running() {
                continue;
            }
            checked += 1;
            if member.health == Health::Unhealthy {
                failing += 1;
            }
        }

        let is_majority = failing * 2 > checked;
        is_majority.then_some(Self { failing, checked })
    }
}
