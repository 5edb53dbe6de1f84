//! The table of droplets: filtered, sorted, and with charts where there is room.

use std::cmp::Ordering;
use std::net::IpAddr;

use jiff::Timestamp;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use ratatui::widgets::{Sparkline, SparklineBar};
use serde_json::json;

use super::plot::Plot;
use super::{Period, RowSelection, Value, end_with, panel, scrollbar, value};
use crate::cluster::{Busy, Health, Member, Metric, Oddity, Outliers, Role, Scope, Unit, dollars, elapsed};
use crate::column::Column;
use crate::scaling::Level;
use crate::text::contains_ignoring_case;
use crate::tui::export::Records;
use crate::tui::format::{UNKNOWN, age, fit_name};
use crate::tui::status::{Status, stale_for};
use crate::tui::theme::MetricLimits;
use crate::tui::view::{Context, Target};

/// The narrowest useful chart.
const MIN_CHART_WIDTH: u16 = 10;

/// The space between two columns.
const SPACING: u16 = 2;

/// The most droplets for which the page reserves rows before they exist.
const MAX_RESERVED: usize = 8;

/// The droplets to show, in their order.
pub struct DropletTable<'a> {
    context: &'a Context<'a>,
    members: Vec<&'a Member>,
    outliers: Outliers,
}

impl<'a> DropletTable<'a> {
    /// Filters and sorts the droplets.
    #[must_use]
    pub fn new(context: &'a Context<'a>) -> Self {
        let wanted = context.filter.trim().to_lowercase();
        let members = context.cluster.observation.iter().flat_map(|observation| &observation.members);
        let mut members: Vec<&Member> = members.filter(|member| matches(member, context, &wanted)).collect();
        let all = context.cluster.observation.as_ref().map_or(&[][..], |observation| &observation.members);
        let outliers = Outliers::new(all, observed_at(context), context.cluster.policy.stale_after);
        let settings = context.settings;
        // The sick one of hundreds is at the top.
        let column = settings.sort.unwrap_or(Column::Note);
        let key = |member| SortKey::new(member, column, context, &outliers);
        let mut keyed: Vec<(SortKey, &Member)> = members.into_iter().map(|member| (key(member), member)).collect();
        keyed.sort_by(|(a, _), (b, _)| a.compare(b, settings.is_reversed));
        members = keyed.into_iter().map(|(_, member)| member).collect();
        Self { context, members, outliers }
    }

    /// Returns the ids of the droplets.
    #[must_use]
    pub fn ids(&self) -> Vec<u64> {
        self.members.iter().map(|member| member.droplet.id.0).collect()
    }

    /// Returns the height with one row for each droplet. It includes those that scaling up may add, so that the page does not
    /// change with each of them.
    #[must_use]
    pub fn height(&self) -> u16 {
        let count = self.members.len().max(self.context.cluster.policy.max.min(MAX_RESERVED));
        u16::try_from(count).unwrap_or(u16::MAX).saturating_add(1)
    }

    /// Draws the table. It only has a heading while it is filtered.
    pub fn draw(&self, frame: &mut Frame, area: Rect, selection: &mut RowSelection) {
        let theme = self.context.theme();
        let heading = Constraint::Length(u16::from(!self.context.filter.trim().is_empty()));
        let [heading, header, body] =
            Layout::vertical([heading, Constraint::Length(1), Constraint::Fill(1)]).areas(area);
        frame.render_widget(panel(theme, self.title()).title(self.counts().right_aligned()), heading);
        let columns = self.columns(area.width);
        let visible = selection.visible_rows(&self.ids(), body.height.into());
        let shown = &self.members[visible.clone()];
        let widths: Vec<Constraint> = columns.iter().map(|(_, width)| Constraint::Length(*width)).collect();
        let layout = Layout::horizontal(widths).spacing(SPACING);
        frame.buffer_mut().set_style(header, theme.label);
        for (&(column, width), &title) in columns.iter().zip(layout.split(header).iter()) {
            frame.render_widget(self.column_title(column, width), title);
            self.context.target(title, Target::Column(column));
            self.draw_column(frame, Rect { x: title.x, width: title.width, ..body }, shown, column);
        }
        for (row, member) in body.rows().zip(shown) {
            self.context.target(row, Target::Row(member.droplet.id.0));
            if selection.id() == Some(member.droplet.id.0) {
                frame.buffer_mut().set_style(Rect { width: columns[0].1, ..row }, theme.selected);
            }
        }
        if shown.is_empty() {
            frame.render_widget(Line::styled(self.explain_emptiness(), theme.label).centered(), body);
        }
        scrollbar(frame, theme, body, visible.start, visible.len(), self.members.len());
    }

