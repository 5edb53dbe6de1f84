//! The documents of `auto` and `status` for the last evaluation of a service. Scripts get one for
//! each evaluation.

use std::sync::Arc;

use jiff::Timestamp;
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::app::program::auto::AutoResult;
use crate::app::program::cluster_flags::ClusterFlags;
use crate::app::program::console::Console;
use crate::app::program::json::{self, StatusValues};
use crate::config::Config;
use crate::control::worker::{
    AppState, ClusterState, ConnectionState, Evaluation, EventKind, Reviews,
};
use crate::model::findings::Notice;

pub const NOT_READ: &str = "the cluster was not read yet. Try again in a few seconds";
pub const STOPPED: &str = "dropscale was stopped. The next run finishes the operation";

/// Prints one line for each evaluation until the control loop ends.
pub async fn print(
    config: Arc<Config>,
    mut states: watch::Receiver<Arc<AppState>>,
    reviews: watch::Receiver<Reviews>,
    console: Console,
) {
    let mut printed_refresh = None;
    loop {
        let is_new = |state: &Arc<AppState>| refreshed_at(&state.clusters[0]) != printed_refresh;
        let has_stopped = states.wait_for(is_new).await.is_err();
        if has_stopped {
            return;
        }

        let connection = states.borrow().clusters[0].connection.clone();
        let certificates = certificate_problems(&config, &reviews);
        let round = match connection {
            ConnectionState::Failing { error, .. } => Err(error),
            _ => Round::wait_for_end(&config, &mut states).await,
        };
        // The evaluation after a recovery can start an operation, so it gets its own line too.
        printed_refresh = refreshed_at(&states.borrow().clusters[0]);

        let result = match round {
            Ok(round) => round.document(&config, &mut states, &certificates).await,
            Err(error) => Err(error),
        };
        let mut document = result.unwrap_or_else(|error| json!({ "error": error }));
        document["cluster"] = config.cluster().spec.name.as_str().into();

        // An error means that the reader has closed the output, which ends the service.
        let _ = console.document_line(&document);
    }
}

pub fn certificate_problems(config: &Config, reviews: &watch::Receiver<Reviews>) -> Vec<Notice> {
    let reviews = reviews.borrow();
    let review = reviews.get(&config.cluster().spec.name);
    review.map_or_default(|review| review.certificates.clone())
}

/// Identifies a refresh. One that failed is identified by the time of the next attempt.
fn refreshed_at(cluster: &ClusterState) -> Option<Timestamp> {
    match &cluster.connection {
        ConnectionState::Failing { retry_at, .. } => Some(*retry_at),
        _ => cluster.observation().map(|observation| observation.at),
    }
}

/// Returns the document of `status` for the last evaluation.
pub fn status(config: &Config, state: &AppState, certificates: &[Notice]) -> Result<Value, String> {
    let cluster = &state.clusters[0];
    Ok(json::status(StatusValues {
        evaluation: evaluation(cluster)?,
        history: &cluster.history.droplets,
        spec: &cluster.spec,
        policy: &config.cluster().policy,
        usage: state.usage,
        command_flags: &ClusterFlags::for_other_machine(config),
        certificates,
        scales_here: cluster.auto,
    }))
}

/// Returns the document of `auto` for the last evaluation. Waits until the operation that it
/// started has ended.
pub async fn auto(
    config: &Config,
    states: &mut watch::Receiver<Arc<AppState>>,
    certificates: &[Notice],
) -> Result<Value, String> {
    Round::wait_for_end(config, states).await?.document(config, states, certificates).await
}

/// An evaluation, and what autoscaling did about it.
struct Round {
    state: Arc<AppState>,
    result: AutoResult,
}

impl Round {
    async fn wait_for_end(
        config: &Config,
        states: &mut watch::Receiver<Arc<AppState>>,
    ) -> Result<Self, String> {
        let state = Arc::clone(&states.borrow());
        let evaluation = evaluation(&state.clusters[0])?;

        let result = if is_scaling(&state.clusters[0]) {
            let ended = states
                .wait_for(|state| !is_scaling(&state.clusters[0]))
                .await
                .map_err(|_| STOPPED)?;
            let operation = ended.clusters[0].operation.as_deref().ok_or(STOPPED)?;
            AutoResult::Operation(Box::new(operation.clone()))
        } else if let Some(refusal) = state.refusal() {
            AutoResult::plan(evaluation, &config.cluster().spec, refusal)
        } else {
            AutoResult::NoChange
        };
        Ok(Self { state, result })
    }

    async fn document(
        mut self,
        config: &Config,
        states: &mut watch::Receiver<Arc<AppState>>,
        certificates: &[Notice],
    ) -> Result<Value, String> {
        if let Some(recovered_at) = self.result.recovered_at() {
            // After an error, the time of the next attempt ends the wait, and the old status stays.
            let is_later =
                |state: &Arc<AppState>| refreshed_at(&state.clusters[0]) >= Some(recovered_at);
            if let Ok(later) = states.wait_for(is_later).await {
                self.state = Arc::clone(&later);
            }
        }
        let action = evaluation(&self.state.clusters[0])?.decision.action;
        let fields = status(config, &self.state, certificates)?;
        Ok(self.result.document(&fields, action, &ClusterFlags::for_other_machine(config)))
    }
}

fn evaluation(cluster: &ClusterState) -> Result<&Evaluation, String> {
    cluster.evaluation.as_ref().ok_or_else(|| NOT_READ.to_owned())
}

/// Returns true from the start of an operation until its end. `is_operating` is only true after its
/// first step.
fn is_scaling(cluster: &ClusterState) -> bool {
    for event in cluster.events.iter().rev() {
        match event.kind {
            EventKind::OperationStarted { .. } => return true,
            EventKind::OperationEnded { .. }
            | EventKind::OperationCrashed(_)
            | EventKind::TaskCrashed(_) => return false,
            _ => {}
        }
    }
    false
}
