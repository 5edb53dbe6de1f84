//! The command line: commands, options and their help.

use std::net::{SocketAddr, ToSocketAddrs};
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::builder::styling::{AnsiColor, Styles};
use clap::{Args, Parser, Subcommand, ValueEnum};

use crate::cluster::format_duration;
use crate::config::{Flags, Moment, parse_duration};
use crate::trace::TraceOptions;

const STYLES: Styles = Styles::styled()
    .header(AnsiColor::Green.on_default().bold())
    .usage(AnsiColor::Green.on_default().bold())
    .literal(AnsiColor::Cyan.on_default().bold())
    .placeholder(AnsiColor::Cyan.on_default());

/// The examples at the end of the help.
pub const EXAMPLES: &str = "
  dropscale demo                      try it on a simulated cloud, without an account
  dropscale init                      set up a cluster, starting from one droplet
  dropscale doctor                    find problems and their solutions
  dropscale                           monitor and scale your clusters
  dropscale status                    show metrics and the recommended action
  dropscale up --dry-run              show the API requests that would add a clone
  dropscale scale 4                   add or remove clones until 4 droplets are serving
  dropscale logs -f --grep timeout    follow the logs of all droplets
  dropscale backtest                  show what autoscaling would have cost last week
  dropscale auto --watch --every 60s  scale automatically until stopped";

/// The exit codes at the end of the help.
pub const EXIT_CODES: &str = "
  0  success
  1  failure
  2  invalid usage or configuration, such as an unknown load balancer
  3  refused: a limit, the cooldown, --read-only, not confirmed, or another operation is running
  4  the API token is invalid or lacks a scope";

/// These commands change something without asking. Scripts pass `--yes` to them all the same.
fn accept_yes(command: clap::Command) -> clap::Command {
    let yes = clap::Arg::new("yes").short('y').long("yes").action(clap::ArgAction::SetTrue).hide(true);
    if ["auto", "limits", "pause", "resume", "run"].contains(&command.get_name()) { command.arg(yes) } else { command }
}

fn help_end() -> String {
    format!(
        "Without a command, dropscale opens the terminal interface.\n\nExamples:{EXAMPLES}\n\nExit codes:{EXIT_CODES}"
    )
}

/// Monitor and autoscale a cluster of DigitalOcean Droplets from the terminal
#[derive(Debug, Clone, Parser)]
#[command(name = "dropscale", version, after_help = help_end(), styles = STYLES, max_term_width = 100)]
#[command(subcommand_help_heading = "Commands", mut_subcommands = accept_yes)]
pub struct Cli {
    /// The command. Without one, the terminal interface opens.
    #[command(subcommand)]
    pub command: Option<CliCommand>,
    /// The options that every command accepts.
    #[command(flatten)]
    pub global: Global,
}

/// The options that every command accepts.
#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = "Global options")]
pub struct Global {
    /// The options that affect the configuration.
    #[command(flatten)]
    pub flags: Flags,
    /// Show the API requests that would change something, without sending them
    #[arg(long, global = true)]
    pub dry_run: bool,
    /// Output format: text, wide, json or yaml [default: text on a terminal, otherwise json]
    #[arg(short, long, global = true, value_name = "FORMAT", hide_possible_values = true)]
    pub output: Option<Output>,
    /// Use colours: auto, always or never
    #[arg(long, global = true, value_name = "WHEN", default_value = "auto", hide_possible_values = true)]
    pub color: ColorChoice,
    /// Only print ASCII characters
    #[arg(long, global = true)]
    pub ascii: bool,
    /// Print only results and errors
    #[arg(short, long, global = true, conflicts_with = "verbose")]
    pub quiet: bool,
    /// Log to standard error. Repeat for more details
    #[arg(short, long, global = true, action = clap::ArgAction::Count)]
    pub verbose: u8,
    /// Append the log to this file. The terminal interface has no other log
    #[arg(long, global = true, value_name = "FILE")]
    pub log_file: Option<PathBuf>,
}

/// The values of `--output`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// Human-readable text.
    Text,
    /// Text with more columns.
    Wide,
    /// JSON documents.
    Json,
    /// YAML documents.
    Yaml,
}

