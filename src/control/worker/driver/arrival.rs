//! Waits until new clones have entered service or failed. The cluster is not locked during that
//! wait.

use super::steps::require_done;
use super::{Driver, DriverError};
use crate::control::next::Goal;
use crate::control::scaling::OperationState;
use crate::model::cluster::DropletId;

impl Driver<'_> {
    /// Waits for the clones that were still starting when a scale-up ended, and updates the
    /// scale-up's `state` with their outcome.
    pub async fn finish_addition(&mut self, state: &mut OperationState) -> Result<(), DriverError> {
        let clones = state.on_their_way();
        if clones.is_empty() {
            return Ok(());
        }

        let later = self.follow_arrivals(clones).await?;
        if let Some(observation) = &self.observation {
            state.conclude_addition(later, observation);
        }
        Ok(())
    }

    /// Waits for the clones of earlier scale-ups. A clone that fails is reported, but is not an
    /// error of this call.
    pub(crate) async fn finish_earlier_additions(
        &mut self,
        clones: Vec<DropletId>,
    ) -> Result<(), DriverError> {
        for operation in self.follow_arrivals(clones).await? {
            if operation.on_their_way().is_empty()
                && let Some(outcome) = &operation.outcome
            {
                self.remark(outcome.text());
            }
        }
        Ok(())
    }

    async fn follow_arrivals(
        &mut self,
        clones: Vec<DropletId>,
    ) -> Result<Vec<OperationState>, DriverError> {
        let (end, mut operations) = self.pursue(&Goal::Arrival(clones)).await;
        end?;

        operations.retain(|operation| !operation.was_refused_at_start());
        // If the last operation has no droplets, it has failed before it could work on any clone,
        // and the wait has ended early. Return that failure.
        if let Some(last) = operations.last()
            && last.droplets().next().is_none()
        {
            require_done(last)?;
        }
        Ok(operations)
    }
}
