//! The certificates of a cluster's load balancer. They change rarely, so each is read four times a
//! day.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;

use crate::io::cloud::digitalocean::Client;
use crate::io::cloud::{Cloud, CloudError};
use crate::model::cluster::{Certificate, Observation};
use crate::model::findings::Notice;

const INTERVAL: Duration = Duration::from_hours(6);
const RETRY_INTERVAL: Duration = Duration::from_secs(3600);

#[derive(Debug, Default)]
pub(crate) struct CertificateWatch {
    /// The certificates by ID. A renewal changes the ID, so a replaced one is forgotten at once.
    known: BTreeMap<String, KnownCertificate>,
}

#[derive(Debug, Default)]
struct KnownCertificate {
    /// The last response, which still counts after an error.
    certificate: Option<Certificate>,
    error: Option<CloudError>,
    due_at: Timestamp,
}

impl KnownCertificate {
    fn update(&mut self, response: Result<Certificate, CloudError>, now: Timestamp) {
        let is_transient = response.as_ref().is_err_and(CloudError::is_transient);
        let wait = if is_transient { RETRY_INTERVAL } else { INTERVAL };
        self.due_at = now.checked_add(wait).unwrap_or(now);

        match response {
            Ok(certificate) => {
                self.certificate = Some(certificate);
                self.error = None;
            }
            Err(error) => self.error = Some(error),
        }
    }
}

impl CertificateWatch {
    /// Reads those certificates of the observation's load balancer that are due.
    pub async fn check(&mut self, client: &Client, observation: &Observation) -> Vec<Notice> {
        let ids = match &observation.load_balancer {
            Some(balancer) => balancer.certificate_ids.clone(),
            None => BTreeSet::new(),
        };
        self.known.retain(|id, _| ids.contains(id));

        let now = client.clock().now();
        for id in ids {
            let known = self.known.entry(id.clone()).or_default();
            if now >= known.due_at {
                known.update(client.certificate(&id).await, now);
            }
        }

        self.known
            .values()
            .filter_map(|known| Notice::of_certificate(known.certificate.as_ref()?, now))
            .collect()
    }

    /// Returns why a certificate could not be read.
    pub fn error(&self) -> Option<&CloudError> {
        self.known.values().find_map(|known| known.error.as_ref())
    }
}
