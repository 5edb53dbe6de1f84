//! The metrics for Prometheus. Unknown values are absent.
//!
//! `dropscale_operations_total` only counts an addition once its outcome is known, and leaves out
//! refused operations.

use std::fmt::Write;
use std::sync::Arc;

use jiff::Timestamp;

use super::clusters::Running;
use crate::control::scaling::Kind;
use crate::control::worker::{AppState, ClusterState, ConnectionState};
use crate::io::cloud::Usage;
use crate::model::cluster::{Metric, Observation};
use crate::model::findings::Notice;
use crate::model::policy::{CapacityEstimate, Refusal};

struct LabelledValue {
    /// The name and value of each label. The label `cluster` is added when the page is rendered.
    labels: Vec<(&'static str, String)>,
    value: f64,
}

/// A Prometheus metric, with the function that reads its values from an `S`.
struct Family<S> {
    name: &'static str,
    help: &'static str,
    samples: fn(&S) -> Vec<LabelledValue>,
}

const fn family<S>(
    name: &'static str,
    help: &'static str,
    samples: fn(&S) -> Vec<LabelledValue>,
) -> Family<S> {
    Family { name, help, samples }
}

const PROCESS: [Family<Usage>; 3] = [
    family("dropscale_build_info", "The version of dropscale.", |_| {
        let labels = vec![("version", env!("CARGO_PKG_VERSION").to_owned())];
        vec![LabelledValue { labels, value: 1.0 }]
    }),
    family("dropscale_api_requests_total", "API requests of this process.", |usage| {
        one(usage.sent as f64)
    }),
    family(
        "dropscale_api_requests_remaining",
        "API requests that the account has left in this hour.",
        |usage| one(usage.hour_left.into()),
    ),
];

/// Metrics that are known even if the cluster cannot be read.
const ALWAYS: [Family<ClusterState>; 4] = [
    family("dropscale_up", "Whether the last refresh succeeded.", |cluster| {
        match cluster.connection {
            ConnectionState::Starting => Vec::new(),
            ConnectionState::Live => one(1.0),
            ConnectionState::Failing { .. } => one(0.0),
        }
    }),
    family(
        "dropscale_last_refresh_timestamp_seconds",
        "The time of the last successful refresh.",
        |cluster| known(cluster.observation().map(|seen| seen.at.as_millisecond() as f64 / 1000.0)),
    ),
    family(
        "dropscale_autoscaling_enabled",
        "Whether this process may scale the cluster.",
        |cluster| one(cluster.auto.into()),
    ),
    family(
        "dropscale_operations_total",
        "Finished scaling operations of this process.",
        operations,
    ),
];

/// Metrics that are absent if the last data is too old.
const CURRENT: [Family<ClusterState>; 19] = [
    family("dropscale_droplets", "Droplets in the cluster.", |cluster| {
        seen(cluster, |seen| seen.count() as f64)
    }),
    family(
        "dropscale_droplets_counted",
        "Droplets that count towards the maximum: all but a retired base droplet.",
        |cluster| seen(cluster, |seen| seen.count_for_maximum() as f64),
    ),
    family("dropscale_droplets_serving", "Droplets that serve requests.", |cluster| {
        seen(cluster, |seen| seen.serving().count() as f64)
    }),
    family("dropscale_droplets_desired", "Droplets that should serve requests.", |cluster| {
        known(cluster.decision().map(|decision| decision.desired as f64))
    }),
    family("dropscale_droplets_min", "The minimum that applies now.", |cluster| {
        one(cluster.policy.min as f64)
    }),
    family("dropscale_droplets_max", "The maximum that applies now.", |cluster| {
        one(cluster.policy.max as f64)
    }),
    family(
        "dropscale_limit_reached",
        "Whether the maximum, the spending limit or a limit of DigitalOcean prevents a scale-up.",
        limit_reached,
    ),
    family("dropscale_autoscaling_paused", "Whether a user has paused autoscaling.", |cluster| {
        seen(cluster, |seen| seen.pause().is_some().into())
    }),
    family("dropscale_cost_dollars_per_month", "The price of all droplets.", monthly_cost),
    family("dropscale_load_per_vcpu", "Mean 1-minute load average per vCPU.", |cluster| {
        mean(cluster, Metric::Load, 1.0)
    }),
    family("dropscale_cpu_usage_ratio", "Mean CPU usage, from 0 to 1.", |cluster| {
        mean(cluster, Metric::Cpu, 0.01)
    }),
    family("dropscale_memory_usage_ratio", "Mean memory usage, from 0 to 1.", |cluster| {
        mean(cluster, Metric::Memory, 0.01)
    }),
    family("dropscale_memory_available_bytes", "Mean memory available to programs.", |cluster| {
        mean(cluster, Metric::FreeMemory, 1e6)
    }),
    family(
        "dropscale_outbound_bytes_per_second",
        "Mean outbound traffic of a droplet.",
        |cluster| mean(cluster, Metric::OutboundBandwidth, 1e6 / 8.0),
    ),
    family(
        "dropscale_requests_per_second",
        "Requests per second and serving droplet.",
        |cluster| mean(cluster, Metric::Requests, 1.0),
    ),
    family(
        "dropscale_response_time_p95_seconds",
        "The time in which droplets answer 95% of the requests.",
        |cluster| mean(cluster, Metric::ResponseTime, 0.001),
    ),
    family(
        "dropscale_server_error_ratio",
        "Responses with a status of 5xx, from 0 to 1.",
        |cluster| mean(cluster, Metric::Errors, 0.01),
    ),
    family(
        "dropscale_own_metric",
        "Each custom metric. A total is divided by the serving droplets.",
        custom_metrics,
    ),
    family(
        "dropscale_disk_usage_max_ratio",
        "The usage of the fullest disk, from 0 to 1.",
        fullest_disk,
    ),
];

/// The number of problems in a cluster. It is absent if the last data is too old.
const PROBLEMS: Family<usize> = family(
    "dropscale_problems",
    "Warnings and errors among the findings of `dropscale status`.",
    |count| one(*count as f64),
);

const CAPACITY: Family<CapacityEstimate> = family(
    "dropscale_capacity_requests_per_second",
    "An estimate of the requests per second that all serving droplets can take.",
    |capacity| known(capacity.credible_total()),
);

/// The operations that have a counter.
const COUNTED_KINDS: [Kind; 10] = [
    Kind::Up,
    Kind::Down,
    Kind::Recover,
    Kind::Detach,
    Kind::Attach,
    Kind::PowerOn,
    Kind::Deploy,
    Kind::ReleaseStep,
    Kind::Limit,
    Kind::Roll,
];

/// A cluster whose last data is recent.
struct CurrentCluster<'a> {
    state: &'a ClusterState,
    certificates: Vec<Notice>,
}

