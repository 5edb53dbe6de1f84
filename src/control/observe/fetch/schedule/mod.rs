//! Decides which metrics to fetch at a refresh. The API publishes one new sample per metric step,
//! so nothing is fetched more often. Metrics may use only a part of the hourly requests, so large
//! clusters are sampled, and metrics that are only displayed are fetched less often than those that
//! decisions depend on.
//!
//! A long history comes in coarser samples. It is fetched separately, because decisions need the
//! fine ones.

mod balancer;
mod due;
mod share;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

pub use due::decision_range;
pub(super) use due::is_same_step;
use due::{Due, period};
pub(crate) use due::{FINE_STEPS, before, next_fetch};
use jiff::Timestamp;
use share::{BALANCER_REQUESTS, Budget, RequestCount};
pub(super) use share::{SHARE_OF_HOUR, SHARE_OF_MINUTE};

use super::job::{Job, Span};
use super::sampling::Sampling;
use crate::control::observe::MetricSelection;
use crate::io::cloud::{Usage, Window};
use crate::model::cluster::{
    Droplet, DropletId, DropletStatus, Metric, Observation, Source, Timing, elapsed,
};

/// Displayed metrics are not worth their requests if they would be older than this many steps of at
/// least a minute.
const MAX_SHOWN_STEPS: u32 = 15;

/// The steps between two readings of a disk. At most `MAX_DISKS` disks are read in that time.
pub(crate) const DISK_STEPS: u32 = 15;
const MAX_DISKS: usize = 50;

const EVERY_STEP: u32 = 1;

pub(crate) const HOUR: Duration = Duration::from_secs(3600);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FetchKey {
    Droplet(DropletId, Metric, Span),
    LoadBalancer(Metric, Span),
    Health(Span),
}

impl FetchKey {
    fn of(job: &Job) -> Option<Self> {
        Some(match job {
            Job::Droplet { id, metrics, span, .. } => Self::Droplet(*id, *metrics.first()?, *span),
            Job::LoadBalancer { metric, span, .. } => Self::LoadBalancer(*metric, *span),
            Job::Health { span, .. } => Self::Health(*span),
        })
    }

    /// Metrics of the same series are fetched together, under the first of them.
    fn recent(id: DropletId, metric: Metric) -> Self {
        let first = Metric::ALL.into_iter().find(|other| other.source() == metric.source());
        Self::Droplet(id, first.unwrap_or(metric), Span::Recent)
    }
}

/// Which requests of visitors the metrics of a load balancer describe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HttpCoverage {
    All,
    /// Some requests pass through encrypted, so the metrics are only read if the policy names them.
    Partial,
    None,
}

struct DueJob {
    fetched_at: Option<Timestamp>,
    job: Job,
}

/// Remembers when each series was fetched.
#[derive(Debug, Default)]
pub struct FetchSchedule {
    fetched_at: BTreeMap<FetchKey, Timestamp>,
    /// The time of the newest sample in the last response, unless that was empty.
    newest: BTreeMap<FetchKey, Option<Timestamp>>,
    /// The droplets that were serving when the health checks were fetched.
    checked: Vec<DropletId>,
    /// The period whose requests were known at the start.
    known_requests: Option<Window>,
    /// The numbers of requests in the last hour.
    sent: VecDeque<RequestCount>,
    /// The time of the first refresh, and the hourly requests that were available then.
    first_available: Option<RequestCount>,
    /// The droplets that the last refresh sampled. `None` if it reused the previous sample.
    last_sample: Option<BTreeSet<DropletId>>,
    /// The period in which refreshes have shown errors without a long pause.
    errors_seen: Option<Window>,
    /// Whether the policy has targets. They need health checks that go back as far as the
    /// responses, which takes no further request.
    pub has_targets: bool,
}

impl FetchSchedule {
    /// Fetches the older part again if a longer history is needed.
    pub fn widen(&mut self, old_range: Duration, timing: &Timing) {
        let is_all_fine = old_range < timing.metrics_step * FINE_STEPS;
        self.fetched_at.retain(|key, _| match key {
            FetchKey::Droplet(.., span)
            | FetchKey::LoadBalancer(_, span)
            | FetchKey::Health(span) => *span == Span::Recent && !is_all_fine,
        });
    }

    pub fn set_known_requests(&mut self, known: Option<Window>) {
        self.known_requests = known;
    }

