//! Finds what is new in a refresh, so that each change is reported once.

mod ends;
mod notices;
mod origins;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::mem::{self, Discriminant, discriminant};
use std::sync::Arc;
use std::time::Duration;

pub use ends::find_ends;
use jiff::{SignedDuration, Timestamp};
use notices::ReportedNotices;
use origins::Origins;

use super::event::{EventKind, NewEvent, Topic};
use crate::control::next::Situation;
use crate::control::worker::controller::evaluation::Evaluation;
use crate::io::cloud::{Usage, WrongClock};
use crate::model::cluster::{
    ClusterSpec, DropletId, Member, Nonce, Observation, Problem, Role, advise, elapsed, short_list,
};
use crate::model::findings::{
    Finding, FindingKey, FindingKind, GONE, Level, ProblemList, group_findings,
};
use crate::model::policy::{Decision, ErrorLevel, Refusal, ScalingAction};

/// A request that keeps failing is reported after this time. It counts as resolved after the same
/// time without a failure.
const CALM: Duration = Duration::from_secs(300);

/// If server errors return within this time after a lasting period of errors, they are reported at
/// once, without waiting to see whether they last again.
const RELAPSE: Duration = Duration::from_secs(3600);

/// What has already been reported, to compare the next refresh with.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent states")]
pub struct Changes {
    /// The droplets of the last refresh.
    droplets: Option<BTreeMap<DropletId, Member>>,
    /// The droplets that this process's operations have worked on. Their addition or removal gets
    /// no event here, because those operations report it.
    ignored: BTreeSet<DropletId>,
    /// The number of the last release that was seen to have ended.
    ended_release: Option<u32>,
    /// When the cluster was last scaled, as of the last refresh without an operation.
    scaled_at: Option<Timestamp>,
    /// Whether this process has started a release that no refresh has shown yet. The operation
    /// reports that start, so the refresh must not report it again.
    pub is_release_own: bool,
    findings: Vec<Finding>,
    failed_requests: HashMap<FindingKey, FailedRequest>,
    recommendation: Option<Recommendation>,
    origins: Origins,
    notices: ReportedNotices,
    errors_lasted_at: Option<Timestamp>,
    /// Whether the server errors that were reported last were requests without any response. The
    /// event for the end of those errors is worded to match.
    were_errors_unanswered: bool,
    is_clock_off: bool,
    are_requests_low: bool,
}

/// A request for part of the cluster's data, such as a metric, that has failed recently.
#[derive(Debug)]
struct FailedRequest {
    first_at: Timestamp,
    last_at: Timestamp,
    finding: Finding,
}

/// The kind of a decision without its numbers, used to avoid reporting the same recommendation
/// twice.
#[derive(Debug)]
struct Recommendation {
    wanted: ScalingAction,
    action: ScalingAction,
    refusals: Vec<Discriminant<Refusal>>,
}

impl Recommendation {
    fn new(decision: &Decision) -> Self {
        Self {
            wanted: decision.wanted,
            action: decision.action,
            refusals: decision.blocked_by.iter().map(discriminant).collect(),
        }
    }

    /// Returns true if `other` has the same actions, and no new kind of refusal.
    fn covers(&self, other: &Self) -> bool {
        self.wanted == other.wanted
            && self.action == other.action
            && other.refusals.iter().all(|refusal| self.refusals.contains(refusal))
    }
}

impl Changes {
    /// Stops reporting changes of this droplet, because one of our operations works on it.
    pub fn ignore(&mut self, droplet: DropletId) {
        self.ignored.insert(droplet);
    }

    /// Returns what has changed since the last evaluation.
    pub fn find(
        &mut self,
        evaluation: &Evaluation,
        spec: &ClusterSpec,
        is_autoscaling: bool,
    ) -> Vec<NewEvent> {
        let Evaluation { observation, decision, .. } = evaluation;
        let situation = evaluation.situation(spec);

        let mut events = self.compare_droplets(observation, spec);
        let mut findings = self.without_single_failures(&evaluation.findings, observation.at);
        findings.retain(|finding| !is_bookkeeping(finding));
        if is_autoscaling && observation.is_arrival_due() {
            // This process is about to finish adding these clones, so do not report them as partly
            // created.
            findings.retain(|finding| finding.kind != FindingKind::PartlyCreated);
        }
        findings.extend(self.find_returning_errors(situation));
        events.extend(self.compare_findings(&findings, &evaluation.problems, situation));
        events.extend(self.notices.compare(evaluation));

        if let Some(recommendation) = self.compare_decision(decision, is_autoscaling) {
            let mut event = NewEvent::from(recommendation);
            if is_autoscaling {
                // Log the evaluation's explanation, because the decision alone cannot name errors
                // or slow responses as its reason.
                event.logged_text = decision.sentence(&evaluation.explanation());
            }
            events.push(event);
            let leavers = decision
                .blocked_by
                .iter()
                .find_map(|refusal| refusal.describe_leavers(observation));
            if let Some(text) = leavers {
                events.push(
                    EventKind::Finding { level: Level::Warning, droplet: None, text: text.into() }
                        .into(),
                );
            }
        }
        events
    }

