//! Decides how the load balancer gets HTTPS. This only reads, and an existing load balancer stays
//! as it is.

use std::time::Duration;

use super::Init;
use super::existing_balancer::STAYS;
use crate::app::program::console::safe;
use crate::app::program::exit::{Exit, Failure};
use crate::control::setup::{
    CertificateError, Proposal, Wanted, WantedCertificate, is_in_zone, named_certificate,
    parse_domain, propose_certificate,
};
use crate::io::cloud::{AccountCertificate, Cloud, CloudErrorKind};
use crate::model::cluster::{LoadBalancer, elapsed};

const EXPIRES_SOON: Duration = Duration::from_hours(30 * 24);

pub const ADD_BY_HAND: &str =
    "add an HTTPS rule to the load balancer in the control panel, with automatic DNS records off";

/// The names of the site, and the certificate for them.
#[derive(Default)]
pub struct Https {
    /// The domains from the flags, the prompt or the certificate. They can be wildcards.
    pub domains: Vec<String>,
    /// The certificate, if the load balancer is known to have HTTPS after the setup.
    pub certificate: Option<WantedCertificate>,
}

impl Https {
    fn with(certificate: AccountCertificate, mut domains: Vec<String>) -> Self {
        if domains.is_empty() {
            domains =
                certificate.domains.iter().filter_map(|name| parse_domain(name).ok()).collect();
        }
        Self { domains, certificate: Some(Wanted::Found(certificate)) }
    }

    pub fn certificate_name(&self) -> Option<&str> {
        match self.certificate.as_ref()? {
            Wanted::Found(certificate) => Some(&certificate.name),
            Wanted::Missing(new) => Some(&new.name),
        }
    }

    /// Returns names that a request can be sent to, with `www` for a wildcard.
    pub fn hosts(&self) -> Vec<String> {
        let mut domains = self.domains.clone();
        domains.sort_by_key(|domain| domain.starts_with('*'));
        let hosts: Vec<String> =
            domains.iter().map(|domain| domain.replacen('*', "www", 1)).collect();
        distinct(&hosts)
    }
}

impl From<CertificateError> for Failure {
    fn from(error: CertificateError) -> Self {
        let exit = match &error {
            CertificateError::Cloud(cause)
                if matches!(cause.kind, CloudErrorKind::MissingScope { .. }) =>
            {
                let scopes = "HTTPS needs certificate:read. Ordering a certificate needs \
                              certificate:create, and may need domain:read and domain:update";
                return Self::new(Exit::Unauthorized, format!("{error}. {scopes}"));
            }
            CertificateError::Cloud(cause) => return cause.clone().into(),
            CertificateError::Rejected(_)
            | CertificateError::Failed { .. }
            | CertificateError::Pending(_) => Exit::Failed,
            CertificateError::Unknown { .. }
            | CertificateError::Expired(_)
            | CertificateError::NotCovering { .. }
            | CertificateError::DnsElsewhere(_) => Exit::Usage,
        };
        Self::new(exit, error.to_string())
    }
}

