//! The human-readable output of commands.

mod decision;
mod news;
mod plan;
mod table;

use std::fmt::Write;
use std::time::Duration;

use jiff::Timestamp;
pub use plan::{plan, plan_line, shorten_names};
pub use table::{Cell, TextTable, colored, or_unknown, plain};

use crate::app::program::cluster_flags::ClusterFlags;
use crate::app::program::console::{Style, safe};
use crate::app::program::json::StatusValues;
use crate::config::{Config, Origin};
use crate::control::worker::Evaluation;
use crate::io::cloud::ApiRequest;
use crate::model::cluster::{
    ClusterSpec, Cost, Health, Member, Metric, Observation, Price, Scope, elapsed, format_duration,
};
use crate::model::findings::{Level, LikelyCause};
use crate::model::policy::{Policy, Rule};
use crate::util::amount::plural;
use crate::util::ink::Ink;

/// Formats the age of data, without fractions of a second.
fn age(since: Timestamp, now: Timestamp) -> String {
    format_duration(Duration::from_secs(elapsed(since, now).as_secs()))
}

pub fn price(price: Option<Price>) -> String {
    price.map_or_else(|| "unknown".to_owned(), |price| format!("${:.2}/mo", price.monthly))
}

pub fn cost(cost: Cost) -> String {
    let at_least = if cost.unknown > 0 { "at least " } else { "" };
    format!("{at_least}${:.2}/mo", cost.monthly)
}

pub fn status(values: StatusValues<'_>, style: Style) -> String {
    let StatusValues { evaluation, spec, policy, usage, history, .. } = values;
    let Evaluation { observation, decision, .. } = evaluation;

    let mut text = headline(&spec.name, evaluation, style);
    for work in observation.current_work() {
        text += &style.wrap(&safe(&work.describe(observation), style));
        text.push('\n');
    }
    if let Some(next) = next_limits(policy, observation) {
        let _ = writeln!(text, "Next limits: {next}");
    }
    text.push('\n');

    text += &news::news(values, style);
    text.push('\n');

    text += &decision::rules(decision, style);
    text.push('\n');

    let shown = decision::with_decisive_readings(observation, decision, history);
    text += &members(&shown, &decision.rules, evaluation.cause(), style).render(style);
    text += &style.wrap(&decision::note_on_sample(decision, style));

    let has_plenty_of_requests = usage.hour_left > usage.hour_limit / 4;
    if style.width.is_none() || !has_plenty_of_requests {
        let requests =
            format!("{} of {} API requests left this hour", usage.hour_left, usage.hour_limit);
        let _ = writeln!(text, "\n{}", style.paint(Ink::Faint, &requests));
    }
    text
}

fn headline(name: &str, evaluation: &Evaluation, style: Style) -> String {
    let Evaluation { observation, policy, .. } = evaluation;
    let name = style.paint(Ink::Strong, &safe(name, style));
    let region =
        observation.base_member().map_or("no base droplet", |base| base.droplet.region.as_str());
    let size = format!(
        "{}, {} serving (min {}, max {})",
        plural(observation.count(), "droplet"),
        observation.serving().count(),
        policy.min,
        policy.max
    );
    let balancer = match &observation.load_balancer {
        Some(balancer) => safe(&balancer.name, style),
        None => "no load balancer".to_owned(),
    };
    let cost = cost(observation.cost());

    let dot = if style.ascii { "-" } else { "·" };
    format!("{name}  {region} {dot} {size} {dot} {balancer} {dot} {cost}\n")
}

pub fn next_limits(policy: &Policy, observation: &Observation) -> Option<String> {
    let (at, limits) = policy.next_limits(observation)?;
    let is_soon = elapsed(observation.at, at.timestamp()) < Duration::from_hours(6 * 24);
    Some(format!(
        "{limits} from {}",
        at.strftime(if is_soon { "%a %H:%M %Z" } else { "%a %Y-%m-%d %H:%M %Z" })
    ))
}

