//! A row for each droplet's life, with its CPU usage. Deleted droplets stay.

use jiff::Timestamp;
use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};

use super::chart::Chart;
use super::{Period, note, panel};
use crate::control::recording::{Lane, LaneState, Playback};
use crate::model::cluster::{Busy, DropletId, Metric};
use crate::tui::format::fit_name;
use crate::tui::replay_feed::RecordedPast;
use crate::tui::view::Context;
use crate::util::sort::Sort;

const BARS: [&str; 7] = ["▁", "▂", "▃", "▄", "▅", "▆", "▇"];
const GAP: &str = "░";
const NAME_WIDTH: usize = 16;

/// Returns the droplets that have existed in the period of the charts.
pub fn visible_lanes<'a>(replay: &'a Playback, context: &Context) -> Vec<&'a Lane> {
    let period = Period::new(context);
    let start = period.end.checked_sub(period.range).unwrap_or_default();
    replay.lanes.iter().filter(|lane| lane.gone_by.is_none_or(|at| at > start)).collect()
}

/// Draws as many lanes as fit. Returns the area of their values, which is below that of the charts.
pub fn draw_lanes(
    frame: &mut Frame,
    area: Rect,
    context: &Context,
    past: &RecordedPast,
    selected: Option<DropletId>,
) -> Rect {
    let (theme, chart) = (context.theme(), Chart::new(area, context));
    let values = chart.graph.area;
    let all = visible_lanes(&past.replay, context);
    let lanes = choose(&all, values.height.into(), selected);
    let rows: Vec<Vec<Span>> =
        lanes.iter().map(|lane| cells(lane, &past.replay, values.width.into(), context)).collect();
    let has_gap = rows.iter().flatten().any(|cell| cell.content == GAP);
    let count = (lanes.len() < all.len()).then(|| format!("{} of {}", lanes.len(), all.len()));
    let notes: Vec<String> =
        [past.problem.clone(), has_gap.then(|| format!("{GAP} not recorded")), count].into_iter().flatten().collect();
    frame.render_widget(
        panel(theme, "CPU of each droplet".bold()).title(note(Span::styled(notes.join(" · "), theme.label))),
        area,
    );
    // Charts can have two values in a column, and so other borders between their columns.
    let index = context.settings.cursor.and_then(|at| Period::new(context).column_of(at, chart.capacity()));
    let cursor = index.map(|index| usize::from(chart.graph.x_of(index).saturating_sub(values.x)));
    for ((lane, mut cells), row) in lanes.iter().zip(rows).zip(values.rows()) {
        if let Some(cell) = cursor.and_then(|column| cells.get_mut(column)) {
            *cell = Span::raw(if cell.content == " " { "│".into() } else { cell.content.clone() });
        }
        frame.render_widget(Line::from(cells), row);
        let style = match lane.gone_by {
            _ if selected == Some(DropletId(lane.droplet.id)) => theme.selected,
            Some(_) => theme.label,
            None => Style::new().bold(),
        };
        let name = Line::from(vec![
            Span::styled(fit_name(&lane.droplet.name, NAME_WIDTH), Style::reset().patch(style)),
            " ".into(),
        ]);
        let width = u16::try_from(name.width()).unwrap_or(0);
        frame.render_widget(name, Rect { x: area.x + 2, width, ..row }.intersection(area));
    }
    values
}

/// If not all fit, the selected one comes first, then those that failed, then the deleted ones. Of a large cluster, only some have
/// metrics.
fn choose<'a>(all: &[&'a Lane], most: usize, selected: Option<DropletId>) -> Vec<&'a Lane> {
    let mut chosen: Vec<(usize, &Lane)> = all.iter().copied().enumerate().collect();
    chosen.stable_sort_by_key(|(_, lane)| {
        let has_failed = lane.spans.iter().any(|(_, condition)| *condition == LaneState::Failing);
        (
            selected != Some(DropletId(lane.droplet.id)),
            !has_failed,
            !lane.droplet.is_base,
            std::cmp::Reverse(lane.gone_by),
            lane.cpu.is_empty(),
        )
    });
    chosen.truncate(most);
    chosen.stable_sort_by_key(|(place, _)| *place);
    chosen.into_iter().map(|(_, lane)| lane).collect()
}

fn cells(lane: &Lane, replay: &Playback, columns: usize, context: &Context) -> Vec<Span<'static>> {
    let (period, theme) = (Period::new(context), context.theme());
    let from_api =
        context.cluster.history.droplets.get(&DropletId(lane.droplet.id)).and_then(|it| it.get(&Metric::Cpu));
    let [from_api, recorded] =
        [from_api.unwrap_or(&lane.cpu), &lane.cpu].map(|series| period.peaks(series, columns, Busy::High));
    let born =
        Timestamp::from_second(lane.droplet.created_at).ok().and_then(|at| period.column_of(at, columns)).unwrap_or(0);
    let gone = lane.gone_by.and_then(|at| period.column_of(at, columns)).unwrap_or(columns);
    let has_failed = replay.last_words.iter().any(|words| words.droplet == lane.droplet.id)
        || lane
            .spans
            .iter()
            .rev()
            .find(|(_, it)| *it != LaneState::Outside)
            .is_some_and(|(_, it)| *it == LaneState::Failing);
    let cell = |column: usize| {
        let start = period.start_of(column, columns).unwrap_or_default();
        let end = period.start_of(column + 1, columns).unwrap_or(Timestamp::MAX);
        let bar = from_api[column]
            .or(recorded[column])
            .map(|cpu| BARS[super::graph::height(cpu / 100.0, BARS.len()).clamp(1, BARS.len()) - 1]);
        match (lane.condition(start, end), bar) {
            _ if column == gone && has_failed => Span::styled("✗", theme.error),
            _ if column == gone => Span::styled("▼", theme.capacity),
            _ if !(born..gone).contains(&column) => " ".into(),
            (Some(LaneState::Failing), _) => Span::styled("█", theme.error),
            (Some(LaneState::Outside), bar) => Span::styled(bar.unwrap_or("·"), theme.label),
            (_, Some(bar)) => Span::styled(bar, theme.calm),
            (None, None) if !replay.covers(start) => Span::styled(GAP, theme.border),
            (_, None) => Span::styled("·", theme.label),
        }
    };
    (0..columns).map(cell).collect()
}
