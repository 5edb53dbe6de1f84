//! Reads how the droplets of a new version do behind the load balancer, and how it was before.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::{TryFutureExt, future};
use jiff::Timestamp;

use super::convert;
use super::health::{self, HealthChecks, OUTAGE_PATIENCE};
use super::job::{self, Job, Span};
use crate::io::cloud::{CloudError, DynCloud, Window};
use crate::model::cluster::{
    ClusterSpec, Droplet, DropletId, DropletSeries, Health, LabelledSeries, LoadBalancerSeries,
    Member, Metric, Observation, Problem, Responses, Role, Series, Trial, elapsed, last,
};
use crate::model::policy::Policy;
use crate::model::release::{JUDGED_STEPS, Rollout};

/// The baseline has this many steps.
const STEPS_BEFORE: u32 = 180;

/// A sample has arrived after this many steps.
const LATEST_SAMPLE_STEPS: u32 = 3;

/// The CPU usage of this many droplets stands for all.
const CPU_SAMPLE: usize = 3;

/// A metric of the load balancer that cannot be read.
#[derive(Debug, Clone)]
pub struct Unread {
    title: &'static str,
    pub error: CloudError,
}

impl Unread {
    pub fn health(error: CloudError) -> Self {
        Self { title: "health checks", error }
    }

    fn counts(error: CloudError) -> Self {
        Self { title: "error counts", error }
    }

    fn times(error: CloudError) -> Self {
        Self { title: "response times", error }
    }

    /// Returns the problem, which has to be the last one of its observation: the release looks for
    /// it there.
    pub fn problem(&self) -> Problem {
        let sources = vec![format!("the load balancer ({})", self.title)];
        Problem::MetricsUnread { sources, error: self.error.to_string() }
    }
}

/// Reads a trial only when there can be something new.
#[derive(Debug, Clone, Default)]
pub struct CanaryReader {
    /// The start of the release and the responses before it, once they are complete.
    baseline: Option<(Timestamp, Vec<Responses>)>,
    last: Option<(Timestamp, Judged, Trial)>,
    /// Since when only the response times cannot be read, and why.
    unread_times: Option<(Timestamp, Unread)>,
}

/// The release, whether it is judged, and its new droplets.
type Judged = (u32, bool, BTreeSet<DropletId>);

impl CanaryReader {
    /// Adds the trial to an observation. There is none without a release, and while it adds or
    /// removes droplets. Response times that lastingly cannot be read are left out, and are added
    /// as a problem.
    pub async fn fill_in(
        &mut self,
        cloud: &dyn DynCloud,
        observation: &mut Observation,
        spec: &ClusterSpec,
    ) -> Result<(), Unread> {
        let policy = Policy::default();
        let rollout = Rollout::running(observation, spec, &policy)
            .filter(|_| observation.unfinished().next().is_none());
        let Some(rollout) = rollout else { return Ok(()) };
        let trial = if spec.has_load_balancer() {
            self.read(cloud, &rollout).await?
        } else {
            own_trial(observation, spec)
        };
        observation.trial = Some(trial);
        observation.problems.extend(self.unread_times.as_ref().map(|(_, unread)| unread.problem()));
        Ok(())
    }

    async fn read(&mut self, cloud: &dyn DynCloud, rollout: &Rollout<'_>) -> Result<Trial, Unread> {
        let Rollout { observation, spec, .. } = *rollout;
        let subject = (
            rollout.record.id,
            rollout.is_judged(),
            observation.replacements().map(|new| new.droplet.id).collect(),
        );
        if let Some((at, known, trial)) = &self.last
            && *known == subject
            && elapsed(*at, observation.at) < spec.timing.metrics_step / 2
        {
            return Ok(trial.clone());
        }
        self.last = None;
        let failing_since = self.unread_times.take().map_or(observation.at, |(since, _)| since);
        let (trial, times_error) = if rollout.is_judged() {
            self.compare(cloud, rollout).await?
        } else {
            (read_return(cloud, rollout).await?, None)
        };
        self.unread_times = times_error.map(|error| (failing_since, Unread::times(error)));
        if let Some((_, unread)) = &self.unread_times
            && unread.error.is_transient()
            && elapsed(failing_since, observation.at) < OUTAGE_PATIENCE
        {
            return Err(unread.clone());
        }
        self.last = Some((observation.at, subject, trial.clone()));
        Ok(trial)
    }

