//! Deletes older snapshots at the end of a release. The cluster is locked, so the lists of
//! snapshots and their uses are at least as new as the lock. A snapshot is only deleted if the plan
//! that the user confirmed has named it. Those snapshots are recorded in tags when the release
//! starts.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::run::DropletWork;
use super::{Change, Plan};
use crate::control::observe::SnapshotUsesError;
use crate::io::cloud::{ApiRequest, CloudError, CloudErrorKind};
use crate::model::cluster::{ClusterSpec, Observation};
use crate::model::policy::{Policy, SnapshotRetention};
use crate::model::release::{SnapshotUses, UnneededSnapshot, has_ended_well};

/// After this time, the account is read again before a deletion, because someone may have started
/// to use the snapshot.
const LISTS_VALID_FOR: Duration = Duration::from_secs(30);

/// How many reads of the account in a row may take longer than `LISTS_VALID_FOR`.
const MAX_SLOW_READS: usize = 3;

const TOO_SLOW: &str = "the account was not listed in time";

/// Deletes older snapshots, and returns a report for the release's result. Problems only go into
/// that report, because the release itself has succeeded.
pub async fn delete_old_snapshots(
    work: &DropletWork<'_>,
    observation: &Observation,
) -> Option<String> {
    let retention = work.run.reloaded.policy(&work.run.spec, &work.run.policy).snapshots;
    if retention.keep.is_none() || !has_ended_well(observation) {
        return None;
    }

    let mut deletion = Deletion {
        work,
        slow_reads: 0,
        tried: BTreeSet::new(),
        deleted: Vec::new(),
        problems: Vec::new(),
    };
    if let Err(why) = deletion.delete_all(observation, &retention).await {
        deletion.warn(format!("cannot delete older snapshots: {why}"));
    }

    let mut report = Vec::new();
    let deleted = UnneededSnapshot::names(&deletion.deleted);
    if !deleted.is_empty() {
        report.push(format!("deleted older snapshots: {deleted}"));
    }
    report.extend(deletion.problems);
    if report.is_empty() { None } else { Some(report.join("; ")) }
}

/// How the deletions after one read of the account have ended.
#[derive(PartialEq, Eq)]
enum Round {
    Complete,
    ListsOutdated,
}

struct Deletion<'a> {
    work: &'a DropletWork<'a>,
    /// The reads of the account since the last attempt to delete a snapshot.
    slow_reads: usize,
    tried: BTreeSet<u64>,
    deleted: Vec<UnneededSnapshot>,
    problems: Vec<String>,
}

