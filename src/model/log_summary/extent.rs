//! Counts requests while their failures last. Over the whole period, a droplet that has failed every
//! request for one minute of five would seem to fail a fifth of them.

use jiff::Timestamp;

use super::outage::{Attempt, Outage};
use super::tally::Record;
use super::{Counts, Outcome, Period, RequestFacts};

/// The requests that a rule is about.
pub(super) type Requests<'a> = Vec<(&'a Record, RequestFacts)>;

/// When failures have started and ended, as far as that lies within the period.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Dates {
    pub started_at: Option<Timestamp>,
    /// The time of the last failure, if the next one is long overdue.
    pub ended_at: Option<Timestamp>,
}

impl Dates {
    pub fn contain(self, second: i64) -> bool {
        self.started_at.is_none_or(|at| at.as_second() <= second)
            && self.ended_at.is_none_or(|at| second <= at.as_second())
    }
}

/// How long and how often some requests have failed.
pub(super) struct Extent {
    pub outage: Option<Outage>,
    pub dates: Dates,
    /// The requests between the dates.
    pub counts: Counts,
    /// Like `counts`, without the good requests after the last failure. It takes a while to be sure
    /// that failures are over, and those requests dilute the share meanwhile.
    pub until_last_failure: Counts,
}

impl Extent {
    pub fn measure(
        mut requests: Requests,
        is_wrong: &dyn Fn(Outcome) -> bool,
        period: Period,
    ) -> Self {
        requests.sort_by_key(|(record, _)| record.second);
        let Some(outage) = find_outage(&requests, is_wrong) else {
            let counts = Counts::of(requests.into_iter());
            return Self {
                outage: None,
                dates: Dates::default(),
                counts,
                until_last_failure: counts,
            };
        };

        let dates = Dates { started_at: outage.started_at(), ended_at: outage.ended_at(period) };
        let first = if dates.started_at.is_some() { *outage.attempts.start() } else { 0 };
        let until_now = Counts::of(requests[first..].iter().copied());
        let until_last_failure = if outage.continues {
            until_now
        } else {
            Counts::of(requests[first..=*outage.attempts.end()].iter().copied())
        };
        let counts = if dates.ended_at.is_some() { until_last_failure } else { until_now };
        Self { outage: Some(outage), dates, counts, until_last_failure }
    }
}

pub(super) fn find_outage(
    requests: &Requests,
    is_wrong: &dyn Fn(Outcome) -> bool,
) -> Option<Outage> {
    let attempts = requests.iter().map(|(record, request)| Attempt {
        second: record.second,
        has_failed: is_wrong(request.outcome),
    });
    Outage::find(attempts.collect())
}
