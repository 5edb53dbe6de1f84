//! What the pages with live samples share: charts, notices, and the keys that move through time.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};

use super::chart::{Chart, Heading, round_up};
use super::graph::{Curve, Graph, highest};
use super::value;
use crate::config::keymap::KeyAction;
use crate::io::live::{Anomaly, Gauge, KEPT_S, Silence};
use crate::io::ssh::check_running;
use crate::model::cluster::{Droplet, DropletId, Member, format_duration, short_list};
use crate::model::findings::Level;
use crate::model::policy::evidence::levels::CROWDED_PERCENT;
use crate::tui::Theme;
use crate::tui::format::{UNKNOWN, clock};
use crate::tui::live::Live;
use crate::tui::view::{Context, Effect, Hint};

/// The seconds by which Page Up and Page Down move through the samples.
const PAGE_S: i64 = 60;

pub fn gauge_style(theme: &Theme, gauge: Gauge, value: f64) -> Style {
    // Single seconds cross a scaling target all the time, so that does not count as busy.
    if gauge.is_percent() && value >= CROWDED_PERCENT { theme.busy } else { theme.calm }
}

/// Returns the past of a droplet for a chart.
pub fn droplet_values(live: &Live, graph: Graph, gauge: Gauge, id: DropletId) -> Vec<Option<f64>> {
    let track = live.timeline.tracks.get(&id);
    values(live, graph, |second| track?.value(gauge, second))
}

fn values(live: &Live, graph: Graph, value: impl Fn(i64) -> Option<f64>) -> Vec<Option<f64>> {
    live.timeline.peaks(
        graph.capacity(),
        live.seconds_per_dot * 2 / i64::from(graph.values_per_column()),
        value,
    )
}

/// Draws the chart of a droplet, or of the mean of all that serve. `note` says more about the
/// value.
pub fn draw_chart(
    frame: &mut Frame,
    area: Rect,
    context: &Context,
    gauge: Gauge,
    member: Option<&Member>,
    note: String,
) {
    let Some(live) = context.live else { return };
    let theme = context.theme();
    let chart = Chart::new(area, context);

    let (values, current) = if let Some(Member { droplet, .. }) = member {
        let current = live.timeline.sample(droplet).ok().and_then(|sample| sample.get(gauge));
        (droplet_values(live, chart.graph, gauge, droplet.id), current)
    } else {
        // A sum would count silent droplets as zero.
        let mean_at = |second| value::mean_of(live.timeline.serving(gauge, second));
        (values(live, chart.graph, mean_at), mean_at(live.timeline.second))
    };

    let mut value = Line::from(match current {
        Some(number) => {
            Span::styled(gauge.format(number), gauge_style(theme, gauge, number)).bold()
        }
        None => Span::styled(UNKNOWN, theme.label),
    });
    if member.is_none() && !gauge.is_percent() {
        value.push_span(Span::styled(" each", theme.label));
    }
    let heading = Heading { name: gauge.title(), value, note: Line::styled(note, theme.label) };

    let top = if gauge.is_percent() { 100.0 } else { round_up(highest(&values).max(1.0)) };
    let style = &|_, number| gauge_style(theme, gauge, number);
    chart.draw(frame, heading, &Curve { values: &values, top, style }, &[]);
    draw_relative_times(frame, &chart, live, context);
}

/// Labels both ends. Times of day would move every second, which costs bytes on a slow connection.
fn draw_relative_times(frame: &mut Frame, chart: &Chart, live: &Live, context: &Context) {
    let label = context.theme().label;
    let dots = i64::from(chart.graph.area.width) * 2;
    let range = Duration::from_secs((dots * live.seconds_per_dot).unsigned_abs());
    chart.draw_time(frame, 0, &format!("-{}", format_duration(range)), label);
    if !context.is_paused {
        chart.draw_time(frame, chart.capacity(), "now", label);
    }
}

/// Returns `3 of 5 droplets` if a live value of the cluster lacks some serving droplets.
pub fn describe_coverage(context: &Context, gauge: Gauge) -> Option<String> {
    let live = context.live?;
    let serving = context.cluster.observation()?.serving().count();
    let read = live.timeline.serving(gauge, live.timeline.second).count();
    (read < serving && !live.timeline.is_past()).then(|| format!("{read} of {serving} droplets"))
}

/// Returns for the header how many droplets are live, or which moment is shown.
pub fn live_status(context: &Context) -> Option<Span<'static>> {
    let live = context.live?;
    let theme = context.theme();
    if context.is_paused
        && let Some(moment) = live.moment()
    {
        return Some(Span::styled(
            format!(" at {}  ", clock(moment, &context.options.zone)),
            theme.warning,
        ));
    }

    let all = running_members(context).count();
    let read = running_members(context)
        .filter(|member| live.timeline.sample(&member.droplet).is_ok())
        .count();
    Some(if read == all && all > 0 {
        Span::styled(" live  ", theme.ok)
    } else {
        Span::styled(format!(" live: {read} of {all}  "), theme.warning)
    })
}

