//! The settings that decide when a cluster is scaled.

use std::path::PathBuf;
use std::time::Duration;

use jiff::tz::TimeZone;
use toml::Value;

use super::cluster::{CLUSTER, DAY, seconds};
use super::field::{Section, count, duration, flag, one_of, percent_or_off, threshold};
use super::input::Input;
use super::metrics::read_metrics;
use super::problem::Origin;
use super::schedule::{schedule, time_zone};
use crate::model::cluster::{Metric, Timing, Unit};
use crate::model::policy::{ForecastMode, Policy, ScalingMode, Schedule, Thresholds};

static TARGET: Section = Section {
    name: "target",
    in_cluster: true,
    doc: "The load per droplet to aim for. Autoscaling adds or removes as many droplets as that \
          takes. With several targets, the metric that needs the most droplets decides.",
};
static SCALE_UP: Section = Section {
    name: "scale_up",
    in_cluster: true,
    doc: "Thresholds, instead of targets: add one droplet when any metric crosses its threshold. \
          The defaults apply only if the cluster has no `target`, `scale_up` or `scale_down` \
          table. Otherwise, metrics that are left out are off.",
};
static SCALE_DOWN: Section = Section {
    name: "scale_down",
    in_cluster: true,
    doc: "Remove one droplet when all metrics have crossed their thresholds, unless the others \
          would be too busy.",
};

/// The metrics that can have a target, with examples.
const TARGETS: [(Metric, f64); 5] = [
    (Metric::Cpu, 60.0),
    (Metric::Load, 0.6),
    (Metric::Requests, 100.0),
    (Metric::Memory, 75.0),
    (Metric::ResponseTime, 300.0),
];

pub fn read_policy(input: &mut Input<'_>, resolve: &dyn Fn(&str) -> PathBuf) -> Policy {
    let min = input.read(
        &CLUSTER,
        count("min", 1..=1000).default(1),
        "The minimum number of healthy droplets, including the base droplet.",
    );
    let max = input.read(
        &CLUSTER,
        count("max", 1..=1000).default(5).variable("MAX_DROPLETS_IN_CLUSTER"),
        "The maximum number of droplets, including the base droplet.",
    );
    let schedule = read_schedule(input);
    let max_monthly_cost = input.read(
        &CLUSTER,
        count("max_monthly_cost", 1..=10_000_000).optional("no limit").example(200),
        "The most dollars per month that the cluster's droplets may cost after scaling up.",
    );
    let mode = input.read(
        &CLUSTER,
        one_of("mode", &["auto", "up-only", "advise"]).default("auto"),
        "What autoscaling may do: scale up and down, only scale up, or only recommend.",
    );
    let mut delay = |name, default, doc: &str| {
        input.read(&CLUSTER, duration(name, Duration::ZERO..=DAY).default(default), doc)
    };
    let stabilization_up = delay(
        "scale_up_after",
        "0s",
        "With targets: how long more droplets must be needed before any are added.",
    );
    let stabilization_down = delay(
        "scale_down_after",
        "10m",
        "With targets: how long fewer droplets must be enough before any are removed.",
    );
    let max_step = input.read(
        &CLUSTER,
        count("max_step", 1..=1000).optional("no limit").example(4),
        "With targets: the most droplets to add or remove at once.",
    );
    let forecast = input.read(
        &CLUSTER,
        one_of("forecast", &["off", "advise", "on", "full"]).default("off").example("full"),
        "With targets: learn from the requests of the last two weeks. `on` starts droplets before \
         they are usually needed, `full` also keeps only as many as usually are, and `advise` \
         only shows the forecast. We recommend `full` behind an HTTP load balancer.",
    );
    let scaling_interval = input.read(
        &CLUSTER,
        duration("scaling_interval", seconds(10)..=DAY).default("2m").variable("SCALING_INTERVAL"),
        "The cooldown: autoscaling waits this long after the start of an operation before it \
         starts another one.",
    );
    let stale_after = input.read(
        &CLUSTER,
        duration("stale_after", seconds(10)..=DAY).default("10m"),
        "Metrics older than this count as missing. Missing metrics prevent scaling down.",
    );
    let replace_unhealthy_after = input.read(
        &CLUSTER,
        duration("replace_unhealthy_after", seconds(60)..=DAY).optional("off").example("15m"),
        "Replace a clone that has failed its health check for this long. Nothing is replaced \
         while more than half of the droplets fail.",
    );
    let (warn_errors, warn_disk) = read_warnings(input);
    Policy {
        min,
        max,
        schedule,
        max_monthly_cost: max_monthly_cost.and_then(|dollars| dollars.try_into().ok()),
        mode: match mode.as_str() {
            "up-only" => ScalingMode::UpOnly,
            "advise" => ScalingMode::Advise,
            _ => ScalingMode::Auto,
        },
        scaling_interval,
        stabilization_up,
        stabilization_down,
        max_step,
        forecast: match forecast.as_str() {
            "advise" => ForecastMode::Advise,
            "on" => ForecastMode::On,
            "full" => ForecastMode::Full,
            _ => ForecastMode::Off,
        },
        stale_after,
        replace_unhealthy_after,
        warn_errors,
        warn_disk,
        ..read_rules(input, resolve)
    }
}

