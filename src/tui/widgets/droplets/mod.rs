//! The table of droplets: filtered, sorted, and with charts where there is room.

mod columns;
mod order;
mod panels;

use std::time::Duration;

pub use columns::ColumnSet;
use columns::{SPACING, SizedColumn, value_width};
use jiff::Timestamp;
pub use panels::PanelGrid;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};
use ratatui::widgets::{Block, Clear};
use serde_json::json;

use super::graph::{Curve, Graph, highest};
use super::live::droplet_values;
use super::{
    Period, RowSelection, Value, draw_placeholder, heading, highlight_row, indented, note, panel,
    value,
};
use crate::config::column::Column;
use crate::control::worker::ClusterState;
use crate::io::live::{Anomaly, Gauge, ProgramUsage};
use crate::io::ssh::check_running;
use crate::model::cluster::{
    Absence, Busy, Member, Metric, Observation, OutlierKind, Outliers, Role, Scope, Stage, elapsed,
    quantile,
};
use crate::model::findings::FindingKind;
use crate::tui::export::Records;
use crate::tui::format::{UNKNOWN, age, fit, fit_name};
use crate::tui::marks::RowMark;
use crate::tui::status::figures::Figures;
use crate::tui::status::{Status, is_being_drained, stale_for};
use crate::tui::theme::MetricLimits;
use crate::tui::view::{Context, Target};
use crate::util::amount::dollars;

/// How far the value of a row must be from the others for a note that calls it high or low.
const MIN_SHOWN_POINTS: f64 = 5.0;

/// The most rows that the table keeps for filtered-out droplets, so that typing doesn't shift it.
const KEPT_BY_FILTER: usize = 8;

const MAX_VALUE_WIDTH: u16 = 10;

/// The columns of a mark and its space.
const MARK_WIDTH: u16 = 2;

/// The minimum terminal height for a border around the table, which takes room from droplets.
const MIN_HEIGHT_WITH_BORDER: u16 = 30;

/// The droplets to show, in their order.
pub struct DropletTable<'a> {
    context: &'a Context<'a>,
    members: Vec<&'a Member>,
    outliers: Outliers,
    column_set: ColumnSet,
}

impl<'a> DropletTable<'a> {
    /// Filters and sorts the droplets. By default, those with problems come first.
    pub fn new(context: &'a Context<'a>) -> Self {
        Self::sorted_by(context, context.settings.sort.or(Some(Column::Note)))
    }

    /// Like [`Self::new`], but by default each droplet keeps its place, as panels need.
    pub fn steady(context: &'a Context<'a>) -> Self {
        Self::sorted_by(context, context.settings.sort)
    }

