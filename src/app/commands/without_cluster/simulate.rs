//! `simulate`: serves a simulated DigitalOcean API on a local port until a signal ends it.

use std::net::Ipv4Addr;
use std::sync::Arc;

use clap::Args;
use serde_json::json;
use tokio::net::TcpListener;

use crate::app::commands::command_line::help::STYLES;
use crate::app::program::console::Console;
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::signals::Signals;
use crate::io::cloud::SystemClock;
use crate::simulator::{Scenario, ScenarioError, SharedWorld, http};

#[derive(Debug, Clone, Args)]
#[command(after_help = scenario_list(|_| true))]
pub struct SimulateArgs {
    /// Port on 127.0.0.1 [default: any free port]
    #[arg(long, value_name = "NUMBER", default_value_t = 0, hide_default_value = true)]
    pub(crate) port: u16,
    /// Name of a scenario, or a scenario file
    #[arg(long, value_name = "NAME|FILE", default_value = "demo")]
    pub scenario: String,
    /// Random seed. The same seed repeats the same run
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    pub seed: u64,
}

/// Lists built-in scenarios for the help.
pub(crate) fn scenario_list(is_listed: fn(&str) -> bool) -> String {
    let header = STYLES.get_header();
    let literal = STYLES.get_literal();
    let lines: Vec<String> = Scenario::descriptions()
        .filter(|(name, _)| is_listed(name))
        .map(|(name, text)| format!("  {literal}{name:14}{literal:#}{text}"))
        .collect();
    format!("{header}Scenarios:{header:#}\n{}", lines.join("\n"))
}

impl From<ScenarioError> for Failure {
    fn from(error: ScenarioError) -> Self {
        Self::new(Exit::Usage, error.to_string())
    }
}

pub async fn run(args: &SimulateArgs, console: Console) -> Result<Exit, Failure> {
    let scenario = Scenario::named_or_file(&args.scenario)?;
    let world = SharedWorld::new(&scenario, args.seed, Arc::new(SystemClock))?;
    if let Some(summary) = world.with(|world| world.trace_summary().map(str::to_owned)) {
        console.note(&summary);
    }

    let (listener, port) = listen(args.port).await?;
    let mut signals = Signals::listen()?;
    console.show(|| document(&scenario, port), || text(&scenario, port))?;

    let served = http::serve(world, listener, async move { signals.receive().await }).await;
    served.map_err(|error| Failure::new(Exit::Failed, format!("the server failed: {error}")))?;
    Ok(Exit::Done)
}

/// Opens a local port, or any free one for 0. Returns its number.
pub async fn listen(port: u16) -> Result<(TcpListener, u16), Failure> {
    let failed = |error: std::io::Error| {
        Failure::new(
            Exit::Failed,
            format!("cannot listen on 127.0.0.1:{port}: {error}. Pass another --port"),
        )
    };
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.map_err(failed)?;
    let port = listener.local_addr().map_err(failed)?.port();
    Ok((listener, port))
}

/// The variables with which dropscale and `scale.go` use the simulated cloud. Without a cluster,
/// only those for the API.
fn variables(scenario: &Scenario, port: u16) -> Vec<(&'static str, String)> {
    let cluster = &scenario.cluster;
    let mut variables = vec![
        ("DIGITALOCEAN_API_URL", format!("http://127.0.0.1:{port}")),
        ("API_TOKEN", scenario.account.token.clone().unwrap_or_else(|| "simulated".to_owned())),
    ];
    if !cluster.plain {
        variables.extend([
            ("BASE_DROPLET", cluster.base.clone()),
            ("SNAPSHOT", cluster.snapshot.clone()),
            ("CLUSTER_TAG", cluster.tag.clone()),
            ("CLONE_PREFIX", cluster.prefix.clone()),
            ("LOAD_BALANCER", scenario.load_balancer.name.clone()),
        ]);
    }
    variables
}

fn text(scenario: &Scenario, port: u16) -> String {
    let variables = variables(scenario, port);
    let exports: Vec<String> =
        variables.iter().map(|(name, value)| format!("  export {name}={value}\n")).collect();
    let command = if scenario.cluster.plain { "dropscale init" } else { "dropscale" };
    format!(
        "{}\nhttp://127.0.0.1:{port}\n\nTo use it in another terminal:\n{}  {command}\n\nPress \
         Ctrl-C to stop.\n",
        scenario.description,
        exports.concat()
    )
}

fn document(scenario: &Scenario, port: u16) -> serde_json::Value {
    let environment: serde_json::Map<_, _> = variables(scenario, port)
        .into_iter()
        .map(|(name, value)| (name.to_owned(), json!(value)))
        .collect();
    json!({
        "url": format!("http://127.0.0.1:{port}"),
        "scenario": scenario.description,
        "environment": environment,
    })
}
