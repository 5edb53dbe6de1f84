//! The dotted lines in the chart of a metric, and what they are called.

use crate::model::cluster::Metric;
use crate::tui::theme::MetricLimits;

pub struct Guide {
    pub value: f64,
    /// What is written into the line.
    pub name: &'static str,
    /// What the border says in front of the value.
    pub before_value: &'static str,
}

impl Guide {
    /// Returns the guides of a metric. Of two in one row, the chart shows the number of the last.
    pub fn all(limits: &MetricLimits) -> Vec<Self> {
        let mut guides = Vec::new();
        if let Some(value) = limits.down {
            guides.push(Self { value, name: "scale down", before_value: "scales down at" });
        }

        let only_warns = matches!(limits.metric, Metric::Errors | Metric::Disk);
        guides.extend(match (limits.up, limits.target) {
            (Some(value), _) if only_warns => {
                Some(Self { value, name: "warning level", before_value: "warns at" })
            }
            (Some(value), _) => {
                Some(Self { value, name: "scale up", before_value: "scales up at" })
            }
            (None, Some(value)) => Some(Self { value, name: "target", before_value: "target" }),
            (None, None) => None,
        });
        guides
    }
}
