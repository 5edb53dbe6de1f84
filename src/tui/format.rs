//! Formats names, times and amounts of money for the screen.

use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::model::cluster::{Bill, Cost, Size, format_duration};
use crate::util::amount::dollars;
pub(crate) use crate::util::text::{fit, fit_name};

/// Shown instead of an unknown value, which is never 0.
pub const UNKNOWN: &str = "—";

pub fn local_time(at: Timestamp, format: &str, zone: &TimeZone) -> String {
    at.to_zoned_datetime(zone.clone()).strftime(format).to_string()
}

pub fn clock(at: Timestamp, zone: &TimeZone) -> String {
    local_time(at, "%H:%M:%S", zone)
}

/// Formats the time of an event in 8 columns: today and last night with seconds, earlier with the
/// weekday.
pub fn clock_or_day(at: Timestamp, now: Timestamp, zone: &TimeZone) -> String {
    const RECENT_S: i64 = 12 * 3600;
    let is_recent = now.as_second() - at.as_second() < RECENT_S;
    let [at, now] = [at, now].map(|time| time.to_zoned_datetime(zone.clone()));
    at.strftime(if is_recent || at.date() == now.date() { "%H:%M:%S" } else { "%a%H:%M" })
        .to_string()
}

pub fn date(at: Timestamp, zone: &TimeZone) -> String {
    local_time(at, "%Y-%m-%d %H:%M:%S %Z", zone)
}

/// Formats an age in one unit, and below a minute in steps of five seconds, so that it rarely
/// changes.
pub fn age(age: Duration) -> String {
    const MINUTE: u64 = 60;
    const HOUR: u64 = 60 * MINUTE;
    const DAY: u64 = 24 * HOUR;
    const TWO_DAYS: u64 = 2 * DAY;

    let seconds = age.as_secs();
    let step = match seconds {
        0..MINUTE => 5,
        MINUTE..HOUR => MINUTE,
        HOUR..TWO_DAYS => HOUR,
        _ => DAY,
    };
    let rounded = seconds / step * step;
    match rounded {
        0 => "<5s".to_owned(),
        DAY..TWO_DAYS => format!("{}h", rounded / HOUR),
        _ => format_duration(Duration::from_secs(rounded)),
    }
}

/// Formats a monthly cost. A lower bound starts with `≥`.
pub fn monthly(cost: &Cost) -> String {
    format!("{}{}", if cost.unknown > 0 { "≥" } else { "" }, dollars(cost.monthly))
}

pub fn monthly_price(size: &Size) -> String {
    size.price.map_or(UNKNOWN.to_owned(), |price| format!("{}/mo", dollars(price.monthly)))
}

/// Formats an amount of a bill. A lower bound starts with `≥`.
pub fn at_least(bill: &Bill, amount: f64) -> String {
    format!("{}{}", if bill.is_complete { "" } else { "≥" }, dollars(amount.round()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_events_of_last_night_keep_their_seconds() {
        let at = "2026-12-26T23:22:05Z".parse().unwrap();
        let format = |now: &str| clock_or_day(at, now.parse().unwrap(), &TimeZone::UTC);
        assert_eq!(
            [format("2026-12-27T08:00:00Z"), format("2026-12-27T18:00:00Z")],
            ["23:22:05", "Sat23:22"]
        );
    }

    #[test]
    fn ages_rarely_change() {
        let ages = [4, 9, 59, 60, 179, 3600, 47 * 3600, 48 * 3600]
            .map(|seconds| age(Duration::from_secs(seconds)));
        assert_eq!(ages, ["<5s", "5s", "55s", "1m", "2m", "1h", "47h", "2d"]);
    }

    #[test]
    fn a_cost_says_when_it_is_a_lower_bound() {
        assert_eq!(monthly(&Cost { hourly: 0.1, monthly: 18.0, unknown: 1 }), "≥$18");
    }
}