    /// Schedules an extra reading of the disks when errors start, because a disk may have filled
    /// up. Errors that return within `DISK_STEPS` steps do not count as a new start.
    pub fn note_errors(&mut self, now: Timestamp, timing: &Timing) {
        let start = match self.errors_seen {
            Some(seen) if elapsed(seen.end, now) < timing.metrics_step * DISK_STEPS => seen.start,
            _ => now,
        };
        self.errors_seen = Some(Window { start, end: now });
    }

    pub fn droplet_fetched_at(&self, id: DropletId, metric: Metric) -> Option<Timestamp> {
        self.fetched_at.get(&FetchKey::recent(id, metric)).copied()
    }

    pub fn set_droplet_fetched_at(&mut self, id: DropletId, metric: Metric, at: Timestamp) {
        self.fetched_at.insert(FetchKey::recent(id, metric), at);
    }

    pub fn has_fetched_in_step(&self, now: Timestamp, timing: &Timing) -> bool {
        self.fetched_at.values().any(|at| is_same_step(*at, now, timing))
    }

    /// Returns true if a source was fetched recently, but has no samples or only outdated ones.
    pub(crate) fn is_silent(&self, source: &FetchKey, now: Timestamp, timing: &Timing) -> bool {
        let Some(&fetched_at) = self.fetched_at.get(source) else { return false };
        let newest = self.newest.get(source).copied().flatten();
        elapsed(fetched_at, now) <= timing.metrics_step * 2
            && newest.is_none_or(|at| elapsed(at, fetched_at) > timing.longest_sample_delay())
    }

    /// Records that a job succeeded, and the time of the newest sample in its response.
    pub fn done(&mut self, job: &Job, now: Timestamp, newest: Option<Timestamp>) {
        let Some(key) = FetchKey::of(job) else { return };
        if let Job::Health { serving, .. } = job {
            self.checked.clone_from(serving);
        }
        self.fetched_at.insert(key.clone(), now);
        self.newest.insert(key, newest);
    }

    /// Starts a job's window before the newest sample that we have, however late its source is.
    pub fn reach_back(&self, job: &mut Job, timing: &Timing) {
        let Some(newest) = FetchKey::of(job).and_then(|key| self.newest.get(&key)) else { return };
        if job.span() != Span::Recent {
            return;
        }

        let window = job.window_mut();
        let age = elapsed(newest.unwrap_or_default(), window.end);
        let due = Due { now: window.end, range: Duration::ZERO, timing };
        let wanted = due.last((age + timing.metrics_step).min(decision_range(timing)));
        window.start = window.start.min(wanted.start);
    }

    /// Returns the time up to which the number of requests is complete. Later samples may still
    /// arrive.
    pub fn requests_known_until(&self, timing: &Timing) -> Option<Timestamp> {
        let fetched_at =
            self.fetched_at.get(&FetchKey::LoadBalancer(Metric::Requests, Span::Recent))?;
        fetched_at.checked_sub(timing.metrics_step * 2).ok()
    }

    /// Like [`Self::requests_known_until`], once all that the forecast needs has been read.
    pub fn forecast_known_until(&self, timing: &Timing) -> Option<Timestamp> {
        let now = *self.fetched_at.get(&FetchKey::LoadBalancer(Metric::Requests, Span::Recent))?;
        if !self.missing_forecast_windows(&Due { now, range: Duration::ZERO, timing }).is_empty() {
            return None;
        }
        self.requests_known_until(timing)
    }

    /// Returns the jobs that are due, the most overdue first, as many as the budget allows. Marks
    /// the droplets whose metrics are read at the moment.
    pub fn due(
        &mut self,
        observation: &mut Observation,
        selection: &MetricSelection,
        coverage: HttpCoverage,
        timing: &Timing,
        usage: Usage,
    ) -> Vec<Job> {
        let due = Due { now: observation.at, range: selection.range, timing };
        let essential = groups(&selection.essential);
        let budget = self.budget(observation, usage, timing);
        let steps = choose_sample(observation, timing, |count| {
            self.sampling(count, requests(&essential), budget, &due)
        });
        self.forget_deleted_droplets(observation);

        let droplets = sampled_droplets(observation);
        let mut jobs = self.balancer_jobs(observation, selection, coverage, &due);
        jobs.extend(
            self.droplet_jobs(&essential, &droplets, |span, at| due.window(span, at, steps)),
        );

        // If the newly chosen droplets cannot be read in this minute, they would count as missing
        // data. Then the previous choice is used once more, and nothing is read.
        let reads_all = observation.members.iter().all(|member| member.is_sampled);
        if !reads_all
            && usage.is_minute_full_for_metrics(recent_requests(&jobs))
            && let Some(last_sample) = self.last_sample.take()
        {
            for member in &mut observation.members {
                member.is_sampled = last_sample.contains(&member.droplet.id);
            }
            return Vec::new();
        }
        self.last_sample = Some(droplets.iter().map(|droplet| droplet.id).collect());

        // Metrics that are only displayed get the requests that are left.
        if reads_all && !usage.is_scarce() {
            let essential_per_step = count(&droplets) * requests(&essential) / f64::from(steps);
            let spare_per_step = budget.per_step - essential_per_step;
            jobs.extend(self.shown_jobs(selection, &droplets, spare_per_step, &due));
        }
        if selection.shown.contains(&Metric::Disk) && !usage.is_scarce() {
            jobs.extend(self.disk_jobs(observation, &due));
        }

        self.select_affordable(jobs, due.now, budget.per_refresh + BALANCER_REQUESTS)
    }

