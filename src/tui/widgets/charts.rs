//! Charts of metrics and of the number of droplets. Those of a page share their period and their cursor.

use jiff::Timestamp;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Color, Style, Stylize};
use ratatui::text::{Line, Span};
use unicode_width::UnicodeWidthStr;

use super::plot::{Plot, SCALE_WIDTH};
use super::{Period, RunningOperation, Value, end_with, panel, value};
use crate::cluster::{Busy, Member, Metric, Scope, format_duration};
use crate::policy::ScalingAction;
use crate::policy::target::droplets_at_target;
use crate::tui::Theme;
use crate::tui::format::UNKNOWN;
use crate::tui::status::stale_for;
use crate::tui::theme::MetricLimits;
use crate::tui::view::{Context, Target};

/// The rows of a chart from which on the times are below it.
const MIN_HEIGHT_WITH_TIMES: u16 = 5;

/// The space between two times.
const MIN_LABEL_DISTANCE: usize = 4;

/// Charts with a common period.
pub struct Charts<'a> {
    context: &'a Context<'a>,
    period: Period,
    /// The time whose values are shown instead of the current ones.
    cursor: Option<Timestamp>,
    has_times: bool,
    ends_now: bool,
}

/// The heading of a chart.
struct Heading<'a> {
    name: &'a str,
    value: Span<'a>,
    /// What the chart shows, if there is room.
    note: Line<'a>,
}

impl<'a> Charts<'a> {
    /// Charts of the selected period.
    #[must_use]
    pub fn new(context: &'a Context<'a>) -> Self {
        let ends_now = stale_for(context.cluster, context.now).is_none();
        Self { context, period: Period::new(context), cursor: context.settings.cursor, has_times: true, ends_now }
    }

    /// Shows this period instead of that of the metrics.
    #[must_use]
    pub fn over(self, period: Period) -> Self {
        Self { period, cursor: None, ends_now: false, ..self }
    }

    /// Leaves out the times, because another chart is below.
    #[must_use]
    pub fn without_times(&self) -> Self {
        Self { has_times: false, ..*self }
    }

    /// Draws a metric of the cluster, or of one of its droplets. Returns the area of the values.
    pub fn metric(&self, frame: &mut Frame, area: Rect, metric: Metric, member: Option<&Member>) -> Rect {
        let context = self.context;
        let columns = columns(area);
        let series = value::series(context.cluster, metric, member);
        let mut values = series.map(|series| self.period.values(series, columns, metric.busy())).unwrap_or_default();
        let current = Value::new(context, metric, member);
        if !values.is_empty() {
            values = end_with(values, current.get());
        }
        let marks = if member.is_none() { self.marks(columns) } else { Vec::new() };
        // The API forgets the metrics of deleted droplets.
        let is_partial = metric.scope() == Scope::Droplet && marks.iter().any(|(_, is_up)| !is_up);
        let heading = Heading {
            name: metric.title(),
            value: match self.cursor {
                Some(at) => metric_value(self.value_at(at, &values), metric),
                None => current.span(context),
            },
            note: Line::styled(if is_partial { "without deleted droplets" } else { "" }, context.theme().label),
        };
        if member.is_none() {
            context.target(area, Target::Chart(metric));
        }
        self.draw_metric(frame, area, metric, heading, &values, &marks)
    }

    /// Draws the mean of a metric over some droplets.
    pub fn mean(&self, frame: &mut Frame, area: Rect, metric: Metric, (name, members): (&str, &[&Member])) {
        let columns = columns(area);
        let all: Vec<Vec<Option<f64>>> = members
            .iter()
            .filter_map(|member| value::series(self.context.cluster, metric, Some(member)))
            .map(|series| self.period.values(series, columns, metric.busy()))
            .collect();
        let values: Vec<Option<f64>> =
            (0..columns).map(|column| value::mean_of(all.iter().filter_map(|values| values[column]))).collect();
        let mean = value::mean(members, metric);
        let heading = Heading { name, value: metric_value(mean, metric), note: Line::default() };
        self.draw_metric(frame, area, metric, heading, &end_with(values, mean), &[]);
    }

    fn draw_metric(
        &self,
        frame: &mut Frame,
        area: Rect,
        metric: Metric,
        heading: Heading,
        line: &[Option<f64>],
        marks: &[(usize, bool)],
    ) -> Rect {
        let theme = self.context.theme();
        let limits = MetricLimits::new(metric, &self.context.cluster.policy);
        let guides: Vec<f64> = [limits.limit(), limits.down].into_iter().flatten().collect();
        let style = |value| theme.zone(limits.zone(value));
        let top = round_up(limits.top(Plot::highest(line)));
        let plot = Plot { line, compared: None, top, guides: &guides, marks, style: &style, theme };
        self.draw(frame, area, heading, plot)
    }