/// The output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OutputFormat {
    /// Human-readable text.
    Text,
    /// Documents, as JSON or YAML.
    Json,
}

/// The use of colours.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub enum ColorChoice {
    /// On a terminal, unless `NO_COLOR` is set.
    #[default]
    Auto,
    /// Always.
    Always,
    /// Never.
    Never,
}

/// The commands.
#[derive(Debug, Clone, Subcommand)]
pub enum CliCommand {
    /// Show the configuration and the cloud resources that it refers to
    Info,
    /// Show the metrics and the recommended action
    Status(StatusArgs),
    /// Show what each droplet does this second, with its programs
    Top(TopArgs),
    /// Add a clone and wait until it is healthy behind the load balancer
    Up(UpArgs),
    /// Drain and remove a clone
    Down(DownArgs),
    /// Add or remove clones until this many droplets are serving
    Scale(ScaleArgs),
    /// Take a droplet out of the load balancer, for example to debug it
    Detach(DropletArgs),
    /// Put a droplet back behind the load balancer
    Attach(AttachArgs),
    /// Power a droplet on
    PowerOn(DropletArgs),
    /// Release a new version to all clones, without downtime
    Deploy(DeployArgs),
    /// Scale up or down if the metrics require it
    Auto(AutoArgs),
    /// Show the limits, or change them on every machine for a while
    Limits(LimitsArgs),
    /// Pause autoscaling on every machine, for example during maintenance
    Pause(PauseArgs),
    /// End the pause
    Resume,
    /// Release the lock of an operation that was killed
    Unlock(UnlockArgs),
    /// Show what autoscaling would have done and cost in the past
    Backtest(BacktestArgs),
    /// Let dropscale manage existing droplets, such as the clones of scale.go
    Adopt(AdoptArgs),
    /// Check the configuration, the token and the cluster
    Doctor(DoctorArgs),
    /// Open a shell on a droplet
    Ssh(SshArgs),
    /// Run a command on all droplets
    Run(RunArgs),
    /// Show the logs of all droplets, merged by time
    Logs(LogsArgs),
    /// Show what the cluster costs this month
    Cost,
    /// Show past operations and their reasons
    History(HistoryArgs),
    /// Open the terminal interface on a simulated cloud, without an account
    Demo(DemoArgs),
    /// Serve a simulated DigitalOcean API on this machine
    Simulate(SimulateArgs),
    /// Set up a cluster: find or create what it needs, and write the configuration
    Init(InitArgs),
    /// Print the completion script for a shell
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Print the manual page
    Man,
    /// Print the version
    Version,
}

/// The arguments of `status`.
#[derive(Debug, Clone, Default, Args)]
pub struct StatusArgs {
    /// Refresh until stopped
    #[arg(short, long)]
    pub watch: bool,
}

/// The arguments of `top`.
#[derive(Debug, Clone, Default, Args)]
pub struct TopArgs {
    /// Without a terminal, print a sample every second until stopped
    #[arg(short, long)]
    pub watch: bool,
}

/// The arguments of `up`.
#[derive(Debug, Clone, Default, Args)]
pub struct UpArgs {
    /// Do not ask for confirmation. Required without a terminal
    #[arg(short, long)]
    pub yes: bool,
}

/// The arguments of `down`.
#[derive(Debug, Clone, Default, Args)]
pub struct DownArgs {
    /// Name or ID of the clone [default: the newest one]
    pub name: Option<String>,
    /// Do not ask for confirmation. Required without a terminal
    #[arg(short, long)]
    pub yes: bool,
}

/// The arguments of commands that change one droplet.
#[derive(Debug, Clone, Args)]
pub struct DropletArgs {
    /// Name or ID of the droplet
    #[arg(value_name = "NAME|ID")]
    pub name: String,
    /// Do not ask for confirmation. Required without a terminal
    #[arg(short, long)]
    pub yes: bool,
}

/// The arguments of `attach`.
#[derive(Debug, Clone, Args)]
pub struct AttachArgs {
    /// Name or ID of the droplet
    #[arg(value_name = "NAME|ID", required_unless_present = "all")]
    pub name: Option<String>,
    /// Put back all clones that were not taken out on purpose
    #[arg(long, conflicts_with = "name")]
    pub all: bool,
    /// Do not ask for confirmation. Required without a terminal
    #[arg(short, long)]
    pub yes: bool,
}

