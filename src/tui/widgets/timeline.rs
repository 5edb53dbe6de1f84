//! Traffic, errors and the lanes of droplets above one time axis. It follows the cursor into the
//! recorded past, which costs no request.

use std::borrow::Cow;
use std::time::Duration;

use jiff::Timestamp;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Style, Stylize};
use ratatui::text::Span;

use super::chart::{draw_cursor, draw_time};
use super::graph::{Curve, Graph, highest};
use super::lanes::{GAP, LaneRow, LaneRows};
use super::{ChartSubject, Period, note, panel, value};
use crate::model::cluster::{Busy, DropletId, Metric, Series, elapsed, format_duration};
use crate::tui::format::{UNKNOWN, clock, fit, local_time};
use crate::tui::status::figures::Figures;
use crate::tui::theme::MetricLimits;
use crate::tui::view::{Context, Target};

/// The minimum height of a chart: one row for its name, and one for its value.
const MIN_CHART: u16 = 2;
const MAX_CHART: u16 = 9;
const MAX_LANES: u16 = 13;

/// How many charts are drawn even in a short panel. They get their rows before the lanes do.
const ESSENTIAL_CHARTS: usize = 2;

/// The columns of the names beside the charts.
const MIN_LABEL: u16 = 9;
const DAY: Duration = Duration::from_hours(24);

/// In a period of at most this length, the cursor's time has seconds, or it would repeat a label.
const SHORT: Duration = Duration::from_secs(600);

const MIN_TIME_DISTANCE: u16 = 14;

#[derive(Debug, Clone, Copy, Default)]
pub struct Timeline {
    cursor: Option<Timestamp>,
    /// The end of the period while the timeline is scrolled into the past.
    end: Option<Timestamp>,
    /// The width of the values when they were last drawn.
    columns: usize,
}

/// One of the timeline's charts, which are stacked above the lanes.
struct Strip<'a> {
    name: &'a str,
    series: Cow<'a, Series>,
    subject: ChartSubject,
}

impl<'a> Strip<'a> {
    /// Returns the chart of a subject, or `None` if it has no samples.
    fn new(subject: ChartSubject, context: &Context<'a>) -> Option<Self> {
        let series = subject.series(context)?;
        if series.is_empty() {
            return None;
        }

        let name = match subject {
            ChartSubject::Droplets => "Droplets",
            ChartSubject::Total(Metric::Requests) => "Requests",
            ChartSubject::Total(metric) => metric.key(),
            ChartSubject::Metric(Metric::Errors) => "Errors",
            ChartSubject::Metric(Metric::ResponseTime) => "Response",
            ChartSubject::Metric(metric) => metric.title(),
        };
        Some(Self { name, series, subject })
    }

    fn value(&self, figures: Figures) -> Option<f64> {
        match self.subject {
            ChartSubject::Droplets => figures.serving().map(|count| count as f64),
            ChartSubject::Total(metric) => figures.total(metric).get(),
            ChartSubject::Metric(metric) => figures.mean(metric).get(),
        }
    }

    fn format(&self, value: f64) -> String {
        match self.subject {
            ChartSubject::Droplets => format!("{value:.0}"),
            ChartSubject::Total(metric) | ChartSubject::Metric(metric) => metric.format(value),
        }
    }

    fn style(&self, value: f64, context: &Context) -> Style {
        let theme = context.theme();
        match self.subject {
            ChartSubject::Droplets => theme.capacity,
            ChartSubject::Total(_) => theme.calm,
            ChartSubject::Metric(metric) => value::style(context, metric, value, false),
        }
    }

    fn draw_graph(&self, frame: &mut Frame, area: Rect, period: Period, context: &Context) {
        let graph = Graph::new(area, context.options);
        let values = match self.subject {
            ChartSubject::Droplets => period.counts(&self.series, graph.capacity().into()),
            _ => period.values(&self.series, graph.capacity().into(), Busy::High),
        };
        let peak = highest(&values);
        let top = match self.subject {
            ChartSubject::Droplets => peak + 0.5,
            ChartSubject::Total(_) => peak.max(1.0) * 1.05,
            ChartSubject::Metric(metric) => {
                MetricLimits::new(metric, &context.cluster.policy).top(peak)
            }
        };

        if self.subject == ChartSubject::Droplets {
            let style = context.theme().capacity;
            graph.draw_steps(frame.buffer_mut(), &values, top, style);
            graph.label_counts(frame.buffer_mut(), &values, top, style);
            return;
        }
        let style = &|index: usize, height| match (self.subject, values[index]) {
            (ChartSubject::Metric(metric), Some(value)) => {
                value::area_style(context, metric, value, height)
            }
            _ => self.style(height, context),
        };
        graph.draw(frame.buffer_mut(), &Curve { values: &values, top, style });
    }
}

