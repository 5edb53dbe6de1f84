//! Takes the snapshot of a confirmed release. That can take an hour, so it runs outside any
//! operation and doesn't block autoscaling.

use std::sync::Arc;

use jiff::Timestamp;

use super::{ClusterJob, ClusterTask};
use crate::control::scaling::{
    ConfirmedRelease, Kind, OperationEnd, OperationError, OperationKind, Outcome,
};
use crate::control::setup::{SNAPSHOT_TIME, SnapshotRelease, SnapshotTaker};
use crate::control::worker::{ClusterState, EventKind, event};
use crate::io::cloud::ConsistentCloud;
use crate::model::cluster::{Droplet, Image, Observation};
use crate::model::findings::Level;
use crate::model::release::Deployment;

impl ClusterTask<'_> {
    /// Starts the snapshot, and replaces any release that waits here. A rollback only cancels the
    /// release that waits for its snapshot.
    pub(super) fn request_snapshot(&mut self, confirmed: ConfirmedRelease) {
        let deployment = &confirmed.deployment;
        self.cancel_snapshot();
        if deployment.is_rollback() {
            return;
        }
        if let Some(queued) = &self.inbox.queued
            && queued.kind().id() == Kind::Deploy
        {
            self.inbox.queued = None;
            self.log(EventKind::OperationDropped(OperationKind::DEPLOY));
        }
        if self.inbox.changes.get().is_some_and(|change| change.kind().id() == Kind::Deploy) {
            self.inbox.changes.withdraw();
            self.log(EventKind::OperationDropped(OperationKind::DEPLOY));
        }

        let Some(base) = self.state.observation.as_deref().and_then(Observation::base_member)
        else {
            self.log(EventKind::OperationDropped(OperationKind::DEPLOY));
            return;
        };
        self.start_snapshot(base.droplet.clone(), deployment.clone());

        self.awaiting_snapshot = Some(confirmed);
        self.publish_queue();
    }

    fn start_snapshot(&mut self, base: Droplet, deployment: Deployment) {
        let name = deployment.snapshot.clone();
        let text = format!(
            "Taking snapshot {name} of {}, which takes {SNAPSHOT_TIME}. Then it is released",
            base.name
        );
        self.log(EventKind::Finding { level: Level::Info, droplet: Some(base.id), text });

        let cloud =
            ConsistentCloud::new(Arc::clone(&self.shared.cloud), &self.state.spec.timing).strict();
        let spec = Arc::clone(&self.state.spec);
        self.jobs.spawn(async move {
            let report = &|_: &str| {};
            let release = SnapshotRelease::new(&spec, &deployment);
            let taker =
                SnapshotTaker { cloud: &cloud, report, release: Some(&release), reminds: false };
            let result = taker.take(&base, &name).await;
            ClusterJob::TookSnapshot(name, result.map_err(|error| release.explain(&error)))
        });
    }

    pub(super) fn cancel_snapshot(&mut self) {
        if let Some(ConfirmedRelease { deployment, .. }) = self.awaiting_snapshot.take() {
            self.log(not_released(&deployment.snapshot));
            self.publish_queue();
        }
    }

    /// Starts the release, unless another one has taken its place.
    pub(super) fn handle_snapshot(&mut self, name: &str, result: Result<Image, String>) {
        let is_pending = self
            .awaiting_snapshot
            .as_ref()
            .is_some_and(|pending| pending.deployment.snapshot == name);
        if !is_pending {
            return;
        }
        let Some(mut confirmed) = self.awaiting_snapshot.take() else { return };
        self.publish_queue();

        match result {
            Ok(image) => {
                confirmed.deployment.release.other.image = image.id;
                self.must_clear_name_cache = true;
                self.run_requested(confirmed.into());
            }
            Err(text) => {
                let outcome = Outcome::Failed(text);
                self.log(EventKind::OperationEnded {
                    kind: OperationKind::DEPLOY,
                    droplet: None,
                    outcome,
                });
            }
        }
    }

    /// If a release has failed to start, adds advice on how to release its snapshot later.
    pub(super) fn advise_on_snapshot(&mut self, end: &mut OperationEnd) {
        let Some(deployment) = self.controls.unreleased.take() else { return };
        let Some(Outcome::Refused(text) | Outcome::Failed(text)) = &mut end.state.outcome else {
            return;
        };

        let state = &self.state;
        *text = match (&end.errors[..], &state.observation) {
            ([OperationError::Refused(refusal)], Some(observation)) => {
                deployment.explain_refusal(refusal, observation, &state.spec, &state.policy)
            }
            _ => format!("{text}. {}", deployment.advise_release()),
        };
    }
}

/// Reports and drops a release that was waiting for its snapshot. Call this when a task starts,
/// because the job that took the snapshot has ended with the previous task.
pub(super) fn forget_release(state: &mut ClusterState, now: Timestamp) {
    if let Some(event) = state.awaited_snapshot().map(not_released) {
        state.queued = None;
        event::record(state, now, event);
    }
}

fn not_released(name: &str) -> EventKind {
    let text = format!("Snapshot {name} is still taken and billed, but no longer released");
    EventKind::Finding { level: Level::Warning, droplet: None, text }
}
