//! The words for what visitors suffer.

use crate::model::cluster::Metric;
use crate::model::policy::Harm;

impl Harm {
    pub fn title(self) -> &'static str {
        match self {
            Self::Down => "Down",
            Self::Errors { .. } | Self::UnusualErrors { .. } => "Requests fail",
            Self::Overloaded { .. } => "Overloaded",
            Self::Slow { .. } => "Slow responses",
        }
    }

    /// Formats a share of errors, which is never rounded to zero.
    pub fn format_error_share(percent: f64) -> String {
        if percent < 0.1 { format!("{percent:.2}%") } else { Metric::Errors.format(percent) }
    }

    pub fn evidence(self) -> String {
        match self {
            Self::Down => "No droplet is serving".to_owned(),
            Self::Errors { percent, are_unanswered }
            | Self::UnusualErrors { percent, are_unanswered } => {
                let what = if are_unanswered { "unanswered" } else { "errors" };
                format!("{} {what}", Self::format_error_share(percent))
            }
            Self::Overloaded { cpu_percent, is_expected } => {
                let trend = if is_expected { "will be " } else { "" };
                format!("CPU {trend}{}", Metric::Cpu.format(cpu_percent))
            }
            Self::Slow { response_ms } => {
                let metric = Metric::ResponseTime;
                format!("{} {}", metric.title(), metric.format(response_ms))
            }
        }
    }
}
