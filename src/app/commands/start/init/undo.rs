//! `init --undo`: removes the tags that dropscale keeps for a cluster, and says what stays.

use std::fmt::Write;
use std::sync::Arc;

use serde_json::{Value, json};

use super::InitArgs;
use crate::app::commands::scaling::pause::show_dry_run;
use crate::app::commands::scaling::scale::confirm;
use crate::app::commands::text;
use crate::app::program::console::{Console, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::options::OutputFormat;
use crate::app::program::session::{Session, random_nonces};
use crate::control::setup::{SNAPSHOT_MONTHLY_PER_GB, TagRemoval, UndoError};
use crate::model::cluster::{ClusterSpec, Image, LoadBalancer, Observation, PROTECT_TAG, Version};
use crate::util::amount::plural;

impl From<UndoError> for Failure {
    fn from(error: UndoError) -> Self {
        match error {
            UndoError::Refused(refusal) => refusal.into(),
            UndoError::Cloud(error) => error.into(),
            UndoError::Failed(_) => Self::new(Exit::Failed, &error),
            _ => Self::new(Exit::Refused, &error),
        }
    }
}

pub async fn undo(args: &InitArgs, session: &Session, console: Console) -> Result<Exit, Failure> {
    let spec = session.spec();
    let removal = plan(args, session, console).await?;
    if console.format == OutputFormat::Text {
        let lines = describe_plan(&removal, spec);
        let text: String = lines.iter().map(|line| safe(line, console.style) + "\n").collect();
        console.print(&text)?;
    }

    let requests = removal.requests();
    if !requests.is_empty() {
        if show_dry_run(requests, session, console)? {
            return Ok(Exit::Done);
        }
        confirm(args.yes, &question(&removal), console)?;
        removal.carry_out(&Arc::new(session.cloud.strict()), spec, &random_nonces()).await?;
    }

    let message = describe_result(&removal, session);
    console.show(
        || document(&message, &removal, spec),
        || format!("{}\n", safe(&message, console.style)),
    )?;
    Ok(Exit::Done)
}

async fn plan(args: &InitArgs, session: &Session, console: Console) -> Result<TagRemoval, Failure> {
    let spec = session.spec();
    let prefixes = session.config.clusters.iter().map(|cluster| &cluster.spec.clone_prefix);
    let shares_prefix = prefixes.filter(|prefix| **prefix == spec.clone_prefix).count() > 1;

    let databases = session.client.databases().await?;
    let removal = TagRemoval::plan(
        session.client.clone(),
        session.hooks.clone(),
        spec,
        args.keep_clones,
        shares_prefix,
        databases.as_deref().unwrap_or_default(),
    )
    .await?;

    if databases.is_none() && removal.removed.iter().any(|tag| spec.is_named_by_tag(tag)) {
        console.warn(
            "the token lacks the scope database:read. Check that no managed database trusts a tag \
             that is removed",
        );
    }
    Ok(removal)
}

fn question(removal: &TagRemoval) -> String {
    let clones = plural(removal.protected.len(), "clone");
    let tags = plural(removal.removed.len(), "tag");
    if removal.protected.is_empty() {
        format!("Remove {tags}?")
    } else if removal.removed.is_empty() {
        format!("Protect {clones}?")
    } else {
        format!("Protect {clones}, and remove {tags}?")
    }
}

fn describe_plan(removal: &TagRemoval, spec: &ClusterSpec) -> Vec<String> {
    let TagRemoval { removed, kept, protected, observation, .. } = removal;
    let mut lines: Vec<String> = removed.iter().map(|tag| format!("Remove {tag}")).collect();
    lines.extend(kept.iter().map(|(tag, why)| format!("Keep {tag}: {why}")));
    for clone in protected {
        lines.push(format!(
            "Add {PROTECT_TAG} to {}: it keeps its ownership tag, and must never be deleted",
            clone.name
        ));
    }

    if let Ok(Version { image, size }) = observation.version_in_use(spec) {
        let name = observation.image_name(image);
        lines.push(format!("The version in use is {name} (image {image}, {size})."));
    }
    lines.extend(describe_rest(observation, spec));
    lines
}

fn describe_result(removal: &TagRemoval, session: &Session) -> String {
    let mut message = match removal.removed.len() {
        0 => "There is no tag to remove".to_owned(),
        count => format!("Removed {}", plural(count, "tag")),
    };
    if !removal.protected.is_empty() {
        let clones = plural(removal.protected.len(), "clone");
        let _ = write!(message, ". Protected {clones} with the tag {PROTECT_TAG}");
    }
    if let Some(file) = &session.config.file {
        let name = &session.spec().name;
        let _ = write!(message, ". To finish, delete [clusters.{name}] from {}", file.display());
    }
    message
}

fn document(message: &str, removal: &TagRemoval, spec: &ClusterSpec) -> Value {
    let kept: Vec<Value> = removal
        .kept
        .iter()
        .map(|(tag, why)| json!({ "tag": tag, "reason": why.to_string() }))
        .collect();
    let balancer_price = removal.observation.load_balancer.as_ref().and_then(LoadBalancer::price);
    let monthly = json!({
        "droplets": removal.observation.cost().monthly,
        "load_balancer": balancer_price.map(|price| price.monthly),
    });
    json!({
        "success": true,
        "msg": message,
        "removed": removal.removed,
        "kept": kept,
        "protected": removal.protected.iter().map(|clone| clone.id).collect::<Vec<_>>(),
        "version": removal.observation.version_in_use(spec).ok(),
        "monthly": monthly,
    })
}

/// Says what stays, and what it costs.
fn describe_rest(observation: &Observation, spec: &ClusterSpec) -> Vec<String> {
    let droplets = plural(observation.count(), "droplet");
    let mut lines = vec![
        "These stay, and go on costing:".to_owned(),
        format!("  {droplets} with the tag {}: {}", spec.tag, text::cost(observation.cost())),
    ];

    if let Some(balancer) = &observation.load_balancer {
        let price = text::price(balancer.price());
        lines.push(format!("  the load balancer {}: {price}", balancer.name));
    }
    for image in observation.snapshots.iter() {
        if is_of_cluster(image, observation, spec) {
            let name = &image.name;
            lines.push(format!("  the snapshot {name}: ${SNAPSHOT_MONTHLY_PER_GB}/mo for each GB"));
        }
    }
    lines
}

fn is_of_cluster(image: &Image, observation: &Observation, spec: &ClusterSpec) -> bool {
    let was_released =
        observation.release_records.iter().any(|record| record.version.image == image.id);
    let mut in_use = observation.snapshot.iter().chain(&observation.other_snapshot);
    let is_in_use = in_use.any(|snapshot| snapshot.id == image.id);
    was_released || is_in_use || image.name == spec.snapshot || observation.is_of_base(image)
}
