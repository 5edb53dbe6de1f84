//! Runs `clone.drain` for the clones that are finishing their jobs. The commands run in the
//! background, so they delay neither refreshes nor operations.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, timeout_at};

use super::Controller;
use crate::control::next::clones_to_drain;
use crate::control::scaling::{DrainAnswer, ask_if_idle};
use crate::model::cluster::{Droplet, DropletId, Member, Observation};

/// The drain commands that are running. Dropping this kills them, and the next controller starts
/// them again.
#[derive(Default)]
pub(super) struct Drains {
    tasks: JoinSet<DrainResult>,
    running: BTreeMap<DropletId, AbortHandle>,
    /// The clones whose command has failed when it last ran, with a description.
    errors: BTreeMap<DropletId, String>,
}

struct DrainResult {
    id: DropletId,
    name: String,
    answer: DrainAnswer,
}

impl Drains {
    /// Records the result of a drain command, and logs its error unless the previous run had the
    /// same one. Returns true if the clone is idle.
    fn record(&mut self, result: DrainResult, cluster: &str) -> bool {
        let DrainResult { id, name, answer } = result;
        if answer == DrainAnswer::Unknown {
            return false;
        }

        let previous = self.errors.remove(&id);
        if let DrainAnswer::Failed(error) = &answer {
            let text = format!("`clone.drain` failed for {name}: {error}");
            if previous.as_ref() != Some(&text) {
                tracing::warn!(cluster, "{text}");
            }
            self.errors.insert(id, text);
        }
        answer == DrainAnswer::Idle
    }

    /// Forgets the commands that have ended, and kills those whose clone is powered off or no
    /// longer in `clones`.
    fn keep_only(&mut self, clones: &[&Member]) {
        self.errors.retain(|id, _| clones.iter().any(|clone| clone.droplet.id == *id));

        self.running.retain(|id, task| {
            // Kill the command of a clone that is off, because the command would keep waiting
            // without noticing that.
            let is_on = clones.iter().any(|clone| clone.droplet.id == *id && !clone.is_off());
            let is_needed = is_on && !task.is_finished();
            if !is_needed {
                task.abort();
            }
            is_needed
        });
    }

    fn record_finished(&mut self, cluster: &str) {
        while let Some(result) = self.tasks.try_join_next() {
            if let Ok(answer) = result {
                self.record(answer, cluster);
            }
        }
    }
}

impl Controller {
    /// Starts the drain command for each clone that is finishing its jobs, unless one is already
    /// running for that clone.
    pub(crate) fn start_drains(&mut self, observation: &Observation) {
        let clones = clones_to_drain(observation, &self.spec);
        self.drains.record_finished(&self.spec.name);
        self.drains.keep_only(&clones);

        for clone in clones {
            if !self.drains.running.contains_key(&clone.droplet.id) {
                self.start_drain(clone.droplet.clone());
            }
        }
    }

    fn start_drain(&mut self, droplet: Droplet) {
        let id = droplet.id;
        let cloud = Arc::clone(self.observer.cloud());
        let hooks = Arc::clone(&self.observer.hooks);
        let reloaded = self.observer.reloaded.clone();
        let spec = Arc::clone(&self.spec);

        let task = self.drains.tasks.spawn(async move {
            let answer = ask_if_idle(&*cloud, &*hooks, &reloaded, &spec, &droplet).await;
            // An API error leaves the answer unknown, and the next refresh runs the command again.
            DrainResult { id, name: droplet.name, answer: answer.unwrap_or(DrainAnswer::Unknown) }
        });
        self.drains.running.insert(id, task);
    }

    /// Returns the errors of the commands that failed when they last ran.
    pub(crate) fn drain_errors(&mut self) -> impl Iterator<Item = &String> {
        self.drains.record_finished(&self.spec.name);
        self.drains.errors.values()
    }

    /// Waits until all drain commands have ended, for at most `longest`. Returns true if any clone
    /// is now idle and can be removed.
    pub(crate) async fn wait_for_drains(&mut self, longest: Duration) -> bool {
        let deadline = Instant::now() + longest;
        let mut is_any_idle = false;
        while let Ok(Some(joined)) = timeout_at(deadline, self.drains.tasks.join_next()).await {
            if let Ok(result) = joined {
                is_any_idle |= self.drains.record(result, &self.spec.name);
            }
        }
        is_any_idle
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::hook::HookError;

    #[test]
    fn only_an_answer_replaces_an_error() {
        let mut drains = Drains::default();
        let mut errors_after = |answer| {
            let result = DrainResult { id: DropletId(1), name: "web001".to_owned(), answer };
            drains.record(result, "jobs");
            drains.errors.len()
        };

        assert_eq!(errors_after(DrainAnswer::Failed(HookError::ConnectionLost)), 1);
        assert_eq!(errors_after(DrainAnswer::Unknown), 1);
        assert_eq!(errors_after(DrainAnswer::Busy), 0);
    }
}
