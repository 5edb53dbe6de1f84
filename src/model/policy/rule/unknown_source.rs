//! Removals while a source is unknown. It may hide errors, but it may also never be known on this
//! account. So a removal waits until the load has been low for a long time. The samples tell that, and
//! a timer decides like the service.
//!
//! The responses also count as unknown while they are behind the requests, because every request may
//! hang. If they are always several samples late, a removal therefore waits until the load has stopped
//! falling.

use std::time::Duration;

use jiff::Timestamp;

use crate::model::cluster::{
    ClusterSpec, LoadSample, Observation, Problem, elapsed, format_duration,
};
use crate::model::policy::{
    CLEARLY_MORE, Decision, LoadDiagnosis, Policy, Reason, ScalingAction, decide_after,
};

/// How long the load must stay low before a removal while a source is unknown.
const HOLD: Duration = Duration::from_mins(30);

impl Decision {
    /// Reduces a removal to what the whole time of the hold allows.
    pub(crate) fn hold_for_unknown_source(
        &mut self,
        mut source: Problem,
        diagnosis: &LoadDiagnosis,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
    ) {
        let hold = policy.paced(HOLD);
        let cautious_policy =
            Policy { stabilization_down: policy.stabilization_down.max(hold), ..policy.clone() };
        let cautious = decide_after(diagnosis, observation, spec, &cautious_policy);
        let is_calm_new =
            self.reason == Reason::Calm && !has_stayed_calm(hold, observation, policy);
        if cautious.action == ScalingAction::Down && !is_calm_new {
            *self = cautious;
            return;
        }

        if let Problem::MetricsUnread { error, .. } = &mut source {
            let time = format_duration(hold);
            *error = format!("{error}. A removal waits until the load has been low for {time}");
        }
        self.action = ScalingAction::NoChange;
        self.blocked_by.push(source.into());
    }
}

/// Returns true if the load has clearly fallen since a moment within the time of the hold.
pub(crate) fn has_load_just_fallen(
    since: Timestamp,
    observation: &Observation,
    policy: &Policy,
) -> bool {
    let history = &observation.history;
    let earlier = &history[..history.partition_point(|sample| sample.at <= since)];
    let has_fallen = |metric| {
        let newest = |samples: &[LoadSample]| {
            samples.iter().rev().find_map(|sample| Some(sample.values.get(&metric)?.value))
        };
        newest(earlier).zip(newest(history)).is_some_and(|(then, now)| now * CLEARLY_MORE < then)
    };
    elapsed(since, observation.at) < policy.paced(HOLD) && policy.metrics().any(has_fallen)
}

fn has_stayed_calm(period: Duration, observation: &Observation, policy: &Policy) -> bool {
    let mut recent =
        observation.history.iter().filter(|sample| elapsed(sample.at, observation.at) <= period);
    recent.all(|sample| {
        policy.scale_down.iter().all(|(metric, threshold)| {
            sample.values.get(metric).is_none_or(|mean| metric.is_calmer(mean.value, *threshold))
        })
    })
}