    fn sorted_by(context: &'a Context<'a>, column: Option<Column>) -> Self {
        let stale_after = context.cluster.policy.stale_after;
        let outliers = match context.cluster.assessment() {
            Some(assessment) => assessment.outliers.clone(),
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

    /// Returns the height with one row for each droplet.
    pub fn height(&self, frame: &Frame) -> u16 {
        let unfiltered = self.context.cluster.observation().map_or(0, Observation::count);
        let count = self.members.len().max(unfiltered.clamp(1, KEPT_BY_FILTER));
        let around = if has_border(frame) { 3 } else { 2 };
        u16::try_from(count).unwrap_or(u16::MAX).saturating_add(around)
    }

    pub fn is_filtered(&self) -> bool {
        !self.context.filter.trim().is_empty()
    }

    /// Draws the table. In a small terminal, its title gives way to a droplet unless it is filtered.
    pub fn draw(&self, frame: &mut Frame, area: Rect, selection: &mut RowSelection) {
        let theme = self.context.theme();
        let area = if has_border(frame) { area } else { indented(area) };
        let has_spare_row = usize::from(area.height) > self.members.len() + 1;
        let block = if has_border(frame) {
            panel(theme, self.title(area.width)).title(self.counts())
        } else if self.is_filtered() || has_spare_row {
            heading(theme, self.title(area.width)).title(self.counts())
        } else {
            Block::new()
        };
        let [header, body] =
            Layout::vertical([Constraint::Length(1), Constraint::Fill(1)]).areas(block.inner(area));
        frame.render_widget(block, area);

        let rows = selection.place(frame, body, self.context, &self.ids());
        let rows: Vec<(Rect, &Member)> =
            rows.into_iter().map(|(row, index)| (row, self.members[index])).collect();
        self.draw_rows(frame, header, &rows, selection.id());
        if self.members.is_empty() {
            draw_placeholder(frame, body, theme, self.explain_emptiness());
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
        let theme = self.context.theme();
        let columns = self.columns(header.width);
        let layout =
            Layout::horizontal(columns.iter().map(|sized| Constraint::Length(sized.width)))
                .spacing(SPACING);

        frame.buffer_mut().set_style(header, theme.label);
        for (&SizedColumn { column, width }, &title) in
            columns.iter().zip(layout.split(header).iter())
        {
            frame.render_widget(self.column_title(column, width), title);
            self.context.target(title, Target::Column(column));
            self.draw_column(frame, title, rows, column);
        }
        if self.has_usual_columns() {
            self.draw_outliers(frame, rows, &layout.split(header));
        }

        if let Some((row, _)) =
            rows.iter().find(|(_, member)| selected == Some(member.droplet.id.0))
        {
            let name_cell = Rect { width: columns[0].width, ..*row };
            highlight_row(frame, theme, *row, name_cell);
        }
    }

    /// Writes an outlier's note over the end of its row, because a column would be mostly empty.
    fn draw_outliers(&self, frame: &mut Frame, rows: &[(Rect, &Member)], columns: &[Rect]) {
        let style = Style::reset().patch(self.context.theme().warning);
        for (row, member) in rows {
            let stands_out =
                self.outliers.find(member).is_some() && !self.is_busy_by_comparison(member);
            // The status of a suspect says more.
            if !stands_out || self.context.mark_of(member.droplet.id).is_some() {
                continue;
            }

            let text = Span::styled(fit(&self.note(member), usize::from(row.width / 3)), style);
            let mut x = row.right() - u16::try_from(text.width()).unwrap_or(0);
            // A part of a number would look like another number.
            if let Some(column) = columns.iter().rfind(|column| column.x <= x)
                && x <= column.x + MAX_VALUE_WIDTH
            {
                x = column.x;
            }

            let place = Rect { x, width: row.right() - x, ..*row };
            frame.render_widget(Clear, place.union(Rect { x: x.saturating_sub(1), ..place }));
            frame.render_widget(text, place);
        }
    }

    /// Returns true if a droplet only seems busy beside suspects, which do less than their share.
    fn is_busy_by_comparison(&self, member: &Member) -> bool {
        let has_suspects = self.context.cause().is_some_and(|cause| !cause.suspects.is_empty());
        has_suspects
            && matches!(
                self.outliers.find(member),
                Some(OutlierKind::Far(Metric::Cpu | Metric::Load, ..))
            )
    }

    fn draw_column(
        &self,
        frame: &mut Frame,
        title: Rect,
        rows: &[(Rect, &Member)],
        column: Column,
    ) {
        for (row, member) in rows {
            let cell = self.cell(member, column, title.width);
            frame.buffer_mut().set_line(title.x, row.y, &cell, title.width);
        }

        if let Column::Metric(metric) = column
            && let Some(area) = chart_area(metric, title)
        {
            let places = rows.iter().map(|(row, _)| Rect { y: row.y, ..area });
            let members: Vec<&Member> = rows.iter().map(|(_, member)| *member).collect();
            self.draw_charts(frame, places, &members, metric);
        }
    }

    /// Returns the title, with the order of the rows if the counts leave room for it.
    fn title(&self, width: u16) -> Line<'static> {
        /// The corners and the spaces around the title.
        const MARGIN: usize = 4;

        if self.is_filtered() {
            return format!("Droplets matching {:?}", self.context.filter.trim()).bold().into();
        }

        let mut title = Line::from("Each droplet".bold());
        if self.has_default_order() && self.members.len() > 1 {
            let order = order::describe_default(&self.members, self.context, &self.outliers);
            let order = Span::styled(format!(" {order}"), self.context.theme().label);
            if title.width() + order.width() + self.counts().width() + MARGIN <= width.into() {
                title.push_span(order);
            }
        }
        title
    }

    /// Returns true if the table lists a cluster or group, and the user has not sorted it.
    fn has_default_order(&self) -> bool {
        self.column_set != ColumnSet::Account && self.context.settings.sort.is_none()
    }

    fn counts(&self) -> Line<'static> {
        let mut text = match self.context.cluster.observation() {
            Some(seen) if self.is_filtered() => {
                format!("{} of {}", self.members.len(), seen.count())
            }
            Some(seen)
                if self.context.cluster.group.is_none() && !self.context.lacks_balancer() =>
            {
                self.count_serving(seen)
            }
            _ => String::new(),
        };
        let marked = self.context.marks().len();
        if self.shows_marks() && self.context.uses_marks() {
            let separator = if text.is_empty() { "" } else { ", " };
            text = format!("{marked} marked{separator}{text}");
        }
        note(Span::styled(text, self.context.theme().label))
    }

    /// Describes how many droplets serve. Rewinding live metrics changes this, but a cursor does not.
    fn count_serving(&self, observation: &Observation) -> String {
        let context = self.context;
        if context.past().is_some() {
            let serving = Figures::at(context, context.moment()).serving();
            return serving.map_or_default(|count| format!("{count} serving"));
        }
        let prefix = if context.settings.cursor.is_some() { "now " } else { "" };
        format!("{prefix}{}", count_by_stage(observation, context.cluster))
    }

    fn explain_emptiness(&self) -> &'static str {
        match self.context.cluster.observation() {
            None => "Reading the cluster …",
            Some(observation) if observation.members.is_empty() => "This cluster has no droplets",
            Some(_) => "No droplet matches the filter",
        }
    }

