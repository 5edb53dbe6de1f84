//! Drives the program's own types on a simulated cloud, as its commands do.

use std::sync::Arc;
use std::time::Duration;

use dropscale::cloud::RebootMethod;
use dropscale::cluster::{Advice, ClusterSpec, Droplet};
use dropscale::control::next::Goal;
use dropscale::io::ssh::{RemoteCommand, RemoteResult, RemoteShell};
use dropscale::model::release::Deployment;
use dropscale::observe::{MetricSelection, Observer};
use dropscale::policy::Policy;
use dropscale::scaling::{
    Change, ConfirmedRelease, Nonces, Operation, OperationHandle, OperationState, Origin, Reporter,
    RollingTask, Scaler,
};
use dropscale::simulator::SimulatedCloud;
use dropscale::worker::series::{RollingSeries, RollingWork, SeriesDroplet};
use dropscale::worker::{
    self, Autoscaling, Controller, Driver, Evaluation, Handle, ReleaseEnd, ReleaseError,
    Replacement, Setup, cancelled_by,
};
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio_util::sync::CancellationToken;

/// Returns a series of usual reboots, without droplets.
pub fn reboots() -> RollingSeries {
    RollingSeries::new(RollingWork::Reboot(RebootMethod::Graceful))
}

/// Runs the task of a droplet's batch in place of any command.
pub struct TaskShell(pub Vec<RollingTask>);

impl RemoteShell for TaskShell {
    fn run<'a>(
        &'a self,
        droplet: &'a Droplet,
        _command: &'a RemoteCommand,
        _stop: BoxFuture<'a, ()>,
    ) -> BoxFuture<'a, RemoteResult> {
        let task = self.0.iter().find(|task| task.droplets.contains(&droplet.id)).unwrap();
        let run = (task.run)(droplet.clone());
        run.map(|has_worked| RemoteResult::ended(i32::from(!has_worked), "")).boxed()
    }
}

/// Returns the series that a [`TaskShell`] with these batches runs. Only the last batch may be smaller.
pub fn commands(batches: &[RollingTask]) -> RollingSeries {
    let limit = Duration::from_secs(300);
    let command = RemoteCommand { line: "update".to_owned(), input: Arc::default(), limit };
    let batch_size = batches.first().map_or(1, |batch| batch.droplets.len()).try_into().unwrap();
    let mut series = RollingSeries::new(RollingWork::Command { command, batch_size });
    let ids = batches.iter().flat_map(|batch| &batch.droplets);
    series.waiting = ids.map(|&id| SeriesDroplet { id, name: id.to_string() }).collect();
    series
}

pub fn observer(
    cloud: Arc<SimulatedCloud>,
    spec: Arc<ClusterSpec>,
    selection: MetricSelection,
) -> Observer {
    let hooks = cloud.hooks();
    Observer::new(cloud, hooks, spec, selection)
}

/// Returns a controller that only reads the metrics of its policy, and keeps no history.
pub fn controller(
    cloud: Arc<SimulatedCloud>,
    spec: Arc<ClusterSpec>,
    policy: Arc<Policy>,
    nonces: Nonces,
) -> Controller {
    let hooks = cloud.hooks();
    Controller::new(cloud, hooks, spec, policy, Duration::ZERO, nonces)
}

/// Starts the control loop.
pub fn start(cloud: Arc<SimulatedCloud>, setup: Setup) -> Handle {
    let hooks = cloud.hooks();
    worker::start(cloud, hooks, setup)
}

/// What the commands do with a controller. Each method ends early when `stop` resolves.
pub trait Drive {
    /// Runs one operation.
    async fn run(
        &self,
        operation: Operation,
        report: Reporter,
        stop: impl Future<Output = ()>,
    ) -> OperationState;

    /// Does what `auto` does after an evaluation. Returns the last operation.
    async fn act(
        &mut self,
        evaluation: &Evaluation,
        report: Reporter,
        stop: impl Future<Output = ()>,
    ) -> Option<OperationState>;

    /// Makes a change as its command does. Returns the last operation.
    async fn request(&mut self, change: Change) -> Option<OperationState>;

    /// Adds a clone as `up` does, which also follows a clone that its operation has handed over.
    async fn up(&mut self) -> OperationState;

    /// Adds clones for a series, and waits until they have proved that they work.
    async fn add_clones(&mut self, count: usize) -> Vec<OperationState>;

    /// Runs the loop of `reboot --all`.
    async fn reboot_series(
        &mut self,
        series: &mut RollingSeries,
        method: RebootMethod,
        report: Reporter,
    ) -> Result<(), ReleaseError>;

