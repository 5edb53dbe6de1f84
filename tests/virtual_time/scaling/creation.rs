//! Restoring a large snapshot takes longer than an operation waits.

use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::Observation;
use dropscale::model::findings::findings;
use dropscale::scaling::{Change, Outcome, has_unfinished};
use tokio::time::sleep;

use super::bench::{Bench, automatic, pending};
use crate::support::driving::Operate;
use crate::support::sample::sample;

const SLOW: &str =
    "metrics = { step = \"10s\", lag = \"1s\" }\nboot = { time = \"25m\", jitter = 0.0 }";

async fn minutes(count: u64) {
    sleep(Duration::from_secs(count * 60)).await;
}

fn being_created(seen: &Observation) -> Vec<&str> {
    seen.being_created().map(|member| member.droplet.name.as_str()).collect()
}

#[tokio::test(start_paused = true)]
async fn a_slow_clone_is_left_to_digitalocean_and_finished_later() {
    let bench = Bench::new(SLOW);
    let up = bench.up().await;
    assert!(
        matches!(&up.outcome, Some(Outcome::Done(text)) if text.plain().contains("still being created")),
        "{up:#?}"
    );
    let seen = bench.look().await;
    assert_eq!(
        (being_created(&seen), seen.lock(), has_unfinished(&seen)),
        (vec!["web002"], None, false)
    );
    let clone = bench.clones().remove(1);
    let has = |start: &str| clone.tags.iter().any(|tag| tag.starts_with(start));
    assert!(
        has("dropscale:adding:") && has("dropscale:protect") && !has("dropscale:pending:"),
        "{clone:?}"
    );
    assert!(
        bench.down().await.outcome.is_some_and(|outcome| outcome.is_done()),
        "others can scale meanwhile"
    );
    assert_eq!(bench.names(), ["web002"]);
    minutes(25).await;
    bench.settle().await;
    assert_eq!((bench.names(), bench.creates()), (vec!["web002".to_owned()], 1));
    bench.check_settled("slow");
}

#[tokio::test(start_paused = true)]
async fn the_last_creation_tells_how_long_the_next_one_takes() {
    let bench = Bench::new(SLOW);
    for usual in ["", ", usually 25m"] {
        bench.up().await;
        let seen = bench.observer(&bench.cloud(2)).observe().await.unwrap();
        let texts: Vec<String> = findings(&seen, &bench.spec, &bench.policy)
            .iter()
            .map(|finding| finding.text().plain())
            .collect();
        assert!(
            texts
                .iter()
                .any(|text| text.ends_with(&format!("being created (5m 2s so far{usual})"))),
            "{texts:?}"
        );
        minutes(25).await;
        bench.settle().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_clone_survives_the_death_of_its_controller() {
    for call in sample(7, 12..60) {
        let bench = Bench::new(SLOW);
        bench.kill_at(call, call % 2 == 0, bench.up()).await;
        let names = bench.names();
        minutes(26).await;
        bench.settle().await;
        assert_eq!(bench.names(), names, "killed at call {call}");
        bench.check_settled(&format!("killed at call {call}"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_creation_that_takes_longer_than_an_hour_is_not_waited_for() {
    let bench = Bench::new(
        "metrics = { step = \"10s\", lag = \"1s\" }\nboot = { time = \"70m\", jitter = 0.0 }",
    );
    bench.up().await;
    minutes(50).await;
    assert_eq!(being_created(&bench.look().await), ["web002"]);
    minutes(10).await;
    assert!(has_unfinished(&bench.look().await));
    bench.settle().await;
    bench.check_settled("more than an hour");
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_lost_the_tag_of_the_load_balancer_gets_it_back() {
    let bench =
        Bench::new("metrics = { step = \"10s\", lag = \"1s\" }\nload_balancer = { tag = \"web\" }");
    bench.make_clone("web002", &[&pending(60).pending()]);
    minutes(2).await;
    bench.by_hand("web002", |world, id| world.untag_droplet("web", id).unwrap());
    let cloud = bench.cloud(2);
    let recovery = bench
        .scaler(&cloud)
        .operate(bench.observer(&cloud), automatic(Change::Recover), Arc::new(|_| {}))
        .await;
    assert_eq!(recovery.outcome, Some(Outcome::Done("web002 is serving".into())));
    bench.check_settled("recovery");
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_serves_already_is_not_continued_because_of_an_old_list() {
    let bench = Bench::new(&format!("{SLOW}\nconsistency = {{ list_lag = \"60s\" }}"));
    bench.up().await;
    minutes(26).await;
    bench.run(Change::Recover).await;
    let earlier = bench.mutations().len();
    let again = bench.run(Change::Recover).await;
    let calls = bench.mutations().split_off(earlier);
    assert!(!calls.iter().any(|call| call.contains(":pending:")), "{calls:#?}\n{again:#?}");
    bench.settle().await;
    bench.check_settled("an old list");
}
