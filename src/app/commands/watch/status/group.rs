//! The status of a group that is only watched, or of the whole account. It has no decision.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;

use serde_json::{Map, Value, json};

use super::StatusOutput;
use crate::app::commands::text;
use crate::app::program::console::{Style, safe};
use crate::app::program::subject::{Subject, WatchedGroup};
use crate::control::observe::CertificateWatch;
use crate::io::cloud::CloudError;
use crate::io::cloud::digitalocean::Client;
use crate::model::cluster::{
    Advice, Group, LoadBalancerId, Member, Metric, Observation, Resources, Timing, advise,
};
use crate::model::findings::{
    Level, Notice, NoticeKind, ProblemList, WatchedProblems, describe_missing_errors,
};
use crate::model::policy::Policy;
use crate::util::advice::dropscale;
use crate::util::amount::plural;
use crate::util::ink::Ink;

const METRICS: [Metric; 4] = [Metric::Errors, Metric::Cpu, Metric::Memory, Metric::Disk];

/// The certificates of each load balancer, which `--watch` keeps between refreshes.
#[derive(Default)]
pub struct Certificates(BTreeMap<LoadBalancerId, CertificateWatch>);

impl Certificates {
    async fn check(&mut self, client: &Client, observation: &Observation) -> Vec<Notice> {
        let Some(balancer) = &observation.load_balancer else { return Vec::new() };
        let watch = self.0.entry(balancer.id.clone()).or_default();
        let mut problems = watch.check(client, observation).await;
        if let Some(error) = watch.error() {
            problems.push(Notice::about_certificate(
                Level::Info,
                format!("the certificate was not checked ({error})"),
                "see when it expires in the control panel",
            ));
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
    let resources = watched.resources().await;
    let group = Group { name: watched.group.name.clone(), ..resources.group(&watched.group.id) };
    let mut reader = ProblemReader { watched, resources: &resources, certificates };
    let WatchedProblems { findings, mut notices } = reader.read(&group, &observation).await;

    let mut parts = Vec::new();
    if watched.is_account() {
        for (group, observation) in watched.parts().await {
            let WatchedProblems { findings, notices: own } =
                reader.read(&group, &observation).await;
            notices.extend(own.iter().filter(|it| it.kind == NoticeKind::GroupErrors).cloned());
            let problems = ProblemList::without_evaluation(&findings, own);
            parts.push(describe(&group, &observation, &problems, watched, style));
        }
    }
    let problems = ProblemList::without_evaluation(&findings, notices);
    let Description { mut document, text: group_text } =
        describe(&group, &observation, &problems, watched, style);

    let init_command = watched.init_command().await;
    let offered_command = if watched.group.manager.is_none() { init_command } else { None };
    document["init"] = json!(offered_command);

    let text = if watched.is_account() {
        document["groups"] = parts.iter().map(|part| part.document.clone()).collect();
        let mut text = outages(&problems, watched, style);
        for part in &parts {
            let _ = writeln!(text, "{}\n", part.text.trim_end());
        }
        text + &account_totals(&observation, watched, style).await
    } else {
        group_text + &only_watched_line(offered_command.as_deref(), style)
    };
    Ok(StatusOutput { document, text, observation: Arc::new(observation) })
}

struct ProblemReader<'a> {
    watched: &'a WatchedGroup,
    resources: &'a Resources,
    certificates: &'a mut Certificates,
}

impl ProblemReader<'_> {
    async fn read(&mut self, group: &Group, observation: &Observation) -> WatchedProblems {
        let spec = Subject::Group(self.watched).spec();
        let policy = Policy::watched(group, &spec.timing);
        let mut problems = WatchedProblems::find(group, self.resources, observation, spec, &policy);
        // The finding's own advice needs a cluster, so a notice for groups replaces it.
        if let Some(errors) = Notice::of_group_errors(group, &problems.findings) {
            problems.findings.retain(|finding| !errors.findings.contains(finding));
            problems.notices.push(errors);
        }

        let client = &self.watched.account.client;
        problems.notices.extend(self.certificates.check(client, observation).await);
        problems
    }
}

