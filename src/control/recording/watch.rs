//! Records what the control loop publishes anyway: the droplets, their metrics, the traffic,
//! releases, the likely cause and events.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::sync::watch;

use super::entry::{
    LaneState, RecordedDroplet, RecordedEntry, RecordedEvent, RecordedRefresh, RecordedRelease,
};
use super::files::HOUR_S;
use super::writer::Entries;
use super::{CauseRecorder, RecordedCause, Recorder, symptom, traffic};
use crate::control::worker::{AppState, ClusterState, EventKind, PastMetrics};
use crate::model::cluster::{DropletId, Health, Metric, Observation, Problem, Series, elapsed};

/// How often a refresh is recorded while the cluster does not change.
const REFRESH_INTERVAL_S: i64 = 120;

/// The next refresh is never expected sooner than this.
const MIN_POLL_INTERVAL_S: i64 = 30;

/// The values of each second, by the key of their metric.
type ValuesBySecond = BTreeMap<i64, BTreeMap<String, f64>>;

/// Records all clusters until the control loop ends.
pub async fn record_state(recorder: Arc<Recorder>, mut states: watch::Receiver<Arc<AppState>>) {
    let mut clusters: Vec<StateRecorder> = Vec::new();
    while states.changed().await.is_ok() {
        // The control loop cannot publish while the state is borrowed.
        let state = Arc::clone(&states.borrow_and_update());
        clusters.resize_with(state.clusters.len(), StateRecorder::default);
        for (known, cluster) in clusters.iter_mut().zip(&state.clusters) {
            known.record(cluster, &recorder);
        }
    }
}

/// What is recorded of one cluster already.
#[derive(Default)]
pub struct StateRecorder {
    refresh: Option<RecordedRefresh>,
    history: Arc<PastMetrics>,
    /// The first and the last recorded sample of each series. A longer range of the charts adds
    /// older ones.
    samples: BTreeMap<(DropletId, Metric), [i64; 2]>,
    /// The last recorded sample of each metric of the load balancer.
    traffic: BTreeMap<Metric, i64>,
    release: Option<RecordedRelease>,
    causes: CauseRecorder,
    /// The image with which an hour's file describes a droplet, by the hour and the droplet's ID.
    described: BTreeMap<(i64, u64), Option<u64>>,
    /// The droplets that have passed a health check, so that their boot explains no failure.
    once_healthy: BTreeSet<DropletId>,
    next_event: u64,
    lost_batches: u64,
}

impl StateRecorder {
    /// Records what is new. Events wait for the first refresh, which tells the account.
    pub fn record(&mut self, cluster: &ClusterState, recorder: &Recorder) {
        let Some(observation) = cluster.observation() else { return };
        self.start_over_after_loss(recorder);

        let mut entries = Entries::new();
        self.add_refresh(cluster, observation, &mut entries);
        if !Arc::ptr_eq(&self.history, &cluster.history) {
            self.history = Arc::clone(&cluster.history);
            self.add_metrics(observation, &mut entries);
            self.add_traffic(cluster, &mut entries);
        }
        self.add_release(observation, &mut entries);
        self.add_events(cluster, &mut entries);

        let now = observation.at.as_second();
        let previous_hour = now.div_euclid(HOUR_S) - 1;
        self.described.retain(|(hour, _), _| *hour >= previous_hour);

        let key = recorder.key(&cluster.spec.name, observation.account_id.as_deref());
        recorder.append(key, now, entries);

        if let Some(cause) = RecordedCause::of_metrics(cluster) {
            self.causes.record(&cause, cluster, recorder);
        }
    }

    /// Records the droplets and the release again after the writer has lost a batch. The batch may
    /// have held the description of a droplet, which cannot be shown without one.
    fn start_over_after_loss(&mut self, recorder: &Recorder) {
        let lost_batches = recorder.lost_batches();
        if lost_batches != self.lost_batches {
            self.lost_batches = lost_batches;
            self.described.clear();
            self.refresh = None;
            self.release = None;
        }
    }

