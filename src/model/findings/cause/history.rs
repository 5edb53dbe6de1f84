//! Keeps a cause steady. The evidence that found it is often gone a few samples later, for example once
//! a clone has joined. So a cause stays until its problem ends, its droplet has left, another cause is
//! found, or the evidence contradicts it.

use jiff::Timestamp;

use super::signs::Signs;
use super::suspects::{REDUCED_TRAFFIC, is_below, traffic};
use super::{CauseKind, LikelyCause, resources, shared};
use crate::model::cluster::{Member, elapsed, quantile};
use crate::model::policy::LASTING_SAMPLES;
use crate::model::policy::diagnosis::Spread;
use crate::model::policy::levels::BUSY_PERCENT;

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

        // Evidence near a limit would otherwise let two causes take turns.
        let is_resting =
            |cause: &LikelyCause| self.dropped.iter().any(|it| it.cause.is_like(cause));
        let earlier = self.named.take();
        let chosen = match found {
            Some(found) if !is_resting(&found) => Some(found),
            _ => earlier.as_ref().and_then(|earlier| keep(earlier, signs)),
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
        self.kind.place() == other.kind.place() && self.suspects == other.suspects
    }
}

/// Returns an earlier cause, unless it no longer fits.
fn keep(earlier: &LikelyCause, signs: &Signs<'_>) -> Option<LikelyCause> {
    let affected: Vec<&Member> = earlier.affected(signs).collect();
    if affected.len() < earlier.suspects.len() || is_contradicted(earlier.kind, &affected, signs) {
        return None;
    }

    // The next step of an overload depends on the droplets that are on their way.
    let is_overload = matches!(earlier.kind, CauseKind::Overload | CauseKind::AtLimit);
    let cause = if is_overload { shared::overload(signs) } else { earlier.clone() };
    Some(LikelyCause {
        explains_checks: earlier.explains_checks && signs.crashed.is_empty(),
        is_kept: true,
        ..cause
    })
}

fn is_contradicted(kind: CauseKind, affected: &[&Member], signs: &Signs<'_>) -> bool {
    let diagnosis = signs.diagnosis;
    let has_stopped = shared::has_application_stopped(signs) || !signs.crashed.is_empty();
    let is_busy = signs.cpu_percent().is_some_and(|percent| percent >= BUSY_PERCENT);

    match kind {
        CauseKind::Traffic => signs.has_errors || !(is_busy || diagnosis.visitors.has_load_risen),
        CauseKind::Overload | CauseKind::AtLimit => {
            let is_loaded = signs.are_processors_full() || diagnosis.visitors.has_load_risen;
            !is_loaded || diagnosis.has_failed_trial() || has_stopped
        }
        CauseKind::UnevenWork => matches!(diagnosis.spread, Spread::Even),
        CauseKind::Waiting => is_busy || has_stopped || signs.rise().is_some(),
        CauseKind::Bottleneck => is_busy || has_stopped || !diagnosis.has_failed_trial(),
        CauseKind::Stopped => {
            signs.error_share < shared::MOST_FAIL
                && signs.evidence.observation.mass_failure().is_none()
        }
        CauseKind::FailingDroplet | CauseKind::NewClones => {
            !signs.has_errors || does_any_send_its_share(affected, signs)
        }
        CauseKind::FullMemory => !affected.iter().all(|it| resources::is_memory_full(signs, it)),
        CauseKind::FullDisk => !affected.iter().all(|it| resources::is_disk_full(it)),
        // Steal is measured, so it is found again for as long as it matters.
        CauseKind::Steal | CauseKind::Unknown => true,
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
