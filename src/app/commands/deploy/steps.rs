//! The steps of a release on a terminal. They follow from the cluster, so it does not matter which
//! machine makes them.

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;

use tokio::sync::watch;

use crate::app::commands::steps::show_rows;
use crate::app::program::console::Console;
use crate::app::program::screen::{Board, Gauge, StepEnd};
use crate::app::program::session::Session;
use crate::control::scaling::reconstruct;
use crate::model::cluster::{
    Metric, Observation, ReleaseKind, ReleaseRecord, Responses, Trial, Verdict, last, plural,
};
use crate::model::release::{Deployment, ReleaseStart, Rollout, remark_on_times};

pub const SNAPSHOT: &str = "Snapshot";
const CANARY: &str = "Canary";
const REPLACE: &str = "Replace";
const ROLL_BACK: &str = "Roll back";
const ATTACH: &str = "Attach";

/// How many samples a gauge shows.
const GAUGE_SAMPLES: usize = 10;

/// Errors below this percentage do not fill a gauge.
const FEW_ERRORS_PERCENT: f64 = 10.0;

pub struct ReleaseSteps<'a> {
    session: &'a Session,
    console: Console,
    /// The id of the release.
    release: Option<u32>,
    /// The cluster as it is expected right after the start.
    start: Option<Observation>,
    /// How many droplets the running step has to replace.
    to_replace: usize,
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
        Self { session, console, release, start: Some(start), to_replace: 0 }
    }

    /// Shows each observation, beginning with the expected one.
    pub async fn follow(
        &mut self,
        mut observed: watch::Receiver<Option<Arc<Observation>>>,
    ) -> Infallible {
        if let Some(start) = self.start.take() {
            self.show(&start);
        }
        while observed.changed().await.is_ok() {
            let observation = observed.borrow_and_update().clone();
            if let Some(observation) = observation {
                self.show(&observation);
            }
        }
        pending().await
    }

    /// Shows a verdict that only the last observation has. The rows stay as they were left.
    pub fn show_end(&self, observation: &Observation) {
        if let Some(record) = self.record(observation) {
            self.console.board(|board| show_verdict(board, &record, observation));
        }
    }

    /// Before the start, the cluster still has the record of the release before.
    fn record(&self, observation: &Observation) -> Option<ReleaseRecord> {
        let record = observation.release_record()?;
        self.release.is_none_or(|release| record.id >= release).then_some(record)
    }

    fn show(&mut self, observation: &Observation) {
        let Some(record) = self.record(observation) else { return };
        let policy = self.session.policy().in_force(observation);
        let rollout = Rollout::running(observation, self.session.spec(), &policy);
        let console = self.console;
        console.board(|board| {
            show_verdict(board, &record, observation);
            board.gauges = observation.trial.as_ref().map(gauges).unwrap_or_default();
            if let Some(rollout) = &rollout {
                self.show_step(board, rollout);
                show_droplets(board, observation);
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
                board.announce(Vec::new());
                let expected = (remaining > 0).then(|| rollout.time_left());
                board.begin(ROLL_BACK, format!("to {version}"), expected);
                self.to_replace = remaining;
            }
        } else if remaining > 0 && !board.has_begun(REPLACE) {
            let text = format!("{} with {version}", plural(remaining, "droplet"));
            board.begin(REPLACE, text, Some(rollout.time_left()).filter(|left| !left.is_zero()));
            self.to_replace = remaining;
        }

        let is_replacing = remaining > 0 || rollout.observation.unfinished().next().is_some();
        if rollout.returns_base() && !rollout.is_rolling_back() && !is_replacing {
            show_return(board, rollout.observation);
        } else if let Some(step) = board.running()
            && self.to_replace > 1
        {
            step.count = Some((self.to_replace.saturating_sub(remaining), self.to_replace));
        }
    }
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
        None if is_judged_step
            && matches!(record.kind, ReleaseKind::Cancel | ReleaseKind::Undo) =>
        {
            board.conclude_step(StepEnd::Incomplete, "stopped by a rollback".to_owned());
        }
        _ => {}
    }
}

fn show_return(board: &mut Board, observation: &Observation) {
    if let Some(base) = observation.base_member()
        && !board.has_begun(ATTACH)
    {
        board.begin(ATTACH, base.droplet.name.clone(), None);
    }
}

/// Shows the droplets that another machine works on. Those of our own operations are reported.
fn show_droplets(board: &mut Board, observation: &Observation) {
    if let Some(step) = board.running() {
        step.rows.clear();
    }
    if let Some(lock) = observation.lock() {
        show_rows(board, &reconstruct(lock, &observation.members));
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
