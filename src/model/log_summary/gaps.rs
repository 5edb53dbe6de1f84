//! Finds what the logs lack. A log can be the wrong one, cut, unreadable or silent, and "0 failed" is
//! worse than no answer then.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use jiff::Timestamp;

use super::counted::{Counted, DropletLog};
use super::silence::{MIN_SILENCE_S, find_common_end};
use super::{Counts, MIN_FAILURES, Period};
use crate::model::cluster::{DropletId, Responses};

/// How many requests the load balancer may count per logged one. Static files often go unlogged.
const MAX_REQUESTS_PER_LINE: f64 = 10.0;

/// How many requests the logs may have for each one that the load balancer counts. Some reach a droplet
/// directly, such as those of a monitor.
const MAX_LINES_PER_REQUEST: f64 = 1.5;

/// How many requests must be expected before a shortfall is reported. With fewer, chance decides
/// which droplet gets them.
const MIN_EXPECTED_REQUESTS: f64 = 60.0;

/// The share of responses that unlogged errors must reach. A load balancer has a few of its own.
const MIN_MISSING_ERROR_SHARE: f64 = 0.01;

/// How long nginx may keep lines in its buffer, if it is flushed as guides advise.
const LONGEST_BUFFERING_S: i64 = 60;

/// What the logs should have. The default expects nothing, as is right for a search.
#[derive(Clone, Default)]
pub struct Expected {
    /// The droplets that get requests, each with the time from which its log should show some.
    pub serving: BTreeMap<DropletId, Timestamp>,
    /// The droplets whose logs were not read completely.
    pub unread: BTreeSet<DropletId>,
    /// The time up to which all logs were read. A droplet that was read early lacks later lines.
    pub read_until: Option<Timestamp>,
    pub balancer: Option<BalancerCounts>,
    /// Whether sessions are sticky, so that a droplet pauses whenever its few visitors do.
    pub has_sticky_sessions: bool,
}

/// What the load balancer has counted for all of its droplets together.
#[derive(Clone)]
pub struct BalancerCounts {
    pub droplets: usize,
    /// The droplets that get no requests, because they fail the health check.
    pub unhealthy: BTreeSet<DropletId>,
    pub steps: Vec<Responses>,
    pub step: Duration,
}

impl BalancerCounts {
    fn steps_in(&self, period: Period) -> Vec<Responses> {
        let length_s = self.step.as_secs().cast_signed();
        let mut steps = self.steps.clone();
        steps.retain(|it| {
            it.at.as_second() - length_s >= period.since.as_second() && it.at <= period.until
        });
        steps
    }
}

/// How much less the logs have than the load balancer, in the time for which both have counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shortfall {
    Requests { logged: usize, expected: usize },
    Errors { logged: usize, expected: usize },
}

/// How many requests the logs have, in a time for which the load balancer has counted clearly fewer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Surplus {
    pub logged: usize,
    pub expected: usize,
}

/// A time in which a serving droplet has logged no request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Silence {
    pub droplet: String,
    /// When the silence started. `None` if that was before the period.
    pub since: Option<Timestamp>,
    /// When the silence ended. `None` if it continues.
    pub until: Option<Timestamp>,
    /// Whether the silence continues, and neither a buffer nor sticky sessions explain it.
    pub is_alarming: bool,
}

/// What the summary has not seen.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Gaps {
    pub shortfall: Option<Shortfall>,
    pub surplus: Option<Surplus>,
    /// The names of the serving droplets whose logs were not read completely.
    pub unread: Vec<String>,
    /// At most one silence for each droplet: the one that continues, or else the longest.
    pub silences: Vec<Silence>,
    /// The time of the last request, if all droplets have been silent since then.
    pub all_silent_since: Option<Timestamp>,
}

impl Gaps {
    pub(super) fn find(counted: &Counted, expected: &Expected) -> Self {
        let mut gaps = Self::default();
        let mut read = Vec::new();
        for droplet in &counted.droplets {
            let Some(serving_since) = expected.serving.get(&droplet.id) else { continue };
            if expected.unread.contains(&droplet.id) {
                gaps.unread.push(droplet.name.to_owned());
            } else {
                let due = serving_since.as_second()..read_until_s(counted, expected);
                gaps.silences.extend(find_silence(droplet, &due, counted));
                read.push(droplet);
            }
        }

        if expected.has_sticky_sessions {
            gaps.silences.retain(|silence| silence.is_alarming);
            for silence in &mut gaps.silences {
                silence.is_alarming = silence.since.is_none();
            }
        }

        if !read.is_empty() && gaps.unread.is_empty() {
            let last_s = find_common_end(&counted.droplets, read_until_s(counted, expected));
            gaps.all_silent_since = last_s.and_then(|second| Timestamp::from_second(second).ok());
        }
        if let Some(balancer) = &expected.balancer {
            gaps.shortfall = find_shortfall(&read, balancer, counted);
            gaps.surplus = find_surplus(balancer, counted);
        }
        gaps
    }

    pub fn lacks_requests(&self) -> bool {
        matches!(self.shortfall, Some(Shortfall::Requests { .. }))
    }
}

fn read_until_s(counted: &Counted, expected: &Expected) -> i64 {
    let until = counted.period.until;
    expected.read_until.map_or(until, |at| at.min(until)).as_second()
}

