//! What `--keep-logs` reads during a release, and prints after it.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::sync::watch;

use crate::app::program::console::{Console, safe};
use crate::app::program::session::Session;
use crate::control::recording::FinalLogs;
use crate::io::hook::FailedClone;
use crate::io::logs::Severity;
use crate::model::cluster::{
    DropletId, DropletStatus, Member, Observation, ReleaseState, Role, last,
};

/// How many error lines are printed for each failed clone.
const MAX_ERROR_LINES: usize = 10;

const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// How many clones have their logs read. The clones of one version fail alike, so a few are enough.
const MAX_SUSPECTS: usize = 3;

const NONE_READ: &str = "no log lines were kept, because this command has seen no failed clone. \
                         Autoscaling keeps them with `record = true`";

/// The latest logs of new clones. Autoscaling on another machine may remove those before this
/// command learns that they have failed.
#[derive(Default)]
pub struct SuspectLogs {
    latest: BTreeMap<DropletId, (FailedClone, FinalLogs)>,
}

impl SuspectLogs {
    /// Reads the logs again whenever the cluster has been read.
    pub async fn follow(
        &mut self,
        mut observed: watch::Receiver<Option<Arc<Observation>>>,
        session: &Session,
    ) -> ! {
        while observed.changed().await.is_ok() {
            let Some(observation) = observed.borrow_and_update().clone() else { continue };
            let reads = suspects(&observation).into_iter().map(async |clone| {
                let logs = session.final_logs.read(session.spec(), &clone).await;
                (clone, logs)
            });

            for (clone, logs) in join_all(reads).await {
                // A droplet that is shutting down no longer answers.
                let id = clone.droplet.id;
                if !logs.log.is_empty() || !self.has_lines(id) {
                    self.latest.insert(id, (clone, logs));
                }
            }
        }
        pending().await
    }

    fn has_lines(&self, droplet: DropletId) -> bool {
        self.latest.get(&droplet).is_some_and(|(_, logs)| logs.lines().next().is_some())
    }

    /// Keeps the logs of the clones that a rollback has removed.
    pub fn keep_removed(self, observation: &Observation, session: &Session) {
        let is_rolled_back =
            observation.release.as_ref().is_some_and(|last| last.state == ReleaseState::Rejected);
        for (id, (clone, logs)) in self.latest {
            if is_rolled_back && observation.member(id).is_none_or(Member::is_draining) {
                session.final_logs.keep(session.spec(), &clone, logs);
            }
        }
    }
}

/// Returns the running clones that are canaries or being rolled back, if another machine may remove
/// them. Otherwise this command removes them, and reads their logs at that point.
fn suspects(observation: &Observation) -> Vec<FailedClone> {
    let has_company = observation.scaled_by().is_some() || observation.lock().is_some();
    if !has_company || observation.releasing.is_none() {
        return Vec::new();
    }

    let is_suspect =
        |member: &&Member| member.replaces.is_some() || observation.runs_rejected(member);
    observation
        .members
        .iter()
        .filter(|member| {
            member.role == Role::Clone && member.droplet.status == DropletStatus::Active
        })
        .filter(is_suspect)
        .take(MAX_SUSPECTS)
        .map(|member| FailedClone {
            droplet: member.droplet.clone(),
            account: observation.account_id.clone(),
            base: observation.base,
            at: observation.at,
        })
        .collect()
}

/// Prints the errors among the final logs, and says whether those were kept.
pub fn report(are_expected: bool, session: &Session, console: Console) {
    let all_logs = session.final_logs.take();
    if all_logs.is_empty() && are_expected {
        console.warn(NONE_READ);
    }

    let problem = flush_recording(session);
    for logs in all_logs {
        let has_lines = logs.lines().next().is_some();
        let summary = match &problem {
            Some(why) if has_lines => {
                format!("The final logs of {} cannot be kept: {why}", logs.name)
            }
            _ => logs.summary(),
        };

        let errors: Vec<&str> =
            logs.lines().filter(|line| Severity::of_text(line) == Severity::Error).collect();
        let mut lines = vec![safe(&summary, console.style)];
        lines.extend(last(&errors, MAX_ERROR_LINES).iter().map(|line| safe(line, console.style)));
        console.warn(&lines.join("\n  "));
    }
}

/// Writes the recording to disk. Returns the problem if that is impossible.
fn flush_recording(session: &Session) -> Option<String> {
    let Some(recorder) = &session.recorder else {
        return Some("`journal = false` turns the recording off".to_owned());
    };
    recorder.flush(FLUSH_TIMEOUT);
    recorder.problem()
}
