//! Replaces one clone with two operations: a scale-up, and then a scale-down of the old clone. No
//! tag links the two, so both clones remain if the process is killed between them.
//!
//! If server errors rise with the new clone, the scale-down removes the new clone instead. If the
//! old clone was detached, the user may have confirmed only the scale-down.

use std::sync::Arc;

use super::busy::LONGEST_WAIT;
use super::rivals::Precedence;
use super::steps::require_done;
use super::{Driver, DriverError};
use crate::control::next::{Goal, Purpose};
use crate::control::scaling::{
    Change, Kind, Occasion, Operation, OperationState, Outcome, Plan, PlanOptions,
    ReplacementOrder, ReplacementPlan, ResponseWatch, Selection, is_out_and_unneeded,
};
use crate::control::worker::controller::evaluation::Evaluation;
use crate::io::cloud::{Cloud, CloudError};
use crate::model::cluster::{
    Advice, DETACHED_TAG, Droplet, DropletId, Member, Message, Observation, PROTECT_TAG, Role,
    ToAdvice, advise, format_duration,
};
use crate::model::policy::Policy;
use crate::util::advice::{self, ShellCommand, dropscale};

/// Receives the plan of each step when the step starts.
pub(crate) type StepSink<'a> = &'a (dyn Fn(&Plan) + Sync);

/// The progress of a replacement.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
pub struct Replacement {
    pub droplet: Droplet,
    /// Whether the confirmed plan removes the old clone before the new one is added.
    pub(crate) may_remove_first: bool,
    /// Whether a person has confirmed the deletion although `detach` has protected the clone.
    pub may_end_protection: bool,
    /// Whether the confirmed plan adds no clone.
    pub only_deletes: bool,
    has_ended_protection: bool,
    /// Whether the new clone has failed the check for server errors after the old clone was already
    /// removed.
    has_failed_late_test: bool,
    /// The new clone. It is set once the clone passes its health check, and cleared if the clone is
    /// removed again.
    pub added: Option<Droplet>,
    fate: Fate,
    pub(crate) operations: Vec<OperationState>,
    /// Whether an operation was left unfinished, which recovery will continue.
    is_step_unfinished: bool,
}

/// What has become of the clone that is replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    Present,
    /// The clone was detached when its deletion was confirmed, but someone has attached it again
    /// since.
    PutBack,
    /// The old clone stays, because the load balancer's responses have not shown that the new clone
    /// works.
    Kept,
    /// The old clone stays, and the new clone was removed again because server errors rose after it
    /// was added.
    Preferred,
    Removed,
    /// Another replacement of the same clone has removed it.
    RemovedByRival,
}

impl Replacement {
    pub fn new(droplet: Droplet, may_remove_first: bool) -> Self {
        Self {
            droplet,
            may_remove_first,
            may_end_protection: false,
            only_deletes: false,
            has_ended_protection: false,
            has_failed_late_test: false,
            added: None,
            fate: Fate::Present,
            operations: Vec::new(),
            is_step_unfinished: false,
        }
    }

    pub fn is_removed(&self) -> bool {
        self.fate == Fate::Removed
    }

    pub(crate) fn is_undone(&self) -> bool {
        self.fate == Fate::Preferred
    }

    /// Refuses if the user has confirmed the deletion of a detached clone, and that clone has been
    /// attached again since.
    fn require_still_out(&mut self, clone: &Droplet) -> Result<(), DriverError> {
        if !self.may_end_protection || clone.has_tag(DETACHED_TAG) {
            return Ok(());
        }
        self.fate = Fate::PutBack;
        Err(refused(format!("{} was put back meanwhile", clone.name)))
    }

    /// Refuses if the user's confirmation no longer applies: the detached clone was attached again,
    /// or a clone that was only to be deleted may now be needed.
    fn check_consent(
        &mut self,
        observation: &Observation,
        policy: &Policy,
    ) -> Result<(), DriverError> {
        let Some(clone) = observation.droplet(self.droplet.id) else { return Ok(()) };
        self.require_still_out(clone)?;
        if self.only_deletes && !is_out_and_unneeded(clone.id, observation, policy) {
            let text =
                format!("the cluster may no longer have enough droplets without {}", clone.name);
            return Err(refused(text));
        }
        Ok(())
    }

