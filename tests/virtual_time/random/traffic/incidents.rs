//! Checks the headline, the commands and the notifications in each kind of incident.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use dropscale::app::commands::outputs::CommandOutputs;
use dropscale::cluster::DropletSeries;
use dropscale::simulator::{ApiFault, RequestKind};
use tokio::time::sleep;

use super::causes::{causes, causes_after};
use super::consistency::{contradiction_with, is_unknown};
use super::day::{Day, Driver, Kind, Rule, Trouble, Workers};
use super::outputs::{end_without_scaling, moments, visits};
use super::run::{MINUTE, Outcome, run_with, run_with_notifications};

/// Three droplets at 50% CPU.
fn site(minutes: u32) -> Day {
    Day { min: 3, max: 8, ..Day::new(3, 50.0, minutes) }
}

fn soon(kind: Kind) -> Trouble {
    Trouble::since(kind, 2)
}

fn collapsing(day: Day) -> Day {
    day.with(Trouble::always(Kind::Collapse)).with(Trouble::always(Kind::QueuedCheck))
}

fn notifications<'a>(outcome: &'a Outcome, event: &str) -> Vec<&'a str> {
    let texts = outcome.statements.iter().map(|statement| statement.text.as_str());
    texts.filter(|text| text.starts_with(event)).collect()
}

/// Expects these words on a small screen at the end of a day, and the same cause from the commands.
#[track_caller]
fn expect_at_end(day: &Day, words: &[&str]) -> String {
    let (moment, commands) = visits(day, day.minutes - 1).remove(0);
    let mut screen = moment.screen("");
    screen.resize(80, 24);
    println!("{}\n{}", screen.text(), commands.status);
    for text in words {
        screen.expect(text);
    }
    let status = commands.status.clone();
    assert_eq!(contradiction_with(&moment, commands), None);
    status
}

/// Expects the evidence for a cause, for which the headline of a small screen has no room.
#[track_caller]
fn expect_on_why(day: &Day, words: &str) {
    visits(day, day.minutes - 1).remove(0).0.screen("w").expect(words);
}

