//! The state machine of a release. The next step follows from the cluster, its limits and the
//! prices, so that any machine can make it: new droplets each name the one that they replace, are
//! judged, and then the old ones leave.

use std::collections::BTreeSet;
use std::time::Duration;

use super::rollout::is_removable;
use super::verdict::Evidence;
use super::{Blockage, Rollout, is_replaceable};
use crate::model::cluster::{
    Backoff, ClusterSpec, DropletId, FailureClass, Member, Nonce, Observation, RETIRED_TAG,
    ReleaseFailure, ReleaseState, UNPREPARED_TAG, Verdict, Version,
};
use crate::model::policy::{NotReleased, Policy, Refusal};

/// After this many failures in a row, a release creates no more droplets until a person asks again.
const MAX_FAILURES: u32 = 3;

/// About how many API requests the replacement of a clone takes, and how many of an hour stay for
/// scaling.
const REQUESTS_PER_CLONE: usize = 30;
const RESERVED_REQUESTS: usize = 500;

/// What a release does next.
#[derive(Debug, Clone, PartialEq)]
pub enum NextStep {
    /// It can make this step now.
    Do(StepAction),
    /// It waits for something that ends without help.
    Wait(Waiting),
    /// It cannot go on.
    Blocked(Blockage),
    /// No release is running.
    Ended,
}

#[derive(Debug, Clone, PartialEq)]
pub enum StepAction {
    /// Put the tags back that the base droplet has lost.
    Restore,
    /// Finish an interrupted operation.
    Recover,
    /// Create a successor for each of these droplets.
    Add {
        /// The version of the new droplets.
        version: Version,
        replaced: Vec<DropletId>,
        /// Clones of a bad version that are removed without waiting for that.
        leaving: Vec<DropletId>,
    },
    /// Store this verdict, which decides about the version in use.
    Judge(Verdict),
    /// Remove clones that have been replaced or are not needed.
    Remove(Vec<DropletId>),
    /// Remove new droplets that have failed although their version is good.
    Discard(Vec<DropletId>),
    /// Let new droplets stay without replacing any.
    Keep(Vec<DropletId>),
    /// Take the base droplet out of the load balancer.
    RetireBase,
    /// Put the base droplet back.
    ReturnBase,
    /// Delete the tags of the running release.
    Finish,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Waiting {
    /// The end of a pause, after this time.
    Pause(Duration),
    /// The end of another operation.
    Lock(Refusal),
    Start(Vec<DropletId>),
    /// These droplets are being removed.
    Removal(Vec<DropletId>),
    /// These droplets are finishing their jobs.
    Jobs(Vec<DropletId>),
    /// The new droplets have not served long enough.
    Verdict,
    /// More samples, because the last ones may be worse than before.
    Doubt(ReleaseFailure),
}

/// Returns what the release does next. `own` is the caller's lock.
pub(crate) fn next_step(
    observation: &Observation,
    spec: &ClusterSpec,
    policy: &Policy,
    own: Option<&Nonce>,
) -> NextStep {
    let must_restore = !observation.lost.restorable.is_empty();
    if observation.releasing.is_none() && !must_restore {
        return NextStep::Ended;
    }
    let parts = observation.require_base(spec).and(observation.require_intake(spec));
    if let Err(problem) = parts.and(observation.require_known_tags()) {
        return NextStep::Blocked(Refusal::from(problem).into());
    }
    if let Some(remaining) = observation.pause().filter(|_| !must_restore) {
        return NextStep::Wait(Waiting::Pause(remaining));
    }
    let lock = observation.live_locks().filter(|lock| Some(&lock.nonce) != own).last();
    let step = match Rollout::running(observation, spec, policy) {
        _ if must_restore => NextStep::Do(StepAction::Restore),
        None => NextStep::Do(StepAction::Finish),
        Some(rollout) => rollout.unfinished_step(lock.is_some()).unwrap_or_else(|| rollout.step()),
    };
    match (step, lock) {
        (NextStep::Do(_), Some(lock)) => {
            NextStep::Wait(Waiting::Lock(Refusal::in_flight(lock, observation.at)))
        }
        (step, _) => step,
    }
}

fn ids<'a>(members: impl IntoIterator<Item = &'a Member>) -> Vec<DropletId> {
    members.into_iter().map(|member| member.droplet.id).collect()
}

