//! The columns of the droplet table, and their widths.

use super::{DropletTable, MARK_WIDTH};
use crate::config::column::Column;
use crate::model::cluster::{Member, Metric, Scope, Unit};
use crate::tui::live::Live;
use crate::tui::widgets::value;
use crate::util::amount::dollars;

pub(super) const SPACING: u16 = 2;

/// The narrowest useful chart.
const MIN_CHART_WIDTH: u16 = 10;

const VERSION_WIDTH: u16 = 17;

/// The table width from which age and price fit beside the busiest program.
const WIDE: u16 = 110;

/// Who decides about the columns: the user, or a page.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ColumnSet {
    Chosen,
    Live,
    Account,
}

#[derive(Clone, Copy)]
pub(super) struct SizedColumn {
    pub column: Column,
    pub width: u16,
}

impl DropletTable<'_> {
    /// Returns the columns that fit, with their widths. The first metrics share what is left for
    /// their charts.
    pub(super) fn columns(&self, table_width: u16) -> Vec<SizedColumn> {
        let mut chosen = self.chosen_columns(table_width);
        chosen.retain(|column| *column != Column::Name);
        chosen.insert(0, Column::Name);
        let mut columns: Vec<SizedColumn> = chosen
            .into_iter()
            .map(|column| SizedColumn { column, width: self.min_width(column, table_width) })
            .collect();

        while columns.len() > 1 && total_width(&columns) > table_width {
            columns.pop();
        }
        if self.has_usual_columns() {
            self.make_room_for_chart(&mut columns, table_width);
        }

        let spare = table_width.saturating_sub(total_width(&columns));
        self.widen_for_charts(&mut columns, spare);
        if self.has_usual_columns() && self.has_versions() {
            self.end_with_version(&mut columns);
        }
        columns
    }

    pub(super) fn has_usual_columns(&self) -> bool {
        self.column_set == ColumnSet::Chosen && self.context.settings.columns.is_none()
    }

    /// Drops the last columns until the first chart fits.
    fn make_room_for_chart(&self, columns: &mut Vec<SizedColumn>, table_width: u16) {
        let Some(first) = columns.iter().position(|sized| self.has_chart(sized.column)) else {
            return;
        };
        while columns.len() > first + 1 && total_width(columns) + MIN_CHART_WIDTH > table_width {
            columns.pop();
        }
    }

    /// Gives the room of the last columns to the version, so that the charts stay as they are.
    fn end_with_version(&self, columns: &mut Vec<SizedColumn>) {
        let mut width = 0;
        while width < VERSION_WIDTH + SPACING
            && let Some(last) = columns.last()
            && !matches!(last.column, Column::Name | Column::Status)
            && !self.has_chart(last.column)
        {
            width += last.width + SPACING;
            columns.pop();
        }
        if width > 0 {
            columns.push(SizedColumn { column: Column::Version, width: width - SPACING });
        }
    }

    fn widen_for_charts(&self, columns: &mut [SizedColumn], spare: u16) {
        let mut max_charts = usize::from(spare / MIN_CHART_WIDTH);
        if self.column_set == ColumnSet::Account {
            max_charts = max_charts.min(1);
        }
        let charts: Vec<Column> = columns
            .iter()
            .map(|sized| sized.column)
            .filter(|column| self.has_chart(*column))
            .take(max_charts)
            .collect();

        let chart_width = spare / u16::try_from(charts.len()).unwrap_or(1).max(1);
        for sized in columns {
            if charts.contains(&sized.column) {
                sized.width += chart_width;
            }
        }
    }

    fn has_chart(&self, column: Column) -> bool {
        match column {
            // Disk and memory change too slowly for a chart.
            Column::Metric(Metric::Disk) => false,
            Column::Metric(Metric::Memory) => self.context.settings.columns.is_some(),
            // Outbound traffic only gets a chart if it drives scaling or the user chose it.
            Column::Metric(Metric::OutboundBandwidth) => {
                let mut decisive = self.context.cluster.policy.metrics();
                self.context.settings.columns.is_some()
                    || decisive.any(|it| it == Metric::OutboundBandwidth)
            }
            column => matches!(column, Column::Metric(_)),
        }
    }

    fn min_width(&self, column: Column, table_width: u16) -> u16 {
        match column {
            Column::Name => self.name_width(table_width),
            Column::Status => self.status_width(),
            Column::Role => 5,
            Column::Price => self.price_width(),
            Column::Metric(metric) => value_width(metric),
            Column::Age => 4,
            Column::Address => 15,
            Column::Note if self.column_set == ColumnSet::Account => 21,
            Column::Note => 24,
            Column::Version => VERSION_WIDTH,
            Column::Program if table_width < WIDE => 19,
            Column::Program => 28,
        }
    }

    fn name_width(&self, table_width: u16) -> u16 {
        // Names are host names, so they are ASCII.
        let longest =
            self.members.iter().map(|member| member.droplet.name.len()).max().unwrap_or(0);
        let indent = if self.column_set == ColumnSet::Account { 2 } else { 0 };
        let max_width = (table_width / 4).clamp(8, 28);
        let mark = if self.shows_marks() { MARK_WIDTH } else { 0 };
        u16::try_from(longest + indent).unwrap_or(u16::MAX).clamp(8, max_width) + mark
    }

    /// Returns the width of the status column, which only grows to fit the mark of a suspect.
    fn status_width(&self) -> u16 {
        let marks = self.members.iter().filter_map(|it| self.context.mark_of(it.droplet.id));
        let longest = marks.map(|mark| "! ".len() + mark.len()).max().unwrap_or(0);
        u16::try_from(longest).unwrap_or(u16::MAX).max(11)
    }

    fn price_width(&self) -> u16 {
        let prices = self.members.iter().filter_map(|member| member.droplet.size.price);
        let longest = prices.map(|price| dollars(price.monthly).len()).max().unwrap_or(0);
        u16::try_from(longest).unwrap_or(u16::MAX).max(5)
    }

    fn chosen_columns(&self, width: u16) -> Vec<Column> {
        let [cpu, memory, disk] = [Metric::Cpu, Metric::Memory, Metric::Disk].map(Column::Metric);
        match self.column_set {
            ColumnSet::Chosen => {
                self.context.settings.columns.clone().unwrap_or_else(|| self.usual_columns(width))
            }
            ColumnSet::Live => vec![Column::Status, cpu, memory, disk, Column::Program],
            ColumnSet::Account => match &self.context.state.account {
                Some(account) if account.lacks_metrics() => {
                    vec![Column::Status, Column::Price, Column::Note]
                }
                _ => vec![Column::Status, cpu, memory, disk, Column::Price, Column::Note],
            },
        }
    }

    /// Returns true if live metrics are configured and present. Visiting the Live tab is not enough.
    fn is_live(&self) -> bool {
        self.context.options.is_live && self.context.live.is_some_and(Live::has_samples)
    }

    /// Returns the status, the metrics, the busiest program, age and price.
    fn usual_columns(&self, width: u16) -> Vec<Column> {
        let mut columns = vec![Column::Status];
        columns.extend(self.usual_metrics(width).into_iter().map(Column::Metric));

        let is_live = self.is_live();
        if is_live {
            columns.push(Column::Program);
        }
        if !is_live || width >= WIDE {
            columns.extend([Column::Age, Column::Price]);
        }
        columns
    }

    /// Returns the metrics that decide about scaling, and then CPU, memory, disk and outbound traffic.
    fn usual_metrics(&self, width: u16) -> Vec<Metric> {
        let decisive: Vec<Metric> = self.context.cluster.policy.metrics().collect();

        // In a large cluster, only the metrics that decide are fetched.
        let has_all = self.is_live()
            || self.context.cluster.group.is_some()
            || self.members.iter().all(|member| member.is_sampled);

        let mut wanted = decisive.clone();
        if has_all {
            wanted.push(Metric::Cpu);
            if !decisive.contains(&Metric::FreeMemory) {
                wanted.push(Metric::Memory);
            }
        }
        let mut metrics = Metric::ALL.to_vec();
        metrics.retain(|metric| metric.scope() == Scope::Droplet && wanted.contains(metric));
        // The decisive metrics come first, and CPU leads its group.
        metrics.sort_by_key(|metric| (!decisive.contains(metric), *metric != Metric::Cpu));

        let room = match width {
            ..70 => 1,
            70..WIDE => 2,
            _ => 3,
        };
        metrics.truncate(room);
        if has_all && room > 1 {
            metrics.push(Metric::Disk);
        }
        if has_all
            && width >= self.min_width_with_outbound()
            && !metrics.contains(&Metric::OutboundBandwidth)
            && self.knows_outbound()
        {
            metrics.push(Metric::OutboundBandwidth);
        }
        metrics
    }

    /// Returns the table width from which outbound traffic fits. The program column comes first.
    fn min_width_with_outbound(&self) -> u16 {
        if self.is_live() { WIDE + 30 } else { WIDE }
    }

    /// Returns true if outbound traffic has ever been read, so that its column stays between reads.
    /// It may be missing, because it is only fetched with spare API requests.
    fn knows_outbound(&self) -> bool {
        let metric = Metric::OutboundBandwidth;
        let was_read = |member: &&Member| {
            let past = value::series(self.context.cluster, metric, Some(member));
            member.readings.contains_key(&metric) || past.is_some_and(|series| !series.is_empty())
        };
        self.is_live() || self.members.iter().any(was_read)
    }
}

fn total_width(columns: &[SizedColumn]) -> u16 {
    let with_spacing: u16 = columns.iter().map(|sized| sized.width + SPACING).sum();
    with_spacing.saturating_sub(SPACING)
}

/// Returns the width of a value in front of its chart, with the sign of an outdated one.
pub(super) fn value_width(metric: Metric) -> u16 {
    match metric.unit() {
        Unit::Percent => 5,
        Unit::Plain => 6,
        Unit::Megabytes => 8,
        _ => 10,
    }
}