    /// Returns the trial, and the error if it has no response times because of one.
    async fn compare(
        &mut self,
        cloud: &dyn DynCloud,
        rollout: &Rollout<'_>,
    ) -> Result<(Trial, Option<CloudError>), Unread> {
        let (observation, step, started_at) =
            (rollout.observation, rollout.spec.timing.metrics_step, rollout.record.at);
        let is_new = |member: &&Member| member.role == Role::Clone && rollout.has_target(member);
        let new: Vec<&Droplet> =
            observation.members.iter().filter(is_new).map(|member| &member.droplet).collect();
        let Some(balancer) = observation.load_balancer.as_ref().filter(|_| !new.is_empty()) else {
            return Ok((Trial::default(), None));
        };
        let window = Window {
            start: (observation.at - step * JUDGED_STEPS).max(started_at.min(observation.at)),
            end: observation.at,
        };
        let checks =
            cloud.load_balancer_series(&balancer.id, LoadBalancerSeries::HealthChecks, window);
        let recent = read_timed_responses(cloud, observation, window, step);
        let (checks, (mut between, recent_error)) =
            future::try_join(checks.map_err(Unread::health), recent).await?;
        let earlier = Window { start: started_at - step * STEPS_BEFORE, end: started_at };
        let (mut before, earlier_error) =
            match self.baseline.take().filter(|(at, _)| *at == started_at) {
                Some((_, known)) => (known, None),
                None => read_timed_responses(cloud, observation, earlier, step).await?,
            };
        // The last samples arrive late. Without requests, they never do.
        let has_last = before.last().is_some_and(|sample| elapsed(sample.at, started_at) < step);
        let wait = if has_last { step } else { step * LATEST_SAMPLE_STEPS };
        let is_complete = earlier_error.is_none() && elapsed(started_at, observation.at) > wait;
        self.baseline = is_complete.then(|| (started_at, before.clone()));
        let times_error = recent_error.or(earlier_error);
        if times_error.is_some() {
            before.iter_mut().chain(&mut between).for_each(|step| step.p95_ms = None);
        }
        let mut health = HealthChecks::default();
        health.add(&checks, &new);
        let passed = |droplet: &Droplet| {
            let results = health.results(droplet).map(Series::samples).unwrap_or_default();
            last(results, results.iter().rev().take_while(|result| result.value > 0.0).count())
        };
        let first_at = new.iter().filter_map(|droplet| Some(passed(droplet).first()?.at)).min();
        let since = between.split_off(
            between.partition_point(|step| first_at.is_none_or(|first| step.at < first)),
        );
        let latest = [last(&before, 3), &between].concat();
        let (earlier, now) = (Responses::sum(last(&latest, 3)), Responses::sum(last(&since, 3)));
        let trial = Trial {
            passed_checks: observation
                .replacements()
                .map(|new| (new.droplet.id, passed(&new.droplet).len()))
                .collect(),
            joined_at: observation
                .replacements()
                .filter_map(|new| Some(passed(&new.droplet).first()?.at))
                .max(),
            errors_before: earlier.as_ref().map(Responses::error_share),
            errors_since: now.as_ref().map(Responses::error_share),
            response_time_before: earlier.and_then(|sum| sum.p95_ms),
            response_time_since: now.and_then(|sum| sum.p95_ms),
            before,
            between,
            since,
            good_cpu: None,
        };
        Ok((trial, times_error))
    }
}