    fn column_title(&self, column: Column, width: u16) -> Line<'static> {
        let settings = self.context.settings;
        let arrow = if column == Column::Age && self.has_default_order() {
            "▼"
        } else if settings.sort != Some(column) {
            ""
        } else if settings.is_reversed {
            "▼"
        } else {
            "▲"
        };

        let title = format!("{}{arrow}", column.title());
        match column {
            Column::Metric(metric) => {
                format!("{title:>width$}", width = value_width(metric).min(width).into()).into()
            }
            Column::Name if self.shows_marks() => format!("  {title}").into(),
            _ => title.into(),
        }
    }

    fn cell(&self, member: &Member, column: Column, width: u16) -> Line<'static> {
        let context = self.context;
        let droplet = &member.droplet;
        match column {
            Column::Name if self.column_set == ColumnSet::Account => {
                format!("  {}", fit_name(&droplet.name, usize::from(width).saturating_sub(2)))
                    .into()
            }
            Column::Name if self.shows_marks() => {
                let name = fit_name(&droplet.name, width.saturating_sub(MARK_WIDTH).into());
                Line::from(vec![self.row_mark(member), name.bold()])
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
            Column::Address => member.droplet.public_ip().unwrap_or(UNKNOWN).to_owned().into(),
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

    /// Returns true if each name follows its mark. Only the overview has marks.
    fn shows_marks(&self) -> bool {
        self.column_set == ColumnSet::Chosen && self.context.has_row_marks()
    }

    fn row_mark(&self, member: &Member) -> Span<'static> {
        let theme = self.context.theme();
        match self.context.row_mark(member.droplet.id) {
            Some(RowMark::Done) => Span::styled("✓ ", theme.ok),
            Some(RowMark::Current) => Span::styled("▸ ", theme.capacity).bold(),
            Some(RowMark::Marked) => Span::styled("• ", theme.capacity).bold(),
            None => "  ".into(),
        }
    }

    fn status(&self, member: &Member) -> Span<'static> {
        let theme = self.context.theme();
        match self.outdated_status(member) {
            Some(text) => Span::styled(text, theme.label),
            None => Status::of_shown_droplet(member, self.context).span(theme),
        }
    }

    /// Returns the status at an earlier moment, or during an outage of the API.
    fn outdated_status(&self, member: &Member) -> Option<String> {
        let cluster = self.context.cluster;
        if let Some(live) = self.context.past() {
            let text = match live.timeline.sample(&member.droplet) {
                Ok(sample) if sample.is_serving => "● serving",
                Ok(_) => "○ outside",
                Err(_) => UNKNOWN,
            };
            return Some(text.to_owned());
        }
        let is_stale = stale_for(cluster, self.context.now).is_some();
        is_stale.then(|| format!("~ {}", Status::of_droplet(member, cluster).text))
    }

    fn note(&self, member: &Member) -> String {
        let id = member.droplet.id;
        if self.column_set == ColumnSet::Account {
            let findings = self.context.cluster.findings().iter();
            let text = findings
                .filter(|finding| finding.droplet == Some(id))
                .find_map(|finding| label(&finding.kind));
            return text.unwrap_or_default().to_owned();
        }

        if let Some(mark) = self.context.mark_of(id) {
            return mark.to_owned();
        }
        if let Some(live) = self.context.live
            && let Some(anomaly) = live.anomalies_of(id).next()
        {
            return anomaly.to_string();
        }
        match self.outliers.find(member) {
            // The row has a newer value than the mean that was compared, so that is left out.
            Some(OutlierKind::Far(metric, mean, median)) => {
                let others = self.median_of_others(member, metric).unwrap_or(median);
                let shown = Value::of_droplet(self.context, metric, member).get().unwrap_or(mean);
                let (side, points) =
                    if mean > median { ("high", shown - others) } else { ("low", others - shown) };
                // The newer values may no longer show the difference.
                if points < MIN_SHOWN_POINTS {
                    return String::new();
                }
                format!("{} {side}, others {}", metric.title(), metric.format(others))
            }
            Some(kind) => kind.text(),
            None => String::new(),
        }
    }

    /// Returns the median of what the other rows show.
    fn median_of_others(&self, member: &Member, metric: Metric) -> Option<f64> {
        let observation = self.context.cluster.observation()?;
        let others = observation.serving().filter(|other| other.droplet.id != member.droplet.id);
        quantile(
            others.filter_map(|other| Value::of_droplet(self.context, metric, other).get()),
            50,
        )
    }

    /// Returns a droplet's busiest program, or else why it has no live sample.
    fn activity(&self, member: &Member, width: u16) -> Span<'static> {
        let context = self.context;
        let theme = self.context.theme();
        let Some(live) = context.live else { return Span::default() };
        if check_running(&member.droplet).is_err() {
            return Span::default();
        }

        if let Err(silence) = live.timeline.sample(&member.droplet) {
            let has_values = Value::of_droplet(context, Metric::Cpu, member).get().is_some();
            let text = match member.last_sample {
                Some(at) if has_values => {
                    format!("{} old: {silence}", age(elapsed(at, context.now)))
                }
                _ => silence.to_string(),
            };
            return Span::styled(fit(&text, width.into()), theme.label);
        }

        let program = busiest_program(member, context);
        let text = fit(&program.map_or(UNKNOWN.to_owned(), ProgramUsage::summary), width.into());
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
        let context = self.context;
        let period = Period::new(context);
        let mut charts = Vec::new();
        let mut peak = 0.0_f64;
        for (place, member) in places.zip(members) {
            let graph = Graph::new(place, context.options).with_gap_above();
            let live_values = self.live_values(member, metric, graph);
            let is_live = live_values.is_some();
            if let Some(values) =
                live_values.or_else(|| self.api_values(member, metric, graph, period))
            {
                peak = peak.max(highest(&values));
                charts.push(DropletChart { graph, values, is_live });
            }
        }

        let has_live_charts = charts.iter().any(|chart| chart.is_live);
        let top = match Gauge::of(metric) {
            Some(gauge) if has_live_charts && gauge.is_percent() => 100.0,
            _ => MetricLimits::new(metric, &context.cluster.policy).top(peak),
        };
        for DropletChart { graph, values, is_live } in charts {
            // The API's charts cover another period than live ones, so they must not look alike.
            let is_muted = has_live_charts && !is_live;
            let style = &|_, number| {
                if is_muted {
                    context.theme().label
                } else {
                    value::style(context, metric, number, is_live)
                }
            };
            graph.draw(frame.buffer_mut(), &Curve { values: &values, top, style });
        }
    }

    /// Returns the live samples of a droplet, or `None` if the API's values take their place.
    fn live_values(
        &self,
        member: &Member,
        metric: Metric,
        graph: Graph,
    ) -> Option<Vec<Option<f64>>> {
        let live = self.context.live?;
        let gauge = Gauge::of(metric)?;
        let is_only_live = self.column_set == ColumnSet::Live || live.timeline.is_past();
        if !is_only_live && live.timeline.sample(&member.droplet).is_err() {
            return None;
        }
        Some(droplet_values(live, graph, gauge, member.droplet.id))
    }

    fn api_values(
        &self,
        member: &Member,
        metric: Metric,
        graph: Graph,
        period: Period,
    ) -> Option<Vec<Option<f64>>> {
        let series = value::series(self.context.cluster, metric, Some(member))?;
        Some(period.values(series, graph.capacity().into(), metric.busy()))
    }

    /// Returns true if a release has left the droplets with different versions.
    fn has_versions(&self) -> bool {
        let Some(observation) = self.context.cluster.observation() else { return false };
        if observation.release.is_none() {
            return false;
        }

        let managed = observation.members.iter().filter(|member| member.role != Role::Guest);
        let mut images = managed.map(|member| observation.image_of(member));
        let Some(first) = images.next() else { return false };
        images.any(|image| image != first)
    }
}

