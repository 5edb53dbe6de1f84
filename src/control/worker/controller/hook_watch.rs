//! Runs `clone.check` in the background on droplets that already serve.
//!
//! Until the hook has passed once, it runs on the reference droplets, which are serving droplets
//! that should pass it. A broken hook is thus noticed before a scale-up depends on it. While
//! most requests fail, a correct hook fails too, so that time does not count against the hook.
//!
//! The hook is also repeated on each clone that has joined without passing it. A clone that passes
//! loses its unchecked tag. If a clone keeps failing while a reference droplet passes both before
//! and afterwards, the next decision removes that clone.

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::Controller;
use crate::io::cloud::{Cloud, ConsistentCloud};
use crate::io::hook::{CloneCall, HookError, Hooks, check_any};
use crate::model::cluster::{
    Droplet, DropletId, FEW_ERRORS, HookCommand, HookResults, HookTrial, Member, Observation,
    Timing, UNCHECKED_TAG,
};
use crate::model::policy::ScalingMode;

/// How long the hook has to fail on all reference droplets before that is reported. During an
/// overload, a correct hook can fail for a while, but still passes now and then.
const TRIAL_TIME: Duration = Duration::from_mins(5);

/// How many more times in a row a failing clone has to fail before it is removed. A hook that is
/// merely flaky is likely to pass one of these runs.
const FAILURES_TO_REMOVE: usize = 3;

/// The pause before each repeated run on a failing clone, in multiples of `timing.step_poll`.
const POLLS_BETWEEN_RUNS: u32 = 2;

/// Failures older than this no longer justify removing a clone. Results can get this old while
/// autoscaling is off.
const MAX_RESULT_AGE: Duration = Duration::from_mins(5);

const PARALLEL_RUNS: usize = 8;

/// The results of the configured `clone.check` so far, and the round of checks that is running.
/// Dropping this kills the running hooks.
#[derive(Default)]
pub(super) struct HookWatch {
    command: Option<HookCommand>,
    /// The round that is running, if any.
    running: JoinSet<RoundResult>,
    last_round_ended_at: Option<Instant>,
    /// The end of the first round in which the hook failed on all reference droplets, since most
    /// requests last failed.
    failing_since: Option<Instant>,
    results: HookResults,
}

impl HookWatch {
    fn record(&mut self, round: RoundResult, cluster: &str) {
        self.last_round_ended_at = Some(round.ended_at);
        self.results.failing_clones = round.failing_clones;
        match round.trial {
            Some(Ok(())) => self.results.trial = HookTrial::Passed,
            Some(Err(error)) if self.results.trial == HookTrial::Open => {
                let since = *self.failing_since.get_or_insert(round.ended_at);
                let cannot_run = matches!(error, HookError::CannotRun(_));
                if cannot_run || round.ended_at - since >= TRIAL_TIME {
                    tracing::warn!(cluster, "`clone.check` fails on the serving droplets: {error}");
                    self.results.trial = HookTrial::Failed { error: without_output(&error) };
                }
            }
            Some(Err(_)) | None => {}
        }
    }
}

/// Describes a failure for notifications. The hook's output is left out, because it may contain a
/// secret.
fn without_output(error: &HookError) -> String {
    match error {
        HookError::Failed { code: Some(code), .. } => format!("exit code {code}"),
        HookError::Failed { code: None, .. } => "it was killed".to_owned(),
        other => other.to_string(),
    }
}

fn do_most_requests_fail(observation: &Observation, timing: &Timing) -> bool {
    let newest = observation.recent_responses(timing).and_then(<[_]>::last);
    newest.is_some_and(|it| it.server_errors >= FEW_ERRORS && it.server_errors > it.successes())
}

/// Returns true if the hook's result would be meaningful for this clone. An operation in progress,
/// such as a reboot, can make the hook fail on a good clone.
fn can_be_checked(clone: &Member) -> bool {
    clone.is_active() && !clone.is_unfinished() && !clone.is_rolling()
}

/// One round of `clone.check`. It covers the clones that have joined without passing the hook, and
/// the reference droplets, which are serving droplets that should pass it.
struct Round {
    cloud: Arc<ConsistentCloud>,
    hooks: Arc<dyn Hooks>,
    command: HookCommand,
    clones: Vec<Droplet>,
    reference_droplets: Vec<Droplet>,
    /// Whether a clone can be blamed for failing while a reference droplet passes. That is not so
    /// during a release, when the two may run different versions.
    can_compare: bool,
    pause: Duration,
}

struct RoundResult {
    /// Whether the hook has passed on any droplet, or `None` if it could not be run on any.
    trial: Option<Result<(), HookError>>,
    failing_clones: Vec<DropletId>,
    ended_at: Instant,
}

impl Round {
    async fn run(mut self) -> RoundResult {
        let has_clone_passed = self.check_clones().await;
        let mut trial = Some(Ok(()));
        let mut failing_clones = Vec::new();

        if !has_clone_passed || !self.clones.is_empty() {
            let of_references = self.check_reference_droplets().await;
            if of_references == Some(Ok(())) && self.can_compare {
                failing_clones = self.confirm_failures().await;
            }
            if !has_clone_passed {
                trial = of_references;
            }
        }
        RoundResult { trial, failing_clones, ended_at: Instant::now() }
    }