/// Returns a policy with the metrics that scaling follows, and their targets or thresholds.
fn read_rules(input: &mut Input<'_>, resolve: &dyn Fn(&str) -> PathBuf) -> Policy {
    let fast_path = input.read(
        &CLUSTER,
        flag("fast_path").default(false),
        "Also read the CPU usage over SSH every second, and add droplets within 40 seconds when \
         it is above 90%. docs/autoscaling-rules.md explains it.",
    );
    let own = read_metrics(input, resolve);
    let mut targets = read_targets(input);
    let use_defaults = own.is_empty()
        && [&TARGET, &SCALE_UP, &SCALE_DOWN].iter().all(|section| input.section(section).is_none());
    let mut scale_up = read_thresholds(input, &SCALE_UP, use_defaults);
    let mut scale_down = read_thresholds(input, &SCALE_DOWN, use_defaults);
    convert_shares(input, &mut targets, &mut scale_up, &mut scale_down);
    targets.extend(own.iter().map(|own| (own.metric, own.target)));
    let own_metrics = own.into_iter().map(|own| (own.metric, own.origin)).collect();
    Policy { targets, own_metrics, fast_path, scale_up, scale_down, ..Policy::default() }
}

/// Returns the limits for server errors and for disks.
fn read_warnings(input: &mut Input<'_>) -> (Option<f64>, Option<f64>) {
    let warn_errors = input.read(
        &CLUSTER,
        percent_or_off("warn_errors", 0.01..=100.0).default(5),
        "Report it when more than this percentage of responses are server errors, in three \
         samples in a row.",
    );
    let warn_disk = input.read(
        &CLUSTER,
        percent_or_off("warn_disk", 1.0..=100.0).default(90),
        "Report a disk that is fuller than this percentage.",
    );
    (warn_errors, warn_disk)
}

fn read_schedule(input: &mut Input<'_>) -> Schedule {
    let example: toml::Table = [("at", "Mon-Fri 08:00".into()), ("min", 4.into())]
        .map(|(key, value): (&str, Value)| (key.to_owned(), value))
        .into_iter()
        .collect();
    let time_zone = input.read(
        &CLUSTER,
        time_zone("time_zone").default("UTC"),
        "The time zone of the schedule and of times on the command line, such as Europe/Berlin.",
    );
    let time_zone = time_zone.unwrap_or(TimeZone::UTC);
    let entries = input.read(
        &CLUSTER,
        schedule("schedule", time_zone.clone())
            .default(Vec::<Value>::new())
            .example(vec![Value::Table(example)]),
        "Other values for `min` and `max` at certain times. An entry is valid until the next one \
         starts. Without days, it starts every day. An entry for a date takes precedence, such as \
         `{ at = \"2026-11-27\", until = \"2026-11-28 06:00\", max = 20 }`.",
    );
    Schedule { time_zone, entries }
}

fn read_targets(input: &mut Input<'_>) -> Thresholds {
    let mut targets = Thresholds::new();
    for (metric, example) in TARGETS {
        let field = threshold(metric).unset("off").example(number(example));
        let doc = format!("Aim for this value{}: {}.", unit(metric), metric.describe());
        targets.extend(input.read(&TARGET, field, &doc).map(|target| (metric, target)));
    }
    targets
}

fn read_thresholds(
    input: &mut Input<'_>,
    section: &'static Section,
    use_defaults: bool,
) -> Thresholds {
    let is_up = *section == SCALE_UP;
    let mut thresholds = Thresholds::new();
    for metric in Metric::ALL {
        // The defaults of `scale.go`, and examples for the metrics that it did not have.
        let (up, down, is_default) = match metric {
            Metric::Load => (0.35, 0.15, true),
            Metric::Cpu => (70.0, 30.0, false),
            Metric::FreeMemory => (800.0, 900.0, true),
            Metric::Memory => (80.0, 50.0, false),
            Metric::OutboundBandwidth => (2.5, 1.5, true),
            Metric::Requests => (200.0, 80.0, false),
            Metric::ResponseTime => (500.0, 150.0, false),
            // More droplets do not cure these.
            Metric::Errors | Metric::Disk | Metric::Own(_) => continue,
        };
        let value = number(if is_up { up } else { down });
        let mut field = threshold(metric);
        if is_default {
            let direction = if is_up { "UP" } else { "DOWN" };
            field =
                field.variable(format!("SCALE_{direction}_WHEN_{}", metric.key().to_uppercase()));
        }
        field = if is_default && use_defaults {
            field.default(value)
        } else {
            field.unset("off").example(value)
        };
        let side = if metric.is_busier(2.0, 1.0) == is_up { "above" } else { "below" };
        let direction = if is_up { "up" } else { "down" };
        let doc =
            format!("Scale {direction} {side} this value{}: {}.", unit(metric), metric.describe());
        thresholds.extend(input.read(section, field, &doc).map(|threshold| (metric, threshold)));
    }
    thresholds
}

