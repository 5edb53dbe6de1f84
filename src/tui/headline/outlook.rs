//! Says what happens next while no operation runs: what autoscaling will do and when, or what the
//! cluster needs from a person.

use std::time::Duration;

use jiff::Timestamp;
use ratatui::style::Style;
use ratatui::text::Line;

use super::action::{Action, Urgency};
use super::health::Lead;
use super::row::{Part, Priority, Row};
use super::{Viewpoint, taken_out};
use crate::config::keymap::{KeyAction, KeyContext, KeyOperation};
use crate::control::next::Next;
use crate::model::cluster::{
    Busy, Metric, Remedy, elapsed, format_duration, format_time_left, last,
};
use crate::model::findings::CauseKind;
use crate::model::policy::evidence::diagnosis::VisitorTrial;
use crate::model::policy::evidence::levels::FULL_PERCENT;
use crate::model::policy::{
    CapacitySource, Decision, Reason, Refusal, Ruler, ScalingAction, format_requests,
};
use crate::tui::format::clock;
use crate::tui::live::Live;
use crate::tui::status::autoscaling::Autoscaling;
use crate::tui::status::health::is_need_met_by_release;
use crate::tui::tab::Tab;
use crate::tui::theme::MetricLimits;
use crate::tui::view::Context;
use crate::tui::widgets::RunningOperation;
use crate::util::amount::plural;

pub struct Outlook {
    title: String,
    style: Style,
    /// Why the cluster needs this number of droplets.
    reason: String,
    /// What prevents the change, unless the header or a countdown says that.
    obstacles: Vec<Refusal>,
    /// The key with which a person makes the change.
    pub key: Option<Part>,
    pub is_addition: bool,
    /// Whether the number of droplets is expected to stay.
    is_steady: bool,
}

pub fn describe(decision: &Decision, viewpoint: Viewpoint<'_>, lead: Option<&Lead>) -> Action {
    let context = viewpoint.context;
    let outlook = Outlook::new(decision, context);
    let has_harm = context.harm().is_some();
    let is_reason_told = lead.is_some_and(|lead| lead.is_reason);
    // A person makes one change at a time, and that of the first row is the more urgent one.
    let may_advise = lead.is_none_or(|lead| !lead.row.named().advises_change());
    let lacks_droplets = decision.wanted == ScalingAction::Up && !outlook.is_steady;

    if has_harm && outlook.is_steady {
        return Action::busy(describe_patience(decision, context));
    }
    if !has_harm
        && !lacks_droplets
        && may_advise
        && let Some(row) = taken_out::describe(viewpoint)
    {
        return Action::calm(row);
    }
    if !has_harm && viewpoint.tab == Tab::Why && is_right(decision) && outlook.is_steady {
        let verb = if decision.serving == 1 { "is" } else { "are" };
        let verdict = format!("{} {verb} right", plural(decision.serving, "droplet"));
        return Action::calm(Row::titled(verdict, context.theme().ok));
    }
    if viewpoint.tab != Tab::Why
        && outlook.is_steady
        && let Some(row) = describe_marks(decision, context)
    {
        return Action::calm(row);
    }

    // The figures of a harm are in the first row, and Why has a row for the reason.
    let shows_reason = !has_harm && !is_reason_told && viewpoint.tab != Tab::Why;
    let mut action = Action {
        is_calm: outlook.is_steady,
        urgency: if lacks_droplets { Urgency::Shortage } else { Urgency::Routine },
        ..Action::busy(Row::titled(&outlook.title, outlook.style))
    };
    let mut key = outlook.key;
    let mut brief_obstacle = Part::none();
    let is_at_maximum =
        lacks_droplets && matches!(outlook.obstacles[..], [Refusal::AtMaximum { .. }]);
    if lacks_droplets
        && may_advise
        && let [Refusal::AtMaximum { max, .. }] = outlook.obstacles[..]
    {
        key = viewpoint.key_of_remedy(&Remedy::RaiseMaximum, &action.row);
        brief_obstacle = Part::new(Priority::High, format!("The maximum is {max}"));
    } else if let [Refusal::LoadBalancerFull { .. }] = outlook.obstacles[..] {
        brief_obstacle = Part::new(Priority::High, "The load balancer is full");
    }

    if let Some(obstacle) = describe_new_obstacles(&outlook.obstacles, context) {
        action.row.add(brief_obstacle.or_longer(Priority::High, context.highlight(obstacle)));
        action.has_reason = true;
    } else if !outlook.obstacles.is_empty() && lacks_droplets {
        action.row.continue_with(Priority::High, ", but cannot get any");
    } else if shows_reason {
        action.row.add(Part::new(Priority::High, with_time(&outlook.reason, decision, context)));
        action.has_reason = true;
        action.quotes_load = true;
    }
    if is_at_maximum && let Some(base) = context.cluster.observation().and_then(|it| it.idle_base())
    {
        action.row.add(describe_idle_base(&base.droplet.name));
    }
    if let Some(key) = key {
        action.row.add_right(key);
        action.has_reason = false;
    }
    action
}

