//! The snapshot that clones are created from.

use jiff::Timestamp;
use shell_words::quote;

use super::{Diagnosis, Facts, Topic};
use crate::model::cluster::{DropletId, Image, Role, Size, advise, short_list};
use crate::model::findings::Level;
use crate::util::advice::{ShellCommand, dropscale};

/// Actions that change what is on a droplet's disk, or what runs on it.
const CHANGING_ACTIONS: [&str; 4] = ["rebuild", "restore", "resize", "change_kernel"];

#[derive(Debug, Clone, PartialEq, Eq)]
enum SnapshotFault {
    /// The snapshot is not available in the region where clones are created.
    Elsewhere { id: u64, name: String, region: String, available: Vec<String> },
    /// The snapshot does not fit on the disk of a clone.
    TooLarge { name: String, needs_gib: u64, size: String, disk_gib: u64, larger: Option<String> },
    /// The base droplet has changed since the snapshot was taken.
    Outdated { name: String, taken_at: Timestamp, base: DropletId, change: BaseChange },
    /// The snapshot is so old that the base droplet has probably changed.
    Old { name: String, days: u64 },
    /// Clones were created from another snapshot.
    OldClones { name: String, clones: Vec<String>, removal: ShellCommand },
}

/// What happened to the base droplet.
#[derive(Debug, Clone, PartialEq, Eq)]
enum BaseChange {
    /// The base droplet was created after the snapshot.
    Created,
    /// The base droplet was changed by an action of this kind, such as `rebuild`.
    Action(String),
}

pub fn check(facts: &Facts<'_>) -> Vec<Diagnosis> {
    let Some(snapshot) = &facts.observation.snapshot else { return Vec::new() };

    let mut faults = Vec::new();
    faults.extend(check_region(snapshot, facts));
    faults.extend(check_disk(snapshot, facts));
    // After a release, the findings say which droplet runs which version.
    if facts.observation.release.is_none() && facts.observation.lost.version.is_none() {
        faults.extend(check_age(snapshot, facts));
        faults.extend(check_clones(snapshot, facts));
    }
    faults.iter().map(|fault| fault.explain(facts)).collect()
}

fn check_region(snapshot: &Image, facts: &Facts<'_>) -> Option<SnapshotFault> {
    let base = facts.observation.base_member().map(|member| &member.droplet.region);
    let region = facts.spec.clone.region.as_ref().or(base)?;
    if snapshot.regions.is_empty() || snapshot.regions.contains(region) {
        return None;
    }

    Some(SnapshotFault::Elsewhere {
        id: snapshot.id,
        name: snapshot.name.clone(),
        region: region.clone(),
        available: snapshot.regions.clone(),
    })
}

fn check_disk(snapshot: &Image, facts: &Facts<'_>) -> Option<SnapshotFault> {
    let needs_gib = snapshot.min_disk_gib;
    let sizes = facts.clone_sizes();
    let small = sizes.iter().find(|size| size.disk_gib < needs_gib)?;

    let monthly = |size: &Size| size.price.map_or(f64::MAX, |price| price.monthly);
    let larger =
        facts.sizes.iter().filter(|size| size.disk_gib >= needs_gib && size.vcpus >= small.vcpus);
    let cheapest = larger.min_by(|left, right| monthly(left).total_cmp(&monthly(right)));

    Some(SnapshotFault::TooLarge {
        name: snapshot.name.clone(),
        needs_gib,
        size: small.slug.clone(),
        disk_gib: small.disk_gib,
        larger: cheapest.map(|size| size.slug.clone()),
    })
}

