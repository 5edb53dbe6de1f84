//! Backs off when DigitalOcean refuses the routine tag changes between operations, such as the
//! heartbeat. The failure is also recorded, because scaling needs tags too. While the load is
//! steady, nothing else would reveal that a scaling would fail.

use crate::control::observe::UnwrittenTags;
use crate::io::cloud::CloudError;
use crate::model::cluster::{
    ClusterSpec, FailedAttempt, FailedStep, FailureRecord, Observation, Work,
};

pub(super) fn must_wait(observation: &Observation, spec: &ClusterSpec) -> bool {
    observation.delay(Work::Upkeep, &spec.timing).is_some()
}

pub(super) fn has_failed(observation: &Observation, spec: &ClusterSpec) -> bool {
    observation.current_failure(Work::Upkeep, &spec.timing).is_some()
}

/// Remembers the result of a routine tag change. The backoff is kept in memory instead of a tag,
/// because it does not concern other machines.
pub(super) fn record(
    result: Result<(), &CloudError>,
    unwritten: &UnwrittenTags,
    observation: &Observation,
    spec: &ClusterSpec,
) {
    for tag in unwritten.names() {
        if FailureRecord::parse(&tag).is_some_and(|record| record.work == Work::Upkeep) {
            unwritten.forget(&tag);
        }
    }
    let Err(error) = result else { return };
    let Some(base) = observation.base else { return };

    let timing = &spec.timing;
    let attempt = FailedAttempt {
        step: FailedStep::Tag,
        class: error.failure_class(),
        droplets: Vec::new(),
        reply: Some(error.reply()),
    };
    let previous = observation.current_failure(Work::Upkeep, timing);
    let record =
        FailureRecord::after(Work::Upkeep, attempt, previous.as_ref(), observation.at, timing);
    let expires_at = record.until.checked_add(timing.backoff_max).unwrap_or(record.until);
    unwritten.add(record.tag(&spec.clone_prefix), base, expires_at);
}
