//! Releases and errors on the screen.

use std::sync::Arc;

use crossterm::event::KeyCode;
use dropscale::cluster::{
    Image, Lock, Membership, Nonce, OperationTag, Release, ReleaseKind, ReleaseRecord,
    ReleaseState, Version,
};
use dropscale::model::findings::{Finding, FindingKind};
use dropscale::scaling::{Change, Deployment, Operation};
use dropscale::tui::fixtures::Fixture;
use dropscale::tui::task::Task;
use dropscale::worker::Command;

use super::named_keys::first_paragraph;
use super::{Screen, evaluation, find_again, observation_mut};

const NEW: u64 = 7;

pub fn with_new_snapshot() -> Screen {
    let mut screen = Screen::new(Fixture::new(3));
    screen.update_observation(|seen| {
        let old = seen.snapshot.clone().unwrap();
        let new = Image {
            id: NEW,
            name: "web-next".to_owned(),
            created_at: Some(seen.at),
            droplet: seen.base,
            ..old.clone()
        };
        seen.snapshots = [old, new].into();
    });
    screen
}

#[test]
fn a_snapshot_is_chosen_from_a_list_and_confirmed() {
    let mut screen = with_new_snapshot();
    screen.keys("N");
    screen.expect("in use");
    assert!(screen.press(KeyCode::Enter).is_empty());
    screen.expect("web-next");
    let tasks = screen.keys("y");
    let [
        Task::Send(Command::Run {
            operation: Operation { change: Change::Deploy(deployment), .. },
            ..
        }),
    ] = &tasks[..]
    else {
        panic!("{tasks:?}\n{}", screen.text());
    };
    assert_eq!(deployment.version().image, NEW);
}

#[test]
fn the_dialog_of_a_release_warns_that_both_versions_get_requests() {
    let mut screen = with_new_snapshot();
    screen.keys("N");
    screen.press(KeyCode::Enter);
    screen.expect("Meanwhile both versions get requests");
}