/// The arguments of `deploy`.
#[derive(Debug, Clone, Default, Args)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags")]
pub struct DeployArgs {
    /// Name or ID of the snapshot [default: a new one of the base droplet]
    pub snapshot: Option<String>,
    /// Size of the droplets, such as s-2vcpu-4gb [default: as before]
    #[arg(long, value_name = "SIZE")]
    pub size: Option<String>,
    /// Allow one droplet more than the maximum while clones are replaced
    #[arg(long)]
    pub extra: bool,
    /// If the base droplet runs another version, let a clone take its place
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub retire_base: Option<bool>,
    /// Refuse a version whose responses cannot be checked
    #[arg(long)]
    pub strict: bool,
    /// Go back to the previous version
    #[arg(long, conflicts_with_all = ["snapshot", "size"])]
    pub undo: bool,
    /// Do not ask for confirmation. Required without a terminal
    #[arg(short, long)]
    pub yes: bool,
}

/// The arguments of `scale`.
#[derive(Debug, Clone, Args)]
pub struct ScaleArgs {
    /// The number of droplets, including the base droplet, or a change such as +1 or -1
    #[arg(value_name = "NUMBER", allow_negative_numbers = true)]
    pub droplets: DropletCount,
    /// Do not ask for confirmation. Required without a terminal
    #[arg(short, long)]
    pub yes: bool,
}

/// A number of droplets, or a change of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DropletCount {
    /// `4`: this many.
    Exactly(usize),
    /// `+1`: this many more.
    More(usize),
    /// `-1`: this many fewer.
    Fewer(usize),
}

impl FromStr for DropletCount {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
        let count = digits.parse::<u16>().ok().filter(|_| digits.bytes().all(|byte| byte.is_ascii_digit()));
        match count.map(usize::from) {
            Some(count) if digits == text => Ok(Self::Exactly(count)),
            Some(count @ 1..) => Ok(if text.starts_with('+') { Self::More(count) } else { Self::Fewer(count) }),
            _ => Err("expected a number such as 4, +1 or -1"),
        }
    }
}

/// The arguments of `auto`.
#[derive(Debug, Clone, Args)]
pub struct AutoArgs {
    /// Continue until stopped
    #[arg(long)]
    pub watch: bool,
    /// How often to check the metrics, with --watch
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = interval, requires = "watch")]
    pub every: Duration,
    /// Scale all configured clusters, with --watch
    #[arg(long, requires = "watch")]
    pub all: bool,
    /// Serve metrics, health and the URL of scale.go on this address, with --watch, such as localhost:9184
    #[arg(long, value_name = "ADDRESS", requires = "watch", value_parser = listen_address)]
    pub listen: Option<SocketAddr>,
    /// File with the secret that requests to --listen must send to scale the cluster
    #[arg(long, value_name = "FILE", requires = "listen")]
    pub secret_file: Option<PathBuf>,
}

/// The arguments of `limits`.
#[derive(Debug, Clone, Default, Args)]
pub struct LimitsArgs {
    /// The minimum number of healthy droplets [default: as before]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u16).range(1..=1000), requires = "until")]
    pub min: Option<u16>,
    /// The maximum number of droplets [default: as before]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u16).range(1..=1000), requires = "until")]
    pub max: Option<u16>,
    /// When they end: a date such as "2026-11-28 06:00", or a duration such as 12h
    #[arg(long, value_name = "TIME", value_parser = Moment::parse)]
    pub until: Option<Moment>,
    /// End them now
    #[arg(long, conflicts_with_all = ["min", "max", "until"])]
    pub end: bool,
}

/// The arguments of `pause`.
#[derive(Debug, Clone, Args)]
pub struct PauseArgs {
    /// How long to pause, such as 2h, or until when, such as 18:00. At most 30d
    #[arg(value_parser = pause_time)]
    pub time: Moment,
}

/// The arguments of `unlock`.
#[derive(Debug, Clone, Default, Args)]
pub struct UnlockArgs {
    /// Do not ask for confirmation. Required without a terminal
    #[arg(short, long)]
    pub yes: bool,
}

