//! Adds a clone that keeps the minimum during a series, and removes it after a success. No tag
//! marks the clone as temporary, so after a failure or a kill it is an ordinary one, which
//! autoscaling may remove.

use crate::control::next::Purpose;
use crate::control::scaling::{Change, Operation, OperationState, Selection};
use crate::control::worker::driver::replacement::StepSink;
use crate::control::worker::driver::steps::require_done;
use crate::control::worker::driver::{Driver, DriverError};
use crate::model::cluster::{Advice, DropletId, Message, advise};
use crate::util::advice;

/// A clone that was added for one series.
#[derive(Debug, Clone)]
pub struct TemporaryClone {
    pub id: DropletId,
    pub name: String,
    fate: Fate,
}

#[derive(Debug, Clone)]
enum Fate {
    /// The series has not succeeded, so the cluster may still need the clone.
    Kept,
    /// The series has succeeded, but the removal has not, for this reason.
    NotRemoved(Advice),
    Removed,
}

impl TemporaryClone {
    /// Returns the clone that a successful scale-up has added. Returns `None` for a failed
    /// scale-up, whose own result reports any clone that it has left behind.
    fn of(addition: &OperationState) -> Option<Self> {
        require_done(addition).ok()?;
        let clone = addition.clones.first()?;
        Some(Self { id: clone.droplet?, name: clone.name.clone()?, fate: Fate::Kept })
    }

    pub fn is_removed(&self) -> bool {
        matches!(self.fate, Fate::Removed)
    }

    /// Says what has become of the clone.
    pub fn describe(&self) -> Message {
        let name = &self.name;
        let state = match &self.fate {
            Fate::Removed => return format!("The temporary clone {name} was removed").into(),
            Fate::Kept => advise!("The temporary clone {name} stays as an ordinary clone"),
            Fate::NotRemoved(why) => advise!("The temporary clone {name} was not removed: {}", why),
        };
        // Use the ID, because a later clone can get the same name.
        let removal = advice::command(["down", &self.id.to_string()]);
        Message::new(state).and(advise!("To remove it later, run {}", removal))
    }
}

impl Driver<'_> {
    /// Adds a clone, and waits until it works. `clone` is set as soon as it is in service.
    pub async fn add_temporary_clone(
        &mut self,
        clone: &mut Option<TemporaryClone>,
    ) -> Result<(), DriverError> {
        let mut operations = Vec::new();
        let end = self.add_clones(1, &mut operations).await;
        *clone = operations.last().and_then(TemporaryClone::of);
        end.map(drop)
    }

    /// Removes the temporary clone, unless the cluster now needs it. The series has already
    /// succeeded, so a failed removal is stored in `clone` instead of returned as an error.
    pub async fn remove_temporary_clone(
        &mut self,
        clone: &mut TemporaryClone,
        begin: StepSink<'_>,
    ) {
        clone.fate = match Box::pin(self.remove_if_spare(clone.id, begin)).await {
            Ok(()) => Fate::Removed,
            Err(obstacle) => Fate::NotRemoved(obstacle.describe()),
        };
    }

    async fn remove_if_spare(
        &mut self,
        id: DropletId,
        begin: StepSink<'_>,
    ) -> Result<(), DriverError> {
        let removal = Operation::requested(Change::Down(Selection::Droplets(vec![id])));
        let mut attempts = 0;
        loop {
            let observation = self.wait_for_turn(&[id], Purpose::RemoveReplaced).await?;
            if observation.member(id).is_none() {
                return Ok(());
            }
            if attempts == 0 {
                begin(&self.plan_step(&removal, &observation)?);
            }
            if let Some(state) = self.try_step(&removal, &observation, &mut attempts).await? {
                return require_done(&state);
            }
        }
    }
}
