//! Keeps a cause steady. The evidence that found it is often gone a few samples later, for example once
//! a clone has joined. So a cause stays until its problem ends, its droplet has left, another cause is
//! found, or the evidence contradicts it.

use jiff::Timestamp;

use super::signs::Signs;
use super::suspects::{REDUCED_TRAFFIC, is_below, traffic};
use super::{CauseKind, LikelyCause, Place, resources, shared};
use crate::model::cluster::{Member, elapsed, quantile};
use crate::model::policy::LASTING_SAMPLES;
use crate::model::policy::evidence::diagnosis::VisitorTrial;

/// The causes that were named for the present problem. A single command starts without any.
#[derive(Debug, Default)]
pub(crate) struct CauseHistory {
    named: Option<LikelyCause>,
    dropped: Vec<Dropped>,
}

#[derive(Debug)]
struct Dropped {
    cause: LikelyCause,
    at: Timestamp,
}

impl CauseHistory {
    /// Returns the cause to name, given the one that the newest samples show.
    pub(super) fn choose(
        &mut self,
        found: Option<LikelyCause>,
        signs: &Signs<'_>,
    ) -> Option<LikelyCause> {
        let now = signs.evidence.observation.at;
        let rest = signs.evidence.policy.metrics_step.mul_f64(LASTING_SAMPLES as f64);
        self.dropped.retain(|dropped| elapsed(dropped.at, now) <= rest);

        // A cause that was just dropped cannot return yet, or two causes could alternate.
        let is_resting =
            |cause: &LikelyCause| self.dropped.iter().any(|it| it.cause.is_like(cause));
        let earlier = self.named.take();
        let kept = earlier.as_ref().and_then(|earlier| keep(earlier, signs));
        let chosen = match (found, kept) {
            (Some(found), Some(kept)) if is_weaker(&found, &kept, signs) => Some(kept),
            (Some(found), _) if !is_resting(&found) => Some(found),
            (_, kept) => kept,
        };

        if let Some(cause) = earlier
            && !chosen.as_ref().is_some_and(|chosen| chosen.is_like(&cause))
        {
            self.dropped.push(Dropped { cause, at: now });
        }
        self.named.clone_from(&chosen);
        chosen
    }
}

impl LikelyCause {
    fn is_like(&self, other: &Self) -> bool {
        let has_same_suspect = self.suspects == other.suspects
            || self.suspects.iter().any(|id| other.suspects.contains(id));
        self.kind.place() == other.kind.place() && has_same_suspect
    }
}

/// Returns true if `found` only guesses at an overload, and `kept` is an observed bottleneck.
fn is_weaker(found: &LikelyCause, kept: &LikelyCause, signs: &Signs<'_>) -> bool {
    let is_guess = found.kind.place() == Some(Place::Capacity) && !signs.are_processors_full();
    is_guess && kept.kind == CauseKind::Bottleneck
}

/// Returns an earlier cause, unless it no longer fits.
fn keep(earlier: &LikelyCause, signs: &Signs<'_>) -> Option<LikelyCause> {
    let affected: Vec<&Member> = earlier.affected(signs).collect();
    let mut suspects = earlier.suspects.clone();
    suspects.retain(|id| affected.iter().any(|member| member.droplet.id == *id));

    // Of new clones, only the first is named.
    let has_named_one_left = if earlier.kind == CauseKind::NewClones {
        suspects.first() != earlier.suspects.first()
    } else {
        suspects != earlier.suspects
    };
    if has_named_one_left || is_contradicted(earlier.kind, &affected, signs) {
        return None;
    }

    // The next step of an overload depends on the droplets that are on their way.
    let is_overload = matches!(earlier.kind, CauseKind::Overload | CauseKind::AtLimit);
    let cause = if is_overload { shared::overload(signs) } else { earlier.clone() };
    Some(LikelyCause {
        explains_checks: earlier.explains_checks && signs.crashed.is_empty(),
        is_kept: true,
        suspects,
        ..cause
    })
}

fn is_contradicted(kind: CauseKind, affected: &[&Member], signs: &Signs<'_>) -> bool {
    let diagnosis = signs.diagnosis;
    let has_stopped = shared::has_application_stopped(signs);
    let is_busy = signs.are_processors_busy();

    match kind {
        CauseKind::Traffic => {
            signs.has_errors || (signs.count_settled() > signs.count_before() && !is_busy)
        }
        // With idle processors, an overload is a guess, and a full database is as likely.
        CauseKind::Overload | CauseKind::AtLimit => !is_busy || has_stopped,
        CauseKind::Waiting => {
            let do_requests_wait = signs.is_slow || signs.do_checks_fail();
            // Full workers also fail requests, while the droplets work as hard as ever.
            let may_be_full = signs.has_errors && !shared::has_work_fallen(signs);
            is_busy || has_stopped || !do_requests_wait || may_be_full || signs.rise().is_some()
        }
        CauseKind::Bottleneck => {
            let have_droplets_helped =
                matches!(diagnosis.visitors.trial, Some(VisitorTrial::Helped { .. }));
            !shared::is_each_idler(signs)
                || has_stopped
                || have_droplets_helped
                || signs.have_errors_fallen()
                || signs.are_added_ones_idle()
        }
        CauseKind::Stopped => signs.evidence.observation.mass_failure().is_none(),
        CauseKind::FailingDroplet | CauseKind::NewClones => {
            // A droplet that fails its check now and then is silent for that reason.
            !signs.has_errors || signs.do_checks_fail() || does_any_send_its_share(affected, signs)
        }
        CauseKind::FullMemory => !affected.iter().all(|it| resources::is_memory_full(signs, it)),
        CauseKind::FullDisk => !affected.iter().all(|it| resources::is_disk_full(it)),
        // The other causes are measured, so they are found again for as long as they matter.
        CauseKind::Steal
        | CauseKind::UnevenWork
        | CauseKind::Release
        | CauseKind::OverloadInRelease
        | CauseKind::Unknown => true,
    }
}

fn does_any_send_its_share(suspects: &[&Member], signs: &Signs<'_>) -> bool {
    let others = signs.droplets.iter().filter(|member| !suspects.contains(member));
    let usual = quantile(others.filter_map(|member| traffic(signs, member)), 50);
    suspects.iter().any(|member| {
        let sent = traffic(signs, member);
        sent.is_some() && usual.is_some() && !is_below(sent, REDUCED_TRAFFIC, usual)
    })
}
