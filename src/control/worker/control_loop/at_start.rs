//! Plans a change on the cluster as it will be when that change starts. A dialog shows this plan, and
//! the control loop remembers its warnings, to ask again if the real cluster then has others.

use std::borrow::Cow;

use super::expected::ExpectedCluster;
use super::start_time::StartTime;
use super::state::ClusterState;
use crate::control::next::Situation;
use crate::control::scaling::{Change, NotReplaced, Operation, Plan, ReplacementPlan};
use crate::control::worker::command::{ConfirmedReplacement, WaitingChange};
use crate::model::cluster::{DropletId, Observation};
use crate::model::policy::{Refusal, Warning, Warnings};

pub(crate) struct ClusterAtStart<'a> {
    cluster: &'a ClusterState,
    observation: Cow<'a, Observation>,
    /// Whether other droplets serve by then, so that the present load says little.
    pub has_other_droplets: bool,
}

impl ClusterState {
    /// Returns `None` until the cluster has been read, and for a group that is only watched.
    pub(crate) fn at_start_of(&self, change: &Change) -> Option<ClusterAtStart<'_>> {
        ClusterAtStart::new(self, &Operation::requested(change.clone()).into())
    }

    pub(crate) fn at_replacement_of(&self, id: DropletId) -> Option<ClusterAtStart<'_>> {
        ClusterAtStart::new(self, &WaitingChange::Replacement(ConfirmedReplacement::of(id)))
    }

    /// Returns the cluster after the work that a change waits for, or `None` if the present counts.
    fn expect_before(&self, change: &WaitingChange) -> Option<ExpectedCluster<'_>> {
        let present = self.observation()?;
        // The next step of a running release depends on its verdict, which is still unknown.
        if change.kind().is_of_release() && present.releasing.is_some() {
            return None;
        }
        let earlier = match self.start_time(change) {
            StartTime::Now
            | StartTime::WithAddition
            | StartTime::BeforeAddition
            | StartTime::BeforeRelease
            | StartTime::AfterRecovery(_) => return None,
            StartTime::AfterOperation
            | StartTime::AtNextWait
            | StartTime::AfterJoining(_)
            | StartTime::AfterAddition(_)
            | StartTime::AfterCreation(_)
            | StartTime::AfterSnapshot => None,
            StartTime::AfterChange(earlier) => Some(earlier),
        };

        let mut expected = ExpectedCluster::after_running_work(self)?;
        if let Some(operation) = earlier.as_ref().and_then(WaitingChange::operation) {
            expected.finish(&operation.change);
        }
        // The present explains why a droplet that is coming or going cannot be changed.
        if let Some(id) = change.droplet()
            && (expected.starting.contains(&id) || expected.observation.member(id).is_none())
        {
            return None;
        }
        Some(expected)
    }
}

impl<'a> ClusterAtStart<'a> {
    pub(super) fn new(cluster: &'a ClusterState, change: &WaitingChange) -> Option<Self> {
        let present = cluster.situation()?.observation;
        let Some(expected) = cluster.expect_before(change) else {
            let observation = Cow::Borrowed(present);
            return Some(Self { cluster, observation, has_other_droplets: false });
        };
        let has_other_droplets = expected.differs_from(present);
        Some(Self { cluster, observation: Cow::Owned(expected.observation), has_other_droplets })
    }

    pub fn situation(&self) -> Situation<'_> {
        let ClusterState { spec, policy, .. } = self.cluster;
        Situation { observation: &self.observation, spec, policy }
    }

    pub fn plan(&self, change: &Change) -> Result<Plan, Refusal> {
        let mut plan = self.situation().plan_in_turn(change)?;
        self.drop_present_figures(&mut plan.warnings);
        if let Some(id) = change.absent_droplet() {
            plan.warnings.extend(self.limit_warning(id));
        }
        Ok(plan)
    }

    pub fn plan_replacement(&self, id: DropletId) -> Result<ReplacementPlan, NotReplaced> {
        self.situation().plan_replacement_in_turn(id)
    }

    pub fn limit_warning(&self, absent: DropletId) -> Option<Warning> {
        self.cluster.assessment()?.limit_warning(&[absent], &self.observation)
    }

    /// Keeps warnings from quoting an expected load as the present one.
    pub fn drop_present_figures(&self, warnings: &mut Warnings) {
        if self.has_other_droplets {
            warnings.0.iter_mut().for_each(Warning::drop_load_figures);
        }
    }
}