struct DropletChart {
    graph: Graph,
    values: Vec<Option<f64>>,
    is_live: bool,
}

/// Returns `6 serving, 2 starting, 1 not serving`.
fn count_by_stage(observation: &Observation, cluster: &ClusterState) -> String {
    let idle = || observation.members.iter().filter(|member| !member.serves());
    let starting = idle().filter(|member| member.is_pending()).count();
    let leaving = idle().filter(|member| !member.is_pending() && member.is_draining()).count();
    let taken_out = idle().filter(|member| member.stage() == Stage::Out(Absence::TakenOut)).count();
    let others = idle().count().saturating_sub(starting + leaving + taken_out);

    // The row of a droplet says "draining" before a refresh shows that it has stopped serving.
    let serving = observation.serving().count();
    let draining = observation.serving().filter(|it| is_being_drained(it, cluster)).count();
    let mut parts = vec![match draining {
        0 => format!("{serving} serving"),
        _ => format!("{serving} serving ({draining} draining)"),
    }];
    for (count, word) in [
        (starting, "starting"),
        (leaving, "leaving"),
        (taken_out, "taken out"),
        (others, "not serving"),
    ] {
        if count > 0 {
            parts.push(format!("{count} {word}"));
        }
    }
    parts.join(", ")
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
    let observation = context.cluster.observation()?;
    Some(observation.image_name(observation.image_of(member)?))
}

