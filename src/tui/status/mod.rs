//! The short status texts and figures of a cluster or a droplet, which the pages share.

pub(super) mod assessed;
pub(super) mod autoscaling;
pub(super) mod connecting;
pub(super) mod figures;
pub(super) mod health;
pub(super) mod removal;
pub(super) mod visitors;
pub(super) mod waiting;

use std::cmp::Reverse;
use std::time::Duration;

use jiff::Timestamp;
use ratatui::style::{Style, Stylize};
use ratatui::text::Span;

use super::Theme;
use super::view::Context;
use crate::control::scaling::{Kind, OperationState, Phase};
use crate::control::worker::{ClusterState, ConnectionState, Event, EventKind, SeriesState};
use crate::io::cloud::CloudErrorKind;
use crate::model::cluster::{Absence, Health, LoadBalancer, Member, Observation, Stage, elapsed};
use crate::model::findings::{FindingKind, Level, Notice, ProblemList, Rank};
use crate::model::policy::{Harm, Refusal, ScalingAction};
use crate::util::amount::plural;
use autoscaling::Autoscaling;
use health::{
    is_backing_off, is_need_met_by_release, is_need_met_by_return, outdated_for, release_trouble,
};
use visitors::Condition;

/// A state in one or two words, with a symbol, so that the colour is not the only sign.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    pub symbol: &'static str,
    pub text: String,
    /// The same in about eight columns, if the text is longer.
    short_text: Option<String>,
    /// The severity, which decides the colour.
    pub level: Level,
}

impl Status {
    pub(super) fn new(level: Level, text: impl Into<String>) -> Self {
        let symbol = match level {
            Level::Info => "○",
            Level::Done => "●",
            Level::Warning => "!",
            Level::Error => "✗",
        };
        Self { symbol, text: text.into(), short_text: None, level }
    }

    fn or_short(self, text: impl Into<String>) -> Self {
        Self { short_text: Some(text.into()), ..self }
    }

    /// Returns the status in fewer words, for a narrow header.
    pub fn shortened(&self) -> Self {
        let text = self.short_text.as_ref().unwrap_or(&self.text).clone();
        Self { text, short_text: None, ..*self }
    }

    fn of_count(level: Level, count: usize, noun: &str) -> Self {
        let ending = if count == 1 { "" } else { "s" };
        Self::new(level, plural(count, noun)).or_short(format!("{noun}{ending}"))
    }

    fn of_harm(harm: Harm) -> Self {
        let status = Self::new(Level::Warning, harm.title().to_lowercase());
        match harm {
            Harm::Down => status,
            Harm::Errors { .. } | Harm::UnusualErrors { .. } => {
                let level = if harm.is_severe() { Level::Error } else { Level::Warning };
                Self::new(level, harm.evidence()).or_short("errors")
            }
            Harm::Overloaded { .. } => status.or_short("overload"),
            Harm::Slow { .. } => status.or_short("slow"),
        }
    }

    fn of_failure(kind: &CloudErrorKind) -> Self {
        let error = |text| Self::new(Level::Error, text);
        match kind {
            CloudErrorKind::InvalidToken => error("token rejected").or_short("token"),
            CloudErrorKind::MissingScope { .. } => error("scope missing").or_short("no scope"),
            CloudErrorKind::RateLimited { .. } => error("rate limited").or_short("API limit"),
            CloudErrorKind::Unreachable => error("API unreachable").or_short("no API"),
            _ => error("API failing").or_short("API fails"),
        }
    }

    pub fn style(&self, theme: &Theme) -> Style {
        // What changes as planned is neither good nor bad.
        if self.level == Level::Info { theme.capacity } else { theme.level(self.level).1 }
    }

