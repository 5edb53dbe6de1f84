//! A row for everything that asks for droplets. A bar ends at the whole number that stands beside
//! it.

use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};
use unicode_width::UnicodeWidthStr;

use super::Panel;
use crate::model::cluster::elapsed;
use crate::model::policy::{
    Decision, ForecastMode, Need, Reason, Rule, UnusedForecast, Vote, explain_wait,
};
use crate::tui::format::{UNKNOWN, age, fit, local_time};
use crate::tui::headline::describe_time;
use crate::tui::theme::MetricLimits;
use crate::tui::view::Context;
use crate::util::amount::plural;

const MAX_LABEL: usize = 20;
const MAX_BAR: usize = 60;

/// The columns after a bar, and after a track.
const COUNT_WIDTH: usize = 5;
const THRESHOLDS_WIDTH: usize = 22;

struct Row<'a> {
    label: &'a str,
    detail: String,
    demand: Demand<'a>,
}

enum Demand<'a> {
    Droplets(usize),
    Thresholds(&'a Rule),
    Remark(Span<'static>),
}

impl<'a> Row<'a> {
    fn new(label: &'a str, detail: String, droplets: usize) -> Self {
        Self { label, detail, demand: Demand::Droplets(droplets) }
    }

    fn droplets(&self) -> usize {
        if let Demand::Droplets(count) = self.demand { count } else { 0 }
    }
}

fn demand<'a>(context: &Context, decision: &Decision, rule: &'a Rule) -> Demand<'a> {
    let theme = context.theme();
    let remark = |text: &str, style| Demand::Remark(Span::styled(text.to_owned(), style));
    if rule.vote == Vote::Unknown {
        let silent = rule.serving.saturating_sub(rule.known);
        let missing = format!("no data from {}", plural(silent, "droplet"));
        return remark(rule.explain_unknown().unwrap_or(&missing), theme.warning);
    }
    if rule.vote == Vote::Ignored {
        return remark("ignored: this size cannot reach it", theme.warning);
    }

    // Only a target leads to a number of droplets.
    let Some(need) = rule.need else {
        return match rule.target {
            Some(_) => remark("no data", theme.label),
            None => Demand::Thresholds(rule),
        };
    };
    if need.is_shared() {
        return Demand::Droplets(need.plain_count().min(need.droplets));
    }

    // More droplets may not improve this metric, so it only has a number while it asks for more.
    if rule.vote == Vote::Up {
        Demand::Droplets(need.droplets)
    } else if let Some(why) = need.explain_patience() {
        remark(why, theme.warning)
    } else if need.recent >= decision.current {
        remark(&format!("keeps {}", need.recent), theme.text)
    } else {
        remark("needs no more droplets", theme.label)
    }
}

fn metric_row<'a>(context: &Context, decision: &Decision, rule: &'a Rule) -> Row<'a> {
    let value = decision.format_value(rule).unwrap_or_else(|| UNKNOWN.to_owned());
    let detail = match rule.target {
        Some(target) => format!("{value}, target {}", rule.metric.format(target)),
        None => value,
    };
    let demand = demand(context, decision, rule);
    Row { label: rule.metric.title(), detail, demand }
}

/// Returns what a metric needs beyond its newest sample.
fn reserve_rows(context: &Context, decision: &Decision, need: &Need) -> Vec<Row<'static>> {
    let mut rows = Vec::new();
    if need.forecast.is_none() && need.droplets > need.plain_count() {
        rows.push(Row::new(
            "Peaks",
            format!("room for {} swings", need.metric.title()),
            need.droplets,
        ));
    }

    // An earlier need only keeps droplets, and never adds any.
    let kept = need.recent.min(decision.current);
    if kept > need.droplets {
        rows.push(match need.forecast {
            Some(forecast) if forecast.later.is_some() => {
                Row::new("Later", "may be needed soon".to_owned(), kept)
            }
            Some(_) => Row::new("Kept", explain_wait(context.cluster.observation()), kept),
            None => Row::new(
                "Recently",
                format!("needed {} ago", age(elapsed(need.recent_at, decision.at))),
                kept,
            ),
        });
    }
    rows
}

fn forecast_row(context: &Context, decision: &Decision) -> Option<Row<'static>> {
    let forecast = decision.any_forecast()?;
    let time = local_time(forecast.at, "%H:%M", &context.options.zone);
    let kind = if forecast.is_usual { "usually" } else { "perhaps" };
    let mut row = Row::new(
        "Forecast",
        format!("{kind} +{:.0}% by {time}", forecast.growth * 100.0),
        forecast.droplets,
    );
    if context.cluster.policy.forecast == ForecastMode::Advise {
        row.demand = Demand::Remark(Span::styled(
            format!("advises {}", forecast.droplets),
            context.theme().label,
        ));
    }
    Some(row)
}

fn unused_forecast_row(context: &Context, decision: &Decision) -> Option<Row<'static>> {
    let observation = context.cluster.observation()?;
    let why = UnusedForecast::find(decision, observation, &context.cluster.policy)?;
    let remark = Span::styled(why.to_string(), context.theme().label);
    Some(Row { label: "Forecast", detail: "not in use".to_owned(), demand: Demand::Remark(remark) })
}

fn minimum_row(context: &Context) -> Row<'static> {
    let mut detail = String::new();
    if let Some(observation) = context.cluster.observation()
        && let Some(limits) = observation.temporary_limits()
        && limits.min > 0
    {
        detail = local_time(limits.until, "until %a %H:%M", &context.options.zone);
    }
    Row::new("Minimum", detail, context.cluster.policy.min)
}

