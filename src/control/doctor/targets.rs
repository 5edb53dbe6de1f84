//! Targets and thresholds that no load can reach or that even an idle droplet exceeds.

use super::{Diagnosis, Facts, Topic};
use crate::model::cluster::{Busy, IDLE_FREE_MEMORY, Metric, MetricOrigin, PrometheusQuery};
use crate::model::findings::Level;
use crate::model::policy::Thresholds;

/// A value that prevents sensible scaling.
#[derive(Debug, Clone, PartialEq)]
struct TargetFault {
    section: &'static str,
    metric: Metric,
    value: f64,
    fault: Fault,
}

#[derive(Debug, Clone, PartialEq)]
enum Fault {
    /// Even an idle droplet, whose value is `idle`, exceeds the target or threshold.
    AlwaysExceeded { idle: f64 },
    /// No droplet can exceed the target or threshold.
    NeverExceeded,
}

pub fn check(facts: &Facts<'_>) -> Vec<Diagnosis> {
    let mut found: Vec<_> = find_faults(facts).iter().map(|fault| fault.explain(facts)).collect();
    for (metric, origin) in &facts.policy.own_metrics {
        found.extend(check_query(*metric, origin));
    }
    found
}

fn find_faults(facts: &Facts<'_>) -> Vec<TargetFault> {
    let policy = facts.policy;
    if !policy.targets.is_empty() {
        return check_section("target", &policy.targets, facts);
    }
    // Default thresholds that do not suit the size are ignored.
    if facts.program.has_default_thresholds {
        return Vec::new();
    }

    let up_faults = check_section("scale_up", &policy.scale_up, facts);
    let mut down_faults = check_section("scale_down", &policy.scale_down, facts);
    // A faulty threshold makes autoscaling ignore free memory, also when it scales down.
    if up_faults.iter().any(|fault| fault.metric == Metric::FreeMemory) {
        down_faults.retain(|fault| fault.metric != Metric::FreeMemory);
    }
    [up_faults, down_faults].concat()
}

/// Finds a query that turns missing data into zero.
fn check_query(metric: Metric, origin: &MetricOrigin) -> Option<Diagnosis> {
    let MetricOrigin::Prometheus(PrometheusQuery { expression: query, .. }) = origin else {
        return None;
    };
    let compact_query = query.split_whitespace().collect::<String>().to_lowercase();
    if !compact_query.contains("vector(0)") {
        return None;
    }

    Some(Diagnosis::new(
        Level::Warning,
        Topic::Targets,
        format!("the query of the metric {} falls back to vector(0)", metric.key()),
        "If the exporter fails, the metric is 0 and droplets are removed.",
        "Remove `or vector(0)`".to_owned(),
    ))
}

fn check_section(
    section: &'static str,
    values: &Thresholds,
    facts: &Facts<'_>,
) -> Vec<TargetFault> {
    let mut faults = Vec::new();
    for (&metric, &value) in values {
        if let Some(fault) = check_value(section, metric, value, facts) {
            faults.push(TargetFault { section, metric, value, fault });
        }
    }
    faults
}

fn check_value(section: &str, metric: Metric, value: f64, facts: &Facts<'_>) -> Option<Fault> {
    if let Some(idle) = idle_value(metric, facts)
        && !metric.is_calmer(idle, value)
    {
        return Some(Fault::AlwaysExceeded { idle });
    }

    let is_full = matches!(metric, Metric::Cpu | Metric::Memory) && value >= 100.0;
    // The load of a saturated CPU is estimated to be above 100%, so a target can be exceeded.
    let is_cpu_target = section == "target" && metric == Metric::Cpu;
    let adds_droplets = section != "scale_down";
    if adds_droplets && is_full && !is_cpu_target {
        return Some(Fault::NeverExceeded);
    }
    None
}

/// Returns the value of a metric on an idle droplet, unless it depends on the application.
fn idle_value(metric: Metric, facts: &Facts<'_>) -> Option<f64> {
    match metric {
        Metric::Cpu => Some(3.0),
        Metric::Load => Some(0.03),
        Metric::Memory => Some(100.0 * (1.0 - IDLE_FREE_MEMORY)),
        Metric::FreeMemory => Some(facts.clone_sizes().first()?.idle_free_memory_mb()),
        Metric::ResponseTime => Some(1.0),
        Metric::OutboundBandwidth
        | Metric::Requests
        | Metric::Errors
        | Metric::Disk
        | Metric::Own(_) => None,
    }
}

impl TargetFault {
    fn explain(&self, facts: &Facts<'_>) -> Diagnosis {
        let Self { section, metric, value, fault } = self;
        let key = format!("{section}.{}", metric.key());
        let value = metric.format(*value);
        let place = format!("in [clusters.{}.{section}]", facts.spec.name);

        let (problem, consequence, solution) = match fault {
            Fault::NeverExceeded => (
                format!("{key} is {value}, which no droplet can exceed"),
                "It never adds a droplet.",
                format!("Set it to a value below 90% {place}"),
            ),
            Fault::AlwaysExceeded { idle } => {
                let idle = metric.format(*idle);
                let side = if metric.busy() == Busy::High { "above" } else { "below" };
                let consequence = match (*section, metric) {
                    ("scale_down", _) => "No droplet is ever removed.",
                    (_, Metric::FreeMemory) => "The metric is ignored.",
                    _ => "No number of droplets can reach it.",
                };
                let problem =
                    format!("{key} is {value}, but even an idle droplet has about {idle}");
                (problem, consequence, format!("Set it to a value {side} {idle} {place}"))
            }
        };
        Diagnosis::new(Level::Warning, Topic::Targets, problem, consequence, solution)
    }
}
