//! The progress of a series that the user has confirmed in this process, and the preview of a new
//! one.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;

use super::expected::ExpectedCluster;
use super::state::ClusterState;
use crate::control::scaling::{OperationState, PlanOptions, ServerErrors};
use crate::control::worker::Evaluation;
use crate::control::worker::series::{
    DropletResult, Offer, PlanInput, RollingSeries, SeriesPlan, SeriesRefusal,
};
use crate::model::cluster::{
    Advice, CurrentWork, DropletId, Observation, SeriesProgress, ToAdvice, advise, short_list,
};
use crate::util::amount::plural;

/// The running series of this process, or its last one.
#[derive(Debug, Clone)]
pub struct SeriesState {
    /// A sequence number that distinguishes this series from earlier ones on the same cluster.
    pub(crate) number: u64,
    pub series: RollingSeries,
    /// The number of steps at the start.
    pub(crate) step_count: usize,
    /// The expected duration of a step, which is used until the first step has ended.
    pub(crate) usual_step: Duration,
    /// When the steps started, which is after any extra clones were added.
    pub(crate) started_at: Option<Timestamp>,
    /// When the most recent step ended.
    pub(crate) advanced_at: Option<Timestamp>,
    /// The running operation, or the last one.
    pub(crate) step: Option<Arc<OperationState>>,
    /// What the series waits for between two operations.
    pub(crate) message: Option<Advice>,
    /// Whether the series has been asked to stop after its current step.
    pub(crate) is_halting: bool,
    pub ended_at: Option<Timestamp>,
    pub end: Option<SeriesEnd>,
}

#[derive(Debug, Clone, Default)]
pub struct SeriesEnd {
    /// Why the series has ended early. It is `None` if the series was completed, or stopped on
    /// request.
    pub problem: Option<Advice>,
    /// Whether a release or a rollback of this process has stopped it.
    pub(crate) is_for_release: bool,
    pub(crate) errors: ServerErrors,
    /// The driver's messages that should be repeated with the result.
    pub(crate) remarks: Vec<Advice>,
    /// The droplets on which a login has failed, so that nothing was run.
    pub(crate) unreachable: Vec<DropletResult>,
}

impl SeriesState {
    pub(crate) fn running_step(&self) -> Option<&OperationState> {
        self.step.as_deref().filter(|step| step.outcome.is_none() && self.end.is_none())
    }

    /// Returns true if the running operation works on this droplet, or the next one will.
    pub(crate) fn is_at(&self, id: DropletId) -> bool {
        self.started_at.is_some() && self.series.next_batch().any(|droplet| droplet.id == id)
    }

    /// Returns the number of the running or next step, and the time that is left.
    pub(crate) fn progress(&self, now: Timestamp) -> Option<SeriesProgress> {
        let started_at = self.started_at?;
        let finished = self.step_count.saturating_sub(self.series.count_steps());
        let period = started_at..self.advanced_at.unwrap_or(started_at);
        let progress =
            SeriesProgress::estimate(finished, self.step_count, period, self.usual_step, now);
        (self.step_count > 1).then_some(progress)
    }

    /// Says in one sentence how the series has ended.
    pub(crate) fn describe_end(&self) -> Option<Advice> {
        let end = self.end.as_ref()?;
        let RollingSeries { work, done, doubtful, waiting, .. } = &self.series;
        let verb = work.verb();
        let total = done.len() + doubtful.len() + waiting.len();
        let count = format!("{} of {}", self.series.count_succeeded(), plural(total, "droplet"));
        Some(match &end.problem {
            Some(problem) => advise!("The series has ended after {count}: {}", problem),
            None if !waiting.is_empty() && end.is_for_release => {
                advise!("A release has stopped the series after {count}")
            }
            None if !waiting.is_empty() => advise!("You have stopped the series after {count}"),
            None if done.is_empty() => "The series has skipped every droplet".into(),
            None => {
                let names = short_list(done, |droplet| droplet.name.clone());
                format!("The series has {}", verb.perfect(&names)).into()
            }
        })
    }
}

/// The plan of a series, with the clones that it would add before its first step.
pub(crate) struct SeriesPreview {
    pub offer: Option<Offer>,
    pub plan: SeriesPlan,
}

impl ClusterState {
    pub(crate) fn running_series(&self) -> Option<&SeriesState> {
        self.series.as_deref().filter(|state| state.end.is_none())
    }

    /// Returns true if `work` belongs to this process's series, and only appears to be running
    /// because the observation predates the end of that series.
    pub(crate) fn is_of_ended_series(&self, work: &CurrentWork, observation: &Observation) -> bool {
        let Some(state) = self.series.as_deref() else { return false };
        let is_step = state.step.as_ref().is_some_and(|step| step.nonce == work.nonce);
        let is_own = is_step || (work.series.is_some() && work.host.as_deref() == Some(&self.host));
        is_own && state.ended_at.is_some_and(|end| observation.at <= end)
    }

    /// Plans a series on the cluster as it will be after the running work, or says why it cannot
    /// start. Returns `None` until the cluster has been read.
    pub(crate) fn plan_series(
        &self,
        series: &RollingSeries,
    ) -> Option<Result<SeriesPreview, Advice>> {
        let present = self.evaluation.as_ref()?;
        let observation = Arc::new(ExpectedCluster::after_running_work(self)?.observation);
        let evaluation = &Evaluation { observation, ..present.clone() };
        let input = PlanInput {
            evaluation,
            spec: &self.spec,
            configured: &self.policy,
            options: PlanOptions { own: None, force: true },
            follows_other_work: self.is_busy(),
        };
        Some(preview(series, input))
    }
}

fn preview(series: &RollingSeries, input: PlanInput<'_>) -> Result<SeriesPreview, Advice> {
    let observation = &input.evaluation.observation;
    // Leave out the droplets that are being removed, but only in the preview. The series itself
    // decides when it reaches them, because a removal can still be cancelled.
    let (series, leaving) = &series.without_leaving(observation);
    if series.waiting.is_empty() && !leaving.is_empty() {
        return Err(Advice::join(leaving.iter().cloned(), ". "));
    }

    let mut offer = None;
    if let Some(shortage) = series.shortage(input) {
        match shortage.plan_addition(input) {
            Ok(addition) => offer = Some(addition),
            // A command on a single droplet may run without extra clones. As on the command line, a
            // high load then only causes a warning.
            Err(_) if series.is_single_command() && series.plan(None, input).is_ok() => {}
            Err(refusal) => {
                let why = refusal.explain(observation);
                return Err(advise!(
                    "{}.\n\nNo clone can be added first: {}",
                    shortage.reason,
                    why
                ));
            }
        }
    }

    let explain = |refusal: SeriesRefusal| refusal.explain(observation);
    let mut plan = series.plan(offer.as_ref(), input).map_err(explain)?;
    plan.leaving.clone_from(leaving);
    match &plan.overload {
        Some(overload) => Err(overload.to_advice()),
        None => Ok(SeriesPreview { offer, plan }),
    }
}