impl Init<'_> {
    pub(super) async fn choose_https(&self, proposal: &Proposal) -> Result<Https, Failure> {
        if !proposal.needs_load_balancer {
            return Ok(Https::default());
        }

        let domains = distinct(&self.args.domain);
        let planned = match &proposal.load_balancer {
            Wanted::Missing(planned) => planned,
            Wanted::Found(balancer) => {
                if self.args.asks_for_https() || proposal.has_new_load_balancer() {
                    return Ok(self.existing_https(balancer, domains).await);
                }
                return Ok(Https::default());
            }
        };
        if planned.port == 443 {
            self.warn(
                "the load balancer sends plain HTTP to the droplets, which port 443 usually \
                 refuses. Use port 80",
            );
        }

        if let Some(name) = &self.args.certificate {
            return Ok(self.https_with_named(name, domains).await?);
        }
        if !domains.is_empty() {
            return Ok(self.https_with_lets_encrypt(domains, proposal).await?);
        }
        if self.choices.can_ask(self.console) {
            return self.ask_for_https(proposal).await;
        }
        Ok(Https::default())
    }

    /// Asks until the answer is "none", or has domains that can get a certificate.
    async fn ask_for_https(&self, proposal: &Proposal) -> Result<Https, Failure> {
        self.console
            .note("It can serve HTTPS with a free certificate, if your DNS is at DigitalOcean.");
        loop {
            let answer = self.console.ask("Domains for HTTPS, separated by spaces", "none")?;
            let words: Vec<&str> =
                answer.split([' ', ',']).filter(|word| !word.is_empty()).collect();
            if words.is_empty() || ["none", "no", "n"].contains(&answer.to_lowercase().as_str()) {
                return Ok(Https::default());
            }

            let domains: Vec<String> = match words.into_iter().map(parse_domain).collect() {
                Ok(domains) => domains,
                Err(error) => {
                    self.console.note(&format!("Invalid domain: {error}."));
                    continue;
                }
            };
            match self.https_with_lets_encrypt(distinct(&domains), proposal).await {
                Err(error @ CertificateError::DnsElsewhere(_)) => {
                    self.console.note(&format!("{error}."));
                }
                Err(error) => return Err(error.into()),
                Ok(https) => return Ok(https),
            }
        }
    }

    async fn https_with_named(
        &self,
        name: &str,
        domains: Vec<String>,
    ) -> Result<Https, CertificateError> {
        let all = self.client.certificates().await?;
        let now = self.client.clock().now();
        let certificate = named_certificate(&all, name, &domains, now)?;

        if certificate.domains.is_empty() && !domains.is_empty() {
            self.note_unchecked(&format!(
                "whether {name} covers your domains, because DigitalOcean does not list its names"
            ));
        }
        if let Some(expires_at) = certificate.expires_at
            && !certificate.is_managed
            && elapsed(now, expires_at) < EXPIRES_SOON
        {
            let date = expires_at.strftime("%Y-%m-%d");
            self.warn(&format!(
                "the certificate {name:?} expires on {date}, and DigitalOcean does not renew it"
            ));
        }
        Ok(Https::with(certificate, domains))
    }

    async fn https_with_lets_encrypt(
        &self,
        domains: Vec<String>,
        proposal: &Proposal,
    ) -> Result<Https, CertificateError> {
        let all = self.client.certificates().await?;
        let certificate =
            propose_certificate(&all, &domains, &proposal.tag, self.client.clock().now())?;
        if matches!(certificate, Wanted::Missing(_)) {
            self.check_dns(&domains).await?;
        }
        Ok(Https { domains, certificate: Some(certificate) })
    }

    /// Fails if a domain's DNS is not at DigitalOcean. If the zones cannot be read, the order of
    /// the certificate fails instead, which is still before anything is billed.
    async fn check_dns(&self, domains: &[String]) -> Result<(), CertificateError> {
        let zones = match self.client.dns_zones().await {
            Ok(zones) => zones,
            Err(error) => {
                self.note_unchecked(&format!("whether your DNS is at DigitalOcean. {error}"));
                return Ok(());
            }
        };
        for domain in domains {
            if !zones.iter().any(|zone| is_in_zone(domain, zone)) {
                return Err(CertificateError::DnsElsewhere(domain.clone()));
            }
        }
        Ok(())
    }

    /// Finds the certificate that a load balancer has, for example from an interrupted run.
    pub(super) async fn existing_https(
        &self,
        balancer: &LoadBalancer,
        domains: Vec<String>,
    ) -> Https {
        let name = &balancer.name;
        for id in &balancer.certificate_ids {
            match self.client.account_certificate(id).await {
                Ok(certificate) if self.is_wanted(&certificate, &domains) => {
                    return Https::with(certificate, domains);
                }
                Ok(_) => {}
                Err(error) => {
                    self.note_unchecked(&format!(
                        "the certificate of {name}. {error}. {STAYS}, so compare it with your \
                         domains at {}/settings",
                        balancer.page()
                    ));
                    return Https { domains, certificate: None };
                }
            }
        }

        if self.args.asks_for_https() {
            let wanted = match &self.args.certificate {
                Some(certificate) => format!("{certificate:?} for your domains"),
                None => format!("for {}", domains.join(" and ")),
            };
            let change = if balancer.certificate_ids.is_empty() {
                "add an HTTPS rule with"
            } else {
                "give its HTTPS rule"
            };
            self.warn(&format!(
                "{name} has no valid certificate {wanted}, and {STAYS}. At {}/settings, {change} a \
                 certificate for all names of your site, with automatic DNS records off",
                balancer.page()
            ));
        }
        Https { domains, certificate: None }
    }

    fn is_wanted(&self, certificate: &AccountCertificate, domains: &[String]) -> bool {
        let is_named =
            self.args.certificate.as_ref().is_none_or(|name| certificate.is_called(name));
        let may_cover = certificate.domains.is_empty()
            || domains.iter().all(|domain| certificate.covers(domain));
        is_named && may_cover && certificate.is_usable(self.client.clock().now())
    }

    fn note_unchecked(&self, what: &str) {
        self.console.note(&safe(&format!("note: did not check {what}"), self.console.style));
    }
}

pub fn distinct(domains: &[String]) -> Vec<String> {
    let mut distinct = Vec::new();
    for domain in domains {
        if !distinct.contains(domain) {
            distinct.push(domain.clone());
        }
    }
    distinct
}
