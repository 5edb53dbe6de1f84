//! The current value of a metric.

use std::borrow::Cow;

use jiff::Timestamp;
use ratatui::style::{Style, Stylize};
use ratatui::text::Span;

use super::live::gauge_style;
use crate::control::worker::ClusterState;
use crate::io::live::{Gauge, Silence};
use crate::model::cluster::{Busy, Member, Metric, Sample, Scope, Series, elapsed};
use crate::model::policy::Harm;
use crate::tui::format::UNKNOWN;
use crate::tui::status::stale_for;
use crate::tui::theme::{MetricLimits, Zone};
use crate::tui::view::Context;

/// The value of a metric, if it is known.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Value {
    metric: Metric,
    number: Option<f64>,
    /// False if newer data should have arrived by now.
    pub is_current: bool,
    pub is_live: bool,
}

impl Value {
    /// Returns the value for the cluster, or for one of its droplets.
    pub fn new(context: &Context, metric: Metric, member: Option<&Member>) -> Self {
        let mut number = recent_value(context.cluster, metric, member);
        if number.is_some() {
            number = decisive_value(context.cluster, metric, member).or(number);
        }
        if member.is_none() {
            number = value_of_harm(context, metric).or(number);
        }
        Self {
            metric,
            number,
            is_current: stale_for(context.cluster, context.now).is_none(),
            is_live: false,
        }
    }

    pub fn measured(metric: Metric, number: Option<f64>) -> Self {
        Self { metric, number, is_current: true, is_live: false }
    }

    /// Returns the present value of the cluster.
    pub fn of_cluster(context: &Context, metric: Metric) -> Self {
        let from_api = Self::new(context, metric, None);
        if !from_api.is_current {
            return from_api;
        }
        Self::live_mean(context, metric).unwrap_or(from_api)
    }

    /// Returns a droplet's live value if live metrics are on. If the droplet has no sample, the
    /// API's value is returned and marked as outdated.
    pub fn of_droplet(context: &Context, metric: Metric, member: &Member) -> Self {
        let from_api = || Self::new(context, metric, Some(member));
        let (Some(live), Some(gauge)) = (context.live, Gauge::of(metric)) else {
            return from_api();
        };
        match live.timeline.sample(&member.droplet) {
            Ok(sample) => {
                Self { metric, number: sample.get(gauge), is_current: true, is_live: true }
            }
            Err(Silence::Gap) => Self { number: None, ..from_api() },
            Err(_) => Self { is_current: false, ..from_api() },
        }
    }

    /// Returns the mean of the live values of the serving droplets, while they show the present.
    pub fn live_mean(context: &Context, metric: Metric) -> Option<Self> {
        // The chart of disks shows the fullest one.
        if metric == Metric::Disk || context.past().is_some() {
            return None;
        }
        let timeline = &context.live?.timeline;
        let mean = mean_of(timeline.serving(Gauge::of(metric)?, timeline.second))?;
        Some(Self { metric, number: Some(mean), is_current: true, is_live: true })
    }

    pub fn get(&self) -> Option<f64> {
        self.number
    }

    /// Formats the value with its unit. An outdated value starts with `~`.
    pub fn text(&self) -> String {
        let Some(number) = self.number else { return UNKNOWN.to_owned() };
        let prefix = if self.is_current { "" } else { "~" };
        format!("{prefix}{}", self.metric.format(number))
    }

    /// Replaces the number if it is known, and keeps whether it is current and live.
    #[must_use]
    pub fn replace(self, number: Option<f64>) -> Self {
        Self { number: self.number.and(number), ..self }
    }

    /// Returns the value as styled text.
    pub fn span(&self, context: &Context) -> Span<'static> {
        self.span_in(context, self.style(context))
    }

    pub fn span_in(&self, context: &Context, style: Style) -> Span<'static> {
        let text = self.text();
        if self.is_current {
            Span::styled(text, style).bold()
        } else {
            Span::styled(text, context.theme().label)
        }
    }

    fn style(&self, context: &Context) -> Style {
        self.number
            .map_or(context.theme().label, |value| style(context, self.metric, value, self.is_live))
    }
}

/// Returns the style of a number, from a live sample or from the API.
pub fn style(context: &Context, metric: Metric, value: f64, is_live: bool) -> Style {
    if is_live
        && metric != Metric::Disk
        && let Some(gauge) = Gauge::of(metric)
    {
        return gauge_style(context.theme(), gauge, value);
    }
    let theme = context.theme();
    match (metric, MetricLimits::new(metric, &context.cluster.policy).zone(value)) {
        (Metric::Errors, Zone::Calm) => theme.text,
        (Metric::Errors, _) => theme.error,
        (_, zone) => theme.zone(zone),
    }
}

