//! Adds the metrics to an observation, and fetches those that are due.

use std::sync::Arc;

use futures::future;
use futures::stream::{self, StreamExt};
use jiff::Timestamp;

use super::form::{self, Defect};
use super::{convert, load};
use crate::control::observe::fetch::job::{self, Fetched, Job, Span};
use crate::control::observe::fetch::schedule::{self, HttpCoverage, before};
use crate::control::observe::health::HealthChecks;
use crate::control::observe::resources::creation;
use crate::control::observe::{MetricSelection, Observer, PARALLEL_REQUESTS};
use crate::io::cloud::{Cloud, CloudError, Window};
use crate::model::cluster::{
    Droplet, DropletSeries, Health, LoadSample, Metric, NextSample, Observation, Problem, Reading,
    Responses, Sample, Scope, Stage, WorkRecord, elapsed,
};
use crate::model::policy::FORECAST_RANGE;
use crate::model::policy::rule::target::LOOKBACK_STEPS;

struct FinishedJob {
    position: usize,
    job: Job,
    response: Result<Fetched, CloudError>,
}

impl Observer {
    /// Reads these metrics once, for the droplets of an observation.
    pub(crate) async fn measure_once(
        &self,
        observation: Observation,
        essential: Vec<Metric>,
    ) -> Result<Observation, CloudError> {
        let selection = MetricSelection { essential, ..MetricSelection::default() };
        let mut observer = Self { selection, ..self.fork() };
        observer.measure(observation).await
    }

    pub(crate) async fn measure(
        &mut self,
        mut observation: Observation,
    ) -> Result<Observation, CloudError> {
        self.restore_cached_series(observation.at);
        self.failing.forget_unused(&observation, &self.spec.timing);
        self.fetch_due(&mut observation).await?;
        if self.samples.checks.all_down_since().is_some() {
            // The responses may contradict the health checks.
            self.fetch_responses(&observation).await;
        }
        if self.failing.has_health() || self.samples.checks.defect().is_some() {
            // A result that cannot be renewed would otherwise count for ever.
            self.update_health(&observation);
        }
        observation.problems.extend(self.source_problems(&observation));
        observation.problems.extend(self.no_http_metrics(&observation));

        self.tidy_samples(observation.at);
        self.fill_in(&mut observation);

        let needs_creation_time = self.selection.has_forecast
            || observation.members.iter().any(|member| member.stage() == Stage::Creating)
            || creation::matters(&observation, &self.spec);
        if needs_creation_time {
            observation.creation_time = self.creation_time.read(&*self.cloud, &observation).await;
        }

        let read_canary = Box::pin(self.canary.fill_in(&*self.cloud, &mut observation, &self.spec));
        if let Err(unread) = read_canary.await {
            observation.problems.push(unread.problem());
        }
        self.adopt_trial_responses(&mut observation);
        self.expect_next_sample(&mut observation);
        self.remember_removals(&mut observation);
        Ok(observation)
    }

    /// Sets the time of the next sample when a new one has arrived, so that a late one becomes overdue.
    fn expect_next_sample(&mut self, observation: &mut Observation) {
        let timing = &self.spec.timing;
        let responses = observation.recent_responses(timing).and_then(<[Responses]>::last);
        let checked_at = self.samples.checks.reported_until(observation.at, timing.metrics_step);
        if let Some(newest_at) = responses.map(|step| step.at).or(checked_at)
            && self.samples.next.is_none_or(|next| next.newest_at < newest_at)
        {
            let fetch_at = schedule::next_fetch(newest_at, observation.at, timing);
            let due_at = fetch_at + observation.refresh_interval(timing.poll);
            self.samples.next = Some(NextSample { newest_at, due_at });
        }
        observation.next_sample = self.samples.next;
    }

