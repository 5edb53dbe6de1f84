//! A problem of a cluster, in the one form that every output reads. The released [`Finding`] cannot
//! grow, so it is only one of the sources, and each new problem is a [`NoticeKind`].

use super::{Finding, FindingGroup, FindingKind, Level, Rank, group_findings};
use crate::model::cluster::{
    DropletId, Member, Metric, Observation, Problem, Role, Scope, Work, short_list,
};
use crate::model::policy::{Cause, CauseKind, Decision, Diagnosis, Policy, Report, Topic};
use crate::model::release::{WaitingBase, deploy_command};
use crate::util::text::capitalize;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum NoticeKind {
    /// One of the released kinds, which [`Notice::finding_kind`] returns.
    Finding,
    /// Such a finding, in the words of its likely cause.
    Explained,
    /// The finding about errors, if most of them are requests that got no response.
    Unanswered,
    LikelyCause(CauseKind),
    /// The load is not what it seems.
    Diagnosis(Cause),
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
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Notice {
    pub kind: NoticeKind,
    pub level: Level,
    /// The droplet, if it is about exactly one.
    pub droplet: Option<DropletId>,
    /// For a released kind, the finding on each of its droplets.
    pub findings: Vec<Finding>,
    pub what: String,
    pub consequence: String,
    pub solution: String,
}

impl From<Report> for Notice {
    fn from(report: Report) -> Self {
        Self {
            kind: match report.topic {
                Topic::Load => NoticeKind::Diagnosis(report.cause),
                Topic::Trial => NoticeKind::Trial,
                Topic::Limit => NoticeKind::LearnedLimit,
            },
            level: if report.needs_attention { Level::Warning } else { Level::Info },
            droplet: report.droplet,
            findings: Vec::new(),
            what: report.evidence,
            consequence: report.effect,
            solution: report.advice,
        }
    }
}

impl From<FindingGroup<'_>> for Notice {
    fn from(group: FindingGroup<'_>) -> Self {
        Self {
            kind: NoticeKind::Finding,
            level: group.level(),
            droplet: group.only_droplet(),
            findings: group.findings().iter().copied().cloned().collect(),
            what: group.what(),
            consequence: group.consequence().to_owned(),
            solution: group.solution(),
        }
    }
}

