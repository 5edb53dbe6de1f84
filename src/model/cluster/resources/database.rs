//! Managed databases, and whom they let connect.

use std::net::Ipv4Addr;

use crate::model::cluster::{Address, Droplet};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Database {
    pub id: String,
    pub name: String,
    /// Without any, everyone may connect.
    pub sources: Vec<TrustedSource>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum TrustedSource {
    /// By its ID.
    Droplet(String),
    Tag(String),
    /// An address, or a network such as `10.114.0.0/20`.
    Addresses(String),
    /// An app, or a Kubernetes cluster.
    Other,
}

impl Database {
    /// The API ignores the case of tags.
    pub fn trusts_tag(&self, tag: &str) -> bool {
        self.sources.iter().any(|source| matches!(source, TrustedSource::Tag(own) if own.eq_ignore_ascii_case(tag)))
    }

    /// Returns true if one of its sources names this droplet, by ID, tag or address.
    pub fn trusts(&self, droplet: &Droplet) -> bool {
        let is_named = |source: &TrustedSource| match source {
            TrustedSource::Droplet(id) => *id == droplet.id.to_string(),
            TrustedSource::Tag(tag) => droplet.tags.iter().any(|own| own.eq_ignore_ascii_case(tag)),
            TrustedSource::Addresses(range) => {
                droplet.addresses.iter().any(|address| *range == address.ip || covers(range, address, u32::MAX))
            }
            TrustedSource::Other => false,
        };
        self.sources.iter().any(is_named)
    }

    /// Returns true if it trusts every address in the private network of this droplet.
    pub fn trusts_network_of(&self, droplet: &Droplet) -> bool {
        let covers_network = |range: &str| {
            droplet
                .addresses
                .iter()
                .any(|it| !it.public && it.netmask.is_some_and(|mask| covers(range, it, mask.into())))
        };
        self.sources.iter().any(|source| matches!(source, TrustedSource::Addresses(range) if covers_network(range)))
    }
}

/// Returns true if a range contains all addresses that equal this one under a mask.
fn covers(range: &str, address: &Address, mask: u32) -> bool {
    let (start, bits) = range.split_once('/').unwrap_or((range, "32"));
    let parsed = (start.parse::<Ipv4Addr>(), bits.parse::<u32>(), address.ip.parse::<Ipv4Addr>());
    let (Ok(start), Ok(bits @ 0..=32), Ok(address)) = parsed else { return false };
    let own_mask = u32::MAX.checked_shl(32 - bits).unwrap_or(0);
    own_mask <= mask && u32::from(start) & own_mask == u32::from(address) & own_mask
}