    fn remember_removals(&mut self, observation: &mut Observation) {
        let removals = &mut self.samples.removals;
        for clone in observation.members.iter().filter(|it| it.stage() == Stage::Leaving) {
            if let Some(removal) = WorkRecord::in_progress(&clone.droplet) {
                removals.insert(clone.droplet.id, removal);
            }
        }
        let kept_for = self.spec.timing.longest_sample_delay();
        removals.retain(|_, removal| elapsed(removal.at, observation.at) <= kept_for);
        observation.seen_removals = removals.values().cloned().collect();
    }

    /// A release reads the responses more often. The charts must not lag behind its verdict.
    fn adopt_trial_responses(&mut self, observation: &mut Observation) {
        let (Some(trial), Some(known)) = (&observation.trial, &observation.responses) else {
            return;
        };
        let known_until = known.last().map(|step| step.at);
        let is_newer = |step: &&Responses| known_until.is_none_or(|at| step.at > at);
        let newer: Vec<Responses> = trial.since.iter().filter(is_newer).copied().collect();
        if newer.is_empty() {
            return;
        }

        let time = |step: &Responses| Some(Sample { at: step.at, value: step.p95_ms? });
        self.samples.add_balancer(Metric::ResponseTime, newer.iter().filter_map(time).collect());
        self.samples.add_responses(newer);
        self.fill_in_responses(observation);
    }

    /// Fetches and stores the metrics that are due. Fails only if the token is refused.
    async fn fetch_due(&mut self, observation: &mut Observation) -> Result<(), CloudError> {
        let usage = self.cloud.usage();
        let coverage = self.http_coverage(observation);
        let mut jobs =
            self.schedule.due(observation, &self.selection, coverage, &self.spec.timing, usage);
        self.memory.request(&mut jobs, observation);

        // One window of the forecast is fetched first, and the others only if that works. A single
        // `auto` run cannot know from an earlier refresh that these requests fail.
        let is_window = |job: &Job| matches!(job.span(), Span::Window(_));
        let (mut windows, mut jobs): (Vec<Job>, Vec<Job>) = jobs.into_iter().partition(is_window);
        jobs.extend(windows.pop());
        self.fetch(jobs, observation).await?;
        if self.failing.has_past_requests() {
            return Ok(());
        }
        self.fetch(windows, observation).await
    }

    /// Adds errors and response times to an observation. Returns false if they were current.
    pub(crate) async fn add_responses(&mut self, observation: &mut Observation) -> bool {
        let reported = self.source_problems(observation);
        if !self.fetch_responses(observation).await {
            return false;
        }
        self.tidy_samples(observation.at);
        self.fill_in_responses(observation);

        // These problems go first, because a release expects its own problem to be the last one.
        observation.problems.retain(|problem| !reported.contains(problem));
        let current = self.source_problems(observation);
        observation.problems.splice(..0, current);
        true
    }

    fn source_problems(&self, observation: &Observation) -> Vec<Problem> {
        let mut problems = Vec::from_iter(self.failing.problem(observation));
        problems.extend(self.unknown_sources(observation));
        problems
    }

    async fn fetch_responses(&mut self, observation: &Observation) -> bool {
        let Some(balancer) = observation.load_balancer.as_ref().filter(|it| it.forwards_http)
        else {
            return false;
        };
        let jobs = self.schedule.response_jobs(balancer, observation.at, &self.spec.timing);
        if jobs.is_empty() {
            return false;
        }

        // If the token may not read the responses, the scaling rule decides without them.
        let _ = self.fetch(jobs, observation).await;
        true
    }