    /// Returns how many of the droplets the budget allows to read, and how often.
    fn sampling(
        &self,
        droplets: usize,
        requests_per_droplet: f64,
        budget: Budget,
        due: &Due<'_>,
    ) -> Sampling {
        let droplets_per_step = budget.per_step / requests_per_droplet;
        let droplets_per_refresh = budget.per_refresh / requests_per_droplet;
        let Some(last_refresh) = self.sent.back() else {
            return Sampling::first(droplets, droplets_per_step, droplets_per_refresh);
        };

        let sampling = Sampling::new(droplets, droplets_per_step);
        let is_new_sample = due.is_due(Some(last_refresh.at), sampling.steps);
        if is_new_sample { sampling.limit(droplets, droplets_per_refresh) } else { sampling }
    }

    fn forget_deleted_droplets(&mut self, observation: &Observation) {
        let ids: BTreeSet<DropletId> =
            observation.members.iter().map(|member| member.droplet.id).collect();
        self.fetched_at.retain(|key, _| match key {
            FetchKey::Droplet(id, ..) => ids.contains(id),
            FetchKey::LoadBalancer(..) | FetchKey::Health(_) => true,
        });
        self.newest.retain(|key, _| self.fetched_at.contains_key(key));
    }

    /// Returns the jobs for the metrics of droplets that are only displayed, apart from disks.
    fn shown_jobs(
        &self,
        selection: &MetricSelection,
        droplets: &[&Droplet],
        spare_per_step: f64,
        due: &Due<'_>,
    ) -> Vec<DueJob> {
        let mut shown = groups(&selection.shown);
        shown.retain(|group| {
            let is_essential =
                selection.essential.iter().any(|metric| metric.source() == group.source);
            !is_essential && group.metrics != [Metric::Disk]
        });

        let steps_to_read_all = count(droplets) * requests(&shown) / spare_per_step;
        let Some(steps) = shown_steps(steps_to_read_all, due.timing) else { return Vec::new() };
        self.droplet_jobs(&shown, droplets, |span, at| due.window(span, at, steps))
    }

    /// Disks fill slowly, so they are read rarely, after everything else, and in a large cluster in
    /// turns.
    fn disk_jobs(&self, observation: &Observation, due: &Due<'_>) -> Vec<DueJob> {
        let droplets: Vec<&Droplet> = observation
            .members
            .iter()
            .filter(|member| member.stage().is_running())
            .map(|member| &member.droplet)
            .collect();
        let errors_began_at = self.errors_seen.map(|seen| seen.start);
        let mut jobs = self.droplet_jobs(&groups(&[Metric::Disk]), &droplets, |span, at| {
            due.disk_window(span, at, errors_began_at)
        });

        let recently_read = droplets.len() - jobs.len();
        jobs.sort_by_key(|job| job.fetched_at);
        jobs.truncate(MAX_DISKS.saturating_sub(recently_read));

        // Mark the disk jobs as just fetched, so that they are the least overdue of all jobs.
        for job in &mut jobs {
            job.fetched_at = Some(due.now);
        }
        jobs
    }

