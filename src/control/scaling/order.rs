//! What the program asks an operation to do. [`Change`] and [`Operation`] are released and cannot grow, so these types wrap them.

use std::sync::Arc;

use super::operations::{pause, reboot};
use super::plan::PlanContext;
use super::{Change, Operation, OperationKind, Plan, PlanOptions};
use crate::io::cloud::RebootMethod;
use crate::model::cluster::{ClusterSpec, DropletId, Observation, Pause};
use crate::model::policy::{Decision, Policy, Refusal};

/// What an operation does.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Intent {
    Change(Change),
    /// Continues the removal of workers that have finished their jobs.
    RemoveIdle,
    Reboot(DropletId, RebootMethod),
    /// Pauses autoscaling, or ends the pause.
    Pause(Option<Pause>),
}

impl Intent {
    /// Returns what the key of this kind asks for while this droplet is selected.
    pub(crate) fn of_key(key: &str, droplet: Option<DropletId>) -> Option<Self> {
        let reboots = [RebootMethod::Graceful, RebootMethod::PowerCycle].map(|it| Some(Self::Reboot(droplet?, it)));
        let change = OperationKind::find(key).and_then(|kind| (kind.request)(droplet));
        change.map(Self::Change).or_else(|| reboots.into_iter().flatten().find(|intent| intent.kind().key == key))
    }

    pub(crate) fn kind(&self) -> &'static OperationKind {
        match self {
            Self::Change(change) => change.kind(),
            Self::RemoveIdle => OperationKind::REMOVE_IDLE,
            Self::Reboot(_, RebootMethod::Graceful) => OperationKind::REBOOT,
            Self::Reboot(_, RebootMethod::PowerCycle) => OperationKind::POWER_CYCLE,
            Self::Pause(Some(_)) => OperationKind::PAUSE,
            Self::Pause(None) => OperationKind::RESUME,
        }
    }

    /// Like [`Change::plan`].
    pub(crate) fn plan(
        &self,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
        options: PlanOptions<'_>,
    ) -> Result<Plan, Refusal> {
        match self {
            Self::Change(change) => change.plan(observation, spec, policy, options),
            Self::RemoveIdle => Change::Recover.plan(observation, spec, policy, options),
            Self::Reboot(id, method) => reboot::plan(*id, *method, &PlanContext { observation, spec, policy, options }),
            Self::Pause(until) => pause::plan(*until, &PlanContext { observation, spec, policy, options }),
        }
    }

    /// Returns what a person confirms with this plan: exactly its droplets, even if newer ones appear.
    pub(crate) fn as_planned(&self, plan: &Plan) -> Self {
        if let Self::Change(_) = self { plan.change.clone().into() } else { self.clone() }
    }

    /// Returns a question that a person has to answer besides the usual one, if it can interrupt a job.
    pub(crate) fn question_about_jobs(&self, spec: &ClusterSpec) -> Option<&'static str> {
        (matches!(self, Self::Reboot(..)) && !spec.has_load_balancer()).then_some("Interrupt its jobs?")
    }

    /// The droplet that it is about, if exactly one was named.
    pub(crate) fn droplet(&self) -> Option<DropletId> {
        match self {
            Self::Change(change) => change.droplet(),
            Self::RemoveIdle | Self::Pause(_) => None,
            Self::Reboot(id, _) => Some(*id),
        }
    }
}

#[doc(hidden)]
#[derive(Debug, Clone, PartialEq)]
pub struct Order {
    pub intent: Intent,
    /// The decision of autoscaling that led to it, unless a person requested it.
    pub decision: Option<Arc<Decision>>,
    /// The reason of that decision, with the droplets that are its cause.
    pub(crate) why: Option<String>,
    /// The limit that allows only this part of what a person has asked for.
    pub(crate) shortfall: Option<String>,
}

impl Order {
    /// An operation that a person has confirmed. The cooldown and a pause were only warnings.
    pub fn requested(intent: impl Into<Intent>) -> Self {
        Self { intent: intent.into(), decision: None, why: None, shortfall: None }
    }

    pub(crate) fn is_requested(&self) -> bool {
        self.decision.is_none()
    }

    pub(crate) fn kind(&self) -> &'static OperationKind {
        self.intent.kind()
    }

    /// The reason for it, human-readable.
    pub(crate) fn reason(&self) -> String {
        match (&self.intent, &self.decision) {
            (Intent::Change(Change::Recover), _) => "an earlier operation is unfinished".to_owned(),
            (Intent::RemoveIdle, _) => "no jobs are left".to_owned(),
            // The decision only says that scaling can wait.
            (Intent::Change(Change::Replace), _) => "a new version is being released".to_owned(),
            (_, Some(decision)) => self.why.clone().unwrap_or_else(|| decision.why()),
            (_, None) => "requested by hand".to_owned(),
        }
    }

    /// Returns it in the library's terms, if they can express it.
    pub(crate) fn operation(&self) -> Option<Operation> {
        let change = match &self.intent {
            Intent::Change(change) => Some(change.clone()),
            Intent::RemoveIdle => Some(Change::Recover),
            Intent::Reboot(..) | Intent::Pause(_) => None,
        };
        Some(Operation { change: change?, decision: self.decision.clone() })
    }
}

impl From<Change> for Intent {
    fn from(change: Change) -> Self {
        Self::Change(change)
    }
}

impl From<Operation> for Order {
    fn from(Operation { change, decision }: Operation) -> Self {
        Self { intent: change.into(), decision, why: None, shortfall: None }
    }
}