    /// Returns the symbol and the text as a styled span.
    pub fn span(&self, theme: &Theme) -> Span<'static> {
        let span = Span::styled(format!("{} {}", self.symbol, self.text), self.style(theme));
        if self.level == Level::Error { span.bold() } else { span }
    }

    /// Describes how a cluster is.
    pub fn of_cluster(context: &Context) -> Self {
        let cluster = context.cluster;
        if let ConnectionState::Failing { kind, .. } = &cluster.connection
            && is_disconnected(cluster)
        {
            return Self::of_failure(kind);
        }
        let Some(observation) = cluster.observation() else {
            return Self::new(Level::Info, "connecting").or_short("loading");
        };

        if observation.serving().next().is_none() {
            let is_global = observation.load_balancer.as_ref().is_some_and(LoadBalancer::is_global);
            match observation.count() {
                0 if is_global => return Self::new(Level::Info, "global"),
                0 => return Self::new(Level::Warning, "no droplets").or_short("empty"),
                count if cluster.group.is_none() && !context.lacks_balancer() => {
                    let text = format!("down: 0 of {count} serving");
                    return Self::new(Level::Error, text).or_short("down");
                }
                _ => {}
            }
        }
        Self::of_running_cluster(context, &observation.members, &context.problems())
    }

    fn of_running_cluster(context: &Context, members: &[Member], problems: &ProblemList) -> Self {
        // The header has room for one item, whose colour has to show any error.
        let troubles = Self::troubles(context, members, problems).into_iter();
        let worst = troubles.min_by_key(|(rank, status)| (Reverse(status.level), *rank));
        let is_outdated = outdated_for(context.cluster, context.now).is_some();
        if let Some((_, status)) = worst
            && (status.level == Level::Error || !is_outdated)
        {
            return status;
        }
        if is_outdated {
            return Self::new(Level::Warning, "outdated");
        }

        let healthy = members.iter().filter(|member| member.health == Health::Healthy).count();
        // In a configured cluster, the others may be starting or leaving.
        let is_known_healthy =
            healthy == members.len() || (healthy > 0 && context.cluster.group.is_none());
        let is_proven = is_known_healthy
            && matches!(Condition::of(context), Condition::Healthy)
            && !has_unknown_errors(context);
        Self::new(Level::Done, if is_proven { "healthy" } else { "running" })
    }

    /// Returns all that is wrong. Within a rank, what says more comes first.
    fn troubles(
        context: &Context,
        members: &[Member],
        problems: &ProblemList,
    ) -> Vec<(Rank, Self)> {
        let cluster = context.cluster;
        let level = if problems.has_error() { Level::Error } else { Level::Warning };
        let mut troubles = Vec::new();

        if let Some(harm) = context.harm() {
            troubles.push((Rank::Harm, Self::of_harm(harm)));
        } else if context.log_finding().is_some() {
            troubles.push((Rank::Harm, Self::new(Level::Error, "errors")));
        } else if let Condition::Overloaded(_) = Condition::of(context) {
            let status = Self::new(Level::Warning, "overloaded").or_short("overload");
            troubles.push((Rank::Harm, status));
        }
        if let Some(trouble) = release_trouble(cluster) {
            troubles.push((Rank::Release, Self::new(Level::Warning, trouble).or_short("release")));
        }
        if needs_droplets(context) && (is_stuck(cluster) || problems.count() > 0) {
            let status = if cluster.only_lacks_reserve() {
                Self::new(level, "low reserve")
            } else {
                Self::new(level, "too few droplets").or_short("too few")
            };
            troubles.push((Rank::Hold, status));
        }

        let in_rotation = members.iter().filter(|member| member.is_in_rotation());
        let unhealthy = in_rotation.filter(|member| member.fails_check()).count();
        if unhealthy > 0 {
            let status = Self::new(Level::Warning, format!("{unhealthy} unhealthy"));
            troubles.push((Rank::Warning, status.or_short(format!("{unhealthy} failing"))));
        }
        if problems.count() > 0 {
            let noun = if level == Level::Error { "problem" } else { "warning" };
            troubles.push((Rank::of_problem(level), Self::of_count(level, problems.count(), noun)));
        }
        if is_backing_off(cluster) {
            troubles.push((
                Rank::Warning,
                Self::new(Level::Warning, "scaling failed").or_short("failed"),
            ));
        }
        troubles
    }

    /// Like [`Self::of_droplet`], but a suspect is not called healthy.
    pub fn of_shown_droplet(member: &Member, context: &Context) -> Self {
        let status = Self::of_droplet(member, context.cluster);
        match context.mark_of(member.droplet.id) {
            Some(mark) if member.serves() && status.symbol == "●" => {
                Self::new(Level::Warning, mark)
            }
            _ => status,
        }
    }

    /// Describes how a droplet is.
    pub fn of_droplet(member: &Member, cluster: &ClusterState) -> Self {
        if let Some(activity) = Activity::of(member, cluster) {
            return Self::new(Level::Info, activity.word());
        }

        if cluster.observation().is_some_and(|seen| seen.is_set_aside(member)) {
            return Self::new(Level::Warning, "stuck");
        }
        if let Some(word) = cluster.observation().and_then(|seen| seen.work_word(member)) {
            return Self::new(Level::Info, word);
        }
        if cluster.observation().is_some_and(|seen| seen.is_attachment_unknown(member)) {
            return Self { symbol: "●", ..Self::new(Level::Info, "active") };
        }
        Self::of_stage(member)
    }

    pub fn of_stage(member: &Member) -> Self {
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
            Stage::Out(Absence::TakenOut) => Self::new(Level::Warning, "taken out"),
            Stage::Out(Absence::Rolling | Absence::Stray) => Self::new(Level::Warning, "outside"),
            Stage::Out(Absence::UnknownStatus) => stage(Level::Warning),
            Stage::Off => stage(Level::Error),
        }
    }
}

/// Returns true if the cluster needs droplets that nothing will add.
pub(super) fn stays_short_of_droplets(context: &Context) -> bool {
    needs_droplets(context) && is_stuck(context.cluster)
}

fn needs_droplets(context: &Context) -> bool {
    let Some(decision) = context.cluster.decision() else { return false };
    if is_need_met_by_release(decision, context) || is_need_met_by_return(decision, context) {
        return false;
    }
    // If the health check holds it, more droplets would not help.
    decision.wanted == ScalingAction::Up && !decision.is_held_by_health_check()
}

