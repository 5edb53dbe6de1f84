//! The settings that decide when a cluster is scaled.

use std::path::PathBuf;
use std::time::Duration;

use jiff::tz::TimeZone;
use toml::Value;

use super::cluster::{CLUSTER, DAY, seconds};
use super::field::{Section, count, duration, flag, one_of, percent_or_off, threshold};
use super::input::Input;
use super::metrics::read_metrics;
use super::schedule::{describe_unused_entries, schedule, time_zone};
use crate::model::cluster::{Busy, Metric, Timing, Unit};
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
        "The maximum number of droplets, including the base droplet unless a release has retired it.",
    );
    let schedule = read_schedule(input);
    let max_monthly_cost = input.read(
        &CLUSTER,
        count("max_monthly_cost", 1..=10_000_000).optional("no limit").example(200),
        "The most dollars per month that the cluster's droplets may cost after scaling up.",
    );

    let mode = read_mode(input);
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
    let forecast = read_forecast(input);

    let scaling_interval = input.read(
        &CLUSTER,
        duration("scaling_interval", seconds(10)..=DAY).default("2m").variable("SCALING_INTERVAL"),
        "The cooldown: autoscaling waits this long after the start of an operation before it \
         starts another one.",
    );
    let stale_after = input.read(
        &CLUSTER,
        duration("stale_after", seconds(10)..=DAY).default("10m"),
        "Metrics older than this count as missing. Missing metrics hold back scaling down.",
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
        mode,
        scaling_interval,
        stabilization_up,
        stabilization_down,
        max_step,
        forecast,
        stale_after,
        replace_unhealthy_after,
        warn_errors,
        warn_disk,
        ..read_rules(input, resolve)
    }
}

fn read_mode(input: &mut Input<'_>) -> ScalingMode {
    let mode = input.read(
        &CLUSTER,
        one_of("mode", &["auto", "up-only", "advise"]).default("auto"),
        "What autoscaling may do: scale up and down, only scale up, or only recommend.",
    );
    match mode.as_str() {
        "up-only" => ScalingMode::UpOnly,
        "advise" => ScalingMode::Advise,
        _ => ScalingMode::Auto,
    }
}

