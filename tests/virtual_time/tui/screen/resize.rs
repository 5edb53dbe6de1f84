//! The dialog for the number of droplets.

use dropscale::cloud::RebootMethod;
use dropscale::cluster::{DropletStatus, ScalerHeartbeat, TemporaryLimits};
use dropscale::config::parse_str;
use dropscale::scaling::Kind;
use jiff::SignedDuration;

use super::*;

fn cluster(droplets: usize) -> Fixture {
    Fixture::new(droplets).max(9)
}

/// Publishes a confirmed change as waiting, as the control loop does.
pub fn let_wait(screen: &mut Screen, change: Change) {
    screen.update(|state| fixtures::let_wait(&mut state.clusters[0], change));
}

pub fn removal_of(number: u64) -> Change {
    Change::Down(Selection::Droplets(vec![clone(number)]))
}

pub fn reboot_of(number: u64) -> Change {
    Change::Reboot(clone(number), RebootMethod::Graceful)
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn presses_and_digits_change_the_number_without_a_request() {
    let cases = [
        ("uuu", resize(7, Change::Up(3))),
        ("uuud", resize(6, Change::Up(2))),
        ("u8", resize(8, Change::Up(4))),
        ("dd", down_to(2, &[clone(3), clone(2)])),
        ("jdd", down_to(2, &[clone(1), clone(3)])),
        ("duu", up_to(5)),
    ];
    for (keys, task) in cases {
        let mut screen = Screen::new(cluster(4));
        for key in keys.chars() {
            assert_eq!(screen.press(KeyCode::Char(key)), [], "{keys}");
        }
        assert_eq!(screen.keys("y"), [task], "{keys}");
    }
}

/// Three of four droplets serve.
fn with_one_off() -> Screen {
    let mut screen = Screen::with(cluster(4).build(), fixtures::options(), (80, 24));
    screen.update_observation(|seen| seen.members[2].droplet.status = DropletStatus::Off);
    screen
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_typed_number_counts_serving_droplets_like_the_scale_command() {
    let cases = [
        ("u", 5, resize(6, Change::Up(2))),
        ("u", 4, up_to(5)),
        ("d", 3, down_to(3, &[clone(2)])),
        ("d", 2, down_to(2, &[clone(2), clone(3)])),
    ];
    for (key, number, task) in cases {
        let mut typed = with_one_off();
        typed.keys(&format!("{key}{number}"));
        let mut commanded = with_one_off();
        commanded.keys(&format!(":scale {number}"));
        commanded.press(KeyCode::Enter);

        for mut screen in [typed, commanded] {
            screen.expect(&format!("Serving   3 →  {number} "));
            assert_eq!(screen.keys("y"), std::slice::from_ref(&task), "{key} {number}");
        }
    }
}

#[test]
fn presses_still_add_or_remove_one_droplet_if_some_do_not_serve() {
    let mut screen = with_one_off();
    screen.keys("u");
    screen.expect("Serving   3 →  4 ");
    screen.expect("and 1 not serving");
    assert_eq!(screen.keys("y"), [up_to(5)]);
    assert_eq!(with_one_off().keys("dy"), [down_to(3, &[clone(2)])]);
}

#[test]
fn a_typed_number_is_reached_whichever_clone_is_selected() {
    let select_first_clone = || {
        let mut screen = with_one_off();
        screen.keys("/web001");
        screen.press(KeyCode::Enter);
        screen
    };
    assert_eq!(select_first_clone().keys("d3y"), [down_to(3, &[clone(2)])]);
    assert_eq!(select_first_clone().keys("d2y"), [down_to(2, &[clone(2), clone(1)])]);

    let mut screen = with_one_off();
    assert_eq!(screen.keys("u3y"), []);
    screen.expect("The cluster has 3 serving droplets already");
}

#[test]
fn a_dialog_that_adds_never_deletes() {
    for keys in ["udd", "uddd", "u2", "u1u"] {
        let mut screen = Screen::new(cluster(4));
        screen.keys(keys);
        screen.expect_absent("Deletes");
        assert_eq!(screen.keys("y"), [], "{keys}");
    }
}

#[test]
fn a_number_beyond_a_limit_names_it_and_leads_to_the_limits() {
    let mut screen = Screen::new(cluster(8));
    screen.keys("uuuu");
    screen.expect("stops at 9");
    screen.expect("To change the limits, press L");
    screen.keys("L");
    screen.expect("Limits for a while");
}

#[test]
fn a_removal_shows_the_overload_and_that_autoscaling_undoes_it() {
    let mut screen = Screen::with(cluster(6).load(0.54).build(), fixtures::options(), (80, 24));
    screen.keys(":scale 2");
    screen.press(KeyCode::Enter);
    screen.expect("→ overloaded");
    screen.expect("Autoscaling will add droplets again");
    snapshot("resize-overload", &screen);
}

#[test]
fn a_load_that_is_unknown_is_left_out() {
    let mut screen = Screen::with(cluster(4).build_with(false), fixtures::options(), (80, 24));
    screen.keys("u");
    screen.expect("Price ");
    screen.expect_absent("about 0");
    screen.expect_absent("at the current load");
}

#[test]
fn one_key_keeps_an_addition_for_an_hour() {
    let mut screen = Screen::new(cluster(4));
    screen.keys("uu");
    screen.expect("Autoscaling will remove what is not needed");
    screen.keys(" ");
    screen.expect("[x] Keep at least 6 for an hour");

    let at = fixtures::now();
    let keep = TemporaryLimits { at, until: at + SignedDuration::from_hours(1), min: 6, max: 9 };
    let resize = Some(Resize { count: 6, change: Change::Up(2), keep: Some(keep) });
    assert_eq!(screen.keys("y"), [Task::Send(Command::Resize { cluster: 0, resize })]);
}

#[test]
fn keeping_never_replaces_other_limits() {
    let at = fixtures::now();
    let in_use = TemporaryLimits { at, until: at + SignedDuration::from_hours(5), min: 2, max: 9 };
    let mut screen = Screen::new(cluster(4));
    screen.update_observation(|seen| seen.limits = vec![in_use]);
    screen.keys("u ");
    screen.expect("Temporary limits are in use. To keep this number, press L");
    assert_eq!(screen.keys("y"), [up_to(5)]);

    let mut screen = Screen::new(cluster(4).manual());
    screen.update_observation(|seen| {
        seen.scaler_heartbeats = vec![ScalerHeartbeat::new(at, true, (1, 4), "vm")];
    });
    screen.keys("u ");
    screen.expect("Autoscaling on vm will remove");
    screen.expect("The limits on vm differ");
    assert_eq!(screen.keys("y"), [up_to(5)]);
}

#[test]
fn during_an_operation_it_counts_what_is_starting_or_leaving() {
    let mut screen = Screen::with(cluster(3).scaling_up().build(), fixtures::options(), (80, 24));
    screen.keys("uu");
    screen.expect("3 serving now");
    screen.expect("Starts    now");
    snapshot("resize-while-starting", &screen);
    assert_eq!(screen.keys("y"), [resize(6, Change::Up(2))]);

    let mut screen = Screen::new(cluster(4).scaling_down());
    screen.keys("d");
    screen.expect("3 →  2 ");
    screen.expect("Starts    after web003 has been removed, in about 1m");
    assert_eq!(screen.keys("y"), [down_to(2, &[clone(2)])]);
}

#[test]
fn starting_clones_count_towards_the_limit_of_the_load_balancer() {
    let mut screen = Screen::new(Fixture::new(8).max(20).scaling_up());
    screen.update_observation(|seen| {
        let attached = seen.members.iter().filter(|member| member.attached);
        let balancer = seen.load_balancer.as_mut().unwrap();
        balancer.membership = dropscale::cluster::Membership::ById;
        balancer.members = attached.map(|member| member.droplet.id).collect();
    });
    screen.keys("uu");
    screen.expect("stops at 10");
    assert_eq!(screen.keys("y"), [resize(10, Change::Up(1))]);
}

#[test]
fn a_waiting_change_can_be_changed_or_withdrawn() {
    let withdrawal = || Task::Send(Command::Resize { cluster: 0, resize: None });
    let cases = [
        ("dy", down_to(3, &[clone(1), clone(4)])),
        ("dw", withdrawal()),
        ("uy", withdrawal()),
        ("uuy", up_to(6)),
    ];
    for (keys, task) in cases {
        let mut screen = Screen::new(cluster(4).scaling_up());
        let_wait(&mut screen, removal_of(1));
        assert_eq!(screen.keys(keys), [task], "{keys}");
    }
}

#[test]
fn quitting_says_what_was_not_started() {
    let mut screen = Screen::new(cluster(4).manual().scaling_up());
    let_wait(&mut screen, removal_of(1));
    screen.keys("q");
    screen.expect("This cancels the change that is waiting: remove web001.");
}

#[test]
fn the_key_of_a_waiting_detach_is_named_with_its_droplet() {
    let mut screen = Screen::new(cluster(4).manual().scaling_up());
    let_wait(&mut screen, Change::Detach(clone(1)));
    screen.resize(140, 36);
    screen.expect("Next: take web001 out  D on web001 shows or withdraws it");
}

#[test]
fn quitting_asks_first_if_only_a_reboot_waits() {
    let mut screen = Screen::new(cluster(4).manual());
    let_wait(&mut screen, reboot_of(1));
    assert_eq!(screen.keys("q"), []);
    screen.expect("This cancels the change that is waiting: reboot web001.");
}

/// Reports that a change was not started in a cluster that has this many droplets by now.
fn drop_change(screen: &mut Screen, kind: Kind, droplets: usize) {
    screen.update(|state| {
        show_droplets_of(cluster(droplets), &mut state.clusters[0]);
        let events = Arc::make_mut(&mut state.clusters[0].events);
        let kind = EventKind::OperationDropped(kind);
        let id = events.last().unwrap().id + 1;
        events.push(dropscale::worker::Event::new(id, fixtures::now(), kind));
    });
}

#[test]
fn an_addition_that_was_dropped_is_asked_again_and_never_deletes() {
    let mut screen = Screen::new(cluster(5));
    assert_eq!(screen.keys("u8y"), [resize(8, Change::Up(3))]);
    drop_change(&mut screen, Kind::Up, 2);
    screen.expect("Scaling up to 8 droplets was not started: the cluster has changed");
    screen.expect("2 →  8");
    assert_eq!(screen.keys("y"), [], "the question is new, so it must be read first");

    screen.keys("1");
    screen.expect_absent("Deletes");
}

#[test]
fn a_removal_that_was_dropped_is_asked_again() {
    let mut screen = Screen::new(cluster(4));
    assert_eq!(screen.keys("dy"), [down_to(3, &[clone(3)])]);
    drop_change(&mut screen, Kind::Down, 5);
    screen.expect("Scaling down to 3 droplets was not started: the cluster has changed");
    screen.press(KeyCode::Down);
    screen.expect("Deletes   web003, web004");
    assert_eq!(screen.keys("y"), [], "the question is new, so it must be read first");
}

#[test]
fn keys_that_arrive_at_once_delete_nothing_that_was_not_drawn() {
    let mut screen = Screen::new(cluster(4));
    screen.keys("d");
    for key in ['d', 'y'] {
        assert_eq!(screen.press_early(KeyCode::Char(key), KeyModifiers::NONE), []);
    }
}

#[test]
fn an_arrow_that_opens_the_dialog_then_selects_its_button() {
    let text = "[keys]\nscale_up = 'right'\n[clusters.web]\ntag = 'web'\nbase_droplet = \
                'base'\nsnapshot = 'snap'\nclone_prefix = 'web'\nload_balancer = 'lb'\n";
    let keymap = parse_str(text, "config.toml").unwrap().keymap;
    let options = Options { keymap, ..fixtures::options() };
    let mut screen = Screen::with(cluster(4).build(), options, (80, 24));

    screen.press(KeyCode::Right);
    screen.press(KeyCode::Right);
    assert_eq!(screen.press(KeyCode::Enter), [up_to(5)]);
}

pub fn with_keys(bindings: &str) -> Screen {
    let text = format!(
        "[keys]\n{bindings}\n[clusters.web]\ntag = 'web'\nbase_droplet = 'base'\nsnapshot = \
         'snap'\nclone_prefix = 'web'\nload_balancer = 'lb'\n"
    );
    let keymap = parse_str(&text, "config.toml").unwrap().keymap;
    Screen::with(cluster(4).build(), Options { keymap, ..fixtures::options() }, (80, 24))
}

#[test]
fn arrows_and_signs_change_the_number() {
    let signs = (KeyCode::Char('+'), KeyCode::Char('-'));
    for (more, fewer) in [(KeyCode::Up, KeyCode::Down), signs] {
        // In the demo, the signs change the traffic on a page.
        let mut screen = Screen::new(cluster(4).demo());
        screen.keys("u");
        for key in [more, more, more, fewer] {
            assert_eq!(screen.press(key), []);
        }
        assert_eq!(screen.keys("y"), [resize(7, Change::Up(3))]);

        screen.keys("u");
        for _ in 0..3 {
            screen.press(fewer);
        }
        assert_eq!(screen.keys("y"), [], "a dialog that adds never deletes");
    }
}

#[test]
fn arrows_and_signs_that_the_user_has_bound_keep_their_action() {
    let mut screen = with_keys("yes = '+'\nmove_up = 'up'");
    screen.keys("u");
    screen.press(KeyCode::Up);
    assert_eq!(screen.keys("+"), [up_to(5)]);
}

#[test]
fn enter_after_a_typed_number_points_to_the_key_that_confirms() {
    let mut screen = Screen::new(cluster(4));
    screen.keys("u9");
    screen.expect_absent("[ Cancel ]");
    assert_eq!(screen.press(KeyCode::Enter), []);
    screen.expect("Press y to ");
    assert_eq!(screen.keys("y"), [resize(9, Change::Up(5))]);

    let mut screen = with_keys("yes = []");
    screen.keys("u9");
    screen.press(KeyCode::Enter);
    screen.expect("Press tab and enter to ");
    screen.press(KeyCode::Tab);
    assert_eq!(screen.press(KeyCode::Enter), [resize(9, Change::Up(5))]);
}

#[test]
fn enter_cancels_while_that_button_is_selected() {
    for (keys, tabs) in [("d", 0), ("u9", 2)] {
        let mut screen = Screen::new(cluster(4));
        screen.keys(keys);
        for _ in 0..tabs {
            screen.press(KeyCode::Tab);
        }
        screen.expect("[ Cancel ]");
        assert_eq!(screen.press(KeyCode::Enter), []);
        screen.expect("Cancelled");
    }
}

#[test]
fn the_message_of_a_dialog_ends_with_the_next_one() {
    for (cancelled, confirmed) in [("u", "u"), ("jb", "u"), ("u", "jb")] {
        let mut screen = Screen::new(cluster(4));
        screen.keys(cancelled);
        screen.press(KeyCode::Esc);
        screen.expect("Nothing was changed");
        screen.keys(confirmed);
        screen.expect_absent("Nothing was changed");
        screen.read();
        assert_eq!(screen.keys("y").len(), 1);
        screen.expect_absent("Nothing was changed");
    }

    let mut screen = Screen::new(cluster(4));
    screen.keys("u9");
    screen.press(KeyCode::Enter);
    screen.keys("y");
    screen.expect_absent("Press y");
}

#[test]
fn a_load_that_does_not_change_has_no_arrow() {
    let mut screen = Screen::new(cluster(40).max(50).load(0.105));
    screen.keys("u");
    screen.expect("stays at about");
    screen.expect_absent("→ about");
}

/// A base droplet and three queue workers without `clone.drain`.
fn queue_workers() -> Screen {
    let mut screen = Screen::new(cluster(4));
    screen.update(|state| Arc::make_mut(&mut state.clusters[0].spec).load_balancer.clear());
    screen.update_observation(|seen| seen.load_balancer = None);
    screen
}

#[test]
fn removing_a_queue_worker_with_its_jobs_takes_a_tick_for_these_workers() {
    let mut screen = queue_workers();
    assert_eq!(screen.keys("dyy"), []);
    screen.expect("[ ] Required: running jobs may be interrupted");
    assert_eq!(screen.keys(" y"), []);
    screen.expect("Not confirmed: a box has only just changed");

    screen.keys("d");
    screen.read();
    assert_eq!(screen.keys("y"), [], "the tick was for web003 alone");
    screen.keys(" ");
    screen.read();
    assert_eq!(screen.keys("y"), [down_to(2, &[clone(3), clone(2)])]);
}

#[test]
fn enter_ticks_a_box_if_no_other_key_does() {
    for keys in ["d", "Gb"] {
        let mut screen = with_keys("keep = []");
        super::one_dialog::make_workers(&mut screen);
        screen.keys(keys);
        screen.expect("may be interrupted (enter)");
        screen.press(KeyCode::Enter);
        screen.read();
        assert_eq!(screen.keys("y").len(), 1, "{}", screen.text());
    }
}

#[test]
fn a_change_of_queue_workers_that_interrupts_no_job_takes_one_question() {
    assert_eq!(queue_workers().keys("uy"), [up_to(5)]);

    let mut screen = queue_workers();
    screen.update_observation(|seen| seen.members[3].droplet.status = DropletStatus::Off);
    assert_eq!(screen.keys("dy"), [down_to(3, &[clone(3)])]);
}
