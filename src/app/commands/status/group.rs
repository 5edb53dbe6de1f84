//! The status of a group that is only watched, or of the whole account. It has no decision.

use std::fmt::Write;
use std::sync::Arc;

use serde_json::{Map, Value, json};

use super::StatusOutput;
use crate::app::commands::text;
use crate::app::program::console::{Ink, Style, safe};
use crate::app::program::subject::{Subject, WatchedGroup};
use crate::io::cloud::CloudError;
use crate::model::cluster::{Group, Member, Metric, Observation, plural};
use crate::model::findings::{group_findings, watched_findings};
use crate::model::policy::Policy;

const METRICS: [Metric; 4] = [Metric::Errors, Metric::Cpu, Metric::Memory, Metric::Disk];

pub async fn status(watched: &WatchedGroup, style: Style) -> Result<StatusOutput, CloudError> {
    let observation = watched.read(Some(&METRICS)).await?;
    let (mut document, mut text) = describe(&watched.group, &observation, watched, style);
    let init = watched.init_command().await.filter(|_| watched.group.manager.is_none());
    document["init"] = json!(init);
    if watched.is_account() {
        (document["groups"], text) = describe_account(&observation, watched, style).await;
    } else {
        let advice = init.map(|command| format!(" To autoscale it, run `{command}`.")).unwrap_or_default();
        let _ = writeln!(text, "It is only watched here.{}", safe(&advice, style));
    }
    Ok((document, text, Arc::new(observation)))
}

/// Describes each group, and then the sum.
async fn describe_account(all: &Observation, watched: &WatchedGroup, style: Style) -> (Value, String) {
    let parts = watched.parts().await;
    let (documents, texts): (Vec<Value>, Vec<String>) =
        parts.iter().map(|(group, observation)| describe(group, observation, watched, style)).unzip();
    let mut text = texts.iter().fold(String::new(), |all, text| all + text.trim_end() + "\n\n");
    let (count, cost) = (plural(all.count(), "droplet"), text::cost(all.cost()));
    let advice =
        if watched.account.hides_clusters { "" } else { " No cluster is configured: `dropscale init` sets one up." };
    let _ = writeln!(text, "The account has {count}, {cost}.{advice}");
    let unread = all.members.iter().filter(|member| !member.is_sampled && !member.is_off()).count();
    if unread > 0 && !watched.is_yielding().await {
        let _ =
            writeln!(text, "The metrics of {} were not read. --cluster shows one group.", plural(unread, "droplet"));
    }
    (documents.into(), text)
}

fn describe(group: &Group, observation: &Observation, watched: &WatchedGroup, style: Style) -> (Value, String) {
    let spec = Subject::Group(watched).spec();
    let findings = watched_findings(observation, spec, &Policy::watched(group, &spec.timing));
    let document = json!({
        "group": group.name,
        "description": group.describe(),
        "dropletCount": observation.count(),
        "droplets": observation.members.iter().map(droplet_document).collect::<Vec<_>>(),
        "findings": findings,
        "at": observation.at,
    });
    let (count, cost) = (plural(observation.count(), "droplet"), text::cost(observation.cost()));
    let (name, kind) = (style.paint(Ink::Strong, &safe(&group.name, style)), safe(&group.describe(), style));
    let mut text = format!("{name}  {count}, {cost}, {kind}\n\n");
    if !observation.members.is_empty() {
        let _ = writeln!(text, "{}", text::members(observation, &[], style).without("ROLE").render(style));
    }
    for found in group_findings(&findings) {
        let (word, ink) = text::level(found.level());
        let _ = writeln!(text, "{}: {}", style.paint(ink, word), safe(&found.text(), style));
    }
    (document, text)
}

fn droplet_document(member: &Member) -> Value {
    let readings = member.readings.iter();
    let metrics: Map<String, Value> =
        readings.map(|(metric, it)| (metric.key().to_owned(), json!({ "value": it.value, "at": it.at }))).collect();
    let (droplet, monthly) = (&member.droplet, member.droplet.size.price.map(|price| price.monthly));
    json!({ "name": droplet.name, "id": droplet.id, "status": droplet.status, "health": member.health_now(), "monthly": monthly, "metrics": metrics })
}
