//! Chooses the certificate of a new load balancer, orders it if it is missing, and waits for it.
//! Certificates are free and can fail, so this comes before every step that is billed.

use std::time::Duration;

use jiff::Timestamp;

use super::builder::{Delays, search};
use super::domain::without_redundant;
use super::names::{resource_name, unused};
use super::proposal::Wanted;
use crate::io::cloud::digitalocean::Client;
use crate::io::cloud::{
    AccountCertificate, CertificateState, Cloud, CloudError, CloudErrorKind, NewCertificate,
};
use crate::model::cluster::{elapsed, format_duration};
use crate::util::suggest::did_you_mean;

/// How long to wait for a certificate. DigitalOcean retries an order three times, 20 minutes apart.
const ISSUE_TIMEOUT: Duration = Duration::from_mins(65);
/// After this time, the first attempt has probably failed.
const USUAL_ISSUE_TIME: Duration = Duration::from_secs(180);
const REPORT_INTERVAL: Duration = Duration::from_secs(30);
const LATE_REPORT_INTERVAL: Duration = Duration::from_secs(300);

const UPLOAD_ADVICE: &str = "If your DNS is elsewhere, upload a certificate in the control panel \
                             under Settings > Security, and pass --certificate NAME";

const LATE_ADVICE: &str = "DigitalOcean retries every 20 minutes. Check that the domain uses its \
                           name servers. You can stop, and continue later with the same command";

pub(crate) type WantedCertificate = Wanted<AccountCertificate, NewCertificate>;

#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub(crate) enum CertificateError {
    #[error("{}", .0.explain())]
    Cloud(#[from] CloudError),
    #[error(
        "there is no certificate {name:?}{suggestion}. `doctl compute certificate list` shows \
         those of your account"
    )]
    Unknown { name: String, suggestion: String },
    #[error(
        "the certificate {0:?} has expired. Choose another one with --certificate, or order one \
         with --domain alone"
    )]
    Expired(String),
    #[error(
        "the certificate {name:?} does not cover {domain}, only {}. Choose another one",
        covered.join(", ")
    )]
    NotCovering { name: String, domain: String, covered: Vec<String> },
    #[error(
        "{0} is not in this account's DNS, so DigitalOcean cannot order a certificate for it. \
         {UPLOAD_ADVICE}"
    )]
    DnsElsewhere(String),
    #[error("cannot order the certificate. {0}. {UPLOAD_ADVICE}")]
    Rejected(CloudError),
    #[error(
        "Let's Encrypt has not issued the certificate {name:?}, so no load balancer was created. \
         Check that the domain uses DigitalOcean's name servers, and that no CAA record excludes \
         letsencrypt.org. Then run `doctl compute certificate delete {id}`, and the same command \
         again. {UPLOAD_ADVICE}"
    )]
    Failed { name: String, id: String },
    #[error(
        "the certificate {0:?} is still pending after an hour, so no load balancer was created. \
         Check that the domain uses DigitalOcean's name servers, and run the same command again \
         to continue"
    )]
    Pending(String),
}

impl CertificateError {
    fn failed(certificate: &AccountCertificate) -> Self {
        Self::Failed { name: certificate.name.clone(), id: certificate.id.clone() }
    }
}

/// Returns the certificate that the user has named, unless it is known not to serve the domains.
pub(crate) fn named_certificate(
    all: &[AccountCertificate],
    name: &str,
    domains: &[String],
    now: Timestamp,
) -> Result<AccountCertificate, CertificateError> {
    let Some(certificate) = find_named(all, name) else {
        let suggestion = did_you_mean(name, all.iter().map(|other| other.name.as_str()));
        return Err(CertificateError::Unknown { name: name.to_owned(), suggestion });
    };

    if certificate.state == CertificateState::Failed {
        return Err(CertificateError::failed(certificate));
    }
    if !certificate.is_usable(now) {
        return Err(CertificateError::Expired(certificate.name.clone()));
    }
    if !certificate.domains.is_empty()
        && let Some(domain) = domains.iter().find(|domain| !certificate.covers(domain))
    {
        return Err(CertificateError::NotCovering {
            name: certificate.name.clone(),
            domain: domain.clone(),
            covered: certificate.domains.clone(),
        });
    }
    Ok(certificate.clone())
}

