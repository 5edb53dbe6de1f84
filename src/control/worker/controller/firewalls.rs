//! Extends the base droplet's firewalls to existing clones between operations, so that unprotected
//! clones do not have to wait for the next scale-up.

use std::time::Duration;

use super::{Controller, upkeep};
use crate::model::cluster::{FirewallExtension, Observation};
use crate::model::policy::ScalingMode;

/// The pause after a failure that is likely to recur. It is long because each attempt delays a
/// refresh, and briefly leaves the clones behind only some of the firewalls.
const FAILURE_PAUSE: Duration = Duration::from_mins(15);

impl Controller {
    /// Extends the base droplet's firewalls to unprotected clones, unless the firewall rules could
    /// block visitors.
    pub(in crate::control::worker) async fn protect_open_clones(
        &mut self,
        observation: &Observation,
    ) {
        if self.policy.mode == ScalingMode::Advise {
            return;
        }
        let extension = observation.firewall_extension(&self.spec);
        if extension.is_some_and(|extension| extension.is_due_at_once(observation)) {
            Box::pin(self.extend_firewalls(observation)).await;
        }
    }

    /// Finishes extending the base droplet's firewalls to the clones, if a tag shows that this or
    /// another machine has started that and not finished.
    pub(super) async fn finish_extension(&mut self, observation: &Observation) {
        if observation.extension_marker(&self.spec).is_some() {
            Box::pin(self.extend_firewalls(observation)).await;
        }
    }

    async fn extend_firewalls(&mut self, observation: &Observation) {
        // Do nothing while the cluster is locked, because the lock's holder may itself be extending
        // the firewalls, or undoing an extension.
        if observation.lock().is_some()
            || observation.require_known_tags().is_err()
            || upkeep::must_wait(observation, &self.spec)
            || self.next_extension.is_some_and(|next| observation.at < next)
        {
            return;
        }

        let pause = self.attempt_extension(observation).await;
        self.next_extension = self.cloud.clock().now().checked_add(pause).ok();
    }

    /// Makes one attempt to extend the firewalls, and returns the pause before the next one.
    async fn attempt_extension(&mut self, observation: &Observation) -> Duration {
        let short_pause = FirewallExtension::RECHECK_INTERVAL;
        // The observation's firewalls are cached, and someone may have changed them since.
        let Some(all) = self.observer.read_firewalls().await else { return short_pause };
        let Some(extension) = FirewallExtension::for_cluster(&all, observation, &self.spec) else {
            self.delete_needless_marker(observation).await;
            return short_pause;
        };
        if !extension.is_due_at_once(observation) {
            return short_pause;
        }

        let cluster = &self.spec.name;
        let Err(error) = extension.apply(&*self.cloud).await else {
            tracing::info!(cluster, "Extended {} to clones", extension.names());
            return short_pause;
        };
        tracing::warn!(cluster, "dropscale {}", error.explain());
        // Retry soon after a partial failure, because clones that are behind only some of the
        // firewalls may be unable to serve.
        let is_urgent = error.is_partial && !error.cause.is_unauthorized();
        if is_urgent { short_pause } else { FAILURE_PAUSE }
    }

    /// Deletes the tag of an unfinished extension when nothing is left to extend. Otherwise, the
    /// tag would also trigger the extension of firewalls that are added later.
    async fn delete_needless_marker(&self, observation: &Observation) {
        if let Some(marker) = observation.extension_marker(&self.spec)
            && let Err(error) = self.cloud.delete_tag(&marker).await
        {
            tracing::warn!(cluster = self.spec.name, "Cannot delete the tag {marker}: {error}");
        }
    }
}
