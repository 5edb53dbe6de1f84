//! Finds what is new in a refresh, so that each change is reported once.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::mem::{self, Discriminant, discriminant};
use std::sync::Arc;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

use super::{Evaluation, EventKind};
use crate::control::next::Situation;
use crate::io::cloud::{Usage, WrongClock};
use crate::model::cluster::{ClusterSpec, DropletId, Observation, Problem, elapsed, short_list};
use crate::model::findings::{Finding, FindingGroup, FindingKey, FindingKind, GONE, Level, group_findings};
use crate::model::policy::{Decision, Refusal, ScalingAction};

/// Requests that fail again and again are reported after this time, and resolved after this time without a failure.
const CALM: Duration = Duration::from_secs(300);

/// The reported state, to find changes.
#[derive(Debug, Default)]
pub struct Changes {
    /// The droplets of the last refresh and their names.
    droplets: Option<BTreeMap<DropletId, String>>,
    /// Droplets that our operations have added or removed, which these operations report themselves.
    own: BTreeSet<DropletId>,
    /// Whether the next release was started here, so that its operation reports it.
    pub is_release_own: bool,
    findings: Vec<Finding>,
    /// Failed requests for a part of the cluster, with the times of the first and last failure.
    failed_requests: HashMap<FindingKey, (Timestamp, Timestamp, Finding)>,
    recommendation: Option<(ScalingAction, ScalingAction, Vec<Discriminant<Refusal>>)>,
    is_clock_off: bool,
    are_requests_low: bool,
}

impl Changes {
    /// Stops reporting changes of this droplet, because one of our operations works on it.
    pub fn ignore(&mut self, droplet: DropletId) {
        self.own.insert(droplet);
    }

    /// Returns what has changed since the last evaluation.
    pub fn find(&mut self, evaluation: &Evaluation, spec: &ClusterSpec, is_autoscaling: bool) -> Vec<EventKind> {
        let mut events = self.compare_droplets(&evaluation.observation);
        let findings = self.without_single_failures(&evaluation.findings, evaluation.observation.at);
        events.extend(self.compare_findings(&findings, evaluation.situation(spec)));
        if let Some(recommendation) = self.compare_decision(&evaluation.decision, is_autoscaling) {
            let mut refusals = evaluation.decision.blocked_by.iter();
            let leavers = refusals.find_map(|refusal| refusal.describe_leavers(&evaluation.observation));
            events.push(recommendation);
            events.extend(leavers.map(|text| EventKind::Finding { level: Level::Warning, droplet: None, text }));
        }
        events
    }

    /// Returns what has changed in a group that is only watched.
    pub fn find_watched(&mut self, situation: Situation<'_>, findings: &[Finding]) -> Vec<EventKind> {
        [self.compare_droplets(situation.observation), self.compare_findings(findings, situation)].concat()
    }

    /// Finds droplets that were added or removed by others.
    fn compare_droplets(&mut self, observation: &Observation) -> Vec<EventKind> {
        // Clones that are still being added are reported when they are ready.
        let members = observation.members.iter().filter(|member| !member.is_pending());
        let droplets: BTreeMap<_, _> = members.map(|m| (m.droplet.id, m.droplet.name.clone())).collect();
        let Some(before) = self.droplets.replace(droplets.clone()) else { return Vec::new() };
        let only_in = |one: &BTreeMap<DropletId, String>, other: &BTreeMap<DropletId, String>| {
            let is_new = |id: &DropletId| !other.contains_key(id) && !self.own.contains(id);
            let (droplets, names): (Vec<_>, Vec<_>) = one.clone().into_iter().filter(|(id, _)| is_new(id)).unzip();
            (!droplets.is_empty()).then(|| (droplets, short_list(&names, Clone::clone)))
        };
        let added = only_in(&droplets, &before).map(|(droplets, names)| EventKind::DropletsAdded { droplets, names });
        let removed = only_in(&before, &droplets);
        let removed = removed.map(|(droplets, names)| EventKind::DropletsRemoved { droplets, names });
        added.into_iter().chain(removed).collect()
    }

