//! The tab that explains the number of droplets.

use std::collections::BTreeMap;
use std::sync::Arc;

use crossterm::event::KeyCode;
use dropscale::cluster::{
    DropletStatus, Metric, Observation, Reading, RecordedReason, Responses, Sample, ScalingRecord,
    Series,
};
use dropscale::policy::{Decision, Forecast, ForecastMode, decide};
use dropscale::tui::fixtures::{self, Fixture};
use jiff::SignedDuration;

use super::{Screen, decide_again, evaluation, find_again, observation_mut};
use crate::policy::target::history;

/// Shows why four droplets with a target of 60% are there, after these steps.
fn with_target(steps: &[(f64, f64)], change: fn(&mut Decision)) -> Screen {
    let mut screen = Screen::new(Fixture::new(4).max(10));
    screen.update(|state| {
        let cluster = &mut state.clusters[0];
        let seen: &mut Observation = observation_mut(cluster);
        seen.history = history(Metric::Cpu, steps);
        for (back, sample) in (0..).zip(seen.history.iter_mut().rev()) {
            sample.at = seen.at - SignedDuration::from_mins(1 + 2 * back);
        }
        seen.requests =
            Arc::new(Series::new(seen.history.iter().map(|it| Sample { at: it.at, value: 200.0 })));
        Arc::make_mut(&mut cluster.policy).targets = BTreeMap::from([(Metric::Cpu, 60.0)]);
        let mut decision = decide(cluster.observation().unwrap(), &cluster.spec, &cluster.policy);
        change(&mut decision);
        evaluation(cluster).decision = Arc::new(decision);
    });
    screen.keys("w");
    screen
}

/// Returns the length of the bar in a row, and the number after it.
fn bar(screen: &Screen, label: &str) -> (usize, usize) {
    let text = screen.text();
    let row = text
        .lines()
        .find(|line| line.starts_with(&format!("│ {label} ")))
        .unwrap_or_else(|| panic!("{text}"));
    let number = row.rsplit('━').next().unwrap().split_whitespace().next().unwrap();
    (row.matches('━').count(), number.parse().unwrap())
}

#[test]
fn one_number_leads_to_the_count_everywhere() {
    let mut screen = with_target(&[(4.0, 50.0); 10], |_| {});
    for text in [
        "4 droplets are right",
        "CPU 50%, target 60%, needs 4 droplets",
        "▲ 5 above 60%",
        "below 45% for 10m ▼ 3",
    ] {
        screen.expect(text);
    }
    assert_eq!(screen.text().matches("50%, target 60%").count(), 2);
    screen.keys("i");
    screen.expect("╭ CPU 50%");
}

#[test]
fn each_bar_ends_at_its_number() {
    let screen = with_target(
        &[[(4.0, 55.0); 5], [(4.0, 55.0), (4.0, 50.0), (4.0, 48.0), (4.0, 46.0), (4.0, 44.0)]]
            .concat(),
        |_| {},
    );
    let [(recent, 4), (cpu, 3), (minimum, 1)] =
        ["Recently", "CPU", "Minimum"].map(|label| bar(&screen, label))
    else {
        panic!("{}", screen.text());
    };
    assert_eq!([cpu, minimum], [recent * 3 / 4, recent / 4]);
}

#[test]
fn after_a_droplet_has_left_its_row_says_what_is_expected() {
    let screen = with_target(&[(5.0, 49.0); 10], |_| {});
    screen.expect("would be 61%, target 60%");
    screen.expect_absent("49%");
}

#[test]
fn a_forecast_and_a_week_of_records_are_shown_if_they_are_known() {
    with_target(&[(4.0, 50.0); 10], |_| {}).expect_absent("forecast");
    let mut screen = with_target(&[(4.0, 50.0); 10], |decision| {
        let (within, at) =
            (std::time::Duration::from_secs(360), decision.at + SignedDuration::from_mins(6));
        decision.forecast = Some(Forecast {
            at,
            within,
            droplets: 4,
            work: 2.5,
            growth: 0.22,
            is_usual: true,
            later: None,
        });
    });
    screen.update(|state| {
        let record = |(days, counts): (i64, _)| {
            let reason = RecordedReason::Target(Metric::Cpu, 30.0, 60.0);
            ScalingRecord::new(
                fixtures::now() - SignedDuration::from_hours(days * 24 + 1),
                counts,
                reason,
                "bastion",
            )
        };
        state.clusters[0].log = Arc::new([(6, (4, 8)), (5, (8, 4))].map(record).to_vec());
    });
    for text in [
        "usually +22% by 12:05",
        "Last 6d",
        "3 to 8, 4.7 on average",
        "Fixed size  $48/mo for 8 droplets",
        "$20/mo, or 42%",
    ] {
        screen.expect(text);
    }
    insta::with_settings!({ prepend_module_to_snapshot => false, omit_expression => true }, {
        insta::assert_snapshot!("why_targets", screen.text());
    });
}

/// Returns the page after scalings that each have their age in days, and their two counts.
fn after_scalings(scalings: &[(i64, (usize, usize))]) -> Screen {
    let mut records = Vec::new();
    for &(days, counts) in scalings {
        let at = fixtures::now() - SignedDuration::from_hours(days * 24);
        let reason = RecordedReason::Target(Metric::Cpu, 30.0, 60.0);
        records.push(ScalingRecord::new(at, counts, reason, "bastion"));
    }
    let mut screen = with_target(&[(4.0, 50.0); 10], |_| {});
    screen.update(|state| state.clusters[0].log = Arc::new(records));
    screen
}

