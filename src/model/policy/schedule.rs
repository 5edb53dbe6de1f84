//! Limits that depend on the day and time.

use std::fmt;
use std::ops::Range;

use jiff::civil::{DateTime, Time, Weekday};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan, ZonedDateTime};
use serde::Serialize;

use super::Policy;
use crate::model::cluster::{Observation, TemporaryLimits};

/// The minimum and maximum number of droplets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Limits {
    pub min: usize,
    pub max: usize,
}

/// Limits by day and time.
#[derive(Debug, Clone, PartialEq)]
pub struct Schedule {
    pub(crate) time_zone: TimeZone,
    /// The entries, in any order.
    pub entries: Vec<ScheduleEntry>,
}

/// Limits for a period.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScheduleEntry {
    /// The period in which these limits apply.
    pub period: SchedulePeriod,
    /// The minimum number of droplets. `None` keeps the one that would apply otherwise.
    pub min: Option<usize>,
    /// The maximum number of droplets. `None` keeps the one that would apply otherwise.
    pub max: Option<usize>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SchedulePeriod {
    /// From a time of certain weekdays until the next weekly entry starts, even on another day.
    Weekly {
        /// The weekdays on which the period starts.
        days: Vec<Weekday>,
        time: Time,
    },
    /// Between two dates. This takes precedence over weekly entries.
    Dates { from: DateTime, until: DateTime },
}

impl fmt::Display for Limits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [min, max] = [self.min, self.max].map(|count| {
            if count == TemporaryLimits::OPEN {
                "as scheduled".to_owned()
            } else {
                count.to_string()
            }
        });
        write!(f, "min {min}, max {max}")
    }
}

impl Default for Schedule {
    fn default() -> Self {
        Self { time_zone: TimeZone::UTC, entries: Vec::new() }
    }
}

impl Schedule {
    /// Formats a time in the time zone of the schedule.
    pub fn format(&self, at: Timestamp) -> String {
        at.to_zoned_datetime(self.time_zone.clone()).strftime("%a %Y-%m-%d %H:%M %Z").to_string()
    }

    /// Returns the weekly entries that start within the week before and after `now`, oldest first.
    fn starts(&self, now: Timestamp) -> Vec<(Timestamp, &ScheduleEntry)> {
        let today = now.to_zoned_datetime(self.time_zone.clone()).date();
        let mut found = Vec::new();
        for date in (-8..=8).filter_map(|days: i32| today.checked_add(days.days()).ok()) {
            for entry in &self.entries {
                let SchedulePeriod::Weekly { days, time } = &entry.period else { continue };
                if days.contains(&date.weekday()) {
                    // If daylight saving skips the time, the entry starts later. If it repeats the
                    // time, the entry starts the first time.
                    let local = date.to_datetime(*time);
                    if let Ok(start) = local.to_zoned_datetime(self.time_zone.clone()) {
                        found.push((start.timestamp(), *time, entry));
                    }
                }
            }
        }

        // If daylight saving makes two entries start together, the one with the later time wins.
        found.sort_by_key(|(at, time, _)| (*at, *time));
        found.into_iter().map(|(at, _, entry)| (at, entry)).collect()
    }

    /// Returns the entries for dates, with their start and end.
    fn dates(&self) -> impl Iterator<Item = (Range<Timestamp>, &ScheduleEntry)> {
        let resolve =
            |time: DateTime| Some(time.to_zoned_datetime(self.time_zone.clone()).ok()?.timestamp());
        self.entries.iter().filter_map(move |entry| match entry.period {
            SchedulePeriod::Dates { from, until } => Some((resolve(from)?..resolve(until)?, entry)),
            SchedulePeriod::Weekly { .. } => None,
        })
    }
}

impl Policy {
    /// Returns the limits of an entry, and takes those that it does not set from `limits`.
    fn limits_with(entry: &ScheduleEntry, limits: Limits) -> Limits {
        Limits { min: entry.min.unwrap_or(limits.min), max: entry.max.unwrap_or(limits.max) }
    }

    fn usual_limits(&self) -> Limits {
        Limits { min: self.min, max: self.max }
    }

    /// Returns all limits of the configuration, whenever they apply.
    pub(crate) fn all_limits(&self) -> impl Iterator<Item = Limits> {
        let usual = self.usual_limits();
        let scheduled =
            self.schedule.entries.iter().map(move |entry| Self::limits_with(entry, usual));
        std::iter::once(usual).chain(scheduled)
    }

    /// Returns the policy with the limits that apply to the cluster now.
    #[must_use]
    pub fn in_force(&self, observation: &Observation) -> Self {
        let Limits { min, max } = self.limits_at(observation.at, observation.temporary_limits());
        let schedule = Schedule { time_zone: self.schedule.time_zone.clone(), entries: Vec::new() };
        Self { min, max, schedule, ..self.clone() }
    }

