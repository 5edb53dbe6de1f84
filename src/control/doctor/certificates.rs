//! The certificates of the load balancer. Only `doctor` says that they cannot be read, since the
//! scope is optional.

use super::unchecked::how_to_read;
use super::{Diagnosis, Topic};
use crate::control::observe::CertificateWatch;
use crate::io::cloud::digitalocean::Client;
use crate::model::cluster::Observation;
use crate::model::findings::{CertificateProblem, Level};
use crate::util::text::capitalize;

pub(crate) async fn check_certificates(
    client: &Client,
    observation: &Observation,
) -> Vec<Diagnosis> {
    let mut watch = CertificateWatch::default();
    let explain = |CertificateProblem { level, what, solution }| {
        let consequence = "Browsers refuse the whole site without a valid certificate.";
        Diagnosis::new(level, Topic::LoadBalancer, what, consequence, capitalize(solution))
    };
    let mut found: Vec<Diagnosis> =
        watch.check(client, observation).await.into_iter().map(explain).collect();
    found.extend(watch.error().map(|error| {
        let solution = how_to_read(error);
        let problem = format!("cannot read the load balancer's certificate: {error}");
        Diagnosis::new(
            Level::Info,
            Topic::LoadBalancer,
            problem,
            "Nothing warns you before it expires.",
            solution,
        )
    }));
    found
}
