//! A cluster at DigitalOcean's pace, and what a person or the service does with it.

use crate::support::driving;
use crate::support::driving::Drive;
use crate::support::simulated_account::Simulation;
use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dropscale::app::service::NotificationFeed;
use dropscale::cluster::ScalingRecord;
use dropscale::control::doctor::{Facts, KeyNeed, Program, diagnose};
use dropscale::io::hook::Hooks;
use dropscale::io::ssh::RemoteShell;
use dropscale::scaling::{Change, Deployment, Nonces, Operation, OperationState, Outcome};
use dropscale::simulator::{Flaw, Scenario, SharedWorld, SimulatedCloud};
use dropscale::worker::{ClusterSetup, Controller, ReleaseError, Setup};
use dropscale::worker::{Handle, start};
use tokio::time::{sleep, timeout};

pub const MINUTE: Duration = Duration::from_secs(60);
/// What `init` writes.
pub const FORECAST: &str = "target.cpu = 60\nforecast = 'full'";
pub const TARGET: &str = "target.cpu = 60";
/// A sample of the metrics ends at this time.
const EPOCH_S: i64 = 1_780_000_080;
/// Three droplets at 57% CPU.
const SCENARIO: &str = "description = 'a site'
history = '20m'
cluster.size = 's-1vcpu-2gb'
cluster.clones = 2
boot.time = '50s'
boot.ready_after = '20s'
metrics.lag = '45s'
metrics.past = '30h'
workload.base = 165.0
workload.noise = 0.02";

pub struct Site {
    pub world: SharedWorld,
    cloud: Arc<SimulatedCloud>,
    setup: ClusterSetup,
    nonces: Nonces,
}

#[derive(Debug)]
pub struct Released {
    pub result: Result<(), ReleaseError>,
    /// The outcomes of its operations, and its error.
    pub said: String,
}

impl Site {
    /// Each line of `differences` sets a field of the scenario. `reports` is that of `load_balancer`.
    pub fn new(differences: &str, settings: &str) -> Self {
        let differences = differences.replace("reports.", "load_balancer.reports.");
        let is_kept = |line: &&str| !differences.contains(line.split('=').next().unwrap());
        let lines: Vec<&str> =
            SCENARIO.lines().filter(is_kept).chain(differences.lines()).collect();
        let scenario = Scenario::parse(&lines.join("\n"), "site").unwrap();
        let simulation = Simulation::start(&scenario, 1, EPOCH_S);

        let text = format!(
            "[clusters.web]\ntag = 'web'\nbase_droplet = 'web-base'\nsnapshot = 'web-snapshot'\n\
             clone_prefix = 'web'\nload_balancer = 'web-lb'\nmax = 10\n\
             timing.poll = '60s'\ntiming.step_poll = '15s'\n{settings}"
        );
        let config = dropscale::config::parse_str(&text, "site").unwrap();
        let cluster = config.cluster();

        Self {
            cloud: Arc::new(simulation.cloud()),
            world: simulation.world,
            setup: ClusterSetup {
                spec: cluster.spec.clone(),
                policy: cluster.policy.clone(),
                auto: true,
            },
            nonces: simulation.nonces,
        }
    }

    pub fn with_hooks(self, hooks: Arc<dyn Hooks>) -> Self {
        let cloud = Arc::into_inner(self.cloud).unwrap().with_hooks(hooks);
        Self { cloud: Arc::new(cloud), ..self }
    }

    pub fn spec(&self) -> &dropscale::cluster::ClusterSpec {
        &self.setup.spec
    }

    pub fn controller(&self) -> Controller {
        let ClusterSetup { spec, policy, .. } = self.setup.clone();
        driving::controller(self.cloud.clone(), spec, policy, self.nonces.clone())
    }

    /// Returns the problems that `doctor` finds, one in each line.
    pub async fn doctor(&self) -> String {
        let ClusterSetup { spec, policy, .. } = &self.setup;
        let seen = match self.controller().evaluate().await {
            Ok(evaluation) => evaluation,
            Err(error) => return error.to_string(),
        };
        let program = Program::default();
        let observation = &seen.observation;
        let (facts, _) =
            Facts::read(&*self.cloud, spec, policy, observation, &seen.findings, program).await;
        let base = observation.members.iter().find(|it| Some(it.droplet.id) == observation.base);
        let key_need = KeyNeed::of(base.and_then(|base| base.droplet.image.as_ref()));
        let problems: Vec<String> = diagnose(&facts, &key_need, &seen.problems)
            .into_iter()
            .map(|it| it.problem.plain())
            .collect();
        problems.join("\n")
    }

