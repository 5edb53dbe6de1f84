//! [`Controller`], which names its cloud in its type and is stopped by any future.

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use super::Evaluation;
use crate::compat::scaling::Operation;
use crate::control::journal::JournalWriter;
use crate::control::next::Goal;
use crate::control::observe::{CachedMetrics, Samples};
use crate::control::scaling::{
    self, Change, ConfirmedRelease, Nonces, OperationState, Reporter, RollingTask, Steering,
};
use crate::control::worker::{
    Autoscaling, ClusterController, Driver, RebootSeries, ReleaseEnd, ReleaseError, Replacement,
    cancelled_by,
};
use crate::io::cloud::{Cloud, CloudError, RebootMethod};
use crate::model::cluster::{ClusterSpec, Metric, Observation, Series};
use crate::model::findings::LoadText;
use crate::model::policy::Policy;
use crate::model::release::Deployment;

pub struct Controller<C>(ClusterController, PhantomData<Arc<C>>);

impl<C: Cloud> Controller<C> {
    /// Returns a controller that also reads the metrics in `shown`. `range` is the period that the
    /// history covers.
    pub fn new(
        cloud: Arc<C>,
        spec: Arc<ClusterSpec>,
        policy: Arc<Policy>,
        shown: &[Metric],
        range: Duration,
        nonces: Nonces,
    ) -> Self {
        let hooks = cloud.hooks();
        let settings = cloud.cluster_settings();
        let mut controller =
            ClusterController::new(cloud, hooks, settings, spec, policy, range, nonces);
        controller.show(shown, range);
        Self(controller, PhantomData)
    }

    /// Records operations and decisions.
    #[must_use]
    pub fn with_journal(self, journal_writer: Option<Arc<JournalWriter>>) -> Self {
        Self(self.0.with_journal(journal_writer), PhantomData)
    }

    /// Starts with the requests that the forecast needs, and gives the current ones to `save` after
    /// each evaluation.
    #[must_use]
    pub fn with_requests(
        self,
        requests: Series,
        save: impl Fn(&Series) + Send + Sync + 'static,
    ) -> Self {
        let known = CachedMetrics { requests: Arc::new(requests), ..CachedMetrics::default() };
        Self(self.0.with_cache(known, Arc::new(move |known| save(&known.requests))), PhantomData)
    }

    /// Adopts the clones of version `2f7c62e` in the next evaluation, unless the policy only gives
    /// advice.
    #[must_use]
    pub fn with_upgrade(self, is_allowed: bool) -> Self {
        Self(self.0.with_upgrade(is_allowed), PhantomData)
    }

    /// Sets the metrics to read in addition to those of the policy, and the period that their
    /// history covers.
    pub fn show(&mut self, metrics: &[Metric], range: Duration) {
        self.0.show(metrics, range);
    }

    /// Looks up the ids of load balancer and snapshot again in the next evaluation.
    pub fn clear_name_cache(&mut self) {
        self.0.clear_name_cache();
    }

    /// Returns the history of the metrics and the period that it covers.
    pub fn history(&self) -> (&Samples, Duration) {
        self.0.history()
    }

    /// Reads the cluster and decides. Changes nothing but the tags of clones that
    /// [`Self::with_upgrade`] adopts.
    pub async fn evaluate(&mut self) -> Result<Evaluation, CloudError> {
        self.0.evaluate().await.map(Evaluation::describing)
    }

    /// Reads what the start of a release is checked against. Like [`Self::evaluate`], but without
    /// metrics.
    pub async fn read_for_release(&mut self) -> Result<Observation, CloudError> {
        self.0.read_for_release().await
    }

    /// Deletes expired tags from the base droplet, and once an hour unused tags from the account.
    pub async fn clean_up(&mut self, observation: &Observation) {
        self.0.clean_up(observation).await;
    }

    /// Runs an operation until it ends. When `stop` resolves, it releases its lock and ends early.
    /// Any controller can continue it.
    pub async fn run(
        &self,
        operation: Operation,
        report: Reporter,
        stop: impl Future<Output = ()>,
    ) -> OperationState {
        let run = |stop| self.0.runner().run(operation.into(), Steering::default(), report, stop);
        cancelled_by(stop, run).await.state
    }

