//! The TLS certificates of a load balancer. One that has expired takes the whole cluster down.

use jiff::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Certificate {
    pub name: String,
    /// The expiry, or `None` until Let's Encrypt has issued the certificate.
    pub expires_at: Option<Timestamp>,
    /// Whether it is from Let's Encrypt, so that DigitalOcean renews it.
    pub is_managed: bool,
    pub has_failed: bool,
}

/// Returns true if browsers accept a certificate with these names for a domain. A wildcard stands
/// for exactly one label.
pub(crate) fn covers_domain(names: &[String], domain: &str) -> bool {
    let parent = domain.split_once('.').map_or("", |(_, parent)| parent);
    names.iter().any(|name| name == domain || name.strip_prefix("*.") == Some(parent))
}
