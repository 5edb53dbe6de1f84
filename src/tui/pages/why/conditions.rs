//! What would add or remove the next droplet, and what prevents that now.

use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use unicode_width::UnicodeWidthStr;

use super::Panel;
use crate::model::cluster::{Busy, format_duration};
use crate::model::policy::{Decision, Need, Refusal, Rule, ScalingAction, ScalingMode, Vote};
use crate::tui::view::Context;

const MAX_EXTRAPOLATION: f64 = 4.0;

/// Returns the limit of a metric for the next droplet in one direction:
/// `CPU above 60% (about 330 req/s)`.
fn condition(context: &Context, decision: &Decision, rule: &Rule, is_up: bool) -> Option<String> {
    let (now, shared) = (decision.current.max(1) as f64, rule.need.filter(Need::is_shared));
    let limit = match (shared, rule.need) {
        (Some(need), _) => Some(need.ceiling() * if is_up { 1.0 } else { (now - 1.0) / now }),
        (None, Some(need)) if !is_up => need.calm_below(),
        _ if is_up => rule.target.or(rule.up),
        _ => rule.down,
    };
    let limit = limit.filter(|_| rule.vote != Vote::Ignored)?;
    let side = if is_up == (rule.metric.busy() == Busy::High) { "above" } else { "below" };
    let requests = shared.and_then(|need| requests_at(context, &need, limit * now));
    let requests = requests.map(|rate| format!(" (about {rate:.0} req/s)")).unwrap_or_default();
    Some(format!("{} {side} {}{requests}", rule.metric.title(), rule.metric.format(limit)))
}

/// Estimates the traffic at which the whole cluster has this load, in two significant digits.
fn requests_at(context: &Context, need: &Need, load: f64) -> Option<f64> {
    let now = context.cluster.observation.as_ref()?.requests.at(need.at)?;
    let factor = load / (need.value * need.serving);
    let (rate, is_related) = (now * factor, need.metric.own_kind().is_none());
    let unit = 10_f64.powf((rate.log10() - 1.0).floor().max(0.0));
    // Near idle, the load is not that of the requests.
    (is_related && factor < MAX_EXTRAPOLATION && rate >= 1.0).then(|| (rate / unit).round() * unit)
}

/// Returns the conditions for one more or one less, in a single line if that fits.
fn direction(
    context: &Context,
    decision: &Decision,
    is_up: bool,
    width: u16,
) -> Vec<Line<'static>> {
    let (theme, policy, now) = (context.theme(), &context.cluster.policy, decision.current);
    let (sign, action, joint) =
        if is_up { ("▲", ScalingAction::Up, "or") } else { ("▼", ScalingAction::Down, "and") };
    let start = |count: &str| {
        format!("{sign} {count:<0$}  ", (now + 1).max(decision.desired).to_string().len())
    };
    let never = match policy.mode {
        _ if is_up && decision.count >= policy.max => Some("the maximum is reached"),
        _ if !is_up && now <= policy.min.max(1) => Some("the minimum is reached"),
        ScalingMode::UpOnly if !is_up => Some("scaling down is off"),
        _ => None,
    };
    if let Some(why) = never {
        return vec![Line::styled(start("") + why, theme.label)];
    }
    let is_due = decision.wanted == action && decision.desired != now;
    let count = if is_due {
        decision.desired
    } else if is_up {
        now + 1
    } else {
        now - 1
    };
    let mut parts: Vec<String> = decision
        .rules
        .iter()
        .filter_map(|rule| condition(context, decision, rule, is_up))
        .collect();
    parts.iter_mut().skip(1).for_each(|part| *part = format!("{joint} {part}"));
    let duration = if is_up { policy.stabilization_up } else { policy.stabilization_down };
    if let Some(last) =
        parts.last_mut().filter(|_| !duration.is_zero() && !policy.targets.is_empty())
    {
        *last = format!("{last} for {}", format_duration(duration));
    }
    let start = Span::styled(start(&count.to_string()), theme.capacity).bold();
    if is_due {
        parts = vec!["the conditions are met now".to_owned()];
    } else if !parts.is_empty() && start.width() + parts.join(" ").width() <= width.into() {
        parts = vec![parts.join(" ")];
    }
    let indent = Span::from(" ".repeat(start.width()));
    let starts = [start].into_iter().chain(std::iter::repeat(indent));
    starts.zip(parts).map(|(start, part)| Line::from(vec![start, part.into()])).collect()
}

pub fn panel(context: &Context, decision: &Decision, width: u16) -> Panel {
    let (cluster, theme) = (context.cluster, context.theme());
    let item = |text: String| Line::from(vec![Span::styled("· ", theme.label), text.into()]);
    let mut lines = [true, false].map(|is_up| direction(context, decision, is_up, width)).concat();
    // With autoscaling on, the headline has them. During an operation, only that operation is in
    // the way.
    if !cluster.auto && !cluster.is_operating() {
        let refusal = |refusal: &Refusal| item(context.complete(&cluster.explain(refusal)));
        lines.extend(decision.blocked_by.iter().map(refusal));
    }
    let next = cluster.observation.as_ref().and_then(|seen| cluster.policy.next_limits(seen));
    lines.extend(
        next.map(|(at, limits)| item(format!("{limits} from {}", at.strftime("%a %H:%M %Z")))),
    );
    let note = format!("cooldown {}", format_duration(cluster.policy.scaling_interval));
    Panel { note, ..Panel::new("What would change it", lines) }
}