/// Returns true if nothing will add droplets.
fn is_stuck(cluster: &ClusterState) -> bool {
    if cluster.running().is_some_and(|operation| operation.kind.direction() == ScalingAction::Up) {
        return false;
    }
    let mut refusals = cluster.decision().into_iter().flat_map(|decision| &decision.blocked_by);
    !Autoscaling::of(cluster).is_on() || refusals.any(Refusal::needs_attention)
}

/// Returns true if requests could be failing unseen in the watched group, or in any group of the account.
fn has_unknown_errors(context: &Context) -> bool {
    let is_unknown = |cluster: &ClusterState| cluster.describe_missing_errors().is_some();
    match &context.state.account {
        Some(account) if context.state.account_index() == Some(context.settings.cluster) => {
            account.watched.iter().any(is_unknown)
        }
        _ => is_unknown(context.cluster),
    }
}

/// What the running operation does to a droplet. The operation knows it before a refresh shows it.
struct Activity {
    phase: Phase,
    kind: Kind,
    is_removed: bool,
}

impl Activity {
    fn of(member: &Member, cluster: &ClusterState) -> Option<Self> {
        let step = cluster.running_series().and_then(SeriesState::running_step);
        cluster.running().into_iter().chain(step).find_map(|it| Self::in_operation(member, it))
    }

    fn in_operation(member: &Member, operation: &OperationState) -> Option<Self> {
        // The start of a release only writes tags to the base droplet.
        if operation.kind == Kind::Deploy {
            return None;
        }

        let id = member.droplet.id;
        let clone = operation.clones.iter().find(|clone| clone.droplet == Some(id))?;
        let is_removed = operation.kind.direction() == ScalingAction::Down
            || clone.phases.iter().any(|step| step.phase == Phase::Delete);
        Some(Self { phase: clone.current()?.phase, kind: operation.kind, is_removed })
    }

    /// Returns what the droplet is doing.
    fn word(&self) -> &'static str {
        match self.phase {
            _ if matches!(self.kind, Kind::Reboot | Kind::PowerCycle) => "rebooting",
            Phase::Cleanup if self.is_removed => "deleting",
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
}

/// Returns true if the running operation is draining a droplet.
pub(super) fn is_being_drained(member: &Member, cluster: &ClusterState) -> bool {
    let Some(activity) = Activity::of(member, cluster) else { return false };
    matches!(activity.phase, Phase::Mark | Phase::Detach | Phase::Drain)
}

/// Returns the age of the displayed data if it is older than it should be.
pub fn stale_for(cluster: &ClusterState, now: Timestamp) -> Option<Duration> {
    let observation = cluster.observation()?;
    let age = elapsed(observation.at, now);
    let intervals = if is_disconnected(cluster) { 2 } else { 4 };
    let limit = observation.refresh_interval(cluster.spec.timing.poll) * intervals;
    let limit = limit.max(Duration::from_secs(5));
    let is_excused = brief_pause(cluster).is_some_and(|until| elapsed(until, now) <= limit);
    (age > limit && !is_excused).then_some(age)
}

/// Returns the end of a wait for the API's request limit, if that is so soon that the last data
/// still tells how the cluster is.
pub fn brief_pause(cluster: &ClusterState) -> Option<Timestamp> {
    const OLDEST_DATA: Duration = Duration::from_secs(120);

    let read_at = cluster.observation()?.at;
    cluster.paused_until.filter(|until| elapsed(read_at, *until) <= OLDEST_DATA)
}

/// Returns true if a problem only says that stuck droplets are unfinished. Their failure says why.
pub(super) fn repeats_failure(problem: &Notice, cluster: &ClusterState) -> bool {
    let is_only_stuck = cluster.observation().is_some_and(Observation::is_only_stuck);
    let kind = problem.finding_kind();
    is_only_stuck && matches!(kind, Some(FindingKind::PartlyCreated | FindingKind::PartlyRemoved))
}

/// Returns true for a finding that the likely cause or one of the present problems stands for.
pub(super) fn repeats_problem(event: &Event, cluster: &ClusterState) -> bool {
    let EventKind::Finding { level, droplet, .. } = event.kind else { return false };
    if let Some(cause) = cluster.cause()
        && droplet.is_none_or(|id| cause.suspects.contains(&id))
    {
        return level >= Level::Warning;
    }
    cluster.problems(&[]).iter().any(|problem| problem.level == level && problem.droplet == droplet)
}

/// Returns the reason why the cluster cannot be read. A brief pause of the requests is none.
pub fn connection_problem(cluster: &ClusterState) -> Option<&str> {
    let ConnectionState::Failing { error, .. } = &cluster.connection else { return None };
    if brief_pause(cluster).is_some() { None } else { Some(error) }
}

pub fn is_disconnected(cluster: &ClusterState) -> bool {
    connection_problem(cluster).is_some()
}
