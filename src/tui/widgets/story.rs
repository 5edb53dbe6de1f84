//! The charts that sum up a cluster: its traffic, the droplets that follow it, and how they cope.

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};

use super::{ChartSubject, Charts, value};
use crate::model::cluster::Metric;
use crate::tui::view::Context;
use crate::util::sort::Sort;

/// The size of a chart at least, with its border.
const MIN_WIDTH: u16 = 26;
const MIN_HEIGHT: u16 = 5;

/// With more room, the charts get larger instead of more.
const USUAL_COUNT: usize = 5;

/// Of two rows, the upper one has this many charts.
const FIRST_ROW: usize = 2;

/// Returns the charts, the most important first.
fn subjects(context: &Context) -> Vec<ChartSubject> {
    let cluster = context.cluster;
    // Only load balancers and pools know how many droplets they had.
    let has_count = cluster
        .group
        .as_ref()
        .is_none_or(|group| group.balancer.is_some() || group.pool().is_some());
    let mut decisive: Vec<Metric> = cluster.policy.metrics().collect();
    decisive.stable_sort_by_key(|metric| *metric != Metric::Cpu);
    let problems = cluster.findings.iter().filter_map(|finding| finding.kind.metric());
    let needed = decisive.into_iter().chain(problems).map(ChartSubject::Metric);
    let needed = has_count
        .then_some(ChartSubject::Droplets)
        .into_iter()
        .chain(needed)
        .chain(ChartSubject::traffic(context));
    let known = |metrics: &'static [Metric]| {
        metrics
            .iter()
            .copied()
            .filter(|metric| value::series(cluster, *metric, None).is_some())
            .map(ChartSubject::Metric)
    };
    let all = needed
        .chain(known(&[Metric::Cpu, Metric::ResponseTime, Metric::Errors]))
        .map(|it| (it, usize::MAX));
    let mut subjects = Vec::new();
    for (subject, most) in
        all.chain(known(&[Metric::Load, Metric::Memory]).map(|it| (it, USUAL_COUNT)))
    {
        if subjects.len() < most && !subjects.contains(&subject) {
            subjects.push(subject);
        }
    }
    subjects
}

/// Draws as many charts as there is room for, in one row or two.
pub fn draw_story(frame: &mut Frame, area: Rect, context: &Context) {
    if area.height < MIN_HEIGHT {
        return;
    }
    let (mut subjects, columns) = (subjects(context), usize::from(area.width / MIN_WIDTH).max(1));
    let has_two_rows = area.height >= 2 * MIN_HEIGHT && subjects.len() > FIRST_ROW;
    let first = if has_two_rows { FIRST_ROW.min(columns) } else { 0 };
    subjects.truncate(first + columns);
    let traffic = ChartSubject::traffic(context);
    subjects.stable_sort_by_key(|it| {
        (
            Some(*it) != traffic,
            *it != ChartSubject::Droplets,
            *it != ChartSubject::Metric(Metric::Cpu),
        )
    });
    let lower = if has_two_rows { (area.height * 4 / 9).max(MIN_HEIGHT) } else { area.height };
    let rows = Layout::vertical([Constraint::Fill(1), Constraint::Length(lower)]).areas::<2>(area);
    let (charts, fullest) = (
        Charts::new(context),
        context.cluster.observation.as_ref().and_then(|it| it.fullest_disk()),
    );
    for (row, subjects) in rows.into_iter().zip([&subjects[..first], &subjects[first..]]) {
        let places = Layout::horizontal(vec![Constraint::Fill(1); subjects.len()]).split(row);
        for (subject, place) in subjects.iter().zip(places.iter()) {
            match subject {
                // The mean would hide one full disk.
                ChartSubject::Metric(Metric::Disk) => {
                    charts.metric(frame, *place, Metric::Disk, fullest.map(|it| it.0));
                }
                subject => _ = charts.draw(frame, *place, *subject),
            }
        }
    }
}