/// Names a retired base droplet that is paid for already. It counts towards the maximum once it is
/// attached, so it only adds capacity with a higher limit.
fn describe_idle_base(name: &str) -> Part {
    Part::new(Priority::Always, format!("{name} is idle"))
        .or_longer(Priority::Medium, format!("{name} is idle, and can serve with a higher limit"))
}

/// Returns what explains the number of droplets, for Why, unless its problems do that.
pub fn describe_reason(context: &Context) -> Option<String> {
    if context.cluster.evaluation.as_ref().is_some_and(|it| it.load_text().has_notice_of_reason()) {
        return None;
    }
    if let Some(running) = RunningOperation::find(context) {
        let reason = running.reason(context);
        // The headline has the figures of a harm, and the last changes have the reason.
        let is_told = reason.is_empty() || context.harm().is_some();
        return if is_told { None } else { Some(context.sentence(&reason)) };
    }

    let decision = context.cluster.decision()?;
    let outlook = Outlook::new(decision, context);
    let mut sentences = vec![with_time(&outlook.reason, decision, context)];
    if !context.is_releasing() && outlook.obstacles.is_empty() {
        sentences.extend(context.cluster.remark().map(|remark| context.complete(&remark)));
    }
    Some(sentences.join(". "))
}

impl Outlook {
    pub fn new(decision: &Decision, context: &Context) -> Self {
        let theme = context.theme();
        let explanation = context.cluster.explanation(decision);
        let mut obstacles = decision.blocked_by.clone();
        obstacles.retain(|refusal| !refusal.holds_only_autoscaling());
        if let [maximum @ Refusal::AtMaximum { .. }] = &mut obstacles[..]
            && let Some(limit) = context.limit_beyond_maximum()
        {
            *maximum = limit;
        }
        let steady = Self {
            title: describe_rest(context),
            style: theme.label,
            reason: context.sentence(&context.complete(&explanation.cause)),
            obstacles: Vec::new(),
            key: None,
            is_addition: false,
            is_steady: true,
        };

        if let Some(droplets) = explanation.keeps {
            let title = format!("Keeping {}", plural(droplets, "droplet"));
            return Self { title, style: theme.capacity, ..steady };
        }
        if decision.wanted == ScalingAction::NoChange {
            return steady.with_countdown(decision, context);
        }
        if !obstacles.is_empty() {
            return Self { obstacles, ..steady }.blocked(decision, context);
        }
        if Autoscaling::of(context.cluster).is_on() {
            let title = announce_change(decision, context);
            return Self { title, style: theme.capacity, is_steady: false, ..steady };
        }
        steady.left_to_person(decision, context)
    }

    fn with_countdown(self, decision: &Decision, context: &Context) -> Self {
        let cluster = context.cluster;
        if Autoscaling::of(cluster).is_on()
            && context.harm().is_none()
            && let Some(observation) = cluster.observation()
            && let Some(at) = decision.removal_if_quiet(observation, &cluster.spec, &cluster.policy)
        {
            let title = format!("Scaling down {} if it stays quiet", when(at, context));
            return Self { title, reason: decision.quote_load(), is_steady: false, ..self };
        }
        self
    }

    fn blocked(self, decision: &Decision, context: &Context) -> Self {
        let is_held = match decision.wanted {
            ScalingAction::Up => !is_misleading(decision, context),
            // A quiet night at the minimum needs no attention.
            _ => decision.target().is_some(),
        };
        if !is_held {
            return self;
        }
        Self {
            title: describe_need(decision, context),
            style: context.theme().warning,
            is_steady: false,
            ..self
        }
    }

