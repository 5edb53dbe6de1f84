//! Forgets durations whose unit is in doubt. A plain number in JSON is read as milliseconds, but programs in Go
//! write nanoseconds there, and others microseconds or seconds. No p95 is better than a wrong one.

use std::collections::BTreeMap;
use std::ops::Range;

use super::counted::DropletLog;
use super::line::LineFormat;
use super::pairing::is_most_of;
use super::tally::Field;

/// The durations that any site has among its requests, if the unit is right.
const USUAL_MS: Range<f32> = 1.0..1000.0;

/// The share of a format's durations that must be usual. All droplets count, so one of them can be slow.
const MIN_USUAL_SHARE: f64 = 0.1;

/// The durations of a site on which everything is slow. Microseconds often start here too, but go far beyond.
const SLOW_MS: Range<f32> = 1.0..10_000.0;

#[derive(Default)]
struct Durations {
    all: usize,
    usual: usize,
    slow: usize,
}

impl Durations {
    fn can_be_milliseconds(&self) -> bool {
        self.usual as f64 >= MIN_USUAL_SHARE * self.all as f64 || is_most_of(self.slow, self.all)
    }
}

pub(super) fn forget_doubtful_durations(droplets: &mut [DropletLog]) {
    let mut formats = BTreeMap::<LineFormat, Durations>::new();
    for (record, request) in droplets.iter().flat_map(DropletLog::requests) {
        if request.is_unit_assumed
            && let Some(ms) = request.duration_ms
        {
            let format = LineFormat::of(record.name(Field::Log), request);
            let durations = formats.entry(format).or_default();
            durations.all += 1;
            // A whole number of milliseconds can be 0.
            durations.usual += usize::from(ms == 0.0 || USUAL_MS.contains(&ms));
            durations.slow += usize::from(SLOW_MS.contains(&ms));
        }
    }

    formats.retain(|_, it| !it.can_be_milliseconds());
    if formats.is_empty() {
        return;
    }
    for (record, request) in droplets.iter_mut().flat_map(DropletLog::requests_mut) {
        if formats.contains_key(&LineFormat::of(record.name(Field::Log), *request)) {
            request.duration_ms = None;
        }
    }
}
