//! Keeps an addition for an hour, through temporary limits.

use jiff::{SignedDuration, Timestamp};

use crate::model::cluster::TemporaryLimits;
use crate::model::policy::{Limits, Policy, ScalingMode};
use crate::tui::status::autoscaling::other_scaler;
use crate::tui::view::Context;

const KEEP_MINUTES: i64 = 60;

pub enum Keep {
    /// Nothing would remove the droplets.
    Needless,
    Possible(TemporaryLimits),
    /// New limits would replace others, for this reason. The user has to decide about that.
    Blocked(String),
}

impl Keep {
    /// Finds out how this many serving droplets can be kept.
    pub fn of(serving: usize, context: &Context) -> Self {
        let cluster = context.cluster;
        let policy = &cluster.policy;
        let Some(observation) = cluster.observation() else { return Self::Needless };
        let other = other_scaler(cluster);
        let removes_here = cluster.auto && policy.mode == ScalingMode::Auto;
        if serving <= policy.min || (!removes_here && other.is_none()) {
            return Self::Needless;
        }

        if observation.temporary_limits().is_some() {
            return Self::Blocked("Temporary limits are in use".to_owned());
        }
        if let Some(conflict) = scheduled_conflict(serving, policy, context.now) {
            return Self::Blocked(conflict);
        }

        // Without a schedule, both limits are written out, so that older versions can read them.
        let has_schedule = !policy.schedule.entries.is_empty();
        let max = if has_schedule { TemporaryLimits::OPEN } else { policy.max };
        if let Some(other) = other {
            let replaces_maximum = !has_schedule && other.max != max;
            if replaces_maximum || !(other.min..=other.max).contains(&serving) {
                return Self::Blocked(format!("The limits on {} differ", other.host));
            }
        }

        let at = context.now;
        Self::Possible(TemporaryLimits { at, until: later(at, KEEP_MINUTES), min: serving, max })
    }
}

fn scheduled_conflict(serving: usize, policy: &Policy, now: Timestamp) -> Option<String> {
    for minutes in 1..=KEEP_MINUTES {
        let Limits { min, max } = policy.limits(later(now, minutes));
        if min > serving {
            return Some(format!("A minimum of {min} starts within the hour"));
        }
        if max < serving {
            return Some(format!("A maximum of {max} starts within the hour"));
        }
    }
    None
}

fn later(at: Timestamp, minutes: i64) -> Timestamp {
    at.checked_add(SignedDuration::from_mins(minutes)).unwrap_or(at)
}
