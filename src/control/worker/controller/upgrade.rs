//! Adopts the clones that version `2f7c62e` created. They have no ownership tag, but that version's
//! history file names them.

use crate::control::journal::Journal;
use crate::control::scaling::{AdoptError, Nonces, adopt, check_adoptable};
use crate::io::cloud::{Cloud, ConsistentCloud};
use crate::model::cluster::{ClusterSpec, Droplet, Observation, Role, clone_number, short_list};

/// What became of the clones of version `2f7c62e`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Upgrade {
    /// No clones are left to adopt.
    Complete {
        /// Whether this call has adopted any clones.
        has_adopted: bool,
    },
    /// The adoption is not possible now, and is tried again later.
    Delayed,
}

/// Adopts the clones that the history file names. Each clone is adopted only once, because a person
/// may disown it later.
pub(super) async fn adopt_former_clones(
    cloud: &ConsistentCloud,
    spec: &ClusterSpec,
    observation: &Observation,
    journal: &Journal,
    nonces: &Nonces,
) -> Upgrade {
    let guests = adoptable_guests(observation, spec);
    if guests.is_empty() {
        return Upgrade::Complete { has_adopted: false };
    }

    let Ok(journaled) = journal.try_clones_of_first_release().await else {
        return Upgrade::Delayed;
    };
    let clones: Vec<&Droplet> =
        guests.into_iter().filter(|droplet| journaled.contains(&droplet.id)).collect();
    if clones.is_empty() {
        return Upgrade::Complete { has_adopted: false };
    }

    let is_ready = observation.base.is_some()
        && observation.require_known_tags().is_ok()
        && observation.lock().is_none();
    if !is_ready {
        return Upgrade::Delayed;
    }

    let names = short_list(&clones, |clone| clone.name.clone());
    let record = |clone: &Droplet| journal.adopted(clone, &nonces());
    match adopt_all(cloud, spec, observation, &clones, record).await {
        Ok(()) => {
            tracing::info!(
                cluster = spec.name,
                "Adopted clones that an earlier version created: {names}"
            );
            Upgrade::Complete { has_adopted: true }
        }
        Err(error) => {
            tracing::warn!(
                cluster = spec.name,
                "Cannot adopt {names}, created by an earlier version: {error}"
            );
            Upgrade::Delayed
        }
    }
}

/// Returns the unmanaged droplets that are named like clones and could be adopted.
fn adoptable_guests<'a>(observation: &'a Observation, spec: &ClusterSpec) -> Vec<&'a Droplet> {
    observation
        .members
        .iter()
        .filter(|member| member.role == Role::Guest)
        .map(|member| &member.droplet)
        .filter(|droplet| clone_number(&spec.clone_prefix, &droplet.name).is_some())
        .filter(|droplet| check_adoptable(droplet, observation.base, spec).is_ok())
        .collect()
}

async fn adopt_all(
    cloud: &ConsistentCloud,
    spec: &ClusterSpec,
    observation: &Observation,
    clones: &[&Droplet],
    record: impl Fn(&Droplet),
) -> Result<(), AdoptError> {
    cloud.create_tag(&spec.ownership_tag()).await?;
    for clone in clones {
        adopt(cloud, spec, observation, clone.id).await?;
        record(clone);
    }
    Ok(())
}
