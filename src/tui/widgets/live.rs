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
use crate::model::cluster::{DropletId, Member, format_duration, short_list};
use crate::model::findings::Level;
use crate::tui::Theme;
use crate::tui::format::{UNKNOWN, clock};
use crate::tui::live::Live;
use crate::tui::view::{Context, Effect, Hint};
use crate::util::sort::Sort;

/// Single seconds cross a scaling target all the time, so only this counts as busy.
const BUSY_PERCENT: f64 = 85.0;

/// The seconds for each dot of a chart, at each zoom level.
const ZOOMS_S: [i64; 4] = [1, 3, 6, 15];

/// How far the keys for a page move.
const PAGE_S: i64 = 60;

pub fn gauge_style(theme: &Theme, gauge: Gauge, value: f64) -> Style {
    if gauge.is_percent() && value >= BUSY_PERCENT { theme.busy } else { theme.calm }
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
    let (Some(live), theme, chart) = (context.live, context.theme(), Chart::new(area, context))
    else {
        return;
    };
    let timeline = &live.timeline;
    // A sum would count silent droplets as zero.
    let cluster = |second| value::mean_of(timeline.serving(gauge, second));
    let (values, current) = match member.map(|member| &member.droplet) {
        Some(droplet) => (
            droplet_values(live, chart.graph, gauge, droplet.id),
            timeline.sample(droplet).ok().and_then(|it| it.get(gauge)),
        ),
        None => (values(live, chart.graph, cluster), cluster(timeline.second)),
    };
    let style = &|_, value| gauge_style(theme, gauge, value);
    let number = current.map_or(Span::styled(UNKNOWN, theme.label), |it| {
        Span::styled(gauge.format(it), style(0, it)).bold()
    });
    let each =
        (member.is_none() && !gauge.is_percent()).then(|| Span::styled(" each", theme.label));
    let heading = Heading {
        name: gauge.title(),
        value: [number].into_iter().chain(each).collect(),
        note: Span::styled(note, theme.label),
    };
    let top = if gauge.is_percent() { 100.0 } else { round_up(highest(&values).max(1.0)) };
    chart.draw(frame, heading, &Curve { values: &values, top, style }, &[]);
    // Times of day would move every second, which costs bytes on a slow connection.
    let seconds = i64::from(chart.graph.area.width) * 2 * live.seconds_per_dot;
    chart.draw_time(
        frame,
        0,
        &format!("-{}", format_duration(Duration::from_secs(seconds.unsigned_abs()))),
        theme.label,
    );
    if !context.is_paused {
        chart.draw_time(frame, chart.capacity(), "now", theme.label);
    }
}

/// Says how many droplets a value of the cluster contains, unless these are all that serve.
pub fn describe_coverage(context: &Context, gauge: Gauge) -> Option<String> {
    let live = context.live?;
    let serving = context.cluster.observation.as_ref()?.serving().count();
    let read = live.timeline.serving(gauge, live.timeline.second).count();
    (read < serving && !live.timeline.is_past()).then(|| format!("{read} of {serving} droplets"))
}

/// Returns for the header how many droplets are live, or which moment is shown.
pub fn live_status(context: &Context) -> Option<Span<'static>> {
    let (live, theme) = (context.live?, context.theme());
    if let Some(moment) = live.moment().filter(|_| context.is_paused) {
        return Some(Span::styled(
            format!(" at {}  ", clock(moment, &context.options.zone)),
            theme.warning,
        ));
    }
    let running = || running_members(context);
    let (read, all) = (
        running().filter(|it| live.timeline.sample(&it.droplet).is_ok()).count(),
        running().count(),
    );
    Some(if read == all && all > 0 {
        Span::styled(" live  ", theme.ok)
    } else {
        Span::styled(format!(" live: {read} of {all}  "), theme.warning)
    })
}

fn running_members<'a>(context: &Context<'a>) -> impl Iterator<Item = &'a Member> {
    let members = context.cluster.observation.iter().flat_map(|observation| &observation.members);
    members.filter(|member| check_running(&member.droplet).is_ok())
}

pub fn level(anomaly: &Anomaly) -> Level {
    if anomaly.is_severe() { Level::Error } else { Level::Warning }
}

/// Returns what is odd and what cannot be read, of one droplet or of all, in at most this many
/// lines.
pub fn notices(context: &Context, droplet: Option<DropletId>, most: usize) -> Vec<Line<'static>> {
    let (Some(live), theme) = (context.live, context.theme()) else { return Vec::new() };
    let odd = live.anomalies.iter().filter_map(|(id, anomaly)| {
        Some((context.member(*id)?, level(anomaly), anomaly.to_string()))
    });
    let failed =
        running_members(context).filter_map(|member| match live.timeline.sample(&member.droplet) {
            Err(Silence::Failed(error)) => {
                Some((member, Level::Info, format!("no live metrics: {error}")))
            }
            _ => None,
        });
    let mut groups: BTreeMap<(Reverse<Level>, String), Vec<&str>> = BTreeMap::new();
    for (member, level, text) in
        odd.chain(failed).filter(|(it, ..)| droplet.is_none_or(|id| id == it.droplet.id))
    {
        groups.entry((Reverse(level), text)).or_default().push(&member.droplet.name);
    }
    let mut groups: Vec<_> = groups.into_iter().collect();
    // The numbers in the texts change, and must not change the order.
    groups.stable_sort_by_key(|((level, _), names)| (*level, names[0]));
    let hidden = groups.len().saturating_sub(most);
    let describe = |((level, text), names): ((Reverse<Level>, String), Vec<&str>)| {
        let (symbol, style) = theme.level(level.0);
        Line::from(vec![
            Span::styled(format!("{symbol} {}  ", short_list(&names, |name| *name)), style).bold(),
            text.into(),
        ])
    };
    let mut lines: Vec<Line> = groups.into_iter().take(most).map(describe).collect();
    if let Some(last) = lines.last_mut().filter(|_| hidden > 0) {
        last.push_span(Span::styled(format!("  and {hidden} more"), theme.label));
    }
    lines
}

/// Handles the keys that move through the samples. During a pause, those for pages and for both
/// ends do that, too.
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
            (KeyAction::Left, ""),
            (KeyAction::Right, "step"),
            (KeyAction::PageUp, ""),
            (KeyAction::PageDown, "minute"),
        ],
        Some(_) => &[(KeyAction::Left, "earlier")],
    }
}

/// Handles the keys that change the period of the charts.
pub fn zoom(action: KeyAction, live: &Live) -> Option<Vec<Effect>> {
    let (next, limit) = match action {
        KeyAction::LongerRange => {
            (ZOOMS_S.into_iter().find(|zoom| *zoom > live.seconds_per_dot), "longest")
        }
        KeyAction::ShorterRange => {
            (ZOOMS_S.into_iter().rfind(|zoom| *zoom < live.seconds_per_dot), "shortest")
        }
        _ => return None,
    };
    Some(vec![next.map_or_else(
        || Effect::Toast(Level::Info, format!("This is the {limit} period")),
        Effect::ZoomLive,
    )])
}
