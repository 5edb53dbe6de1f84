//! The operations of the function `scale.go`, called like a web function: `/?op=status`, or with
//! `op` in the body. The documents are the same.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Map, Value, json};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::clusters::Running;
use super::documents::{self, STOPPED};
use super::redact;
use crate::app::program::cluster_flags::ClusterFlags;
use crate::app::program::json::{info, operation, refused};
use crate::control::scaling::{Change, Kind, Operation, OperationState};
use crate::control::worker::{AppState, ClusterState, Command, ConnectionState, Event, EventKind};
use crate::io::cloud::Cloud;
use crate::io::cloud::digitalocean::Client;
use crate::model::cluster::{Advice, Arrival, ToAdvice};
use crate::model::policy::Refusal;

/// How long the API's own description of the droplets is kept, so that no client can use up the API
/// requests.
const CACHE_TIME: Duration = Duration::from_secs(60);

/// The API's droplets of a cluster, or why they could not be read.
type DropletDocuments = Result<Vec<Value>, String>;

pub type Parameters = BTreeMap<String, String>;

/// Reads the parameters in a query and in a body, which is a JSON object or a form. Those in the
/// body take precedence, as they did for the function. The content type does not matter, since
/// timers often send none.
pub fn parameters(query: &str, body: &[u8]) -> Parameters {
    let form = |text| form_urlencoded::parse(text).into_owned();
    let mut parameters: Parameters = form(query.as_bytes()).collect();
    match serde_json::from_slice::<Map<String, Value>>(body) {
        Ok(object) => {
            for (name, value) in object {
                if let Value::String(value) = value {
                    parameters.insert(name, value);
                }
            }
        }
        Err(_) => parameters.extend(form(body)),
    }
    parameters
}

/// Runs operations for HTTP clients.
pub struct Function {
    client: Arc<Client>,
    token_origin: String,
    /// The API's last response about the droplets of each cluster, by the cluster's name.
    droplets: Mutex<HashMap<String, CachedDroplets>>,
}

struct CachedDroplets {
    read_at: Instant,
    droplets: DropletDocuments,
}

impl Function {
    pub fn new(client: Arc<Client>, token_origin: String) -> Self {
        Self { client, token_origin, droplets: Mutex::default() }
    }

    /// Returns the document of an operation. Only trusted clients can change anything, or see what
    /// may contain a key.
    pub async fn run(
        &self,
        parameters: &Parameters,
        clusters: &[Arc<Running>],
        is_trusted: bool,
    ) -> Value {
        self.answer(parameters, clusters, is_trusted)
            .await
            .unwrap_or_else(|error| json!({ "error": error }))
    }

    async fn answer(
        &self,
        parameters: &Parameters,
        clusters: &[Arc<Running>],
        is_trusted: bool,
    ) -> Result<Value, String> {
        let operation = parameters.get("op").map_or("", String::as_str);
        if !["info", "status", "up", "down", "auto"].contains(&operation) {
            return Err(
                "unknown operation. Add ?op=info, status, up, down or auto to the URL".to_owned()
            );
        }

        let cluster = find(clusters, parameters.get("cluster").map(String::as_str))?;
        if !is_trusted && !["info", "status"].contains(&operation) {
            return Err(
                "send the secret of --secret-file in the header X-Require-Whisk-Auth".to_owned()
            );
        }

        match operation {
            "info" => self.info(cluster, is_trusted).await,
            "status" => {
                let state = self.visible_state(cluster, is_trusted)?;
                documents::status(&cluster.config, &state, &cluster.certificate_problems())
            }
            "auto" => {
                // The service scales by itself, so this only reports its last evaluation, which has
                // to be current.
                self.current_state(cluster)?;
                let mut states = cluster.handle.state.clone();
                documents::auto(&cluster.config, &mut states, &cluster.certificate_problems()).await
            }
            "up" => Ok(scale(cluster, Kind::Up).await),
            _ => Ok(scale(cluster, Kind::Down).await),
        }
    }

    async fn info(&self, running: &Running, is_trusted: bool) -> Result<Value, String> {
        let state = self.visible_state(running, is_trusted)?;
        let config =
            if is_trusted { &running.config } else { &Arc::new(redact::config(&running.config)) };
        let observation = state.clusters[0].observation().ok_or(documents::NOT_READ)?;
        let droplets = self.droplets(running).await?;
        let flags = ClusterFlags::for_other_machine(&running.config);
        Ok(info(config, &self.token_origin, observation, &droplets, &flags))
    }

    async fn droplets(&self, running: &Running) -> DropletDocuments {
        let spec = &running.config.cluster().spec;
        let mut cache = self.droplets.lock().await;
        if let Some(cached) = cache.get(&spec.name)
            && cached.read_at.elapsed() < CACHE_TIME
        {
            return cached.droplets.clone();
        }

        let droplets =
            self.client.droplet_documents(&spec.tag).await.map_err(|error| error.explain());
        let cached = CachedDroplets { read_at: Instant::now(), droplets: droplets.clone() };
        cache.insert(spec.name.clone(), cached);
        droplets
    }