    /// Draws the number of serving droplets over the number that was needed. Returns the area of the values.
    pub fn serving(&self, frame: &mut Frame, area: Rect) -> Rect {
        let (cluster, theme) = (self.context.cluster, self.context.theme());
        let policy = &cluster.policy;
        let columns = columns(area);
        let count = cluster.observation.as_ref().map(|observation| observation.serving().count());
        let line = end_with(self.period.counts(&cluster.history.serving, columns), count.map(|count| count as f64));
        let needed = self.needed(&line);
        // During an outage, the number is outdated.
        let sign = if stale_for(cluster, self.context.now).is_some() { "~" } else { "" };
        let text = match (self.cursor, count, expected_count(self.context)) {
            (Some(at), ..) => self.value_at(at, &line).map_or(UNKNOWN.to_owned(), |count| format!("{count:.0}")),
            (None, Some(count), Some(expected)) if expected != count => format!("{sign}{count} → {expected}"),
            (None, Some(count), _) => format!("{sign}{count}"),
            (None, None, _) => UNKNOWN.to_owned(),
        };
        let is_known = needed.iter().any(Option::is_some);
        let mut note = vec![Span::styled("▄ serving", theme.capacity)];
        if is_known {
            note.push(Span::styled("  ░ needed", theme.calm));
        }
        let heading = Heading { name: "Droplets", value: Span::styled(text, theme.capacity).bold(), note: note.into() };
        let highest = Plot::highest(&line).max(Plot::highest(&needed));
        // Without targets, the limits say how far the number can change. A maximum far above it would flatten the chart.
        let (min, max) = (policy.min as f64, policy.max as f64);
        let has_limits = !is_known && policy.max > 0;
        let guides: Vec<f64> = [min, max].into_iter().filter(|it| has_limits && *it <= highest * 2.0).collect();
        let top = round_up(guides.iter().copied().fold(highest, f64::max) + 0.5).ceil();
        let style = |_| theme.capacity;
        let compared = Some(needed.as_slice());
        let plot = Plot { line: &line, compared, top, guides: &guides, marks: &[], style: &style, theme };
        self.draw(frame, area, heading, plot)
    }

    /// Draws the number of errors that `count` returns for the end of each column.
    pub fn errors(&self, frame: &mut Frame, area: Rect, name: &str, count: impl Fn(Timestamp) -> Option<f64>) {
        let (theme, columns) = (self.context.theme(), columns(area));
        let ends = (1..=columns).map(|next| self.period.start_of(next, columns).unwrap_or(self.period.end));
        let line: Vec<Option<f64>> = ends.map(&count).collect();
        let value = count(self.period.end).map_or(UNKNOWN.to_owned(), |count| count.to_string()).bold();
        let style = |count| if count > 0.0 { theme.error } else { theme.calm };
        // A single error must not fill the chart.
        let top = round_up(Plot::highest(&line).max(5.0));
        let theme = &Theme { calm: theme.error, ..*theme };
        let plot = Plot { line: &line, compared: None, top, guides: &[], marks: &[], style: &style, theme };
        let note = Line::styled(format!("over {}", format_duration(self.period.range)), theme.label);
        self.draw(frame, area, Heading { name, value, note }, plot);
    }

    /// Returns how many droplets would have kept the metrics at their targets.
    fn needed(&self, serving: &[Option<f64>]) -> Vec<Option<f64>> {
        let policy = &self.context.cluster.policy;
        let mut needed = vec![None; serving.len()];
        for metric in policy.targets.keys() {
            let Some(series) = value::series(self.context.cluster, *metric, None) else { continue };
            let values = self.period.values(series, serving.len(), Busy::High);
            for ((needed, value), serving) in needed.iter_mut().zip(values).zip(serving) {
                let droplets = value.zip(*serving).and_then(|(value, n)| droplets_at_target(policy, *metric, value, n));
                *needed = droplets.into_iter().chain(*needed).reduce(f64::max);
            }
        }
        needed
    }

    /// Returns the columns where droplets came or went. Changes that follow each other in the same direction have one mark.
    fn marks(&self, columns: usize) -> Vec<(usize, bool)> {
        let counts = self.period.counts(&self.context.cluster.history.serving, columns);
        let changes = counts.windows(2).enumerate().filter_map(|(column, pair)| {
            let [before, after] = [pair[0]?, pair[1]?];
            before.total_cmp(&after).is_ne().then_some((column + 1, after > before))
        });
        let mut marks: Vec<(usize, bool)> = changes.collect();
        marks.dedup_by_key(|(_, is_up)| *is_up);
        marks
    }

    fn value_at(&self, at: Timestamp, values: &[Option<f64>]) -> Option<f64> {
        *values.get(self.period.column_of(at, values.len())?)?
    }

