//! The laws of waiting. `excuses` has their exceptions, such as the time for which the API keeps a
//! change back.
//!
//! 1. `up`, `attach`, `power-on` and `reboot` only succeed if the droplet exists, and has passed a
//!    check since the change. If they cannot get a result, they succeed and say so.
//! 2. While the API answers, no wait lasts over two minutes after the deletion of its droplet.
//! 3. A change that may go first is not refused, and has the lock within 30 seconds.
//! 4. `attach` and `power-on` delay a booted clone by at most 90 seconds.
//!
//! These days have no hooks, for which the last two laws would have to allow.
//!
//! Times are the simulator's, in milliseconds since 1970.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use dropscale::scaling::Outcome;

use super::day::{Day, Wish};
use super::excuses;

const SECOND_MS: i64 = 1_000;
const LONGEST_WAIT_AFTER_DELETION_MS: i64 = 120 * SECOND_MS;
const LONGEST_WAIT_FOR_LOCK_MS: i64 = 30 * SECOND_MS;
const LONGEST_DELAY_OF_CLONE_MS: i64 = 90 * SECOND_MS;

pub fn ms(duration: Duration) -> i64 {
    duration.as_millis().try_into().unwrap()
}

/// What has happened to one droplet.
#[derive(Debug, Clone, Default)]
pub struct Life {
    pub name: String,
    /// Whether it was created during the day.
    pub is_new: bool,
    pub booted_at_ms: Option<i64>,
    pub attached_at_ms: Option<i64>,
    /// Each second in which it passed the load balancer's check.
    pub passed_at_ms: Vec<i64>,
    pub existed_until_ms: i64,
    /// The last second in which the service waited for it.
    pub awaited_until_ms: i64,
}

#[derive(Debug, Clone, Default)]
pub struct Facts {
    pub lives: BTreeMap<u64, Life>,
    /// The droplet that the person adds or brings back.
    pub subject: Option<u64>,
    /// The last second in which that droplet was off or out.
    pub left_at_ms: i64,
    pub powered_on_at_ms: Option<i64>,
    /// The droplet that was deleted by hand.
    pub deleted: Option<u64>,
    /// Each second in which a clone was being removed.
    pub removals_at_ms: Vec<i64>,
    /// When each write that an operation waits for was made.
    pub writes_at_ms: Vec<i64>,
    pub asked_at_ms: i64,
    pub locked_at_ms: Option<i64>,
    pub ended_at_ms: i64,
    /// `None` if there was nothing left to ask for.
    pub outcome: Option<Outcome>,
}

impl Facts {
    /// Returns true if the API keeps a write back in this second.
    fn is_write_late(&self, day: &Day, second_ms: i64) -> bool {
        self.writes_at_ms
            .iter()
            .any(|at_ms| (*at_ms..at_ms + ms(day.read_lag)).contains(&second_ms))
    }

    fn is_removing(&self, second_ms: i64) -> bool {
        self.removals_at_ms.iter().any(|at_ms| (*at_ms..at_ms + SECOND_MS).contains(&second_ms))
    }
}

/// Returns how much of a period is excused, in whole seconds.
fn excused_ms(period: RangeInclusive<i64>, is_excused: impl Fn(i64) -> bool) -> i64 {
    period.step_by(1_000).filter(|second_ms| is_excused(*second_ms)).map(|_| SECOND_MS).sum()
}

pub type Law = fn(&Day, &Facts) -> Result<(), String>;

pub const LAWS: [Law; 4] = [
    success_needs_a_new_check,
    no_wait_outlasts_its_droplet,
    an_urgent_change_goes_first,
    a_return_delays_no_clone,
];

