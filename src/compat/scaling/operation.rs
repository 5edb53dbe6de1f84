//! The operations as released in 0.2.0. They cannot express a reboot or a pause.

use std::sync::Arc;

use serde::Serialize;

use crate::control::journal::Journal;
use crate::control::scaling::{
    self as program, Change as New, OperationKind, PlanOptions, PlannedDroplet, PlannedDroplets,
    Reporter, RollingTask, Selection,
};
use crate::io::cloud::{ApiRequest, RecentRequests};
use crate::model::cluster::{ClusterSpec, DropletId, Observation, TemporaryLimits};
use crate::model::policy::{Decision, Policy, Refusal};
use crate::model::release::Deployment;

/// What an operation changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Adds this many clones.
    Up(usize),
    /// Removes clones.
    Down(Selection),
    /// Finishes or undoes unfinished operations.
    Recover,
    /// Takes a droplet out of the load balancer.
    Detach(DropletId),
    /// Puts a droplet back behind the load balancer.
    Attach(DropletId),
    /// Puts all clones back that no person has taken out.
    AttachAll,
    PowerOn(DropletId),
    /// Starts a release, or rolls one back.
    Deploy(Deployment),
    /// Makes the next step of the running release.
    Replace,
    /// Runs a task on droplets while they are outside the load balancer.
    Roll(RollingTask),
    /// Sets limits for a while, or ends them.
    Limit(Option<TemporaryLimits>),
}

impl From<Change> for New {
    fn from(change: Change) -> Self {
        match change {
            Change::Up(count) => Self::Up(count),
            Change::Down(selection) => Self::Down(selection),
            Change::Recover => Self::Recover,
            Change::Detach(id) => Self::Detach(id),
            Change::Attach(id) => Self::Attach(id),
            Change::AttachAll => Self::AttachAll,
            Change::PowerOn(id) => Self::PowerOn(id),
            Change::Deploy(deployment) => Self::Deploy(deployment),
            Change::Replace => Self::Replace,
            Change::Roll(task) => Self::Roll(task),
            Change::Limit(limits) => Self::Limit(limits),
        }
    }
}

impl Change {
    /// Describes a change of the program for a released output. Returns `None` for those that came
    /// later.
    pub(crate) fn describing(change: New) -> Option<Self> {
        Some(match change {
            New::Up(count) => Self::Up(count),
            New::Down(selection) => Self::Down(selection),
            New::Recover | New::RemoveIdle => Self::Recover,
            New::Detach(id) => Self::Detach(id),
            New::Attach(id) => Self::Attach(id),
            New::AttachAll => Self::AttachAll,
            New::PowerOn(id) => Self::PowerOn(id),
            New::Deploy(deployment) => Self::Deploy(deployment),
            New::Replace => Self::Replace,
            New::Roll(task) => Self::Roll(task),
            New::Limit(limits) => Self::Limit(limits),
            _ => return None,
        })
    }

    pub fn kind(&self) -> &'static OperationKind {
        New::from(self.clone()).kind()
    }

    /// Returns what the change would do, or why it is refused.
    pub fn plan(
        &self,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
        options: PlanOptions<'_>,
    ) -> Result<Plan, Refusal> {
        New::from(self.clone())
            .plan(observation, spec, policy, options)
            .map(|plan| Plan::describing(plan, self))
    }

    /// Returns the droplet that the change is about, if exactly one was named.
    pub fn droplet(&self) -> Option<DropletId> {
        New::from(self.clone()).droplet()
    }
}

/// Returns the change after which this many droplets serve, or `None` if they do already.
pub fn change_to_count(
    observation: &Observation,
    spec: &ClusterSpec,
    wanted: usize,
) -> Option<Change> {
    Change::describing(program::change_to_count(observation, spec, wanted)?)
}

#[derive(Debug, Clone, PartialEq)]
pub struct Operation {
    pub change: Change,
    /// The decision of autoscaling that led to the operation, or `None` if a person requested it.
    pub decision: Option<Arc<Decision>>,
}

impl From<Operation> for program::Operation {
    fn from(Operation { change, decision }: Operation) -> Self {
        let origin = match decision {
            Some(decision) => program::Origin::Autoscaling { decision, why: None },
            None => program::Origin::Program,
        };
        Self { change: change.into(), origin }
    }
}

impl Operation {
    /// Returns an operation that a person has confirmed, which no cooldown or pause blocks.
    pub fn requested(change: Change) -> Self {
        Self { change, decision: None }
    }

    pub(crate) fn describing(operation: program::Operation) -> Option<Self> {
        let decision = operation.decision().cloned();
        Some(Self { change: Change::describing(operation.change)?, decision })
    }

    pub fn is_requested(&self) -> bool {
        self.decision.is_none()
    }

    pub fn kind(&self) -> &'static OperationKind {
        self.change.kind()
    }

    pub fn reason(&self) -> String {
        program::Operation::from(self.clone()).reason()
    }
}

impl Journal {
    /// Returns a reporter that records each step of an operation, with its recent requests.
    /// `report` receives the steps as well.
    pub fn record(
        &self,
        operation: &Operation,
        recent: RecentRequests,
        report: Reporter,
    ) -> Reporter {
        self.record_operation(&operation.clone().into(), recent, report)
    }
}

/// The effect of an operation.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Plan {
    /// The change to exactly these droplets, which is what a person confirms.
    #[serde(skip)]
    pub change: Change,
    /// Describes the effect and the price, for a person who has to confirm it.
    #[serde(skip)]
    pub text: String,
    /// The droplets that the operation works on.
    #[serde(flatten)]
    pub droplets: PlannedDroplets,
    /// How many droplets the cluster will have.
    pub count_after: usize,
    /// Reasons to reconsider, such as a running cooldown.
    pub warnings: Vec<String>,
    /// The API requests that change something, in order.
    pub requests: Vec<ApiRequest>,
    /// The reason why there are fewer droplets than requested.
    #[serde(skip)]
    pub limit: Option<Refusal>,
}

impl Plan {
    /// Describes the program's plan for a change.
    pub(crate) fn describing(plan: program::Plan, requested: &Change) -> Self {
        let program::Plan { change, text, droplets, count_after, warnings, requests, limit } = plan;
        let change = Change::describing(change).unwrap_or_else(|| requested.clone());
        Self {
            change,
            text: text.to_string(),
            droplets,
            count_after,
            warnings: warnings.texts(),
            requests,
            limit,
        }
    }

    pub fn existing(&self) -> &[PlannedDroplet] {
        if let PlannedDroplets::Existing { clones } = &self.droplets { clones } else { &[] }
    }

    /// Returns the names of the clones that are created.
    pub fn new_names(&self) -> &[String] {
        if let PlannedDroplets::New { names, .. } = &self.droplets { names } else { &[] }
    }

    /// Returns the number of droplets that the operation works on.
    pub fn droplet_count(&self) -> usize {
        self.existing().len() + self.new_names().len()
    }
}

/// An unused type that only remains because 0.3.0 released a conversion to it.
#[doc(hidden)]
pub enum Intent {
    Change(Change),
}

impl From<Change> for Intent {
    fn from(change: Change) -> Self {
        Self::Change(change)
    }
}

/// An unused type that only remains for compatibility, like [`Intent`].
#[doc(hidden)]
pub struct Order(pub Operation);

impl From<Operation> for Order {
    fn from(operation: Operation) -> Self {
        Self(operation)
    }
}
