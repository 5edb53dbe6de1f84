//! Takes the snapshot of a confirmed release. That can take an hour, so it runs outside any
//! operation and doesn't block autoscaling.

use std::sync::Arc;

use super::queue::Lane;
use super::{ClusterJob, ClusterTask};
use crate::control::scaling::{Change, Kind, OperationEnd, OperationError, Outcome};
use crate::control::setup::{SNAPSHOT_TIME, SnapshotRelease, SnapshotTaker};
use crate::control::worker::command::WaitingChange;
use crate::control::worker::control_loop::event::EventKind;
use crate::control::worker::controller::runner::Cancellation;
use crate::io::cloud::ConsistentCloud;
use crate::model::cluster::{Advice, Droplet, Image, Observation, advise};
use crate::model::findings::Level;
use crate::model::policy::Warnings;
use crate::model::release::Deployment;

impl ClusterTask<'_> {
    /// Queues a release that needs a snapshot, and starts taking that snapshot.
    pub(super) fn request_snapshot(&mut self, change: WaitingChange) {
        let actions = self.persistent.queue.wait(change, Warnings::default());
        self.carry_out(actions);
        let release = self.persistent.queue.get(Lane::Snapshot);
        let Some(deployment) = release.and_then(WaitingChange::awaited_snapshot) else { return };

        if let Some(base) = self.state.observation().and_then(Observation::base_member) {
            self.start_snapshot(base.droplet.clone(), deployment.clone());
        } else {
            self.fail_snapshot(EventKind::OperationDropped(Kind::Deploy));
        }
    }

    fn fail_snapshot(&mut self, event: EventKind) {
        let action = self.persistent.queue.cancel(Lane::Snapshot, Cancellation::FailedSnapshot);
        self.carry_out(action);
        self.log(event);
    }

    fn start_snapshot(&mut self, base: Droplet, deployment: Deployment) {
        let name = deployment.snapshot.clone();
        let text = format!(
            "Taking snapshot {name} of {}, which takes {SNAPSHOT_TIME}. Then it is released",
            base.name
        );
        self.log(EventKind::Finding {
            level: Level::Info,
            droplet: Some(base.id),
            text: text.into(),
        });

        let cloud =
            ConsistentCloud::new(Arc::clone(&self.shared.cloud), &self.state.spec.timing).strict();
        let spec = Arc::clone(&self.state.spec);
        self.jobs.spawn(async move {
            let report = &|_: &Advice| {};
            let release = SnapshotRelease::new(&spec, &deployment);
            let taker =
                SnapshotTaker { cloud: &cloud, report, release: Some(&release), reminds: false };
            let result = taker.take(&base, &name).await;
            ClusterJob::TookSnapshot(name, result.map_err(|error| release.explain(&error)))
        });
    }

    /// Starts the release once its snapshot is finished, unless another release has superseded it.
    pub(super) fn handle_snapshot(&mut self, name: &str, result: Result<Image, Advice>) {
        let release = self.persistent.queue.get(Lane::Snapshot);
        if release.and_then(WaitingChange::awaited_snapshot).is_none_or(|it| it.snapshot != name) {
            return;
        }
        let image = match result {
            Ok(image) => image,
            Err(text) => {
                let kind = Kind::Deploy;
                let outcome = Outcome::Failed(text.into());
                self.fail_snapshot(EventKind::OperationEnded { kind, droplet: None, outcome });
                return;
            }
        };

        if let Some(WaitingChange::Operation(mut operation)) =
            self.persistent.queue.take(Lane::Snapshot)
            && let Change::Deploy(deployment) = &mut operation.change
        {
            deployment.release.other.image = image.id;
            self.must_clear_name_cache = true;
            self.run_requested(*operation);
        }
        self.publish_queue();
    }

    /// If a release has failed to start, adds advice on how to release its snapshot later.
    pub(super) fn advise_on_snapshot(&mut self, end: &mut OperationEnd) {
        let Some(deployment) = self.controls.unreleased.take() else { return };
        let Some(Outcome::Refused(text) | Outcome::Failed(text)) = &mut end.state.outcome else {
            return;
        };

        let state = &self.state;
        let advice = if let ([OperationError::Refused(refusal)], Some(observation)) =
            (&end.errors[..], state.observation())
        {
            deployment.explain_refusal(refusal, observation, &state.spec, &state.policy)
        } else {
            advise!("{}. {}", *text, deployment.advise_release())
        };
        *text = advice.into();
    }
}
