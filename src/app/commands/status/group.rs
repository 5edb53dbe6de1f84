//! The status of a group that is only watched, or of the whole account. It has no decision.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;

use serde_json::{Map, Value, json};

use super::StatusOutput;
use crate::app::commands::text;
use crate::app::program::console::{Ink, Style, safe};
use crate::app::program::subject::{Subject, WatchedGroup};
use crate::control::observe::CertificateWatch;
use crate::io::cloud::CloudError;
use crate::io::cloud::digitalocean::Client;
use crate::model::cluster::{Group, LoadBalancerId, Member, Metric, Observation, plural};
use crate::model::findings::{CertificateProblem, Level, group_findings, watched_findings};
use crate::model::policy::Policy;

const METRICS: [Metric; 4] = [Metric::Errors, Metric::Cpu, Metric::Memory, Metric::Disk];

/// The certificates of each load balancer, which `--watch` keeps between refreshes.
#[derive(Default)]
pub struct Certificates(BTreeMap<LoadBalancerId, CertificateWatch>);

impl Certificates {
    async fn check(
        &mut self,
        client: &Client,
        observation: &Observation,
    ) -> Vec<CertificateProblem> {
        let Some(balancer) = &observation.load_balancer else { return Vec::new() };
        let watch = self.0.entry(balancer.id.clone()).or_default();
        let mut problems = watch.check(client, observation).await;
        if let Some(error) = watch.error() {
            problems.push(CertificateProblem {
                level: Level::Info,
                what: format!("the certificate was not checked ({error})"),
                solution: "see when it expires in the control panel",
            });
        }
        problems
    }
}

pub async fn status(
    watched: &WatchedGroup,
    certificates: &mut Certificates,
    style: Style,
) -> Result<StatusOutput, CloudError> {
    let observation = watched.read(Some(&METRICS)).await?;
    let (mut document, mut text) =
        describe(&watched.group, &observation, watched, certificates, style).await;
    let init = watched.init_command().await.filter(|_| watched.group.manager.is_none());
    document["init"] = json!(init);
    if watched.is_account() {
        (document["groups"], text) =
            describe_account(&observation, watched, certificates, style).await;
    } else {
        let advice =
            init.map(|command| format!(" To autoscale it, run `{command}`.")).unwrap_or_default();
        let _ = writeln!(text, "It is only watched here.{}", safe(&advice, style));
    }
    Ok((document, text, Arc::new(observation)))
}

/// Describes each group, and then the sum.
async fn describe_account(
    all: &Observation,
    watched: &WatchedGroup,
    certificates: &mut Certificates,
    style: Style,
) -> (Value, String) {
    let mut documents = Vec::new();
    let mut text = String::new();
    for (group, observation) in watched.parts().await {
        let (document, part) = describe(&group, &observation, watched, certificates, style).await;
        documents.push(document);
        let _ = writeln!(text, "{}\n", part.trim_end());
    }

    let (count, cost) = (plural(all.count(), "droplet"), text::cost(all.cost()));
    let advice = if watched.account.hides_clusters {
        ""
    } else {
        " No cluster is configured: `dropscale init` sets one up."
    };
    let _ = writeln!(text, "The account has {count}, {cost}.{advice}");
    let unread = all.members.iter().filter(|member| !member.is_sampled && !member.is_off()).count();
    if unread > 0 && !watched.is_yielding().await {
        let _ = writeln!(
            text,
            "The metrics of {} were not read. --cluster shows one group.",
            plural(unread, "droplet")
        );
    }
    (documents.into(), text)
}

async fn describe(
    group: &Group,
    observation: &Observation,
    watched: &WatchedGroup,
    certificates: &mut Certificates,
    style: Style,
) -> (Value, String) {
    let spec = Subject::Group(watched).spec();
    let findings = watched_findings(observation, spec, &Policy::watched(group, &spec.timing));
    let certificates = certificates.check(&watched.account.client, observation).await;

    let mut all_findings: Vec<Value> = findings.iter().map(|finding| json!(finding)).collect();
    all_findings.extend(certificates.iter().map(CertificateProblem::to_json));
    let document = json!({
        "group": group.name,
        "description": group.describe(),
        "dropletCount": observation.count(),
        "droplets": observation.members.iter().map(droplet_document).collect::<Vec<_>>(),
        "findings": all_findings,
        "at": observation.at,
    });
    let (count, cost) = (plural(observation.count(), "droplet"), text::cost(observation.cost()));
    let (name, kind) =
        (style.paint(Ink::Strong, &safe(&group.name, style)), safe(&group.describe(), style));
    let mut text = format!("{name}  {count}, {cost}, {kind}\n\n");
    if !observation.members.is_empty() {
        let _ = writeln!(
            text,
            "{}",
            text::members(observation, &[], style).without("ROLE").render(style)
        );
    }
    let groups = group_findings(&findings).into_iter().map(|group| (group.level(), group.text()));
    for (level, found) in
        certificates.iter().map(|problem| (problem.level, problem.text())).chain(groups)
    {
        let (word, ink) = text::level(level);
        let _ = writeln!(text, "{}: {}", style.paint(ink, word), safe(&found, style));
    }
    (document, text)
}

fn droplet_document(member: &Member) -> Value {
    let readings = member.readings.iter();
    let metrics: Map<String, Value> = readings
        .map(|(metric, it)| (metric.key().to_owned(), json!({ "value": it.value, "at": it.at })))
        .collect();
    let (droplet, monthly) =
        (&member.droplet, member.droplet.size.price.map(|price| price.monthly));
    json!({ "name": droplet.name, "id": droplet.id, "status": droplet.status, "health": member.health_now(), "monthly": monthly, "metrics": metrics })
}
