//! Runs `clone.check`. In a cluster without a load balancer, it is the health check.

use std::collections::BTreeSet;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::Semaphore;
use tokio::task::{JoinError, JoinSet};
use tokio::time::timeout;

use super::ClusterObserver;
use super::health::Checked;
use crate::cloud::DynCloud;
use crate::cluster::{ClusterSpec, Droplet, DropletId, Health, Member, Observation, Problem, elapsed};
use crate::hook::{CloneCall, HookError};

const PARALLEL_CHECKS: usize = 32;

/// How long a refresh waits for checks that may run beside it. Quick ones then count at once.
const GRACE: Duration = Duration::from_secs(1);

/// The health of a droplet is unknown if its last check ended this long ago.
const MAX_AGE: Duration = Duration::from_secs(300);

/// The end of the check of one droplet.
struct CheckResult {
    droplet: DropletId,
    at: Timestamp,
    error: Option<HookError>,
}

/// The checks that have started. Dropping this kills them.
pub(super) struct OwnChecks {
    /// Whether slow checks continue after a refresh, for a later one.
    are_beside_refresh: bool,
    tasks: JoinSet<CheckResult>,
    running: BTreeSet<DropletId>,
    places: Arc<Semaphore>,
}

impl Default for OwnChecks {
    fn default() -> Self {
        let places = Arc::new(Semaphore::new(PARALLEL_CHECKS));
        Self { are_beside_refresh: false, tasks: JoinSet::new(), running: BTreeSet::new(), places }
    }
}

impl OwnChecks {
    /// Starts the check of a droplet, unless it is still running.
    fn start(&mut self, cloud: &dyn DynCloud, spec: &ClusterSpec, droplet: &Droplet) {
        if !self.running.insert(droplet.id) {
            return;
        }
        let (hooks, clock, places) = (cloud.hooks(), cloud.clock().clone(), Arc::clone(&self.places));
        let (call, droplet) = (CloneCall::check(&*hooks, spec, droplet), droplet.id);
        self.tasks.spawn(async move {
            let _place = places.acquire().await;
            // As with a load balancer, one failure does not make a droplet unhealthy.
            let result = match hooks.run_for(call.clone()).await.result {
                Err(HookError::Failed { .. }) => hooks.run_for(call).await.result,
                result => result,
            };
            CheckResult { droplet, at: clock.now(), error: result.err() }
        });
    }

    /// Returns the results that have arrived.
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
        let result = ended.map_err(|error| error.try_into_panic().map(|panic| resume_unwind(panic))).ok()?;
        self.running.remove(&result.droplet);
        Some(result)
    }
}

impl ClusterObserver {
    /// Lets refreshes go on without slow checks. Forks still wait for all of theirs, so an operation acts on current results.
    pub(crate) fn with_checks_beside_refresh(mut self) -> Self {
        self.own_checks.are_beside_refresh = true;
        self
    }

    /// Checks the droplets that have no recent result. Does nothing if the load balancer checks them.
    pub(super) async fn run_own_checks(&mut self, observation: &mut Observation) {
        if !self.spec.has_own_checks() {
            return;
        }
        let is_checked = |member: &&Member| member.is_in_rotation() || observation.may_be_frozen(member, &self.spec);
        let checked: Vec<&Droplet> = observation.members.iter().filter(is_checked).map(|it| &it.droplet).collect();
        let earlier = self.own_checks.take_results();
        self.record_checks(earlier);
        for droplet in &checked {
            let last = self.health.get(&droplet.id);
            if last.is_none_or(|last| elapsed(last.at, observation.at) >= self.spec.timing.poll / 2) {
                self.own_checks.start(&*self.cloud, &self.spec, droplet);
            }
        }
        let results = self.own_checks.wait_for_results().await;
        let problem = self.record_checks(results);
        let ids: BTreeSet<DropletId> = checked.iter().map(|droplet| droplet.id).collect();
        self.health.retain(|id, last| ids.contains(id) && elapsed(last.at, observation.at) <= MAX_AGE);
        observation.problems.extend(problem);
        self.fill_in_health(observation);
    }

    /// Stores results as the health of their droplets. Returns the problem if a check could not be started.
    fn record_checks(&mut self, results: Vec<CheckResult>) -> Option<Problem> {
        let mut problem = None;
        for CheckResult { droplet, at, error } in results {
            let last = self.health.remove(&droplet);
            let (health, failing_since) = match error {
                None => (Health::Healthy, None),
                Some(HookError::CannotRun(error)) => {
                    problem.get_or_insert(Problem::CheckCannotRun { error });
                    continue;
                }
                Some(error) => {
                    let since = last.and_then(|last| last.failing_since).unwrap_or_else(|| {
                        tracing::warn!("`clone.check` fails on droplet {droplet}: {error}");
                        at
                    });
                    (Health::Unhealthy, Some(since))
                }
            };
            self.health.insert(droplet, Checked { health, at, failing_since });
        }
        problem
    }
}
