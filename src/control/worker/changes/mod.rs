//! Finds what is new in a refresh, so that each change is reported once.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::mem::{self, Discriminant, discriminant};
use std::sync::Arc;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

use super::{Evaluation, EventKind};
use crate::control::next::{BlockReason, Situation, is_held_by_base};
use crate::io::cloud::{Usage, WrongClock};
use crate::model::cluster::{
    ClusterSpec, DropletId, Member, Observation, Problem, Role, elapsed, short_list,
};
use crate::model::findings::{
    Finding, FindingGroup, FindingKey, FindingKind, GONE, Level, MistakeKind, SetupMistake,
    group_findings,
};
use crate::model::policy::{BusyBase, Decision, Refusal, ScalingAction};

/// Requests that fail again and again are reported after this time, and resolved after this time
/// without a failure.
const CALM: Duration = Duration::from_secs(300);

/// The reported state, to find changes.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is reported independently")]
pub struct Changes {
    /// The droplets of the last refresh.
    droplets: Option<BTreeMap<DropletId, Member>>,
    /// Droplets that our operations have added or removed, which these operations report
    /// themselves.
    own: BTreeSet<DropletId>,
    /// The number of the last release that was seen to have ended.
    ended_release: Option<u32>,
    /// When the cluster was last scaled, as of the last refresh without an operation.
    scaled_at: Option<Timestamp>,
    /// Whether the next release was started here, so that its operation reports it.
    pub is_release_own: bool,
    findings: Vec<Finding>,
    /// Failed requests for a part of the cluster, with the times of the first and last failure.
    failed_requests: HashMap<FindingKey, (Timestamp, Timestamp, Finding)>,
    recommendation: Option<(ScalingAction, ScalingAction, Vec<Discriminant<Refusal>>)>,
    mistake: Option<MistakeKind>,
    is_held_by_base: bool,
    is_clock_off: bool,
    are_requests_low: bool,
}

impl Changes {
    /// Stops reporting changes of this droplet, because one of our operations works on it.
    pub fn ignore(&mut self, droplet: DropletId) {
        self.own.insert(droplet);
    }

    /// Returns what has changed since the last evaluation.
    pub fn find(
        &mut self,
        evaluation: &Evaluation,
        spec: &ClusterSpec,
        is_autoscaling: bool,
    ) -> Vec<EventKind> {
        let mut events = self.compare_droplets(&evaluation.observation, spec);
        let findings =
            self.without_single_failures(&evaluation.findings, evaluation.observation.at);
        events.extend(self.compare_findings(&findings, evaluation.situation(spec)));
        events.extend(self.compare_mistake(evaluation));
        if is_autoscaling {
            events.extend(self.compare_hold(&evaluation.decision, evaluation.situation(spec)));
        }
        if let Some(recommendation) = self.compare_decision(&evaluation.decision, is_autoscaling) {
            let mut refusals = evaluation.decision.blocked_by.iter();
            let leavers =
                refusals.find_map(|refusal| refusal.describe_leavers(&evaluation.observation));
            events.push(recommendation);
            events.extend(leavers.map(|text| EventKind::Finding {
                level: Level::Warning,
                droplet: None,
                text,
            }));
        }
        events
    }

    /// Returns what has changed in a group that is only watched.
    pub fn find_watched(
        &mut self,
        situation: Situation<'_>,
        findings: &[Finding],
    ) -> Vec<EventKind> {
        [
            self.compare_droplets(situation.observation, situation.spec),
            self.compare_findings(findings, situation),
        ]
        .concat()
    }

