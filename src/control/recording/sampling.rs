//! Records live samples for `record = true`: every second around what matters, and rarely in
//! between.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::future::pending;
use std::mem::{Discriminant, discriminant};
use std::sync::Arc;

use tokio::sync::watch;

use super::Recorder;
use super::entry::{RecordedEntry, RecordedEvent};
use super::symptom::Symptom;
use super::writer::Entries;
use crate::control::worker::{AppState, ClusterState, Event, EventKind};
use crate::io::cloud::Clock;
use crate::io::hook::Hooks;
use crate::io::live::{
    Anomaly, LiveBatch, LiveSource, Sampler, StoredSample, Timeline, find_anomalies,
};
use crate::io::ssh::SshError;
use crate::model::cluster::{DropletId, Outliers};
use crate::model::findings::Level;

/// The time between two samples while nothing happens.
const CALM_INTERVAL_S: i64 = 120;
/// Every second is kept for this long before and after something has happened.
const AROUND_S: i64 = 30;
/// An anomaly that returns within this time is still the same.
const SAME_ANOMALY_S: i64 = 600;

/// What has been odd lately, such as `web004: convert 71% CPU for 20s`.
pub type RecentAnomalies = watch::Receiver<Vec<String>>;

/// Reads the only cluster of a worker whenever its configuration asks for that, until the worker
/// ends.
pub fn record_live(
    recorder: Arc<Recorder>,
    mut states: watch::Receiver<Arc<AppState>>,
    (source, clock, hooks): (Arc<dyn LiveSource>, Arc<dyn Clock>, Arc<dyn Hooks>),
) -> RecentAnomalies {
    let (anomalies, receiver) = watch::channel(Vec::new());
    tokio::spawn(async move {
        let mut reading: Option<(Sampler, LiveRecorder)> = None;
        loop {
            let next = async {
                let Some((sampler, _)) = &mut reading else { return pending().await };
                sampler.next().await
            };
            let batch = tokio::select! {
                changed = states.changed() => if changed.is_ok() { None } else { return },
                batch = next => Some(batch),
            };
            let state = Arc::clone(&states.borrow());
            let Some((cluster, seen)) =
                state.clusters.first().and_then(|it| Some((it, it.observation.as_ref()?)))
            else {
                continue;
            };
            if !hooks.of_cluster(&cluster.spec.name).records {
                reading = None;
                anomalies.send_replace(Vec::new());
                continue;
            }
            let start =
                || (Sampler::new(Arc::clone(&source), Arc::clone(&clock)), LiveRecorder::default());
            let (sampler, live) = reading.get_or_insert_with(start);
            if let Some(batch) = batch {
                live.record(batch, cluster, &recorder);
                anomalies.send_replace(
                    live.odd
                        .values()
                        .map(|(_, text)| text.clone())
                        .collect::<BTreeSet<_>>()
                        .into_iter()
                        .collect(),
                );
            } else {
                sampler.set_members(
                    &seen.members,
                    &[],
                    &Outliers::of(seen, cluster.policy.stale_after),
                );
            }
        }
    });
    receiver
}

/// Chooses the samples of one cluster that are kept.
#[derive(Default)]
pub struct LiveRecorder {
    timeline: Timeline,
    /// Every second is kept until this one.
    dense_until: i64,
    /// The last kept second of each droplet.
    kept: BTreeMap<DropletId, i64>,
    next_event: u64,
    /// When each anomaly was last found, and what was said about it.
    odd: HashMap<(DropletId, Discriminant<Anomaly>), (i64, String)>,
    has_unreadable_droplet: bool,
}

