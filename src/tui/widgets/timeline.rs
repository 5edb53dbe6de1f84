//! Traffic, errors and the lanes of droplets above one time axis. It follows the cursor into the
//! recorded past, which costs no request.

use std::borrow::Cow;
use std::time::Duration;

use jiff::Timestamp;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Style, Stylize};
use ratatui::text::Span;

use super::graph::{Curve, Graph, highest};
use super::lanes::{GAP, LaneRows};
use super::{ChartSubject, Period, note, panel, value};
use crate::model::cluster::{Busy, DropletId, Metric, Series, elapsed, format_duration};
use crate::tui::format::{UNKNOWN, fit};
use crate::tui::theme::MetricLimits;
use crate::tui::view::{Context, Target};

/// The rows of a chart: its name and its value at least.
const MIN_CHART: u16 = 2;
const MAX_CHART: u16 = 9;
const MAX_LANES: u16 = 13;

/// The columns of the names beside the charts.
const MIN_LABEL: u16 = 9;
const DAY: Duration = Duration::from_secs(24 * 3600);

const MIN_TIME_DISTANCE: u16 = 14;

#[derive(Debug, Clone, Copy, Default)]
pub struct Timeline {
    cursor: Option<Timestamp>,
    /// The end of the period, while the cursor is before that of the other charts.
    end: Option<Timestamp>,
    /// The width of the values when they were last drawn.
    columns: usize,
}

/// One of the charts.
struct Strip<'a> {
    name: &'a str,
    series: Cow<'a, Series>,
    subject: ChartSubject,
}

impl Timeline {
    /// Sets the cursor, and moves the period if it does not contain the cursor.
    pub fn show(&mut self, context: &Context, cursor: Option<Timestamp>) {
        let contains = |period: Period, at| {
            at <= period.end && elapsed(at, period.end) < period.range * 19 / 20
        };
        let (present, range) = (Period::new(context), context.settings.range);
        self.cursor = cursor;
        self.end = match cursor.filter(|at| *at < present.end) {
            Some(at) if self.end.is_some() && contains(self.period(context), at) => self.end,
            Some(at) if !contains(present, at) => {
                at.checked_add(range / 2).ok().map(|end| end.min(present.end))
            }
            _ => None,
        };
    }

    pub fn period(&self, context: &Context) -> Period {
        self.end.map_or_else(
            || Period::new(context),
            |end| Period { end, range: context.settings.range },
        )
    }

    /// Returns the time one column away. After the last one, that is the present.
    pub fn moved(
        &self,
        from: Option<Timestamp>,
        is_forward: bool,
        context: &Context,
    ) -> Option<Timestamp> {
        let (period, columns) = (self.period(context), self.columns.max(1));
        let Some(from) = from else {
            return period.start_of(columns - 1, columns).filter(|_| !is_forward);
        };
        let column = period.range / u32::try_from(columns).ok()?;
        let next = if is_forward { from.checked_add(column) } else { from.checked_sub(column) };
        next.ok().filter(|at| !is_forward || *at <= Period::new(context).end)
    }

    /// Returns how much of the room it can use.
    pub fn height(&self, context: &Context, room: u16) -> u16 {
        let lanes = LaneRows::new(context, self.period(context)).count().min(MAX_LANES);
        room.min(2 * MAX_CHART + lanes + 3)
    }

