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
use crate::config::ReloadedSettings;
use crate::control::worker::{AppState, ClusterState, Event, EventKind};
use crate::io::cloud::Clock;
use crate::io::live::{
    Anomaly, LiveBatch, LiveSample, LiveSource, Sampler, StoredSample, Timeline, Track,
    find_anomalies,
};
use crate::io::ssh::SshError;
use crate::model::cluster::{Droplet, DropletId, Outliers};
use crate::model::findings::Level;

/// The time between two samples while nothing happens.
const CALM_INTERVAL_S: i64 = 120;
/// How many seconds before and after a notable event the sample of every second is recorded.
const AROUND_S: i64 = 30;
/// How long an anomaly must be absent before its return is reported as a new anomaly.
const SAME_ANOMALY_S: i64 = 600;

/// The descriptions of recent anomalies, such as `web004: convert 71% CPU for 20s`.
pub type RecentAnomalies = watch::Receiver<Vec<String>>;

enum Wakeup {
    StateChanged,
    Samples(LiveBatch),
}

/// Reads the only cluster of a control loop whenever its configuration asks for that, until the
/// loop ends.
pub fn record_live(
    recorder: Arc<Recorder>,
    mut states: watch::Receiver<Arc<AppState>>,
    source: Arc<dyn LiveSource>,
    clock: Arc<dyn Clock>,
    reloaded: ReloadedSettings,
) -> RecentAnomalies {
    let (anomalies, receiver) = watch::channel(Vec::new());
    tokio::spawn(async move {
        let mut reading: Option<Reading> = None;
        loop {
            let wakeup = tokio::select! {
                changed = states.changed() => match changed {
                    Ok(()) => Wakeup::StateChanged,
                    Err(_) => return,
                },
                batch = next_batch(reading.as_mut()) => Wakeup::Samples(batch),
            };

            let state = Arc::clone(&states.borrow());
            let Some(cluster) = state.clusters.first() else { continue };
            let Some(observation) = cluster.observation() else { continue };
            if !reloaded.policy(&cluster.spec, &cluster.policy).records {
                reading = None;
                anomalies.send_replace(Vec::new());
                continue;
            }

            if reading.is_none() {
                let sampler = Sampler::new(Arc::clone(&source), Arc::clone(&clock));
                reading = Some(Reading { sampler, live: LiveRecorder::default() });
            }
            let Some(Reading { sampler, live }) = &mut reading else { continue };

            if let Wakeup::Samples(batch) = wakeup {
                live.record(batch, cluster, &recorder);
                anomalies.send_replace(live.describe_anomalies());
            } else {
                // The state has changed, and with it perhaps the droplets.
                let outliers = Outliers::of(observation, &cluster.policy);
                sampler.set_members(&observation.members, &[], &outliers);
            }
        }
    });
    receiver
}

/// The sampler and its recorder, which exist only while the configuration asks for live samples.
struct Reading {
    sampler: Sampler,
    live: LiveRecorder,
}

async fn next_batch(reading: Option<&mut Reading>) -> LiveBatch {
    match reading {
        Some(reading) => reading.sampler.next().await,
        None => pending().await,
    }
}

struct RecentAnomaly {
    last_found_at: i64,
    text: String,
}

/// How many samples are kept at the moment.
#[derive(Clone, Copy)]
enum Density {
    /// One sample is kept in each calm interval.
    Calm,
    /// Every second, including those that were skipped a moment ago.
    BecomingDense,
    /// Every second.
    Dense,
}

impl Density {
    /// Returns the samples of a droplet to keep now, the oldest first.
    fn samples_to_keep(self, track: &Track, last_kept: i64, now: i64) -> Vec<&LiveSample> {
        // All droplets are due in the same second, so that they can be compared.
        let is_due = now.div_euclid(CALM_INTERVAL_S) > last_kept.div_euclid(CALM_INTERVAL_S);
        let newest_first: Vec<&LiveSample> = match self {
            Self::Calm if is_due => {
                track.before(now, 1).filter(|sample| sample.scan.is_some()).collect()
            }
            Self::Calm => Vec::new(),
            Self::BecomingDense => track.before(now, AROUND_S).collect(),
            Self::Dense => track.before(now, (now - last_kept).min(AROUND_S)).collect(),
        };
        newest_first.into_iter().rev().collect()
    }
}

/// Chooses the samples of one cluster that are kept.
#[derive(Default)]
pub struct LiveRecorder {
    timeline: Timeline,
    /// The time until which the sample of every second is recorded.
    dense_until: i64,
    /// The last kept second of each droplet.
    kept: BTreeMap<DropletId, i64>,
    next_event: u64,
    anomalies: HashMap<(DropletId, Discriminant<Anomaly>), RecentAnomaly>,
    has_unreadable_droplet: bool,
}

