//! Reads live samples for the interface. It has its own thread, so that a frozen terminal or an
//! open shell leaves no gap.

use std::sync::Arc;
use std::{io, thread};

use tokio::runtime::Builder;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{broadcast, watch};

use crate::control::worker::AppState;
use crate::io::live::{KEPT_S, LiveBatch, Sampler};
use crate::model::cluster::{DropletId, Outliers};
use crate::tui::Options;

/// The live samples that the interface needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LiveRequest {
    /// The index of the cluster.
    pub cluster: usize,
    /// The droplets that are read first if there are too many.
    pub urgent: Vec<DropletId>,
}

/// Reads the samples of one cluster until it is dropped.
pub struct LiveFeed {
    request: watch::Sender<LiveRequest>,
    /// The sampled batches. A broadcast channel drops the oldest ones if the interface falls behind.
    batches: broadcast::Receiver<LiveBatch>,
}

impl LiveFeed {
    pub fn start(
        request: LiveRequest,
        options: &Options,
        state: watch::Receiver<Arc<AppState>>,
    ) -> io::Result<Self> {
        let source = options.demo_samples.clone().unwrap_or_else(|| Arc::new(options.ssh.clone()));
        let clock = Arc::clone(&options.clock);
        let (request, requests) = watch::channel(request);
        let (sender, batches) = broadcast::channel(usize::try_from(KEPT_S).unwrap_or(1));

        let runtime = Builder::new_current_thread().enable_all().build()?;
        let run = async move { feed(Sampler::new(source, clock), requests, state, sender).await };
        thread::Builder::new().name("live".to_owned()).spawn(move || runtime.block_on(run))?;
        Ok(Self { request, batches })
    }

    /// Changes the urgent droplets. Returns false if the request is for another cluster.
    pub fn update(&self, request: &LiveRequest) -> bool {
        let is_same_cluster = self.request.borrow().cluster == request.cluster;
        is_same_cluster && self.request.send(request.clone()).is_ok()
    }

    /// Returns all seconds that have not been received yet, at least one.
    pub async fn next(&mut self) -> Option<Vec<LiveBatch>> {
        let mut batches = Vec::new();
        while batches.is_empty() || !self.batches.is_empty() {
            match self.batches.recv().await {
                Ok(batch) => batches.push(batch),
                Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return None,
            }
        }
        Some(batches)
    }
}

async fn feed(
    mut sampler: Sampler,
    mut request: watch::Receiver<LiveRequest>,
    mut state: watch::Receiver<Arc<AppState>>,
    batches: broadcast::Sender<LiveBatch>,
) {
    state.mark_changed();
    loop {
        tokio::select! {
            biased;
            changed = request.changed() => if changed.is_err() { return },
            Ok(()) = state.changed() => {}
            batch = sampler.next() => {
                let _ = batches.send(batch);
                continue;
            }
        }

        // The request or the state has changed, so the sampler may need other droplets. The state
        // is cloned, because the control loop cannot publish while it is borrowed.
        let state = Arc::clone(&state.borrow_and_update());
        let request = request.borrow_and_update().clone();
        let cluster = state.cluster(request.cluster);
        if let Some(observation) = cluster.observation() {
            let outliers = Outliers::of(observation, &cluster.policy);
            sampler.set_members(&observation.members, &request.urgent, &outliers);
        }
    }
}
