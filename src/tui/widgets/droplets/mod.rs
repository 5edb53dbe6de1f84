//! The table of droplets: filtered, sorted, and with charts where there is room.

mod columns;
mod order;
mod panels;

use std::time::Duration;

pub use columns::ColumnSet;
use columns::{SPACING, value_width};
use jiff::Timestamp;
pub use panels::PanelGrid;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use ratatui::widgets::Block;
use serde_json::json;

use super::graph::{Curve, Graph, highest};
use super::live::droplet_values;
use super::{Period, RowSelection, Value, end_with, heading, indented, note, panel, value};
use crate::config::column::Column;
use crate::io::live::{Anomaly, Gauge, ProgramUsage};
use crate::io::ssh::check_running;
use crate::model::cluster::{
    Busy, Member, Metric, Oddity, Outliers, Role, Scope, dollars, elapsed,
};
use crate::model::findings::FindingKind;
use crate::tui::export::Records;
use crate::tui::format::{UNKNOWN, age, fit, fit_name};
use crate::tui::status::{Status, stale_for};
use crate::tui::theme::MetricLimits;
use crate::tui::view::{Context, Target};

/// The most droplets for which the page reserves rows before they exist.
const MAX_RESERVED: usize = 8;

/// In a lower terminal, the border would take two droplets' rows.
const MIN_HEIGHT_WITH_BORDER: u16 = 30;

/// The droplets to show, in their order.
pub struct DropletTable<'a> {
    context: &'a Context<'a>,
    members: Vec<&'a Member>,
    outliers: Outliers,
    column_set: ColumnSet,
}

impl<'a> DropletTable<'a> {
    /// Filters and sorts the droplets. By default, the sick one of hundreds is at the top.
    pub fn new(context: &'a Context<'a>) -> Self {
        Self::sorted_by(context, context.settings.sort.or(Some(Column::Note)))
    }

    /// Like [`Self::new`], but by default each droplet keeps its place, as panels need.
    pub fn steady(context: &'a Context<'a>) -> Self {
        Self::sorted_by(context, context.settings.sort)
    }

    fn sorted_by(context: &'a Context<'a>, column: Option<Column>) -> Self {
        let stale_after = context.cluster.policy.stale_after;
        let outliers = match &context.cluster.observation {
            Some(observation) => Outliers::of(observation, stale_after),
            None => Outliers::new(&[], context.now, stale_after),
        };
        let mut members = order::listed(context);
        if let Some(column) = column {
            members = order::sort(members, column, context, &outliers);
        }
        Self { context, members, outliers, column_set: ColumnSet::Chosen }
    }

    /// Uses the columns of a page instead of the chosen ones.
    #[must_use]
    pub fn with_columns(self, column_set: ColumnSet) -> Self {
        Self { column_set, ..self }
    }

    /// Lists a whole account. Its droplets are not alike, so none is an outlier.
    pub fn of_account(context: &'a Context<'a>) -> Self {
        let outliers = Outliers::new(&[], context.now, Duration::ZERO);
        let members = order::sort(
            order::listed(context),
            context.settings.sort.unwrap_or(Column::Note),
            context,
            &outliers,
        );
        Self { context, members, outliers, column_set: ColumnSet::Account }
    }

    /// Returns the droplets in their order.
    pub fn members(&self) -> &[&'a Member] {
        &self.members
    }

    pub fn count(&self) -> usize {
        self.members.len()
    }

    pub fn ids(&self) -> Vec<u64> {
        self.members.iter().map(|member| member.droplet.id.0).collect()
    }

    /// Returns the height with one row for each droplet. It includes those that scaling up may add,
    /// so that the page does not change with each of them.
    pub fn height(&self, frame: &Frame) -> u16 {
        let count = self.members.len().max(self.context.cluster.policy.max.min(MAX_RESERVED));
        let around = if has_border(frame) { 3 } else { 1 + u16::from(self.is_filtered()) };
        u16::try_from(count).unwrap_or(u16::MAX).saturating_add(around)
    }

    fn is_filtered(&self) -> bool {
        !self.context.filter.trim().is_empty()
    }

