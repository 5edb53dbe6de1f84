//! The charts of the API's samples. Those of a page share their period and their cursor.

mod demand;

pub use demand::needed_droplets;
use jiff::Timestamp;
use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};

use super::chart::{Chart, Heading, round_up};
use super::graph::{Curve, highest};
use super::{Period, RunningOperation, Value, end_with, value};
use crate::model::cluster::{Busy, Member, Metric, Sample, Scope, Series, format_duration};
use crate::model::policy::ScalingAction;
use crate::model::policy::target::droplets_at_target;
use crate::tui::format::UNKNOWN;
use crate::tui::status::stale_for;
use crate::tui::theme::MetricLimits;
use crate::tui::view::{Context, Target};

/// The columns from one time to the next at least.
const MIN_TIME_DISTANCE: usize = 11;

/// What a chart shows of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChartSubject {
    /// The sum over all droplets of a metric that they share.
    Total(Metric),
    Droplets,
    Metric(Metric),
}

impl ChartSubject {
    /// Returns what shows the traffic best: the jobs of workers, requests, or else the network.
    pub fn traffic(context: &Context) -> Option<Self> {
        let is_known = |metric: &Metric| {
            value::series(context.cluster, *metric, None).is_some_and(|it| !it.is_empty())
        };
        let totals = [Metric::Requests]
            .into_iter()
            .chain(context.cluster.policy.metrics().filter(|it| it.is_total()));
        let network = Some(Metric::OutboundBandwidth).filter(is_known).map(Self::Metric);
        totals.into_iter().find(is_known).map(Self::Total).or(network)
    }
}

/// Charts with a common period.
#[derive(Clone, Copy)]
pub struct Charts<'a> {
    context: &'a Context<'a>,
    period: Period,
    /// The time whose values are shown instead of the current ones.
    cursor: Option<Timestamp>,
    /// A part of the period that is marked, with its name.
    marked: Option<([Timestamp; 2], &'static str)>,
    ends_now: bool,
    /// What the border of a metric says about it.
    note: &'a str,
}

impl<'a> Charts<'a> {
    /// Charts of the selected period.
    pub fn new(context: &'a Context<'a>) -> Self {
        let ends_now = stale_for(context.cluster, context.now).is_none();
        Self {
            context,
            period: Period::new(context),
            cursor: context.settings.cursor,
            marked: None,
            ends_now,
            note: "",
        }
    }

    /// Shows this period instead of that of the metrics.
    #[must_use]
    pub fn over(self, period: Period) -> Self {
        Self { period, cursor: None, ends_now: false, ..self }
    }

    /// Marks the time between two moments, and shows no more of the past than helps to compare it.
    pub fn marking(self, times: Option<[Timestamp; 2]>, name: &'static str) -> Self {
        let period = times.map_or(self.period, |[start, _]| self.period.closer_to(start));
        Self { period, marked: times.map(|times| (times, name)), ..self }
    }

    #[must_use]
    pub fn noting(self, note: &'a str) -> Self {
        Self { note, ..self }
    }

    pub fn period(&self) -> Period {
        self.period
    }

    /// Draws a chart of the cluster. Returns the area of the values.
    pub fn draw(&self, frame: &mut Frame, area: Rect, subject: ChartSubject) -> Rect {
        let chart = Chart::new(area, self.context);
        if let ChartSubject::Total(metric) | ChartSubject::Metric(metric) = subject {
            self.context.target(area, Target::Chart(metric));
        }
        match subject {
            ChartSubject::Total(metric) => self.total(frame, &chart, metric),
            ChartSubject::Droplets => self.droplets(frame, &chart),
            ChartSubject::Metric(metric) => self.metric(frame, area, metric, None),
        }
        chart.graph.area
    }

