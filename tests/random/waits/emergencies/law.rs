//! Whatever else is going on, a droplet is out within 30 seconds of `D` or `detach`, and a due scale-up
//! waits at most 90 seconds. Only the seconds that have an [`Excuse`] do not count.
//!
//! These days never reach the other exceptions: the cluster stays above its minimum, and has no hooks.

use super::day::{Day, Emergency};

const LONGEST_TAKE_OUT_S: usize = 30;
const LONGEST_WAIT_OF_SCALE_UP_S: usize = 90;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Excuse {
    /// A lock of the killed command has not expired yet.
    DeadLock,
    /// The API keeps a write back, or a lock stays closed because of that.
    LateRead,
    /// The service itself makes a step of a release. That is no excuse for a take-out.
    ReleaseStepOfService,
}

#[derive(Debug, Clone, Default)]
pub struct Facts {
    /// Each second in which the droplet still got requests, or the due scale-up had not requested one.
    pub waited: Vec<Option<Excuse>>,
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
        ("take-out", LONGEST_TAKE_OUT_S)
    };
    if !facts.is_answered {
        return Err(format!("the {name} has not happened, or was undone"));
    }

    let counts = |excuse: &&Option<Excuse>| match excuse {
        None => true,
        Some(Excuse::ReleaseStepOfService) => !is_rush,
        Some(Excuse::DeadLock | Excuse::LateRead) => false,
    };
    let waited_s = facts.waited.iter().filter(counts).count();
    if waited_s > longest_s {
        return Err(format!("the {name} has waited for {waited_s} s without an excuse"));
    }
    Ok(())
}

#[test]
fn the_law_only_leaves_out_the_seconds_that_have_an_excuse() {
    let holds = |emergency, seconds, excuse| {
        let mut day = Day::draw(0);
        day.emergency = emergency;
        let facts = Facts { waited: vec![excuse; seconds], is_answered: true, story: Vec::new() };
        check(&day, &facts).is_ok()
    };
    assert!(holds(Emergency::Key, 30, None) && !holds(Emergency::Key, 31, None));
    assert!(holds(Emergency::Rush, 90, None) && !holds(Emergency::Rush, 91, None));
    assert!(holds(Emergency::Detach, 300, Some(Excuse::DeadLock)));
    assert!(holds(Emergency::Rush, 300, Some(Excuse::ReleaseStepOfService)));
    assert!(!holds(Emergency::Detach, 300, Some(Excuse::ReleaseStepOfService)));
    assert!(check(&Day::draw(0), &Facts::default()).is_err());
}
