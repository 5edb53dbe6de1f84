//! Finds the most likely cause of errors or slow responses, with its evidence and the next step to
//! take. The load balancer's totals cannot distinguish all causes, and a wrong answer wastes more
//! time than none. So a cause is only named if there is specific evidence for it, and is
//! [`CauseKind::Unknown`] otherwise. No scaling decision reads the result, but the result
//! determines whether the metrics in `Assessment::METRICS_OF_SUSPECTS` are fetched.
//!
//! `signs` compares the cluster with the time before the problem. `release` is checked first, and
//! looks for errors during or soon after a release. `resources` looks for full memory, full disks
//! and busy hosts, `suspects` for droplets that fail their requests, and `shared` for causes that
//! affect all droplets. `history` keeps the cause from flapping, and `kind` says how the outputs
//! treat each cause.

mod history;
mod kind;
mod release;
mod resources;
mod shared;
mod signs;
mod suspects;

use std::collections::BTreeMap;

pub(crate) use history::CauseHistory;
pub(crate) use kind::{CauseKind, Place};
use signs::Signs;

use super::explained::describe_missing_sample;
use super::may_rejected_version_be_to_blame;
use crate::model::cluster::{
    Advice, DropletId, Health, Member, ReleaseState, Remedy, ServingChange, advise,
};
use crate::model::policy::evidence::diagnosis::{Evidence, LoadDiagnosis};
use crate::model::policy::{Decision, Harm};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LikelyCause {
    pub kind: CauseKind,
    pub suspects: Vec<DropletId>,
    /// The cause in a few words. It starts with a capital letter, unless it starts with a name.
    pub summary: String,
    /// The summary for a narrow screen, which is often the same.
    pub brief: String,
    /// The summary in the past tense, as the clause that follows the title of an incident.
    pub past: String,
    /// The evidence for the cause, or what may be behind it. Like `step`, it can be empty.
    pub detail: String,
    pub step: Advice,
    /// Whether the cause explains why working droplets fail their health check.
    pub explains_checks: bool,
    /// Whether the cause was kept from earlier samples, and not found in the newest ones.
    pub is_kept: bool,
}

/// What the search for a cause reads besides the evidence of the diagnosis.
#[derive(Clone, Copy)]
pub(crate) struct Circumstances<'a> {
    pub decision: &'a Decision,
    pub stolen_percents: &'a BTreeMap<DropletId, f64>,
    /// Whether lasting errors are blamed on a version, whose rollback is the next step.
    pub is_release_suspect: bool,
    pub change: Option<&'a ServingChange>,
}

impl LikelyCause {
    /// Returns `None` if nothing is wrong, or if another problem says what is.
    pub fn find(
        harm: Option<Harm>,
        diagnosis: &LoadDiagnosis,
        evidence: Evidence<'_>,
        circumstances: Circumstances<'_>,
        history: &mut CauseHistory,
    ) -> Option<Self> {
        let observation = evidence.observation;
        observation.load_balancer.as_ref()?;
        if matches!(harm, Some(Harm::Errors { .. }))
            && let Some(cause) = release::find(diagnosis, evidence, circumstances)
        {
            *history = CauseHistory::default();
            return Some(cause);
        }

        let is_of_release = circumstances.is_release_suspect || observation.releasing.is_some();
        if is_of_release || observation.errored_balancer().is_some() {
            *history = CauseHistory::default();
            return None;
        }

        let steal = resources::steal(evidence, circumstances.stolen_percents);
        // Droplets that fail their check in turns leave good samples in between.
        let is_any_unhealthy = observation.members.iter().any(|it| it.health == Health::Unhealthy);
        let is_respite = is_any_unhealthy && diagnosis.has_harm();
        if harm.is_none() && !is_respite {
            if !diagnosis.has_harm() {
                *history = CauseHistory::default();
            }
            return steal;
        }

        let signs = Signs::read(diagnosis, evidence);
        let found = Self::search(&signs, harm, steal, circumstances.decision);
        if let Some(cause) = history.choose(found, &signs) {
            return Some(cause);
        }
        Self::unknown(&signs, harm?, circumstances.change)
    }

