//! Forgets durations whose unit is in doubt. A plain number in JSON is read as milliseconds, but programs in Go
//! write nanoseconds there, and others microseconds or seconds. No p95 is better than a wrong one.

use std::collections::BTreeMap;
use std::ops::Range;

use super::counted::DropletLog;
use super::line::LineFormat;
use super::tally::Field;

/// The durations that any site has among its requests, if the unit is right.
const USUAL_MS: Range<f32> = 1.0..1000.0;

/// The share of a format's durations that must be usual. All droplets count, so one of them can be slow.
const MIN_USUAL_SHARE: f64 = 0.1;

#[derive(Default)]
struct Durations {
    all: usize,
    usual: usize,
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
        }
    }

    formats.retain(|_, it| (it.usual as f64) < MIN_USUAL_SHARE * it.all as f64);
    if formats.is_empty() {
        return;
    }
    for (record, request) in droplets.iter_mut().flat_map(DropletLog::requests_mut) {
        if formats.contains_key(&LineFormat::of(record.name(Field::Log), *request)) {
            request.duration_ms = None;
        }
    }
}
