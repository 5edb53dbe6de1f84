//! The certificates of the load balancer. Only `doctor` says that they cannot be read, since the
//! scope is optional.

use super::unchecked::how_to_read;
use super::{Diagnosis, Topic};
use crate::control::observe::CertificateWatch;
use crate::io::cloud::digitalocean::Client;
use crate::model::cluster::Observation;
use crate::model::findings::Level;

pub(crate) async fn check_certificates(
    client: &Client,
    observation: &Observation,
) -> Vec<Diagnosis> {
    let mut watch = CertificateWatch::default();
    let problems = watch.check(client, observation).await;
    let mut found: Vec<Diagnosis> = problems.into_iter().map(Diagnosis::of_notice).collect();

    if let Some(error) = watch.error() {
        found.push(Diagnosis::new(
            Level::Info,
            Topic::LoadBalancer,
            format!("cannot read the load balancer's certificate: {error}"),
            "Nothing warns you before it expires.",
            how_to_read(error),
        ));
    }
    found
}
