//! Runs `clone.check`. In a cluster without a load balancer, it is the health check.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::stream::{self, StreamExt};

use super::Observer;
use super::health::Checked;
use crate::cloud::Cloud;
use crate::cluster::{Droplet, Health, Member, Observation, Problem, elapsed};
use crate::hook::{HookCall, HookError};

/// How long one run may take.
const LONGEST_RUN: Duration = Duration::from_secs(30);

const PARALLEL_CHECKS: usize = 32;

/// Returns the call of one of the user's programs for a droplet.
pub fn call_for(droplet: &Droplet, words: &[String]) -> HookCall {
    let address = |is_public| {
        let found = droplet.addresses.iter().find(|address| address.public == is_public);
        found.map_or_else(String::new, |address| address.ip.clone())
    };
    let image = droplet.image.as_ref().map_or_else(String::new, |image| image.name.clone());
    let variables = vec![
        ("DROPSCALE_DROPLET", droplet.name.clone()),
        ("DROPSCALE_DROPLET_ID", droplet.id.to_string()),
        ("DROPSCALE_PUBLIC_IP", address(true)),
        ("DROPSCALE_PRIVATE_IP", address(false)),
        ("DROPSCALE_SNAPSHOT", image),
    ];
    HookCall { words: words.to_vec(), variables, limit: LONGEST_RUN, has_output: false }
}

impl<C: Cloud> Observer<C> {
    /// Checks the droplets that have no recent result. Does nothing if the load balancer checks them.
    pub(super) async fn run_own_checks(&mut self, observation: &mut Observation) {
        if self.spec.has_load_balancer() || self.spec.clone.check.is_empty() {
            return;
        }
        let (now, hooks) = (observation.at, &self.cloud.hooks());
        let mut previous = std::mem::take(&mut self.health);
        let mut due = Vec::new();
        let is_checked = |member: &&Member| member.is_in_rotation() || observation.may_be_frozen(member, &self.spec);
        for member in observation.members.iter().filter(is_checked) {
            let (id, last) = (member.droplet.id, previous.remove(&member.droplet.id));
            match last.filter(|last| elapsed(last.at, now) < self.spec.timing.poll / 2) {
                Some(recent) => drop(self.health.insert(id, recent)),
                None => due.push((id, last, call_for(&member.droplet, &self.spec.clone.check))),
            }
        }
        let checks = stream::iter(due).map(|(id, last, call)| async move {
            // As with a load balancer, one failure does not make a droplet unhealthy.
            let result = match hooks.run(call.clone()).await {
                Err(HookError::Failed { .. }) => hooks.run(call).await,
                result => result,
            };
            (id, (last, result))
        });
        let results: BTreeMap<_, _> = checks.buffer_unordered(PARALLEL_CHECKS).collect().await;
        let mut problem = None;
        for (id, (last, result)) in results {
            let (health, failing_since) = match result {
                Ok(_) => (Health::Healthy, None),
                Err(HookError::CannotRun(error)) => {
                    problem.get_or_insert(Problem::CheckCannotRun { error });
                    continue;
                }
                Err(_) => (Health::Unhealthy, last.and_then(|last| last.failing_since).or(Some(now))),
            };
            self.health.insert(id, Checked { health, at: now, failing_since });
        }
        observation.problems.extend(problem);
        self.fill_in_health(observation);
    }
}