    async fn fetch(&mut self, jobs: Vec<Job>, observation: &Observation) -> Result<(), CloudError> {
        let now = observation.at;
        let mut requested = Vec::new();
        for mut job in self.failing.select(jobs, now) {
            self.schedule.reach_back(&mut job, &self.spec.timing);
            match self.cached_response(&job, now) {
                Some((series, fetched_at)) => self.store(&job, &series, observation, fetched_at),
                None => requested.push(job),
            }
        }

        let mut denials = Vec::new();
        for FinishedJob { job, response, .. } in fetch_all(&*self.cloud, requested).await {
            match response {
                Ok(series) => {
                    self.failing.note_success(&job);
                    self.store(&job, &series, observation, now);
                    self.keep_response(&job, &series, now);
                }
                Err(error) if error.is_unauthorized() => denials.push((job, error)),
                Err(error) => {
                    let essential = &self.selection.essential;
                    self.failing.note_failure(job, error, essential, now, &self.spec.timing);
                }
            }
        }

        // One scope covers all metrics, so the token has it if any of them can be read.
        let timing = &self.spec.timing;
        let has_scope = self.schedule.has_fetched_in_step(now, timing);
        for (job, error) in denials {
            if error.status != Some(403) || (!has_scope && self.needs_monitoring()) {
                return Err(error);
            }
            self.failing.can_read_others = has_scope;
            self.failing.note_failure(job, error, &self.selection.essential, now, timing);
        }
        Ok(())
    }

    /// Returns false for queue workers that only scale by metrics of their own.
    fn needs_monitoring(&self) -> bool {
        let essential = &self.selection.essential;
        self.spec.has_load_balancer()
            || essential.is_empty()
            || essential.iter().any(|metric| metric.scope() != Scope::Own)
    }

    /// Returns a source whose requests fail for now. Autoscaling removes no droplet meanwhile.
    pub(crate) fn failing_source(&self, observation: &Observation) -> Option<Problem> {
        self.failing.problem_for_removals(observation)
    }

    /// Returns why metrics that decisions depend on are missing. The problems of an observation
    /// also cover the other metrics.
    pub(crate) fn metrics_outage(&self, observation: &Observation) -> Option<Problem> {
        if let Some(problem) = self.failing.problem_for_decisions(observation) {
            return Some(problem);
        }
        self.unknown_sources(observation).into_iter().next()
    }

    fn http_coverage(&self, observation: &Observation) -> HttpCoverage {
        let Some(balancer) = &observation.load_balancer else { return HttpCoverage::None };
        if balancer.forwards_http {
            return HttpCoverage::All;
        }

        let are_metrics_needed = !self.essential_http_metrics().is_empty();
        if are_metrics_needed && balancer.counts_some_requests {
            return HttpCoverage::Partial;
        }
        HttpCoverage::None
    }

    fn essential_http_metrics(&self) -> Vec<Metric> {
        let essential = self.selection.essential.iter().copied();
        essential.filter(|metric| metric.scope() == Scope::LoadBalancer).collect()
    }

    /// Reports the metrics that the load balancer cannot measure.
    fn no_http_metrics(&self, observation: &Observation) -> Option<Problem> {
        let balancer = observation.load_balancer.as_ref()?;
        let metrics = self.essential_http_metrics();
        if metrics.is_empty() || self.http_coverage(observation) != HttpCoverage::None {
            return None;
        }
        Some(Problem::NoHttpMetrics { name: balancer.name.clone(), metrics })
    }

    /// Forgets old samples, and adds those that the API leaves out.
    fn tidy_samples(&mut self, now: Timestamp) {
        self.samples.forget_before(self.oldest_kept(now));

        if let Some(until) = self.schedule.requests_known_until(&self.spec.timing) {
            self.samples.fill_in_idle_times(until);
        }
    }

    fn oldest_kept(&self, now: Timestamp) -> Timestamp {
        let needed = schedule::decision_range(&self.spec.timing);
        before(now, needed.max(self.selection.range).max(self.selection.health_range))
    }

