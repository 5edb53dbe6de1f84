//! The words for the traffic, and for how much of it a cluster can take.

use crate::model::policy::{CapacityEstimate, CapacitySource, Fit, Ruler};
use crate::util::text::capitalize;

impl CapacityEstimate {
    /// Returns `470/s of about 630/s`.
    pub fn compare(&self, rate: f64, droplets: usize) -> String {
        format!(
            "{} of about {}",
            format_rate(rate),
            format_estimate(self.total_of(droplets as f64))
        )
    }

    pub fn describe_source(&self, droplets: usize) -> &'static str {
        match self.source(droplets) {
            CapacitySource::Cpu => "estimated from the CPU",
            CapacitySource::LearnedLimit => "by the learned limit",
            CapacitySource::SharedBottleneck => "since more droplets did not help",
        }
    }

    /// Says how much more traffic fits, and how much of that the site has shown.
    pub fn describe_room(&self) -> String {
        let room = capitalize(&self.describe_spare_room());
        let has_room =
            matches!(self.fit(self.traffic.rate, self.serving), Fit::Proven | Fit::Untested);
        if !has_room || self.is_tested(self.total(), self.serving) {
            return room;
        }
        match self.tested_with(self.serving) {
            Some(tested) => format!("{room} (an estimate above {})", format_rate(tested)),
            None => format!("{room} (an estimate)"),
        }
    }

    /// Returns `room for about 65% more traffic`.
    pub fn describe_spare_room(&self) -> String {
        let rate = self.traffic.rate;
        if self.do_visitors_suffer {
            return "no room while visitors suffer".to_owned();
        }

        let factor = self.total() / rate;
        match self.fit(rate, self.serving) {
            Fit::Overloaded => "no room for more traffic".to_owned(),
            Fit::Tight => "hardly any room for more traffic".to_owned(),
            _ if factor >= 10.0 => "room for over 10 times the traffic".to_owned(),
            _ if factor >= 3.0 => format!("room for about {} times the traffic", factor.floor()),
            _ => {
                let percent = ((factor - 1.0) * 20.0).round() * 5.0;
                format!("room for about {percent}% more traffic")
            }
        }
    }
}

impl Ruler {
    pub fn format(&self, value: f64) -> String {
        match self.metric {
            Some(metric) => metric.format(value),
            None => format_rate(value),
        }
    }
}

/// Formats requests per second, with a decimal only if they are few.
pub(crate) fn format_rate(rate: f64) -> String {
    format!("{}/s", format_number(rate))
}

/// Like [`format_rate`], where nothing else says that these are requests.
pub(crate) fn format_requests(rate: f64) -> String {
    format!("{} requests/s", format_number(rate))
}

fn format_number(rate: f64) -> String {
    if rate < 9.95 { format!("{rate:.1}") } else { format!("{rate:.0}") }
}

/// Like [`format_rate`], in two significant digits.
pub(crate) fn format_estimate(rate: f64) -> String {
    let unit = 10_f64.powf(rate.max(1.0).log10().floor() - 1.0);
    format_rate((rate / unit).round() * unit)
}
