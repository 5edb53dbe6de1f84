//! The period that charts show, divided into columns. Columns are aligned to the clock, so that a
//! chart only moves when a column has passed.

use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::config::keymap::KeyAction;
use crate::model::cluster::{Busy, Sample, Series, elapsed, last};
use crate::tui::format::local_time;
use crate::tui::view::{Context, Effect};

/// Samples are connected if they are at most this many intervals apart. A longer break is a gap.
const MAX_DISTANCE: i64 = 2;

/// How many samples before and after a gap are used to estimate the usual sample interval.
const NEIGHBOURS: usize = 4;
const USUAL_DISTANCE_MS: i64 = 120_000;

/// The API's longest usual delay. If the newest sample is older, charts end at the last refresh.
const MAX_DELAY: Duration = Duration::from_secs(300);

/// The periods, in seconds, that charts use when they show less than the selected range.
const STEPS: [u64; 9] = [300, 600, 900, 1800, 3600, 7200, 14_400, 28_800, 57_600];

/// The period that charts show.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Period {
    /// The newest moment.
    pub end: Timestamp,
    /// The length of the period, counted back from `end`.
    pub range: Duration,
}

impl Period {
    /// Returns the selected range before the last refresh, or a shorter one as long as the history
    /// fills only a part of it.
    pub fn new(context: &Context) -> Self {
        let history = &context.cluster.history;
        let selected = context.settings.range;
        let seen_at =
            context.cluster.observation().map_or(context.now, |observation| observation.at);

        // Charts only move when there is a new sample. Each move is sent over the network.
        let newest =
            history.cluster.values().filter_map(Series::last).map(|sample| sample.at).max();
        let end = newest.filter(|at| elapsed(*at, seen_at) < MAX_DELAY).unwrap_or(seen_at);

        let all = history.cluster.values().chain([&history.serving]);
        let first = all.filter_map(|series| series.samples().first()).map(|sample| sample.at).min();
        // The range grows in steps, because growing with each sample would move the whole chart.
        let needed = first.and_then(|first| step_covering(elapsed(first, end)));
        Self { end, range: needed.unwrap_or(selected).min(selected) }
    }

    /// Returns a shorter period in which the time since `start` takes about a third.
    #[must_use]
    pub fn closer_to(self, start: Timestamp) -> Self {
        let step = step_covering(elapsed(start, self.end) * 3);
        Self { range: step.unwrap_or(self.range).min(self.range), ..self }
    }

    fn column_ms(self, columns: usize) -> i64 {
        let columns = i64::try_from(columns.max(1)).unwrap_or(i64::MAX);
        (i64::try_from(self.range.as_millis()).unwrap_or(i64::MAX) / columns).max(1)
    }

    /// Returns the column of a moment. What happened since the newest sample is in the last column.
    pub fn column_of(self, at: Timestamp, columns: usize) -> Option<usize> {
        let length = self.column_ms(columns);
        let back =
            self.end.as_millisecond().div_euclid(length) - at.as_millisecond().div_euclid(length);
        columns.checked_sub(usize::try_from(back.max(0)).ok()? + 1)
    }

    pub fn start_of(self, column: usize, columns: usize) -> Option<Timestamp> {
        let length = self.column_ms(columns);
        let back = i64::try_from(columns.checked_sub(column + 1)?).ok()?;
        let number = self.end.as_millisecond().div_euclid(length) - back;
        Timestamp::from_millisecond(number.saturating_mul(length)).ok()
    }

    /// Returns the time of the busiest sample in the column of a moment, or else that moment. A
    /// cursor that stands there shows the peak that is drawn.
    pub fn peak_near(
        self,
        at: Timestamp,
        columns: usize,
        series: &Series,
        busy: Busy,
    ) -> Timestamp {
        let length = self.column_ms(columns);
        let column = |at: Timestamp| at.as_millisecond().div_euclid(length);
        let within = series.samples().iter().filter(|sample| column(sample.at) == column(at));
        let by_value = |left: &&Sample, right: &&Sample| left.value.total_cmp(&right.value);
        let peak =
            if busy == Busy::High { within.max_by(by_value) } else { within.min_by(by_value) };
        peak.map_or(at, |sample| sample.at)
    }

    /// Returns up to about `count` round times for the labels of the time axis.
    pub fn ticks(self, count: usize, zone: &TimeZone) -> Vec<Timestamp> {
        const MINUTES: [i64; 13] = [1, 2, 5, 10, 15, 30, 60, 120, 240, 480, 720, 1440, 2880];
        let range = i64::try_from(self.range.as_secs()).unwrap_or(i64::MAX);
        let most = i64::try_from(count.max(1)).unwrap_or(i64::MAX);
        let step = MINUTES
            .into_iter()
            .map(|minutes| minutes * 60)
            .find(|step| range / step < most)
            .unwrap_or(range);

        // The times are round in the local zone, not in UTC.
        let offset = i64::from(zone.to_offset(self.end).seconds());
        let local_end = self.end.as_second() + offset;
        let rounded_down = local_end.div_euclid(step) * step;
        let last = rounded_down - offset;
        let ticks = (0..=range / step).map(|number| last - number * step);
        ticks.filter_map(|second| Timestamp::from_second(second).ok()).collect()
    }