    fn visible_state(&self, running: &Running, is_trusted: bool) -> Result<Arc<AppState>, String> {
        let state = self.current_state(running)?;
        Ok(if is_trusted { state } else { Arc::new(redact::state(&state)) })
    }

    /// Returns the state of a cluster, unless the last successful refresh is too old.
    fn current_state(&self, running: &Running) -> Result<Arc<AppState>, String> {
        let state = running.state();
        let cluster = &state.clusters[0];
        if running.is_current(cluster, self.client.clock().now()) {
            return Ok(state);
        }
        match &cluster.connection {
            ConnectionState::Failing { error, .. } => Err(error.clone()),
            _ => Err(documents::NOT_READ.to_owned()),
        }
    }
}

/// Returns the named cluster, or the only one.
fn find<'a>(clusters: &'a [Arc<Running>], name: Option<&str>) -> Result<&'a Running, String> {
    let names = || clusters.iter().map(|cluster| cluster.name()).collect::<Vec<_>>().join(", ");
    match (name, clusters) {
        (None, [only]) => Ok(only),
        (None, _) => Err(format!(
            "several clusters are configured. Add &cluster=NAME to the URL: {}",
            names()
        )),
        (Some(name), _) => match clusters.iter().find(|cluster| cluster.name() == name) {
            Some(cluster) => Ok(cluster),
            None => Err(format!("unknown cluster (configured: {})", names())),
        },
    }
}

/// Adds or removes a clone, and waits for the result. A refusal costs no API request.
async fn scale(running: &Running, kind: Kind) -> Value {
    let flags = &ClusterFlags::for_other_machine(&running.config);
    let mut states = running.handle.state.clone();
    let before = Arc::clone(&states.borrow_and_update());
    // Only one request may scale at a time, because two could not tell their results apart.
    let guard = running.scaling.try_lock();
    if guard.is_err() || before.clusters[0].is_operating() {
        return refused(&flags.complete(before.clusters[0].explain(&Refusal::Busy)));
    }

    let command = match plan(&before, kind) {
        Ok(operation) => Command::Run { cluster: 0, operation },
        Err(refusal) => return refused(&flags.complete(refusal)),
    };
    if running.handle.commands.send(command).await.is_err() {
        return refused(STOPPED);
    }

    let last_old_event = before.clusters[0].events.last();
    let has_ended =
        |state: &Arc<AppState>| ending(&state.clusters[0], kind, last_old_event).is_some();
    let after = match states.wait_for(has_ended).await {
        Ok(state) => Arc::clone(&state),
        Err(_) => return refused(STOPPED),
    };

    let cluster = &after.clusters[0];
    let Some(event) = ending(cluster, kind, last_old_event) else { return refused("") };
    match (&event.kind, &cluster.operation) {
        (EventKind::OperationEnded { .. }, Some(ended)) if ended.has_unconfirmed() => {
            drop(guard);
            wait_for_arrival(running, (**ended).clone()).await
        }
        (EventKind::OperationEnded { .. }, Some(ended)) => operation(ended, flags),
        _ => refused(&flags.complete(event.text())),
    }
}

/// Returns the document of an addition once the control loop has finished or undone it.
async fn wait_for_arrival(running: &Running, mut addition: OperationState) -> Value {
    let clones = addition.on_their_way();
    let mut states = running.handle.state.clone();
    while states.changed().await.is_ok() {
        let state = Arc::clone(&states.borrow());
        let Some(observation) = state.clusters[0].observation() else { continue };
        let is_current = addition.ended_at.is_none_or(|at| observation.at >= at);
        if is_current && clones.iter().all(|id| observation.arrival(*id) != Arrival::Pending) {
            addition.conclude_addition(Vec::new(), observation);
            return operation(&addition, &ClusterFlags::for_other_machine(&running.config));
        }
    }
    refused(STOPPED)
}

fn plan(state: &AppState, kind: Kind) -> Result<Operation, Advice> {
    if let Some(refusal) = state.refusal() {
        return Err(refusal.to_advice());
    }

    let cluster = &state.clusters[0];
    let change = Change::of_key(kind, None).ok_or(documents::NOT_READ)?;
    match cluster.plan_change(&change) {
        Some(Ok(plan)) => Ok(Operation::requested(plan.change)),
        Some(Err(refusal)) => Err(cluster.explain(&refusal)),
        None => Err(documents::NOT_READ.into()),
    }
}

/// Returns the event that ends an operation, if it is newer than the `known` one.
fn ending<'a>(cluster: &'a ClusterState, wanted: Kind, known: Option<&Event>) -> Option<&'a Event> {
    // A repeated event keeps its ID, and raises its count.
    let is_new = |event: &&Event| {
        known.is_none_or(|known| (event.id, event.count) > (known.id, known.count))
    };
    cluster.events.iter().rev().take_while(is_new).find(|event| is_end_of(wanted, event))
}

fn is_end_of(wanted: Kind, event: &Event) -> bool {
    match &event.kind {
        EventKind::OperationEnded { kind, .. }
        | EventKind::OperationRefused { kind, .. }
        | EventKind::OperationDropped(kind) => kind.whole() == wanted && !kind.is_recovery(),
        EventKind::OperationCrashed(_) => true,
        _ => false,
    }
}
