//! The released [`AppState`] and [`ClusterState`], which have no place for the evaluation.
//! Converting them back calculates it again, without `scale_on_errors` and without CPU steal.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use tokio::sync::watch;

use super::AccountState;
use crate::compat::scaling::{Change, Operation, Plan};
use crate::control::scaling::OperationState;
use crate::control::worker::{self as program, ConnectionState, DropletDetail, Event, PastMetrics};
use crate::io::cloud::Usage;
use crate::model::cluster::{Bill, ClusterSpec, Group, Observation, ScalingRecord};
use crate::model::findings::Finding;
use crate::model::policy::{Decision, Policy, Refusal};

/// Everything that a screen shows.
#[derive(Debug, Clone)]
pub struct AppState {
    /// The configured clusters, in the order of the configuration. Only empty if there is an
    /// account.
    pub clusters: Vec<ClusterState>,
    /// The whole account, if it can be watched.
    pub account: Option<Arc<AccountState>>,
    /// The API requests of this process.
    pub usage: Usage,
    /// How far the server's clock is ahead of the local one, once that is known.
    pub clock_offset: Option<SignedDuration>,
    /// Whether the program was started with `--read-only`.
    pub read_only: bool,
    /// Whether the program was started with `--dry-run`.
    pub dry_run: bool,
    pub demo: bool,
    /// A counter that rises with each change of the state.
    pub generation: u64,
}

impl AppState {
    #[doc(hidden)]
    pub fn describing(state: program::AppState) -> Self {
        Self {
            clusters: state.clusters.into_iter().map(ClusterState::describing).collect(),
            account: state.account.map(|account| Arc::new(AccountState::describing(account))),
            usage: state.usage,
            clock_offset: state.clock_offset,
            read_only: state.read_only,
            dry_run: state.dry_run,
            demo: state.demo,
            generation: state.generation,
        }
    }

    fn to_program(&self) -> program::AppState {
        program::AppState {
            clusters: self.clusters.iter().map(ClusterState::to_program).collect(),
            account: self.account.as_ref().map(|account| Arc::new(account.to_program())),
            usage: self.usage,
            clock_offset: self.clock_offset,
            read_only: self.read_only,
            dry_run: self.dry_run,
            demo: self.demo,
            generation: self.generation,
        }
    }

    pub(crate) fn to_assessed(&self) -> program::AppState {
        let mut state = self.to_program();
        let watched = state.account.iter_mut().flat_map(|it| &mut Arc::make_mut(it).watched);
        for cluster in state.clusters.iter_mut().chain(watched) {
            cluster.assess();
        }
        state
    }

    /// Returns the reason why nothing may be changed, if there is one.
    pub fn refusal(&self) -> Option<Refusal> {
        self.to_program().refusal()
    }

    /// Returns the reason why plans are not shown, if there is one. A dry run shows them.
    pub fn plan_refusal(&self) -> Option<Refusal> {
        self.to_program().plan_refusal()
    }
}

/// Everything that a screen shows about one cluster.
#[derive(Debug, Clone)]
pub struct ClusterState {
    pub spec: Arc<ClusterSpec>,
    /// The group, if this is only a watched group and not a configured cluster. Its `spec` then has
    /// only a name, and nothing can be planned or run.
    pub group: Option<Arc<Group>>,
    /// The scaling policy with the limits that apply now.
    pub policy: Arc<Policy>,
    /// Whether autoscaling is on.
    pub auto: bool,
    /// The result of the last refresh.
    pub connection: ConnectionState,
    /// The last successful refresh.
    pub observation: Option<Arc<Observation>>,
    pub history: Arc<PastMetrics>,
    /// The decision of autoscaling, even if it is off.
    pub decision: Option<Arc<Decision>>,
    /// The running operation, or the last one.
    pub operation: Option<Arc<OperationState>>,
    /// A confirmed operation that waits until an unfinished one is completed. A reboot waits there,
    /// too, but is not shown.
    pub queued: Option<Operation>,
    /// How many operations have succeeded (true) or failed (false), by the key of their kind.
    pub operation_counts: BTreeMap<(&'static str, bool), u64>,
    /// The events, oldest first.
    pub events: Arc<Vec<Event>>,
    /// The scaling records of all machines, the newest last.
    pub log: Arc<Vec<ScalingRecord>>,
    /// What the cluster costs this month. Only known for a cluster that someone looks at.
    pub bill: Option<Bill>,
    pub findings: Arc<Vec<Finding>>,
    /// Details of the droplet that was inspected last.
    pub detail: Option<Arc<DropletDetail>>,
    /// The time of the next refresh, by the server's clock.
    pub next_refresh: Option<Timestamp>,
}

impl ClusterState {
    #[doc(hidden)]
    pub fn describing(state: program::ClusterState) -> Self {
        Self {
            spec: state.spec,
            group: state.group,
            policy: state.policy,
            auto: state.auto,
            connection: state.connection,
            observation: state.observation,
            history: state.history,
            decision: state.decision,
            operation: state.operation,
            queued: state.queued,
            operation_counts: state.operation_counts,
            events: state.events,
            log: state.log,
            bill: state.bill,
            findings: state.findings,
            detail: state.detail,
            next_refresh: state.next_refresh,
        }
    }

