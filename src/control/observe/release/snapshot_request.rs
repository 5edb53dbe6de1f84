//! Finds out whether the snapshot that a tag on the base droplet announces is still being taken.
//! The tag outlasts a `deploy` that was interrupted, and a snapshot that has failed.

use std::time::Duration;

use jiff::Timestamp;

use crate::io::cloud::{ActionStatus, Cloud, DropletAction};
use crate::model::cluster::{Observation, SnapshotRequest, elapsed};

/// How long an answer counts, so that a snapshot costs one request a minute.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// How long a release may take to start once its snapshot exists.
const RELEASE_DELAY: Duration = Duration::from_secs(60);

/// No snapshot takes this long, so an older tag is not worth a request.
const LONGEST_SNAPSHOT: Duration = Duration::from_hours(24);

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct SnapshotCheck {
    last: Option<Answer>,
}

#[derive(Debug, Clone, Copy)]
struct Answer {
    request: SnapshotRequest,
    at: Timestamp,
    is_over: bool,
}

impl SnapshotCheck {
    /// Removes the requests from the observed base droplet if the newest one is over.
    pub async fn correct(&mut self, cloud: &dyn Cloud, observation: &mut Observation) {
        let Some(request) = observation.snapshot_request() else { return };
        if !self.is_over(request, cloud, observation.at).await {
            return;
        }
        for member in &mut observation.members {
            member.droplet.tags.retain(|tag| SnapshotRequest::of_any_cluster(tag).is_none());
        }
    }

    async fn is_over(
        &mut self,
        request: SnapshotRequest,
        cloud: &dyn Cloud,
        now: Timestamp,
    ) -> bool {
        if request.can_start_at(now) {
            return false;
        }
        if elapsed(request.at, now) > LONGEST_SNAPSHOT {
            return true;
        }
        if let Some(last) = self.last
            && last.request == request
            && (last.is_over || elapsed(last.at, now) < CHECK_INTERVAL)
        {
            return last.is_over;
        }

        // Without an answer, the tag is the best evidence.
        let is_over = match cloud.actions(request.base).await {
            Ok(actions) => !actions.iter().any(|action| is_current_snapshot(action, now)),
            Err(_) => false,
        };
        self.last = Some(Answer { request, at: now, is_over });
        is_over
    }
}

fn is_current_snapshot(action: &DropletAction, now: Timestamp) -> bool {
    let has_just_completed = action.status == ActionStatus::Completed
        && action.completed_at.is_some_and(|at| elapsed(at, now) < RELEASE_DELAY);
    action.kind == "snapshot" && (action.status == ActionStatus::InProgress || has_just_completed)
}
