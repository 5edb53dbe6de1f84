//! Which changes the droplets' tags show, as far as that decides whether a person's change may go
//! first. `current_work` has the words for them.

use std::time::Duration;

use super::{
    ClusterSpec, DropletId, Member, Observation, ScalingReason, Stage, Tag, TagValue, elapsed,
};

/// How long one step of a series usually takes.
pub(crate) const RETURN_TIME: Duration = Duration::from_secs(180);

/// How long after an addition has taken the lock its clones can be missing from a current list.
const TIME_TO_SHOW: Duration = Duration::from_secs(20);

/// Returns how long a lock can be visible without the clones of its addition. Late reads delay the
/// clones twice: the addition waits to see its lock, and we wait to see them.
pub(crate) fn time_to_show_addition(lag: Duration) -> Duration {
    TIME_TO_SHOW + lag * 2
}

#[derive(Debug, Clone)]
pub(crate) struct Activity<'a> {
    droplets: Vec<&'a Member>,
    /// Why the operation adds clones. `None` if it adds none.
    pub addition: Option<Addition>,
}

/// The reason why an operation adds clones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Addition {
    /// Autoscaling, or the recovery of clones that were handed over. Only this one can be preempted.
    Automatic,
    /// The clone has to show whether the health check works.
    HealthTrial,
    Release,
    Requested,
}

impl Activity<'_> {
    /// Returns true while a clone exists, and is being prepared, attached or checked.
    pub fn has_joining_clone(&self) -> bool {
        self.droplets.iter().any(|clone| clone.stage() == Stage::Joining)
    }

    /// Returns the clones that exist, but are not behind the load balancer yet.
    pub fn unattached_clones(&self) -> Vec<DropletId> {
        let clones = self.droplets.iter().filter(|it| it.stage() == Stage::Joining && !it.attached);
        clones.map(|clone| clone.droplet.id).collect()
    }
}

impl Observation {
    /// Returns what the operation that is running does, if it has marked any droplet.
    pub(crate) fn activity(&self) -> Option<Activity<'_>> {
        let marked = |is_marked: fn(&Member) -> bool| -> Vec<&Member> {
            self.members.iter().filter(|it| is_marked(it) && !self.is_set_aside(it)).collect()
        };

        let others =
            marked(|it| it.is_rolling() || matches!(it.stage(), Stage::Leaving | Stage::Abandoned));
        if !others.is_empty() {
            return Some(Activity { droplets: others, addition: None });
        }

        // Clones that were handed over only count if the operation has none of its own.
        let mut clones = marked(Member::is_pending);
        if clones.iter().any(|clone| !self.handover(clone).is_open()) {
            clones.retain(|clone| !self.handover(clone).is_open());
        }
        let addition = Some(self.addition_of(clones.first()?));
        Some(Activity { droplets: clones, addition })
    }

    fn addition_of(&self, clone: &Member) -> Addition {
        if clone.replaces.is_some() {
            return Addition::Release;
        }
        let scaling_reason =
            clone.droplet.tags.iter().find_map(|tag| match Tag::parse(tag)?.value {
                TagValue::ScalingRecord(record) => Some(record.scaling_reason()),
                _ => None,
            });
        // A person who asked for a clone still needs it. Without a service, only their next command finishes it.
        let is_left_behind = self.has_unfinished_operation(clone) && !self.is_attended();
        match scaling_reason {
            Some(ScalingReason::HealthTrial) => Addition::HealthTrial,
            Some(scaling_reason) if scaling_reason != ScalingReason::Manual => Addition::Automatic,
            _ if self.handover(clone).is_open() && !is_left_behind => Addition::Automatic,
            _ => Addition::Requested,
        }
    }

    /// Returns true if autoscaling is adding clones, or may just have locked the cluster for that.
    pub(crate) fn is_autoscaling_adding(&self, spec: &ClusterSpec) -> bool {
        if let Some(activity) = self.activity() {
            return matches!(activity.addition, Some(Addition::Automatic | Addition::HealthTrial));
        }
        self.age_of_scalers_lock(spec).is_some_and(|age| age < TIME_TO_SHOW)
    }

    /// Returns the clones of a person's interrupted addition, if no process is going to finish them.
    pub(crate) fn unattended_requested_clones(&self, spec: &ClusterSpec) -> Vec<&Member> {
        if self.is_attended() || self.is_autoscaling_adding(spec) || self.is_only_stuck() {
            return Vec::new();
        }
        self.unfinished().filter(|it| it.is_being_added() && !it.is_added_by_release()).collect()
    }

    /// Returns true if nothing explains the lock, and late reads could still hide an addition.
    pub(crate) fn may_hide_addition(&self, spec: &ClusterSpec) -> bool {
        if self.activity().is_some() || self.releasing.is_some() {
            return false;
        }
        let longest = time_to_show_addition(spec.timing.longest_lag());
        self.age_of_scalers_lock(spec).is_some_and(|age| age < longest)
    }

    /// Returns the age of the lock, if it was written by the machine that autoscales.
    fn age_of_scalers_lock(&self, spec: &ClusterSpec) -> Option<Duration> {
        let lock = self.lock()?;
        let scaler = self.main_scaler(self.scaler_heartbeats.iter(), spec)?;
        if lock.host.as_ref() != Some(&scaler.host) {
            return None;
        }
        Some(elapsed(lock.at, self.at))
    }
}