    /// Draws a metric of the cluster, or of one of its droplets.
    pub fn metric(&self, frame: &mut Frame, area: Rect, metric: Metric, member: Option<&Member>) {
        let (context, chart) = (self.context, Chart::new(area, self.context));
        let (series, current) =
            (value::series(context.cluster, metric, member), Value::new(context, metric, member));
        // The reason above the chart names this sample, and not the mean of several.
        let mut needs =
            context.cluster.decision.iter().flat_map(|it| &it.rules).filter_map(|rule| rule.need);
        let need = needs.find(|need| need.metric == metric && member.is_none());
        let current = need.map_or(current, |need| current.replace(Some(need.value)));
        let counts = self.period.counts(&context.cluster.history.serving, chart.capacity());
        // The API forgets the metrics of deleted droplets. The recording has those that it has
        // seen.
        let replay = context.recorded.map(|past| &past.replay).filter(|_| member.is_none());
        let series = replay.and_then(|replay| replay.means.get(&metric)).or(series);
        let is_recorded = |index| {
            replay
                .zip(self.period.start_of(index, chart.capacity()))
                .is_some_and(|(it, at)| it.covers(at))
        };
        let has_shrunk = counts
            .windows(2)
            .enumerate()
            .any(|(index, pair)| pair[1].is_some() && pair[1] < pair[0] && !is_recorded(index));
        let is_partial = member.is_none() && metric.scope() == Scope::Droplet && has_shrunk;
        let note = Span::styled(
            if is_partial { "without deleted droplets" } else { self.note },
            context.theme().label,
        );
        let heading = Heading {
            name: metric.title(),
            value: self.value(&chart, series, metric, current.span(context)),
            note,
        };
        let values =
            series.map(|series| self.period.values(series, chart.capacity(), metric.busy()));
        self.draw_metric(
            frame,
            &chart,
            metric,
            heading,
            &end_with(values.unwrap_or_default(), current.get()),
        );
    }

    /// Draws the mean of a metric over some droplets.
    pub fn mean(
        &self,
        frame: &mut Frame,
        area: Rect,
        metric: Metric,
        (name, members): (&str, &[&Member]),
    ) {
        let chart = Chart::new(area, self.context);
        let all: Vec<Vec<Option<f64>>> = members
            .iter()
            .filter_map(|member| value::series(self.context.cluster, metric, Some(member)))
            .map(|series| self.period.values(series, chart.capacity(), metric.busy()))
            .collect();
        let values: Vec<Option<f64>> = (0..chart.capacity())
            .map(|index| value::mean_of(all.iter().filter_map(|values| values[index])))
            .collect();
        let mean = value::mean(members, metric);
        let heading = Heading { name, value: number(mean, metric).into(), note: Span::default() };
        self.draw_metric(frame, &chart, metric, heading, &end_with(values, mean));
    }

    fn draw_metric(
        &self,
        frame: &mut Frame,
        chart: &Chart,
        metric: Metric,
        heading: Heading,
        values: &[Option<f64>],
    ) {
        let limits = MetricLimits::new(metric, &self.context.cluster.policy);
        let guides: Vec<f64> = [limits.down, limits.limit()].into_iter().flatten().collect();
        let style = &|index: usize, height| {
            // Otherwise the bottom of every column would be warm.
            let value = values[index].filter(|_| metric.busy() == Busy::Low).unwrap_or(height);
            self.context.theme().zone(limits.zone(value))
        };
        self.finish(
            frame,
            chart,
            heading,
            &Curve { values, top: round_up(limits.top(highest(values))), style },
            &guides,
        );
    }

    fn total(&self, frame: &mut Frame, chart: &Chart, metric: Metric) {
        let (context, calm) = (self.context, self.context.theme().calm);
        let series = value::total(context.cluster, metric);
        let current =
            Value::new(context, metric, None).replace(series.last().map(|sample| sample.value));
        let name = if metric == Metric::Requests { "Requests" } else { metric.key() };
        let value = self.value(chart, Some(&series), metric, current.span_in(context, calm));
        let values = &self.period.values(&series, chart.capacity(), Busy::High);
        let curve =
            Curve { values, top: round_up(highest(values).max(1.0) * 1.05), style: &|_, _| calm };
        self.finish(frame, chart, Heading { name, value, note: Span::default() }, &curve, &[]);
    }

