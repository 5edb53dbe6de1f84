//! Judges a run by the simulator's truth. This file has what a fault must not cost, `growth` what
//! autoscaling must still do, and `notifications` what must be reported.

mod growth;
mod notifications;

use std::cell::OnceCell;

use super::fault::{Fault, HEALTH, REQUESTS, RESPONSES};
use super::outcome::{Outcome, clock_time};
use super::plan::{ClusterKind, Driver, MINUTE_S, Plan};
use super::run::run;
use crate::random::monitor::LONGEST_OPERATION;

/// Half of a token's requests.
const HOURLY_REQUESTS_OF_TEN: usize = 2500;

/// Additions, removals and recoveries each wait 1, 2, 4, 8 and then 15 minutes, so each fails at most seven times
/// within 40 minutes. They rarely all do.
const MOST_FAILURES_IN_40_MINUTES: usize = 14;

const LONGEST_OPERATION_S: u64 = LONGEST_OPERATION.as_secs();

/// Each check has a name for reports, and returns what is wrong.
type Check = fn(&Checker<'_>) -> Option<String>;

const CHECKS: [(&str, Check); 15] = [
    ("safety", |it| it.outcome.breaches.first().cloned()),
    ("leftover", |it| it.check_leftovers()),
    ("requests", |it| it.check_requests()),
    ("backoff", |it| it.check_failures_back_off()),
    ("locked", |it| it.check_locked_clone_stays()),
    ("growth", |it| it.check_growth()),
    ("delay", |it| it.check_removals_delay_nothing()),
    ("blind-addition", |it| it.check_source_adds_nothing()),
    ("blind-removal", |it| it.check_source_removes_nothing()),
    ("extras", |it| it.check_extra_creations()),
    ("silent", |it| it.check_someone_is_told()),
    ("vague", |it| it.check_cause_is_named()),
    ("unrecovered", |it| it.check_recovery_follows()),
    ("early-recovery", |it| it.check_recovery_is_true()),
    ("noise", |it| it.check_brief_fault_is_quiet()),
];

struct Checker<'a> {
    plan: &'a Plan,
    outcome: &'a Outcome,
    without_fault: OnceCell<Outcome>,
}

/// Returns what is wrong with a run and what happened in it, or `None` if all is well.
pub fn report(plan: &Plan, outcome: &Outcome) -> Option<String> {
    let checker = Checker { plan, outcome, without_fault: OnceCell::new() };
    let mut problems = Vec::new();
    for (name, check) in CHECKS {
        if let Some(problem) = check(&checker) {
            problems.push(format!("<{name}> {problem}"));
        }
    }

    if problems.is_empty() {
        return None;
    }
    Some(format!("seed {}: {}\n{plan:?}\n{outcome}", plan.seed, problems.join("; ")))
}

impl Checker<'_> {
    /// Returns the same run without its fault. Few checks need it, and only in doubt.
    fn without_fault(&self) -> &Outcome {
        self.without_fault.get_or_init(|| run(&Plan { fault: Fault::None, ..self.plan.clone() }))
    }

    /// Returns true if the fault hides a metric that autoscaling decides by.
    fn is_source_fault(&self) -> bool {
        let has_balancer = self.plan.cluster_kind != ClusterKind::QueueWorkers;
        match self.plan.fault {
            Fault::BacklogFails => true,
            Fault::MissingScope("monitoring:read") => !self.plan.targets().is_empty(),
            fault => fault.kind().is_some_and(|kind| {
                let is_of_visitors = [HEALTH, REQUESTS, RESPONSES].contains(&kind);
                self.plan.targets().contains(&kind) || (has_balancer && is_of_visitors)
            }),
        }
    }

    /// Returns the droplets that are unfinished during all of this time.
    fn unfinished_throughout(&self, from_s: u64, until_s: u64) -> Vec<String> {
        let mut names = self.outcome.at(from_s).unfinished.clone();
        for tick in self.outcome.between(from_s, until_s) {
            names.retain(|name| tick.unfinished.contains(name));
        }
        names
    }

    fn check_leftovers(&self) -> Option<String> {
        let end_s = self.plan.end_s();
        let left = self.unfinished_throughout(end_s - LONGEST_OPERATION_S, end_s);
        if !left.is_empty() {
            return Some(format!("{left:?} are unfinished an hour after the fault"));
        }

        // A release replaces one clone after another, which can take more than an hour.
        let steps = self.outcome.creations.iter().chain(&self.outcome.removals);
        let is_idle = steps.map(|start| start.second).max() < Some(end_s - 30 * MINUTE_S);
        if self.outcome.at(end_s).is_releasing && is_idle && !self.has_release_without_room() {
            return Some("the release does not go on after the fault".to_owned());
        }
        None
    }

    /// Returns true if the run ends with a release that the maximum blocks, as it would without any
    /// fault.
    fn has_release_without_room(&self) -> bool {
        let last = self.outcome.at(self.plan.end_s());
        last.is_releasing && last.droplets >= self.plan.max
    }

    fn check_requests(&self) -> Option<String> {
        let limit = HOURLY_REQUESTS_OF_TEN * self.outcome.most_droplets().max(10) / 10;
        let most = self.outcome.most_requests_in_an_hour();
        if most <= limit {
            return None;
        }
        let usual = self.without_fault().most_requests_in_an_hour();
        Some(format!("{most} requests in an hour, and {usual} without the fault"))
    }

    fn check_failures_back_off(&self) -> Option<String> {
        // A timer forgets the waits that it cannot write down.
        if self.plan.driver != Driver::Service && self.plan.fault.kind() != Some(HEALTH) {
            return None;
        }
        let mut runs = self.outcome.failures.windows(MOST_FAILURES_IN_40_MINUTES + 1);
        let run = runs.find(|run| run[run.len() - 1] - run[0] <= 40 * MINUTE_S)?;
        Some(format!("{} operations fail within 40m from {}", run.len(), clock_time(run[0])))
    }

    fn check_locked_clone_stays(&self) -> Option<String> {
        // A release has to replace every clone.
        if self.plan.release_at_s.is_some() {
            return None;
        }

        // The decision and its reads can be from before the lock.
        let known_from_s = self.plan.from_s + MINUTE_S + self.plan.lag_s;
        let mut removals = self.outcome.removals.iter();
        let removal = removals.find(|it| it.is_locked && it.second > known_from_s)?;
        Some(format!("a scale-down picks {} at {}", removal.name, clock_time(removal.second)))
    }
}