    fn describe(
        &mut self,
        id: DropletId,
        at: i64,
        observation: &Observation,
        entries: &mut Entries,
    ) {
        let Some(member) = observation.member(id) else { return };
        let image = observation.image_of(member);
        if self.described.insert((at.div_euclid(HOUR_S), id.0), image) != Some(image) {
            let droplet = RecordedDroplet::in_cluster(member, observation);
            entries.push((at, RecordedEntry::Droplet(droplet)));
        }
    }

    fn add_refresh(
        &mut self,
        cluster: &ClusterState,
        observation: &Observation,
        entries: &mut Entries,
    ) {
        let refresh = self.to_refresh(cluster, observation);
        self.update_once_healthy(observation);
        if self.refresh.as_ref().is_some_and(|last| is_repetition(&refresh, last)) {
            return;
        }

        for member in &observation.members {
            self.describe(member.droplet.id, refresh.at, observation, entries);
        }
        entries.push((refresh.at, RecordedEntry::Seen(refresh.clone())));
        self.refresh = Some(refresh);
    }

    fn to_refresh(&self, cluster: &ClusterState, observation: &Observation) -> RecordedRefresh {
        let is_health_stale = is_balancer_unread(observation);
        let mut droplets = BTreeMap::<LaneState, Vec<u64>>::new();
        let mut unchecked = Vec::new();
        for member in &observation.members {
            let id = member.droplet.id;
            let was_healthy = self.once_healthy.contains(&id);
            let mut state = LaneState::of(member, was_healthy, &cluster.spec.timing, observation);
            // No check reaches a droplet that is out, so its bad result is left over from a restart.
            let is_out = !member.attached || member.is_draining();
            if state == LaneState::Failing && is_out && !self.was_failing(id) {
                state = LaneState::Outside;
            }
            droplets.entry(state).or_default().push(id.0);

            let has_result = member.health == Health::Healthy || state == LaneState::Failing;
            if member.is_in_rotation() && (is_health_stale || !has_result) {
                unchecked.push(id.0);
            }
        }

        let at = observation.at.as_second();
        let until_next_s = cluster.next_refresh.map_or(0, |next| next.as_second() - at);
        let grace_s = 2 * until_next_s.max(MIN_POLL_INTERVAL_S);
        RecordedRefresh {
            at,
            until: at + REFRESH_INTERVAL_S + grace_s,
            droplets,
            symptoms: Some(symptom::sightings(cluster)),
            unchecked,
        }
    }

    fn was_failing(&self, id: DropletId) -> bool {
        let failing = self.refresh.as_ref().and_then(|last| last.droplets.get(&LaneState::Failing));
        failing.is_some_and(|ids| ids.contains(&id.0))
    }

    /// Adds the droplets that are healthy now, and forgets those that are gone.
    fn update_once_healthy(&mut self, observation: &Observation) {
        let healthy_before = std::mem::take(&mut self.once_healthy);
        for member in &observation.members {
            if member.health == Health::Healthy || healthy_before.contains(&member.droplet.id) {
                self.once_healthy.insert(member.droplet.id);
            }
        }
    }

    fn add_metrics(&mut self, observation: &Observation, entries: &mut Entries) {
        let history = Arc::clone(&self.history);
        self.samples.retain(|(id, _), _| history.droplets.contains_key(id));

        for (&id, metrics) in &history.droplets {
            let mut unrecorded = ValuesBySecond::new();
            for (&metric, series) in metrics {
                self.collect_unrecorded(id, metric, series, &mut unrecorded);
            }
            for (at, values) in unrecorded {
                self.describe(id, at, observation, entries);
                entries.push((at, RecordedEntry::Metrics { droplet: id.0, at, values }));
            }
        }
    }

    /// Collects the samples outside of the recorded range of a series, and widens that range.
    fn collect_unrecorded(
        &mut self,
        id: DropletId,
        metric: Metric,
        series: &Series,
        unrecorded: &mut ValuesBySecond,
    ) {
        const EMPTY_RANGE: [i64; 2] = [i64::MAX, i64::MIN];
        let [from, to] = self.samples.entry((id, metric)).or_insert(EMPTY_RANGE);
        let recorded_before = *from..=*to;

        for sample in series.samples() {
            let at = sample.at.as_second();
            if !recorded_before.contains(&at) {
                insert_rounded(unrecorded, at, metric, sample.value);
                *from = at.min(*from);
                *to = at.max(*to);
            }
        }
    }