/// Checks whether the base droplet has changed since the snapshot was taken.
fn check_age(snapshot: &Image, facts: &Facts<'_>) -> Option<SnapshotFault> {
    let taken_at = snapshot.created_at?;
    let base = &facts.observation.base_member()?.droplet;
    let is_from_snapshot = base.image.as_ref().is_some_and(|image| image.id == snapshot.id);
    let last_change =
        facts.base_actions.iter().find(|action| CHANGING_ACTIONS.contains(&action.kind.as_str()));

    let change = if let Some(action) = last_change
        && action.started_at > taken_at
    {
        BaseChange::Action(action.kind.clone())
    } else if base.created_at > taken_at && !is_from_snapshot {
        BaseChange::Created
    } else {
        let days = snapshot.days_if_old(facts.observation.at)?;
        return Some(SnapshotFault::Old { name: snapshot.name.clone(), days });
    };
    Some(SnapshotFault::Outdated { name: snapshot.name.clone(), taken_at, base: base.id, change })
}

fn check_clones(snapshot: &Image, facts: &Facts<'_>) -> Option<SnapshotFault> {
    let old_clones: Vec<_> = facts
        .observation
        .members
        .iter()
        .filter(|member| member.role == Role::Clone && !member.is_unfinished())
        .map(|member| &member.droplet)
        .filter(|clone| clone.image.as_ref().is_some_and(|image| image.id != snapshot.id))
        .collect();
    let first = old_clones.first()?;

    Some(SnapshotFault::OldClones {
        name: snapshot.name.clone(),
        clones: old_clones.iter().map(|clone| clone.name.clone()).collect(),
        removal: facts.observation.command_for("down", first),
    })
}

/// Returns the command that takes a snapshot with this name.
pub fn take(base: DropletId, name: &str) -> String {
    format!("`doctl compute droplet-action snapshot {base} --snapshot-name {} --wait`", quote(name))
}

impl SnapshotFault {
    fn explain(&self, facts: &Facts<'_>) -> Diagnosis {
        let (level, problem, consequence, solution) = match self {
            Self::Elsewhere { id, name, region, available } => (
                Level::Error,
                format!(
                    "the snapshot {name:?} is not available in {region}, only in {}",
                    available.join(", ")
                ),
                "No droplets can be added.",
                advise!(
                    "Copy it there: `doctl compute image-action transfer {id} --region {region} \
                     --wait`"
                ),
            ),
            Self::TooLarge { name, needs_gib, size, disk_gib, larger } => {
                let example = match larger {
                    Some(larger) => format!(", such as `size = \"{larger}\"`"),
                    None => String::new(),
                };
                (
                    Level::Error,
                    format!(
                        "the snapshot {name:?} needs a disk of {needs_gib} GB, but {size} has \
                         {disk_gib} GB"
                    ),
                    "No droplets of this size can be added.",
                    advise!(
                        "Set a size with a larger disk in [clusters.{}.clone]{example}",
                        facts.spec.name
                    ),
                )
            }
            Self::Outdated { name, taken_at, base, change } => {
                let change = match change {
                    BaseChange::Created => "was created".to_owned(),
                    BaseChange::Action(kind) => format!("changed ({kind})"),
                };
                let taken_on = taken_at.strftime("%Y-%m-%d");
                (
                    Level::Warning,
                    format!(
                        "the base droplet {change} after the snapshot {name:?} was taken on \
                         {taken_on}"
                    ),
                    "New droplets run an older version than the base droplet.",
                    advise!("Take a new one: {}", take(*base, name)),
                )
            }
            Self::Old { name, days } => (
                Level::Info,
                format!("the snapshot {name:?} is {days} days old"),
                "Clones lack what has changed on the base droplet since.",
                advise!("Take a fresh one and release it: {}", dropscale("deploy")),
            ),
            Self::OldClones { name, clones, removal } => {
                let names = short_list(clones, String::clone);
                let were = if clones.len() == 1 { "was" } else { "were" };
                (
                    Level::Warning,
                    format!(
                        "{names} {were} not created from the snapshot {name:?}, but from another \
                         one"
                    ),
                    "Droplets may run different versions.",
                    advise!("Replace them one by one: {}, then {}", dropscale("up"), removal),
                )
            }
        };
        Diagnosis::new(level, Topic::Snapshot, problem, consequence, solution)
    }
}