    /// Finds droplets that were added or removed by others.
    fn compare_droplets(
        &mut self,
        observation: &Observation,
        spec: &ClusterSpec,
    ) -> Vec<EventKind> {
        // Clones that are still being added are reported when they are ready.
        let members = observation.members.iter().filter(|member| !member.is_pending());
        let before = self
            .droplets
            .replace(members.map(|member| (member.droplet.id, member.clone())).collect());
        let (has_scaled, has_released) =
            (self.has_scaled(observation), self.has_released(observation));
        let (Some(before), Some(now)) = (before, &self.droplets) else { return Vec::new() };
        let only_in = |one: &BTreeMap<DropletId, Member>, other: &BTreeMap<DropletId, Member>| {
            let is_new = |id: &DropletId| !other.contains_key(id) && !self.own.contains(id);
            one.values().filter(|member| is_new(&member.droplet.id)).cloned().collect::<Vec<_>>()
        };
        let added = only_in(now, &before);
        // A whole removal can fit between two refreshes.
        let is_scale_down =
            has_scaled && added.is_empty() && !observation.members.iter().any(Member::is_pending);
        let is_replaced =
            |old: &Member| observation.is_outdated(old, spec) || observation.renewal().is_some();
        let (removed, lost) = only_in(&before, now).into_iter().partition(|old| {
            old.is_draining()
                || (old.role == Role::Clone
                    && (is_scale_down || (has_released && is_replaced(old))))
        });
        let [added, removed, lost] = [added, removed, lost].map(|members: Vec<Member>| {
            let droplets: Vec<DropletId> = members.iter().map(|member| member.droplet.id).collect();
            (!droplets.is_empty())
                .then(|| (droplets, short_list(&members, |member| member.droplet.name.clone())))
        });
        let events = [
            added.map(|(droplets, names)| EventKind::DropletsAdded { droplets, names }),
            removed.map(|(droplets, names)| EventKind::removed_elsewhere(&droplets, &names)),
            lost.map(|(droplets, names)| EventKind::DropletsRemoved { droplets, names }),
        ];
        events.into_iter().flatten().collect()
    }

    /// Returns true if scaling has started since the last refresh without an operation.
    fn has_scaled(&mut self, observation: &Observation) -> bool {
        let (before, newest) =
            (self.scaled_at, observation.markers.iter().map(|marker| marker.at).max());
        if observation.lock().is_none() {
            self.scaled_at = newest;
        }
        newest > before
    }

    /// Returns true if a release has run since the last refresh.
    fn has_released(&mut self, observation: &Observation) -> bool {
        let ended = observation
            .release
            .as_ref()
            .filter(|_| observation.releasing.is_none())
            .map(|it| it.number);
        mem::replace(&mut self.ended_release, ended) != ended || observation.releasing.is_some()
    }

    /// Replaces failed requests by those that fail again and again.
    fn without_single_failures(&mut self, findings: &[Finding], now: Timestamp) -> Vec<Finding> {
        let is_failed_request = |finding: &Finding| {
            use Problem::{MetricsUnread, SnapshotsUnread};
            matches!(
                finding.kind,
                FindingKind::Problem(MetricsUnread { .. } | SnapshotsUnread { .. })
            )
        };
        let (failed, mut lasting): (Vec<_>, Vec<_>) =
            findings.iter().cloned().partition(is_failed_request);
        self.failed_requests.retain(|_, (_, last, _)| elapsed(*last, now) < CALM);
        for finding in failed {
            let first = self.failed_requests.get(&finding.key()).map_or(now, |(first, ..)| *first);
            self.failed_requests.insert(finding.key(), (first, now, finding));
        }
        let repeated =
            self.failed_requests.values().filter(|(first, last, _)| elapsed(*first, *last) >= CALM);
        lasting.extend(repeated.map(|(.., finding)| finding.clone()));
        lasting
    }

    /// Finds new and resolved problems. The same problem on many droplets is one event.
    fn compare_findings(
        &mut self,
        findings: &[Finding],
        situation: Situation<'_>,
    ) -> Vec<EventKind> {
        let Situation { observation, spec, policy } = situation;
        let keys = |findings: &[Finding]| {
            findings.iter().map(Finding::key).collect::<HashSet<FindingKey>>()
        };
        let before = mem::replace(&mut self.findings, findings.to_vec());
        let (known, current) = (keys(&before), keys(findings));
        let is_release = |finding: &Finding| matches!(finding.kind, FindingKind::Releasing { .. });
        let is_own = findings.iter().any(is_release) && mem::take(&mut self.is_release_own);
        let new = group_findings(
            findings.iter().filter(|it| !(known.contains(&it.key()) || (is_own && is_release(it)))),
        );
        let (mut resolved, mut gone) = (Vec::new(), Vec::new());
        for finding in
            before.iter().filter(|it| it.level() >= Level::Warning && !current.contains(&it.key()))
        {
            if finding.droplet.is_some_and(|id| observation.member(id).is_none()) {
                gone.push(finding);
            } else if finding.has_ended(observation, spec, policy) {
                resolved.push(finding);
            } else if !findings.iter().any(|other| other.continues(finding)) {
                self.findings.push(finding.clone());
            }
        }
        let (resolved, gone) = (group_findings(resolved), group_findings(gone));
        let droplet =
            |group: &FindingGroup| if let [only] = group.findings() { only.droplet } else { None };
        let new = new.iter().map(|group| EventKind::Finding {
            level: group.level(),
            droplet: droplet(group),
            text: group.text(),
        });
        let resolved = resolved.iter().map(|group| EventKind::FindingResolved {
            droplet: droplet(group),
            text: group.describe_end(),
        });
        let gone = gone.iter().map(|group| EventKind::Finding {
            level: Level::Info,
            droplet: droplet(group),
            text: format!("{GONE}: {}", group.what()),
        });
        new.chain(resolved).chain(gone).collect()
    }

