//! The laws of the present: the headline, the droplets' status, `status` and the alerts.

use std::time::Duration;

use super::plan::CI;
use super::run::{Glance, Outputs};
use super::truth::{Operation, Period, TIME_TO_FAIL, Truth, overlaps};
use super::words::{self, Claim, Verb, names};
use super::{Breach, Law, excuses};
use crate::random::traffic::run::MINUTE;

/// How long an operation may take to write its tags, and a refresh to read them.
const WRITE_TIME: Duration = Duration::from_secs(10);

/// No screen may be older than two refreshes.
const REFRESH_DELAY: Duration = Duration::from_secs(65);

/// Planned work may hide a failure for `timing.health` and two samples. The load balancer's samples
/// and the alert take their time too.
const LONGEST_SILENCE: Duration = Duration::from_mins(20);

const AFTER_KILL: Duration = Duration::from_mins(10);

/// The statuses of a droplet that nobody works on.
const IDLE_STATUSES: [&str; 3] = ["unhealthy", "off", "detached"];

pub fn check(truth: &Truth, outputs: &Outputs) -> Vec<Breach> {
    let mut breaches = Vec::new();
    for glance in &outputs.glances {
        let mut report = |law, problem: String| {
            let (at, process) = (glance.at.strftime("%T"), glance.process);
            let text =
                format!("{at} {}@{} {problem}: {:?}", process.run, process.host, glance.lines);
            breaches.push(Breach { law, text });
        };

        for operation in truth.operations.iter().filter(|it| covers(it, &known_period(glance))) {
            if has_lost_its_droplets(operation, glance, truth) {
                continue;
            }
            if let Err(lack) = check_headline(glance, operation, truth) {
                report(Law::Headline, format!("lacks the {lack} of [{operation}]"));
            }
            if let Some(status) = find_idle_status(glance, operation, truth) {
                report(Law::Status, format!("shows {status:?} during [{operation}]"));
            }
        }
        if let Some(line) = find_invented_work(glance, truth) {
            report(Law::Headline, format!("says {line:?}, which nobody does"));
        }
        for (name, status) in &glance.statuses {
            if status.contains("unhealthy") && !truth.has_fault(name, glance.at) {
                report(Law::PlannedWork, format!("calls {name} unhealthy"));
            }
        }
    }
    breaches.extend(check_alerts(truth, outputs));
    breaches
}

/// Returns the time from which the glance may have its knowledge.
fn known_period(glance: &Glance) -> Period {
    glance.read_at.max(glance.at - REFRESH_DELAY) - WRITE_TIME..=glance.at
}

fn covers(operation: &Operation, period: &Period) -> bool {
    // An operation deletes its tags shortly before its end.
    operation.under_way_at <= *period.start() && *period.end() + WRITE_TIME <= operation.ended_at
}

/// Returns true if somebody else has deleted the droplets or taken them out, which the operation has yet to notice.
fn has_lost_its_droplets(operation: &Operation, glance: &Glance, truth: &Truth) -> bool {
    let period = operation.started_at..=glance.at;
    let is_taken_out = |id: &u64| {
        let is_of_droplet =
            |it: &&Operation| it.droplets.contains_key(id) && period.contains(&it.started_at);
        let mut others = truth.operations.iter().filter(is_of_droplet);
        operation.verb.is_none() && others.any(|it| it.verb == Some(Verb::TakeOut))
    };
    let is_lost = |id: &u64| {
        excuses::DELETED_MEANWHILE.covers(truth.has_happened(Verb::Remove, *id, &period))
            || excuses::TAKEN_OUT_OF_RECOVERY.covers(is_taken_out(id))
    };
    truth.is_overtaken(operation, &period) && operation.droplets.keys().all(is_lost)
}

/// Returns the parts of the headline, or the lines of `status`, that may be about running work.
fn sentences(glance: &Glance) -> impl Iterator<Item = &str> {
    glance.lines.iter().flat_map(|line| words::split_by_machine(line))
}

/// Returns what even the best sentence about the operation lacks.
fn check_headline(
    glance: &Glance,
    operation: &Operation,
    truth: &Truth,
) -> Result<(), &'static str> {
    let sequence = truth.sequence_of(operation);
    let is_own = glance.process == operation.process;
    let is_stopping = is_own && sentences(glance).any(|it| it.contains("stops after this step"));
    let aspects = |claim: Claim| {
        let is_sequence = sequence.is_some_and(|sequence| claim.verb == Some(sequence.verb));
        let may_name_some = excuses::SHORTENED_NAMES.covers(claim.is_shortened)
            || excuses::REST_OF_RECOVERY
                .covers(operation.verb.is_none() && !claim.names.is_empty());
        let has_names = operation.droplets.values().all(|name| claim.names.contains(name))
            || (may_name_some && claim.names.iter().all(|name| operation.has_droplet(name)));
        let has_position = claim.position == truth.position(operation)
            || excuses::STOPPING_SERIES.covers(is_stopping && claim.position.is_none());
        [
            ("machine", is_own || claim.host == Some(operation.process.host)),
            ("verb", operation.verb.is_none() || claim.verb == operation.verb || is_sequence),
            ("droplets", has_names),
            ("position", has_position),
        ]
    };

    let candidates = sentences(glance).map(Claim::read).map(aspects);
    let best = candidates.max_by_key(|aspects| aspects.map(|(_, is_right)| is_right)).unwrap();
    best.iter().find(|(_, is_right)| !is_right).map_or(Ok(()), |(aspect, _)| Err(aspect))
}

