//! Keeps an operation on many clones within the API's request limits. The clones poll less often,
//! and those of a release start one after another, to leave requests for scaling. `reader` lets the
//! clones share responses.

use std::time::Duration;

use futures::{FutureExt, future};
use tokio::sync::SemaphorePermit;
use tokio::time::{Instant, sleep};

use super::{DropletWork, Pace, Run};
use crate::control::scaling::Phase;
use crate::io::cloud::Usage;
use crate::model::cluster::{Observation, ReleaseState};

/// An operation on more than this number of clones counts as a batch.
const FEW_CLONES: usize = 3;

/// The time between the starts of two clones of a release, in multiples of `step_poll`. Each clone
/// takes about 20 requests, and the API allows 250 in a minute.
const STAGGER_STEPS: u32 = 2;

pub(super) fn is_in_batch(run: &Run) -> bool {
    run.progress.clone_count() > FEW_CLONES
}

/// Returns true if a batch should poll less often, because the metrics need the rest of this
/// minute's requests. A release slows down in `wait_for_turn` instead.
pub(super) fn must_poll_less(run: &Run) -> bool {
    run.options.pace != Pace::Spread && is_in_batch(run) && is_busy(run.cloud.usage())
}

/// Returns how old an observation may be for another clone to reuse it. Only the large steps of
/// a release allow that, because they decide for all of their clones together.
pub(super) fn shared_age(run: &Run) -> Duration {
    if run.options.pace == Pace::Spread && is_in_batch(run) {
        run.spec.timing.poll
    } else {
        Duration::ZERO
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
    let _turn = work.run.shared.take_turn().await;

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
        let phase = work.run.progress.phase_of(work.index);
        if work.run.options.pace == Pace::Spread && phase == Some(Phase::Health) {
            drop(place.take());
        }
        progress
    })
    .await
}
