//! `demo`: the terminal interface on a simulated cloud, which this process serves over HTTP on a
//! local port.

mod prologue;
pub(crate) mod virtual_time;

use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use secrecy::SecretString;
use tokio::sync::{mpsc, watch};

use crate::app::commands::watch::interface;
use crate::app::commands::watch::jobs::Connection;
use crate::app::commands::without_cluster::simulate;
use crate::app::program::console::Console;
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::options::Global;
use crate::app::program::session::{Session, random_nonces};
use crate::app::program::subject::Unconfigured;
use crate::config::keymap::PageName;
use crate::config::{self, Environment};
use crate::control::worker::{AccountSetup, ClusterSetup, Command, DemoCommand, Setup};
use crate::io::cloud::SystemClock;
use crate::io::cloud::digitalocean::{ApiUrl, Client, ClientOptions};
use crate::io::hook::{Hooks, Processes};
use crate::model::cluster::{ClusterSpec, DropletId, Image, Timing};
use crate::simulator::{self, Flaw, Scenario, SharedWorld, SimulatedShell, World, http};
use crate::tui::{DemoVersions, Options};
use prologue::{DemoHooks, DemoRecording, NIGHT, PendingPast, SHOP, cannot_simulate};

#[derive(Debug, Clone, Args)]
#[command(after_help = simulate::scenario_list(|name| WORTH_WATCHING.contains(&name)))]
pub struct DemoArgs {
    /// Name of a scenario, or a scenario file
    #[arg(long, value_name = "NAME|FILE", default_value = DEFAULT_SCENARIO)]
    pub scenario: String,
    /// Random seed. The same seed repeats the same run
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    pub seed: u64,
}

const DEFAULT_SCENARIO: &str = "shop";
const NIGHT_SCENARIO: &str = "night";

/// The scenarios that the help of `demo` lists. In the others, nothing happens for a long time.
const WORTH_WATCHING: [&str; 6] =
    [DEFAULT_SCENARIO, "demo", NIGHT_SCENARIO, "account", "flaky", "large"];

/// How much history the demo shows for a cloud that boots in seconds. Slower ones use `RANGE`.
const FAST_RANGE: Duration = Duration::from_mins(5);
const RANGE: Duration = Duration::from_secs(3600);

/// The machine on which the demo pretends to run, so that no screen shows the real name.
const HOST: &str = "bastion";

const CONFIG: &str = include_str!("../../../../../assets/demo.toml");

