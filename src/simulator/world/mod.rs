//! A simulated account. Its state depends only on the scenario, the seed, the time and the calls
//! made.

mod advance;
mod balancers;
mod certificates;
mod droplets;
mod firewalls;
mod images;
mod invoice;
mod lag;
mod lasting;
mod manual;
mod past;
mod refusals;
mod start;
mod tags;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

pub use certificates::{Certificate, DNS_ZONE, TlsSettings};
pub use firewalls::SimulatedRule;
pub use images::{BaseImage, Flaw, Image, SNAPSHOT_GB};
pub use invoice::{Charge, PastInvoice};
pub use lasting::LastingFault;
pub use refusals::{check_health_check, ssh_key_identifiers};

use super::balancer::Balancer;
use super::clients::Clients;
use super::droplet::Droplet;
use super::fault::{ApiFault, Call};
use super::limits::{LimitHeaders, Limits};
use super::telemetry::Telemetry;
use super::workload::Workload;
use super::{ApiError, Scenario};
use crate::io::cloud::{ActionStatus, Usage};
use crate::model::cluster::Firewall;

/// The tag of the droplets in the Autoscale Pool.
pub const POOL_TAG: &str = "pool";

const FIRST_ACTION_ID: u64 = 36_000_000;
const FIRST_IMAGE_ID: u64 = 130_000_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Action {
    pub id: u64,
    pub droplet: u64,
    /// The action's `type` in the API, such as `create`.
    pub kind: &'static str,
    /// When the action started, in milliseconds since 1970.
    pub started_at_ms: i64,
    /// When the action finishes, in milliseconds since 1970; `None` if it fails.
    pub completed_at_ms: Option<i64>,
}

impl Action {
    pub fn status(&self, now_ms: i64) -> ActionStatus {
        match self.completed_at_ms {
            Some(at) if at <= now_ms => ActionStatus::Completed,
            Some(_) => ActionStatus::InProgress,
            None => ActionStatus::Errored,
        }
    }
}

/// The latency, fault and rate limits of a call, chosen before it is executed.
#[derive(Debug, Clone)]
pub struct Admission {
    pub call: Call,
    pub latency: Duration,
    pub fault: ApiFault,
    pub headers: LimitHeaders,
}

/// What has happened since the simulation started. The requests of bots do not count.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Totals {
    pub requests: f64,
    pub failed_requests: f64,
    pub droplet_hours: f64,
}

type Injection = Box<dyn FnMut(&Call) -> ApiFault + Send>;
type Meter = Box<dyn FnMut(&World) -> super::Traffic + Send>;
type Observer = Box<dyn FnMut(&Call, &World) + Send>;

/// A simulated account.
pub struct World {
    scenario: Arc<Scenario>,
    /// Decides what happens to droplets, such as how long each one boots.
    rng: fastrand::Rng,
    /// Decides the latency, the fault and the staleness of each call. With a single generator, one
    /// more request would change every droplet that is created after it.
    call_rng: fastrand::Rng,
    now_ms: i64,
    /// When droplets and load balancers were last updated.
    updated_ms: i64,
    /// Until when the load of the droplets is calculated.
    load_ms: i64,
    scenario_start_ms: i64,
    /// When the simulation starts: earlier than the scenario by its `history`.
    simulation_start_ms: i64,
    /// The mean requests per second of each droplet before the simulation.
    past_requests_per_droplet: f64,
    droplets: BTreeMap<u64, Droplet>,
    /// Deleted droplets with the time of their deletion. Lists show them for a while.
    deleted: Vec<(i64, Droplet)>,
    /// All deleted droplets, for the invoice.
    former_droplets: Vec<invoice::FormerDroplet>,
    /// The cluster's droplets at the start, with the time of their creation. Their past outlasts
    /// their deletion.
    first_members: Vec<(u64, i64)>,
    /// All tags, with the time of their creation.
    tags: BTreeMap<String, i64>,
    images: Vec<Image>,
    /// Snapshots that are being taken, with the time of their completion.
    unfinished_images: Vec<(i64, Image)>,
    /// What is wrong with the version that was installed on a droplet by hand.
    installed: BTreeMap<u64, Flaw>,
    /// The cluster's load balancer is the last one.
    balancers: Vec<Balancer>,
    firewalls: Vec<Firewall>,
    check_log: super::reports::CheckLog,
    /// Since when the load balancer has not followed the tag of each of these droplets.
    unfollowed_since_ms: BTreeMap<u64, i64>,
    tls: certificates::Tls,
    actions: Vec<Action>,
    /// The earlier states that late reads show, oldest first.
    replicas: VecDeque<lag::Replica>,
    last_id: u64,
    workload: Workload,
    clients: Clients,
    load_factor: f64,
    has_outage: bool,
    lasting: lasting::LastingFaults,
    is_database_stalled: bool,
    has_crawler: bool,
    seed: u64,
    totals: Totals,
    telemetry: Telemetry,
    next_sample_ms: i64,
    limits: Limits,
    injection: Option<Injection>,
    meter: Option<Meter>,
    before_call: Option<Observer>,
    after_call: Option<Observer>,
    log: Option<Vec<Call>>,
    calls: u64,
}

