//! The serving droplets beside those that the load has needed, and those that the forecast expects.

use std::collections::BTreeMap;

use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};

use super::Charts;
use crate::control::worker::ClusterState;
use crate::model::cluster::{Busy, Sample, Series};
use crate::model::policy::target::droplets_at_target;
use crate::tui::format::UNKNOWN;
use crate::tui::theme::MetricLimits;
use crate::tui::view::Context;
use crate::tui::widgets::chart::{Chart, Heading};
use crate::tui::widgets::graph::{Curve, highest};
use crate::tui::widgets::{end_with, value};

/// Returns how many droplets would have kept all metrics at their targets.
pub fn needed_droplets(context: &Context) -> Series {
    let ClusterState { policy, .. } = context.cluster;
    let mut needed = BTreeMap::new();
    for metric in policy.targets.keys() {
        // The API forgets the metrics of deleted droplets.
        let recorded = context.recorded.and_then(|past| past.replay.means.get(metric));
        let series = recorded.or_else(|| value::series(context.cluster, *metric, None));
        for sample in series.into_iter().flat_map(Series::samples) {
            if let Some(serving) = value::serving_at(context.cluster, sample.at)
                && let Some(count) = droplets_at_target(policy, *metric, sample.value, serving)
            {
                let highest = needed.entry(sample.at).or_insert(count);
                *highest = count.max(*highest);
            }
        }
    }
    Series::new(needed.into_iter().map(|(at, value)| Sample { at, value }))
}

/// The numbers of droplets along the chart.
struct Demand {
    serving: Vec<Option<f64>>,
    needed: Vec<Option<f64>>,
    /// The forecast, which only has values after the present.
    expected: Vec<Option<f64>>,
}

impl Demand {
    /// Returns the number at the top of a graph with this many rows.
    fn top(&self, rows: u16) -> f64 {
        // The top row is for the legend.
        let headroom = 1.0 + 1.0 / f64::from(rows.max(3) - 1);
        // A short spike must not flatten the rest.
        let serving = highest(&self.serving);
        let needed = highest(&self.needed).clamp(serving, serving * 1.5);
        (needed.max(highest(&self.expected)).max(1.0) * headroom).ceil()
    }

    fn is_short(&self, index: usize, needed: f64) -> bool {
        self.serving[index].is_some_and(|serving| needed > serving * MetricLimits::TOLERANCE)
    }
}

impl Charts<'_> {
    /// Draws the chart, and returns the area of its past.
    pub fn demand(&self, frame: &mut Frame, area: Rect) -> Rect {
        let cluster = self.context.cluster;
        let theme = self.context.theme();
        let forecast = cluster.decision.as_ref().and_then(|decision| decision.any_forecast());
        let future_share = match forecast {
            Some(forecast) => forecast.within.div_duration_f64(self.period.range + forecast.within),
            None => 0.0,
        };
        let chart = Chart::new(area, self.context).with_future(future_share);
        let past_length = chart.capacity();
        let full_length = usize::from(chart.graph.capacity());

        let count = cluster.observation.as_ref().map(|seen| seen.serving().count() as f64);
        // The forecast is a flat line that starts where the past ends.
        let mut expected = vec![None; past_length];
        expected.resize(full_length, forecast.map(|forecast| forecast.droplets as f64));
        let demand = Demand {
            serving: end_with(self.period.counts(&cluster.history.serving, past_length), count),
            needed: self.period.values(&needed_droplets(self.context), past_length, Busy::High),
            expected,
        };

        let top = demand.top(chart.graph.area.height);
        let curve = Curve { values: &demand.serving, top, style: &|_, _| theme.capacity };
        let has_maximum = cluster.policy.max > 0;
        let guides = if has_maximum { vec![cluster.policy.max as f64] } else { Vec::new() };
        self.finish(frame, &chart, self.demand_heading(&chart, count), &curve, &guides);
        if demand.serving.iter().any(Option::is_some) {
            self.draw_demand_lines(frame, &chart, &demand, top);
            self.draw_legend(frame, &chart, &demand);
        }
        chart.past_area()
    }

    fn draw_demand_lines(&self, frame: &mut Frame, chart: &Chart, demand: &Demand, top: f64) {
        let theme = self.context.theme();
        let style = &|index, needed| {
            if demand.is_short(index, needed) { theme.warning } else { Style::new() }
        };
        chart.graph.draw_line(frame.buffer_mut(), &Curve { values: &demand.needed, top, style });

        let forecast = Curve { values: &demand.expected, top, style: &|_, _| theme.calm };
        chart.graph.draw_line(frame.buffer_mut(), &forecast);
    }

    fn demand_heading(&self, chart: &Chart, count: Option<f64>) -> Heading<'static> {
        let shown = match self.cursor {
            Some(at) => value::serving_at(self.context.cluster, at),
            None => count,
        };
        let text = shown.map_or(UNKNOWN.to_owned(), |count| format!("{count:.0}"));
        let value = self.at_cursor(Span::styled(text, self.context.theme().capacity).bold());
        self.count_heading(chart, value, None)
    }

    fn draw_legend(&self, frame: &mut Frame, chart: &Chart, demand: &Demand) {
        let theme = self.context.theme();
        let [filled, line] = chart.graph.legend_symbols();
        let mut spans = Vec::new();
        if demand.needed.iter().any(Option::is_some) {
            spans.extend(self.legend_entry(filled, theme.capacity, "serving"));
            spans.extend(self.legend_entry(line, Style::new(), "needed at the target"));
        }
        if demand.expected.iter().any(Option::is_some) {
            spans.extend(self.legend_entry(line, theme.calm, "forecast"));
        }

        let top_row = Rect { height: 1, ..chart.graph.area }.intersection(chart.graph.area);
        frame.render_widget(Line::from(spans), top_row);
    }

    fn legend_entry(&self, symbol: &'static str, style: Style, name: &str) -> [Span<'static>; 2] {
        [
            Span::styled(symbol, Style::reset().patch(style)),
            Span::styled(format!(" {name}   "), Style::reset().patch(self.context.theme().label)),
        ]
    }
}