impl LiveRecorder {
    pub fn record(&mut self, batch: LiveBatch, cluster: &ClusterState, recorder: &Recorder) {
        let now = batch.second;
        if now < self.timeline.second - CALM_INTERVAL_S {
            // The clock was wrong and has been set back, so the stored times mean nothing.
            *self = Self { next_event: self.next_event, ..Self::default() };
        }

        let unreadable = self.report_unreadable(&batch);
        self.timeline.add(batch);
        let new_anomalies = self.report_new_anomalies(cluster);
        let has_new_anomaly = !new_anomalies.is_empty();

        let mut entries = Entries::new();
        for event in unreadable.into_iter().chain(new_anomalies) {
            tracing::warn!(cluster = cluster.spec.name, "{}", event.text);
            entries.push((event.at, RecordedEntry::Event(event)));
        }

        let has_important_event = self.take_new_events(cluster).iter().any(matters);
        let density = self.update_density(now, has_new_anomaly || has_important_event);
        self.add_samples(now, density, &mut entries);

        let account = cluster.observation().and_then(|seen| seen.account_id.as_deref());
        recorder.append(recorder.key(&cluster.spec.name, account), now, entries);
    }

    fn take_new_events<'a>(&mut self, cluster: &'a ClusterState) -> &'a [Event] {
        let first_new = cluster.events.partition_point(|event| event.id < self.next_event);
        let events = &cluster.events[first_new..];
        if let Some(last) = events.last() {
            self.next_event = last.id + 1;
        }
        events
    }

    /// Reports only the first unreadable droplet, since a refused SSH key fails on all of them.
    fn report_unreadable(&mut self, batch: &LiveBatch) -> Option<RecordedEvent> {
        let Some((droplet, error)) = first_unreadable(batch) else {
            self.has_unreadable_droplet = false;
            return None;
        };
        if self.has_unreadable_droplet {
            return None;
        }

        self.has_unreadable_droplet = true;
        let text = format!("The programs of {} are not recorded: {error}", droplet.name);
        Some(RecordedEvent::new(batch.second, Level::Warning, Some(droplet.id.0), text))
    }

    fn report_new_anomalies(&mut self, cluster: &ClusterState) -> Vec<RecordedEvent> {
        let now = self.timeline.second;
        self.anomalies.retain(|_, recent| now - recent.last_found_at < SAME_ANOMALY_S);

        let found =
            find_anomalies(&self.timeline, cluster.spec.timing.boot, cluster.policy.warn_disk);
        let mut events = Vec::new();
        for (id, anomaly) in found {
            let name = self.timeline.tracks.get(&id).map_or("", |track| &track.member.droplet.name);
            let text = format!("{name}: {anomaly}");
            let recent = RecentAnomaly { last_found_at: now, text: text.clone() };
            let is_new = self.anomalies.insert((id, discriminant(&anomaly)), recent).is_none();

            if is_new {
                let level = if anomaly.is_severe() { Level::Error } else { Level::Warning };
                events.push(RecordedEvent {
                    symptom: Symptom::of_anomaly(&anomaly),
                    ..RecordedEvent::new(now, level, Some(id.0), text)
                });
            }
        }
        events
    }

    fn describe_anomalies(&self) -> Vec<String> {
        let sorted: BTreeSet<_> = self.anomalies.values().map(|recent| &recent.text).collect();
        sorted.into_iter().cloned().collect()
    }

    fn add_samples(&mut self, now: i64, density: Density, entries: &mut Entries) {
        self.kept.retain(|id, _| self.timeline.tracks.contains_key(id));

        for (id, track) in &self.timeline.tracks {
            let mut last_kept = self.kept.get(id).copied().unwrap_or_default();
            for sample in density.samples_to_keep(track, last_kept, now) {
                // A stored sample can refer to the previous second, but only if that was kept.
                let previous =
                    track.before(sample.second - 1, 1).find(|earlier| earlier.second == last_kept);
                let stored = StoredSample::of(sample, previous);
                entries.push((sample.second, RecordedEntry::Live(id.0, stored)));
                last_kept = sample.second;
            }
            self.kept.insert(*id, last_kept);
        }
    }

    /// Around anything notable, the samples of every second are kept.
    fn update_density(&mut self, now: i64, is_notable: bool) -> Density {
        let was_dense = now <= self.dense_until;
        if is_notable {
            self.dense_until = now + AROUND_S;
        }

        if was_dense {
            Density::Dense
        } else if is_notable {
            Density::BecomingDense
        } else {
            Density::Calm
        }
    }
}

fn first_unreadable(batch: &LiveBatch) -> Option<(&Droplet, &SshError)> {
    for update in &batch.updates {
        if update.member.serves()
            && let Some(error) = &update.error
            && *error != SshError::New
        {
            return Some((&update.member.droplet, error));
        }
    }
    None
}

fn matters(event: &Event) -> bool {
    event.level() >= Level::Warning
        || matches!(
            event.kind,
            EventKind::OperationStarted { .. } | EventKind::OperationEnded { .. }
        )
}