    /// Replaces failed requests by those that fail again and again.
    fn without_single_failures(&mut self, findings: &[Finding], now: Timestamp) -> Vec<Finding> {
        let is_failed_request = |finding: &Finding| {
            use Problem::{MetricsUnread, SnapshotsUnread};
            matches!(finding.kind, FindingKind::Problem(MetricsUnread { .. } | SnapshotsUnread { .. }))
        };
        let (failed, mut lasting): (Vec<_>, Vec<_>) = findings.iter().cloned().partition(is_failed_request);
        self.failed_requests.retain(|_, (_, last, _)| elapsed(*last, now) < CALM);
        for finding in failed {
            let first = self.failed_requests.get(&finding.key()).map_or(now, |(first, ..)| *first);
            self.failed_requests.insert(finding.key(), (first, now, finding));
        }
        let repeated = self.failed_requests.values().filter(|(first, last, _)| elapsed(*first, *last) >= CALM);
        lasting.extend(repeated.map(|(.., finding)| finding.clone()));
        lasting
    }

    /// Finds new and resolved problems. The same problem on many droplets is one event.
    fn compare_findings(&mut self, findings: &[Finding], situation: Situation<'_>) -> Vec<EventKind> {
        let Situation { observation, spec, policy } = situation;
        let keys = |findings: &[Finding]| findings.iter().map(Finding::key).collect::<HashSet<FindingKey>>();
        let before = mem::replace(&mut self.findings, findings.to_vec());
        let (known, current) = (keys(&before), keys(findings));
        let is_release = |finding: &Finding| matches!(finding.kind, FindingKind::Releasing { .. });
        let is_own = findings.iter().any(is_release) && mem::take(&mut self.is_release_own);
        let new =
            group_findings(findings.iter().filter(|it| !(known.contains(&it.key()) || (is_own && is_release(it)))));
        let (mut resolved, mut gone) = (Vec::new(), Vec::new());
        for finding in before.iter().filter(|it| it.level() >= Level::Warning && !current.contains(&it.key())) {
            if finding.droplet.is_some_and(|id| observation.member(id).is_none()) {
                gone.push(finding);
            } else if finding.has_ended(observation, spec, policy) {
                resolved.push(finding);
            } else if !findings.iter().any(|other| other.continues(finding)) {
                self.findings.push(finding.clone());
            }
        }
        let (resolved, gone) = (group_findings(resolved), group_findings(gone));
        let droplet = |group: &FindingGroup| if let [only] = group.findings() { only.droplet } else { None };
        let new = new.iter().map(|group| EventKind::Finding {
            level: group.level(),
            droplet: droplet(group),
            text: group.text(),
        });
        let resolved = resolved
            .iter()
            .map(|group| EventKind::FindingResolved { droplet: droplet(group), text: group.describe_end() });
        let gone = gone.iter().map(|group| EventKind::Finding {
            level: Level::Info,
            droplet: droplet(group),
            text: format!("{GONE}: {}", group.what()),
        });
        new.chain(resolved).chain(gone).collect()
    }

    /// Returns a recommendation that nothing acts on, if anything but its numbers is new.
    fn compare_decision(&mut self, decision: &Arc<Decision>, is_autoscaling: bool) -> Option<EventKind> {
        let (wanted, action) = (decision.wanted, decision.action);
        let reasons: Vec<_> = decision.blocked_by.iter().map(discriminant).collect();
        let before = self.recommendation.replace((wanted, action, reasons.clone()));
        let is_known = before.is_some_and(|(known_wanted, known_action, known)| {
            (known_wanted, known_action) == (wanted, action) && reasons.iter().all(|reason| known.contains(reason))
        });
        let waits_for_operation = decision.blocked_by.iter().any(|refusal| matches!(refusal, Refusal::InFlight { .. }));
        let is_done = wanted == ScalingAction::NoChange || (is_autoscaling && action == wanted);
        let recommendation = || EventKind::Recommendation { decision: Arc::clone(decision), is_autoscaling };
        (!is_known && !waits_for_operation && !is_done).then(recommendation)
    }