    fn left_to_person(self, decision: &Decision, context: &Context) -> Self {
        if is_need_met_by_release(decision, context) {
            let reason = "The new droplets of the release carry the load for now".to_owned();
            return Self { reason, ..self };
        }
        if is_misleading(decision, context) {
            return self;
        }

        let is_addition = decision.wanted == ScalingAction::Up;
        let mut title = describe_need(decision, context);
        if let Autoscaling::Overdue(scaler) = Autoscaling::of(context.cluster) {
            title = format!("{title}, but {} has not acted", scaler.host);
        }
        Self {
            title,
            style: if is_addition { context.theme().warning } else { self.style },
            key: find_key(decision, context),
            is_addition,
            is_steady: false,
            ..self
        }
    }
}

/// Returns the title for a steady cluster. While new droplets are starting, it names them.
fn describe_rest(context: &Context) -> String {
    match context.cluster.observation().map_or(0, |seen| seen.on_their_way().count()) {
        0 => "No change".to_owned(),
        count => format!("Waiting for {}", plural(count, "new droplet")),
    }
}

/// Says why the droplets stay although visitors suffer.
fn describe_patience(decision: &Decision, context: &Context) -> Row {
    let theme = context.theme();
    let state = Autoscaling::of(context.cluster);
    let absence = match state {
        _ if state.is_on() => None,
        Autoscaling::Paused { .. } => Some("Autoscaling is paused"),
        Autoscaling::Advising => Some("Autoscaling only gives advice"),
        Autoscaling::Ran { .. } => Some("Autoscaling waits for its next run"),
        _ => Some("Autoscaling is not running"),
    };
    let evaluation = context.cluster.evaluation.as_ref();
    let trial = evaluation.and_then(|it| it.diagnosis.visitors.trial);
    // Why a clone is being tried says more than the time of its result.
    let is_trying = absence.is_none() && matches!(trial, Some(VisitorTrial::Running));
    if !is_trying && let Some(due) = describe_due_sample(context) {
        let mut row = Row::titled(due, theme.capacity);
        if let Some(words) = absence {
            row.add(Part::new(Priority::High, Line::styled(words, theme.label)));
        }
        return row;
    }
    if let Some(words) = absence {
        return Row::titled(words, theme.label);
    }

    let in_rotation = context.cluster.observation().map_or(decision.current, |seen| {
        seen.members.iter().filter(|member| member.is_in_rotation()).count()
    });
    let mut row =
        Row::titled(format!("Keeping {}", plural(in_rotation, "droplet")), theme.capacity);
    if let Some(why) = evaluation.and_then(|it| it.load_text().describe_patience()) {
        row.continue_with(Priority::High, why);
    }
    if let Some(due) = describe_due_sample(context) {
        row.add(Part::new(Priority::Medium, Line::styled(due, theme.label)));
    }
    row
}

/// Says when a sample will show whether a change has ended the harm.
fn describe_due_sample(context: &Context) -> Option<String> {
    let change = context.change_after_harm()?;
    let next = context.cluster.observation()?.next_sample?;
    let step = context.cluster.spec.timing.metrics_step;
    let due = next.describe_first_after(change.at(), step, context.now);
    Some(format!("The first sample {} is {due}", change.describe_result()))
}