    /// Draws the number of serving droplets, and above it those that were missing.
    fn droplets(&self, frame: &mut Frame, chart: &Chart) {
        let (cluster, theme) = (self.context.cluster, self.context.theme());
        let count = cluster.observation.as_ref().map(|observation| observation.serving().count());
        let serving = end_with(
            self.period.counts(&cluster.history.serving, chart.capacity()),
            count.map(|it| it as f64),
        );
        // During an outage, the number is outdated.
        let sign = if stale_for(cluster, self.context.now).is_some() { "~" } else { "" };
        let text = match (self.cursor, count, expected_count(self.context)) {
            (Some(at), ..) => value::serving_at(cluster, at)
                .map_or(UNKNOWN.to_owned(), |count| format!("{count:.0}")),
            (None, Some(count), Some(expected)) if expected != count => {
                format!("{sign}{count} → {expected}")
            }
            (None, Some(count), _) => format!("{sign}{count}"),
            (None, None, _) => UNKNOWN.to_owned(),
        };
        let values = &self.with_shortage(&serving);
        let note = match (cluster.policy.min, cluster.policy.max) {
            (_, 0) => Span::default(),
            (min, max) => Span::styled(format!("{min} to {max} allowed"), theme.label),
        };
        let note = self.describe_shortage(values, &serving).unwrap_or(note);
        let heading = Heading {
            name: "Droplets",
            value: self.at_cursor(Span::styled(text, theme.capacity).bold()),
            note,
        };
        let style = &|index: usize, height| {
            if Some(height) > serving[index] { theme.warning } else { theme.capacity }
        };
        let curve = Curve { values, top: round_up(highest(values) + 0.5).ceil(), style };
        self.finish(frame, chart, heading, &curve, &[]);
    }

