//! Operations without API errors, and with droplets that fail.

use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::FailureClass;
use dropscale::scaling::{Change, Outcome};
use dropscale::simulator::{ApiError, ApiFault};

use super::bench::{Bench, EPOCH, automatic};
use crate::support::driving::Drive;
use crate::support::driving::Operate;

const FAST: &str = "metrics = { step = \"10s\", lag = \"1s\" }";

fn text(outcome: Option<&Outcome>) -> String {
    format!("{outcome:?}")
}

#[tokio::test(start_paused = true)]
async fn up_adds_a_serving_clone_and_leaves_only_the_cooldown_tag() {
    let bench = Bench::new(FAST);
    let operation = bench.up().await;
    assert!(matches!(operation.outcome, Some(Outcome::Done(_))), "{operation:#?}");
    assert_eq!(bench.names(), ["web001", "web002"]);
    assert_eq!(bench.cooldown_tags().len(), 1);
    bench.check_settled("up");
}

#[tokio::test(start_paused = true)]
async fn clone_names_may_contain_dashes() {
    let bench = Bench::new(&format!("{FAST}\ncluster = {{ prefix = \"web-\", clones = 0 }}"));
    bench.make("web-01", &["web", "dropscale:clone:web:web-"]);
    let names =
        || bench.world.with(|world| world.droplets().map(|d| d.name.clone()).collect::<Vec<_>>());
    assert!(bench.up().await.outcome.is_some_and(|outcome| outcome.is_done()));
    assert_eq!(names(), ["web-base", "web-01", "web-002"]);
    let cloud = bench.cloud(2);
    let next = bench
        .scaler(&cloud)
        .operate(bench.observer(&cloud), automatic(Change::Up(1)), Arc::new(|_| {}))
        .await;
    assert!(
        text(next.outcome.as_ref()).contains("cooling down"),
        "the cooldown tag is read: {next:#?}"
    );
    assert!(bench.down().await.outcome.is_some_and(|outcome| outcome.is_done()));
    assert_eq!(names(), ["web-base", "web-002"], "the other one is not behind the load balancer");
}

#[tokio::test(start_paused = true)]
async fn a_clone_has_its_pending_tag_from_the_create_request_on() {
    let bench = Bench::new(FAST);
    bench.up().await;
    bench.world.with(|world| {
        let of = |name: &str| world.droplets().find(|d| d.name == name).unwrap();
        let (base, clone) = (of("web-base"), of("web002"));
        assert_eq!((clone.size, &clone.region, &clone.vpc), (base.size, &base.region, &base.vpc));
        assert!(clone.monitoring);
    });
}

#[tokio::test(start_paused = true)]
async fn fault_11_a_clone_leaves_the_load_balancer_before_it_is_shut_down() {
    let bench = Bench::new(FAST);
    let id = bench.world.with(|world| world.droplets().find(|d| d.name == "web001").unwrap().id);
    let operation = bench.down().await;
    assert!(matches!(operation.outcome, Some(Outcome::Done(_))), "{operation:#?}");
    assert_eq!(bench.names(), [""; 0]);
    let mut trigger: Vec<String> = bench
        .mutations()
        .into_iter()
        .filter(|m| m.contains("/load_balancers/") || m.contains(&format!("/{id}")))
        .collect();
    // The droplet cannot be deleted until its shutdown has ended.
    trigger.dedup();
    assert!(trigger[0].starts_with("DELETE /v2/load_balancers/"), "{trigger:?}");
    assert_eq!(
        trigger[1..],
        [format!("POST /v2/droplets/{id}/actions"), format!("DELETE /v2/droplets/{id}")]
    );
    bench.check_settled("down");
}

