//! Finds causes that the droplets' own metrics measure: memory, disks, and CPU time that the host takes.
//! Some droplets are always short of one of these, so the harm has to fit them as well.

use std::collections::BTreeMap;

use super::signs::Signs;
use super::suspects::{REDUCED_TRAFFIC, SHARE_TOLERANCE, Suspects, is_below, traffic};
use super::{CauseKind, LikelyCause};
use crate::model::cluster::{Advice, DropletId, Member, Metric, Remedy, Role, quantile};
use crate::model::policy::Evidence;
use crate::model::policy::evidence::levels::HIGH_STEAL_PERCENT;

const FULL_MEMORY_PERCENT: f64 = 95.0;

/// The rise in memory usage that makes full memory a suspect without further evidence. Some
/// programs always use all memory, so a high value alone proves nothing.
const MEMORY_RISE_PERCENT: f64 = 5.0;

/// From this usage on, a disk is shown as 99% full.
const FULL_DISK_PERCENT: f64 = 98.5;

/// Reports high CPU steal. The API measures it, so it is reported even before visitors suffer.
pub(super) fn steal(
    evidence: Evidence<'_>,
    stolen_percents: &BTreeMap<DropletId, f64>,
) -> Option<LikelyCause> {
    let stolen = |member: &Member| {
        let is_fresh = member.last_sample.is_some_and(|at| evidence.is_fresh(at));
        if is_fresh { stolen_percents.get(&member.droplet.id).copied() } else { None }
    };
    let serving = evidence.observation.serving();
    let measured: Vec<(&Member, f64)> = serving.filter_map(|it| Some((it, stolen(it)?))).collect();
    let (worst, percent) = *measured.iter().max_by(|left, right| left.1.total_cmp(&right.1))?;
    if percent < HIGH_STEAL_PERCENT {
        return None;
    }

    let detail = format!("{percent:.0}% steal");
    let is_shared = measured.len() > 1 && measured.iter().all(|(_, other)| *other >= percent / 2.0);
    if is_shared {
        let summary = "The hosts take CPU time from all droplets";
        let step = "if that lasts, ask DigitalOcean's support, or use a size with dedicated CPUs";
        let detail = format!("up to {detail}");
        let cause = LikelyCause::of_cluster(CauseKind::Steal, summary, detail, step.into());
        return Some(cause.with_past("the hosts took CPU time from all droplets"));
    }

    let suspect = Suspects(vec![worst]);
    let step = if worst.role == Role::Clone {
        suspect.with_remedy("if that lasts, replace the clone", Remedy::Replace)
    } else {
        "if that lasts, ask DigitalOcean's support to move the droplet".into()
    };
    let summary = format!("The host of {} takes CPU time", suspect.names());
    let past = format!("the host of {} took CPU time", suspect.names());
    Some(suspect.accuse(CauseKind::Steal, &summary, detail, step).with_past(past))
}

pub(super) fn is_memory_full(signs: &Signs<'_>, member: &Member) -> bool {
    signs.now(member, Metric::Memory).is_some_and(|percent| percent >= FULL_MEMORY_PERCENT)
}

pub(super) fn full_memory(signs: &Signs<'_>) -> Option<LikelyCause> {
    let (full, others): (Vec<&Member>, Vec<&Member>) =
        signs.droplets.iter().partition(|member| is_memory_full(signs, member));
    // If all are full, requests that pile up are the likelier reason.
    others.iter().find(|member| signs.now(member, Metric::Memory).is_some())?;
    let usual_traffic = quantile(others.iter().filter_map(|member| traffic(signs, member)), 50);

    let are_only_fresh_ones_well = do_fresh_clones_dilute_errors(signs, &others);
    let is_harmed = |member: &&Member| {
        let percents = signs.now(member, Metric::Memory).zip(signs.before(member, Metric::Memory));
        let has_risen = percents.is_some_and(|(now, before)| now >= before + MEMORY_RISE_PERCENT);
        let sends_less = is_below(traffic(signs, member), REDUCED_TRAFFIC, usual_traffic);
        has_risen || sends_less || are_only_fresh_ones_well
    };
    let suspects = Suspects::of(full.into_iter().filter(is_harmed))?;
    if !can_cause_errors(signs, &suspects) {
        return None;
    }

    let describe = |who: String| format!("{who} {} out of memory", suspects.number("is", "are"));
    let detail = format!("{:.0}% is in use", signs.now(suspects.0[0], Metric::Memory)?);
    let step = Advice::new("find the program with ").name(Remedy::ShowPrograms);
    let cause = suspects.accuse(CauseKind::FullMemory, &describe(suspects.names()), detail, step);
    let past = format!("{} ran out of memory", suspects.names());
    Some(cause.with_brief(describe(suspects.counted())).with_past(past))
}

