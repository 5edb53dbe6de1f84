//! The first two rows say how the cluster is and what happens next, and other rows agree.

use std::collections::BTreeMap;
use std::time::Duration;

use dropscale::cluster::{CooldownTag, Estimate, LoadSample, Metric, Responses, Sample, Series};
use dropscale::policy::Policy;
use dropscale::scaling::Outcome;
use dropscale::worker::{Event, EventKind};
use jiff::SignedDuration;

use super::live::{batches, incident};
use super::resize::{let_wait, removal_of};
use super::*;

const SMALL: (u16, u16) = (80, 24);

fn row(screen: &Screen, index: usize) -> String {
    screen.text().lines().nth(index).unwrap().trim().to_owned()
}

fn small(fixture: Fixture) -> Screen {
    Screen::with(fixture.build(), fixtures::options(), SMALL)
}

/// A cluster with targets, after samples with this CPU usage and response time, two minutes apart.
pub fn with_targets(fixture: Fixture, samples: &[(f64, f64)]) -> AppState {
    let mut state = fixture.build();
    let cluster = &mut state.clusters[0];
    let targets = BTreeMap::from([(Metric::Cpu, 60.0), (Metric::ResponseTime, 250.0)]);
    cluster.policy = Arc::new(Policy { targets, ..(*cluster.policy).clone() });

    let observation = observation_mut(cluster);
    let reporting = observation.serving().count();
    let mut at = fixtures::now() - SignedDuration::from_secs(90);
    for (cpu, response_ms) in samples.iter().rev() {
        let values = [(Metric::Cpu, *cpu), (Metric::ResponseTime, *response_ms)];
        let values = values.map(|(metric, value)| (metric, Estimate::exact(value))).into();
        let serving = reporting as f64;
        observation.history.insert(0, LoadSample { at, serving, reporting, missing: 0, values });
        at -= SignedDuration::from_mins(2);
    }
    decide_again(cluster);
    state
}

#[test]
fn a_cluster_that_needs_a_droplet_says_when_it_comes_or_which_key_adds_it() {
    let busy = || Fixture::new(3).load(0.9);
    let cases = vec![
        (busy().manual().cooldown(), "Needs another droplet  "),
        (busy().read_only(), "Needs another droplet  "),
        (busy().cooldown(), "Scaling up in 2m  "),
        (busy().max(3), "Needs more droplets  The maximum of 3"),
        (Fixture::new(3).load(0.1).manual(), "Can spare 1 droplet  "),
        (Fixture::new(3).load(0.1).cooldown(), "Scaling down in 2m if it stays quiet"),
    ];
    for (fixture, start) in cases {
        let screen = Screen::with(fixture.build(), fixtures::options(), (160, 36));
        assert!(row(&screen, 2).starts_with(start), "{start}:\n{}", screen.text());
    }

    assert!(row(&small(busy().manual()), 2).ends_with("u scales up"));
    assert!(row(&small(Fixture::new(3).load(0.1).manual()), 2).ends_with("d scales down"));
    small(busy().read_only()).expect_absent("u scales up");
}

#[test]
fn a_quiet_cluster_counts_down_to_the_sample_that_allows_a_removal() {
    let with_quiet = |count: usize, fixture: Fixture| {
        let mut samples = vec![(25.0, 200.0); 8];
        samples.extend(vec![(25.0, 97.0); count]);
        with_targets(fixture, &samples)
    };
    let headline = |state| row(&Screen::with(state, fixtures::options(), SMALL), 2);

    let expected = "Scaling down in 30s if it stays quiet  CPU 25%, target 60%";
    assert_eq!(headline(with_quiet(5, Fixture::new(4))), expected);
    assert!(headline(with_quiet(6, Fixture::new(4))).starts_with("Scaling down  "));
    assert!(headline(with_quiet(2, Fixture::new(4))).starts_with("Scaling down in 7m"));

    // Nothing will be removed in these.
    for state in [with_quiet(0, Fixture::new(4)), with_quiet(5, Fixture::new(4).manual())] {
        assert!(!headline(state).contains("Scaling down"));
    }
    let mut at_minimum = with_quiet(5, Fixture::new(4));
    Arc::make_mut(&mut at_minimum.clusters[0].policy).min = 4;
    assert!(!headline(at_minimum).contains("Scaling down"));

    let mut cooling = with_quiet(5, Fixture::new(4));
    let seen = observation_mut(&mut cooling.clusters[0]);
    seen.cooldown_tags.push(CooldownTag { at: seen.at });
    assert!(headline(cooling).starts_with("Scaling down in 2m"));
}

