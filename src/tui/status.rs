//! What is known of a cluster or a droplet, in a few words.

use std::time::Duration;

use jiff::Timestamp;
use ratatui::style::{Style, Stylize};
use ratatui::text::Span;

use super::Theme;
use super::view::Context;
use crate::control::scaling::{OperationKind, Phase};
use crate::control::worker::{ClusterState, ConnectionState};
use crate::io::cloud::CloudErrorKind;
use crate::model::cluster::{Absence, Health, LoadBalancer, Member, Stage, elapsed, plural};
use crate::model::findings::{Finding, Level, SetupMistake, group_findings};
use crate::model::policy::{Decision, Refusal, ScalingAction};
use crate::util::sort::Sort;

/// A state in one or two words, with a symbol, so that the colour is not the only sign.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    pub symbol: &'static str,
    pub text: String,
    /// How important it is.
    pub level: Level,
}

impl Status {
    fn new(level: Level, text: impl Into<String>) -> Self {
        let symbol = match level {
            Level::Info => "○",
            Level::Done => "●",
            Level::Warning => "!",
            Level::Error => "✗",
        };
        Self { symbol, text: text.into(), level }
    }

    pub fn style(&self, theme: &Theme) -> Style {
        // What changes as planned is neither good nor bad.
        if self.level == Level::Info { theme.capacity } else { theme.level(self.level).1 }
    }

    /// Returns it as it is drawn.
    pub fn span(&self, theme: &Theme) -> Span<'static> {
        let span = Span::styled(format!("{} {}", self.symbol, self.text), self.style(theme));
        if self.level == Level::Error { span.bold() } else { span }
    }

    /// Describes how a cluster is.
    pub fn of_cluster(context: &Context) -> Self {
        let (cluster, certificates) = (context.cluster, context.certificate_problems());
        if let ConnectionState::Failing { kind, .. } = &cluster.connection {
            return Self::new(Level::Error, describe_failure(kind));
        }
        let Some(observation) = &cluster.observation else {
            return Self::new(Level::Info, "connecting");
        };
        let count = observation.count();
        if observation.serving().next().is_none() && (count == 0 || cluster.group.is_none()) {
            return match count {
                0 if observation.load_balancer.as_ref().is_some_and(LoadBalancer::is_global) => {
                    Self::new(Level::Info, "global")
                }
                0 => Self::new(Level::Warning, "no droplets"),
                _ => Self::new(Level::Error, format!("down: 0 of {count} serving")),
            };
        }
        let is_failing =
            |member: &&Member| member.health == Health::Unhealthy && member.is_in_rotation();
        let unhealthy = observation.members.iter().filter(is_failing).count();
        let mistake_level = mistake(cluster).map(|_| SetupMistake::LEVEL);
        let levels = || {
            cluster
                .findings
                .iter()
                .map(Finding::level)
                .chain(certificates.iter().map(|it| it.level))
        };
        let count = |level| levels().chain(mistake_level).filter(|other| *other == level).count();
        let (errors, warnings) = (count(Level::Error), count(Level::Warning));
        if errors > 0 {
            Self::new(Level::Error, plural(errors + warnings, "problem"))
        } else if unhealthy > 0 {
            Self::new(Level::Warning, format!("{unhealthy} unhealthy"))
        } else if cluster.decision.as_deref().is_some_and(|decision| is_ignored(cluster, decision))
        {
            Self::new(Level::Warning, "too few droplets")
        } else if warnings > 0 {
            Self::new(Level::Warning, plural(warnings, "warning"))
        } else if cluster.group.is_some()
            && observation.members.iter().any(|member| member.health != Health::Healthy)
        {
            Self::new(Level::Done, "running")
        } else {
            Self::new(Level::Done, "healthy")
        }
    }

    /// Describes how a droplet is.
    pub fn of_droplet(member: &Member, cluster: &ClusterState) -> Self {
        let id = member.droplet.id;
        // The start of a release only writes tags to the base droplet.
        if let Some(operation) =
            cluster.running().filter(|operation| operation.kind != OperationKind::DEPLOY)
            && let Some(clone) = operation.clones.iter().find(|clone| clone.droplet == Some(id))
            && let Some(phase) = clone.current()
        {
            let is_removed = operation.kind.direction == ScalingAction::Down
                || clone.phases.iter().any(|it| it.phase == Phase::Delete);
            return Self::new(Level::Info, present_participle(phase.phase, is_removed));
        }
        let stage = |level| Self::new(level, member.stage_word());
        match member.stage() {
            Stage::InService => match member.health {
                Health::Unhealthy => Self::new(Level::Error, "unhealthy"),
                Health::Healthy => Self::new(Level::Done, "healthy"),
                Health::Unknown => Self { symbol: "●", ..stage(Level::Info) },
            },
            Stage::Creating
            | Stage::Joining
            | Stage::Out(Absence::New)
            | Stage::Finishing
            | Stage::Leaving
            | Stage::Abandoned => stage(Level::Info),
            Stage::Out(
                Absence::Rolling | Absence::TakenOut | Absence::Stray | Absence::UnknownStatus,
            ) => stage(Level::Warning),
            Stage::Off => stage(Level::Error),
        }
    }
}