fn running_members<'a>(context: &Context<'a>) -> impl Iterator<Item = &'a Member> {
    let members =
        context.cluster.observation().into_iter().flat_map(|observation| &observation.members);
    members.filter(|member| check_running(&member.droplet).is_ok())
}

pub fn level(anomaly: &Anomaly) -> Level {
    if anomaly.is_severe() { Level::Error } else { Level::Warning }
}

/// Returns up to `most` lines about anomalies and unreadable droplets, for one droplet or all.
pub fn notices(context: &Context, droplet: Option<DropletId>, most: usize) -> Vec<Line<'static>> {
    let Some(live) = context.live else { return Vec::new() };
    let theme = context.theme();
    let notices = find_notices(live, context, droplet);

    let mut lines = Vec::new();
    for SharedMessage { level, text, droplets } in notices.iter().take(most) {
        let (symbol, style) = theme.level(*level);
        let subject = format!("{symbol} {}  ", short_list(droplets, |it| it.name.clone()));
        lines.push(Line::from(vec![Span::styled(subject, style).bold(), text.clone().into()]));
    }

    let hidden = notices.len() - lines.len();
    if hidden > 0
        && let Some(last) = lines.last_mut()
    {
        last.push_span(Span::styled(format!("  and {hidden} more"), theme.label));
    }
    lines
}

pub struct PresentAnomaly {
    pub level: Level,
    /// The message, which starts with the names of the affected droplets.
    pub text: String,
    pub droplets: Vec<DropletId>,
}

/// Returns the current anomalies and read failures, or nothing while the past is shown.
pub fn present_anomalies(context: &Context) -> Vec<PresentAnomaly> {
    let Some(live) = context.live else { return Vec::new() };
    if live.timeline.is_past() || live.is_recorded() {
        return Vec::new();
    }
    let describe = |SharedMessage { level, text, droplets }| PresentAnomaly {
        level,
        text: format!("{}: {text}", short_list(&droplets, |droplet| droplet.name.clone())),
        droplets: droplets.iter().map(|droplet| droplet.id).collect(),
    };
    find_notices(live, context, None).into_iter().map(describe).collect()
}

/// A message, and the droplets to which it applies.
struct SharedMessage<'a> {
    level: Level,
    text: String,
    droplets: Vec<&'a Droplet>,
}

/// Returns the notices about one droplet or all, the most important first.
fn find_notices<'a>(
    live: &Live,
    context: &Context<'a>,
    droplet: Option<DropletId>,
) -> Vec<SharedMessage<'a>> {
    let is_wanted = |id| droplet.is_none_or(|wanted| wanted == id);
    let mut droplets_by_message: BTreeMap<(Level, String), Vec<&Droplet>> = BTreeMap::new();
    for (id, anomaly) in &live.anomalies {
        if is_wanted(*id)
            && let Some(member) = context.member(*id)
        {
            let message = (level(anomaly), anomaly.to_string());
            droplets_by_message.entry(message).or_default().push(&member.droplet);
        }
    }
    for member in running_members(context) {
        if is_wanted(member.droplet.id)
            && let Err(Silence::Failed(error)) = live.timeline.sample(&member.droplet)
        {
            let message = (Level::Info, format!("no live metrics: {error}"));
            droplets_by_message.entry(message).or_default().push(&member.droplet);
        }
    }

    let mut notices: Vec<SharedMessage> = droplets_by_message
        .into_iter()
        .map(|((level, text), droplets)| SharedMessage { level, text, droplets })
        .collect();
    // The numbers in the texts change, and must not change the order.
    notices.sort_by_cached_key(|notice| (Reverse(notice.level), notice.droplets[0].name.clone()));
    notices
}

/// Handles the keys that move through the samples. Only Left works unless the display is paused.
pub fn move_in_time(action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
    let step = context.live?.seconds_per_dot;
    let seconds = match action {
        KeyAction::Left => -step,
        _ if !context.is_paused => return None,
        KeyAction::Right => step,
        KeyAction::PageUp => -PAGE_S,
        KeyAction::PageDown => PAGE_S,
        KeyAction::First => -KEPT_S,
        KeyAction::Last => return Some(vec![Effect::Press(KeyAction::Pause)]),
        _ => return None,
    };
    Some(vec![Effect::MoveLive(seconds)])
}

pub fn time_hints(context: &Context) -> &'static [Hint] {
    match context.live {
        None => &[],
        Some(_) if context.is_paused => &[
            (KeyAction::Pause, "follow"),
            (KeyAction::Left, "step"),
            (KeyAction::Right, "step"),
            (KeyAction::PageUp, "minute"),
            (KeyAction::PageDown, "minute"),
        ],
        Some(_) => &[(KeyAction::Left, "earlier")],
    }
}
