//! Tells who has sent a request: a visitor, or the load balancer's health check.

use std::net::IpAddr;

use super::request::Request;
use crate::model::cluster::Observation;
use crate::model::log_summary::fold;

/// Parts of the agents of health checks. DigitalOcean does not document its own.
const CHECKER_WORDS: [&str; 5] = ["health", "check", "digitalocean", "envoy", "haproxy"];

/// Cloudflare's networks, from <https://www.cloudflare.com/ips/>, each with its prefix length.
const CLOUDFLARE_V4: [([u8; 4], u32); 15] = [
    ([173, 245, 48, 0], 20),
    ([103, 21, 244, 0], 22),
    ([103, 22, 200, 0], 22),
    ([103, 31, 4, 0], 22),
    ([141, 101, 64, 0], 18),
    ([108, 162, 192, 0], 18),
    ([190, 93, 240, 0], 20),
    ([188, 114, 96, 0], 20),
    ([197, 234, 240, 0], 22),
    ([198, 41, 128, 0], 17),
    ([162, 158, 0, 0], 15),
    ([104, 16, 0, 0], 13),
    ([104, 24, 0, 0], 14),
    ([172, 64, 0, 0], 13),
    ([131, 0, 72, 0], 22),
];

/// The first 32 bits of Cloudflare's IPv6 networks, each with the length of its prefix.
const CLOUDFLARE_V6: [([u8; 4], u32); 7] = [
    ([0x24, 0x00, 0xcb, 0x00], 32),
    ([0x26, 0x06, 0x47, 0x00], 32),
    ([0x28, 0x03, 0xf8, 0x00], 32),
    ([0x24, 0x05, 0xb5, 0x00], 32),
    ([0x24, 0x05, 0x81, 0x00], 32),
    ([0x2a, 0x06, 0x98, 0xc0], 29),
    ([0x2c, 0x0f, 0xf2, 0x48], 32),
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sender {
    Visitor,
    HealthCheck,
    /// The request has no agent, which suggests a health check if the log records agents.
    Unsure,
}

/// The public address that a request has come from.
pub(super) struct ClientAddress {
    pub address: IpAddr,
    /// Whether the request was forwarded for another public address, as a proxy would do.
    pub forwards: bool,
}

/// What tells the load balancer's own requests from those of visitors.
#[derive(Debug, Clone, Default)]
pub(super) struct BalancerTraits {
    pub check_path: Option<String>,
    pub address: Option<IpAddr>,
}

impl BalancerTraits {
    pub fn of(observation: Option<&Observation>) -> Self {
        let Some(balancer) = observation.and_then(|seen| seen.load_balancer.as_ref()) else {
            return Self::default();
        };
        let check = balancer.health_check.as_ref().filter(|check| check.protocol != "tcp");
        Self {
            check_path: check.map(|check| fold::bare_path(&check.path).to_owned()),
            address: balancer.ip.as_ref().and_then(|ip| ip.parse().ok()),
        }
    }

    pub fn sender(&self, request: &Request, agent: Option<&str>) -> Sender {
        let path = request.target.as_deref().map(fold::bare_path);
        if path.is_none() || self.check_path.as_deref() != path || agent == Some(fold::BROWSERS) {
            return Sender::Visitor;
        }
        if path != Some("/") {
            return Sender::HealthCheck;
        }

        // Visitors request the front page too, so a health check needs further evidence.
        let Some(agent) = agent.map(str::to_lowercase) else { return Sender::Visitor };
        if self.public_hops(request).next().is_some() {
            Sender::Visitor
        } else if agent == fold::NO_AGENT {
            Sender::Unsure
        } else if CHECKER_WORDS.iter().any(|word| agent.contains(word)) {
            Sender::HealthCheck
        } else {
            Sender::Visitor
        }
    }

    /// Returns the last public address in the forwarding chain, because a visitor can forge the
    /// earlier ones. Cloudflare is skipped, since it appends its client as the load balancer does.
    pub fn client_address(&self, request: &Request) -> Option<ClientAddress> {
        // Most logs have a single address, for which the iterators would cost more than the rest.
        if request.forwarded_for.is_none()
            && let Some(address) = request.address.as_deref().and_then(fold::public_address)
        {
            let is_visitor = Some(address) != self.address && !is_of_cloudflare(address);
            return is_visitor.then_some(ClientAddress { address, forwards: false });
        }

        let mut hops = self.public_hops(request).filter(|address| !is_of_cloudflare(*address));
        let address = hops.next()?;
        Some(ClientAddress { address, forwards: hops.any(|earlier| earlier != address) })
    }

    fn public_hops(&self, request: &Request) -> impl Iterator<Item = IpAddr> {
        let forwarded = request.forwarded_for.as_deref().unwrap_or_default().rsplit(',');
        let hops = request.address.as_deref().unwrap_or_default().rsplit(',').chain(forwarded);
        hops.filter_map(fold::public_address).filter(|address| Some(*address) != self.address)
    }
}

fn is_of_cloudflare(address: IpAddr) -> bool {
    let (start, networks) = match address {
        IpAddr::V4(ip) => (ip.octets(), &CLOUDFLARE_V4[..]),
        IpAddr::V6(ip) => {
            let [a, b, c, d, ..] = ip.octets();
            ([a, b, c, d], &CLOUDFLARE_V6[..])
        }
    };
    let shared_bits =
        |network| (u32::from_be_bytes(start) ^ u32::from_be_bytes(network)).leading_zeros();
    networks.iter().any(|(network, prefix)| shared_bits(*network) >= *prefix)
}