pub fn run(
    args: &DemoArgs,
    global: &Global,
    environment: &Environment,
    console: Console,
) -> Result<Exit, Failure> {
    let scenario = Scenario::named_or_file(&args.scenario)?;
    let mut cluster = cluster(&scenario, CONFIG)?;
    let (world, past) = prepare(args, &scenario, &mut cluster)?;

    let runtime = interface::runtime()?;
    let (listener, port) = runtime.block_on(simulate::listen(0))?;
    runtime.spawn(http::serve(world.clone(), listener, std::future::pending()));
    let demo_versions = world.with(|world| versions(world, &scenario));
    let client = Arc::new(connect(&scenario, port)?);
    let connection = connect_jobs(&scenario, &cluster, &client, port, global)?;

    let range = if scenario.watched || is_slow(&scenario) { RANGE } else { FAST_RANGE };
    let timing = cluster.spec.timing.clone();
    let clusters = if scenario.watched { Vec::new() } else { vec![cluster] };
    let mut setup = Setup {
        account: Some(AccountSetup { timing, group: None }),
        read_only: global.flags.read_only,
        dry_run: global.dry_run,
        is_demo: true,
        host: HOST.into(),
        shell: Arc::new(SimulatedShell),
        range,
        ..Setup::new(clusters, random_nonces())
    };

    let detected = interface::detect(global, None, environment, console)?;
    let mut options = Options {
        range,
        first_page: (args.scenario == NIGHT_SCENARIO).then_some(PageName::Events),
        demo_versions,
        demo_samples: Some(Arc::new(world.clone())),
        demo_logs: Some(Arc::new(world.clone())),
        ..detected.options
    };
    // With `--config` the demo uses the keys, columns and mouse setting of that configuration.
    if global.flags.config.is_some() {
        let config = config::load(&global.flags, environment)?;
        options = interface::with_config(&config, options);
    }

    let shell = Arc::clone(&setup.shell);
    let options = interface::with_jobs(options, &runtime, connection, shell, global, environment);
    let (options_sender, options) = watch::channel(options);

    // The recording's folder is created last: until the interface opens, a signal leaves it behind.
    let recording = match DemoRecording::new() {
        Err(error) if args.scenario == NIGHT_SCENARIO => return Err(cannot_simulate(&error)),
        recording => recording.ok(),
    };
    match (past, &recording) {
        (Some(past), Some(recording)) => {
            let interface_closed = async move { options_sender.closed().await };
            let simulation = past.simulate(recording, interface_closed)?;
            // This blocks the runtime's only thread, so the control loop starts after the prologue.
            runtime.spawn(async move { simulation.join() });
        }
        (Some(past), None) => past.skip(),
        (None, _) => {}
    }

    let recorder = recording.as_ref().map(|recording| Arc::new(recording.recorder("interface")));
    let hooks: Arc<dyn Hooks> = match recorder.clone() {
        Some(recorder) => Arc::new(DemoHooks { world: world.clone(), recorder }),
        None => Arc::new(Processes),
    };
    for cluster in &mut setup.clusters {
        Arc::make_mut(&mut cluster.policy).records = recorder.is_some();
    }

    let mut sources = interface::start(&runtime, client, hooks, setup, None);
    let (sender, commands) = mpsc::channel(sources.handle.commands.max_capacity());
    let control_loop = std::mem::replace(&mut sources.handle.commands, sender);
    runtime.spawn(handle_commands(world, commands, control_loop));
    let exit = interface::show(runtime, sources, options, detected.appearance, recorder.clone());
    if let Some(recorder) = recorder {
        // The recording's folder is about to be deleted, and a later write would create it again.
        recorder.flush(Duration::from_secs(1));
    }
    exit
}

/// Returns a client for the simulated API on this port.
fn connect(scenario: &Scenario, port: u16) -> Result<Client, Failure> {
    let mut options = ClientOptions::new(address(port)?, token(scenario));
    let is_unlimited = scenario.limits.minute == 0;
    options.minute_limit = if is_unlimited { u32::MAX } else { scenario.limits.minute };
    Ok(Client::new(options)?)
}

/// Returns what the commands of the interface's pane work on.
fn connect_jobs(
    scenario: &Scenario,
    cluster: &ClusterSetup,
    client: &Arc<Client>,
    port: u16,
    global: &Global,
) -> Result<Connection, Failure> {
    let mut config = config::parse_str(CONFIG, "demo.toml")?;
    config.api_url = address(port)?;
    for configured in &mut config.clusters {
        configured.spec = Arc::clone(&cluster.spec);
        configured.policy = Arc::clone(&cluster.policy);
    }

    let session = Session::of_demo(config, Arc::clone(client), global);
    if scenario.watched {
        let account = Unconfigured { hides_clusters: false, ..Unconfigured::beside(&session) };
        return Ok(Connection::Account(Box::new(account)));
    }
    Ok(Connection::Clusters(Box::new(session)))
}

/// Returns the world, and what has to happen in it before the demo starts.
fn prepare(
    args: &DemoArgs,
    scenario: &Scenario,
    cluster: &mut ClusterSetup,
) -> Result<(SharedWorld, Option<PendingPast>), Failure> {
    let prologue = match &*args.scenario {
        NIGHT_SCENARIO => {
            prologue::adjust_to_night(Arc::make_mut(&mut cluster.policy));
            NIGHT
        }
        DEFAULT_SCENARIO => SHOP,
        _ => return Ok((SharedWorld::new(scenario, args.seed, Arc::new(SystemClock))?, None)),
    };
    let past = prologue.prepare(scenario, args.seed, cluster.clone())?;
    Ok((past.world(), Some(past)))
}

