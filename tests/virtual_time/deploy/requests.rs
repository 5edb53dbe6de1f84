//! What people ask for, at limits and in any order.

use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::ReleaseState;
use dropscale::scaling::Deployment;
use dropscale::simulator::{ApiError, ApiFault, World};
use dropscale::worker::ReleaseError;
use tokio::time::{Instant, sleep};

use super::driver::{MINUTE, OLD, cluster};
use super::faults::kill_at;
use crate::scaling::bench::EPOCH;
use crate::support::sample::sample;

#[tokio::test(start_paused = true)]
async fn what_would_block_a_release_is_refused_with_the_way_out() {
    let mut bench = cluster(2, "");
    bench.refuses("a --size=s-2vcpu-4g", "did you mean \"s-2vcpu-4gb\"?").await;
    bench.configure().max_monthly_cost = Some(20);
    bench.refuses("a", "up to $24.00/mo, more than the spending limit of $20/mo. Raise").await;
    // The first clone would fit.
    bench.configure().max_monthly_cost = Some(35);
    bench.refuses("a --size=s-1vcpu-2gb", "up to $36.00/mo").await;
    bench.configure().max = 3;
    bench.refuses("a", "with --extra").await;
    let full = cluster(2, "account.droplet_limit = 5\nothers.droplets = 2");
    full.refuses(
        "a",
        &format!(
            "limit of 5 droplets is reached: ask DigitalOcean to raise it. Or make room with \
         `dropscale down {}`",
            full.by_hand("web001", |_, id| id)
        ),
    )
    .await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn undo_needs_a_place_and_the_snapshot() {
    let mut bench = cluster(2, "");
    bench.deploy("a").await.succeeds();
    (bench.configure().min, bench.configure().max) = (3, 3);
    bench.refuses("--undo", "with --extra").await;
    bench.deploy("--undo --extra").await.succeeds();
    assert_eq!(bench.versions(), [OLD; 2]);
    assert_eq!(
        Deployment::undo(&bench.look().await),
        None,
        "a repeated job does not go further back"
    );
    bench.deploy("b --extra").await.succeeds();
    bench.delete_snapshot(OLD);
    bench.refuses("--undo", "no longer exists. Release another one").await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn undo_after_a_rejection_leads_to_the_version_before_the_one_in_use() {
    let bench = cluster(2, "");
    bench.deploy("a").await.succeeds();
    bench.deploy("b").await.succeeds();
    bench.start("bad").await;
    bench.serve_until(|seen| seen.release.as_ref().unwrap().state == ReleaseState::Rejected).await;
    bench.deploy("--undo").await.succeeds();
    assert_eq!(
        bench.versions(),
        ["b"; 2],
        "while the rejected one leaves, it is what people take back"
    );
    bench.deploy("--undo").await.succeeds();
    assert_eq!(bench.versions(), ["a"; 2]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_blocked_release_is_shown_and_given_up_and_scaling_goes_on() {
    let mut bench = cluster(1, "");
    bench.start("a").await;
    bench.world.with(|world| {
        world.inject(|call| match (call.method, &*call.path) {
            ("POST", "/v2/droplets") => ApiFault::Error(ApiError::invalid_size()),
            _ => ApiFault::None,
        });
    });
    let started = Instant::now();
    let story = bench
        .deploy("a")
        .await
        .says("DigitalOcean rejected POST /v2/droplets")
        .says("The release is blocked");
    assert!(matches!(story.result, Err(ReleaseError::Blocked(_))), "{story:?}");
    assert_eq!(started.elapsed().as_secs() / 60, 10);
    bench.world.with(World::clear_injection);
    let rollback = bench.rollback_command("a");
    bench.delete_snapshot("a");
    bench.reports(&format!("no longer exists): to roll back, run `{rollback}`")).await;
    bench.configure().min = 3;
    bench.serve_for(MINUTE / 2).await;
    assert_eq!(bench.versions(), [OLD; 2]);
    bench.deploy("--undo").await.succeeds();
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn going_back_stops_creating_droplets_that_keep_failing() {
    let bench = cluster(1, "");
    bench.deploy("a").await.succeeds();
    bench.start("--undo").await;
    let (old, before) = (bench.image(OLD), bench.creates());
    let sicken = async {
        loop {
            sleep(Duration::from_secs(5)).await;
            bench.world.with(|world| {
                let new =
                    world.droplets().find(|droplet| droplet.image == old).map(|droplet| droplet.id);
                new.inspect(|id| world.set_unhealthy(*id, true));
            });
        }
    };
    tokio::select! { () = sicken => {}, () = bench.serve_for(MINUTE * 90) => {} }
    assert_eq!(bench.creates() - before, 3);
    bench.reports(&format!("try again with `{}`", bench.rollback_command("a"))).await;
    bench.deploy(OLD).await.succeeds();
    assert_eq!(bench.versions(), [OLD]);
}

#[tokio::test(start_paused = true)]
async fn a_revoked_token_and_a_signal_end_the_command_at_once() {
    for (fault, is_revoked) in [
        (ApiFault::Error(ApiError::new(401, "Unable to authenticate you")), true),
        (ApiFault::Hangs, false),
    ] {
        let (bench, started) = (cluster(1, ""), Instant::now());
        let stop = async {
            sleep(Duration::from_secs(20)).await;
            bench.world.with(|world| world.inject(move |_| fault.clone()));
            sleep(if is_revoked { MINUTE } else { Duration::ZERO }).await;
        };
        let error = bench.deploy_until("a", stop).await.result.unwrap_err();
        assert!(
            matches!(
                (&error, is_revoked),
                (ReleaseError::Unauthorized(_), true) | (ReleaseError::Stopped, false)
            ),
            "{error:?}"
        );
        assert!(started.elapsed() < Duration::from_secs(25));
    }
}

#[tokio::test(start_paused = true)]
async fn below_the_minimum_it_adds_first() {
    let mut bench = cluster(1, "");
    (bench.configure().min, bench.configure().max) = (4, 5);
    bench.deploy("a").await.succeeds();
    assert_eq!((bench.versions(), bench.creates()), (vec!["a".to_owned(); 3], 3));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn in_a_pause_it_waits_and_says_so() {
    let (bench, started) = (cluster(1, ""), Instant::now());
    bench.tag_base(&format!("dropscale:pause:web:{}", EPOCH + 1800));
    bench.deploy("a").await.succeeds().says("Waiting for the pause to end");
    assert!(started.elapsed() > MINUTE * 30);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn clones_are_resized_although_their_size_is_a_fallback() {
    let mut bench = cluster(2, "");
    Arc::make_mut(&mut bench.spec).clone.fallback_sizes =
        vec!["s-1vcpu-1gb".to_owned(), "s-1vcpu-2gb".to_owned()];
    let sizes = || {
        bench.world.with(|world| world.droplets().skip(1).map(|d| d.size.slug).collect::<Vec<_>>())
    };
    bench.deploy("web-snapshot --size=s-1vcpu-2gb").await.succeeds();
    assert_eq!(sizes(), ["s-1vcpu-2gb"; 2]);
    bench.deploy("--undo").await.succeeds();
    assert_eq!((sizes(), bench.creates()), (vec!["s-1vcpu-1gb"; 2], 4));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_job_that_is_killed_at_any_change_and_repeated_continues() {
    for number in sample(7, 1..) {
        let bench = cluster(1, "consistency.list_lag = '6s'");
        let job = async { drop(bench.deploy("built --retire-base").await) };
        if !kill_at(&bench, number, number % 2 == 0, job).await {
            return assert!(number > 40);
        }
        bench.deploy("built --retire-base").await.succeeds();
        let seen = bench.look().await;
        assert_eq!(bench.versions(), ["built"; 2], "change {number}");
        assert_eq!(
            (seen.members[0].attached, seen.release_records.len()),
            (false, 1),
            "change {number}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_fails_if_its_version_is_replaced_meanwhile() {
    for seconds in sample(4, [5, 60, 100, 150]) {
        let bench = cluster(2, "");
        let other = async {
            sleep(Duration::from_secs(seconds)).await;
            bench.deploy("--undo").await.succeeds();
            bench.deploy("b").await.succeeds();
        };
        tokio::join!(bench.deploy("a"), other).0.fails();
        assert_eq!(bench.versions(), ["b"; 2]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_that_the_configuration_names_already_is_tried_like_any_other() {
    let mut bench = cluster(2, "");
    Arc::make_mut(&mut bench.spec).snapshot = "bad".to_owned();
    bench.deploy("bad").await.fails();
    bench.up().await;
    assert_eq!(bench.versions(), [OLD; 3]);
}

#[tokio::test(start_paused = true)]
async fn extra_allows_exactly_one_droplet_more_than_the_maximum() {
    let mut bench = cluster(5, "");
    (bench.configure().min, bench.configure().max) = (6, 6);
    let mut most = 0;
    let count = async {
        loop {
            most = most.max(bench.count());
            tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        }
    };
    bench.deploy_until("a --extra", count).await.succeeds();
    assert_eq!((most, bench.count()), (7, 6));
}

#[tokio::test(start_paused = true)]
async fn of_two_new_droplets_with_one_name_the_advice_names_the_detached_one() {
    let bench = cluster(1, "");
    bench.start("built").await;
    let seen = bench.look().await;
    let replaces = dropscale::cluster::replaces_tag(seen.members[1].droplet.id, seen.at);
    (0..2).for_each(|_| bench.make_clone("web002", &[&replaces]));
    let ids: Vec<u64> =
        bench.world.with(|world| world.droplets().map(|droplet| droplet.id).collect());
    bench
        .world
        .with(|world| world.add_members(&world.balancers()[0].id.clone(), &ids[2..3]).unwrap());
    tokio::time::sleep(super::driver::MINUTE).await;
    bench.reports(&format!("dropscale attach {}", ids[3])).await;
}

#[tokio::test(start_paused = true)]
async fn of_two_droplets_with_one_name_the_advice_checks_and_replaces_the_unhealthy_one() {
    let bench = cluster(2, "");
    let id = bench.by_hand("web001", |world, id| {
        world.set_unhealthy(id, true);
        world.rename(id, "web002");
        id
    });
    sleep(MINUTE * 10).await;

    let findings = bench.controller().evaluate().await.unwrap().findings;
    let mut commands = findings.iter().filter_map(|finding| finding.command.as_ref());
    let check = format!("dropscale run --on {id} -- 'curl");
    assert!(commands.any(|command| command.plain().starts_with(&check)), "{findings:?}");
    bench.reports(&format!("or replace it with `dropscale replace {id}`")).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn two_short_outages_do_not_end_a_long_wait_for_another_machine() {
    use dropscale::simulator::{ApiError, ApiFault, World};

    let bench = cluster(1, "");
    let hold_lock = async {
        for minute in 0..15 {
            bench.by_hand("web-base", |world, id| {
                let lock =
                    format!("dropscale:claim:web:{}:00000000000000ff", world.now_ms() / 1000);
                world.create_tag(&lock).and_then(|()| world.tag_droplet(&lock, id)).unwrap();
                World::clear_injection(world);
                if [1, 13].contains(&minute) {
                    world.inject(|_| ApiFault::Error(ApiError::new(500, "no")));
                }
            });
            tokio::time::sleep(super::driver::MINUTE).await;
        }
    };
    tokio::join!(biased; hold_lock, bench.deploy("a")).1.succeeds();
}
