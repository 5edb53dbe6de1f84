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
        if let Err(error @ (DriverError::Stopped | DriverError::GaveUp(_))) = &end
            && let Some(message) = watch.describe_early_end(&error.describe(), &observation)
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
        let mut has_waited = false;
        loop {
            let mut reading = self.read_responses(watch, observation).await?;
            let may_be_outdated = has_waited && reading == Reading::Fine;
            if may_be_outdated || matches!(reading, Reading::Unknown(_)) {
                // This outlasts an outage of the API, after which there are further samples.
                self.require_still_serving(watch).await?;
                reading = self.read_responses(watch, observation).await?;
            }

            match reading {
                Reading::Fine => return Ok(()),
                Reading::Unknown(remark) => {
                    self.remark(&start_sentence(&remark, Some(observation)));
                    return Ok(());
                }
                Reading::Failed(message) => return Err(DriverError::ErrorsRose(message)),
                Reading::Waiting(text) => {
                    // The share of errors changes with each sample, which is no reason to repeat it.
                    let topic = if watch.shares().is_some() { "errors" } else { "responses" };
                    self.report_once(topic, &start_sentence(&text, Some(observation)));
                }
            }
            self.sleep(ResponseWatch::interval(&self.controller.spec.timing)).await?;
            has_waited = true;
        }
    }

    async fn read_responses(
        &mut self,
        watch: &mut ResponseWatch,
        observation: &Observation,
    ) -> Result<Reading, DriverError> {
        let timing = &self.controller.spec.timing;
        unless_stopped(&self.stop, watch.read(&self.controller.observer, observation, timing)).await
    }

    async fn require_still_serving(&mut self, watch: &ResponseWatch) -> Result<(), DriverError> {
        let current = loop {
            let request = Box::pin(self.controller.observer.read_with_health_if_possible());
            let read = unless_stopped(&self.stop, request).await?;
            if let Some(current) = self.accept(read).await? {
                break current;
            }
        };
        match watch.describe_departure(&current) {
            None => Ok(()),
            Some(message) if watch.shares().is_some() => Err(DriverError::ErrorsRose(message)),
            Some(message) => Err(DriverError::StepFailed(Outcome::Failed(message.to_string()))),
        }
    }
}
