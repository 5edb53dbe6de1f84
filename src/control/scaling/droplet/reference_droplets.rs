//! Keeps a `clone.check` that cannot pass, because of a typo or a firewall, from blocking growth.
//!
//! While a new clone is checked, the hook also runs on the *reference droplets*: a few droplets
//! that already serve. If it never passes for any of them, its failure says nothing about the
//! clone. A clone that autoscaling or a rollback has added then joins unchecked, and
//! `controller::hook_watch` repeats the hook on it. Any other clone fails, because a person has
//! asked for it and will see the failure.
//!
//! The hook runs on the reference droplets from the start, because the clone's application may
//! later take the database's last connections and make them fail too. It runs repeatedly, because
//! an overloaded droplet only passes now and then.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::future::pending;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::Mutex as AsyncMutex;
use tokio::time::sleep;

use super::check::{self, IfUnrunnable, PAUSE};
use crate::control::scaling::result::OperationError;
use crate::control::scaling::run::{DropletWork, Run, locked};
use crate::io::hook::{CloneCall, HookError};
use crate::model::cluster::{
    Droplet, DropletId, FailureClass, HookCommand, Member, Observation, ScalingReason,
    ScalingRecord, UNCHECKED_TAG, parse_replaces, short_list,
};
use crate::model::release::Rollout;

/// What `clone.check` has shown on the reference droplets. All clones of an operation share that.
#[derive(Debug, Default)]
pub struct ReferenceDroplets {
    /// Held during each round of runs, so that many clones put no more load on the reference
    /// droplets than one.
    turn: AsyncMutex<()>,
    /// The reference droplets for which the hook has failed.
    failed: Mutex<BTreeSet<DropletId>>,
    /// Whether the hook has passed for any droplet, which may be a new clone.
    has_hook_passed: AtomicBool,
    /// Whether a clone has failed the hook while no other droplet passed it either.
    has_excused_clone: AtomicBool,
}

impl ReferenceDroplets {
    /// Returns true if a clone has failed `clone.check` while the reference droplets failed it too.
    /// Such a failure says nothing about the clone's version.
    pub fn have_excused_clone(&self) -> bool {
        self.has_excused_clone.load(Ordering::Relaxed)
    }

    fn has_hook_passed(&self) -> bool {
        self.has_hook_passed.load(Ordering::Relaxed)
    }

    fn have_all_failed(&self, reference_droplets: &[&Member]) -> bool {
        let failed = locked(&self.failed);
        !self.has_hook_passed()
            && !reference_droplets.is_empty()
            && reference_droplets.iter().all(|reference| failed.contains(&reference.droplet.id))
    }
}

/// Like [`check::wait_for_check`], but a clone that cannot be reached may join unchecked if
/// `clone.check` also fails on the reference droplets.
pub async fn wait_for_login(
    work: &DropletWork<'_>,
    clone: &Droplet,
) -> Result<Option<String>, OperationError> {
    let wait = Box::pin(check::wait_for_check(work, clone));
    let is_remote = work.run.check_command().as_ref().is_some_and(HookCommand::is_remote);
    if !is_remote || !work.run.spec.has_load_balancer() {
        return wait.await;
    }

    let Some(observation) = work.run.reader.last().await else { return wait.await };
    match beside_reference_droplets(work.run, &observation, wait).await {
        Err(stop) => excuse(work, clone, &observation, stop).await.map(Some),
        remark => remark,
    }
}

/// Runs the hook on a new clone until it passes. Returns a remark if the clone may join unchecked.
pub async fn check_new_clone(
    work: &DropletWork<'_>,
    clone: &Droplet,
    observation: &Observation,
) -> Result<Option<String>, OperationError> {
    if work.run.spec.clone.check.is_none() || clone.has_tag(UNCHECKED_TAG) {
        return Ok(None);
    }

    let check = Box::pin(check::run_check(work, clone, IfUnrunnable::Fail));
    if let Err(stop) = beside_reference_droplets(work.run, observation, check).await {
        return excuse(work, clone, observation, stop).await.map(Some);
    }
    work.run.shared.reference_droplets().has_hook_passed.store(true, Ordering::Relaxed);
    Ok(None)
}

