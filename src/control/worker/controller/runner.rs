//! Runs operations, for the commands as well as for the terminal interface.

use std::sync::Arc;

use futures::future::BoxFuture;
use tokio_util::sync::CancellationToken;

use crate::control::journal::Journal;
use crate::control::observe::Observer;
use crate::control::scaling::{
    Kind, Nonces, Operation, OperationEnd, OperationHandle, Outcome, Reporter, Scaler,
};
use crate::io::cloud::{Cloud, RecentRequests};
use crate::model::cluster::{Advice, ClusterSpec, Droplet, Nonce, advise};
use crate::model::policy::Policy;

/// Why a confirmed change does not start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cancellation {
    Exit,
    Withdrawn,
    Superseded,
    /// The change's plan has gained a warning while it waited.
    Unconfirmed,
    /// The recovery that had to come first has failed.
    FailedRecovery,
    /// The snapshot of a release could not be taken.
    FailedSnapshot,
    /// The operation that was running has crashed.
    CrashedOperation,
    /// The task of the cluster has crashed.
    Crash,
    Reconfigured,
}

/// Runs the operations of one cluster, and records them in the history file.
pub struct OperationRunner {
    pub cloud: Arc<dyn Cloud>,
    pub spec: Arc<ClusterSpec>,
    /// The policy as configured, before the schedule and temporary limits are applied.
    pub policy: Arc<Policy>,
    pub nonces: Nonces,
    /// The name of this machine.
    pub host: Arc<str>,
    pub(crate) observer: Observer,
    pub journal: Journal,
}

impl OperationRunner {
    /// Returns another runner for the same cluster.
    pub fn fork(&self) -> Self {
        Self {
            cloud: Arc::clone(&self.cloud),
            spec: Arc::clone(&self.spec),
            policy: Arc::clone(&self.policy),
            nonces: Arc::clone(&self.nonces),
            host: Arc::clone(&self.host),
            observer: self.observer.fork(),
            journal: self.journal.clone(),
        }
    }

    /// Like [`Self::fork`], for one operation whose ID is needed before it starts.
    pub(crate) fn fork_for(&self, nonce: Nonce) -> Self {
        Self { nonces: Arc::new(move || nonce.clone()), ..self.fork() }
    }

    /// Records a confirmed change that will not start.
    pub(crate) fn record_cancellation(
        &self,
        kind: Kind,
        droplet: Option<&Droplet>,
        why: Cancellation,
    ) {
        let why = match why {
            Cancellation::Exit => "dropscale exited",
            Cancellation::Withdrawn => "it was withdrawn",
            Cancellation::Superseded => "another change took its place",
            Cancellation::Unconfirmed => "it has to be confirmed again",
            Cancellation::FailedRecovery => "an earlier operation did not finish",
            Cancellation::FailedSnapshot => "its snapshot could not be taken",
            Cancellation::Crash | Cancellation::CrashedOperation => {
                "an internal error has occurred"
            }
            Cancellation::Reconfigured => "the configuration has changed",
        };
        let text = format!("{} before it started: {why}", kind.describe_fate("cancelled"));
        self.journal.record_end(kind, droplet, &(self.nonces)(), &Outcome::Refused(text.into()));
    }

    /// Records a failure of a series or a replacement that happened between its operations, or
    /// after the last one.
    pub(crate) fn record_failure(&self, kind: Kind, droplet: Option<&Droplet>, why: &Advice) {
        let outcome = Outcome::Failed(advise!("stopped: {}", why).into());
        self.journal.record_end(kind, droplet, &(self.nonces)(), &outcome);
    }

    /// Runs an operation until it ends. If `stop` is cancelled, the operation releases its lock and
    /// ends early, so that any controller can resume it.
    pub fn run(
        self,
        operation: Operation,
        handle: OperationHandle,
        report: Reporter,
        stop: CancellationToken,
    ) -> BoxFuture<'static, OperationEnd> {
        Box::pin(async move {
            let recent = RecentRequests::default();
            let cloud = self.cloud.with_log(&recent);
            let observer = self.observer.with_cloud(Arc::clone(&cloud));
            let scaler = Scaler::new(cloud, self.spec, self.policy, self.nonces)
                .with_host(self.host)
                .with_handle(handle)
                .recording_output(self.journal.output_recorder());
            let report = self.journal.record_operation(&operation, recent, report);

            let mut running = scaler.run(observer, operation, report);
            tokio::select! {
                biased;
                end = &mut running => end,
                () = stop.cancelled() => {
                    scaler.stop();
                    running.await
                }
            }
        })
    }
}