/// Returns true if new clones have lowered the error share, which points to a memory leak on the
/// old droplets. If a database were the cause, the new clones would fail requests too.
fn do_fresh_clones_dilute_errors(signs: &Signs<'_>, others: &[&Member]) -> bool {
    let Some(first_at) = others.iter().map(|member| member.droplet.created_at).min() else {
        return false;
    };
    let Some(before) = signs.responses_before(first_at) else { return false };
    // More droplets also dilute the errors of an overload.
    if first_at < signs.started_at || !signs.has_errors || signs.rise().is_some() {
        return false;
    }

    let measured = others.iter().filter(|member| signs.now(member, Metric::Memory).is_some());
    let old = (signs.droplets.len() - others.len()) as f64;
    let old_share = old / (old + measured.count() as f64);
    signs.error_share < before.error_share() * old_share.midpoint(1.0)
}

pub(super) fn is_disk_full(member: &Member) -> bool {
    member.readings.get(&Metric::Disk).is_some_and(|disk| disk.value >= FULL_DISK_PERCENT)
}

pub(super) fn full_disks(signs: &Signs<'_>) -> Option<LikelyCause> {
    let suspects = Suspects::of(signs.droplets.iter().copied().filter(|it| is_disk_full(it)))?;
    let is_shared = suspects.0.len() == signs.droplets.len();
    if !signs.has_errors || is_shared || !can_cause_errors(signs, &suspects) {
        return None;
    }
    Some(blame_disks(signs, &suspects))
}

/// Finds full disks on all droplets. They fit any share of errors, so other causes come first.
pub(super) fn all_disks_full(signs: &Signs<'_>) -> Option<LikelyCause> {
    let suspects = Suspects::of(signs.droplets.iter().copied())?;
    if !signs.has_errors || !suspects.0.iter().all(|member| is_disk_full(member)) {
        return None;
    }
    let cause = blame_disks(signs, &suspects);
    if suspects.0.len() == 1 {
        return Some(cause);
    }
    let summary = "The disks of all droplets are full";
    let cause = LikelyCause::of_cluster(cause.kind, summary, String::new(), cause.step);
    Some(cause.with_past("the disks of all droplets were full"))
}

fn blame_disks(signs: &Signs<'_>, suspects: &Suspects<'_>) -> LikelyCause {
    let describe = |whose: String| {
        format!(
            "The {} of {whose} {} full",
            suspects.number("disk", "disks"),
            suspects.number("is", "are")
        )
    };
    let first = &suspects.0[0].droplet;
    let line = signs.evidence.observation.command_for("ssh", first);
    let step = Advice::new("free some space")
        .then(suspects.number(" with ", ", starting with "))
        .name(Remedy::LogIn { droplet: first.id, line });
    let cause =
        suspects.accuse(CauseKind::FullDisk, &describe(suspects.names()), String::new(), step);
    let past = format!("{} had {}", suspects.names(), suspects.number("a full disk", "full disks"));
    cause.with_brief(describe(suspects.counted())).with_past(past)
}

/// Returns false if more requests fail than these droplets get.
fn can_cause_errors(signs: &Signs<'_>, suspects: &Suspects<'_>) -> bool {
    let share = suspects.0.len() as f64 / signs.count_before() as f64;
    signs.error_share <= share * SHARE_TOLERANCE
}
