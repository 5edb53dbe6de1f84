//! Runs `clone.check`. In a cluster without a load balancer, it is the health check.
//!
//! A failed connection may be the network's fault, so such failures must last for two minutes
//! before they reject a release or count towards `replace_unhealthy_after`. A single refused login
//! leaves the health unknown.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::resume_unwind;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::Semaphore;
use tokio::task::{JoinError, JoinSet};
use tokio::time::{sleep, timeout};

use super::Checked;
use crate::control::observe::Observer;
use crate::io::cloud::{Cloud, ServerClock};
use crate::io::hook::{CloneCall, Contact, HookError, Hooks};
use crate::model::cluster::{DropletId, Health, Member, Observation, Problem, elapsed};

const PARALLEL_CHECKS: usize = 32;

const FAILURES_IN_A_ROW: u32 = 2;

/// How long a refresh waits for checks that may run beside it. Quick ones then count at once.
const GRACE: Duration = Duration::from_secs(1);

/// The health of a droplet is unknown if its last check ended this long ago.
const MAX_AGE: Duration = Duration::from_secs(300);

struct CheckResult {
    droplet: DropletId,
    at: Timestamp,
    error: Option<HookError>,
    contact: Contact,
}

impl CheckResult {
    /// Returns the error if it says nothing about the droplet's health.
    fn reason_for_no_verdict(&self) -> Option<String> {
        let error = self.error.as_ref()?;
        if let HookError::CannotRun(reason) = error {
            return Some(reason.clone());
        }

        let is_first_fault =
            error.is_of_connection() && self.contact.failed_attempts() < FAILURES_IN_A_ROW;
        is_first_fault.then(|| error.to_string())
    }

    fn health_after(&self, last: Option<Checked>) -> Checked {
        let at = self.at;
        let Some(error) = &self.error else {
            return Checked {
                health: Health::Healthy,
                at,
                failing_since: None,
                is_unsteady: false,
            };
        };

        let failing_since = if let Some(since) = last.and_then(|last| last.failing_since) {
            Some(since)
        } else if error.is_of_connection() {
            // `replace_unhealthy_after` does not count a fault of the connection that may still
            // pass.
            self.contact.lasting_fault().and_then(|duration| at.checked_sub(duration).ok())
        } else {
            Some(at)
        };
        Checked { health: Health::Unhealthy, at, failing_since, is_unsteady: false }
    }
}

/// What a check does about a fault of the connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OnFault {
    /// The check is tried once more, and then reports the fault.
    Report,
    /// The check retries until the fault ends or proves lasting, because a release depends on it.
    Wait,
}

/// Runs a check, with retries. As with a load balancer, one failure does not make a droplet
/// unhealthy.
async fn check(
    hooks: &dyn Hooks,
    call: CloneCall,
    contact: &mut Contact,
    on_fault: OnFault,
) -> Result<(), HookError> {
    let is_patient = on_fault == OnFault::Wait;
    let mut is_second_try = false;

    loop {
        let result = contact.attempt(async { hooks.run_for(call.clone()).await.result }).await;
        let Err(error) = result else { return Ok(()) };

        let may_fault_pass = error.is_of_connection() && contact.lasting_fault().is_none();
        if is_patient && may_fault_pass {
            sleep(Contact::PAUSE).await;
            continue;
        }
        let is_unreachable = matches!(error, HookError::NoLogin(_) | HookError::ConnectionLost);
        if is_unreachable && contact.failed_attempts() < FAILURES_IN_A_ROW {
            continue;
        }

        let deserves_second_try = match error {
            HookError::Failed { .. } => true,
            // A connection that stalls looks like a timeout.
            HookError::TimedOut => is_patient,
            _ => false,
        };
        if is_second_try || !deserves_second_try {
            return Err(error);
        }
        is_second_try = true;
    }
}

/// The checks that have started. Dropping this kills them.
pub(crate) struct OwnChecks {
    /// Whether slow checks continue after a refresh, for a later one.
    are_beside_refresh: bool,
    tasks: JoinSet<CheckResult>,
    /// How the checks of a release's new droplets handle a connection fault.
    on_fault: OnFault,
    running: BTreeSet<DropletId>,
    contacts: BTreeMap<DropletId, Contact>,
    /// Why the last check of a droplet said nothing about its health.
    without_verdict: BTreeMap<DropletId, String>,
    places: Arc<Semaphore>,
}

impl Default for OwnChecks {
    fn default() -> Self {
        Self {
            are_beside_refresh: false,
            tasks: JoinSet::new(),
            on_fault: OnFault::Report,
            running: BTreeSet::new(),
            contacts: BTreeMap::new(),
            without_verdict: BTreeMap::new(),
            places: Arc::new(Semaphore::new(PARALLEL_CHECKS)),
        }
    }
}

impl OwnChecks {
    /// Returns checks that know since when droplets cannot be reached.
    pub fn fork(&self) -> Self {
        Self { contacts: self.contacts.clone(), ..Self::default() }
    }

