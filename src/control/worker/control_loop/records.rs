//! The events that every machine knows, because they come from the records in the tags or from the
//! load balancer.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::time::Duration;

use super::event::{Event, EventKind, MAX_LAG};
use super::state::ClusterState;
use crate::model::cluster::{
    ReleaseKind, Sample, ScalingRecord, SettingTerms, Task, WorkRecord, WorkResult, elapsed,
    format_duration,
};
use crate::model::findings::Level;
use crate::model::policy::Limits;
use crate::model::release::PastRelease;

/// A record explains the changes in the number of droplets within this time.
const SAME_CHANGE: Duration = Duration::from_secs(600);

impl ClusterState {
    /// Returns the events of this process and the records of all machines, the newest first. What
    /// else happened before the first refresh is known from the load balancer.
    pub(crate) fn all_events(&self) -> impl Iterator<Item = Cow<'_, Event>> {
        let mut all: Vec<Cow<Event>> = self.events.iter().rev().map(Cow::Borrowed).collect();

        let records = self.records();
        for change in changes(self.history.serving_before_start()) {
            let precedes_events = self.events.first().is_none_or(|first| change.at < first.at);
            if precedes_events && !records.iter().any(|record| explains_count(record, &change)) {
                all.push(Cow::Owned(change));
            }
        }
        all.extend(records.into_iter().rev().map(Cow::Owned));

        // Events of the same second keep their order.
        all.sort_by_key(|event| Reverse(event.at.as_second()));
        all.into_iter()
    }

    /// Returns the records in the tags as events. Work that has ended has the time of its end.
    fn records(&self) -> Vec<Event> {
        let mut scalings = self.log.to_vec();
        let mut dated = Vec::new();
        if let Some(observation) = self.observation() {
            // New clones show their record before the account's tags are read again.
            for record in observation.members.iter().filter_map(|it| it.scaling_record(&self.spec))
            {
                if !scalings.contains(&record) {
                    scalings.push(record);
                }
            }
            scalings.sort_by_key(|scaling| scaling.at);
            scalings = ScalingRecord::join_extensions(&scalings);

            for release in PastRelease::all(observation) {
                dated.push((release.record.at, release_event(&release)));
            }
            for record in observation.work_records.iter() {
                let is_running = observation.is_running(record);
                let failed = scalings.iter().position(|scaling| record.is_failure_of(scaling));
                let planned = failed.and_then(|index| record.partial_plan(&scalings.remove(index)));
                let kind = EventKind::Worked { record: record.clone(), is_running, planned };
                dated.push((record.at, kind));
            }
        }
        dated.extend(scalings.into_iter().map(|record| (record.at, EventKind::Scaled(record))));
        dated.sort_by_key(|(started_at, _)| *started_at);

        let mut events = Vec::<Event>::new();
        for (started_at, kind) in dated {
            // An id from the time in milliseconds is far above the counted ids of ordinary events.
            let previous_id = events.last().map_or(0, |previous| previous.id);
            let id = started_at.as_millisecond().unsigned_abs().max(previous_id) + 1;
            let at = match &kind {
                EventKind::Worked { record: WorkRecord { end: Some(end), .. }, .. } => end.at,
                _ => started_at,
            };
            events.push(Event::new(id, at, kind));
        }
        events
    }
}

/// The present tense fits the time of the row, which is the start of the scaling.
pub(super) fn describe_scaling(record: &ScalingRecord) -> String {
    let ScalingRecord { from, to, .. } = record;
    let verb = if record.is_addition() { "adds" } else { "removes" };
    let host = machine(&record.host);
    format!("{host} {verb} {} ({from} → {to}): {}", record.names(), record.describe_reason())
}

/// Names the pause or the limits that a record is about, such as `autoscaling for 2h`.
pub(crate) fn name_setting(record: &WorkRecord) -> Option<String> {
    let setting = record.task.setting()?;
    let Some(SettingTerms { until, min, max }) = record.terms else {
        return Some(setting.to_owned());
    };
    // The end was chosen a moment before the operation started.
    let minutes = (elapsed(record.at, until).as_secs() + 30) / 60;
    let period = format_duration(Duration::from_secs(minutes.max(1) * 60));
    if record.task == Task::SetLimits {
        return Some(format!("{setting} for {period} ({})", Limits { min, max }));
    }
    Some(format!("{setting} for {period}"))
}

