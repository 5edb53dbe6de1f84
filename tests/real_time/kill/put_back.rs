//! The interface dies while it takes a removal back, and any version finishes what is left.

use std::time::Duration;

use dropscale::cluster::DropletId;
use dropscale::scaling::{Change, Phase, Resize, Selection};
use dropscale::worker::{AppState, Command};
use tokio::runtime::Builder;
use tokio::time::sleep;

use super::harness::{Harness, Version};
use super::setup::{DOWN, Setup, id};
use crate::support::sample::pairs;

const BY_ID: Setup = Setup { expected: &[&["web001"], &["web001", "web002"]], ..DOWN };
const BY_TAG: Setup = Setup { by_tag: true, ..BY_ID };

fn is_draining(state: &AppState) -> bool {
    let phase = state.clusters[0].running().and_then(|operation| operation.current());
    phase.is_some_and(|state| state.phase == Phase::Drain)
}

/// Removes `web002`, takes that back, and dies after this many further changes.
async fn take_back(harness: &Harness<'_>, changes: usize) {
    let droplets = vec![DropletId(harness.by_hand(|world| id(world, "web002")))];
    let change = Change::Down(Selection::Droplets(droplets.clone()));
    let resize = Some(Resize { count: 3, change, keep: None });

    let mut control_loop = harness.start_control_loop();
    control_loop.commands.send(Command::Resize { cluster: 0, resize }).await.unwrap();
    control_loop.state.wait_for(|state| is_draining(state)).await.unwrap();
    harness.cut_off_after(changes);
    control_loop.commands.send(Command::PutBack { cluster: 0, droplets }).await.unwrap();
    while !harness.is_cut_off() && control_loop.state.borrow().clusters[0].is_operating() {
        sleep(Duration::from_millis(10)).await;
    }
}

mod nightly {
    use super::*;

    /// `DROPSCALE_TEST_EARLIER=BINARY cargo test -- --ignored --nocapture each_other`
    #[test]
    #[ignore = "needs the last release"]
    fn versions_finish_the_returning_clones_of_each_other() {
        for (setup, version) in pairs([&BY_ID, &BY_TAG], [Version::Earlier, Version::This]) {
            let mut has_stayed = Vec::new();
            for changes in 0.. {
                let mut harness = Harness::new(setup);
                let runtime =
                    Builder::new_current_thread().enable_time().start_paused(true).build();
                runtime.unwrap().block_on(take_back(&harness, changes));
                let was_killed = harness.is_cut_off();
                harness.forget_control_loop();

                harness.version = version;
                assert_eq!(harness.finish(), Ok(()), "{version:?} after {changes} changes");
                has_stayed
                    .push(harness.by_hand(|world| world.droplets().any(|it| it.name == "web002")));
                if !was_killed {
                    break;
                }
            }
            println!("{version:?}, by tag: {}, the clone has stayed: {has_stayed:?}", setup.by_tag);
            assert!(
                has_stayed.is_sorted() && has_stayed.contains(&false) && has_stayed.contains(&true)
            );
        }
    }
}