    fn draw(&self, frame: &mut Frame, area: Rect, heading: Heading, plot: Plot) -> Rect {
        let theme = self.context.theme();
        let room = usize::from(area.width).saturating_sub(heading.value.width() + 2);
        let name = heading.name.get(..room.min(heading.name.width())).unwrap_or(heading.name);
        let title = Line::from(vec![name.into(), " ".into(), heading.value]);
        let has_note = heading.note.width() > 0 && title.width() + heading.note.width() + 6 <= area.width.into();
        let mut block = panel(theme, title);
        if has_note {
            let mut note = heading.note;
            note.spans.insert(0, " ".into());
            block = block.title(note.right_aligned());
        }
        let inner = block.inner(area);
        // A block visits every cell of its area, and only the heading is visible.
        frame.render_widget(block, Rect { height: area.height.min(1), ..area });
        let times = u16::from(self.has_times && area.height >= MIN_HEIGHT_WITH_TIMES);
        let [body, times] = Layout::vertical([Constraint::Fill(1), Constraint::Length(times)]).areas(inner);
        let values =
            Rect { x: body.x + SCALE_WIDTH.min(body.width), width: body.width.saturating_sub(SCALE_WIDTH), ..body };
        if plot.line.iter().all(Option::is_none) {
            let text = if self.context.cluster.observation.is_some() { "no data" } else { "" };
            frame.render_widget(Span::styled(text, theme.label).into_centered_line(), body);
            return values;
        }
        frame.render_widget(plot, body);
        self.draw_cursor(frame, values);
        self.draw_times(frame, Rect { x: values.x, width: values.width, ..times });
        values
    }

    fn draw_cursor(&self, frame: &mut Frame, values: Rect) {
        let column = self.cursor.and_then(|at| self.period.column_of(at, values.width.into()));
        let Some(x) = column.and_then(|column| Some(values.x + u16::try_from(column).ok()?)) else { return };
        for y in values.top()..values.bottom() {
            let cell = &mut frame.buffer_mut()[(x, y)];
            if matches!(cell.symbol(), " " | "╌" | "░") {
                cell.set_symbol("│").set_style(Style::new().fg(Color::Reset));
            }
        }
    }

    fn draw_times(&self, frame: &mut Frame, area: Rect) {
        if area.is_empty() {
            return;
        }
        let columns = usize::from(area.width);
        let label = |at| time_label(self.context, self.period, at);
        let width = label(self.period.end).len();
        let place = |column: usize, width: u16| {
            let x = (area.x + u16::try_from(column).unwrap_or(0)).saturating_sub(width / 2);
            Rect { x: x.clamp(area.x, area.right() - width.min(area.width)), width: width.min(area.width), ..area }
        };
        let mut used = Vec::new();
        if self.ends_now {
            used.push(place(columns, 6));
            frame.render_widget(Line::styled("now", self.context.theme().label).right_aligned(), used[0]);
        }
        if let Some((column, at)) = self.cursor.and_then(|at| Some((self.period.column_of(at, columns)?, at))) {
            let text = format!(" {} ", label(at));
            used.push(place(column, u16::try_from(text.len()).unwrap_or(0)));
            frame.render_widget(Span::styled(text, self.context.theme().selected), used[used.len() - 1]);
        }
        for at in self.period.ticks(columns / (width + MIN_LABEL_DISTANCE), &self.context.options.zone) {
            let Some(column) = self.period.column_of(at, columns) else { continue };
            let place = place(column, u16::try_from(width).unwrap_or(0));
            if !used.iter().any(|other| other.intersects(place)) {
                frame.render_widget(Span::styled(label(at), self.context.theme().label), place);
            }
        }
    }
}

/// Returns the number of values that fit into a chart.
fn columns(area: Rect) -> usize {
    area.width.saturating_sub(SCALE_WIDTH).into()
}

/// Formats a time below a chart, or at its cursor.
fn time_label(context: &Context, period: Period, at: Timestamp) -> String {
    let format = if period.range.as_secs() > 24 * 3600 { "%a %H:%M" } else { "%H:%M" };
    at.to_zoned_datetime(context.options.zone.clone()).strftime(format).to_string()
}

fn metric_value(value: Option<f64>, metric: Metric) -> Span<'static> {
    value.map_or(UNKNOWN.to_owned(), |value| metric.format(value)).bold()
}

/// Returns the number of serving droplets after the running operation.
fn expected_count(context: &Context) -> Option<usize> {
    let operation = RunningOperation::find(context)?.state;
    let serving = context.cluster.observation.as_ref()?.serving();
    let others = serving.filter(|member| operation.droplets().all(|id| id != member.droplet.id)).count();
    match operation.kind.direction {
        ScalingAction::Up => Some(others + operation.clones.len()),
        ScalingAction::Down => Some(others),
        ScalingAction::NoChange => None,
    }
}

/// Rounds up to a number that is easy to read.
pub(super) fn round_up(value: f64) -> f64 {
    const STEPS: [f64; 9] = [1.0, 1.5, 2.0, 2.5, 3.0, 4.0, 5.0, 6.0, 8.0];
    let scale = 10_f64.powf(value.max(f64::MIN_POSITIVE).log10().floor());
    let step = STEPS.into_iter().find(|step| step * scale >= value * 0.9999);
    step.unwrap_or(10.0) * scale
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scales_end_at_round_numbers() {
        let numbers = [0.72, 1.0, 7.0, 81.0, 338.0, 10_500.0].map(|value| round_up(value).to_string());
        assert_eq!(numbers, ["0.8", "1", "8", "100", "400", "15000"]);
    }
}