/// Names the loads at which the next changes happen, while the present one is between them.
fn describe_marks(decision: &Decision, context: &Context) -> Option<Row> {
    let is_at_minimum = matches!(decision.blocked_by[..], [Refusal::AtMinimum { .. }]);
    if !is_right(decision) && !is_at_minimum {
        return None;
    }
    let ruler = context.cluster.ruler()?;
    let Ruler { addition, removal, now, metric } = ruler;
    let is_rising_busy = metric.is_none_or(|metric| metric.busy() == Busy::High);
    let add_at = addition.mark.filter(|mark| is_rising_busy && mark > now)?;
    if removal.mark.is_some_and(|mark| mark >= *now) {
        return None;
    }
    if metric.is_none() && is_beyond_cpu_target(add_at, decision, context) {
        return None;
    }

    let is_on = Autoscaling::of(context.cluster).is_on();
    let (adds, removes) = if is_on { ("adds", "removes") } else { ("would add", "remove") };
    let mark = ruler.format(add_at);
    let [short, long] = match metric {
        Some(metric) => {
            ["one", "a droplet"].map(|what| format!("{what} if {} is above {mark}", metric.title()))
        }
        None => {
            [format!("one above {mark}"), format!("a droplet above {}", format_requests(add_at))]
        }
    };

    let mut start = Part::new(Priority::Always, format!("Autoscaling {adds} {short}"));
    // Autoscaling adds a droplet long before the capacity that the first row shows is used up. The
    // words about a reserve explain that gap.
    let is_before_full =
        metric.is_none() && context.capacity().is_some_and(|it| add_at < it.total());
    start = if is_before_full {
        start.or_longer(Priority::High, format!("To keep a reserve, autoscaling {adds} {long}"))
    } else {
        start.or_longer(Priority::Low, format!("Autoscaling {adds} {long}"))
    };

    let mut row = Row::new(start);
    if let Some(mark) = removal.mark
        && removal.conditions.is_empty()
    {
        row.continue_with(
            Priority::High,
            format!(", and {removes} one below {}", ruler.format(mark)),
        );
    } else if decision.current <= context.cluster.policy.min {
        row.continue_with(Priority::High, ". The minimum is reached");
    }
    Some(row)
}

/// Returns true if the CPU would be well above its only target at this many requests, shortly after a
/// rush. Autoscaling takes a jump for noise then, but such a mark does not last.
fn is_beyond_cpu_target(rate: f64, decision: &Decision, context: &Context) -> bool {
    /// The longest period over which a load can count as steady.
    const STEADY_SAMPLES: usize = 40;
    const RUSH_FACTOR: f64 = 1.3;

    let Some(observation) = context.cluster.observation() else { return false };
    let recent = last(observation.requests.samples(), STEADY_SAMPLES);
    let Some(now) = recent.last() else { return false };
    if recent.iter().all(|sample| sample.value < now.value * RUSH_FACTOR) {
        return false;
    }

    let targets = &context.cluster.policy.targets;
    let (Some(target_percent), Some(capacity)) = (targets.get(&Metric::Cpu), context.capacity())
    else {
        return false;
    };
    let follows_target = targets.len() == 1
        && capacity.source(capacity.serving) == CapacitySource::Cpu
        && !decision.has_full_forecast();
    follows_target
        && rate / capacity.total() * FULL_PERCENT > target_percent * MetricLimits::TOLERANCE
}

/// Describes the obstacles that the first row does not have.
fn describe_new_obstacles(obstacles: &[Refusal], context: &Context) -> Option<String> {
    // What the logs have found takes the place of the cause.
    let is_at_limit = context.log_finding().is_none()
        && context.cause().is_some_and(|cause| cause.kind == CauseKind::AtLimit);
    let mut texts = Vec::new();
    for refusal in obstacles {
        let is_problem = matches!(refusal, Refusal::Incomplete { .. } | Refusal::MassFailure(_));
        let is_cause = is_at_limit && matches!(refusal, Refusal::AtMaximum { .. });
        if !is_problem && !is_cause {
            texts.push(context.advise(&context.cluster.explain(refusal)));
        }
    }
    if texts.is_empty() { None } else { Some(context.sentence(&texts.join("; "))) }
}

fn with_time(reason: &str, decision: &Decision, context: &Context) -> String {
    match describe_time(decision, context) {
        Some(time) => format!("{reason} ({time})"),
        None => reason.to_owned(),
    }
}

/// Says when the values of a decision were measured, if the screen also has newer, live ones.
pub fn describe_time(decision: &Decision, context: &Context) -> Option<String> {
    if !context.live.is_some_and(Live::has_samples) {
        return None;
    }
    Some(format!("at {}", clock(measured_at(decision)?, &context.options.zone)))
}

/// Returns the time of the newest sample that a decision is based on.
fn measured_at(decision: &Decision) -> Option<Timestamp> {
    decision.rules.iter().filter_map(|rule| rule.need.map(|need| need.at).or(rule.at)).max()
}

