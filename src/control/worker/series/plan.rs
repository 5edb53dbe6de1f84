//! Plans a series, including any extra clones that the cluster needs for it.
//!
//! A cluster whose base droplet is retired often has only one serving clone, which it cannot spare.
//! So that a script can still run a series on such a cluster, `--yes` accepts one temporary clone.

use std::collections::BTreeSet;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;

use super::{BEING_REMOVED, ExtraClones, RollingSeries, RollingWork, SkippedDroplet, StepLoad};
use crate::control::next::{Overload, Purpose, RollingStep, Turn, turn};
use crate::control::scaling::{Change, Plan, PlanOptions, RollingTask, after_addition};
use crate::control::worker::Evaluation;
use crate::control::worker::driver::turn::REFRESHES_FOR_AUTOSCALING;
use crate::io::cloud::RebootMethod;
use crate::model::cluster::{
    Advice, ClusterSpec, DropletId, Member, Observation, RETURN_TIME, ToAdvice, advise,
    round_estimate,
};
use crate::model::policy::{Policy, Refusal, ServingLoad, Warning};

/// The inputs for planning a series.
#[derive(Clone, Copy)]
pub(crate) struct PlanInput<'a> {
    pub evaluation: &'a Evaluation,
    pub spec: &'a ClusterSpec,
    /// The policy before the schedule and temporary limits.
    pub configured: &'a Policy,
    pub options: PlanOptions<'a>,
    /// Whether the series starts after work that is still running. The plan is then based on the
    /// expected cluster, whose load is unknown.
    pub follows_other_work: bool,
}

pub(crate) struct SeriesPlan {
    /// The combined plan of all reboots, or `None` for a series that runs a command.
    pub reboots: Option<Plan>,
    /// The overload that would keep the series from starting its first step, if any.
    pub overload: Option<Overload>,
    /// A warning that a step would strain the other droplets.
    pub load_warning: Option<Advice>,
    /// The CPU usage during a step. `None` for queue workers, and if no step concerns the load.
    pub step_load: Option<StepLoad>,
    /// A warning for each droplet that the running work removes, so that the series will skip it.
    pub leaving: Vec<Advice>,
    /// How long the series usually takes, not counting the run time of its command.
    pub duration: Duration,
}

impl SeriesPlan {
    /// Returns the sentences that every plan of this work shows, whether or not it warns.
    pub fn remarks(&self, work: &RollingWork) -> Vec<String> {
        let mut remarks = Vec::from_iter(self.step_load.map(|load| load.to_string()));
        if work.command().is_some() {
            remarks.push("New clones will not have what the command changes".to_owned());
        }
        remarks
    }
}

/// Why a series cannot start.
pub(crate) enum SeriesRefusal {
    /// Every droplet is skipped, for these reasons.
    Empty(String),
    /// The cluster cannot spare a whole batch, but a smaller one might work.
    LargeBatch(Refusal),
    Step(Refusal),
}

impl SeriesRefusal {
    pub fn explain(&self, observation: &Observation) -> Advice {
        match self {
            Self::Empty(why) => why.into(),
            Self::LargeBatch(refusal) => advise!("{}, or use a smaller --batch", refusal),
            Self::Step(refusal) => refusal.explain(observation),
        }
    }
}

/// The extra clones that the cluster needs before it can run a series, and why.
pub(crate) struct Shortage {
    pub reason: Advice,
    clones: ExtraClones,
}

/// A scale-up that is offered to the user to cover a `Shortage`.
pub(crate) struct Offer {
    pub reason: Advice,
    pub clones: ExtraClones,
    pub addition: Plan,
}

impl Shortage {
    /// Plans the scale-up that covers the shortage. It is refused if a limit allows only some of
    /// the clones.
    pub fn plan_addition(&self, input: PlanInput<'_>) -> Result<Offer, Refusal> {
        let count = match self.clones {
            ExtraClones::Lasting(count) => count,
            ExtraClones::Temporary => 1,
        };
        let Evaluation { observation, policy, .. } = input.evaluation;
        let mut addition =
            Change::Up(count).plan(observation, input.spec, policy, input.options)?;
        match addition.limit.take() {
            Some(limit) => Err(limit),
            None => Ok(Offer { reason: self.reason.clone(), clones: self.clones, addition }),
        }
    }
}

impl Offer {
    pub fn is_temporary(&self) -> bool {
        self.clones == ExtraClones::Temporary
    }

    /// Returns the warnings that a plan shows about a temporary clone.
    pub fn warnings(&self) -> Vec<Advice> {
        let names = self.addition.new_names().join(", ");
        let mut warnings = vec![advise!(
            "{}, so the temporary clone {names} is added first, and removed after a success",
            self.reason
        )];
        warnings.extend(self.addition.warnings.texts());
        warnings
    }

    /// Explains what happens to extra clones that are not temporary.
    pub fn describe_afterwards(&self) -> String {
        let them = if self.addition.droplet_count() == 1 { "it" } else { "them" };
        format!("The series skips {them}, and does not remove {them} afterwards.")
    }
}

