//! `backtest`: shows what autoscaling would have done with past traffic, and what it would have
//! cost. Changes nothing.

use std::fmt::Write;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use jiff::Timestamp;

use crate::app::commands::text::{Cell, TextTable, colored, or_unknown, plain};
use crate::app::program::console::{Console, Style, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::lookup::{Lookup, Opened};
use crate::app::program::options::Global;
use crate::app::program::session::Session;
use crate::app::program::subject::Subject;
use crate::config::{self, Config, Environment};
use crate::control::backtest::replay::{self, Droplets, ForecastGap};
use crate::control::backtest::report::{
    BacktestInput, CapacityOrigin, LEARNING_PERIOD, Report, ReportRow, assumed_capacity,
};
use crate::control::backtest::savings::{assumed_policy, mean_price};
use crate::control::backtest::{Bottlenecks, ReplayOutcome, Traffic, chart};
use crate::control::observe::{PastLoad, PastTraffic, read_traffic};
use crate::io::trace::{self, Trace, TraceOptions, TraceSource, TraceUnit};
use crate::model::cluster::{Metric, Observation, Price, Sample, Series, advise, format_duration};
use crate::model::policy::{
    ForecastMode, Past, Policy, Refusal, capped_cpu_targets, diagnose, format_rate,
};
use crate::util::amount::plural;
use crate::util::ink::Ink;

#[derive(Debug, Clone, Args)]
pub struct BacktestArgs {
    /// How many days of traffic to use
    #[arg(long, value_name = "NUMBER", default_value_t = 7)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=90))]
    pub days: u32,
    /// CPU targets to compare, in percent
    #[arg(long, value_name = "PERCENT", default_value = "50,60,70", value_delimiter = ',')]
    #[arg(value_parser = percent)]
    pub targets: Vec<f64>,
    /// File with past requests to use instead of the cluster's own traffic: CSV, JSON or an access
    /// log
    #[arg(long, value_name = "FILE")]
    pub trace: Option<PathBuf>,
    /// How to read the file.
    #[command(flatten)]
    pub(crate) trace_options: TraceOptions,
    /// Requests per second that keep one droplet fully busy [default: measured]
    #[arg(long, value_name = "NUMBER", value_parser = positive)]
    pub capacity: Option<f64>,
}

pub fn percent(text: &str) -> Result<f64, String> {
    match positive(text) {
        Ok(value) if (1.0..=100.0).contains(&value) => Ok(value),
        _ => Err("expected a number from 1 to 100".to_owned()),
    }
}

pub fn positive(text: &str) -> Result<f64, String> {
    match text.trim().parse::<f64>() {
        Ok(value) if value.is_finite() && value >= 0.01 => Ok(value),
        _ => Err("expected a positive number".to_owned()),
    }
}

/// The columns of the chart's labels.
const AXIS_COLUMNS: usize = 8;

const DAY: Duration = Duration::from_hours(24);

/// The shortest period of known traffic that is worth a replay.
const MIN_KNOWN: Duration = Duration::from_secs(3600);

/// The part of the API's history that is read to measure what a droplet can handle.
const MEASURED_PERIOD: Duration = Duration::from_hours(12);

/// What the cluster has shown of its traffic and its droplets.
#[derive(Default)]
struct Measured {
    past: PastTraffic,
    bottlenecks: Bottlenecks,
}

struct Backtest {
    report: Report,
    bottlenecks: Bottlenecks,
    forecast_gap: Option<ForecastGap>,
}

pub async fn run(
    args: &BacktestArgs,
    global: &Global,
    environment: &Environment,
    console: Console,
) -> Result<Exit, Failure> {
    let Some(file) = &args.trace else {
        let opened = Box::pin(Opened::find(Lookup::Cluster, global, environment, console)).await?;
        return run_on(args, opened.subject(), console).await;
    };

    let traffic = read_traffic_file(file, args, console)?;
    let backtest = if has_config(global, environment) {
        let config = config::load(&global.flags, environment)?;
        let session = Session::open(global, environment, console);
        replay_file(traffic, args, Some((&config, session)), console).await?
    } else {
        replay_file(traffic, args, None, console).await?
    };
    show(backtest, console)
}

/// Like [`run`], for a cluster or a group that is open already.
pub async fn run_on(
    args: &BacktestArgs,
    subject: Subject<'_>,
    console: Console,
) -> Result<Exit, Failure> {
    let Some(file) = &args.trace else {
        let replaying = console.activity("Reading the past traffic, and replaying it", None);
        let backtest = replay_cluster(args, subject).await?;
        drop(replaying);
        return show(backtest, console);
    };

    let cluster = match subject {
        Subject::Cluster(session) => Some((&session.config, Ok(session.clone()))),
        Subject::Group(_) => None,
    };
    let traffic = read_traffic_file(file, args, console)?;
    show(replay_file(traffic, args, cluster, console).await?, console)
}

fn show(backtest: Backtest, console: Console) -> Result<Exit, Failure> {
    let Backtest { report, bottlenecks, forecast_gap } = backtest;
    if let Some(ForecastGap { time, why }) = forecast_gap {
        let time = format_duration(time);
        console.warn(&format!("the forecast was not in use for {time}, because {why}"));
    }
    console
        .show(|| document(&report, &bottlenecks), || text(&report, &bottlenecks, console.style))?;
    Ok(Exit::Done)
}

fn document(report: &Report, bottlenecks: &Bottlenecks) -> serde_json::Value {
    let mut document = report.to_json();
    if let Some(limit) = &bottlenecks.limit {
        document["capacity"]["learned_limit"] = limit.load.into();
    }
    document
}

/// Replays the cluster's own traffic.
async fn replay_cluster(args: &BacktestArgs, subject: Subject<'_>) -> Result<Backtest, Failure> {
    let learning = if subject.policy().forecast == ForecastMode::Off {
        Duration::ZERO
    } else {
        LEARNING_PERIOD
    };
    let (observation, Measured { past, bottlenecks }) =
        observe(subject, DAY * args.days + learning).await?;

    let (policy, price) = match subject {
        Subject::Cluster(session) => (Policy::clone(session.policy()), price(&observation)),
        Subject::Group(watched) if observation.load_balancer.is_none() => {
            let text = format!(
                "{} has no load balancer, so its requests are unknown. Use --trace FILE",
                watched.group.name
            );
            return Err(Failure::new(Exit::Usage, text));
        }
        // Nothing is configured, so only `--targets` are compared.
        Subject::Group(_) => (
            Policy { targets: [].into(), ..assumed_policy(&observation) },
            mean_price(&observation),
        ),
    };
    if let Err(problem) = observation.require_load_balancer(subject.spec()) {
        return Err(Refusal::Incomplete { problem }.into());
    }

    let (earlier, traffic) = split(past.requests.samples(), args.days);
    let traffic = require_enough_traffic(traffic)?;
    let input = BacktestInput { earlier, ..input(args, traffic, None, past, price, &policy) };
    let (report, forecast_gap) =
        Report::new(input, &bottlenecks, &args.targets, subject.spec(), &policy);
    Ok(Backtest { report, bottlenecks, forecast_gap })
}

fn require_enough_traffic(traffic: Option<Traffic>) -> Result<Traffic, Failure> {
    let found = match traffic {
        None => format_duration(Duration::ZERO),
        Some(traffic) if traffic.known() < MIN_KNOWN => format_duration(traffic.known()),
        Some(traffic) if traffic.peak() > 0.0 => return Ok(traffic),
        Some(_) => "0 requests".to_owned(),
    };
    let problem = "The history of the load balancer is too short";
    let text =
        format!("{problem} ({found}). Try again after an hour of traffic, or use --trace FILE");
    Err(Failure::new(Exit::Failed, text))
}

/// The traffic of a file's last days.
struct FileTraffic {
    earlier: Vec<Sample>,
    traffic: Traffic,
    unit: TraceUnit,
}

fn read_traffic_file(
    file: &Path,
    args: &BacktestArgs,
    console: Console,
) -> Result<FileTraffic, Failure> {
    let (trace, source) = read_file(file, &args.trace_options)?;
    console.note(&format!("{}: {trace}", file.display()));
    console.note(&source.to_string());
    report_assumptions(&trace, &source, &args.trace_options, console);

    let (earlier, traffic) = split(&trace.samples, args.days);
    let traffic = require_requests(traffic, &trace, args.days)
        .map_err(|problem| Failure::new(Exit::Usage, format!("{}: {problem}", file.display())))?;
    Ok(FileTraffic { earlier, traffic, unit: trace.unit })
}

/// Replays a file, with the configuration and the droplets of a cluster if there is one.
async fn replay_file(
    FileTraffic { earlier, traffic, unit }: FileTraffic,
    args: &BacktestArgs,
    cluster: Option<(&Config, Result<Session, Failure>)>,
    console: Console,
) -> Result<Backtest, Failure> {
    let (config, session) = cluster.unzip();
    let has_config = config.is_some();
    let config = if let Some(config) = config {
        config.clone()
    } else {
        console.note(
            "No configuration found: using the default settings and the recommended CPU target",
        );
        config::parse_str(&config::example_file(), "config.toml")?
    };
    let cluster = config.cluster();
    let mut policy = Policy::clone(&cluster.policy);
    if !has_config {
        policy.forecast = ForecastMode::Off;
    }

    let (price, Measured { past, bottlenecks }) = match session {
        Some(session) => read_droplets(session, console).await,
        None => (None, Measured::default()),
    };
    let input = BacktestInput { earlier, ..input(args, traffic, Some(unit), past, price, &policy) };
    let (report, forecast_gap) =
        Report::new(input, &bottlenecks, &args.targets, &cluster.spec, &policy);
    Ok(Backtest { report, bottlenecks, forecast_gap })
}

/// Returns the traffic of a file's last days, or why it cannot be replayed.
fn require_requests(traffic: Option<Traffic>, trace: &Trace, days: u32) -> Result<Traffic, String> {
    let has_sparse_rows = trace.samples.len() > 1 && trace.step >= DAY * days;
    let days = plural(days as usize, "day");
    let step = format_duration(trace.step);
    match traffic {
        Some(traffic) if traffic.peak() > 0.0 => Ok(traffic),
        Some(_) => Err(format!("there are no requests in the last {days}")),
        None if has_sparse_rows => Err(format!(
            "the rows are {step} apart, which is too far to replay the last {days}. Export the \
             traffic with a row for each minute or hour"
        )),
        None if trace.samples.len() > 1 => Err(format!(
            "the traffic of the last {days} is too short to replay, because it only covers {step}. \
             Pass more --days, or check the last date in the file"
        )),
        None => Err(format!(
            "the traffic is too short to replay, because it covers at most {step}. Record a \
             longer period"
        )),
    }
}

/// Says what was guessed about a file, so that a wrong guess can be corrected.
fn report_assumptions(
    trace: &Trace,
    source: &TraceSource,
    options: &TraceOptions,
    console: Console,
) {
    if trace.is_unit_assumed {
        console.note("The file names no unit, so that one is assumed. --unit chooses another");
    }
    if let Some(column) = &source.ignored_numbers {
        console.note(&format!("If the numbers in {column} count requests, pass --unit"));
    }
    if options.unit.is_some() && source.has_counted_lines() {
        console.warn("--unit has no effect, because no column counts requests");
    }
    if let Some(warning) = source.describe_missing_numbers() {
        console.warn(&warning);
    }
}

fn has_config(global: &Global, environment: &Environment) -> bool {
    let has_file = environment.default_config_path().is_some_and(|path| path.exists());
    has_file || global.flags.config.is_some() || environment.variable("CLUSTER_TAG").is_some()
}

fn read_file(file: &Path, options: &TraceOptions) -> Result<(Trace, TraceSource), Failure> {
    let failure =
        |problem: String| Failure::new(Exit::Usage, format!("{}: {problem}", file.display()));
    let option = |name: &str, value: &str| format!("--{} {value}", name.replace('_', "-"));
    let input = File::open(file).map_err(|error| failure(error.to_string()))?;
    trace::read(input, options).map_err(|error| failure(error.explain(option)))
}

/// Separates the last days from the requests before them that forecasts use.
fn split(samples: &[Sample], days: u32) -> (Vec<Sample>, Option<Traffic>) {
    let learning_start = start_of_last(DAY * (days + 1) + LEARNING_PERIOD, samples);
    let replay_start = start_of_last(DAY * days, samples);
    (samples[learning_start..replay_start].to_vec(), Traffic::new(&samples[replay_start..]))
}

/// Returns the index of the first sample that is less than `period` older than the newest one.
fn start_of_last(period: Duration, samples: &[Sample]) -> usize {
    let Some(newest) = samples.last() else { return 0 };
    let Ok(start) = newest.at.checked_sub(period) else { return 0 };
    samples.partition_point(|sample| sample.at <= start)
}

/// Reads the cluster and its past traffic.
async fn observe(
    subject: Subject<'_>,
    range: Duration,
) -> Result<(Observation, Measured), Failure> {
    let with_health = false;
    let observation = subject.read(with_health).await?;
    let PastLoad { traffic, imbalance } =
        read_traffic(subject.client(), &observation, subject.spec(), range).await?;

    let mut bottlenecks = Bottlenecks { imbalance, limit: None };
    if let Subject::Cluster(session) = subject {
        let diagnosis = diagnose(&observation, session.spec(), session.policy(), Past::UNKNOWN);
        bottlenecks.limit = diagnosis.learned_limit().cloned();
    }
    Ok((observation, Measured { past: traffic, bottlenecks }))
}

/// Returns the price of a droplet and what it can handle, if the cluster can be read.
async fn read_droplets(
    session: Result<Session, Failure>,
    console: Console,
) -> (Option<Price>, Measured) {
    let observed = match session {
        Ok(session) => observe(Subject::Cluster(&session), MEASURED_PERIOD).await,
        Err(failure) => Err(failure),
    };
    match observed {
        // The cluster's number of droplets has nothing to do with the file.
        Ok((observation, mut measured)) => {
            measured.past.healthy = Series::default();
            (price(&observation), measured)
        }
        Err(failure) => {
            let error = failure.message.unwrap_or_default();
            console.warn(
                &advise!("cannot read the price and the capacity of a droplet: {}", error).plain(),
            );
            (None, Measured::default())
        }
    }
}

fn price(observation: &Observation) -> Option<Price> {
    observation.base_member()?.droplet.size.price
}

fn input(
    args: &BacktestArgs,
    traffic: Traffic,
    unit: Option<TraceUnit>,
    past: PastTraffic,
    price: Option<Price>,
    policy: &Policy,
) -> BacktestInput {
    let (capacity, capacity_origin) = match (args.capacity, past.capacity) {
        (Some(capacity), _) => (capacity, CapacityOrigin::Given),
        (None, Some(measured)) => {
            (measured.requests, CapacityOrigin::Measured(measured.measured_at))
        }
        (None, None) => (assumed_capacity(&traffic, policy), CapacityOrigin::Assumed),
    };
    BacktestInput {
        traffic,
        earlier: Vec::new(),
        unit,
        droplets: Droplets { capacity, price },
        capacity_origin,
        healthy: past.healthy,
    }
}

fn text(report: &Report, bottlenecks: &Bottlenecks, style: Style) -> String {
    let traffic = &report.input.traffic;
    let time = |at: Timestamp| at.strftime("%Y-%m-%d %H:%M").to_string();
    let cluster = style.paint(Ink::Strong, &safe(&report.cluster, style));
    let mut text = format!("{cluster}  {} to {} UTC\n\n", time(traffic.start), time(traffic.end()));

    text += &table(report, style);
    if let Some(advice) = futile_targets(report) {
        let _ = writeln!(text, "\n{advice}");
    }
    if let Some(row) = report.main_row() {
        text += &chart_section(row, &report.input, bottlenecks, style);
    }

    for (title, notes) in
        [("Measured", measured(report, bottlenecks)), ("Estimated", estimated(report, bottlenecks))]
    {
        let _ = writeln!(text, "\n{}", style.paint(Ink::Strong, title));
        text.extend(notes.into_iter().map(|note| format!("  {}\n", safe(&note, style))));
    }
    text
}

/// Draws the chart of one replay, and says for how long a limit has held it back.
fn chart_section(
    row: &ReportRow,
    input: &BacktestInput,
    bottlenecks: &Bottlenecks,
    style: Style,
) -> String {
    let title = style.paint(Ink::Strong, &row.title);
    let legend = style.paint(Ink::Faint, chart::legend(style.ascii));
    let mut text = format!("\n{title}   {legend}\n");

    let BacktestInput { traffic, droplets, .. } = input;
    let room = style.width.map_or(usize::MAX, |columns| columns.saturating_sub(AXIS_COLUMNS));
    let width = room.clamp(chart::WIDTH / 2, chart::WIDTH);
    let columns =
        chart::columns(traffic, droplets.capacity, bottlenecks, &row.outcome.serving, width);
    text += &chart::draw(&columns, traffic.start, traffic.end(), style.ascii);

    let at_maximum = row.outcome.overloaded_at_maximum;
    if !at_maximum.is_zero() {
        let has_budget = row.policy.max_monthly_cost.is_some();
        let limit = if has_budget { "`max` or `max_monthly_cost`" } else { "`max`" };
        let time = format_duration(at_maximum);
        let _ = writeln!(text, "\n{limit} prevented more droplets for {time}.");
    }
    text
}

fn table(report: &Report, style: Style) -> String {
    let mut table = TextTable::new(&["", "OVERLOADED", "DROPLET-HOURS", "COST", "CHANGES", ""]);
    for row in &report.rows {
        let note = if row.is_configured { "configured" } else { "" };
        table.row(table_row(&row.title, &row.outcome, note));
    }
    if let Some(actual) = &report.actual {
        table.row(table_row("Actual droplets", actual, ""));
    }
    table.render(style)
}

fn table_row(title: &str, outcome: &ReplayOutcome, note: &str) -> Vec<Cell> {
    let overloaded = if outcome.overloaded.is_zero() {
        plain("never")
    } else {
        colored(format_duration(outcome.overloaded), Ink::Warning)
    };
    vec![
        plain(title),
        overloaded,
        plain(format!("{:.0}", outcome.droplet_hours)),
        or_unknown(outcome.monthly_cost.map(|cost| format!("${cost:.2}/mo"))),
        or_unknown(outcome.changes.map(|changes| changes.to_string())),
        plain(note),
    ]
}

/// Returns a note if a higher CPU target would save nothing, since the table suggests trying one.
fn futile_targets(report: &Report) -> Option<String> {
    let main = report.main_row()?;
    let target = sole_cpu_target(main)?;

    let capped = capped_cpu_targets();
    if main.policy.forecast == ForecastMode::Full && capped.contains(&target) {
        let (from, to) = capped.into_inner();
        return Some(format!(
            "With the forecast, all targets from {from}% to {to}% plan for {to}% CPU.\nA higher \
             target in this range changes almost nothing."
        ));
    }

    let higher: Vec<&ReportRow> = report
        .rows
        .iter()
        .filter(|row| row.policy.forecast == main.policy.forecast)
        .filter(|row| sole_cpu_target(row).is_some_and(|other| other > target))
        .collect();
    if !higher.is_empty() && higher.iter().all(|row| row.outcome == main.outcome) {
        return Some(format!("With this traffic, the targets above {target}% change nothing."));
    }
    None
}

/// Returns the CPU target of a row that has no other target.
fn sole_cpu_target(row: &ReportRow) -> Option<f64> {
    let targets = &row.policy.targets;
    if targets.len() == 1 { targets.get(&Metric::Cpu).copied() } else { None }
}

fn measured(report: &Report, bottlenecks: &Bottlenecks) -> Vec<String> {
    let BacktestInput { traffic, unit, capacity_origin, .. } = &report.input;
    let every = format_duration(traffic.resolution);
    let mut notes = vec![match unit {
        None => {
            format!("Requests at the load balancer, every {every}. Shorter peaks are not visible.")
        }
        Some(unit) => format!("Requests {unit} in the file, every {every}."),
    }];

    if traffic.missing() > traffic.resolution {
        notes.push(format!(
            "Periods without data are left out: {}.",
            format_duration(traffic.missing())
        ));
    }
    if report.actual.is_some() {
        notes.push("Actual droplets: those that passed the health check.".to_owned());
    }
    if let CapacityOrigin::Measured(cpu) = capacity_origin {
        notes.push(format!("CPU usage of the current droplets: {cpu:.0}% at busy times."));
    }
    if let Some(name) = &bottlenecks.imbalance.droplet {
        let percent = bottlenecks.imbalance.busiest_share(0.5) * 100.0;
        notes.push(format!(
            "{name} needs {percent:.0}% CPU when the others use 50%, so it is overloaded first."
        ));
    }
    notes
}

fn estimated(report: &Report, bottlenecks: &Bottlenecks) -> Vec<String> {
    let BacktestInput { droplets, capacity_origin, .. } = &report.input;
    let origin = match capacity_origin {
        CapacityOrigin::Given => "from --capacity",
        CapacityOrigin::Measured(_) => "from requests and CPU usage",
        CapacityOrigin::Assumed => "so that `max` droplets are half busy at the peak",
    };
    let by_cpu = Metric::Requests.format(droplets.capacity);
    let (capacity, overload) = match &bottlenecks.limit {
        Some(limit) if limit.load < droplets.capacity => (
            format!(
                "A droplet can handle {} by the learned limit, and its CPU {by_cpu} ({origin}).",
                format_rate(limit.load)
            ),
            "Overloaded means that a droplet is beyond that limit, or more than 90% busy.",
        ),
        _ => (
            format!("A droplet can handle {by_cpu} ({origin})."),
            "Overloaded means that a droplet is more than 90% busy.",
        ),
    };

    let mut notes = vec![
        capacity,
        overload.to_owned(),
        format!(
            "A new droplet serves after {}s, and a removal takes {}s. No operation fails.",
            replay::START_TIME.as_secs(),
            replay::REMOVAL_TIME.as_secs()
        ),
        format!(
            "Metrics arrive every {}s, {}s late. Decisions are made every {}s.",
            replay::METRICS_STEP.as_secs(),
            replay::METRICS_DELAY.as_secs(),
            replay::DECISION_INTERVAL.as_secs()
        ),
    ];

    if report.actual.as_ref().is_some_and(|actual| !actual.overloaded.is_zero()) {
        notes.push(
            "While the cluster was overloaded, the real demand may have been higher.".to_owned(),
        );
    }
    let uses_forecast = report.rows.iter().any(|row| row.policy.forecast != ForecastMode::Off);
    if uses_forecast && !report.input.can_forecast() {
        notes.push(
            "The forecast knows less than two weeks of earlier traffic, so it still learns."
                .to_owned(),
        );
    }
    if !report.ignored.is_empty() {
        let titles: Vec<&str> = report.ignored.iter().map(|metric| metric.title()).collect();
        notes.push(format!("Ignored, because they cannot be estimated: {}.", titles.join(", ")));
    }
    notes
}