    /// Does what autoscaling does after an evaluation: tells other machines about it, deletes
    /// expired tags, and runs the operation that is due. Changes nothing if the policy only gives
    /// advice.
    pub async fn act(
        &mut self,
        evaluation: &Evaluation,
        report: Reporter,
        stop: impl Future<Output = ()>,
    ) -> Option<OperationState> {
        let Evaluation { observation, decision, policy, .. } = evaluation;
        let diagnosis = &self.0.diagnose(observation, policy);
        let why = LoadText { diagnosis, decision, cause: None }.explain(Some(observation));
        let goal = Goal::Autoscale(Arc::clone(decision), why);

        self.0.start_round(observation, Autoscaling::On).await;
        let act = async |stop| {
            let driver = Driver::new(&mut self.0, &|_| {}, report, stop);
            driver.with_observation(Some(Arc::clone(observation))).pursue(&goal).await.1.pop()
        };
        cancelled_by(stop, act).await
    }

    /// Runs the loop of `reboot --all`, for tests in virtual time.
    #[doc(hidden)]
    pub async fn reboot_series(
        &mut self,
        series: &mut RebootSeries,
        method: RebootMethod,
        report: Reporter,
    ) -> Result<(), ReleaseError> {
        let mut driver = Driver::new(&mut self.0, &|_| {}, report, CancellationToken::new());
        Ok(Box::pin(driver.reboot_series(series, method)).await?)
    }

    /// Runs the loop of `run --rolling`, for tests in virtual time.
    #[doc(hidden)]
    pub async fn roll_series(
        &mut self,
        batches: &[RollingTask],
        report: Reporter,
    ) -> Result<(), ReleaseError> {
        let mut driver = Driver::new(&mut self.0, &|_| {}, report, CancellationToken::new());
        Ok(Box::pin(driver.roll_batches(batches)).await?)
    }

    /// Makes a change as its command does, for tests in virtual time. Returns the last operation.
    #[doc(hidden)]
    pub async fn request(&mut self, change: impl Into<Change>) -> Option<OperationState> {
        let origin = scaling::Origin::Command { required_count: None, shortfall: None };
        let goal = Goal::Request(scaling::Operation { change: change.into(), origin });
        let mut driver =
            Driver::new(&mut self.0, &|_| {}, Arc::new(|_| {}), CancellationToken::new());
        Box::pin(driver.pursue(&goal)).await.1.pop()
    }

    /// Adds clones as the commands do, for tests in virtual time.
    #[doc(hidden)]
    pub async fn add_clones(&mut self, count: usize) -> Vec<OperationState> {
        let mut driver =
            Driver::new(&mut self.0, &|_| {}, Arc::new(|_| {}), CancellationToken::new());
        let mut operations = Vec::new();
        // The outcomes of the operations already report any failure.
        let _ = Box::pin(driver.add_clones(count, &mut operations)).await;
        operations
    }

    /// Runs the steps of `replace`, for tests in virtual time.
    #[doc(hidden)]
    pub async fn replace_clone(
        &mut self,
        replacement: &mut Replacement,
        report: Reporter,
    ) -> Result<(), ReleaseError> {
        let mut driver = Driver::new(&mut self.0, &|_| {}, report, CancellationToken::new());
        Ok(Box::pin(driver.replace_clone(replacement, &|_| {})).await?)
    }

    /// Starts a release, or continues it, and makes its steps until it has ended or `stop`
    /// resolves. `say` gets what happens.
    pub async fn release(
        &mut self,
        deployment: &Deployment,
        say: &(dyn Fn(&str) + Sync),
        report: Reporter,
        stop: impl Future<Output = ()>,
    ) -> ReleaseEnd {
        let confirmed =
            ConfirmedRelease { deployment: deployment.clone(), approved_snapshots: Vec::new() };
        cancelled_by(stop, |stop| self.0.release(&confirmed, say, report, stop)).await
    }

    /// Like [`Self::release`], but first plans which snapshots to delete, as `deploy` does.
    /// `confirm` gets their IDs.
    #[doc(hidden)]
    pub async fn release_and_delete_snapshots(
        &mut self,
        deployment: &Deployment,
        observation: &Observation,
        confirm: impl FnOnce(Vec<u64>),
        say: &(dyn Fn(&str) + Sync),
        stop: impl Future<Output = ()>,
    ) -> ReleaseEnd {
        let confirmed = self.0.plan_deletions(deployment, observation).await;
        confirm(confirmed.approved_snapshots.iter().map(|proof| proof.image).collect());
        cancelled_by(stop, |stop| self.0.release(&confirmed, say, Arc::new(|_| {}), stop)).await
    }
}
