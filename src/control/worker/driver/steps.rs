//! The steps that series and replacements share.

use tokio::time::Instant;

use super::{Driver, DriverError, unless_stopped};
use crate::control::next::{Goal, Situation, allows_next};
use crate::control::scaling::{Change, Operation, OperationState, Outcome, Plan};
use crate::model::cluster::{
    ClusterSpec, Droplet, DropletId, Health, Member, Nonce, Observation, SeriesPosition,
    UNCHECKED_TAG,
};
use crate::model::policy::Refusal;

/// The maximum number of attempts at a step if other operations keep taking the lock first.
const MAX_ATTEMPTS: u32 = 5;

impl Driver<'_> {
    /// Starts numbering the steps of a series, so that each operation records its position. A
    /// series with a single step is not numbered.
    pub(crate) fn start_counting(&mut self, total: usize, series: &Nonce) {
        if total > 1 {
            let started_at = self.controller.cloud.clock().now();
            let series = series.clone();
            self.position = Some(SeriesPosition { number: 1, total, started_at, series });
        }
    }

    pub(crate) fn count_step(&mut self) {
        if let Some(position) = &mut self.position {
            position.number += 1;
        }
    }

    /// Adds clones, and returns them once they are known to work. The operations that this runs are
    /// appended to `operations`.
    pub async fn add_clones(
        &mut self,
        count: usize,
        operations: &mut Vec<OperationState>,
    ) -> Result<Vec<Droplet>, DriverError> {
        let operation = Operation::requested(Change::Up(count));
        let mut attempts = 0;
        let mut state = loop {
            let observation = self.evaluate_when_idle().await?.observation;
            if let Some(state) = self.try_step(&operation, &observation, &mut attempts).await? {
                break state;
            }
        };
        // Finish the addition even if the series is asked to stop. The clones are already billed,
        // and there may be no other process to put them into service.
        self.is_ending_step = true;
        let end = self.finish_addition(&mut state).await;
        self.is_ending_step = false;
        operations.push(state.clone());
        end?;
        require_done(&state)?;

        let clones: Vec<DropletId> = state.droplets().collect();
        self.wait_until_proven(&clones).await
    }

    /// Waits for work that continues after an operation has ended, such as the jobs of a queue
    /// worker.
    pub(crate) async fn finish_step(
        &mut self,
        droplets: Vec<DropletId>,
        operations: &mut Vec<OperationState>,
    ) -> Result<(), DriverError> {
        let (end, mut later) = self.pursue(&Goal::Finish(droplets)).await;
        later.retain(|state| !state.was_refused_at_start());
        let result = later.last().map_or(Ok(()), require_done);
        operations.extend(later);

        result?;
        end
    }

    /// Waits until new clones are known to work. A scale-up can end before a health check result is
    /// available.
    pub(crate) async fn wait_until_proven(
        &mut self,
        clones: &[DropletId],
    ) -> Result<Vec<Droplet>, DriverError> {
        let started_at = Instant::now();
        loop {
            let stop = self.wait_token();
            let request = Box::pin(self.controller.observer.read_with_health());
            let read = unless_stopped(&stop, request).await?;
            let Some(observation) = self.accept(read).await? else { continue };

            let members: Vec<&Member> =
                clones.iter().filter_map(|id| observation.member(*id)).collect();
            if members.len() < clones.len() {
                return Err(step_failure("the new clone was removed again".to_owned()));
            }
            let spec = &self.controller.spec;
            let observer = &self.controller.observer;
            let works = |it: &Member| is_proven(it, spec) && !observer.is_unsteady(it.droplet.id);
            let Some(unproven) = members.iter().find(|member| !works(member)) else {
                return Ok(members.iter().map(|member| member.droplet.clone()).collect());
            };

            let name = &unproven.droplet.name;
            if started_at.elapsed() >= spec.timing.health_known() {
                return Err(step_failure(format!("{name} was added, but is not known to work")));
            }
            let interval = observation.refresh_interval(spec.timing.poll);
            let text = format!("Waiting for {name} to pass the health check");
            self.report_once(&text, &text);
            self.sleep(interval).await?;
        }
    }

    /// Runs a step, given a fresh observation, and returns the step's last operation. Returns
    /// `None` if another operation took the lock first, in which case the caller should try again.
    pub(crate) async fn try_step(
        &mut self,
        operation: &Operation,
        observation: &Observation,
        attempts: &mut u32,
    ) -> Result<Option<OperationState>, DriverError> {
        let was_possible = self.plan_step(operation, observation).is_ok();
        let state = self.run_step(operation).await?;
        *attempts += 1;

        // If the plan allowed the step but its operation was refused at the start, another
        // operation has taken the lock first.
        let was_overtaken = was_possible && state.was_refused_at_start();
        if !was_overtaken || *attempts == MAX_ATTEMPTS {
            return Ok(Some(state));
        }
        self.yield_to_autoscaling().await?;
        Ok(None)
    }

    pub(crate) fn plan_step(
        &self,
        operation: &Operation,
        observation: &Observation,
    ) -> Result<Plan, Refusal> {
        let policy = self.controller.policy.in_force(observation);
        let situation = Situation { observation, spec: &self.controller.spec, policy: &policy };
        situation.plan(operation)
    }

    async fn run_step(&mut self, operation: &Operation) -> Result<OperationState, DriverError> {
        self.is_current = true;
        let (end, mut operations) = self.pursue(&Goal::Request(operation.clone())).await;
        match end {
            // Return the state of an interrupted operation too, because it tells the caller what
            // was left unfinished.
            Ok(()) | Err(DriverError::Interrupted) => {}
            Err(error) => return Err(error),
        }

        let last = operations.pop().ok_or(DriverError::Stopped)?;
        let was_stopped_after_recovery = last.kind.is_recovery() && allows_next(&last);
        if was_stopped_after_recovery {
            return Err(DriverError::Stopped);
        }
        Ok(last)
    }
}

/// Returns true if a new clone works. Behind a load balancer, passing `clone.check` is enough.
fn is_proven(clone: &Member, spec: &ClusterSpec) -> bool {
    let has_passed_hook = spec.clone.check.is_some() && !clone.droplet.has_tag(UNCHECKED_TAG);
    let needs_result =
        if spec.has_load_balancer() { !has_passed_hook } else { spec.has_own_checks() };
    clone.serves() && (clone.health == Health::Healthy || !needs_result)
}

pub(crate) fn require_done(state: &OperationState) -> Result<(), DriverError> {
    match &state.outcome {
        Some(Outcome::Done(_)) => Ok(()),
        Some(outcome) => Err(DriverError::StepFailed(outcome.clone())),
        None => Err(DriverError::Interrupted),
    }
}

fn step_failure(text: String) -> DriverError {
    DriverError::StepFailed(Outcome::Failed(text.into()))
}