    fn droplet_jobs(
        &self,
        groups: &[FetchGroup],
        droplets: &[&Droplet],
        window_due: impl Fn(Span, Option<Timestamp>) -> Option<Window>,
    ) -> Vec<DueJob> {
        let mut jobs = Vec::new();
        for group in groups {
            let Source::Droplet(series) = group.source else { continue };
            for droplet in droplets {
                for span in Span::ALL {
                    let key = FetchKey::Droplet(droplet.id, group.metrics[0], span);
                    let fetched_at = self.fetched_at.get(&key).copied();
                    let Some(window) = window_due(span, fetched_at) else { continue };

                    // There are no samples from before the droplet was created.
                    if droplet.created_at < window.end {
                        let metrics = group.metrics.clone();
                        let job = Job::Droplet { id: droplet.id, metrics, series, window, span };
                        jobs.push(DueJob { fetched_at, job });
                    }
                }
            }
        }
        jobs
    }
}

/// Returns the metrics to read with a load balancer, the essential ones first.
fn wanted_metrics(
    selection: &MetricSelection,
    coverage: HttpCoverage,
    has_targets: bool,
) -> Vec<Metric> {
    let mut metrics = selection.essential.clone();

    // Without requests there is no response time. They also tell how to read a sample during
    // which droplets joined or left.
    let needs_requests = selection.has_forecast
        || selection.essential.contains(&Metric::ResponseTime)
        || selection.essential.contains(&Metric::Cpu)
        || (has_targets && selection.essential.contains(&Metric::Load));
    if needs_requests {
        metrics.push(Metric::Requests);
    }

    // Charts and alerts would pass a part of the requests off as all of them.
    if coverage == HttpCoverage::All {
        metrics.extend(&selection.shown);
    }
    metrics
}

fn sampled_droplets(observation: &Observation) -> Vec<&Droplet> {
    observation
        .members
        .iter()
        .filter(|member| member.is_sampled && member.droplet.status == DropletStatus::Active)
        .map(|member| &member.droplet)
        .collect()
}

/// Returns how many requests these jobs need for recent samples.
fn recent_requests(jobs: &[DueJob]) -> f64 {
    jobs.iter().filter(|due| due.job.span() == Span::Recent).map(|due| due.job.requests()).sum()
}

/// Metrics that are calculated from the same series.
struct FetchGroup {
    source: Source,
    metrics: Vec<Metric>,
}

fn groups(metrics: &[Metric]) -> Vec<FetchGroup> {
    let mut groups: Vec<FetchGroup> = Vec::new();
    for metric in metrics {
        let source = metric.source();
        if !groups.iter().any(|group| group.source == source) {
            // All metrics of the same series come with one request.
            let metrics =
                Metric::ALL.into_iter().filter(|other| other.source() == source).collect();
            groups.push(FetchGroup { source, metrics });
        }
    }
    groups
}

/// Returns how many requests these metrics need per droplet.
pub(super) fn requests_per_droplet(metrics: &[Metric]) -> f64 {
    requests(&groups(metrics))
}

/// Returns how many requests these groups need per droplet.
fn requests(groups: &[FetchGroup]) -> f64 {
    let series = groups.iter().map(|group| match group.source {
        Source::Droplet(series) => series.len(),
        Source::LoadBalancer(_) | Source::Own => 0,
    });
    series.sum::<usize>() as f64
}

/// Marks the droplets whose metrics are read at the moment. Returns the number of steps in which
/// they are read once.
fn choose_sample(
    observation: &mut Observation,
    timing: &Timing,
    sampling_for: impl FnOnce(usize) -> Sampling,
) -> u32 {
    let active: Vec<DropletId> = observation
        .members
        .iter()
        .filter(|member| member.droplet.status == DropletStatus::Active)
        .map(|member| member.droplet.id)
        .collect();
    let active_count = active.len();
    let sampling = sampling_for(active_count);

    // The sample stays the same for a whole period.
    let period = period(observation.at, sampling.steps, timing).unsigned_abs();
    let first_step = period * u64::from(sampling.steps);
    let sample = sampling.choose(active, first_step);

    let reads_all = sample.len() == active_count;
    for member in &mut observation.members {
        member.is_sampled = reads_all || sample.contains(&member.droplet.id);
    }
    sampling.steps
}

fn count(droplets: &[&Droplet]) -> f64 {
    u32::try_from(droplets.len()).unwrap_or(u32::MAX).into()
}

/// Returns how often displayed metrics are fetched, or `None` if that would be too rare. `steps` is
/// the time that the request budget allows.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "checked to be in range"
)]
fn shown_steps(steps: f64, timing: &Timing) -> Option<u32> {
    let minute_steps = Duration::from_secs(60).div_duration_f64(timing.metrics_step).max(1.0);
    (0.0..f64::from(MAX_SHOWN_STEPS) * minute_steps)
        .contains(&steps)
        .then_some(steps.ceil().max(1.0) as u32)
}
