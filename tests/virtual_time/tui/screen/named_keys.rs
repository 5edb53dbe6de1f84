//! The key that the headline names is enough, and a clone that was taken out is not forgotten.

use std::time::Duration;

use dropscale::cluster::{
    DETACHED_TAG, DropletStatus, Health, Lock, Member, Membership, Metric, Nonce, PROTECT_TAG,
    RETIRED_TAG, Reading, Release, ReleaseState, TemporaryLimits, Version,
};
use dropscale::scaling::{Kind, Outcome};
use dropscale::worker::ConfirmedReplacement;

use super::headline::with_targets;
use super::resize::{let_wait, reboot_of};
use super::*;

const TABS: [&str; 8] = ["", "p", "T", "e", "R", "w", "c", "f"];

/// Changes what is observed, and what follows from that.
pub(super) fn observe(screen: &mut Screen, change: impl FnOnce(&mut Observation)) {
    screen.update(|state| {
        let cluster = &mut state.clusters[0];
        let seen = observation_mut(cluster);
        change(seen);
        let attached = seen.members.iter().filter(|member| member.attached);
        seen.load_balancer.as_mut().unwrap().members = attached.map(|it| it.droplet.id).collect();
        find_again(cluster);
        decide_again(cluster);
    });
}

/// Four droplets, of which `web002` changes while the cursor rests on the base droplet.
fn after(change: fn(&mut Member)) -> Screen {
    let mut screen = Screen::with(Fixture::new(4).build(), fixtures::options(), (80, 24));
    observe(&mut screen, |seen| {
        seen.load_balancer.as_mut().unwrap().membership = Membership::ById;
        change(&mut seen.members[2]);
    });
    screen
}

fn crash(member: &mut Member) {
    member.droplet.status = DropletStatus::Off;
}

fn fail_check(member: &mut Member) {
    member.health = Health::Unhealthy;
}

fn lose_balancer(member: &mut Member) {
    member.attached = false;
}

pub(super) fn detach(member: &mut Member) {
    member.attached = false;
    member.droplet.tags.extend([DETACHED_TAG, PROTECT_TAG].map(str::to_owned));
}

fn replace(confirmed: ConfirmedReplacement) -> [Task; 1] {
    [Task::Send(Command::Replace { cluster: 0, confirmed })]
}

fn deletion() -> ConfirmedReplacement {
    let usual = ConfirmedReplacement::of(clone(2));
    ConfirmedReplacement { may_end_protection: true, only_deletes: true, ..usual }
}

#[test]
fn on_every_tab_the_named_key_acts_on_the_named_droplet() {
    let cases: [(fn(&mut Member), _, _); 3] = [
        (crash, "P powers it on", Change::PowerOn(clone(2))),
        (lose_balancer, "A puts it back", Change::Attach(clone(2))),
        (detach, "A puts it back", Change::Attach(clone(2))),
    ];
    for ((fault, hint, change), tab) in sample(5, pairs(cases, TABS)) {
        let mut screen = after(fault);
        screen.keys(tab);
        screen.expect(hint);
        screen.expect_absent("select web002, then");

        let (key, droplet) = screen.app.advised_keys().remove(0);
        assert_eq!((key.as_str(), droplet), (&hint[..1], Some(clone(2))));
        assert_eq!(screen.keys(&format!("{key}y")), [run(change)], "{tab}");
    }
}

#[test]
fn above_the_past_the_headline_still_names_the_key_for_the_present() {
    for (fault, hint, change) in [
        (crash as fn(&mut Member), "P powers it on", Change::PowerOn(clone(2))),
        (detach, "A puts it back", Change::Attach(clone(2))),
    ] {
        let mut screen = after(fault);
        screen.keys("chhh");
        let second_row = screen.text().lines().nth(2).unwrap().trim().to_owned();
        assert!(second_row.starts_with("Now  ") && second_row.contains(hint), "{second_row}");
        assert_eq!(screen.keys(&format!("{}y", &hint[..1])), [run(change)]);
    }
}