    fn draw_column(&self, frame: &mut Frame, area: Rect, members: &[&Member], column: Column) {
        for (row, member) in area.rows().zip(members) {
            frame.buffer_mut().set_line(row.x, row.y, &self.cell(member, column, row.width), row.width);
        }
        if let Column::Metric(metric) = column
            && let Some(area) = chart_area(metric, area)
        {
            self.draw_charts(frame, area, members, metric);
        }
    }

    fn title(&self) -> String {
        format!("Droplets matching {:?}", self.context.filter.trim())
    }

    fn counts(&self) -> Line<'static> {
        let total = self.context.cluster.observation.as_ref().map_or(0, |observation| observation.count());
        Line::styled(format!(" {} of {total}", self.members.len()), self.context.theme().label)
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
            Column::Metric(metric) => format!("{title:>width$}", width = value_width(metric).min(width).into()).into(),
            _ => title.into(),
        }
    }

    fn cell(&self, member: &Member, column: Column, width: u16) -> Line<'static> {
        let (context, droplet) = (self.context, &member.droplet);
        match column {
            Column::Name => fit_name(&droplet.name, width.into()).bold().into(),
            Column::Status => self.status(member).into(),
            Column::Role => member.role.word().into(),
            Column::Metric(metric) => {
                let value = Value::new(context, metric, Some(member)).span(context);
                let padding = usize::from(value_width(metric).min(width)).saturating_sub(value.width());
                Line::from(vec![" ".repeat(padding).into(), value])
            }
            Column::Age => age(elapsed(droplet.created_at, observed_at(context))).into(),
            Column::Price => droplet.size.price.map_or(UNKNOWN.to_owned(), |price| dollars(price.monthly)).into(),
            Column::Address => public_address(member).unwrap_or(UNKNOWN).to_owned().into(),
            Column::Version => fit_name(version(member, context).as_deref().unwrap_or(UNKNOWN), width.into()).into(),
            Column::Note => Line::styled(self.note(member), context.theme().warning),
        }
    }

    /// Returns what the droplet is doing. During an outage of the API, this is outdated.
    fn status(&self, member: &Member) -> Span<'static> {
        let (cluster, theme) = (self.context.cluster, self.context.theme());
        let status = Status::of_droplet(member, cluster);
        match stale_for(cluster, self.context.now) {
            Some(_) => Span::styled(format!("~ {}", status.text), theme.label),
            None => status.span(theme),
        }
    }

    fn note(&self, member: &Member) -> String {
        self.outliers.find(member).map_or_else(String::new, Oddity::text)
    }

    /// Draws the chart of each droplet. All have the same scale, so that they can be compared.
    fn draw_charts(&self, frame: &mut Frame, area: Rect, members: &[&Member], metric: Metric) {
        let (context, period) = (self.context, Period::new(self.context));
        let values = |member: &&Member| {
            let series = value::series(context.cluster, metric, Some(member))?;
            let values = period.values(series, area.width.into(), metric.busy());
            Some(end_with(values, Value::new(context, metric, Some(member)).get()))
        };
        let charts: Vec<Vec<Option<f64>>> = members.iter().map(|member| values(member).unwrap_or_default()).collect();
        let highest = charts.iter().map(|values| Plot::highest(values)).fold(0.0, f64::max);
        let limits = MetricLimits::new(metric, &context.cluster.policy);
        let top = limits.top(highest);
        for (row, values) in area.rows().zip(&charts) {
            let bar = |value: &Option<f64>| match *value {
                Some(value) => SparklineBar::from(eighths(value / top)).style(context.theme().zone(limits.zone(value))),
                None => SparklineBar::from(None),
            };
            frame.render_widget(Sparkline::default().data(values.iter().map(bar)).max(8), row);
        }
    }

    /// Returns the columns that fit, with their widths. Charts share what is left.
    fn columns(&self, width: u16) -> Vec<(Column, u16)> {
        // Names are host names, so they are ASCII.
        let longest = self.members.iter().map(|member| member.droplet.name.len()).max().unwrap_or(0);
        let name = u16::try_from(longest).unwrap_or(u16::MAX).clamp(8, (width / 4).clamp(8, 28));
        let fixed = |column: &Column| match column {
            Column::Name => name,
            Column::Status => 11,
            Column::Role | Column::Price => 5,
            Column::Metric(metric) => value_width(*metric),
            Column::Age => 4,
            Column::Address => 15,
            Column::Note => 24,
            Column::Version => 17,
        };
        let mut columns = self.context.settings.columns.clone().unwrap_or_else(|| self.usual_columns(width));
        columns.retain(|column| *column != Column::Name);
        columns.insert(0, Column::Name);
        let total = |columns: &[Column]| columns.iter().map(|column| fixed(column) + SPACING).sum::<u16>();
        while columns.len() > 1 && total(&columns) > width + SPACING {
            columns.pop();
        }
        let charts = columns.iter().filter(|column| matches!(column, Column::Metric(_))).count();
        let left = (width + SPACING).saturating_sub(total(&columns));
        let share = left / u16::try_from(charts).unwrap_or(1).max(1);
        let share = if share >= MIN_CHART_WIDTH { share } else { 0 };
        let extra = |column: &Column| if matches!(column, Column::Metric(_)) { share } else { 0 };
        columns.iter().map(|column| (*column, fixed(column) + extra(column))).collect()
    }

    /// Returns true if a release has left the droplets with different versions.
    fn has_versions(&self) -> bool {
        let Some(observation) = self.context.cluster.observation.as_ref().filter(|seen| seen.release.is_some()) else {
            return false;
        };
        let mut images = observation.members.iter().filter(|m| m.role != Role::Guest).map(|m| observation.image_of(m));
        images.next().is_some_and(|first| images.any(|image| image != first))
    }

    /// Returns the status, the metrics that decide about scaling, age and price.
    fn usual_columns(&self, width: u16) -> Vec<Column> {
        let decisive: Vec<Metric> = self.context.cluster.policy.metrics().collect();
        let is_basic = |metric: &Metric| match metric {
            Metric::Cpu | Metric::Load => true,
            Metric::Memory => !decisive.contains(&Metric::FreeMemory),
            _ => false,
        };
        // In a large cluster, only the metrics that decide are read.
        let is_large = self.members.iter().any(|member| !member.is_sampled);
        let is_shown = |metric: &Metric| {
            metric.scope() == Scope::Droplet && (decisive.contains(metric) || is_basic(metric) && !is_large)
        };
        let room = match width {
            ..70 => 1,
            70..140 => 2,
            _ => 3,
        };
        let mut metrics: Vec<Metric> = Metric::ALL.into_iter().filter(is_shown).collect();
        metrics.sort_by_key(|metric| (!decisive.contains(metric), *metric != Metric::Cpu));
        metrics.truncate(room);
        let metrics = metrics.into_iter().map(Column::Metric);
        let note = (!self.outliers.is_empty()).then_some(Column::Note);
        std::iter::once(Column::Status)
            .chain(self.has_versions().then_some(Column::Version))
            .chain(note)
            .chain(metrics)
            .chain([Column::Age, Column::Price])
            .collect()
    }
}