    /// Reports once that the local clock is wrong.
    pub fn check_clock(&mut self, offset: Option<SignedDuration>) -> Option<EventKind> {
        let clock = WrongClock::check(offset)?;
        (!mem::replace(&mut self.is_clock_off, true)).then_some(EventKind::ClockOff(clock))
    }

    /// Reports once that less than a tenth of the hour's requests is left, until a fifth is available again.
    pub fn check_requests(&mut self, usage: Usage) -> Option<EventKind> {
        let was_low = self.are_requests_low;
        self.are_requests_low = usage.is_scarce() || (was_low && usage.hour_left <= usage.hour_limit / 5);
        (self.are_requests_low && !was_low).then_some(EventKind::FewRequestsLeft(usage))
    }
}

#[cfg(test)]
mod tests {
    use std::ops::RangeInclusive;

    use jiff::Timestamp;

    use super::*;
    use crate::control::scaling::tests::{policy, spec};
    use crate::model::cluster::{
        Droplet, DropletStatus, Health, LoadBalancer, Lock, Member, Membership, Nonce, OperationTag, REBOOTING_TAG,
        Role,
    };
    use crate::model::findings::findings;

    fn droplet(id: u64) -> Droplet {
        Droplet::example(id, &format!("web{id:03}"))
    }

    fn observation(ids: RangeInclusive<u64>, status: DropletStatus) -> Observation {
        let member = |id| Member::new(Droplet { status, ..droplet(id) }, Role::Clone, true);
        Observation { members: ids.map(member).collect(), ..Observation::empty(Timestamp::UNIX_EPOCH) }
    }

    fn texts(events: &[EventKind]) -> Vec<String> {
        events.iter().map(EventKind::text).collect()
    }

    fn compare(changes: &mut Changes, observation: &Observation) -> Vec<EventKind> {
        changes.compare_findings(
            &findings(observation, &spec(), &policy()),
            Situation { observation, spec: &spec(), policy: &policy() },
        )
    }

    #[test]
    fn the_problem_of_a_deleted_droplet_is_gone_and_not_resolved() {
        let (mut changes, mut seen) = (Changes::default(), observation(1..=2, DropletStatus::Active));
        seen.members[1].droplet.status = DropletStatus::Off;
        compare(&mut changes, &seen);
        seen.members[1].droplet.tags.push(OperationTag { at: seen.at, nonce: Nonce::new(1) }.draining());
        seen.locks.push(Lock::new(seen.at, Nonce::new(1)));
        assert_eq!(compare(&mut changes, &seen), []);
        seen.members.pop();
        let texts = texts(&compare(&mut changes, &seen));
        assert!(texts.len() == 1 && texts[0].starts_with("Gone with the droplet: web002 is off"), "{texts:?}");
    }

    #[test]
    fn droplets_that_others_add_or_remove_are_one_event() {
        let mut changes = Changes::default();
        let mut compare = |ids| texts(&changes.compare_droplets(&observation(ids, DropletStatus::Active)));
        assert_eq!(compare(1..=1), [""; 0], "the first refresh is not a change");
        assert_eq!(compare(1..=155), ["154 droplets (web002, web003 … web155) joined the cluster"]);
        assert_eq!(compare(1..=154), ["web155 left the cluster"]);
    }

    #[test]
    fn droplets_of_our_own_operations_are_not_reported() {
        let mut changes = Changes::default();
        changes.compare_droplets(&observation(1..=1, DropletStatus::Active));
        let mut adding = observation(1..=2, DropletStatus::Active);
        adding.members[1].droplet.tags.push(OperationTag { at: adding.at, nonce: Nonce::new(1) }.pending());
        assert_eq!(changes.compare_droplets(&adding), [], "the refresh may find it before the operation knows its id");
        changes.ignore(DropletId(2));
        assert_eq!(changes.compare_droplets(&observation(1..=2, DropletStatus::Active)), []);
        assert_eq!(changes.compare_droplets(&observation(1..=1, DropletStatus::Active)), []);
    }