/// The shutdowns that were requested.
fn shutdowns(bench: &Bench) -> usize {
    bench.mutations().iter().filter(|request| request.ends_with("/actions")).count()
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_is_off_is_removed_without_a_shutdown() {
    let bench = Bench::new(&format!("{FAST}\ncluster = {{ clones = 2 }}"));
    bench.by_hand("web001", |world, id| assert!(world.power_off(id)));
    let down = bench.down().await;
    assert!(matches!(down.outcome, Some(Outcome::Done(_))), "{down:#?}");
    assert_eq!((bench.names(), shutdowns(&bench)), (vec!["web002".to_owned()], 0));
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_may_take_as_long_as_systemd_allows_a_service() {
    let bench = Bench::new(&format!("{FAST}\nboot = {{ shutdown = '95s' }}"));
    let down = bench.down().await;
    assert_eq!(down.outcome, Some(Outcome::Done("web001 was removed".into())));
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_without_effect_delays_a_removal_only_once() {
    let bench = Bench::new(&format!("{FAST}\nboot = {{ ignored_shutdowns = 1.0 }}"));
    let down = bench.down().await;
    assert!(
        matches!(down.outcome, Some(Outcome::Failed(_))),
        "the action blocks the deletion: {down:#?}"
    );
    bench.settle().await;
    assert_eq!((bench.names(), shutdowns(&bench)), (Vec::new(), 1));
    bench.check_settled("down");
}

#[tokio::test(start_paused = true)]
async fn up_stops_at_the_maximum_and_changes_nothing() {
    let bench = Bench::new("cluster = { clones = 3 }");
    let operation = bench.up().await;
    assert!(matches!(operation.outcome, Some(Outcome::Refused(_))), "{operation:#?}");
    assert_eq!(bench.mutations(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_droplet_that_never_becomes_active_is_removed_again() {
    let bench = Bench::new("boot = { stuck = 1.0 }");
    let operation = bench.up().await;
    assert!(text(operation.outcome.as_ref()).contains("not active within 5m"), "{operation:#?}");
    assert_eq!(bench.names(), ["web001"]);
    let backoffs = bench.traces();
    assert!(backoffs.len() == 1 && backoffs[0].ends_with(":1:boot"), "{backoffs:?}");
    assert_eq!(bench.cooldown_tags(), [], "the cooldown is not used up by what was undone");
}

#[tokio::test(start_paused = true)]
async fn a_droplet_that_disappears_while_booting_is_a_failure() {
    let bench = Bench::new("boot = { vanish = 1.0 }");
    let operation = bench.up().await;
    assert!(text(operation.outcome.as_ref()).contains("disappeared"), "{operation:#?}");
    bench.settle().await;
    bench.check_settled("disappeared");
}

/// Some accounts wait for minutes until the API can find a new droplet.
#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_new_droplet_that_cannot_be_found_for_minutes_is_not_forgotten() {
    for (lag, is_in_time) in [("4m", true), ("8m", false), ("15m", false)] {
        let bench =
            Bench::new(&format!("{FAST}\nconsistency = {{ droplet_found_after = \"{lag}\" }}"));
        let up = bench.up().await;
        assert_eq!(up.outcome.as_ref().is_some_and(Outcome::is_done), is_in_time, "{lag}: {up:#?}");
        if !is_in_time {
            let again = bench.up().await;
            assert!(
                matches!(again.outcome, Some(Outcome::Refused(_))),
                "{lag}: it may still appear: {again:#?}"
            );
        }
        tokio::time::sleep(Duration::from_mins(15)).await;
        bench.settle().await;
        bench.check_settled(lag);
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_droplet_that_cannot_be_found_for_a_moment_is_not_forgotten() {
    let bench = Bench::new(FAST);
    bench.world.with(|world| {
        world.inject(|call| {
            let is_missing = call.path.starts_with("/v2/droplets/")
                && (12..20).contains(&(call.at_ms / 1000 - EPOCH));
            if is_missing { ApiFault::Error(ApiError::not_found()) } else { ApiFault::None }
        });
    });
    let up = bench.up().await;
    assert!(up.outcome.as_ref().is_some_and(Outcome::is_done), "{up:#?}");
    assert_eq!(bench.names(), ["web001", "web002"]);
    bench.check_settled("found again");
}

#[tokio::test(start_paused = true)]
async fn a_droplet_that_never_becomes_healthy_is_removed_again() {
    let bench = Bench::new(&format!("{FAST}\nboot = {{ sick = 1.0 }}"));
    let operation = bench.controller().up().await;
    assert!(text(operation.outcome.as_ref()).contains("not healthy"), "{operation:#?}");
    assert_eq!(bench.names(), ["web001"]);
    bench.check_settled("sick");
}

#[tokio::test(start_paused = true)]
async fn a_rejected_create_request_is_retried_after_the_backoff() {
    let limited = Bench::new("account = { droplet_limit = 3 }\nothers = { droplets = 1 }");
    let mut unavailable = Bench::new("");
    Arc::make_mut(&mut unavailable.spec).clone.size = Some("s-99vcpu".to_owned());
    for (bench, class) in [(limited, FailureClass::Limit), (unavailable, FailureClass::Refused)] {
        let operation = bench.up().await;
        assert!(matches!(operation.outcome, Some(Outcome::Failed(_))), "{operation:#?}");
        assert_eq!(bench.cooldown_tags(), []);
        bench.check_settled("refused");
        let seen = bench.look().await;
        let (backoff, left) = seen.backoff(&bench.spec.timing).unwrap();
        assert_eq!((backoff.class, left), (class, bench.spec.timing.backoff));
    }
}

#[tokio::test(start_paused = true)]
async fn the_backoff_grows_with_each_failure_and_ends_with_a_success() {
    let bench = Bench::new("boot = { stuck = 1.0 }");
    bench.up().await;
    bench.up().await;
    assert!(bench.traces().iter().all(|tag| tag.ends_with(":2:boot")), "{:?}", bench.traces());
    bench.down().await;
    assert_eq!(bench.traces(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn fault_12_a_load_balancer_can_select_droplets_by_the_clusters_tag() {
    let bench = Bench::new(&format!("{FAST}\nload_balancer = {{ tag = \"web\" }}"));
    let up = bench.up().await;
    assert!(matches!(up.outcome, Some(Outcome::Done(_))), "{up:#?}");
    assert_eq!(bench.names(), ["web001", "web002"]);
    bench.check_settled("up");
    let down = bench.down().await;
    assert!(matches!(down.outcome, Some(Outcome::Done(_))), "{down:#?}");
    assert_eq!(bench.names(), ["web001"]);
    bench.check_settled("down");
    assert!(
        !bench.mutations().iter().any(|m| m.contains("/load_balancers/")),
        "{:?}",
        bench.mutations()
    );
}

#[tokio::test(start_paused = true)]
async fn a_load_balancer_can_select_droplets_by_its_own_tag() {
    let bench = Bench::new(&format!("{FAST}\nload_balancer = {{ tag = \"serving\" }}"));
    let ids = bench.world.with(|world| {
        world.create_tag("serving").unwrap();
        let ids: Vec<u64> = world.droplets_tagged("web").iter().map(|d| d.id).collect();
        for id in &ids {
            world.tag_droplet("serving", *id).unwrap();
        }
        ids.len()
    });
    assert_eq!(ids, 2);
    let up = bench.up().await;
    assert!(matches!(up.outcome, Some(Outcome::Done(_))), "{up:#?}");
    assert!(bench.clones().iter().all(|clone| clone.attached), "{:?}", bench.clones());
    let down = bench.down().await;
    assert!(matches!(down.outcome, Some(Outcome::Done(_))), "{down:#?}");
    assert_eq!(bench.names(), ["web001"]);
}

#[tokio::test(start_paused = true)]
async fn a_new_tag_that_cannot_be_used_immediately_does_not_end_an_operation() {
    let bench = Bench::new(&format!(
        "{FAST}\nboot = {{ time = \"4m\" }}\nconsistency = {{ tag_usable_after = \"3s\" }}"
    ));
    for operation in [bench.up().await, bench.down().await] {
        assert!(matches!(operation.outcome, Some(Outcome::Done(_))), "{operation:#?}");
    }
    bench.check_settled("late tags");
}

#[tokio::test(start_paused = true)]
async fn late_lists_do_not_cause_wrong_operations() {
    let bench = Bench::new(&format!("{FAST}\nconsistency = {{ list_lag = \"10s\" }}"));
    for _ in 0..2 {
        let up = bench.up().await;
        assert!(matches!(up.outcome, Some(Outcome::Done(_))), "{up:#?}");
        // Until then the list shows the released lock.
        tokio::time::sleep(std::time::Duration::from_secs(11)).await;
    }
    assert_eq!(bench.names(), ["web001", "web002", "web003"]);
    bench.check_settled("late lists");
}

#[tokio::test(start_paused = true)]
async fn fault_02_a_gap_in_the_names_is_filled_and_does_not_prevent_scaling_down() {
    let bench = Bench::new(&format!("{FAST}\ncluster = {{ clones = 3 }}"));
    bench.world.with(|world| {
        let id = world.droplets().find(|d| d.name == "web002").unwrap().id;
        world.delete_by_hand(id);
    });
    let down = bench.down().await;
    assert!(matches!(down.outcome, Some(Outcome::Done(_))), "{down:#?}");
    assert_eq!(bench.names(), ["web001"], "the one made last goes");
    bench.up().await;
    assert_eq!(bench.names(), ["web001", "web002"]);
}

#[tokio::test(start_paused = true)]
async fn a_clone_is_recognised_if_only_the_case_of_the_prefix_changes() {
    let mut bench = Bench::new("cluster = { clones = 1 }");
    Arc::make_mut(&mut bench.spec).clone_prefix = "WEB".to_owned();
    // The API keeps the case that the ownership tag was first created with.
    let up = bench.up().await;
    assert!(up.outcome.as_ref().is_some_and(Outcome::is_done), "{up:#?}");
    let down = bench.down_by(2).await;
    assert!(down.outcome.as_ref().is_some_and(Outcome::is_done), "{down:#?}");
    assert_eq!(bench.count(), 1);
}