    /// Describes what has become of both clones, and how the user can finish the replacement.
    pub(crate) fn describe(&self, observation: Option<&Observation>) -> Message {
        let old = &self.droplet.name;
        if self.fate == Fate::RemovedByRival {
            return format!("another command replaces {old}, so this one changed nothing").into();
        }
        if let Some(observation) = observation
            && self.has_lost_old_clone(observation)
        {
            return self.describe_loss(observation);
        }
        let (state, remedy) = match (&self.added, self.is_removed()) {
            (Some(new), true) if self.has_failed_late_test => {
                let state = format!("{old} is gone, and the new clone may not work");
                let detach = advice::command(["detach", &new.id.to_string()]);
                (state, advise!("To take it out, run {}", detach))
            }
            (Some(new), true) => return format!("{old} was replaced by {}", new.name).into(),
            (None, true) if self.only_deletes => return format!("{old} was deleted").into(),
            (None, false) if self.is_undone() => {
                return format!("{old} stays, and the new clone was removed again").into();
            }
            (None, false) if self.has_ended_protection => {
                return format!("{old} was not removed, but is no longer protected").into();
            }
            (None, false) => return format!("{old} was not removed").into(),
            // Do not advise removing the old clone, because someone has just attached it again.
            (Some(new), false) if self.fate == Fate::PutBack => {
                return format!("{} was added, and {old} stays", new.name).into();
            }
            (Some(new), false) if self.fate == Fate::Kept => {
                let state = format!("{} was added, and {old} stays", new.name);
                let remedy = advise!(
                    "If {} works, run {}. Otherwise, run {}",
                    new.name,
                    removal_command(&self.droplet),
                    removal_command(new)
                );
                let is_in_service =
                    |it: &Observation| it.member(new.id).is_some_and(Member::is_in_rotation);
                if !observation.is_some_and(is_in_service) {
                    return format!("{old} stays").into();
                }
                (state, remedy)
            }
            (Some(new), false) => {
                let state = format!("{} was added, but {old} is still there", new.name);
                (state, advise!("To remove it, run {}", removal_command(&self.droplet)))
            }
            (None, true) => {
                let state = format!("{old} was removed, but no clone serves in its place yet");
                (state, advise!("To add one, run {}", dropscale("up")))
            }
        };
        if self.is_step_unfinished { state.into() } else { Message::new(state).and(remedy) }
    }

    /// Returns true if the old clone should have stayed, but something else has removed it.
    fn has_lost_old_clone(&self, observation: &Observation) -> bool {
        match observation.member(self.droplet.id) {
            None => !self.is_removed(),
            Some(clone) => clone.is_draining() && matches!(self.fate, Fate::Kept | Fate::Preferred),
        }
    }

    fn describe_loss(&self, observation: &Observation) -> Message {
        let old = &self.droplet.name;
        let is_in_service =
            |new: &&Droplet| observation.member(new.id).is_some_and(Member::is_in_rotation);
        let Some(new) = self.added.as_ref().filter(is_in_service) else {
            return format!("{old} is gone").into();
        };
        let detach = observation.command_for("detach", new);
        Message::new(format!("{} was added, and {old} is gone", new.name)).and(advise!(
            "If {} does not work, take it out with {}",
            new.name,
            detach
        ))
    }
}