impl RollingSeries {
    /// Plans every step, assuming that the offered clones have been added. If any step would be
    /// refused, the whole series is refused.
    pub(crate) fn plan(
        &self,
        offer: Option<&Offer>,
        input: PlanInput<'_>,
    ) -> Result<SeriesPlan, SeriesRefusal> {
        let current = &*input.evaluation.observation;
        let grown = offer.map(|offer| after_addition(&offer.addition, current, input.spec));
        let start = grown.as_ref().unwrap_or(current);
        let batches = self.batches();

        let mut plan = SeriesPlan {
            reboots: None,
            overload: None,
            load_warning: None,
            step_load: StepLoad::estimate(&batches, offer, input.evaluation),
            leaving: Vec::new(),
            duration: series_duration(batches.len(), current, input.spec),
        };
        match self.work {
            RollingWork::Reboot(method) => {
                plan.reboots = Some(self.plan_reboots(method, start, input)?);
            }
            RollingWork::Command { .. } => check_batches(&batches, start, input)?,
        }

        match offer {
            Some(offer) if offer.is_temporary() => {
                if let Some(reboots) = &mut plan.reboots {
                    reboots.warnings.extend(offer.warnings());
                    reboots.requests = [&offer.addition.requests[..], &reboots.requests].concat();
                }
            }
            Some(_) => {}
            None => {
                if !self.is_single_command() {
                    plan.overload = find_overload(&batches, input);
                }
                plan.load_warning = self.load_warning(&batches, input.evaluation);
            }
        }
        Ok(plan)
    }

    /// Returns the series without the droplets that will be gone once the running work has
    /// finished, and a warning for each of those.
    pub(crate) fn without_leaving(&self, expected: &Observation) -> (Self, Vec<Advice>) {
        let mut series = self.clone();
        let mut warnings = Vec::new();
        for droplet in std::mem::take(&mut series.waiting) {
            if expected.member(droplet.id).is_some() {
                series.waiting.push_back(droplet);
            } else {
                warnings.push(SkippedDroplet { droplet, reason: BEING_REMOVED }.describe().into());
            }
        }
        (series, warnings)
    }

    /// Returns true if the series runs a command on only one droplet. As with a single reboot, the
    /// user decides whether the load allows that, so the series does not wait for a lower load.
    pub(crate) fn is_single_command(&self) -> bool {
        self.work.command().is_some() && self.waiting.len() == 1 && self.done.is_empty()
    }

    /// Returns the extra clones that the series needs, to stay at `min` or to avoid an overload.
    pub(crate) fn shortage(&self, input: PlanInput<'_>) -> Option<Shortage> {
        let batches = self.batches();
        let for_minimum = clones_for_minimum(&batches, input.evaluation);
        if let Some(overload) = find_overload(&batches, input) {
            let clones = ExtraClones::Lasting(overload.clones.max(for_minimum));
            return Some(Shortage { reason: overload.reason(), clones });
        }
        if for_minimum == 0 {
            return None;
        }
        let reason = describe_minimum(input.evaluation);
        Some(Shortage { reason, clones: ExtraClones::Lasting(for_minimum) })
    }

    /// Returns the shortage, if it is one that `--yes` may cover with a temporary clone.
    pub(crate) fn temporary_shortage(&self, evaluation: &Evaluation) -> Option<Shortage> {
        let observation = &evaluation.observation;
        let is_needed = observation.load_balancer.is_some()
            && observation.retired_base().is_some()
            && clones_for_minimum(&self.batches(), evaluation) == 1;
        if !is_needed {
            return None;
        }
        Some(Shortage { reason: describe_minimum(evaluation), clones: ExtraClones::Temporary })
    }

    fn plan_reboots(
        &self,
        method: RebootMethod,
        start: &Observation,
        input: PlanInput<'_>,
    ) -> Result<Plan, SeriesRefusal> {
        let PlanInput { evaluation, spec, options, .. } = input;
        let droplets: Vec<DropletId> = self.waiting.iter().map(|droplet| droplet.id).collect();
        let plans =
            Change::plan_reboots(&droplets, method, start, spec, &evaluation.policy, options)
                .map_err(SeriesRefusal::Step)?;
        let Some(mut plan) = plans.into_iter().reduce(Plan::followed_by) else {
            let mut sentences = vec!["there is no droplet to reboot".to_owned()];
            sentences.extend(self.describe_skipped());
            return Err(SeriesRefusal::Empty(sentences.join(". ")));
        };

        let is_checked = spec.has_load_balancer() || spec.has_own_checks();
        let promise = if is_checked { ", each healthy again before the next" } else { "" };
        plan.text.prepend(format!("One at a time{promise}:"));
        plan.add_reservation();
        for skipped in &self.skipped {
            plan.warnings.push(skipped.describe());
        }
        Ok(plan)
    }

