//! Both sides of a preemption: the urgent command that requests the lock, and the run of
//! autoscaling that gives it up and resumes afterwards.

use std::mem;

use super::renewed_tag::{RenewedTag, TagKind};
use super::{Driver, DriverError, unless_stopped};
use crate::control::next::{Goal, LockWait, Situation};
use crate::control::scaling::{Change, Kind, Operation, Outcome};
use crate::model::cluster::{Advice, DropletId, Member, Observation, ToAdvice, advise, short_list};
use crate::model::release::droplet_names;
use crate::util::advice::dropscale;

impl Driver<'_> {
    /// Runs an urgent change ahead of autoscaling. Instead of being refused, the change waits for
    /// the lock while autoscaling adds clones. A rollback and `detach` wait during any operation.
    pub(super) async fn go_first(
        &mut self,
        goal: &Goal,
        change: &Change,
    ) -> Result<(), DriverError> {
        let wait = self.ask(goal, |it| LockWait::new(change, it)).await?;
        let is_behind_work = self.ask(goal, |it| it.waits_for_turn(change)).await?;
        if is_behind_work {
            self.wait_for_needed_droplets(goal, change, &wait).await?;
        }

        let may_wait = is_behind_work || change.is_rollback() || change.waits_for_any_lock();
        if !may_wait || !self.ask(goal, |it| it.is_locked_for(goal)).await? {
            self.follow(goal).await?;
            if !self.was_locked_out() {
                return Ok(());
            }
            // Another operation has taken the lock first. Wait for it only if it is one that this
            // change waits for, such as an addition that autoscaling has started since our last
            // read.
            if !may_wait && !self.ask(goal, |it| it.waits_for_turn(change)).await? {
                return Ok(());
            }
        }

        let Some(base) = self.observation.as_ref().and_then(|it| it.base) else { return Ok(()) };
        let kind = TagKind::LockRequest(change.urgency());
        let waiting_tag =
            RenewedTag::new(kind, &self.controller.runner(), base, self.stop.now.clone());
        // Delete the lock request as soon as the change releases the lock, because the request also
        // keeps new clones from joining.
        self.unlocked = waiting_tag.ended.clone();
        waiting_tag.during(self.take_next_turn(goal, wait)).await
    }

    /// Finishes an interrupted `up` after a detach has run ahead of it, because with one droplet
    /// detached, the cluster needs the new clones even more. Any other unfinished addition is only
    /// reported.
    pub(super) async fn finish_passed_addition(&mut self) {
        let Some(result) = self.result_of_detach_before_up() else {
            return self.report_unattended_clones();
        };
        (self.say)(&advise!("{}. Resuming an earlier operation", result));

        // Save the result of the detach and restore it afterwards, because the command reports that
        // result whether or not the recovery succeeds.
        let earlier = mem::take(&mut self.attempts);
        let last_end = self.last_end.take();
        self.is_current = false;
        let _ = self.follow(&Goal::Request(Operation::continuation())).await;
        self.last_end = last_end;

        match mem::replace(&mut self.attempts, earlier).operations.pop() {
            Some(recovery) if !recovery.was_refused_at_start() => {
                self.attempts.operations.insert(0, recovery);
            }
            _ => self.report_unattended_clones(),
        }
    }

    fn result_of_detach_before_up(&self) -> Option<Advice> {
        let [detach] = &self.attempts.operations[..] else { return None };
        let Some(Outcome::Done(result)) = &detach.outcome else { return None };
        let clones = self.observation.as_ref()?.unattended_requested_clones(&self.controller.spec);
        if detach.kind != Kind::Detach || clones.is_empty() {
            return None;
        }
        Some(result.to_advice())
    }

    /// Reports clones whose addition is still unfinished after an urgent change has run ahead of
    /// it, unless a running service will finish them.
    fn report_unattended_clones(&mut self) {
        let Some(observation) = self.observation.clone() else { return };
        let clones: Vec<&Member> =
            observation.members.iter().filter(|clone| clone.is_being_added()).collect();
        if clones.is_empty() || observation.is_attended() {
            return;
        }
        let names = short_list(&clones, |clone| clone.droplet.name.clone());
        self.remark(advise!(
            "The addition of {names} is unfinished. To finish it, run {}",
            dropscale("doctor --fix")
        ));
    }

    /// Waits for the new or returning droplets without which the change would take the cluster
    /// below its minimum.
    async fn wait_for_needed_droplets(
        &mut self,
        goal: &Goal,
        change: &Change,
        wait: &LockWait,
    ) -> Result<(), DriverError> {
        loop {
            let needed = self.ask(goal, |it| it.needed_clones(change)).await?;
            if needed.is_empty() || self.ask(goal, |it| wait.is_over(it)).await? {
                return Ok(());
            }
            let awaited = self.ask(goal, |it| describe_awaited(&needed, it.observation)).await?;
            let text = format!("Waiting for {awaited}, because the minimum needs the droplet");
            self.report_once("minimum", text);

            // Put the clones into service from here, because nothing else will if the service has
            // stopped.
            self.follow(&Goal::Arrival(needed)).await?;
            self.attempts.operations.clear();
            self.pause_before_next_read().await?;

            // Read the health checks too, because a clone only counts towards the minimum once it
            // has passed.
            let read =
                unless_stopped(&self.wait_token(), self.controller.observer.read_with_health())
                    .await?;
            self.is_current = self.accept(read).await?.is_some();
        }
    }

    async fn pause_before_next_read(&mut self) -> Result<(), DriverError> {
        self.is_current = false;
        let step_poll = self.controller.spec.timing.step_poll;
        let interval = |it: &Observation| it.refresh_interval(step_poll);
        self.sleep(self.observation.as_deref().map_or(step_poll, interval)).await
    }

    /// Retries until the change gets the lock. It can take several attempts, because older versions
    /// of dropscale ignore the lock request and may take the lock first.
    async fn take_next_turn(&mut self, goal: &Goal, mut wait: LockWait) -> Result<(), DriverError> {
        loop {
            self.attempts.operations.clear();
            self.is_current = false;
            let text = self.ask(goal, |it| describe_wait(it.observation)).await?;
            self.report_once("lock", text);
            if self.ask(goal, |it| it.is_locked_for(goal)).await? {
                self.ask(goal, |it| wait.check(it)).await??;
            } else {
                self.follow(goal).await?;
                if !self.was_locked_out() {
                    return Ok(());
                }
                self.check_patience("other operations keep taking the lock".into())?;
            }

            self.pause_before_next_read().await?;
        }
    }

    /// Calls `question` with the current state of the cluster. The cluster is only read again if
    /// the last observation is no longer fresh.
    pub(super) async fn ask<T>(
        &mut self,
        goal: &Goal,
        question: impl FnOnce(Situation<'_>) -> T,
    ) -> Result<T, DriverError> {
        loop {
            if let Some(observation) = self.read(goal).await? {
                self.is_current = true;
                let spec = &self.controller.spec;
                let policy = self.controller.policy.in_force(&observation);
                return Ok(question(Situation {
                    observation: &observation,
                    spec,
                    policy: &policy,
                }));
            }
        }
    }

    /// Finishes the clones of a preempted scale-up, and updates that operation's result with their
    /// outcome.
    pub(super) async fn resume_after_preemption(&mut self) -> Result<(), DriverError> {
        let Some(mut addition) = self.attempts.operations.pop() else { return Ok(()) };
        let earlier = mem::take(&mut self.attempts);
        let end = self.follow(&Goal::Resume(addition.on_their_way())).await;

        let mut later = mem::replace(&mut self.attempts, earlier).operations;
        later.retain(|operation| operation.droplets().next().is_some());
        if end.is_ok()
            && let Some(observation) = &self.observation
        {
            addition.conclude_addition(later, observation);
        }
        self.attempts.operations.push(addition);
        end
    }
}

fn describe_awaited(needed: &[DropletId], observation: &Observation) -> String {
    if needed.iter().any(|id| observation.member(*id).is_some_and(Member::is_rolling)) {
        return droplet_names(needed, observation);
    }
    "a new clone".to_owned()
}

fn describe_wait(observation: &Observation) -> String {
    let text = "Waiting for the running operation to step aside, or to end";
    match observation.lock().and_then(|lock| lock.host.as_ref()) {
        Some(host) => format!("{text} (it runs on {host})"),
        None => text.to_owned(),
    }
}