impl Driver<'_> {
    /// Adds a new clone, and removes the old one only if the new one works. If the limits leave no
    /// room for another clone, the old one is removed first, provided that the user has confirmed
    /// that.
    pub async fn replace_clone(
        &mut self,
        replacement: &mut Replacement,
        begin: StepSink<'_>,
    ) -> Result<(), DriverError> {
        let end = Box::pin(self.run_replacement(replacement, begin)).await;

        let has_failed = |state: &OperationState| require_done(state).is_err();
        let was_cut_short =
            self.stop.now.is_cancelled() && replacement.operations.last().is_some_and(has_failed);
        let shows_work = self
            .observation
            .as_ref()
            .is_some_and(|observation| observation.members.iter().any(Member::is_unfinished));
        replacement.is_step_unfinished = was_cut_short || shows_work;

        let clone = Some(&replacement.droplet);
        end.inspect_err(|error| self.record_failure(Kind::Replacement, clone, error))
    }

    async fn run_replacement(
        &mut self,
        replacement: &mut Replacement,
        begin: StepSink<'_>,
    ) -> Result<(), DriverError> {
        let clone = replacement.droplet.id;
        loop {
            let mut precedence = self.replace_unless_rivalled(replacement, begin).await?;
            if precedence == Precedence::Ours {
                break;
            }
            if precedence == Precedence::Theirs {
                precedence = self.wait_for_rivals(clone, None).await?;
            }
            if precedence == Precedence::Done {
                replacement.fate = Fate::RemovedByRival;
                return Ok(());
            }
        }
        // Wait for the removal after the reservation has ended. A queue worker's jobs can take
        // hours, and no further step needs the reservation.
        self.finish_removal(replacement).await
    }

    async fn replace_unless_rivalled(
        &mut self,
        replacement: &mut Replacement,
        begin: StepSink<'_>,
    ) -> Result<Precedence, DriverError> {
        let clone = replacement.droplet.id;
        let reservation = self.prepare_reservation().await?.on_clone(clone);
        let nonce = reservation.nonce.clone();
        reservation
            .during(async {
                let precedence = self.wait_for_rivals(clone, Some(&nonce)).await?;
                if precedence == Precedence::Ours {
                    let result = self.run_both_steps(replacement, begin).await;
                    self.replaced = None;
                    result?;
                }
                Ok(precedence)
            })
            .await
    }

    async fn run_both_steps(
        &mut self,
        replacement: &mut Replacement,
        begin: StepSink<'_>,
    ) -> Result<(), DriverError> {
        let evaluation = self.evaluate_when_idle().await?;
        // If the old clone was still starting, it may have failed and been removed during that
        // wait.
        let is_gone = evaluation.observation.member(replacement.droplet.id).is_none();
        if is_gone && replacement.droplet.pending().is_some() {
            replacement.fate = Fate::Removed;
            let addition = Operation::requested(Change::Up(1));
            if let Ok(plan) = evaluation.situation(&self.controller.spec).plan(&addition) {
                begin(&plan);
            }
            return self.fill_free_place(replacement).await;
        }

        let plan = self.plan_replacement(replacement, &evaluation).await?;
        if let Some(addition) = &plan.addition {
            self.replaced = Some(replacement.droplet.name.clone());
            if plan.removes_first() {
                begin(&plan.removal);
                self.start_removal(replacement, Purpose::MakeRoom).await?;
                self.finish_removal(replacement).await?;
                begin(addition);
                return self.fill_free_place(replacement).await;
            }
            begin(addition);
            replacement.added = self.add_clones(1, &mut replacement.operations).await?.pop();
            if self.is_serving(replacement.droplet.id) {
                Box::pin(self.test_new_clone(replacement, begin)).await?;
            } else {
                // The old clone does not serve, so remove it before checking for server errors. No
                // capacity is lost, and the old clone may itself be causing errors.
                begin(&plan.removal);
                self.start_removal(replacement, Purpose::RemoveReplaced).await?;
                return Box::pin(self.test_after_removal(replacement)).await;
            }
        }
        begin(&plan.removal);
        self.start_removal(replacement, Purpose::RemoveReplaced).await
    }

    /// Checks whether server errors have risen with the new clone, and fails if the old clone has
    /// to stay. After a lasting rise, the new clone is removed again.
    async fn test_new_clone(
        &mut self,
        replacement: &mut Replacement,
        begin: StepSink<'_>,
    ) -> Result<(), DriverError> {
        let Some(addition) = replacement.operations.last() else { return Ok(()) };
        let mut watch = ResponseWatch::new(Occasion::Replacement);
        let Err(error) = self.watch_responses(&mut watch, addition).await else { return Ok(()) };
        replacement.fate = Fate::Kept;
        if watch.has_rise_lasted()
            && let Err(obstacle) = self.remove_new_clone(replacement, begin).await
        {
            self.remark(advise!("The new clone was not removed: {}", obstacle.describe()));
        }
        Err(error)
    }

    /// Fails unless the load balancer's responses show that the new clone works. The old clone is
    /// already gone, so the new clone stays even after a failure.
    async fn test_after_removal(
        &mut self,
        replacement: &mut Replacement,
    ) -> Result<(), DriverError> {
        let Some(clone) = &replacement.added else { return Ok(()) };
        let is_addition = |state: &&OperationState| state.droplets().any(|id| id == clone.id);
        let Some(addition) = replacement.operations.iter().find(is_addition) else { return Ok(()) };

        let mut watch = ResponseWatch::new(Occasion::Replacement);
        let end = self.watch_responses(&mut watch, addition).await;
        replacement.has_failed_late_test = end.is_err();
        end
    }

    fn is_serving(&self, id: DropletId) -> bool {
        self.observation.as_ref().and_then(|it| it.member(id)).is_some_and(Member::may_serve)
    }

    async fn remove_new_clone(
        &mut self,
        replacement: &mut Replacement,
        begin: StepSink<'_>,
    ) -> Result<(), DriverError> {
        let Some(id) = replacement.added.as_ref().map(|clone| clone.id) else { return Ok(()) };
        let evaluation = self.evaluate_when_idle().await?;
        if !self.is_serving(replacement.droplet.id) {
            return Err(refused(format!("{} no longer serves", replacement.droplet.name)));
        }
        let removal = Operation::requested(Change::Down(Selection::Droplets(vec![id])));
        begin(&evaluation.situation(&self.controller.spec).plan(&removal)?);

        let (end, operations) = self.pursue(&Goal::Discard(id, evaluation.observation.at)).await;
        let result = operations.last().map_or(Ok(()), require_done);
        replacement.operations.extend(operations);
        end.and(result)?;

        replacement.added = None;
        replacement.fate = Fate::Preferred;
        Ok(())
    }

    /// Plans the replacement again, because the cluster may have changed since the confirmation.
    async fn plan_replacement(
        &mut self,
        replacement: &mut Replacement,
        evaluation: &Evaluation,
    ) -> Result<ReplacementPlan, DriverError> {
        let evaluation = self.controller.count_other_droplets(evaluation).await;
        replacement.check_consent(&evaluation.observation, &evaluation.policy)?;
        let plan = ReplacementPlan::of_choice(
            replacement.droplet.id,
            replacement.only_deletes,
            &evaluation.observation,
            &self.controller.spec,
            &evaluation.policy,
            PlanOptions { own: None, force: true },
        );

        let plan = plan.map_err(|why| refused(why.explain(&evaluation.observation)))?;
        if let ReplacementOrder::RemoveFirst(no_room) = &plan.order
            && !replacement.may_remove_first
        {
            return Err(no_room.clone().into());
        }
        if plan.ends_protection && !replacement.may_end_protection {
            return Err(plan.refusal_of_protection().into());
        }
        Ok(plan)
    }

    /// Removes the clone. A queue worker may still be finishing its jobs afterwards.
    async fn start_removal(
        &mut self,
        replacement: &mut Replacement,
        purpose: Purpose,
    ) -> Result<(), DriverError> {
        let id = replacement.droplet.id;
        let operation = Operation::requested(Change::Down(Selection::Droplets(vec![id])));
        let mut attempts = 0;
        loop {
            let observation = self.wait_for_turn(&[id], purpose).await?;
            let is_left_to_us = observation.member(id).is_some_and(|clone| !clone.is_draining());
            if !is_left_to_us {
                return Ok(());
            }

            replacement
                .check_consent(&observation, &self.controller.policy.in_force(&observation))?;
            let is_protected = observation.droplet(id).is_some_and(Droplet::is_protected_by_detach);
            if is_protected && replacement.may_end_protection && !replacement.has_ended_protection {
                self.end_protection(replacement).await?;
                replacement.has_ended_protection = true;
                continue;
            }

            if let Some(state) = self.try_step(&operation, &observation, &mut attempts).await? {
                let result = require_done(&state);
                if result.is_ok() && state.left_finishing().next().is_none() {
                    replacement.fate = Fate::Removed;
                }
                replacement.operations.push(state);
                return result;
            }
        }
    }

    /// Removes the protection that `detach` has added. The clone stays detached, and its removal
    /// still goes through all the usual checks.
    async fn end_protection(&mut self, replacement: &mut Replacement) -> Result<(), DriverError> {
        self.is_current = false;
        let cloud = Arc::clone(self.controller.runner().observer.cloud());
        let failed = |error: CloudError| {
            let text = format!("its protection could not be ended: {error}");
            DriverError::StepFailed(Outcome::Failed(text.into()))
        };

        // Read the droplet itself, because the list may not show yet that someone has attached and
        // protected it again.
        let clone = cloud.droplet(replacement.droplet.id).await.map_err(failed)?;
        replacement.require_still_out(&clone)?;
        if clone.is_protected_by_detach() {
            cloud.untag_droplet(PROTECT_TAG, clone.id).await.map_err(failed)?;
        }
        Ok(())
    }

    async fn finish_removal(&mut self, replacement: &mut Replacement) -> Result<(), DriverError> {
        if replacement.is_removed() {
            return Ok(());
        }
        let id = replacement.droplet.id;
        self.finish_step(vec![id], &mut replacement.operations).await?;

        if self.observation.as_ref().is_none_or(|observation| observation.member(id).is_some()) {
            return Err(refused("the removal was called off".to_owned()));
        }
        replacement.fate = Fate::Removed;
        Ok(())
    }

    /// Adds the new clone after the old one was removed. If autoscaling has already filled the free
    /// place, its clone counts as the replacement.
    async fn fill_free_place(&mut self, replacement: &mut Replacement) -> Result<(), DriverError> {
        let Some(earlier) = self.observation.clone() else { return Err(DriverError::Stopped) };
        let error = match self.add_clones(1, &mut replacement.operations).await {
            Ok(mut clones) => {
                replacement.added = clones.pop();
                return Box::pin(self.test_after_removal(replacement)).await;
            }
            Err(error) => error,
        };

        let was_refused = matches!(error, DriverError::StepFailed(Outcome::Refused(_)));
        if was_refused && let Some(clone) = self.clone_added_since(&earlier) {
            replacement.operations.pop();
            replacement.added = self.wait_until_proven(&[clone]).await?.pop();
            return Ok(());
        }
        Err(error)
    }

    fn clone_added_since(&self, earlier: &Observation) -> Option<DropletId> {
        let members = &self.observation.as_ref()?.members;
        let clones = members.iter().filter(|member| member.role == Role::Clone);
        clones.map(|clone| clone.droplet.id).find(|id| earlier.member(*id).is_none())
    }
}

/// Returns the command that removes a clone. It uses the ID, because a later clone can get the same
/// name.
fn removal_command(clone: &Droplet) -> ShellCommand {
    advice::command(["down", &clone.id.to_string()])
}

fn refused(text: impl Into<Message>) -> DriverError {
    DriverError::StepFailed(Outcome::Refused(text.into()))
}

impl DriverError {
    /// Describes why a series has ended early, for callers that only need a message.
    pub(crate) fn describe(&self) -> Advice {
        match self {
            Self::Blocked(reason) => reason.to_advice(),
            Self::GaveUp(why) => advise!("giving up: {}", why),
            Self::Unauthorized(error) => error.explain().into(),
            Self::StillLocked(lock) => {
                advise!("gave up after waiting for {}: {}", format_duration(LONGEST_WAIT), lock)
            }
            Self::StepFailed(outcome) => outcome.text(),
            Self::ErrorsRose(message) => message.to_advice(),
            Self::Stopped | Self::Interrupted | Self::Abandoned => "interrupted".into(),
        }
    }
}
