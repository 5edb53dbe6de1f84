//! Shows the outline of a release on a terminal, and adds what only this command has seen: how long
//! each step took, and the results of steps that the cluster no longer records.

use std::future::pending;
use std::sync::Arc;

use tokio::sync::watch;

use crate::app::commands::steps::show_rows;
use crate::app::program::console::Console;
use crate::app::program::screen::{Board, Gauge, StepEnd};
use crate::app::program::session::Session;
use crate::control::scaling::reconstruct;
use crate::control::worker::{ReleaseEnd, ReleaseError};
use crate::model::cluster::{
    Metric, Observation, ReleaseKind, ReleaseRecord, Responses, Trial, Verdict, last,
};
use crate::model::release::{
    Deployment, OutlineStep, PacedStep, ReleaseStart, ReplacedCount, Rollout, StepKind, StepStatus,
    final_outline, next_paced_step, outline,
};

pub const SNAPSHOT: &str = StepKind::Snapshot.label();
const CANARY: &str = StepKind::Canary.label();
const REPLACE: &str = StepKind::Replace.label();
const ROLL_BACK: &str = StepKind::RollBack.label();

const BY_ROLLBACK: &str = "stopped by a rollback";
const BY_RELEASE: &str = "stopped by another release";

/// How many samples a gauge shows.
const GAUGE_SAMPLES: usize = 10;

/// The lowest top of the error gauge's scale, so that a few errors do not fill it.
const FEW_ERRORS_PERCENT: f64 = 10.0;