#[test]
fn harmless_keys_follow_the_headline_even_if_it_advises_another() {
    assert_eq!(after(fail_check).keys("Dy"), [run(Change::Detach(clone(2)))]);
    let tasks = after(fail_check).keys("S");
    assert!(matches!(&tasks[..], [Task::Ssh(droplet)] if droplet.id == clone(2)), "{tasks:?}");
}

#[test]
fn keys_that_delete_or_reboot_stay_with_the_cursor() {
    let mut screen = after(fail_check);
    screen.keys("b");
    screen.expect("Reboot web-base");

    // The headline advises no replacement of a droplet that is off.
    let mut screen = after(crash);
    screen.keys("C");
    screen.expect("it is the base droplet");
}

#[test]
fn a_selection_comes_before_the_headline() {
    let mut screen = after(crash);
    screen.keys("G");
    screen.expect("select web002, then P powers it on");
    screen.resize(52, 24);
    screen.expect("select it, then press P");
    screen.resize(80, 24);
    screen.keys("P");
    screen.expect("web003 is not changed");
}

#[test]
fn without_news_the_keys_act_on_the_cursor() {
    let mut screen = after(|_| {});
    assert_eq!(screen.app.advised_keys(), []);
    assert_eq!(screen.keys("Dy"), [run(Change::Detach(BASE))]);
}

#[test]
fn the_advice_for_several_droplets_says_with_which_it_starts() {
    let mut screen = after(crash);
    observe(&mut screen, |seen| crash(&mut seen.members[3]));
    screen.expect("P powers web002 on");
    assert_eq!(screen.keys("Py"), [run(Change::PowerOn(clone(2)))]);
}

#[test]
fn the_first_c_only_shows_the_clone() {
    for tab in sample(3, TABS) {
        let mut screen = after(fail_check);
        screen.keys(tab);
        screen.expect("C replaces it");
        screen.keys("C");
        screen.expect("web002 is selected. Press C again to replace it");
        screen.expect("web002    ✗ unhealthy");
        screen.expect_absent("Replace web002?");
        assert_eq!(screen.keys("Cy"), replace(ConfirmedReplacement::of(clone(2))), "{tab}");
    }
}

#[test]
fn during_a_removal_a_keeps_its_meaning() {
    let mut screen = Screen::new(Fixture::new(4).scaling_down());
    observe(&mut screen, |seen| lose_balancer(&mut seen.members[2]));
    screen.expect("select web002, then A");
    assert_ne!(screen.keys("Ay"), [run(Change::Attach(clone(2)))]);
}

#[test]
fn nothing_is_advised_for_a_droplet_that_an_operation_works_on() {
    let powering_on = |droplet: DropletId| {
        let mut screen = after(fail_check);
        screen.update(|state| {
            let mut operation = Fixture::new(4).scaling_up().build().clusters.remove(0).operation;
            let running = Arc::make_mut(operation.as_mut().unwrap());
            running.kind = Kind::PowerOn;
            running.clones[0].droplet = Some(droplet);
            state.clusters[0].operation = operation;
        });
        screen
    };
    powering_on(clone(1)).expect("C replaces web002");

    let mut screen = powering_on(clone(2));
    assert_eq!(screen.app.advised_keys(), []);
    for (tab, warning) in [("", "1 warning"), ("w", "web002 fails")] {
        screen.keys(tab);
        screen.expect(warning);
        screen.expect_absent("replace");
    }
}

fn lock_elsewhere(screen: &mut Screen) {
    observe(screen, |seen| {
        seen.locks = vec![Lock::new(seen.at, Nonce::new(7)).with_host("bastion")];
    });
}

#[test]
fn nothing_is_advised_for_a_droplet_that_another_machine_may_be_bringing_back() {
    for fault in [crash, fail_check, lose_balancer, detach] {
        let mut screen = after(fault);
        assert_ne!(screen.app.advised_keys(), []);
        lock_elsewhere(&mut screen);
        screen.expect("bastion is working on this cluster");
        assert_eq!(screen.app.advised_keys(), []);
        screen.keys("w");
        screen.expect_absent("(select web002)");
    }
}