/// Without a load balancer, a new droplet has passed one check for each step since its preparation:
/// the first failure would have rejected it.
fn own_trial(observation: &Observation, spec: &ClusterSpec) -> Trial {
    let passed = |new: &Member| {
        let age = elapsed(observation.booted_at(new), observation.at)
            .saturating_sub(observation.preparation_time());
        let steps = age.as_millis() / spec.timing.metrics_step.as_millis().max(1);
        (new.droplet.id, usize::try_from(steps).unwrap_or(usize::MAX))
    };
    Trial { passed_checks: observation.replacements().map(passed).collect(), ..Trial::default() }
}

/// Returns the responses in a window, without their times.
pub async fn read_responses(
    cloud: &dyn DynCloud,
    observation: &Observation,
    window: Window,
    step: Duration,
) -> Result<Vec<Responses>, CloudError> {
    let rates = read_http_series(cloud, observation, LoadBalancerSeries::Responses, window).await?;
    Ok(Responses::read(&rates, &[], step))
}

/// Returns the responses in a window, and the error if their times are missing because of one.
async fn read_timed_responses(
    cloud: &dyn DynCloud,
    observation: &Observation,
    window: Window,
    step: Duration,
) -> Result<(Vec<Responses>, Option<CloudError>), Unread> {
    let read = |series| read_http_series(cloud, observation, series, window);
    let (rates, times) = future::join(
        read(LoadBalancerSeries::Responses),
        read(LoadBalancerSeries::ResponseTimeP95),
    )
    .await;
    Ok((
        Responses::read(
            &rates.map_err(Unread::counts)?,
            times.as_deref().unwrap_or_default(),
            step,
        ),
        times.err(),
    ))
}

/// Returns a series, which is empty unless the load balancer forwards HTTP.
async fn read_http_series(
    cloud: &dyn DynCloud,
    observation: &Observation,
    series: LoadBalancerSeries,
    window: Window,
) -> Result<Vec<LabelledSeries>, CloudError> {
    match observation.load_balancer.as_ref().filter(|balancer| balancer.forwards_http) {
        Some(balancer) => cloud.load_balancer_series(&balancer.id, series, window).await,
        None => Ok(Vec::new()),
    }
}

/// Reads what the return to an earlier version needs. Fails if the health of a new droplet is
/// unknown because of an error.
async fn read_return(cloud: &dyn DynCloud, rollout: &Rollout<'_>) -> Result<Trial, Unread> {
    let Rollout { observation, spec, .. } = *rollout;
    if let Some(balancer) = &observation.load_balancer
        && observation.replacements().any(|new| new.health == Health::Unknown)
    {
        health::request(cloud, &balancer.id, spec.timing.metrics_step)
            .await
            .map_err(Unread::health)?;
    }
    Ok(Trial { good_cpu: read_good_cpu(cloud, rollout).await, ..Trial::default() })
}

/// Returns the highest recent CPU usage of some droplets with the version to go back to. Failing
/// ones do too little to be a measure.
async fn read_good_cpu(cloud: &dyn DynCloud, rollout: &Rollout<'_>) -> Option<f64> {
    let (observation, step) = (rollout.observation, rollout.spec.timing.metrics_step);
    rollout.outdated().first()?;
    let window = Window { start: observation.at - step * 4, end: observation.at };
    let is_good = |m: &&Member| {
        observation.image_of(m) == Some(rollout.target().image)
            && m.droplet.created_at < window.start
    };
    let good: Vec<&Member> = observation.serving().filter(is_good).take(CPU_SAMPLE).collect();
    let mut values = Vec::new();
    for Member { droplet, .. } in good {
        let job = Job::Droplet {
            id: droplet.id,
            metrics: Vec::new(),
            series: &[DropletSeries::Cpu],
            window,
            span: Span::Recent,
        };
        values.extend(convert::droplet(
            Metric::Cpu,
            &job::fetch(cloud, &job).await.ok()?,
            &droplet.size,
        ));
    }
    values.into_iter().map(|sample| sample.value).max_by(f64::total_cmp)
}
