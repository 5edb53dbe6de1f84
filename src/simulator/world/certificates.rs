//! Certificates, and the DNS records that DigitalOcean creates when a load balancer gets one.

use std::collections::BTreeMap;

use super::World;
use crate::simulator::ApiError;

/// The domain whose DNS the account manages.
pub const DNS_ZONE: &str = "example.com";

const ISSUE_TIME_MS: i64 = 200;
const LIFETIME_MS: i64 = 90 * 86_400_000;

#[derive(Debug, Clone)]
pub struct Certificate {
    pub id: String,
    pub name: String,
    pub(crate) domains: Vec<String>,
    /// Whether the certificate is from Let's Encrypt.
    pub(crate) is_managed: bool,
    pub(crate) issued_at_ms: i64,
    pub(crate) expires_at_ms: i64,
}

/// The settings of a load balancer that concern HTTPS.
#[derive(Debug, Clone, Default)]
pub struct TlsSettings {
    pub certificate_id: Option<String>,
    pub redirects_http: bool,
    pub(crate) disables_dns_records: bool,
}

#[derive(Default)]
pub(super) struct Tls {
    certificates: Vec<Certificate>,
    /// The HTTPS settings of each load balancer, by its ID.
    settings: BTreeMap<String, TlsSettings>,
    moved_domains: Vec<String>,
}

impl World {
    pub fn certificates(&self) -> &[Certificate] {
        &self.tls.certificates
    }

    /// Returns the domains that got an A record for a load balancer.
    pub fn moved_domains(&self) -> &[String] {
        &self.tls.moved_domains
    }

    pub fn tls_settings(&self, balancer: &str) -> TlsSettings {
        self.tls.settings.get(balancer).cloned().unwrap_or_default()
    }

    /// Adds a certificate without the API. One without domains counts as uploaded.
    pub fn add_certificate(
        &mut self,
        name: &str,
        domains: &[&str],
        issued_at_ms: i64,
    ) -> Certificate {
        let certificate = Certificate {
            id: format!("ba9b9c18-6c59-46c2-99df-{:012x}", self.next_id()),
            name: name.to_owned(),
            domains: domains.iter().map(|domain| (*domain).to_owned()).collect(),
            is_managed: !domains.is_empty(),
            issued_at_ms,
            expires_at_ms: issued_at_ms + LIFETIME_MS,
        };
        self.tls.certificates.push(certificate.clone());
        certificate
    }

    pub(in crate::simulator) fn certificate(&self, id: &str) -> Result<&Certificate, ApiError> {
        self.certificates()
            .iter()
            .find(|certificate| certificate.id == id)
            .ok_or_else(ApiError::not_found)
    }

    /// Orders a certificate from Let's Encrypt, or uploads one if there are no domains.
    pub(in crate::simulator) fn create_certificate(
        &mut self,
        name: &str,
        domains: &[&str],
    ) -> Result<Certificate, ApiError> {
        if self.certificates().iter().any(|certificate| certificate.name == name) {
            return Err(ApiError::unprocessable("a certificate with this name already exists"));
        }
        for domain in domains {
            if *domain != DNS_ZONE && !domain.ends_with(&format!(".{DNS_ZONE}")) {
                return Err(ApiError::unprocessable(format!(
                    "the domain {domain} is not managed by DigitalOcean"
                )));
            }
        }

        let delay_ms = if domains.is_empty() { 0 } else { ISSUE_TIME_MS };
        Ok(self.add_certificate(name, domains, self.now_ms + delay_ms))
    }

    /// Fails unless a load balancer can have these settings.
    pub(in crate::simulator) fn check_tls(&self, settings: &TlsSettings) -> Result<(), ApiError> {
        let Some(id) = &settings.certificate_id else { return Ok(()) };
        match self.certificate(id) {
            Ok(certificate) if certificate.issued_at_ms <= self.now_ms => Ok(()),
            _ => Err(ApiError::unprocessable("the certificate does not exist, or is not verified")),
        }
    }

    pub(in crate::simulator) fn set_tls(
        &mut self,
        balancer: &str,
        settings: TlsSettings,
    ) -> Result<(), ApiError> {
        if let Some(id) = &settings.certificate_id
            && !settings.disables_dns_records
        {
            let domains = self.certificate(id)?.domains.clone();
            self.tls.moved_domains.extend(domains);
        }
        self.tls.settings.insert(balancer.to_owned(), settings);
        Ok(())
    }
}
