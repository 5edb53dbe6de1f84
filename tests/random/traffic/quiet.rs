//! One droplet with a few requests, which needs neither clones nor its owner.

use super::day::{Day, Kind, Trouble};
use super::run::run_with_notifications;

#[test]
#[ignore = "slow: .ci/run runs it"]
fn slow_pages_in_a_rising_morning_add_no_clone() {
    let mut day = Day { rate: 1.5, ..Day::new(1, 0.0, 70) }.with_ramp(4, 40, 8.0);
    for (from, until) in [(8, 10), (14, 18), (22, 24), (28, 32), (50, 52)] {
        day = day.with(Trouble::between(Kind::ThirdParty(1000), from, until));
    }
    let outcome = run_with_notifications(&day);
    assert!(outcome.counts() == [1] && outcome.statements.is_empty(), "{outcome}");
}