/// Returns the errors of the account, which would be lost among the tables of many groups.
fn outages(problems: &ProblemList, watched: &WatchedGroup, style: Style) -> String {
    let mut text = String::new();
    for problem in problems.iter().filter(|problem| problem.level == Level::Error) {
        let line = watched.account.command_flags.complete(problem.text());
        text += &text::finding_line(problem.level, &line, style);
    }
    if !text.is_empty() {
        text.push('\n');
    }
    text
}

fn only_watched_line(init_command: Option<&str>, style: Style) -> String {
    let advice = match init_command {
        Some(command) => safe(&format!(" To autoscale it, run `{command}`."), style),
        None => String::new(),
    };
    format!("It is only watched here.{advice}\n")
}

struct Description {
    document: Value,
    text: String,
}

/// Says what the account has, and what was not read.
async fn account_totals(all: &Observation, watched: &WatchedGroup, style: Style) -> String {
    let mut text = String::new();
    let count = plural(all.count(), "droplet");
    let cost = text::cost(all.cost());
    let advice = if watched.account.hides_clusters || watched.resources().await.has_only_pools() {
        Advice::default()
    } else {
        advise!(" No cluster is configured: {} sets one up.", dropscale("init"))
    };
    let advice = safe(&watched.account.command_flags.complete(advice), style);
    let _ = writeln!(text, "The account has {count}, {cost}.{advice}");

    let unread = all.members.iter().filter(|member| !member.is_sampled && !member.is_off()).count();
    if unread > 0 && !watched.is_yielding().await {
        let _ = writeln!(
            text,
            "The metrics of {} were not read. --cluster shows one group.",
            plural(unread, "droplet")
        );
    }
    text
}

fn describe(
    group: &Group,
    observation: &Observation,
    problems: &ProblemList,
    watched: &WatchedGroup,
    style: Style,
) -> Description {
    let timing = &Subject::Group(watched).spec().timing;
    let flags = &watched.account.command_flags;
    let document = json!({
        "group": group.name,
        "description": group.describe(),
        "dropletCount": observation.count(),
        "droplets": observation.members.iter().map(droplet_document).collect::<Vec<_>>(),
        "findings": problems.to_json(|text| flags.complete(text)),
        "at": observation.at,
    });

    let mut text = overview(group, observation, timing, style);
    for problem in problems.iter() {
        text += &text::finding_line(problem.level, &flags.complete(problem.text()), style);
    }
    Description { document, text }
}

/// Returns the headline of a group, and the table of its droplets.
fn overview(group: &Group, observation: &Observation, timing: &Timing, style: Style) -> String {
    let name = style.paint(Ink::Strong, &safe(&group.name, style));
    let count = plural(observation.count(), "droplet");
    let cost = text::cost(observation.cost());
    let kind = safe(&group.describe(), style);
    let missing = describe_missing_errors(group, observation, timing);
    let unread = missing.map_or_default(|why| format!(", {why}"));
    let mut text = format!("{name}  {count}, {cost}, {kind}{unread}\n\n");

    if !observation.members.is_empty() {
        let table = text::members(observation, &[], None, style).without("ROLE");
        let _ = writeln!(text, "{}", table.render(style));
    }
    text
}

fn droplet_document(member: &Member) -> Value {
    let mut metrics = Map::new();
    for (metric, reading) in &member.readings {
        let document = json!({ "value": reading.value, "at": reading.at });
        metrics.insert(metric.key().to_owned(), document);
    }

    let droplet = &member.droplet;
    let monthly = member.droplet.size.price.map(|price| price.monthly);
    json!({
        "name": droplet.name,
        "id": droplet.id,
        "status": droplet.status,
        "health": member.health_now(),
        "monthly": monthly,
        "metrics": metrics,
    })
}
