//! Why the cluster is scaled or not: what each metric needs beside what is there and allowed, what would change the decision,
//! the last ones, and all problems.

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};
use serde_json::json;

use super::events::event_line;
use crate::config::keymap::KeyAction;
use crate::control::worker::EventKind;
use crate::model::cluster::format_duration;
use crate::model::policy::target::droplets_at_target;
use crate::model::policy::{Decision, Need, Policy, Refusal, Rule, Vote};
use crate::tui::export::Records;
use crate::tui::format::at_least;
use crate::tui::status::{connection_problem, problems};
use crate::tui::theme::MetricLimits;
use crate::tui::view::{Context, Effect, Hint, View};
use crate::tui::widgets::{Autoscaler, ChartSubject, Charts, Value, fact, indented, scrollbar, scrolled_text};

/// The columns before and after the bars.
const LABEL_WIDTH: usize = 26;
const RESULT_WIDTH: usize = 32;

/// The rows of the chart at least.
const MIN_CHART: u16 = 8;

/// How many of the last decisions are listed.
const LAST_DECISIONS: usize = 5;

/// The page that explains the decision.
#[derive(Default)]
pub struct WhyPage {
    scroll: u16,
}

/// A scale of droplets that starts at 0.
struct Scale {
    top: usize,
    width: usize,
}

impl Scale {
    fn new(decision: &Decision, policy: &Policy, width: u16) -> Self {
        let needs = decision.rules.iter().filter_map(|rule| rule.need).map(|need| need.droplets);
        let most = needs.chain([decision.current, decision.desired, policy.min, 1]).max().unwrap_or(1);
        // A maximum far above the rest would flatten everything.
        let top = if policy.max <= most * 3 { policy.max.max(most) } else { most * 2 };
        Self { top, width: usize::from(width).saturating_sub(LABEL_WIDTH + RESULT_WIDTH).clamp(12, 60) }
    }

    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "clamped to the width")]
    fn column(&self, droplets: f64) -> usize {
        (droplets / self.top as f64 * self.width as f64).round().clamp(0.0, self.width as f64) as usize
    }

    fn bar(&self, droplets: f64) -> String {
        "▄".repeat(self.column(droplets).max(usize::from(droplets > 0.0)))
    }

    /// Returns the numbers above the bars, each where a bar of this length ends.
    fn numbers(&self) -> String {
        let step = (self.top * 4).div_ceil(self.width).max(1);
        let mut line = String::from("0");
        for number in (step..=self.top).step_by(step) {
            line = format!("{line:<width$}{number}", width = self.column(number as f64).saturating_sub(1));
        }
        line
    }

    /// Returns a line from one number to another.
    fn range(&self, min: usize, max: usize) -> String {
        let [start, end] = [min, max].map(|number| self.column(number as f64));
        let line = "─".repeat(end.saturating_sub(start.max(1) + 1));
        format!("{}├{line}{}", " ".repeat(start.saturating_sub(1)), if max > self.top { "→" } else { "┤" })
    }
}

/// Returns a row: what it is about, its value, a bar, and what follows from it.
fn row(
    context: &Context,
    label: &str,
    value: Span<'static>,
    bar: Vec<Span<'static>>,
    result: Line<'static>,
) -> Line<'static> {
    let gap = " ".repeat((LABEL_WIDTH - 2).saturating_sub(label.chars().count() + value.width()));
    let label = Span::styled(label.to_owned(), context.theme().label);
    [label, gap.into(), value, "  ".into()].into_iter().chain(bar).chain(["  ".into()]).chain(result.spans).collect()
}

/// Fills a bar up to the width of the scale.
fn filled(scale: &Scale, text: String, style: Style) -> Vec<Span<'static>> {
    let gap = " ".repeat(scale.width.saturating_sub(text.chars().count()));
    vec![Span::styled(text, style), gap.into()]
}

/// Returns what is there, what each metric needs, and what is allowed.
fn picture(context: &Context, decision: &Decision, width: u16) -> Vec<Line<'static>> {
    let (theme, policy) = (context.theme(), &context.cluster.policy);
    let scale = Scale::new(decision, policy, width);
    let has_needs = decision.rules.iter().any(|rule| rule.need.is_some());
    let starting = decision.current.saturating_sub(decision.serving);
    let starting = if starting > 0 { format!("{starting} more starting") } else { String::new() };
    let serving = decision.serving;
    let mut lines = Vec::new();
    if has_needs {
        lines.push(Line::styled(format!("{}{}", " ".repeat(LABEL_WIDTH), scale.numbers()), theme.label));
    }
    let bar = filled(&scale, scale.bar(serving as f64), theme.capacity);
    lines.push(row(context, "Serving", serving.to_string().bold(), bar, starting.into()));
    lines.extend(decision.rules.iter().map(|rule| rule_row(context, &scale, decision, rule)));
    let range = filled(&scale, scale.range(policy.min, policy.max), theme.border);
    let allowed = format!("{} to {}", policy.min, policy.max);
    lines.push(row(context, "Allowed", allowed.into(), range, Line::default()));
    lines
}