/// The arguments of `backtest`.
#[derive(Debug, Clone, Args)]
pub struct BacktestArgs {
    /// How many days of traffic to use
    #[arg(long, value_name = "NUMBER", default_value_t = 7, value_parser = clap::value_parser!(u32).range(1..=90))]
    pub days: u32,
    /// CPU targets to compare, in percent
    #[arg(long, value_name = "PERCENT", default_value = "50,60,70", value_delimiter = ',', value_parser = percent)]
    pub targets: Vec<f64>,
    /// File with past requests to use instead of the cluster's own traffic: CSV, JSON or an access log
    #[arg(long, value_name = "FILE")]
    pub trace: Option<PathBuf>,
    /// How to read the file.
    #[command(flatten)]
    pub trace_options: TraceOptions,
    /// Requests per second that keep one droplet fully busy [default: measured]
    #[arg(long, value_name = "NUMBER", value_parser = positive)]
    pub capacity: Option<f64>,
}

/// The arguments of `adopt`.
#[derive(Debug, Clone, Default, Args)]
pub struct AdoptArgs {
    /// Names or IDs of droplets in the cluster [default: all that look like clones]
    #[arg(value_name = "NAME|ID")]
    pub names: Vec<String>,
    /// Do not ask for confirmation. Required without a terminal
    #[arg(short, long)]
    pub yes: bool,
}

/// The arguments of `doctor`.
#[derive(Debug, Clone, Default, Args)]
pub struct DoctorArgs {
    /// Finish or undo interrupted operations and delete expired tags
    #[arg(long, group = "change")]
    pub fix: bool,
    /// Add a clone and remove it again, to measure how long that takes in your account
    #[arg(long, group = "change")]
    pub rehearse: bool,
    /// Do not ask for confirmation. Required without a terminal
    #[arg(short, long, requires = "change")]
    pub yes: bool,
}

/// The arguments of `ssh`.
#[derive(Debug, Clone, Args)]
pub struct SshArgs {
    /// Name or ID of the droplet [default: the sickest one]
    #[arg(value_name = "NAME|ID")]
    pub name: Option<String>,
}

/// The arguments of `run`.
#[derive(Debug, Clone, Args)]
pub struct RunArgs {
    /// Names or IDs of droplets, or "unhealthy", separated by commas [default: all but guests]
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub on: Vec<String>,
    /// How long to wait for the command on each droplet
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = interval)]
    pub timeout: Duration,
    /// Pass the standard input to the command on each droplet, 16 MiB at most
    #[arg(long)]
    pub stdin: bool,
    /// Take one droplet after another out of the load balancer for the command
    #[arg(long)]
    pub rolling: bool,
    /// With --rolling, how many droplets at a time
    #[arg(long, value_name = "NUMBER", requires = "rolling", default_value = "1")]
    pub batch: std::num::NonZeroUsize,
    /// A program and its arguments, or one quoted line for the shell
    #[arg(last = true, required = true)]
    pub command: Vec<String>,
}

/// The arguments of `logs`.
#[derive(Debug, Clone, Args)]
pub struct LogsArgs {
    /// Continue with new lines and new droplets
    #[arg(short, long)]
    pub follow: bool,
    /// How far to go back, such as 2h, 18:00 or "2026-11-28 06:00"
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = Moment::parse_past)]
    pub since: Moment,
    /// Only show lines with this text, in upper or lower case
    #[arg(long, value_name = "TEXT")]
    pub grep: Option<String>,
    /// Names or IDs of droplets, or "unhealthy", separated by commas [default: all]
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub on: Vec<String>,
    /// Read this unit of the journal. Can be repeated [default: the setting logs]
    #[arg(short, long, group = "source", value_delimiter = ',')]
    pub unit: Vec<String>,
    /// Read this file. Can be repeated, and contain *
    #[arg(long, group = "source")]
    pub file: Vec<String>,
    /// Read the output of this command, such as "docker logs -f -t app"
    #[arg(long, group = "source")]
    pub command: Option<String>,
}

