//! What autoscaling did after an evaluation, for `auto` and the service.

use jiff::Timestamp;
use serde_json::Value;

use super::cluster_flags::ClusterFlags;
use super::json;
use crate::control::next::plan_dry_run;
use crate::control::scaling::{OperationState, Outcome, Plan};
use crate::control::worker::Evaluation;
use crate::model::cluster::ClusterSpec;
use crate::model::policy::{Refusal, ScalingAction};

pub enum AutoResult {
    /// There was nothing to do.
    NoChange,
    /// An operation ran, whether it succeeded or not.
    Operation(Box<OperationState>),
    /// With `--dry-run`: the operation that would run.
    Planned(Box<Plan>),
    /// The recommended operation was not started.
    Refused(Refusal),
}

impl AutoResult {
    /// Plans the change that autoscaling recommends but may not make. Only a dry run shows the
    /// plan.
    pub fn plan(evaluation: &Evaluation, spec: &ClusterSpec, refusal: Refusal) -> Self {
        if refusal == Refusal::ReadOnly {
            let is_change = evaluation.decision.action != ScalingAction::NoChange;
            return if is_change { Self::Refused(refusal) } else { Self::NoChange };
        }
        match plan_dry_run(&evaluation.decision, evaluation.situation(spec)) {
            None => Self::NoChange,
            Some(Ok(plan)) => Self::Planned(Box::new(plan)),
            Some(Err(refusal)) => Self::Refused(refusal),
        }
    }

    /// Returns the end of a successful recovery. A status from before that time would advise
    /// finishing what is finished by now.
    pub fn recovered_at(&self) -> Option<Timestamp> {
        let Self::Operation(operation) = self else { return None };
        let is_done = operation.outcome.as_ref().is_some_and(Outcome::is_done);
        if is_done && operation.kind.is_recovery() { operation.ended_at } else { None }
    }

    /// Returns the document of `auto`. It starts with that of `status`, which recommended `action`.
    pub fn document(&self, status: &Value, action: ScalingAction, flags: &ClusterFlags) -> Value {
        let (direction, result) = match self {
            Self::NoChange => return json::auto(status, ScalingAction::NoChange, Value::Null),
            Self::Planned(plan) => {
                let mut planned = flags.document(|| json::planned(plan));
                planned["plan"]["text"] = flags.complete(&plan.text).into();
                (plan.change.kind().direction(), planned)
            }
            Self::Refused(refusal) => (action, json::refused(&flags.complete(refusal))),
            Self::Operation(operation) => {
                (operation.kind.direction(), json::operation(operation, flags))
            }
        };
        if direction != ScalingAction::NoChange {
            return json::auto(status, direction, result);
        }

        // An operation without a direction is a recovery, which has a key of its own.
        let mut document = json::auto(status, direction, Value::Null);
        document["recovery"] = result;
        document
    }
}