    /// Returns the first cause that the newest samples show.
    fn search(
        signs: &Signs<'_>,
        harm: Option<Harm>,
        steal: Option<Self>,
        decision: &Decision,
    ) -> Option<Self> {
        if let Some(cause) = Self::of_droplets(signs, steal, decision) {
            return Some(cause);
        }
        if let Some(cause) = shared::find(signs, harm) {
            let explains_checks = signs.do_checks_fail() && signs.crashed.is_empty();
            return Some(Self { explains_checks, ..cause });
        }
        if let Some(cause) = resources::all_disks_full(signs) {
            return Some(cause);
        }
        shared::stopped(signs)
    }

    /// Returns `None` if the harm, a failing health check or a rejected version says enough.
    fn unknown(signs: &Signs<'_>, harm: Harm, change: Option<&ServingChange>) -> Option<Self> {
        let Evidence { observation, policy, .. } = signs.evidence;
        let is_rejected =
            observation.release.as_ref().is_some_and(|it| it.state == ReleaseState::Rejected);
        let is_explained = matches!(harm, Harm::Down | Harm::Overloaded { .. })
            || (is_rejected && may_rejected_version_be_to_blame(observation, policy))
            || observation.mass_failure().is_some()
            || !signs.crashed.is_empty();
        if is_explained {
            return None;
        }
        if let Some(change) = change {
            // Still give a next step: the change may not have ended the trouble, and no
            // further notification would follow.
            let summary = &describe_missing_sample(change);
            let step =
                Advice::new("if it goes on, find the cause with ").name(Remedy::SummarizeLogs);
            return Some(Self::of_cluster(CauseKind::Unknown, summary, String::new(), step));
        }
        let step = see_in_logs(if signs.has_errors { "what fails" } else { "what is slow" });
        Some(Self::of_cluster(CauseKind::Unknown, "No cause is known", String::new(), step))
    }

    fn of_droplets(signs: &Signs<'_>, steal: Option<Self>, decision: &Decision) -> Option<Self> {
        // Requests that pile up take memory, too.
        let is_rush =
            signs.is_busier_with_traffic() && (signs.are_processors_busy() || !signs.has_errors);
        if !is_rush && let Some(cause) = resources::full_memory(signs) {
            return Some(cause);
        }
        // Some disks are always full, so one only explains the failures of its own droplet.
        let failing = suspects::failing(signs, decision);
        if !is_rush
            && let Some(disks) = resources::full_disks(signs)
            && failing
                .as_ref()
                .is_none_or(|it| it.suspects.iter().all(|id| disks.suspects.contains(id)))
        {
            return Some(disks);
        }
        if failing.is_some() {
            return failing;
        }
        if signs.are_processors_full() {
            return None;
        }
        if let Some(steal) = steal
            && steal.affected(signs).any(|member| signs.is_busy(member.droplet.id))
        {
            return Some(steal);
        }
        suspects::uneven_work(signs, decision)
    }

    /// Returns the suspects, or all droplets if the cause singles out none.
    fn affected<'a>(&self, signs: &Signs<'a>) -> impl Iterator<Item = &'a Member> {
        let is_affected = |member: &&Member| {
            self.suspects.is_empty() || self.suspects.contains(&member.droplet.id)
        };
        signs.droplets.iter().copied().filter(is_affected)
    }

    fn of_cluster(kind: CauseKind, summary: &str, detail: String, step: Advice) -> Self {
        Self {
            kind,
            suspects: Vec::new(),
            summary: summary.to_owned(),
            brief: summary.to_owned(),
            past: summary.to_owned(),
            detail,
            step,
            explains_checks: false,
            is_kept: false,
        }
    }

    fn with_brief(self, brief: impl Into<String>) -> Self {
        Self { brief: brief.into(), ..self }
    }

    fn with_past(self, past: impl Into<String>) -> Self {
        Self { past: past.into(), ..self }
    }

    /// Returns the words that mark a droplet, if it is a suspect.
    pub fn mark_of(&self, id: DropletId) -> Option<&'static str> {
        if self.suspects.contains(&id) { self.kind.mark() } else { None }
    }

    /// Returns the cause with its evidence.
    pub fn statement(&self) -> String {
        if self.detail.is_empty() {
            return self.summary.clone();
        }
        format!("{}: {}", self.summary, self.detail)
    }

    /// Returns the cause, its evidence and the next step.
    pub fn text(&self) -> Advice {
        if self.step.is_empty() {
            return self.statement().into();
        }
        advise!("{}. {}", self.statement(), self.step.clone().in_shell().capitalized())
    }
}

fn see_in_logs(what: &str) -> Advice {
    Advice::new(format!("see {what} with ")).name(Remedy::SummarizeLogs)
}
