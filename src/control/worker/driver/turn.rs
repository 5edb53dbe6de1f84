//! Waits between the steps of a series, without the lock, so that any machine can scale up.

use std::sync::Arc;

use tokio::time::Instant;

use super::{Driver, DriverError, PATIENCE, unless_stopped};
use crate::control::next::{
    BlockReason, Goal, Obstacle, Overload, Purpose, RollingStep, Turn, turn,
};
use crate::control::worker::controller::evaluation::Evaluation;
use crate::model::cluster::{DropletId, Metric, Observation};
use crate::model::policy::rule::target::is_saturated;
use crate::util::text::capitalize;

/// The number of refresh intervals within which autoscaling notices that the lock is free, and
/// takes it if it needs to.
pub(crate) const REFRESHES_FOR_AUTOSCALING: u32 = 2;

impl Driver<'_> {
    /// Leaves the lock free for a while after a step, so that autoscaling can act. The machine that
    /// autoscales may see a need to scale that this machine cannot see, because it has live samples
    /// or different targets.
    pub(crate) async fn yield_to_autoscaling(&mut self) -> Result<(), DriverError> {
        let Some(observation) = self.observation.clone() else { return Ok(()) };
        let Some(scaler) = observation.scaled_by() else { return Ok(()) };
        (self.say)(&format!("Giving autoscaling on {} time to act", scaler.host).into());
        let interval = observation.refresh_interval(self.controller.spec.timing.poll);
        self.sleep(interval * REFRESHES_FOR_AUTOSCALING).await
    }

    /// Waits until the cluster can spare these droplets, and returns the cluster at that time.
    pub(crate) async fn wait_for_turn(
        &mut self,
        droplets: &[DropletId],
        purpose: Purpose,
    ) -> Result<Arc<Observation>, DriverError> {
        let mut grown_at = Instant::now();
        let mut most_serving = 0;
        let mut last_overload = None;
        let step = RollingStep { droplets, purpose, previous_at: self.last_step_at };

        loop {
            let evaluation = self.evaluate_when_idle().await?;
            if evaluation.decision.serving > most_serving {
                most_serving = evaluation.decision.serving;
                grown_at = Instant::now();
            }

            let spec = Arc::clone(&self.controller.spec);
            let situation = evaluation.situation(&spec);
            let verdict = turn(step, &evaluation.decision, situation, &self.controller.policy);
            let text = match verdict {
                Turn::Go => return Ok(evaluation.observation),
                Turn::Tight(warning) => {
                    self.warn_of_load(&warning);
                    return Ok(evaluation.observation);
                }
                Turn::Stop(overload) => return Err(overloaded(overload)),
                Turn::Unmeasured if last_overload.is_none() => {
                    self.remark("Metrics are missing, so an overload may go unnoticed");
                    return Ok(evaluation.observation);
                }
                // After an overload, missing metrics are no evidence that it has ended.
                Turn::Unmeasured | Turn::AwaitSamples => {
                    "Waiting for new samples of the load".to_owned()
                }
                Turn::AwaitSettling(load) => {
                    last_overload = Some(load);
                    "The cluster seems too busy to spare a droplet. Waiting for the load to settle"
                        .to_owned()
                }
                Turn::AwaitScaleUp { host, load } => {
                    last_overload = load;
                    format!("Waiting for autoscaling on {host} to scale up first")
                }
            };

            // The timeout restarts whenever the cluster grows.
            if grown_at.elapsed() >= PATIENCE + self.controller.policy.scaling_interval {
                let Some(load) = last_overload else { return Ok(evaluation.observation) };
                let overload = Overload::new(load, Obstacle::Overdue, droplets, situation);
                return Err(overloaded(overload));
            }
            self.report_once(&text, &text);
            self.sleep(evaluation.observation.refresh_interval(spec.timing.poll)).await?;
        }
    }

    /// Warns about the load once per series. The text would otherwise repeat at each step, with
    /// slightly different numbers.
    fn warn_of_load(&mut self, warning: &str) {
        if !self.has_warned_of_load {
            self.has_warned_of_load = true;
            self.remark(capitalize(warning));
        }
    }

    pub(super) async fn evaluate_when_idle(&mut self) -> Result<Evaluation, DriverError> {
        let mut failing_since = None;
        loop {
            let (end, _operations) = self.pursue(&Goal::IdleOrArrival).await;
            end?;

            // Read the CPU metric even if the policy does not use it. Load estimates need its
            // history, which also shows how many droplets have shared the load.
            if self.controller.spec.has_load_balancer() {
                self.controller.observer.add_essential(Metric::Cpu);
            }
            match unless_stopped(&self.wait_token(), self.controller.evaluate()).await? {
                Ok(evaluation) if evaluation.observation.lock().is_none() => {
                    let observation = &evaluation.observation;
                    // New clones are waiting to be put into service, and no other machine has done
                    // that yet.
                    if observation.is_arrival_due() {
                        let clones =
                            observation.next_to_recover().iter().map(|it| it.droplet.id).collect();
                        self.finish_earlier_additions(clones).await?;
                        continue;
                    }
                    // Read the server errors too, because only they show whether a saturated CPU
                    // means an overload or something harmless, such as a backup job.
                    if has_full_droplet(&evaluation.observation)
                        && self.controller.observer.add_shown(Metric::Errors)
                    {
                        continue;
                    }
                    self.observation = Some(Arc::clone(&evaluation.observation));
                    return Ok(evaluation);
                }
                Ok(_) => self.sleep(self.controller.spec.timing.step_poll).await?,
                Err(error) => {
                    // Use a separate timer, because the successful read at the top of this loop
                    // resets `unread_since`.
                    super::check_patience(&mut failing_since, error.explain().into())?;
                    self.wait_after_error(error).await?;
                }
            }
        }
    }
}

fn has_full_droplet(observation: &Observation) -> bool {
    let mut readings = observation.serving().filter_map(|it| it.readings.get(&Metric::Cpu));
    observation.load_balancer.is_some() && readings.any(|cpu| is_saturated(Metric::Cpu, cpu.value))
}

fn overloaded(overload: Overload) -> DriverError {
    DriverError::Blocked(Box::new(BlockReason::Overloaded(overload)))
}
