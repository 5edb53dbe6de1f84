//! Rebooting a droplet: cutting the power needs the palette, and interrupting jobs a tick.

use std::sync::Arc;

use crossterm::event::KeyCode;
use dropscale::cloud::RebootMethod::{self, Graceful, PowerCycle};
use dropscale::scaling::Change;
use dropscale::tui::fixtures::Fixture;
use dropscale::tui::task::Task;

use super::{Screen, clone, run};

/// The overview with the last droplet selected.
fn screen(fixture: Fixture) -> Screen {
    let mut screen = Screen::new(fixture);
    screen.keys("G");
    screen
}

fn reboot(method: RebootMethod) -> [Task; 1] {
    [run(Change::Reboot(clone(2), method))]
}

#[test]
fn b_asks_before_it_reboots_the_selected_droplet() {
    let mut screen = screen(Fixture::new(3));
    screen.keys("b");
    screen.expect("Reboot web002");
    assert_eq!(screen.press(KeyCode::Enter), []);
    screen.expect("Cancelled");
    assert_eq!(screen.keys("by"), []);
    screen.read();
    assert_eq!(screen.keys("y"), reboot(Graceful));
}

#[test]
fn only_the_palette_cuts_the_power() {
    let mut screen = screen(Fixture::new(3));
    screen.keys(":power_cycle");
    screen.press(KeyCode::Enter);
    screen.expect("Cutting the power loses data");
    screen.read();
    assert_eq!(screen.keys("y"), reboot(PowerCycle));
}

#[test]
fn nothing_can_be_confirmed_at_the_minimum_or_without_changes() {
    for (fixture, min, reason) in [
        (Fixture::new(3).max(3), 3, "Fewer droplets than the minimum"),
        (Fixture::new(3).read_only(), 1, "--read-only"),
        (Fixture::new(3).dry_run(), 1, "--dry-run"),
    ] {
        let mut screen = screen(fixture);
        screen.update(|state| Arc::make_mut(&mut state.clusters[0].policy).min = min);
        assert_eq!(screen.keys("by"), []);
        screen.expect(reason);
    }
}

#[test]
fn a_worker_needs_a_tick_for_its_jobs() {
    let mut screen = screen(Fixture::new(3));
    screen.update(|state| Arc::make_mut(&mut state.clusters[0].spec).load_balancer.clear());
    screen.update_observation(|observation| observation.load_balancer = None);
    assert_eq!(screen.keys("by"), []);
    screen.expect("[ ] Required: running jobs may be interrupted");
    screen.keys(" ");
    screen.read();
    screen.press(KeyCode::Tab);
    assert_eq!(screen.press(KeyCode::Enter), reboot(Graceful));
}
