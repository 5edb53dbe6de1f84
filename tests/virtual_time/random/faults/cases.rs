//! Faults that once blocked growth or went unreported. The checker judges each run, and a test adds
//! what shows that the run has met its fault.

use dropscale::simulator::RequestKind;

use super::checker::report;
use super::fault::{Fault, HEALTH, REQUESTS};
use super::outcome::Outcome;
use super::plan::{ClusterKind, Driver, MINUTE_S, Plan, Rule, Shift};
use super::run::run;
use crate::support::sample::sample;

const TIMER: Driver = Driver::Timer { every_s: 2 * MINUTE_S };

#[track_caller]
fn run_and_check(plan: &Plan) -> Outcome {
    let outcome = run(plan);
    if let Some(report) = report(plan, &outcome) {
        panic!("{report}");
    }
    outcome
}

#[track_caller]
fn assert_grows(plan: &Plan) -> Outcome {
    let outcome = run_and_check(plan);
    let second = plan.until_s - 1;
    assert!(!plan.is_too_few(outcome.at(second).serving, second), "{outcome}");
    outcome
}

#[track_caller]
fn assert_sends(outcome: &Outcome, event: &str) {
    assert!(outcome.notifications.iter().any(|it| it.event == event), "no {event}:\n{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn without_a_fault_the_cluster_follows_its_traffic_and_reports_no_problem() {
    let plan = Plan::new(3, Fault::None).falling_and_rising();
    let workers =
        Plan { cluster_kind: ClusterKind::QueueWorkers, rule: Rule::Backlog, ..plan.clone() };
    let timer = Plan { driver: TIMER, ..plan.clone() };
    let release = Plan { release_at_s: Some(MINUTE_S), ..plan.clone() };
    for plan in sample(4, [plan, workers, timer, release]) {
        let outcome = assert_grows(&plan);
        assert!(!outcome.removals.is_empty(), "{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_failing_health_metric_stops_no_addition() {
    let outcome = assert_grows(&Plan::new(3, Fault::Fails(HEALTH)).rising_twice());
    assert_sends(&outcome, "cannot_scale");
}

/// A schedule lowers the maximum at 12 minutes, and raises the minimum at 62.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_removal_that_lacks_the_health_checks_backs_off_and_delays_no_addition() {
    let settings =
        "schedule = [{ at = '20:40', min = 1, max = 3 }, { at = '21:30', min = 6, max = 8 }]";
    for driver in [Driver::Service, TIMER] {
        let plan = Plan { driver, settings, max: 8, ..Plan::new(5, Fault::Fails(HEALTH)) };
        let outcome = run_and_check(&plan);
        assert!((4..=8).contains(&outcome.failures.len()), "{outcome}");
        assert!(outcome.creations[0].second <= 65 * MINUTE_S, "{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn an_empty_health_metric_causes_no_addition() {
    assert_grows(&Plan::new(3, Fault::Empty(HEALTH)).rising(2.0));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn an_empty_health_metric_delays_removals() {
    assert_grows(&Plan::new(3, Fault::Empty(HEALTH)).falling_and_rising());
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_cluster_grows_beside_a_clone_whose_deletion_is_refused() {
    let plan = Plan::new(3, Fault::DeletionRefused).falling_and_rising();
    assert_sends(&assert_grows(&plan), "recovered");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_timer_scales_up_beside_a_clone_whose_deletion_is_refused() {
    let plan = Plan { driver: TIMER, ..Plan::new(3, Fault::DeletionRefused) };
    assert!(!assert_grows(&plan.falling_and_rising()).encounters.is_empty());
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn queue_workers_are_added_beside_one_whose_deletion_is_refused() {
    let plan = Plan::new(3, Fault::DeletionRefused).falling_and_rising();
    let plan = Plan { cluster_kind: ClusterKind::QueueWorkers, rule: Rule::Backlog, ..plan };
    assert_sends(&assert_grows(&plan), "recovered");
}

/// Their metrics are only requested after the first change, so the second one is what counts.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn queue_workers_need_no_scope_for_the_metrics_that_they_do_not_scale_by() {
    let plan = Plan::new(3, Fault::MissingScope("monitoring:read")).rising_twice();
    let outcome = assert_grows(&Plan {
        cluster_kind: ClusterKind::QueueWorkers,
        rule: Rule::Backlog,
        ..plan
    });
    assert!(!outcome.encounters.is_empty(), "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_cluster_grows_while_a_release_cannot_delete_a_clone() {
    let plan = Plan::new(3, Fault::DeletionRefused).rising(2.0);
    let plan = Plan { release_at_s: Some(MINUTE_S), ..plan };
    assert_sends(&assert_grows(&plan), "recovered");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_cluster_grows_beside_a_clone_that_is_locked_while_it_leaves() {
    let plan = Plan::new(3, Fault::LockedWhileLeaving).falling_and_rising();
    assert_sends(&assert_grows(&plan), "recovered");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_scale_down_does_not_pick_a_locked_clone() {
    let outcome = assert_grows(&Plan::new(4, Fault::Locked).falling_and_rising());
    assert!(!outcome.removals.is_empty(), "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_cluster_grows_beside_a_clone_that_shuts_down_for_ever() {
    let plan = Plan::new(3, Fault::EndlessShutdown).falling_and_rising();
    assert_sends(&assert_grows(&plan), "recovered");
}

/// After an hour the clone is given up, but cannot be deleted.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_cluster_grows_beside_a_clone_that_stays_new() {
    let plan = Plan { until_s: 120 * MINUTE_S, ..Plan::new(2, Fault::OneCreationHangs) };
    assert_sends(&assert_grows(&plan.rising(1.6)), "recovered");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_cluster_grows_while_tags_cannot_be_deleted() {
    let plan = Plan::new(3, Fault::Fails(RequestKind::DeleteTag)).rising_twice();
    assert_sends(&assert_grows(&plan), "cannot_scale");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn retries_wait_although_no_tag_can_be_written() {
    let outcome = run_and_check(&Plan::new(10, Fault::ReadOnlyToken).rising(2.0));
    assert_sends(&outcome, "token_refused");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_read_only_token_is_reported_at_steady_load() {
    assert_sends(&run_and_check(&Plan::new(2, Fault::ReadOnlyToken)), "token_refused");
}

/// The fault is there from the start, so that the forecast never gets its history.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_forecast_waits_before_it_asks_for_a_failing_metric_again() {
    run_and_check(&Plan {
        rule: Rule::Forecast,
        from_s: 0,
        ..Plan::new(10, Fault::Fails(REQUESTS))
    });
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn failed_scale_downs_do_not_delay_a_scale_up() {
    let plan = Plan::new(3, Fault::Refused(RequestKind::Detach)).falling_and_rising();
    // The fifth attempt has just failed, and the backoff has reached its maximum.
    let rise = Some(Shift { at_s: 35 * MINUTE_S, factor: 1.6 });
    let outcome =
        assert_grows(&Plan { cluster_kind: ClusterKind::BalancerById, max: 10, rise, ..plan });
    assert!(!outcome.encounters.is_empty(), "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_refused_creation_is_reported_with_its_step_and_reason() {
    let plan = Plan::new(2, Fault::Refused(RequestKind::CreateDroplet)).rising(2.0);
    assert_sends(&run_and_check(&plan), "cannot_scale");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_missing_scope_for_a_change_is_reported_as_token_refused() {
    let plan = Plan::new(2, Fault::MissingScope("droplet:create")).rising(2.0);
    assert_sends(&run_and_check(&plan), "token_refused");
}

/// The ten errors that the event needs take twenty minutes.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_quiet_site_that_fails_every_request_is_reported() {
    let plan = Plan { rate: 1.0 / 120.0, ..Plan::new(1, Fault::ServerErrors) };
    let outcome = run(&plan);
    let first = outcome.notifications.iter().find(|it| it.event == "server_errors");
    assert!(first.is_some_and(|it| it.second <= plan.from_s + 15 * MINUTE_S), "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_reboot_does_not_put_the_health_check_in_doubt() {
    // A sample is taken at eight minutes.
    let from_s = 8 * MINUTE_S - 20;
    run_and_check(&Plan { from_s, until_s: from_s + 50, ..Plan::new(1, Fault::Down) });
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn overdue_creations_are_reported_and_followed_by_two_more_at_most() {
    // The traffic needs one more droplet.
    let outcome = run_and_check(&Plan::new(2, Fault::CreationsHang).rising(1.6));
    assert_sends(&outcome, "recovered");
    assert!((2..=3).contains(&outcome.most_hanging()), "{outcome}");

    let is_one_at_a_time =
        outcome.creations.windows(2).all(|pair| pair[1].second > pair[0].second + MINUTE_S);
    assert!(is_one_at_a_time, "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_large_snapshot_may_take_its_half_hour() {
    // Only the base droplet exists, so no clone shows how long a creation takes.
    let first = Plan { creation_s: 25 * MINUTE_S, ..Plan::new(1, Fault::None).rising(2.0) };
    let usual = Plan { creation_s: 25 * MINUTE_S, ..Plan::new(2, Fault::None).rising(1.6) };
    for plan in [first, usual] {
        let outcome = assert_grows(&plan);
        assert_eq!(outcome.creations.len(), 1, "{outcome}");
    }
}
