//! One clone cannot be deleted, or stays `new`. People and autoscaling go on beside it, and any
//! version finishes its operation once that is possible.

use dropscale::simulator::{ApiError, LastingFault, World};

use super::harness::{Harness, Version};
use super::setup::{AUTO_UP, DOWN, Setup, id};

const REFUSAL: &str = "This Droplet cannot be destroyed";

/// Each pair is the version that gets stuck, and the one that finishes.
const PAIRS: [(Version, Version); 3] = [
    (Version::Earlier, Version::This),
    (Version::This, Version::Earlier),
    (Version::Earlier, Version::Earlier),
];

/// Four droplets, and room for one more.
const REMOVAL: Setup = Setup { max: 5, expected: &[&["web001", "web003"]], ..DOWN };

/// Three droplets that always need more, and room for two. A clone that was given up is deleted,
/// and another one takes its place.
const CREATION: Setup = Setup {
    max: 5,
    timing: "boot = '2s'",
    prepare: World::add_past_creations,
    expected: &[&["web001", "web002", "web003"], &["web001", "web003", "web004"]],
    ..AUTO_UP
};

/// Starts to remove `web002`, which leaves the load balancer and stays.
fn fail_to_remove(harness: &Harness<'_>) {
    let clone = harness.by_hand(|world| id(world, "web002"));
    harness.start_fault(LastingFault::DeletionRefused(clone, ApiError::unprocessable(REFUSAL)));
    let exit = harness.run(&["down", "web002", "--yes"]);
    assert!(exit.code != Some(0) && exit.output.contains(REFUSAL), "{exit:?}");
}

fn count_serving(harness: &Harness<'_>) -> usize {
    harness.by_hand(|world| {
        let members = world.balancers().last().unwrap().members.values();
        members.filter(|member| member.healthy).count()
    })
}

/// Lets both versions try to add a droplet to a cluster that is full.
fn push_against_maximum(harness: &mut Harness<'_>) {
    for version in [Version::Earlier, Version::This] {
        harness.version = version;
        for command in [["auto"].as_slice(), &["up", "--yes"]] {
            harness.expire();
            harness.run(command);
        }
    }
    assert_eq!(harness.violations(), [""; 0]);
}

fn end_fault_and_finish(mut harness: Harness<'_>, first: Version, second: Version) {
    harness.by_hand(World::end_lasting_faults);
    harness.version = second;
    assert_eq!(harness.finish(), Ok(()), "{first:?}, then {second:?}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn people_scale_beside_a_clone_whose_deletion_is_refused() {
    let setup = Setup { max: 6, expected: &[&["web001", "web003", "web004"]], ..DOWN };
    let harness = Harness::new(&setup);
    fail_to_remove(&harness);

    for command in ["status", "doctor"] {
        // The text is wrapped.
        let output = harness.run(&[command, "--output", "text"]).output;
        let text = output.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(text.contains("web002") && text.contains(REFUSAL), "{command}:\n{output}");
    }

    for (command, serving) in [(["up", "--yes"].as_slice(), 4), (&["scale", "5", "--yes"], 5)] {
        let exit = harness.run(command);
        assert_eq!((exit.code, count_serving(&harness)), (Some(0), serving), "{exit:?}");
    }

    // The stuck clone takes the last place.
    let exit = harness.run(&["up", "--yes"]);
    assert_ne!(exit.code, Some(0), "{exit:?}");

    end_fault_and_finish(harness, Version::This, Version::This);
}

fn grow_beside_creation(harness: &mut Harness<'_>) {
    harness.version = Version::This;
    let mut exits = Vec::new();
    // One run adds the clone, and another may have to bring it into service.
    for _ in 0..2 {
        harness.expire();
        exits.push(harness.run(&["auto"]));
    }
    assert_eq!(count_serving(harness), 4, "{exits:?}");
}

mod nightly {
    use super::*;

    /// `DROPSCALE_TEST_EARLIER=BINARY cargo test -- --ignored --nocapture each_other`
    #[test]
    #[ignore = "needs the last release"]
    fn versions_finish_the_stuck_removals_of_each_other() {
        for (first, second) in PAIRS {
            let mut harness = Harness::new(&REMOVAL);
            harness.version = first;
            fail_to_remove(&harness);

            harness.version = Version::This;
            let exit = harness.run(&["up", "--yes"]);
            assert_eq!(count_serving(&harness), 4, "beside the removal of {first:?}: {exit:?}");

            push_against_maximum(&mut harness);
            end_fault_and_finish(harness, first, second);
        }
    }

    /// `DROPSCALE_TEST_EARLIER=BINARY cargo test -- --ignored --nocapture each_other`
    #[test]
    #[ignore = "needs the last release"]
    fn versions_finish_the_stuck_creations_of_each_other() {
        for (first, second) in PAIRS {
            for is_given_up in [false, true] {
                let mut harness = Harness::new(&CREATION);
                harness.version = first;
                harness.start_fault(LastingFault::OneCreationHangs);
                let exit = harness.run(&["auto"]);
                assert_eq!(harness.by_hand(|world| world.hanging_droplets().len()), 1, "{exit:?}");

                grow_beside_creation(&mut harness);
                if is_given_up {
                    // Two rounds take more than the hour after which a creation is given up.
                    push_against_maximum(&mut harness);
                    push_against_maximum(&mut harness);
                }
                end_fault_and_finish(harness, first, second);
            }
        }
    }
}