/// Returns a certificate from Let's Encrypt that covers all domains, or else the one to order.
pub(crate) fn propose_certificate(
    all: &[AccountCertificate],
    domains: &[String],
    cluster_tag: &str,
    now: Timestamp,
) -> Result<WantedCertificate, CertificateError> {
    let covering =
        all.iter().filter(|certificate| certificate.is_managed && covers_all(certificate, domains));
    let usable = covering.clone().filter(|certificate| certificate.is_usable(now));
    if let Some(certificate) = usable.max_by_key(|certificate| certificate.expires_at) {
        return Ok(Wanted::Found(certificate.clone()));
    }

    // Repeating a failed order would pile up certificates, and use up the limits of Let's Encrypt.
    let name = resource_name(cluster_tag, "cert");
    let domains = without_redundant(domains);
    for certificate in covering {
        let is_same_order =
            certificate.name.starts_with(&name) && certificate.domains.len() == domains.len();
        if is_same_order && certificate.state == CertificateState::Failed {
            return Err(CertificateError::failed(certificate));
        }
    }

    // Names are unique, so DigitalOcean rejects this order if a stale list hides an earlier one.
    let name = unused(&name, |name| find_named(all, name).is_some());
    Ok(Wanted::Missing(NewCertificate { name, domains }))
}

fn covers_all(certificate: &AccountCertificate, domains: &[String]) -> bool {
    domains.iter().all(|domain| certificate.covers(domain))
}

fn find_named<'a>(all: &'a [AccountCertificate], name: &str) -> Option<&'a AccountCertificate> {
    all.iter()
        .filter(|certificate| certificate.is_called(name))
        .max_by_key(|certificate| certificate.expires_at)
}

/// Orders the certificate if it is missing, and returns it once it is issued.
pub(crate) async fn obtain_certificate(
    client: &Client,
    wanted: &WantedCertificate,
    report: &dyn Fn(&str),
) -> Result<AccountCertificate, CertificateError> {
    let certificate = match wanted {
        Wanted::Found(certificate) => certificate.clone(),
        Wanted::Missing(request) => order(client, request, report).await?,
    };
    wait_until_issued(client, certificate, report).await
}

async fn order(
    client: &Client,
    request: &NewCertificate,
    report: &dyn Fn(&str),
) -> Result<AccountCertificate, CertificateError> {
    if let Some(certificate) = find_order(client, request).await? {
        return Ok(certificate);
    }

    report(&format!("Ordering certificate {}", request.name));
    let error = match client.order_certificate(request).await {
        Ok(certificate) => return Ok(certificate),
        Err(error) => error,
    };
    if error.may_have_succeeded() {
        return Ok(search(client, report, &error, || find_order(client, request)).await?);
    }

    let is_rejected = matches!(error.kind, CloudErrorKind::Rejected | CloudErrorKind::NotFound);
    let is_forbidden = error.status == Some(403);
    if is_rejected && !is_forbidden {
        // The order of another run may have taken the name.
        let other_order = find_order(client, request).await?;
        let certificate = other_order.ok_or(CertificateError::Rejected(error))?;
        client.forget_refused_order(request);
        return Ok(certificate);
    }
    Err(error.into())
}

async fn find_order(
    client: &Client,
    request: &NewCertificate,
) -> Result<Option<AccountCertificate>, CloudError> {
    let all = client.certificates().await?;
    Ok(all.into_iter().find(|certificate| {
        certificate.name == request.name && covers_all(certificate, &request.domains)
    }))
}

async fn wait_until_issued(
    client: &Client,
    mut certificate: AccountCertificate,
    report: &dyn Fn(&str),
) -> Result<AccountCertificate, CertificateError> {
    let started_at = client.clock().now();
    let mut delays = Delays::default();
    let mut next_report = Duration::ZERO;
    loop {
        if let Some(current) = refresh(client, &certificate).await? {
            certificate = current;
        }
        match certificate.state {
            CertificateState::Issued => return Ok(certificate),
            CertificateState::Failed => return Err(CertificateError::failed(&certificate)),
            CertificateState::Pending => {}
        }

        let waited = elapsed(started_at, client.clock().now());
        if waited >= ISSUE_TIMEOUT {
            return Err(CertificateError::Pending(certificate.name));
        }
        if waited >= next_report {
            let left = format_duration(ISSUE_TIMEOUT.saturating_sub(waited));
            let waiting =
                format!("Waiting up to {left} for Let's Encrypt to issue {}", certificate.name);
            if waited < USUAL_ISSUE_TIME {
                report(&waiting);
                next_report = waited + REPORT_INTERVAL;
            } else {
                report(&format!("{waiting}. {LATE_ADVICE}"));
                next_report = waited + LATE_REPORT_INTERVAL;
            }
        }
        delays.wait().await;
    }
}

/// Reads a certificate again, by name if its ID has changed. Returns `None` after a stale read.
async fn refresh(
    client: &Client,
    known: &AccountCertificate,
) -> Result<Option<AccountCertificate>, CloudError> {
    match client.account_certificate(&known.id).await {
        Err(error) if error.is_not_found() => {
            Ok(find_named(&client.certificates().await?, &known.name).cloned())
        }
        current => current.map(Some),
    }
}
