//! Runs the drain command for the clones that finish their jobs, beside refreshes and operations.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout_at};

use super::Controller;
use crate::cloud::Cloud;
use crate::cluster::{DropletId, Member, Observation};
use crate::scaling::{ask_if_idle, has_unfinished};

/// The commands that are running. Dropping this kills them, and the next controller starts them again.
#[derive(Default)]
pub(super) struct Drains {
    /// Each returns true if its clone is idle.
    tasks: JoinSet<bool>,
    running: BTreeMap<DropletId, AbortHandle>,
}

impl<C: Cloud> Controller<C> {
    /// Starts the command for each finishing clone, unless it still runs for that one.
    pub(crate) fn start_drains(&mut self, observation: &Observation) {
        let can_ask = |member: &&Member| {
            !member.droplet.is_kept(&self.spec) && (member.is_off() || !self.spec.clone.drain.is_empty())
        };
        let is_allowed = observation.require_known_tags().is_ok();
        let clones: Vec<&Member> = observation.finishing().filter(|_| is_allowed).filter(can_ask).collect();
        let Drains { tasks, running } = &mut self.drains;
        while tasks.try_join_next().is_some() {}
        running.retain(|id, task| {
            // A command that waits for a droplet would not notice that it was powered off.
            let is_needed =
                !task.is_finished() && clones.iter().any(|clone| clone.droplet.id == *id && !clone.is_off());
            if !is_needed {
                task.abort();
            }
            is_needed
        });
        for clone in clones {
            let (cloud, spec, droplet) = (Arc::clone(&self.cloud), Arc::clone(&self.spec), clone.droplet.clone());
            // After an error of the API, the next refresh asks again.
            let ask = async move { ask_if_idle(&*cloud, &spec, &droplet).await.unwrap_or(false) };
            running.entry(clone.droplet.id).or_insert_with(|| tasks.spawn(ask));
        }
    }

    /// Waits this long for the commands. Returns true as soon as all have ended, if a clone can be removed now.
    pub(crate) async fn wait_for_drains(&mut self, longest: Duration) -> bool {
        let (deadline, mut is_any_idle) = (Instant::now() + longest, false);
        while let Ok(Some(is_idle)) = timeout_at(deadline, self.drains.tasks.join_next()).await {
            is_any_idle |= is_idle.unwrap_or(false);
        }
        // Lists are updated late.
        let deadline = Instant::now() + self.spec.timing.poll;
        while is_any_idle && Instant::now() < deadline {
            if self.observer.read().await.is_ok_and(|seen| has_unfinished(&seen)) {
                return true;
            }
            sleep(self.spec.timing.step_poll).await;
        }
        false
    }
}
