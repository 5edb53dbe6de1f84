//! Each law finds its breach, on a day on which the CI job has rebooted one of two droplets.

use std::time::Duration;

use jiff::Timestamp;

use super::plan::{BASTION, CI};
use super::run::{Glance, Outputs, Story};
use super::truth::{DropletState, Fault, Operation, Process, Sample, Sequence, Truth};
use super::words::{Row, Verb};
use super::{Law, check};

const JOB: Process = Process { host: CI, run: "command" };
const INTERFACE: Process = Process { host: BASTION, run: "interface" };

const HEADLINE: &str = "ci-7 is rebooting web001  1 of 2, about 6m left";
const ROW: (u64, &str) = (100, "Rebooted web001 (1 of 2)  ci-7");

fn at(second: u64) -> Timestamp {
    Timestamp::UNIX_EPOCH + Duration::from_secs(second)
}

/// The reboot lasts from the second 100 to the second 300.
fn truth() -> Truth {
    let sample = |second: u64| {
        let is_attached = !(110..200).contains(&second);
        let name = "web001".to_owned();
        let state = DropletState { name, is_attached, is_serving: is_attached, is_off: false };
        Sample { at: at(second), droplets: [(1, state)].into() }
    };
    let mut reboot = Operation::new("1", "reboot", JOB, at(100));
    reboot.add_droplet(1, "web001", at(102));
    reboot.end("done", at(300));

    let series = Sequence {
        verb: Verb::Reboot,
        process: JOB,
        period: at(90)..=at(310),
        droplets: vec![1, 2],
    };
    Truth {
        samples: (0..2000).step_by(5).map(sample).collect(),
        operations: vec![reboot],
        sequences: vec![series],
        reboots: vec![(at(170), 1)],
        ..Truth::default()
    }
}

fn glance(second: u64, headline: &str, status: &str) -> Glance {
    Glance {
        process: INTERFACE,
        read_at: at(second - 5),
        at: at(second),
        lines: vec![headline.to_owned()],
        statuses: vec![("web001".to_owned(), status.to_owned())],
    }
}

fn outputs(glance: Glance, rows: &[(u64, &str)]) -> Outputs {
    let rows =
        rows.iter().map(|(second, text)| Row::new(at(*second), text, text.contains("failed")));
    let story = Story { title: String::new(), own: Some(INTERFACE), rows: rows.collect() };
    Outputs { glances: vec![glance], stories: vec![story], ..Outputs::default() }
}

fn broken_laws(truth: &Truth, outputs: &Outputs) -> Vec<Law> {
    check(truth, outputs).iter().map(|breach| breach.law).collect()
}

#[test]
fn a_wrong_headline_or_status_is_found() {
    let cases = [
        (glance(150, HEADLINE, "rebooting"), None),
        (glance(150, "ci-7 is working on this cluster", "rebooting"), Some(Law::Headline)),
        (glance(150, "Rebooting web001  1 of 2", "rebooting"), Some(Law::Headline)),
        (glance(150, &HEADLINE.replace("web001", "web002"), "rebooting"), Some(Law::Headline)),
        (glance(150, &HEADLINE.replace("1 of", "2 of"), "rebooting"), Some(Law::Headline)),
        (glance(600, HEADLINE, "healthy"), Some(Law::Headline)),
        (glance(150, HEADLINE, "detached"), Some(Law::Status)),
        (glance(150, HEADLINE, "healthy"), Some(Law::Status)),
        (glance(400, "", "unhealthy"), Some(Law::PlannedWork)),
    ];
    for (index, (glance, law)) in cases.into_iter().enumerate() {
        assert_eq!(broken_laws(&truth(), &outputs(glance, &[ROW])), Vec::from_iter(law), "{index}");
    }
}

#[test]
fn a_wrong_row_is_found() {
    let cases: [(&[(u64, &str)], Law); 10] = [
        (&[], Law::MissingRow),
        (&[ROW, (101, "Rebooted web001  ci-7")], Law::OneRow),
        (&[ROW, (320, "the interrupted operation has ended")], Law::OneRow),
        (&[(100, "Rebooted web001")], Law::SameRow),
        (&[(100, "Rebooted web001  DigitalOcean")], Law::TrueRow),
        (&[(100, "failed to reboot web001  ci-7")], Law::TrueRow),
        (&[(300, "Rebooted web001  ci-7")], Law::TrueRow),
        (&[(100, "Rebooting web001  ci-7")], Law::SameRow),
        (&[ROW, (600, "7 → 4 droplets serving")], Law::TrueRow),
        (&[ROW, (360, "web001 failed its health check")], Law::TrueRow),
    ];
    for (rows, law) in cases {
        let outputs = outputs(glance(150, HEADLINE, "rebooting"), rows);
        assert_eq!(broken_laws(&truth(), &outputs), [law], "{rows:?}");
    }
}

#[test]
fn only_a_droplet_that_fails_sends_an_alert_and_it_must() {
    let silent = outputs(glance(1900, "", "healthy"), &[ROW]);
    let mut alerted = outputs(glance(1900, "", "healthy"), &[ROW]);
    alerted.alerts.push((at(900), "web001 fails its health check".to_owned()));
    let mut truth = truth();
    assert_eq!(broken_laws(&truth, &alerted), [Law::PlannedWork]);

    truth.faults.push(Fault { droplet: 1, name: "web001".to_owned(), at: at(400) });
    for sample in truth.samples.iter_mut().filter(|sample| sample.at > at(400)) {
        sample.droplets.get_mut(&1).unwrap().is_serving = false;
    }
    assert_eq!(broken_laws(&truth, &alerted), []);
    assert_eq!(broken_laws(&truth, &silent), [Law::RealFailure]);
}
