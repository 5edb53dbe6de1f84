//! Snapshots that are billed although nothing uses them.

use super::unchecked::how_to_read;
use super::{Diagnosis, Topic};
use crate::control::observe::SnapshotUsesError;
use crate::model::cluster::{plural, short_list};
use crate::model::findings::Level;
use crate::model::release::{SnapshotRetention, UnneededSnapshot};

pub(crate) fn check_unneeded_snapshots(
    unneeded: Result<Vec<UnneededSnapshot>, SnapshotUsesError>,
    retention: &SnapshotRetention,
) -> Vec<Diagnosis> {
    let note = |problem, consequence: &str, solution| {
        Diagnosis::new(Level::Info, Topic::Snapshot, problem, consequence, solution)
    };
    let (ours, others): (Vec<_>, Vec<_>) = match unneeded {
        Ok(unneeded) => unneeded.into_iter().partition(|it| it.proof.is_some()),
        Err(error) => {
            let problem = format!("cannot tell which snapshots are still needed: {error}");
            let solution = match &error {
                SnapshotUsesError::Cloud(error) => how_to_read(error),
                SnapshotUsesError::UnknownImage(_) => "Run the command again later".to_owned(),
            };
            return vec![note(problem, "No release deletes any meanwhile.", solution)];
        }
    };
    let problem = |all: &[UnneededSnapshot]| {
        let (names, cost) =
            (short_list(all, |it| it.image.name.clone()), UnneededSnapshot::describe_cost(all));
        format!(
            "you pay {cost} for {} that this cluster does not need: {names}",
            plural(all.len(), "snapshot")
        )
    };
    let of_deploy = (!ours.is_empty()).then(|| {
        let solution = match retention.keep {
            Some(_) => "The next release that ends well deletes them",
            None => "To let each release delete older ones, set `release.keep_snapshots`",
        };
        note(problem(&ours), "", solution.to_owned())
    });
    let by_hand = (!others.is_empty()).then(|| {
        let command = UnneededSnapshot::delete_command(&others);
        let solution =
            format!("Unless they are backups or wait for their release, delete them: `{command}`");
        note(
            problem(&others),
            "dropscale never deletes these, because it has no proof that `deploy` took them.",
            solution,
        )
    });
    of_deploy.into_iter().chain(by_hand).collect()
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
