//! Periodically reads data that autoscaling does not need, but that users should know about:
//! certificates, sticky sessions, and the snapshots that a release would delete. These reads run in
//! a separate task, so the results are published on a channel of their own.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use tokio::sync::watch;

use super::state::{AppState, ClusterState};
use crate::control::observe::{CertificateWatch, SnapshotUsesError, read_snapshot_uses};
use crate::io::cloud::digitalocean::Client;
use crate::model::cluster::{Observation, elapsed};
use crate::model::findings::Notice;
use crate::model::release::SnapshotUses;

const SNAPSHOT_INTERVAL: std::time::Duration = std::time::Duration::from_mins(15);

/// The review of each cluster, by the cluster's name.
pub type Reviews = Arc<BTreeMap<String, Review>>;

#[derive(Debug, Clone, Default, PartialEq)]
pub struct Review {
    pub(crate) certificates: Vec<Notice>,
    pub(crate) has_sticky_sessions: bool,
    /// What uses each snapshot. Only read if `release.keep_snapshots` is set.
    pub(crate) snapshots: Option<Result<SnapshotUses, SnapshotUsesError>>,
}

#[derive(Default)]
struct Reviewer {
    review: Review,
    refreshed_at: Option<Timestamp>,
    certificates: CertificateWatch,
    snapshots_read: Option<SnapshotReading>,
}

/// When the snapshots were read, and the state of the release at that time.
#[derive(Clone, Copy)]
struct SnapshotReading {
    at: Timestamp,
    release: Option<u32>,
    releasing: Option<u32>,
}

impl SnapshotReading {
    fn is_current_at(self, now: Self) -> bool {
        elapsed(self.at, now.at) < SNAPSHOT_INTERVAL
            && self.release == now.release
            && self.releasing == now.releasing
    }
}

/// Starts a task that updates the reviews after each refresh of the control loop. The task ends
/// with that loop.
pub(crate) fn start_reviews(
    client: Arc<Client>,
    with_snapshots: bool,
    mut states: watch::Receiver<Arc<AppState>>,
) -> watch::Receiver<Reviews> {
    let (publisher, reviews) = watch::channel(Reviews::default());
    tokio::spawn(async move {
        let mut reviewers = BTreeMap::<String, Reviewer>::new();
        while states.changed().await.is_ok() {
            let state = Arc::clone(&states.borrow_and_update());
            for cluster in &state.clusters {
                let name = &cluster.spec.name;
                let reviewer = reviewers.entry(name.clone()).or_default();
                let was_updated = reviewer.follow(cluster, &client, with_snapshots).await;
                if was_updated {
                    publish_if_changed(&publisher, name, &reviewer.review);
                }
            }
        }
    });
    reviews
}

fn publish_if_changed(publisher: &watch::Sender<Reviews>, cluster: &str, review: &Review) {
    if publisher.borrow().get(cluster) == Some(review) {
        return;
    }
    publisher.send_modify(|reviews| {
        Arc::make_mut(reviews).insert(cluster.to_owned(), review.clone());
    });
}

impl Reviewer {
    /// Updates the review once per refresh of the cluster, and returns true if it did.
    async fn follow(
        &mut self,
        cluster: &ClusterState,
        client: &Client,
        with_snapshots: bool,
    ) -> bool {
        let Some(observation) = cluster.observation() else { return false };
        if self.refreshed_at == Some(observation.at) {
            return false;
        }
        self.refreshed_at = Some(observation.at);

        self.review.has_sticky_sessions = observation.has_sticky_sessions();
        self.review.certificates = self.certificates.check(client, observation).await;
        if with_snapshots && cluster.policy.snapshots.keep.is_some() {
            self.read_snapshots(client, observation).await;
        } else {
            self.review.snapshots = None;
        }
        true
    }

    async fn read_snapshots(&mut self, client: &Client, observation: &Observation) {
        let reading = SnapshotReading {
            at: observation.at,
            release: observation.release.as_ref().map(|release| release.number),
            releasing: observation.releasing,
        };
        let is_current = self.snapshots_read.is_some_and(|last| last.is_current_at(reading));
        if !is_current || self.review.snapshots.is_none() {
            self.snapshots_read = Some(reading);
            self.review.snapshots = Some(read_snapshot_uses(client).await);
        }
    }
}