    /// Returns a schedule with the same effect that does not depend on `min` and `max`, so that it
    /// stays true beside the limits in force.
    pub(crate) fn explicit_schedule(&self) -> Schedule {
        let mut schedule = self.schedule.clone();
        let is_weekly =
            |entry: &ScheduleEntry| matches!(entry.period, SchedulePeriod::Weekly { .. });
        let has_only_dates =
            !schedule.entries.is_empty() && !schedule.entries.iter().any(is_weekly);
        if has_only_dates {
            // A single weekly entry applies all week.
            let period = SchedulePeriod::Weekly { days: vec![Weekday::Monday], time: Time::MIN };
            schedule.entries.push(ScheduleEntry { period, min: None, max: None });
        }

        for entry in schedule.entries.iter_mut().filter(|entry| is_weekly(entry)) {
            entry.min.get_or_insert(self.min);
            entry.max.get_or_insert(self.max);
        }
        schedule
    }

    /// Returns the limits that the configuration sets for this time.
    pub fn limits(&self, now: Timestamp) -> Limits {
        self.limits_at(now, None)
    }

    fn scheduled_limits(&self, now: Timestamp) -> Limits {
        let mut limits = self.usual_limits();
        let weekly = self.schedule.starts(now);
        if let Some((_, entry)) = weekly.iter().rfind(|(start, _)| *start <= now) {
            limits = Self::limits_with(entry, limits);
        }
        for (period, entry) in self.schedule.dates() {
            if period.contains(&now) {
                limits = Self::limits_with(entry, limits);
            }
        }
        limits
    }

    /// Returns the limits at this time if nobody changes them.
    fn limits_at(&self, at: Timestamp, temporary: Option<&TemporaryLimits>) -> Limits {
        let Limits { mut min, mut max } = self.scheduled_limits(at);
        if let Some(temporary) = temporary
            && at < temporary.until
        {
            (min, max) = temporary.or(min, max);
        }
        Limits { min: min.min(max), max }
    }

    /// Returns the next limits of the cluster, and when they start.
    pub(crate) fn next_limits(&self, observation: &Observation) -> Option<(ZonedDateTime, Limits)> {
        let now = observation.at;
        let temporary = observation.temporary_limits();

        let current = self.limits_at(now, temporary);
        for at in self.possible_changes(observation) {
            let limits = self.limits_at(at, temporary);
            if limits != current {
                return Some((at.to_zoned_datetime(self.schedule.time_zone.clone()), limits));
            }
        }
        None
    }

    /// Returns the future times at which the limits may change, earliest first.
    fn possible_changes(&self, observation: &Observation) -> Vec<Timestamp> {
        let now = observation.at;
        let mut changes: Vec<Timestamp> =
            self.schedule.starts(now).into_iter().map(|(at, _)| at).collect();
        for (period, _) in self.schedule.dates() {
            changes.extend([period.start, period.end]);
        }
        if let Some(temporary) = observation.temporary_limits() {
            changes.push(temporary.until);
        }
        changes.retain(|at| *at > now);
        changes.sort();
        changes
    }
}

#[cfg(test)]
mod tests {
    use jiff::civil::time;

    use super::*;

    const WORKDAYS: [Weekday; 5] =
        [Weekday::Monday, Weekday::Tuesday, Weekday::Wednesday, Weekday::Thursday, Weekday::Friday];

    fn entry(days: &[Weekday], time: Time, min: usize) -> ScheduleEntry {
        ScheduleEntry {
            period: SchedulePeriod::Weekly { days: days.to_vec(), time },
            min: Some(min),
            max: None,
        }
    }

    fn policy(zone: &str, entries: Vec<ScheduleEntry>) -> Policy {
        let schedule = Schedule { time_zone: TimeZone::get(zone).unwrap(), entries };
        Policy { min: 1, max: 9, schedule, ..Policy::default() }
    }

