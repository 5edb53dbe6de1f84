//! The steps of a release on a terminal. They follow from the cluster, so it does not matter which
//! machine makes them.

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;

use tokio::sync::watch;

use super::base::MissingBase;
use crate::app::commands::steps::show_rows;
use crate::app::program::console::Console;
use crate::app::program::screen::{Board, Gauge, StepEnd};
use crate::app::program::session::Session;
use crate::control::scaling::reconstruct;
use crate::control::worker::{ReleaseEnd, ReleaseError};
use crate::model::cluster::{
    DropletId, Member, Metric, Observation, ReleaseKind, ReleaseRecord, Responses, Trial, Verdict,
    last, plural, short_list,
};
use crate::model::release::{
    Deployment, PacedStep, ReleaseStart, Rollout, next_paced_step, remark_on_times,
};

pub const SNAPSHOT: &str = "Snapshot";
const CANARY: &str = "Canary";
const REPLACE: &str = "Replace";
const ROLL_BACK: &str = "Roll back";
const ATTACH: &str = "Attach";

const BY_ROLLBACK: &str = "stopped by a rollback";
const BY_RELEASE: &str = "stopped by another release";

/// How many samples a gauge shows.
const GAUGE_SAMPLES: usize = 10;

/// Errors below this percentage do not fill a gauge.
const FEW_ERRORS_PERCENT: f64 = 10.0;

pub struct ReleaseSteps<'a> {
    session: &'a Session,
    console: Console,
    deployment: Deployment,
    /// The lowest id that the release can have.
    release: Option<u32>,
    /// The cluster as it is expected right after the start.
    start: Option<Observation>,
    /// Whether the cluster has had this release.
    has_started: bool,
    /// How many droplets the running step has to replace.
    to_replace: usize,
    /// The clones among them.
    old_clones: Vec<DropletId>,
}

impl<'a> ReleaseSteps<'a> {
    /// Lists the steps that a confirmed release is going to take.
    pub fn announce(
        deployment: &Deployment,
        before: &Observation,
        session: &'a Session,
        console: Console,
    ) -> Self {
        let policy = session.policy().in_force(before);
        let start = match deployment.check(before, session.spec(), &policy) {
            Ok(ReleaseStart::Write(after)) => *after,
            _ => before.clone(),
        };

        let mut release = None;
        if let Some(rollout) = Rollout::running(&start, session.spec(), &policy) {
            release = Some(rollout.record.id);
            console.board(|board| board.announce(labels(&rollout)));
        }

        let mut steps = Self {
            session,
            console,
            deployment: deployment.clone(),
            release,
            start: Some(start),
            has_started: false,
            to_replace: 0,
            old_clones: Vec::new(),
        };
        steps.has_started = steps.is_ours(before);
        steps
    }

    /// Shows each observation, beginning with the expected one. By now, `deployment` has its
    /// snapshot.
    pub async fn follow(
        &mut self,
        deployment: &Deployment,
        mut observed: watch::Receiver<Option<Arc<Observation>>>,
    ) -> Infallible {
        if let Some(start) = self.start.take() {
            self.show_running(&start);
        }
        self.deployment = deployment.clone();

        while observed.changed().await.is_ok() {
            let observation = observed.borrow_and_update().clone();
            if let Some(observation) = observation {
                self.show_result(&observation);
                if self.is_ours(&observation) {
                    self.show_running(&observation);
                }
            }
        }
        pending().await
    }

    /// Ends the last step. Its rows stay as they were left.
    pub fn show_end(&mut self, end: &ReleaseEnd) {
        if let Some(observation) = &end.observation {
            self.show_result(observation);
        }
        self.console.board(|board| {
            board.resume();
            if !self.has_started && end.result.is_err() {
                board.withdraw_step();
                return;
            }

            match (&end.result, &end.observation) {
                (Ok(()) | Err(ReleaseError::NotInUse), Some(observation)) => {
                    self.end_step(board, observation);
                }
                (Err(ReleaseError::Stopped), _) => board.end_step(StepEnd::Incomplete),
                _ => board.end_step(StepEnd::Failed),
            }
        });
    }