    /// Returns what has changed in a group that is only watched.
    pub fn find_watched(
        &mut self,
        situation: Situation<'_>,
        findings: &[Finding],
    ) -> Vec<NewEvent> {
        let mut events = self.compare_droplets(situation.observation, situation.spec);
        events.extend(self.compare_findings(findings, &ProblemList::default(), situation));
        events
    }

    /// Finds droplets that were added or removed by others.
    fn compare_droplets(&mut self, observation: &Observation, spec: &ClusterSpec) -> Vec<NewEvent> {
        let has_scaled = self.has_scaled(observation);
        let has_released = self.has_released(observation);

        // Clones that are still being added are reported when they are ready.
        let ready = observation.members.iter().filter(|member| !member.is_pending());
        let current = ready.map(|member| (member.droplet.id, member.clone())).collect();
        let Some(previous) = &self.droplets else {
            self.droplets = Some(current);
            return Vec::new();
        };
        let added = self.only_in(&current, previous);
        let missing = self.only_in(previous, &current);
        self.droplets = Some(current);

        let release = if has_released { origins::release(observation) } else { None };
        let removal_of = |member: &Member| origins::removal(member, observation);

        // A whole removal can fit between two refreshes, so a missing clone may never have been
        // seen draining. If a scale-down or a release has run meanwhile, assume that it has removed
        // the clone, and do not warn that the clone was lost.
        let is_growing = !added.is_empty() || observation.members.iter().any(Member::is_pending);
        let has_scaled_down = has_scaled && !is_growing;
        let (removed, lost): (Vec<_>, Vec<_>) = missing.into_iter().partition(|member| {
            let was_replaced = has_released && is_due_for_replacement(member, observation, spec);
            let was_surplus = member.role == Role::Clone && (has_scaled_down || was_replaced);
            removal_of(member).is_some() || was_surplus
        });

        let mut events = Vec::new();
        let creator = |member: &Member| match member.droplet.addition() {
            Some(addition) => Some(addition.id()),
            None if member.role == Role::Clone => release.clone(),
            None => None,
        };
        for (operation, members) in by_operation(added, creator) {
            let kind = EventKind::DropletsAdded { droplets: ids(&members), names: names(&members) };
            events.push(NewEvent::from(kind).part_of(operation));
        }
        for (operation, members) in by_operation(removed, removal_of) {
            let kind = EventKind::removed_elsewhere(&ids(&members), &names(&members));
            events.push(NewEvent::from(kind).part_of(operation.or(release.clone())));
        }
        if !lost.is_empty() {
            let kind = EventKind::DropletsRemoved { droplets: ids(&lost), names: names(&lost) };
            events.push(kind.into());
        }
        events
    }

    /// Returns the members that `other` lacks, except for droplets that this process's operations
    /// have worked on.
    fn only_in(
        &self,
        members: &BTreeMap<DropletId, Member>,
        other: &BTreeMap<DropletId, Member>,
    ) -> Vec<Member> {
        members
            .values()
            .filter(|member| !other.contains_key(&member.droplet.id))
            .filter(|member| !self.ignored.contains(&member.droplet.id))
            .cloned()
            .collect()
    }

    /// Returns true if a scaling has started since the last refresh that found the cluster
    /// unlocked.
    fn has_scaled(&mut self, observation: &Observation) -> bool {
        let previous = self.scaled_at;
        let newest = observation.cooldown_tags.iter().map(|cooldown_tag| cooldown_tag.at).max();
        if observation.lock().is_none() {
            self.scaled_at = newest;
        }

        let Some(newest) = newest else { return false };
        previous.is_none_or(|previous| newest > previous)
    }

