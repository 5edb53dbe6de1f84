//! Reads logs for the log page. It has its own thread, so that a flood of lines delays neither keys
//! nor scaling.

use std::sync::Arc;
use std::{io, thread};

use tokio::runtime::Builder;
use tokio::sync::{mpsc, watch};

use crate::control::worker::AppState;
use crate::io::logs::{Collector, LineRules, LogQuery, LogReader, ParsedBatch};
use crate::model::cluster::{Droplet, DropletId, Outliers};

/// The logs that the page needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogRequest {
    /// The index of the cluster.
    pub cluster: usize,
    /// The droplet, or `None` for all.
    pub droplet: Option<DropletId>,
    pub query: LogQuery,
}

/// Reads logs until the receiver is dropped.
pub fn start(
    reader: Arc<dyn LogReader>,
    request: LogRequest,
    state: watch::Receiver<Arc<AppState>>,
) -> io::Result<mpsc::Receiver<ParsedBatch>> {
    let (batches, receiver) = mpsc::channel(1);
    let runtime = Builder::new_current_thread().enable_all().build()?;
    thread::Builder::new()
        .name("logs".to_owned())
        .spawn(move || runtime.block_on(feed(reader, request, state, batches)))?;
    Ok(receiver)
}

async fn feed(
    reader: Arc<dyn LogReader>,
    request: LogRequest,
    mut state: watch::Receiver<Arc<AppState>>,
    batches: mpsc::Sender<ParsedBatch>,
) {
    let mut collector = Collector::new(reader, request.query.clone());
    let mut is_cluster_known = false;
    let mut rules = LineRules::default();
    state.mark_changed();
    loop {
        tokio::select! {
            biased;
            () = batches.closed() => return,
            Ok(()) = state.changed() => {
                // The control loop cannot publish while the state is borrowed.
                let state = Arc::clone(&state.borrow_and_update());
                if let Some(droplets) = choose_droplets(&state, &request) {
                    collector.set_droplets(&droplets);
                    let cluster = state.cluster(request.cluster);
                    rules = LineRules::new(&request.query.source, cluster.observation());
                    is_cluster_known = true;
                }
            }
            batch = collector.next(), if is_cluster_known => {
                let Some(batch) = batch else { return };
                for part in ParsedBatch::parts(batch, rules.clone()) {
                    if batches.send(part).await.is_err() {
                        return;
                    }
                }
            }
        }
    }
}

fn choose_droplets<'a>(state: &'a AppState, request: &LogRequest) -> Option<Vec<&'a Droplet>> {
    let cluster = state.cluster(request.cluster);
    let observation = cluster.observation()?;
    let outliers = Outliers::of(observation, &cluster.policy);
    let droplets =
        outliers.sickest_first(&observation.members).into_iter().map(|member| &member.droplet);
    Some(droplets.filter(|droplet| request.droplet.is_none_or(|id| id == droplet.id)).collect())
}
