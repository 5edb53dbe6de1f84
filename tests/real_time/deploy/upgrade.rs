//! A release that one version of dropscale starts, and another one finishes.

use std::path::Path;
use std::process::Command;

use dropscale::simulator::Flaw;
use rustix::process::{Pid, Signal, kill_process};

use super::site::{Running, Site};
use crate::launcher::{dropscale, last_release};
use crate::poll;

type Launch = fn(&Path) -> Command;

const CLONES: usize = 3;

/// Presses Ctrl-C as soon as this many clones of the new version exist.
fn interrupt_release(launch: Launch, flaw: Flaw, started: usize) -> Site {
    let site = Site::new(CLONES.try_into().unwrap(), "max = 8\nrelease.min_requests = 10\n");
    site.api.world.with(|world| world.add_built_image("new", flaw));

    let deploy = Running::start(site.command_of(launch, "deploy new --retire-base=false --yes"));
    poll::until("the new clones", || {
        site.versions().iter().filter(|version| *version == "new").count() >= started
    });
    kill_process(Pid::from_child(&deploy.child), Signal::INT).unwrap();
    assert_ne!(deploy.end().code, Some(0));

    // If a create request had no response yet, the lock is left to expire, which takes five minutes.
    for lock in site.api.tags("base", "dropscale:claim:") {
        site.api.world.with(|world| world.delete_tag(&lock)).unwrap();
    }
    site
}

fn finish_release(site: &Site, launch: Launch, code: i32) {
    let ended = Running::start(site.command_of(launch, "deploy new --yes")).end();
    assert_eq!(ended.code, Some(code), "{}", ended.text);
    assert_eq!(site.api.members().len(), CLONES + 1, "{}", ended.text);
}

mod nightly {
    use super::*;

    /// `DROPSCALE_TEST_EARLIER=BINARY cargo test -- --ignored each_other`
    #[test]
    #[ignore = "needs the last release"]
    fn versions_finish_the_releases_of_each_other() {
        let orders: [(Launch, Launch); 2] = [(last_release, dropscale), (dropscale, last_release)];
        for (first, second) in orders {
            for started in 1..=CLONES {
                let site = interrupt_release(first, Flaw::None, started);
                finish_release(&site, second, 0);
                assert_eq!(site.versions(), ["new"; CLONES]);
            }

            let site = interrupt_release(first, Flaw::Errors, 1);
            finish_release(&site, second, 1);
            assert_eq!(site.versions(), ["snap"; CLONES]);
        }
    }
}
