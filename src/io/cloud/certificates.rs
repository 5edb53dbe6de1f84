//! Certificates as a new load balancer needs them, and the request that orders one.

use jiff::Timestamp;
use serde_json::json;

use super::ApiRequest;
use crate::model::cluster::covers_domain;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CertificateState {
    Pending,
    Issued,
    Failed,
}

/// A certificate in the account, whether or not a load balancer uses it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AccountCertificate {
    /// The ID changes with each renewal, unlike the name.
    pub id: String,
    pub name: String,
    /// The covered domains, in lower case. Empty if unknown, as is usual for uploaded certificates.
    pub domains: Vec<String>,
    pub state: CertificateState,
    /// `None` unless the certificate is issued.
    pub expires_at: Option<Timestamp>,
    /// Whether the certificate is from Let's Encrypt, so that DigitalOcean renews it.
    pub is_managed: bool,
}

/// A certificate to order from Let's Encrypt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NewCertificate {
    pub name: String,
    pub domains: Vec<String>,
}

impl AccountCertificate {
    /// Returns true if browsers accept the certificate for this domain.
    pub fn covers(&self, domain: &str) -> bool {
        covers_domain(&self.domains, domain)
    }

    pub fn is_called(&self, name_or_id: &str) -> bool {
        self.name == name_or_id || self.id == name_or_id
    }

    /// Returns true if the certificate is valid, or may still be issued.
    pub fn is_usable(&self, now: Timestamp) -> bool {
        self.state != CertificateState::Failed && self.expires_at.is_none_or(|at| at > now)
    }
}

impl ApiRequest {
    pub(crate) fn order_certificate(new: &NewCertificate) -> Self {
        let body = json!({ "name": new.name, "type": "lets_encrypt", "dns_names": new.domains });
        Self { is_idempotent: false, ..Self::post(&["certificates"], "certificate:create", body) }
    }
}
