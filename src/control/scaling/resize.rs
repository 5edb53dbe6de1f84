//! A number of droplets that a person has confirmed. It waits until an operation has locked the
//! cluster and takes it. Until that moment, the person can change or withdraw it.

use tokio::sync::watch;

use super::result::{OperationError, Outdated};
use super::run::Run;
use super::{Change, Operation, Origin, Plan, PlanOptions, Selection};
use crate::model::cluster::{Observation, TemporaryLimits};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resize {
    /// The size of the cluster afterwards.
    pub count: usize,
    /// The most clones that may be added, or exactly the clones that may be deleted.
    pub change: Change,
    /// Temporary limits that keep autoscaling from undoing the resize. They are written when the
    /// addition starts.
    pub keep: Option<TemporaryLimits>,
}

impl Resize {
    pub(crate) fn operation(&self) -> Operation {
        Operation { change: self.change.clone(), origin: Origin::Resize(Box::new(self.clone())) }
    }

    pub(crate) fn is_addition(&self) -> bool {
        matches!(self.change, Change::Up(_))
    }

    /// Returns the change that leads from the current cluster to the confirmed number. Fails if
    /// that would be more than the person has confirmed.
    fn remaining_change(&self, observation: &Observation) -> Result<Change, Outdated> {
        let size = observation.count_planned();
        match &self.change {
            Change::Up(_) if size >= self.count => Err(Outdated::Reached { size }),
            Change::Up(confirmed) if size + confirmed >= self.count => {
                Ok(Change::Up(self.count - size))
            }
            Change::Down(Selection::Droplets(ids)) if size == self.count + ids.len() => {
                Ok(self.change.clone())
            }
            _ => Err(Outdated::Missed { size }),
        }
    }
}

/// The place where a resize waits. The control loop shares it with its running operation.
#[derive(Clone, Default)]
pub(crate) struct WaitingResize(watch::Sender<Option<Resize>>);

impl WaitingResize {
    pub fn get(&self) -> Option<Resize> {
        self.0.borrow().clone()
    }

    /// Returns the resize that was waiting before.
    pub fn replace(&self, resize: Option<Resize>) -> Option<Resize> {
        self.0.send_replace(resize)
    }

    /// Removes this resize. Returns false if it was changed or withdrawn meanwhile.
    pub fn take(&self, resize: &Resize) -> bool {
        self.0.send_if_modified(|waiting| {
            let is_unchanged = waiting.as_ref() == Some(resize);
            if is_unchanged {
                *waiting = None;
            }
            is_unchanged
        })
    }

    /// Returns an addition as soon as one is waiting, without taking it.
    pub async fn next_addition(&self) -> Resize {
        let mut changes = self.0.subscribe();
        loop {
            if let Some(resize) = self.get()
                && resize.is_addition()
            {
                return resize;
            }
            // The channel cannot close, because `self` is a sender.
            let _ = changes.changed().await;
        }
    }
}

/// Plans a resize. Refuses if only some of the confirmed clones can be removed, because the person
/// has not confirmed the smaller removal.
pub(super) fn plan_resize(
    run: &Run,
    resize: &Resize,
    observation: &Observation,
) -> Result<Plan, OperationError> {
    let change = resize.remaining_change(observation).map_err(OperationError::Outdated)?;
    let policy = run.policy.in_force(observation);
    let options = PlanOptions { force: true, ..run.plan_options() };
    let plan = change.plan(observation, &run.spec, &policy, options)?;

    if !resize.is_addition()
        && let Some(limit) = plan.limit
    {
        return Err(limit.into());
    }
    Ok(plan)
}

/// Returns the final plan of a scale-up or scale-down, planned again if a person has confirmed a
/// number of droplets. Call it directly before the work on the droplets starts, because the person
/// can no longer withdraw a resize afterwards.
pub(super) fn commit_to(
    run: &Run,
    plan: Plan,
    observation: &Observation,
) -> Result<Plan, OperationError> {
    if let Some(count) = run.operation.required_count() {
        let resize = Resize { count, change: run.operation.change.clone(), keep: None };
        return plan_resize(run, &resize, observation);
    }

    let Origin::Resize(resize) = &run.operation.origin else { return Ok(plan) };
    let plan = plan_resize(run, resize, observation)?;
    if !run.handle.resize.take(resize) {
        return Err(OperationError::Outdated(Outdated::Withdrawn));
    }
    Ok(plan)
}
