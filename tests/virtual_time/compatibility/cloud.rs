//! The clones, unfinished operations and locks that each release leaves in an account.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::{Nonce, Role};
use dropscale::control::journal::{Author, JournalWriter};
use dropscale::scaling::{Change, OperationState, Outcome};
use dropscale::worker::Controller;
use serde::Deserialize;

use crate::deploy::driver::MINUTE;
use crate::queue_workers::{BACKLOG, workers};
use crate::scaling::bench::{Bench, EPOCH, OWNERSHIP, by_hand};
use crate::scaling::late::LATE;
use crate::support::driving;
use crate::support::driving::Drive;

const RELEASES: [(&str, &str); 18] = [
    ("2f7c62e", include_str!("../../fixtures/versions/2f7c62e/cloud.toml")),
    ("b6bcf51", include_str!("../../fixtures/versions/b6bcf51/cloud.toml")),
    ("7f3c787", include_str!("../../fixtures/versions/7f3c787/cloud.toml")),
    ("4f3f7fc", include_str!("../../fixtures/versions/4f3f7fc/cloud.toml")),
    ("1e8ab29", include_str!("../../fixtures/versions/1e8ab29/cloud.toml")),
    ("3a12ce0", include_str!("../../fixtures/versions/3a12ce0/cloud.toml")),
    ("ad08f45", include_str!("../../fixtures/versions/ad08f45/cloud.toml")),
    ("54dd567", include_str!("../../fixtures/versions/54dd567/cloud.toml")),
    ("e5b86e7", include_str!("../../fixtures/versions/e5b86e7/cloud.toml")),
    ("47db354", include_str!("../../fixtures/versions/47db354/cloud.toml")),
    ("694cd97", include_str!("../../fixtures/versions/694cd97/cloud.toml")),
    ("fc60779", include_str!("../../fixtures/versions/fc60779/cloud.toml")),
    ("ccb40b5", include_str!("../../fixtures/versions/ccb40b5/cloud.toml")),
    ("0150406", include_str!("../../fixtures/versions/0150406/cloud.toml")),
    ("090c306", include_str!("../../fixtures/versions/090c306/cloud.toml")),
    ("bcbea3b2", include_str!("../../fixtures/versions/bcbea3b2/cloud.toml")),
    ("b24f8850", include_str!("../../fixtures/versions/b24f8850/cloud.toml")),
    ("67e2b675", include_str!("../../fixtures/versions/67e2b675/cloud.toml")),
];

/// What a killed operation leaves: a clone with these tags, and tags on the base droplet.
#[derive(Deserialize)]
struct State {
    left_by: String,
    #[serde(default)]
    load_balancer: BTreeMap<String, String>,
    tags: Vec<String>,
    #[serde(default)]
    base_tags: Vec<String>,
}

/// Replaces `{900}` by the time 900 seconds ago.
fn dated(tag: &str) -> String {
    let Some((start, (seconds, end))) =
        tag.split_once('{').and_then(|(a, b)| Some((a, b.split_once('}')?)))
    else {
        return tag.to_owned();
    };
    format!("{start}{}{}", EPOCH - seconds.parse::<i64>().unwrap(), dated(end))
}