fn rule_row(context: &Context, scale: &Scale, decision: &Decision, rule: &Rule) -> Line<'static> {
    let (theme, policy) = (context.theme(), &context.cluster.policy);
    let value = match rule.value {
        Some(value) => rule.metric.format_mean(value, rule.margin).bold(),
        None => Value::new(context, rule.metric, None).text().bold(),
    };
    let bar = match rule.need {
        Some(need) => {
            let exact = droplets_at_target(policy, need.metric, need.value, need.serving);
            // How many droplets a response time needs cannot be calculated.
            let needed = need.forecast.map(|forecast| forecast.work).or(exact).unwrap_or(0.0);
            let style = if need.droplets > decision.current { theme.warning } else { theme.calm };
            filled(scale, scale.bar(needed), style)
        }
        None => track(context, scale, rule),
    };
    row(context, rule.metric.title(), value, bar, result(context, rule))
}

/// Returns a line with both thresholds, and the value between or beyond them.
fn track(context: &Context, scale: &Scale, rule: &Rule) -> Vec<Span<'static>> {
    let (theme, limits) = (context.theme(), MetricLimits::new(rule.metric, &context.cluster.policy));
    let top = limits.top(rule.value.unwrap_or(0.0));
    let column = |value: f64| scale.column(value / top * scale.top as f64).min(scale.width - 1);
    let mut line = vec![Span::styled("─", theme.border); scale.width];
    for (value, symbol) in [(rule.down, "▼"), (rule.up, "▲")] {
        if let Some(value) = value {
            line[column(value)] = Span::styled(symbol, theme.label);
        }
    }
    if let Some(value) = rule.value {
        line[column(value)] = Span::styled("●", theme.zone(limits.zone(value))).bold();
    }
    line
}

/// Returns what a metric asks for.
fn result(context: &Context, rule: &Rule) -> Line<'static> {
    let theme = context.theme();
    let limits = [("▼", rule.down), ("▲", rule.up)].into_iter().filter_map(|(sign, limit)| Some((sign, limit?)));
    let limits: Vec<String> = limits.map(|(sign, limit)| format!("{sign} {}", rule.metric.format(limit))).collect();
    let (text, style) = match (rule.vote, rule.need) {
        (Vote::Unknown, _) => {
            let missing = || format!("no data from {} droplets", rule.serving.saturating_sub(rule.known));
            (rule.explain_unknown().map_or_else(missing, str::to_owned), theme.warning)
        }
        (Vote::Ignored, _) => ("impossible on this size, ignored".to_owned(), theme.warning),
        (_, Some(need)) => (describe_need(rule, need), if rule.vote == Vote::Up { theme.warning } else { theme.text }),
        (Vote::Up, None) => (format!("scale up  {}", limits.join("  ")), theme.warning),
        (Vote::Down, None) => (format!("scale down  {}", limits.join("  ")), theme.capacity),
        (Vote::NoChange, None) => (limits.join("  "), theme.label),
    };
    Span::styled(text, style).into()
}

fn describe_need(rule: &Rule, need: Need) -> String {
    match (need.explain_patience(), need.calm_below()) {
        (Some(why), _) if rule.vote == Vote::NoChange => why.to_owned(),
        (_, Some(limit)) if rule.vote == Vote::NoChange => format!("scales down below {}", rule.metric.format(limit)),
        _ if need.recent == 0 => String::new(),
        _ if need.recent > need.droplets => format!("needs {}, recently {}", need.droplets, need.recent),
        _ => format!("needs {}", need.droplets),
    }
}

/// Returns what prevents the decision, and what would change it.
fn changes(context: &Context, decision: &Decision) -> Vec<Line<'static>> {
    let (theme, policy) = (context.theme(), &context.cluster.policy);
    let sign = |sign: &'static str, text: String| Line::from(vec![Span::styled(sign, theme.capacity), text.into()]);
    let mut lines: Vec<Line> = Vec::new();
    // During an operation, only that operation is in the way.
    if !context.cluster.is_operating() {
        let refusal =
            |refusal: &Refusal| Line::from(context.complete(&format!("· {}", context.cluster.explain(refusal))));
        lines.extend(decision.blocked_by.iter().map(refusal));
    }
    let now = decision.current;
    let mut needs = decision.rules.iter().filter_map(|rule| rule.need);
    let shared = needs.find(|need| droplets_at_target(policy, need.metric, need.value, need.serving).is_some());
    match shared {
        Some(Need { metric, target, .. }) => {
            let (name, limit) = (metric.title(), |value: f64| metric.format(value));
            if now < policy.max {
                lines.push(sign("▲ ", format!("{} when {name} stays above {}", now + 1, limit(target))));
            }
            if now > policy.min.max(1) {
                let (fewer, time) = (now - 1, format_duration(policy.stabilization_down));
                let value = target * fewer as f64 / now as f64;
                lines.push(sign("▼ ", format!("{fewer} when {name} stays below about {} for {time}", limit(value))));
            }
        }
        None if decision.rules.iter().any(|rule| rule.target.is_none()) => {
            lines.push(sign("▲ ", "when one of the metrics is beyond its ▲".to_owned()));
            lines.push(sign("▼ ", "when all metrics are beyond their ▼".to_owned()));
        }
        None => {}
    }
    let next = context.cluster.observation.as_ref().and_then(|seen| policy.next_limits(seen));
    lines.extend(next.map(|(at, limits)| sign("· ", format!("{limits} from {}", at.strftime("%a %H:%M %Z")))));
    lines
}

