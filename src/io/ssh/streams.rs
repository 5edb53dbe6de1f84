//! One long-running task for each droplet, while droplets come and go. Logs and live samples both
//! use it.

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use tokio::task::{AbortHandle, JoinSet};

use super::check_running;
use crate::model::cluster::{Droplet, DropletId};

/// The most droplets that are read at once.
pub const MAX_STREAMS: usize = 50;

/// One task for each droplet that is being read. The tasks stop when this is dropped.
#[derive(Default)]
pub struct Streams {
    started: BTreeMap<DropletId, AbortHandle>,
    tasks: JoinSet<()>,
}

impl Streams {
    /// Keeps a task for the first running droplets, up to the limit, and stops all other tasks.
    /// `start` also gets the number of droplets that are read. Returns how many were left out.
    pub fn set<'a>(
        &mut self,
        droplets: impl IntoIterator<Item = &'a Droplet>,
        mut start: impl FnMut(&Droplet, usize) -> BoxFuture<'static, ()>,
    ) -> usize {
        let running: Vec<&Droplet> =
            droplets.into_iter().filter(|droplet| check_running(droplet).is_ok()).collect();
        let (selected, left_out) = running.split_at(running.len().min(MAX_STREAMS));

        let mut previous = std::mem::take(&mut self.started);
        for droplet in selected {
            let task = match previous.remove(&droplet.id) {
                Some(task) => task,
                None => self.tasks.spawn(start(droplet, selected.len())),
            };
            self.started.insert(droplet.id, task);
        }

        for unwanted in previous.values() {
            unwanted.abort();
        }
        // Finished tasks stay in the set until they are joined.
        while self.tasks.try_join_next().is_some() {}
        left_out.len()
    }

    pub fn contains(&self, id: DropletId) -> bool {
        self.started.contains_key(&id)
    }

    pub fn are_finished(&self) -> bool {
        self.tasks.is_empty()
    }

    /// Waits until a task finishes. Returns `None` if none is running.
    pub async fn next_end(&mut self) -> Option<()> {
        self.tasks.join_next().await.map(drop)
    }
}
