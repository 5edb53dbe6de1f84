//! Runs the drain command for the clones that finish their jobs, beside refreshes and operations.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, timeout_at};

use super::ClusterController;
use crate::control::next::clones_to_drain;
use crate::control::scaling::{DrainAnswer, ask_if_idle};
use crate::model::cluster::{Droplet, DropletId, Observation};

/// The commands that are running. Dropping this kills them, and the next controller starts them
/// again.
#[derive(Default)]
pub(super) struct Drains {
    tasks: JoinSet<(Droplet, DrainAnswer)>,
    running: BTreeMap<DropletId, AbortHandle>,
    /// The clones whose command has failed when it last ran, with a description.
    errors: BTreeMap<DropletId, String>,
}

impl Drains {
    /// Remembers an answer, and logs an error once. Returns true if the clone is idle.
    fn record(&mut self, (droplet, answer): (Droplet, DrainAnswer), cluster: &str) -> bool {
        let previous = self.errors.remove(&droplet.id);
        if let DrainAnswer::Failed(error) = &answer {
            let text = format!("`clone.drain` failed for {}: {error}", droplet.name);
            if previous.as_ref() != Some(&text) {
                tracing::warn!(cluster, "{text}");
            }
            self.errors.insert(droplet.id, text);
        }
        answer == DrainAnswer::Idle
    }

    fn record_finished(&mut self, cluster: &str) {
        while let Some(result) = self.tasks.try_join_next() {
            if let Ok(answer) = result {
                self.record(answer, cluster);
            }
        }
    }
}

impl ClusterController {
    /// Starts the command for each finishing clone, unless it still runs for that one.
    pub(crate) fn start_drains(&mut self, observation: &Observation) {
        let clones = clones_to_drain(observation, &self.spec);
        self.drains.record_finished(&self.spec.name);
        let Drains { tasks, running, errors } = &mut self.drains;
        errors.retain(|id, _| clones.iter().any(|clone| clone.droplet.id == *id));
        running.retain(|id, task| {
            // A command that waits for a droplet would not notice that it was powered off.
            let is_needed = !task.is_finished()
                && clones.iter().any(|clone| clone.droplet.id == *id && !clone.is_off());
            if !is_needed {
                task.abort();
            }
            is_needed
        });
        for clone in clones {
            let (cloud, spec, droplet) =
                (Arc::clone(self.observer.cloud()), Arc::clone(&self.spec), clone.droplet.clone());
            let hooks = Arc::clone(&self.observer.hooks);
            // After an error of the API, the next refresh asks again.
            let ask = async move {
                let answer = ask_if_idle(&*cloud, &*hooks, &spec, &droplet)
                    .await
                    .unwrap_or(DrainAnswer::Busy);
                (droplet, answer)
            };
            running.entry(clone.droplet.id).or_insert_with(|| tasks.spawn(ask));
        }
    }

    /// Returns the errors of the commands that failed when they last ran.
    pub(crate) fn drain_errors(&mut self) -> impl Iterator<Item = &String> {
        self.drains.record_finished(&self.spec.name);
        self.drains.errors.values()
    }

    /// Waits this long for the commands. Returns as soon as all have ended, with true if a clone
    /// can be removed now.
    pub(crate) async fn wait_for_drains(&mut self, longest: Duration) -> bool {
        let (deadline, mut is_any_idle) = (Instant::now() + longest, false);
        while let Ok(Some(result)) = timeout_at(deadline, self.drains.tasks.join_next()).await {
            is_any_idle |= result.is_ok_and(|answer| self.drains.record(answer, &self.spec.name));
        }
        is_any_idle
    }
}
