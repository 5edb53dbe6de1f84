//! The CPU of a whole cluster in one row.

use ratatui::Frame;
use ratatui::layout::Rect;

use super::graph::{Curve, Graph};
use super::{Period, value};
use crate::model::cluster::Metric;
use crate::tui::view::Context;

pub fn draw_cpu_sparkline(frame: &mut Frame, area: Rect, context: &Context) {
    let metric = Metric::Cpu;
    let Some(series) = value::series(context.cluster, metric, None) else { return };
    let graph = Graph::new(area, context.options);
    let values = Period::new(context).values(series, graph.capacity().into(), metric.busy());

    let style = &|_, number| value::style(context, metric, number, false);
    graph.draw(frame.buffer_mut(), &Curve { values: &values, top: 100.0, style });
}