    /// Returns true if a release has run since the last refresh.
    fn has_released(&mut self, observation: &Observation) -> bool {
        if observation.releasing.is_some() {
            self.ended_release = None;
            return true;
        }

        let previous = self.ended_release;
        self.ended_release = observation.release.as_ref().map(|release| release.number);
        self.ended_release != previous
    }

    /// Returns the findings, but includes a failed request only once it has kept failing for
    /// [`CALM`]. The request stays included until it has not failed for the same length of time.
    fn without_single_failures(&mut self, findings: &[Finding], now: Timestamp) -> Vec<Finding> {
        let (failed, mut lasting): (Vec<_>, Vec<_>) =
            findings.iter().cloned().partition(is_failed_request);

        self.failed_requests.retain(|_, request| elapsed(request.last_at, now) < CALM);
        for finding in failed {
            let key = finding.key();
            let first_at = self.failed_requests.get(&key).map_or(now, |request| request.first_at);
            self.failed_requests.insert(key, FailedRequest { first_at, last_at: now, finding });
        }

        for request in self.failed_requests.values() {
            if elapsed(request.first_at, request.last_at) >= CALM {
                lasting.push(request.finding.clone());
            }
        }
        lasting
    }

    /// Returns a finding as soon as server errors return after a lasting period of errors. The end
    /// of that period has been reported, so the log would otherwise suggest that the errors are
    /// over.
    fn find_returning_errors(&mut self, situation: Situation<'_>) -> Option<Finding> {
        let Situation { observation, spec, policy } = situation;
        match ErrorLevel::of(observation, &spec.timing, policy) {
            ErrorLevel::Lasting { .. } => {
                self.errors_lasted_at = Some(observation.at);
                None
            }
            ErrorLevel::High { percent }
                if elapsed(self.errors_lasted_at?, observation.at) < RELAPSE =>
            {
                Some(Finding::for_cluster(FindingKind::ServerErrors { percent, released: None }))
            }
            _ => None,
        }
    }

    /// Finds new and resolved problems. The same problem on many droplets is one event.
    fn compare_findings(
        &mut self,
        findings: &[Finding],
        problems: &ProblemList,
        situation: Situation<'_>,
    ) -> Vec<NewEvent> {
        let previous = mem::replace(&mut self.findings, findings.to_vec());
        self.origins.note(findings, situation.observation);
        let mut events = self.find_new_problems(&previous, findings, problems);
        events.extend(self.find_ended_problems(&previous, findings, problems, situation));
        self.origins.keep_only(&self.findings);
        events
    }

    fn find_new_problems(
        &mut self,
        previous: &[Finding],
        current: &[Finding],
        problems: &ProblemList,
    ) -> Vec<NewEvent> {
        let known: HashSet<FindingKey> = previous.iter().map(Finding::key).collect();
        let mut unreported: Vec<&Finding> =
            current.iter().filter(|finding| !known.contains(&finding.key())).collect();

        // A release that was started here is reported by its operation.
        if self.is_release_own && current.iter().any(is_release) {
            self.is_release_own = false;
            unreported.retain(|finding| !is_release(finding));
        }

        let mut events = Vec::new();
        for problem in problems.describe(unreported) {
            if problem.is_about_errors() {
                self.were_errors_unanswered = problems.are_errors_unanswered();
            }
            let operations = self.origins.of_start(&problem.findings);
            let event = if problem.findings.iter().any(is_release) {
                EventKind::done_elsewhere(None, problem.what).about(Some(Topic::ReleaseStart))
            } else {
                NewEvent::of_problem(&problem)
            };
            events.push(event.part_of(operations));
        }
        events
    }

    fn find_ended_problems(
        &mut self,
        previous: &[Finding],
        current: &[Finding],
        problems: &ProblemList,
        situation: Situation<'_>,
    ) -> Vec<NewEvent> {
        let Situation { observation, spec, policy } = situation;
        let current_keys: HashSet<FindingKey> = current.iter().map(Finding::key).collect();

        let mut resolved = Vec::new();
        let mut gone = Vec::new();
        for finding in previous {
            if finding.level() < Level::Warning || current_keys.contains(&finding.key()) {
                continue;
            }
            let is_droplet_gone =
                finding.droplet.is_some_and(|id| observation.member(id).is_none());
            let is_diluted = matches!(finding.kind, FindingKind::ServerErrors { .. })
                && problems.are_errors_diluted();
            if is_droplet_gone {
                gone.push(finding);
            } else if finding.has_ended(observation, spec, policy) && !is_diluted {
                resolved.push(finding);
            } else if !current.iter().any(|other| other.continues(finding)) {
                // The problem is no longer listed, but is not known to have ended, for example
                // because a worse one hides it. Keep it, so that its end is reported later.
                self.findings.push(finding.clone());
            }
        }

        self.describe_ended_problems(resolved, gone, observation)
    }

