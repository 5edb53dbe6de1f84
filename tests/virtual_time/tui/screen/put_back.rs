//! Taking back a removal that was confirmed here.

use dropscale::scaling::{CloneProgress, Phase, PhaseState};

use super::resize::{let_wait, removal_of};
use super::session::{Session, cluster};
use super::*;

fn put_back(numbers: &[u64]) -> [Task; 1] {
    let droplets = numbers.iter().copied().map(clone).collect();
    [Task::Send(Command::PutBack { cluster: 0, droplets })]
}

fn change_clones(screen: &mut Screen, change: impl FnOnce(&mut Vec<CloneProgress>)) {
    screen.update(|state| {
        change(&mut Arc::make_mut(state.clusters[0].operation.as_mut().unwrap()).clones);
    });
}

/// `web003` drains after these keys.
fn draining_after(keys: &str) -> Screen {
    let mut screen = Screen::with(Fixture::new(4).build(), fixtures::options(), (80, 24));
    screen.keys(keys);
    screen.update(|state| state.clusters = Fixture::new(4).scaling_down().build().clusters);
    screen
}

#[test]
fn the_step_names_the_key_which_works_on_every_page() {
    draining_after("dy").expect("A puts it back");
    for page in ["", "G", "e", "w", "c"] {
        let mut screen = draining_after("dy");
        screen.keys(page);
        assert_eq!(screen.keys("A"), []);
        screen.expect("Stop the removal of web003");
        assert_eq!(screen.keys("y"), put_back(&[3]), "{page}");
    }
}

#[test]
fn the_palette_takes_it_back_by_name() {
    let mut screen = draining_after("dy");
    screen.keys(":attach web003");
    screen.press(KeyCode::Enter);
    assert_eq!(screen.keys("y"), put_back(&[3]));
}

#[test]
fn of_several_clones_the_selected_one_returns_or_else_all() {
    for (selection, numbers) in [("", [3, 2].as_slice()), ("jj", &[2])] {
        let mut screen = draining_after("ddy");
        change_clones(&mut screen, |clones| {
            let name = Some("web002".to_owned());
            clones.push(CloneProgress { droplet: Some(clone(2)), name, ..clones[0].clone() });
        });
        screen.expect("A puts them");
        screen.keys(selection);
        assert_eq!(screen.keys("Ay"), put_back(numbers));
    }
}

#[test]
fn once_the_shutdown_has_begun_it_is_too_late() {
    let mut screen = draining_after("dy");
    screen.keys("A");
    change_clones(&mut screen, |clones| {
        let started_at = fixtures::now();
        clones[0].end_phase(started_at);
        let shutdown =
            PhaseState { phase: Phase::Shutdown, started_at, ended_at: None, note: None };
        clones[0].phases.push(shutdown);
    });
    screen.expect("It is too late for web003: its shutdown has begun.");
    assert_eq!(screen.keys("y"), []);
    screen.press(KeyCode::Esc);
    screen.expect_absent("puts it back");
}

#[test]
fn other_removals_are_not_offered() {
    let mut of_queue_worker = draining_after("dy");
    of_queue_worker
        .update(|state| Arc::make_mut(&mut state.clusters[0].spec).load_balancer.clear());

    for mut screen in [draining_after(""), draining_after("jdy"), of_queue_worker] {
        screen.expect_absent("puts it back");
        assert_eq!(screen.keys("GAy"), []);
    }
}

#[test]
fn a_selected_droplet_that_is_detached_is_still_meant() {
    let mut screen = draining_after("dy");
    screen.update_observation(|seen| seen.members[1].attached = false);
    screen.keys("/web001");
    screen.press(KeyCode::Enter);
    screen.keys("A");
    screen.expect("Put web001 back behind");
}

#[test]
fn a_removal_that_has_not_started_is_offered_and_may_start_meanwhile() {
    for starts in [false, true] {
        let mut screen = Screen::new(Fixture::new(4));
        screen.keys("dy");
        let_wait(&mut screen, removal_of(3));
        screen.keys("A");
        screen.expect("Stop the removal of web003");
        if starts {
            screen.update(|state| state.clusters = Fixture::new(4).scaling_down().build().clusters);
        }
        assert_eq!(screen.keys("y"), put_back(&[3]));
    }
}

#[test]
fn a_waiting_removal_is_withdrawn_as_a_whole_and_an_addition_not_at_all() {
    let mut screen = Screen::new(Fixture::new(4));
    let_wait(&mut screen, Change::Down(Selection::Droplets(vec![clone(3), clone(2)])));
    assert_eq!(screen.keys("GAy"), put_back(&[3, 2]));
    let_wait(&mut screen, Change::Up(1));
    assert_eq!(screen.keys("Ay"), []);
}

#[test]
fn a_doubled_or_stray_key_does_not_lose_the_clone() {
    for keys in ["AAy", "AAAyy", "AyA", "Ay⑤"] {
        let mut session = Session::new(cluster(false), "");
        session.screen = draining_after("dy");
        assert_eq!(session.type_keys(keys, 150).changes(), put_back(&[3]), "{keys}");
    }
}

#[test]
fn a_clone_that_autoscaling_drains_has_to_be_protected() {
    let mut screen = draining_after("");
    screen.keys("GA");
    screen.expect("web003 is about to be deleted");
    screen.expect("doctl compute tag create dropscale:protect");
}

#[test]
fn above_the_past_an_outage_does_not_hide_the_key() {
    let mut screen = draining_after("dy");
    screen.resize(120, 24);
    super::headline::show_past_during_outage(&mut screen);
    screen.expect(
        "Now  ✗ 42% of requests failed before web003 left  Removing web003  A puts it back",
    );
}
