//! Plans a change on the cluster as it will be when that change starts. A dialog shows this plan.
//! The control loop remembers the plan's warnings, and asks for confirmation again if there are new
//! ones when the change is due.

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
    /// Whether a different set of droplets will be serving when the change starts. The current load
    /// then says little about the load at that time.
    pub has_other_droplets: bool,
}

impl ClusterState {
    /// Returns the cluster as it will be when this change starts. Returns `None` until the cluster
    /// has been read, and for a group that is only watched.
    pub(crate) fn at_start_of(&self, change: &Change) -> Option<ClusterAtStart<'_>> {
        ClusterAtStart::new(self, &Operation::requested(change.clone()).into())
    }

    pub(crate) fn at_replacement_of(&self, id: DropletId) -> Option<ClusterAtStart<'_>> {
        ClusterAtStart::new(self, &WaitingChange::Replacement(ConfirmedReplacement::of(id)))
    }

    /// Returns the expected cluster after the work that a change waits for, or `None` if the change
    /// should be planned on the current cluster.
    fn expect_before(&self, change: &WaitingChange) -> Option<ExpectedCluster<'_>> {
        let present = self.observation()?;
        // Do not predict the cluster during a release. Its next step depends on whether the new
        // version is accepted or rejected, which is not known yet.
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
        // If the change's droplet is being added or removed, plan on the current cluster. That plan
        // is refused with a reason that tells the user why the droplet cannot be changed.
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

    /// Removes load figures from warnings if other droplets will be serving, because readers would
    /// mistake the predicted figures for current ones.
    pub fn drop_present_figures(&self, warnings: &mut Warnings) {
        if self.has_other_droplets {
            warnings.0.iter_mut().for_each(Warning::drop_load_figures);
        }
    }
}
