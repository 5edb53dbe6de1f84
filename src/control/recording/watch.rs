//! Records what the worker publishes anyway: the droplets, their metrics, the traffic, releases and
//! events.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::sync::watch;

use super::Recorder;
use super::entry::{
    LaneState, RecordedDroplet, RecordedEntry, RecordedEvent, RecordedRefresh, RecordedRelease,
};
use super::files::HOUR_S;
use super::writer::Entries;
use super::{symptom, traffic};
use crate::control::scaling::{OperationKind, Outcome};
use crate::control::worker::{AppState, ClusterState, EventKind, PastMetrics};
use crate::model::cluster::{
    DropletId, Health, Member, Metric, Observation, Problem, Sample, Stage, elapsed,
};

/// A cluster that has not changed is noted this often.
const REFRESH_INTERVAL_S: i64 = 120;

/// Records all clusters until the worker ends.
pub async fn record_state(recorder: Arc<Recorder>, mut states: watch::Receiver<Arc<AppState>>) {
    let mut clusters: Vec<StateRecorder> = Vec::new();
    while states.changed().await.is_ok() {
        // The worker cannot publish while the state is borrowed.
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
    /// The hours whose file describes a droplet.
    described: BTreeSet<(i64, u64)>,
    /// The droplets that have passed a health check, so that their boot explains no failure.
    once_healthy: BTreeSet<DropletId>,
    next_event: u64,
    lost_batches: u64,
}

impl StateRecorder {
    /// Records what is new. Events wait for the first refresh, which tells the account.
    pub fn record(&mut self, cluster: &ClusterState, recorder: &Recorder) {
        let Some(seen) = cluster.observation.as_deref() else { return };
        if std::mem::replace(&mut self.lost_batches, recorder.lost_batches()) != self.lost_batches {
            // Without its description, nothing is shown of a droplet.
            (self.described, self.refresh, self.release) = (BTreeSet::new(), None, None);
        }
        let mut entries = Entries::new();
        self.add_refresh(cluster, seen, &mut entries);
        if !Arc::ptr_eq(&self.history, &cluster.history) {
            self.history = Arc::clone(&cluster.history);
            self.add_metrics(seen, &mut entries);
            self.add_traffic(cluster, &mut entries);
        }
        self.add_release(seen, &mut entries);
        self.add_events(cluster, &mut entries);
        let now = seen.at.as_second();
        self.described = self.described.split_off(&(now.div_euclid(HOUR_S) - 1, 0));
        recorder.append(recorder.key(&cluster.spec.name, seen.account_id.as_deref()), now, entries);
    }

    fn describe(&mut self, id: DropletId, at: i64, seen: &Observation, entries: &mut Entries) {
        if self.described.insert((at.div_euclid(HOUR_S), id.0)) {
            entries.extend(
                seen.member(id)
                    .map(|member| (at, RecordedEntry::Droplet(RecordedDroplet::of(member)))),
            );
        }
    }

    fn add_refresh(&mut self, cluster: &ClusterState, seen: &Observation, entries: &mut Entries) {
        let at = seen.at.as_second();
        let mut droplets = BTreeMap::<LaneState, Vec<u64>>::new();
        let mut unchecked = Vec::new();
        let is_health_stale = is_balancer_unread(seen);
        let healthy_before = std::mem::take(&mut self.once_healthy);
        for member in &seen.members {
            let id = member.droplet.id;
            let is_healthy = member.health == Health::Healthy;
            let was_healthy = healthy_before.contains(&id);
            if is_healthy || was_healthy {
                self.once_healthy.insert(id);
            }

            let state = LaneState::of(member, was_healthy, &cluster.spec.timing, seen);
            droplets.entry(state).or_default().push(id.0);
            let has_result = is_healthy || state == LaneState::Failing;
            if member.is_in_rotation() && (is_health_stale || !has_result) {
                unchecked.push(id.0);
            }
        }

        let symptoms = Some(symptom::sightings(cluster));
        let removing = seen.members.iter().filter(|member| is_being_removed(member, cluster));
        let removing = Some(removing.map(|member| member.droplet.id.0).collect());
        let is_same = |last: &RecordedRefresh| {
            last.droplets == droplets
                && last.symptoms == symptoms
                && last.unchecked == unchecked
                && last.removing == removing
        };
        if self
            .refresh
            .as_ref()
            .is_some_and(|last| is_same(last) && (at - last.at).abs() < REFRESH_INTERVAL_S)
        {
            return;
        }
        for member in &seen.members {
            self.describe(member.droplet.id, at, seen, entries);
        }
        let interval = cluster.next_refresh.map_or(0, |next| next.as_second() - at).max(30);
        let refresh = RecordedRefresh {
            at,
            until: at + REFRESH_INTERVAL_S + 2 * interval,
            droplets,
            symptoms,
            unchecked,
            removing,
        };
        entries.push((at, RecordedEntry::Seen(refresh.clone())));
        self.refresh = Some(refresh);
    }

    fn add_metrics(&mut self, seen: &Observation, entries: &mut Entries) {
        let history = Arc::clone(&self.history);
        self.samples.retain(|(id, _), _| history.droplets.contains_key(id));
        for (id, metrics) in &history.droplets {
            let mut new = BTreeMap::<i64, BTreeMap<String, f64>>::new();
            for (metric, series) in metrics {
                let (Some(first), Some(last)) = (series.samples().first(), series.last()) else {
                    continue;
                };
                let [from, to] = self.samples.entry((*id, *metric)).or_insert([i64::MAX, i64::MIN]);
                for sample in
                    series.samples().iter().filter(|it| !(*from..=*to).contains(&it.at.as_second()))
                {
                    new.entry(sample.at.as_second())
                        .or_default()
                        .insert(metric.key().to_owned(), rounded(sample.value));
                }
                (*from, *to) = (first.at.as_second().min(*from), last.at.as_second().max(*to));
            }
            for (at, values) in new {
                self.describe(*id, at, seen, entries);
                entries.push((at, RecordedEntry::Metrics { droplet: id.0, at, values }));
            }
        }
    }

    fn add_traffic(&mut self, cluster: &ClusterState, entries: &mut Entries) {
        let mut new = BTreeMap::<i64, BTreeMap<String, f64>>::new();
        for (metric, series) in traffic::of_history(&cluster.history) {
            let last = self.traffic.entry(metric).or_insert(i64::MIN);
            // The samples of a long period are means, which would hide the peaks that another
            // process has recorded.
            let is_fine = |pair: &&[Sample]| {
                elapsed(pair[0].at, pair[1].at) <= cluster.policy.metrics_step * 2
            };
            for sample in series.samples().windows(2).filter(is_fine).flatten() {
                if sample.at.as_second() > *last {
                    *last = sample.at.as_second();
                    new.entry(*last)
                        .or_default()
                        .insert(metric.key().to_owned(), rounded(sample.value));
                }
            }
        }
        entries.extend(
            new.into_iter().map(|(at, values)| (at, RecordedEntry::Traffic { at, values })),
        );
    }

    fn add_release(&mut self, seen: &Observation, entries: &mut Entries) {
        let Some(release) = RecordedRelease::of(seen) else { return };
        if self
            .release
            .as_ref()
            .is_none_or(|last| (last.at, last.result) != (release.at, release.result))
        {
            // In the file of its own time, an old release expires like everything else.
            entries.push((
                release.decided_at.unwrap_or(release.at),
                RecordedEntry::Release(release.clone()),
            ));
            self.release = Some(release);
        }
    }

    fn add_events(&mut self, cluster: &ClusterState, entries: &mut Entries) {
        for event in
            &cluster.events[cluster.events.partition_point(|event| event.id < self.next_event)..]
        {
            self.next_event = event.id + 1;
            let (at, droplet) = (event.at.as_second(), event.kind.droplet().map(|id| id.0));
            let mut recorded = RecordedEvent::new(at, event.level(), droplet, event.text());
            match &event.kind {
                EventKind::OperationStarted { kind, reason, .. } => {
                    recorded.operation = Some((kind.key.to_owned(), reason.clone()));
                }
                // The others have no event for their start.
                EventKind::OperationEnded { kind, outcome, .. }
                    if !kind.is_of_release() && !kind.is_of_pause() =>
                {
                    recorded.ended = Some((kind.key.to_owned(), outcome.text().to_owned()));
                }
                // These are about the process, not about the cluster.
                EventKind::Autoscaling { .. }
                | EventKind::AutoscalingRefused(_)
                | EventKind::Recommendation { is_autoscaling: false, .. } => continue,
                _ => {}
            }
            entries.push((at, RecordedEntry::Event(recorded)));
        }
    }
}

/// Returns true if metrics could not be read that belong to no droplet. The observation then
/// repeats the last results of the health checks.
fn is_balancer_unread(seen: &Observation) -> bool {
    let is_droplet = |name: &String| seen.members.iter().any(|member| member.droplet.name == *name);
    seen.problems
        .iter()
        .any(|it| matches!(it, Problem::MetricsUnread { sources, .. } if !sources.iter().all(is_droplet)))
}

fn is_being_removed(member: &Member, cluster: &ClusterState) -> bool {
    if matches!(member.stage(), Stage::Finishing | Stage::Leaving | Stage::Abandoned) {
        return true;
    }
    // A removal can fit between two refreshes.
    let Some(operation) = &cluster.operation else { return false };
    operation.kind == OperationKind::DOWN
        && operation.outcome.as_ref().is_none_or(Outcome::is_done)
        && operation.droplets().any(|id| id == member.droplet.id)
}

fn rounded(value: f64) -> f64 {
    (value * 100.0).round() / 100.0
}