    /// Explains the part of the chart above the serving droplets. That is only a warning while
    /// droplets are missing.
    fn describe_shortage(
        &self,
        raised: &[Option<f64>],
        serving: &[Option<f64>],
    ) -> Option<Span<'static>> {
        let (context, theme) = (self.context, self.context.theme());
        let last = raised.iter().zip(serving).rposition(|(raised, serving)| raised != serving)?;
        let cluster = context.cluster;
        let count = cluster.observation.as_ref().map_or(0, |seen| seen.serving().count()) as f64;
        let is_short = |metric: &Metric| {
            let needed = value::series(cluster, *metric, None)
                .and_then(|series| self.needed(*metric, series.last()?));
            needed.is_some_and(|needed| needed.value > count)
        };
        Some(if self.ends_now && cluster.policy.targets.keys().any(is_short) {
            Span::styled("▄ missing", theme.warning)
        } else {
            Span::styled(
                format!("too few at {}", self.time(self.period.start_of(last, serving.len())?)),
                theme.label,
            )
        })
    }

    /// Returns how many droplets would have kept a sample at its target, or 0 if there were enough.
    fn needed(&self, metric: Metric, sample: Sample) -> Option<Sample> {
        let serving = value::serving_at(self.context.cluster, sample.at)?;
        let needed =
            droplets_at_target(&self.context.cluster.policy, metric, sample.value, serving)?;
        Some(Sample {
            value: if needed > serving * MetricLimits::TOLERANCE { needed.ceil() } else { 0.0 },
            ..sample
        })
    }

    /// Raises the numbers of droplets to those that would have kept the metrics at their targets.
    fn with_shortage(&self, serving: &[Option<f64>]) -> Vec<Option<f64>> {
        let (policy, mut raised) = (&self.context.cluster.policy, serving.to_vec());
        for metric in policy.targets.keys() {
            let Some(series) = value::series(self.context.cluster, *metric, None) else { continue };
            let needed = |sample: &Sample| self.needed(*metric, *sample);
            let needed = self.period.peaks(
                &Series::new(series.samples().iter().filter_map(needed)),
                serving.len(),
                Busy::High,
            );
            for (raised, needed) in raised.iter_mut().zip(needed) {
                *raised = raised.map(|count| count.max(needed.unwrap_or(0.0)));
            }
        }
        raised
    }

    /// Draws the number of errors that `count` returns for the end of each column.
    pub fn errors(
        &self,
        frame: &mut Frame,
        area: Rect,
        name: &str,
        count: impl Fn(Timestamp) -> Option<f64>,
    ) {
        let (theme, chart) = (self.context.theme(), Chart::new(area, self.context));
        let ends = (1..=chart.capacity())
            .map(|next| self.period.start_of(next, chart.capacity()).unwrap_or(self.period.end));
        let values: &Vec<Option<f64>> = &ends.map(&count).collect();
        let value = count(self.period.end)
            .map_or(UNKNOWN.to_owned(), |count| count.to_string())
            .bold()
            .into();
        let style = &|_, count| if count > 0.0 { theme.error } else { theme.calm };
        let note =
            Span::styled(format!("over {}", format_duration(self.period.range)), theme.label);
        // A single error must not fill the chart.
        let curve = Curve { values, top: round_up(highest(values).max(5.0)), style };
        self.finish(frame, &chart, Heading { name, value, note }, &curve, &[]);
    }

    /// Returns the current value, or the one that was measured at the cursor.
    fn value(
        &self,
        chart: &Chart,
        series: Option<&Series>,
        metric: Metric,
        current: Span<'static>,
    ) -> Line<'static> {
        let Some(at) = self.cursor else { return current.into() };
        let columns = chart.graph.area.width.into();
        let peak = |series| {
            self.period.peaks(series, columns, metric.busy())[self.period.column_of(at, columns)?]
        };
        self.at_cursor(number(series.and_then(peak), metric))
    }

    fn at_cursor(&self, value: Span<'static>) -> Line<'static> {
        let time = self
            .cursor
            .map(|at| Span::styled(format!(" at {}", self.time(at)), self.context.theme().warning));
        [value].into_iter().chain(time).collect()
    }

    fn time(&self, at: Timestamp) -> String {
        let format = if self.period.range.as_secs() > 24 * 3600 { "%a %H:%M" } else { "%H:%M" };
        at.to_zoned_datetime(self.context.options.zone.clone()).strftime(format).to_string()
    }

    /// Draws a chart with the times, the cursor and the marked part.
    fn finish(
        &self,
        frame: &mut Frame,
        chart: &Chart,
        heading: Heading,
        curve: &Curve,
        guides: &[f64],
    ) {
        chart.draw(frame, heading, curve, guides);
        if curve.values.iter().all(Option::is_none) {
            return;
        }
        let (index, label): (_, Style) =
            (|at| self.period.column_of(at, chart.capacity()), self.context.theme().label);
        if let Some(([start, end], name)) = self.marked
            && let Some(last) = index(end)
        {
            chart.draw_span(frame, [index(start).unwrap_or(0), last], name);
        }
        self.cursor.and_then(index).inspect(|index| chart.draw_cursor(frame, *index));
        if self.ends_now {
            chart.draw_time(frame, chart.capacity(), "now", label);
        }
        let most = (usize::from(chart.graph.area.width) / MIN_TIME_DISTANCE).max(3);
        for at in self.period.ticks(most, &self.context.options.zone) {
            index(at).inspect(|index| chart.draw_time(frame, *index, &self.time(at), label));
        }
    }
}

fn number(value: Option<f64>, metric: Metric) -> Span<'static> {
    value.map_or(UNKNOWN.to_owned(), |value| metric.format(value)).bold()
}

/// Returns the number of serving droplets after the running operation.
fn expected_count(context: &Context) -> Option<usize> {
    let operation = RunningOperation::find(context)?.state;
    let serving = context.cluster.observation.as_ref()?.serving();
    let others =
        serving.filter(|member| operation.droplets().all(|id| id != member.droplet.id)).count();
    match operation.kind.direction {
        ScalingAction::Up => Some(others + operation.clones.len()),
        ScalingAction::Down => Some(others),
        ScalingAction::NoChange => None,
    }
}
