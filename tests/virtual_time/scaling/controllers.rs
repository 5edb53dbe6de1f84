//! Several controllers on one cluster. One of them may be `scale.go`, which knows only the cooldown
//! tag.

use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::{CooldownTag, Lock, Nonce, Pause};
use dropscale::policy::{Policy, decide};
use dropscale::scaling::{
    Change, Kind, OperationState, Outcome, Refusal, Selection, has_unfinished,
};
use jiff::Timestamp;

use super::bench::{Bench, EPOCH, automatic, by_hand, pending};
use crate::support::driving::Operate;

const FAST: &str =
    "metrics = { step = \"10s\", lag = \"1s\" }\nload_balancer = { healthy_after = \"3s\" }";

#[tokio::test(start_paused = true)]
async fn fault_19_only_one_of_two_simultaneous_operations_runs() {
    for apart_ms in [0, 1, 300, 900, 1500, 2500] {
        let bench = Bench::new(&format!("{FAST}\nlatency = {{ min = \"20ms\", max = \"400ms\" }}"));
        let run = async |caller, wait| {
            tokio::time::sleep(Duration::from_millis(wait)).await;
            let cloud = bench.cloud(caller);
            bench
                .scaler(&cloud)
                .operate(bench.observer(&cloud), automatic(Change::Up(1)), Arc::new(|_| {}))
                .await
        };
        let (first, second) = tokio::join!(run(1, 0), run(2, apart_ms));
        let done = [&first, &second]
            .iter()
            .filter(|o| o.outcome.as_ref().is_some_and(Outcome::is_done))
            .count();
        assert_eq!(done, 1, "{apart_ms} ms apart: {first:#?} {second:#?}");
        assert_eq!(bench.names(), ["web001", "web002"], "{apart_ms} ms apart");
        bench.check_settled("two at once");
    }
}

#[tokio::test(start_paused = true)]
async fn three_simultaneous_manual_operations_respect_the_maximum() {
    let bench = Bench::new(&format!("{FAST}\ncluster = {{ clones = 2 }}"));
    let run = async |caller| {
        let cloud = bench.cloud(caller);
        bench
            .scaler(&cloud)
            .operate(bench.observer(&cloud), by_hand(Change::Up(1)), Arc::new(|_| {}))
            .await
    };
    tokio::join!(run(1), run(2), run(3));
    assert_eq!(bench.count(), bench.policy.max);
    bench.check_settled("three by hand");
}

#[tokio::test(start_paused = true)]
async fn the_cooldown_tag_of_scale_go_is_respected() {
    let bench = Bench::new(FAST);
    bench.tag_base(&CooldownTag { at: Timestamp::from_second(EPOCH - 20).unwrap() }.tag("web"));
    let cloud = bench.cloud(1);
    let operation = bench
        .scaler(&cloud)
        .operate(bench.observer(&cloud), automatic(Change::Up(1)), Arc::new(|_| {}))
        .await;
    assert!(matches!(operation.outcome, Some(Outcome::Refused(_))), "{operation:#?}");
    assert_eq!((operation.kind, bench.mutations()), (Kind::Up, Vec::new()));
}

#[tokio::test(start_paused = true)]
async fn fault_20_a_cooldown_tag_in_the_future_is_ignored_and_deleted() {
    let bench = Bench::new(FAST);
    bench.tag_base(&CooldownTag { at: Timestamp::from_second(EPOCH + 86_400).unwrap() }.tag("web"));
    let cloud = bench.cloud(1);
    let operation = bench
        .scaler(&cloud)
        .operate(bench.observer(&cloud), automatic(Change::Up(1)), Arc::new(|_| {}))
        .await;
    assert!(matches!(operation.outcome, Some(Outcome::Done(_))), "{operation:#?}");
    bench.settle().await;
    assert_eq!(
        bench.cooldown_tags(),
        [],
        "the one in the future and the one that is over are gone"
    );
}