    pub fn draw(
        &mut self,
        frame: &mut Frame,
        area: Rect,
        context: &Context,
        marked: Option<DropletId>,
    ) {
        let (theme, period) = (context.theme(), self.period(context));
        let (lanes, inner) = (LaneRows::new(context, period), panel(theme, "").inner(area));
        if inner.is_empty() {
            return;
        }
        let mut strips = strips(context, lanes.count() > 0);
        let most = inner.height.saturating_sub(MIN_CHART * rows(strips.len().min(2)));
        let lane_rows = lanes.count().min(MAX_LANES).min(most);
        let has_title = lane_rows > 0 && most > lane_rows + MIN_CHART;
        let charts = inner.height - lane_rows - u16::from(has_title);
        strips.truncate(usize::from(charts / (2 * MIN_CHART + 1)).max(2));
        let label = lanes.name_width().max(MIN_LABEL) + 1;
        let values = Rect { x: inner.x + label, width: inner.width.saturating_sub(label), ..inner };
        let rows = lanes.rows(lane_rows.into(), values.width.into(), marked);
        let has_gap =
            rows.iter().flat_map(|(_, cells)| &cells.spans).any(|cell| cell.content == GAP);
        let problem = context.recorded.and_then(|past| past.problem.clone());
        let notes: Vec<String> =
            problem.into_iter().chain(has_gap.then(|| format!("{GAP} not recorded"))).collect();
        frame.render_widget(
            panel(theme, self.title(context).bold())
                .title(note(Span::styled(notes.join(" · "), theme.label))),
            area,
        );
        let places = Layout::vertical(vec![Constraint::Fill(1); strips.len()])
            .split(Rect { height: charts, ..inner });
        for (strip, place) in strips.iter().zip(places.iter()) {
            self.draw_strip(frame, (*place, label), context, strip);
        }
        let mut places = inner.rows().skip(charts.into());
        if let Some(place) = has_title.then(|| places.next()).flatten() {
            frame.render_widget(Span::styled("CPU of each droplet", theme.label), place);
        }
        for ((name, cells), place) in rows.into_iter().zip(places) {
            frame.render_widget(name, place);
            frame.render_widget(cells, place.intersection(values));
        }
        self.columns = values.width.into();
        self.draw_times(frame, values, context);
    }

    fn title(&self, context: &Context) -> String {
        let period = self.period(context);
        let format = |at: Timestamp, format| {
            at.to_zoned_datetime(context.options.zone.clone()).strftime(format).to_string()
        };
        match period.end.checked_sub(period.range).ok().filter(|_| self.end.is_some()) {
            Some(start) if period.range < DAY => {
                format!("{} to {}", format(start, "%a %H:%M"), format(period.end, "%H:%M"))
            }
            Some(start) => {
                format!("{} to {}", format(start, "%a %-d %b"), format(period.end, "%a %-d %b"))
            }
            None => format!("Last {}", format_duration(period.range)),
        }
    }

    fn draw_strip(
        &self,
        frame: &mut Frame,
        (area, label): (Rect, u16),
        context: &Context,
        strip: &Strip,
    ) {
        let (theme, period) = (context.theme(), self.period(context));
        let place = Rect { x: area.x + label, width: area.width.saturating_sub(label), ..area };
        let (graph, columns) = (Graph::new(place, context.options), usize::from(place.width));
        let (values, peaks) = if strip.subject == ChartSubject::Droplets {
            (
                period.counts(&strip.series, graph.capacity().into()),
                period.counts(&strip.series, columns),
            )
        } else {
            let busy = Busy::High;
            (
                period.values(&strip.series, graph.capacity().into(), busy),
                period.peaks(&strip.series, columns, busy),
            )
        };
        let current = period
            .column_of(self.cursor.unwrap_or(period.end), columns)
            .and_then(|index| peaks[index]);
        let style = |value: f64| match strip.subject {
            ChartSubject::Droplets => theme.capacity,
            ChartSubject::Total(_) => theme.calm,
            ChartSubject::Metric(metric) => {
                match theme.zone(MetricLimits::new(metric, &context.cluster.policy).zone(value)) {
                    style if metric == Metric::Errors && style == theme.busy => theme.error,
                    style => style,
                }
            }
        };
        let (top, text) = match strip.subject {
            ChartSubject::Droplets => {
                (highest(&values) + 0.5, current.map(|count| format!("{count:.0}")))
            }
            ChartSubject::Total(metric) => {
                (highest(&values).max(1.0) * 1.05, current.map(|it| metric.format(it)))
            }
            ChartSubject::Metric(metric) => {
                let top = MetricLimits::new(metric, &context.cluster.policy).top(highest(&values));
                (top, current.map(|it| metric.format(it)))
            }
        };
        let number = Span::styled(
            text.unwrap_or_else(|| UNKNOWN.to_owned()),
            current.map_or(theme.label, style),
        )
        .bold();
        for (text, row) in
            [Span::styled(fit(strip.name, usize::from(label) - 1), theme.label), number]
                .into_iter()
                .zip(area.rows())
        {
            frame.render_widget(text, row);
        }
        // The whole column of an error is red, so that a low chart shows it, too.
        let is_whole = strip.subject == ChartSubject::Metric(Metric::Errors);
        let style =
            &|index: usize, height| style(values[index].filter(|_| is_whole).unwrap_or(height));
        graph.draw(frame.buffer_mut(), &Curve { values: &values, top, style });
    }