    /// Reports a mistake once. A gap in the metrics does not end it.
    fn compare_mistake(&mut self, evaluation: &Evaluation) -> Option<EventKind> {
        if let Some(mistake) = evaluation.mistake() {
            if self.mistake.replace(mistake.kind) == Some(mistake.kind) {
                return None;
            }
            return Some(EventKind::Finding {
                level: SetupMistake::LEVEL,
                droplet: mistake.droplet,
                text: mistake.text(),
            });
        }

        let Evaluation { observation, policy, .. } = evaluation;
        match self.mistake? {
            // The end of the mass failure has an event of its own.
            MistakeKind::HealthCheck if observation.mass_failure().is_none() => {
                self.mistake = None;
                None
            }
            MistakeKind::BusyBase if BusyBase::has_ended(observation, policy) => {
                self.mistake = None;
                let text = "the base droplet is no longer busy beside idle clones".to_owned();
                Some(EventKind::FindingResolved { droplet: observation.base, text })
            }
            MistakeKind::HealthCheck | MistakeKind::BusyBase => None,
        }
    }

    /// Reports that no clone is added for a busy base droplet, before that counts as a mistake.
    fn compare_hold(&mut self, decision: &Decision, situation: Situation<'_>) -> Option<EventKind> {
        let was_held =
            mem::replace(&mut self.is_held_by_base, is_held_by_base(decision, situation));
        if was_held || !self.is_held_by_base || self.mistake.is_some() {
            return None;
        }
        let text = BlockReason::BusyBase.to_string();
        Some(EventKind::Finding {
            level: Level::Warning,
            droplet: situation.observation.base,
            text,
        })
    }

    /// Returns a recommendation that nothing acts on, if anything but its numbers is new.
    fn compare_decision(
        &mut self,
        decision: &Arc<Decision>,
        is_autoscaling: bool,
    ) -> Option<EventKind> {
        let (wanted, action) = (decision.wanted, decision.action);
        let reasons: Vec<_> = decision.blocked_by.iter().map(discriminant).collect();
        let before = self.recommendation.replace((wanted, action, reasons.clone()));
        let is_known = before.is_some_and(|(known_wanted, known_action, known)| {
            (known_wanted, known_action) == (wanted, action)
                && reasons.iter().all(|reason| known.contains(reason))
        });
        let waits_for_operation =
            decision.blocked_by.iter().any(|refusal| matches!(refusal, Refusal::InFlight { .. }));
        let is_done = wanted == ScalingAction::NoChange || (is_autoscaling && action == wanted);
        let recommendation =
            || EventKind::Recommendation { decision: Arc::clone(decision), is_autoscaling };
        (!is_known && !waits_for_operation && !is_done).then(recommendation)
    }

    /// Reports once that the local clock is wrong.
    pub fn check_clock(&mut self, offset: Option<SignedDuration>) -> Option<EventKind> {
        let clock = WrongClock::check(offset)?;
        (!mem::replace(&mut self.is_clock_off, true)).then_some(EventKind::ClockOff(clock))
    }

    /// Reports once that less than a tenth of the hour's requests is left, until a fifth is
    /// available again.
    pub fn check_requests(&mut self, usage: Usage) -> Option<EventKind> {
        let was_low = self.are_requests_low;
        self.are_requests_low =
            usage.is_scarce() || (was_low && usage.hour_left <= usage.hour_limit / 5);
        (self.are_requests_low && !was_low).then_some(EventKind::FewRequestsLeft(usage))
    }
}

#[cfg(test)]
mod tests;