    fn add_traffic(&mut self, cluster: &ClusterState, entries: &mut Entries) {
        // Samples that are far apart are means, which would hide the peaks that another process has
        // recorded.
        let longest_gap = cluster.policy.metrics_step * 2;

        let mut unrecorded = ValuesBySecond::new();
        for (metric, series) in traffic::of_history(&cluster.history) {
            let close_pairs = series
                .samples()
                .windows(2)
                .filter(|pair| elapsed(pair[0].at, pair[1].at) <= longest_gap);
            for sample in close_pairs.flatten() {
                let at = sample.at.as_second();
                let is_new = self.traffic.get(&metric).is_none_or(|last_at| at > *last_at);
                if is_new {
                    insert_rounded(&mut unrecorded, at, metric, sample.value);
                    self.traffic.insert(metric, at);
                }
            }
        }

        for (at, values) in unrecorded {
            entries.push((at, RecordedEntry::Traffic { at, values }));
        }
    }

    fn add_release(&mut self, observation: &Observation, entries: &mut Entries) {
        let Some(release) = RecordedRelease::of(observation) else { return };
        if let Some(last) = &self.release
            && last.at == release.at
            && last.result == release.result
        {
            return;
        }

        // A release goes into the file of its own hour, so that an old one expires with that file.
        let at = release.decided_at.unwrap_or(release.at);
        entries.push((at, RecordedEntry::Release(release.clone())));
        self.release = Some(release);
    }

    fn add_events(&mut self, cluster: &ClusterState, entries: &mut Entries) {
        let first_new = cluster.events.partition_point(|event| event.id < self.next_event);
        for event in &cluster.events[first_new..] {
            self.next_event = event.id + 1;

            let at = event.at.as_second();
            let droplet = event.kind.droplet().map(|id| id.0);
            let mut recorded = RecordedEvent::new(at, event.level(), droplet, event.text().plain());
            recorded.source = cluster.event_source(event);
            recorded.topic = event.topic;
            recorded.nonce.clone_from(&event.operation);
            recorded.part_of.clone_from(&event.part_of);
            match &event.kind {
                EventKind::OperationStarted { kind, reason, .. } => {
                    recorded.operation = Some((kind.key().to_owned(), reason.plain()));
                }
                EventKind::OperationPostponed { kind, .. } => {
                    recorded.ended = Some((kind.key().to_owned(), event.text().plain()));
                }
                // Releases and pauses have no event for their start.
                EventKind::OperationEnded { kind, outcome, .. }
                    if !kind.is_of_release() && !kind.is_of_pause() =>
                {
                    recorded.ended = Some((kind.key().to_owned(), outcome.text().plain()));
                }
                // Switching autoscaling on or off concerns this process, not the cluster.
                EventKind::Autoscaling { .. } | EventKind::AutoscalingRefused(_) => continue,
                kind if kind.is_outlook() => continue,
                _ => {}
            }
            entries.push((at, RecordedEntry::Event(recorded)));
        }
    }
}

/// Returns true if metrics could not be read that belong to no droplet. The observation then
/// repeats the last results of the health checks.
fn is_balancer_unread(observation: &Observation) -> bool {
    let is_droplet =
        |name: &String| observation.members.iter().any(|member| member.droplet.name == *name);
    observation.problems.iter().any(|problem| match problem {
        Problem::MetricsUnread { sources, .. } => !sources.iter().all(is_droplet),
        _ => false,
    })
}

/// Returns true if a refresh only says what a recent one has said.
fn is_repetition(refresh: &RecordedRefresh, last: &RecordedRefresh) -> bool {
    (refresh.at - last.at).abs() < REFRESH_INTERVAL_S
        && refresh.droplets == last.droplets
        && refresh.symptoms == last.symptoms
        && refresh.unchecked == last.unchecked
}

fn insert_rounded(values: &mut ValuesBySecond, at: i64, metric: Metric, value: f64) {
    let rounded = (value * 100.0).round() / 100.0;
    values.entry(at).or_default().insert(metric.key().to_owned(), rounded);
}
