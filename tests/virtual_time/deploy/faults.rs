//! Releases of a new version: one that works, broken ones, rolled back, and killed at each change.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dropscale::cluster::{Observation, Problem, ReleaseState, Version};
use dropscale::observe::find_image;
use dropscale::scaling::{Change, Deployment, Outcome};
use dropscale::simulator::{ApiFault, Flaw, World};
use tokio::time::sleep;

use super::driver::cluster;
use crate::scaling::bench::Bench;
use crate::scaling::faults::faults;
use crate::support::sample::{pairs, sample, small_or_full};

const SIZE: &str = "s-1vcpu-1gb";

/// How many droplets answer requests.
fn serving(world: &World) -> usize {
    let is_on = |id: u64| {
        world.droplets().any(|droplet| droplet.id == id && droplet.is_ready(world.now_ms()))
    };
    let balancer = world.balancers().last().unwrap();
    balancer.members.iter().filter(|(id, member)| member.healthy && is_on(**id)).count()
}

/// The release of a snapshot with this flaw, and its image.
async fn release(bench: &Bench, flaw: Flaw) -> (Change, u64) {
    sleep(Duration::from_secs(120)).await;
    bench.world.with(|world| world.add_snapshot("web-v2", flaw));
    let image = find_image(&*bench.cloud(2), "web-v2").await.unwrap().unwrap();
    let seen = bench.look().await;
    let in_use = Version { image: seen.snapshot.as_ref().unwrap().id, size: SIZE.to_owned() };
    (Change::Deploy(Deployment::start(&image, SIZE, false, in_use, &seen)), image.id)
}

async fn look(bench: &Bench) -> Option<Observation> {
    bench.observer(&bench.cloud(2)).read_with_health().await.ok()
}

fn images(bench: &Bench) -> Vec<u64> {
    bench.world.with(|world| {
        world.droplets().filter(|d| d.name.starts_with("web0")).map(|d| d.image).collect()
    })
}

#[track_caller]
fn check(bench: &Bench, seen: &Observation, state: ReleaseState, image: u64, context: &str) {
    let release = seen.release.as_ref().unwrap_or_else(|| unreachable!("{context}: no release"));
    assert_eq!((release.state, release.in_use.image), (state, image), "{context}");
    assert_eq!(images(bench), [image; 2], "{context}");
    let left = bench.world.with(|world| {
        let is_temporary = |tag: &str| {
            tag.starts_with("dropscale:deploying") || tag.starts_with("dropscale-replaces")
        };
        let used = world.droplets().flat_map(|droplet| droplet.tags.clone());
        used.filter(|tag| is_temporary(tag)).collect::<Vec<String>>()
    });
    assert_eq!(left, [""; 0], "{context}");
}