/// Returns true if the droplets that serve are known to be enough.
fn is_right(decision: &Decision) -> bool {
    let is_known = matches!(
        decision.reason,
        Reason::Target { .. } | Reason::Between | Reason::NotAllCalm { .. }
    );
    let mut needs = decision.rules.iter().filter_map(|rule| rule.need);
    let is_short = needs.any(|need| {
        need.explain_patience().is_some()
            || (need.is_shared() && need.plain_count() > decision.current)
    });
    is_known
        && !is_short
        && decision.wanted == ScalingAction::NoChange
        && decision.serving == decision.current
}

fn announce_change(decision: &Decision, context: &Context) -> String {
    if let Some(at) = end_of_waiting(decision) {
        return announce(decision, at, context);
    }
    if let Autoscaling::Elsewhere(scaler) = Autoscaling::of(context.cluster) {
        return format!("{}: waiting for {}", describe_need(decision, context), scaler.host);
    }
    if matches!(context.cluster.outlook(), Some(Next::Wait(_) | Next::Blocked(_))) {
        return describe_need(decision, context);
    }
    activity(decision).to_owned()
}

/// Returns true if the likely cause says that another number of droplets would not help.
fn is_misleading(decision: &Decision, context: &Context) -> bool {
    let Some(cause) = context.cause() else { return false };
    if cause.kind.is_of_broken_droplets() {
        return decision.wanted == ScalingAction::Up
            && !matches!(decision.reason, Reason::BelowMinimum { .. });
    }
    cause.kind.is_beyond_scaling()
}

/// Returns the end of the cooldown and the backoff, if there is one.
fn end_of_waiting(decision: &Decision) -> Option<Timestamp> {
    let waits = decision.blocked_by.iter().filter_map(|refusal| match refusal {
        Refusal::Cooldown { remaining } | Refusal::BackingOff { remaining, .. } => Some(*remaining),
        _ => None,
    });
    decision.at.checked_add(waits.max()?).ok()
}

fn activity(decision: &Decision) -> &'static str {
    if decision.wanted == ScalingAction::Up { "Scaling up" } else { "Scaling down" }
}

fn announce(decision: &Decision, at: Timestamp, context: &Context) -> String {
    let depends_on_load = decision.wanted == ScalingAction::Down
        && context.harm().is_none()
        && matches!(decision.reason, Reason::Calm | Reason::Target { .. });
    let condition = if depends_on_load { " if it stays quiet" } else { "" };
    format!("{} {}{condition}", activity(decision), when(at, context))
}

/// Returns `in 8s`. Longer waits are given in whole minutes, so that the screen rarely changes.
fn when(at: Timestamp, context: &Context) -> String {
    let left = elapsed(context.now, at);
    if left.is_zero() {
        return "soon".to_owned();
    }
    if left.as_secs() < 60 {
        return format!("in {}", format_time_left(left));
    }
    format!("in {}", format_duration(Duration::from_secs(left.as_secs().div_ceil(60) * 60)))
}

fn describe_need(decision: &Decision, context: &Context) -> String {
    let change = decision.desired.abs_diff(decision.current);
    if decision.target().is_some() {
        return "Needs a replacement".to_owned();
    }
    match (decision.wanted, change) {
        // At a limit, the decision does not tell how many are missing.
        (ScalingAction::Up, 0) if context.cluster.only_lacks_reserve() => {
            "Needs more droplets for peaks".to_owned()
        }
        (ScalingAction::Up, 0) => "Needs more droplets".to_owned(),
        (ScalingAction::Up, 1) => "Needs another droplet".to_owned(),
        (ScalingAction::Up, _) => format!("Needs {change} more droplets"),
        _ => format!("Can spare {}", plural(change.max(1), "droplet")),
    }
}

/// Returns the key that makes the change.
fn find_key(decision: &Decision, context: &Context) -> Option<Part> {
    let (operation, effect) = if decision.wanted == ScalingAction::Up {
        (KeyOperation::Up, "scales up")
    } else {
        (KeyOperation::Down, "scales down")
    };
    let action = KeyAction::Operate(operation);
    let key = context.first_key(KeyContext::Page, action);

    // The key removes the selected clone, which need not be the failing one.
    let is_other_droplet = decision.target().is_some();
    if key.is_empty() || is_other_droplet || context.state.refusal().is_some() {
        return None;
    }
    Some(Part::of_key(&key, effect, context.theme()).advising(action, None))
}