/// The arguments of `history`.
#[derive(Debug, Clone, Default, Args)]
pub struct HistoryArgs {
    /// Only show this period, such as 24h, 7d or 2026-11-28
    #[arg(long, value_name = "TIME", value_parser = Moment::parse_past)]
    pub since: Option<Moment>,
    /// Only show the latest entries
    #[arg(long, value_name = "NUMBER")]
    pub limit: Option<usize>,
    /// Show each step of an operation
    #[arg(long)]
    pub details: bool,
    /// Continue with new steps that are recorded on this machine
    #[arg(short, long)]
    pub follow: bool,
}

/// The arguments of `demo`.
#[derive(Debug, Clone, Args)]
pub struct DemoArgs {
    /// Name of a scenario, or a scenario file
    #[arg(long, value_name = "NAME|FILE", default_value = "shop")]
    pub scenario: String,
    /// Random seed. The same seed repeats the same run
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    pub seed: u64,
}

/// The arguments of `simulate`.
#[derive(Debug, Clone, Args)]
pub struct SimulateArgs {
    /// Port on 127.0.0.1 [default: any free port]
    #[arg(long, value_name = "NUMBER", default_value_t = 0, hide_default_value = true)]
    pub port: u16,
    /// Name of a scenario, or a scenario file
    #[arg(long, value_name = "NAME|FILE", default_value = "demo")]
    pub scenario: String,
    /// Random seed. The same seed repeats the same run
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    pub seed: u64,
}

/// The arguments of `init`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags")]
pub struct InitArgs {
    /// Ask nothing, and create what is missing. Without a terminal, `init` alone only writes a template
    #[arg(short, long)]
    pub yes: bool,
    /// The droplet that new droplets will be copies of, by name or ID [default: the only suitable one]
    #[arg(long, value_name = "NAME|ID")]
    pub droplet: Option<String>,
    /// The load balancer, by name or ID. It is created if it does not exist [default: the droplet's]
    #[arg(long, value_name = "NAME|ID")]
    pub load_balancer: Option<String>,
    /// The snapshot, by name or ID. It is taken if it does not exist [default: the droplet's newest]
    #[arg(long, value_name = "NAME|ID")]
    pub snapshot: Option<String>,
    /// The tag of the cluster's droplets [default: chosen by the droplet's name]
    #[arg(long)]
    pub tag: Option<String>,
    /// The prefix of the names of new droplets [default: the tag]
    #[arg(long)]
    pub prefix: Option<String>,
    /// The maximum number of droplets [default: 5]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub max: Option<u16>,
    /// The port on which the droplet answers HTTP, for a new load balancer [default: 80]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u16).range(1..))]
    pub port: Option<u16>,
    /// The path that answers with status 200 on a healthy droplet, for a new load balancer [default: /]
    #[arg(long, value_name = "PATH")]
    pub health_path: Option<String>,
    /// Shut the droplet down while its snapshot is taken, and power it on again
    #[arg(long)]
    pub power_off: bool,
    /// Take the settings from the .env file of scale.go
    #[arg(long, value_name = "FILE")]
    pub from_env: Option<PathBuf>,
    /// Print a configuration with all settings, and do nothing else
    #[arg(long)]
    pub print: bool,
    /// Remove the tags that dropscale keeps for the cluster. Droplets, snapshots and the load balancer stay
    #[arg(long, conflicts_with_all = ["droplet", "load_balancer", "snapshot", "tag", "prefix", "max", "port", "health_path", "power_off", "from_env", "print"])]
    pub undo: bool,
    /// With --undo: keep the clones as ordinary droplets
    #[arg(long, requires = "undo")]
    pub keep_clones: bool,
}

/// Parses the address of a server, such as `localhost:9184`.
fn listen_address(text: &str) -> Result<SocketAddr, String> {
    if let Some(port) = text.strip_prefix(':') {
        return Err(format!("write 127.0.0.1:{port} for this machine only, or 0.0.0.0:{port} for all"));
    }
    // A name can have an IPv6 address too, which fewer programs try first.
    let address = text.to_socket_addrs().ok().and_then(Iterator::min);
    address.ok_or_else(|| "expected an address of this machine, such as 127.0.0.1:9184".to_owned())
}

