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

use super::MetricSelection;
use super::job::{Job, Span};
use super::sampling::Sampling;
use crate::io::cloud::{Usage, Window};
use crate::model::cluster::{
    Droplet, DropletId, DropletStatus, LoadBalancerSeries, Metric, Observation, Source, Timing,
    elapsed,
};
use crate::model::policy::FORECAST_RANGE;
use crate::model::policy::target::LOOKBACK_STEPS;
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
pub(super) const FINE_STEPS: u32 = 400;

/// Enough for every sample at steps of a minute. Shorter steps would take hundreds of requests, and
/// tell the forecast no more.
const MAX_FORECAST_WINDOWS: u32 = 52;

/// Displayed metrics are not worth their requests if they would be older than this many steps of at
/// least a minute.
const MAX_SHOWN_STEPS: u32 = 15;

/// In this many steps, at most this many disks are read, each once.
pub(super) const DISK_STEPS: u32 = 15;
const MAX_DISKS: usize = 50;

pub(super) const HOUR: Duration = Duration::from_secs(3600);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum FetchKey {
    Droplet(DropletId, Metric, Span),
    LoadBalancer(Metric, Span),
    Health(Span),
}

impl FetchKey {
    /// Metrics of the same series are fetched together, under the first of them.
    fn recent(id: DropletId, metric: Metric) -> Self {
        let first = Metric::ALL.into_iter().find(|other| other.source() == metric.source());
        Self::Droplet(id, first.unwrap_or(metric), Span::Recent)
    }
}

/// A job and the time it was last done.
type DueJob = (Option<Timestamp>, Job);

/// Remembers when each series was fetched.
#[derive(Debug, Default)]
pub struct FetchSchedule {
    fetched_at: BTreeMap<FetchKey, Timestamp>,
    /// The droplets that were serving when the health checks were fetched.
    checked: Vec<DropletId>,
    /// The period whose requests were known at the start.
    known_requests: Option<(Timestamp, Timestamp)>,
    /// The numbers of requests in the last hour.
    sent: VecDeque<(Timestamp, f64)>,
    /// The time of the first refresh, and the hourly requests that were available then.
    first_available: Option<(Timestamp, f64)>,
    /// The droplets that the last refresh read, unless it kept the sample before.
    last_sample: Option<BTreeSet<DropletId>>,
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
    pub fn set_known_requests(&mut self, known: Option<(Timestamp, Timestamp)>) {
        self.known_requests = known;
    }

    pub fn droplet_fetched_at(&self, id: DropletId, metric: Metric) -> Option<Timestamp> {
        self.fetched_at.get(&FetchKey::recent(id, metric)).copied()
    }

    pub fn set_droplet_fetched_at(&mut self, id: DropletId, metric: Metric, at: Timestamp) {
        self.fetched_at.insert(FetchKey::recent(id, metric), at);
    }