    /// Starts the check of a droplet, unless it is still running.
    fn start(
        &mut self,
        hooks: Arc<dyn Hooks>,
        clock: ServerClock,
        call: CloneCall,
        on_fault: OnFault,
    ) {
        let id = call.droplet.id;
        if !self.running.insert(id) {
            return;
        }

        let places = Arc::clone(&self.places);
        let mut contact = self.contacts.get(&id).copied().unwrap_or_default();
        self.tasks.spawn(async move {
            let _place = places.acquire().await;
            let error = check(&*hooks, call, &mut contact, on_fault).await.err();
            CheckResult { droplet: id, at: clock.now(), error, contact }
        });
    }

    fn take_results(&mut self) -> Vec<CheckResult> {
        let ended: Vec<_> = std::iter::from_fn(|| self.tasks.try_join_next()).collect();
        ended.into_iter().filter_map(|result| self.accept(result)).collect()
    }

    /// Waits for the results of all checks, or only of the quick ones if the others may continue.
    async fn wait_for_results(&mut self) -> Vec<CheckResult> {
        let patience = if self.are_beside_refresh { GRACE } else { Duration::MAX };
        let mut ended = Vec::new();
        let all = async {
            while let Some(result) = self.tasks.join_next().await {
                ended.push(result);
            }
        };
        let _ = timeout(patience, all).await;
        ended.into_iter().filter_map(|result| self.accept(result)).collect()
    }

    fn accept(&mut self, ended: Result<CheckResult, JoinError>) -> Option<CheckResult> {
        let result = match ended {
            Ok(result) => result,
            Err(error) => {
                if let Ok(panic) = error.try_into_panic() {
                    resume_unwind(panic);
                }
                return None;
            }
        };

        self.running.remove(&result.droplet);
        self.contacts.insert(result.droplet, result.contact);
        Some(result)
    }
}

impl Observer {
    /// Lets refreshes go on without slow checks. Forks still wait for all of theirs, so an
    /// operation acts on current results.
    pub(crate) fn with_checks_beside_refresh(mut self) -> Self {
        self.own_checks.are_beside_refresh = true;
        self
    }

    /// Makes the checks of a release's new droplets wait for a connection, so that a temporary
    /// fault does not mark them as unhealthy.
    pub(crate) fn wait_for_new_droplets(&mut self) {
        self.own_checks.on_fault = OnFault::Wait;
    }

    /// Checks the droplets that have no recent result. Does nothing if the load balancer checks
    /// them.
    pub(crate) async fn run_own_checks(&mut self, observation: &mut Observation) {
        if !self.spec.has_own_checks() {
            return;
        }

        let earlier_results = self.own_checks.take_results();
        self.record_checks(earlier_results);

        let checked: Vec<&Member> = observation
            .members
            .iter()
            .filter(|member| {
                member.is_in_rotation() || observation.may_be_frozen(member, &self.spec)
            })
            .collect();
        self.start_due_checks(&checked, observation.at);
        let results = self.own_checks.wait_for_results().await;
        self.record_checks(results);

        let ids: BTreeSet<DropletId> = checked.iter().map(|member| member.droplet.id).collect();
        self.own_checks.contacts.retain(|id, _| ids.contains(id));
        self.own_checks.without_verdict.retain(|id, _| ids.contains(id));
        self.health
            .retain(|id, last| ids.contains(id) && elapsed(last.at, observation.at) <= MAX_AGE);

        if let Some(error) = self.own_checks.without_verdict.values().next() {
            observation.problems.push(Problem::CheckCannotRun { error: error.clone() });
        }
        self.fill_in_health(observation);
    }

    fn start_due_checks(&mut self, members: &[&Member], now: Timestamp) {
        let Some(check) = self.reloaded.clone_spec(&self.spec).check else { return };
        let is_remote = check.is_remote();
        for member in members {
            let is_canary = member.replaces.is_some();
            let on_fault =
                if is_remote && is_canary { self.own_checks.on_fault } else { OnFault::Report };

            if self.is_check_due(member.droplet.id, on_fault, now) {
                let hooks = Arc::clone(&self.hooks);
                let clock = self.cloud.clock().clone();
                let call = CloneCall::check(check.clone(), &member.droplet);
                self.own_checks.start(hooks, clock, call, on_fault);
            }
        }
    }

    fn is_check_due(&self, droplet: DropletId, on_fault: OnFault, now: Timestamp) -> bool {
        let Some(last) = self.health.get(&droplet) else { return true };
        let must_confirm_failure = on_fault == OnFault::Wait && last.health == Health::Unhealthy;
        must_confirm_failure || elapsed(last.at, now) >= self.spec.timing.poll / 2
    }

    /// Stores results as the health of their droplets, or as the reason why it is unknown.
    fn record_checks(&mut self, results: Vec<CheckResult>) {
        for result in results {
            let last = self.health.remove(&result.droplet);
            if let Some(error) = result.reason_for_no_verdict() {
                self.own_checks.without_verdict.insert(result.droplet, error);
                continue;
            }
            self.own_checks.without_verdict.remove(&result.droplet);

            let was_unhealthy = last.is_some_and(|last| last.health == Health::Unhealthy);
            if !was_unhealthy && let Some(error) = &result.error {
                tracing::warn!("`clone.check` fails on droplet {}: {error}", result.droplet);
            }
            self.health.insert(result.droplet, result.health_after(last));
        }
    }
}