async fn beside_reference_droplets<T>(
    run: &Run,
    observation: &Observation,
    check: impl Future<Output = T>,
) -> T {
    let reference_droplets = observation.reference_droplets(&run.spec);
    tokio::select! {
        biased;
        result = check => result,
        never = Box::pin(keep_asking(run, &reference_droplets)) => match never {},
    }
}

async fn keep_asking(run: &Run, reference_droplets: &[&Member]) -> Infallible {
    while !reference_droplets.is_empty() && !run.shared.reference_droplets().has_hook_passed() {
        let _turn = run.shared.reference_droplets().turn.lock().await;
        for reference in reference_droplets {
            if run.shared.reference_droplets().has_hook_passed() {
                break;
            }
            ask(run, &reference.droplet).await;
            sleep(PAUSE).await;
        }
    }
    pending().await
}

async fn ask(run: &Run, reference: &Droplet) {
    let Some(command) = run.check_command() else { return };
    match run.hooks.run_for(CloneCall::check(command, reference)).await.result {
        Ok(()) => run.shared.reference_droplets().has_hook_passed.store(true, Ordering::Relaxed),
        // No login was attempted, so nothing is known about the reference droplet.
        Err(HookError::LoginPaused(_)) => {}
        Err(_) => {
            locked(&run.shared.reference_droplets().failed).insert(reference.id);
        }
    }
}

/// Decides whether a clone that has failed `clone.check` may join anyway, because the reference
/// droplets fail it too. If so, tags the clone as unchecked and returns a remark. Otherwise returns
/// the failure.
async fn excuse(
    work: &DropletWork<'_>,
    clone: &Droplet,
    observation: &Observation,
    stop: OperationError,
) -> Result<String, OperationError> {
    let run = work.run;
    if !stop.has_class(FailureClass::Health) {
        return Err(stop);
    }

    // A short `timing.health` can be over before a slow hook has run on each reference droplet.
    let reference_droplets = observation.reference_droplets(&run.spec);
    for reference in &reference_droplets {
        let has_failed =
            locked(&run.shared.reference_droplets().failed).contains(&reference.droplet.id);
        if !has_failed && !run.shared.reference_droplets().has_hook_passed() {
            ask(run, &reference.droplet).await;
        }
    }
    if !run.shared.reference_droplets().have_all_failed(&reference_droplets) {
        return Err(stop);
    }

    run.shared.reference_droplets().has_excused_clone.store(true, Ordering::Relaxed);
    let names = short_list(&reference_droplets, |reference| reference.droplet.name.clone());
    let why = format!("`clone.check` also fails for {names}");
    if !may_join_unchecked(run, clone, observation) {
        return Err(stop.and(format!("{why}, so check the hook and the firewalls")));
    }
    work.tag(UNCHECKED_TAG, clone.id).await?;
    Ok(format!("it is unchecked, because {why}"))
}

/// Returns true for a clone of autoscaling or of a rollback. Only the clone's tags show that,
/// because another machine may be continuing its addition.
fn may_join_unchecked(run: &Run, clone: &Droplet, observation: &Observation) -> bool {
    let is_of_release = clone.tags.iter().any(|tag| parse_replaces(tag).is_some());
    if is_of_release {
        let rollout = Rollout::running(observation, &run.spec, &run.policy);
        return rollout.is_some_and(|rollout| rollout.is_rolling_back());
    }
    let record =
        clone.tags.iter().find_map(|tag| ScalingRecord::parse(&run.spec.clone_prefix, tag));
    record.is_some_and(|record| record.scaling_reason() != ScalingReason::Manual)
}
