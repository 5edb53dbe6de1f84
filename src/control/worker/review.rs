//! Reads now and then what no decision needs, but people should know: certificates, and the
//! snapshots that a release would delete. [`AppState`] is released, so the results have a channel
//! of their own.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use tokio::sync::watch;

use super::{AppState, ClusterState};
use crate::control::observe::{CertificateWatch, SnapshotUsesError, read_snapshot_uses};
use crate::io::cloud::digitalocean::Client;
use crate::io::hook::Hooks;
use crate::model::cluster::{Observation, elapsed};
use crate::model::findings::CertificateProblem;
use crate::model::release::{SnapshotRetention, SnapshotUses};

const SNAPSHOT_INTERVAL: std::time::Duration = std::time::Duration::from_secs(900);

/// By the name of the cluster.
pub(crate) type Reviews = Arc<BTreeMap<String, Review>>;

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Review {
    pub certificates: Vec<CertificateProblem>,
    /// Only with `release.keep_snapshots`.
    pub snapshots: Option<(SnapshotRetention, Result<SnapshotUses, SnapshotUsesError>)>,
}

#[derive(Default)]
struct Reviewer {
    review: Review,
    refreshed_at: Option<Timestamp>,
    certificates: CertificateWatch,
    /// When the snapshots were read, and the state of the release at that time.
    snapshots_read: Option<(Timestamp, Option<u32>, Option<u32>)>,
}

/// Follows a worker on the current runtime, until it ends. Without the settings, it leaves out the
/// snapshots.
pub(crate) fn start_reviews(
    client: Arc<Client>,
    settings: Option<Arc<dyn Hooks>>,
    mut states: watch::Receiver<Arc<AppState>>,
) -> watch::Receiver<Reviews> {
    let (publisher, reviews) = watch::channel(Reviews::default());
    tokio::spawn(async move {
        let mut reviewers = BTreeMap::<String, Reviewer>::new();
        while states.changed().await.is_ok() {
            let state = Arc::clone(&states.borrow_and_update());
            for cluster in &state.clusters {
                let (name, settings) = (&cluster.spec.name, settings.as_deref());
                let reviewer = reviewers.entry(name.clone()).or_default();
                if reviewer.follow(cluster, &client, settings).await
                    && publisher.borrow().get(name) != Some(&reviewer.review)
                {
                    publisher.send_modify(|all| {
                        drop(Arc::make_mut(all).insert(name.clone(), reviewer.review.clone()))
                    });
                }
            }
        }
    });
    reviews
}

impl Reviewer {
    /// Updates the review once per refresh of the cluster, and returns true if it did.
    async fn follow(
        &mut self,
        cluster: &ClusterState,
        client: &Client,
        settings: Option<&dyn Hooks>,
    ) -> bool {
        let Some(seen) =
            cluster.observation.as_deref().filter(|seen| Some(seen.at) != self.refreshed_at)
        else {
            return false;
        };
        self.refreshed_at = Some(seen.at);
        self.review.certificates = self.certificates.check(client, seen).await;
        let retention = settings.map(|settings| settings.of_cluster(&cluster.spec.name).snapshots);
        match retention.filter(|retention| retention.keep.is_some()) {
            Some(retention) => self.read_snapshots(retention, client, seen).await,
            None => self.review.snapshots = None,
        }
        true
    }

    async fn read_snapshots(
        &mut self,
        retention: SnapshotRetention,
        client: &Client,
        seen: &Observation,
    ) {
        let (number, running) =
            (seen.release.as_ref().map(|release| release.number), seen.releasing);
        let is_current = self.snapshots_read.is_some_and(|(at, known_number, was_running)| {
            elapsed(at, seen.at) < SNAPSHOT_INTERVAL
                && (known_number, was_running) == (number, running)
        });
        let uses = if let Some((_, uses)) = self.review.snapshots.take().filter(|_| is_current) {
            uses
        } else {
            self.snapshots_read = Some((seen.at, number, running));
            read_snapshot_uses(client).await
        };
        self.review.snapshots = Some((retention, uses));
    }
}