/// Returns a share in eighths. A known value is visible even if it is 0.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "clamped to a row")]
fn eighths(share: f64) -> u64 {
    (share * 8.0).round().clamp(1.0, 8.0) as u64
}

/// Returns the width of a value in front of its chart, with the sign of an outdated one.
fn value_width(metric: Metric) -> u16 {
    match metric.unit() {
        Unit::Percent => 5,
        Unit::Plain => 6,
        Unit::Megabytes => 8,
        _ => 10,
    }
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
#[must_use]
pub fn public_address(member: &Member) -> Option<&str> {
    member.droplet.public_ip()
}

/// Searches name, status, role, address and tags.
fn matches(member: &Member, context: &Context, wanted: &str) -> bool {
    let contains = |text: &str| contains_ignoring_case(text, wanted);
    wanted.is_empty()
        || contains(&member.droplet.name)
        || contains(&Status::of_droplet(member, context.cluster).text)
        || contains(member.role.word())
        || member.droplet.addresses.iter().any(|address| contains(&address.ip))
        || member.droplet.tags.iter().any(|tag| contains(tag))
}

/// What a droplet is sorted by. It is calculated once per droplet, because there may be thousands.
enum SortKey {
    Number(Option<f64>),
    Text(String),
    Address(Option<IpAddr>),
}

impl SortKey {
    fn new(member: &Member, column: Column, context: &Context, outliers: &Outliers) -> Self {
        match column {
            Column::Name => Self::Text(member.droplet.name.to_lowercase()),
            Column::Version => Self::Text(version(member, context).unwrap_or_default()),
            Column::Role => Self::Text(member.role.word().to_owned()),
            Column::Address => Self::Address(public_address(member).and_then(|address| address.parse().ok())),
            // The worst first.
            Column::Status => Self::Number(Some(-f64::from(Status::of_droplet(member, context.cluster).level as u8))),
            Column::Note => {
                // Most droplets are healthy, and there may be thousands.
                let is_well = member.is_active() && member.attached && member.health != Health::Unhealthy;
                let level = if is_well { Level::Info } else { Status::of_droplet(member, context.cluster).level };
                let importance =
                    if level >= Level::Warning { level as u8 } else { outliers.find(member).is_some().into() };
                Self::Number(Some(-f64::from(importance)))
            }
            Column::Metric(metric) => Self::Number(Value::new(context, metric, Some(member)).get()),
            Column::Age => Self::Number(Some(-(member.droplet.created_at.as_millisecond() as f64))),
            Column::Price => Self::Number(member.droplet.size.price.map(|price| price.monthly)),
        }
    }

    /// Unknown values come last in both directions.
    fn compare(&self, other: &Self, is_reversed: bool) -> Ordering {
        let ordering = match (self, other) {
            (Self::Number(Some(a)), Self::Number(Some(b))) => a.total_cmp(b),
            (Self::Number(a), Self::Number(b)) => return a.is_none().cmp(&b.is_none()),
            (Self::Address(Some(a)), Self::Address(Some(b))) => a.cmp(b),
            (Self::Address(a), Self::Address(b)) => return a.is_none().cmp(&b.is_none()),
            (Self::Text(a), Self::Text(b)) => a.cmp(b),
            _ => Ordering::Equal,
        };
        if is_reversed { ordering.reverse() } else { ordering }
    }
}

/// Returns the droplets as they are listed, with all columns.
#[must_use]
pub fn droplet_records(context: &Context) -> Records {
    let (columns, table) = (Column::all(), DropletTable::new(context));
    let names = ["id", "name"].into_iter().chain(columns.iter().map(|column| column.key()));
    let row = |member: &&Member| {
        let droplet = &member.droplet;
        let value = |column: &Column| match column {
            Column::Name => json!(droplet.name),
            Column::Status => json!(Status::of_droplet(member, context.cluster).text),
            Column::Role => json!(member.role),
            Column::Metric(metric) => json!(Value::new(context, *metric, Some(member)).get()),
            Column::Age => json!(elapsed(droplet.created_at, observed_at(context)).as_secs()),
            Column::Price => json!(droplet.size.price.map(|price| price.monthly)),
            Column::Address => json!(public_address(member)),
            Column::Note => json!(table.note(member)),
            Column::Version => json!(version(member, context)),
        };
        [json!(droplet.id), json!(droplet.name)].into_iter().chain(columns.iter().map(value)).collect()
    };
    Records::new(names, table.members.iter().map(row).collect::<Vec<_>>())
}

/// Returns the metrics that grow with the work of a droplet.
pub fn droplet_metrics() -> impl Iterator<Item = Metric> {
    Metric::ALL
        .into_iter()
        .filter(|metric| metric.scope() == Scope::Droplet && metric.busy() == Busy::High && *metric != Metric::Disk)
}
