//! What the page of the account shows below its list: how to autoscale the selected group, what
//! that would have saved, and the charts of the selected droplet.

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use ratatui::widgets::Paragraph;

use super::text::MAX_NAME;
use crate::control::backtest::savings::Savings;
use crate::model::cluster::{DropletId, Group, Member, Metric};
use crate::tui::format::{fit, fit_name};
use crate::tui::view::Context;
use crate::tui::widgets::account::{configured_cluster, init_line, savings_line};
use crate::tui::widgets::{
    self, Chart, Charts, Curve, Heading, draw_dated_story, indented, rows_of, wrap,
};

const MIN_HEIGHT_WITH_FOOT: u16 = 18;
const MIN_CHART: u16 = 5;

/// From this height on, there are two rows of charts.
const MIN_HEIGHT_WITH_TWO_ROWS: u16 = 14;

pub struct Foot<'a> {
    group: &'a Group,
    /// What autoscaling would have saved, and how to get it.
    lines: Vec<Line<'static>>,
    is_droplet_selected: bool,
}

impl<'a> Foot<'a> {
    pub fn new(
        context: &Context,
        group: &'a Group,
        droplet: Option<DropletId>,
        page: Rect,
    ) -> Self {
        let width = indented(page).width;
        let mut lines = Vec::new();
        if configured_cluster(context, group).is_none() && page.height >= MIN_HEIGHT_WITH_FOOT {
            if let Some(savings) = savings_line(context, group) {
                lines.extend(wrap(&savings, width));
            }
            lines.extend(wrap(&init_line(context, group, droplet), width));
        }
        Self { group, lines, is_droplet_selected: droplet.is_some() }
    }

    pub fn least_height(&self) -> u16 {
        if self.lines.is_empty() { 0 } else { rows_of(&self.lines) + 1 }
    }

    /// `charted` is the selected droplet, or else the first one of the selected group.
    pub fn draw(self, frame: &mut Frame, area: Rect, context: &Context, charted: Option<&Member>) {
        if let Some(index) = configured_cluster(context, self.group) {
            return draw_dated_story(
                frame,
                area,
                &Context { cluster: &context.state.clusters[index], ..*context },
            );
        }

        let [text, charts] =
            Layout::vertical([Constraint::Length(self.least_height()), Constraint::Fill(1)])
                .areas(area);
        let block = widgets::heading(context.theme(), fit(&self.group.name, MAX_NAME).bold());
        frame.render_widget(Paragraph::new(self.lines).block(block), indented(text));

        if charts.height < MIN_CHART {
            return;
        }

        let has_two_rows = charts.height >= MIN_HEIGHT_WITH_TWO_ROWS;
        let [upper, lower] =
            Layout::vertical([Constraint::Fill(3), Constraint::Fill(2)]).areas(charts);
        let current = self.group.members.len();
        match (charted, find_savings(self.group, context)) {
            (Some(member), Some(savings)) if has_two_rows => {
                draw_metrics(frame, upper, context, member, &[Metric::Cpu, Metric::Memory]);
                draw_needed(frame, lower, context, savings, current);
            }
            (Some(member), None) if has_two_rows => {
                draw_metrics(frame, upper, context, member, &[Metric::Cpu]);
                draw_metrics(frame, lower, context, member, &[Metric::Memory, Metric::Disk]);
            }
            (_, Some(savings)) if !self.is_droplet_selected => {
                draw_needed(frame, charts, context, savings, current);
            }
            (Some(member), _) => {
                draw_metrics(frame, charts, context, member, &[Metric::Cpu, Metric::Memory]);
            }
            (None, _) => {}
        }
    }
}

fn find_savings<'a>(group: &Group, context: &Context<'a>) -> Option<&'a Savings> {
    let estimate = context.state.account.as_ref()?.savings.get(&group.id)?;
    estimate.as_ref().as_ref().ok()
}

/// Draws charts side by side. Their metrics are those of the list, so they cost no request.
fn draw_metrics(
    frame: &mut Frame,
    area: Rect,
    context: &Context,
    member: &Member,
    metrics: &[Metric],
) {
    let places = Layout::horizontal(vec![Constraint::Fill(1); metrics.len()]).split(area);
    for (&metric, &place) in metrics.iter().zip(places.iter()) {
        let name = fit_name(&member.droplet.name, usize::from(place.width / 3));
        Charts::new(context).noting(&name).metric(frame, place, metric, Some(member));
    }
}

/// Spreads counts over columns, and returns the highest one in each.
fn peaks(counts: &[Option<usize>], columns: usize) -> Vec<Option<f64>> {
    let start_of = |column: usize| column * counts.len() / columns;
    (0..columns)
        .map(|column| {
            let start = start_of(column);
            let end = start_of(column + 1).max(start + 1);
            let peak = counts.get(start..end)?.iter().flatten().max()?;
            Some(*peak as f64)
        })
        .collect()
}

/// Draws how many droplets autoscaling would have run, below a line for those that run now.
fn draw_needed(
    frame: &mut Frame,
    area: Rect,
    context: &Context,
    savings: &Savings,
    current: usize,
) {
    let theme = context.theme();
    let serving = &savings.outcome.serving;
    let chart = Chart::new(area, context);
    let values = peaks(serving, chart.capacity());
    let top = serving.iter().flatten().copied().fold(current, usize::max) + 1;

    let value = Span::styled(format!("instead of {current}"), theme.label).into();
    let heading = Heading { name: "Droplets with autoscaling", value, note: Line::default() };
    chart.draw(
        frame,
        heading,
        &Curve { values: &values, top: top as f64, style: &|_, _| theme.capacity },
        &[current as f64],
    );
    chart.draw_time(frame, 0, &format!("-{}", savings.period()), theme.label);
    chart.draw_time(frame, chart.capacity(), "now", theme.label);
}
