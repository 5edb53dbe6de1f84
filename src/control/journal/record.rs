//! A line of the journal. Other versions of dropscale can read it: missing fields are unknown, new
//! ones are ignored.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Author;
use crate::control::scaling::{CloneProgress, Kind, OperationState, Outcome, Phase};
use crate::io::cloud::SentRequest;
use crate::model::cluster::Nonce;
use crate::model::ledger::Detail;
use crate::model::policy::{Decision, Explanation};

/// The version of the format, which is the first field of each line.
const VERSION: u32 = 1;

/// The phase of the notes that have the output of `clone.prepare`.
pub(super) const OUTPUT_PHASE: &str = "prepare";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RecordKind {
    /// A decision led to an operation.
    Evaluation,
    /// A phase of an operation started.
    PhaseBegun,
    PhaseEnded,
    /// Something happened within a phase, such as a temporary error.
    Note,
    Ended,
    /// An event of a newer version.
    #[serde(other)]
    Unknown,
}

/// A line of the journal.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Record {
    /// The version of the format.
    pub journal: u32,
    /// The time, by the server's clock.
    pub at: Timestamp,
    /// The cluster's name in the configuration.
    pub cluster: String,
    /// The id of the account, if it was known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
    pub event: RecordKind,
    #[serde(default)]
    pub who: Author,
    /// The id of the operation, as in its tags.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operation: Option<Nonce>,
    /// The earlier operations that a recovery continues, or the release that a step belongs to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub part_of: Vec<Nonce>,
    /// The kind of operation, such as `up`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The droplet's ID, if the record is about exactly one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub droplet: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub droplet_name: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<String>,
    /// The duration of the phase or the operation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seconds: Option<f64>,
    /// The result of the operation: `done`, `refused` or `failed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcome: Option<String>,
    /// Whether the operation is done, but was stopped before the check of its droplets.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unchecked: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// The decision, with the value and thresholds of each metric.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decision: Option<Value>,
    /// The requests since the last record that changed something or failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub requests: Vec<SentRequest>,
}

impl Record {
    pub(super) fn new(at: Timestamp, cluster: &str, event: RecordKind) -> Self {
        Self {
            journal: VERSION,
            at,
            cluster: cluster.to_owned(),
            account: None,
            event,
            who: Author::default(),
            operation: None,
            part_of: Vec::new(),
            kind: None,
            reason: None,
            droplet: None,
            droplet_name: None,
            phase: None,
            seconds: None,
            outcome: None,
            unchecked: false,
            text: None,
            decision: None,
            requests: Vec::new(),
        }
    }

    /// Returns true if the record's text is the output of a hook, which can contain secrets.
    pub(crate) fn has_output(&self) -> bool {
        self.event == RecordKind::Note && self.phase.as_deref() == Some(OUTPUT_PHASE)
    }

    /// A decision that leads to an operation of this kind.
    pub(super) fn from_decision(
        cluster: &str,
        decision: &Decision,
        why: &Explanation,
        kind: Kind,
    ) -> Self {
        Self {
            kind: Some(stored_kind(kind)),
            text: Some(decision.sentence(why).plain()),
            reason: Some(why.cause.plain()),
            decision: serde_json::to_value(decision).ok(),
            ..Self::new(decision.at, cluster, RecordKind::Evaluation)
        }
    }

    /// Something that happened in an operation to these clones.
    pub(super) fn from_operation(
        cluster: &str,
        state: &OperationState,
        clones: &[CloneProgress],
        at: Timestamp,
        event: RecordKind,
    ) -> Self {
        let names: Vec<&str> = clones.iter().filter_map(|clone| clone.name.as_deref()).collect();
        let part_of: BTreeSet<&Nonce> =
            clones.iter().filter_map(|it| it.part_of.as_ref()).collect();
        let droplet = if let [clone] = clones { clone.droplet } else { None };
        Self {
            operation: Some(state.nonce.clone()),
            part_of: part_of.into_iter().cloned().collect(),
            kind: Some(stored_kind(state.kind)),
            reason: Some(state.reason.clone()),
            droplet: droplet.map(|id| id.0),
            droplet_name: (!names.is_empty()).then(|| names.join(", ")),
            ..Self::new(at, cluster, event)
        }
    }

    pub(super) fn outcome(self, outcome: &Outcome) -> Self {
        let word = match outcome {
            Outcome::Done(_) => "done",
            Outcome::Refused(_) => "refused",
            Outcome::Failed(_) => "failed",
        };
        Self { outcome: Some(word.to_owned()), text: Some(outcome.text().plain()), ..self }
    }

    pub(crate) fn has_outcome(&self, word: &str) -> bool {
        self.outcome.as_deref() == Some(word)
    }

    pub(crate) fn is_in(&self, phase: Phase) -> bool {
        self.phase.is_some() && self.phase == json_name(&phase)
    }

    pub(crate) fn operation_kind(&self) -> Option<Kind> {
        Kind::from_key(self.kind.as_deref()?)
    }
}

impl Detail for &Record {
    fn operation(&self) -> Option<&Nonce> {
        self.operation.as_ref()
    }

    fn part_of(&self) -> &[Nonce] {
        &self.part_of
    }
}

/// The deletion of idle queue workers is stored as a recovery, so that each scale-down counts once.
fn stored_kind(kind: Kind) -> String {
    let kind = if kind.is_recovery() { Kind::Recover } else { kind };
    kind.key().to_owned()
}

/// Returns the name of a value in JSON.
pub(super) fn json_name(thing: &impl Serialize) -> Option<String> {
    serde_json::to_value(thing).ok()?.as_str().map(str::to_owned)
}