fn operations(cluster: &ClusterState) -> Vec<LabelledValue> {
    let mut samples = Vec::new();
    for kind in COUNTED_KINDS {
        for (is_success, result) in [(true, "success"), (false, "failure")] {
            let count =
                cluster.operation_counts.get(&(kind.key(), is_success)).copied().unwrap_or(0);
            let labels = vec![("kind", kind.key().to_owned()), ("result", result.to_owned())];
            samples.push(LabelledValue { labels, value: count as f64 });
        }
    }
    samples
}

fn limit_reached(cluster: &ClusterState) -> Vec<LabelledValue> {
    let Some(decision) = cluster.decision() else { return Vec::new() };
    let is_reached = decision.blocked_by.iter().any(Refusal::is_lack_of_room);
    one(is_reached.into())
}

fn monthly_cost(cluster: &ClusterState) -> Vec<LabelledValue> {
    match cluster.observation().map(Observation::cost) {
        Some(cost) if cost.unknown == 0 => one(cost.monthly),
        _ => Vec::new(),
    }
}

fn custom_metrics(cluster: &ClusterState) -> Vec<LabelledValue> {
    let Some(observation) = cluster.observation() else { return Vec::new() };
    observation
        .cluster_readings
        .iter()
        .filter(|(metric, _)| metric.own_kind().is_some())
        .map(|(metric, reading)| LabelledValue {
            labels: vec![("metric", metric.key().to_owned())],
            value: reading.value,
        })
        .collect()
}

