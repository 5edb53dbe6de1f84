//! Each request that changes something gets a wrong answer. This run or the next one reaches the
//! expected result all the same.

use std::fmt;

use dropscale::simulator::{ApiError, ApiFault};

use super::cases;
use super::harness::{At, Fault, Harness};
use super::setup::{self, Setup};
use crate::support::sample::sample;

struct WrongAnswer<'a> {
    setup: &'a Setup,
    at: At,
    fault: Fault,
}

impl fmt::Display for WrongAnswer<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, {:?}: {:?}", self.setup.name, self.at, self.fault)
    }
}

/// Wrong answers that cost no time.
fn quick() -> Vec<ApiFault> {
    vec![
        ApiFault::ConnectionLost,
        ApiFault::ResponseLost,
        ApiFault::ErrorAfter(ApiError::new(500, "Unexpected server-side error")),
        ApiFault::Error(ApiError::rate_limited(Some(1))),
        ApiFault::Error(ApiError::balancer_busy()),
    ]
}

/// Each of these answers at each change.
fn wrong_answers<'a>(
    setup: &'a Setup,
    fates: &[ApiFault],
    fault: fn(ApiFault) -> Fault,
) -> Vec<WrongAnswer<'a>> {
    let changes = Harness::new(setup).run_undisturbed().changes;
    let answer =
        |at, fate: &ApiFault| WrongAnswer { setup, at: At::Change(at), fault: fault(fate.clone()) };
    (1..=changes).flat_map(|at| fates.iter().map(move |fate| answer(at, fate))).collect()
}

fn answer_and_recover(case: &WrongAnswer<'_>) -> Result<(), String> {
    let harness = Harness::new(case.setup);
    let (request, exit) =
        harness.run_with_fault(case.setup.command, case.at, case.fault.clone())?;
    if !matches!(exit.code, Some(0 | 1 | 3)) {
        return Err(format!("{request}: {exit:?}"));
    }
    harness.recover().map_err(|problem| format!("{request}\n  {problem}\n  {}", exit.output))
}

/// With the rest, nearly each change gets one of the five answers, or two of them.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_next_run_cleans_up_after_a_wrong_answer_to_any_change() {
    let all = setup::BY_ID.iter().flat_map(|setup| wrong_answers(setup, &quick(), Fault::Answer));
    cases::run_all(
        "wrong answers",
        24,
        &sample(59, all.step_by(4)).collect::<Vec<_>>(),
        answer_and_recover,
    );
}

mod nightly {
    use super::*;

    /// `DROPSCALE_TEST_CASES=all cargo test -- --ignored --nocapture any_wrong_answer`
    #[test]
    #[ignore = "a part is enough for each day"]
    fn the_next_run_cleans_up_after_any_wrong_answer_to_any_change() {
        let all = setup::ALL.iter().flat_map(|setup| wrong_answers(setup, &quick(), Fault::Answer));
        let cases: Vec<WrongAnswer<'_>> = sample(23, all).collect();
        cases::run_all("all wrong answers", 24, &cases, answer_and_recover);
    }

    /// Timeouts, an exhausted hourly limit and garbage, and an API that fails from some change on. A
    /// rehearsal then tries to remove its clone for ten minutes.
    ///
    /// `DROPSCALE_TEST_CASES=all cargo test -- --ignored --nocapture wrong_answers_that_take_long`
    #[test]
    #[ignore = "takes minutes, since a request has half a minute or more"]
    fn the_next_run_cleans_up_after_wrong_answers_that_take_long() {
        let slow = [
            ApiFault::Hangs,
            ApiFault::InvalidResponse,
            ApiFault::Error(ApiError::new(500, "Unexpected server-side error")),
            ApiFault::Error(ApiError::rate_limited(None)),
        ];
        let once = setup::ALL.iter().flat_map(|setup| wrong_answers(setup, &slow, Fault::Answer));
        let always =
            setup::ALL.iter().flat_map(|setup| wrong_answers(setup, &quick(), Fault::AnswerAll));
        let cases: Vec<WrongAnswer<'_>> = sample(41, once.chain(always)).collect();
        cases::run_all("wrong answers that take long", 100, &cases, answer_and_recover);
    }
}
