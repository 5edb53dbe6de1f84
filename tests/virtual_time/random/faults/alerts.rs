//! When `cannot_scale` is sent, and the similar situations in which it is not.

use dropscale::cluster::DropletSeries;
use dropscale::simulator::RequestKind;

use super::fault::{CPU, Fault};
use super::outcome::{Notification, Outcome};
use super::plan::{MINUTE_S, Plan, Shift};
use super::run::run;

fn alerts(outcome: &Outcome) -> Vec<&Notification> {
    outcome.notifications.iter().filter(|it| it.event == "cannot_scale").collect()
}

fn short_plan(fault: Fault) -> Plan {
    Plan { from_s: 0, until_s: 13 * MINUTE_S, aftermath_s: 0, ..Plan::new(2, fault) }
}

fn with_slow_database(settings: &'static str) -> Outcome {
    let troubles = "{ kind = 'database', failing = 0.0, work = 1.0, delay = '1s', from = '4m' }";
    run(&Plan { settings, troubles, until_s: 25 * MINUTE_S, ..short_plan(Fault::None) })
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_missed_response_time_is_reported_if_a_clone_does_not_help() {
    let outcome = with_slow_database("target.response_time = 300");
    let [alert] = alerts(&outcome)[..] else { panic!("{outcome}") };
    assert!(alert.message.contains("did not help"), "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn slow_responses_without_a_target_are_not_reported() {
    let outcome = with_slow_database("");
    assert!(alerts(&outcome).is_empty(), "{outcome}");
}

const DISK: RequestKind = RequestKind::DropletMetric(DropletSeries::FilesystemFree);

#[test]
fn a_failing_metric_that_scaling_does_not_need_is_not_reported() {
    let outcome = run(&short_plan(Fault::Fails(DISK)));
    assert!(!outcome.encounters.is_empty() && alerts(&outcome).is_empty(), "{outcome}");
}

#[test]
fn a_failing_metric_with_a_target_is_reported_with_its_cause() {
    let outcome = run(&short_plan(Fault::Fails(CPU)));
    let [alert] = alerts(&outcome)[..] else { panic!("{outcome}") };
    assert!(alert.message.contains("server-side error"), "{outcome}");
}

fn refused_creations(settings: &'static str) -> Plan {
    Plan { settings, rate: 192.0, ..short_plan(Fault::Refused(RequestKind::CreateDroplet)) }
}

#[test]
fn a_long_backoff_does_not_delay_the_alert() {
    let outcome = run(&refused_creations("timing.backoff = '30m'"));
    let [alert] = alerts(&outcome)[..] else { panic!("{outcome}") };
    let delay_s = alert.second - outcome.encounters[0];
    assert!((5 * MINUTE_S..7 * MINUTE_S).contains(&delay_s), "{outcome}");
    assert!(alert.message.contains("Region is not available"), "{outcome}");
}

#[test]
fn a_long_backoff_that_holds_nothing_up_is_not_reported() {
    let plan = refused_creations("timing.backoff = '30m'");
    let outcome = run(&Plan { fall: Some(Shift { at_s: 0, factor: 0.4 }), min: 2, ..plan });
    assert!(!outcome.encounters.is_empty() && alerts(&outcome).is_empty(), "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_refusal_that_ends_within_a_short_backoff_is_not_reported() {
    let outcome = run(&Plan {
        until_s: 4 * MINUTE_S + 30,
        aftermath_s: 6 * MINUTE_S,
        ..refused_creations("")
    });
    assert!(!outcome.encounters.is_empty() && alerts(&outcome).is_empty(), "{outcome}");
}