    /// Warns if taking a batch out of service would strain the other droplets. For reboots, only
    /// the load limit is checked, because their plan already warns about CPU usage.
    fn load_warning(&self, batches: &[Vec<DropletId>], evaluation: &Evaluation) -> Option<Advice> {
        let Evaluation { observation, policy, .. } = evaluation;
        let of_limit = find_limit_warning(batches, evaluation);
        if of_limit.is_some() || self.work.command().is_none() {
            return of_limit.map(|warning| warning.to_advice());
        }

        let load = ServingLoad::measure(observation, policy)?;
        let loads = batches.iter().filter_map(|batch| load.without(batch));
        let highest =
            loads.max_by(|left, right| left.after_percent.total_cmp(&right.after_percent))?;
        Some(highest.warning()?.to_advice())
    }
}

/// Returns a warning for the first batch whose absence would push the other droplets towards the
/// learned load limit. Only the number of serving droplets in a batch matters, so each number is
/// checked once.
fn find_limit_warning(batches: &[Vec<DropletId>], evaluation: &Evaluation) -> Option<Warning> {
    let Evaluation { observation, assessment, .. } = evaluation;
    let serving = serving_ids(observation);
    let mut tried_counts = BTreeSet::new();
    for batch in batches {
        let leaving = batch.iter().filter(|id| serving.contains(id)).count();
        if tried_counts.insert(leaving)
            && let Some(warning) = assessment.limit_warning(batch, observation)
        {
            return Some(warning);
        }
    }
    None
}

fn serving_ids(observation: &Observation) -> BTreeSet<DropletId> {
    observation.serving_or_returning().map(|member| member.droplet.id).collect()
}

/// Returns how long a series of reboots or commands usually takes, with the waits between its
/// steps.
pub(crate) fn series_duration(
    steps: usize,
    observation: &Observation,
    spec: &ClusterSpec,
) -> Duration {
    let steps = u32::try_from(steps).unwrap_or(u32::MAX);
    // A step usually takes `RETURN_TIME`. Short configured timeouts suggest faster droplets, so
    // estimate at most half the sum of the timeouts.
    let timing = &spec.timing;
    let step = RETURN_TIME.min((timing.drain + timing.boot + timing.health) / 2);
    let mut total = step * steps;
    if observation.scaled_by().is_some() {
        let pause = observation.refresh_interval(spec.timing.poll) * REFRESHES_FOR_AUTOSCALING;
        total += pause * steps.saturating_sub(1);
    }
    // After its first step, a series waits for the load balancer's next sample, to see whether
    // server errors have risen.
    if observation.counts_responses() {
        total += spec.timing.metrics_step;
    }
    round_estimate(total)
}

/// Refuses if any batch could not leave the load balancer.
fn check_batches(
    batches: &[Vec<DropletId>],
    observation: &Observation,
    input: PlanInput<'_>,
) -> Result<(), SeriesRefusal> {
    // Skip this check while an earlier operation is unfinished. That is no reason to refuse the
    // series, because such operations are finished before each batch starts.
    if observation.unfinished().chain(observation.on_their_way()).next().is_some() {
        return Ok(());
    }

    let policy = input.configured.in_force(observation);
    for batch in batches {
        let task = RollingTask { droplets: batch.clone(), run: Arc::new(|_| ready(true).boxed()) };
        match Change::Roll(task).plan(observation, input.spec, &policy, input.options) {
            Ok(_) => {}
            Err(refusal @ Refusal::NoneToSpare { .. }) if batch.len() > 1 => {
                return Err(SeriesRefusal::LargeBatch(refusal));
            }
            Err(refusal) => return Err(SeriesRefusal::Step(refusal)),
        }
    }
    Ok(())
}

fn find_overload(batches: &[Vec<DropletId>], input: PlanInput<'_>) -> Option<Overload> {
    // Do not predict an overload while other operations run. The series waits for them, and they
    // may add droplets.
    let PlanInput { evaluation, spec, configured, follows_other_work, .. } = input;
    let observation = &evaluation.observation;
    let is_busy =
        observation.lock().is_some() || observation.members.iter().any(Member::is_unfinished);
    if is_busy || follows_other_work {
        return None;
    }

    let step =
        RollingStep { droplets: batches.first()?, purpose: Purpose::Work, previous_at: None };
    match turn(step, &evaluation.decision, evaluation.situation(spec), configured) {
        Turn::Stop(overload) => Some(overload),
        _ => None,
    }
}

fn describe_minimum(evaluation: &Evaluation) -> Advice {
    format!("fewer droplets than the minimum of {} would serve", evaluation.policy.min.max(1))
        .into()
}

/// Returns how many more droplets have to serve, so that each batch can be taken out.
fn clones_for_minimum(batches: &[Vec<DropletId>], evaluation: &Evaluation) -> usize {
    let min = evaluation.policy.min.max(1);
    let serving = serving_ids(&evaluation.observation);
    let leaving = batches.iter().map(|it| it.iter().filter(|id| serving.contains(id)).count());
    match leaving.max() {
        None | Some(0) => 0,
        Some(most) => min.saturating_sub(serving.len() - most),
    }
}
