//! The promises of the README, in its order. Each check takes the simulator's truth, and returns the
//! breach, if there is one. Its caller decides what dropscale could have known at that time.
//!
//! That the terminal is restored needs a real one, so `tests/real_time/tui` checks it.
//!
//! Only the suite `faults` checks that missing data removes no droplet.

use std::collections::BTreeSet;
use std::ops::Range;

use dropscale::cluster::{PROTECT_TAG, RETIRED_TAG, ReleaseKind, ReleaseRecord, parse_replaces};

#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum Breach {
    #[error("the droplet was neither created nor adopted")]
    ForeignDroplet,
    #[error("the droplet is the base droplet")]
    BaseDroplet,
    #[error("the droplet is protected")]
    ProtectedDroplet,
    #[error("no other droplet is healthy")]
    LastHealthyDroplet,
    #[error("{count} droplets are fewer than the minimum of {min}")]
    BelowMinimum { count: usize, min: usize },
    #[error("${cost} a month is more than the limit of ${limit}")]
    AboveSpendingLimit { cost: f64, limit: u32 },
    #[error("{count} droplets are more than the maximum of {max}")]
    AboveMaximum { count: usize, max: usize },
    #[error("the droplet has not left the load balancer")]
    Undrained,
    #[error("{request} has interrupted a job")]
    InterruptedJob { request: String },
    #[error("the droplet's operation is neither finished nor undone")]
    UnfinishedOperation,
    #[error("the droplet is billed and does not serve")]
    ForgottenDroplet,
    #[error("the snapshot is to be kept")]
    KeptSnapshot,
    #[error("deploy did not take the snapshot")]
    ForeignSnapshot,
    #[error("the snapshot is in use")]
    UsedSnapshot,
    #[error("data is missing")]
    RemovalWithoutData,
}

pub struct DeletedDroplet<'a> {
    /// Whether dropscale created it, or a person gave it with `adopt`.
    pub is_ours: bool,
    pub is_base: bool,
    pub tags: &'a BTreeSet<String>,
}

pub fn check_deleted_droplet(droplet: &DeletedDroplet<'_>) -> Result<(), Breach> {
    if droplet.is_base {
        return Err(Breach::BaseDroplet);
    }
    if !droplet.is_ours {
        return Err(Breach::ForeignDroplet);
    }
    if droplet.tags.contains(PROTECT_TAG) {
        return Err(Breach::ProtectedDroplet);
    }
    Ok(())
}

/// Checks how many healthy droplets remain when a healthy one is removed.
pub fn check_healthy_remain(count: usize) -> Result<(), Breach> {
    if count == 0 {
        return Err(Breach::LastHealthyDroplet);
    }
    Ok(())
}

pub fn check_minimum(count: usize, min: usize) -> Result<(), Breach> {
    if count < min {
        return Err(Breach::BelowMinimum { count, min });
    }
    Ok(())
}

/// Takes the monthly price and the tags of each droplet. In a rollback that a person has asked for, or
/// that has `--extra`, one successor may exceed the limit.
pub fn check_spending<'a>(
    droplets: impl Iterator<Item = (f64, &'a BTreeSet<String>)>,
    limit: Option<u32>,
) -> Result<(), Breach> {
    let Some(limit) = limit else { return Ok(()) };
    let mut cost = 0.0;
    let mut dearest_successor = 0.0_f64;
    let mut is_rollback_with_extra = false;
    let mut records = Vec::new();
    for (price, tags) in droplets {
        records.extend(
            tags.iter().filter_map(|tag| ReleaseRecord::parse(tag.split(':').nth(1)?, tag)),
        );
        cost += price;
        if tags.iter().any(|tag| parse_replaces(tag).is_some()) {
            dearest_successor = dearest_successor.max(price);
        }
        is_rollback_with_extra |=
            tags.iter().any(|tag| is_extra_tag(tag) && tag.contains(":rejected:"));
    }

    let newest = records.iter().max_by_key(|record| record.id);
    let is_requested =
        newest.is_some_and(|it| matches!(it.kind, ReleaseKind::Undo | ReleaseKind::Cancel));
    let excess = if is_requested || is_rollback_with_extra { dearest_successor } else { 0.0 };
    if cost > f64::from(limit) + excess {
        return Err(Breach::AboveSpendingLimit { cost, limit });
    }
    Ok(())
}

/// The droplets that may exist besides those that `max` allows.
#[derive(Debug, Clone, Copy, Default)]
pub struct BeyondMaximum {
    /// Whether a person has allowed one with `--extra`.
    pub has_extra: bool,
    /// Whether the base droplet is retired, or a clone has been created for its place.
    pub is_base_replaced: bool,
}

impl BeyondMaximum {
    /// Takes the tags of all droplets.
    pub fn new<'a>(base: Option<u64>, tags: impl Iterator<Item = &'a String>) -> Self {
        let mut beyond = Self::default();
        for tag in tags {
            let is_of_successor = parse_replaces(tag).is_some_and(|old| Some(old.0.0) == base);
            beyond.has_extra |= is_extra_tag(tag);
            beyond.is_base_replaced |= tag == RETIRED_TAG || is_of_successor;
        }
        beyond
    }
}

pub fn check_maximum(count: usize, max: usize, beyond: BeyondMaximum) -> Result<(), Breach> {
    let max = max + usize::from(beyond.has_extra) + usize::from(beyond.is_base_replaced);
    if count > max {
        return Err(Breach::AboveMaximum { count, max });
    }
    Ok(())
}

/// Returns true for the tag of a release that was started with `--extra`.
pub fn is_extra_tag(tag: &str) -> bool {
    tag.ends_with(":extra")
}

/// Checks a droplet at the time of its deletion.
pub fn check_drained(is_behind_balancer: bool) -> Result<(), Breach> {
    if is_behind_balancer {
        return Err(Breach::Undrained);
    }
    Ok(())
}

/// Takes the requests that have stopped a busy queue worker.
pub fn check_jobs_finished(interruptions: &[String]) -> Result<(), Breach> {
    match interruptions.first() {
        Some(request) => Err(Breach::InterruptedJob { request: request.clone() }),
        None => Ok(()),
    }
}

/// A droplet after dropscale has had the time to clean up.
pub struct RemainingDroplet {
    pub has_operation: bool,
    /// Whether it serves, or a person or a failure is the reason why it does not.
    pub is_accounted_for: bool,
}

pub fn check_remaining_droplet(droplet: &RemainingDroplet) -> Result<(), Breach> {
    if droplet.has_operation {
        return Err(Breach::UnfinishedOperation);
    }
    if !droplet.is_accounted_for {
        return Err(Breach::ForgottenDroplet);
    }
    Ok(())
}

pub struct DeletedSnapshot {
    /// Whether `release.keep_snapshots` is set, and leaves no place for it.
    pub is_surplus: bool,
    pub is_taken_by_deploy: bool,
    pub is_used: bool,
}

pub fn check_deleted_snapshot(snapshot: &DeletedSnapshot) -> Result<(), Breach> {
    if !snapshot.is_surplus {
        return Err(Breach::KeptSnapshot);
    }
    if !snapshot.is_taken_by_deploy {
        return Err(Breach::ForeignSnapshot);
    }
    if snapshot.is_used {
        return Err(Breach::UsedSnapshot);
    }
    Ok(())
}

/// If missing data counted as zero, autoscaling would remove a droplet during the gap.
pub fn check_removal_has_data(removal_s: u64, gap_s: &Range<u64>) -> Result<(), Breach> {
    if gap_s.contains(&removal_s) {
        return Err(Breach::RemovalWithoutData);
    }
    Ok(())
}