fn address(port: u16) -> Result<ApiUrl, Failure> {
    let url = format!("http://127.0.0.1:{port}");
    url.parse()
        .map_err(|error| Failure::new(Exit::Failed, format!("invalid address {url}: {error}")))
}

fn token(scenario: &Scenario) -> SecretString {
    scenario.account.token.clone().unwrap_or_else(|| "simulated".to_owned()).into()
}

/// Returns true if the simulated cloud has DigitalOcean's speed.
fn is_slow(scenario: &Scenario) -> bool {
    scenario.metrics.step >= Timing::default().metrics_step
}

/// The demo's cluster, with the names and the speed of the scenario.
fn cluster(scenario: &Scenario, config: &str) -> Result<ClusterSetup, Failure> {
    let config = config::parse_str(config, "demo.toml")?;
    let cluster = config.cluster();
    let is_slow = is_slow(scenario);
    let timing = if is_slow { Timing::default() } else { cluster.spec.timing.clone() };
    let spec = ClusterSpec { timing, ..scenario.cluster_spec() };

    let mut policy = (*cluster.policy).clone();
    policy.max = policy.max.max(scenario.cluster.clones as usize + 1);
    policy.metrics_step = spec.timing.metrics_step;
    if is_slow {
        policy.stale_after = Timing::default().metrics_silent;
    }
    Ok(ClusterSetup { spec: Arc::new(spec), policy: Arc::new(policy), auto: cluster.auto })
}

/// The snapshots of the base droplet, as the client reads them.
fn versions(world: &World, scenario: &Scenario) -> DemoVersions {
    let mut versions = DemoVersions { working: Vec::new(), broken: Vec::new() };
    for image in world.images() {
        let is_of_cluster = image.name == scenario.cluster.snapshot
            || scenario.versions.iter().any(|version| version.name == image.name);
        if !is_of_cluster {
            continue;
        }
        if image.flaw == Flaw::None {
            versions.working.push(client_image(image));
        } else {
            versions.broken.push(client_image(image));
        }
    }
    versions
}

fn client_image(image: &simulator::Image) -> Image {
    Image {
        id: image.id,
        name: image.name.clone(),
        regions: vec![image.region.clone()],
        min_disk_gib: image.min_disk_gib,
        droplet: Some(DropletId(image.droplet)),
        ..Image::default()
    }
}

/// Carries out the commands for the simulated cloud, and passes the others on.
async fn handle_commands(
    world: SharedWorld,
    mut commands: mpsc::Receiver<Command>,
    control_loop: mpsc::Sender<Command>,
) {
    while let Some(command) = commands.recv().await {
        match command {
            Command::Demo(command) => world.with(|world| change_world(world, command)),
            other => {
                if control_loop.send(other).await.is_err() {
                    return;
                }
            }
        }
    }
}

fn change_world(world: &mut World, command: DemoCommand) {
    match command {
        DemoCommand::Load(factor) => world.set_load_factor(factor),
        DemoCommand::KillDroplet(id) => {
            world.power_off(id.0);
        }
        DemoCommand::BreakDroplet(id) => world.set_unhealthy(id.0, true),
        DemoCommand::Runaway(id) => world.toggle_runaway(id.0),
        DemoCommand::Outage(outage) => world.set_outage(outage),
        DemoCommand::StallDatabase(is_stalled) => world.stall_database(is_stalled),
        DemoCommand::FailRequests(id, fails) => world.set_errors(id.0, fails),
        DemoCommand::Crawl(is_crawled) => world.set_crawler(is_crawled),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_demo_can_run_every_scenario() {
        for name in Scenario::names() {
            let scenario = Scenario::named(name).unwrap();
            let cluster = cluster(&scenario, CONFIG).unwrap();
            assert!(
                Scenario::descriptions().any(|listed| listed == (name, &scenario.description)),
                "{name}"
            );
            assert_eq!(cluster.spec.tag, scenario.cluster.tag, "{name}");
            assert!(cluster.policy.max > scenario.cluster.clones as usize, "{name}");
        }
    }
}
