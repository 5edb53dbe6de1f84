//! Applies a changed configuration to a controller that is in use.

use std::sync::Arc;

use super::Controller;
use crate::control::worker::ClusterSetup;

impl Controller {
    /// Takes the settings that a reload applies at once, so that decisions and the operations that
    /// follow from them have the same limits.
    pub(super) fn follow_reload(&mut self) {
        let policy = self.observer.reloaded.policy(&self.spec, &self.policy);
        if policy != *self.policy {
            self.policy = Arc::new(policy);
        }
    }

    /// Switches to a new configuration. The observer is replaced, because the metrics that it reads
    /// depend on the policy, but the record of recent writes is kept. Running operations keep their
    /// own settings.
    pub(crate) fn reconfigure(&mut self, setup: &ClusterSetup) {
        let new = Self::new(
            Arc::clone(&self.cloud),
            Arc::clone(&self.observer.hooks),
            Arc::clone(&setup.spec),
            Arc::clone(&setup.policy),
            self.observer.range(),
            Arc::clone(&self.nonces),
        )
        .with_reloaded(self.observer.reloaded.clone())
        .with_writes_of(Arc::clone(self.observer.cloud()));

        self.spec = new.spec;
        self.policy = new.policy;
        self.observer = new.observer;
    }
}