impl LiveRecorder {
    pub fn record(&mut self, batch: LiveBatch, cluster: &ClusterState, recorder: &Recorder) {
        let now = batch.second;
        if now < self.timeline.second - CALM_INTERVAL_S {
            // The clock was wrong.
            *self = Self { next_event: self.next_event, ..Self::default() };
        }
        let mut entries: Entries = self.report_unreadable(&batch).into_iter().collect();
        self.timeline.add(batch);
        let has_new_anomaly = self.add_anomalies(cluster, &mut entries);
        for (_, entry) in &entries {
            if let RecordedEntry::Event(event) = entry {
                tracing::warn!(cluster = cluster.spec.name, "{}", event.text);
            }
        }
        let new_events =
            &cluster.events[cluster.events.partition_point(|event| event.id < self.next_event)..];
        self.next_event = new_events.last().map_or(self.next_event, |event| event.id + 1);
        // What was skipped a moment ago is wanted now.
        let mut reaches_back = false;
        if has_new_anomaly || new_events.iter().any(matters) {
            reaches_back = now > self.dense_until;
            self.dense_until = now + AROUND_S;
        }
        self.add_samples(now, reaches_back, &mut entries);
        let account = cluster.observation.as_ref().and_then(|seen| seen.account_id.as_deref());
        recorder.append(recorder.key(&cluster.spec.name, account), now, entries);
    }

    /// Reports only the first droplet, since a key that is refused is refused everywhere.
    fn report_unreadable(&mut self, batch: &LiveBatch) -> Option<(i64, RecordedEntry)> {
        let first = batch.updates.iter().filter(|it| it.member.serves()).find_map(|it| {
            Some((&it.member.droplet, it.error.as_ref().filter(|error| **error != SshError::New)?))
        });
        let was_reported = std::mem::replace(&mut self.has_unreadable_droplet, first.is_some());
        let (droplet, error) = first.filter(|_| !was_reported)?;
        let text = format!("The programs of {} are not recorded: {error}", droplet.name);
        Some((
            batch.second,
            RecordedEntry::Event(RecordedEvent::new(
                batch.second,
                Level::Warning,
                Some(droplet.id.0),
                text,
            )),
        ))
    }

    fn add_anomalies(&mut self, cluster: &ClusterState, entries: &mut Entries) -> bool {
        let (now, count) = (self.timeline.second, entries.len());
        self.odd.retain(|_, (at, _)| now - *at < SAME_ANOMALY_S);
        for (id, anomaly) in
            find_anomalies(&self.timeline, cluster.spec.timing.boot, cluster.policy.warn_disk)
        {
            let name = self.timeline.tracks.get(&id).map_or("", |track| &track.member.droplet.name);
            let text = format!("{name}: {anomaly}");
            if self.odd.insert((id, discriminant(&anomaly)), (now, text.clone())).is_none() {
                let level = if anomaly.is_severe() { Level::Error } else { Level::Warning };
                let event = RecordedEvent::new(now, level, Some(id.0), text);
                entries.push((
                    now,
                    RecordedEntry::Event(RecordedEvent {
                        symptom: Symptom::of_anomaly(&anomaly),
                        ..event
                    }),
                ));
            }
        }
        entries.len() > count
    }

    fn add_samples(&mut self, now: i64, reaches_back: bool, entries: &mut Entries) {
        self.kept.retain(|id, _| self.timeline.tracks.contains_key(id));
        for (id, track) in &self.timeline.tracks {
            let kept = self.kept.entry(*id).or_default();
            // All droplets in the same second, so that they can be compared.
            let is_due = now.div_euclid(CALM_INTERVAL_S) > kept.div_euclid(CALM_INTERVAL_S);
            let seconds = match (reaches_back, now <= self.dense_until) {
                (true, _) => AROUND_S,
                (false, true) => (now - *kept).min(AROUND_S),
                (false, false) => is_due.into(),
            };
            let samples: Vec<_> = track
                .before(now, seconds)
                .filter(|it| now <= self.dense_until || it.scan.is_some())
                .collect();
            for sample in samples.into_iter().rev() {
                let previous = track.before(sample.second - 1, 1).find(|it| it.second == *kept);
                entries.push((
                    sample.second,
                    RecordedEntry::Live(id.0, StoredSample::of(sample, previous)),
                ));
                *kept = sample.second;
            }
        }
    }
}

fn matters(event: &Event) -> bool {
    event.level() >= Level::Warning
        || matches!(
            event.kind,
            EventKind::OperationStarted { .. } | EventKind::OperationEnded { .. }
        )
}
