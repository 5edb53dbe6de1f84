//! How an operation starts: it plans, locks the cluster, and plans again on fresh data.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::lease::{Lease, Rivals};
use super::preemption;
use crate::control::scaling::result::OperationError;
use crate::control::scaling::run::{BackoffScope, Run, records};
use crate::control::scaling::{Phase, Plan};
use crate::model::cluster::{
    DropletId, Lock, Observation, Pause, Role, TemporaryLimits, Work, elapsed, legacy,
};
use crate::model::policy::Refusal;

const SLOW_READ: Duration = Duration::from_secs(10);

/// Plans, locks the cluster, and plans again. The returned plan is current, and no other
/// operation is running. If the first plan is refused, nothing was written.
pub async fn acquire(run: &Run) -> Result<(Arc<Observation>, Plan), OperationError> {
    let start = run.start();
    start.enter(Phase::Lock);

    let base = find_base_to_lock(run).await?;
    let lease = run.lock.first.get_or_init(|| {
        let cloud = Arc::clone(&run.lock.cloud);
        let rivals = if run.operation.passes_open_lock() { Rivals::Closed } else { Rivals::All };
        Lease::new(cloud, Arc::clone(&run.spec), base, run.nonce.clone(), &run.host)
            .with_rivals(rivals)
    });
    let mut base_tags = start.noting_delay(lease.acquire()).await?;
    let locked_at = Instant::now();
    preemption::check_lock_request(run, &base_tags)?;
    let first_read = run.reader.last().await;
    if !first_read.is_some_and(|seen| only_ends_additions(run, &seen)) {
        check_pause(run, &base_tags)?;
    }

    let mut observation =
        start.read_cluster_until(|seen| is_current(run, seen, lease, locked_at)).await?;
    // Limits and pauses take no lock, so a person may have changed them during a slow read.
    if locked_at.elapsed() > SLOW_READ
        && let Some(current) = start.read_droplet(base).await?
    {
        base_tags = current.tags;
    }
    if !only_ends_additions(run, &observation) {
        check_pause(run, &base_tags)?;
    }
    preemption::choose_precedence(run, &base_tags, &observation)?;
    check_backoff(run, &observation)?;

    for tag in &observation.lost.restorable {
        start.tag(tag, base).await?;
    }
    let corrected = Arc::make_mut(&mut observation);
    drop_beaten_locks(run, corrected, lease);
    corrected.limits = TemporaryLimits::parse_all(&run.spec.clone_prefix, &base_tags);
    let planned = run.plan(&observation, run.plan_options())?;

    if let Some(tag) = observation.preparation_tag(&run.spec)
        && run.spec.preparation_tags(&base_tags).next().is_none()
    {
        start.tag(tag, base).await?;
    }
    remember_clones(run, &planned, &observation);
    Box::pin(records::write_start(run, &planned, &observation)).await;
    Ok((observation, planned))
}

/// Returns true for a recovery that only finishes additions, which a pause does not stop.
fn only_ends_additions(run: &Run, observation: &Observation) -> bool {
    run.operation.kind().is_recovery() && observation.is_arrival_due()
}

/// Returns the base droplet. Unless the driver has just planned the operation, this plans it
/// first, so that a refusal writes no lock.
async fn find_base_to_lock(run: &Run) -> Result<DropletId, OperationError> {
    let known_base = run.reader.known_base().await;
    if run.options.is_planned
        && let Some(base) = known_base
    {
        return Ok(base);
    }

    let observation = run.start().read_cluster().await?;
    run.plan(&observation, run.plan_options())?;
    Ok(observation.require_base(&run.spec).map_err(Refusal::from)?.droplet.id)
}

/// Reads the cluster for a further plan of an operation that has the lock.
pub async fn read_with_lock(run: &Run) -> Result<Arc<Observation>, OperationError> {
    let mut observation = run.start().read_cluster().await?;
    if let Some(lease) = run.lock.first.get() {
        drop_beaten_locks(run, Arc::make_mut(&mut observation), lease);
    }
    Ok(observation)
}

/// Removes the locks that have lost against ours from an observation. Stale reads can show them for
/// a long time, and if they made us refuse our plan, neither operation would run.
fn drop_beaten_locks(run: &Run, observation: &mut Observation, lease: &Lease) {
    let beaten = other_locks(run, lease, observation);
    observation.locks.retain(|lock| !beaten.contains(lock));
}

fn remember_clones(run: &Run, plan: &Plan, observation: &Observation) {
    for planned in plan.existing() {
        let Some(member) = observation.member(planned.droplet) else { continue };
        // For a clone of dropscale's first version, the observation adds tags that the API never
        // returns, so reads must not wait for them.
        if member.role == Role::Clone && !legacy::is_marked(&member.droplet) {
            run.cloud.remember(&member.droplet);
        }
    }
}

/// Returns true if a list shows everything that earlier operations have written. It is not enough
/// that the list shows our lock, because we may have written that shortly before another operation
/// ended. So competing locks have to be gone too. One that is still listed after the API's longest
/// lag must have come after ours, and is ignored.
pub(super) fn is_current(run: &Run, seen: &Observation, lease: &Lease, locked_at: Instant) -> bool {
    let is_alone = other_locks(run, lease, seen).iter().all(|lock| lock.is_expired(seen.at));
    seen.locks.iter().any(|lock| lease.is_shown_by(lock))
        && (is_alone || locked_at.elapsed() > run.spec.timing.longest_lag())
}

fn other_locks(run: &Run, lease: &Lease, seen: &Observation) -> Vec<Lock> {
    let tags = seen.droplet(lease.base).into_iter().flat_map(|base| &base.tags);
    tags.filter_map(|tag| Lock::parse(&run.spec.clone_prefix, tag))
        .filter(|lock| !lease.coexists_with(lock))
        .collect()
}

/// Refuses an automatic operation during a pause. Lists may not show the pause yet, so this
/// needs the tags from a request for the base droplet itself.
pub fn check_pause(run: &Run, base_tags: &[String]) -> Result<(), Refusal> {
    let now = run.cloud.clock().now();
    let pauses = base_tags.iter().filter_map(|tag| Pause::parse(&run.spec.clone_prefix, tag));
    match pauses.map(|pause| elapsed(now, pause.until)).max() {
        Some(remaining) if !remaining.is_zero() && !run.options.is_confirmed => {
            Err(Refusal::Paused { remaining })
        }
        _ => Ok(()),
    }
}

/// Refuses an automatic operation during a backoff, which its decision may have missed because of a
/// stale list. Also notes whether the operation is a retry. The backoff of a release is checked
/// when its step is planned.
fn check_backoff(run: &Run, observation: &Observation) -> Result<(), Refusal> {
    if run.options.is_confirmed || run.options.backoff != BackoffScope::Scaling {
        return Ok(());
    }

    let work = run.operation.change.work();
    if let Some(refusal) = Refusal::of_backoff(work, observation, &run.spec) {
        return Err(refusal);
    }
    let is_retry = match work {
        Work::Removal => observation.current_failure(work, &run.spec.timing).is_some(),
        Work::Recovery => observation.is_only_stuck(),
        Work::Addition | Work::Release | Work::Upkeep => false,
    };
    run.failures.set_retry(is_retry);
    Ok(())
}