fn observed_at(context: &Context) -> Timestamp {
    context.cluster.observation().map_or(context.now, |observation| observation.at)
}

/// Returns the droplets as they are listed, with all columns.
pub fn droplet_records(context: &Context) -> Records {
    let columns = Column::all();
    let table = DropletTable::new(context);
    let names = ["id", "name"].into_iter().chain(columns.iter().map(|column| column.key()));
    let rows = table.members.iter().map(|member| {
        let mut row = vec![json!(member.droplet.id), json!(member.droplet.name)];
        row.extend(columns.iter().map(|column| exported_value(&table, member, *column)));
        row
    });
    Records::new(names, rows)
}

fn exported_value(table: &DropletTable, member: &Member, column: Column) -> serde_json::Value {
    let context = table.context;
    let is_stuck = context.cluster.observation().is_some_and(|seen| seen.is_set_aside(member));
    let droplet = &member.droplet;
    match column {
        Column::Name => json!(droplet.name),
        // Scripts that read the export expect the word that version 0.2.0 used.
        Column::Status if member.is_finishing() => json!("draining"),
        Column::Status if member.stage().is_detached() => json!(member.stage_word()),
        Column::Status if is_stuck => json!(Status::of_stage(member).text),
        Column::Status => json!(Status::of_droplet(member, context.cluster).text),
        Column::Role => json!(member.role),
        Column::Metric(metric) => json!(Value::of_droplet(context, metric, member).get()),
        Column::Age => json!(elapsed(droplet.created_at, observed_at(context)).as_secs()),
        Column::Price => json!(droplet.size.price.map(|price| price.monthly)),
        Column::Address => json!(member.droplet.public_ip()),
        Column::Program => {
            json!(busiest_program(member, context).map(|program| &*program.name))
        }
        Column::Note => json!(table.note(member)),
        Column::Version => json!(version(member, context)),
    }
}

/// Returns the metrics that grow with the work of a droplet.
pub fn droplet_metrics() -> impl Iterator<Item = Metric> {
    Metric::ALL.into_iter().filter(|metric| {
        metric.scope() == Scope::Droplet && metric.busy() == Busy::High && *metric != Metric::Disk
    })
}