#[test]
fn the_dialogs_of_a_release_and_a_rollback_have_one_sentence_the_price_and_the_time() {
    let mut release = with_new_snapshot();
    release.keys("N");
    release.press(KeyCode::Enter);
    let mut rollback = after_release(ReleaseState::Accepted, "few");
    rollback.keys("t");

    for (mut screen, start) in
        [(release, "Try web-next on one new"), (rollback, "Use web-2025-11 again")]
    {
        screen.resize(80, 24);
        let text = first_paragraph(&screen).join(" ");
        let (sentence, rest) = text.split_once(". ").unwrap();
        assert!(sentence.starts_with(start), "{}", screen.text());
        assert!(rest.starts_with("Price: ") && rest.contains(" Time: about "), "{}", screen.text());
        assert!(!rest.contains('.'), "{}", screen.text());
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn versions_are_shown_while_they_differ() {
    let mut screen = with_new_snapshot();
    screen.expect_absent("VERSION");
    screen.update_observation(|seen| {
        let [in_use, other] = [0, 1].map(|i| Version {
            image: seen.snapshots[i].id,
            size: seen.members[0].droplet.size.slug.clone(),
        });
        seen.release = Some(Release {
            number: 1,
            state: ReleaseState::Trial,
            in_use,
            other,
            has_extra: false,
        });
        seen.releasing = Some(1);
        seen.members[2].droplet.image = Some(seen.snapshots[1].clone());
    });
    screen.expect("VERSION");
    screen.expect("Releasing web-next");

    screen.update_observation(|seen| {
        let at = seen.at - jiff::SignedDuration::from_secs(21);
        seen.locks = vec![Lock::new(at, Nonce::new(7)).with_host("bastion")];
    });
    screen.expect("bastion is working on this cluster\n");
    screen.update_observation(|seen| seen.locks.clear());

    for line in [":auto on", ":pause 2h"] {
        screen.keys(line);
        screen.press(KeyCode::Enter);
        screen.expect("A pause also holds the running release and its rollback");
        screen.press(KeyCode::Esc);
    }
    screen.keys(":deploy web-next --renew");
    screen.press(KeyCode::Enter);
    screen.expect("Renew the clones when it has ended");
}

#[test]
fn server_errors_get_a_chart_even_in_a_small_terminal() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.resize(80, 24);
    screen.expect_absent("Server errors");
    let finding = Finding::for_cluster(FindingKind::ServerErrors { percent: 66.0, released: None });
    screen.update(|state| evaluation(&mut state.clusters[0]).findings = Arc::new(vec![finding]));
    screen.expect("Server errors");
    assert!(!screen.text().lines().next().unwrap().contains("healthy"), "{}", screen.text());
}

/// Gives the cluster a release of `web-next` that has ended in this state.
pub fn after_release(state: ReleaseState, verdict: &str) -> Screen {
    let mut screen = with_new_snapshot();
    screen.update_observation(|seen| {
        let (size, at) = (seen.members[0].droplet.size.slug.clone(), seen.at.as_second() - 120);
        let [old, new] =
            [0, 1].map(|i| Version { image: seen.snapshots[i].id, size: size.clone() });
        let (in_use, other) = if state == ReleaseState::Accepted { (new, old) } else { (old, new) };
        seen.release = Some(Release { number: 2, state, in_use, other, has_extra: false });
        let tag = format!(
            "dropscale-deploy:web:{at}:1:2:{at}:release:{NEW}:{size}:::{NEW}::0:{verdict}:bastion"
        );
        seen.load_balancer.as_mut().unwrap().membership = Membership::ById;
        seen.release_records = vec![ReleaseRecord::parse("web", &tag).unwrap()];
    });
    screen
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_base_droplet_with_the_untried_update_is_said_to_return_after_the_verdict() {
    let mut screen = after_release(ReleaseState::Trial, "");
    screen.update_observation(|seen| {
        seen.releasing = Some(1);
        seen.release_records[0].returns_base = true;
        seen.members[0].attached = false;
    });
    screen.resize(200, 50);
    screen.keys("w");
    screen.expect("returns after the verdict");
    screen.keys(":attach web-base");
    screen.press(KeyCode::Enter);
    screen.expect("has not passed its canary");
}

#[test]
fn a_rejected_snapshot_is_called_so_and_not_preselected() {
    let mut screen = after_release(ReleaseState::Rejected, "start");
    screen.keys("N");
    screen.expect("rejected 2m ago: a new droplet did not get into service");
    screen.press(KeyCode::Enter);
    screen.expect_absent("Release web-next?");
}

/// Reads the dialog, presses `y`, and returns the release that this starts.
fn confirm(screen: &mut Screen) -> Deployment {
    screen.read();
    match &screen.keys("y")[..] {
        [Task::Send(Command::Run { operation, .. })]
            if let Change::Deploy(deployment) = &operation.change =>
        {
            deployment.clone()
        }
        tasks => panic!("{tasks:?}\n{}", screen.text()),
    }
}

#[test]
fn t_and_y_roll_back_and_retire_a_base_droplet_with_the_bad_version() {
    let mut screen = after_release(ReleaseState::Accepted, "few");
    screen.keys("Rt");
    screen.expect("[x] Let a clone take the place of web-base");
    screen.expect("It runs the bad version, and stops serving it.");
    screen.expect("Do not delete it: its");
    screen.expect("hold the state of the cluster");
    assert!(confirm(&mut screen).prefers_retirement);

    assert_eq!(screen.keys("t y"), []);
    screen.expect("It runs the bad version, and goes on serving it.");
    screen.expect_absent("Do not delete it");
    assert_eq!(confirm(&mut screen).retires_base, Some(false));
}

fn set_maximum(screen: &mut Screen, max: usize) {
    screen.update(|state| Arc::make_mut(&mut state.clusters[0].policy).max = max);
}

#[test]
fn going_back_offers_one_more_droplet_if_that_saves_a_round() {
    for (max, is_offered) in [(5, true), (6, false)] {
        let mut screen = after_release(ReleaseState::Accepted, "few");
        screen.update_observation(|seen| {
            for member in &mut seen.members[1..] {
                member.droplet.image = Some(seen.snapshots[1].clone());
            }
        });
        set_maximum(&mut screen, max);
        screen.keys("t");
        let text = screen.text();
        assert_eq!(text.contains("[x] Allow one droplet beyond the limits"), is_offered, "{text}");
        screen.expect("with up to 3 extra droplets");
        assert_eq!(confirm(&mut screen).release.has_extra, is_offered);

        if is_offered {
            screen.keys("tj ");
            screen.expect("with up to 2 extra droplets");
            let rollback = confirm(&mut screen);
            assert!(rollback.prefers_retirement && !rollback.release.has_extra);
        }
    }
}

#[test]
fn a_release_at_the_maximum_requires_its_extra_droplet_and_still_asks_about_the_base_droplet() {
    let mut screen = with_new_snapshot();
    screen.update_observation(|seen| {
        let built = Image { droplet: None, ..seen.snapshots[1].clone() };
        seen.snapshots = [seen.snapshots[0].clone(), built].into();
        seen.load_balancer.as_mut().unwrap().membership = Membership::ById;
    });
    set_maximum(&mut screen, 3);
    screen.keys("N");
    screen.press(KeyCode::Enter);
    screen.expect("[ ] Required: allow one droplet beyond the limits");
    screen.expect("[x] Let a clone take the place of web-base");
    assert_eq!(screen.keys("y"), []);

    screen.keys(" ");
    let release = confirm(&mut screen);
    assert!(release.release.has_extra && release.prefers_retirement);
}

#[test]
fn a_running_release_that_the_maximum_blocks_gets_the_box_for_one_more_droplet() {
    let mut screen = after_release(ReleaseState::Trial, "");
    screen.update_observation(|seen| {
        seen.releasing = Some(1);
        seen.trial.get_or_insert_default();
    });
    set_maximum(&mut screen, 3);
    screen.keys("N");
    screen.press(KeyCode::Enter);
    screen.expect("[ ] Required: allow one droplet beyond the limits");
    screen.keys(" ");
    assert!(confirm(&mut screen).release.has_extra);
}

#[test]
fn a_release_that_one_more_droplet_would_not_help_names_its_other_obstacle() {
    let mut screen = with_new_snapshot();
    set_maximum(&mut screen, 3);
    screen.update_observation(|seen| seen.droplet_limit = Some(3));
    screen.keys("N");
    screen.press(KeyCode::Enter);
    screen.expect("limit of 3 droplets");
    screen.expect_absent("--extra");
}

#[test]
fn the_charts_mark_a_rollback_as_one() {
    for (kind, mark) in [(ReleaseKind::Release, " release "), (ReleaseKind::Undo, " rollback ")] {
        let mut screen = after_release(ReleaseState::Rejected, "");
        screen.update_observation(|seen| seen.release_records[0].kind = kind);
        screen.keys("R");
        let text = screen.text();
        let row = text.lines().find(|row| row.contains('├')).unwrap_or_else(|| panic!("{text}"));
        assert!(row.contains(mark), "{text}");
    }
}

#[test]
fn only_a_rollback_goes_before_the_canary_of_a_release() {
    let during_canary = |keys: &str| {
        let mut screen = after_release(ReleaseState::Trial, "");
        screen.update_observation(|seen| {
            let lock = Lock::new(seen.at, Nonce::new(7)).with_host("bastion");
            let pending = OperationTag { at: seen.at, nonce: lock.nonce.for_clone(0) }.pending();
            let replaced = seen.members[1].droplet.id;
            let canary = seen.members.last_mut().unwrap();
            canary.droplet.tags.push(pending);
            canary.replaces = Some(replaced);
            seen.releasing = Some(2);
            seen.locks = vec![lock];
        });
        screen.keys(keys);
        screen
    };
    let rollback = during_canary("t");
    rollback.expect("Starts before the rest of the release.");

    let detach = during_canary("D");
    detach.expect("Starts soon, usually within 30s, and at the latest after the running");

    let of_canary = during_canary("GD");
    of_canary.expect("An operation is still working on web0");
    of_canary.expect_absent("doctor");
}

#[test]
fn a_rejection_is_said_once_with_the_step_that_failed() {
    let mut screen = after_release(ReleaseState::Rejected, "5xx-10-670");
    screen.keys("R");
    for (width, height) in [(80, 24), (200, 60), (120, 36)] {
        screen.resize(width, height);
        screen.expect("web-next was rejected  6.7% of all responses were server errors, 0.1%");
        screen.expect("✓ Snapshot  ✗ Canary  ✓ Roll back");
        assert_eq!(screen.text().matches("6.7%").count(), 1);
        screen.expect("took at most 1m in total");
        assert!(width < 200 || screen.text().contains("on host bastion"));
        assert!(width == 80 || screen.text().contains("--retire-base"));
        screen.expect("╭ Droplets");
    }
    insta::with_settings!({ prepend_module_to_snapshot => false, omit_expression => true }, {
        insta::assert_snapshot!("release_rejected", screen.text());
    });
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_release_and_its_reasons_are_drawn_at_any_size() {
    for (state, verdict) in
        [(ReleaseState::Rejected, "start"), (ReleaseState::Accepted, "works-1800-10-10")]
    {
        let mut screen = after_release(state, verdict);
        for keys in ["R", "w"] {
            screen.keys(keys);
            for (width, height) in (12..26).map(|height| (50 + height % 3 * 30, height)) {
                screen.resize(width, height);
            }
        }
    }
}

#[test]
fn after_a_rollback_the_health_comes_before_the_rejection() {
    let mut screen = after_release(ReleaseState::Rejected, "5xx-10-670");
    screen.update_observation(|seen| seen.members[0].droplet.image = seen.snapshot.clone());
    for (width, height) in [(80, 24), (120, 36)] {
        screen.resize(width, height);
        let text = screen.text();
        let rows: Vec<&str> = text.lines().map(str::trim).collect();
        assert!(rows[1].starts_with("● Healthy  3 droplets"), "{text}");
        assert!(rows[2].starts_with("! web-next was rejected"), "{text}");
    }
}

#[test]
fn errors_that_outlast_a_rollback_are_shown_with_it() {
    let mut screen = after_release(ReleaseState::Rejected, "5xx-10-670");
    screen.expect_absent("was rolled back");

    screen.update_observation(|seen| {
        let (at, all, server_errors) = (seen.at, 1000.0, 250.0);
        let failing =
            dropscale::cluster::Responses { at, all, server_errors, ..Default::default() };
        seen.responses = Some(vec![failing]);
    });
    screen.expect("25% of requests fail  web-next was rejected");

    screen.keys("R");
    assert_eq!(screen.text().matches("6.7%").count(), 1, "{}", screen.text());
}

#[test]
fn no_release_is_denied_or_offered_before_the_cluster_has_been_read() {
    let mut screen = Screen::new(Fixture::new(3).starting());
    screen.keys("R");
    screen.expect("Connecting");
    screen.expect_absent("Press N");
}

#[test]
fn a_rejection_does_not_stand_beside_the_keys_for_a_clone() {
    let mut screen = after_release(ReleaseState::Rejected, "5xx-10-670");
    screen.update(|state| {
        let cluster = &mut state.clusters[0];
        let seen = observation_mut(cluster);
        seen.members[0].droplet.image = seen.snapshot.clone();
        let tags = [dropscale::cluster::DETACHED_TAG, dropscale::cluster::PROTECT_TAG];
        seen.members[2].droplet.tags.extend(tags.map(str::to_owned));
        seen.members[2].attached = false;
        seen.load_balancer.as_mut().unwrap().members.retain(|id| *id != super::clone(2));
        find_again(cluster);
    });
    screen.resize(200, 60);
    let text = screen.text();
    let row = text.lines().nth(2).unwrap();
    assert!(row.contains("web002 is still out") && row.contains("1 more in Why"), "{text}");
    assert!(!row.contains("rejected"), "{text}");
}
