//! Deletes the older snapshots at the end of a release. The cluster is locked, so the lists are at
//! least as new as the lock. Only those go that the confirmed plan has named, which the start of
//! the release writes to tags.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::run::DropletWork;
use super::{Change, Plan};
use crate::control::observe::{SnapshotUsesError, read_snapshot_uses};
use crate::io::cloud::{ApiRequest, CloudError, CloudErrorKind, DynCloud};
use crate::model::cluster::{ClusterSpec, Observation};
use crate::model::policy::Policy;
use crate::model::release::{SnapshotRetention, SnapshotUses, UnneededSnapshot, has_ended_well};

/// After this time, the account is read again before a deletion, because someone may have started
/// to use the snapshot.
const LISTS_VALID_FOR: Duration = Duration::from_secs(30);

/// How many reads in a row may take longer than that.
const MAX_SLOW_READS: usize = 3;

const TOO_SLOW: &str = "the account was not listed in time";

/// Never fails, since the release has worked. Returns what was deleted and what was not, for its
/// result.
pub async fn delete_old_snapshots(
    work: &DropletWork<'_>,
    observation: &Observation,
) -> Option<String> {
    let retention = work.run.hooks.of_cluster(&work.run.spec.name).snapshots;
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
    while deletion.delete_some(observation, &retention).await {}
    let deleted = UnneededSnapshot::names(&deletion.deleted);
    let deleted = (!deleted.is_empty()).then(|| format!("deleted older snapshots: {deleted}"));
    deleted.into_iter().chain(deletion.problems).reduce(|all, next| format!("{all}; {next}"))
}

struct Deletion<'a> {
    work: &'a DropletWork<'a>,
    slow_reads: usize,
    tried: BTreeSet<u64>,
    deleted: Vec<UnneededSnapshot>,
    problems: Vec<String>,
}

impl Deletion<'_> {
    /// Returns true if more may be left.
    async fn delete_some(
        &mut self,
        observation: &Observation,
        retention: &SnapshotRetention,
    ) -> bool {
        let (cloud, spec) = (&*self.work.run.cloud, &self.work.run.spec);
        let read_at = Instant::now();
        let uses =
            match timeout(spec.timing.attach + cloud.longest_wait(), read_snapshot_uses(cloud))
                .await
            {
                Ok(Ok(uses)) => uses,
                Ok(Err(error)) => return self.give_up(&error.to_string()),
                Err(_) => return self.give_up(TOO_SLOW),
            };
        let mut due = uses.deletable(observation, spec, retention);
        self.report_kept(&uses, &due, observation);
        due.retain(|snapshot| !self.tried.contains(&snapshot.image.id));
        self.slow_reads += 1;
        for snapshot in due {
            if let Err(error) = self.work.check_lock().await {
                return self.give_up(&error.text());
            }
            if read_at.elapsed() > LISTS_VALID_FOR {
                return self.slow_reads < MAX_SLOW_READS || self.give_up(TOO_SLOW);
            }
            self.slow_reads = 0;
            self.tried.insert(snapshot.image.id);
            match cloud.delete_snapshot(snapshot.image.id).await {
                Ok(()) => self.forget(snapshot).await,
                Err(CloudError { kind: CloudErrorKind::MissingScope { .. }, .. }) => {
                    return self
                        .give_up("the token needs the scopes snapshot:delete and image:delete");
                }
                Err(error) if error.is_transient() || error.is_unauthorized() => {
                    return self.give_up(&format!(
                        "the request for {} failed: {error}",
                        snapshot.image.name
                    ));
                }
                Err(error) => self
                    .warn(format!("cannot delete the snapshot {}: {error}", snapshot.image.name)),
            }
        }
        false
    }

    /// Names the snapshots of the plan that stay after all.
    fn report_kept(
        &mut self,
        uses: &SnapshotUses,
        due: &[UnneededSnapshot],
        observation: &Observation,
    ) {
        let approved = uses.approved(observation, &self.work.run.spec);
        for image in uses.snapshots.iter().filter(|image| approved.contains(&image.id)) {
            let is_due = due.iter().any(|snapshot| snapshot.image.id == image.id);
            if !is_due && self.tried.insert(image.id) {
                let why =
                    "it is needed by now, or this machine's `release.keep_snapshots` keeps it";
                self.problems.push(format!("kept the snapshot {}: {why}", image.name));
            }
        }
    }

    async fn forget(&mut self, snapshot: UnneededSnapshot) {
        let run = self.work.run;
        // The process may not live to report the result of the release.
        let text =
            format!("deleted the snapshot {} (ID {})", snapshot.image.name, snapshot.image.id);
        tracing::info!(cluster = run.spec.name, "{text}");
        self.work.note(text);

        if let Some(proof) = snapshot.proof {
            run.attempt(run.cloud.delete_tag(&proof.tag(&run.spec.clone_prefix))).await;
        }
        self.deleted.push(snapshot);
    }

    fn give_up(&mut self, why: &str) -> bool {
        self.warn(format!("cannot delete older snapshots: {why}"));
        false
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
        retention: &SnapshotRetention,
        observation: &Observation,
        settings: (&ClusterSpec, &Policy),
    ) -> Vec<UnneededSnapshot> {
        let deleted = match (&self.change, uses) {
            (Change::Deploy(deployment), Ok(uses)) => {
                uses.deletable_after(deployment, observation, settings, retention)
            }
            (Change::Deploy(deployment), Err(error)) if !deployment.is_undo() => {
                self.warnings.push(format!(
                    "cannot tell which older snapshots the release deletes: {error}. This plan \
                     allows no deletion"
                ));
                Vec::new()
            }
            _ => Vec::new(),
        };
        if let Some(sentence) = UnneededSnapshot::describe_deletion(&deleted) {
            self.add_line(&sentence);
        }
        self.requests.extend(deleted.iter().map(|it| ApiRequest::delete_snapshot(it.image.id)));
        deleted
    }
}