    pub async fn change(&self, change: Change) -> Outcome {
        let mut controller = self.controller();
        if let Err(error) = controller.evaluate().await {
            return Outcome::Failed(error.to_string().into());
        }
        let run = controller.run(Operation::requested(change), Arc::new(|_| {}), pending());
        Box::pin(run).await.outcome.unwrap()
    }

    /// Releases a new snapshot with `--strict`. Its name can give it a trouble of the scenario.
    pub async fn release(&self, name: &str) -> Released {
        self.release_with(name, self.setup.policy.release.error_rise.is_some()).await
    }

    pub async fn release_with(&self, name: &str, is_strict: bool) -> Released {
        let id = self.world.with(|world| world.add_built_image(name, Flaw::None));
        let mut controller = self.controller();
        let seen = controller.read_for_release().await.unwrap();
        let image = seen.snapshots.iter().find(|image| image.id == id).unwrap();
        let deployment = Deployment::of(image, None, &seen, &self.setup.spec).unwrap();
        let deployment = Deployment { is_strict, ..deployment };

        let outcomes = Arc::new(Mutex::new(Vec::new()));
        let kept = Arc::clone(&outcomes);
        let report =
            move |state: &OperationState| kept.lock().unwrap().extend(state.outcome.clone());
        let release = controller.deploy(&deployment, &|_| {}, Arc::new(report), pending());
        let end = timeout(MINUTE * 180, Box::pin(release)).await;
        let result = end.map_or(Err(ReleaseError::Blocked("for hours".into())), |end| end.result);
        Released { said: format!("{:?} {result:?}", outcomes.lock().unwrap()), result }
    }

    /// Starts the control loop, with or without autoscaling.
    pub fn start(&self, auto: bool) -> Handle {
        let setup =
            Setup::new(vec![ClusterSetup { auto, ..self.setup.clone() }], self.nonces.clone());
        start(
            self.cloud.clone(),
            self.cloud.hooks(),
            Setup { focus: None, range: Duration::ZERO, ..setup },
        )
    }

    /// Starts the control loop of an interface that scales, and whose commands run in this shell.
    pub fn start_interface(&self, shell: Arc<dyn RemoteShell>) -> Handle {
        let setup = Setup::new(vec![self.setup.clone()], self.nonces.clone());
        start(self.cloud.clone(), self.cloud.hooks(), Setup { shell, ..setup })
    }

    /// Runs the service until `story` has ended. Returns its notifications, as `event: message`.
    pub async fn serve(&self, story: impl Future<Output = ()>) -> Vec<String> {
        let handle = self.start(true);
        let mut feed = NotificationFeed::default();
        let sent = Mutex::new(Vec::new());
        let notify = async {
            loop {
                sleep(MINUTE).await;
                for body in
                    feed.update(&handle.state.borrow().clusters[0], self.world.clock().now())
                {
                    let line = format!("{}: {}", body["event"].as_str().unwrap(), body["message"]);
                    sent.lock().unwrap().push(line);
                }
            }
        };
        tokio::select! {
            biased;
            () = story => {}
            () = notify => {}
        }
        sent.into_inner().unwrap()
    }

    /// Runs `auto` every two minutes.
    pub async fn run_timer(&self, rounds: u32) {
        for _ in 0..rounds {
            let mut controller = self.controller();
            let evaluation = controller.evaluate().await.unwrap();
            Box::pin(controller.act(&evaluation, Arc::new(|_| {}), pending())).await;
            sleep(MINUTE * 2).await;
        }
    }

    /// Lets time pass with this multiple of the traffic. Returns the droplets after each minute.
    pub async fn pass(&self, minutes: u32, load_factor: f64) -> Vec<usize> {
        self.world.with(|world| world.set_load_factor(load_factor));
        let mut counts = Vec::new();
        for _ in 0..minutes {
            sleep(MINUTE).await;
            counts.push(self.count());
        }
        counts
    }

    pub fn count(&self) -> usize {
        self.world.with(|world| world.droplets().count())
    }

    pub fn scalings(&self) -> Vec<ScalingRecord> {
        self.world.with(|world| {
            ScalingRecord::parse_all("web", world.tags().into_iter().map(|(tag, _)| tag))
        })
    }
}
