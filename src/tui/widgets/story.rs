//! The charts that sum up a cluster: its traffic, the droplets that follow it, and how they cope.

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};

use super::{ChartSubject, Charts, value};
use crate::model::cluster::{Metric, elapsed};
use crate::tui::format::age;
use crate::tui::view::Context;

/// The minimum width of a chart, including its border.
const MIN_WIDTH: u16 = 26;
const MIN_HEIGHT: u16 = 5;

/// Load average and memory are only added as extras while there are fewer charts than this.
const USUAL_COUNT: usize = 5;

/// The number of charts in the upper row, if there are two rows.
const FIRST_ROW: usize = 2;

/// Returns the charts, the most important first. A metric with a problem takes the place of another
/// one, so that no chart changes its size.
fn subjects(context: &Context) -> Vec<ChartSubject> {
    let findings = context.cluster.findings().iter();
    let with_problems: Vec<Metric> = findings.filter_map(|finding| finding.kind.metric()).collect();
    let mut subjects = subjects_with(&with_problems, context);
    subjects.truncate(subjects_with(&[], context).len());
    subjects
}

fn subjects_with(with_problems: &[Metric], context: &Context) -> Vec<ChartSubject> {
    let mut subjects = Vec::new();
    for subject in essential_subjects(with_problems, context) {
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
fn essential_subjects(with_problems: &[Metric], context: &Context) -> Vec<ChartSubject> {
    let cluster = context.cluster;
    let mut subjects = Vec::new();
    // Only load balancers and pools know how many droplets they had.
    let group = cluster.group.as_ref();
    if group.is_none_or(|group| group.balancer.is_some() || group.pool().is_some()) {
        subjects.push(ChartSubject::Droplets);
    }

    let mut metrics: Vec<Metric> = cluster.policy.metrics().collect();
    metrics.sort_by_key(|metric| *metric != Metric::Cpu);
    metrics.extend(with_problems);

    subjects.extend(metrics.into_iter().map(ChartSubject::Metric));
    subjects.extend(traffic(context));
    subjects
}

/// Returns true while a cluster with a load balancer waits for its first metrics.
pub fn awaits_metrics(context: &Context) -> bool {
    context.cluster.history.cluster.is_empty() && context.cluster.spec.has_load_balancer()
}

fn traffic(context: &Context) -> Option<ChartSubject> {
    if awaits_metrics(context) {
        return Some(ChartSubject::Total(Metric::Requests));
    }
    ChartSubject::traffic(context)
}

fn add_if_known(subjects: &mut Vec<ChartSubject>, metric: Metric, context: &Context) {
    let subject = ChartSubject::Metric(metric);
    let is_known =
        awaits_metrics(context) || value::series(context.cluster, metric, None).is_some();
    if is_known && !subjects.contains(&subject) {
        subjects.push(subject);
    }
}

/// Draws as many charts as there is room for, in one row or two.
pub fn draw_story(frame: &mut Frame, area: Rect, context: &Context) {
    draw_charts(frame, area, context, "");
}

/// Like [`draw_story`], for a page without a headline. The first chart has the age of the data.
pub fn draw_dated_story(frame: &mut Frame, area: Rect, context: &Context) {
    draw_charts(frame, area, context, &describe_data_age(context).unwrap_or_default());
}

fn draw_charts(frame: &mut Frame, area: Rect, context: &Context, note: &str) {
    if area.height < MIN_HEIGHT {
        return;
    }

    let subjects = subjects(context);
    let max_per_row = usize::from(area.width / MIN_WIDTH).max(1);
    let has_two_rows = area.height >= 2 * MIN_HEIGHT && subjects.len() > FIRST_ROW;
    if !has_two_rows {
        draw_row(frame, area, context, &arrange(subjects, max_per_row, context), note);
        return;
    }

    // The lower row gets a little less than half of the height.
    let lower_height = (area.height * 4 / 9).max(MIN_HEIGHT);
    let [upper, lower] =
        Layout::vertical([Constraint::Fill(1), Constraint::Length(lower_height)]).areas(area);

    let upper_count = FIRST_ROW.min(max_per_row);
    let shown = arrange(subjects, upper_count + max_per_row, context);
    draw_row(frame, upper, context, &shown[..upper_count], note);
    draw_row(frame, lower, context, &shown[upper_count..], "");
}

/// Keeps the most important charts, and orders them from cause to effect.
fn arrange(
    mut subjects: Vec<ChartSubject>,
    max_count: usize,
    context: &Context,
) -> Vec<ChartSubject> {
    subjects.truncate(max_count);

    // A chart keeps its place when its metric gets a problem.
    let usual = subjects_with(&[], context);
    subjects
        .sort_by_key(|subject| usual.iter().position(|it| it == subject).unwrap_or(usual.len()));

    let traffic = traffic(context);
    subjects.sort_by_key(|subject| match subject {
        _ if Some(*subject) == traffic => 0,
        ChartSubject::Droplets => 1,
        ChartSubject::Metric(Metric::Cpu) => 2,
        _ => 3,
    });
    subjects
}

/// Says how old the newest sample is, in whole minutes, so that the screen rarely changes. A sample
/// of the last minute needs no note.
pub fn describe_data_age(context: &Context) -> Option<String> {
    let cluster = context.cluster;
    let newest_of = |metric| Some(value::series(cluster, metric, None)?.last()?.at);
    // A release reads the responses more often than the requests.
    let of_balancer = newest_of(Metric::Requests).max(newest_of(Metric::Errors));
    let mut others = [Metric::Cpu].into_iter().chain(cluster.policy.metrics());
    let newest = of_balancer.or_else(|| others.find_map(newest_of))?;

    let time = elapsed(newest, context.now);
    if time.as_secs() < 60 { None } else { Some(format!("data {} old", age(time))) }
}

/// Draws charts side by side. The first chart of a metric gets the note.
fn draw_row(
    frame: &mut Frame,
    row: Rect,
    context: &Context,
    subjects: &[ChartSubject],
    note: &str,
) {
    let places = Layout::horizontal(vec![Constraint::Fill(1); subjects.len()]).split(row);
    let noted = subjects.iter().find(|subject| **subject != ChartSubject::Droplets).copied();
    for (&subject, &place) in subjects.iter().zip(places.iter()) {
        let charts = Charts::new(context).noting(if Some(subject) == noted { note } else { "" });
        if subject == ChartSubject::Metric(Metric::Disk) {
            // The mean would hide one full disk.
            let fullest = context.cluster.observation().and_then(|seen| seen.fullest_disk());
            charts.metric(frame, place, Metric::Disk, fullest.map(|(member, _)| member));
        } else {
            charts.draw(frame, place, subject);
        }
    }
}
