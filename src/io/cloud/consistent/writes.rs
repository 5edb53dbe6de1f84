//! The recent writes of one client, and what its reads have shown of them. This decides whether a
//! response is outdated.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use tokio::time::Instant;

use super::fact::{Content, Fact, Query};
use crate::model::cluster::{Timing, elapsed};

/// How many responses in a row must agree before something counts as missing.
pub const CONFIRMATIONS: u32 = 3;

const SHORTEST_PAUSE: Duration = Duration::from_millis(250);

/// How many reads can retry stale responses at once before their pauses are made longer.
const FEW_WAITING_READS: usize = 4;

/// How far the server's time may be off, since it comes from headers with whole seconds.
const CLOCK_ERROR: Duration = Duration::from_secs(2);

/// How long a write is remembered while no response shows it. A snapshot can take hours.
const LONGEST_WAIT: Duration = Duration::from_hours(6);

/// A point in time, as a sequence number, by the monotonic clock and by the server's clock.
#[derive(Debug, Clone, Copy)]
pub struct Stamp {
    /// Orders the events of one instant.
    sequence: u64,
    instant: Instant,
    server: Timestamp,
}

impl Stamp {
    /// Returns the elapsed time. Only the server's clock keeps running while this machine sleeps.
    fn since(self, earlier: Self) -> Duration {
        let by_server = elapsed(earlier.server, self.server).saturating_sub(CLOCK_ERROR);
        self.instant.saturating_duration_since(earlier.instant).max(by_server)
    }
}

#[derive(Debug)]
pub struct Attempt<'a> {
    pub query: &'a Query,
    /// The start of the first attempt. Later writes need not be shown.
    pub called_at: Stamp,
    pub sent_at: Stamp,
    /// Writes requested after this time are waited for even if someone has probably undone them.
    pub strict_since: Option<Stamp>,
}

/// What one query has shown of a write.
#[derive(Debug, Default)]
struct Visibility {
    first_shown: Option<Stamp>,
    /// How many responses in a row have lacked the write.
    misses: u32,
    /// The age of the write at the last miss, which is a lower bound for the API's lag.
    lag: Duration,
    /// Whether a response has lacked the write after an earlier one had shown it.
    has_regressed: bool,
}

impl Visibility {
    fn add_miss(&mut self, sent_at: Stamp, lag: Duration) {
        if self.first_shown.is_some_and(|shown| shown.sequence < sent_at.sequence) {
            self.has_regressed = true;
        }
        self.misses += 1;
        self.lag = lag;
    }

    fn mark_shown(&mut self, now: Stamp) {
        self.misses = 0;
        if self.first_shown.is_none() {
            self.first_shown = Some(now);
        }
    }
}

#[derive(Debug)]
struct Write {
    fact: Fact,
    /// When the fact became true. `None` while a slow write, such as a boot, has not shown up yet.
    at: Option<Stamp>,
    requested_at: Stamp,
    was_shown: bool,
    queries: BTreeMap<Query, Visibility>,
}

/// What a response says about one write.
enum WriteStatus {
    Shown,
    /// The response lacks the write, so it may be outdated.
    Missing {
        written_at: Stamp,
    },
    Irrelevant,
}

impl Write {
    fn compare(
        &self,
        attempt: &Attempt<'_>,
        content: Content<'_>,
        longest_lag: Duration,
    ) -> WriteStatus {
        let sequence = self.at.unwrap_or(self.requested_at).sequence;
        let is_newer_than_read = sequence > attempt.called_at.sequence;
        if is_newer_than_read {
            return WriteStatus::Irrelevant;
        }

        // No read waits for an expired write. It only matters while it has yet to show up.
        let is_expired = self.at.is_some_and(|at| attempt.sent_at.since(at) >= longest_lag);
        if is_expired && !self.is_missing() {
            return WriteStatus::Irrelevant;
        }

        let Some(is_shown) = self.fact.is_shown(attempt.query, content) else {
            return WriteStatus::Irrelevant;
        };
        if is_shown {
            return WriteStatus::Shown;
        }

        match self.at {
            Some(written_at) if !is_expired => WriteStatus::Missing { written_at },
            // The write has expired, or it is still in progress.
            _ => WriteStatus::Irrelevant,
        }
    }

    fn mark_shown(&mut self, query: &Query, now: Stamp) {
        let was_in_progress = self.at.is_none();
        // A new droplet can take minutes to appear. Late responses can lack it even after that, so
        // its write counts from now.
        let is_late_creation =
            matches!(self.fact, Fact::Droplet { exists: true, .. }) && self.is_missing();
        if was_in_progress || is_late_creation {
            self.at = Some(now);
        }

        self.was_shown = true;
        self.queries.entry(query.clone()).or_default().mark_shown(now);
    }

