//! The sources from which firewalls, databases and load balancers accept connections.

use std::net::IpAddr;
use std::ops::RangeInclusive;

use crate::model::cluster::{Address, Droplet};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum TrustedSource {
    /// A droplet, by its ID.
    Droplet(String),
    Tag(String),
    /// An address, or a network such as `10.114.0.0/20`.
    Addresses(String),
    /// A load balancer, by its ID.
    LoadBalancer(String),
    /// An app, or a Kubernetes cluster.
    Other,
}

impl TrustedSource {
    /// Returns true if the source is this tag, ignoring case as the API does.
    pub fn is_tag(&self, tag: &str) -> bool {
        matches!(self, Self::Tag(own) if own.eq_ignore_ascii_case(tag))
    }

    /// Returns true if it singles out this droplet, by ID, tag or address.
    pub fn names(&self, droplet: &Droplet) -> bool {
        match self {
            Self::Droplet(id) => *id == droplet.id.to_string(),
            Self::Tag(_) => droplet.tags.iter().any(|tag| self.is_tag(tag)),
            Self::Addresses(_) => {
                droplet.addresses.iter().any(|address| self.names_address(&address.ip))
            }
            Self::LoadBalancer(_) | Self::Other => false,
        }
    }

    /// Returns true if it contains this address, but not the whole internet.
    pub fn names_address(&self, address: &str) -> bool {
        let Some(address) = Network::parse(address) else { return false };
        self.network().is_some_and(|network| network.prefix_bits > 0 && network.contains(address))
    }

    /// Returns true for all of IPv4. IPv6 does not count, because most connections use IPv4.
    pub fn is_everyone(&self) -> bool {
        self.network().is_some_and(|network| network.prefix_bits == 0 && network.start.is_ipv4())
    }

    /// Returns true for a part of the internet, such as one public address.
    pub fn is_public_range(&self) -> bool {
        let Some(network) = self.network() else { return false };
        let is_private = matches!(network.start, IpAddr::V4(start) if start.is_private());
        network.prefix_bits > 0 && !is_private
    }

    pub fn is_ipv6_range(&self) -> bool {
        matches!(self, Self::Addresses(range) if range.contains(':') && range.contains('/'))
    }

    /// Returns true if it contains every address in the private network of this droplet.
    pub fn covers_network_of(&self, droplet: &Droplet) -> bool {
        let Some(network) = self.network() else { return false };
        droplet
            .addresses
            .iter()
            .filter_map(Network::private_around)
            .any(|private| network.contains(private))
    }

    fn network(&self) -> Option<Network> {
        match self {
            Self::Addresses(range) => Network::parse(range),
            _ => None,
        }
    }
}

#[derive(Debug, Clone, Copy)]
struct Network {
    start: IpAddr,
    prefix_bits: u32,
}

impl Network {
    fn parse(text: &str) -> Option<Self> {
        let mut parts = text.trim().splitn(2, '/');
        let start: IpAddr = parts.next()?.parse().ok()?;
        let all_bits = if start.is_ipv4() { 32 } else { 128 };
        let prefix_bits = match parts.next() {
            Some(bits) => bits.parse().ok()?,
            None => all_bits,
        };
        (prefix_bits <= all_bits).then_some(Self { start, prefix_bits })
    }

    fn private_around(address: &Address) -> Option<Self> {
        if address.public {
            return None;
        }
        Some(Self {
            start: address.ip.parse().ok()?,
            prefix_bits: address.netmask?.to_bits().leading_ones(),
        })
    }

    fn contains(self, other: Self) -> bool {
        let equal_bits = match (self.start, other.start) {
            (IpAddr::V4(own), IpAddr::V4(other)) => {
                (own.to_bits() ^ other.to_bits()).leading_zeros()
            }
            (IpAddr::V6(own), IpAddr::V6(other)) => {
                (own.to_bits() ^ other.to_bits()).leading_zeros()
            }
            _ => return false,
        };
        self.prefix_bits <= other.prefix_bits && self.prefix_bits <= equal_bits
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FirewallRule {
    pub action: RuleAction,
    pub direction: RuleDirection,
    pub protocol: String,
    pub ports: RangeInclusive<u16>,
    /// The sources of an inbound rule, or the destinations of an outbound one.
    pub peers: Vec<TrustedSource>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RuleAction {
    Allow,
    /// Overrules what any firewall of the droplet allows.
    Deny,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RuleDirection {
    Inbound,
    Outbound,
}

impl FirewallRule {
    pub const ALL_PORTS: RangeInclusive<u16> = 1..=u16::MAX;

    /// Returns true if it applies to all traffic that the other rule applies to.
    pub fn includes_traffic_of(&self, other: &Self) -> bool {
        self.direction == other.direction
            && self.applies_to(&other.protocol)
            && self.ports.contains(other.ports.start())
            && self.ports.contains(other.ports.end())
    }

    /// Returns true if both rules apply to some port of the same protocol and direction.
    pub fn shares_traffic_with(&self, other: &Self) -> bool {
        self.direction == other.direction
            && (self.applies_to(&other.protocol) || other.applies_to(&self.protocol))
            && self.ports.start() <= other.ports.end()
            && other.ports.start() <= self.ports.end()
    }

    pub fn applies_to(&self, protocol: &str) -> bool {
        self.protocol == protocol || self.protocol == "all"
    }
}

/// The addresses that may connect to a load balancer. Without any, everyone may.
#[derive(Debug, Clone)]
pub(crate) struct AllowList {
    pub balancer_name: String,
    pub is_internal: bool,
    pub sources: Vec<TrustedSource>,
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, Ipv6Addr};

    use super::*;

    #[test]
    fn a_range_names_the_addresses_that_differ_only_after_its_prefix() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..500 {
            let start = random.u32(..);
            let prefix = random.u32(1..=32);
            let bit = random.u32(0..32);
            let other = start ^ (1 << (31 - bit));
            let as_v4: fn(u32) -> String = |bits| Ipv4Addr::from(bits).to_string();
            let as_v6: fn(u32) -> String =
                |bits| Ipv6Addr::from(u128::from(bits) << 96).to_string();
            for write in [as_v4, as_v6] {
                let range = TrustedSource::Addresses(format!("{}/{prefix}", write(start)));
                assert_eq!(range.names_address(&write(other)), bit >= prefix, "{range:?} {bit}");
            }
        }
        for range in ["", "/", "10.0.0.1/", "10.0.0.1/33", "10.0.0.1/-1", "0.0.0.0/0", "::/1"] {
            assert!(
                !TrustedSource::Addresses(range.to_owned()).names_address("10.0.0.1"),
                "{range}"
            );
        }
    }
}