fn notified(day: &Day) -> Outcome {
    let outcome = run_with_notifications(day);
    println!("{outcome}");
    outcome
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn full_processors_at_the_maximum_name_the_limits_under_any_rule() {
    for rule in crate::support::sample::sample(2, [Rule::DefaultThresholds, Rule::Cpu]) {
        let day = Day { max: 3, ..site(11) }.by(rule, Driver::Service).with_step(1, 300.0);
        let status = expect_at_end(&day, &["Full at the maximum of 3", "L raises the limit"]);
        assert!(status.contains("`dropscale limits --max"), "{status}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn droplets_that_fail_their_check_in_turns_are_one_overload() {
    let workers = Trouble::always(Kind::Workers(Workers::full_at(0.6)));
    let outcome =
        notified(&collapsing(Day { max: 14, ..site(40) }).with(workers).with_step(2, 200.0));
    assert!(outcome.says("verloaded") && notifications(&outcome, "droplet_failing").len() == 1);
    assert!(!outcome.says("check itself") && !outcome.says("dropscale replace"));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_locked_database_asks_for_no_droplet() {
    let day = site(16).with(soon(Kind::LockedDatabase));
    expect_at_end(&day, &["All droplets seem to wait, maybe for a database"]);
    expect_on_why(&day, "All droplets seem to wait for something");
    for moment in moments(&day, false).0 {
        moment.screen("").expect_absent("u scales up");
    }

    let outcome = notified(&Day { minutes: 30, ..day }.with(Trouble::since(Kind::Flapping, 5)));
    assert!(outcome.says("such as a database") && !outcome.says("check itself"));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn only_a_health_check_that_never_passed_is_doubted() {
    let outcome = notified(&site(12).with(soon(Kind::Crash)));
    assert!(outcome.says("application or its database") && !outcome.says("check itself"));
    assert_eq!(notifications(&outcome, "droplet_failing").len(), 1);

    let never = Day { past_hours: 0, ..site(12) }.with(Trouble::always(Kind::Crash));
    let outcome = notified(&never);
    assert!(outcome.says("the check itself may be wrong") && !outcome.says("database"));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_full_database_is_no_reason_to_raise_the_maximum() {
    let database = Trouble::always(Kind::Throughput { rate: 170.0, timeout_s: 2 });
    let day = site(30).with(database).with_step(2, 70.0);
    expect_at_end(&day, &["More droplets did not help"]);
    let outcome = notified(&collapsing(Day { minutes: 50, ..day }));
    assert!(!outcome.says("droplets helped") && outcome.says("such as a database"));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_droplet_that_only_answers_errors_is_named_and_marked() {
    let day = site(12).with(soon(Kind::Broken).on("web001"));
    let status = expect_at_end(&day, &["web001 may be failing"]);
    expect_on_why(&day, "its outbound traffic is low");
    assert!(status.lines().any(|row| row.starts_with("web001 ") && row.contains("may be failing")));

    visits(&day, 11).remove(0).0.screen("D").expect("Take web001");

    let outcome = notified(&Day { minutes: 30, ..day });
    assert!(notifications(&outcome, "server_errors")[0].contains("web001 may be failing"));
    assert!(!outcome.says("database") && !outcome.says("dropscale replace"));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn new_clones_that_fail_are_to_be_detached() {
    let day = site(24).with(soon(Kind::OutdatedSnapshot)).with_step(2, 110.0);
    let status = expect_at_end(&day, &["Errors began when web003 joined", "D takes it out"]);
    assert!(status.contains("which stops growth") && !status.contains("resize"), "{status}");
    assert!(notified(&day).says("its snapshot may be outdated"));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_clone_that_hangs_is_named_and_not_answered_with_more() {
    let mut day = site(60).with_step(2, 60.0);
    for clone in ["web003", "web004", "web005", "web006", "web007"] {
        day = day.with(Trouble::always(Kind::LockedDatabase).on(clone));
    }
    let outcome = notified(&day);
    assert!(outcome.says("Errors began when web003 joined") && !outcome.says("web005"));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_cause_that_is_found_later_gets_one_more_notification() {
    let memory = Trouble::between(Kind::FullMemory(0.6), 14, 30).on("web002");
    let day = site(44).with(Trouble::between(Kind::UsualErrors(0.08), 2, 30)).with(memory);
    expect_at_end(&Day { minutes: 20, ..day.clone() }, &["web002 is out of memory"]);

    let outcome = notified(&day);
    let [first, second] = notifications(&outcome, "server_errors")[..] else { panic!("not two") };
    assert!(first.contains("No cause is known") && second.contains("web002 is out of memory"));
    let ends = notifications(&outcome, "recovered");
    assert!(!ends.is_empty() && ends.iter().all(|text| !text.contains('`')));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn crashes_that_overload_the_others_keep_their_own_alerts() {
    let day = Day { max: 3, ..site(60) }
        .with_step(1, 60.0)
        .with_step(40, -150.0)
        .with(Trouble::since(Kind::Crash, 10).on("web001"))
        .with(Trouble::since(Kind::Crash, 24).on("web-base"));
    let outcome = notified(&day);

    let failing = notifications(&outcome, "droplet_failing").join("\n");
    for name in ["web001", "web-base"] {
        assert!(
            failing.contains(&format!("{name} fails the load balancer's health check: check its"))
        );
    }
    assert!(notifications(&outcome, "recovered").iter().all(|it| !it.contains("health")));
    assert!(!outcome.says("database"));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_bug_is_neither_a_database_nor_an_overload() {
    let beside_backup =
        Day::new(1, 10.0, 14).with(soon(Kind::Backup)).with(soon(Kind::UsualErrors(0.1)));
    for day in [site(14).with(soon(Kind::FailingDatabase(0.9))), beside_backup] {
        let cause = causes(&day).0.pop().unwrap().unwrap();
        assert!(is_unknown(&cause), "{cause}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_database_is_only_blamed_if_the_added_droplets_had_a_chance() {
    let site = Day { max: 12, ..site(60) };
    let full_workers =
        collapsing(site.clone()).with(Trouble::always(Kind::Workers(Workers::full_at(0.6))));
    let surge = full_workers.clone().with_step(2, 150.0);
    let full_database = site
        .with(Trouble::always(Kind::Throughput { rate: 170.0, timeout_s: 2 }))
        .with_step(2, 70.0);
    let collapsed_database =
        collapsing(full_database.clone()).with(Trouble::always(Kind::Retries(3)));

    for (day, is_database) in [
        (surge.clone().with(Trouble::always(Kind::Sticky)), false),
        (surge.with(Trouble::since(Kind::Crash, 6)), false),
        (full_workers.with_step(2, 1500.0), false),
        (collapsed_database, true),
        (full_database, true),
    ] {
        let causes = causes(&day).0.split_off(40);
        let blamed = causes.iter().flatten().filter(|it| it.contains("did not help")).count();
        let is_right = if is_database { blamed * 2 > causes.len() } else { blamed == 0 };
        assert!(is_right, "{day:?}\n{causes:?}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_crash_that_fills_the_processors_is_no_overload() {
    let outcome = notified(&site(40).with(soon(Kind::Crash)).with(soon(Kind::Backup)));
    assert!(outcome.says("dropscale logs") && !outcome.says("verloaded"));
    assert!(!outcome.says("dropscale limits --max"));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_rush_that_grows_to_the_maximum_is_told_to_raise_it() {
    let outcome = notified(&Day { max: 4, ..site(20) }.with_step(2, 400.0));
    assert!(notifications(&outcome, "at_maximum")[0].contains("`dropscale limits --max"));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn steal_only_explains_slow_responses_on_a_busy_droplet() {
    for (stolen, is_named) in [(0.35, true), (0.22, false)] {
        let day = Day { max: 3, ..site(14) }
            .with(soon(Kind::Steal(stolen)).on("web001"))
            .with(soon(Kind::ThirdParty(900)));
        let cause = causes(&day).0.pop().unwrap().unwrap();
        assert_eq!(cause.contains("takes CPU time"), is_named, "{stolen}: {cause}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn steal_is_no_backup_and_leaves_no_room() {
    let day = Day { max: 3, ..site(10) }.with(Trouble::always(Kind::Steal(0.47)).on("web001"));
    let status = expect_at_end(&day, &["The host of web001 takes CPU time", "C replaces it"]);
    assert!(!status.contains("backup") && !status.contains("Room for"), "{status}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_errors_of_a_crawler_have_no_known_cause() {
    let day = site(25).with(soon(Kind::UsualErrors(0.12))).with_step(2, 120.0);
    let status = expect_at_end(&day, &["12% of requests fail", "T shows what fails"]);
    assert!(status.contains("No cause is known"), "{status}");
    assert!(!status.contains("database") && !notified(&day).says("database"), "{status}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn droplets_that_only_differ_are_not_accused() {
    let differences = [
        Trouble::always(Kind::Backup).on("web-base"),
        Trouble::always(Kind::Sticky),
        Trouble::always(Kind::WarmUp(0.6)),
        Trouble::always(Kind::FullMemory(0.0)).on("web-base"),
    ];
    for difference in differences {
        // The errors are as many as one failing droplet would cause.
        let errors = Trouble::since(Kind::UsualErrors(0.25), 14);
        let (causes, _) = causes(&site(32).with(difference).with(errors).with_step(2, 110.0));
        let causes: Vec<String> = causes.into_iter().flatten().collect();
        assert!(
            !causes.is_empty() && causes.iter().all(|it| is_unknown(it) || !it.contains("web")),
            "{difference:?}: {causes:?}"
        );
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn errors_that_have_become_usual_are_not_resolved() {
    let end = 7 * 60;
    let outcome =
        notified(&site(end + 20).with(Trouble::between(Kind::FailingDatabase(0.3), 2, end)));
    let ends = outcome.statements.iter().filter(|it| it.text.starts_with("recovered"));
    let minutes: Vec<u32> = ends.map(|statement| statement.minute).collect();
    assert!(minutes.len() >= 2 && minutes.iter().all(|minute| *minute > end), "{minutes:?}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_newest_event_knows_that_errors_have_returned() {
    let errors = Kind::UsualErrors(0.3);
    let day = site(19).with(Trouble::between(errors, 1, 9)).with(Trouble::since(errors, 15));
    let end = end_without_scaling(&day);
    let texts = end.0.clusters[0].events.iter().map(|event| event.text().plain());
    let about_errors: Vec<String> = texts.filter(|text| text.contains("server errors")).collect();
    assert!(about_errors.len() == 3 && about_errors[2].contains("30.0%"), "{about_errors:?}");
}

#[test]
fn status_keeps_the_last_cpu_usage_during_a_scaling() {
    let (moments, _) = moments(&Day { min: 4, ..site(2) }, true);
    let status = moments[1].commands().status;
    let row = status.lines().find(|row| row.starts_with("web001 ")).unwrap();
    assert!(row.contains("% (") && row.contains(" ago)"), "{status}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_crash_of_the_only_droplet_is_no_wait_for_a_database() {
    for from in [2, 3] {
        let outcome = notified(&Day::new(1, 45.0, 25).with(Trouble::since(Kind::Exit, from)));
        assert!(outcome.says("health check") && !outcome.says("seem to wait"));
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_surge_in_which_nothing_succeeds_proves_no_bottleneck() {
    let workers = Workers { count: 1, ..Workers::full_at(0.3) };
    let day = Day::new(1, 20.0, 45).with(Trouble::always(Kind::Workers(workers)));
    let outcome = notified(&day.with(Trouble::always(Kind::Collapse)).with_step(2, 300.0));
    assert!(outcome.says("verloaded") && !outcome.says("such as a database"));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn traffic_that_slows_responses_down_is_named_before_the_processors_are_full() {
    let workers = Trouble::always(Kind::Workers(Workers::full_at(0.7)));
    let rush = Day { max: 3, ..site(12) }.with(workers).with_step(2, 58.0);
    let cause = causes(&rush).0.pop().unwrap().unwrap();
    assert!(cause.starts_with("Traffic rose from 1"), "{cause}");

    let slow_service = Day { max: 3, ..site(12) }.with(soon(Kind::ThirdParty(2000)));
    assert!(causes(&slow_service).0.iter().flatten().all(|cause| !cause.contains("Traffic")));
}

#[test]
fn a_rush_on_full_processors_comes_before_the_memory_that_it_takes() {
    let memory = soon(Kind::FullMemory(0.0)).on("web-base");
    let day = Day { max: 3, ..site(12) }.with_step(2, 250.0).with(memory);
    let (causes, _) = causes(&day);
    assert_eq!(causes.last().unwrap().as_deref(), Some("Full at the maximum of 3"), "{causes:?}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_full_disk_is_named_if_its_droplet_can_have_that_many_errors() {
    let cause_with = |errors: Trouble| {
        let (mut causes, _) = causes_after(&Day { max: 3, ..site(45) }.with(errors), |world| {
            let id = world.droplets().find(|it| it.name == "web001").unwrap().id;
            world.fill_disk(id, 1.0);
        });
        causes.pop().unwrap().unwrap()
    };
    assert_eq!(cause_with(soon(Kind::UsualErrors(0.5)).on("web001")), "The disk of web001 is full");
    assert_eq!(cause_with(soon(Kind::UsualErrors(0.9))), "No cause is known");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn memory_that_was_full_before_is_only_named_if_fresh_clones_are_well() {
    let old = ["web-base", "web001", "web002"];
    let mut full = site(35);
    for name in old {
        full = full.with(Trouble::always(Kind::FullMemory(0.0)).on(name));
    }
    let mut leak = full.clone();
    for name in old {
        leak = leak.with(soon(Kind::UsualErrors(0.15)).on(name));
    }
    let outcome = notified(&leak);
    assert!(outcome.says("web002 are out of memory") && !outcome.says("database"));
    assert!(!notified(&full.with(soon(Kind::UsualErrors(0.15)))).says("memory"));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn steal_on_all_droplets_singles_out_none() {
    let day = Day { max: 3, ..site(6) }.with(Trouble::always(Kind::Steal(0.3)));
    let status = expect_at_end(&day, &["The hosts take CPU time from all droplets"]);
    assert!(!status.contains("host takes CPU") && !status.contains("replace"), "{status}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_cause_stays_while_clones_are_tried_and_ends_with_its_problem() {
    let (causes, _) = causes(&site(60).with(Trouble::between(Kind::SlowDatabase, 2, 45)));
    let first = causes.iter().position(|it| it.as_ref().is_some_and(|it| it.contains("wait")));
    let during = &causes[first.unwrap()..45];
    assert!(during.iter().all(|it| it.as_ref().unwrap().contains("wait")), "{causes:?}");
    assert_eq!(causes.last(), Some(&None));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn errors_that_return_are_sent_at_once_and_then_need_half_an_hour_to_end() {
    let errors = |from, until| Trouble::between(Kind::UsualErrors(0.6), from, until);
    let day =
        Day { max: 3, ..site(110) }.with(errors(2, 16)).with(errors(30, 44)).with(errors(58, 64));
    let outcome = notified(&day);

    let minutes = |start: &str| -> Vec<u32> {
        let sent = outcome.statements.iter().filter(|it| it.text.starts_with(start));
        sent.map(|it| it.minute).collect()
    };
    let [_, again] = minutes("server_errors")[..] else { panic!("not two alerts") };
    let [first_end, last_end] = minutes("recovered: \"Resolved: requests succeed")[..] else {
        panic!("not two ends")
    };
    assert!(first_end < 30 && again <= 37 && last_end >= 94, "{first_end} {again} {last_end}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn clones_that_dilute_the_errors_of_one_droplet_resolve_nothing() {
    let day = |until| {
        let errors = Trouble::between(Kind::UsualErrors(0.2), 2, until).on("web-base");
        Day { max: 6, ..site(70) }.with(errors).with_step(14, 250.0)
    };
    let is_resolved = |day: &Day| {
        let outcome = notified(day);
        assert!(!notifications(&outcome, "server_errors").is_empty());
        let has_end = notifications(&outcome, "recovered")
            .iter()
            .any(|it| it.contains("requests succeed again"));
        has_end || outcome.says("rare again")
    };
    assert!(!is_resolved(&day(99)) && is_resolved(&day(45)));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn failing_checks_are_resolved_with_the_names_that_were_reported() {
    let day = Day { max: 3, ..site(50) }
        .with(Trouble::between(Kind::Crash, 2, 14))
        .with(Trouble::between(Kind::Crash, 2, 35).on("web002"));
    let outcome = notified(&day);

    let mut ends = outcome.statements.iter().filter(|it| it.text.starts_with("recovered"));
    let end = ends.find(|it| it.text.contains("healthy again")).unwrap();
    assert!(end.minute > 35 && end.text.contains("3 droplets ("), "{}", end.text);
}

/// Returns the minute in which a disk that fills at minute 5 is first blamed, and how often disks were read.
fn watch_disks(day: &Day) -> (Option<u32>, usize) {
    let mut blamed_at = None;
    let readings = Arc::new(AtomicUsize::new(0));
    run_with(day, async |stage| {
        let counter = Arc::clone(&readings);
        stage.cloud.world().with(|world| {
            world.inject(move |call| {
                if RequestKind::of(call)
                    == Some(RequestKind::DropletMetric(DropletSeries::FilesystemFree))
                {
                    counter.fetch_add(1, Ordering::Relaxed);
                }
                ApiFault::None
            });
        });
        let service = stage.start_service();
        sleep(MINUTE * 5).await;
        stage.cloud.world().with(|world| {
            let id = world.droplets().find(|it| it.name == "web001").unwrap().id;
            world.fill_disk(id, 1.0);
        });
        for minute in 6..u32::MAX {
            sleep(MINUTE).await;
            let state = Arc::clone(&service.state.borrow());
            if CommandOutputs::cause_in(&state) == Some("The disk of web001 is full") {
                blamed_at = blamed_at.or(Some(minute));
            }
        }
    });
    (blamed_at, readings.load(Ordering::Relaxed) / day.droplets as usize)
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_disks_are_read_once_when_errors_begin() {
    let calm = Day { max: 3, ..site(100) };
    let (_, usual_readings) = watch_disks(&calm);
    assert_eq!(usual_readings, 4);

    let mut bursts = calm;
    for from in (10..100).step_by(12) {
        bursts = bursts.with(Trouble::between(Kind::UsualErrors(0.5), from, from + 6).on("web001"));
    }
    let (blamed_at, readings) = watch_disks(&bursts);
    assert!(blamed_at.is_some_and(|minute| minute <= 15), "{blamed_at:?}");
    assert!(readings <= usual_readings + 1, "{readings}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn no_database_is_blamed_while_each_clone_dilutes_the_errors_of_a_slow_droplet() {
    for (droplets, failing) in [(1, 0.25), (2, 0.5), (3, 0.3)] {
        let day = Day { min: droplets as usize, ..Day::new(droplets, 40.0, 90) }
            .with(soon(Kind::ThirdParty(3000)).on("web-base"))
            .with(soon(Kind::UsualErrors(failing)).on("web-base"));
        let (causes, outcome) = causes(&day);
        assert!(outcome.most_droplets() > droplets as usize, "{outcome}");
        assert!(causes.iter().flatten().all(|it| !it.contains("did not help")), "{causes:?}");
    }
}
