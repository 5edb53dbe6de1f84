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
    let mut subjects = Vec::new();
    for subject in essential_subjects(context) {
        if !subjects.contains(&subject) {
            subjects.push(subject);
        }
    }

    for metric in [Metric::Cpu, Metric::ResponseTime, Metric::Errors] {
        add_if_known(&mut subjects, metric, context);
    }
    for metric in [Metric::Load, Metric::Memory] {
        if subjects.len() < USUAL_COUNT {
            add_if_known(&mut subjects, metric, context);
        }
    }
    subjects
}

/// Returns the droplet count, the metrics that decide or have a problem, and the traffic.
fn essential_subjects(context: &Context) -> Vec<ChartSubject> {
    let cluster = context.cluster;
    let mut subjects = Vec::new();
    // Only load balancers and pools know how many droplets they had.
    let group = cluster.group.as_ref();
    if group.is_none_or(|group| group.balancer.is_some() || group.pool().is_some()) {
        subjects.push(ChartSubject::Droplets);
    }

    let mut metrics: Vec<Metric> = cluster.policy.metrics().collect();
    // CPU comes first.
    metrics.stable_sort_by_key(|metric| *metric != Metric::Cpu);
    metrics.extend(cluster.findings.iter().filter_map(|finding| finding.kind.metric()));

    subjects.extend(metrics.into_iter().map(ChartSubject::Metric));
    subjects.extend(ChartSubject::traffic(context));
    subjects
}

fn add_if_known(subjects: &mut Vec<ChartSubject>, metric: Metric, context: &Context) {
    let subject = ChartSubject::Metric(metric);
    if value::series(context.cluster, metric, None).is_some() && !subjects.contains(&subject) {
        subjects.push(subject);
    }
}

/// Draws as many charts as there is room for, in one row or two.
pub fn draw_story(frame: &mut Frame, area: Rect, context: &Context) {
    if area.height < MIN_HEIGHT {
        return;
    }

    let mut subjects = subjects(context);
    let columns = usize::from(area.width / MIN_WIDTH).max(1);
    let has_two_rows = area.height >= 2 * MIN_HEIGHT && subjects.len() > FIRST_ROW;
    // A single row is drawn as the lower one, below an empty upper row.
    let upper_count = if has_two_rows { FIRST_ROW.min(columns) } else { 0 };
    subjects.truncate(upper_count + columns);

    // The charts read from cause to effect.
    let traffic = ChartSubject::traffic(context);
    subjects.stable_sort_by_key(|subject| match subject {
        _ if Some(*subject) == traffic => 0,
        ChartSubject::Droplets => 1,
        ChartSubject::Metric(Metric::Cpu) => 2,
        _ => 3,
    });

    let lower_height =
        if has_two_rows { (area.height * 4 / 9).max(MIN_HEIGHT) } else { area.height };
    let [upper, lower] =
        Layout::vertical([Constraint::Fill(1), Constraint::Length(lower_height)]).areas(area);
    draw_row(frame, upper, context, &subjects[..upper_count]);
    draw_row(frame, lower, context, &subjects[upper_count..]);
}

fn draw_row(frame: &mut Frame, row: Rect, context: &Context, subjects: &[ChartSubject]) {
    let charts = Charts::new(context);
    let places = Layout::horizontal(vec![Constraint::Fill(1); subjects.len()]).split(row);
    for (&subject, &place) in subjects.iter().zip(places.iter()) {
        if subject == ChartSubject::Metric(Metric::Disk) {
            // The mean would hide one full disk.
            let fullest = context.cluster.observation.as_ref().and_then(|seen| seen.fullest_disk());
            charts.metric(frame, place, Metric::Disk, fullest.map(|(member, _)| member));
        } else {
            charts.draw(frame, place, subject);
        }
    }
}