/// Returns the status of one of the operation's droplets, if it does not show the work.
fn find_idle_status<'a>(
    glance: &'a Glance,
    operation: &Operation,
    truth: &Truth,
) -> Option<&'a (String, String)> {
    let is_overtaken = truth.is_overtaken(operation, &(operation.started_at..=glance.at));
    if excuses::STATUS_AFTER_LATER_OPERATION.covers(is_overtaken) {
        return None;
    }
    glance.statuses.iter().find(|(name, status)| {
        // `status` has a further column for the health, which is judged by the law of planned work.
        let word = status.split(' ').next().unwrap();
        let is_out = truth.states(name, &known_period(glance)).iter().all(|it| !it.is_attached);
        let is_idle =
            IDLE_STATUSES.contains(&word) || (is_out && ["healthy", "active"].contains(&word));
        operation.has_droplet(name) && is_idle
    })
}

/// Returns a sentence that says that a machine works on a droplet, although it has not.
fn find_invented_work<'a>(glance: &'a Glance, truth: &Truth) -> Option<&'a str> {
    let period = known_period(glance);
    sentences(glance).find(|sentence| {
        let claim = Claim::read(sentence);
        let (Some(host), Some(verb)) = (claim.host, claim.verb) else { return false };
        let Some((_, rest)) = sentence.split_once(&format!("{host} is ")) else { return false };
        if !rest.split(' ').next().unwrap().ends_with("ing") {
            return false;
        }

        let is_operation = truth.operations.iter().any(|it| {
            let has_verb = it.verb.is_none_or(|own| own == verb);
            it.process.host == host && has_verb && overlaps(&it.period(), &period)
        });
        let is_sequence = truth.sequences.iter().any(|it| {
            it.process.host == host && it.verb.covers(verb) && overlaps(&it.period, &period)
        });
        let was_killed =
            host == CI && truth.kills.iter().any(|at| overlaps(&(*at..=*at + AFTER_KILL), &period));
        let is_continued = verb == Verb::Add && awaits_own_recovery(host, glance, truth);
        let is_excused = excuses::WORK_OF_KILLED_PROCESS.covers(was_killed)
            || excuses::ADDITION_BEFORE_OWN_RECOVERY.covers(is_continued);
        !is_operation && !is_sequence && !is_excused
    })
}

/// Returns true between an addition that has stepped aside and the recovery with which its machine
/// finishes it.
fn awaits_own_recovery(host: &str, glance: &Glance, truth: &Truth) -> bool {
    let own = || truth.operations.iter().filter(|it| it.process.host == host);
    own().filter(|it| it.verb == Some(Verb::Add) && it.ended_at <= glance.at).any(|addition| {
        own().any(|later| {
            let is_recovery = later.verb.is_none() && later.started_at >= glance.at;
            let is_soon = later.started_at <= addition.ended_at + MINUTE * 5;
            is_recovery && is_soon && later.droplets == addition.droplets
        })
    })
}

/// Only a droplet that has really failed sends `droplet_failing`, and planned work does not keep it from that.
fn check_alerts(truth: &Truth, outputs: &Outputs) -> Vec<Breach> {
    let mut breaches = Vec::new();
    for (at, message) in &outputs.alerts {
        if !names(message).iter().any(|name| truth.has_fault(name, *at)) {
            let text = format!("{} droplet_failing: {message}", at.strftime("%T"));
            breaches.push(Breach { law: Law::PlannedWork, text });
        }
    }

    let Some(end_of_day) = outputs.glances.last().map(|glance| glance.at) else { return breaches };
    for fault in truth.faults.iter().filter(|fault| fault.at + LONGEST_SILENCE < end_of_day) {
        let samples = truth.during(&(fault.at + TIME_TO_FAIL..=fault.at + LONGEST_SILENCE));
        let has_lasted = samples.iter().all(|sample| {
            sample.droplets.get(&fault.droplet).is_some_and(|it| it.is_attached && !it.is_serving)
        });
        if has_lasted && !outputs.alerts.iter().any(|(_, message)| message.contains(&fault.name)) {
            let text = format!("no droplet_failing for {fault:?}");
            breaches.push(Breach { law: Law::RealFailure, text });
        }
    }
    breaches
}
