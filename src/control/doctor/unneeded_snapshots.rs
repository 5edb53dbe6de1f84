//! Snapshots that are billed although nothing uses them.

use super::unchecked::how_to_read;
use super::{Diagnosis, Topic};
use crate::control::observe::SnapshotUsesError;
use crate::model::cluster::{Advice, advise, short_list};
use crate::model::findings::Level;
use crate::model::policy::SnapshotRetention;
use crate::model::release::UnneededSnapshot;
use crate::util::advice::ShellCommand;
use crate::util::amount::plural;

pub(crate) fn check_unneeded_snapshots(
    unneeded: Result<Vec<UnneededSnapshot>, SnapshotUsesError>,
    retention: &SnapshotRetention,
) -> Vec<Diagnosis> {
    let unneeded = match unneeded {
        Ok(unneeded) => unneeded,
        Err(error) => return vec![explain_error(&error)],
    };
    let (from_deploy, others): (Vec<_>, Vec<_>) =
        unneeded.into_iter().partition(|snapshot| snapshot.proof.is_some());

    let mut notes = Vec::new();
    if !from_deploy.is_empty() {
        let solution = match retention.keep {
            Some(_) => "The next release that ends well deletes them",
            None => "To let each release delete older ones, set `release.keep_snapshots`",
        };
        notes.push(explain_cost(&from_deploy, "", solution.into()));
    }
    if !others.is_empty() {
        let command = ShellCommand::Other(UnneededSnapshot::delete_command(&others));
        notes.push(explain_cost(
            &others,
            "dropscale never deletes these, because it has no proof that `deploy` took them.",
            advise!("Unless they are backups or wait for their release, delete them: {}", command),
        ));
    }
    notes
}

fn explain_error(error: &SnapshotUsesError) -> Diagnosis {
    let problem = format!("cannot tell which snapshots are still needed: {error}");
    let consequence = "No release deletes any meanwhile.";
    let solution = match error {
        SnapshotUsesError::Cloud(error) => how_to_read(error),
        SnapshotUsesError::UnknownImage(_) => "Run the command again later".into(),
    };
    Diagnosis::new(Level::Info, Topic::Snapshot, problem, consequence, solution)
}

fn explain_cost(snapshots: &[UnneededSnapshot], consequence: &str, solution: Advice) -> Diagnosis {
    let cost = UnneededSnapshot::describe_cost(snapshots);
    let count = plural(snapshots.len(), "snapshot");
    let names = short_list(snapshots, |snapshot| snapshot.image.name.clone());
    let problem = format!("you pay {cost} for {count} that this cluster does not need: {names}");
    Diagnosis::new(Level::Info, Topic::Snapshot, problem, consequence, solution)
}

impl Diagnosis {
    pub(crate) fn of_missing_deletion_scopes() -> Self {
        let problem =
            "`release.keep_snapshots` is set, but the token may not delete snapshots".to_owned();
        let solution = "Create a token that also has snapshot:delete and image:delete".to_owned();
        Self::new(
            Level::Warning,
            Topic::Snapshot,
            problem,
            "Releases work, but their snapshots pile up.",
            solution,
        )
    }
}