#[tokio::test(start_paused = true)]
async fn unfinished_operations_of_every_release_are_finished_or_undone() {
    for (release, text) in RELEASES {
        let states: BTreeMap<String, Vec<State>> = toml::from_str(text).unwrap();
        for state in &states["state"] {
            let context = format!("{release}: {}", state.left_by);
            let tag = state
                .load_balancer
                .get("tag")
                .map(|tag| format!("load_balancer = {{ tag = {tag:?} }}"));
            let bench = Bench::new(&tag.unwrap_or_default());
            let tags: Vec<String> = state.tags.iter().map(|tag| dated(tag)).collect();
            bench.make("web007", &tags.iter().map(String::as_str).collect::<Vec<_>>());
            let id = bench.by_hand("web007", |_, id| id.to_string());
            for tag in &state.base_tags {
                bench.tag_base(&dated(&tag.replace("{id}", &id)));
            }
            let report = |state: &OperationState| {
                assert_ne!(
                    state.current().and_then(|now| now.note.as_deref()),
                    Some(LATE),
                    "the API is on time"
                );
            };
            tokio::time::sleep(Duration::from_secs(60)).await;
            bench
                .controller()
                .run(by_hand(Change::Recover), Arc::new(report), std::future::pending())
                .await;
            bench.settle().await;
            bench.check_settled(&context);
            if !state.tags.iter().any(|tag| tag.contains("pending") || tag.contains("adding")) {
                assert_eq!(bench.names(), ["web001"], "{context}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn workers_that_a_release_has_begun_to_remove_finish_their_jobs_and_are_removed() {
    for (release, text) in RELEASES {
        let states: BTreeMap<String, Vec<State>> = toml::from_str(text).unwrap();
        for state in states.get("worker").into_iter().flatten() {
            let (bench, context) = (workers(1, BACKLOG), format!("{release}: {}", state.left_by));
            bench.set_backlog("8");
            bench.queue().job_time = MINUTE * 10;
            for tag in state.tags.iter().map(|tag| dated(tag)) {
                bench.by_hand("web001", |world, id| {
                    world.create_tag(&tag).and(world.tag_droplet(&tag, id)).unwrap();
                });
            }
            for tag in &state.base_tags {
                bench.tag_base(&dated(tag));
            }
            let mut controller = bench.controller();
            bench.autoscale(&mut controller, MINUTE * 8).await;
            assert_eq!(bench.finishing(), ["web001"], "{context}");
            bench.autoscale(&mut controller, MINUTE * 10).await;
            assert_eq!(bench.names(), [""; 0], "{context}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn locks_and_backoffs_of_every_release_are_respected() {
    for lock in ["476ba9be24b2df3e", "476ba9be24b2df3e:bastion-1"] {
        let bench = Bench::new("");
        bench.tag_base(&format!("dropscale:claim:web:{}:{lock}", EPOCH - 10));
        let up = bench.up().await;
        assert!(matches!(up.outcome, Some(Outcome::Refused(_))), "{lock}: {up:#?}");
        assert_eq!(bench.creates(), 0, "{lock}");
    }
    for class in ["boot", "boot:0a1b2c3d"] {
        let bench = Bench::new("");
        bench.tag_base(&format!("dropscale:backoff:web:{}:6:{class}", EPOCH + 3600));
        let seen = bench.look().await;
        assert!(seen.backoff(&bench.spec.timing).is_some(), "{class}: {:?}", seen.backoffs);
    }
}

#[tokio::test(start_paused = true)]
async fn clones_that_the_journal_of_2f7c62e_names_are_adopted_once() {
    let bench = Bench::new("");
    bench.make("web002", &["web"]);
    bench.make("web003", &["web"]);
    tokio::time::sleep(Duration::from_secs(300)).await;
    let folder = tempfile::tempdir().unwrap();
    let id = bench.by_hand("web002", |_, id| id);
    let journal = include_str!("../../fixtures/versions/2f7c62e/journal.jsonl")
        .replace("{id}", &id.to_string());
    std::fs::write(folder.path().join("journal.jsonl"), journal).unwrap();
    let controller = |may_change| -> Controller {
        let (spec, policy) = (Arc::clone(&bench.spec), Arc::clone(&bench.policy));
        let nonces = Arc::new(|| Nonce::new(7));
        driving::controller(bench.cloud(1), spec, policy, nonces)
            .with_journal(Some(Arc::new(JournalWriter::new(folder.path(), Author::default()))))
            .with_upgrade(may_change)
    };
    controller(false).evaluate().await.unwrap();
    assert_eq!(bench.mutations(), [""; 0], "reading changes nothing");
    let seen = controller(true).evaluate().await.unwrap().observation;
    let guests: Vec<&str> =
        seen.members.iter().filter(|m| m.role == Role::Guest).map(|m| &*m.droplet.name).collect();
    assert_eq!(guests, ["web003"]);
    bench.by_hand("web002", |world, id| world.untag_droplet(OWNERSHIP, id).unwrap());
    let before = bench.mutations().len();
    controller(true).evaluate().await.unwrap();
    assert_eq!(bench.mutations().len(), before, "a person has disowned it");
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_a_reboot_of_1e8ab29_has_left_outside_is_put_back() {
    assert_reboot_is_finished(&Bench::new("")).await;
}

async fn assert_reboot_is_finished(bench: &Bench) {
    bench.by_hand("web001", |world, id| {
        for tag in ["dropscale-rolling", "dropscale-rebooting"] {
            world.create_tag(tag).and(world.tag_droplet(tag, id)).unwrap();
        }
        world.detach_by_hand(id);
    });
    bench.settle().await;
    bench.check_settled("reboot");
    assert_eq!(bench.names(), ["web001"]);
}

#[tokio::test(start_paused = true)]
async fn a_worker_stays_while_a_preparation_of_3a12ce0_may_run_on_it() {
    let bench = workers(1, BACKLOG);
    bench.set_backlog("8");
    for tag in [
        "dropscale:finishing:{900}:476ba9be24b2df3e00",
        "dropscale-preparing:{1800}:476ba9be24b2df3e00",
    ] {
        let tag = dated(tag);
        bench.by_hand("web001", |world, id| {
            world.create_tag(&tag).and(world.tag_droplet(&tag, id)).unwrap();
        });
    }
    bench.autoscale(&mut bench.controller(), MINUTE * 18).await;
    assert_eq!(bench.finishing(), ["web001"]);
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_an_attach_of_0150406_has_reserved_is_only_removed_afterwards() {
    let bench = Bench::new("");
    let tag = dated("dropscale-series:web:{-300}:34a8d43307b80cca:bastion-1");
    bench.by_hand("web001", |world, id| {
        world.create_tag(&tag).and(world.tag_droplet(&tag, id)).unwrap();
    });
    assert!(matches!(bench.down().await.outcome, Some(Outcome::Refused(_))));
    tokio::time::sleep(MINUTE * 6).await;
    assert!(matches!(bench.down().await.outcome, Some(Outcome::Done(_))));
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_a_series_of_54dd567_has_left_outside_is_put_back() {
    let bench = Bench::new("");
    bench.tag_base(&dated("dropscale-series:web:{600}:6cbe0f29f6918844:bastion-1"));
    bench.tag_base(&dated("dropscale:claim:web:{900}:a350fab396d93b3c62617374696f6e2d31"));
    assert_reboot_is_finished(&bench).await;
}