/// Returns a droplet's current or longest silence. `due` is the time when it served and was read.
fn find_silence(droplet: &DropletLog, due: &Range<i64>, counted: &Counted) -> Option<Silence> {
    let start_s = counted.period.since.as_second();
    let end_s = counted.period.until.as_second();
    let has_served_before = |silence: &Range<i64>| silence.start > start_s;
    let is_due = |silence: &&Range<i64>| {
        (has_served_before(silence) || due.start <= start_s)
            && due.end - silence.start >= MIN_SILENCE_S
    };

    let silences = droplet.silences.iter().filter(is_due);
    let silence = silences.max_by_key(|it| (it.end > end_s, it.end - it.start))?;
    let time = |second| Timestamp::from_second(second).ok();
    Some(Silence {
        droplet: droplet.name.to_owned(),
        since: if has_served_before(silence) { time(silence.start - 1) } else { None },
        until: if silence.end > end_s { None } else { time(silence.end) },
        is_alarming: silence.end > end_s && due.end - silence.start > LONGEST_BUFFERING_S,
    })
}

fn find_shortfall(
    read: &[&DropletLog],
    balancer: &BalancerCounts,
    counted: &Counted,
) -> Option<Shortfall> {
    let length_s = balancer.step.as_secs().cast_signed();
    let steps = balancer.steps_in(counted.period);
    let whole = Comparison::of(&steps, counted, length_s)?;
    // The last third is compared too, so that a log that starts late is not taken for a wrong one.
    let newest = Comparison::of(&steps[steps.len() * 2 / 3..], counted, length_s)?;

    let receiving = read.iter().filter(|droplet| !balancer.unhealthy.contains(&droplet.id)).count();
    let read_share = (receiving as f64 / balancer.droplets.max(1) as f64).min(1.0);
    let lacks_requests = |it: &Comparison| {
        it.logged_requests as f64 * MAX_REQUESTS_PER_LINE < it.responses.all * read_share
    };
    let expected = whole.responses.all * read_share;
    if expected >= MIN_EXPECTED_REQUESTS && lacks_requests(&whole) && lacks_requests(&newest) {
        return Some(Shortfall::Requests {
            logged: whole.logged_requests,
            expected: round(expected),
        });
    }

    // Errors are not spread evenly, so a droplet that was not read can have all of them.
    let are_all_read = !read.is_empty() && read.len() >= balancer.droplets;
    let Comparison { responses, logged_errors, .. } = whole;
    let missing = responses.server_errors - logged_errors as f64;
    let are_many = missing >= (MIN_FAILURES as f64).max(MIN_MISSING_ERROR_SHARE * responses.all);
    if are_all_read && are_many && missing > logged_errors as f64 {
        return Some(Shortfall::Errors {
            logged: logged_errors,
            expected: round(responses.server_errors),
        });
    }
    None
}

fn find_surplus(balancer: &BalancerCounts, counted: &Counted) -> Option<Surplus> {
    let period = counted.period;
    let length_s = balancer.step.as_secs().cast_signed();
    let steps = balancer.steps_in(period);
    let expected = Responses::sum(&steps)?.all;
    let most = expected * MAX_LINES_PER_REQUEST;
    let all: usize = counted.droplets.iter().map(DropletLog::request_count).sum();
    if expected < MIN_EXPECTED_REQUESTS || all as f64 <= most {
        return None;
    }

    // Steps can be missing, so only the time of those that exist is compared.
    let ends: BTreeSet<i64> = steps.iter().map(|step| step.at.as_second()).collect();
    let count = |shift_s: i64| {
        let seconds = counted.requests().map(|(record, _)| record.second + shift_s);
        seconds.filter(|second| ends.range(second + 1..=second + length_s).next().is_some()).count()
    };
    // The API's steps need not line up with the logs. A step earlier or later must show a surplus too, as
    // far as the logs reach.
    let mut fewest = count(0);
    let logged = fewest;
    if ends.first()? - 2 * length_s >= period.since.as_second() {
        fewest = fewest.min(count(length_s));
    }
    if ends.last()? + length_s <= period.until.as_second() {
        fewest = fewest.min(count(-length_s));
    }
    (fewest as f64 > most).then_some(Surplus { logged, expected: round(expected) })
}

/// What the load balancer and the logs have for the same time.
struct Comparison {
    responses: Responses,
    logged_requests: usize,
    logged_errors: usize,
}

impl Comparison {
    /// Counts the logs for the time of `steps`. The API's steps need not line up with the logs, so
    /// these are also counted a step earlier and later, and the highest counts apply.
    fn of(steps: &[Responses], counted: &Counted, length_s: i64) -> Option<Self> {
        let responses = Responses::sum(steps)?;
        let seconds = steps.first()?.at.as_second() - length_s..responses.at.as_second();

        let mut comparison = Self { responses, logged_requests: 0, logged_errors: 0 };
        for shift_s in [-length_s, 0, length_s] {
            // A droplet that has been taken out since then has its share of the requests too.
            let requests = counted.requests();
            let counts =
                Counts::of(requests.filter(|(it, _)| seconds.contains(&(it.second + shift_s))));
            comparison.logged_requests = comparison.logged_requests.max(counts.requests);
            comparison.logged_errors =
                comparison.logged_errors.max(counts.failed + counts.unanswered);
        }
        Some(comparison)
    }
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "counts are positive")]
fn round(count: f64) -> usize {
    count.round() as usize
}
