//! The period that charts show, divided into columns. Columns are aligned to the clock, so that a
//! chart only moves when a column has passed.
//!
//! A sample is the mean of the time before it, so it is drawn as a step over that time. Samples
//! arrive late, and the time since the newest one stays empty.

use std::ops::Range;
use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::config::keymap::KeyAction;
use crate::model::cluster::{Busy, Sample, Series, elapsed, last};
use crate::tui::format::local_time;
use crate::tui::view::{Context, Effect};

/// A sample reaches back to the previous one if they are at most this many intervals apart. A longer
/// break is a gap.
const MAX_DISTANCE: i64 = 2;

/// How many samples before and after a gap are used to estimate the usual sample interval.
const NEIGHBOURS: usize = 4;
const USUAL_DISTANCE_MS: i64 = 120_000;

/// The fewest samples that a shortened period has room for. The newest two may not have arrived yet.
const MIN_SAMPLES: u32 = 7;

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

        // Charts move at most four times for each sample, because each move is sent over the network.
        let rounded = round_down(seen_at, context.cluster.policy.metrics_step / 4);
        let end = newest_sample_at(context).map_or(rounded, |newest| newest.max(rounded));

        let all = history.cluster.values().chain([&history.serving]);
        let first = all.filter_map(|series| series.samples().first()).map(|sample| sample.at).min();
        // The range grows in steps, because growing with each sample would move the whole chart.
        let needed = first.and_then(|first| step_covering(elapsed(first, end)));
        Self { end, range: needed.unwrap_or(selected).min(selected) }
    }

    /// Returns a shorter period in which the time since `start` takes up to a third.
    #[must_use]
    pub fn closer_to(self, start: Timestamp, sample_interval: Duration) -> Self {
        let needed = (elapsed(start, self.end) * 3).max(sample_interval * MIN_SAMPLES);
        Self { range: step_covering(needed).unwrap_or(self.range).min(self.range), ..self }
    }

    /// Returns the column in which a cursor starts: the last one that has a sample.
    pub fn newest_column(self, columns: usize, context: &Context) -> usize {
        let covered = |at: Timestamp| at.checked_sub(Duration::from_millis(1)).ok();
        let newest = newest_sample_at(context).and_then(covered);
        newest.and_then(|at| self.column_of(at, columns)).unwrap_or(columns.saturating_sub(1))
    }

    fn column_ms(self, columns: usize) -> i64 {
        let columns = i64::try_from(columns.max(1)).unwrap_or(i64::MAX);
        (i64::try_from(self.range.as_millis()).unwrap_or(i64::MAX) / columns).max(1)
    }

    /// Returns the column of a moment. What happened after the period is in the last column.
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

    /// Returns a time in the column of a moment that the column's busiest sample covers, or else
    /// that moment. A cursor that stands there shows the peak that is drawn.
    pub fn peak_near(
        self,
        at: Timestamp,
        columns: usize,
        series: &Series,
        busy: Busy,
    ) -> Timestamp {
        let length = self.column_ms(columns);
        let start = at.as_millisecond().div_euclid(length) * length;
        let column = start..start + length;
        let Some(peak) = busiest_within(series.samples(), &column, busy) else { return at };
        if peak.at.as_millisecond() < column.end {
            return peak.at;
        }
        if value_at(series, at) == Some(peak.value) {
            return at;
        }
        Timestamp::from_millisecond(column.end - 1).unwrap_or(at)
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

    /// Returns the value of the busiest sample that covers a part of each column, so that no peak is
    /// lost. Missing samples leave a gap.
    pub fn values(self, series: &Series, columns: usize, busy: Busy) -> Vec<Option<f64>> {
        let value = |column| Some(busiest_within(series.samples(), &column, busy)?.value);
        self.columns_ms(columns).map(value).collect()
    }

    /// Returns the highest value in each column of a series that has a sample for each change.
    pub fn counts(self, series: &Series, columns: usize) -> Vec<Option<f64>> {
        let samples = series.samples();
        let mut counts = Vec::with_capacity(columns);
        for column in self.columns_ms(columns) {
            let first = samples.partition_point(|it| it.at.as_millisecond() < column.start);
            let (earlier, later) = samples.split_at(first);
            let within = later.iter().take_while(|it| it.at.as_millisecond() < column.end);
            let highest = within.map(|sample| sample.value).reduce(f64::max);
            counts.push(highest.or(earlier.last().map(|sample| sample.value)));
        }
        counts
    }

    /// Returns the time of each column, in milliseconds.
    fn columns_ms(self, columns: usize) -> impl Iterator<Item = Range<i64>> {
        let length = self.column_ms(columns);
        // Columns are numbered from the Unix epoch, which aligns them to the clock.
        let last = self.end.as_millisecond().div_euclid(length);
        let first = last + 1 - i64::try_from(columns).unwrap_or(0);
        (first..=last).map(move |it| it.saturating_mul(length)..(it + 1).saturating_mul(length))
    }
}

fn newest_sample_at(context: &Context) -> Option<Timestamp> {
    context.cluster.history.cluster.values().filter_map(Series::last).map(|it| it.at).max()
}

fn round_down(at: Timestamp, unit: Duration) -> Timestamp {
    let unit_ms = i64::try_from(unit.as_millis()).unwrap_or(i64::MAX).max(1);
    Timestamp::from_millisecond(at.as_millisecond().div_euclid(unit_ms) * unit_ms).unwrap_or(at)
}

