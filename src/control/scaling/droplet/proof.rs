//! Finds out whether a droplet works again while the load balancer's results are late or missing.

use jiff::Timestamp;
use tokio::time::Instant;

use super::balancer::health_interval;
use super::check::{IfUnrunnable, run_check};
use crate::control::observe::health::HealthChecks;
use crate::control::scaling::result::OperationError;
use crate::control::scaling::run::DropletWork;
use crate::io::cloud::{CloudError, DynCloud, Window};
use crate::model::cluster::{
    Droplet, FailureClass, Health, LoadBalancer, LoadBalancerSeries, Series, format_duration,
};

/// Returns the health of a droplet after its return at `since`. Fails if that stays unknown.
pub async fn wait_for_proof(
    work: &DropletWork<'_>,
    balancer: &LoadBalancer,
    droplet: &Droplet,
    since: Timestamp,
    deadline: Instant,
) -> Result<Health, OperationError> {
    if !work.run.spec.clone.check.is_empty() {
        run_check(work, droplet, IfUnrunnable::Fail).await?;
        return Ok(Health::Healthy);
    }

    let timing = &work.run.spec.timing;
    work.note("the load balancer's results are late");
    loop {
        let is_last = Instant::now() >= deadline;
        match read_health_since(work, balancer, droplet, since).await {
            Ok(Health::Healthy) => return Ok(Health::Healthy),
            Ok(Health::Unhealthy) if is_last => return Ok(Health::Unhealthy),
            Ok(Health::Unknown) if is_last => {
                let time = format_duration(timing.health_known());
                let cause = format!("{} has not reported its health within {time}", balancer.name);
                return Err(unproven(droplet, &cause));
            }
            Err(error) if is_last || !error.is_transient() => {
                let cause = format!("its health could not be read ({error})");
                return Err(unproven(droplet, &cause).with_cause_of(&error.into()));
            }
            Ok(_) | Err(_) => work.wait(health_interval(timing)).await?,
        }
    }
}

fn unproven(droplet: &Droplet, cause: &str) -> OperationError {
    let text = format!(
        "{} may not work: {cause}. With `clone.check`, dropscale can test it directly",
        droplet.name
    );
    OperationError::failed(FailureClass::Health, text)
}

/// Returns the newest result after this time, even if it is too old for a scaling decision.
async fn read_health_since(
    work: &DropletWork<'_>,
    balancer: &LoadBalancer,
    droplet: &Droplet,
    since: Timestamp,
) -> Result<Health, CloudError> {
    let cloud = &work.run.cloud;
    let start = since.checked_sub(work.run.spec.timing.metrics_step).unwrap_or(since);
    let window = Window { start, end: cloud.clock().now() };
    let response =
        cloud.load_balancer_series(&balancer.id, LoadBalancerSeries::HealthChecks, window).await?;

    let mut checks = HealthChecks::default();
    checks.add(&response, &[droplet]);
    let samples = checks.results(droplet).map(Series::samples).unwrap_or_default();
    Ok(match samples.last() {
        Some(newest) if newest.at > since && newest.value > 0.0 => Health::Healthy,
        Some(newest) if newest.at > since => Health::Unhealthy,
        _ => Health::Unknown,
    })
}