/// Returns the last times when the number of droplets changed.
fn last_decisions(context: &Context) -> Vec<Line<'static>> {
    let events = context.cluster.all_events().filter(|event| {
        matches!(
            event.kind,
            EventKind::OperationStarted { .. } | EventKind::Scaled(_) | EventKind::ServingChanged { .. }
        )
    });
    events.take(LAST_DECISIONS).map(|event| event_line(context, &event, u16::MAX)).collect()
}

fn costs(context: &Context) -> Vec<Line<'static>> {
    let (theme, policy) = (context.theme(), &context.cluster.policy);
    let cost = policy.max_monthly_cost.map(|cost| fact(theme, "Spending", format!("at most ${cost}/mo")));
    let balancer = if context.cluster.spec.has_load_balancer() { ", with the load balancer" } else { "" };
    let bill = context.cluster.bill.map(|bill| {
        let (month, [so_far, forecast]) =
            (bill.month.strftime("%B"), [bill.so_far, bill.forecast].map(|amount| at_least(&bill, amount)));
        fact(theme, "Bill", format!("{so_far} in {month}, {forecast} by its end if nothing changes{balancer}"))
    });
    let cooldown = format!("{} from the start of each operation", format_duration(policy.scaling_interval));
    [fact(theme, "Cooldown", cooldown)].into_iter().chain(cost).chain(bill).collect()
}

fn lines(context: &Context, width: u16) -> Vec<Line<'static>> {
    let theme = context.theme();
    let autoscaler = Autoscaler::new(context);
    let title = Span::styled(autoscaler.title, autoscaler.style).bold();
    let mut lines = vec![Line::from(vec![title, "  ".into(), autoscaler.reason.into()])];
    lines.extend(autoscaler.lines.into_iter().next());
    let mut section = |title: &'static str, content: Vec<Line<'static>>| {
        if !content.is_empty() {
            lines.push(Line::default());
            lines.extend((!title.is_empty()).then(|| title.bold().into()));
            lines.extend(content);
        }
    };
    if let Some(decision) = context.cluster.decision.as_deref() {
        section("", picture(context, decision, width));
        section("What would change it", changes(context, decision));
    }
    let problems = connection_problem(context.cluster).into_iter().chain(problems(context.cluster));
    let problem = |(level, text): (_, String)| {
        let (symbol, style) = theme.level(level);
        Line::from(vec![Span::styled(format!("{symbol} "), style), context.complete(&text).into()])
    };
    section("Problems", problems.map(problem).collect());
    section("Last decisions", last_decisions(context));
    section("Costs and pauses", costs(context));
    lines
}

impl View for WhyPage {
    fn hints(&self, _context: &Context) -> Vec<Hint> {
        vec![(KeyAction::Limits, "limits"), (KeyAction::Down, "scroll"), (KeyAction::Export, "save")]
    }

    fn handle_key(&mut self, action: KeyAction, _context: &Context) -> Option<Vec<Effect>> {
        self.scroll = match action {
            KeyAction::Up => self.scroll.saturating_sub(1),
            KeyAction::Down => self.scroll.saturating_add(1),
            KeyAction::PageUp => self.scroll.saturating_sub(10),
            KeyAction::PageDown => self.scroll.saturating_add(10),
            KeyAction::First => 0,
            KeyAction::Last => u16::MAX,
            _ => return None,
        };
        Some(Vec::new())
    }

    fn export(&self, context: &Context) -> Option<(String, Records)> {
        let decision = context.cluster.decision.as_deref()?;
        let row = |rule: &Rule| {
            let [value, down, up, target] = [rule.value, rule.down, rule.up, rule.target].map(|value| json!(value));
            vec![json!(decision.at), json!(rule.metric), value, down, up, target, json!(rule.vote)]
        };
        let names = ["at", "metric", "value", "scale_down", "scale_up", "target", "vote"];
        Some(("decision".to_owned(), Records::new(names, decision.rules.iter().map(row))))
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let lines = lines(context, indented(area).width);
        let spare = area.height.saturating_sub(u16::try_from(lines.len()).unwrap_or(u16::MAX).saturating_add(1));
        let chart = if spare >= MIN_CHART { spare } else { 0 };
        let [text, chart] = Layout::vertical([Constraint::Fill(1), Constraint::Length(chart)]).areas(area);
        let text = indented(text);
        let total = scrolled_text(frame, text, &lines, &mut self.scroll);
        scrollbar(frame, context.theme(), text, self.scroll.into(), text.height.into(), total);
        if !chart.is_empty() {
            Charts::new(context).draw(frame, chart, ChartSubject::Droplets);
        }
    }
}
