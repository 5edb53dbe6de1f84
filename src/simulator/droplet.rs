//! Droplets.

use std::collections::{BTreeSet, VecDeque};
use std::net::Ipv4Addr;

use super::access::FailureReason;
use super::machine::Machine;
use super::size::Size;

pub const DEFAULT_PROJECT: &str = "9cc10173-e9ea-4176-9dbc-a4cee4c4ff30";

/// The mask of all IPv4 subnets.
pub const NETMASK: Ipv4Addr = Ipv4Addr::new(255, 255, 240, 0);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// It is being created.
    New {
        /// When it becomes active, in milliseconds since 1970; `None` if never.
        active_at_ms: Option<i64>,
    },
    Active,
    ShuttingDown {
        /// When the droplet finishes shutting down, in milliseconds since 1970.
        off_at_ms: i64,
    },
    Off,
    PoweringOn {
        /// When the droplet finishes powering on, in milliseconds since 1970.
        active_at_ms: i64,
    },
}

#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
#[derive(Debug, Clone)]
pub struct Droplet {
    pub id: u64,
    pub name: String,
    pub size: Size,
    pub region: String,
    pub vpc: String,
    /// Its subnet, unless that is the default one.
    pub subnet: Option<String>,
    /// The id of its image.
    pub image: u64,
    /// When it was created, in milliseconds since 1970.
    pub created_at_ms: i64,
    pub tags: BTreeSet<String>,
    /// Whether the droplet can only be reached from its VPC.
    pub is_private: bool,
    /// Whether the droplet has an IPv6 address.
    pub has_ipv6: bool,
    pub project: String,
    /// Whether the metrics agent is installed.
    pub monitoring: bool,
    /// Whether the metrics agent works.
    pub agent_reports: bool,
    pub state: State,
    /// Whether the droplet disappears instead of becoming active.
    pub vanishes: bool,
    /// When the droplet's web server started, in milliseconds since 1970.
    pub ready_at_ms: Option<i64>,
    /// Whether its server fails all requests.
    pub unhealthy: bool,
    /// Whether its server answers all requests but the health check with an error.
    pub answers_errors: bool,
    /// The share of the requests that fail because of what is installed, while the health check passes.
    pub(super) error_share: f64,
    /// Its load and metrics.
    pub machine: Machine,
    /// Each set of tags with the time at which it was set, because lists show old tags for a while.
    tag_history: VecDeque<(i64, BTreeSet<String>)>,
}

#[derive(Debug, Clone)]
pub struct Blueprint {
    pub name: String,
    pub size: Size,
    pub region: String,
    pub vpc: String,
    pub image: u64,
    pub tags: BTreeSet<String>,
    pub monitoring: bool,
    pub(crate) is_private: bool,
    pub(crate) has_ipv6: bool,
}

impl Droplet {
    pub fn new(id: u64, now_ms: i64, blueprint: Blueprint, machine: Machine) -> Self {
        let Blueprint { name, size, region, vpc, image, tags, monitoring, is_private, has_ipv6 } =
            blueprint;
        Self {
            id,
            name,
            size,
            region,
            vpc,
            subnet: None,
            image,
            created_at_ms: now_ms,
            tag_history: VecDeque::from([(i64::MIN, BTreeSet::new()), (now_ms, tags.clone())]),
            tags,
            is_private,
            has_ipv6,
            project: DEFAULT_PROJECT.to_owned(),
            monitoring,
            agent_reports: monitoring,
            state: State::New { active_at_ms: None },
            vanishes: false,
            ready_at_ms: None,
            unhealthy: false,
            answers_errors: false,
            error_share: 0.0,
            machine,
        }
    }

    /// Returns the API's `status`.
    pub fn status(&self) -> &'static str {
        match self.state {
            State::New { .. } => "new",
            State::Active | State::ShuttingDown { .. } => "active",
            State::Off | State::PoweringOn { .. } => "off",
        }
    }

    /// Returns true while it is being created and cannot be changed.
    pub(crate) fn is_locked(&self) -> bool {
        matches!(self.state, State::New { .. })
    }

    /// Returns the API's `features`.
    pub(crate) fn features(&self) -> &'static [&'static str] {
        if self.monitoring { &["monitoring", "private_networking"] } else { &[] }
    }

    pub fn is_on(&self) -> bool {
        self.status() == "active"
    }

    /// Returns true if it answers requests.
    pub fn is_ready(&self, now_ms: i64) -> bool {
        self.state == State::Active
            && !self.unhealthy
            && !self.machine.conditions.is_down
            && self.ready_at_ms.is_some_and(|at| at <= now_ms)
    }

    /// Returns each address and whether it is public. A new droplet has none. They are passed to
    /// `ssh`, so they are from ranges that are not routed: 198.18.0.0/15 and `2001:db8::/32`.
    pub fn addresses(&self) -> Vec<(String, bool)> {
        if self.is_locked() {
            return Vec::new();
        }

        // The ID gives the last two bytes. They avoid .0 and .1, the network and its gateway.
        let host = format!("{}.{}", (self.id / 250) % 250, self.id % 250 + 2);
        let private = |ip| (ip, false);
        let public = |ip| (ip, true);

        let mut addresses = vec![private(format!("198.19.{host}"))];
        if !self.is_private {
            addresses.push(public(format!("198.18.{host}")));
        }
        if self.has_ipv6 {
            addresses.push(public(format!("2001:db8::{:x}:{:x}", self.id >> 16, self.id & 0xffff)));
        }
        addresses
    }

    /// Adds the crawler and the droplet's own failures to the access data of its machine.
    pub(super) fn complete_access(&mut self, has_crawler: bool) {
        let has_runaway = self.machine.runaway_since_s.is_some();
        let is_down = self.unhealthy || self.machine.conditions.is_down;
        let access = self.machine.access_mut();
        if has_crawler {
            access.add_crawler();
        }

        access.cause = if self.answers_errors && has_runaway {
            FailureReason::Runaway
        } else if is_down {
            FailureReason::Down
        } else if self.answers_errors {
            FailureReason::Bug
        } else {
            return;
        };
        access.failing_share = 1.0;
    }

    pub(crate) fn change_tags(&mut self, now_ms: i64, change: impl FnOnce(&mut BTreeSet<String>)) {
        change(&mut self.tags);
        self.tag_history.push_back((now_ms, self.tags.clone()));
    }

    /// Returns its tags at a time, if they are still known.
    pub(crate) fn tags_at(&self, at_ms: i64) -> Option<&BTreeSet<String>> {
        self.tag_history.iter().rev().find(|(since, _)| *since <= at_ms).map(|(_, tags)| tags)
    }

    /// Forgets which tags it had before a time.
    pub(crate) fn forget_tags(&mut self, before_ms: i64) {
        while self.tag_history.get(1).is_some_and(|(since, _)| *since <= before_ms) {
            self.tag_history.pop_front();
        }
    }
}