#[test]
fn headline_chart_and_row_show_one_cpu_value() {
    let mut state = with_targets(Fixture::new(1), &[(58.0, 150.0); 8]);
    let cluster = &mut state.clusters[0];
    let at = cluster.observation().unwrap().history.last().unwrap().at;
    let metrics = Arc::make_mut(&mut cluster.history).droplets.get_mut(&BASE).unwrap();
    metrics.insert(Metric::Cpu, Series::new([Sample { at, value: 58.0 }]));

    let screen = Screen::with(state, fixtures::options(), SMALL);
    assert!(row(&screen, 1).contains("at 58% CPU"), "{}", screen.text());
    screen.expect("╭ CPU 58%");
    screen.expect("healthy      58%");
}

#[test]
fn headline_and_chart_show_one_response_time() {
    let mut state = with_targets(Fixture::new(3), &[(50.0, 900.0); 8]);
    let cluster = &mut state.clusters[0];
    let policy = Arc::make_mut(&mut cluster.policy);
    policy.targets.clear();
    policy.scale_up.insert(Metric::ResponseTime, 250.0);
    decide_again(cluster);

    let screen = Screen::with(state, fixtures::options(), (120, 36));
    screen.expect("! Slow, 900 ms");
    screen.expect("╭ Response p95 900 ms");
}

#[test]
fn with_live_values_the_chart_follows_the_rows() {
    let mut screen = Screen::new(Fixture::new(1));
    screen.keys("p");
    screen.app.add_live(batches(&screen.state, -60..1, incident));
    screen.press(KeyCode::Esc);

    let text = screen.text();
    let percent_after = |label: &str| {
        let rest = text.rsplit_once(label).unwrap().1;
        rest.split_once('%').unwrap().0.trim().to_owned()
    };
    assert_eq!(percent_after("╭ CPU"), percent_after("● healthy"), "{text}");
    assert!(row(&screen, 1).contains(&format!("at {}% CPU", percent_after("╭ CPU"))), "{text}");
    screen.keys("w");
    screen.expect("(at 11:5");
    screen.expect("─ at 11:5");
}

#[test]
fn the_limits_are_visible_at_every_size_even_if_droplets_are_missing() {
    for size in [(50, 12), (60, 14), SMALL, (120, 36), (200, 60)] {
        let state = with_targets(Fixture::new(4).max(9).load(0.95), &[(90.0, 150.0); 8]);
        let text = Screen::with(state, fixtures::options(), size).text();
        assert!(text.contains("1 to 9") || text.contains("1-9"), "{text}");
    }
}

#[test]
fn the_header_only_says_healthy_if_the_headline_cannot() {
    for (keys, is_said) in [("", false), ("w", false), ("o", true), ("Z", true)] {
        let mut screen = Screen::with(two_clusters(), fixtures::options(), (120, 36));
        screen.keys(keys);
        assert_eq!(row(&screen, 0).contains("● healthy"), is_said, "{}", screen.text());
    }
}

#[test]
fn one_sample_with_errors_ends_healthy() {
    let mut screen = small(Fixture::new(3));
    screen.update_observation(|seen| {
        let failing =
            Responses { at: seen.at, all: 1000.0, server_errors: 417.0, ..Responses::default() };
        seen.responses = Some(vec![failing]);
    });
    let first = row(&screen, 1);
    assert!(
        first.starts_with("✗ 42% of requests fail    ") && first.ends_with("T shows what fails"),
        "{first}"
    );
}

#[test]
fn a_refresh_that_does_not_return_ends_healthy() {
    let mut screen = small(Fixture::new(3));
    let overdue = fixtures::now() - Duration::from_secs(6);
    screen.update(|state| state.clusters[0].next_refresh = Some(overdue));
    assert!(row(&screen, 1).starts_with("! Unknown  Outdated"), "{}", screen.text());
}

