//! Runs operations, for the commands as well as for the terminal interface.

use std::sync::Arc;

use crate::cloud::{Cloud, RecentRequests};
use crate::cluster::ClusterSpec;
use crate::journal::Journal;
use crate::observe::Observer;
use crate::policy::Policy;
use crate::scaling::{Nonces, OperationState, Order, Reporter, Scaler};

/// Runs the operations of one cluster, and records them in the journal.
pub struct OperationRunner<C> {
    pub(super) cloud: Arc<C>,
    pub(super) spec: Arc<ClusterSpec>,
    /// The configured policy.
    pub(super) policy: Arc<Policy>,
    pub(super) nonces: Nonces,
    pub(super) observer: Observer<C>,
    pub(super) journal: Journal,
}

impl<C: Cloud> OperationRunner<C> {
    /// Another runner for the same cluster.
    pub fn fork(&self) -> Self {
        let (cloud, spec, policy) = (Arc::clone(&self.cloud), Arc::clone(&self.spec), Arc::clone(&self.policy));
        let (nonces, observer, journal) = (Arc::clone(&self.nonces), self.observer.fork(), self.journal.clone());
        Self { cloud, spec, policy, nonces, observer, journal }
    }

    /// Runs an operation until it ends. When `stop` resolves, it releases its lock and ends, and any controller can finish it.
    pub async fn run(self, order: Order, report: Reporter, stop: impl Future<Output = ()>) -> OperationState {
        let recent = RecentRequests::default();
        let cloud = Arc::new(self.cloud.with_log(&recent));
        let observer = self.observer.with_cloud(Arc::clone(&cloud));
        let scaler =
            Scaler::new(cloud, self.spec, self.policy, self.nonces).recording_output(self.journal.output_recorder());
        let report = self.journal.record_order(&order, recent, report);
        let mut running = Box::pin(scaler.run_order(observer, order, report));
        tokio::select! {
            biased;
            state = &mut running => state,
            () = stop => {
                scaler.stop();
                running.await
            }
        }
    }
}