    /// Formats a time for the axis, with its weekday if the period is longer than a day.
    pub fn label(self, at: Timestamp, zone: &TimeZone) -> String {
        let format = if self.range.as_secs() > 24 * 3600 { "%a %H:%M" } else { "%H:%M" };
        local_time(at, format, zone)
    }

    /// Returns the busiest value in each column, so that no peak is lost. Straight lines join the
    /// samples, and missing samples leave a gap.
    pub fn values(self, series: &Series, columns: usize, busy: Busy) -> Vec<Option<f64>> {
        self.measured(series, columns, busy, |before, after, at| {
            let share =
                (at - before.at.as_millisecond()) as f64 / distance_ms(&[before, after]) as f64;
            before.value + (after.value - before.value) * share
        })
    }

    /// Like [`Self::values`], but only with values that were measured: a sample is valid until the
    /// next one.
    pub fn peaks(self, series: &Series, columns: usize, busy: Busy) -> Vec<Option<f64>> {
        self.measured(series, columns, busy, |before, _, _| before.value)
    }

    fn measured(
        self,
        series: &Series,
        columns: usize,
        busy: Busy,
        between: fn(Sample, Sample, i64) -> f64,
    ) -> Vec<Option<f64>> {
        let busiest = if busy == Busy::High { f64::max } else { f64::min };
        self.collect(series, columns, busiest, |earlier, later, at_ms| {
            Self::estimate(earlier, later, at_ms, between)
        })
    }

    /// Returns a value for a column without samples from those around it, unless they are too far
    /// apart.
    fn estimate(
        earlier: &[Sample],
        later: &[Sample],
        at_ms: i64,
        between: fn(Sample, Sample, i64) -> f64,
    ) -> Option<f64> {
        let before = *earlier.last()?;
        let max_gap_ms = usual_distance_ms(earlier, later).saturating_mul(MAX_DISTANCE);

        if let Some(&after) = later.first() {
            let is_gap = distance_ms(&[before, after]) > max_gap_ms;
            return if is_gap { None } else { Some(between(before, after, at_ms)) };
        }

        // The newest samples may only be late, so the last value lasts twice as long.
        let age_ms = at_ms - before.at.as_millisecond();
        let is_stale = age_ms > max_gap_ms.saturating_mul(2);
        if is_stale { None } else { Some(before.value) }
    }

    /// Returns the highest value in each column of a series that has a sample for each change.
    pub fn counts(self, series: &Series, columns: usize) -> Vec<Option<f64>> {
        self.collect(series, columns, f64::max, |past, _, _| Some(past.last()?.value))
    }

    /// Returns a value for each column. `pick` chooses between the samples in a column, and `fill`
    /// finds a value for a column without any: from the samples before it, those after it, and its
    /// start.
    fn collect(
        self,
        series: &Series,
        columns: usize,
        pick: fn(f64, f64) -> f64,
        fill: impl Fn(&[Sample], &[Sample], i64) -> Option<f64>,
    ) -> Vec<Option<f64>> {
        let samples = series.samples();
        let length = self.column_ms(columns);
        // Columns are numbered from the Unix epoch, which aligns them to the clock.
        let last_column = self.end.as_millisecond().div_euclid(length);
        let first_column = last_column + 1 - i64::try_from(columns).unwrap_or(0);
        let count_before = |ms| samples.partition_point(|sample| sample.at.as_millisecond() < ms);

        let mut values = Vec::with_capacity(columns);
        for column in first_column..=last_column {
            let start = column.saturating_mul(length);
            let end = start.saturating_add(length);
            let (earlier, later) = samples.split_at(count_before(start));
            let within = later.iter().take_while(|sample| sample.at.as_millisecond() < end);
            let picked = within.map(|sample| sample.value).reduce(pick);
            values.push(picked.or_else(|| fill(earlier, later, start)));
        }
        values
    }
}

/// Returns the value of the sample that covers a moment. A sample is the mean of the time before it.
pub fn value_at(series: &Series, at: Timestamp) -> Option<f64> {
    if let Some(value) = series.at(at) {
        return Some(value);
    }
    let samples = series.samples();
    let (earlier, later) = samples.split_at(samples.partition_point(|sample| sample.at < at));
    Period::estimate(earlier, later, at.as_millisecond(), |_, after, _| after.value)
}

/// Handles the key for a longer or a shorter period. `periods` starts with the shortest.
pub fn next_period<T: Copy + Ord>(
    action: KeyAction,
    periods: &[T],
    current: T,
    set: fn(T) -> Effect,
) -> Effect {
    let (next, end) = if action == KeyAction::LongerRange {
        (periods.iter().find(|period| **period > current), "longest")
    } else {
        (periods.iter().rfind(|period| **period < current), "shortest")
    };
    match next {
        Some(period) => set(*period),
        None => Effect::info(format!("This is the {end} period")),
    }
}