    /// Returns events for problems that were `resolved`, and for those whose droplets are `gone`.
    fn describe_ended_problems(
        &self,
        resolved: Vec<&Finding>,
        gone: Vec<&Finding>,
        observation: &Observation,
    ) -> Vec<NewEvent> {
        let mut events = Vec::new();
        for group in group_findings(resolved) {
            let text = group.describe_end(self.were_errors_unanswered);
            let kind = EventKind::FindingResolved { droplet: group.only_droplet(), text };
            let topic = group.findings().first().copied().and_then(Topic::of);
            let operations = self.origins.of_end(group.findings(), observation);
            events.push(kind.about(topic).part_of(operations));
        }
        for group in group_findings(gone) {
            let droplet = group.only_droplet();
            let text = advise!("{GONE}: {}", group.what());
            let kind = EventKind::Finding { level: Level::Info, droplet, text };
            let operations = self.origins.of_end(group.findings(), observation);
            events.push(NewEvent::from(kind).part_of(operations));
        }
        events
    }

    /// Returns an event if the policy recommends scaling and this process does not carry that out.
    /// The event is not repeated if only the recommendation's numbers change.
    fn compare_decision(
        &mut self,
        decision: &Arc<Decision>,
        is_autoscaling: bool,
    ) -> Option<EventKind> {
        let current = Recommendation::new(decision);
        let is_known = self.recommendation.as_ref().is_some_and(|known| known.covers(&current));
        self.recommendation = Some(current);
        if is_known || decision.wanted == ScalingAction::NoChange {
            return None;
        }

        let is_carried_out = is_autoscaling && decision.action == decision.wanted;
        let waits_for_operation = decision.blocked_by.iter().any(Refusal::yields_to_other_work);
        if is_carried_out || waits_for_operation {
            return None;
        }

        Some(EventKind::Recommendation { decision: Arc::clone(decision), is_autoscaling })
    }

    /// Reports once that the local clock is wrong.
    pub fn check_clock(&mut self, offset: Option<SignedDuration>) -> Option<EventKind> {
        let clock = WrongClock::check(offset)?;
        if self.is_clock_off {
            return None;
        }
        self.is_clock_off = true;
        Some(EventKind::ClockOff(clock))
    }

    /// Returns an event when less than a tenth of the hourly API requests is left. There is no
    /// further event until more than a fifth has been available again.
    pub fn check_requests(&mut self, usage: Usage) -> Option<EventKind> {
        let was_low = self.are_requests_low;
        self.are_requests_low =
            usage.is_scarce() || (was_low && usage.hour_left <= usage.hour_limit / 5);
        (self.are_requests_low && !was_low).then_some(EventKind::FewRequestsLeft(usage))
    }
}

fn is_due_for_replacement(member: &Member, observation: &Observation, spec: &ClusterSpec) -> bool {
    observation.is_outdated(member, spec) || observation.renewal().is_some()
}

fn by_operation(
    members: Vec<Member>,
    operation_of: impl Fn(&Member) -> Option<Nonce>,
) -> BTreeMap<Option<Nonce>, Vec<Member>> {
    let mut groups = BTreeMap::<_, Vec<Member>>::new();
    for member in members {
        groups.entry(operation_of(&member)).or_default().push(member);
    }
    groups
}

fn ids(members: &[Member]) -> Vec<DropletId> {
    members.iter().map(|member| member.droplet.id).collect()
}

fn names(members: &[Member]) -> String {
    short_list(members, |member| member.droplet.name.clone())
}

/// Returns true for a finding that only describes the progress of operations. It needs no event,
/// because operations report their own.
fn is_bookkeeping(finding: &Finding) -> bool {
    matches!(
        finding.kind,
        FindingKind::BeingCreated { .. }
            | FindingKind::ScaledRepeatedly { .. }
            | FindingKind::SeveralLocks { .. }
    )
}

fn is_failed_request(finding: &Finding) -> bool {
    matches!(
        finding.kind,
        FindingKind::Problem(Problem::MetricsUnread { .. } | Problem::SnapshotsUnread { .. })
    )
}

fn is_release(finding: &Finding) -> bool {
    matches!(finding.kind, FindingKind::Releasing { .. })
}

#[cfg(test)]
mod tests;
