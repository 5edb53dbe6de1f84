//! The answers of [`super::next`], and their words.

use super::{Overload, Situation};
use crate::control::scaling::Operation;
use crate::model::cluster::{Advice, DropletId, LockRequest, Member, ToAdvice, advise};
use crate::model::findings::Finding;
use crate::model::policy::Refusal;
use crate::model::release::{Blockage, LoadWait, NextStep, StepAction, Waiting, droplet_names};

/// What comes next for a goal.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Next {
    Do(NextOperation),
    /// Something has to end first, and does so without help.
    Wait(Delay),
    Blocked(BlockReason),
    /// There is nothing to do.
    Done,
}

/// An operation that can run now.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct NextOperation {
    pub operation: Operation,
    /// The step of a release that the operation makes.
    pub step: Option<StepAction>,
    /// The message to show before the operation starts.
    pub announcement: Option<Advice>,
}

impl From<Operation> for NextOperation {
    fn from(operation: Operation) -> Self {
        Self { operation, step: None, announcement: None }
    }
}

/// What a goal waits for.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Delay {
    /// The end of another operation.
    Lock(Refusal),
    /// The operation of a person who waits for the lock.
    Person(LockRequest),
    /// The end of what holds autoscaling back for now, such as the cooldown.
    Autoscaling(Refusal),
    /// DigitalOcean is creating these clones, or the load balancer has yet to confirm them.
    Arrival(Vec<DropletId>),
    /// DigitalOcean has created these clones, and another machine is expected to continue with
    /// them.
    Continuation(Vec<DropletId>),
    /// One answer of the drain command for each of these queue workers.
    DrainCommand(Vec<DropletId>),
    /// A result of `clone.check` for each of these queue workers.
    HealthChecks(Vec<DropletId>),
    /// The last jobs of these queue workers.
    Jobs(Vec<DropletId>),
    Release(Waiting),
    /// Less load, so that a release can take out the droplets that it has replaced.
    Load(LoadWait),
}

/// Why a goal cannot go on.
#[derive(Debug, Clone, PartialEq)]
pub enum BlockReason {
    /// The next operation, if it is known, would be refused.
    Refused(Option<Operation>, Refusal),
    /// A queue worker is not removed without help.
    NotDrained(Finding),
    /// The release is blocked, though scaling or the end of a backoff may still unblock it.
    Release(Blockage),
    /// An expired lock has not been deleted, so a release leaves its stuck droplets to autoscaling.
    LocksStay,
    /// A metric asks for more droplets, but the diagnosis says that they would not help.
    InVain,
    /// A series cannot take out its next droplet.
    Overloaded(Overload),
}

impl From<Refusal> for BlockReason {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(None, refusal)
    }
}

impl ToAdvice for BlockReason {
    fn to_advice(&self) -> Advice {
        match self {
            Self::Refused(_, refusal) => refusal.to_advice(),
            Self::NotDrained(finding) => finding.text(),
            Self::Release(blockage) => blockage.to_advice(),
            Self::Overloaded(overload) => overload.to_advice(),
            Self::LocksStay => {
                "an earlier operation is stuck, and only autoscaling retries it until expired locks can be deleted"
                    .into()
            }
            Self::InVain => "more clones would not help".into(),
        }
    }
}

impl Next {
    /// Returns the name of this kind of answer in documents.
    pub fn key(&self) -> &'static str {
        match self {
            Self::Do(_) => "do",
            Self::Wait(_) => "wait",
            Self::Blocked(_) => "blocked",
            Self::Done => "done",
        }
    }

    /// Describes an answer for autoscaling, unless its decision, the findings or the progress of a
    /// release say the same.
    pub fn remark(&self, situation: Situation<'_>) -> Option<Advice> {
        match self {
            Self::Do(next) if next.operation.kind().is_recovery() => {
                Some(advise!("Next: {}", self.describe(situation)))
            }
            Self::Wait(Delay::HealthChecks(_) | Delay::Person(_))
            | Self::Blocked(BlockReason::Refused(Some(_), _)) => Some(self.describe(situation)),
            Self::Blocked(BlockReason::Refused(None, refusal)) => {
                refusal.describe_leavers(situation.observation).map(Advice::from)
            }
            Self::Do(_) | Self::Wait(_) | Self::Blocked(_) | Self::Done => None,
        }
    }

    /// Describes the answer in a sentence without a full stop.
    pub fn describe(&self, Situation { observation, spec, .. }: Situation<'_>) -> Advice {
        let names = |ids: &[DropletId]| droplet_names(ids, observation);
        match self {
            Self::Do(NextOperation { step: Some(step), .. }) => {
                NextStep::Do(step.clone()).describe(observation, spec)
            }
            Self::Do(NextOperation { operation, .. }) => operation.kind().words().activity.into(),

            Self::Wait(Delay::Lock(refusal) | Delay::Autoscaling(refusal)) => {
                advise!("Waiting: {}", refusal)
            }
            Self::Wait(Delay::Person(request)) => {
                advise!("Waiting for a change that a person has confirmed on {}", request.host)
            }
            Self::Wait(Delay::Arrival(ids)) => {
                let is_joining =
                    |id: &DropletId| observation.member(*id).is_some_and(Member::is_active);
                let (joining, creating): (Vec<DropletId>, _) =
                    ids.iter().copied().partition(is_joining);
                if creating.is_empty() {
                    return advise!("Waiting for the load balancer to confirm {}", names(&joining));
                }
                advise!("Waiting for DigitalOcean to create {}", names(&creating))
            }
            Self::Wait(Delay::Continuation(ids)) => {
                advise!("Waiting for an operation to continue with {}", names(ids))
            }
            Self::Wait(Delay::DrainCommand(ids)) => {
                advise!("Waiting for `clone.drain` on {}", names(ids))
            }
            Self::Wait(Delay::HealthChecks(ids)) => {
                advise!("Waiting for `clone.check` on {}", names(ids))
            }
            Self::Wait(Delay::Jobs(ids)) => advise!("Waiting for the jobs on {}", names(ids)),
            Self::Wait(Delay::Release(waiting)) => {
                NextStep::Wait(waiting.clone()).describe(observation, spec)
            }
            Self::Wait(Delay::Load(wait)) => wait.describe(observation),

            Self::Blocked(BlockReason::Release(blockage)) => {
                advise!("The release is blocked: {}", blockage)
            }
            Self::Blocked(BlockReason::Refused(Some(operation), refusal)) => {
                advise!(
                    "{} is refused: {}",
                    operation.kind().words().name,
                    refusal.explain(observation)
                )
            }
            Self::Blocked(BlockReason::Refused(None, refusal)) => {
                advise!("Blocked: {}", refusal.explain(observation))
            }
            Self::Blocked(reason) => advise!("Blocked: {}", reason),
            Self::Done => "Nothing to do".into(),
        }
    }
}
