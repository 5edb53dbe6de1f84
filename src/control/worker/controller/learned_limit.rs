//! Stores the load limit that the diagnosis has learned in a tag, and deletes outdated limits.
//! Every machine derives the same tag from the same samples, so this needs no lock.

use jiff::Timestamp;

use crate::control::scaling::delete_each_tag;
use crate::io::cloud::{Cloud, CloudError};
use crate::model::cluster::{ClusterSpec, DropletId, Observation, Problem};
use crate::model::policy::LoadDiagnosis;

/// The minimum time between two writes, in metric steps. Retrying a failed write is not urgent,
/// because the same limit can still be derived from the samples hours later.
const RETRY_STEPS: u32 = 5;

#[derive(Debug, Default)]
pub(super) struct LimitWriter {
    due: Option<TagChange>,
    next_write: Option<Timestamp>,
}

#[derive(Debug)]
struct TagChange {
    at: Timestamp,
    base: DropletId,
    new: Option<String>,
    outdated: Vec<String>,
}

impl LimitWriter {
    /// Compares the learned limit with the stored tags, and remembers the difference for the next
    /// `write`.
    pub fn compare(
        &mut self,
        diagnosis: &LoadDiagnosis,
        observation: &Observation,
        spec: &ClusterSpec,
    ) {
        self.due = TagChange::find(diagnosis, observation, spec);
    }

    pub async fn write(&mut self, cloud: &dyn Cloud, spec: &ClusterSpec) {
        let Some(change) = self.due.take() else { return };
        if self.next_write.is_some_and(|next| change.at < next) {
            return;
        }
        // Delay the next write even if this one succeeds. A stale droplet list may not show the new
        // tag yet, which would cause the same write again.
        self.next_write = change.at.checked_add(spec.timing.metrics_step * RETRY_STEPS).ok();
        if let Err(error) = change.write(cloud).await {
            tracing::warn!(cluster = spec.name, "Cannot store the learned limit: {error}");
        }
    }
}

impl TagChange {
    fn find(
        diagnosis: &LoadDiagnosis,
        observation: &Observation,
        spec: &ClusterSpec,
    ) -> Option<Self> {
        let is_misconfigured = observation.problems.iter().any(Problem::is_misconfiguration);
        if is_misconfigured || observation.require_known_tags().is_err() {
            return None;
        }

        let prefix = &spec.clone_prefix;
        let stored = observation.learned_limits(spec);
        let learned = diagnosis.learned_limit();
        let new = learned.filter(|limit| !stored.contains(limit)).map(|limit| limit.tag(prefix));
        let outdated = stored.iter().filter(|limit| diagnosis.has_dropped(limit));
        let outdated: Vec<String> = outdated.map(|limit| limit.tag(prefix)).collect();
        if new.is_none() && outdated.is_empty() {
            return None;
        }
        Some(Self { at: observation.at, base: observation.base?, new, outdated })
    }

    async fn write(&self, cloud: &dyn Cloud) -> Result<(), CloudError> {
        if let Some(tag) = &self.new {
            cloud.add_tag(tag, self.base).await?;
        }
        delete_each_tag(cloud, &self.outdated).await
    }
}