/// Returns the value of the sample that covers a moment.
pub fn value_at(series: &Series, at: Timestamp) -> Option<f64> {
    let samples = series.samples();
    let index = samples.partition_point(|sample| sample.at < at);
    let sample = samples.get(index)?;
    (covered_after_ms(samples, index) < at.as_millisecond()).then_some(sample.value)
}

/// Returns the busiest of the samples that cover a part of a column.
fn busiest_within(samples: &[Sample], column_ms: &Range<i64>, busy: Busy) -> Option<Sample> {
    let first = samples.partition_point(|it| it.at.as_millisecond() <= column_ms.start);
    let mut end = samples.partition_point(|it| it.at.as_millisecond() < column_ms.end).max(first);
    // The next sample after the column can reach back into it.
    if end < samples.len() && covered_after_ms(samples, end) < column_ms.end {
        end += 1;
    }

    let covering = samples[first..end].iter().copied();
    let by_value = |left: &Sample, right: &Sample| left.value.total_cmp(&right.value);
    if busy == Busy::High { covering.max_by(by_value) } else { covering.min_by(by_value) }
}

/// Returns where the time that a sample covers starts: at the previous sample, or after a gap one
/// usual interval earlier. Without neighbours to show that interval, it only covers its own moment.
fn covered_after_ms(samples: &[Sample], index: usize) -> i64 {
    let (earlier, later) = samples.split_at(index);
    let at_ms = samples[index].at.as_millisecond();
    let usual_ms = usual_distance_ms(earlier, later);

    let longest_ms = usual_ms.unwrap_or(USUAL_DISTANCE_MS).saturating_mul(MAX_DISTANCE);
    match earlier.last().map(|previous| previous.at.as_millisecond()) {
        Some(previous_ms) if at_ms - previous_ms <= longest_ms => previous_ms,
        _ => at_ms - usual_ms.unwrap_or(0).max(1),
    }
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
fn usual_distance_ms(past: &[Sample], future: &[Sample]) -> Option<i64> {
    let sides = [last(past, NEIGHBOURS), &future[..future.len().min(NEIGHBOURS)]];
    let intervals = sides.iter().filter_map(|side| side.windows(2).map(distance_ms).min());
    intervals.max()
}

fn distance_ms(pair: &[Sample]) -> i64 {
    pair[1].at.as_millisecond() - pair[0].at.as_millisecond()
}

/// Replaces the last value of a chart by one that is known for the present, such as a count or a
/// live value. The API's samples are too old for that.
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
    use proptest::prelude::*;

    use super::*;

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
        let expected = [Some(4.0), None, None, None, Some(5.0), Some(6.0), None, None, None, None];
        assert_eq!(values, expected);
        assert_eq!(period(6_599).values(&series, 10, Busy::Low)[0], Some(3.0));
        assert_eq!(
            period(6_599).values(&series, 40, Busy::High)[..5],
            [Some(3.0), Some(3.0), Some(4.0), Some(4.0), None],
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
    fn steps_leave_no_gap_if_the_older_samples_are_coarser() {
        let series = series(&[
            (5_760, 0.0),
            (6_000, 0.0),
            (6_240, 4.0),
            (6_480, 0.0),
            (6_510, 1.0),
            (6_540, 2.0),
        ]);
        let expected = [4.0, 4.0, 4.0, 4.0, 0.0, 0.0, 0.0, 0.0, 2.0].map(Some);
        assert_eq!(period(6_599).values(&series, 10, Busy::High)[..9], expected);
    }

    proptest! {
        #[test]
        fn a_column_shows_what_its_cursor_reads_and_nothing_follows_the_newest_sample(
            values in prop::collection::vec(prop::option::weighted(0.8, 0.0..100.0), 1..20),
            offset_s in 0..120_i64,
            age_s in 0..400_i64,
            columns in 1..300_usize,
        ) {
            let times = (0..).map(|step| 6_000 + offset_s + step * 120);
            let samples: Vec<(i64, f64)> =
                times.zip(values).filter_map(|(second, value)| Some((second, value?))).collect();
            let Some(&(newest, _)) = samples.last() else { return Ok(()) };
            let series = series(&samples);
            let period = Period { end: at(newest + age_s), range: Duration::from_mins(30) };

            for (column, value) in period.values(&series, columns, Busy::High).into_iter().enumerate() {
                let start = period.start_of(column, columns).unwrap();
                prop_assert!(start < at(newest) || value.is_none());
                let Some(value) = value else { continue };
                prop_assert!(samples.iter().any(|(_, it)| it.total_cmp(&value).is_eq()));

                let cursor = period.peak_near(start, columns, &series, Busy::High);
                prop_assert_eq!(period.column_of(cursor, columns), Some(column));
                // A sample without neighbours is too thin to stand on from the previous column.
                prop_assert!(value_at(&series, cursor).is_none_or(|it| it.total_cmp(&value).is_eq()));
            }
        }
    }

    #[test]
    fn a_cursor_finds_the_peak_of_its_column_and_the_sample_that_covers_it() {
        let series = series(&[(6_000, 1.0), (6_020, 9.0), (6_040, 2.0), (6_060, 4.0)]);
        let peak_near = |second, busy| period(6_599).peak_near(at(second), 10, &series, busy);
        assert_eq!(peak_near(6_000, Busy::High), at(6_020));
        assert_eq!(peak_near(6_059, Busy::Low), at(6_040));
        assert_eq!(peak_near(6_300, Busy::High), at(6_300));

        let values =
            [5_000, 6_010, 6_020, 6_070, 6_500].map(|second| value_at(&series, at(second)));
        assert_eq!(values, [None, Some(9.0), Some(9.0), None, None]);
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
