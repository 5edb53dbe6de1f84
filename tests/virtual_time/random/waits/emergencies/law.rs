//! Whatever else is going on, a droplet is out within 30 seconds of `D` or `detach`, and a due scale-up
//! waits at most 90 seconds. Only the seconds that have one of the `excuses` do not count.
//!
//! These days never reach the other exceptions: the cluster stays above its minimum, and has no hooks.

use super::day::{Day, Emergency};
use super::excuses;

const LONGEST_DETACH_S: usize = 30;
const LONGEST_WAIT_OF_SCALE_UP_S: usize = 90;

/// What was in the way during one second of waiting.
#[derive(Debug, Clone, Copy, Default)]
pub struct Obstacles {
    pub has_dead_lock: bool,
    pub has_late_read: bool,
    pub is_service_releasing: bool,
}

#[derive(Debug, Clone, Default)]
pub struct Facts {
    /// Each second in which the droplet still got requests, or the due scale-up had not requested one.
    pub waited: Vec<Obstacles>,
    /// Whether the droplet is out at the end of the day, or the service has requested a clone.
    pub is_answered: bool,
    /// What has happened, for the report of a failure.
    pub story: Vec<String>,
}

pub fn check(day: &Day, facts: &Facts) -> Result<(), String> {
    let is_rush = day.emergency == Emergency::Rush;
    let (name, longest_s) = if is_rush {
        ("scale-up", LONGEST_WAIT_OF_SCALE_UP_S)
    } else {
        ("detach", LONGEST_DETACH_S)
    };
    if !facts.is_answered {
        return Err(format!("the {name} has not happened, or was undone"));
    }

    let is_excused = |second: &Obstacles| {
        excuses::DEAD_LOCK.covers(second.has_dead_lock)
            || excuses::LATE_READ.covers(second.has_late_read)
            || excuses::RELEASE_STEP_OF_SERVICE.covers(is_rush && second.is_service_releasing)
    };
    let waited_s = facts.waited.iter().filter(|second| !is_excused(second)).count();
    if waited_s > longest_s {
        return Err(format!("the {name} has waited for {waited_s} s without an excuse"));
    }
    Ok(())
}

#[test]
fn the_law_only_leaves_out_the_seconds_that_have_an_excuse() {
    let holds = |emergency, seconds, obstacles| {
        let mut day = Day::draw(0);
        day.emergency = emergency;
        let facts =
            Facts { waited: vec![obstacles; seconds], is_answered: true, story: Vec::new() };
        check(&day, &facts).is_ok()
    };
    let nothing = Obstacles::default();
    let dead_lock = Obstacles { has_dead_lock: true, ..nothing };
    let release_step = Obstacles { is_service_releasing: true, ..nothing };
    assert!(holds(Emergency::Key, 30, nothing) && !holds(Emergency::Key, 31, nothing));
    assert!(holds(Emergency::Rush, 90, nothing) && !holds(Emergency::Rush, 91, nothing));
    assert!(holds(Emergency::Detach, 300, dead_lock));
    assert!(holds(Emergency::Rush, 300, release_step));
    assert!(!holds(Emergency::Detach, 300, release_step));
    assert!(check(&Day::draw(0), &Facts::default()).is_err());
}