    pub(super) fn to_program(&self) -> program::ClusterState {
        let state = self.clone();
        program::ClusterState {
            spec: state.spec,
            group: state.group,
            policy: state.policy,
            auto: state.auto,
            connection: state.connection,
            observation: state.observation,
            history: state.history,
            decision: state.decision,
            operation: state.operation,
            queued: state.queued,
            operation_counts: state.operation_counts,
            events: state.events,
            log: state.log,
            bill: state.bill,
            findings: state.findings,
            detail: state.detail,
            next_refresh: state.next_refresh,
            evaluation: None,
            topics: Arc::default(),
            group_assessment: None,
            group_notices: Arc::default(),
            being_replaced: None,
            metrics_outage: None,
            waiting: None,
            workload: program::Workload::default(),
            unconfirmed: None,
        }
    }

    /// Returns the operation of this process that is running.
    pub fn running(&self) -> Option<&OperationState> {
        self.operation.as_deref().filter(|operation| operation.outcome.is_none())
    }

    /// Returns true while an operation of this process is running.
    pub fn is_operating(&self) -> bool {
        self.running().is_some()
    }

    /// Plans a change that a person may request now.
    pub fn plan(&self, change: &Change) -> Option<Result<Plan, Refusal>> {
        let plan = self.to_program().plan_change(&change.clone().into())?;
        Some(plan.map(|plan| Plan::describing(plan, change)))
    }

    /// Returns all events, the newest first. What others did, and what happened before the first
    /// refresh, is known from the scaling records and from the load balancer.
    pub fn all_events(&self) -> impl Iterator<Item = Cow<'_, Event>> {
        let events: Vec<Event> = self.to_program().all_events().map(Cow::into_owned).collect();
        events.into_iter().map(Cow::Owned)
    }

    /// Returns true if an event is about a problem that still exists, or about the running
    /// operation.
    pub fn is_ongoing(&self, event: &Event) -> bool {
        self.to_program().is_ongoing(event)
    }
}

/// Returns the flag that a suggested command needs to select this cluster, after a space.
pub fn cluster_flag(state: &AppState, cluster: &ClusterState) -> String {
    program::cluster_flag(&state.to_program(), &cluster.to_program())
}

/// Returns a channel with the converted states, and the task that fills it until either side has ended.
pub(crate) fn convert_states<A, B>(
    mut from: watch::Receiver<Arc<A>>,
    convert: fn(&A) -> B,
) -> (watch::Receiver<Arc<B>>, impl Future<Output = ()>) {
    let first = Arc::clone(&from.borrow_and_update());
    let (publisher, converted) = watch::channel(Arc::new(convert(&first)));
    let task = async move {
        let pass = async {
            while from.changed().await.is_ok() {
                let state = Arc::clone(&from.borrow_and_update());
                publisher.send_replace(Arc::new(convert(&state)));
            }
        };
        tokio::select! {
            biased;
            () = pass => {}
            () = publisher.closed() => {}
        }
    };
    (converted, task)
}
