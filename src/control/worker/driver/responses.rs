//! Waits after an operation until the load balancer's responses show whether that operation has
//! broken a droplet. Only then may the next operation start.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

use super::{Driver, DriverError, unless_overdue, unless_stopped};
use crate::control::scaling::{
    Occasion, OperationState, Outcome, Reading, ResponseWatch, ServerErrors,
};
use crate::model::cluster::{Advice, Message, Observation, ToAdvice, start_sentence};

/// The longest time to spend reading the load balancer's responses after a scale-up, because that
/// read delays the scale-up's result.
const LONGEST_READ_AFTER_ADDITION: Duration = Duration::from_secs(10);

impl Driver<'_> {
    /// Fails if server errors have risen with the droplets that an operation has put into service.
    pub(crate) async fn watch_responses(
        &mut self,
        watch: &mut ResponseWatch,
        operation: &OperationState,
    ) -> Result<(), DriverError> {
        let Some(observation) = self.observation.clone() else { return Ok(()) };
        if !watch.start(operation, &observation, self.controller.cloud.clock().now()) {
            return Ok(());
        }

        let end = Box::pin(self.wait_for_responses(watch, &observation)).await;
        // If the check has failed, report an earlier rise in errors even if the newest sample is
        // fine. The errors may only have stopped because the broken droplet has left the load
        // balancer.
        let has_failed_for_rise = end.is_err() && watch.has_seen_rise();
        self.server_errors =
            Some(if has_failed_for_rise { ServerErrors::Risen } else { watch.server_errors() });
        if let Err(error @ (DriverError::Stopped | DriverError::GaveUp(_))) = &end {
            let current = self.read_for_result().await;
            let why = error.describe();
            if let Some(message) = watch.describe_early_end(&why, &observation, current.as_deref())
            {
                return Err(DriverError::ErrorsRose(message));
            }
        }
        end
    }

    /// Reads the responses once after a scale-up, and describes any rise in errors. This neither
    /// waits nor fails, because an overload also causes errors, and the next scale-up must not be
    /// held up.
    pub(crate) async fn find_rise_with_addition(
        &mut self,
        addition: &OperationState,
    ) -> Option<Message> {
        let mut watch = ResponseWatch::new(Occasion::Addition);
        let stop = self.wait_token();
        let read = async {
            let observation = self.controller.observer.read().await.ok()?;
            if !watch.start(addition, &observation, self.controller.cloud.clock().now()) {
                return None;
            }
            watch.read(&self.controller.observer, &observation, &self.controller.spec.timing).await;
            watch.describe_rise_with_addition(&observation)
        };
        let rise =
            unless_stopped(&stop, timeout(LONGEST_READ_AFTER_ADDITION, Box::pin(read))).await;
        self.server_errors = Some(watch.server_errors());
        rise.ok()?.ok()?
    }

    async fn wait_for_responses(
        &mut self,
        watch: &mut ResponseWatch,
        observation: &Observation,
    ) -> Result<(), DriverError> {
        let mut awaited = None;
        loop {
            let mut reading = self.read_responses(watch, observation).await?;
            let may_be_outdated = awaited.is_some() && reading == Reading::Fine;
            if may_be_outdated || matches!(reading, Reading::Unknown | Reading::Untested) {
                // `require_still_serving` can take long, because it waits out an API outage. So
                // read the responses again afterwards, to get the newest samples.
                self.require_still_serving(watch).await?;
                if !watch.has_droplets() {
                    return Ok(());
                }
                reading = self.read_responses(watch, observation).await?;
            }

            match reading {
                Reading::Fine | Reading::Unknown => {
                    if let Some(remark) = watch.server_errors().remark() {
                        self.report_once("unknown", start_sentence(remark, Some(observation)));
                    }
                    return Ok(());
                }
                Reading::Untested => {
                    return Err(DriverError::StepFailed(Outcome::Failed(
                        watch.describe_untested().into(),
                    )));
                }
                Reading::Failed => {
                    let current = self.read_for_result().await;
                    let message = watch.describe_failure(observation, current.as_deref());
                    return Err(DriverError::ErrorsRose(message));
                }
                Reading::AwaitsSample | Reading::AwaitsEndOfRise => {}
            }
            // Report each kind of wait once, although the error rate in its message changes with
            // each sample.
            if awaited.replace(reading) != Some(reading) {
                (self.say)(
                    &Advice::from(watch.describe_wait(observation))
                        .into_sentence(Some(observation)),
                );
            }
            self.sleep(ResponseWatch::interval(&self.controller.spec.timing)).await?;
        }
    }

    async fn read_responses(
        &mut self,
        watch: &mut ResponseWatch,
        observation: &Observation,
    ) -> Result<Reading, DriverError> {
        let timing = &self.controller.spec.timing;
        unless_stopped(
            &self.wait_token(),
            watch.read(&self.controller.observer, observation, timing),
        )
        .await
    }

    /// Reads the cluster once, even after a stop, so that the final message can give the state of
    /// each droplet.
    async fn read_for_result(&mut self) -> Option<Arc<Observation>> {
        let request = Box::pin(self.controller.observer.read_with_health_if_possible());
        let current = Arc::new(unless_overdue(&self.stop.now, request).await?.ok()?);
        self.observation = Some(Arc::clone(&current));
        Some(current)
    }

    async fn require_still_serving(
        &mut self,
        watch: &mut ResponseWatch,
    ) -> Result<(), DriverError> {
        let current = loop {
            let stop = self.wait_token();
            let request = Box::pin(self.controller.observer.read_with_health_if_possible());
            let read = unless_stopped(&stop, request).await?;
            if let Some(current) = self.accept(read).await? {
                break current;
            }
        };
        for droplet in watch.skip_removed(&current) {
            self.remark(format!("{} was removed, and the series goes on without it", droplet.name));
        }
        match watch.describe_departure(&current) {
            None => Ok(()),
            Some(message) if watch.has_seen_rise() => Err(DriverError::ErrorsRose(message)),
            Some(message) => {
                Err(DriverError::StepFailed(Outcome::Failed(message.to_advice().into())))
            }
        }
    }
}