    /// Draws the table. In a small terminal, it only has a title while it is filtered.
    pub fn draw(&self, frame: &mut Frame, area: Rect, selection: &mut RowSelection) {
        let theme = self.context.theme();
        let (block, area) = match has_border(frame) {
            true => (panel(theme, self.title()).title(self.counts()), area),
            false if self.is_filtered() => {
                (heading(theme, self.title()).title(self.counts()), indented(area))
            }
            false => (Block::new(), indented(area)),
        };
        let [header, body] =
            Layout::vertical([Constraint::Length(1), Constraint::Fill(1)]).areas(block.inner(area));
        frame.render_widget(block, area);
        let rows = selection.place(frame, body, self.context, &self.ids());
        let rows: Vec<(Rect, &Member)> =
            rows.into_iter().map(|(row, index)| (row, self.members[index])).collect();
        self.draw_rows(frame, header, &rows, selection.id());
        if self.members.is_empty() {
            frame.render_widget(
                Line::styled(self.explain_emptiness(), theme.label).centered(),
                body,
            );
        }
    }

    /// Draws the titles of the columns, and droplets in any rows below them.
    pub fn draw_rows(
        &self,
        frame: &mut Frame,
        header: Rect,
        rows: &[(Rect, &Member)],
        selected: Option<u64>,
    ) {
        let (theme, columns) = (self.context.theme(), self.columns(header.width));
        let layout =
            Layout::horizontal(columns.iter().map(|(_, width)| Constraint::Length(*width)))
                .spacing(SPACING);
        frame.buffer_mut().set_style(header, theme.label);
        for (&(column, width), &title) in columns.iter().zip(layout.split(header).iter()) {
            frame.render_widget(self.column_title(column, width), title);
            self.context.target(title, Target::Column(column));
            self.draw_column(frame, title, rows, column);
        }
        if let Some((row, _)) =
            rows.iter().find(|(_, member)| selected == Some(member.droplet.id.0))
        {
            frame.buffer_mut().set_style(Rect { width: columns[0].1, ..*row }, theme.selected);
        }
    }

    fn draw_column(
        &self,
        frame: &mut Frame,
        title: Rect,
        rows: &[(Rect, &Member)],
        column: Column,
    ) {
        for (row, member) in rows {
            frame.buffer_mut().set_line(
                title.x,
                row.y,
                &self.cell(member, column, title.width),
                title.width,
            );
        }
        if let Column::Metric(metric) = column
            && let Some(area) = chart_area(metric, title)
        {
            let members: Vec<&Member> = rows.iter().map(|(_, member)| *member).collect();
            self.draw_charts(
                frame,
                rows.iter().map(|(row, _)| Rect { y: row.y, ..area }),
                &members,
                metric,
            );
        }
    }

