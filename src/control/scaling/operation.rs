//! An operation: what is wanted, by whom, and why. This one value travels from the key, the command
//! line or the policy through the confirmation and the control loop to the journal.

use std::sync::Arc;

use super::{Change, Deployment, OperationKind, Resize};
use crate::model::cluster::SnapshotProof;
use crate::model::policy::{Decision, Explanation};

#[derive(Debug, Clone, PartialEq)]
pub struct Operation {
    pub change: Change,
    /// The autoscaling decision that led to the operation. `None` if a person requested it.
    pub decision: Option<Arc<Decision>>,
    /// The reason of that decision, with the droplets that are its cause.
    pub(crate) why: Option<Explanation>,
    /// The limit that allows only this part of what a person has asked for.
    pub(crate) shortfall: Option<String>,
    /// The snapshots that the confirmed plan of a release has named for deletion.
    pub(crate) approved_snapshots: Vec<SnapshotProof>,
    /// The confirmed number of droplets that the operation was started for.
    pub(crate) resize: Option<Box<Resize>>,
    /// The size that the cluster must have afterwards, if a command has asked for one.
    pub(crate) required_count: Option<usize>,
    /// Whether the operation gives up within seconds, even though a person requested it.
    pub(crate) is_retry: bool,
    /// Whether the operation keeps the lock until the load balancer has confirmed its clones.
    /// Programs that use the library take the outcome of a requested operation as final.
    pub(crate) awaits_confirmation: bool,
    /// Whether the operation only finishes additions that were handed over, and so can give way.
    pub(crate) ends_additions: bool,
}

impl Operation {
    /// An operation that a person has confirmed. It ignores the cooldown and a pause.
    pub fn requested(change: Change) -> Self {
        Self {
            change,
            decision: None,
            why: None,
            shortfall: None,
            resize: None,
            required_count: None,
            is_retry: false,
            awaits_confirmation: false,
            ends_additions: false,
            approved_snapshots: Vec::new(),
        }
    }

    /// Another attempt on the droplets that are set aside, after a person has scaled.
    pub(crate) fn retry() -> Self {
        Self { is_retry: true, ..Self::requested(Change::Recover) }
    }

    pub(crate) fn is_requested(&self) -> bool {
        self.decision.is_none()
    }

    /// Returns true if a person who waits for the lock goes first.
    pub(crate) fn gives_way(&self) -> bool {
        !self.is_requested() || self.ends_additions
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

    /// Returns the cause, after the counts if autoscaling has decided on them.
    pub(crate) fn reason(&self) -> String {
        match self.explanation() {
            Some(why) if self.fixed_cause().is_none() => why.to_string(),
            _ => self.cause(),
        }
    }

    pub(crate) fn cause(&self) -> String {
        if let Some(cause) = self.fixed_cause() {
            return cause.to_owned();
        }
        match self.explanation() {
            Some(why) => why.cause,
            None => "requested by hand".to_owned(),
        }
    }

    /// Returns the cause of a change that does not follow from the load.
    fn fixed_cause(&self) -> Option<&'static str> {
        match self.change {
            Change::Recover => Some("an earlier operation is unfinished"),
            Change::RemoveIdle => Some("no jobs are left"),
            // The decision only says that scaling can wait.
            Change::Replace => Some("a new version is being released"),
            _ => None,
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