fn backing_off(backoff: &Backoff, remaining: Duration) -> Refusal {
    Refusal::BackingOff { remaining, failures: backoff.failures, class: backoff.class }
}

impl Rollout<'_> {
    /// The step while droplets are being added or removed, by the release or by scaling.
    fn unfinished_step(&self, is_locked: bool) -> Option<NextStep> {
        let (leaving, joining): (Vec<&Member>, _) =
            self.observation.unfinished().partition(|m| m.is_draining());
        Some(match (is_locked, self.observation.backoff(&self.spec.timing)) {
            _ if leaving.is_empty() && joining.is_empty() => return None,
            (true, _) if joining.is_empty() => NextStep::Wait(Waiting::Removal(ids(leaving))),
            (true, _) => NextStep::Wait(Waiting::Start(ids(joining))),
            (false, Some((backoff, remaining))) => {
                NextStep::Blocked(backing_off(backoff, remaining).into())
            }
            (false, None) => NextStep::Do(StepAction::Recover),
        })
    }

    /// The next step, without regard to pauses and other operations.
    pub(crate) fn step(&self) -> NextStep {
        let step = self.choose_step().and_then(|step| self.check_backoff(&step).map(|()| step));
        self.wait_for_jobs(&step).unwrap_or_else(|| {
            step.unwrap_or_else(|refusal| NextStep::Blocked(self.blockage(refusal)))
        })
    }

    /// Delays or blocks a step while clones finish their jobs. They count for `max`, and may run
    /// the old version.
    fn wait_for_jobs(&self, step: &Result<NextStep, Refusal>) -> Option<NextStep> {
        let refusal = Refusal::of_drains(self.observation, self.spec);
        let finishing = self.observation.finishing();
        let pending = match step {
            Ok(NextStep::Do(StepAction::Finish)) => {
                ids(finishing.filter(|clone| self.is_outdated(clone)))
            }
            Err(
                Refusal::AtMaximum { .. }
                | Refusal::SpendingLimit { .. }
                | Refusal::DropletLimit { .. },
            ) => ids(finishing),
            // A bad version is withdrawn wherever the command works.
            Ok(NextStep::Do(
                StepAction::Add { .. } | StepAction::Remove(_) | StepAction::Discard(_),
            )) => {
                let refusal = refusal
                    .filter(|refusal| *refusal == Refusal::NoDrainCommand || !self.is_going_back());
                return refusal.map(|refusal| NextStep::Blocked(refusal.into()));
            }
            _ => return None,
        };
        // A frozen clone holds the release up only when nothing else is left to wait for.
        let frozen = self
            .observation
            .frozen_clone(self.spec)
            .filter(|frozen| pending == [frozen.droplet.id]);
        let refusal = frozen
            .map(|clone| Refusal::DrainStuck { droplets: vec![clone.droplet.name.clone()] })
            .or(refusal);
        (!pending.is_empty()).then(|| {
            refusal.map_or(NextStep::Wait(Waiting::Jobs(pending)), |refusal| {
                NextStep::Blocked(refusal.into())
            })
        })
    }

    fn choose_step(&self) -> Result<NextStep, Refusal> {
        let observation = self.observation;
        let (starting, ready): (Vec<&Member>, _) =
            observation.replacements().partition(|new| new.is_unfinished());
        let (new, needless): (Vec<&Member>, _) =
            ready.into_iter().partition(|new| self.has_target(new));
        if !needless.is_empty() {
            let step =
                self.settle(needless.into_iter().map(|new| (new, new)), StepAction::Remove)?;
            return Ok(self
                .combine_with_addition(&step)
                .filter(|both| self.check_backoff(both).is_ok())
                .unwrap_or(step));
        }
        match self.evidence() {
            Evidence::Against(failure) => {
                return Ok(NextStep::Do(StepAction::Judge(Verdict::Fails(failure))));
            }
            Evidence::Doubt(why) if new.iter().all(|new| new.serves()) => {
                return self.wait_for_metrics(Waiting::Doubt(why));
            }
            Evidence::Doubt(_) | Evidence::Fine => {}
        }
        if starting.iter().any(|new| self.has_target(new)) {
            return Ok(NextStep::Wait(Waiting::Start(ids(starting))));
        }
        if !new.is_empty() {
            return self.examine(&new);
        }
        let mut replaced = self.next_replaced()?;
        if let Some(left) = observation.requests_left.filter(|_| replaced.len() > 1) {
            // With few requests left, it goes on more slowly.
            replaced.truncate(
                ((left as usize).saturating_sub(RESERVED_REQUESTS) / REQUESTS_PER_CLONE).max(1),
            );
        }
        if let Some(limit) = self.must_drain_for_room() {
            let is_room_coming = observation.finishing().next().is_some();
            return if is_room_coming {
                Err(limit)
            } else {
                Ok(NextStep::Do(StepAction::Remove(replaced)))
            };
        }
        if !replaced.is_empty() {
            // A further batch could not be judged.
            if self.is_judged() && !self.is_trial() {
                self.require_metrics()?;
            }
            return Ok(self.addition(replaced, &[]));
        }
        let late = ids(observation.being_created().filter(|clone| self.is_outdated(clone)));
        if !late.is_empty() {
            return Ok(NextStep::Wait(Waiting::Start(late)));
        }
        Ok(NextStep::Do(if self.must_return_base() {
            StepAction::ReturnBase
        } else {
            StepAction::Finish
        }))
    }

    fn must_return_base(&self) -> bool {
        let is_out = |base: &Member| {
            base.stage().is_detached()
                || (base.is_in_rotation() && base.droplet.has_tag(RETIRED_TAG))
        };
        let is_accepted = self.release.state == ReleaseState::Accepted;
        is_accepted
            && self.record.returns_base
            && self.observation.base_member().is_some_and(is_out)
    }

    /// The step for new droplets that have started.
    fn examine(&self, new: &[&Member]) -> Result<NextStep, Refusal> {
        if let Some(detached) = new.iter().find(|new| new.stage().is_detached()) {
            // A person has taken it over before it was prepared. It cannot be put back, so another
            // one has to be created.
            if detached.droplet.has_tag(UNPREPARED_TAG) {
                return Ok(NextStep::Do(StepAction::Keep(vec![detached.droplet.id])));
            }
            let (name, id) = (detached.droplet.name.clone(), detached.droplet.id);
            let has_balancer = self.spec.has_load_balancer();
            return Err(if has_balancer {
                NotReleased::Detached { name }
            } else {
                NotReleased::Untagged { name, id }
            }
            .into());
        }
        if self.is_judged() {
            return match self.judge(new) {
                None => self.wait_for_metrics(Waiting::Verdict),
                Some(verdict @ Verdict::Fails(_)) => Ok(NextStep::Do(StepAction::Judge(verdict))),
                Some(verdict) if self.is_trial() => Ok(NextStep::Do(StepAction::Judge(verdict))),
                Some(_) => self.hand_over(new),
            };
        }
        let health = |new: &Member| self.check_health(new, true).map(|health| health.is_ok());
        let those = |wanted| {
            new.iter().copied().filter(|new| health(new) == Some(wanted)).collect::<Vec<_>>()
        };
        match (those(true), those(false)) {
            (healthy, _) if !healthy.is_empty() => self.hand_over(&healthy),
            (_, failed) if !failed.is_empty() => {
                self.settle(failed.into_iter().map(|new| (new, new)), StepAction::Discard)
            }
            _ => self.wait_for_metrics(Waiting::Verdict),
        }
    }

    fn wait_for_metrics(&self, waiting: Waiting) -> Result<NextStep, Refusal> {
        self.require_metrics()?;
        Ok(NextStep::Wait(waiting))
    }

    /// Lets the predecessors of working droplets leave. Where one has to stay, both do, unless that
    /// exceeds the maximum.
    fn hand_over(&self, new: &[&Member]) -> Result<NextStep, Refusal> {
        let (observation, mut pairs) = (self.observation, Vec::new());
        for &new in new {
            match new.replaces.and_then(|id| observation.member(id)) {
                Some(old) if is_replaceable(old, self.spec) => pairs.push((new, old)),
                Some(old) if observation.base == new.replaces && self.must_retire_base() => {
                    self.check_base_can_leave()?;
                    let is_spare =
                        !old.serves() || observation.can_spare(old.droplet.id, self.policy.min);
                    return if is_spare {
                        Ok(NextStep::Do(StepAction::RetireBase))
                    } else {
                        self.fill_minimum(new)
                    };
                }
                _ if observation.count() > self.policy.max => pairs.push((new, new)),
                _ => return Ok(NextStep::Do(StepAction::Keep(vec![new.droplet.id]))),
            }
        }
        self.settle(pairs, StepAction::Remove)
    }

    /// Removes the second droplet of each pair, as far as the minimum allows. The first one is the
    /// new droplet.
    fn settle<'m>(
        &self,
        pairs: impl IntoIterator<Item = (&'m Member, &'m Member)>,
        remove: fn(Vec<DropletId>) -> StepAction,
    ) -> Result<NextStep, Refusal> {
        let (mut removed, mut needed) = (BTreeSet::new(), None);
        for (new, leaving) in pairs {
            if !is_removable(leaving, self.spec) || !(leaving.is_off() || leaving.attached) {
                return Ok(NextStep::Do(StepAction::Keep(vec![new.droplet.id])));
            }
            let is_added = removed.insert(leaving.droplet.id);
            if is_added
                && leaving.serves()
                && !self.observation.can_spare_all(&removed, self.policy.min)
            {
                removed.remove(&leaving.droplet.id);
                needed = Some(new);
            }
        }
        match needed.filter(|_| removed.is_empty()) {
            Some(new) => self.fill_minimum(new),
            None => Ok(NextStep::Do(remove(removed.into_iter().collect()))),
        }
    }

    /// In a cluster below its minimum, a new droplet fills the gap, and the old one gets another
    /// successor.
    fn fill_minimum(&self, new: &Member) -> Result<NextStep, Refusal> {
        let Policy { min, max, .. } = *self.policy;
        if self.observation.serving().count() > min || self.observation.count() > max {
            return Err(Refusal::AtMinimum { min });
        }
        Ok(NextStep::Do(StepAction::Keep(vec![new.droplet.id])))
    }

    /// Refuses a step that would fail like the last ones.
    fn check_backoff(&self, step: &NextStep) -> Result<(), Refusal> {
        use FailureClass::{Api, Boot, Health, Limit, Refused};
        let (NextStep::Do(action), Some(backoff)) =
            (step, self.observation.release_backoffs.last())
        else {
            return Ok(());
        };
        let (Backoff { failures, class, .. }, now) = (*backoff, self.observation.at);
        let is_addition = matches!(action, StepAction::Add { .. });
        // Requests that are refused cost nothing, unlike droplets that fail.
        if is_addition && failures >= MAX_FAILURES && !matches!(class, Api | Limit | Refused) {
            return Err(NotReleased::GaveUp { failures, class }.into());
        }
        let applies = is_addition || !matches!(class, Boot | Health | Limit);
        let remaining = backoff
            .remaining(now)
            .filter(|_| applies && !backoff.ends_too_late(now, self.spec.timing.backoff_max));
        remaining.map_or(Ok(()), |remaining| Err(backing_off(backoff, remaining)))
    }
}
