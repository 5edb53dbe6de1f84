//! Waits between two operations until the responses show whether the first one has broken a droplet.

use super::{Driver, DriverError, unless_stopped};
use crate::control::scaling::{OperationState, Outcome, Reading, ResponseWatch};
use crate::model::cluster::{Observation, start_sentence};

impl Driver<'_> {
    /// Fails if server errors have risen with the droplets that an operation has put into service.
    pub async fn watch_responses(
        &mut self,
        watch: &mut ResponseWatch,
        operation: &OperationState,
    ) -> Result<(), DriverError> {
        let Some(observation) = self.observation.clone() else { return Ok(()) };
        if !watch.start(operation, &observation, self.controller.cloud.clock().now()) {
            return Ok(());
        }

        let end = Box::pin(self.wait_for_responses(watch, &observation)).await;
        if end == Err(DriverError::Stopped)
            && let Some(message) = watch.describe_interruption(&observation)
        {
            return Err(DriverError::ErrorsRose(message));
        }
        end
    }

    async fn wait_for_responses(
        &mut self,
        watch: &mut ResponseWatch,
        observation: &Observation,
    ) -> Result<(), DriverError> {
        let timing = self.controller.spec.timing.clone();
        let mut has_waited = false;
        let result = loop {
            let read = watch.read(&self.controller.observer, observation, &timing);
            match unless_stopped(&self.stop, read).await? {
                Reading::Waiting(text) => {
                    // The share of errors changes with each sample, which is no reason to repeat it.
                    let topic = if watch.shares().is_some() { "errors" } else { "responses" };
                    self.report_once(topic, &start_sentence(&text, Some(observation)));
                }
                Reading::Fine => break Ok(()),
                Reading::Unknown(remark) => {
                    self.remark(&start_sentence(&remark, Some(observation)));
                    break Ok(());
                }
                Reading::Failed(message) => break Err(DriverError::ErrorsRose(message)),
            }
            self.sleep(ResponseWatch::interval(&timing)).await?;
            has_waited = true;
        };

        if has_waited {
            self.require_still_serving(watch).await?;
        }
        result
    }

    async fn require_still_serving(&mut self, watch: &ResponseWatch) -> Result<(), DriverError> {
        let current = self.read_current_droplets().await?;
        match watch.describe_departure(&current) {
            None => Ok(()),
            Some(message) if watch.shares().is_some() => Err(DriverError::ErrorsRose(message)),
            Some(message) => Err(DriverError::StepFailed(Outcome::Failed(message.to_string()))),
        }
    }
}
