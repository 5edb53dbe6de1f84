//! What would add or remove the next droplet, and what prevents that now.

use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use unicode_width::UnicodeWidthStr;

use super::Panel;
use crate::model::cluster::{Busy, format_duration};
use crate::model::policy::{Decision, Need, Rule, ScalingAction, ScalingMode, Vote};
use crate::tui::view::Context;

const MAX_EXTRAPOLATION: f64 = 4.0;

/// Returns the limit of a metric for the next droplet in one direction:
/// `CPU above 60% (about 330 req/s)`.
fn condition(context: &Context, decision: &Decision, rule: &Rule, is_up: bool) -> Option<String> {
    if rule.vote == Vote::Ignored {
        return None;
    }

    let droplets = decision.current.max(1) as f64;
    let shared = rule.need.filter(Need::is_shared);
    let limit = if is_up { limit_for_one_more(rule)? } else { limit_for_one_less(rule, droplets)? };

    let rises_with_load = rule.metric.busy() == Busy::High;
    let triggers_above = if is_up { rises_with_load } else { !rises_with_load };
    let side = if triggers_above { "above" } else { "below" };
    let text = format!("{} {side} {}", rule.metric.title(), rule.metric.format(limit));
    match shared.and_then(|need| requests_at(context, &need, limit * droplets)) {
        Some(rate) => Some(format!("{text} (about {rate:.0} req/s)")),
        None => Some(text),
    }
}

/// Estimates the traffic at which the whole cluster has this load, in two significant digits.
fn requests_at(context: &Context, need: &Need, load: f64) -> Option<f64> {
    let now = context.cluster.observation.as_ref()?.requests.at(need.at)?;
    let factor = load / (need.value * need.serving);
    let rate = now * factor;
    let is_related = need.metric.own_kind().is_none();
    let unit = 10_f64.powf((rate.log10() - 1.0).floor().max(0.0));
    // Near idle, the load is not that of the requests.
    (is_related && factor < MAX_EXTRAPOLATION && rate >= 1.0).then(|| (rate / unit).round() * unit)
}

fn limit_for_one_more(rule: &Rule) -> Option<f64> {
    match rule.need {
        Some(need) if need.is_shared() => Some(need.ceiling()),
        _ => rule.target.or(rule.up),
    }
}

fn limit_for_one_less(rule: &Rule, droplets: f64) -> Option<f64> {
    let Some(need) = rule.need else { return rule.down };
    if !need.is_shared() {
        return need.calm_below();
    }
    // The load has to fit on the droplets that remain.
    let remaining_share = (droplets - 1.0) / droplets;
    Some(need.ceiling() * remaining_share)
}

/// Returns the conditions for one more or one less, in a single line if that fits.
fn direction(
    context: &Context,
    decision: &Decision,
    action: ScalingAction,
    width: u16,
) -> Vec<Line<'static>> {
    let theme = context.theme();
    let is_up = action == ScalingAction::Up;
    let sign = if is_up { "▲" } else { "▼" };
    let digits = (decision.current + 1).max(decision.desired).to_string().len();
    if let Some(why) = obstacle(context, decision, is_up) {
        return vec![Line::styled(format!("{sign} {:digits$}  {why}", ""), theme.label)];
    }

    let label = |count| Span::styled(format!("{sign} {count:<digits$}  "), theme.capacity).bold();
    if decision.wanted == action && decision.desired != decision.current {
        return vec![Line::from(vec![
            label(decision.desired),
            "the conditions are met now".into(),
        ])];
    }

    let next_count = if is_up { decision.current + 1 } else { decision.current - 1 };
    labelled_lines(&label(next_count), conditions(context, decision, is_up), width)
}

/// Returns why no load would change the droplet count in this direction.
fn obstacle(context: &Context, decision: &Decision, is_up: bool) -> Option<&'static str> {
    let policy = &context.cluster.policy;
    if is_up {
        return (decision.count >= policy.max).then_some("the maximum is reached");
    }
    if decision.current <= policy.min.max(1) {
        return Some("the minimum is reached");
    }
    if matches!(policy.mode, ScalingMode::UpOnly) {
        return Some("scaling down is off");
    }

    let diagnosis = context.cluster.diagnosis(context.cluster_settings)?;
    if diagnosis.series_hold.is_some() {
        return Some("not during a series");
    }
    let floor = diagnosis.floor(decision)?;
    (floor.ignores_load && floor.droplets >= decision.current)
        .then_some("not for a low load right now")
}

/// Returns the parts of one sentence, with a part for each metric.
fn conditions(context: &Context, decision: &Decision, is_up: bool) -> Vec<String> {
    let conjunction = if is_up { "or" } else { "and" };
    let mut parts = Vec::new();
    for text in decision.rules.iter().filter_map(|rule| condition(context, decision, rule, is_up)) {
        parts.push(if parts.is_empty() { text } else { format!("{conjunction} {text}") });
    }

    let policy = &context.cluster.policy;
    let duration = if is_up { policy.stabilization_up } else { policy.stabilization_down };
    if !duration.is_zero()
        && !policy.targets.is_empty()
        && let Some(last) = parts.last_mut()
    {
        *last = format!("{last} for {}", format_duration(duration));
    }
    parts
}

fn labelled_lines(label: &Span<'static>, parts: Vec<String>, width: u16) -> Vec<Line<'static>> {
    let joined = parts.join(" ");
    if !parts.is_empty() && label.width() + joined.width() <= width.into() {
        return vec![Line::from(vec![label.clone(), joined.into()])];
    }

    let mut lines = Vec::new();
    for part in parts {
        let start = if lines.is_empty() { label.clone() } else { " ".repeat(label.width()).into() };
        lines.push(Line::from(vec![start, part.into()]));
    }
    lines
}

pub fn panel(context: &Context, decision: &Decision, width: u16) -> Panel {
    let cluster = context.cluster;
    let theme = context.theme();
    let item = |text: String| Line::from(vec![Span::styled("· ", theme.label), text.into()]);
    let mut lines = direction(context, decision, ScalingAction::Up, width);
    lines.extend(direction(context, decision, ScalingAction::Down, width));

    // The headline has the other refusals. During an operation, only that operation is in the way.
    if !cluster.is_operating() {
        let waits = decision.blocked_by.iter().filter(|refusal| refusal.holds_only_autoscaling());
        lines.extend(
            waits.map(|refusal| {
                context.highlight(item(context.complete(&cluster.explain(refusal))))
            }),
        );
    }
    if let Some(observation) = &cluster.observation
        && let Some((at, limits)) = cluster.policy.next_limits(observation)
    {
        lines.push(item(format!("{limits} from {}", at.strftime("%a %H:%M %Z"))));
    }

    let note = format!("cooldown {}", format_duration(cluster.policy.scaling_interval));
    Panel { note, ..Panel::new("What would change it", lines) }
}
