//! `init --undo`: removes the tags that dropscale keeps for a cluster, and says what stays.

use std::fmt::Write;
use std::sync::Arc;

use serde_json::json;

use super::InitArgs;
use crate::app::commands::pause::show_dry_run;
use crate::app::commands::scale::confirm;
use crate::app::commands::text;
use crate::app::program::console::{Console, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::options::OutputFormat;
use crate::app::program::session::{Session, random_nonces};
use crate::control::setup::{SNAPSHOT_MONTHLY_PER_GB, TagRemoval, UndoError};
use crate::io::cloud::ApiRequest;
use crate::model::cluster::{ClusterSpec, Observation, Price, plural};

impl From<UndoError> for Failure {
    fn from(error: UndoError) -> Self {
        match error {
            UndoError::Refused(refusal) => refusal.into(),
            UndoError::Cloud(error) => error.into(),
            UndoError::Failed(_) => Self::new(Exit::Failed, error.to_string()),
            _ => Self::new(Exit::Refused, error.to_string()),
        }
    }
}

pub async fn undo(args: &InitArgs, session: &Session, console: Console) -> Result<Exit, Failure> {
    let spec = session.spec();
    let has_twin = session
        .config
        .clusters
        .iter()
        .filter(|other| other.spec.clone_prefix == spec.clone_prefix)
        .count()
        > 1;
    let databases = session.client.databases().await?;
    let known = databases.as_deref().unwrap_or_default();
    let removal = TagRemoval::plan(
        session.client.clone(),
        session.hooks.clone(),
        spec,
        args.keep_clones,
        has_twin,
        known,
    )
    .await?;
    if databases.is_none() && removal.removed.iter().any(|tag| spec.is_named_by_tag(tag)) {
        console.warn(
            "the token lacks the scope database:read. Check that no managed database trusts a tag \
             that is removed",
        );
    }
    let (removed, observation) = (&removal.removed, &removal.observation);
    let balancer = observation.load_balancer.as_ref();
    let balancer_price =
        balancer.and_then(|it| it.price(session.client.balancer_details(&it.id).billing));
    let version = observation.version_in_use(spec).ok();
    if console.format == OutputFormat::Text {
        let mut lines: Vec<String> = removed.iter().map(|tag| format!("Remove {tag}")).collect();
        lines.extend(removal.kept.iter().map(|(tag, why)| format!("Keep {tag}: {why}")));
        lines.extend(version.as_ref().map(|it| {
            format!(
                "The version in use is {} (image {}, {}).",
                observation.image_name(it.image),
                it.image,
                it.size
            )
        }));
        lines.extend(describe_rest(observation, spec, balancer_price));
        console.print(
            &lines
                .iter()
                .fold(String::new(), |text, line| text + &safe(line, console.style) + "\n"),
        )?;
    }
    if !removed.is_empty() {
        if show_dry_run(removed.iter().map(|tag| ApiRequest::delete_tag(tag)), session, console)? {
            return Ok(Exit::Done);
        }
        confirm(args.yes, &format!("Remove {}?", plural(removed.len(), "tag")), console)?;
        removal.carry_out(&Arc::new(session.cloud.strict()), spec, &random_nonces()).await?;
    }
    let mut message = if removed.is_empty() {
        "There is no tag to remove".to_owned()
    } else {
        format!("Removed {}", plural(removed.len(), "tag"))
    };
    if let Some(file) = &session.config.file {
        let _ =
            write!(message, ". To finish, delete [clusters.{}] from {}", spec.name, file.display());
    }
    let document = || {
        let kept: Vec<_> = removal
            .kept
            .iter()
            .map(|(tag, why)| json!({ "tag": tag, "reason": why.to_string() }))
            .collect();
        let balancer = balancer_price.map(|price| price.monthly);
        let monthly = json!({ "droplets": observation.cost().monthly, "load_balancer": balancer });
        json!({ "success": true, "msg": message, "removed": removed, "kept": kept, "version": version, "monthly": monthly })
    };
    console.show(document, || format!("{}\n", safe(&message, console.style)))?;
    Ok(Exit::Done)
}

/// Says what stays, and what it costs.
fn describe_rest(
    observation: &Observation,
    spec: &ClusterSpec,
    balancer_price: Option<Price>,
) -> Vec<String> {
    let mut lines = vec!["These stay, and go on costing:".to_owned()];
    lines.push(format!(
        "  {} with the tag {}: {}",
        plural(observation.count(), "droplet"),
        spec.tag,
        text::cost(observation.cost())
    ));
    lines.extend(
        observation
            .load_balancer
            .iter()
            .map(|it| format!("  the load balancer {}: {}", it.name, text::price(balancer_price))),
    );
    let released = observation.release_records.iter().map(|record| record.version.image);
    let used: Vec<u64> = released
        .chain(
            [&observation.snapshot, &observation.other_snapshot]
                .into_iter()
                .flatten()
                .map(|it| it.id),
        )
        .collect();
    let snapshots = observation.snapshots.iter().filter(|it| {
        used.contains(&it.id) || it.name == spec.snapshot || observation.is_of_base(it)
    });
    lines.extend(snapshots.map(|image| {
        format!("  the snapshot {}: ${SNAPSHOT_MONTHLY_PER_GB}/mo for each GB", image.name)
    }));
    lines
}
