//! Load balancers, their members and their traffic.

use std::collections::BTreeMap;

use super::machine::Response;

/// The project of all load balancers.
pub const PROJECT: &str = "4e1bfbc3-dc3e-41f2-a18f-1b4d7ba71679";

/// How long a request may take.
pub const IDLE_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(60);

#[derive(Debug, Clone)]
pub struct Balancer {
    /// Its UUID.
    pub id: String,
    pub name: String,
    pub region: String,
    pub vpc: String,
    /// When it was created, in milliseconds since 1970.
    pub created_at_ms: i64,
    /// The tag that selects its droplets; without it they are added by id.
    pub tag: Option<String>,
    /// Whether the load balancer only forwards TCP.
    pub(crate) is_network: bool,
    /// The port on which droplets get requests.
    pub(crate) port: u16,
    pub health_port: u16,
    pub(crate) health_path: String,
    /// When the load balancer gets its address, in milliseconds since 1970.
    pub(crate) active_at_ms: i64,
    pub members: BTreeMap<u64, Member>,
    /// Until when the load balancer rejects changes, in milliseconds since 1970.
    pub(crate) busy_until_ms: i64,
    pub traffic: Traffic,
}

/// A droplet behind a load balancer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Member {
    /// Since when the droplet has passed every health check, in milliseconds since 1970.
    pub passing_since_ms: Option<i64>,
    /// Whether the droplet counts as healthy, and so gets requests.
    pub healthy: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Traffic {
    pub requests_per_second: f64,
    /// Successful responses per second.
    pub responses_per_second: f64,
    /// Responses per second with a status of 4xx. The rest are server errors.
    pub client_errors_per_second: f64,
    /// The 95th percentile of the response time.
    pub p95_s: f64,
}

impl Traffic {
    /// Returns the traffic of this many requests with the responses of all members.
    pub fn new(requests_per_second: f64, responses: impl IntoIterator<Item = Response>) -> Self {
        let mut traffic = Self { requests_per_second, ..Self::default() };
        for response in responses {
            traffic.responses_per_second += response.per_second;
            traffic.p95_s = traffic.p95_s.max(response.p95_s);
        }
        traffic
    }
}

impl Balancer {
    /// Returns the API's `status` and its address.
    pub fn status(&self, now_ms: i64) -> (&'static str, &'static str) {
        if self.active_at_ms <= now_ms { ("active", "192.0.2.80") } else { ("new", "") }
    }

    /// Returns true if the health check only connects to the port of SSH.
    pub(super) fn checks_ssh(&self) -> bool {
        self.health_port == 22
    }

    /// Replaces the members. Those that stay keep their health.
    pub(crate) fn set_members(&mut self, ids: impl IntoIterator<Item = u64>) {
        let old = std::mem::take(&mut self.members);
        self.members =
            ids.into_iter().map(|id| (id, old.get(&id).copied().unwrap_or_default())).collect();
    }

    /// Checks the health of each member.
    pub(crate) fn check_health(
        &mut self,
        now_ms: i64,
        healthy_after_ms: i64,
        is_ready: impl Fn(u64) -> bool,
    ) {
        for (id, member) in &mut self.members {
            if is_ready(*id) {
                let since = member.passing_since_ms.unwrap_or(now_ms);
                member.passing_since_ms = Some(since);
                if now_ms - since >= healthy_after_ms {
                    member.healthy = true;
                }
            } else {
                *member = Member::default();
            }
        }
    }
}