    /// Returns false for the release before this one, and for any that others have asked for.
    fn is_ours(&self, observation: &Observation) -> bool {
        let Some(record) = observation.release_record() else { return false };
        if self.release.is_some_and(|release| record.id < release) {
            return false;
        }
        let rollout = Rollout::running(observation, self.session.spec(), self.session.policy());
        let is_rollback_of_ours =
            self.has_started && self.deployment.is_resumed && is_rollback(&record);
        record.version == *self.deployment.version()
            || is_rollback_of_ours
            || rollout.is_some_and(|rollout| self.deployment.is_part_of(&rollout))
    }

    /// Ends the running step if a verdict or another release has done that.
    fn show_result(&mut self, observation: &Observation) {
        let Some(record) = observation.release_record() else { return };
        let is_ours = self.is_ours(observation);
        self.has_started |= is_ours;
        let is_later = self.release.is_some_and(|release| record.id > release);

        self.console.board(|board| {
            board.resume();
            if is_ours {
                show_verdict(board, &record, observation);
            } else if self.has_started && is_later {
                let text = if is_rollback(&record) { BY_ROLLBACK } else { BY_RELEASE };
                board.conclude_step(StepEnd::Incomplete, text.to_owned());
            }
        });
    }

    fn show_running(&mut self, observation: &Observation) {
        let policy = self.session.policy().in_force(observation);
        let rollout = Rollout::running(observation, self.session.spec(), &policy);
        let step = next_paced_step(observation, self.session.spec(), &policy, None);
        let console = self.console;
        console.board(|board| {
            board.gauges = observation.trial.as_ref().map(gauges).unwrap_or_default();
            if let Some(rollout) = &rollout {
                self.show_step(board, rollout);
                show_droplets(board, observation);
            }
            // The driver only repeats this every few minutes, but its numbers change.
            if let PacedStep::Held(hold) = &step {
                board.set_status(&self.session.command_flags.complete(&hold.describe(observation)));
            }
        });
    }

    fn show_step(&mut self, board: &mut Board, rollout: &Rollout<'_>) {
        let version = rollout.observation.version_name(rollout.target());
        let remaining = rollout.successors_needed();

        if rollout.is_trial() {
            if !board.has_begun(CANARY) {
                board.begin(CANARY, version, Some(rollout.duration_of(1)));
            }
            return;
        }
        if rollout.is_rolling_back() {
            if !board.has_begun(ROLL_BACK) {
                board.end_step(StepEnd::Incomplete);
                board.announce(Vec::new());
                let expected = (remaining > 0).then(|| rollout.time_left());
                board.begin(ROLL_BACK, format!("to {version}"), expected);
                self.note_old_clones(rollout);
            }
        } else if remaining > 0 && !board.has_begun(REPLACE) {
            let text = format!("{} with {version}", plural(remaining, "droplet"));
            board.begin(REPLACE, text, Some(rollout.time_left()).filter(|left| !left.is_zero()));
            self.note_old_clones(rollout);
        }

        let is_replacing = remaining > 0 || rollout.observation.unfinished().next().is_some();
        if rollout.returns_base() && !rollout.is_rolling_back() && !is_replacing {
            self.show_return(board, rollout.observation);
        } else if let Some(step) = board.running()
            && step.label != ATTACH
            && self.to_replace > 1
        {
            step.count = Some((self.to_replace.saturating_sub(remaining), self.to_replace));
        }
    }

    fn note_old_clones(&mut self, rollout: &Rollout<'_>) {
        self.to_replace = rollout.successors_needed();
        self.old_clones = rollout.outdated().iter().map(|clone| clone.droplet.id).collect();
    }

    fn show_return(&self, board: &mut Board, observation: &Observation) {
        if let Some(base) = observation.base_member()
            && !board.has_begun(ATTACH)
        {
            self.end_step(board, observation);
            board.begin(ATTACH, base.droplet.name.clone(), None);
        }
    }

