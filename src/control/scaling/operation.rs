//! An operation: what is wanted, by whom, and why. This one value travels from the key, the command
//! line or the policy through the confirmation and the control loop to the journal.

use std::sync::Arc;

use serde::{Serialize, Serializer};

use super::{Change, Deployment, Phase};
use crate::compat::scaling as released;
use crate::model::cluster::{DropletId, SnapshotProof};
use crate::model::policy::{Decision, Explanation, ScalingAction};

#[derive(Debug, Clone, PartialEq)]
pub struct Operation {
    pub change: Change,
    /// The decision of autoscaling that led to it, unless a person requested it.
    pub decision: Option<Arc<Decision>>,
    /// The reason of that decision, with the droplets that are its cause.
    pub(crate) why: Option<Explanation>,
    /// The limit that allows only this part of what a person has asked for.
    pub(crate) shortfall: Option<String>,
    /// The snapshots that the confirmed plan of a release has named for deletion.
    pub(crate) approved_snapshots: Vec<SnapshotProof>,
}

impl Operation {
    /// An operation that a person has confirmed. The cooldown and a pause were only warnings.
    pub fn requested(change: Change) -> Self {
        Self { change, decision: None, why: None, shortfall: None, approved_snapshots: Vec::new() }
    }

    pub(crate) fn is_requested(&self) -> bool {
        self.decision.is_none()
    }

    pub(crate) fn kind(&self) -> &'static OperationKind {
        self.change.kind()
    }

    pub(crate) fn explanation(&self) -> Option<Explanation> {
        if let Some(why) = &self.why {
            return Some(why.clone());
        }
        self.decision.as_ref().map(|decision| decision.explain(None))
    }

    pub(crate) fn reason(&self) -> String {
        match self.change {
            Change::Recover => "an earlier operation is unfinished".to_owned(),
            Change::RemoveIdle => "no jobs are left".to_owned(),
            // The decision only says that scaling can wait.
            Change::Replace => "a new version is being released".to_owned(),
            _ => match self.explanation() {
                Some(why) => why.to_string(),
                None => "requested by hand".to_owned(),
            },
        }
    }
}

/// A release, with the snapshots that its confirmed plan has named for deletion.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ConfirmedRelease {
    pub deployment: Deployment,
    pub approved_snapshots: Vec<SnapshotProof>,
}

impl From<ConfirmedRelease> for Operation {
    fn from(ConfirmedRelease { deployment, approved_snapshots }: ConfirmedRelease) -> Self {
        Self { approved_snapshots, ..Self::requested(Change::Deploy(deployment)) }
    }
}

/// The words and properties of a kind of operation. Screen, logs and documents take them from here.
#[derive(Debug)]
pub struct OperationKind {
    /// Its name in documents, metrics, the journal and key bindings, such as `up`.
    pub key: &'static str,
    /// The operation, at the start of a sentence: `Scale-up`.
    pub name: &'static str,
    /// What it does, such as `Scaling up`.
    pub activity: &'static str,
    /// The title of its confirmation, such as `Scale up`.
    pub title: &'static str,
    /// The button that confirms it, such as `add`.
    pub button: &'static str,
    /// What the command line asks about one droplet, and about several.
    pub questions: [&'static str; 2],
    /// Whether more or fewer droplets serve afterwards.
    pub direction: ScalingAction,
    /// Whether it belongs to scaling: then a failure delays automatic operations, and a later one
    /// finishes it.
    pub is_scaling: bool,
    /// Its phases, in order. Those of a recovery depend on what is unfinished.
    pub phases: &'static [Phase],
    /// Returns the change that a key or a command asks for while this droplet is selected. Only
    /// other programs use it.
    pub request: fn(Option<DropletId>) -> Option<released::Change>,
}

impl OperationKind {
    /// Returns true for the start and the steps of a release.
    pub(crate) fn is_of_release(&self) -> bool {
        [Self::DEPLOY, Self::REPLACE].contains(&self)
    }

    /// Returns true for the start and the end of a pause, which can run beside any other operation.
    pub(crate) fn is_of_pause(&self) -> bool {
        [Self::PAUSE, Self::RESUME].contains(&self)
    }

    /// Returns true if it continues what earlier operations have started.
    pub(crate) fn is_recovery(&self) -> bool {
        self == Self::RECOVER || self.removes_idle()
    }
}

impl PartialEq for OperationKind {
    fn eq(&self, other: &Self) -> bool {
        self.key == other.key
    }
}

impl Eq for OperationKind {}

impl Serialize for OperationKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_of_a_release_does_not_claim_to_scale() {
        assert_eq!(
            Operation::requested(Change::Replace).reason(),
            "a new version is being released"
        );
    }
}
