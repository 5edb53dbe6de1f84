//! Keeps the work on many clones within the request limits: one request serves all of them, and a
//! release leaves room for scaling.

use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt, future};
use tokio::sync::SemaphorePermit;
use tokio::time::{Instant, sleep};

use super::{DropletWork, Pace, Run, lock};
use crate::control::observe::health::{self, HealthChecks};
use crate::control::scaling::Phase;
use crate::io::cloud::{Cloud, CloudError, Usage};
use crate::model::cluster::{Droplet, DropletId, LoadBalancer, Observation, ReleaseState};

/// An operation on more than this number of clones counts as a batch.
const FEW_CLONES: usize = 3;

/// How many times `step_poll` passes between the starts of two clones of a release. Each takes
/// about 20 requests, and 250 are allowed in a minute.
const STAGGER_STEPS: u32 = 2;

impl Run {
    fn is_in_batch(&self) -> bool {
        lock(&self.state).clones.len() > FEW_CLONES
    }

    /// Returns true if a batch has to leave the rest of the minute's requests to the metrics. A release
    /// does that in `wait_for_turn` instead.
    pub(super) fn must_poll_less(&self) -> bool {
        self.options.pace != Pace::Spread && self.is_in_batch() && is_busy(self.cloud.usage())
    }

    /// Returns how old an observation may be for another clone to reuse it. Only the large steps of
    /// a release allow that, because they decide for all of their clones together.
    pub fn shared_age(&self) -> Duration {
        if self.options.pace == Pace::Spread && self.is_in_batch() {
            self.spec.timing.poll
        } else {
            Duration::ZERO
        }
    }
}

fn is_busy(usage: Usage) -> bool {
    usage.minute_left < usage.minute_limit / 2
}

/// Waits for the turn of this clone in a large step of a release.
pub async fn wait_for_turn(work: &DropletWork<'_>, observation: &Observation) {
    if work.run.options.pace != Pace::Spread || work.index <= FEW_CLONES {
        return;
    }
    let timing = &work.run.spec.timing;
    let _turn = work.run.turn.lock().await;

    let deadline = Instant::now() + timing.poll;
    while is_busy(work.run.cloud.usage()) && Instant::now() < deadline {
        sleep(timing.step_poll).await;
    }

    // A rollback is urgent, so its clones follow each other closely.
    let stagger = match &observation.release {
        Some(release) if release.state == ReleaseState::Rejected => timing.step_poll / 4,
        _ => timing.step_poll * STAGGER_STEPS,
    };
    sleep(stagger).await;
}

/// Runs an addition while it holds one of the limited slots for creating droplets. A release frees
/// the slot as soon as the clone waits for its health check.
pub async fn holding<T>(
    work: &DropletWork<'_>,
    mut place: Option<SemaphorePermit<'_>>,
    mut addition: impl Future<Output = T> + Unpin,
) -> T {
    // The phase can only change while the addition is polled, so it is checked after each poll.
    future::poll_fn(|context| {
        let progress = addition.poll_unpin(context);
        if work.run.options.pace == Pace::Spread && current_phase(work) == Some(Phase::Health) {
            drop(place.take());
        }
        progress
    })
    .await
}

fn current_phase(work: &DropletWork<'_>) -> Option<Phase> {
    let state = lock(&work.run.state);
    Some(state.clones.get(work.index)?.current()?.phase)
}

/// A response with health checks that the clones of a batch share.
pub struct SharedHealth {
    requested_at: Instant,
    checks: Arc<HealthChecks>,
}

/// Returns the results of the health checks. The clones of a batch share a response that is younger
/// than `max_age`.
pub async fn read_health(
    work: &DropletWork<'_>,
    balancer: &LoadBalancer,
    known: &[&Droplet],
    max_age: Duration,
) -> Result<Arc<HealthChecks>, CloudError> {
    let request = health::request(&*work.run.cloud, balancer, known, &work.run.spec.timing);
    if !work.run.is_in_batch() {
        return Ok(Arc::new(request.await?));
    }

    let mut cache = work.run.health_checks.lock().await;
    let shared = match cache.take() {
        Some(cached) if cached.requested_at.elapsed() < max_age => cached,
        _ => SharedHealth { requested_at: Instant::now(), checks: Arc::new(request.await?) },
    };
    Ok(Arc::clone(&cache.insert(shared).checks))
}

/// A list of the cluster's clones that the clones of a batch share.
pub struct SharedList {
    requested_at: Instant,
    /// `None` if the request has failed.
    ids: Option<Vec<DropletId>>,
}

/// Returns true if a clone of a batch need not be read by itself, because a list that is younger than
/// `max_age` has it. While the API fails, further requests would not help either.
pub async fn is_listed(work: &DropletWork<'_>, id: DropletId, max_age: Duration) -> bool {
    if !work.run.is_in_batch() {
        return false;
    }

    let mut cache = work.run.droplet_list.lock().await;
    if cache.as_ref().is_none_or(|list| list.requested_at.elapsed() >= max_age) {
        let requested_at = Instant::now();
        let clones = work.run.cloud.client().droplets(&work.run.spec.ownership_tag()).await;
        let ids = clones.ok().map(|clones| clones.iter().map(|clone| clone.id).collect());
        *cache = Some(SharedList { requested_at, ids });
    }
    cache.as_ref().and_then(|list| list.ids.as_ref()).is_none_or(|ids| ids.contains(&id))
}
