//! What the program asks an operation to do. [`Change`] and [`Operation`] are released and cannot grow, so these types wrap them.

use std::sync::Arc;

use super::{Change, Operation, OperationKind, Plan, PlanOptions};
use crate::cluster::{ClusterSpec, DropletId, Observation};
use crate::policy::{Decision, Policy, Refusal};

/// What an operation does.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Intent {
    Change(Change),
    /// Continues the removal of workers that have finished their jobs.
    RemoveIdle,
}

impl Intent {
    pub fn kind(&self) -> &'static OperationKind {
        match self {
            Self::Change(change) => change.kind(),
            Self::RemoveIdle => OperationKind::RECOVER,
        }
    }

    /// Like [`Change::plan`].
    pub fn plan(
        &self,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
        options: PlanOptions<'_>,
    ) -> Result<Plan, Refusal> {
        match self {
            Self::Change(change) => change.plan(observation, spec, policy, options),
            Self::RemoveIdle => Change::Recover.plan(observation, spec, policy, options),
        }
    }

    /// The droplet that it is about, if exactly one was named.
    pub fn droplet(&self) -> Option<DropletId> {
        match self {
            Self::Change(change) => change.droplet(),
            Self::RemoveIdle => None,
        }
    }
}

/// An operation to run.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Order {
    pub intent: Intent,
    /// The decision of autoscaling that led to it, unless a person requested it.
    pub decision: Option<Arc<Decision>>,
}

impl Order {
    /// An operation that a person has confirmed. The cooldown and a pause were only warnings.
    pub fn requested(intent: impl Into<Intent>) -> Self {
        Self { intent: intent.into(), decision: None }
    }

    pub fn is_requested(&self) -> bool {
        self.decision.is_none()
    }

    pub fn kind(&self) -> &'static OperationKind {
        self.intent.kind()
    }

    /// The reason for it, human-readable.
    pub fn reason(&self) -> String {
        match (&self.intent, &self.decision) {
            (Intent::Change(Change::Recover) | Intent::RemoveIdle, _) => {
                "an earlier operation is unfinished".to_owned()
            }
            // The decision only says that scaling can wait.
            (Intent::Change(Change::Replace), _) => "a new version is being released".to_owned(),
            (_, Some(decision)) => decision.why(),
            (_, None) => "requested by hand".to_owned(),
        }
    }

    /// Returns it in the library's terms, if they can express it.
    pub fn operation(&self) -> Option<Operation> {
        let change = match &self.intent {
            Intent::Change(change) => Some(change.clone()),
            Intent::RemoveIdle => Some(Change::Recover),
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
        Self { intent: change.into(), decision }
    }
}