    #[test]
    fn a_problem_is_reported_once_and_once_when_it_is_resolved() {
        let mut changes = Changes::default();
        let mut compare = |status| compare(&mut changes, &observation(1..=3, status));
        let off = compare(DropletStatus::Off);
        assert!(off.len() == 1 && off[0].text().starts_with("3 droplets"), "{off:?}");
        assert_eq!(compare(DropletStatus::Off), []);
        let resolved = compare(DropletStatus::Active);
        assert!(resolved.len() == 1 && resolved[0].text().ends_with("web003) are on again"), "{resolved:?}");
    }

    /// Three healthy droplets that have run for a day.
    fn healthy() -> Observation {
        let mut seen = observation(1..=3, DropletStatus::Active);
        seen.at = seen.members[0].droplet.created_at + SignedDuration::from_hours(24);
        seen.load_balancer = Some(LoadBalancer::example(Membership::ById));
        seen.members.iter_mut().for_each(|member| member.health = Health::Healthy);
        seen
    }

    #[test]
    fn a_rebooted_droplet_is_healthy_again_when_it_passes_the_check() {
        let (mut changes, mut seen) = (Changes::default(), healthy());
        seen.members[1].health = Health::Unhealthy;
        assert_eq!(compare(&mut changes, &seen).len(), 1);
        seen.locks.push(Lock::new(seen.at, Nonce::new(1)));
        seen.members[1].droplet.tags.push(REBOOTING_TAG.to_owned());
        assert_eq!(compare(&mut changes, &seen), []);
        seen.members[1].droplet.tags.pop();
        for health in [Health::Unknown, Health::Unhealthy] {
            seen.members[1].health = health;
            assert_eq!(compare(&mut changes, &seen), [], "it neither ends nor starts again");
        }
        seen.members[1].health = Health::Healthy;
        let text = "web002 is healthy again".to_owned();
        assert_eq!(compare(&mut changes, &seen), [EventKind::FindingResolved { droplet: Some(DropletId(2)), text }]);
    }

    #[test]
    fn a_problem_does_not_end_because_a_worse_one_hides_it() {
        let (mut changes, mut seen) = (Changes::default(), healthy());
        seen.members[1].attached = false;
        compare(&mut changes, &seen);
        seen.members[1].droplet.status = DropletStatus::Off;
        let off = compare(&mut changes, &seen);
        assert!(matches!(off[..], [EventKind::Finding { .. }]), "{off:?}");
        assert_eq!(
            texts(&compare(&mut changes, &healthy())),
            ["web002 is on again", "web002 is behind the load balancer again"]
        );
    }

    #[test]
    fn an_interrupted_operation_has_not_ended_when_its_recovery_starts() {
        let (mut changes, mut seen) = (Changes::default(), healthy());
        seen.members[1].droplet.tags.push(OperationTag { at: seen.at, nonce: Nonce::new(1) }.pending());
        assert_eq!(compare(&mut changes, &seen).len(), 1);
        seen.locks.push(Lock::new(seen.at, Nonce::new(2)));
        assert_eq!(compare(&mut changes, &seen), []);
        assert_eq!(texts(&compare(&mut changes, &healthy())), ["the interrupted operation on web002 has ended"]);
    }

    #[test]
    fn few_requests_are_reported_once_until_there_are_clearly_more() {
        let mut changes = Changes::default();
        let reports = [600, 499, 600, 500, 1500, 400]
            .map(|hour_left| changes.check_requests(Usage { hour_left, ..Usage::default() }).is_some());
        assert_eq!(reports, [false, true, false, false, false, true]);
    }
}
