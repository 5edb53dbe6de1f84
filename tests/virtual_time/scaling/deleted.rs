//! A droplet that is deleted by hand while an operation waits for it, or that only seems to be.

use std::time::Duration;

use dropscale::cloud::Clock;
use dropscale::scaling::{OperationState, Outcome};
use dropscale::simulator::{ApiError, ApiFault, World};
use tokio::time::{Instant, sleep};

use super::bench::Bench;
use crate::deploy::driver::{MINUTE, cluster};

const SECOND: Duration = Duration::from_secs(1);

/// New clones boot within seconds, and then need two and a half minutes to become healthy.
fn slow_to_start() -> Bench {
    let mut bench = cluster(1, "boot = { time = '5s', ready_after = '150s' }");
    bench.configure().max = 10;
    bench
}

fn text(operation: &OperationState) -> String {
    operation.outcome.as_ref().unwrap().text().plain()
}

#[tokio::test(start_paused = true)]
async fn a_deleted_clone_fails_within_two_minutes_and_the_others_go_on() {
    // From four clones on, they share their requests.
    for count in [2, 5] {
        let bench = slow_to_start();
        let delete = async {
            sleep(SECOND * 30).await;
            bench.by_hand("web002", World::delete_by_hand);
            bench.clock.now()
        };
        let (operation, deleted_at) = tokio::join!(bench.up_by(count), delete);

        let [deleted, others @ ..] = &operation.clones[..] else { unreachable!() };
        let failure = "web002 was deleted while dropscale waited for it".to_owned();
        assert_eq!(deleted.outcome, Some(Outcome::Failed(failure.into())));
        assert!(deleted.phases.last().unwrap().ended_at.unwrap() <= deleted_at + MINUTE * 2);
        assert!(others.iter().all(|it| it.outcome.as_ref().unwrap().is_done()), "{operation:?}");
        bench.settle().await;
        bench.check_settled("after the deletion");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_clone_that_only_seems_deleted_stays_whenever_that_starts() {
    for start_s in [30, 100, 140, 160] {
        let bench = slow_to_start();
        let hide = async {
            sleep(SECOND * start_s).await;
            let path = format!("/v2/droplets/{}", bench.by_hand("web002", |_, id| id));
            let until = Instant::now() + SECOND * 70;
            bench.world.with(|world| {
                world.inject(move |call| {
                    if call.method == "GET" && call.path == path && Instant::now() < until {
                        return ApiFault::Error(ApiError::not_found());
                    }
                    ApiFault::None
                });
            });
        };
        let (operation, ()) = tokio::join!(bench.up(), hide);
        assert_eq!(text(&operation), "web002 is serving", "{start_s}");
        bench.check_settled("after the 404s");
    }
}

#[tokio::test(start_paused = true)]
async fn watching_many_clones_takes_no_more_requests_than_watching_a_few() {
    let mut requests = Vec::new();
    for count in [4, 8] {
        let bench = slow_to_start();
        let measure = async {
            sleep(MINUTE).await;
            let before = bench.calls();
            sleep(MINUTE).await;
            bench.calls() - before
        };
        requests.push(tokio::join!(bench.up_by(count), measure).1);
    }
    assert!(requests[1] <= requests[0] + 2, "{requests:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_deleted_canary_says_nothing_about_its_version() {
    let bench = slow_to_start();
    let delete = async {
        sleep(MINUTE).await;
        bench.by_hand("web002", World::delete_by_hand);
    };
    tokio::join!(bench.deploy("a"), delete).0.succeeds().says("web002 was deleted while");
    assert_eq!(bench.versions(), ["a"]);
}
