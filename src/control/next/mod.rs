//! Chooses the next step towards a [`Goal`]: `next` answers with do, wait, blocked or done. The
//! commands' driver and the control loop act on that answer, and dry runs, `status` and
//! notifications show it. This module does no I/O and has no clock.
//!
//! `autoscale`, `finish`, `idle`, `request` and `release` have the rules for the goals, and
//! `answer` has the answers and their messages. `turn` decides whether the next step of a series
//! may start, and `waiting` plans a change that has to wait for another operation. `busy`
//! distinguishes autoscaling's work from that of others, and `lock_wait` limits how long an urgent
//! command waits for the lock.

mod answer;
mod autoscale;
mod busy;
mod finish;
mod idle;
mod lock_wait;
mod release;
mod request;
mod turn;
mod waiting;

use std::sync::Arc;
use std::time::Duration;

pub(crate) use answer::{BlockReason, Delay, Next, NextOperation};
pub(crate) use autoscale::{outlook, plan_dry_run};
pub(crate) use finish::clones_to_drain;
pub(crate) use idle::has_open_outcome;
use jiff::Timestamp;
pub(crate) use lock_wait::LockWait;
pub(crate) use request::{allows_next, may_follow};
pub(crate) use turn::{Obstacle, Overload, Purpose, RollingStep, Turn, turn};

use crate::control::scaling::{
    Change, ConfirmedRelease, Operation, OperationState, Origin, Outcome, Plan, PlanOptions, Retry,
    RollingTask,
};
use crate::model::cluster::{ClusterSpec, DropletId, Health, Observation, Problem};
use crate::model::policy::{Decision, Explanation, Policy, Refusal, ScalingMode};
use crate::model::release::Deployment;

/// What a command or the service wants to achieve.
#[derive(Debug, Clone)]
pub enum Goal {
    /// One round of autoscaling, and the reason for its change.
    Autoscale(Arc<Decision>, Explanation),
    /// An operation that a person has confirmed.
    Request(Operation),
    /// The end of the operations on these droplets.
    Finish(Vec<DropletId>),
    /// The outcome of each of these new clones, even after one of them has failed.
    Arrival(Vec<DropletId>),
    /// The rest of an addition that was preempted, for as long as it would have waited itself.
    Resume(Vec<DropletId>),
    /// The end of everything that was interrupted, as far as one attempt achieves that.
    Repair,
    /// The removal of a new clone, whatever its stage. If it is not listed by this time, it does
    /// not exist.
    Discard(DropletId, Timestamp),
    /// A task on droplets, as soon as no other operation runs.
    Roll(RollingTask),
    /// The start of a release, unless it has started.
    Deploy(ConfirmedRelease),
    /// The end of this release, or of any that is running.
    Release(Option<Deployment>),
    /// A moment at which no operation works on the cluster. This goal never runs one.
    Idle,
    /// Like `Idle`, but also ends when an addition is due, because a series finishes that itself.
    IdleOrArrival,
}

/// What is known about a cluster.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Situation<'a> {
    pub observation: &'a Observation,
    pub spec: &'a ClusterSpec,
    /// The policy with the limits that apply now.
    pub policy: &'a Policy,
}

/// What has been done for a goal so far.
#[derive(Debug, Default)]
pub(crate) struct Attempts {
    pub operations: Vec<OperationState>,
    /// Whether the drain commands have had their time to answer.
    pub has_asked_queue_workers: bool,
    /// How long the goal has waited for another machine without seeing any activity.
    pub quiet_for: Duration,
}

impl Attempts {
    /// For callers that run the drain commands in the background, and do not wait for them.
    pub const WHILE_DRAINING: Self =
        Self { operations: Vec::new(), has_asked_queue_workers: true, quiet_for: Duration::ZERO };

    pub fn record_wait(&mut self, answer: &Next, time: Duration) {
        let is_quiet = matches!(answer, Next::Wait(Delay::Continuation(_)));
        self.quiet_for = if is_quiet { self.quiet_for + time } else { Duration::ZERO };
    }
}

pub(crate) fn next(goal: &Goal, situation: Situation<'_>, attempts: &Attempts) -> Next {
    match goal {
        Goal::Autoscale(decision, why) => autoscale::next(decision, Some(why), situation, attempts),
        Goal::Request(operation) => request::next(operation, situation, attempts),
        Goal::Finish(droplets) => finish::next(droplets, situation),
        Goal::Arrival(clones) => finish::arrival(clones, situation),
        Goal::Resume(clones) => finish::resume(clones, situation),
        Goal::Repair => finish::repair(situation, attempts),
        Goal::Discard(clone, expected_until) => {
            request::discard(*clone, *expected_until, situation, attempts)
        }
        Goal::Roll(task) => request::roll(task, situation),
        Goal::Deploy(confirmed) => release::start(confirmed, situation),
        Goal::Release(deployment) => release::follow(deployment.as_ref(), situation),
        Goal::IdleOrArrival if situation.observation.is_arrival_due() => {
            situation.wait_for_lock().unwrap_or(Next::Done)
        }
        Goal::Idle | Goal::IdleOrArrival => idle::next(situation, attempts),
    }
}

