//! Decides which metrics to fetch at a refresh. The API has a new sample once per step, so nothing
//! is fetched more often. Metrics may use only a part of the hourly requests, so large clusters are
//! sampled, and metrics that are only displayed are fetched less often than those that decisions
//! depend on.
//!
//! A long history comes in coarser samples. It is fetched separately, because decisions need the
//! fine ones.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use jiff::Timestamp;

use super::job::{Job, Span};
use super::sampling::Sampling;
use crate::control::observe::MetricSelection;
use crate::io::cloud::{Usage, Window};
use crate::model::cluster::{
    Droplet, DropletId, DropletStatus, LoadBalancer, LoadBalancerSeries, Metric, Observation,
    Source, Timing, elapsed,
};
use crate::model::policy::target::LOOKBACK_STEPS;
use crate::model::policy::{FORECAST_RANGE, RESPONSE_STEPS};
use crate::util::sort::Sort;

/// The share of the hourly requests that metrics may use. The rest is for droplets and operations.
/// Requests of other users of the token are subtracted before.
pub(super) const SHARE_OF_HOUR: f64 = 0.6;

/// The share of this minute's remaining requests that one refresh may use for metrics.
pub(super) const SHARE_OF_MINUTE: f64 = 0.6;

/// The most requests for metrics of the load balancer.
const BALANCER_REQUESTS: f64 = 5.0;

/// The longest window, in steps, for which the API returns every sample. Longer windows come in
/// coarser steps.
pub(crate) const FINE_STEPS: u32 = 400;

/// Enough for every sample at steps of a minute. Shorter steps would take hundreds of requests, and
/// tell the forecast no more.
const MAX_FORECAST_WINDOWS: u32 = 52;

/// Displayed metrics are not worth their requests if they would be older than this many steps of at
/// least a minute.
const MAX_SHOWN_STEPS: u32 = 15;

/// In this many steps, at most this many disks are read, each once.
pub(crate) const DISK_STEPS: u32 = 15;
const MAX_DISKS: usize = 50;

/// A window overlaps with the last one, because rates need the sample before, and samples can be
/// late.
const OVERLAP_STEPS: u32 = 3;

const EVERY_STEP: u32 = 1;

const RESPONSE_METRICS: [Metric; 2] = [Metric::Errors, Metric::ResponseTime];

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
    /// Others pass through encrypted. The metrics are only read for a policy that names them.
    Partial,
    None,
}

/// A job and the time it was last done.
struct DueJob {
    fetched_at: Option<Timestamp>,
    job: Job,
}

#[derive(Debug, Clone, Copy)]
struct RequestCount {
    at: Timestamp,
    requests: f64,
}

/// The requests that the metrics of droplets may use.
#[derive(Clone, Copy)]
struct Budget {
    per_step: f64,
    per_refresh: f64,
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
    /// The droplets that the last refresh read, unless it kept the sample before.
    last_sample: Option<BTreeSet<DropletId>>,
    /// Targets need health checks that go back as far as the responses, which takes no further
    /// request.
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

