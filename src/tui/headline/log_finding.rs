//! What the Logs tab has last found. It is evidence, so it replaces the likely cause on every tab.

use std::time::Duration;

use jiff::Timestamp;

use crate::model::cluster::{DropletId, elapsed};
use crate::model::log_summary::{Summary, Suspect};
use crate::tui::view::Context;

#[derive(Debug, Clone)]
pub(crate) struct LogFinding {
    cluster: String,
    at: Timestamp,
    /// When the errors that it explains were last seen to go on.
    lasted_until: Timestamp,
    /// The period that the summary covers, which is also how long it stays fresh without errors.
    period: Duration,
    pub claim: String,
    /// The rest of the sentence, which starts with its punctuation.
    pub detail: String,
    /// False for a client that sends most of the requests.
    pub is_failure: bool,
    pub droplets: Vec<DropletId>,
}

impl LogFinding {
    /// Returns `None` if the logs say no more than the load balancer does, or the failures are over.
    pub fn of(summary: &Summary, period: Duration, context: &Context) -> Option<Self> {
        let suspect = summary.suspect.as_ref()?;
        let droplets = match suspect {
            _ if summary.failed_until.is_some() => return None,
            Suspect::Widespread { .. } => return None,
            Suspect::Droplets { ids, .. } => ids.clone(),
            Suspect::Path { .. } | Suspect::Client(_) => Vec::new(),
        };
        let sentence = summary.suspect_sentence(&context.options.zone)?;
        Some(Self {
            cluster: context.cluster.spec.name.clone(),
            at: context.now,
            lasted_until: context.now,
            period,
            claim: sentence.claim,
            detail: sentence.detail,
            is_failure: !matches!(suspect, Suspect::Client(_)),
            droplets,
        })
    }

    /// Returns true if requests have failed after a change, or if the droplets that fail them are still there.
    pub fn shows_failures_after(&self, change_at: Timestamp) -> bool {
        self.is_failure && (self.at > change_at || !self.droplets.is_empty())
    }
}

impl Context<'_> {
    /// Returns the finding of the logs, for as long as it describes the present.
    pub(crate) fn log_finding(&self) -> Option<LogFinding> {
        let mut stored = self.last_log_finding.borrow_mut();
        let finding = stored.as_mut()?;
        let observation = self.cluster.observation()?;
        let is_fresh = finding.cluster == self.cluster.spec.name
            && elapsed(finding.lasted_until, self.now) <= finding.period;
        let is_attached = |id: &DropletId| observation.member(*id).is_some_and(|it| it.attached);
        if !is_fresh || !finding.droplets.iter().all(is_attached) {
            return None;
        }

        if self.continues_errors_of(finding) {
            finding.lasted_until = finding.lasted_until.max(self.now);
        }
        let mut finding = finding.clone();
        // The claim still holds by then, but its figures are old.
        if elapsed(finding.at, self.now) > finding.period {
            finding.detail.clear();
        }

        // The logs are minutes ahead of the metrics, until those have a later sample.
        let mut responses = observation.responses.iter().flatten();
        let is_ahead = finding.is_failure && responses.all(|step| step.at <= finding.at);
        if is_ahead || self.harm().is_some() { Some(finding) } else { None }
    }

    /// Returns true while requests fail, unless the metrics point to another droplet by now.
    fn continues_errors_of(&self, finding: &LogFinding) -> bool {
        let mut suspects = self.cause().into_iter().flat_map(|cause| &cause.suspects);
        self.has_errors()
            && !finding.droplets.is_empty()
            && suspects.all(|id| finding.droplets.contains(id))
    }
}