    /// Returns true if a response may lack the write because someone else has undone it.
    fn may_be_undone(&self) -> bool {
        !self.fact.is_final() && self.was_shown
    }

    fn is_missing(&self) -> bool {
        !self.may_be_undone() && self.queries.values().any(|visibility| visibility.misses > 0)
    }

    /// Returns false once no response has to be compared with this write any more.
    fn is_needed(&self, now: Stamp, longest_lag: Duration) -> bool {
        match self.at {
            // An attempt that was sent before the write expired may still be running.
            Some(at) if !self.is_missing() => now.since(at) < longest_lag * 2,
            _ => now.since(self.requested_at) < LONGEST_WAIT,
        }
    }
}

/// The writes that responses have to show.
#[derive(Debug)]
pub struct Writes {
    longest_lag: Duration,
    step_poll: Duration,
    sequence: u64,
    recent: Vec<Write>,
    /// An estimate of how late responses are. `None` while all have been on time.
    lag: Option<Duration>,
    /// Whether a response has been older than one before it.
    is_uneven: bool,
}

impl Writes {
    pub fn new(timing: &Timing) -> Self {
        Self {
            longest_lag: timing.longest_lag(),
            step_poll: timing.step_poll,
            sequence: 0,
            recent: Vec::new(),
            lag: None,
            is_uneven: false,
        }
    }

    pub fn now(&mut self, server: Timestamp) -> Stamp {
        self.sequence += 1;
        Stamp { sequence: self.sequence, instant: Instant::now(), server }
    }

    pub fn shortest_pause(&self) -> Duration {
        SHORTEST_PAUSE.min(self.step_poll)
    }

    /// Forgets the earlier writes that `fact` replaces, because they may no longer be true.
    pub fn forget_replaced(&mut self, fact: &Fact) {
        self.forget(|earlier| fact.replaces(earlier));
    }

    pub fn forget(&mut self, is_undone: impl Fn(&Fact) -> bool) {
        self.recent.retain(|write| !is_undone(&write.fact));
    }

    /// Records a write that has succeeded, or something that a response has shown.
    pub fn add(&mut self, fact: Fact, was_shown: bool, now: Stamp) {
        self.forget_replaced(&fact);
        self.recent.retain(|write| write.is_needed(now, self.longest_lag));

        let is_true_already = was_shown || !fact.takes_time();
        let at = is_true_already.then_some(now);
        self.recent.push(Write {
            fact,
            at,
            requested_at: now,
            was_shown,
            queries: BTreeMap::new(),
        });
    }

    /// Returns the facts that a response may still lack, each with the time for which that is
    /// possible.
    pub fn unsettled(&self, now: Stamp) -> impl Iterator<Item = (&Fact, Duration)> {
        let time_left = move |write: &Write| self.longest_lag.checked_sub(now.since(write.at?));
        self.recent.iter().filter_map(move |write| Some((&write.fact, time_left(write)?)))
    }

    /// Returns the facts that responses still lack.
    pub fn missing(&self) -> impl Iterator<Item = &Fact> {
        self.recent.iter().filter(|write| write.is_missing()).map(|write| &write.fact)
    }

    pub fn contains(&self, fact: &Fact) -> bool {
        self.recent.iter().any(|write| write.fact == *fact)
    }

    pub fn lag(&self) -> Duration {
        self.lag.unwrap_or_default()
    }

    pub fn is_uneven(&self) -> bool {
        self.is_uneven
    }

    /// Compares a response with the writes. Returns how long to wait before the next attempt if it
    /// is outdated.
    pub fn check(
        &mut self,
        attempt: &Attempt<'_>,
        content: Content<'_>,
        now: Stamp,
    ) -> Option<Duration> {
        let shared_pause = self.shared_pause(now);
        let mut shown = Vec::new();
        let mut pauses = Vec::new();

        for index in 0..self.recent.len() {
            match self.recent[index].compare(attempt, content, self.longest_lag) {
                WriteStatus::Shown => shown.push(index),
                WriteStatus::Missing { written_at } => {
                    if let Some(pause) = self.record_miss(index, written_at, attempt, shared_pause)
                    {
                        pauses.push(pause);
                    }
                }
                WriteStatus::Irrelevant => {}
            }
        }

        // An outdated response confirms nothing. It may lack a deleted droplet only because it is
        // older than that droplet's creation, too.
        let is_outdated = !pauses.is_empty();
        if is_outdated {
            return pauses.into_iter().max();
        }
        for index in shown {
            self.record_shown(index, attempt, now);
        }
        None
    }