fn success_needs_a_new_check(day: &Day, facts: &Facts) -> Result<(), String> {
    let makes_claim = matches!(day.wish, Wish::Up | Wish::Attach | Wish::PowerOn | Wish::Reboot);
    let Some(Outcome::Done(text)) = &facts.outcome else { return Ok(()) };
    let text = text.plain();
    if !makes_claim {
        return Ok(());
    }

    let life = &facts.lives[&facts.subject.ok_or("no droplet was changed")?];
    if life.existed_until_ms + SECOND_MS < facts.ended_at_ms {
        return Err(format!("law 1: \"{text}\", but the droplet is deleted"));
    }
    let since_change = facts.left_at_ms.max(facts.asked_at_ms)..=facts.ended_at_ms;
    if !life.passed_at_ms.iter().any(|at_ms| since_change.contains(at_ms)) {
        return Err(format!("law 1: \"{text}\", but the droplet has passed no check since"));
    }
    Ok(())
}

fn no_wait_outlasts_its_droplet(day: &Day, facts: &Facts) -> Result<(), String> {
    let Some(id) = facts.deleted else { return Ok(()) };
    let life = &facts.lives[&id];
    let has_late_reads = !day.read_lag.is_zero();

    let mut awaited_until_ms = life.awaited_until_ms;
    if facts.subject == Some(id) {
        let mut ended_at_ms = facts.ended_at_ms;
        if excuses::SECOND_LOCK.covers(has_late_reads) {
            ended_at_ms -= ms(day.read_lag);
        }
        awaited_until_ms = awaited_until_ms.max(ended_at_ms);
    }

    let mut allowed_ms = LONGEST_WAIT_AFTER_DELETION_MS;
    if excuses::WAIT_UNTIL_DELETION_SHOWS.covers(has_late_reads) {
        allowed_ms += ms(day.read_lag);
    }

    let waited_ms = awaited_until_ms - life.existed_until_ms;
    if waited_ms > allowed_ms {
        return Err(format!("law 2: the wait went on for {waited_ms} ms after the deletion"));
    }
    Ok(())
}

fn an_urgent_change_goes_first(day: &Day, facts: &Facts) -> Result<(), String> {
    if matches!(day.wish, Wish::Up | Wish::Reboot) || facts.outcome.is_none() {
        return Ok(());
    }
    let Some(locked_at_ms) = facts.locked_at_ms else {
        return Err(format!("law 3: the change was not made: {:?}", facts.outcome));
    };

    let is_excused = |second_ms| {
        excuses::LOCK_AFTER_LATE_WRITE.covers(facts.is_write_late(day, second_ms))
            || excuses::LOCK_AFTER_REMOVAL.covers(facts.is_removing(second_ms))
    };
    let mut allowed_ms =
        LONGEST_WAIT_FOR_LOCK_MS + excused_ms(facts.asked_at_ms..=locked_at_ms, is_excused);
    if let Some(id) = facts.deleted
        && excuses::LOCK_AFTER_DELETION.covers(facts.lives[&id].existed_until_ms <= locked_at_ms)
    {
        allowed_ms += LONGEST_WAIT_AFTER_DELETION_MS;
    }

    let waited_ms = locked_at_ms - facts.asked_at_ms;
    if waited_ms > allowed_ms {
        return Err(format!("law 3: the lock took {waited_ms} ms instead of {allowed_ms}"));
    }
    Ok(())
}

fn a_return_delays_no_clone(day: &Day, facts: &Facts) -> Result<(), String> {
    if !matches!(day.wish, Wish::Attach | Wish::PowerOn) {
        return Ok(());
    }
    let is_excused =
        |second_ms| excuses::CLONE_AFTER_LATE_WRITE.covers(facts.is_write_late(day, second_ms));
    for (id, life) in facts.lives.iter().filter(|(_, life)| life.is_new) {
        let Some(booted_at_ms) = life.booted_at_ms else { continue };
        let joined_at_ms = life.attached_at_ms.unwrap_or(life.existed_until_ms);
        let delay_ms = joined_at_ms - booted_at_ms;
        let allowed_ms =
            LONGEST_DELAY_OF_CLONE_MS + excused_ms(booted_at_ms..=joined_at_ms, is_excused);
        if delay_ms > allowed_ms {
            return Err(format!("law 4: droplet {id} joined {delay_ms} ms after its boot"));
        }
    }
    Ok(())
}
