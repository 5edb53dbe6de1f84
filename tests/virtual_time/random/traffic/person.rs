//! Days on which a person takes a failing droplet out, while the service scales.

use dropscale::app::commands::outputs::CommandOutputs;
use dropscale::cluster::RecordedReason;
use dropscale::scaling::Change;
use tokio::time::{Instant, sleep, sleep_until};

use super::day::{Day, Kind, Trouble, Workers};
use super::run::{MINUTE, Outcome, Scaling, run_with};
use crate::support::driving::Drive;

/// The first clone that is tried serves by then.
const TAKEN_OUT_AT: u32 = 18;

fn site(minutes: u32) -> Day {
    let day = Day { min: 2, max: 10, ..Day::new(3, 45.0, minutes) };
    day.with(Trouble::since(Kind::Broken, 2).on("web001"))
}

fn detach(name: &str, minute: u32, day: &Day) -> Outcome {
    let outcome = run_with(day, async |stage| {
        let _service = stage.start_service();
        sleep(MINUTE * minute).await;

        let mut controller = stage.controller();
        let members = controller.evaluate().await.unwrap().observation.members.clone();
        let id = members.iter().find(|member| member.droplet.name == name).unwrap().droplet.id;
        let state = Box::pin(controller.request(Change::Detach(id))).await.unwrap();
        assert!(state.outcome.as_ref().unwrap().is_done(), "{state:?}");
        std::future::pending::<()>().await;
    });
    println!("{outcome}");
    outcome
}

fn additions_between(from: u32, until: u32, outcome: &Outcome) -> usize {
    let scalings = outcome.scalings.iter();
    scalings.filter(|it| it.to > it.from && (from..until).contains(&it.minute)).count()
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn errors_that_have_ended_with_a_detach_buy_nothing() {
    for minute in crate::support::sample::sample(2, TAKEN_OUT_AT - 4..=TAKEN_OUT_AT + 4) {
        let outcome = detach("web001", minute, &site(50));
        assert_eq!(additions_between(minute + 1, 50, &outcome), 0, "minute {minute}");
        assert!(!outcome.says("learned"), "minute {minute}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_next_droplet_that_fails_gets_a_trial_of_its_own() {
    // web002 is removed at the start, and web003 is the first clone that is added.
    let day = site(55).with(Trouble::since(Kind::Broken, 30).on("web003"));
    let outcome = detach("web001", TAKEN_OUT_AT, &day);
    assert!(additions_between(30, 48, &outcome) > 0);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn errors_that_go_on_after_the_wrong_droplet_was_taken_out_still_get_a_trial() {
    let outcome =
        detach("web002", 6, &Day { min: 3, droplets: 4, rate: site(30).rate * 1.8, ..site(30) });
    assert!(additions_between(6, 20, &outcome) > 0);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_detach_during_an_overload_is_not_blamed_on_the_last_clones() {
    let workers = Trouble::always(Kind::Workers(Workers::full_at(0.4)));
    let day = Day { min: 2, max: 10, ..Day::new(3, 30.0, 40) }.with(workers).with_step(2, 220.0);
    for minute in crate::support::sample::sample(3, 6..=14) {
        let outcome = detach("web001", minute, &day);
        let is_taken_back = |it: &Scaling| it.reason == RecordedReason::word("addition-taken-back");
        assert!(!outcome.scalings.iter().any(is_taken_back), "minute {minute}");
        assert!(!outcome.minutes.last().unwrap().is_failing(), "minute {minute}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_droplet_that_still_fails_when_it_is_put_back_is_named_again_and_costs_no_good_clone() {
    const PUT_BACK_AT: u32 = 45;

    let outcome = run_with(&Day { min: 3, ..site(PUT_BACK_AT + 20) }, async |stage| {
        let started_at = Instant::now();
        let service = stage.start_service();
        // The droplet leaves before the clone that is tried has joined.
        let mut state = service.state.clone();
        state.wait_for(|state| state.clusters[0].is_operating()).await.unwrap();
        sleep(MINUTE / 6).await;

        let mut controller = stage.controller();
        let members = controller.evaluate().await.unwrap().observation.members.clone();
        let id = members.iter().find(|it| it.droplet.name == "web001").unwrap().droplet.id;
        let detached = Box::pin(controller.request(Change::Detach(id))).await.unwrap();
        assert!(detached.outcome.as_ref().unwrap().is_done(), "{detached:?}");
        sleep_until(started_at + MINUTE * PUT_BACK_AT).await;
        let attached = Box::pin(controller.request(Change::Attach(id))).await.unwrap();
        assert!(attached.outcome.unwrap().text().plain().starts_with("server errors rose"));

        sleep_until(started_at + MINUTE * (PUT_BACK_AT + 12)).await;
        let cause = CommandOutputs::cause_in(&state.borrow()).map(str::to_owned);
        assert_eq!(cause.as_deref(), Some("web001 may be failing"));
        std::future::pending::<()>().await;
    });
    println!("{outcome}");
    assert!(!outcome.scalings.iter().any(|it| it.to < it.from && it.minute >= PUT_BACK_AT));
}