#[tokio::test(start_paused = true)]
async fn the_lock_of_a_killed_controller_is_valid_until_it_expires() {
    let bench = Bench::new(FAST);
    let claim = Lock::new(Timestamp::from_second(EPOCH - 5).unwrap(), Nonce::new(9));
    bench.tag_base(&claim.tag("web"));
    let refused = bench.up().await;
    assert!(matches!(refused.outcome, Some(Outcome::Refused(_))), "{refused:#?}");
    tokio::time::sleep(Lock::LEASE).await;
    let done = bench.up().await;
    assert!(matches!(done.outcome, Some(Outcome::Done(_))), "{done:#?}");
}

#[tokio::test(start_paused = true)]
async fn nothing_is_changed_while_a_newer_version_manages_the_cluster() {
    let text = |operation: &OperationState| match &operation.outcome {
        Some(Outcome::Refused(text)) => text.clone(),
        _ => unreachable!("{operation:#?}"),
    };
    let newer = "dropscale:claim:web:1780000000:00000000000000ff:host:shared";
    for is_on_base in [true, false] {
        let bench = Bench::new(FAST);
        let unfinished = pending(1000).pending();
        let tags = [unfinished.as_str(), "dropscale:replacing:5:ff"];
        bench.make_clone("web002", if is_on_base { &tags[..1] } else { &tags });
        if is_on_base {
            bench.tag_base(newer);
        }
        for operation in [bench.up().await, bench.down().await] {
            assert!(
                text(&operation).plain().contains("a newer version of dropscale may be managing"),
                "{operation:#?}"
            );
        }
        let seen = bench.look().await;
        assert!(!has_unfinished(&seen), "the newer version finishes it");
        let decision = decide(&seen, &bench.spec, &Policy { min: 4, ..(*bench.policy).clone() });
        let refusal = Refusal::from(seen.require_known_tags().unwrap_err());
        assert!(decision.blocked_by.contains(&refusal), "{decision:#?}");
        assert_eq!(bench.mutations(), [""; 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_newer_version_that_locks_the_cluster_at_the_same_time_goes_first() {
    let bench = Bench::new(FAST);
    let newer = async {
        while bench.mutations().is_empty() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        bench.tag_base("dropscale:lock:web:1780000000:ff");
    };
    let (up, ()) = tokio::join!(bench.up(), newer);
    assert!(matches!(up.outcome, Some(Outcome::Refused(_))), "{up:#?}");
    assert_eq!(
        (bench.creates(), bench.traces()),
        (0, vec!["dropscale:lock:web:1780000000:ff".to_owned()])
    );
}

#[tokio::test(start_paused = true)]
async fn only_manual_operations_start_during_a_pause_that_lists_do_not_show_yet() {
    let bench = Bench::new(&format!(
        "{FAST}\ncluster = {{ clones = 3 }}\nconsistency = {{ list_lag = \"60s\" }}"
    ));
    let unfinished = pending(10).draining();
    bench.by_hand("web003", |world, id| {
        world.create_tag(&unfinished).unwrap();
        world.tag_droplet(&unfinished, id).unwrap();
    });
    tokio::time::sleep(Duration::from_secs(70)).await;
    bench.tag_base(&Pause { until: Timestamp::from_second(EPOCH + 7200).unwrap() }.tag("web"));
    let run = async |operation| {
        let cloud = bench.cloud(1);
        bench.scaler(&cloud).operate(bench.observer(&cloud), operation, Arc::new(|_| {})).await
    };
    for change in [Change::Recover, Change::Down(Selection::Count(1)), Change::Up(1)] {
        let operation = run(automatic(change.clone())).await;
        assert!(matches!(operation.outcome, Some(Outcome::Refused(_))), "{operation:#?}");
        assert_eq!(
            (bench.names().len(), bench.creates(), bench.cooldown_tags()),
            (3, 0, Vec::new()),
            "{change:?}"
        );
    }
    assert!(bench.look().await.pause().is_none(), "lists do not show it yet");
    let recovery = run(by_hand(Change::Recover)).await;
    assert!(matches!(recovery.outcome, Some(Outcome::Done(_))), "{recovery:#?}");
    assert_eq!(bench.names(), ["web001", "web002"]);
}

#[tokio::test(start_paused = true)]
async fn a_pause_stops_an_automatic_operation_before_its_first_change() {
    let bench = Bench::new(&format!("{FAST}\nlatency = {{ min = \"20ms\", max = \"400ms\" }}"));
    let is_cooldown_tag = |change: &String| change.contains("/v2/tags/scaling-web-");
    let pause = async {
        while !bench.mutations().iter().any(is_cooldown_tag) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        bench.tag_base(&Pause { until: Timestamp::from_second(EPOCH + 7200).unwrap() }.tag("web"));
    };
    let cloud = bench.cloud(1);
    let scaler = bench.scaler(&cloud);
    let up = scaler.operate(bench.observer(&cloud), automatic(Change::Up(1)), Arc::new(|_| {}));
    let (up, ()) = tokio::join!(up, pause);
    assert!(matches!(up.outcome, Some(Outcome::Refused(_))), "{up:#?}");
    assert_eq!((bench.creates(), bench.cooldown_tags()), (0, Vec::new()));
}

#[tokio::test(start_paused = true)]
async fn a_pause_continues_while_the_previous_base_droplet_is_in_the_cluster() {
    let bench = Bench::new(FAST);
    bench.tag_base(&Pause { until: Timestamp::from_second(EPOCH + 7200).unwrap() }.tag("web"));
    bench.by_hand("web-base", |world, id| world.rename(id, "web-old"));
    bench.make("web-base", &["web"]);
    let cloud = bench.cloud(1);
    let up = bench
        .scaler(&cloud)
        .operate(bench.observer(&cloud), automatic(Change::Up(1)), Arc::new(|_| {}))
        .await;
    assert!(matches!(up.outcome, Some(Outcome::Refused(_))), "{up:#?}");
    assert_eq!(bench.mutations(), [""; 0]);
}

/// Only the second machine has a former clone configured as its base droplet.
#[tokio::test(start_paused = true)]
async fn machines_with_different_base_droplets_do_not_operate_at_once() {
    for apart_ms in [0, 1000, 5000] {
        let mut bench = Bench::new(FAST);
        let clouds = [bench.cloud(1), bench.cloud(2)];
        let (old, old_observer) = (bench.scaler(&clouds[0]), bench.observer(&clouds[0]));
        Arc::make_mut(&mut bench.spec).base_droplet = "web001".to_owned();
        let (new, new_observer) = (bench.scaler(&clouds[1]), bench.observer(&clouds[1]));
        let later = async {
            tokio::time::sleep(Duration::from_millis(apart_ms)).await;
            old.operate(old_observer, by_hand(Change::Up(1)), Arc::new(|_| {})).await
        };
        let (first, second) = tokio::join!(
            new.operate(new_observer, by_hand(Change::Up(1)), Arc::new(|_| {})),
            later
        );
        assert!(
            matches!(second.outcome, Some(Outcome::Refused(_))),
            "{apart_ms} ms apart: {second:#?}"
        );
        assert!(bench.creates() <= 1, "{apart_ms} ms apart: {first:#?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_base_droplet_of_another_machine_is_not_removed() {
    let mut bench = Bench::new(&format!("{FAST}\nconsistency = {{ list_lag = \"60s\" }}"));
    let cloud = bench.cloud(2);
    let (old, old_observer) = (bench.scaler(&cloud), bench.observer(&cloud));
    Arc::make_mut(&mut bench.spec).base_droplet = "web001".to_owned();
    let down = async {
        tokio::time::sleep(Duration::from_secs(5)).await;
        old.operate(old_observer, by_hand(Change::Down(Selection::Count(1))), Arc::new(|_| {}))
            .await
    };
    let (up, down) = tokio::join!(bench.up(), down);
    assert!(matches!(down.outcome, Some(Outcome::Refused(_))), "{down:#?}");
    // Each waits for a list with its own lock, and that can show the other one, too.
    assert!(!matches!(up.outcome, Some(Outcome::Failed(_))), "{up:#?}");
    bench.settle().await;
    assert_eq!(bench.names()[0], "web001");
}
