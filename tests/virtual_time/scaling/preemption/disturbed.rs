//! Remedies and rollbacks with an error or a kill at each request.

use std::sync::atomic::Ordering;

use dropscale::simulator::ApiFault;
use tokio::time::sleep;

use super::remedies::Remedy;
use super::rollbacks::{NEW, before_return_of_base, calm, rush_after_release, tight_rush};
use super::{BY_ID, BY_TAG, Disturbance, PERSON, SECOND, SERVICE, WHILE_CREATED, rush};
use crate::deploy::driver::{MINUTE, OLD};
use crate::deploy::faults::watch;
use crate::scaling::bench::Bench;
use crate::scaling::faults::faults;
use crate::support::sample::{pairs, small_or_full};

/// The ways of stepping aside that the matrices interrupt.
#[derive(Debug, Clone, Copy)]
enum Day {
    WaitWithoutLock(Remedy),
    RollbackInRush,
    RollbackOfCanary,
    /// One successor has room, and two wait for the places of idle clones.
    RollbackWithLittleRoom,
    RollbackOfReturningBase,
}

async fn disturb(disturbance: Disturbance, day: Day) -> bool {
    let context = format!("{disturbance:?}, {day:?}");
    let bench = match day {
        Day::RollbackWithLittleRoom => tight_rush(BY_TAG, 6).await,
        Day::RollbackOfReturningBase => before_return_of_base().await,
        Day::WaitWithoutLock(_) => rush(BY_ID).await,
        Day::RollbackInRush => rush_after_release(BY_ID).await,
        Day::RollbackOfCanary => calm(BY_TAG).await,
    };
    let extremes = watch(&bench);

    let service = async {
        match day {
            Day::RollbackOfCanary => {
                drop(bench.release_as(SERVICE, &bench.request(NEW).await).await);
            }
            Day::RollbackOfReturningBase => drop(bench.release_update().await),
            _ => bench.one_round_of_autoscaling().await,
        }
    };
    let moment = async {
        match day {
            Day::RollbackOfCanary => bench.canary_has_joined().await,
            Day::RollbackOfReturningBase => bench.base_has_returned().await,
            _ => bench.addition_has_run_for(WHILE_CREATED).await,
        }
    };
    let person = async {
        match day {
            Day::WaitWithoutLock(remedy) => {
                drop(bench.by_command(bench.take_suspect_away(remedy, true)).await);
            }
            _ => drop(bench.roll_back().await),
        }
    };
    let window = match day {
        // That lasts until the idle clones are deleted, and their successors requested.
        Day::RollbackWithLittleRoom if disturbance.side == PERSON => SECOND * 150,
        // That lasts until the droplet is healthy.
        Day::WaitWithoutLock(_) if disturbance.side == PERSON => MINUTE * 5,
        _ => SECOND * 45,
    };
    let has_hit = Box::pin(disturbance.run(&bench, window, service, moment, person)).await;

    let _next = bench.control_loop(SERVICE + 2, true);
    let is_settled = |bench: &Bench| {
        let starts = ["claim", "pending", "adding", "draining", "deploying", "releasing"];
        starts.iter().all(|start| bench.tags_starting_with(&format!("dropscale:{start}")) == 0)
    };
    for _ in 0..3 {
        sleep(MINUTE * 4).await;
        bench.time_until(is_settled).await;
    }

    assert!(extremes.1.load(Ordering::Relaxed) <= bench.policy.max, "{context}");
    if let Day::WaitWithoutLock(_) = day {
        bench.assert_two_new_clones_serve(&context);
        return has_hit;
    }
    assert!(extremes.0.load(Ordering::Relaxed) >= bench.policy.min.min(3), "{context}");
    bench.assert_nothing_is_left(&context);
    let mut versions = bench.versions();
    let needed = if let Day::RollbackInRush | Day::RollbackWithLittleRoom = day { 4 } else { 2 };
    assert!(versions.len() >= needed, "{context}: {versions:?}");
    versions.dedup();
    // Nothing that goes wrong for the service keeps the person from rolling back.
    let may_be_new = disturbance.side == PERSON && (versions == [NEW] || versions == ["update"]);
    assert!(versions == [OLD] || may_be_new, "{context}: {versions:?}");
    has_hit
}

async fn disturb_each_request(faults: Vec<ApiFault>, is_killed: bool, step: usize) {
    let days = [
        Day::WaitWithoutLock(Remedy::Attach),
        Day::WaitWithoutLock(Remedy::PowerOn),
        Day::RollbackInRush,
        Day::RollbackOfCanary,
        Day::RollbackWithLittleRoom,
        Day::RollbackOfReturningBase,
    ];
    // The faults take turns, because each run lasts for half an hour.
    for (index, (side, day)) in pairs([SERVICE, PERSON], days).enumerate() {
        for number in (1 + index * 5 % step..).step_by(step) {
            let fault = faults[(index + number) % faults.len()].clone();
            if !Box::pin(disturb(Disturbance { side, number, fault, is_killed }, day)).await {
                break;
            }
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn nothing_is_left_when_a_request_of_a_remedy_fails() {
    disturb_each_request(faults(), false, small_or_full(29, 4)).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn nothing_is_left_when_either_side_of_a_remedy_is_killed() {
    disturb_each_request(kills(), true, small_or_full(29, 3)).await;
}

fn kills() -> Vec<ApiFault> {
    vec![ApiFault::ConnectionLost, ApiFault::ResponseLost]
}

mod nightly {
    use super::*;

    #[tokio::test(start_paused = true)]
    #[ignore = "takes a minute"]
    async fn nothing_is_left_whichever_request_of_a_remedy_fails() {
        disturb_each_request(faults(), false, 1).await;
    }

    #[tokio::test(start_paused = true)]
    #[ignore = "takes a minute"]
    async fn nothing_is_left_whenever_either_side_of_a_remedy_is_killed() {
        disturb_each_request(kills(), true, 1).await;
    }
}
