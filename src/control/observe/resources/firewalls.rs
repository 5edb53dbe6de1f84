//! Caches the account's firewalls. Scaling works without them, so a list that fails is skipped for
//! a while: if it hangs, it would otherwise delay every read of the cluster.

use std::time::Duration;

use jiff::Timestamp;

use super::resolve::CACHE_DURATION;
use crate::control::observe::Observer;
use crate::io::cloud::{Cloud, CloudError};
use crate::model::cluster::{
    ClusterSpec, Firewall, FirewallExtension, FirewallList, Observation, elapsed, format_duration,
};
use crate::model::findings::firewall_faults;

/// How long the list is skipped after a failure.
const PAUSE: Duration = Duration::from_mins(5);

#[derive(Debug, Clone, Default)]
pub struct FirewallCache {
    all: Vec<Firewall>,
    read_at: Option<Timestamp>,
    /// When the last request ended, if it failed.
    failed_at: Option<Timestamp>,
    /// What the last response that was no transient error has made of the list.
    answer: FirewallList,
    /// Whether the last observation showed something whose end should be noticed soon.
    pub has_problem: bool,
}

impl FirewallCache {
    pub fn all(&self) -> &[Firewall] {
        &self.all
    }

    pub fn read_at(&self) -> Option<Timestamp> {
        self.read_at
    }

    pub fn state(&self) -> FirewallList {
        if self.answer != FirewallList::Read {
            return self.answer;
        }
        match (self.failed_at, self.read_at) {
            (None, _) => FirewallList::Read,
            (Some(_), Some(_)) => FirewallList::Outdated,
            (Some(_), None) => FirewallList::Unknown,
        }
    }

    pub fn is_due(&self, now: Timestamp) -> bool {
        let interval =
            if self.has_problem { FirewallExtension::RECHECK_INTERVAL } else { CACHE_DURATION };
        !self.is_paused(now) && self.read_at.is_none_or(|at| elapsed(at, now) >= interval)
    }

    fn is_paused(&self, now: Timestamp) -> bool {
        self.failed_at.is_some_and(|at| elapsed(at, now) < PAUSE)
    }

    /// Takes over the firewalls that an earlier command has read.
    pub fn restore(&mut self, firewalls: Vec<Firewall>, read_at: Timestamp) {
        self.all = firewalls;
        self.read_at = Some(read_at);
    }

    /// Stores a response. The token need not be allowed to read firewalls, so a lasting error leaves
    /// an empty list, which is marked as unknown.
    pub fn store(
        &mut self,
        response: Result<Vec<Firewall>, CloudError>,
        now: Timestamp,
        spec: &ClusterSpec,
    ) {
        if let Err(error) = &response
            && error.is_transient()
        {
            let pause = format_duration(PAUSE);
            tracing::warn!(
                cluster = spec.name,
                "Cannot list the firewalls: {error}. Going on without that list for {pause}"
            );
            self.failed_at = Some(now);
            return;
        }

        self.answer = match &response {
            Ok(_) => FirewallList::Read,
            Err(error) if error.is_unauthorized() => FirewallList::Forbidden,
            Err(_) => FirewallList::Unknown,
        };
        let mut firewalls = response.unwrap_or_default();
        for firewall in &mut firewalls {
            self.date_pending_changes(firewall, now);
        }
        self.restore(firewalls, now);
        self.failed_at = None;
    }

    /// Works out how long the changes that the previous list also had have been pending.
    fn date_pending_changes(&self, firewall: &mut Firewall, now: Timestamp) {
        let Some(read_at) = self.read_at else { return };
        let Some(previous) = self.all.iter().find(|known| known.id == firewall.id) else { return };
        for change in &mut firewall.pending_changes {
            let mut earlier = previous.pending_changes.iter();
            if let Some(known) = earlier.find(|known| known.droplet == change.droplet) {
                change.seen_for = known.seen_for + elapsed(read_at, now);
            }
        }
    }

    pub fn note_problems(&mut self, observation: &Observation, spec: &ClusterSpec) {
        let is_pending = |firewall: &Firewall| observation.pending_time(firewall).is_some();
        self.has_problem = observation.firewall_extension(spec).is_some()
            || observation.account_firewalls.iter().any(is_pending)
            || !firewall_faults(observation, spec).is_empty();
    }
}

impl Observer {
    /// Reads the firewalls before they are changed. Returns `None` while their list fails.
    pub(crate) async fn read_firewalls(&mut self) -> Option<Vec<Firewall>> {
        if self.names.firewalls.is_paused(self.cloud.clock().now()) {
            return None;
        }
        let response = self.cloud.firewalls().await;
        let current = response.as_ref().ok().cloned();
        self.names.firewalls.store(response, self.cloud.clock().now(), &self.spec);
        current
    }
}