    fn store(&mut self, job: &Job, series: &Fetched, observation: &Observation, now: Timestamp) {
        self.schedule.done(job, now, series.newest());

        let timing = &self.spec.timing;
        let samples = &mut self.samples;
        match job {
            Job::Droplet { id, metrics, .. } => {
                let Some(member) = observation.member(*id) else { return };
                if let cpu @ [_, ..] = series.droplet(DropletSeries::Cpu) {
                    samples.cpu_defect =
                        form::idle_time(cpu).is_none().then_some(Defect::NoIdleTime);
                    if job.span() == Span::Recent
                        && let Some(percent) = convert::stolen_percent(cpu)
                    {
                        samples.stolen_percents.insert(*id, percent);
                    }
                }

                self.memory.add(&member.droplet.size, series);
                let size = self.memory.reported(&member.droplet.size);
                for metric in metrics {
                    let values = convert::droplet(*metric, series, &size);
                    samples.add_droplet(*id, *metric, values, now);
                }
            }
            Job::LoadBalancer { metric, span: Span::Window(_), .. } => {
                Arc::make_mut(&mut self.requests).merge(convert::load_balancer(*metric, series));
            }
            Job::LoadBalancer { metric: Metric::Errors, span: Span::Recent, .. } => {
                samples.counts.add_responses(series.balancer(), &[], timing.metrics_step);
                samples.review_counts(now, timing);
            }
            Job::LoadBalancer { metric: Metric::Errors, .. } => {
                if samples.counts.defect().is_none() {
                    samples.add_responses(Responses::read(
                        series.balancer(),
                        &[],
                        timing.metrics_step,
                    ));
                }
            }
            Job::LoadBalancer { metric: metric @ Metric::Requests, span: Span::Recent, .. } => {
                samples.add_balancer(*metric, convert::load_balancer(*metric, series));
                samples.counts.add_requests(series.balancer(), timing.metrics_step);
                if samples.counts.responses_until().is_some() {
                    samples.review_counts(now, timing);
                }
            }
            Job::LoadBalancer {
                metric: metric @ Metric::ResponseTime, span: Span::Recent, ..
            } => {
                samples.add_balancer(*metric, convert::load_balancer(*metric, series));
                if samples.counts.responses_until().is_some() {
                    samples.review_counts(now, timing);
                }
            }
            Job::LoadBalancer { metric, .. } => {
                samples.add_balancer(*metric, convert::load_balancer(*metric, series));
            }
            Job::Health { span, .. } => self.store_health(*span, series, observation),
        }
    }

    fn store_health(&mut self, span: Span, series: &Fetched, observation: &Observation) {
        let oldest_kept = self.oldest_kept(observation.at);
        let samples = &mut self.samples;
        let droplets: Vec<&Droplet> =
            observation.members.iter().map(|member| &member.droplet).collect();

        if span == Span::Past {
            // Coarse results can miss a recovery. They only tell how many droplets there
            // were.
            let mut past = HealthChecks::default();
            past.add(series.balancer(), &droplets);
            samples.add_past_serving_counts(past.count_healthy());
            return;
        }

        samples.checks.add(series.balancer(), &droplets);
        samples.checks.compare_with(&samples.counts);
        if self.schedule.has_targets {
            samples.keep_healthy_counts();
            // A new observer must not know more about a failure than one that runs already.
            samples.checks.forget_before(oldest_kept);
        }
        samples.add_past_serving_counts(samples.checks.count_healthy());
        self.update_health(observation);
    }

    fn update_health(&mut self, observation: &Observation) {
        let droplets: Vec<&Droplet> =
            observation.members.iter().map(|member| &member.droplet).collect();
        let step = self.spec.timing.metrics_step;
        self.health = self.samples.checks.latest(&droplets, observation.at, step);
        self.samples.returns = self.samples.checks.returns(&droplets, step);
    }

    /// Adds metrics and health to an observation.
    fn fill_in(&mut self, observation: &mut Observation) {
        self.fill_in_health(observation);
        self.samples.record_serving_count(observation.at, observation.serving().count());
        if !self.spec.has_load_balancer() {
            self.samples.checks.record(observation, self.spec.timing.metrics_step);
        }

        self.fill_in_readings(observation);
        self.fill_in_responses(observation);
        observation.history = self.calculate_load(observation);
        self.fill_in_custom_metrics(observation);

        // Requests from a cache or from before a change of the rules must not feed the forecast.
        if observation.load_balancer.is_some()
            && self.http_coverage(observation) == HttpCoverage::None
        {
            self.requests = Arc::default();
            return;
        }

        // Without a forecast, the requests only tell the cause of a scaling.
        if self.selection.has_forecast || observation.requests.is_empty() {
            self.update_requests(observation.at);
            observation.requests = Arc::clone(&self.requests);
        }
    }