    fn date_time(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    fn min(policy: &Policy, now: &str) -> usize {
        policy.limits(now.parse().unwrap()).min
    }

    #[test]
    fn an_entry_is_valid_until_the_next_one_begins() {
        let policy = policy(
            "UTC",
            vec![entry(&WORKDAYS, time(8, 0, 0, 0), 4), entry(&WORKDAYS, time(20, 0, 0, 0), 2)],
        );
        // 2025-11-24 is a Monday.
        for (now, expected) in [
            ("2025-11-24T07:59:59Z", 2),
            ("2025-11-24T08:00:00Z", 4),
            ("2025-11-24T20:00:00Z", 2),
            ("2025-11-25T00:00:00Z", 2),
            ("2025-11-29T12:00:00Z", 2),
            ("2025-12-01T08:00:00Z", 4),
        ] {
            assert_eq!(min(&policy, now), expected, "{now}");
        }
        let next = |now: &str| {
            let observation = Observation::empty(now.parse().unwrap());
            policy
                .next_limits(&observation)
                .map(|(at, limits)| (at.timestamp().to_string(), limits.min))
        };
        assert_eq!(next("2025-11-24T08:00:00Z"), Some(("2025-11-24T20:00:00Z".to_owned(), 2)));
        assert_eq!(next("2025-11-28T21:00:00Z"), Some(("2025-12-01T08:00:00Z".to_owned(), 4)));
    }

    #[test]
    fn without_another_entry_the_limits_never_change() {
        let weekly = policy("UTC", vec![entry(&[Weekday::Monday], Time::midnight(), 3)]);
        let sunday = "2025-11-30T23:59:59Z";
        assert_eq!(
            (
                min(&weekly, sunday),
                weekly.next_limits(&Observation::empty(sunday.parse().unwrap()))
            ),
            (3, None)
        );
        assert_eq!(min(&policy("UTC", Vec::new()), sunday), 1);
    }

    #[test]
    fn dates_and_temporary_limits_take_precedence() {
        let date = |text: &str| text.parse().unwrap();
        let friday = SchedulePeriod::Dates {
            from: date("2025-11-28 00:00"),
            until: date("2025-11-29 06:00"),
        };
        let friday = ScheduleEntry { period: friday, min: None, max: Some(30) };
        let policy = policy("UTC", vec![entry(&WORKDAYS, time(8, 0, 0, 0), 4), friday]);
        let mut observation = Observation::empty(date_time("2025-11-27T12:00:00Z"));
        let next = |observation: &Observation| {
            policy
                .next_limits(observation)
                .map(|(at, Limits { min, max })| (at.timestamp(), min, max))
        };
        assert_eq!(next(&observation), Some((date_time("2025-11-28T00:00:00Z"), 4, 30)));
        observation.at = date_time("2025-11-28T09:00:00Z");
        assert_eq!(
            policy.limits(observation.at),
            Limits { min: 4, max: 30 },
            "the weekly minimum still applies"
        );
        assert_eq!(next(&observation), Some((date_time("2025-11-29T06:00:00Z"), 4, 9)));
        let until = date_time("2025-12-24T00:00:00Z");
        observation.limits = vec![TemporaryLimits { at: observation.at, until, min: 2, max: 3 }];
        assert_eq!((policy.in_force(&observation).min, policy.in_force(&observation).max), (2, 3));
        assert_eq!(next(&observation), Some((until, 4, 9)));
        observation.at = until;
        assert_eq!(policy.in_force(&observation).max, 9);
    }

    #[test]
    fn times_follow_daylight_saving_and_the_day_of_the_time_zone() {
        let daily = |hour, min| {
            entry(
                &[WORKDAYS.as_slice(), &[Weekday::Saturday, Weekday::Sunday]].concat(),
                time(hour, 0, 0, 0),
                min,
            )
        };
        let day = policy("Europe/Berlin", vec![daily(8, 4), daily(20, 2)]);
        for (now, expected) in [
            // Winter time.
            ("2026-03-28T06:59:59Z", 2),
            ("2026-03-28T07:00:00Z", 4),
            // Summer time.
            ("2026-03-29T05:59:59Z", 2),
            ("2026-03-29T06:00:00Z", 4),
        ] {
            assert_eq!(min(&day, now), expected, "{now}");
        }
        let monday = policy(
            "Asia/Tokyo",
            vec![
                entry(&[Weekday::Monday], Time::midnight(), 5),
                entry(&[Weekday::Tuesday], Time::midnight(), 1),
            ],
        );
        assert_eq!(
            ["2025-11-23T14:59:59Z", "2025-11-23T15:00:00Z", "2025-11-24T15:00:00Z"]
                .map(|now| min(&monday, now)),
            [1, 5, 1]
        );
    }

    #[test]
    fn a_time_that_daylight_saving_skips_or_repeats_begins_once() {
        let sunday = |hour, minute, min| entry(&[Weekday::Sunday], time(hour, minute, 0, 0), min);
        let night = policy("Europe/Berlin", vec![sunday(2, 30, 4), sunday(3, 30, 2)]);
        // On 2026-03-29, 02:30 becomes 03:30, so that the later entry wins immediately.
        assert_eq!(
            ["2026-03-29T01:29:59Z", "2026-03-29T01:30:00Z"].map(|now| min(&night, now)),
            [2, 2]
        );
        // On 2026-10-25, 02:30 happens at 00:30Z and 01:30Z.
        assert_eq!(
            ["2026-10-25T00:30:00Z", "2026-10-25T01:30:00Z", "2026-10-25T02:30:00Z"]
                .map(|now| min(&night, now)),
            [4, 4, 2]
        );
    }
}