/// How the charts and the lanes share the rows.
struct Heights {
    charts: u16,
    lanes: u16,
    has_lane_title: bool,
}

impl Heights {
    fn new(total: u16, chart_count: usize, lane_count: u16) -> Self {
        let for_charts = MIN_CHART * to_u16(chart_count.min(ESSENTIAL_CHARTS));
        let room = total.saturating_sub(for_charts);
        let lanes = lane_count.min(MAX_LANES).min(room);
        let has_lane_title = lanes > 0 && room > lanes + MIN_CHART;
        let charts = if has_lane_title { total - lanes - 1 } else { total - lanes };
        Self { charts, lanes, has_lane_title }
    }

    fn max_charts(&self) -> usize {
        usize::from(self.charts / (2 * MIN_CHART + 1)).max(ESSENTIAL_CHARTS)
    }
}

impl Timeline {
    /// Sets the cursor, and moves the period if it does not contain the cursor.
    pub fn show(&mut self, context: &Context, cursor: Option<Timestamp>) {
        self.cursor = cursor;
        self.end = cursor.and_then(|at| self.end_for(at, context));
    }

    /// Returns the end of a period that shows a moment, or `None` if the present period does.
    fn end_for(&self, at: Timestamp, context: &Context) -> Option<Timestamp> {
        let present = Period::new(context);
        if at >= present.end {
            return None;
        }
        // A period in the past stays where it is as long as it shows the moment.
        if self.end.is_some() && is_well_within(at, self.period(context)) {
            return self.end;
        }
        if is_well_within(at, present) {
            return None;
        }

        let centered = at.checked_add(context.settings.range / 2).ok()?;
        Some(centered.min(present.end))
    }

    pub fn period(&self, context: &Context) -> Period {
        match self.end {
            Some(end) => Period { end, range: context.settings.range },
            None => Period::new(context),
        }
    }

    /// Returns the time one column away. In `from` and in the result, `None` is the present, which
    /// follows the last column.
    pub fn moved(
        &self,
        from: Option<Timestamp>,
        is_forward: bool,
        context: &Context,
    ) -> Option<Timestamp> {
        let period = self.period(context);
        let columns = self.columns.max(1);
        let Some(from) = from else {
            let newest = period.newest_column(columns, context);
            return if is_forward { None } else { period.start_of(newest, columns) };
        };

        let column_count = u32::try_from(columns).ok()?;
        let step = period.range / column_count;
        if is_forward {
            let present = Period::new(context).end;
            from.checked_add(step).ok().filter(|next| *next <= present)
        } else {
            from.checked_sub(step).ok()
        }
    }

    /// Returns the time of the most errors in the column of a moment, or else that moment.
    pub fn worst_near(&self, at: Timestamp, context: &Context) -> Timestamp {
        let errors = ChartSubject::Metric(Metric::Errors);
        errors.peak_near(at, self.period(context), self.columns, context)
    }

    /// Returns how many of the available rows the timeline can use.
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
        let inner = panel(context.theme(), "").inner(area);
        if inner.is_empty() {
            return;
        }

        let lanes = LaneRows::new(context, self.period(context));
        let mut strips = strips(context, lanes.count() > 0);
        let heights = Heights::new(inner.height, strips.len(), lanes.count());
        strips.truncate(heights.max_charts());

        let label_width = lanes.name_width().max(MIN_LABEL) + 1;
        let values = beside_label(inner, label_width);
        let lane_rows = lanes.rows(heights.lanes.into(), values.width.into(), marked);
        self.draw_border(frame, area, context, &lane_rows);

        let charts = Rect { height: heights.charts, ..inner };
        self.draw_strips(frame, charts, label_width, context, &strips);

        let mut rows = inner.rows().skip(heights.charts.into());
        if heights.has_lane_title
            && let Some(row) = rows.next()
        {
            frame.render_widget(Span::styled("CPU of each droplet", context.theme().label), row);
        }
        for (LaneRow { name, cells }, row) in lane_rows.into_iter().zip(rows) {
            frame.render_widget(name, row);
            frame.render_widget(cells, row.intersection(values));
        }