    /// Sets the period whose requests are known already.
    pub fn set_known_requests(&mut self, known: Option<Window>) {
        self.known_requests = known;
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

    /// Returns true if a source has just answered, without a sample that is at most late.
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

    fn missing_forecast_windows(&self, due: &Due<'_>) -> Vec<(Span, Window)> {
        // Every refresh reads the samples after this time, so a window need not be known beyond it.
        let latest = due.before(decision_range(due.timing));

        let mut missing = Vec::new();
        for (index, window) in due.forecast_windows() {
            let span = Span::Window(Reverse(index));
            let is_fetched =
                self.fetched_at.contains_key(&FetchKey::LoadBalancer(Metric::Requests, span));
            let is_known = self.known_requests.is_some_and(|known| {
                known.start < window.end && known.end >= window.end.min(latest)
            });
            if !is_fetched && !is_known {
                missing.push((span, window));
            }
        }
        missing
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

    fn budget(&mut self, observation: &Observation, usage: Usage, timing: &Timing) -> Budget {
        // A release needs requests, too.
        let share = if observation.releasing.is_some() { 0.5 } else { 1.0 };
        Budget {
            per_step: self.requests_per_step(observation.at, usage, timing) * share,
            per_refresh: f64::from(usage.minute_left) * SHARE_OF_MINUTE * share - BALANCER_REQUESTS,
        }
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
        let mut jobs = self.droplet_jobs(&groups(&[Metric::Disk]), &droplets, |span, at| {
            due.disk_window(span, at)
        });

        let recently_read = droplets.len() - jobs.len();
        jobs.stable_sort_by_key(|job| job.fetched_at);
        jobs.truncate(MAX_DISKS.saturating_sub(recently_read));

        // This makes the disks the least overdue of all jobs.
        for job in &mut jobs {
            job.fetched_at = Some(due.now);
        }
        jobs
    }

    /// Returns the most overdue jobs, as many as may be sent in this minute.
    fn select_affordable(
        &mut self,
        mut jobs: Vec<DueJob>,
        now: Timestamp,
        budget: f64,
    ) -> Vec<Job> {
        // Recent samples, which decisions depend on, come before the history.
        jobs.stable_sort_by_key(|due| (due.job.span(), due.fetched_at));

        let mut affordable = Vec::new();
        let mut requests = 0.0;
        for DueJob { job, .. } in jobs {
            if requests + job.requests() > budget {
                break;
            }
            requests += job.requests();
            affordable.push(job);
        }

        self.sent.push_back(RequestCount { at: now, requests });
        affordable
    }

    /// Returns how many requests metrics may use in each step. Requests that others made in the
    /// last hour are subtracted.
    fn requests_per_step(&mut self, now: Timestamp, usage: Usage, timing: &Timing) -> f64 {
        self.sent.retain(|sent| elapsed(sent.at, now) < HOUR);
        let sent_by_us: f64 = self.sent.iter().map(|sent| sent.requests).sum();
        let available = f64::from(usage.hour_left) + sent_by_us;

        let left_by_others =
            f64::from(usage.hour_limit) - self.hourly_requests_of_others(now, available);

        let per_hour = available.min(left_by_others).max(1.0) * SHARE_OF_HOUR;
        per_hour * timing.metrics_step.div_duration_f64(HOUR)
    }

    /// Estimates what others send in a whole hour, from how far the available requests have fallen
    /// since the first call. Another program may have started only recently.
    fn hourly_requests_of_others(&mut self, now: Timestamp, available: f64) -> f64 {
        let first = self.first_available.unwrap_or(RequestCount { at: now, requests: available });
        self.first_available = Some(first);

        let sent_by_others = (first.requests - available).max(0.0);

        // A short time says little about the hour, so the count is at most doubled.
        let observed_time = elapsed(first.at, now).max(HOUR / 2);
        sent_by_others * HOUR.div_duration_f64(observed_time)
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

    fn balancer_jobs(
        &self,
        observation: &Observation,
        selection: &MetricSelection,
        coverage: HttpCoverage,
        due: &Due<'_>,
    ) -> Vec<DueJob> {
        let Some(balancer) = &observation.load_balancer else { return Vec::new() };

        let mut jobs = Vec::new();
        // Whatever else a load balancer counts says nothing about the visitors.
        if coverage != HttpCoverage::None {
            let metrics = wanted_metrics(selection, coverage, self.has_targets);
            jobs.extend(self.balancer_metric_jobs(balancer, metrics, due));
            if selection.has_forecast {
                jobs.extend(self.forecast_jobs(balancer, due));
            }
        }
        let health_due = Due { range: selection.health_range, ..*due };
        jobs.extend(self.health_jobs(balancer, observation, &health_due));
        jobs
    }

    fn balancer_metric_jobs(
        &self,
        balancer: &LoadBalancer,
        metrics: Vec<Metric>,
        due: &Due<'_>,
    ) -> Vec<DueJob> {
        let mut jobs: Vec<DueJob> = Vec::new();
        for metric in metrics {
            let Source::LoadBalancer(&[series, ..]) = metric.source() else { continue };
            for span in Span::ALL {
                let fetched_at =
                    self.fetched_at.get(&FetchKey::LoadBalancer(metric, span)).copied();
                let Some(window) = due.of_balancer(span).window(span, fetched_at, EVERY_STEP)
                else {
                    continue;
                };

                let job =
                    Job::LoadBalancer { id: balancer.id.clone(), metric, series, window, span };
                if !jobs.iter().any(|known| known.job == job) {
                    jobs.push(DueJob { fetched_at, job });
                }
            }
        }
        jobs
    }

    /// Returns the jobs for errors and response times, as far as they are due.
    pub fn response_jobs(
        &self,
        balancer: &LoadBalancer,
        now: Timestamp,
        timing: &Timing,
    ) -> Vec<Job> {
        let due = Due { now, range: Duration::ZERO, timing };
        let jobs = self.balancer_metric_jobs(balancer, RESPONSE_METRICS.to_vec(), &due);
        jobs.into_iter().map(|due| due.job).collect()
    }

    fn forecast_jobs(&self, balancer: &LoadBalancer, due: &Due<'_>) -> Vec<DueJob> {
        let mut jobs = Vec::new();
        for (span, window) in self.missing_forecast_windows(due) {
            let job = Job::LoadBalancer {
                id: balancer.id.clone(),
                metric: Metric::Requests,
                series: LoadBalancerSeries::RequestsPerSecond,
                window,
                span,
            };
            jobs.push(DueJob { fetched_at: None, job });
        }
        jobs
    }

    fn health_jobs(
        &self,
        balancer: &LoadBalancer,
        observation: &Observation,
        due: &Due<'_>,
    ) -> Vec<DueJob> {
        let serving: Vec<DropletId> = observation
            .members
            .iter()
            .filter(|member| member.is_in_rotation() && !member.is_rolling())
            .map(|member| member.droplet.id)
            .collect();

        let mut jobs = Vec::new();
        for span in Span::ALL {
            let fetched_at = self.fetched_at.get(&FetchKey::Health(span)).copied();
            let reaches_back = self.has_targets && balancer.forwards_http && span == Span::Recent;
            let due = if reaches_back { due.as_far_as_responses() } else { *due };
            // A droplet that has just joined or rebooted has newer results than the last response.
            let window = if span == Span::Recent && serving != self.checked {
                Some(due.recent(fetched_at))
            } else {
                due.window(span, fetched_at, EVERY_STEP)
            };

            if let Some(window) = window {
                let job =
                    Job::Health { id: balancer.id.clone(), window, span, serving: serving.clone() };
                jobs.push(DueJob { fetched_at, job });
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

/// Returns the number of the current period of `steps`. It changes half a step after the time of a
/// sample, because samples arrive late.
fn period(at: Timestamp, steps: u32, timing: &Timing) -> i64 {
    let ms = |duration: Duration| i64::try_from(duration.as_millis()).unwrap_or(i64::MAX).max(1);
    (at.as_millisecond() - ms(timing.metrics_step / 2)).div_euclid(ms(timing.metrics_step * steps))
}

/// Returns true if no new sample is expected between two times.
pub(super) fn is_same_step(earlier: Timestamp, later: Timestamp, timing: &Timing) -> bool {
    period(earlier, 1, timing) == period(later, 1, timing)
}

/// Returns the range of samples that decisions depend on. The first CPU usage needs the sample
/// before it.
pub fn decision_range(timing: &Timing) -> Duration {
    (timing.metrics_step * LOOKBACK_STEPS).max(timing.metrics_window * 2) + timing.metrics_step * 2
}

/// Returns the time that long before `at`, or `at` itself if there is no such time.
pub(crate) fn before(at: Timestamp, duration: Duration) -> Timestamp {
    at.checked_sub(duration).unwrap_or(at)
}

/// What is due at a refresh.
#[derive(Clone, Copy)]
struct Due<'a> {
    now: Timestamp,
    /// The range to fetch at first.
    range: Duration,
    timing: &'a Timing,
}

impl Due<'_> {
    /// Responses and requests are compared with those of hours ago. That takes no further request.
    fn of_balancer(&self, span: Span) -> Self {
        if span != Span::Recent {
            return *self;
        }
        self.as_far_as_responses()
    }

    fn as_far_as_responses(&self) -> Self {
        Self { range: self.range.max(self.timing.metrics_step * RESPONSE_STEPS), ..*self }
    }

    fn is_due(&self, fetched_at: Option<Timestamp>, steps: u32) -> bool {
        let period = |at| period(at, steps, self.timing);
        fetched_at.is_none_or(|fetched_at| period(fetched_at) != period(self.now))
    }

    /// Returns the window to fetch, if it is due.
    fn window(&self, span: Span, fetched_at: Option<Timestamp>, steps: u32) -> Option<Window> {
        match span {
            Span::Recent => self.is_due(fetched_at, steps).then(|| self.recent(fetched_at)),
            Span::Past if fetched_at.is_none() && self.range > self.fine_range() => {
                Some(Window { start: self.before(self.range), end: self.before(self.fine_range()) })
            }
            Span::Past | Span::Window(_) => None,
        }
    }

    fn disk_window(&self, span: Span, fetched_at: Option<Timestamp>) -> Option<Window> {
        let interval = self.timing.metrics_step * DISK_STEPS;
        let is_due = fetched_at.is_none_or(|at| elapsed(at, self.now) >= interval);
        (span == Span::Recent && is_due).then(|| self.recent(fetched_at))
    }

    /// Returns the numbered windows that the forecast needs. The last one is not complete yet:
    /// recent samples continue it.
    fn forecast_windows(&self) -> impl Iterator<Item = (i64, Window)> + use<> {
        let length = self.fine_range().max(FORECAST_RANGE / MAX_FORECAST_WINDOWS);
        let length_s = i64::try_from(length.as_secs()).unwrap_or(i64::MAX);
        let oldest = self.before(FORECAST_RANGE + decision_range(self.timing));
        let newest = self.before(self.timing.metrics_step / 2);

        let first_index = oldest.as_second().div_euclid(length_s);
        let last_index = newest.as_second().div_euclid(length_s);
        (first_index..=last_index).map(move |index| {
            let start = Timestamp::from_second(index * length_s).unwrap_or(newest);
            let end = Timestamp::from_second((index + 1) * length_s).unwrap_or(newest);
            (index, Window { start, end: end.min(newest) })
        })
    }

    /// Returns the window since the last response, or the whole range at first.
    fn recent(&self, fetched_at: Option<Timestamp>) -> Window {
        let length = match fetched_at {
            Some(at) => elapsed(at, self.now) + self.timing.metrics_step * OVERLAP_STEPS,
            None => self.range.max(decision_range(self.timing)),
        };
        self.last(length)
    }

    fn last(&self, length: Duration) -> Window {
        let start_s = self.before(length.min(self.fine_range())).as_second();

        // The API may count its steps from the start of the window, so that must be a multiple of
        // the step.
        let step_s = i64::try_from(self.timing.metrics_step.as_secs()).unwrap_or(i64::MAX).max(1);
        let until_next_step_s = (-start_s).rem_euclid(step_s);
        let start = Timestamp::from_second(start_s + until_next_step_s).unwrap_or(self.now);
        Window { start: start.min(self.now), end: self.now }
    }

    fn fine_range(&self) -> Duration {
        self.timing.metrics_step * FINE_STEPS
    }

    fn before(&self, duration: Duration) -> Timestamp {
        before(self.now, duration)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_are_fetched_once_per_step_of_the_api() {
        let timing = Timing::default();
        let is_due = |fetched_at: Option<i64>, now, steps| {
            let at = |second| Timestamp::from_second(second).unwrap();
            Due { now: at(now), range: Duration::ZERO, timing: &timing }
                .is_due(fetched_at.map(at), steps)
        };
        assert!(is_due(None, 1000, 1));
        assert!(!is_due(Some(1020), 1139, 1), "the sample of 1080 may not have arrived");
        assert!(is_due(Some(1139), 1140, 1));
        assert!(!is_due(Some(1139), 1140, 2), "every second step");
    }
}