    /// Repeats the hook on the failing clones. Returns those that fail every time, provided that a
    /// reference droplet still passes afterwards.
    async fn confirm_failures(&mut self) -> Vec<DropletId> {
        for _ in 0..FAILURES_TO_REMOVE {
            if self.clones.is_empty() {
                return Vec::new();
            }
            sleep(self.pause).await;
            self.check_clones().await;
        }
        if self.clones.is_empty() || self.check_reference_droplets().await != Some(Ok(())) {
            return Vec::new();
        }
        self.clones.iter().map(|clone| clone.id).collect()
    }

    async fn check_reference_droplets(&self) -> Option<Result<(), HookError>> {
        check_any(&*self.hooks, &self.command, &self.reference_droplets).await
    }

    /// Runs the hook once on each clone, and keeps only the failing clones in `self.clones`.
    /// Returns true if any clone has passed.
    async fn check_clones(&mut self) -> bool {
        let clones = std::mem::take(&mut self.clones);
        let runs: Vec<_> = clones.iter().map(|clone| self.check_clone(clone)).collect();
        let results: Vec<_> = stream::iter(runs).buffered(PARALLEL_RUNS).collect().await;

        let mut has_any_passed = false;
        for (clone, result) in clones.into_iter().zip(results) {
            match result {
                Ok(()) => has_any_passed = true,
                // No login was attempted, so nothing is known about the clone.
                Err(HookError::LoginPaused(_)) => {}
                Err(_) => self.clones.push(clone),
            }
        }
        has_any_passed
    }

    /// Runs the hook on a clone, and removes the unchecked tag if it passes. That needs no lock,
    /// because no operation relies on this tag once the clone has joined.
    async fn check_clone(&self, clone: &Droplet) -> Result<(), HookError> {
        self.hooks.run_for(CloneCall::check(self.command.clone(), clone)).await.result?;
        if let Err(error) = self.cloud.untag_droplet(UNCHECKED_TAG, clone.id).await {
            tracing::warn!("Cannot remove the tag {UNCHECKED_TAG} from {}: {error}", clone.name);
        }
        Ok(())
    }
}

impl Controller {
    /// Starts the next round in the background, if one is due.
    pub(in crate::control::worker) fn watch_hook(&mut self, observation: &Observation) {
        let watch = &self.hook_watch;
        let interval = self.spec.timing.metrics_step / 2;
        let is_too_early = watch.last_round_ended_at.is_some_and(|at| at.elapsed() < interval);
        if is_too_early || !watch.running.is_empty() {
            return;
        }

        let needs_trial = watch.results.trial != HookTrial::Passed;
        if let Some(round) = self.plan_round(observation)
            && (needs_trial || !round.clones.is_empty())
        {
            self.hook_watch.running.spawn(round.run());
        }
    }

    /// Repeats the hook on the clones that have joined without passing it, and waits for the
    /// results. Returns true if a clone keeps failing, which the next evaluation then sees.
    pub async fn check_unchecked_clones(&mut self, observation: &Observation) -> bool {
        let Some(round) = self.plan_round(observation) else { return false };
        if round.clones.is_empty() {
            return false;
        }
        let result = Box::pin(round.run()).await;
        self.hook_watch.record(result, &self.spec.name);
        !self.hook_watch.results.failing_clones.is_empty()
    }

    /// Returns what the rounds have shown so far about the hook that is configured now.
    pub(super) fn hook_results(&mut self, observation: &Observation) -> HookResults {
        let command = self.observer.reloaded.clone_spec(&self.spec).check;
        if command != self.hook_watch.command {
            self.hook_watch = HookWatch { command, ..HookWatch::default() };
        }

        let watch = &mut self.hook_watch;
        if do_most_requests_fail(observation, &self.spec.timing) {
            watch.failing_since = None;
        }
        if let Some(Ok(round)) = watch.running.try_join_next() {
            watch.record(round, &self.spec.name);
        }
        let is_recent = watch.last_round_ended_at.is_some_and(|at| at.elapsed() < MAX_RESULT_AGE);
        let still_counts = |id: &DropletId| observation.member(*id).is_some_and(can_be_checked);
        watch.results.failing_clones.retain(|id| is_recent && still_counts(id));
        watch.results.clone()
    }

    fn plan_round(&self, observation: &Observation) -> Option<Round> {
        let command = self.hook_watch.command.clone()?;
        let may_change =
            self.policy.mode != ScalingMode::Advise && observation.require_known_tags().is_ok();
        // Without a load balancer, the hook is the health check of all droplets anyway.
        if !may_change || !self.spec.has_load_balancer() {
            return None;
        }

        let clones = observation.unchecked_clones().filter(|clone| can_be_checked(clone));
        let reference_droplets = observation.reference_droplets(&self.spec).into_iter();
        let reference_droplets = reference_droplets.filter(|reference| !reference.is_unchecked());
        Some(Round {
            cloud: Arc::clone(self.observer.cloud()),
            hooks: Arc::clone(&self.observer.hooks),
            command,
            clones: clones.map(|clone| clone.droplet.clone()).collect(),
            reference_droplets: reference_droplets
                .map(|reference| reference.droplet.clone())
                .collect(),
            can_compare: observation.releasing.is_none(),
            pause: self.spec.timing.step_poll * POLLS_BETWEEN_RUNS,
        })
    }
}