/// Reads shares such as 0.6 as percentages, with a warning. Other tools write them like this, and
/// no cluster is scaled up at 0.6%.
fn convert_shares(
    input: &mut Input<'_>,
    targets: &mut Thresholds,
    up: &mut Thresholds,
    down: &mut Thresholds,
) {
    for metric in Metric::ALL.into_iter().filter(|metric| metric.unit() == Unit::Percent) {
        let is_share =
            |thresholds: &Thresholds| thresholds.get(&metric).is_some_and(|value| *value < 1.0);
        // Alone, a threshold for scaling down can really be below 1%.
        if !is_share(targets) && !is_share(up) {
            continue;
        }
        for (section, thresholds) in
            [(&TARGET, &mut *targets), (&SCALE_UP, &mut *up), (&SCALE_DOWN, &mut *down)]
        {
            let Some(value) = thresholds.get_mut(&metric).filter(|value| **value < 1.0) else {
                continue;
            };
            let key = section.key(metric.key());
            let percentage = (*value * 10_000.0).round() / 100.0;
            input.warn(
                &key,
                format!("{key} = {value} is read as {percentage}%. Write `{key} = {percentage}`"),
            );
            input.replace_shown(&key, percentage.to_string());
            *value = percentage;
        }
    }
}

/// Writes whole numbers without a decimal point.
#[expect(clippy::cast_possible_truncation, reason = "defaults are integers below 1000")]
fn number(value: f64) -> Value {
    if value.fract() == 0.0 { Value::from(value as i64) } else { value.into() }
}

fn unit(metric: Metric) -> &'static str {
    match metric.unit() {
        Unit::Plain => "",
        Unit::Percent => " in percent",
        Unit::Megabytes => " in MB",
        Unit::Gigabytes => " in GiB",
        Unit::MegabitsPerSecond => " in Mbit/s",
        Unit::PerSecond => " in requests per second",
        Unit::Milliseconds => " in milliseconds",
    }
}

/// Reports contradictions. `name` is the cluster's.
pub fn check_policy(input: &mut Input<'_>, policy: &Policy, timing: &Timing, name: &str) {
    if policy.min > policy.max {
        input.contradiction("min", "max", "min must not exceed max");
    }
    for limits in policy.all_limits().skip(1) {
        if limits.min > limits.max {
            input.problem(
                "schedule",
                format!("schedule has an entry with {limits}: min must not exceed max"),
            );
        }
    }
    if policy.stale_after < timing.metrics_step {
        input.contradiction(
            "stale_after",
            "timing.metrics_step",
            "all metrics would count as missing",
        );
    }
    for (metric, down) in &policy.scale_down {
        if policy.scale_up.get(metric).is_some_and(|up| !metric.is_calmer(*down, *up)) {
            let (down, up) = (SCALE_DOWN.key(metric.key()), SCALE_UP.key(metric.key()));
            let side = if metric.is_calmer(0.0, 1.0) { "lower" } else { "higher" };
            input.contradiction(&down, &up, &format!("{down} must be {side}"));
        }
    }
    let needs_target = ["scale_up_after", "scale_down_after", "max_step", "forecast"];
    let is_given =
        |key: &&str| input.setting(key).is_some_and(|setting| setting.origin != Origin::Default);
    if let Some(key) = needs_target.into_iter().find(is_given).filter(|_| policy.targets.is_empty())
    {
        input.warnings.push(format!(
            "cluster {name:?}: {key} has no effect without a target, such as `target.cpu = 60`"
        ));
    }
    let thresholds = [(&SCALE_UP, &policy.scale_up), (&SCALE_DOWN, &policy.scale_down)];
    let threshold =
        thresholds.iter().find_map(|(section, all)| Some(section.key(all.keys().next()?.key())));
    let target = policy.targets.keys().next().map(|metric| {
        if metric.own_kind().is_some() { "metrics".to_owned() } else { TARGET.key(metric.key()) }
    });
    match (threshold, target) {
        (Some(threshold), Some(target)) => {
            let rule = "a cluster is scaled by targets or by thresholds. Remove one of the two";
            input.contradiction(&threshold, &target, rule);
        }
        (_, None) if policy.scale_up.is_empty() => input.warnings.push(format!(
            "cluster {name:?} has no target, so autoscaling only adds droplets to reach the \
             minimum. Add `target.cpu = 60`"
        )),
        _ => {}
    }
}