/// Returns the style of one cell of an area chart: the cell at `height` in the column of `value`.
pub fn area_style(context: &Context, metric: Metric, value: f64, height: f64) -> Style {
    /// The smallest error percentage that is not rounded to 0.0% on the screen.
    const LEAST_ERROR_PERCENT: f64 = 0.05;

    let theme = context.theme();
    if metric == Metric::Errors {
        return if value < LEAST_ERROR_PERCENT { theme.border } else { theme.error };
    }
    // If low values are busy, colouring by height would make every column warm below.
    let level = if metric.busy() == Busy::High { height } else { value };
    theme.zone(MetricLimits::new(metric, &context.cluster.policy).zone(level))
}

/// Returns the history of a metric for the cluster, or for one of its droplets.
pub fn series<'a>(
    cluster: &'a ClusterState,
    metric: Metric,
    member: Option<&Member>,
) -> Option<&'a Series> {
    match member {
        Some(member) => cluster.history.droplets.get(&member.droplet.id)?.get(&metric),
        None => cluster.history.cluster.get(&metric),
    }
}

/// Returns the history of a metric for the serving droplets. The API's samples include droplets that
/// were out, and lack deleted ones. The recording corrects that, or else the samples of decisions do.
pub fn means<'a>(context: &Context<'a>, metric: Metric) -> Option<Cow<'a, Series>> {
    let replay = context.recorded.map(|past| &past.replay);
    let recorded = replay.and_then(|replay| replay.means.get(&metric));
    let mut means = Cow::Borrowed(recorded.or_else(|| series(context.cluster, metric, None))?);
    if metric.scope() != Scope::Droplet {
        return Some(means);
    }

    let mut corrections = Vec::new();
    for load in context.cluster.observation().into_iter().flat_map(|seen| &seen.history) {
        let is_recorded = recorded.is_some() && replay.is_some_and(|it| it.covers(load.at));
        if !is_recorded
            && means.at(load.at).is_some()
            && let Some(mean) = load.values.get(&metric)
        {
            corrections.push(Sample { at: load.at, value: mean.value });
        }
    }
    if !corrections.is_empty() {
        means.to_mut().merge(corrections);
    }
    Some(means)
}

/// Returns the number of droplets that served at a time.
pub fn serving_at(cluster: &ClusterState, at: Timestamp) -> Option<f64> {
    let counts = cluster.history.serving.samples();
    Some(counts[..counts.partition_point(|count| count.at <= at)].last()?.value)
}

/// Returns the history of a metric that is kept per droplet, for all droplets together.
pub fn total(cluster: &ClusterState, metric: Metric) -> Series {
    let total = |sample: &Sample| {
        Some(Sample { value: sample.value * serving_at(cluster, sample.at)?, ..*sample })
    };
    Series::new(
        series(cluster, metric, None).into_iter().flat_map(Series::samples).filter_map(total),
    )
}

/// Returns the mean of the current values of some droplets.
pub fn mean(members: &[&Member], metric: Metric) -> Option<f64> {
    mean_of(members.iter().filter_map(|member| Some(member.readings.get(&metric)?.value)))
}

/// Returns the mean, unless there is no value.
pub fn mean_of(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut sum = 0.0;
    let mut count = 0_u32;
    for value in values {
        sum += value;
        count += 1;
    }
    (count > 0).then(|| sum / f64::from(count))
}

/// Returns the figure that the headline quotes while visitors suffer, which is that of one sample.
fn value_of_harm(context: &Context, metric: Metric) -> Option<f64> {
    match (metric, context.harm()?) {
        (Metric::Errors, harm) => harm.error_percent(),
        (Metric::ResponseTime, Harm::Slow { response_ms }) => Some(response_ms),
        _ => None,
    }
}

/// Returns the value of the sample that a target rule used. The headline quotes that sample, and a
/// reading, which is a mean of several samples, would contradict it.
fn decisive_value(cluster: &ClusterState, metric: Metric, member: Option<&Member>) -> Option<f64> {
    let mut needs = cluster.decision()?.rules.iter().filter_map(|rule| rule.need);
    let need = needs.find(|need| need.metric == metric)?;
    if member.is_none() {
        return Some(need.value);
    }
    series(cluster, metric, member)?.at(need.at)
}

/// Returns the current reading, or else the last sample of the history, unless it is too old.
fn recent_value(cluster: &ClusterState, metric: Metric, member: Option<&Member>) -> Option<f64> {
    let reading = match member {
        // The first samples of a droplet that is starting mean nothing.
        Some(member) if member.is_off() || member.is_pending() => return None,
        Some(member) => member.readings.get(&metric).copied(),
        None => {
            let observation = cluster.observation()?;
            observation.cluster_reading(metric).map(|(reading, _)| reading)
        }
    };
    // Disks are read rarely, so an old reading of them still counts.
    if let Some(reading) = reading
        && (metric == Metric::Disk || is_recent(reading.at, cluster))
    {
        return Some(reading.value);
    }

    let history = series(cluster, metric, member)?;
    let last = history.last()?;
    is_recent(last.at, cluster).then_some(last.value)
}

fn is_recent(at: Timestamp, cluster: &ClusterState) -> bool {
    cluster.observation().is_some_and(|seen| elapsed(at, seen.at) <= cluster.policy.stale_after)
}