#[test]
fn advice_stays_while_another_machine_works_on_another_droplet() {
    let mut screen = after(crash);
    lock_elsewhere(&mut screen);
    observe(&mut screen, |seen| seen.members[3].droplet.tags.push("dropscale-rolling".to_owned()));
    assert_eq!(screen.app.advised_keys(), [("P".to_owned(), Some(clone(2)))]);

    observe(&mut screen, |seen| seen.members[2].droplet.tags.push("dropscale-rolling".to_owned()));
    assert_eq!(screen.app.advised_keys(), []);
}

#[test]
fn nothing_is_advised_for_a_clone_whose_successor_is_on_its_way() {
    for (ends_in_s, advised) in [(200, 0), (-200, 1)] {
        let mut screen = after(fail_check);
        observe(&mut screen, |seen| {
            let until = seen.at.as_second() + ends_in_s;
            seen.members[2].droplet.tags.push(format!("dropscale-series:web:{until}:aa:bastion"));
        });
        assert_eq!(screen.app.advised_keys().len(), advised);
    }
}

#[test]
fn at_the_maximum_the_headline_names_a_retired_base_droplet_with_the_version_in_use() {
    for (percent, has_version) in pairs([84.0, 100.0], [true, false]) {
        let state = with_targets(Fixture::new(5).max(4), &[(percent, 150.0); 8]);
        let mut screen = Screen::with(state, fixtures::options(), (80, 24));
        observe(&mut screen, |seen| {
            let old = seen.snapshot.clone().unwrap();
            let size = seen.members[0].droplet.size.slug.clone();
            let [same, other] = [old.id, 7].map(|image| Version { image, size: size.clone() });
            let (in_use, other) = if has_version { (same, other) } else { (other, same) };
            let state = ReleaseState::Accepted;
            seen.release = Some(Release { number: 2, state, in_use, other, has_extra: false });
            seen.members[0].droplet.image = Some(old);
            seen.members[0].droplet.tags.push(RETIRED_TAG.to_owned());
            seen.members[0].attached = false;
        });
        screen.expect("L raises the limit");
        assert_eq!(screen.text().contains("web-base is idle"), has_version, "{}", screen.text());
    }
}

#[test]
fn at_the_maximum_l_is_advised_and_can_be_confirmed_as_it_opens() {
    for percent in [84.0, 100.0] {
        let state = with_targets(Fixture::new(4).max(4), &[(percent, 150.0); 8]);
        let mut screen = Screen::with(state, fixtures::options(), (80, 24));
        assert_eq!(screen.text().matches("L raises the limit").count(), 1, "{}", screen.text());

        screen.keys("L");
        screen.press(KeyCode::Enter);
        let until = fixtures::now() + Duration::from_hours(4);
        let limits = TemporaryLimits { at: fixtures::now(), until, min: 0, max: 6 };
        assert_eq!(screen.keys("y"), [run(Change::Limit(Some(limits)))]);
    }
}

#[test]
fn l_is_not_advised_if_the_load_is_met_or_a_droplet_only_has_to_be_powered_on() {
    let full = |percent| with_targets(Fixture::new(4).max(4), &[(percent, 150.0); 8]);
    let mut screen = Screen::with(full(55.0), fixtures::options(), (80, 24));
    screen.expect_absent("L raises");
    screen.keys("L");
    screen.expect("Maximum  4");

    let mut screen = Screen::with(full(84.0), fixtures::options(), (80, 24));
    observe(&mut screen, |seen| crash(&mut seen.members[2]));
    assert_eq!(screen.app.advised_keys(), [("P".to_owned(), Some(clone(2)))]);
}

#[test]
fn a_change_that_the_minimum_delays_does_not_claim_to_go_first() {
    let mut screen = Screen::new(Fixture::new(3).scaling_up());
    screen.update(|state| Arc::make_mut(&mut state.clusters[0].policy).min = 3);
    screen.update_observation(|seen| {
        let record = format!("dropscale-log:web:{}:3:4:cpu-81-60:here", seen.at.as_second());
        seen.members.last_mut().unwrap().droplet.tags.push(record);
    });
    screen.keys("jD");
    screen.expect("Starts after web003 has been added, which the minimum needs.");
    screen.expect_absent("Starts before");
}

