//! Runs `clone.check`. In a cluster without a load balancer, it is the health check.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::resume_unwind;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::Semaphore;
use tokio::task::{JoinError, JoinSet};
use tokio::time::{sleep, timeout};

use super::ClusterObserver;
use super::health::Checked;
use crate::io::cloud::{DynCloud, ServerClock};
use crate::io::hook::{CloneCall, Contact, HookError, Hooks};
use crate::model::cluster::{
    ClusterSpec, Droplet, DropletId, Health, Member, Observation, Problem, elapsed,
};

const PARALLEL_CHECKS: usize = 32;

const FAILURES_IN_A_ROW: u32 = 2;

/// How long a refresh waits for checks that may run beside it. Quick ones then count at once.
const GRACE: Duration = Duration::from_secs(1);

/// The health of a droplet is unknown if its last check ended this long ago.
const MAX_AGE: Duration = Duration::from_secs(300);

/// The end of the check of one droplet.
struct CheckResult {
    droplet: DropletId,
    at: Timestamp,
    error: Option<HookError>,
    contact: Contact,
}

/// What a check does about a fault of the connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OnFault {
    /// It tries once more.
    Report,
    /// It waits until the fault has passed or lasted, because the result decides about a release.
    Wait,
}

/// As with a load balancer, one failure does not make a droplet unhealthy.
async fn check(
    hooks: &dyn Hooks,
    call: CloneCall,
    contact: &mut Contact,
    on_fault: OnFault,
) -> Result<(), HookError> {
    let (waits, mut has_failed) = (on_fault == OnFault::Wait, false);
    loop {
        let result = contact.attempt(async { hooks.run_for(call.clone()).await.result }).await;
        match &result {
            Err(error)
                if waits && error.is_of_connection() && contact.lasting_fault().is_none() =>
            {
                sleep(Contact::PAUSE).await;
            }
            Err(HookError::NoLogin(_) | HookError::ConnectionLost)
                if contact.failed_attempts() < FAILURES_IN_A_ROW => {}
            Err(HookError::Failed { .. }) if !has_failed => has_failed = true,
            // A connection that stalls looks the same.
            Err(HookError::TimedOut) if waits && !has_failed => has_failed = true,
            _ => return result,
        }
    }
}

/// The checks that have started. Dropping this kills them.
pub(super) struct OwnChecks {
    /// Whether slow checks continue after a refresh, for a later one.
    are_beside_refresh: bool,
    tasks: JoinSet<CheckResult>,
    /// For the new droplets of a release.
    on_fault: OnFault,
    running: BTreeSet<DropletId>,
    contacts: BTreeMap<DropletId, Contact>,
    places: Arc<Semaphore>,
}

impl Default for OwnChecks {
    fn default() -> Self {
        let places = Arc::new(Semaphore::new(PARALLEL_CHECKS));
        let (tasks, running, contacts) = Default::default();
        Self {
            are_beside_refresh: false,
            tasks,
            on_fault: OnFault::Report,
            running,
            contacts,
            places,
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
        spec: &ClusterSpec,
        droplet: &Droplet,
        on_fault: OnFault,
    ) {
        if !self.running.insert(droplet.id) {
            return;
        }
        let places = Arc::clone(&self.places);
        let (call, droplet) = (CloneCall::check(&*hooks, spec, droplet), droplet.id);
        let mut contact = self.contacts.get(&droplet).copied().unwrap_or_default();
        self.tasks.spawn(async move {
            let _place = places.acquire().await;
            let error = check(&*hooks, call, &mut contact, on_fault).await.err();
            CheckResult { droplet, at: clock.now(), error, contact }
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
        let result =
            ended.map_err(|error| error.try_into_panic().map(|panic| resume_unwind(panic))).ok()?;
        self.running.remove(&result.droplet);
        self.contacts.insert(result.droplet, result.contact);
        Some(result)
    }
}

impl ClusterObserver {
    /// Lets refreshes go on without slow checks. Forks still wait for all of theirs, so an
    /// operation acts on current results.
    pub(crate) fn with_checks_beside_refresh(mut self) -> Self {
        self.own_checks.are_beside_refresh = true;
        self
    }

    /// Makes the checks of a release's new droplets wait for a connection, so that a passing fault
    /// condemns none of them.
    pub(crate) fn wait_for_new_droplets(&mut self) {
        self.own_checks.on_fault = OnFault::Wait;
    }

    /// Checks the droplets that have no recent result. Does nothing if the load balancer checks
    /// them.
    pub(super) async fn run_own_checks(&mut self, observation: &mut Observation) {
        if !self.spec.has_own_checks() {
            return;
        }
        let is_checked = |member: &&Member| {
            member.is_in_rotation() || observation.may_be_frozen(member, &self.spec)
        };
        let checked: Vec<&Member> = observation.members.iter().filter(is_checked).collect();
        let earlier = self.own_checks.take_results();
        self.record_checks(earlier);
        let is_remote = self.hooks.of_cluster(&self.spec.name).remote_check.is_some();
        for Member { droplet, replaces, .. } in &checked {
            let on_fault = if is_remote && replaces.is_some() {
                self.own_checks.on_fault
            } else {
                OnFault::Report
            };
            let is_due = |last: &Checked| {
                elapsed(last.at, observation.at) >= self.spec.timing.poll / 2
                    || (on_fault == OnFault::Wait && last.health == Health::Unhealthy)
            };
            if self.health.get(&droplet.id).is_none_or(is_due) {
                let (hooks, clock) = (Arc::clone(&self.hooks), self.cloud.clock().clone());
                self.own_checks.start(hooks, clock, &self.spec, droplet, on_fault);
            }
        }
        let results = self.own_checks.wait_for_results().await;
        let problem = self.record_checks(results);
        let ids: BTreeSet<DropletId> = checked.iter().map(|member| member.droplet.id).collect();
        self.own_checks.contacts.retain(|id, _| ids.contains(id));
        self.health
            .retain(|id, last| ids.contains(id) && elapsed(last.at, observation.at) <= MAX_AGE);
        observation.problems.extend(problem);
        self.fill_in_health(observation);
    }

    /// Stores results as the health of their droplets. Returns the problem if a check could not be
    /// started.
    fn record_checks(&mut self, results: Vec<CheckResult>) -> Option<Problem> {
        let mut problem = None;
        for CheckResult { droplet, at, error, contact } in results {
            let last = self.health.remove(&droplet);
            let (health, failing_since) = match error {
                None => (Health::Healthy, None),
                Some(HookError::CannotRun(error)) => {
                    problem.get_or_insert(Problem::CheckCannotRun { error });
                    continue;
                }
                Some(error)
                    if error.is_of_connection()
                        && contact.failed_attempts() < FAILURES_IN_A_ROW =>
                {
                    problem.get_or_insert(Problem::CheckCannotRun { error: error.to_string() });
                    continue;
                }
                Some(error) => {
                    if last.is_none_or(|last| last.health != Health::Unhealthy) {
                        tracing::warn!("`clone.check` fails on droplet {droplet}: {error}");
                    }
                    // `replace_unhealthy_after` does not count a fault of the connection that may
                    // still pass.
                    let time = if error.is_of_connection() {
                        contact.lasting_fault()
                    } else {
                        Some(Duration::ZERO)
                    };
                    let since = time.and_then(|time| at.checked_sub(time).ok());
                    (Health::Unhealthy, last.and_then(|last| last.failing_since).or(since))
                }
            };
            self.health.insert(droplet, Checked { health, at, failing_since });
        }
        problem
    }
}