    /// Draws the cursor and the times in the lower border, and makes the columns clickable.
    fn draw_times(&self, frame: &mut Frame, values: Rect, context: &Context) {
        let (theme, period) = (context.theme(), self.period(context));
        let format = if period.range > DAY { "%a %H:%M" } else { "%H:%M" };
        let time = |at: Timestamp| {
            at.to_zoned_datetime(context.options.zone.clone()).strftime(format).to_string()
        };
        let x_of = |at| Some(values.x + u16::try_from(period.column_of(at, self.columns)?).ok()?);
        if let Some((at, x)) = self.cursor.and_then(|at| Some((at, x_of(at)?))) {
            for position in (Rect { x, width: 1, ..values }).intersection(values).positions() {
                let cell = &mut frame.buffer_mut()[position];
                if cell.symbol() == " " {
                    cell.set_symbol("│");
                }
                cell.set_style(Style::reset());
            }
            draw_time(
                frame,
                values,
                x,
                &Span::styled(format!(" {} ", time(at)), theme.selected).bold(),
            );
        }
        if self.end.is_none() {
            draw_time(frame, values, values.right(), &Span::styled(" now ", theme.label));
        }
        for at in
            period.ticks((values.width / MIN_TIME_DISTANCE).max(3).into(), &context.options.zone)
        {
            x_of(at).inspect(|x| {
                draw_time(frame, values, *x, &Span::styled(format!(" {} ", time(at)), theme.label))
            });
        }
        for (index, column) in values.columns().enumerate() {
            period
                .start_of(index, self.columns)
                .inspect(|at| context.target(column, Target::Time(*at)));
        }
    }
}

fn rows(count: usize) -> u16 {
    u16::try_from(count).unwrap_or(u16::MAX)
}

/// Writes a text into the border below a column, unless another one is in the way.
fn draw_time(frame: &mut Frame, values: Rect, x: u16, text: &Span) {
    let (width, y, buffer) = (rows(text.width()), values.bottom(), frame.buffer_mut());
    let x = x.saturating_sub(width / 2).min(values.right().saturating_sub(width)).max(1);
    if (x - 1..=x + width).all(|x| buffer.cell((x, y)).is_some_and(|cell| cell.symbol() == "─")) {
        buffer.set_style(Rect { x, y, width, height: 1 }, Style::reset());
        buffer.set_span(x, y, text, width);
    }
}

/// Returns the charts that have a source, the most important first.
fn strips<'a>(context: &Context<'a>, has_lanes: bool) -> Vec<Strip<'a>> {
    let (cluster, replay) = (context.cluster, context.recorded.map(|past| &*past.replay));
    let recorded = |metric| {
        replay.and_then(|it| it.traffic.get(&metric).or(it.means.get(&metric))).map(Cow::Borrowed)
    };
    let traffic = recorded(Metric::Requests)
        .map(|_| ChartSubject::Total(Metric::Requests))
        .or_else(|| ChartSubject::traffic(context));
    let metrics = [Metric::Errors, Metric::ResponseTime]
        .into_iter()
        .chain((!has_lanes).then_some(Metric::Cpu));
    let subjects = traffic
        .into_iter()
        .chain((!has_lanes).then_some(ChartSubject::Droplets))
        .chain(metrics.map(ChartSubject::Metric));
    let strip = |subject| {
        let (name, series) = match subject {
            ChartSubject::Droplets => ("Droplets", Cow::Borrowed(&cluster.history.serving)),
            ChartSubject::Total(Metric::Requests) if recorded(Metric::Requests).is_some() => {
                ("Requests", recorded(Metric::Requests)?)
            }
            ChartSubject::Total(metric) => (
                if metric == Metric::Requests { "Requests" } else { metric.key() },
                Cow::Owned(value::total(cluster, metric)),
            ),
            ChartSubject::Metric(metric) => {
                let name = match metric {
                    Metric::Errors => "Errors",
                    Metric::ResponseTime => "Response",
                    other => other.title(),
                };
                (
                    name,
                    recorded(metric)
                        .or_else(|| value::series(cluster, metric, None).map(Cow::Borrowed))?,
                )
            }
        };
        (!series.is_empty()).then_some(Strip { name, series, subject })
    };
    subjects.filter_map(strip).collect()
}