fn step_covering(duration: Duration) -> Option<Duration> {
    STEPS.into_iter().map(Duration::from_secs).find(|step| *step >= duration)
}

/// Returns the usual sample interval around a gap. Older samples are further apart than newer ones,
/// so the side with the longer interval is used.
fn usual_distance_ms(past: &[Sample], future: &[Sample]) -> i64 {
    let sides = [last(past, NEIGHBOURS), &future[..future.len().min(NEIGHBOURS)]];
    let intervals = sides.iter().filter_map(|side| side.windows(2).map(distance_ms).min());
    intervals.max().unwrap_or(USUAL_DISTANCE_MS)
}

fn distance_ms(pair: &[Sample]) -> i64 {
    pair[1].at.as_millisecond() - pair[0].at.as_millisecond()
}

/// Replaces the last value of a chart by the current one, which is written next to it. Earlier
/// values are peaks.
pub fn end_with(mut values: Vec<Option<f64>>, current: Option<f64>) -> Vec<Option<f64>> {
    if current.is_some()
        && let Some(last) = values.last_mut()
    {
        *last = current;
    }
    values
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cluster::Sample;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn series(samples: &[(i64, f64)]) -> Series {
        Series::new(samples.iter().map(|&(second, value)| Sample { at: at(second), value }))
    }

    fn period(end: i64) -> Period {
        Period { end: at(end), range: Duration::from_secs(600) }
    }

    #[test]
    fn columns_show_peaks_and_gaps() {
        let series =
            series(&[(6_000, 1.0), (6_030, 3.0), (6_060, 4.0), (6_300, 5.0), (6_330, 6.0)]);
        let values = period(6_599).values(&series, 10, Busy::High);
        let expected =
            [Some(3.0), Some(4.0), None, None, None, Some(6.0), Some(6.0), Some(6.0), None, None];
        assert_eq!(values, expected);
        assert_eq!(period(6_599).values(&series, 10, Busy::Low)[0], Some(1.0));
        assert_eq!(
            period(6_599).peaks(&series, 40, Busy::High)[..3],
            [Some(1.0), Some(1.0), Some(3.0)],
            "no smoothing"
        );
        assert_eq!(
            period(6_599).counts(&series, 10)[9],
            Some(6.0),
            "a count stays until it changes"
        );
    }

    #[test]
    fn a_chart_only_moves_when_a_column_has_passed() {
        let series = series(&[(6_000, 1.0), (6_060, 2.0), (6_120, 3.0)]);
        assert_eq!(
            period(6_541).values(&series, 10, Busy::High),
            period(6_599).values(&series, 10, Busy::High)
        );
        assert_ne!(
            period(6_599).values(&series, 10, Busy::High),
            period(6_600).values(&series, 10, Busy::High)
        );
    }

    #[test]
    fn lines_join_samples_even_if_the_older_ones_are_coarser() {
        let series = series(&[
            (5_760, 0.0),
            (6_000, 0.0),
            (6_240, 4.0),
            (6_480, 0.0),
            (6_510, 1.0),
            (6_540, 2.0),
        ]);
        let expected = [0.0, 1.0, 2.0, 3.0, 4.0, 3.0, 2.0, 1.0, 1.0, 2.0].map(Some);
        assert_eq!(period(6_599).values(&series, 10, Busy::High), expected);
    }

    #[test]
    fn a_cursor_finds_the_peak_of_its_column_and_the_sample_that_covers_it() {
        let series = series(&[(6_000, 1.0), (6_020, 9.0), (6_040, 2.0), (6_060, 4.0)]);
        let peak_near = |second, busy| period(6_599).peak_near(at(second), 10, &series, busy);
        assert_eq!(peak_near(6_000, Busy::High), at(6_020));
        assert_eq!(peak_near(6_059, Busy::Low), at(6_000));
        assert_eq!(peak_near(6_300, Busy::High), at(6_300));

        let values =
            [5_000, 6_010, 6_020, 6_070, 6_500].map(|second| value_at(&series, at(second)));
        assert_eq!(values, [None, Some(9.0), Some(9.0), Some(4.0), None]);
    }

    #[test]
    fn ticks_are_round_times_of_day() {
        let zone = TimeZone::fixed(jiff::tz::Offset::from_seconds(19_800).unwrap());
        let day = Period { end: at(100_000), range: Duration::from_hours(24) };
        let times: Vec<_> = day
            .ticks(5, &zone)
            .iter()
            .map(|at| at.to_zoned_datetime(zone.clone()).strftime("%H:%M").to_string())
            .collect();
        assert_eq!(times, ["08:00", "00:00", "16:00", "08:00"]);
        assert!(period(6_599).ticks(3, &zone).len() <= 3);
    }

    #[test]
    fn a_column_starts_where_its_values_do() {
        for column in 0..10 {
            let start = period(6_599).start_of(column, 10).unwrap();
            assert_eq!(period(6_599).column_of(start, 10), Some(column));
        }
        assert_eq!(period(6_599).start_of(10, 10), None);
    }
}
