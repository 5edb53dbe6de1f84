//! One metric in a large chart, above the number of droplets in the same period. A cursor shows the
//! values at any time.

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use serde_json::{Value as Json, json};

use crate::config::keymap::KeyAction;
use crate::model::cluster::Metric;
use crate::model::policy::Vote;
use crate::tui::export::Records;
use crate::tui::view::{Context, Effect, Hint, Target, View};
use crate::tui::widgets::{ChartSubject, Charts, TimeCursor, value};

/// An enlarged chart of the overview.
pub struct LargeChart {
    metric: Metric,
    cursor: TimeCursor,
}

/// Returns the metric that asks for more droplets, or else the first one with a limit.
pub fn first_metric(context: &Context) -> Metric {
    let rules = context.cluster.decision().into_iter().flat_map(|decision| &decision.rules);
    let busy = rules.filter(|rule| rule.vote == Vote::Up).map(|rule| rule.metric).next();
    busy.or_else(|| context.cluster.policy.metrics().next()).unwrap_or(Metric::Cpu)
}

/// Returns the metrics that have a history or a limit.
fn metrics(context: &Context) -> Vec<Metric> {
    let decisive: Vec<Metric> = context.cluster.policy.metrics().collect();
    let has_history = |metric: &Metric| context.cluster.history.cluster.contains_key(metric);
    Metric::ALL
        .into_iter()
        .chain(context.cluster.policy.own_metrics.keys().copied())
        .filter(|metric| decisive.contains(metric) || has_history(metric))
        .collect()
}

impl LargeChart {
    pub fn new(metric: Metric) -> Self {
        Self { metric, cursor: TimeCursor::default() }
    }

    fn subject(&self, context: &Context) -> ChartSubject {
        let is_decisive = context.cluster.policy.metrics().any(|metric| metric == self.metric);
        if self.metric.is_total() && !is_decisive {
            ChartSubject::Total(self.metric)
        } else {
            ChartSubject::Metric(self.metric)
        }
    }

    fn next_metric(&mut self, context: &Context, step: usize) {
        let metrics = metrics(context);
        let here = metrics.iter().position(|metric| *metric == self.metric).unwrap_or(0);
        if let Some(metric) = metrics.get((here + step) % metrics.len().max(1)) {
            self.metric = *metric;
        }
    }
}

impl View for LargeChart {
    fn title(&self, _context: &Context) -> Option<String> {
        Some("Chart".to_owned())
    }

    fn hints(&self, _context: &Context) -> Vec<Hint> {
        vec![
            (KeyAction::Down, "next metric"),
            (KeyAction::Left, "cursor"),
            (KeyAction::Right, "cursor"),
            KeyAction::ShorterRange.hint(),
            KeyAction::LongerRange.hint(),
            KeyAction::Export.hint(),
        ]
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        match action {
            KeyAction::Up => self.next_metric(context, metrics(context).len().saturating_sub(1)),
            KeyAction::Down => self.next_metric(context, 1),
            action if action.is_navigation() => {
                let at = self.cursor.moved(action, self.subject(context), context);
                return Some(vec![Effect::SetCursor(at)]);
            }
            _ => return None,
        }
        Some(Vec::new())
    }

    fn click(&mut self, target: Target, context: &Context) -> Vec<Effect> {
        let Target::Time(at) = target else { return Vec::new() };
        vec![Effect::SetCursor(Some(self.cursor.peak_near(at, self.subject(context), context)))]
    }

    fn export(&self, context: &Context) -> Option<(String, Records)> {
        let metric = self.metric;
        let count = |at| value::serving_at(context.cluster, at);
        let samples = value::series(context.cluster, metric, None)?.samples();
        let start = context.now
            - jiff::SignedDuration::try_from(context.settings.range).unwrap_or_default();
        let rows = samples.iter().filter(|sample| sample.at >= start);
        let rows = rows.map(|sample| -> Vec<Json> {
            vec![json!(sample.at), json!(sample.value), json!(count(sample.at))]
        });
        Some((metric.key().to_owned(), Records::new(["at", metric.key(), "serving"], rows)))
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let has_room_for_droplets = area.height >= 16;
        let serving = if has_room_for_droplets { (area.height / 3).max(6) } else { 0 };
        let [chart, capacity] =
            Layout::vertical([Constraint::Fill(1), Constraint::Length(serving)]).areas(area);

        let charts = Charts::new(context);
        let values = charts.draw(frame, chart, self.subject(context));
        if has_room_for_droplets {
            charts.draw(frame, capacity, ChartSubject::Droplets);
        }
        self.cursor.place(context, values);
    }
}