    /// Returns the pause with which all waiting reads together send about two requests a second.
    fn shared_pause(&self, now: Stamp) -> Duration {
        let unsettled = self
            .recent
            .iter()
            .filter(|write| write.at.is_some_and(|at| now.since(at) < self.longest_lag));
        let outdated = unsettled
            .flat_map(|write| &write.queries)
            .filter(|(_, visibility)| visibility.misses > 0);
        let waiting = outdated.map(|(query, _)| query).collect::<BTreeSet<_>>().len();

        let excess_reads =
            u32::try_from(waiting.saturating_sub(FEW_WAITING_READS)).unwrap_or(u32::MAX);
        (self.shortest_pause() * 2).saturating_mul(excess_reads)
    }

    /// Returns the pause before the next attempt, or `None` if someone has undone the write.
    fn record_miss(
        &mut self,
        index: usize,
        at: Stamp,
        attempt: &Attempt<'_>,
        shared_pause: Duration,
    ) -> Option<Duration> {
        let age = attempt.sent_at.instant.saturating_duration_since(at.instant);
        let write = &mut self.recent[index];
        let visibility = write.queries.entry(attempt.query.clone()).or_default();
        visibility.add_miss(attempt.sent_at, age);
        let misses = visibility.misses;

        // If responses are on time and lack a write that they have shown before, someone has
        // probably undone it. A few quick attempts confirm that.
        let is_strict =
            attempt.strict_since.is_some_and(|since| since.sequence < write.requested_at.sequence);
        let is_api_on_time = self.lag.is_none();
        let is_probably_undone = write.may_be_undone() && is_api_on_time && !is_strict;
        if is_probably_undone {
            return if misses < CONFIRMATIONS { Some(self.shortest_pause()) } else { None };
        }

        let pause = self.backoff(misses, age).max(shared_pause);
        let until_expiry = self.longest_lag.saturating_sub(attempt.sent_at.since(at));
        Some(pause.min(until_expiry))
    }

    /// Returns a pause that grows with the number of misses and with the age of the write.
    fn backoff(&self, misses: u32, age: Duration) -> Duration {
        let exponential = self.shortest_pause().saturating_mul(2_u32.saturating_pow(misses - 1));
        let pause = exponential.max(age / 8).min(self.step_poll * 2);

        match self.lag {
            // Asking again before the usual lag has passed would only use up requests.
            Some(usual_lag) if !self.is_uneven => pause.max(usual_lag.saturating_sub(age)),
            _ => pause,
        }
    }

    fn record_shown(&mut self, index: usize, attempt: &Attempt<'_>, now: Stamp) {
        let write = &mut self.recent[index];

        if let Some(visibility) = write.queries.get(attempt.query)
            && visibility.misses > 0
        {
            // The write has shown up late. The lag is estimated as its age at the last miss, but at
            // least half of its age now.
            let written_at = write.at.unwrap_or(now);
            let age = attempt.sent_at.instant.saturating_duration_since(written_at.instant);
            self.lag = Some(visibility.lag.max(age / 2));
            self.is_uneven |= visibility.has_regressed;
        }

        write.mark_shown(attempt.query, now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cluster::{Droplet, DropletId};

    /// Returns true if a response with these droplets counts as outdated.
    fn is_outdated(
        writes: &mut Writes,
        query: &Query,
        droplets: &[Droplet],
        strict_since: Stamp,
    ) -> bool {
        let now = writes.now(Timestamp::UNIX_EPOCH);
        let attempt =
            Attempt { query, called_at: now, sent_at: now, strict_since: Some(strict_since) };
        writes.check(&attempt, Content::Droplets(droplets), now).is_some()
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_droplet_is_not_gone_right_after_any_query_has_shown_it() {
        let timing = Timing::default();
        let id = DropletId(1);
        let by_id = Query::Droplet(id);
        for first in [&by_id, &Query::Droplets(None)] {
            let mut writes = Writes::new(&timing);
            let start = writes.now(Timestamp::UNIX_EPOCH);
            let created = writes.now(Timestamp::UNIX_EPOCH);
            writes.add(Fact::Droplet { id, exists: true }, false, created);
            assert!(is_outdated(&mut writes, &by_id, &[], start));
            tokio::time::advance(timing.longest_lag() * 2).await;
            assert!(!is_outdated(&mut writes, first, &[Droplet::example(1, "web001")], start));
            assert!(is_outdated(&mut writes, &by_id, &[], start), "{first:?}");
        }
    }
}