        self.columns = values.width.into();
        self.draw_times(frame, values, context);
    }

    fn draw_border(&self, frame: &mut Frame, area: Rect, context: &Context, lanes: &[LaneRow]) {
        let mut notes = Vec::new();
        if let Some(past) = context.recorded
            && let Some(problem) = &past.problem
        {
            notes.push(problem.clone());
        }
        if lanes.iter().flat_map(|row| &row.cells.spans).any(|cell| cell.content == GAP) {
            notes.push(format!("{GAP} not recorded"));
        }

        let theme = context.theme();
        let note = note(Span::styled(notes.join(" · "), theme.label));
        frame.render_widget(panel(theme, self.title(context).bold()).title(note), area);
    }

    fn title(&self, context: &Context) -> String {
        let period = self.period(context);
        let start = match period.end.checked_sub(period.range) {
            Ok(start) if self.end.is_some() => start,
            _ => return format!("Last {}", format_duration(period.range)),
        };

        let time = |at, format| local_time(at, format, &context.options.zone);
        if period.range < DAY {
            format!("{} to {}", time(start, "%a %H:%M"), time(period.end, "%H:%M"))
        } else {
            format!("{} to {}", time(start, "%a %-d %b"), time(period.end, "%a %-d %b"))
        }
    }

    fn draw_strip(
        &self,
        frame: &mut Frame,
        area: Rect,
        label_width: u16,
        context: &Context,
        strip: &Strip,
    ) {
        let theme = context.theme();
        let period = self.period(context);
        let graph_area = beside_label(area, label_width);

        let name = Span::styled(fit(strip.name, usize::from(label_width) - 1), theme.label);
        let number = match strip.value(Figures::at(context, self.cursor)) {
            Some(value) => Span::styled(strip.format(value), strip.style(value, context)),
            None => Span::styled(UNKNOWN, theme.label),
        };
        for (text, row) in [name, number.bold()].into_iter().zip(area.rows()) {
            frame.render_widget(text, row);
        }

        strip.draw_graph(frame, graph_area, period, context);
    }

    /// Draws the cursor and the times in the lower border, and makes the columns clickable.
    fn draw_times(&self, frame: &mut Frame, values: Rect, context: &Context) {
        let theme = context.theme();
        let period = self.period(context);
        let zone = &context.options.zone;
        let label = |time: String, style| Span::styled(format!(" {time} "), style);
        let x_of = |at| period.column_of(at, self.columns).map(|column| values.x + to_u16(column));

        if let Some(at) = self.cursor
            && let Some(x) = x_of(at)
        {
            draw_cursor(frame, values, x);
            let time = if period.range <= SHORT { clock(at, zone) } else { period.label(at, zone) };
            draw_time(frame, values, x, &label(time, theme.selected).bold());
        }
        if self.end.is_none() {
            draw_time(frame, values, values.right(), &Span::styled(" now ", theme.label));
        }
        let max_ticks = (values.width / MIN_TIME_DISTANCE).max(3);
        for at in period.ticks(max_ticks.into(), zone) {
            if let Some(x) = x_of(at) {
                draw_time(frame, values, x, &label(period.label(at, zone), theme.label));
            }
        }

        for (index, column) in values.columns().enumerate() {
            if let Some(at) = period.start_of(index, self.columns) {
                context.target(column, Target::Time(at));
            }
        }
    }

    fn draw_strips(
        &self,
        frame: &mut Frame,
        charts: Rect,
        label_width: u16,
        context: &Context,
        strips: &[Strip],
    ) {
        let places = Layout::vertical(vec![Constraint::Fill(1); strips.len()]).split(charts);
        for (strip, place) in strips.iter().zip(places.iter()) {
            self.draw_strip(frame, *place, label_width, context, strip);
        }
    }
}

/// Returns true if a moment is in a period, and not at its left edge.
fn is_well_within(at: Timestamp, period: Period) -> bool {
    at <= period.end && elapsed(at, period.end) < period.range * 19 / 20
}

fn beside_label(area: Rect, label_width: u16) -> Rect {
    Rect { x: area.x + label_width, width: area.width.saturating_sub(label_width), ..area }
}

fn to_u16(count: usize) -> u16 {
    u16::try_from(count).unwrap_or(u16::MAX)
}

/// Returns the charts that have a source, the most important first.
fn strips<'a>(context: &Context<'a>, has_lanes: bool) -> Vec<Strip<'a>> {
    let mut subjects = Vec::new();
    if context.recorded.is_some_and(|past| past.replay.traffic.contains_key(&Metric::Requests)) {
        subjects.push(ChartSubject::Total(Metric::Requests));
    } else {
        subjects.extend(ChartSubject::traffic(context));
    }

    let [errors, response_time, cpu] =
        [Metric::Errors, Metric::ResponseTime, Metric::Cpu].map(ChartSubject::Metric);
    if has_lanes {
        // The lanes show the droplets and their CPU usage.
        subjects.extend([errors, response_time]);
    } else {
        subjects.extend([ChartSubject::Droplets, errors, response_time, cpu]);
    }
    subjects.into_iter().filter_map(|subject| Strip::new(subject, context)).collect()
}
