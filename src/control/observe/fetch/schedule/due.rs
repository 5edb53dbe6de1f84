//! When a series is due again, and which window of time its request covers.

use std::time::Duration;

use jiff::Timestamp;

use super::DISK_STEPS;
use crate::control::observe::fetch::job::Span;
use crate::io::cloud::Window;
use crate::model::cluster::{Timing, elapsed};
use crate::model::policy::rule::target::LOOKBACK_STEPS;
use crate::model::policy::{FORECAST_RANGE, RESPONSE_STEPS};

/// The longest window, in steps, for which the API returns every sample. Longer windows come in
/// coarser steps.
pub(crate) const FINE_STEPS: u32 = 400;

/// The most requests for the forecast's history. They return every sample at steps of a minute.
/// Shorter steps would take hundreds of requests without improving the forecast.
const MAX_FORECAST_WINDOWS: u32 = 52;

/// A window overlaps with the last one, because rates need the sample before, and samples can be
/// late.
const OVERLAP_STEPS: u32 = 3;

#[derive(Clone, Copy)]
pub(super) struct Due<'a> {
    pub now: Timestamp,
    /// The range to fetch at first.
    pub range: Duration,
    pub timing: &'a Timing,
}

impl Due<'_> {
    /// Extends the range of a load balancer's recent samples, because responses and requests are
    /// compared with those of hours ago. The longer range takes no further request.
    pub(super) fn of_balancer(&self, span: Span) -> Self {
        if span != Span::Recent {
            return *self;
        }
        self.as_far_as_responses()
    }

    pub(super) fn as_far_as_responses(&self) -> Self {
        Self { range: self.range.max(self.timing.metrics_step * RESPONSE_STEPS), ..*self }
    }

    pub(super) fn is_due(&self, fetched_at: Option<Timestamp>, steps: u32) -> bool {
        let period = |at| period(at, steps, self.timing);
        fetched_at.is_none_or(|fetched_at| period(fetched_at) != period(self.now))
    }

    /// Returns the window to fetch, if it is due.
    pub(super) fn window(
        &self,
        span: Span,
        fetched_at: Option<Timestamp>,
        steps: u32,
    ) -> Option<Window> {
        match span {
            Span::Recent => self.is_due(fetched_at, steps).then(|| self.recent(fetched_at)),
            Span::Past if fetched_at.is_none() && self.range > self.fine_range() => {
                Some(Window { start: self.before(self.range), end: self.before(self.fine_range()) })
            }
            Span::Past | Span::Window(_) => None,
        }
    }

    pub(super) fn disk_window(
        &self,
        span: Span,
        fetched_at: Option<Timestamp>,
        errors_began_at: Option<Timestamp>,
    ) -> Option<Window> {
        let step = self.timing.metrics_step;
        let is_due = fetched_at.is_none_or(|at| {
            let is_before_errors = errors_began_at.is_some_and(|start| elapsed(at, start) > step);
            is_before_errors || elapsed(at, self.now) >= step * DISK_STEPS
        });
        (span == Span::Recent && is_due).then(|| self.recent(fetched_at))
    }

    /// Returns the numbered windows that the forecast needs. The last one is not complete yet:
    /// recent samples continue it.
    pub(super) fn forecast_windows(&self) -> impl Iterator<Item = (i64, Window)> + use<> {
        let length = self.fine_range().max(FORECAST_RANGE / MAX_FORECAST_WINDOWS);
        let length_s = i64::try_from(length.as_secs()).unwrap_or(i64::MAX);
        let oldest = self.before(FORECAST_RANGE + decision_range(self.timing));
        let newest = self.before(self.timing.metrics_step / 2);

        let first_index = oldest.as_second().div_euclid(length_s);
        let last_index = newest.as_second().div_euclid(length_s);
        (first_index..=last_index).map(move |index| {
            let start = Timestamp::from_second(index * length_s).unwrap_or(newest);
            let end = Timestamp::from_second((index + 1) * length_s).unwrap_or(newest);
            (index, Window { start, end: end.min(newest) })
        })
    }

    /// Returns the window since the last response, or the whole range at first.
    pub(super) fn recent(&self, fetched_at: Option<Timestamp>) -> Window {
        let length = match fetched_at {
            Some(at) => elapsed(at, self.now) + self.timing.metrics_step * OVERLAP_STEPS,
            None => self.range.max(decision_range(self.timing)),
        };
        self.last(length)
    }

    pub(super) fn last(&self, length: Duration) -> Window {
        let start_s = self.before(length.min(self.fine_range())).as_second();

        // The API may count its steps from the start of the window, so that must be a multiple of
        // the step.
        let step_s = i64::try_from(self.timing.metrics_step.as_secs()).unwrap_or(i64::MAX).max(1);
        let until_next_step_s = (-start_s).rem_euclid(step_s);
        let start = Timestamp::from_second(start_s + until_next_step_s).unwrap_or(self.now);
        Window { start: start.min(self.now), end: self.now }
    }

    fn fine_range(&self) -> Duration {
        self.timing.metrics_step * FINE_STEPS
    }

    pub(super) fn before(&self, duration: Duration) -> Timestamp {
        before(self.now, duration)
    }
}

/// Returns the number of the current period of `steps`. It changes half a step after the time of a
/// sample, because samples arrive late.
pub(super) fn period(at: Timestamp, steps: u32, timing: &Timing) -> i64 {
    let ms = |duration: Duration| i64::try_from(duration.as_millis()).unwrap_or(i64::MAX).max(1);
    (at.as_millisecond() - ms(timing.metrics_step / 2)).div_euclid(ms(timing.metrics_step * steps))
}

/// Returns when the sample after the one of `newest_at` will be fetched, if that one has arrived now.
pub(crate) fn next_fetch(newest_at: Timestamp, now: Timestamp, timing: &Timing) -> Timestamp {
    let step = timing.metrics_step;
    let step_ms = i64::try_from(step.as_millis()).unwrap_or(i64::MAX).max(1);
    // No sample is expected before the period that follows its step.
    let next_period = period(now.max(newest_at + step / 2), 1, timing) + 1;
    Timestamp::from_millisecond(next_period.saturating_mul(step_ms)).map_or(now, |at| at + step / 2)
}

/// Returns true if no new sample is expected between two times.
pub(crate) fn is_same_step(earlier: Timestamp, later: Timestamp, timing: &Timing) -> bool {
    period(earlier, 1, timing) == period(later, 1, timing)
}

/// Returns the range of samples that decisions depend on. The first CPU usage needs the sample
/// before it.
pub fn decision_range(timing: &Timing) -> Duration {
    (timing.metrics_step * LOOKBACK_STEPS).max(timing.metrics_window * 2) + timing.metrics_step * 2
}

/// Returns the time that long before `at`, or `at` itself if there is no such time.
pub(crate) fn before(at: Timestamp, duration: Duration) -> Timestamp {
    at.checked_sub(duration).unwrap_or(at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_are_fetched_once_per_step_of_the_api() {
        let timing = Timing::default();
        let is_due = |fetched_at: Option<i64>, now, steps| {
            let at = |second| Timestamp::from_second(second).unwrap();
            Due { now: at(now), range: Duration::ZERO, timing: &timing }
                .is_due(fetched_at.map(at), steps)
        };
        assert!(is_due(None, 1000, 1));
        assert!(!is_due(Some(1020), 1139, 1), "the sample of 1080 may not have arrived");
        assert!(is_due(Some(1139), 1140, 1));
        assert!(!is_due(Some(1139), 1140, 2), "every second step");
    }
}
