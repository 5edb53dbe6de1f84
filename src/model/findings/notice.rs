//! The wording of a problem, in the one form that every output reads.

use super::{CauseKind, Finding, FindingGroup, FindingKind, Level, Rank};
use crate::model::cluster::{Advice, DropletId, Work, advise};
use crate::model::policy::LoadSource;

/// Where the words of a notice come from. A new fact needs no variant here, but a [`FindingKind`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum NoticeKind {
    /// A group of findings in their usual words. [`Notice::finding_kind`] returns their kind.
    Finding,
    /// A `Finding` that is described in the words of its likely cause.
    Explained,
    /// The finding about errors in other words: most of them are requests that got no response, or
    /// the droplets have changed since their sample.
    RewordedErrors,
    LikelyCause(CauseKind),
    /// The diagnosis has found that the metrics alone give a wrong idea of the load.
    Diagnosis(LoadSource),
    /// A certificate of the load balancer has failed, or expires soon.
    Certificate,
    /// A clone is tried, or did not help.
    Trial,
    /// Autoscaling has found the load at which the application is full.
    LearnedLimit,
    /// Scaling would add a version that no release has tried.
    UntriedSnapshot,
    /// The policy scales by metrics that leave out the encrypted requests.
    PartialCounts,
    /// The base droplet waits outside the load balancer while its update is released.
    WaitingBase,
    /// Another machine claims to scale, but does not add the droplets that are needed.
    Overdue,
    /// This work has failed, and is tried again after a delay.
    Failure(Work),
    /// DigitalOcean takes far longer than usual to create a clone.
    OverdueCreation,
    /// The load balancer takes longer than usual to confirm a clone.
    Unconfirmed,
    /// DigitalOcean reports an error of the load balancer itself.
    ErroredBalancer,
    /// An Autoscale Pool reports an unusual status, or unhealthy droplets.
    Pool,
    /// The lasting errors of a watched load balancer, with its name.
    GroupErrors,
}

/// The wording of a problem: what is wrong, what follows from it, and what to do. It covers a whole
/// group of [`Finding`]s, such as three droplets that are off, or has another source, such as the
/// diagnosis of the load.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Notice {
    pub kind: NoticeKind,
    pub level: Level,
    /// The droplet that the notice is about, if there is exactly one.
    pub droplet: Option<DropletId>,
    /// The findings behind the notice, one for each droplet. Empty if it has another source.
    pub findings: Vec<Finding>,
    pub what: Advice,
    /// `what` without its evidence, if that is too long for a row.
    pub brief: Option<String>,
    pub consequence: Advice,
    pub solution: Advice,
    /// Whether the reason for the decision says the same as `what`.
    pub is_reason: bool,
    /// The sentences that the notice adds once the harm has been stated, if it is about that harm.
    pub sequel: Option<String>,
}

impl Notice {
    pub fn new(kind: NoticeKind, level: Level, what: impl Into<Advice>) -> Self {
        Self {
            kind,
            level,
            droplet: None,
            findings: Vec::new(),
            what: what.into(),
            brief: None,
            consequence: Advice::default(),
            solution: Advice::default(),
            is_reason: false,
            sequel: None,
        }
    }

    pub fn on(self, droplet: Option<DropletId>) -> Self {
        Self { droplet, ..self }
    }

    pub fn with_brief(self, brief: impl Into<String>) -> Self {
        Self { brief: Some(brief.into()), ..self }
    }

    pub fn with_consequence(self, consequence: impl Into<Advice>) -> Self {
        Self { consequence: consequence.into(), ..self }
    }

    pub fn with_solution(self, solution: impl Into<Advice>) -> Self {
        Self { solution: solution.into(), ..self }
    }

    pub fn finding_kind(&self) -> Option<&FindingKind> {
        self.findings.first().map(|finding| &finding.kind)
    }

    pub(super) fn group(&self) -> Option<FindingGroup<'_>> {
        if self.kind != NoticeKind::Finding {
            return None;
        }
        Some(FindingGroup(self.findings.iter().collect()))
    }

    pub fn is_about_errors(&self) -> bool {
        matches!(self.finding_kind(), Some(FindingKind::ServerErrors { .. }))
    }

    /// Returns true if the notice comes from the diagnosis of the load.
    pub fn is_about_load(&self) -> bool {
        matches!(self.kind, NoticeKind::Diagnosis(_) | NoticeKind::Trial | NoticeKind::LearnedLimit)
    }

    pub fn is_cause(&self) -> bool {
        matches!(self.kind, NoticeKind::LikelyCause(_))
    }

    pub fn rank(&self) -> Rank {
        if self.is_about_errors() || self.is_cause() {
            Rank::Harm
        } else {
            Rank::of_problem(self.level)
        }
    }

    /// Says what is wrong in as few words as are still true.
    pub fn brief(&self) -> Advice {
        if let Some(brief) = &self.brief {
            return brief.into();
        }
        let count = self.findings.len();
        let words = match self.finding_kind() {
            Some(FindingKind::MassFailure(failure)) => failure.describe_count(),
            Some(FindingKind::Unhealthy) if count > 1 => {
                format!("{count} droplets fail the health check")
            }
            Some(FindingKind::Unhealthy) => {
                format!("{} fails the health check", self.findings[0].name)
            }
            Some(FindingKind::PartlyCreated) if count > 1 => {
                format!("{count} droplets are only partly created")
            }
            Some(FindingKind::PartlyRemoved) if count > 1 => {
                format!("{count} droplets are only partly removed")
            }
            Some(FindingKind::Off) if count > 1 => format!("{count} droplets are off"),
            Some(FindingKind::Detached | FindingKind::DetachedTogether) if count > 1 => {
                format!("{count} droplets are not behind the load balancer")
            }
            _ => return self.what.clone(),
        };
        words.into()
    }

    /// Describes the problem and the solution in one line.
    pub fn text(&self) -> Advice {
        self.message().in_shell()
    }

    /// Like [`Self::text`], with the remedies as values.
    pub fn message(&self) -> Advice {
        if let Some(group) = self.group() {
            return group.message();
        }
        let what = self.what.clone();
        if self.is_cause() && self.solution.is_empty() {
            return what;
        }
        if self.affects_scaling() || self.is_cause() || self.kind == NoticeKind::Explained {
            return what.then(". ").then(self.effect_and_advice());
        }
        what.then(": ").then(self.solution.clone())
    }

    /// Like [`Self::text`], for a list of events, which outlasts any advice.
    pub fn text_without_advice(&self) -> Advice {
        if self.affects_scaling() {
            return advise!("{}. {}", self.what, self.consequence);
        }
        self.what.clone()
    }

    /// Returns true if the consequence says what autoscaling does, so one-line texts include it.
    fn affects_scaling(&self) -> bool {
        matches!(
            self.kind,
            NoticeKind::Diagnosis(_)
                | NoticeKind::Trial
                | NoticeKind::LearnedLimit
                | NoticeKind::Failure(_)
                | NoticeKind::Unconfirmed
                | NoticeKind::ErroredBalancer
                | NoticeKind::OverdueCreation
        )
    }

    /// Like [`Self::message`], without repeating the reason for a decision that stands right above it.
    pub fn message_below_decision(&self) -> Advice {
        if self.is_reason { self.effect_and_advice() } else { self.message() }
    }

    fn effect_and_advice(&self) -> Advice {
        let gap = if self.consequence.is_empty() || self.solution.is_empty() { "" } else { " " };
        self.consequence.clone().then(gap).then(self.solution.clone().capitalized())
    }
}
