//! Gives a changed configuration to a controller whose work goes on.

use std::sync::Arc;

use super::Controller;
use crate::control::worker::ClusterSetup;

impl Controller {
    /// Starts over with a new observer, because the metrics that it reads depend on the policy. It still
    /// waits until reads show the earlier writes. Running operations keep their own settings.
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
