//! The status of a group that is only watched. It has no decision.

use std::fmt::Write;
use std::sync::Arc;

use serde_json::{Map, Value, json};

use super::StatusOutput;
use crate::cloud::CloudError;
use crate::cluster::{Member, Metric, plural};
use crate::commands::text;
use crate::findings::{group_findings, watched_findings};
use crate::program::console::{Ink, Style, safe};
use crate::program::subject::{Subject, WatchedGroup};

const METRICS: [Metric; 4] = [Metric::Errors, Metric::Cpu, Metric::Memory, Metric::Disk];

pub async fn status(watched: &WatchedGroup, style: Style) -> Result<StatusOutput, CloudError> {
    let (observation, subject, group) = (watched.read(Some(&METRICS)).await?, Subject::Group(watched), &watched.group);
    let findings = watched_findings(&observation, subject.spec(), subject.policy());
    let init = watched.init_command().await.filter(|_| group.manager.is_none());
    let droplet = |member: &Member| {
        let metrics: Map<String, Value> = member
            .readings
            .iter()
            .map(|(metric, it)| (metric.key().to_owned(), json!({ "value": it.value, "at": it.at })))
            .collect();
        let (droplet, monthly) = (&member.droplet, member.droplet.size.price.map(|price| price.monthly));
        json!({ "name": droplet.name, "id": droplet.id, "status": droplet.status, "health": member.health_now(), "monthly": monthly, "metrics": metrics })
    };
    let document = json!({
        "group": group.name,
        "description": group.describe(),
        "dropletCount": observation.count(),
        "droplets": observation.members.iter().map(droplet).collect::<Vec<_>>(),
        "findings": findings,
        "init": init,
        "at": observation.at,
    });
    let (count, cost) = (plural(observation.count(), "droplet"), text::cost(observation.cost()));
    let (name, kind) = (style.paint(Ink::Strong, &safe(&group.name, style)), safe(&group.describe(), style));
    let table = text::members(&observation, &[], style).without("ROLE").render(style);
    let mut text = format!("{name}  {count}, {cost}, {kind}\n\n{table}\n");
    for found in group_findings(&findings) {
        let (word, ink) = text::level(found.level());
        let _ = writeln!(text, "{}: {}", style.paint(ink, word), safe(&found.text(), style));
    }
    let advice = init.map(|command| format!(" To autoscale it, run `{command}`.")).unwrap_or_default();
    let _ = writeln!(text, "It is only watched here.{}", safe(&advice, style));
    Ok((document, text, Arc::new(observation)))
}
