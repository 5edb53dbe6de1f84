//! The columns of the droplet table.

use crate::model::cluster::{Metric, Scope};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Column {
    /// The droplet's name. Always the first column.
    Name,
    /// The droplet's status, such as "healthy" or "draining".
    Status,
    /// The droplet's role: base, clone or unmanaged (`guest`).
    Role,
    /// A metric, as a chart if there is room.
    Metric(Metric),
    /// The time since the droplet was created.
    Age,
    /// The monthly price.
    Price,
    /// The droplet's public IP address.
    Address,
    /// How the droplet differs from the others.
    Note,
    /// The snapshot that the droplet runs.
    Version,
    /// The droplet's busiest program, while live metrics are read.
    Program,
}

impl Column {
    /// Returns all columns except the name, in their default order.
    pub fn all() -> Vec<Self> {
        let metrics = Metric::ALL
            .into_iter()
            .filter(|metric| metric.scope() == Scope::Droplet && *metric != Metric::Disk)
            .map(Self::Metric);

        let mut columns = vec![Self::Status, Self::Role];
        columns.extend(metrics);
        columns.extend([
            Self::Age,
            Self::Price,
            Self::Address,
            Self::Note,
            Self::Version,
            Self::Metric(Metric::Disk),
            Self::Program,
        ]);
        columns
    }

    /// Returns the column's place in the default order, in which the name has place 0.
    fn default_position(self) -> usize {
        Self::all().iter().position(|column| *column == self).map_or(0, |index| index + 1)
    }

    /// Returns the column's name in the configuration.
    pub fn key(self) -> &'static str {
        match self {
            Self::Name => "name",
            Self::Status => "status",
            Self::Role => "role",
            Self::Metric(metric) => metric.key(),
            Self::Age => "age",
            Self::Price => "price",
            Self::Address => "address",
            Self::Note => "note",
            Self::Version => "version",
            Self::Program => "program",
        }
    }

    /// Returns the column with this name in the configuration.
    pub(crate) fn from_key(key: &str) -> Option<Self> {
        Self::all().into_iter().chain([Self::Name]).find(|column| column.key() == key)
    }

    pub fn title(self) -> &'static str {
        match self {
            Self::Name => "NAME",
            Self::Status => "STATUS",
            Self::Role => "ROLE",
            Self::Metric(metric) => metric.short_title(),
            Self::Age => "AGE",
            Self::Price => "$/MO",
            Self::Address => "ADDRESS",
            Self::Note => "NOTE",
            Self::Version => "VERSION",
            Self::Program => "BUSIEST",
        }
    }

    pub fn describe(self) -> &'static str {
        match self {
            Self::Name => "name",
            Self::Status => "status and health",
            Self::Role => "base, clone or guest (unmanaged)",
            Self::Metric(metric) => metric.title(),
            Self::Age => "age",
            Self::Price => "monthly price",
            Self::Address => "public IP address",
            Self::Note => "how it differs from the others",
            Self::Version => "snapshot that it runs",
            Self::Program => "busiest program, while live",
        }
    }
}

/// Removes a column from the visible ones, or inserts it where it stands by default.
pub fn toggle(visible: &mut Vec<Column>, column: Column) {
    if visible.contains(&column) {
        visible.retain(|other| *other != column);
        return;
    }

    let position = column.default_position();
    let next = visible.iter().position(|other| other.default_position() > position);
    visible.insert(next.unwrap_or(visible.len()), column);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_column_is_found_by_its_key() {
        for column in Column::all() {
            assert_eq!(Column::from_key(column.key()), Some(column));
        }
        assert_eq!(Column::from_key("name"), Some(Column::Name));
        assert_eq!(Column::from_key("requests"), None, "it is a metric of the load balancer");
    }

    #[test]
    fn a_column_is_inserted_at_its_default_position() {
        let mut visible = vec![Column::Price, Column::Role];
        toggle(&mut visible, Column::Age);
        assert_eq!(visible, [Column::Age, Column::Price, Column::Role]);
        toggle(&mut visible, Column::Address);
        toggle(&mut visible, Column::Price);
        assert_eq!(visible, [Column::Age, Column::Role, Column::Address]);
    }
}