#[test]
fn the_outage_of_another_cluster_is_in_the_header() {
    let mut screen = Screen::with(two_clusters(), fixtures::options(), (120, 36));
    screen.update(|state| {
        let seen = observation_mut(&mut state.clusters[1]);
        for member in &mut seen.members {
            member.health = dropscale::cluster::Health::Unhealthy;
        }
    });
    assert!(row(&screen, 0).contains("✗ jobs: down"), "{}", screen.text());
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn every_tab_shows_the_steps_and_what_is_waiting() {
    for keys in ["", "p", "T", "e", "R", "w", "c", "f", "o"] {
        let mut screen = small(Fixture::new(3).scaling_up());
        let_wait(&mut screen, removal_of(1));
        screen.keys(keys);
        screen.expect("Adding web003  ● booting");
        screen.expect("Next: remove web001");
        screen.resize(140, 36);
        screen.expect("Adding web003  ✓ created  ● booting");
        screen.expect("Next: remove web001  d changes or withdraws it");
    }
}

pub fn show_past_during_outage(screen: &mut Screen) {
    screen.update_observation(|seen| {
        let failing =
            Responses { at: seen.at, all: 1000.0, server_errors: 417.0, ..Responses::default() };
        seen.responses = Some(vec![failing]);
    });
    screen.keys("chhh");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn above_the_past_an_outage_hides_neither_the_operation_nor_what_is_waiting() {
    let mut screen = small(Fixture::new(3).scaling_up());
    show_past_during_outage(&mut screen);
    assert!(row(&screen, 2).contains("Adding web003"), "{}", screen.text());

    let_wait(&mut screen, removal_of(1));
    for width in 80..=200 {
        screen.resize(width, 24);
        let now = row(&screen, 2);
        let title = if now.contains("of requests") { "42% of requests fail" } else { "42% fail" };
        assert!(now.starts_with(&format!("Now  ✗ {title}")) && !now.contains('…'), "{now}");
        assert!(now.contains("data 1m old") || width < 100, "{now}");
        assert!(now.contains("  T ") && now.contains("Next: remove web001"), "{now}");
        assert!(width < 100 || now.contains("Adding web003"), "{now}");
    }
}

#[test]
fn scaling_by_hand_says_from_how_many_droplets_to_how_many() {
    let mut screen = small(Fixture::new(3).scaling_up());
    screen.update(|state| {
        let operation = Arc::make_mut(state.clusters[0].operation.as_mut().unwrap());
        "requested by hand".clone_into(&mut operation.reason);
    });
    screen.expect("╭ Droplets 3 → 4");
    screen.keys("w");
    screen.expect("Requested by hand");
}

#[test]
fn what_has_no_room_beside_the_tabs_is_in_the_footer() {
    let mut screen = small(Fixture::new(3).api_down());
    screen.keys("Z");
    assert!(row(&screen, 0).contains("e Events  R Release  w Why  ✗"));
    screen.expect("FROZEN");
    screen.expect("data from 2m ago");
}

#[test]
fn a_long_health_stands_apart_from_autoscaling_that_is_off() {
    let state = with_targets(Fixture::new(3).max(3).manual(), &[(100.0, 150.0); 8]);
    let mut screen = Screen::with(state, fixtures::options(), SMALL);
    screen.keys("Z");
    assert!(row(&screen, 0).ends_with("  no auto"), "{}", screen.text());
    screen.expect("! overloaded");
}

#[test]
fn full_cpus_come_before_what_holds_autoscaling_back() {
    let state = with_targets(Fixture::new(3).max(3), &[(100.0, 150.0); 8]);
    let screen = Screen::with(state, fixtures::options(), SMALL);
    assert_eq!(row(&screen, 1), format!("{:<67}data 1m old", "! Overloaded, CPU 100%"));
    assert!(row(&screen, 2).starts_with("Needs more droplets"), "{}", screen.text());
}

#[test]
fn a_stuck_droplet_is_called_so_and_has_one_row_in_the_headline() {
    let mut screen = Screen::new(Fixture::new(4).scaling_down());
    screen.update(|state| {
        let cluster = &mut state.clusters[0];
        let seen = observation_mut(cluster);
        let ended_at = seen.at;
        let at = ended_at.as_second();
        let failure =
            format!("dropscale-failed:web:finish:{at}:{at}:{at}:1:api:delete:1003:500:Error");
        seen.members[0].droplet.tags.push(failure);
        find_again(cluster);

        let operation = Arc::make_mut(cluster.operation.as_mut().unwrap());
        operation.outcome = Some(Outcome::Failed("cannot delete web003".into()));
        operation.ended_at = Some(ended_at);
    });

    screen.expect("! stuck");
    screen.expect("cannot delete web003 (ID 1003)");
    assert_eq!(screen.text().matches("web003").count(), 2, "{}", screen.text());
}

#[test]
fn the_end_of_errors_is_not_the_newest_event_once_they_are_back() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.update(|state| {
        let text = "server errors are rare again".to_owned();
        let kind = EventKind::FindingResolved { droplet: None, text: text.into() };
        state.clusters[0].events = Arc::new(vec![Event::new(0, fixtures::now(), kind)]);
    });
    screen.expect("rare again");

    screen.update_observation(|seen| {
        let failing =
            Responses { at: seen.at, all: 1000.0, server_errors: 417.0, ..Responses::default() };
        seen.responses = Some(vec![failing]);
    });
    screen.expect_absent("rare again");
}

#[test]
fn the_column_of_outbound_traffic_stays_between_two_reads() {
    let metric = Metric::OutboundBandwidth;
    let mut screen = Screen::with(Fixture::new(3).build(), fixtures::options(), (120, 36));
    screen.update_observation(|seen| {
        for member in &mut seen.members {
            member.readings.remove(&metric);
        }
    });
    let set_past = |state: &mut AppState, samples: &[Sample]| {
        for metrics in Arc::make_mut(&mut state.clusters[0].history).droplets.values_mut() {
            metrics.insert(metric, Series::new(samples.iter().copied()));
        }
    };

    screen.update(|state| set_past(state, &[]));
    screen.expect_absent(" OUT ");
    screen.update(|state| set_past(state, &[Sample { at: fixtures::now(), value: 8.5 }]));
    screen.expect(" OUT ");
    screen.expect("8.5 Mbps");
}

#[test]
fn a_load_below_its_target_is_not_called_too_few_droplets() {
    let peaks = [[(15.0, 150.0), (85.0, 150.0)]; 6].concat();
    for (cpu_percent, status) in [(58.0, "! low reserve"), (75.0, "! too few droplets")] {
        let samples = [&peaks[..], &[(cpu_percent, 150.0); 2]].concat();
        let mut screen = Screen::new(Fixture::new(3));
        screen.update(|state| *state = with_targets(Fixture::new(3).max(3), &samples));
        assert!(row(&screen, 1).starts_with("● Healthy"), "{}", screen.text());
        assert!(row(&screen, 2).starts_with("Needs more droplets"), "{}", screen.text());
        assert_eq!(row(&screen, 2).contains("for peaks"), cpu_percent < 60.0, "{}", screen.text());
        screen.keys("Z");
        assert!(row(&screen, 0).contains(status), "{}", screen.text());
    }
}

#[test]
fn a_need_that_the_load_alone_does_not_explain_names_the_peaks() {
    let peaks = [[(15.0, 150.0), (85.0, 150.0)]; 6].concat();
    let samples = [&peaks[..], &[(62.0, 150.0); 2]].concat();
    let mut screen = Screen::new(Fixture::new(8));
    screen.update(|state| *state = with_targets(Fixture::new(8).max(8), &samples));
    screen.keys("w");
    screen.expect("CPU 62%, target 60%, needs 10 with room for peaks");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_order_of_the_table_is_named_whole_or_not_at_all() {
    let state = Fixture::new(6).scaling_up().findings().build();
    let mut orders = 0;
    for width in 60..=100 {
        let text = Screen::with(state.clone(), fixtures::options(), (width, 36)).text();
        let title = text.lines().find(|row| row.contains("Each droplet")).unwrap();
        let has_order = title.contains("Each droplet problems first, then oldest ");
        assert!(has_order || title.contains("Each droplet ─"), "{title}");
        orders += usize::from(has_order);
    }
    assert!((1..41).contains(&orders), "{orders}");
}