pub struct ReleaseSteps<'a> {
    session: &'a Session,
    console: Console,
    deployment: Deployment,
    /// The lowest id that the release can have.
    release: Option<u32>,
    /// The cluster as it is expected right after the start.
    start: Option<Observation>,
    /// Whether an observation of the cluster has shown this release.
    has_started: bool,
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
            let steps = outline(&start, session.spec(), &policy);
            let to_come = steps.iter().filter(|step| end_of(step.status).is_none());
            console.board(|board| board.announce(to_come.map(|step| step.kind.label()).collect()));
        }

        let mut steps = Self {
            session,
            console,
            deployment: deployment.clone(),
            release,
            start: Some(start),
            has_started: false,
        };
        steps.has_started = steps.is_ours(before);
        steps
    }

    /// Shows the expected start of the release, and then each new observation. `deployment` must
    /// have its snapshot by now.
    pub async fn follow(
        &mut self,
        deployment: &Deployment,
        mut observed: watch::Receiver<Option<Arc<Observation>>>,
    ) -> ! {
        if let Some(start) = self.start.take() {
            self.show_running(&start);
        }
        self.deployment = deployment.clone();

        while observed.changed().await.is_ok() {
            let observation = observed.borrow_and_update().clone();
            if let Some(observation) = observation {
                self.note_release(&observation);
                if self.is_ours(&observation) {
                    self.show_running(&observation);
                }
            }
        }
        pending().await
    }

    /// Ends the last step. Its rows stay as they were left.
    pub fn show_end(&mut self, end: &ReleaseEnd) {
        let spec = self.session.spec();
        let has_ended = matches!(end.result, Ok(()) | Err(ReleaseError::NotInUse));

        let mut steps = Vec::new();
        if let Some(observation) = &end.observation {
            self.note_release(observation);
            if self.is_ours(observation) {
                let policy = self.session.policy().in_force(observation);
                steps = if has_ended {
                    final_outline(observation, spec, &policy)
                } else {
                    outline(observation, spec, &policy)
                };
            }
        }

        self.console.board(|board| {
            board.resume();
            if !self.has_started && end.result.is_err() {
                board.withdraw_step();
                return;
            }
            show_outline(board, &steps);

            let is_stopped = end.result == Err(ReleaseError::Stopped);
            board.end_step(if has_ended || is_stopped {
                StepEnd::Incomplete
            } else {
                StepEnd::Failed
            });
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

    /// Notes that our release has started, or ends its step if another one has taken its place.
    fn note_release(&mut self, observation: &Observation) {
        let Some(record) = observation.release_record() else { return };
        self.has_started |= self.is_ours(observation);
        let Some(ours) = self.release else { return };
        if !self.has_started || record.id <= ours {
            return;
        }

        // The rejection and the next release can both come between two observations.
        let mut records = observation.release_records.iter();
        let verdict = records.find(|past| past.id == ours).and_then(|past| past.verdict.as_ref());
        let is_continued = self.is_ours(observation);
        self.console.board(|board| {
            board.resume();
            if is_continued && (board.is_running(ROLL_BACK) || !is_rollback(&record)) {
                return;
            }
            if let Some(Verdict::Fails(why)) = verdict
                && !board.has_begun(ROLL_BACK)
            {
                board.conclude_step(StepEnd::Failed, why.to_string());
            } else {
                let text = if is_rollback(&record) { BY_ROLLBACK } else { BY_RELEASE };
                board.conclude_step(StepEnd::Incomplete, text.to_owned());
            }
            board.announce(Vec::new());
            board.set_time_left(None);
        });
    }

    fn show_running(&self, observation: &Observation) {
        let spec = self.session.spec();
        let policy = self.session.policy().in_force(observation);
        let rollout = Rollout::running(observation, spec, &policy);
        let step = next_paced_step(observation, spec, &policy, None);

        self.console.board(|board| {
            board.resume();
            board.gauges = observation.trial.as_ref().map_or_default(gauges);
            board.set_time_left(rollout.as_ref().and_then(Rollout::time_left));
            show_outline(board, &outline(observation, spec, &policy));
            if rollout.is_some() {
                show_droplets(board, observation);
            }
            // The driver only reports a hold every few minutes, but its numbers change sooner.
            if let PacedStep::Postponed(hold) = &step {
                board.set_status(&self.session.command_flags.complete(hold.describe(observation)));
            }
        });
    }
}

fn is_rollback(record: &ReleaseRecord) -> bool {
    matches!(record.kind, ReleaseKind::Cancel | ReleaseKind::Undo)
}

fn end_of(status: StepStatus) -> Option<StepEnd> {
    match status {
        StepStatus::Pending | StepStatus::Running => None,
        StepStatus::Done => Some(StepEnd::Done),
        StepStatus::Incomplete => Some(StepEnd::Incomplete),
        StepStatus::Failed => Some(StepEnd::Failed),
    }
}

/// Brings the board up to date, however many steps have passed since the last time.
fn show_outline(board: &mut Board, steps: &[OutlineStep]) {
    // The command knows better whether it has taken a snapshot.
    let steps = || steps.iter().filter(|step| step.kind != StepKind::Snapshot);

    // The cluster cannot always tell which step has failed, but a canary that still runs here was
    // never accepted.
    let is_rolled_back = steps().any(|step| step.kind == StepKind::RollBack);
    if is_rolled_back && (board.is_running(CANARY) || board.has_failed(CANARY)) {
        if let Some(failed) = steps().find(|step| step.status == StepStatus::Failed) {
            show_step(board, &OutlineStep { kind: StepKind::Canary, ..failed.clone() });
        }
        for step in steps().filter(|step| step.kind == StepKind::RollBack) {
            show_step(board, step);
        }
        return;
    }

    // The step that runs on the board goes first, so that it ends before another one begins.
    if let Some(step) = steps().find(|step| board.is_running(step.kind.label())) {
        show_step(board, step);
    }
    for step in steps() {
        show_step(board, step);
    }
}

fn show_step(board: &mut Board, step: &OutlineStep) {
    let label = step.kind.label();
    if let Some(end) = end_of(step.status) {
        show_ended_step(board, step, end);
        return;
    }

    if step.status == StepStatus::Pending {
        // An earlier version of dropscale leaves the base droplet for the end.
        if step.kind == StepKind::Attach && board.is_running(label) {
            board.postpone_step();
        }
        return;
    }

    // A canary that stays as an additional clone has replaced nothing.
    let is_idle = step.count.is_some_and(|count| count.done == count.total);
    if label == REPLACE && is_idle && !board.is_announced(label) && !board.has_begun(label) {
        return;
    }
    if !board.has_begun(label) {
        begin(board, step);
    }
    if board.is_running(label)
        && let Some(running) = board.running()
        && let Some(ReplacedCount { done, total }) = step.count
        && total > 1
    {
        running.count = Some((done, total));
    }
}

fn show_ended_step(board: &mut Board, step: &OutlineStep, end: StepEnd) {
    let label = step.kind.label();
    if !board.has_begun(label) {
        // A step that had ended before the command started is left out, unless it has failed.
        let is_news =
            end == StepEnd::Failed || board.is_announced(label) || step.kind == StepKind::RollBack;
        if !is_news {
            return;
        }
        begin(board, step);
    }

    if board.is_running(label) {
        board.conclude_step(end, step.text.clone());
    } else if step.kind == StepKind::Attach || (end == StepEnd::Failed && !board.has_failed(label))
    {
        // The base droplet can return later, and a rejection can come after a step has ended.
        board.revise_step(label, end, step.text.clone());
    }
}

fn begin(board: &mut Board, step: &OutlineStep) {
    board.end_step(StepEnd::Incomplete);
    if step.kind == StepKind::RollBack {
        board.announce(Vec::new());
    }
    board.begin_out_of_order(step.kind.label(), step.text.clone());
}

/// Shows the droplets of the release that another machine works on. Those of our own operations
/// are reported.
fn show_droplets(board: &mut Board, observation: &Observation) {
    let Some(step) = board.running() else { return };
    let mut members = observation.members.clone();
    members.retain(|member| observation.is_moved_by_release(member));

    step.rows.clear();
    step.droplets = members.iter().map(|member| member.droplet.name.clone()).collect();
    let mut all_work = observation.current_work().into_iter();
    if let Some(mut work) = all_work.find(|work| work.is_release_step(observation)) {
        work.droplets.retain(|member| observation.is_moved_by_release(member));
        show_rows(board, &reconstruct(&work));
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
    // The scale reaches at least twice the first value, which leaves room for a rise to show.
    let top = values.iter().copied().fold(least_top.max(values[0] * 2.0), f64::max);
    Some(Gauge { label, values, top, latest })
}

#[cfg(test)]
mod tests {
    use StepKind::{Attach, Canary, Replace, RollBack};
    use StepStatus::{Done, Failed, Pending, Running};

    use super::*;

    type Outline<'a> = &'a [(StepKind, StepStatus, &'a str)];

    const CANARY: Outline<'static> =
        &[(Canary, Running, "v2"), (Attach, Pending, "base"), (Replace, Pending, "2")];
    const ATTACHING: Outline<'static> =
        &[(Canary, Done, "works"), (Attach, Running, "base"), (Replace, Pending, "2")];
    const REPLACED: Outline<'static> =
        &[(Canary, Done, "works"), (Attach, Done, "base"), (Replace, Done, "2")];
    const REJECTED_LATE: Outline<'static> =
        &[(Canary, Done, "accepted"), (Replace, Failed, "errors"), (RollBack, Done, "to v1")];

    fn record_after(outlines: &[Outline<'_>]) -> Vec<String> {
        let mut board = Board::new(std::time::Instant::now());
        board.announce(outlines[0].iter().map(|(kind, ..)| kind.label()).collect());
        for outline in outlines {
            let steps: Vec<OutlineStep> = outline
                .iter()
                .map(|&(kind, status, text)| OutlineStep {
                    kind,
                    status,
                    text: text.to_owned(),
                    count: None,
                })
                .collect();
            show_outline(&mut board, &steps);
        }
        board.summary()
    }

    #[test]
    fn a_rejection_shows_its_reason_whatever_runs_when_it_arrives() {
        assert_eq!(
            record_after(&[CANARY, REPLACED, REJECTED_LATE]),
            [
                "Done Canary works",
                "Done Attach base",
                "Failed Replace errors",
                "Done Roll back to v1"
            ]
        );
        assert_eq!(
            record_after(&[CANARY, ATTACHING, REJECTED_LATE])[2..],
            ["Failed Replace errors", "Done Roll back to v1"]
        );
        assert_eq!(
            record_after(&[CANARY, REJECTED_LATE, REJECTED_LATE]),
            ["Failed Canary errors", "Done Roll back to v1"]
        );
    }

    #[test]
    fn a_base_droplet_that_returns_late_gets_its_tick() {
        let off: Outline<'_> =
            &[(Canary, Done, "works"), (Attach, Failed, "base is off"), (Replace, Running, "2")];
        assert_eq!(record_after(&[CANARY, off])[1], "Failed Attach base is off");
        assert_eq!(record_after(&[CANARY, off, REPLACED])[1], "Done Attach base");
    }

    #[test]
    fn the_base_droplet_comes_last_if_an_earlier_version_makes_the_steps() {
        let replacing: Outline<'_> =
            &[(Canary, Done, "works"), (Attach, Pending, "base"), (Replace, Running, "2")];
        let attaching: Outline<'_> =
            &[(Canary, Done, "works"), (Attach, Running, "base"), (Replace, Done, "2")];
        assert_eq!(
            record_after(&[CANARY, ATTACHING, replacing, attaching, REPLACED]),
            ["Done Canary works", "Done Replace 2", "Done Attach base"]
        );
    }
}
