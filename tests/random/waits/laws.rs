//! The laws of waiting. They hold apart from the time for which the API keeps a change back.
//!
//! 1. `up`, `attach`, `power-on` and `reboot` only succeed if the droplet exists, and has passed a
//!    check since the change. If they cannot get a result, they succeed and say so.
//! 2. While the API answers, no wait lasts over two minutes after the deletion of its droplet.
//! 3. A change that may go first is not refused, and has the lock within 30 seconds, plus the rest
//!    of a hook, a removal or the second law.
//! 4. `attach` and `power-on` delay a booted clone by at most 90 seconds, plus its hooks. With late
//!    reads, a deleted clone also holds up the others of its addition, until the second law ends
//!    that.
//!
//! Times are the simulator's, in milliseconds since 1970.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use dropscale::scaling::Outcome;

use super::day::{Day, Wish};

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
    /// Returns for how much of a period the API has kept back a write, or a clone was being removed.
    fn excused_ms(&self, day: &Day, period: RangeInclusive<i64>) -> i64 {
        let is_excused = |second_ms: &i64| {
            let is_late = |at_ms: &i64| (*at_ms..at_ms + ms(day.read_lag)).contains(second_ms);
            let is_now = |at_ms: &i64| (*at_ms..at_ms + SECOND_MS).contains(second_ms);
            self.writes_at_ms.iter().any(is_late) || self.removals_at_ms.iter().any(is_now)
        };
        period.step_by(1_000).filter(is_excused).map(|_| SECOND_MS).sum()
    }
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
    // No program can know of a deletion that the API does not show yet.
    if life.existed_until_ms + SECOND_MS + ms(day.read_lag) < facts.ended_at_ms {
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
    let mut awaited_until_ms = life.awaited_until_ms;
    if facts.subject == Some(id) {
        // After its wait, the operation has to see its second lock before it can clean up and end.
        awaited_until_ms = awaited_until_ms.max(facts.ended_at_ms - ms(day.read_lag));
    }

    let waited_ms = awaited_until_ms - life.existed_until_ms;
    if waited_ms > LONGEST_WAIT_AFTER_DELETION_MS + ms(day.read_lag) {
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

    let mut allowed_ms =
        LONGEST_WAIT_FOR_LOCK_MS + facts.excused_ms(day, facts.asked_at_ms..=locked_at_ms);
    if let Some(id) = facts.deleted
        && facts.lives[&id].existed_until_ms <= locked_at_ms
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
    for (id, life) in facts.lives.iter().filter(|(_, life)| life.is_new) {
        let Some(booted_at_ms) = life.booted_at_ms else { continue };
        let joined_at_ms = life.attached_at_ms.unwrap_or(life.existed_until_ms);
        let delay_ms = joined_at_ms - booted_at_ms;
        let mut allowed_ms =
            LONGEST_DELAY_OF_CLONE_MS + facts.excused_ms(day, booted_at_ms..=joined_at_ms);
        // A list that lacks a deleted clone looks late, so its addition waits, with or without a return.
        if let Some(deleted) = facts.deleted.map(|id| &facts.lives[&id])
            && deleted.is_new
            && !day.read_lag.is_zero()
            && (booted_at_ms..=joined_at_ms).contains(&deleted.existed_until_ms)
        {
            allowed_ms += LONGEST_WAIT_AFTER_DELETION_MS;
        }

        if delay_ms > allowed_ms {
            return Err(format!("law 4: droplet {id} joined {delay_ms} ms after its boot"));
        }
    }
    Ok(())
}