fn read_forecast(input: &mut Input<'_>) -> ForecastMode {
    let forecast = input.read(
        &CLUSTER,
        one_of("forecast", &["off", "advise", "on", "full"]).default("off").example("full"),
        "With targets: learn from the requests of the last two weeks. `on` starts droplets before \
         they are usually needed, `full` also keeps only as many as usually are, and `advise` \
         only shows the forecast. We recommend `full` behind an HTTP load balancer.",
    );
    match forecast.as_str() {
        "advise" => ForecastMode::Advise,
        "on" => ForecastMode::On,
        "full" => ForecastMode::Full,
        _ => ForecastMode::Off,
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
    let custom_metrics = read_metrics(input, resolve);
    let mut targets = read_targets(input);

    let has_rules =
        [&TARGET, &SCALE_UP, &SCALE_DOWN].iter().any(|section| input.section(section).is_some());
    let use_defaults = !has_rules && custom_metrics.is_empty();
    let mut scale_up = read_thresholds(input, &SCALE_UP, use_defaults);
    let mut scale_down = read_thresholds(input, &SCALE_DOWN, use_defaults);
    convert_shares(input, &mut targets, &mut scale_up, &mut scale_down);

    targets.extend(custom_metrics.iter().map(|custom| (custom.metric, custom.target)));
    let own_metrics =
        custom_metrics.into_iter().map(|custom| (custom.metric, custom.origin)).collect();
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
    let time_zone = input.read(
        &CLUSTER,
        time_zone("time_zone").default("UTC"),
        "The time zone of the schedule and of times on the command line, such as Europe/Berlin.",
    );
    let time_zone = time_zone.unwrap_or(TimeZone::UTC);

    let example = toml::Table::from_iter([
        ("at".to_owned(), "Mon-Fri 08:00".into()),
        ("min".to_owned(), 4.into()),
    ]);
    let entries = input.read(
        &CLUSTER,
        schedule("schedule", time_zone.clone())
            .default(Vec::<Value>::new())
            .example(vec![Value::Table(example)]),
        "Other values for `min` and `max` at certain times. An entry is valid until the next one \
         starts. Without days, it starts every day. An entry for a date takes precedence, such as \
         `{ at = \"2026-11-27\", until = \"2026-11-28 06:00\", max = 20 }`.",
    );
    for warning in describe_unused_entries(&entries) {
        input.note("schedule", warning);
    }
    Schedule { time_zone, entries }
}

fn read_targets(input: &mut Input<'_>) -> Thresholds {
    let mut targets = Thresholds::new();
    for (metric, example) in TARGETS {
        let field = threshold(metric).unset("off").example(number(example));
        let doc = format!("Aim for this value{}: {}.", unit(metric), metric.describe());
        if let Some(target) = input.read(&TARGET, field, &doc) {
            targets.insert(metric, target);
        }
    }
    targets
}

fn read_thresholds(
    input: &mut Input<'_>,
    section: &'static Section,
    use_defaults: bool,
) -> Thresholds {
    let is_up = *section == SCALE_UP;
    let direction = if is_up { "up" } else { "down" };

    let mut thresholds = Thresholds::new();
    for metric in Metric::ALL {
        let Some(preset) = threshold_preset(metric) else { continue };
        let value = number(if is_up { preset.up } else { preset.down });
        let mut field = if preset.is_default && use_defaults {
            threshold(metric).default(value)
        } else {
            threshold(metric).unset("off").example(value)
        };
        if preset.is_default {
            field =
                field.variable(format!("SCALE_{direction}_WHEN_{}", metric.key()).to_uppercase());
        }

        let doc = describe_threshold(metric, is_up);
        if let Some(threshold) = input.read(section, field, &doc) {
            thresholds.insert(metric, threshold);
        }
    }
    thresholds
}

fn describe_threshold(metric: Metric, is_up: bool) -> String {
    let direction = if is_up { "up" } else { "down" };
    let side = match (metric.busy(), is_up) {
        (Busy::High, true) | (Busy::Low, false) => "above",
        (Busy::High, false) | (Busy::Low, true) => "below",
    };
    format!("Scale {direction} {side} this value{}: {}.", unit(metric), metric.describe())
}

/// The default thresholds of `scale.go`, or examples for a metric that it did not have.
struct Preset {
    up: f64,
    down: f64,
    is_default: bool,
}

fn threshold_preset(metric: Metric) -> Option<Preset> {
    match metric {
        Metric::Load => Some(Preset { up: 0.35, down: 0.15, is_default: true }),
        Metric::Cpu => Some(Preset { up: 70.0, down: 30.0, is_default: false }),
        Metric::FreeMemory => Some(Preset { up: 800.0, down: 900.0, is_default: true }),
        Metric::Memory => Some(Preset { up: 80.0, down: 50.0, is_default: false }),
        Metric::OutboundBandwidth => Some(Preset { up: 2.5, down: 1.5, is_default: true }),
        Metric::Requests => Some(Preset { up: 200.0, down: 80.0, is_default: false }),
        Metric::ResponseTime => Some(Preset { up: 500.0, down: 150.0, is_default: false }),
        // Adding droplets does not fix errors or full disks, and custom metrics only have targets.
        Metric::Errors | Metric::Disk | Metric::Own(_) => None,
    }
}

/// Reads fractions such as 0.6 as percentages, with a warning. Other tools use fractions, and
/// a threshold of 0.6% would be exceeded even by an idle droplet.
fn convert_shares(
    input: &mut Input<'_>,
    targets: &mut Thresholds,
    up: &mut Thresholds,
    down: &mut Thresholds,
) {
    for metric in Metric::ALL.into_iter().filter(|metric| metric.unit() == Unit::Percent) {
        // A threshold for scaling down can really be below 1%, so only the other two show that the
        // user writes shares.
        if share(targets, metric).is_some() || share(up, metric).is_some() {
            convert_share(input, &TARGET, targets, metric);
            convert_share(input, &SCALE_UP, up, metric);
            convert_share(input, &SCALE_DOWN, down, metric);
        }
    }
}

/// Returns the threshold of a metric if it looks like a share rather than a percentage.
fn share(thresholds: &Thresholds, metric: Metric) -> Option<f64> {
    thresholds.get(&metric).copied().filter(|value| *value < 1.0)
}

fn convert_share(
    input: &mut Input<'_>,
    section: &Section,
    thresholds: &mut Thresholds,
    metric: Metric,
) {
    let Some(share) = share(thresholds, metric) else { return };
    // Rounded to two decimals.
    let percentage = (share * 10_000.0).round() / 100.0;
    thresholds.insert(metric, percentage);

    let key = section.key(metric.key());
    input.warn(
        &key,
        format!("{key} = {share} is read as {percentage}%. Write `{key} = {percentage}`"),
    );
    input.replace_shown(&key, percentage.to_string());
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

/// Reports settings that contradict each other or have no effect. `name` is the cluster's name.
pub fn check_policy(input: &mut Input<'_>, policy: &Policy, timing: &Timing, name: &str) {
    if policy.min > policy.max {
        input.contradiction("min", "max", "min must not exceed max");
    }
    // The first limits are `min` and `max` themselves.
    let scheduled_limits = policy.all_limits().skip(1);
    for limits in scheduled_limits {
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

    check_threshold_order(input, policy);
    match policy.targets.keys().next() {
        Some(metric) => refuse_thresholds_beside_target(input, policy, *metric),
        None => warn_of_missing_target(input, policy, name),
    }
}

fn check_threshold_order(input: &mut Input<'_>, policy: &Policy) {
    for (metric, down) in &policy.scale_down {
        if let Some(up) = policy.scale_up.get(metric)
            && !metric.is_calmer(*down, *up)
        {
            let down_key = SCALE_DOWN.key(metric.key());
            let up_key = SCALE_UP.key(metric.key());
            let lower_is_calmer = metric.is_calmer(0.0, 1.0);
            let side = if lower_is_calmer { "lower" } else { "higher" };
            input.contradiction(&down_key, &up_key, &format!("{down_key} must be {side}"));
        }
    }
}

fn refuse_thresholds_beside_target(input: &mut Input<'_>, policy: &Policy, target: Metric) {
    let threshold_key = if let Some(metric) = policy.scale_up.keys().next() {
        SCALE_UP.key(metric.key())
    } else if let Some(metric) = policy.scale_down.keys().next() {
        SCALE_DOWN.key(metric.key())
    } else {
        return;
    };
    let is_custom = target.own_kind().is_some();
    let target_key = if is_custom { "metrics".to_owned() } else { TARGET.key(target.key()) };

    let rule = "a cluster is scaled by targets or by thresholds. Remove one of the two";
    input.contradiction(&threshold_key, &target_key, rule);
}

fn warn_of_missing_target(input: &mut Input<'_>, policy: &Policy, name: &str) {
    let keys_needing_target = ["scale_up_after", "scale_down_after", "max_step", "forecast"];
    if let Some(key) = keys_needing_target.into_iter().find(|key| input.is_given(key)) {
        input.warnings.push(format!(
            "cluster {name:?}: {key} has no effect without a target, such as `target.cpu = 60`"
        ));
    }
    if policy.scale_up.is_empty() {
        input.warnings.push(format!(
            "cluster {name:?} has no target, so autoscaling only adds droplets to reach the \
             minimum. Add `target.cpu = 60`"
        ));
    }
}