#[test]
fn the_average_of_the_past_stays_while_a_release_adds_and_deletes_clones() {
    let mut screen = after_scalings(&[(6, (4, 8)), (3, (8, 4))]);
    screen.expect("3 to 8, 6.0 on average");

    screen.update_observation(|seen| {
        let mut namesake = seen.members[1].clone();
        namesake.droplet.id.0 += 1000;
        seen.members.push(namesake);
    });
    screen.expect("3 to 8, 6.0 on average");
    screen.update_observation(|seen| seen.members.truncate(3));
    screen.expect("3 to 8, 6.0 on average");
}

#[test]
fn the_average_counts_neither_a_failed_addition_nor_the_extra_clones_of_a_release() {
    after_scalings(&[(6, (4, 8)), (3, (6, 4))]).expect("3 to 6, 5.0 on average");
    after_scalings(&[(6, (4, 6)), (3, (9, 4))]).expect("3 to 6, 5.0 on average");
}

#[test]
fn what_does_not_fit_is_scrolled_to() {
    let mut screen = Screen::new(Fixture::new(40).findings());
    screen.resize(80, 24);
    screen.keys("w");
    screen.expect("╭ Problems");
    screen.expect_absent("Fixed size");
    screen.press(KeyCode::End);
    screen.expect("Fixed size");
}

#[test]
fn room_for_peaks_moves_the_mark_below_the_target() {
    let steady = with_target(&[(4.0, 50.0); 10], |_| {});
    steady.expect("▲ 5 above 60%");

    let with_peaks = with_target(&[(4.0, 40.0); 10], |decision| {
        let need = decision.rules.iter_mut().find_map(|rule| rule.need.as_mut()).unwrap();
        need.peak = Some(80.0);
    });
    with_peaks.expect("▲ 5 above 45%");
}

#[test]
fn a_forecast_that_is_not_in_use_says_why() {
    let mut screen = with_target(&[(4.0, 50.0); 10], |_| {});
    screen.expect_absent("not in use");

    screen.update(|state| {
        Arc::make_mut(&mut state.clusters[0].policy).forecast = ForecastMode::Full;
    });
    screen.expect("not in use");
    screen.expect("no sample shows what a request costs");
    screen.update_observation(|seen| {
        seen.requests = Arc::default();
        seen.cluster_readings.remove(&Metric::Errors);
    });
    screen.expect("no requests were reported");

    // The first sample of a new load balancer is too young for the forecast.
    screen.update_observation(|seen| {
        seen.cluster_readings.insert(Metric::Errors, Reading { value: 0.0, at: seen.at });
    });
    screen.expect("no sample shows what a request costs");
}

#[test]
fn the_list_of_problems_leaves_the_share_of_errors_to_the_headline() {
    let mut screen = with_target(&[(4.0, 50.0); 10], |_| {});
    screen.update_observation(|seen| {
        let step = |(minutes_ago, server_errors)| Responses {
            at: seen.at - SignedDuration::from_mins(minutes_ago),
            all: 1000.0,
            server_errors,
            ..Responses::default()
        };
        seen.responses = Some([(4, 400.0), (2, 400.0), (0, 100.0)].map(step).into());
    });
    screen.update(|state| {
        let cluster = &mut state.clusters[0];
        find_again(cluster);
    });
    screen.expect("10% of requests fail");
    screen.expect("│ ✗ Requests fail. ");
    screen.expect_absent("of all responses");
    screen.expect_absent("of the requests");
}

#[test]
fn the_reason_of_an_operation_has_no_row_while_visitors_suffer() {
    let mut screen = Screen::new(Fixture::new(4).scaling_up());
    screen.keys("w");
    screen.expect(" (at ");
    screen.update_observation(fail_requests);
    screen.expect("40% of requests fail");
    screen.expect_absent(" (at ");
}

pub(super) fn fail_requests(seen: &mut Observation) {
    let failing =
        Responses { at: seen.at, all: 1000.0, server_errors: 400.0, ..Responses::default() };
    seen.responses = Some(vec![failing]);
}

#[test]
fn the_maximum_says_that_it_counts_droplets_which_do_not_serve() {
    let mut screen = with_target(&[(3.0, 50.0); 10], |_| {});
    screen.update(|state| {
        let cluster = &mut state.clusters[0];
        Arc::make_mut(&mut cluster.policy).max = 4;
        let seen = observation_mut(cluster);
        seen.members[3].droplet.status = DropletStatus::Off;
        decide_again(cluster);
    });
    screen.expect("╭ 3 droplets");
    screen.expect("the maximum is reached, counting 1 not serving");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_note_never_covers_the_title_of_its_panel() {
    let mut screen = with_target(&[(4.0, 50.0); 10], |_| {});
    for width in 60..130 {
        screen.resize(width, 60);
        screen.expect("╭ Droplets needed ");
    }
}

#[test]
fn a_removal_beside_a_canary_counts_the_droplets_that_leave() {
    let screen = with_target(&[(4.0, 20.0); 10], |decision| {
        (decision.serving, decision.current, decision.desired) = (5, 4, 2);
    });
    let text = screen.state.clusters[0].decision().unwrap().to_string();
    assert!(text.starts_with("5 → 3"), "{text}");
}