/// Returns true if droplets are needed, and nothing will add them.
fn is_ignored(cluster: &ClusterState, decision: &Decision) -> bool {
    // More droplets would not help.
    if mistake(cluster).is_some() {
        return false;
    }
    let is_stuck = !cluster.auto || decision.blocked_by.iter().any(Refusal::needs_attention);
    decision.wanted == ScalingAction::Up && is_stuck && !cluster.is_operating()
}

fn describe_failure(kind: &CloudErrorKind) -> &'static str {
    match kind {
        CloudErrorKind::InvalidToken => "token rejected",
        CloudErrorKind::MissingScope { .. } => "scope missing",
        CloudErrorKind::RateLimited { .. } => "rate limited",
        CloudErrorKind::Unreachable => "API unreachable",
        _ => "API failing",
    }
}

/// What a droplet is doing during a phase.
fn present_participle(phase: Phase, is_removed: bool) -> &'static str {
    match phase {
        Phase::Cleanup if is_removed => "deleting",
        Phase::Lock | Phase::Create => "creating",
        Phase::Boot => "booting",
        Phase::Health => "checking",
        Phase::Attach | Phase::Cleanup => "joining",
        Phase::Mark | Phase::Detach | Phase::Drain => "draining",
        Phase::Command => "running",
        Phase::Shutdown => "stopping",
        Phase::Delete => "deleting",
    }
}

/// Returns the age of the displayed data if it is older than it should be.
pub fn stale_for(cluster: &ClusterState, now: Timestamp) -> Option<Duration> {
    let age = elapsed(cluster.observation.as_ref()?.at, now);
    let is_failing = matches!(cluster.connection, ConnectionState::Failing { .. });
    let intervals = if is_failing { 2 } else { 4 };
    let limit =
        cluster.observation.as_ref()?.refresh_interval(cluster.spec.timing.poll) * intervals;
    (age > limit.max(Duration::from_secs(5))).then_some(age)
}

/// Returns the reason why the cluster cannot be read.
pub fn connection_problem(cluster: &ClusterState) -> Option<(Level, String)> {
    let ConnectionState::Failing { error, .. } = &cluster.connection else { return None };
    Some((Level::Error, error.clone()))
}

fn mistake(cluster: &ClusterState) -> Option<SetupMistake> {
    SetupMistake::find(cluster.observation.as_ref()?, cluster.decision.as_ref()?, &cluster.policy)
}

/// Returns the problems of a cluster, the most important first: each with its level and text.
pub fn problems(context: &Context) -> Vec<(Level, String)> {
    let groups = group_findings(context.cluster.findings.iter());
    let certificates = context.certificate_problems().iter().map(|it| (it.level, it.text()));
    let mut all: Vec<_> =
        groups.iter().map(|group| (group.level(), group.text())).chain(certificates).collect();
    all.extend(mistake(context.cluster).map(|mistake| (SetupMistake::LEVEL, mistake.text())));
    all.stable_sort_by_key(|(level, _)| std::cmp::Reverse(*level));
    all
}