fn fullest_disk(cluster: &ClusterState) -> Vec<LabelledValue> {
    let fullest = cluster.observation().and_then(Observation::fullest_disk);
    known(fullest.map(|(_, percent)| percent / 100.0))
}

fn one(value: f64) -> Vec<LabelledValue> {
    known(Some(value))
}

fn known(value: Option<f64>) -> Vec<LabelledValue> {
    match value {
        Some(value) if value.is_finite() => vec![LabelledValue { labels: Vec::new(), value }],
        _ => Vec::new(),
    }
}

fn seen(cluster: &ClusterState, value: fn(&Observation) -> f64) -> Vec<LabelledValue> {
    known(cluster.observation().map(value))
}

/// The mean of a metric over the cluster, converted to the base unit.
fn mean(cluster: &ClusterState, metric: Metric, factor: f64) -> Vec<LabelledValue> {
    let reading = cluster.observation().and_then(|seen| seen.cluster_reading(metric));
    known(reading.map(|(reading, _)| reading.value * factor))
}

pub fn page(clusters: &[Arc<Running>], now: Timestamp) -> String {
    let states: Vec<Arc<AppState>> = clusters.iter().map(|cluster| cluster.state()).collect();
    let all: Vec<&ClusterState> = states.iter().map(|state| &state.clusters[0]).collect();
    let mut current = Vec::new();
    for (running, &cluster) in clusters.iter().zip(&all) {
        if running.is_current(cluster, now) {
            let certificates = running.certificate_problems();
            current.push(CurrentCluster { state: cluster, certificates });
        }
    }
    render(states.first().map(|state| &state.usage), &all, &current)
}

