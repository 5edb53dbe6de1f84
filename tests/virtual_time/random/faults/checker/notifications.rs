//! A notification says within 15 minutes what fails and why, and another that it is over. Only the
//! service sends notifications.

use dropscale::simulator::RequestKind;

use super::{Checker, LONGEST_OPERATION_S};
use crate::random::faults::fault::{Fault, HEALTH};
use crate::random::faults::outcome::{Notification, clock_time};
use crate::random::faults::plan::{Driver, MINUTE_S};
use crate::random::faults::run::TICK_S;

const DEADLINE_S: u64 = 15 * MINUTE_S;

/// A fault that passes within this time is not worth a notification.
const BRIEF_S: u64 = 5 * MINUTE_S;

/// How long it takes to notice that a cluster is too small, or that an operation is late.
const NOTICE_S: u64 = 5 * MINUTE_S;

const LARGE_SNAPSHOT_S: u64 = 30 * MINUTE_S;

/// The events that can say that something is stuck. The first two wait until a problem has lasted.
const PROBLEMS: [&str; 4] = ["cannot_scale", "release_problem", "token_refused", "droplet_failing"];

impl Checker<'_> {
    /// Returns the time by which it must be reported, if the fault matters and lasts until then.
    fn deadline_s(&self) -> Option<u64> {
        let is_of_application = matches!(self.plan.fault, Fault::Down | Fault::ServerErrors);
        if self.plan.driver != Driver::Service || is_of_application {
            return None;
        }

        let signs = [self.first_lasting_failure_s(), self.first_stall_s(), self.first_stuck_s()];
        let deadline_s = signs.into_iter().flatten().min()? + DEADLINE_S;
        (self.plan.fault != Fault::None && deadline_s < self.plan.until_s).then_some(deadline_s)
    }

    /// Returns when the fault is first met, and met again later, unless one can do without the
    /// request.
    fn first_lasting_failure_s(&self) -> Option<u64> {
        if self.is_dispensable() {
            return None;
        }

        let encounters = &self.outcome.encounters;
        let is_repeated = |first_s: &u64| {
            let later = first_s + BRIEF_S..first_s + BRIEF_S + DEADLINE_S;
            encounters.iter().any(|second| later.contains(second))
        };
        encounters.iter().copied().find(is_repeated)
    }

    /// Returns true if the fault only matters once it has stopped something.
    fn is_dispensable(&self) -> bool {
        match self.plan.fault {
            // A site without visitors has no requests and no responses either.
            Fault::Empty(kind) => kind != HEALTH && !self.plan.targets().contains(&kind),
            Fault::MissingScope("monitoring:read") => !self.is_source_fault(),
            Fault::MissingScope(scope) => ["account:read", "snapshot:read"].contains(&scope),
            fault => match fault.kind() {
                Some(RequestKind::DropletMetric(_) | RequestKind::BalancerMetric(_)) => {
                    !self.is_source_fault()
                }
                Some(
                    RequestKind::StartAction
                    | RequestKind::ReadActions
                    | RequestKind::ReadAccount
                    | RequestKind::ReadTags
                    | RequestKind::ReadSnapshots,
                ) => true,
                _ => false,
            },
        }
    }

    fn first_stall_s(&self) -> Option<u64> {
        let starts = self.stalls().into_iter().filter_map(|stall| {
            let noticed_s = stall.start.max(self.plan.from_s) + NOTICE_S;
            (stall.end > noticed_s + DEADLINE_S).then_some(noticed_s)
        });
        starts.min()
    }

    fn first_stuck_s(&self) -> Option<u64> {
        let mut ticks = self.outcome.between(self.plan.from_s, self.plan.until_s);
        if self.plan.fault.is_of_creation() {
            let first = ticks.find(|tick| !tick.hanging.is_empty())?;
            // No earlier creation shows how long the snapshot of a release takes.
            let allowed_s = if first.hanging_successors > 0 { LARGE_SNAPSHOT_S } else { 0 };
            return Some(first.second + allowed_s);
        }

        let is_stuck_from = |second: u64| {
            !self.unfinished_throughout(second, second + NOTICE_S + DEADLINE_S).is_empty()
        };
        let first = ticks.find(|tick| !tick.unfinished.is_empty() && is_stuck_from(tick.second))?;
        Some(first.second + NOTICE_S)
    }

    fn problems(&self) -> impl Iterator<Item = &Notification> {
        self.outcome.notifications.iter().filter(|it| PROBLEMS.contains(&it.event.as_str()))
    }

    fn timely_problems(&self, deadline_s: u64) -> Vec<&Notification> {
        self.problems()
            .filter(|it| (self.plan.from_s..=deadline_s + TICK_S).contains(&it.second))
            .collect()
    }

    pub(super) fn check_someone_is_told(&self) -> Option<String> {
        let deadline_s = self.deadline_s()?;
        if !self.timely_problems(deadline_s).is_empty() {
            return None;
        }
        Some(format!("no notification by {}", clock_time(deadline_s)))
    }

    pub(super) fn check_cause_is_named(&self) -> Option<String> {
        let deadline_s = self.deadline_s()?;
        let problems = self.timely_problems(deadline_s);
        let omissions = problems.iter().map(|notification| self.omissions(notification));
        let fewest = omissions.min_by_key(Vec::len)?;
        if fewest.is_empty() {
            return None;
        }
        Some(format!("by {}, the best notification lacks {fewest:?}", clock_time(deadline_s)))
    }

    /// Returns what a notification fails to say about the fault.
    fn omissions(&self, notification: &Notification) -> Vec<&'static str> {
        let fault = self.plan.fault;
        let message = notification.message.to_lowercase();
        let says = |words: &str| message.contains(&words.to_lowercase());

        let mut omissions = Vec::new();
        if fault.is_of_token() && notification.event != "token_refused" {
            omissions.push("the event token_refused");
        }
        if !fault.steps().is_empty() && !fault.steps().iter().any(|word| says(word)) {
            omissions.push("the step or source");
        }
        let causes = fault.causes();
        if !causes.is_empty() && !causes.iter().any(|cause| says(cause)) {
            omissions.push("the message or scope");
        }

        let stuck = &self.outcome.at(notification.second).unfinished;
        let is_of_droplet = fault.only_stops_removals() || fault.is_of_creation();
        if is_of_droplet && !stuck.is_empty() && !stuck.iter().any(|name| says(name)) {
            omissions.push("the droplet");
        }
        omissions
    }

    pub(super) fn check_recovery_follows(&self) -> Option<String> {
        let is_followed = |problem: &Notification| {
            let mut later =
                self.outcome.notifications.iter().filter(|it| it.second > problem.second);
            later.any(|it| it.resolved.as_ref() == Some(&problem.event))
        };
        let is_still_true = |problem: &Notification| {
            problem.event == "release_problem" && self.has_release_without_room()
        };
        let open = self.problems().find(|it| !is_followed(it) && !is_still_true(it))?;
        Some(format!("{} of {} never ends", open.event, clock_time(open.second)))
    }

    /// While a droplet is stuck, some problem must stay open.
    pub(super) fn check_recovery_is_true(&self) -> Option<String> {
        let mut open = Vec::new();
        for notification in &self.outcome.notifications {
            let Some(resolved) = &notification.resolved else {
                if PROBLEMS.contains(&notification.event.as_str()) {
                    open.push(&notification.event);
                }
                continue;
            };
            if !open.contains(&resolved) {
                continue;
            }
            // A pager has one incident for each event.
            open.retain(|event| *event != resolved);

            let second = notification.second;
            let since_s = second.saturating_sub(LONGEST_OPERATION_S);
            let stuck = self.unfinished_throughout(since_s, second + NOTICE_S);
            if open.is_empty() && self.plan.has_fault_at(second) && !stuck.is_empty() {
                return Some(format!("recovered at {}, but {stuck:?} stay", clock_time(second)));
            }
        }
        None
    }

    pub(super) fn check_brief_fault_is_quiet(&self) -> Option<String> {
        if !self.plan.is_brief() && self.plan.fault != Fault::None {
            return None;
        }

        let is_noise = |notification: &&Notification| {
            PROBLEMS[..2].contains(&notification.event.as_str())
                || notification.message.contains("check itself")
        };
        let noise = self.problems().find(is_noise)?;
        Some(format!("{} is sent at {}", noise.event, clock_time(noise.second)))
    }
}
