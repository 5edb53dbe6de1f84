//! Takes the snapshot of a confirmed release. That can take an hour, so it runs outside any
//! operation and doesn't block autoscaling.

use std::sync::Arc;

use jiff::Timestamp;

use super::{ClusterJob, ClusterTask};
use crate::control::scaling::{ConfirmedRelease, OperationKind, Outcome};
use crate::control::setup::{SNAPSHOT_TIME, SetupError, SnapshotTaker};
use crate::control::worker::{ClusterState, EventKind, event};
use crate::io::cloud::ConsistentCloud;
use crate::model::cluster::Image;
use crate::model::findings::Level;

impl ClusterTask<'_> {
    /// Replaces any release that waits here. Taking this one back only cancels that.
    pub(super) fn request_snapshot(&mut self, confirmed: ConfirmedRelease) {
        let deployment = &confirmed.deployment;
        self.cancel_snapshot();
        if deployment.is_undo() {
            return;
        }
        if self
            .inbox
            .queued
            .take_if(|operation| operation.kind() == OperationKind::DEPLOY)
            .is_some()
        {
            self.log(EventKind::OperationDropped(OperationKind::DEPLOY));
        }
        let Some(base) = self
            .state
            .observation
            .as_ref()
            .and_then(|seen| Some(seen.base_member()?.droplet.clone()))
        else {
            return self.log(EventKind::OperationDropped(OperationKind::DEPLOY));
        };
        let name = deployment.snapshot.clone();
        let text = format!(
            "Taking snapshot {name} of {}, which takes {SNAPSHOT_TIME}. Then it is released",
            base.name
        );
        self.log(EventKind::Finding { level: Level::Info, droplet: Some(base.id), text });
        let cloud =
            ConsistentCloud::new(Arc::clone(&self.shared.cloud), &self.state.spec.timing).strict();
        self.jobs.spawn(async move {
            let result = SnapshotTaker { cloud: &cloud, report: &|_: &str| {} }
                .take(&base, &name, false)
                .await;
            ClusterJob::TookSnapshot(name, result)
        });
        self.awaiting_snapshot = Some(confirmed);
        self.publish_queue();
    }

    pub(super) fn cancel_snapshot(&mut self) {
        if let Some(ConfirmedRelease { deployment, .. }) = self.awaiting_snapshot.take() {
            self.log(not_released(&deployment.snapshot));
            self.publish_queue();
        }
    }

    /// Starts the release, unless another one has taken its place.
    pub(super) fn handle_snapshot(&mut self, name: &str, result: Result<Image, SetupError>) {
        let Some(mut confirmed) =
            self.awaiting_snapshot.take_if(|waiting| waiting.deployment.snapshot == name)
        else {
            return;
        };
        self.publish_queue();
        match result {
            Ok(image) => {
                confirmed.deployment.release.other.image = image.id;
                self.must_clear_name_cache = true;
                self.run_requested(confirmed.into());
            }
            Err(error) => {
                let outcome =
                    Outcome::Failed(error.explain_for_release(&confirmed.deployment.command(None)));
                self.log(EventKind::OperationEnded {
                    kind: OperationKind::DEPLOY,
                    droplet: None,
                    outcome,
                });
            }
        }
    }
}

/// Call this when a task starts. The job that waited for a snapshot has ended with the previous
/// one.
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