impl Goal {
    /// Returns the change, if it preempts autoscaling's addition.
    pub(crate) fn urgent_change(&self) -> Option<Change> {
        let change = match self {
            Self::Request(operation) => operation.change.clone(),
            Self::Deploy(confirmed) => Change::Deploy(confirmed.deployment.clone()),
            _ => return None,
        };
        change.is_urgent().then_some(change)
    }

    /// Returns true for the command that reboots one droplet. A series waits before each step anyway.
    pub(crate) fn waits_for_autoscaling(&self) -> bool {
        matches!(
            self,
            Self::Request(Operation { change: Change::Reboot(..), origin: Origin::Command { .. } })
        )
    }

    /// Returns true if nothing more is tried after this operation, whatever the cluster looks like
    /// then.
    pub(crate) fn is_ended_by(&self, operation: &Operation, state: &OperationState) -> bool {
        let is_done = matches!(state.outcome, Some(Outcome::Done(_)));
        let is_refused = matches!(state.outcome, Some(Outcome::Refused(_)));
        match self {
            Self::Autoscale(..) => true,
            Self::Request(requested) => operation == requested || !may_follow(requested, state),
            Self::Finish(_) => !is_done && !is_refused,
            Self::Arrival(_) | Self::Resume(_) => finish::has_failed_at_start(state),
            Self::Roll(_) if is_done => !operation.kind().is_recovery(),
            Self::Roll(_) => !state.was_refused_at_start(),
            Self::Deploy(_) => !is_refused,
            Self::Repair
            | Self::Discard(..)
            | Self::Release(_)
            | Self::Idle
            | Self::IdleOrArrival => false,
        }
    }

    /// Returns true if this answer ends the goal. A round of autoscaling only waits for the drain
    /// commands, and leaves the rest to the next round.
    pub(crate) fn is_ended_at(&self, answer: &Next) -> bool {
        match answer {
            Next::Done => true,
            Next::Do(_)
            | Next::Wait(Delay::DrainCommand(_))
            | Next::Blocked(BlockReason::Refused(Some(_), _)) => false,
            Next::Wait(_) | Next::Blocked(_) => matches!(self, Self::Autoscale(..)),
        }
    }

    /// Returns true if the drain command runs for finishing queue workers beside whatever comes
    /// next.
    pub(crate) fn asks_queue_workers(&self, situation: Situation<'_>, attempts: &Attempts) -> bool {
        match self {
            Self::Autoscale(..) => {
                situation.policy.mode != ScalingMode::Advise && !attempts.has_asked_queue_workers
            }
            Self::Finish(_)
            | Self::Arrival(_)
            | Self::Resume(_)
            | Self::Discard(..)
            | Self::Release(_) => true,
            Self::Request(_)
            | Self::Repair
            | Self::Roll(_)
            | Self::Deploy(_)
            | Self::Idle
            | Self::IdleOrArrival => false,
        }
    }
}

impl<'a> Situation<'a> {
    pub fn retry(self) -> Retry<'a> {
        let Self { observation, spec, policy } = self;
        Retry { observation, spec, policy }
    }

    /// Plans an operation with the options that it will use when it runs.
    pub fn plan(self, operation: &Operation) -> Result<Plan, Refusal> {
        let options = PlanOptions { own: None, force: operation.is_requested() };
        operation.change.plan(self.observation, self.spec, self.policy, options)
    }

    /// Runs an operation next, unless it would be refused.
    fn attempt(self, operation: Operation) -> Next {
        match self.plan(&operation) {
            Ok(_) if operation.gives_way() => {
                self.wait_for_person().unwrap_or(Next::Do(operation.into()))
            }
            Ok(_) => Next::Do(operation.into()),
            Err(refusal) => Next::Blocked(BlockReason::Refused(Some(operation), refusal)),
        }
    }

    /// Waits while a queue worker has no result of its check. Nothing is removed or judged until
    /// then.
    fn wait_for_checks(self) -> Option<Next> {
        let Observation { members, problems, .. } = self.observation;
        let cannot_run =
            problems.iter().any(|problem| matches!(problem, Problem::CheckCannotRun { .. }));
        if cannot_run || !self.spec.has_own_checks() {
            return None;
        }

        let unchecked: Vec<DropletId> = members
            .iter()
            .filter(|member| member.is_in_rotation() && member.health == Health::Unknown)
            .map(|member| member.droplet.id)
            .collect();
        if unchecked.is_empty() { None } else { Some(Next::Wait(Delay::HealthChecks(unchecked))) }
    }

    fn wait_for_lock(self) -> Option<Next> {
        self.observation
            .lock()
            .map(|lock| Next::Wait(Delay::Lock(Refusal::of_lock(lock, self.observation.at))))
    }
}
