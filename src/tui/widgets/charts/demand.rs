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
            let serving = value::serving_at(context.cluster, sample.at);
            if let Some(count) =
                serving.and_then(|it| droplets_at_target(policy, *metric, sample.value, it))
            {
                needed
                    .entry(sample.at)
                    .and_modify(|most| *most = count.max(*most))
                    .or_insert(count);
            }
        }
    }
    Series::new(needed.into_iter().map(|(at, value)| Sample { at, value }))
}

impl Charts<'_> {
    /// Draws the chart, and returns the area of its past.
    pub fn demand(&self, frame: &mut Frame, area: Rect) -> Rect {
        let (cluster, theme) = (self.context.cluster, self.context.theme());
        let forecast = cluster.decision.as_ref().and_then(|decision| decision.any_forecast());
        let ahead =
            forecast.map_or(0.0, |it| it.within.div_duration_f64(self.period.range + it.within));
        let chart = Chart::new(area, self.context).with_future(ahead);
        let count = cluster.observation.as_ref().map(|seen| seen.serving().count() as f64);
        let serving =
            end_with(self.period.counts(&cluster.history.serving, chart.capacity()), count);
        let needed =
            self.period.values(&needed_droplets(self.context), chart.capacity(), Busy::High);
        let mut expected = vec![None; chart.capacity()];
        expected.resize(
            chart.graph.capacity().into(),
            forecast.map(|forecast| forecast.droplets as f64),
        );
        // The top row is for the legend.
        let headroom = 1.0 + 1.0 / f64::from(chart.graph.area.height.max(3) - 1);
        // A short spike must not flatten the rest.
        let most = highest(&needed)
            .clamp(highest(&serving), highest(&serving) * 1.5)
            .max(highest(&expected));
        let top = (most.max(1.0) * headroom).ceil();
        let curve = Curve { values: &serving, top, style: &|_, _| theme.capacity };
        let guides: Vec<f64> =
            [cluster.policy.max as f64].into_iter().filter(|max| *max > 0.0).collect();
        self.finish(frame, &chart, self.demand_heading(count), &curve, &guides);
        if serving.iter().any(Option::is_some) {
            let style = &|index: usize, needed: f64| {
                let is_short = serving[index]
                    .is_some_and(|serving| needed > serving * MetricLimits::TOLERANCE);
                if is_short { theme.warning } else { Style::new() }
            };
            chart.graph.draw_line(frame.buffer_mut(), &Curve { values: &needed, top, style });
            chart.graph.draw_line(
                frame.buffer_mut(),
                &Curve { values: &expected, top, style: &|_, _| theme.calm },
            );
            self.draw_legend(
                frame,
                &chart,
                [&needed, &expected].map(|values| values.iter().any(Option::is_some)),
            );
        }
        chart.past_area()
    }

    fn demand_heading(&self, count: Option<f64>) -> Heading<'static> {
        let (cluster, theme) = (self.context.cluster, self.context.theme());
        let count = self.cursor.map_or(count, |at| value::serving_at(cluster, at));
        let count = count.map_or(UNKNOWN.to_owned(), |count| format!("{count:.0}"));
        let (min, max) = (cluster.policy.min, cluster.policy.max);
        let note = Span::styled(
            if max > 0 { format!("{min} to {max} allowed") } else { String::new() },
            theme.label,
        );
        Heading {
            name: "Droplets",
            value: self.at_cursor(Span::styled(count, theme.capacity).bold()),
            note,
        }
    }

    fn draw_legend(&self, frame: &mut Frame, chart: &Chart, [has_needed, has_expected]: [bool; 2]) {
        let (theme, [area, line]) = (self.context.theme(), chart.graph.legend_symbols());
        let entries = [
            (has_needed, area, theme.capacity, "serving"),
            (has_needed, line, Style::new(), "needed at the target"),
            (has_expected, line, theme.calm, "forecast"),
        ];
        let entries = entries.into_iter().filter(|(is_shown, ..)| *is_shown);
        let spans = entries.flat_map(|(_, symbol, style, name)| {
            let [symbol, name] = [(symbol.to_owned(), style), (format!(" {name}   "), theme.label)];
            [symbol, name].map(|(text, style)| Span::styled(text, Style::reset().patch(style)))
        });
        frame.render_widget(
            spans.collect::<Line>(),
            Rect { height: 1, ..chart.graph.area }.intersection(chart.graph.area),
        );
    }
}
