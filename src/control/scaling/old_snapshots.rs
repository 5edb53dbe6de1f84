//! Deletes the older snapshots at the end of a release. The cluster is locked, so the lists are at least as new as the lock.

use std::collections::BTreeSet;

use tokio::time::timeout;

use super::run::DropletWork;
use crate::control::observe::read_snapshot_uses;
use crate::io::cloud::{CloudError, CloudErrorKind, DynCloud};
use crate::model::cluster::Observation;
use crate::model::release::{SnapshotRetention, UnneededSnapshot, has_ended_well};

/// After this many deletions, the account is read again, because someone may have started to use one of the rest.
const DELETIONS_PER_READ: usize = 10;

/// Never fails, since the release has worked. Returns what was deleted and what was not, for its result.
pub async fn delete_old_snapshots(work: &DropletWork<'_>, observation: &Observation) -> Option<String> {
    let retention = work.run.hooks.of_cluster(&work.run.spec.name).snapshots;
    if retention.keep.is_none() || !has_ended_well(observation) {
        return None;
    }
    let mut deletion = Deletion { work, tried: BTreeSet::new(), deleted: Vec::new(), problems: Vec::new() };
    while deletion.delete_some(observation, &retention).await {}
    let deleted = UnneededSnapshot::names(&deletion.deleted);
    let deleted = (!deleted.is_empty()).then(|| format!("deleted older snapshots: {deleted}"));
    deleted.into_iter().chain(deletion.problems).reduce(|all, next| format!("{all}; {next}"))
}

struct Deletion<'a> {
    work: &'a DropletWork<'a>,
    tried: BTreeSet<u64>,
    deleted: Vec<UnneededSnapshot>,
    problems: Vec<String>,
}

impl Deletion<'_> {
    /// Returns true if more may be left.
    async fn delete_some(&mut self, observation: &Observation, retention: &SnapshotRetention) -> bool {
        let (cloud, spec) = (&*self.work.run.cloud, &self.work.run.spec);
        let mut due = match timeout(spec.timing.attach + cloud.longest_wait(), read_snapshot_uses(cloud)).await {
            Ok(Ok(uses)) => uses.deletable(observation, spec, retention),
            Ok(Err(error)) => return self.give_up(&error.to_string()),
            Err(_) => return self.give_up("the account was not listed in time"),
        };
        due.retain(|snapshot| !self.tried.contains(&snapshot.image.id));
        let has_more = due.len() > DELETIONS_PER_READ;
        for snapshot in due.into_iter().take(DELETIONS_PER_READ) {
            if let Err(error) = self.work.check_lock().await {
                return self.give_up(&error.text());
            }
            self.tried.insert(snapshot.image.id);
            match cloud.delete_snapshot(snapshot.image.id).await {
                Ok(()) => self.forget(snapshot).await,
                Err(CloudError { kind: CloudErrorKind::MissingScope { .. }, .. }) => {
                    return self.give_up("the token needs the scopes snapshot:delete and image:delete");
                }
                Err(error) if error.is_transient() || error.is_unauthorized() => {
                    return self.give_up(&error.to_string());
                }
                Err(error) => self.warn(format!("cannot delete the snapshot {}: {error}", snapshot.image.name)),
            }
        }
        has_more
    }

    async fn forget(&mut self, snapshot: UnneededSnapshot) {
        let run = self.work.run;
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
        self.work.note(problem.clone());
        self.problems.push(problem);
    }
}
