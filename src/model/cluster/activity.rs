//! What the holder of the lock is doing, as far as the droplets show it. The lock itself only names
//! a machine.

use std::fmt;
use std::time::Duration;

use super::{
    ClusterSpec, DropletId, Member, Motive, Observation, Stage, Tag, TagValue, elapsed,
    format_duration, short_list,
};

/// The usual durations of an operation's steps, which are used to estimate its remaining time.
const CREATION_TIME: Duration = Duration::from_secs(60);
const JOINING_TIME: Duration = Duration::from_secs(60);
const REMOVAL_TIME: Duration = Duration::from_secs(90);
const RETURN_TIME: Duration = Duration::from_secs(180);

/// How long after an addition has taken the lock its clones can be missing from a current list.
const TIME_TO_SHOW: Duration = Duration::from_secs(20);

/// Returns how long a lock can be visible without the clones of its addition. Late reads delay the
/// clones twice: the addition waits to see its lock, and we wait to see them.
pub(crate) fn time_to_show_addition(lag: Duration) -> Duration {
    TIME_TO_SHOW + lag * 2
}

#[derive(Debug, Clone)]
pub(crate) struct Activity<'a> {
    /// What the operation does, such as `adding`.
    verb: &'static str,
    droplets: Vec<&'a Member>,
    time_left: Duration,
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
    /// Describes the operation without its remaining time, such as `adding web003`.
    pub fn describe(&self) -> String {
        format!("{} {}", self.verb, short_list(&self.droplets, |it| it.droplet.name.clone()))
    }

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

impl fmt::Display for Activity<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let minutes = self.time_left.as_secs().div_ceil(60).max(1);
        let time = format_duration(Duration::from_secs(minutes * 60));
        write!(f, "{}, which usually takes about {time} more", self.describe())
    }
}

impl Observation {
    /// Returns what the operation that is running does, if it has marked any droplet.
    pub(crate) fn activity(&self) -> Option<Activity<'_>> {
        let marked = |is_marked: fn(&Member) -> bool| -> Vec<&Member> {
            self.members.iter().filter(|it| is_marked(it) && !self.is_set_aside(it)).collect()
        };

        let leaving = marked(|it| matches!(it.stage(), Stage::Leaving | Stage::Abandoned));
        if !leaving.is_empty() {
            let time_left = REMOVAL_TIME;
            return Some(Activity {
                verb: "removing",
                droplets: leaving,
                time_left,
                addition: None,
            });
        }
        let rolling = marked(Member::is_rolling);
        if !rolling.is_empty() {
            let time_left = RETURN_TIME;
            return Some(Activity {
                verb: "working on",
                droplets: rolling,
                time_left,
                addition: None,
            });
        }

        // Clones that were handed over only count if the operation has none of its own.
        let mut clones = marked(Member::is_pending);
        if clones.iter().any(|clone| !self.handover(clone).is_open()) {
            clones.retain(|clone| !self.handover(clone).is_open());
        }
        let newest = clones.last()?;
        let usual_time =
            self.creation_time.unwrap_or(CREATION_TIME) + self.preparation_time() + JOINING_TIME;
        Some(Activity {
            verb: "adding",
            time_left: usual_time.saturating_sub(elapsed(newest.droplet.created_at, self.at)),
            addition: clones.first().map(|clone| self.addition_of(clone)),
            droplets: clones,
        })
    }

    fn addition_of(&self, clone: &Member) -> Addition {
        if clone.replaces.is_some() {
            return Addition::Release;
        }
        let motive = clone.droplet.tags.iter().find_map(|tag| match Tag::parse(tag)?.value {
            TagValue::ScalingRecord(record) => Some(record.motive()),
            _ => None,
        });
        // A person who asked for a clone still needs it. Without a service, only their next command finishes it.
        let is_left_behind = self.has_unfinished_operation(clone) && !self.is_attended();
        match motive {
            Some(Motive::HealthTrial) => Addition::HealthTrial,
            Some(motive) if motive != Motive::Manual => Addition::Automatic,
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
        let scaler = self.main_scaler(self.presences.iter(), spec)?;
        if lock.host.as_ref() != Some(&scaler.host) {
            return None;
        }
        Some(elapsed(lock.at, self.at))
    }
}
