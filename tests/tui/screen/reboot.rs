//! Rebooting a droplet: cutting the power and interrupting jobs have confirmations of their own.

use std::sync::Arc;

use crossterm::event::KeyCode;
use dropscale::cloud::RebootMethod::{self, Graceful, PowerCycle};
use dropscale::scaling::{Intent, Order};
use dropscale::tui::fixtures::Fixture;

use super::{Screen, clone};

/// The overview with the last droplet selected.
fn screen(fixture: Fixture) -> Screen {
    let mut screen = Screen::new(fixture);
    screen.keys("G");
    screen
}

fn order(method: RebootMethod) -> [(usize, Order); 1] {
    [(0, Order::requested(Intent::Reboot(clone(2), method)))]
}

#[test]
fn b_asks_before_it_reboots_the_selected_droplet() {
    let mut screen = screen(Fixture::new(3));
    screen.keys("b");
    screen.expect("Reboot web002");
    screen.press(KeyCode::Enter);
    screen.expect("Cancelled");
    assert_eq!(screen.app.take_orders(), []);
    assert_eq!(screen.keys("by"), []);
    assert_eq!(screen.app.take_orders(), order(Graceful));
}

#[test]
fn only_the_palette_cuts_the_power() {
    let mut screen = screen(Fixture::new(3));
    screen.keys(":power_cycle");
    screen.press(KeyCode::Enter);
    screen.expect("Cutting the power loses data");
    screen.keys("y");
    assert_eq!(screen.app.take_orders(), order(PowerCycle));
}

#[test]
fn nothing_can_be_confirmed_at_the_minimum_or_without_changes() {
    for (fixture, min, reason) in [
        (Fixture::new(3), 3, "fewer than the minimum"),
        (Fixture::new(3).read_only(), 1, "--read-only"),
        (Fixture::new(3).dry_run(), 1, "--dry-run"),
    ] {
        let mut screen = screen(fixture);
        screen.update(|state| Arc::make_mut(&mut state.clusters[0].policy).min = min);
        screen.keys("by");
        screen.expect(reason);
        assert_eq!(screen.app.take_orders(), []);
    }
}

#[test]
fn a_worker_needs_a_second_confirmation() {
    let mut screen = screen(Fixture::new(3));
    screen.update(|state| Arc::make_mut(&mut state.clusters[0].spec).load_balancer.clear());
    screen.update_observation(|observation| observation.load_balancer = None);
    screen.keys("by");
    screen.expect("Interrupt its jobs?");
    assert_eq!(screen.app.take_orders(), []);
    screen.press(KeyCode::Tab);
    screen.press(KeyCode::Enter);
    assert_eq!(screen.app.take_orders(), order(Graceful));
}