#[test]
fn a_clone_that_nobody_misses_is_only_deleted_once_its_box_is_ticked() {
    let mut screen = after(detach);
    screen.expect("web002 is still out, and costs $");
    screen.expect("A puts it back, C deletes it");

    screen.keys("C");
    screen.expect("Delete web002?");
    screen.expect("because the other droplets are enough");
    screen.expect("Delete (tick first)");
    assert_eq!(screen.keys("Cyy"), []);
    screen.expect("Not confirmed: tick the required box first");

    assert_eq!(screen.keys(" y"), []);
    screen.expect("[x] Required: its files and logs may be lost");
    screen.expect("Not confirmed: a box has only just changed");
    screen.read();
    assert_eq!(screen.keys("y"), replace(deletion()));
}

#[test]
fn the_headline_says_for_how_long_a_clone_has_been_out() {
    let with_tag = |hours_ago: i64, suffix: &str| {
        let mut screen = after(detach);
        let at = fixtures::now().as_second() - hours_ago * 3600;
        observe(&mut screen, |seen| {
            seen.members[0].droplet.tags.push(format!("dropscale-out:web:{at}{suffix}"));
        });
        screen
    };
    with_tag(3, "").expect("web002 has been out for 3h, and costs $6/mo");
    with_tag(3, "").expect("A puts it back, C deletes it");
    with_tag(3, ":base").expect("web002 is still out");

    let mut screen = with_tag(50, "");
    screen.expect("web002 is still out");
    screen.update(|state| {
        let kind = EventKind::OperationEnded {
            kind: Kind::Detach,
            droplet: Some(clone(2)),
            outcome: Outcome::Done("web002 no longer gets requests".into()),
        };
        let at = fixtures::now() - Duration::from_hours(50);
        state.clusters[0].events = Arc::new(vec![dropscale::worker::Event::new(0, at, kind)]);
    });
    screen.expect("web002 has been out for 2d");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_clone_is_replaced_unless_the_minimum_and_the_load_are_known_to_be_met() {
    for (min, percent) in [(4, Some(20.0)), (1, Some(95.0)), (1, None)] {
        let mut screen = after(detach);
        screen.update(|state| Arc::make_mut(&mut state.clusters[0].policy).min = min);
        observe(&mut screen, |seen| {
            for member in &mut seen.members {
                member.readings.clear();
                let reading = percent.map(|value| Reading { value, at: seen.at });
                member.readings.extend(reading.map(|reading| (Metric::Cpu, reading)));
            }
        });
        screen.expect_absent("C deletes");
        screen.keys(":replace web002");
        screen.press(KeyCode::Enter);
        screen.keys(" ");
        screen.read();
        let confirmed = ConfirmedReplacement { only_deletes: false, ..deletion() };
        assert_eq!(screen.keys("y"), replace(confirmed), "{min} {percent:?}");
    }
}

#[test]
fn d_offers_to_delete_a_clone_that_is_out() {
    let mut screen = after(detach);
    screen.keys("Cnd");
    screen.expect("Delete web002 with its disk");
    screen.expect("Delete (tick first)");

    // A person's own protection is never ours to end.
    let mut screen = after(|member| member.droplet.tags.push(PROTECT_TAG.to_owned()));
    screen.keys("jjd");
    screen.expect("it is protected");
    screen.expect_absent("press C");
}

#[test]
fn the_headline_leaves_a_base_droplet_out_and_lets_trouble_go_first() {
    let mut screen = after(|_| {});
    observe(&mut screen, |seen| {
        seen.members[0].attached = false;
        seen.members[0].droplet.tags.push("dropscale-retired".to_owned());
    });
    screen.expect_absent("still out");

    let mut screen = after(detach);
    observe(&mut screen, |seen| fail_check(&mut seen.members[1]));
    assert_eq!(screen.app.advised_keys(), [("C".to_owned(), Some(clone(1)))]);
}

#[test]
fn the_dialog_of_a_removal_says_that_another_command_works_on_its_clone() {
    let mut screen = after(fail_check);
    observe(&mut screen, |seen| {
        let hold =
            format!("dropscale-series:web:{}:{}:vm", seen.at.as_second() + 60, Nonce::new(7));
        seen.members[2].droplet.tags.push(hold);
        seen.members[2].failing_since = Some(seen.at);
    });
    screen.keys("d");
    screen.expect("command is working on web002");
}

/// Lets a clone fail for long enough that a scale-down would choose it first.
fn die(member: &mut Member) {
    fail_check(member);
    member.failing_since = Some(fixtures::now() - Duration::from_secs(300));
}

/// Sets the minimum, and the CPU usage of each droplet.
fn set_need(screen: &mut Screen, min: usize, cpu_percent: Option<f64>) {
    screen.update(|state| Arc::make_mut(&mut state.clusters[0].policy).min = min);
    observe(screen, |seen| {
        for member in &mut seen.members {
            member.readings.clear();
            let reading = cpu_percent.map(|value| Reading { value, at: seen.at });
            member.readings.extend(reading.map(|reading| (Metric::Cpu, reading)));
        }
    });
}

#[test]
fn a_dead_clone_that_nobody_misses_is_removed_with_d() {
    for tab in sample(3, TABS) {
        let mut screen = after(die);
        screen.keys(tab);
        screen.expect("d removes it");
        screen.expect_absent("replaces it");
        assert_eq!(screen.keys("dy"), [down_to(3, &[clone(2)])], "{tab}");
    }

    let mut screen = after(die);
    screen.resize(200, 60);
    screen.keys("w");
    screen.expect("or remove it with d ");
    screen.keys("iG");
    screen.expect("select web002, then d removes it");
}

#[test]
fn d_is_not_advised_while_a_reboot_waits() {
    for rebooted in [1, 2] {
        let mut screen = after(die);
        screen.resize(200, 60);
        screen.keys("w");
        screen.expect("or remove it with d ");
        let_wait(&mut screen, reboot_of(rebooted));
        screen.expect_absent("remove it with d ");
        screen.expect_absent("d removes it");
    }
}

#[test]
fn d_is_only_advised_if_the_others_are_known_to_be_enough_and_it_removes_that_clone() {
    for (min, percent) in [(4, Some(20.0)), (1, Some(95.0)), (1, None)] {
        let mut screen = after(die);
        set_need(&mut screen, min, percent);
        screen.expect("C replaces it");
    }

    // A clone that is off would leave first.
    let mut screen = after(die);
    observe(&mut screen, |seen| crash(&mut seen.members[3]));
    set_need(&mut screen, 1, Some(20.0));
    screen.resize(200, 60);
    screen.keys("w");
    screen.expect("or replace it with C");
}

#[test]
fn a_dead_clone_is_not_replaced_while_a_droplet_is_being_added() {
    let mut screen = Screen::new(Fixture::new(4).scaling_up());
    observe(&mut screen, |seen| die(&mut seen.members[2]));
    set_need(&mut screen, 4, Some(70.0));
    screen.keys("w");
    screen.expect("web002 fails");
    screen.expect_absent("replace");
}

#[test]
fn why_only_asks_for_a_selection_if_the_key_needs_one() {
    let mut screen = after(crash);
    screen.resize(200, 60);
    screen.keys("w");
    screen.expect(" P");
    screen.expect_absent("(select");

    // The headline is about the first of two troubles.
    observe(&mut screen, |seen| fail_check(&mut seen.members[1]));
    assert_eq!(screen.text().matches("(select web00").count(), 1, "{}", screen.text());
    let (_, reached) = screen.app.advised_keys().remove(0);
    screen.expect_absent(&format!("(select web00{})", reached.unwrap().0 - BASE.0));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn l_is_only_advised_if_the_load_balancer_takes_another_droplet() {
    for (percent, max) in pairs([84.0, 100.0], [9, 10]) {
        let state = with_targets(Fixture::new(max).max(max), &[(percent, 150.0); 8]);
        let mut screen = Screen::with(state, fixtures::options(), (80, 24));
        screen.expect("L raises the limit");
        observe(&mut screen, |seen| {
            seen.load_balancer.as_mut().unwrap().membership = Membership::ById;
        });

        let is_full = max == 10;
        assert_eq!(screen.text().contains("L raises"), !is_full, "{}", screen.text());
        assert_eq!(screen.text().contains("load balancer is full"), is_full, "{}", screen.text());
        screen.resize(200, 60);
        screen.keys("wu");
        let advises_l = screen.text().contains("with L") || screen.text().contains("press L");
        assert_eq!(advises_l, !is_full, "{}", screen.text());
    }
}

#[test]
fn the_dialog_of_a_replacement_has_one_sentence_the_price_and_the_time() {
    let mut screen = after(fail_check);
    screen.keys(":replace web002");
    screen.press(KeyCode::Enter);
    screen.expect("│ Add web004, and once it works, delete web002 with its disk. ");
    screen.expect("│ Price: unchanged ");
    screen.expect("│ Time: about ");
    screen.expect_absent("(id ");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_dialog_of_a_change_to_one_droplet_has_one_sentence_and_the_time() {
    let cases = [
        (
            fail_check as fn(&mut Member),
            "detach",
            &["Take web002 out of lb-web.", "Price: unchanged, because it keeps running"][..],
        ),
        (detach, "attach", &["Put web002 back behind lb-web."]),
        (
            crash,
            "power-on",
            &["Power web002 on.", "Price: unchanged, because it is also billed while it is off"],
        ),
        (
            fail_check,
            "reboot",
            &["Reboot web002, which leaves lb-web first, and returns afterwards."],
        ),
    ];
    for (change, command, expected) in cases {
        let mut screen = after(change);
        screen.keys(&format!(":{command} web002"));
        screen.press(KeyCode::Enter);

        let rows = first_paragraph(&screen);
        let (time, others) = rows.split_last().unwrap();
        assert_eq!(others, expected, "{}", screen.text());
        assert!(time.starts_with("Time: about "), "{}", screen.text());
    }
}

/// Returns the rows of a dialog before its first empty one. The dialog must fill the width.
pub(super) fn first_paragraph(screen: &Screen) -> Vec<String> {
    let text = screen.text();
    let below_title = text.lines().skip_while(|row| !row.contains("? ─")).skip(2);
    let rows = below_title.map(|row| row.trim_matches(['│', ' ']).to_owned());
    rows.take_while(|row| !row.is_empty()).collect()
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_dialog_only_has_the_id_of_a_droplet_whose_name_is_ambiguous() {
    for (key, is_ambiguous) in pairs(["C", "D", "b", "d"], [false, true]) {
        let mut screen = Screen::new(Fixture::new(4));
        if is_ambiguous {
            observe(&mut screen, |seen| "web001".clone_into(&mut seen.members[2].droplet.name));
        }
        screen.keys(&format!("j{key}"));
        screen.expect(" (y)");
        assert_eq!(screen.text().contains("web001 (id 100"), is_ambiguous, "{}", screen.text());
    }
}

#[test]
fn the_header_only_names_the_trouble_while_the_headline_does_not_show_the_present() {
    let has_word = |screen: &Screen| screen.text().lines().next().unwrap().contains("1 unhealthy");
    for (keys, expected) in [("", false), ("w", false), ("chh", false), ("u", false), ("Z", true)] {
        let mut screen = after(fail_check);
        screen.resize(120, 36);
        screen.keys(keys);
        assert_eq!(has_word(&screen), expected, "{}", screen.text());
    }

    let mut screen = after(fail_check);
    screen.resize(120, 20);
    screen.keys("?");
    screen.expect_absent("health check");
    assert!(has_word(&screen), "{}", screen.text());
}

#[test]
fn a_droplet_that_is_out_for_its_reboot_is_not_missing() {
    for is_planned in [false, true] {
        let mut screen = Screen::new(Fixture::new(4).manual());
        screen.update(|state| Arc::make_mut(&mut state.clusters[0].policy).min = 4);
        lock_elsewhere(&mut screen);
        observe(&mut screen, |seen| {
            lose_balancer(&mut seen.members[2]);
            if is_planned {
                seen.members[2].droplet.tags.push("dropscale-rolling".to_owned());
            }
        });
        // The header has the status while the headline stands still.
        screen.keys("Z");
        assert_eq!(screen.text().contains("too few"), !is_planned, "{}", screen.text());
    }
}