    fn title(&self) -> Span<'static> {
        let filter = self.context.filter.trim();
        if self.is_filtered() {
            format!("Droplets matching {filter:?}").bold()
        } else {
            "Each droplet".bold()
        }
    }

    fn counts(&self) -> Line<'static> {
        let text = match &self.context.cluster.observation {
            Some(seen) if self.is_filtered() => {
                format!("{} of {}", self.members.len(), seen.count())
            }
            Some(seen) if self.context.cluster.group.is_none() => {
                format!("{} of {} serve", seen.serving().count(), seen.count())
            }
            _ => String::new(),
        };
        note(Span::styled(text, self.context.theme().label))
    }

    fn explain_emptiness(&self) -> &'static str {
        match &self.context.cluster.observation {
            None => "Reading the cluster …",
            Some(observation) if observation.members.is_empty() => "This cluster has no droplets",
            Some(_) => "No droplet matches the filter",
        }
    }

    fn column_title(&self, column: Column, width: u16) -> Line<'static> {
        let settings = self.context.settings;
        let arrow = match settings.is_reversed {
            _ if settings.sort != Some(column) => "",
            true => "▼",
            false => "▲",
        };
        let title = format!("{}{arrow}", column.title());
        match column {
            Column::Metric(metric) => {
                format!("{title:>width$}", width = value_width(metric).min(width).into()).into()
            }
            _ => title.into(),
        }
    }

    fn cell(&self, member: &Member, column: Column, width: u16) -> Line<'static> {
        let (context, droplet) = (self.context, &member.droplet);
        match column {
            Column::Name if self.column_set == ColumnSet::Account => {
                format!("  {}", fit_name(&droplet.name, usize::from(width).saturating_sub(2)))
                    .into()
            }
            Column::Name => fit_name(&droplet.name, width.into()).bold().into(),
            Column::Status => self.status(member).into(),
            Column::Role => member.role.word().into(),
            Column::Metric(metric) => {
                let value = Value::of_droplet(context, metric, member).span(context);
                let padding =
                    usize::from(value_width(metric).min(width)).saturating_sub(value.width());
                Line::from(vec![" ".repeat(padding).into(), value])
            }
            Column::Age => age(elapsed(droplet.created_at, observed_at(context))).into(),
            Column::Price => {
                droplet.size.price.map_or(UNKNOWN.to_owned(), |price| dollars(price.monthly)).into()
            }
            Column::Address => public_address(member).unwrap_or(UNKNOWN).to_owned().into(),
            Column::Version => {
                fit_name(version(member, context).as_deref().unwrap_or(UNKNOWN), width.into())
                    .into()
            }
            Column::Note => {
                Line::styled(fit(&self.note(member), width.into()), context.theme().warning)
            }
            Column::Program => self.activity(member, width).into(),
        }
    }

    fn status(&self, member: &Member) -> Span<'static> {
        let (cluster, theme) = (self.context.cluster, self.context.theme());
        self.outdated_status(member).map_or_else(
            || Status::of_droplet(member, cluster).span(theme),
            |text| Span::styled(text, theme.label),
        )
    }

    /// Returns the status during an outage of the API, or of a droplet that only exists in the
    /// past.
    fn outdated_status(&self, member: &Member) -> Option<String> {
        let cluster = self.context.cluster;
        if self.context.past().is_some()
            && cluster.observation.as_ref()?.member(member.droplet.id).is_none()
        {
            return Some("○ removed".to_owned());
        }
        stale_for(cluster, self.context.now)
            .map(|_| format!("~ {}", Status::of_droplet(member, cluster).text))
    }

    fn note(&self, member: &Member) -> String {
        if self.column_set == ColumnSet::Account {
            let mut findings = self
                .context
                .cluster
                .findings
                .iter()
                .filter(|finding| finding.droplet == Some(member.droplet.id));
            return findings
                .find_map(|finding| label(&finding.kind))
                .unwrap_or_default()
                .to_owned();
        }
        let anomaly =
            self.context.live.and_then(|live| live.anomalies_of(member.droplet.id).next());
        anomaly
            .map(Anomaly::to_string)
            .or_else(|| self.outliers.find(member).map(Oddity::text))
            .unwrap_or_default()
    }

    /// Returns its busiest program. Without a sample, returns the age of the API's values and the
    /// reason.
    fn activity(&self, member: &Member, width: u16) -> Span<'static> {
        let (context, theme) = (self.context, self.context.theme());
        let Some(live) = context.live.filter(|_| check_running(&member.droplet).is_ok()) else {
            return Span::default();
        };
        if let Err(silence) = live.timeline.sample(&member.droplet) {
            let has_values = Value::of_droplet(context, Metric::Cpu, member).get().is_some();
            let time =
                member.last_sample.filter(|_| has_values).map(|at| age(elapsed(at, context.now)));
            let text =
                time.map_or_else(|| silence.to_string(), |time| format!("{time} old: {silence}"));
            return Span::styled(fit(&text, width.into()), theme.label);
        }
        let text = fit(
            &busiest_program(member, context).map_or(UNKNOWN.to_owned(), ProgramUsage::summary),
            width.into(),
        );
        let is_runaway = live
            .anomalies_of(member.droplet.id)
            .any(|anomaly| matches!(anomaly, Anomaly::Runaway { .. }));
        if is_runaway { Span::styled(text, theme.warning).bold() } else { text.into() }
    }

    /// Draws the chart of each droplet. All have the same scale, so that they can be compared.
    fn draw_charts(
        &self,
        frame: &mut Frame,
        places: impl Iterator<Item = Rect>,
        members: &[&Member],
        metric: Metric,
    ) {
        let (context, period) = (self.context, Period::new(self.context));
        let live = context.live.zip(Gauge::of(metric));
        let values = |graph: Graph, member: &Member| {
            if let Some((live, gauge)) = live {
                return Some(droplet_values(live, graph, gauge, member.droplet.id));
            }
            let values = period.values(
                value::series(context.cluster, metric, Some(member))?,
                graph.capacity().into(),
                metric.busy(),
            );
            Some(end_with(values, Value::new(context, metric, Some(member)).get()))
        };
        let graphs = places.map(|place| Graph::new(place, context.options));
        let charts: Vec<_> = graphs
            .zip(members)
            .filter_map(|(graph, it)| Some((graph, values(graph, it)?)))
            .collect();
        let peak = charts.iter().map(|(_, values)| highest(values)).fold(0.0, f64::max);
        let is_percent = live.is_some_and(|(_, gauge)| gauge.is_percent());
        let top = if is_percent {
            100.0
        } else {
            MetricLimits::new(metric, &context.cluster.policy).top(peak)
        };
        let style = &|_, number| value::style(context, metric, number, live.is_some());
        for (graph, values) in charts {
            graph.draw(frame.buffer_mut(), &Curve { values: &values, top, style });
        }
    }

    /// Returns true if a release has left the droplets with different versions.
    fn has_versions(&self) -> bool {
        let Some(observation) =
            self.context.cluster.observation.as_ref().filter(|seen| seen.release.is_some())
        else {
            return false;
        };
        let mut images = observation
            .members
            .iter()
            .filter(|m| m.role != Role::Guest)
            .map(|m| observation.image_of(m));
        images.next().is_some_and(|first| images.any(|image| image != first))
    }
}