fn percent(text: &str) -> Result<f64, String> {
    positive(text)
        .ok()
        .filter(|value| (1.0..=100.0).contains(value))
        .ok_or_else(|| "expected a number from 1 to 100".to_owned())
}

fn positive(text: &str) -> Result<f64, String> {
    let value = text.trim().parse().ok().filter(|value: &f64| value.is_finite() && *value >= 0.01);
    value.ok_or_else(|| "expected a positive number".to_owned())
}

fn interval(text: &str) -> Result<Duration, String> {
    duration_within(text, Duration::from_secs(1), Duration::from_secs(86_400))
}

pub(crate) const LONGEST_PAUSE: Duration = Duration::from_secs(30 * 86_400);

fn pause_time(text: &str) -> Result<Moment, String> {
    // `pause 02:00:00` means two hours.
    match Moment::parse(text)? {
        moment if parse_duration(text).is_err() && !matches!(moment, Moment::After(_)) => Ok(moment),
        _ => duration_within(text, Duration::from_secs(60), LONGEST_PAUSE).map(Moment::After),
    }
}

fn duration_within(text: &str, min: Duration, max: Duration) -> Result<Duration, String> {
    let duration = parse_duration(text)?;
    let advice = || format!("choose a duration from {} to {}", format_duration(min), format_duration(max));
    if (min..=max).contains(&duration) { Ok(duration) } else { Err(advice()) }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn a_pause_with_seconds_is_a_duration() {
        assert_eq!(pause_time("02:00:00"), Ok(Moment::After(Duration::from_secs(7200))));
    }

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn global_options_are_accepted_before_and_after_the_command() {
        for line in [["dropscale", "--cluster", "web", "status"], ["dropscale", "status", "--cluster", "web"]] {
            let cli = Cli::try_parse_from(line).unwrap();
            assert_eq!(cli.global.flags.cluster.as_deref(), Some("web"));
            assert!(matches!(cli.command, Some(CliCommand::Status(_))));
        }
    }

    #[test]
    fn invalid_arguments_are_rejected() {
        for line in [
            vec!["dropscale", "auto", "--watch", "--every", "0s"],
            vec!["dropscale", "auto", "--every", "10s"],
            vec!["dropscale", "up", "web001"],
            vec!["dropscale", "pause"],
            vec!["dropscale", "pause", "5s"],
            vec!["dropscale", "limits", "--max", "9"],
            vec!["dropscale", "limits", "--end", "--until", "2h"],
            vec!["dropscale", "--token-file", "a", "--context", "b", "status"],
            vec!["dropscale", "--output", "xml", "status"],
            vec!["dropscale", "history", "--limit", "all"],
            vec!["dropscale", "backtest", "--targets", "50,101"],
            vec!["dropscale", "backtest", "--capacity", "0"],
            vec!["dropscale", "backtest", "--days", "0"],
            vec!["dropscale", "history", "--since", "yesterday"],
            vec!["dropscale", "doctor", "--yes"],
            vec!["dropscale", "doctor", "--fix", "--rehearse"],
            vec!["dropscale", "grow"],
            vec!["dropscale", "scale", "+"],
            vec!["dropscale", "scale", "++1"],
            vec!["dropscale", "scale", "-0"],
            vec!["dropscale", "auto", "--watch", "--listen", "9184"],
        ] {
            assert!(Cli::try_parse_from(&line).is_err(), "{line:?}");
        }
    }

    #[test]
    fn a_sign_makes_a_number_of_droplets_a_change() {
        for (text, expected) in
            [("4", DropletCount::Exactly(4)), ("+1", DropletCount::More(1)), ("-2", DropletCount::Fewer(2))]
        {
            let command = Cli::try_parse_from(["dropscale", "scale", text]).unwrap().command;
            assert!(matches!(command, Some(CliCommand::Scale(args)) if args.droplets == expected), "{text}");
        }
    }

    #[test]
    fn addresses_are_read_as_people_write_them() {
        assert_eq!(listen_address("localhost:9184"), listen_address("127.0.0.1:9184"));
        assert!(listen_address(":9184").unwrap_err().contains("127.0.0.1:9184"));
    }
}
