//! The columns of the droplet table, and their widths.

use super::DropletTable;
use crate::config::column::Column;
use crate::model::cluster::{Metric, Scope, Unit, dollars};
use crate::util::sort::Sort;

/// The space between two columns.
pub(super) const SPACING: u16 = 2;

/// The narrowest useful chart.
const MIN_CHART_WIDTH: u16 = 10;

/// In a narrower table, the busiest program takes the place of age and price.
const WIDE: u16 = 110;

/// Who decides about the columns: the user, or a page.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ColumnSet {
    Chosen,
    Live,
    Account,
}

impl DropletTable<'_> {
    /// Returns the columns that fit, with their widths. The first metrics share what is left for
    /// their charts.
    pub(super) fn columns(&self, width: u16) -> Vec<(Column, u16)> {
        // Names are host names, so they are ASCII.
        let longest =
            self.members.iter().map(|member| member.droplet.name.len()).max().unwrap_or(0);
        let is_account = self.column_set == ColumnSet::Account;
        let name = u16::try_from(longest + 2 * usize::from(is_account))
            .unwrap_or(u16::MAX)
            .clamp(8, (width / 4).clamp(8, 28));
        let prices = self.members.iter().filter_map(|member| member.droplet.size.price);
        let price = prices.map(|price| dollars(price.monthly).len()).fold(5, usize::max);
        let fixed = |column: &Column| match column {
            Column::Name => name,
            Column::Status => 11,
            Column::Role => 5,
            Column::Price => u16::try_from(price).unwrap_or(u16::MAX),
            Column::Metric(metric) => value_width(*metric),
            Column::Age => 4,
            Column::Address => 15,
            Column::Note if is_account => 21,
            Column::Note => 24,
            Column::Version => 17,
            Column::Program if width < WIDE => 19,
            Column::Program => 28,
        };
        let mut columns = self.chosen_columns(width);
        columns.retain(|column| *column != Column::Name);
        columns.insert(0, Column::Name);
        let total =
            |columns: &[Column]| columns.iter().map(|column| fixed(column) + SPACING).sum::<u16>();
        while columns.len() > 1 && total(&columns) > width + SPACING {
            columns.pop();
        }
        let left = (width + SPACING).saturating_sub(total(&columns));
        // These change too slowly for a chart.
        let has_chart = |column: &&Column| match column {
            Column::Metric(Metric::Disk) => false,
            Column::Metric(Metric::Memory) => self.context.settings.columns.is_some(),
            column => matches!(column, Column::Metric(_)),
        };
        let most = (left / MIN_CHART_WIDTH).min(if is_account { 1 } else { u16::MAX });
        let charts: Vec<&Column> = columns.iter().filter(has_chart).take(most.into()).collect();
        let share = left / u16::try_from(charts.len()).unwrap_or(1).max(1);
        columns
            .iter()
            .map(|column| {
                (*column, fixed(column) + if charts.contains(&column) { share } else { 0 })
            })
            .collect()
    }

    fn chosen_columns(&self, width: u16) -> Vec<Column> {
        let metrics = [Metric::Cpu, Metric::Memory, Metric::Disk].map(Column::Metric).into_iter();
        match self.column_set {
            ColumnSet::Chosen => {
                self.context.settings.columns.clone().unwrap_or_else(|| self.usual_columns(width))
            }
            ColumnSet::Live => {
                [Column::Status].into_iter().chain(metrics).chain([Column::Program]).collect()
            }
            ColumnSet::Account => {
                let has_metrics = !self
                    .context
                    .state
                    .account
                    .as_ref()
                    .is_some_and(|account| account.lacks_metrics());
                [Column::Status]
                    .into_iter()
                    .chain(metrics.filter(|_| has_metrics))
                    .chain([Column::Price, Column::Note])
                    .collect()
            }
        }
    }

    /// Returns the status, the metrics, the busiest program, age and price.
    fn usual_columns(&self, width: u16) -> Vec<Column> {
        let is_live = self.context.live.is_some();
        let has_price = !is_live || width >= WIDE;
        std::iter::once(Column::Status)
            .chain(self.has_versions().then_some(Column::Version))
            .chain((!self.outliers.is_empty()).then_some(Column::Note))
            .chain(self.usual_metrics(width).into_iter().map(Column::Metric))
            .chain(is_live.then_some(Column::Program))
            .chain([Column::Age, Column::Price].into_iter().filter(|_| has_price))
            .collect()
    }

    /// Returns the metrics that decide about scaling, and then CPU, memory and disk.
    fn usual_metrics(&self, width: u16) -> Vec<Metric> {
        let decisive: Vec<Metric> = self.context.cluster.policy.metrics().collect();
        let is_basic = |metric: &Metric| match metric {
            Metric::Cpu => true,
            Metric::Memory => !decisive.contains(&Metric::FreeMemory),
            _ => false,
        };
        // In a large cluster, only the metrics that decide are fetched.
        let has_all = self.context.live.is_some()
            || self.context.cluster.group.is_some()
            || self.members.iter().all(|member| member.is_sampled);
        let is_shown = |metric: &Metric| {
            metric.scope() == Scope::Droplet
                && (decisive.contains(metric) || is_basic(metric) && has_all)
        };
        let room = match width {
            ..70 => 1,
            70..WIDE => 2,
            _ => 3,
        };
        let mut metrics: Vec<Metric> = Metric::ALL.into_iter().filter(is_shown).collect();
        metrics.stable_sort_by_key(|metric| (!decisive.contains(metric), *metric != Metric::Cpu));
        metrics.truncate(room);
        metrics.extend((has_all && room > 1).then_some(Metric::Disk));
        metrics
    }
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