fn render(usage: Option<&Usage>, all: &[&ClusterState], current: &[CurrentCluster<'_>]) -> String {
    let mut page = String::new();
    if let Some(usage) = usage {
        for family in &PROCESS {
            write_family(&mut page, family, &(family.samples)(usage));
        }
    }
    for family in &ALWAYS {
        write_family(&mut page, family, &cluster_samples(family, all));
    }
    let states: Vec<&ClusterState> = current.iter().map(|cluster| cluster.state).collect();
    for family in &CURRENT {
        write_family(&mut page, family, &cluster_samples(family, &states));
    }

    let mut problems = Vec::new();
    for CurrentCluster { state, certificates } in current {
        let count = state.problems(certificates).count();
        problems.extend(label_with_cluster((PROBLEMS.samples)(&count), state));
    }
    write_family(&mut page, &PROBLEMS, &problems);

    let mut capacities = Vec::new();
    for CurrentCluster { state, .. } in current {
        if let Some(evaluation) = &state.evaluation
            && let Some(capacity) = &evaluation.assessment.capacity
        {
            capacities.extend(label_with_cluster((CAPACITY.samples)(capacity), state));
        }
    }
    write_family(&mut page, &CAPACITY, &capacities);
    page
}

fn cluster_samples(
    family: &Family<ClusterState>,
    clusters: &[&ClusterState],
) -> Vec<LabelledValue> {
    clusters
        .iter()
        .flat_map(|cluster| label_with_cluster((family.samples)(cluster), cluster))
        .collect()
}

fn label_with_cluster(
    mut samples: Vec<LabelledValue>,
    cluster: &ClusterState,
) -> Vec<LabelledValue> {
    for sample in &mut samples {
        sample.labels.insert(0, ("cluster", cluster.spec.name.clone()));
    }
    samples
}

fn format_labels(labels: &[(&str, String)]) -> String {
    if labels.is_empty() {
        return String::new();
    }
    // The names of clusters have no characters to escape.
    let pairs: Vec<_> = labels.iter().map(|(name, text)| format!("{name}=\"{text}\"")).collect();
    format!("{{{}}}", pairs.join(","))
}

fn write_family<S>(
    page: &mut String,
    Family { name, help, .. }: &Family<S>,
    samples: &[LabelledValue],
) {
    if samples.is_empty() {
        return;
    }

    let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
    let _ = writeln!(page, "# HELP {name} {help}\n# TYPE {name} {kind}");
    for LabelledValue { labels, value } in samples {
        let _ = writeln!(page, "{name}{} {value}", format_labels(labels));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::model::cluster::RETIRED_TAG;
    use crate::model::findings::Level;
    use crate::model::policy::decide;
    use crate::tui::fixtures::Fixture;

    fn current(state: &ClusterState) -> CurrentCluster<'_> {
        CurrentCluster { state, certificates: Vec::new() }
    }

    #[test]
    fn the_spending_limit_is_only_reached_if_a_droplet_is_needed() {
        for (load, expected) in [(0.46, 0), (0.95, 1)] {
            let mut cluster = Fixture::new(3).load(load).build().clusters.remove(0);
            Arc::make_mut(&mut cluster.policy).max_monthly_cost = Some(20);
            let observation = cluster.observation().unwrap();
            cluster.evaluation.as_mut().unwrap().decision =
                decide(observation, &cluster.spec, &cluster.policy).into();

            let page = render(None, &[&cluster], &[current(&cluster)]);
            let line = format!("\ndropscale_limit_reached{{cluster=\"web\"}} {expected}\n");
            assert!(page.contains(&line), "{page}");
        }
    }

    #[test]
    fn a_retired_base_droplet_is_not_counted_for_the_maximum() {
        let mut cluster = Fixture::new(3).build().clusters.remove(0);
        let observation = Arc::make_mut(&mut cluster.evaluation.as_mut().unwrap().observation);
        let base = &mut observation.members[0];
        base.attached = false;
        base.droplet.tags.push(RETIRED_TAG.to_owned());

        let page = render(None, &[&cluster], &[current(&cluster)]);
        assert!(page.contains("\ndropscale_droplets{cluster=\"web\"} 3\n"), "{page}");
        assert!(page.contains("\ndropscale_droplets_counted{cluster=\"web\"} 2\n"), "{page}");
    }

    #[test]
    fn problems_include_certificates_and_notices() {
        let mut cluster = Fixture::new(3).findings().build().clusters.remove(0);
        Arc::make_mut(&mut cluster.policy).scale_up.insert(Metric::Requests, 50.0);
        let observation = Arc::make_mut(&mut cluster.evaluation.as_mut().unwrap().observation);
        observation.load_balancer.as_mut().unwrap().forwards_http = false;
        cluster.assess();
        let certificate = Notice::about_certificate(Level::Warning, String::new(), "");

        let current = CurrentCluster { state: &cluster, certificates: vec![certificate] };
        let page = render(None, &[&cluster], &[current]);
        assert!(page.contains("\ndropscale_problems{cluster=\"web\"} 4\n"), "{page}");
    }

    #[test]
    fn the_dashboard_uses_exactly_these_metrics() {
        let of_clusters = ALWAYS.iter().chain(&CURRENT).map(|family| family.name);
        let names: BTreeSet<&str> = of_clusters
            .chain(PROCESS.iter().map(|family| family.name))
            .chain([PROBLEMS.name, CAPACITY.name])
            .collect();
        let dashboard = include_str!("../../../assets/grafana.json");
        let words = dashboard.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        assert_eq!(
            words.filter(|word| word.starts_with("dropscale_")).collect::<BTreeSet<_>>(),
            names
        );
    }

    #[test]
    fn unknown_and_outdated_values_are_absent() {
        let state = Fixture::new(3).build();
        let cluster = &state.clusters[0];
        let page = render(Some(&state.usage), &[cluster], &[current(cluster)]);
        assert!(page.contains("\ndropscale_droplets_serving{cluster=\"web\"} 3\n"), "{page}");
        let mut unknown = cluster.clone();
        Arc::make_mut(&mut unknown.evaluation.as_mut().unwrap().observation)
            .cluster_readings
            .clear();
        let page = render(None, &[&unknown], &[current(&unknown)]);
        assert!(!page.contains("dropscale_requests_per_second"), "{page}");
        let page = render(None, &[cluster], &[]);
        assert!(
            page.contains("dropscale_up{cluster=\"web\"} 1")
                && !page.contains("dropscale_droplets"),
            "{page}"
        );
    }
}
