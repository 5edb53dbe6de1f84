//! One finding, with its droplet and its importance.

use std::mem::{Discriminant, discriminant};

use serde::ser::{Serialize, SerializeStruct, Serializer};

use super::{FindingGroup, FindingKind, ReleaseFinding};
use crate::model::cluster::{Advice, Droplet, DropletId, Problem};
use crate::util::advice::ShellCommand;

/// The importance of a message.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    /// Good to know.
    Info,
    /// Something succeeded.
    Done,
    /// A user should look at it.
    Warning,
    /// Something failed.
    Error,
}

/// One fact about one droplet, or about the cluster as a whole. Outputs show it as a `Notice`, which
/// words the same fact about several droplets at once.
#[derive(Debug, Clone, PartialEq)]
pub struct Finding {
    pub kind: FindingKind,
    /// The droplet, unless the finding is about the whole cluster.
    pub droplet: Option<DropletId>,
    pub name: String,
    /// The droplet's price per month, if known.
    pub price: Option<f64>,
    /// The command that solves the problem, if there is one.
    pub command: Option<ShellCommand>,
    /// Whether removing the droplet is offered as another solution.
    pub is_removable: bool,
}

/// Identifies a finding from one refresh to the next, although its numbers change.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct FindingKey {
    droplet: Option<DropletId>,
    kind: Discriminant<FindingKind>,
    problem: Option<Discriminant<Problem>>,
    release: Option<Discriminant<ReleaseFinding>>,
    name: Option<String>,
}

impl Finding {
    /// A finding about the whole cluster.
    pub fn for_cluster(kind: FindingKind) -> Self {
        Self {
            kind,
            droplet: None,
            name: String::new(),
            price: None,
            command: None,
            is_removable: false,
        }
    }

    pub fn for_droplet(kind: FindingKind, droplet: &Droplet, is_removable: bool) -> Self {
        let price = droplet.size.price.map(|price| price.monthly);
        Self {
            droplet: Some(droplet.id),
            name: droplet.name.clone(),
            price,
            is_removable,
            ..Self::for_cluster(kind)
        }
    }

    /// A finding about a droplet whose removal is not offered as a solution.
    pub(super) fn without_removal(kind: FindingKind, droplet: &Droplet) -> Self {
        let is_removable = false;
        Self::for_droplet(kind, droplet, is_removable)
    }

    /// Returns what identifies this finding in the next refresh.
    pub fn key(&self) -> FindingKey {
        FindingKey {
            droplet: self.droplet,
            kind: discriminant(&self.kind),
            problem: if let FindingKind::Problem(problem) = &self.kind {
                Some(discriminant(problem))
            } else {
                None
            },
            release: if let FindingKind::Release(found) = &self.kind {
                Some(discriminant(found))
            } else {
                None
            },
            name: match &self.kind {
                FindingKind::DuplicateName { name, .. }
                | FindingKind::FirewallGap { name, .. }
                | FindingKind::Firewall { name, .. } => Some(name.clone()),
                _ => None,
            },
        }
    }

    pub fn level(&self) -> Level {
        match &self.kind {
            FindingKind::Release(found) => found.level(),
            FindingKind::MassFailure(_)
            | FindingKind::DetachedTogether
            | FindingKind::ServerErrors { .. } => Level::Error,
            FindingKind::Problem(problem) => problem_level(problem),
            FindingKind::Paused { .. }
            | FindingKind::TemporaryLimits { .. }
            | FindingKind::NobodyScales { has_stopped: true, .. }
            | FindingKind::Releasing { .. }
            | FindingKind::BeingCreated { .. }
            | FindingKind::Finishing { .. }
            | FindingKind::Drained
            | FindingKind::ScaledRepeatedly { .. }
            | FindingKind::SeveralLocks { .. }
            | FindingKind::TakenOut
            | FindingKind::BaseNotReplaced
            | FindingKind::Guest => Level::Info,
            _ => Level::Warning,
        }
    }

    /// Returns true if the droplet is billed although it gets no traffic.
    pub(crate) fn is_wasted(&self) -> bool {
        matches!(
            self.kind,
            FindingKind::PartlyCreated
                | FindingKind::PartlyRemoved
                | FindingKind::NotDrained(_)
                | FindingKind::Off
                | FindingKind::NeverActive
                | FindingKind::Detached
                | FindingKind::DetachedTogether
                | FindingKind::TakenOut
        )
    }

    /// The droplet's price per month, if it is billed without getting traffic and the price is
    /// known.
    pub fn monthly(&self) -> Option<f64> {
        if self.is_wasted() { self.price } else { None }
    }

    /// Describes the problem and the solution.
    pub fn text(&self) -> Advice {
        self.message().in_shell()
    }

    pub(crate) fn what(&self) -> Advice {
        FindingGroup(vec![self]).what()
    }

    pub(crate) fn message(&self) -> Advice {
        FindingGroup(vec![self]).message()
    }
}

fn problem_level(problem: &Problem) -> Level {
    if problem.is_misconfiguration() {
        return Level::Error;
    }
    match problem {
        Problem::UnknownTag { .. } | Problem::SnapshotDeleted { .. } => Level::Error,
        Problem::SeveralSnapshots { .. } | Problem::NotReleased { .. } => Level::Info,
        _ => Level::Warning,
    }
}

impl Serialize for Finding {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serializer.serialize_struct("Finding", 5)?;
        fields.serialize_field("level", &self.level())?;
        fields.serialize_field("text", &self.text())?;
        fields.serialize_field("droplet", &self.droplet)?;
        fields.serialize_field("is_wasted", &self.is_wasted())?;
        fields.serialize_field("monthly", &self.monthly())?;
        fields.end()
    }
}