    /// Records that a job succeeded.
    pub fn done(&mut self, job: &Job, now: Timestamp) {
        let key = match job {
            Job::Droplet { id, metrics, span, .. } => match metrics.first() {
                Some(metric) => FetchKey::Droplet(*id, *metric, *span),
                None => return,
            },
            Job::LoadBalancer { metric, span, .. } => FetchKey::LoadBalancer(*metric, *span),
            Job::Health { serving, span, .. } => {
                self.checked.clone_from(serving);
                FetchKey::Health(*span)
            }
        };
        self.fetched_at.insert(key, now);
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
        // The newest samples are read anyway.
        let latest = due.before(decision_range(due.timing));

        let mut missing = Vec::new();
        for (index, window) in due.forecast_windows() {
            let span = Span::Window(Reverse(index));
            let is_fetched =
                self.fetched_at.contains_key(&FetchKey::LoadBalancer(Metric::Requests, span));
            let is_known = self
                .known_requests
                .is_some_and(|(first, last)| first < window.end && last >= window.end.min(latest));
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
        timing: &Timing,
        usage: Usage,
    ) -> Vec<Job> {
        let now = observation.at;
        let essential = groups(&selection.essential);
        let shown: Vec<FetchGroup> = groups(&selection.shown)
            .into_iter()
            .filter(|g| {
                g.metrics != [Metric::Disk] && !essential.iter().any(|e| e.source == g.source)
            })
            .collect();
        // A release needs requests, too.
        let share = if observation.releasing.is_some() { 0.5 } else { 1.0 };
        let per_step = self.requests_per_step(now, usage, timing) * share;
        let per_refresh =
            f64::from(usage.minute_left) * SHARE_OF_MINUTE * share - BALANCER_REQUESTS;
        let previous = self.sent.back().map(|(at, _)| *at);
        let steps = choose_sample(observation, timing, |droplets| {
            let [per_step, per_refresh] =
                [per_step, per_refresh].map(|budget| budget / requests(&essential));
            let Some(previous) = previous else {
                return Sampling::first(droplets, per_step, per_refresh);
            };
            let sampling = Sampling::new(droplets, per_step);
            let is_new =
                period(previous, sampling.steps, timing) != period(now, sampling.steps, timing);
            if is_new { sampling.limit(droplets, per_refresh) } else { sampling }
        });
        let ids: BTreeSet<DropletId> = observation.members.iter().map(|m| m.droplet.id).collect();
        self.fetched_at
            .retain(|key, _| !matches!(key, FetchKey::Droplet(id, ..) if !ids.contains(id)));
        let read = observation.members.iter().filter(|m| m.is_sampled).map(|m| &m.droplet);
        let droplets: Vec<&Droplet> = read.filter(|d| d.status == DropletStatus::Active).collect();
        let is_whole = observation.members.iter().all(|m| m.is_sampled);
        let due = Due { now, range: selection.range, timing };
        let mut jobs = self.balancer_jobs(observation, selection, &due);
        jobs.extend(
            self.droplet_jobs(&essential, &droplets, |span, at| due.window(span, at, steps)),
        );
        // A new sample that can't be read in this minute would count as missing data. The last one
        // serves once more.
        let recent = jobs
            .iter()
            .filter(|(_, job)| job.span() == Span::Recent)
            .map(|(_, job)| job.requests())
            .sum();
        if let Some(last) = self
            .last_sample
            .take()
            .filter(|_| !is_whole && usage.is_minute_full_for_metrics(recent))
        {
            for member in &mut observation.members {
                member.is_sampled = last.contains(&member.droplet.id);
            }
            return Vec::new();
        }
        self.last_sample = Some(droplets.iter().map(|droplet| droplet.id).collect());

        let left = per_step - count(&droplets) * requests(&essential) / f64::from(steps);
        if let Some(steps) = shown_steps(count(&droplets) * requests(&shown) / left, timing)
            && is_whole
            && !usage.is_scarce()
        {
            jobs.extend(
                self.droplet_jobs(&shown, &droplets, |span, at| due.window(span, at, steps)),
            );
        }
        if selection.shown.contains(&Metric::Disk) && !usage.is_scarce() {
            jobs.extend(self.disk_jobs(observation, &due));
        }
        self.select_affordable(jobs, now, per_refresh + BALANCER_REQUESTS)
    }

    /// Disks fill slowly, so they are read rarely, after everything else, and in a large cluster in
    /// turns.
    fn disk_jobs(&self, observation: &Observation, due: &Due<'_>) -> Vec<DueJob> {
        let droplets: Vec<&Droplet> = observation
            .members
            .iter()
            .filter(|m| m.stage().is_running())
            .map(|m| &m.droplet)
            .collect();
        let window = |span, at: Option<Timestamp>| {
            let is_due =
                at.is_none_or(|at| elapsed(at, due.now) >= due.timing.metrics_step * DISK_STEPS);
            (span == Span::Recent && is_due).then(|| due.recent(at))
        };
        let mut jobs = self.droplet_jobs(&groups(&[Metric::Disk]), &droplets, window);
        let read = droplets.len() - jobs.len();
        jobs.stable_sort_by_key(|(fetched_at, _)| *fetched_at);
        jobs.into_iter()
            .take(MAX_DISKS.saturating_sub(read))
            .map(|(_, job)| (Some(due.now), job))
            .collect()
    }

    /// Returns the most overdue jobs, as many as may be sent in this minute.
    fn select_affordable(
        &mut self,
        mut jobs: Vec<DueJob>,
        now: Timestamp,
        budget: f64,
    ) -> Vec<Job> {
        // Recent samples, which decisions depend on, come before the history.
        jobs.stable_sort_by_key(|(fetched_at, job)| (job.span(), *fetched_at));
        let mut sent = 0.0;
        let affordable = jobs.into_iter().map(|(_, job)| job).take_while(|job| {
            sent += job.requests();
            sent <= budget
        });
        let jobs: Vec<Job> = affordable.collect();
        self.sent.push_back((now, jobs.iter().map(Job::requests).sum()));
        jobs
    }

    /// Returns how many requests metrics may use in each step. Requests that others made in the
    /// last hour are subtracted.
    fn requests_per_step(&mut self, now: Timestamp, usage: Usage, timing: &Timing) -> f64 {
        self.sent.retain(|(at, _)| elapsed(*at, now) < HOUR);
        let available = f64::from(usage.hour_left)
            + self.sent.iter().map(|(_, requests)| requests).sum::<f64>();
        // A program that has just started will use more in a whole hour than it has so far.
        let (started_at, at_start) = *self.first_available.get_or_insert((now, available));
        let expected_of_others = (at_start - available).max(0.0)
            * HOUR.div_duration_f64(elapsed(started_at, now).max(HOUR / 2));
        let per_hour = available.min(f64::from(usage.hour_limit) - expected_of_others).max(1.0)
            * SHARE_OF_HOUR;
        per_hour * timing.metrics_step.div_duration_f64(HOUR)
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
                    let fetched_at = self
                        .fetched_at
                        .get(&FetchKey::Droplet(droplet.id, group.metrics[0], span))
                        .copied();
                    // There are no samples from before the droplet was created.
                    let window = window_due(span, fetched_at)
                        .filter(|window| droplet.created_at < window.end);
                    if let Some(window) = window {
                        let metrics = group.metrics.clone();
                        jobs.push((
                            fetched_at,
                            Job::Droplet { id: droplet.id, metrics, series, window, span },
                        ));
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
        due: &Due<'_>,
    ) -> Vec<DueJob> {
        let Some(balancer) = &observation.load_balancer else { return Vec::new() };
        let mut jobs: Vec<DueJob> = Vec::new();
        // Without requests there is no response time. They also tell how to read a CPU sample
        // during which droplets joined or left.
        let needs_requests = selection.has_forecast
            || selection.essential.contains(&Metric::ResponseTime)
            || (selection.essential.contains(&Metric::Cpu) && balancer.forwards_http);
        let shown = selection
            .shown
            .iter()
            .filter(|metric| **metric != Metric::Errors || balancer.forwards_http);
        let requests = needs_requests.then_some(&Metric::Requests);
        for metric in selection.essential.iter().chain(requests).chain(shown) {
            let Source::LoadBalancer([series, ..]) = metric.source() else { continue };
            for span in Span::ALL {
                let fetched_at =
                    self.fetched_at.get(&FetchKey::LoadBalancer(*metric, span)).copied();
                let Some(window) = due.window(span, fetched_at, 1) else { continue };
                let (id, metric, series) = (balancer.id.clone(), *metric, *series);
                let job = Job::LoadBalancer { id, metric, series, window, span };
                if !jobs.iter().any(|(_, known)| *known == job) {
                    jobs.push((fetched_at, job));
                }
            }
        }
        if selection.has_forecast {
            for (span, window) in self.missing_forecast_windows(due) {
                let series = LoadBalancerSeries::RequestsPerSecond;
                let job = Job::LoadBalancer {
                    id: balancer.id.clone(),
                    metric: Metric::Requests,
                    series,
                    window,
                    span,
                };
                jobs.push((None, job));
            }
        }
        let in_rotation =
            observation.members.iter().filter(|m| m.is_in_rotation() && !m.is_rolling());
        let serving: Vec<DropletId> = in_rotation.map(|m| m.droplet.id).collect();
        let due = Due { range: selection.health_range, ..*due };
        for span in Span::ALL {
            let fetched_at = self.fetched_at.get(&FetchKey::Health(span)).copied();
            // A droplet that has just joined or rebooted has newer results than the last response.
            let is_new = span == Span::Recent && serving != self.checked;
            let window =
                due.window(span, fetched_at, 1).or_else(|| is_new.then(|| due.recent(fetched_at)));
            jobs.extend(window.map(|window| {
                (
                    fetched_at,
                    Job::Health { id: balancer.id.clone(), window, span, serving: serving.clone() },
                )
            }));
        }
        jobs
    }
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
        if !groups.iter().any(|g| g.source == source) {
            // All metrics of the same series come with one request.
            let metrics = Metric::ALL.into_iter().filter(|m| m.source() == source).collect();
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
    sampling: impl FnOnce(usize) -> Sampling,
) -> u32 {
    let active = observation.members.iter().filter(|m| m.droplet.status == DropletStatus::Active);
    let active: Vec<DropletId> = active.map(|m| m.droplet.id).collect();
    let count = active.len();
    let sampling = sampling(count);
    let step =
        period(observation.at, sampling.steps, timing).unsigned_abs() * u64::from(sampling.steps);
    let sample = sampling.choose(active, step);
    for member in &mut observation.members {
        member.is_sampled = sample.len() == count || sample.contains(&member.droplet.id);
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

/// What is due at a refresh.
#[derive(Clone, Copy)]
struct Due<'a> {
    now: Timestamp,
    /// The range to fetch at first.
    range: Duration,
    timing: &'a Timing,
}

impl Due<'_> {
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

    /// Returns the numbered windows that the forecast needs. The last one is not complete yet:
    /// recent samples continue it.
    fn forecast_windows(&self) -> impl Iterator<Item = (i64, Window)> + use<> {
        let length = self.fine_range().max(FORECAST_RANGE / MAX_FORECAST_WINDOWS);
        let length = i64::try_from(length.as_secs()).unwrap_or(i64::MAX);
        let (now, first) = (
            self.before(self.timing.metrics_step / 2),
            self.before(FORECAST_RANGE + decision_range(self.timing)),
        );
        let start = move |index: i64| Timestamp::from_second(index * length).unwrap_or(now);
        let window =
            move |index| (index, Window { start: start(index), end: start(index + 1).min(now) });
        (first.as_second().div_euclid(length)..=now.as_second().div_euclid(length)).map(window)
    }

    /// Returns the window since the last response, or the whole range at first. It overlaps with
    /// the last window, because rates need the sample before, and samples can be late.
    fn recent(&self, fetched_at: Option<Timestamp>) -> Window {
        let length = match fetched_at {
            Some(at) => elapsed(at, self.now) + self.timing.metrics_step * 3,
            None => self.range.max(decision_range(self.timing)),
        };
        let start = self.before(length.min(self.fine_range())).as_second();
        // The API may count its steps from the start of the window, so that must be a multiple of
        // the step.
        let step = i64::try_from(self.timing.metrics_step.as_secs()).unwrap_or(i64::MAX).max(1);
        let start = Timestamp::from_second(start + (-start).rem_euclid(step)).unwrap_or(self.now);
        Window { start: start.min(self.now), end: self.now }
    }

    fn fine_range(&self) -> Duration {
        self.timing.metrics_step * FINE_STEPS
    }

    fn before(&self, duration: Duration) -> Timestamp {
        self.now.checked_sub(duration).unwrap_or(self.now)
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