impl Notice {
    /// Returns one for all droplets that have the same finding.
    pub fn of_findings<'a>(findings: impl IntoIterator<Item = &'a Finding>) -> Vec<Self> {
        group_findings(findings).into_iter().map(Self::from).collect()
    }

    /// Finds those that depend on the load.
    pub fn of_load(diagnosis: &Diagnosis, decision: &Decision) -> Vec<Self> {
        diagnosis.reports(decision).into_iter().map(Self::from).collect()
    }

    /// Finds those that do not depend on the load.
    pub fn of_setup(observation: &Observation, policy: &Policy) -> Vec<Self> {
        let mut notices = Vec::from_iter(Self::errored_balancer(observation));
        notices.extend(Self::untried_snapshot(observation));
        notices.extend(Self::partial_counts(observation, policy));
        notices.extend(Self::waiting_base(observation));
        for member in &observation.members {
            notices.extend(Self::unconfirmed(member, observation));
        }
        notices
    }

    pub fn errored_balancer(observation: &Observation) -> Option<Self> {
        Some(Self {
            kind: NoticeKind::ErroredBalancer,
            level: Level::Error,
            droplet: None,
            findings: Vec::new(),
            what: observation.errored_balancer()?.describe_error(),
            consequence: "Droplets may get no traffic, so a low load removes none.".to_owned(),
            solution: "ask DigitalOcean's support: https://cloudsupport.digitalocean.com"
                .to_owned(),
        })
    }

    /// Finds a newer snapshot with the configured name than the one that droplets run.
    pub fn untried_snapshot(observation: &Observation) -> Option<Self> {
        let newest = observation.snapshot.as_ref()?;
        if observation.release.is_some() {
            return None;
        }

        let clones = observation.serving().filter(|member| member.role == Role::Clone);
        let is_namesake = |id: &u64| *id != newest.id && observation.image_name(*id) == newest.name;
        let of_clones = clones.filter_map(|clone| observation.image_of(clone)).find(is_namesake);
        let older = of_clones.or_else(|| observation.superseded_image())?;
        let who = if of_clones.is_some() { "the clones run" } else { "the cluster has used" };

        Some(Self {
            kind: NoticeKind::UntriedSnapshot,
            level: Level::Warning,
            droplet: None,
            findings: Vec::new(),
            what: format!(
                "new clones get the newest snapshot {:?} (ID {}), but {who} an older one \
                 (ID {older})",
                newest.name, newest.id
            ),
            consequence: "Scaling gives users that version without a canary.".to_owned(),
            solution: format!(
                "try it on a canary with `{}`, or set `snapshot = \"{older}\"`",
                deploy_command(newest.id, observation)
            ),
        })
    }

    fn partial_counts(observation: &Observation, policy: &Policy) -> Option<Self> {
        let balancer = observation.load_balancer.as_ref()?;
        let metrics: Vec<Metric> =
            policy.metrics().filter(|metric| metric.scope() == Scope::LoadBalancer).collect();
        let mut problems = observation.problems.iter();
        let counts_none = problems.any(|problem| matches!(problem, Problem::NoHttpMetrics { .. }));
        if balancer.forwards_http || counts_none || metrics.is_empty() {
            return None;
        }

        Some(Self {
            kind: NoticeKind::PartialCounts,
            level: Level::Warning,
            droplet: None,
            findings: Vec::new(),
            what: format!(
                "the load balancer {:?} passes TLS through, so scaling by {} leaves out those \
                 requests",
                balancer.name,
                short_list(&metrics, |metric| metric.key())
            ),
            consequence: "The cluster may be too small for the visitors who use HTTPS.".to_owned(),
            solution: "scale by `cpu` instead, or give the load balancer a certificate".to_owned(),
        })
    }

    pub fn waiting_base(observation: &Observation) -> Option<Self> {
        let base = WaitingBase::find(observation)?;
        let droplet = &base.member.droplet;
        Some(Self {
            kind: NoticeKind::WaitingBase,
            level: Level::Info,
            droplet: Some(droplet.id),
            findings: Vec::new(),
            what: format!("{} waits outside the load balancer with {}", droplet.name, base.version),
            consequence: "It gets no requests.".to_owned(),
            solution: base.advice().to_owned(),
        })
    }

    pub fn unconfirmed(member: &Member, observation: &Observation) -> Option<Self> {
        if !observation.is_unconfirmed(member) {
            return None;
        }
        let until = member.droplet.unconfirmed_until()?.strftime("%H:%M UTC");
        Some(Self {
            kind: NoticeKind::Unconfirmed,
            level: Level::Info,
            droplet: Some(member.droplet.id),
            findings: Vec::new(),
            what: format!("the load balancer has not confirmed {} yet", member.droplet.name),
            consequence: format!("If it still fails at {until}, the next operation removes it."),
            solution: String::new(),
        })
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

    /// Describes the problem and the solution in one line.
    pub fn text(&self) -> String {
        if let Some(group) = self.group() {
            return group.text();
        }
        if self.is_cause() && self.solution.is_empty() {
            return self.what.clone();
        }
        if self.affects_scaling() || self.is_cause() || self.kind == NoticeKind::Explained {
            return format!("{}. {}", self.what, self.effect_and_advice());
        }
        format!("{}: {}", self.what, self.solution)
    }

    /// Like [`Self::text`], for a list of events, which outlasts any advice.
    pub fn text_without_advice(&self) -> String {
        if self.affects_scaling() {
            return format!("{}. {}", self.what, self.consequence);
        }
        self.what.clone()
    }

    /// Returns true if the consequence says what autoscaling does, so that even a line needs it.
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

    /// Returns true if it explains a decision with this cause.
    pub fn explains(&self, cause: &str) -> bool {
        self.kind != NoticeKind::Finding && self.what == cause
    }

    /// Like [`Self::text`], without repeating a cause that stands right above it.
    pub fn text_below(&self, cause: &str) -> String {
        if self.explains(cause) { self.effect_and_advice() } else { self.text() }
    }

    fn effect_and_advice(&self) -> String {
        format!("{} {}", self.consequence, capitalize(&self.solution)).trim().to_owned()
    }
}