/// Returns a line that starts with the word for its level, such as "warning".
pub fn finding_line(level: Level, text: &str, style: Style) -> String {
    let word = match level {
        Level::Done => style.paint(Ink::Good, "ok"),
        Level::Info => style.paint(Ink::Faint, "note"),
        Level::Warning => style.paint(Ink::Warning, "warning"),
        Level::Error => style.paint(Ink::Bad, "error"),
    };
    style.wrap_after(&format!("{word}: "), &safe(text, style)) + "\n"
}

/// Returns the table of droplets, with the metrics that are known or have a rule.
pub fn members(
    observation: &Observation,
    rules: &[Rule],
    cause: Option<&LikelyCause>,
    style: Style,
) -> TextTable {
    let metrics: Vec<Metric> =
        Metric::ALL.into_iter().filter(|metric| has_column(*metric, observation, rules)).collect();
    let mut titles = vec!["DROPLET", "ID", "ROLE", "STATUS", "HEALTH"];
    titles.extend(metrics.iter().map(|metric| metric.short_title()));
    titles.extend(["DATA AGE", "PRICE"]);
    if style.wide {
        titles.extend(["SIZE", "CREATED", "ADDRESSES"]);
    }

    let optional = &["DATA AGE", "ROLE", "ID", "DISK", "FREE", "LOAD"];
    let mut table = TextTable::new(&titles).fitted("DROPLET", optional);
    for member in &observation.members {
        let mark = cause.and_then(|it| it.mark_of(member.droplet.id));
        table.row(member_row(member, mark, &metrics, observation, style));
    }
    table
}

fn has_column(metric: Metric, observation: &Observation, rules: &[Rule]) -> bool {
    let has_data = observation.members.iter().any(|member| member.readings.contains_key(&metric));
    let has_rule = rules.iter().any(|rule| rule.metric == metric);
    metric.scope() == Scope::Droplet && (has_data || has_rule)
}

fn member_row(
    member: &Member,
    mark: Option<&str>,
    metrics: &[Metric],
    observation: &Observation,
    style: Style,
) -> Vec<Cell> {
    let now = observation.at;
    let droplet = &member.droplet;
    let mut cells = vec![
        plain(safe(&droplet.name, style)),
        plain(droplet.id.to_string()),
        plain(member.role.word()),
    ];
    if observation.is_attachment_unknown(member) {
        cells.extend([plain("active"), plain("unknown")]);
    } else if let Some(word) = observation.work_word(member) {
        cells.extend([plain(word), plain("-")]);
    } else {
        cells.extend([plain(member.stage_word()), health(member, mark)]);
    }

    for metric in metrics {
        cells.push(match member.readings.get(metric) {
            Some(reading)
                if *metric == Metric::Cpu
                    && observation.last_scaled_at().is_some_and(|at| reading.at <= at) =>
            {
                plain(format!("{} ({} ago)", metric.format(reading.value), age(reading.at, now)))
            }
            Some(reading) => plain(metric.format(reading.value)),
            None if member.is_sampled => plain("?"),
            None => plain("-"),
        });
    }
    cells.push(match member.last_sample {
        Some(at) => plain(age(at, now)),
        None if member.is_sampled => plain("no data"),
        None => plain("-"),
    });
    cells.push(plain(price(droplet.size.price)));

    if style.wide {
        let addresses: Vec<&str> =
            droplet.addresses.iter().map(|address| address.ip.as_str()).collect();
        cells.push(plain(safe(&droplet.size.slug, style)));
        cells.push(plain(droplet.created_at.strftime("%Y-%m-%d %H:%MZ").to_string()));
        cells.push(plain(safe(&addresses.join(", "), style)));
    }
    cells
}

