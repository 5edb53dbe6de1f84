//! What `deploy` says about older snapshots: those that it will delete, and afterwards those that
//! are left.

use serde_json::{Value, json};

use super::print_note;
use crate::app::commands::scaling::scale::Preview;
use crate::app::program::console::{Console, safe};
use crate::app::program::session::Session;
use crate::control::observe::{read_snapshot_uses, read_unneeded_snapshots};
use crate::control::scaling::Plan;
use crate::io::cloud::Cloud;
use crate::model::cluster::Observation;
use crate::model::release::{Deployment, UnneededSnapshot, unused_snapshots};

/// Adds the snapshots that a release would delete to its plan, and returns them.
pub async fn add_to_plan(
    plan: &mut Plan,
    deployment: &Deployment,
    observation: &Observation,
    session: &Session,
) -> Vec<UnneededSnapshot> {
    let policy = session.policy().in_force(observation);
    if policy.snapshots.keep.is_none() || deployment.is_rollback() {
        return Vec::new();
    }

    let uses = read_snapshot_uses(&*session.cloud).await;
    plan.add_deleted_snapshots(&uses, observation, session.spec(), &policy)
}

pub fn add_to_preview(preview: &mut Preview, deleted: &[UnneededSnapshot]) {
    preview.document["plan"]["deleted_snapshots"] = deleted.iter().map(document).collect();
}

fn document(snapshot: &UnneededSnapshot) -> Value {
    json!({ "id": snapshot.image.id, "name": snapshot.image.name, "monthly": snapshot.monthly })
}

/// Says what has become of the snapshots in the plan. Another machine may have made the last step,
/// so only the account knows.
pub async fn report_deletion(
    planned: &[UnneededSnapshot],
    has_succeeded: bool,
    session: &Session,
    console: Console,
) {
    if planned.is_empty() {
        return;
    }
    let listed = match session.cloud.snapshots().await {
        Ok(listed) => listed,
        Err(error) => {
            console.warn(&format!("cannot tell whether the older snapshots are deleted: {error}"));
            return;
        }
    };

    let (remaining, deleted): (Vec<_>, Vec<_>) = planned
        .iter()
        .partition(|snapshot| listed.iter().any(|image| image.id == snapshot.image.id));
    if !deleted.is_empty() {
        let names = UnneededSnapshot::names(deleted);
        print_note(format!("Deleted older snapshots: {names}"), session, console);
    }
    if has_succeeded && !remaining.is_empty() {
        let names = UnneededSnapshot::names(remaining);
        let why = find_obstacle(session).await;
        let text = format!(
            "these snapshots still exist, and the next release tries again: {names}. {why}"
        );
        console.warn(&safe(&text, console.style));
    }
}

async fn find_obstacle(session: &Session) -> String {
    if !session.client.may_delete_snapshots().await {
        return "The token needs the scopes snapshot:delete and image:delete".to_owned();
    }
    if let Err(error) = read_snapshot_uses(&*session.cloud).await {
        return error.to_string();
    }

    format!(
        "If the machine that ended the release has `release.keep_snapshots`, its log or `{}` says \
         why",
        session.command_flags.command("history --details")
    )
}

/// Names the released snapshots that nothing uses, unless the configuration decides about them.
pub async fn advise(observation: &Observation, session: &Session, console: Console) {
    let retention = &session.policy().snapshots;
    let unused = unused_snapshots(observation, session.spec());
    if retention.keep.is_some() || unused.is_empty() {
        return;
    }

    // Without knowing what else uses them, there is no advice to give.
    let unneeded =
        read_unneeded_snapshots(&*session.cloud, observation, session.spec(), retention).await;
    let mut unneeded = unneeded.unwrap_or_default();
    unneeded.retain(|snapshot| unused.iter().any(|image| image.id == snapshot.image.id));

    if !unneeded.is_empty() {
        let names = UnneededSnapshot::names(&unneeded);
        let command = UnneededSnapshot::delete_command(&unneeded);
        let text = format!(
            "This cluster no longer needs these snapshots: {names}. To delete them, run \
             `{command}`"
        );
        print_note(&text, session, console);
    }
}
