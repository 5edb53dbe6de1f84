//! Reads how the droplets of a new version do behind the load balancer, and how it was before.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::{self, OptionFuture};
use jiff::Timestamp;

use super::convert;
use super::health::HealthChecks;
use super::job::{self, Job, Span};
use crate::cloud::{Cloud, CloudError, Window};
use crate::cluster::{
    ClusterSpec, Droplet, DropletId, DropletSeries, LoadBalancerSeries, Member, Metric, Observation, Responses, Role,
    Series, Trial, elapsed, last,
};
use crate::policy::Policy;
use crate::release::{JUDGED_STEPS, Rollout};

/// The baseline has this many steps.
const STEPS_BEFORE: u32 = 180;

/// The CPU usage of this many droplets stands for all.
const CPU_SAMPLE: usize = 3;

/// Reads a trial only when there can be something new.
#[derive(Debug, Clone, Default)]
pub struct TrialReader {
    /// The start of the release and the responses before it, once they are complete.
    baseline: Option<(Timestamp, Vec<Responses>)>,
    last: Option<(Timestamp, Judged, Trial)>,
}

/// The release, whether it is judged, and its new droplets.
type Judged = (u32, bool, BTreeSet<DropletId>);

impl TrialReader {
    /// Returns `None` without a release, and while it adds or removes droplets.
    pub async fn read(
        &mut self,
        cloud: &impl Cloud,
        observation: &Observation,
        spec: &ClusterSpec,
    ) -> Result<Option<Trial>, CloudError> {
        let policy = Policy::default();
        let rollout =
            Rollout::running(observation, spec, &policy).filter(|_| observation.unfinished().next().is_none());
        let Some(rollout) = rollout else { return Ok(None) };
        if !spec.has_load_balancer() {
            return Ok(Some(own_trial(observation, spec)));
        }
        let subject =
            (rollout.record.id, rollout.is_judged(), observation.replacements().map(|new| new.droplet.id).collect());
        if let Some((at, known, trial)) = &self.last
            && *known == subject
            && elapsed(*at, observation.at) < spec.timing.metrics_step / 2
        {
            return Ok(Some(trial.clone()));
        }
        let trial = if rollout.is_judged() {
            self.compare(cloud, &rollout).await?
        } else {
            Trial { good_cpu: read_good_cpu(cloud, &rollout).await, ..Trial::default() }
        };
        self.last = Some((observation.at, subject, trial.clone()));
        Ok(Some(trial))
    }

    async fn compare(&mut self, cloud: &impl Cloud, rollout: &Rollout<'_>) -> Result<Trial, CloudError> {
        let (observation, step, started_at) =
            (rollout.observation, rollout.spec.timing.metrics_step, rollout.record.at);
        let is_new = |member: &&Member| member.role == Role::Clone && rollout.has_target(member);
        let new: Vec<&Droplet> = observation.members.iter().filter(is_new).map(|member| &member.droplet).collect();
        let Some(balancer) = observation.load_balancer.as_ref().filter(|_| !new.is_empty()) else {
            return Ok(Trial::default());
        };
        let window = Window {
            start: (observation.at - step * JUDGED_STEPS).max(started_at.min(observation.at)),
            end: observation.at,
        };
        let checks = cloud.load_balancer_series(&balancer.id, LoadBalancerSeries::HealthChecks, window);
        let (checks, mut between) =
            future::try_join(checks, read_responses(cloud, observation, window, step, true)).await?;
        let before = if let Some((_, known)) = self.baseline.take().filter(|(at, _)| *at == started_at) {
            known
        } else {
            read_responses(
                cloud,
                observation,
                Window { start: started_at - step * STEPS_BEFORE, end: started_at },
                step,
                true,
            )
            .await?
        };
        self.baseline = (elapsed(started_at, observation.at) > step).then(|| (started_at, before.clone()));
        let mut health = HealthChecks::default();
        health.add(&checks, &new);
        let passed = |droplet: &Droplet| {
            let results = health.results(droplet).map(Series::samples).unwrap_or_default();
            last(results, results.iter().rev().take_while(|result| result.value > 0.0).count())
        };
        let first_at = new.iter().filter_map(|droplet| Some(passed(droplet).first()?.at)).min();
        let since = between.split_off(between.partition_point(|step| first_at.is_none_or(|first| step.at < first)));
        let (earlier, now) = (Responses::sum(last(&before, 5)), Responses::sum(last(&since, 3)));
        Ok(Trial {
            passed_checks: observation.replacements().map(|new| (new.droplet.id, passed(&new.droplet).len())).collect(),
            joined_at: observation.replacements().filter_map(|new| Some(passed(&new.droplet).first()?.at)).max(),
            errors_before: earlier.as_ref().map(Responses::error_share),
            errors_since: now.as_ref().map(Responses::error_share),
            response_time_before: earlier.and_then(|sum| sum.p95_ms),
            response_time_since: now.and_then(|sum| sum.p95_ms),
            before,
            between,
            since,
            good_cpu: None,
        })
    }
}

/// Without a load balancer, a new droplet has passed one check for each step of its life: the first failure would have rejected it.
fn own_trial(observation: &Observation, spec: &ClusterSpec) -> Trial {
    let passed = |new: &Member| {
        let steps =
            elapsed(new.droplet.created_at, observation.at).as_millis() / spec.timing.metrics_step.as_millis().max(1);
        (new.droplet.id, usize::try_from(steps).unwrap_or(usize::MAX))
    };
    Trial { passed_checks: observation.replacements().map(passed).collect(), ..Trial::default() }
}

/// Returns the responses in a window. There are none if the load balancer or the API does not report them.
pub async fn read_responses(
    cloud: &impl Cloud,
    observation: &Observation,
    window: Window,
    step: Duration,
    needs_times: bool,
) -> Result<Vec<Responses>, CloudError> {
    let Some(balancer) = observation.load_balancer.as_ref().filter(|balancer| balancer.forwards_http) else {
        return Ok(Vec::new());
    };
    let read = |series| async move {
        match cloud.load_balancer_series(&balancer.id, series, window).await {
            Err(error) if error.is_not_found() => Ok(Vec::new()),
            response => response,
        }
    };
    let times = OptionFuture::from(needs_times.then(|| read(LoadBalancerSeries::ResponseTimeP95)));
    let (rates, times) = future::join(read(LoadBalancerSeries::Responses), times).await;
    Ok(Responses::read(&rates?, &times.transpose()?.unwrap_or_default(), step))
}

/// Returns the highest recent CPU usage of some droplets with the version to go back to. Failing ones do too little to be a measure.
async fn read_good_cpu(cloud: &impl Cloud, rollout: &Rollout<'_>) -> Option<f64> {
    let (observation, step) = (rollout.observation, rollout.spec.timing.metrics_step);
    rollout.outdated().first()?;
    let window = Window { start: observation.at - step * 4, end: observation.at };
    let is_good =
        |m: &&Member| observation.image_of(m) == Some(rollout.target().image) && m.droplet.created_at < window.start;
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
        values.extend(convert::droplet(Metric::Cpu, &job::fetch(cloud, &job).await.ok()?, &droplet.size));
    }
    values.into_iter().map(|sample| sample.value).max_by(f64::total_cmp)
}