fn health(member: &Member, mark: Option<&str>) -> Cell {
    if !member.attached {
        return colored("detached", Ink::Warning);
    }
    if member.is_returning {
        return plain("checking");
    }
    if let Some(mark) = mark
        && member.health != Health::Unhealthy
    {
        return colored(mark, Ink::Warning);
    }
    match member.health_now() {
        Health::Healthy => colored("healthy", Ink::Good),
        Health::Unhealthy => colored("unhealthy", Ink::Bad),
        Health::Unknown => plain("unknown"),
    }
}

pub fn info(
    config: &Config,
    token_origin: &str,
    observation: &Observation,
    flags: &ClusterFlags,
    style: Style,
) -> String {
    let cluster = config.cluster();
    let mut text = format!("{}\n", style.paint(Ink::Strong, &safe(&cluster.spec.name, style)));

    let droplets = format!("{} ({} serving)", observation.count(), observation.serving().count());
    text += &field("droplets", &droplets, style);
    text += &resources(observation, &cluster.spec, style);
    text += &field("cost", &cost(observation.cost()), style);
    if let Some(next) = next_limits(&cluster.policy, observation) {
        text += &field("next limits", &next, style);
    }

    for problem in &observation.problems {
        text += &finding_line(Level::Warning, &flags.complete(problem), style);
    }
    format!("{text}\n{}", configuration(config, token_origin, style))
}

/// Lists the cloud resources that the configuration refers to.
fn resources(observation: &Observation, spec: &ClusterSpec, style: Style) -> String {
    const NOT_FOUND: &str = "not found";

    let base = observation.base_member().map(|member| &member.droplet);
    let snapshot = observation.snapshot.as_ref();
    let balancer = match &observation.load_balancer {
        Some(balancer) => Some(format!("{} ({})", balancer.name, balancer.id)),
        None if spec.has_load_balancer() => Some(NOT_FOUND.to_owned()),
        None => Some("none".to_owned()),
    };
    let fields = [
        ("base droplet", base.map(|base| format!("{} ({})", base.name, base.id))),
        ("region", base.map(|base| base.region.clone())),
        ("size", base.map(|base| format!("{}, {}", base.size.slug, price(base.size.price)))),
        ("snapshot", snapshot.map(|image| format!("{} ({})", image.name, image.id))),
        ("load balancer", balancer),
    ];

    let mut text = String::new();
    for (title, value) in fields {
        text += &field(title, value.as_deref().unwrap_or(NOT_FOUND), style);
    }
    text
}

fn field(title: &str, value: &str, style: Style) -> String {
    format!("  {title:<14} {}\n", safe(value, style))
}

/// Returns the configuration with the origin of each value.
pub fn configuration(config: &Config, token_origin: &str, style: Style) -> String {
    let file = match &config.file {
        Some(file) => file.display().to_string(),
        None => "none".to_owned(),
    };
    let sources = field("configuration", &file, style) + &field("token", token_origin, style);

    let mut table = TextTable::new(&["KEY", "VALUE", "FROM"]).fitted("VALUE", &[]);
    for setting in config.settings.iter().chain(&config.cluster().settings) {
        let origin = safe(&setting.origin.to_string(), style);
        let is_default = setting.origin == Origin::Default;
        table.row(vec![
            plain(setting.key.clone()),
            plain(safe(&setting.value, style)),
            if is_default { colored(origin, Ink::Faint) } else { plain(origin) },
        ]);
    }
    format!("{sources}\n{}", table.render(style))
}

/// Returns the requests of a dry run, one per line.
pub fn requests(requests: &[ApiRequest], style: Style) -> String {
    if requests.is_empty() {
        return "Dry run. Nothing would change in the account.\n".to_owned();
    }

    let mut text = "Dry run. These API requests would change something:\n".to_owned();
    for request in requests {
        let body = request.body.as_ref().map_or_else(String::new, |body| format!(" {body}"));
        let _ = writeln!(text, "  {request}{}", safe(&body, style));
    }
    text
}