    /// Runs the loop of `run --rolling`.
    async fn roll_series(
        &mut self,
        batches: &[RollingTask],
        report: Reporter,
    ) -> Result<(), ReleaseError>;

    /// Runs the steps of `replace`.
    async fn replace_clone(
        &mut self,
        replacement: &mut Replacement,
        report: Reporter,
    ) -> Result<(), ReleaseError>;

    /// Starts or continues a release that deletes no snapshots, and makes its steps.
    async fn deploy(
        &mut self,
        deployment: &Deployment,
        say: &(dyn Fn(&str) + Sync),
        report: Reporter,
        stop: impl Future<Output = ()>,
    ) -> ReleaseEnd;
}

impl Drive for Controller {
    async fn run(
        &self,
        operation: Operation,
        report: Reporter,
        stop: impl Future<Output = ()>,
    ) -> OperationState {
        let run = |stop| self.runner().run(operation, OperationHandle::default(), report, stop);
        cancelled_by(stop, run).await.state
    }

    async fn act(
        &mut self,
        evaluation: &Evaluation,
        report: Reporter,
        stop: impl Future<Output = ()>,
    ) -> Option<OperationState> {
        self.start_round(&evaluation.observation, Autoscaling::On).await;
        let observation = Arc::clone(&evaluation.observation);
        let act = async |stop| {
            let driver = Driver::new(self, &|_| {}, report, stop);
            driver.with_observation(Some(observation)).pursue(&evaluation.goal()).await.1.pop()
        };
        cancelled_by(stop, act).await
    }

    async fn request(&mut self, change: Change) -> Option<OperationState> {
        let origin = Origin::Command { required_count: None, shortfall: None };
        let goal = Goal::Request(Operation { change, origin });
        Box::pin(driver(self, Arc::new(|_| {})).pursue(&goal)).await.1.pop()
    }

    async fn up(&mut self) -> OperationState {
        let mut state = self.request(Change::Up(1)).await.unwrap();
        Box::pin(driver(self, Arc::new(|_| {})).finish_addition(&mut state)).await.unwrap();
        state
    }

    async fn add_clones(&mut self, count: usize) -> Vec<OperationState> {
        let mut operations = Vec::new();
        // The outcomes of the operations already report any failure.
        let _ = Box::pin(driver(self, Arc::new(|_| {})).add_clones(count, &mut operations)).await;
        operations
    }

    async fn reboot_series(
        &mut self,
        series: &mut RollingSeries,
        method: RebootMethod,
        report: Reporter,
    ) -> Result<(), ReleaseError> {
        series.work = RollingWork::Reboot(method);
        Ok(Box::pin(driver(self, report).run_series(series, &|_| {})).await?)
    }

    async fn roll_series(
        &mut self,
        batches: &[RollingTask],
        report: Reporter,
    ) -> Result<(), ReleaseError> {
        self.shell = Arc::new(TaskShell(batches.to_vec()));
        Ok(Box::pin(driver(self, report).run_series(&mut commands(batches), &|_| {})).await?)
    }

    async fn replace_clone(
        &mut self,
        replacement: &mut Replacement,
        report: Reporter,
    ) -> Result<(), ReleaseError> {
        Ok(Box::pin(driver(self, report).replace_clone(replacement, &|_| {})).await?)
    }

    async fn deploy(
        &mut self,
        deployment: &Deployment,
        say: &(dyn Fn(&str) + Sync),
        report: Reporter,
        stop: impl Future<Output = ()>,
    ) -> ReleaseEnd {
        let confirmed =
            ConfirmedRelease { deployment: deployment.clone(), approved_snapshots: Vec::new() };
        let say = |text: &Advice| say(&text.plain());
        cancelled_by(stop, |stop| self.release(&confirmed, &say, report, stop)).await
    }
}

/// Returns the loop of the commands, which nothing stops.
fn driver(controller: &mut Controller, report: Reporter) -> Driver<'_> {
    Driver::new(controller, &|_| {}, report, CancellationToken::new())
}

pub trait Operate {
    /// Runs an operation until it ends, and returns its last state.
    async fn operate(
        &self,
        observer: Observer,
        operation: Operation,
        report: Reporter,
    ) -> OperationState;
}

impl Operate for Scaler {
    async fn operate(
        &self,
        observer: Observer,
        operation: Operation,
        report: Reporter,
    ) -> OperationState {
        self.run(observer, operation, report).await.state
    }
}