pub(super) fn describe_work(
    record: &WorkRecord,
    is_running: bool,
    planned: Option<(usize, usize)>,
) -> String {
    let verb = record.task.verb();
    let names = name_setting(record).unwrap_or_else(|| record.names());
    let deed = match record.end.map(|end| end.result) {
        Some(WorkResult::Done) => format!("has {}", verb.perfect(&names)),
        Some(WorkResult::Unchecked) => {
            format!("has {} without awaiting its check", verb.perfect(&names))
        }
        Some(WorkResult::Interrupted) => format!("was interrupted while {}", verb.ongoing(&names)),
        Some(WorkResult::Refused) => format!("did not {}", verb.imperative(&names)),
        Some(WorkResult::Failed) => format!("failed to {}", verb.imperative(&names)),
        None if is_running => format!("is {}", verb.ongoing(&names)),
        // The operation was killed, or could not write its tag.
        None => format!("stopped {} without a known result", verb.ongoing(&names)),
    };
    let host = machine(&record.host);
    if let Some((from, to)) = planned {
        return format!("{host} {deed} ({from} → {to} was planned)");
    }
    match &record.position {
        Some(position) => format!("{host} {deed} ({} of {})", position.number, position.total),
        None => format!("{host} {deed}"),
    }
}

/// Returns the event of a release, which has the time of its start.
fn release_event(release: &PastRelease) -> EventKind {
    let PastRelease { record, snapshot, .. } = release;
    let subject = match record.kind {
        ReleaseKind::Release if release.is_renewal => "Renewal of",
        ReleaseKind::Release => "Release of",
        ReleaseKind::Cancel | ReleaseKind::Undo => "Rollback to",
        ReleaseKind::Repair => "Completion of",
    };
    let ended_at = record.ended_at();
    let (level, result) = if record.has_failed() {
        (Level::Error, format!("failed: {}", release.reason()))
    } else if release.rejection.is_some() {
        (Level::Warning, "was rolled back later".to_owned())
    } else if let Some(ended_at) = ended_at {
        (Level::Done, format!("took about {}", format_duration(elapsed(record.at, ended_at))))
    } else if release.is_running {
        (Level::Info, "is running".to_owned())
    } else {
        (Level::Info, "was not finished".to_owned())
    };
    let text = format!("{subject} {snapshot} by {} {result}", machine(&record.host));
    EventKind::Released { ended_at, level, text }
}

fn machine(host: &str) -> &str {
    if host.is_empty() { "dropscale" } else { host }
}

/// Returns true if a record explains a change in the number of serving droplets.
fn explains_count(record: &Event, change: &Event) -> bool {
    let EventKind::ServingChanged { from, to } = change.kind else { return false };
    let (started_at, may_cause_it) = match &record.kind {
        EventKind::Scaled(scaling) => (scaling.at, (scaling.from < scaling.to) == (from < to)),
        EventKind::Worked { record: work, planned: Some(_), .. } => (work.at, true),
        EventKind::Worked { record: work, .. } => {
            (work.at, from.abs_diff(to) <= work.droplets.len())
        }
        EventKind::Released { ended_at, .. } => {
            let is_over = ended_at.is_some_and(|end| elapsed(end, change.at) > SAME_CHANGE);
            return record.at <= change.at && !is_over;
        }
        _ => return false,
    };
    // A sample also covers some time after its own.
    may_cause_it
        && elapsed(change.at, started_at) <= MAX_LAG
        && elapsed(record.at, change.at) <= SAME_CHANGE
}

/// Returns the changes in a number of droplets. Each is an event by itself, so that none changes
/// when samples come and go.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "numbers of droplets")]
fn changes(counts: &[Sample]) -> impl Iterator<Item = Event> {
    counts.windows(2).filter_map(|pair| {
        let from = pair[0].value as usize;
        let to = pair[1].value as usize;
        if from == to {
            return None;
        }

        let at = pair[1].at;
        // An id from the time in milliseconds is far above the counted ids of ordinary events.
        let id = at.as_millisecond().unsigned_abs();
        Some(Event::new(id, at, EventKind::ServingChanged { from, to }))
    })
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    #[test]
    fn a_past_change_stays_when_older_samples_are_forgotten_and_newer_ones_arrive() {
        let counts = [6.0, 5.0, 4.0, 3.0]
            .into_iter()
            .zip(0..)
            .map(|(value, minute)| Sample { at: at(minute * 60), value });
        let counts: Vec<Sample> = counts.collect();
        let [before, after] = [&counts[..3], &counts[1..]]
            .map(|counts| changes(counts).find(|event| event.at == at(120)));
        assert!(before.is_some() && before == after, "{before:?}, {after:?}");
    }
}