impl std::fmt::Debug for World {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("World")
            .field("now_ms", &self.now_ms)
            .field("calls", &self.calls)
            .finish_non_exhaustive()
    }
}

fn ms(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

impl World {
    /// Returns the current time in milliseconds since 1970.
    pub fn now_ms(&self) -> i64 {
        self.now_ms
    }

    pub fn scenario(&self) -> &Scenario {
        &self.scenario
    }

    /// Returns how the recorded traffic of the scenario was understood, if it has any.
    pub(crate) fn trace_summary(&self) -> Option<&str> {
        self.workload.recording.as_ref().map(|recording| recording.summary.as_str())
    }

    /// Returns the number of requests that were not rejected by a rate limit.
    pub fn requests(&self) -> u64 {
        self.limits.total
    }

    pub fn totals(&self) -> Totals {
        self.totals
    }

    /// Returns how much of the rate limits is used.
    pub fn usage(&self) -> Usage {
        self.limits.usage(self.now_ms)
    }

    /// Lets `injection` choose a fault for each call. The faults of the scenario apply to the other
    /// calls.
    pub fn inject(&mut self, injection: impl FnMut(&Call) -> ApiFault + Send + 'static) {
        self.injection = Some(Box::new(injection));
    }

    /// Lets `meter` supply each sample of the load balancer's traffic, for example from a real one.
    pub fn measure_traffic(&mut self, meter: impl FnMut(&Self) -> super::Traffic + Send + 'static) {
        self.meter = Some(Box::new(meter));
    }

    pub fn clear_injection(&mut self) {
        self.injection = None;
    }

    pub fn before_each_call(&mut self, observer: impl FnMut(&Call, &Self) + Send + 'static) {
        self.before_call = Some(Box::new(observer));
    }

    /// Calls `observer` after each call that was executed.
    pub fn after_each_call(&mut self, observer: impl FnMut(&Call, &Self) + Send + 'static) {
        self.after_call = Some(Box::new(observer));
    }

    /// Starts to record all calls.
    pub fn keep_log(&mut self) {
        self.log = Some(Vec::new());
    }

    /// Returns the calls since [`Self::keep_log`], oldest first.
    pub fn log(&self) -> &[Call] {
        self.log.as_deref().unwrap_or_default()
    }

    /// Counts a call against the rate limits, and decides about its fault and latency.
    pub(super) fn admit(&mut self, caller: u32, method: &'static str, path: &str) -> Admission {
        self.calls += 1;
        let call =
            Call { number: self.calls, at_ms: self.now_ms, caller, method, path: path.to_owned() };
        if let Some(mut observer) = self.before_call.take() {
            observer(&call, self);
            self.before_call = Some(observer);
        }

        let (headers, admitted) = self.limits.admit(self.now_ms);
        let fault = match admitted {
            Err(rejected) => ApiFault::Error(rejected),
            Ok(()) => self.choose_fault(&call),
        };
        if let Some(log) = &mut self.log {
            log.push(call.clone());
        }

        let range = self.scenario.latency;
        let latency = range.min + range.max.saturating_sub(range.min).mul_f64(self.call_rng.f64());
        Admission { call, latency, fault, headers }
    }

    fn choose_fault(&mut self, call: &Call) -> ApiFault {
        if let Some(injection) = &mut self.injection {
            let fault = injection(call);
            if fault != ApiFault::None {
                return fault;
            }
        }
        if self.has_outage {
            return ApiFault::Error(ApiError::new(503, "Service Unavailable"));
        }
        if let Some(error) = self.lasting_error(call) {
            return ApiFault::Error(error);
        }

        let since_start =
            Duration::from_millis(u64::try_from(self.now_ms - self.scenario_start_ms).unwrap_or(0));
        for config in &self.scenario.faults {
            if config.affects(call, since_start) && self.call_rng.f64() < config.probability {
                return config.fault();
            }
        }
        ApiFault::None
    }

    /// Executes an admitted call, twice if its fault says so.
    pub(super) fn execute<T>(
        &mut self,
        admission: &Admission,
        mut call: impl FnMut(&mut Self) -> Result<T, ApiError>,
    ) -> Result<T, ApiError> {
        let lag_ms = self.choose_lag(&admission.call);
        let mut result = self.as_before(lag_ms, &mut call);
        if admission.fault == ApiFault::Duplicated
            && let Ok(repeated) = call(self)
        {
            result = Ok(repeated);
        }

        if let Some(mut observer) = self.after_call.take() {
            observer(&admission.call, self);
            self.after_call = Some(observer);
        }
        result
    }

    fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    fn add_action(&mut self, droplet: u64, kind: &'static str, duration_ms: Option<i64>) -> Action {
        let action = Action {
            id: self.next_id() + FIRST_ACTION_ID,
            droplet,
            kind,
            started_at_ms: self.now_ms,
            completed_at_ms: duration_ms.map(|duration| self.now_ms + duration),
        };
        self.actions.push(action.clone());
        action
    }
}