fn rows<'a>(context: &Context, decision: &'a Decision) -> Vec<Row<'a>> {
    let mut rows: Vec<Row> =
        decision.rules.iter().map(|rule| metric_row(context, decision, rule)).collect();
    let needs = decision.rules.iter().filter_map(|rule| rule.need).filter(Need::is_shared);
    if let Some(highest) = needs.max_by_key(|need| (need.recent, need.droplets)) {
        rows.extend(reserve_rows(context, decision, &highest));
    }
    rows.extend(forecast_row(context, decision));
    rows.extend(unused_forecast_row(context, decision));
    if let Some(floor) =
        context.cluster.evaluation.as_ref().and_then(|it| it.diagnosis.floor(decision))
        && let Some(why) = floor.describe()
    {
        rows.push(Row::new("For safety", why.to_owned(), floor.droplets));
    }
    if let Reason::Surge { surge } = decision.reason {
        rows.push(Row::new("Fast path", format!("live CPU {:.0}%", surge.cpu), surge.droplets));
    }
    if !context.cluster.policy.targets.is_empty() {
        rows.push(minimum_row(context));
    }

    rows.sort_by_key(|row| std::cmp::Reverse(row.droplets()));
    rows
}

fn lines(context: &Context, decision: &Decision, width: u16) -> Vec<Line<'static>> {
    let theme = context.theme();
    let rows = rows(context, decision);
    let Widths { label: label_width, detail: detail_width, bar: bar_width, track: track_width } =
        Widths::new(&rows, width);
    let highest = rows.iter().map(Row::droplets).max().unwrap_or(0);
    let droplets_in_full_bar = highest.max(decision.current).max(1);

    let mut lines = Vec::new();
    for (index, row) in rows.iter().enumerate() {
        // The rows are sorted by their droplets, so the first one decides.
        let is_decisive = index == 0 && highest > 0;
        let [label_style, detail_style, bar_style] = if is_decisive {
            [Style::new().bold(), theme.text, theme.capacity]
        } else {
            [theme.text, theme.label, theme.calm]
        };

        let mut spans = vec![
            Span::styled(format!("{:<label_width$}  ", fit(row.label, label_width)), label_style),
            Span::styled(format!("{:<detail_width$}  ", row.detail), detail_style),
        ];
        match &row.demand {
            Demand::Droplets(count) => {
                let bar = "━".repeat((bar_width * count / droplets_in_full_bar).max(1));
                spans.extend([Span::styled(bar, bar_style), format!(" {count}").bold()]);
            }
            Demand::Thresholds(rule) => spans.extend(track(context, rule, track_width)),
            Demand::Remark(text) => spans.push(text.clone()),
        }
        lines.push(Line::from(spans));
    }
    lines
}

/// The widths of the parts of a row, in columns. A row has either a bar or a track.
struct Widths {
    label: usize,
    detail: usize,
    bar: usize,
    track: usize,
}

impl Widths {
    fn new(rows: &[Row], total_width: u16) -> Self {
        const GAP: usize = 2;
        const MIN_TRACK: usize = 4;

        let label = rows.iter().map(|row| row.label.width()).max().unwrap_or(0).min(MAX_LABEL);
        let detail = rows.iter().map(|row| row.detail.width()).max().unwrap_or(0);
        let free_width = usize::from(total_width).saturating_sub(label + GAP + detail + GAP);
        Self {
            label,
            detail,
            bar: free_width.saturating_sub(COUNT_WIDTH).min(MAX_BAR),
            track: free_width.saturating_sub(THRESHOLDS_WIDTH).clamp(MIN_TRACK, MAX_BAR),
        }
    }
}

pub fn panel(context: &Context, decision: &Decision, width: u16) -> Panel {
    let lines = lines(context, decision, width);
    let (title, note) = if context.cluster.policy.targets.is_empty() {
        ("Thresholds", "")
    } else {
        ("Droplets needed", "the highest number decides")
    };
    let note = describe_time(decision, context).unwrap_or_else(|| note.to_owned());
    Panel { note, ..Panel::new(title, lines) }
}

/// Returns a line with both thresholds, and the value between or beyond them.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "limited to the width")]
fn track(context: &Context, rule: &Rule, width: usize) -> Vec<Span<'static>> {
    let theme = context.theme();
    let limits = MetricLimits::new(rule.metric, &context.cluster.policy);
    let top = limits.top(rule.value.unwrap_or(0.0));
    let column = |value: f64| ((value / top * width as f64).round() as usize).min(width - 1);

    // Each threshold has a mark on the track, and its value after the track.
    let mut cells = vec![Span::styled("─", theme.border); width];
    let mut legend = Vec::new();
    for (value, symbol, vote) in [(rule.down, "▼", Vote::Down), (rule.up, "▲", Vote::Up)] {
        if let Some(value) = value {
            cells[column(value)] = Span::styled(symbol, theme.label);
            let style = if rule.vote == vote { theme.capacity } else { theme.label };
            legend.push(Span::styled(format!("  {symbol} {}", rule.metric.format(value)), style));
        }
    }

    if let Some(value) = rule.value {
        cells[column(value)] = Span::styled("●", theme.zone(limits.zone(value))).bold();
    }
    [cells, legend].concat()
}