impl Deletion<'_> {
    /// Deletes every snapshot that is due, or returns the reason for giving up.
    async fn delete_all(
        &mut self,
        observation: &Observation,
        retention: &SnapshotRetention,
    ) -> Result<(), String> {
        while self.slow_reads < MAX_SLOW_READS {
            if self.delete_some(observation, retention).await? == Round::Complete {
                return Ok(());
            }
        }
        Err(TOO_SLOW.to_owned())
    }

    /// Reads the account, and deletes snapshots for as long as its lists are valid.
    async fn delete_some(
        &mut self,
        observation: &Observation,
        retention: &SnapshotRetention,
    ) -> Result<Round, String> {
        let read_at = Instant::now();
        let uses = self.read_uses().await?;
        self.slow_reads += 1;

        let mut due = uses.deletable(observation, &self.work.run.spec, retention);
        self.report_kept(&uses, &due, observation);
        due.retain(|snapshot| !self.tried.contains(&snapshot.image.id));

        for snapshot in due {
            let permit = self.work.permit().await.map_err(|error| error.text().plain())?;
            if read_at.elapsed() > LISTS_VALID_FOR {
                return Ok(Round::ListsOutdated);
            }
            self.slow_reads = 0;
            self.tried.insert(snapshot.image.id);
            let response = permit.delete_snapshot(snapshot.image.id).await;
            self.handle_response(snapshot, response).await?;
        }
        Ok(Round::Complete)
    }

    async fn read_uses(&self) -> Result<SnapshotUses, String> {
        let cloud = &self.work.run.cloud;
        let limit = self.work.run.spec.timing.attach + cloud.longest_wait();
        match timeout(limit, cloud.snapshot_uses()).await {
            Ok(uses) => uses.map_err(|error| error.to_string()),
            Err(_) => Err(TOO_SLOW.to_owned()),
        }
    }

    /// Handles the response to the deletion of one snapshot. Fails only for an error that would
    /// affect the other snapshots as well.
    async fn handle_response(
        &mut self,
        snapshot: UnneededSnapshot,
        response: Result<(), CloudError>,
    ) -> Result<(), String> {
        let name = &snapshot.image.name;
        match response {
            Ok(()) => self.forget(snapshot).await,
            Err(CloudError { kind: CloudErrorKind::MissingScope { .. }, .. }) => {
                return Err(
                    "the token needs the scopes snapshot:delete and image:delete".to_owned()
                );
            }
            Err(error) if error.is_transient() || error.is_unauthorized() => {
                return Err(format!("the request for {name} failed: {error}"));
            }
            Err(error) => self.warn(format!("cannot delete the snapshot {name}: {error}")),
        }
        Ok(())
    }

    /// Reports the snapshots that the confirmed plan named for deletion, but that have to be kept.
    fn report_kept(
        &mut self,
        uses: &SnapshotUses,
        due: &[UnneededSnapshot],
        observation: &Observation,
    ) {
        let approved = uses.approved(observation, &self.work.run.spec);
        for image in uses.snapshots.iter().filter(|image| approved.contains(&image.id)) {
            let is_due = due.iter().any(|snapshot| snapshot.image.id == image.id);
            if !is_due && !self.tried.contains(&image.id) {
                // Mark the snapshot as tried, so that later rounds neither report it again nor
                // delete it.
                self.tried.insert(image.id);
                let why =
                    "it is needed by now, or this machine's `release.keep_snapshots` keeps it";
                self.problems.push(format!("kept the snapshot {}: {why}", image.name));
            }
        }
    }

    async fn forget(&mut self, snapshot: UnneededSnapshot) {
        let run = self.work.run;
        // Log each deletion at once, because the process may be killed before it reports the result
        // of the release.
        let text =
            format!("deleted the snapshot {} (ID {})", snapshot.image.name, snapshot.image.id);
        tracing::info!(cluster = run.spec.name, "{text}");
        self.work.note(text);

        if let Some(proof) = snapshot.proof {
            let tag = proof.tag(&run.spec.clone_prefix);
            run.attempt(|permit| permit.delete_tag(&tag)).await;
        }
        self.deleted.push(snapshot);
    }

    fn warn(&mut self, problem: String) {
        tracing::warn!(cluster = self.work.run.spec.name, "{problem}");
        self.problems.push(problem);
    }
}

impl Plan {
    /// Adds the snapshots that a release would delete, and returns them.
    pub(crate) fn add_deleted_snapshots(
        &mut self,
        uses: &Result<SnapshotUses, SnapshotUsesError>,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
    ) -> Vec<UnneededSnapshot> {
        let deleted = match (&self.change, uses) {
            (Change::Deploy(deployment), Ok(uses)) => {
                uses.deletable_after(deployment, observation, spec, policy)
            }
            (Change::Deploy(deployment), Err(error)) if !deployment.is_rollback() => {
                self.warnings.push(format!(
                    "cannot tell which older snapshots the release deletes: {error}. This plan \
                     allows no deletion"
                ));
                Vec::new()
            }
            _ => Vec::new(),
        };

        if let Some(sentence) = UnneededSnapshot::describe_deletion(&deleted) {
            self.text.push(sentence);
        }
        for snapshot in &deleted {
            self.requests.push(ApiRequest::delete_snapshot(snapshot.image.id));
        }
        deleted
    }
}
