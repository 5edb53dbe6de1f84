//! Records the likely cause while the headline names it, because it cannot be worked out afterwards.
//!
//! Strangers write much of what is in a log, and its lines can contain secrets. So a message, a path
//! and a client only reach the disk with `record = true`. Otherwise they stay in the memory of the
//! interface that has read them.

use serde::{Deserialize, Serialize};

use super::Recorder;
use super::entry::RecordedEntry;
use crate::control::worker::ClusterState;
use crate::model::findings::CauseKind;
use crate::model::log_summary::{Summary, Suspect};

/// How often in each step of the metrics an unchanged cause is recorded at most.
const ENTRIES_PER_STEP: u64 = 8;

/// The likely cause at one moment.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RecordedCause {
    pub at: i64,
    pub source: CauseSource,
    /// The cause in the past tense, without anything from the logs' lines. `None` if requests fail
    /// everywhere alike, so that the logs only have a message to offer.
    pub text: Option<String>,
    /// The cause with the name of its path or client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub private_text: Option<String>,
    /// The most frequent error of the logs, in its masked form.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_message: Option<String>,
    /// The droplets that the logs show to fail, or that a guess calls broken.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub droplets: Vec<u64>,
    /// Whether the cause also explains why droplets fail their health check.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub explains_checks: bool,
    /// Whether a guess only says which droplets fail, and not why.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_reason: bool,
}

/// The evidence for a cause.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CauseSource {
    /// A guess from the metrics.
    Metrics,
    /// A guess from the time of a release.
    Release,
    /// The logs show a client that sends most of the requests.
    LoggedClient,
    /// The logs show which requests fail.
    LoggedFailures,
}

impl CauseSource {
    pub(super) fn is_logs(self) -> bool {
        matches!(self, Self::LoggedClient | Self::LoggedFailures)
    }
}

impl RecordedCause {
    /// Returns the guess of the last refresh, if visitors suffer.
    pub(super) fn of_metrics(cluster: &ClusterState) -> Option<Self> {
        cluster.assessment()?.harm?;
        let cause = cluster.cause()?;
        let source = match cause.kind {
            CauseKind::Unknown => return None,
            CauseKind::Release => CauseSource::Release,
            _ => CauseSource::Metrics,
        };

        let broken = if cause.kind.is_of_broken_droplets() { &cause.suspects[..] } else { &[] };
        Some(Self {
            at: cluster.observation()?.at.as_second(),
            source,
            text: Some(cause.past.clone()),
            private_text: None,
            log_message: None,
            droplets: broken.iter().map(|id| id.0).collect(),
            explains_checks: cause.explains_checks,
            lacks_reason: cause.kind == CauseKind::FailingDroplet,
        })
    }

    /// Returns what stands out in the logs, unless that is over.
    pub(crate) fn of_logs(summary: &Summary, at: i64) -> Option<Self> {
        if summary.failed_until.is_some() {
            return None;
        }
        let suspect = summary.suspect.as_ref()?;
        let (source, droplets) = match suspect {
            Suspect::Droplets { ids, .. } => {
                (CauseSource::LoggedFailures, ids.iter().map(|id| id.0).collect())
            }
            Suspect::Client(_) => (CauseSource::LoggedClient, Vec::new()),
            _ => (CauseSource::LoggedFailures, Vec::new()),
        };

        Some(Self {
            at,
            source,
            text: suspect.past_claim(),
            private_text: suspect.past_claim_with_name(),
            log_message: summary.errors.first().map(|error| error.pattern.clone()),
            droplets,
            explains_checks: false,
            lacks_reason: false,
        })
    }

    /// Returns the cause without anything from the logs' lines.
    fn redacted(&self) -> Self {
        Self { private_text: None, log_message: None, ..self.clone() }
    }

    /// Returns true if two causes may only differ in their figures.
    fn resembles(&self, other: &Self) -> bool {
        self.source == other.source
            && self.droplets == other.droplets
            && self.log_message == other.log_message
            && self.text.is_some() == other.text.is_some()
    }
}

/// Records a series of causes, without those that only repeat a recent one.
#[derive(Default)]
pub struct CauseRecorder {
    last: Option<RecordedCause>,
}

impl CauseRecorder {
    pub fn record(&mut self, cause: &RecordedCause, cluster: &ClusterState, recorder: &Recorder) {
        let Some(observation) = cluster.observation() else { return };
        let interval_s = (cluster.policy.metrics_step.as_secs() / ENTRIES_PER_STEP).max(1);
        if let Some(last) = &self.last
            && cause.resembles(last)
            && cause.at.abs_diff(last.at) < interval_s
        {
            return;
        }
        self.last = Some(cause.clone());

        let key = recorder.key(&cluster.spec.name, observation.account_id.as_deref());
        let written = if cluster.policy.records { cause.clone() } else { cause.redacted() };
        if written != *cause {
            recorder.withhold(key, cause.clone());
        }
        recorder.append(key, cause.at, vec![(cause.at, RecordedEntry::Cause(written))]);
    }
}