    /// Adds the recent means. Samples from before the last scaling say nothing about the cluster as
    /// it is now, so they are left out.
    fn fill_in_readings(&self, observation: &mut Observation) {
        let window = self.spec.timing.metrics_window;
        let recent =
            before(observation.at, (window * 2).max(self.spec.timing.longest_sample_delay()));
        let after_scaling = recent.max(observation.last_scaled_at().unwrap_or_default());

        for member in &mut observation.members {
            let id = member.droplet.id;
            // A failing droplet is in no mean, and its load tells whether overload is the cause.
            let since = if member.health == Health::Unhealthy { recent } else { after_scaling };
            member.readings = self.samples.droplet_means(id, since, window);
            member.last_sample = self.samples.last_agent_sample(id);
            member.metrics_fetched_at = self.samples.fetched_at(id);
        }

        let serving = observation.serving_or_returning().count();
        observation.cluster_readings = self.samples.cluster_means(after_scaling, window, serving);
    }

    fn fill_in_responses(&self, observation: &mut Observation) {
        observation.responses = self.samples.timed_responses();
        // Errors matter right after scaling, too.
        if let Some([.., newest]) = observation.recent_responses(&self.spec.timing) {
            let reading = Reading { value: newest.error_share() * 100.0, at: newest.at };
            observation.cluster_readings.insert(Metric::Errors, reading);
        }
    }

    /// Adds the latest requests to the earlier ones, which a forecast keeps for two weeks.
    fn update_requests(&mut self, now: Timestamp) {
        let needed = schedule::decision_range(&self.spec.timing);
        let requests = Arc::make_mut(&mut self.requests);

        if let Some(series) = self.samples.balancer(Metric::Requests) {
            // As in the history, the newest samples are left out: other observers may lack them.
            let until = before(now, self.spec.timing.metrics_step / 2);
            let latest = series.after(before(now, needed));
            requests.merge(latest.iter().filter(|sample| sample.at <= until).copied());
        }

        let kept = if self.selection.has_forecast { FORECAST_RANGE + needed } else { needed };
        requests.forget_before(before(now, kept));
    }

    fn calculate_load(&self, observation: &Observation) -> Vec<LoadSample> {
        let step = self.spec.timing.metrics_step;
        let window = Window {
            start: before(observation.at, step * LOOKBACK_STEPS),
            // Later samples may not have reached an observer that runs already.
            end: before(observation.at, step / 2),
        };
        let recent = load::calculate(
            observation,
            &self.samples,
            self.records(),
            &self.selection.essential,
            step,
            window,
        );
        let counts_requests = observation.counts_responses();
        if recent.is_empty() || !counts_requests {
            return recent;
        }

        let mut history = load::counts_before(&self.samples, window.start);
        history.extend(recent);
        history
    }
}

/// Runs jobs in parallel, and skips those that exceed this minute's request limit.
async fn fetch_all(cloud: &dyn Cloud, jobs: Vec<Job>) -> Vec<FinishedJob> {
    let requests = stream::iter(jobs.into_iter().enumerate()).map(|(position, job)| async move {
        // Waiting for the next minute would delay the decision. The job stays due.
        if cloud.usage().is_minute_full_for_metrics(job.requests()) {
            return None;
        }
        let response = job::fetch(cloud, &job).await;
        Some(FinishedJob { position, job, response })
    });
    let mut finished: Vec<_> =
        requests.buffer_unordered(PARALLEL_REQUESTS).filter_map(future::ready).collect().await;

    // The reported error must not depend on which request finished first.
    finished.sort_by_key(|job| job.position);
    finished
}
