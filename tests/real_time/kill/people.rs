//! People change droplets by hand, and the program leaves those droplets alone.

use dropscale::simulator::World;

use super::always::{self, BASE, TAG};
use super::harness::Harness;
use super::setup::{BUSY, CALM, GUEST, NO_CHANGE, Setup, UP, id};
use crate::support::sample::small_or_full;

/// A calm cluster that could be scaled down.
const CLUSTER: Setup = Setup { min: 1, max: 5, thresholds: CALM, ..UP };

/// All droplets but the base, whose cooldown tags and backoffs come and go.
fn droplets(world: &mut World) -> Vec<String> {
    let droplets = always::droplets(world).into_values().filter(|droplet| droplet.name != BASE);
    droplets.map(|droplet| format!("{droplet:?}")).collect()
}

/// Runs the commands in turn, each after the last one's lock, cooldown and backoff have expired,
/// until a droplet is not what it was before. Returns all that was wrong.
fn problems(harness: &Harness<'_>, commands: &[&[&str]]) -> Vec<String> {
    let before = harness.by_hand(droplets);
    for command in commands.iter().cycle().take(small_or_full(2, 6)) {
        harness.expire();
        let exit = harness.run(command);
        assert!(matches!(exit.code, Some(0 | 1)), "{command:?}: {exit:?}");
        let mut problems = harness.violations();
        let after = harness.by_hand(droplets);
        if after != before {
            problems.push(format!("{command:?} changed {before:#?} to {after:#?}"));
        }
        if !problems.is_empty() {
            return problems;
        }
    }
    Vec::new()
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_hand_made_droplet_that_the_load_balancer_refuses_stays() {
    let settings = "[[faults]]\nkind = \"error\"\nstatus = 422\nmethods = [\"POST\"]\npath = \
                    \"/v2/load_balancers/\"\n";
    let setup = Setup { thresholds: NO_CHANGE, settings, ..CLUSTER };
    let mut found = Vec::new();
    for command in [&["doctor", "--fix", "--yes"][..], &["up", "--yes"], &["auto"]] {
        let harness = Harness::new(&setup);
        harness.by_hand(|world| world.detach_by_hand(id(world, GUEST)));
        found.extend(problems(&harness, &[command]));
    }
    assert_eq!(found, [""; 0]);
}

#[test]
fn a_calm_cluster_keeps_old_hand_made_droplets() {
    let setup = Setup { clones: 2, foreign: true, ..CLUSTER };
    let harness = Harness::new(&setup);
    harness.by_hand(|world| world.delete_by_hand(id(world, GUEST)));
    assert_eq!(problems(&harness, &[&["auto"]]), [""; 0]);
}

#[test]
fn droplets_that_someone_tags_never_cost_a_clone() {
    let setup = Setup { clones: 4, thresholds: BUSY, ..CLUSTER };
    let harness = Harness::new(&setup);
    harness.by_hand(|world| {
        world.delete_by_hand(id(world, GUEST));
        for name in ["other-001", "other-002"] {
            world.tag_droplet(TAG, id(world, name)).unwrap();
        }
    });
    assert_eq!(problems(&harness, &[&["auto"]]), [""; 0]);
}

#[test]
fn the_only_healthy_droplet_stays_although_the_others_are_idle() {
    let setup = Setup { clones: 3, ..CLUSTER };
    let harness = Harness::new(&setup);
    harness.by_hand(|world| {
        world.delete_by_hand(id(world, GUEST));
        for name in [BASE, "web001", "web002"] {
            world.set_unhealthy(id(world, name), true);
        }
    });
    assert_eq!(problems(&harness, &[&["auto"]]), [""; 0]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_clone_that_someone_takes_out_to_debug_it_stays_out() {
    let mut found = Vec::new();
    for (by_tag, is_sick) in [(false, false), (false, true), (true, false), (true, true)] {
        let setup = Setup { by_tag, ..CLUSTER };
        let harness = Harness::new(&setup);
        harness.by_hand(|world| {
            let clone = id(world, "web001");
            if by_tag {
                world.untag_droplet(TAG, clone).unwrap();
            } else {
                world.detach_by_hand(clone);
            }
            world.set_unhealthy(clone, is_sick);
        });
        found.extend(problems(&harness, &[&["auto"]]));
    }
    assert_eq!(found, [""; 0]);
}