fn has_border(frame: &Frame) -> bool {
    frame.area().height >= MIN_HEIGHT_WITH_BORDER
}

fn label(kind: &FindingKind) -> Option<&'static str> {
    Some(match kind {
        FindingKind::Off => "off, and still billed",
        FindingKind::NeverActive => "never started",
        FindingKind::Unhealthy => "fails health checks",
        FindingKind::DiskFull { .. } => "disk is nearly full",
        FindingKind::NoMetrics { silent_for: None } => "no metrics agent",
        FindingKind::NoMetrics { .. } => "metrics have stopped",
        _ => return None,
    })
}

fn busiest_program<'a>(member: &Member, context: &Context<'a>) -> Option<&'a ProgramUsage> {
    context.live?.timeline.sample(&member.droplet).ok()?.programs().next()
}

/// Returns the area of the chart in a column, if there is room for one.
fn chart_area(metric: Metric, column: Rect) -> Option<Rect> {
    let start = value_width(metric) + 1;
    let width = column.width.checked_sub(start).filter(|width| *width > 0)?;
    Some(Rect { x: column.x + start, width, ..column })
}

fn version(member: &Member, context: &Context) -> Option<String> {
    let observation = context.cluster.observation.as_ref()?;
    Some(observation.image_name(observation.image_of(member)?))
}

fn observed_at(context: &Context) -> Timestamp {
    context.cluster.observation.as_ref().map_or(context.now, |observation| observation.at)
}

/// Returns the first public IPv4 address of a droplet, or any other public one.
pub fn public_address(member: &Member) -> Option<&str> {
    member.droplet.public_ip()
}

/// Returns the droplets as they are listed, with all columns.
pub fn droplet_records(context: &Context) -> Records {
    let (columns, table) = (Column::all(), DropletTable::new(context));
    let names = ["id", "name"].into_iter().chain(columns.iter().map(|column| column.key()));
    let row = |member: &&Member| {
        let droplet = &member.droplet;
        let value = |column: &Column| match column {
            Column::Name => json!(droplet.name),
            // Programs read this, and know the word of version 0.2.0.
            Column::Status if member.is_finishing() => json!("draining"),
            Column::Status => json!(Status::of_droplet(member, context.cluster).text),
            Column::Role => json!(member.role),
            Column::Metric(metric) => json!(Value::of_droplet(context, *metric, member).get()),
            Column::Age => json!(elapsed(droplet.created_at, observed_at(context)).as_secs()),
            Column::Price => json!(droplet.size.price.map(|price| price.monthly)),
            Column::Address => json!(public_address(member)),
            Column::Program => {
                json!(busiest_program(member, context).map(|program| &*program.name))
            }
            Column::Note => json!(table.note(member)),
            Column::Version => json!(version(member, context)),
        };
        [json!(droplet.id), json!(droplet.name)]
            .into_iter()
            .chain(columns.iter().map(value))
            .collect()
    };
    Records::new(names, table.members.iter().map(row).collect::<Vec<_>>())
}

/// Returns the metrics that grow with the work of a droplet.
pub fn droplet_metrics() -> impl Iterator<Item = Metric> {
    Metric::ALL.into_iter().filter(|metric| {
        metric.scope() == Scope::Droplet && metric.busy() == Busy::High && *metric != Metric::Disk
    })
}