    /// Ends the running step by what the cluster shows of its work.
    fn end_step(&self, board: &mut Board, observation: &Observation) {
        if !self.is_ours(observation) {
            board.end_step(StepEnd::Incomplete);
        } else if board.is_running(ATTACH) {
            match MissingBase::find(observation) {
                Some(missing) => board.conclude_step(missing.step_end, missing.problem),
                None => board.end_step(StepEnd::Done),
            }
        } else if board.is_running(CANARY) {
            // Only a verdict completes this step.
            board.end_step(StepEnd::Incomplete);
        } else {
            self.end_replacement(board, observation);
        }
    }

    /// A person can protect, detach or power off a clone during the release, and then it stays.
    fn end_replacement(&self, board: &mut Board, observation: &Observation) {
        let old_clones = self.old_clones.iter().filter_map(|id| observation.member(*id));
        let left: Vec<&Member> = old_clones.filter(|clone| !clone.is_draining()).collect();
        if left.is_empty() {
            board.end_step(StepEnd::Done);
            return;
        }
        let names = short_list(&left, |clone| clone.droplet.name.clone());
        board.conclude_step(StepEnd::Incomplete, format!("{names} could not be replaced"));
    }
}

fn is_rollback(record: &ReleaseRecord) -> bool {
    matches!(record.kind, ReleaseKind::Cancel | ReleaseKind::Undo)
}

fn labels(rollout: &Rollout<'_>) -> Vec<&'static str> {
    if rollout.is_rolling_back() {
        return vec![ROLL_BACK];
    }

    let mut labels = Vec::new();
    if rollout.is_trial() {
        labels.push(CANARY);
    }
    if rollout.successors_needed() > 0 {
        labels.push(REPLACE);
    }
    if rollout.returns_base() {
        labels.push(ATTACH);
    }
    labels
}

/// Ends the step that the verdict is about.
fn show_verdict(board: &mut Board, record: &ReleaseRecord, observation: &Observation) {
    let is_canary = board.is_running(CANARY);
    let is_judged_step = is_canary || board.is_running(REPLACE);
    let times = remark_on_times(observation);

    match &record.verdict {
        Some(Verdict::Fails(why)) if is_judged_step => {
            board.conclude_step(StepEnd::Failed, format!("{why}{times}"));
        }
        Some(works @ Verdict::Works { .. }) if is_canary => {
            board.conclude_step(StepEnd::Done, works.reason() + &times);
        }
        Some(Verdict::NotChecked(_)) if is_canary => {
            board.conclude_step(StepEnd::Incomplete, "healthy, but not checked further".to_owned());
        }
        None if is_judged_step && is_rollback(record) => {
            board.conclude_step(StepEnd::Incomplete, BY_ROLLBACK.to_owned());
        }
        _ => {}
    }
}

/// Shows the droplets of the release that another machine works on. Those of our own operations
/// are reported.
fn show_droplets(board: &mut Board, observation: &Observation) {
    let Some(step) = board.running() else { return };
    let mut members = observation.members.clone();
    members.retain(|member| observation.is_moved_by_release(member));

    step.rows.clear();
    step.droplets = members.iter().map(|member| member.droplet.name.clone()).collect();
    if let Some(lock) = observation.lock() {
        show_rows(board, &reconstruct(lock, &members));
    }
}

fn gauges(trial: &Trial) -> Vec<Gauge> {
    let all: Vec<Responses> = [&trial.before[..], &trial.between, &trial.since].concat();
    let samples = last(&all, GAUGE_SAMPLES);
    let errors = samples.iter().map(|sample| sample.error_share() * 100.0).collect();
    let times = samples.iter().filter_map(|sample| sample.p95_ms).collect();

    let errors = gauge("Errors", Metric::Errors, errors, FEW_ERRORS_PERCENT);
    let times = gauge("Response", Metric::ResponseTime, times, 0.0);
    errors.into_iter().chain(times).collect()
}

fn gauge(label: &'static str, metric: Metric, values: Vec<f64>, least_top: f64) -> Option<Gauge> {
    let latest = metric.format(*values.last()?);
    // A value as usual stays low enough for a rise to show.
    let top = values.iter().copied().fold(least_top.max(values[0] * 2.0), f64::max);
    Some(Gauge { label, values, top, latest })
}
