//! An addition extends the base droplet's firewalls to clones that would have none.

use std::sync::Arc;
use std::time::Duration;

use dropscale::scaling::{Change, Outcome, PlanOptions};
use dropscale::simulator::{ApiError, ApiFault, World};

use super::bench::Bench;

const OWNERSHIP: &str = "dropscale:clone:web:web";

/// A cluster with a firewall for each list of tags. One without tags lists the base droplet.
fn with_firewalls(settings: &str, firewalls: &[&[&str]]) -> Bench {
    let bench = Bench::new(&format!("metrics = {{ step = '10s', lag = '1s' }}\n{settings}"));
    bench.tag_base("production");
    for (number, tags) in firewalls.iter().enumerate() {
        bench.world.with(|world| world.add_firewall(&format!("fw{number}"), tags));
    }
    bench
}

/// Returns for each firewall whether it has the ownership tag.
fn extended(bench: &Bench) -> Vec<bool> {
    let firewalls = bench.world.with(|world| world.firewalls());
    firewalls.iter().map(|firewall| firewall.tags.iter().any(|tag| tag == OWNERSHIP)).collect()
}

fn firewall_changes(bench: &Bench) -> usize {
    bench.mutations().iter().filter(|request| request.contains("/firewalls/")).count()
}

/// Adds clones, which must work, and returns the result's text.
async fn add(bench: &Bench, count: usize) -> String {
    let up = bench.up_by(count).await;
    assert!(up.outcome.as_ref().is_some_and(Outcome::is_done), "{up:#?}");
    up.outcome.unwrap().text().plain()
}

#[tokio::test(start_paused = true)]
async fn all_firewalls_of_the_base_droplet_get_the_tag_once_and_before_the_first_clone() {
    let bench = with_firewalls("cluster.clones = 0", &[&[], &["production"], &["databases"]]);
    let seen = bench.look().await;
    let plan =
        Change::Up(2).plan(&seen, &bench.spec, &bench.policy, PlanOptions::default()).unwrap();
    let planned = plan.requests.iter().filter(|request| request.scope == "firewall:update");
    assert_eq!(planned.count(), 2);

    assert!(!add(&bench, 2).await.contains("firewall"));
    assert_eq!(extended(&bench), [true, true, false]);
    let mutations = bench.mutations();
    let mut after_creation = mutations.iter().skip_while(|request| *request != "POST /v2/droplets");
    assert!(!after_creation.any(|request| request.contains("/firewalls/")), "{mutations:?}");

    add(&bench, 1).await;
    assert_eq!(firewall_changes(&bench), 2);
}

/// Each further firewall would only open more ports.
#[tokio::test(start_paused = true)]
async fn clones_that_have_a_firewall_or_no_public_address_get_no_other() {
    for own in ["web", OWNERSHIP, "clones"] {
        let mut bench = with_firewalls("", &[&[], &[own]]);
        Arc::make_mut(&mut bench.spec).clone.extra_tags = vec!["clones".to_owned()];
        add(&bench, 1).await;
        assert_eq!(firewall_changes(&bench), 0, "{own}");
    }

    let mut bench = with_firewalls("", &[&[]]);
    Arc::make_mut(&mut bench.spec).clone.public_networking = Some(false);
    add(&bench, 1).await;
    assert_eq!(firewall_changes(&bench), 0);
}

/// Somebody may have closed off the idle droplet, with rules that admit no visitor.
#[tokio::test(start_paused = true)]
async fn the_firewalls_of_a_base_droplet_that_does_not_serve_are_not_extended() {
    let bench = with_firewalls("", &[&[]]);
    bench.by_hand("web-base", World::detach_by_hand);
    add(&bench, 1).await;
    assert_eq!(firewall_changes(&bench), 0);
}

#[tokio::test(start_paused = true)]
async fn a_full_firewall_leaves_the_others_alone_and_does_not_stop_the_addition() {
    let bench = with_firewalls("", &[&[], &["production", "a", "b", "c", "d"]]);
    let text = add(&bench, 1).await;
    assert!(
        text.contains("without a firewall") && text.contains("remove one from \"fw1\""),
        "{text}"
    );
    assert_eq!((extended(&bench), firewall_changes(&bench)), (vec![false, false], 1));
}

#[tokio::test(start_paused = true)]
async fn a_partial_change_is_undone() {
    for (fault, is_extended) in [
        (ApiFault::Error(ApiError::missing_scope()), false),
        (ApiFault::Error(ApiError::new(500, "down")), false),
        (ApiFault::ResponseLost, true),
    ] {
        let bench = with_firewalls("", &[&[], &["production"]]);
        bench.world.with(|world| {
            let second = world.firewalls()[1].id.clone();
            world.inject(move |call| {
                let is_hit = call.method == "POST" && call.path.contains(&second);
                if is_hit { fault.clone() } else { ApiFault::None }
            });
        });

        let text = add(&bench, 1).await;
        assert_eq!(extended(&bench), [is_extended; 2], "{text}");
        assert_eq!(
            text.matches("doctl compute firewall add-tags").count(),
            if is_extended { 0 } else { 2 }
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_tag_that_is_not_usable_at_once_is_tried_again() {
    let bench =
        Bench::new("cluster.clones = 0\nconsistency.tag_usable_after = '3s'\nfirewall.name = 'fw'");
    add(&bench, 1).await;
    assert!(extended(&bench) == [true] && firewall_changes(&bench) > 1);
}

#[tokio::test(start_paused = true)]
async fn a_watching_machine_soon_sees_that_the_gap_is_closed() {
    let bench = with_firewalls("", &[&[]]);
    let mut observer = bench.observer(&bench.cloud(7));
    assert!(observer.read().await.unwrap().firewalls[0].tags.is_empty());

    add(&bench, 1).await;
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(observer.read().await.unwrap().firewalls[0].tags, [OWNERSHIP]);
}
