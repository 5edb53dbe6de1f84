//! Keeps the work on many clones within the request limits: one request serves all of them, and a
//! release leaves room for scaling.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::{FutureExt, future};
use tokio::sync::SemaphorePermit;
use tokio::time::{Instant, sleep};

use super::{DropletWork, Pace, Run, lock};
use crate::control::observe::health::{self, Checked};
use crate::control::scaling::Phase;
use crate::io::cloud::{CloudError, DynCloud, Usage};
use crate::model::cluster::{Droplet, DropletId, LoadBalancer, Observation, ReleaseState};

/// An operation on more clones is a batch.
const FEW_CLONES: usize = 3;

/// How many times `step_poll` passes between the starts of two clones of a release. Each takes
/// about 20 requests, and 250 are allowed in a minute.
const STAGGER_STEPS: u32 = 2;

impl Run {
    fn is_in_batch(&self) -> bool {
        lock(&self.state).clones.len() > FEW_CLONES
    }

    /// How old an observation may be that another clone has read. A release decides for all of its
    /// clones together.
    pub fn shared_age(&self) -> Duration {
        if self.options.pace == Pace::Spread && self.is_in_batch() {
            self.spec.timing.poll
        } else {
            Duration::ZERO
        }
    }
}

/// Waits for the turn of this clone in a large step of a release.
pub async fn wait_for_turn(work: &DropletWork<'_>, observation: &Observation) {
    if work.run.options.pace == Pace::Spread && work.index > FEW_CLONES {
        let is_busy = |usage: Usage| usage.minute_left < usage.minute_limit / 2;
        let _turn = work.run.turn.lock().await;
        let deadline = Instant::now() + work.run.spec.timing.poll;
        while is_busy(work.run.cloud.usage()) && Instant::now() < deadline {
            sleep(work.run.spec.timing.step_poll).await;
        }
        let is_urgent = observation
            .release
            .as_ref()
            .is_some_and(|release| release.state == ReleaseState::Rejected);
        let step = work.run.spec.timing.step_poll;
        sleep(if is_urgent { step / 4 } else { step * STAGGER_STEPS }).await;
    }
}

/// Adds a clone with one of the places in which DigitalOcean creates droplets. A release hands it
/// on as soon as the clone has booted.
pub async fn holding<T>(
    work: &DropletWork<'_>,
    mut place: Option<SemaphorePermit<'_>>,
    mut addition: impl Future<Output = T> + Unpin,
) -> T {
    future::poll_fn(|context| {
        let result = addition.poll_unpin(context);
        let phase = lock(&work.run.state)
            .clones
            .get(work.index)
            .and_then(|clone| Some(clone.current()?.phase));
        place.take_if(|_| work.run.options.pace == Pace::Spread && phase == Some(Phase::Health));
        result
    })
    .await
}

/// Returns the health of these droplets. The clones of a batch share a response that is younger
/// than `max_age`.
pub async fn read_health(
    work: &DropletWork<'_>,
    balancer: &LoadBalancer,
    droplets: &[&Droplet],
    max_age: Duration,
) -> Result<BTreeMap<DropletId, Checked>, CloudError> {
    let (cloud, step) = (&*work.run.cloud, work.run.spec.timing.metrics_step);
    if !work.run.is_in_batch() {
        return health::fetch(cloud, &balancer.id, droplets, step).await;
    }
    let mut shared = work.run.health_checks.lock().await;
    let (at, response) = match shared.take().filter(|(at, _)| at.elapsed() < max_age) {
        Some(recent) => shared.insert(recent),
        None => shared.insert((Instant::now(), health::request(cloud, &balancer.id, step).await?)),
    };
    Ok(health::latest(response, droplets, cloud.clock().now() - at.elapsed(), step))
}