/// Remembers the smallest number of serving and the largest number of existing droplets from now
/// on.
pub fn watch(bench: &Bench) -> Arc<(AtomicUsize, AtomicUsize)> {
    let extremes = Arc::new((AtomicUsize::new(usize::MAX), AtomicUsize::new(0)));
    let seen = Arc::clone(&extremes);
    bench.world.with(|world| {
        world.after_each_call(move |_, world| {
            seen.0.fetch_min(serving(world), Ordering::Relaxed);
            seen.1.fetch_max(world.droplets().count(), Ordering::Relaxed);
        });
    });
    extremes
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_version_that_works_replaces_all_clones() {
    let bench = cluster(2, "");
    let (deploy, new) = release(&bench, Flaw::None).await;
    let extremes = watch(&bench);
    let started = bench.run(deploy).await;
    assert!(started.outcome.as_ref().is_some_and(Outcome::is_done), "{started:#?}");
    bench.serve().await;
    check(&bench, &look(&bench).await.unwrap(), ReleaseState::Accepted, new, "works");
    let extremes = (extremes.0.load(Ordering::Relaxed), extremes.1.load(Ordering::Relaxed));
    assert_eq!(extremes, (3, 4), "always as many serving as before, and one more at a time");
    assert_eq!(bench.cooldown_tags(), [], "no cooldown");
    // From now on every machine creates the new version.
    bench.up().await;
    assert_eq!(images(&bench), [new; 3]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_version_that_does_not_work_is_removed_again() {
    for flaw in [Flaw::Dead, Flaw::Errors] {
        let bench = cluster(2, "");
        let (deploy, new) = release(&bench, flaw).await;
        let old = images(&bench)[0];
        assert_ne!(old, new);
        let extremes = watch(&bench);
        bench.run(deploy).await;
        let steps = bench.serve().await;
        check(
            &bench,
            &look(&bench).await.unwrap(),
            ReleaseState::Rejected,
            old,
            &format!("{flaw:?}: {steps:#?}"),
        );
        assert_eq!(extremes.0.load(Ordering::Relaxed), 3, "{flaw:?}");
        assert_eq!(bench.creates(), 1, "{flaw:?}: one droplet was enough to find out");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_release_can_be_taken_back_long_after_it() {
    let bench = cluster(2, "");
    let (deploy, _) = release(&bench, Flaw::None).await;
    let old = images(&bench)[0];
    bench.run(deploy).await;
    bench.serve().await;
    sleep(Duration::from_secs(100_000)).await;
    let undo = Deployment::undo(&look(&bench).await.unwrap()).unwrap();
    bench.run(Change::Deploy(undo)).await;
    bench.serve().await;
    check(&bench, &look(&bench).await.unwrap(), ReleaseState::Rejected, old, "rolled back");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_version_before_is_used_if_the_snapshot_of_the_last_one_was_deleted() {
    let bench = cluster(2, "");
    let (deploy, new) = release(&bench, Flaw::None).await;
    let old = images(&bench)[0];
    bench.run(deploy).await;
    bench.serve().await;
    let newer = bench.world.with(|world| world.add_snapshot("web-snapshot", Flaw::None));
    let offer = Problem::NotReleased { name: "web-snapshot".to_owned(), newest: newer };
    assert_eq!(look(&bench).await.unwrap().problems, [offer], "it is offered, not used");
    bench.world.with(|world| world.delete_snapshot(newer));
    bench.world.with(|world| world.delete_snapshot(new));
    let seen = look(&bench).await.unwrap();
    let problem = Problem::SnapshotDeleted {
        id: new,
        earlier: "web-snapshot".to_owned(),
        is_built_elsewhere: false,
    };
    assert_eq!(
        (seen.snapshot.as_ref().map(|image| image.id), &seen.problems[..]),
        (Some(old), &[problem][..])
    );
    bench.up().await;
    assert_eq!(images(&bench), [new, new, old]);
}

/// Runs the work and kills it at its change with this number: before it takes effect, or after
/// that. Returns false if it ended earlier.
pub async fn kill_at(
    bench: &Bench,
    number: usize,
    done_before: bool,
    work: impl Future<Output = ()>,
) -> bool {
    let (kill, mut killed) = tokio::sync::watch::channel(false);
    let mut changes = 0;
    bench.world.with(|world| {
        world.inject(move |call| {
            changes += usize::from(call.method != "GET");
            if call.method == "GET" || changes != number {
                return ApiFault::None;
            }
            kill.send_replace(true);
            if done_before { ApiFault::ResponseLost } else { ApiFault::ConnectionLost }
        });
    });
    tokio::select! {
        biased;
        _ = killed.wait_for(|killed| *killed) => true,
        () = work => false,
    }
}

/// Kills a release at every `step`-th change, and the machine that continues it, too.
async fn two_machines_are_killed(step: usize) {
    for (flaw, state) in
        [(Flaw::None, ReleaseState::Accepted), (Flaw::Errors, ReleaseState::Rejected)]
    {
        for first in (1..).step_by(small_or_full(4 * step, step)) {
            let mut was_first_killed = true;
            for second in (1 + first % step..).step_by(small_or_full(3 * step, step)) {
                let bench = cluster(2, "");
                let (deploy, new) = release(&bench, flaw).await;
                let old = images(&bench)[0];
                let extremes = watch(&bench);
                let start = async {
                    bench.run(deploy).await;
                    bench.serve().await;
                };
                was_first_killed = kill_at(&bench, first, second % 2 == 0, start).await;
                let continued = async { drop(bench.serve().await) };
                let was_second_killed = kill_at(&bench, second, first % 2 == 0, continued).await;
                bench.serve().await;
                let (seen, context) = (
                    look(&bench).await.unwrap(),
                    format!("{flaw:?}, changes {first} and {second}"),
                );
                if seen.release.is_some() {
                    let image = if state == ReleaseState::Accepted { new } else { old };
                    check(&bench, &seen, state, image, &context);
                }
                assert!(extremes.0.load(Ordering::Relaxed) >= 3, "{context}: {extremes:?}");
                assert!(extremes.1.load(Ordering::Relaxed) <= 4, "{context}: {extremes:?}");
                if !was_first_killed || !was_second_killed {
                    break;
                }
            }
            if !was_first_killed {
                break;
            }
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_machine_that_continues_a_release_can_be_killed_too() {
    two_machines_are_killed(9).await;
}

/// Kills the release at each change, before or after it has taken effect. Another machine
/// continues.
#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_release_that_is_killed_at_any_change_is_continued() {
    for (flaw, state) in
        [(Flaw::None, ReleaseState::Accepted), (Flaw::Errors, ReleaseState::Rejected)]
    {
        for (number, done_before) in sample(23, pairs(1.., [false, true])) {
            let bench = cluster(2, "");
            let (deploy, new) = release(&bench, flaw).await;
            let old = images(&bench)[0];
            let extremes = watch(&bench);
            let start = async {
                bench.run(deploy).await;
                bench.serve().await;
            };
            let was_killed = kill_at(&bench, number, done_before, start).await;
            if !was_killed {
                assert!(number > 30, "{number}");
                break;
            }
            let context = format!("{flaw:?}, change {number}, done before: {done_before}");
            bench.serve().await;
            let seen = look(&bench).await.unwrap();
            // If it was killed before the release was written, nothing has happened.
            if seen.release.is_none() {
                assert_eq!(images(&bench), [old; 2], "{context}");
                continue;
            }
            let image = if state == ReleaseState::Accepted { new } else { old };
            check(&bench, &seen, state, image, &context);
            assert!(extremes.0.load(Ordering::Relaxed) >= 3, "{context}: {extremes:?}");
            assert!(extremes.1.load(Ordering::Relaxed) <= 4, "{context}: {extremes:?}");
        }
    }
}

/// Lets every `step`-th change of a release fail in every way, and tries a sample of these cases.
async fn every_change_fails(step: usize, sample_step: usize) {
    for (flaw, state) in
        [(Flaw::None, ReleaseState::Accepted), (Flaw::Errors, ReleaseState::Rejected)]
    {
        for (number, fault) in sample(sample_step, pairs((1..).step_by(step), faults())) {
            let bench = cluster(2, "");
            let (deploy, new) = release(&bench, flaw).await;
            let old = images(&bench)[0];
            let extremes = watch(&bench);
            let failed = Arc::new(Mutex::new(None));
            let (shared, chosen, mut changes) = (Arc::clone(&failed), fault.clone(), 0);
            bench.world.with(|world| {
                world.inject(move |call| {
                    changes += usize::from(call.method != "GET");
                    if call.method == "GET" || changes != number {
                        return ApiFault::None;
                    }
                    *shared.lock().unwrap() = Some(format!("{} {}", call.method, call.path));
                    chosen.clone()
                });
            });
            for _ in 0..3 {
                // A person tries again if it was refused.
                bench.run(deploy.clone()).await;
                if look(&bench).await.is_some_and(|seen| seen.release.is_some()) {
                    break;
                }
            }
            bench.serve().await;
            let failed = failed.lock().unwrap().clone();
            let context = format!("{flaw:?}, change {number} ({failed:?}): {fault:?}");
            let image = if state == ReleaseState::Accepted { new } else { old };
            check(&bench, &look(&bench).await.unwrap(), state, image, &context);
            assert!(extremes.0.load(Ordering::Relaxed) >= 3, "{context}: {extremes:?}");
            assert!(extremes.1.load(Ordering::Relaxed) <= 4, "{context}: {extremes:?}");
            if failed.is_none() {
                break;
            }
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_release_ends_whatever_change_fails() {
    every_change_fails(7, 13).await;
}

mod nightly {
    use super::*;

    /// `DROPSCALE_TEST_CASES=all cargo test -- --ignored any_two_machines`
    #[tokio::test(start_paused = true)]
    #[ignore = "takes minutes"]
    async fn any_two_machines_of_a_release_can_be_killed() {
        two_machines_are_killed(1).await;
    }

    /// `cargo test -- --ignored every_change_of_a_release`
    #[tokio::test(start_paused = true)]
    #[ignore = "every seventh change is enough for each day"]
    async fn every_change_of_a_release_can_fail() {
        every_change_fails(1, 1).await;
    }
}
