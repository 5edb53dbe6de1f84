//! The load balancer of a cluster.

use std::collections::BTreeSet;
use std::fmt;

use jiff::Timestamp;
use serde::Serialize;

use crate::model::cluster::{Droplet, DropletId, DropletStatus};
use crate::util::advice::{self, ShellCommand};

/// The most droplets that a load balancer can list by id. More need a tag.
pub const MAX_MEMBERS_BY_ID: usize = 10;

/// The API's id of a load balancer, a UUID.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize)]
#[serde(transparent)]
pub struct LoadBalancerId(pub String);

impl fmt::Display for LoadBalancerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The way a load balancer selects its droplets.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Membership {
    /// Droplets are added and removed by id.
    #[default]
    ById,
    /// All droplets with this tag belong to it. The API rejects ids.
    ByTag(String),
}

/// The request by which a load balancer checks the health of its droplets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct HealthCheck {
    /// `http`, `https` or `tcp`.
    pub(crate) protocol: String,
    /// The port on the droplets.
    pub(crate) port: u16,
    /// The path that must answer with a 2xx status, without meaning for `tcp`.
    pub path: String,
}

impl HealthCheck {
    /// Returns the checked address on a droplet, such as `http://10.0.0.2:80/`.
    pub fn url(&self, host: &str) -> String {
        let path = if self.protocol == "tcp" { "" } else { &self.path };
        format!("{}://{host}:{}{path}", self.protocol, self.port)
    }

    fn curl_command(&self, address: &str) -> String {
        let uses_tls = self.protocol == "https";
        let url = self.url(address);
        let host_header = format!("Host:{address}");

        // The certificate is not for this address.
        let flags = if uses_tls { "-gik" } else { "-gi" };
        let mut words = vec!["curl", "-q", flags, "-m", "5", "--noproxy", address];
        // curl would add any other port to the header.
        let default_port = if uses_tls { 443 } else { 80 };
        if self.port != default_port {
            words.extend(["-H", &host_header]);
        }
        words.push(&url);
        shell_words::join(words)
    }
}

/// The result of the load balancer's health check of a droplet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Health {
    /// The check succeeds.
    Healthy,
    /// The check fails.
    Unhealthy,
    /// There is no recent result.
    Unknown,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are separate facts of the API")]
pub struct LoadBalancer {
    pub id: LoadBalancerId,
    pub name: String,
    /// The API's `status`: `new`, `active` or `errored`.
    pub status: String,
    /// Its public address, if it has one yet.
    pub ip: Option<String>,
    /// The slug of its region.
    pub region: String,
    /// The id of its VPC.
    pub vpc: Option<String>,
    /// The UUID of its project.
    pub project: Option<String>,
    /// The way it selects its droplets.
    pub membership: Membership,
    /// How it checks the health of its droplets.
    pub health_check: Option<Box<HealthCheck>>,
    /// Whether it forwards HTTP. One that only forwards TCP or UDP cannot measure requests and
    /// response times.
    pub forwards_http: bool,
    /// Whether it counts some requests of visitors, even if others pass through it encrypted.
    #[serde(skip)]
    pub counts_some_requests: bool,
    /// Whether it is a network load balancer. An HTTP load balancer that only forwards TCP is not.
    #[serde(skip)]
    pub is_network: bool,
    /// Whether it keeps each visitor on one droplet.
    #[serde(skip)]
    pub has_sticky_sessions: bool,
    /// The IDs of its certificates. One from Let's Encrypt gets a new ID with each renewal.
    #[serde(skip)]
    pub certificate_ids: BTreeSet<String>,
    /// The ports of the droplets to which its rules forward requests. Empty if unknown.
    #[serde(skip)]
    pub target_ports: BTreeSet<u16>,
    /// The time of its creation, if known.
    #[serde(skip)]
    pub created_at: Option<Timestamp>,
    /// How long it lets a request take, if known.
    #[serde(skip)]
    pub request_timeout: Option<std::time::Duration>,
    /// The number of nodes. The price is per node.
    pub nodes: u32,
    /// Its droplets, also if they are selected by tag.
    pub members: Vec<DropletId>,
}

impl LoadBalancer {
    /// The advice after a health check command, which runs on the droplet and so tests no firewall.
    pub(crate) const FIREWALL_ADVICE: &str =
        "If it does, check that ufw and your cloud firewalls admit the load balancer to that port";

    /// An active load balancer without droplets, for tests.
    pub fn example(membership: Membership) -> Self {
        Self {
            id: LoadBalancerId("lb-1".to_owned()),
            name: "web-lb".to_owned(),
            status: "active".to_owned(),
            region: "nyc3".to_owned(),
            membership,
            forwards_http: true,
            nodes: 1,
            ..Self::default()
        }
    }

    /// Returns the command that makes its health check on a droplet, whose name one of the others
    /// may have too. The check arrives on the private address and without a domain. The request is
    /// that of `assets/survey`, so that both get the same answer.
    pub(crate) fn health_check_command<'a>(
        &self,
        droplet: &Droplet,
        droplets: impl Iterator<Item = &'a Droplet>,
    ) -> ShellCommand {
        let private = droplet.addresses.iter().find(|address| !address.public);
        let address = private.map_or("PRIVATE_IP", |address| &address.ip);

        let command = match self.health_check.as_deref() {
            Some(check) if check.protocol == "tcp" => {
                format!("nc -vz {} {}", shell_words::quote(address), check.port)
            }
            Some(check) => check.curl_command(address),
            None => HealthCheck { protocol: "http".to_owned(), port: 80, path: "/".to_owned() }
                .curl_command(address),
        };
        advice::run_on(&droplet.argument_among(droplets), &command)
    }

    /// Returns true if it has no region. Its targets can be other load balancers instead of
    /// droplets.
    pub(crate) fn is_global(&self) -> bool {
        self.region.is_empty()
    }

    pub(crate) fn is_errored(&self) -> bool {
        self.status == "errored"
    }

    pub(crate) fn describe_error(&self) -> String {
        format!("the load balancer {:?} has an error", self.name)
    }

    /// Returns its page in the control panel.
    pub(crate) fn page(&self) -> String {
        format!("https://cloud.digitalocean.com/networking/load_balancers/{}", self.id)
    }

    pub fn has(&self, id: DropletId) -> bool {
        self.members.contains(&id)
    }

    /// Returns true if it selects droplets by this tag.
    pub(crate) fn selects(&self, tag: &str) -> bool {
        matches!(&self.membership, Membership::ByTag(by) if by.eq_ignore_ascii_case(tag))
    }

    /// Returns true if it sends requests to this droplet. A droplet's own tags are newer than the
    /// list of ids.
    pub(crate) fn sends_to(&self, droplet: &Droplet) -> bool {
        match &self.membership {
            Membership::ById => self.has(droplet.id),
            Membership::ByTag(tag) => {
                droplet.has_tag(tag) && droplet.status == DropletStatus::Active
            }
        }
    }
}
