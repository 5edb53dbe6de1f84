//! The metrics for Prometheus. Unknown values are absent.

use std::fmt::Write;
use std::sync::Arc;

use jiff::Timestamp;

use super::clusters::Running;
use crate::control::scaling::OperationKind;
use crate::control::worker::{AppState, ClusterState, ConnectionState};
use crate::io::cloud::Usage;
use crate::model::cluster::{Metric, Observation};
use crate::model::findings::Level;

/// Labels besides the cluster, and a value.
type LabelledValue = (Vec<(&'static str, String)>, f64);

/// A metric and where it comes from.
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
        vec![(vec![("version", env!("CARGO_PKG_VERSION").to_owned())], 1.0)]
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
    family("dropscale_up", "Whether the last refresh succeeded.", |c| match c.connection {
        ConnectionState::Starting => Vec::new(),
        ConnectionState::Live => one(1.0),
        ConnectionState::Failing { .. } => one(0.0),
    }),
    family(
        "dropscale_last_refresh_timestamp_seconds",
        "The time of the last successful refresh.",
        |c| known(c.observation.as_ref().map(|seen| seen.at.as_millisecond() as f64 / 1000.0)),
    ),
    family("dropscale_autoscaling_enabled", "Whether this process may scale the cluster.", |c| {
        one(c.auto.into())
    }),
    family("dropscale_operations_total", "Finished scaling operations of this process.", |c| {
        let sample = |kind: &OperationKind, is_success, result: &str| {
            let count =
                c.operation_counts.get(&(kind.key, is_success)).copied().unwrap_or_default();
            (vec![("kind", kind.key.to_owned()), ("result", result.to_owned())], count as f64)
        };
        let kinds = OperationKind::ALL.into_iter();
        kinds
            .flat_map(|kind| [sample(kind, true, "success"), sample(kind, false, "failure")])
            .collect()
    }),
];

/// Metrics that are absent if the last data is too old.
const CURRENT: [Family<ClusterState>; 18] = [
    family("dropscale_droplets", "Droplets in the cluster.", |c| {
        seen(c, |seen| seen.count() as f64)
    }),
    family("dropscale_droplets_serving", "Droplets that serve requests.", |c| {
        seen(c, |seen| seen.serving().count() as f64)
    }),
    family("dropscale_droplets_desired", "Droplets that should serve requests.", |c| {
        known(c.decision.as_ref().map(|decision| decision.desired as f64))
    }),
    family("dropscale_droplets_min", "The minimum that applies now.", |c| one(c.policy.min as f64)),
    family("dropscale_droplets_max", "The maximum that applies now.", |c| one(c.policy.max as f64)),
    family("dropscale_autoscaling_paused", "Whether a user has paused autoscaling.", |c| {
        seen(c, |seen| seen.pause().is_some().into())
    }),
    family(
        "dropscale_problems",
        "Problems that `dropscale status` shows, without those that are only worth knowing.",
        |c| {
            one(c.findings.iter().filter(|finding| finding.level() >= Level::Warning).count()
                as f64)
        },
    ),
    family("dropscale_cost_dollars_per_month", "The price of all droplets.", |c| {
        known(
            c.observation
                .as_ref()
                .map(|seen| seen.cost())
                .filter(|cost| cost.unknown == 0)
                .map(|cost| cost.monthly),
        )
    }),
    family("dropscale_load_per_vcpu", "Mean 1-minute load average per vCPU.", |c| {
        mean(c, Metric::Load, 1.0)
    }),
    family("dropscale_cpu_usage_ratio", "Mean CPU usage, from 0 to 1.", |c| {
        mean(c, Metric::Cpu, 0.01)
    }),
    family("dropscale_memory_usage_ratio", "Mean memory usage, from 0 to 1.", |c| {
        mean(c, Metric::Memory, 0.01)
    }),
    family("dropscale_memory_available_bytes", "Mean memory available to programs.", |c| {
        mean(c, Metric::FreeMemory, 1e6)
    }),
    family("dropscale_outbound_bytes_per_second", "Mean outbound traffic of a droplet.", |c| {
        mean(c, Metric::OutboundBandwidth, 1e6 / 8.0)
    }),
    family("dropscale_requests_per_second", "Requests per second and serving droplet.", |c| {
        mean(c, Metric::Requests, 1.0)
    }),
    family(
        "dropscale_response_time_p95_seconds",
        "The time in which droplets answer 95% of the requests.",
        |c| mean(c, Metric::ResponseTime, 0.001),
    ),
    family("dropscale_server_error_ratio", "Responses with a status of 5xx, from 0 to 1.", |c| {
        mean(c, Metric::Errors, 0.01)
    }),
    family(
        "dropscale_own_metric",
        "Each custom metric. A total is divided by the serving droplets.",
        |c| {
            let readings = c.observation.iter().flat_map(|seen| &seen.cluster_readings);
            let own = readings.filter(|(metric, _)| metric.own_kind().is_some());
            own.map(|(metric, reading)| (vec![("metric", metric.key().to_owned())], reading.value))
                .collect()
        },
    ),
    family("dropscale_disk_usage_max_ratio", "The usage of the fullest disk, from 0 to 1.", |c| {
        known(c.observation.as_ref().and_then(|seen| Some(seen.fullest_disk()?.1 / 100.0)))
    }),
];

fn one(value: f64) -> Vec<LabelledValue> {
    known(Some(value))
}

fn known(value: Option<f64>) -> Vec<LabelledValue> {
    value.filter(|value| value.is_finite()).map(|value| (Vec::new(), value)).into_iter().collect()
}

fn seen(cluster: &ClusterState, value: fn(&Observation) -> f64) -> Vec<LabelledValue> {
    known(cluster.observation.as_deref().map(value))
}

/// The mean of a metric over the cluster, converted to the base unit.
fn mean(cluster: &ClusterState, metric: Metric, factor: f64) -> Vec<LabelledValue> {
    let reading = cluster.observation.as_ref().and_then(|seen| seen.cluster_reading(metric));
    known(reading.map(|(reading, _)| reading.value * factor))
}

pub fn page(clusters: &[Arc<Running>], now: Timestamp) -> String {
    let states: Vec<Arc<AppState>> = clusters.iter().map(|cluster| cluster.state()).collect();
    let all: Vec<&ClusterState> = states.iter().map(|state| &state.clusters[0]).collect();
    let is_current =
        |(running, state): &(&Arc<Running>, &ClusterState)| running.is_current(state, now);
    let current =
        clusters.iter().zip(all.iter().copied()).filter(is_current).map(|(_, state)| state);
    render(states.first().map(|state| &state.usage), &all, &current.collect::<Vec<_>>())
}

fn render(usage: Option<&Usage>, all: &[&ClusterState], current: &[&ClusterState]) -> String {
    let mut page = String::new();
    for family in usage.iter().flat_map(|_| &PROCESS) {
        write_family(&mut page, family, &usage.map(family.samples).unwrap_or_default());
    }
    let families = ALWAYS
        .iter()
        .map(|family| (family, all))
        .chain(CURRENT.iter().map(|family| (family, current)));
    for (family, clusters) in families {
        let samples = clusters.iter().flat_map(|cluster| {
            (family.samples)(cluster).into_iter().map(|(mut labels, value)| {
                labels.insert(0, ("cluster", cluster.spec.name.clone()));
                (labels, value)
            })
        });
        write_family(&mut page, family, &samples.collect::<Vec<_>>());
    }
    page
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
    for (labels, value) in samples {
        // The names of clusters have no characters to escape.
        let labels: Vec<String> =
            labels.iter().map(|(label, text)| format!("{label}=\"{text}\"")).collect();
        let labels =
            if labels.is_empty() { String::new() } else { format!("{{{}}}", labels.join(",")) };
        let _ = writeln!(page, "{name}{labels} {value}");
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::tui::fixtures::Fixture;

    #[test]
    fn the_dashboard_uses_exactly_these_metrics() {
        let of_clusters = ALWAYS.iter().chain(&CURRENT).map(|family| family.name);
        let names: BTreeSet<&str> =
            of_clusters.chain(PROCESS.iter().map(|family| family.name)).collect();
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
        let page = render(Some(&state.usage), &[cluster], &[cluster]);
        assert!(page.contains("\ndropscale_droplets_serving{cluster=\"web\"} 3\n"), "{page}");
        let mut unknown = cluster.clone();
        Arc::make_mut(unknown.observation.as_mut().unwrap()).cluster_readings.clear();
        let page = render(None, &[&unknown], &[&unknown]);
        assert!(!page.contains("dropscale_requests_per_second"), "{page}");
        let page = render(None, &[cluster], &[]);
        assert!(
            page.contains("dropscale_up{cluster=\"web\"} 1")
                && !page.contains("dropscale_droplets"),
            "{page}"
        );
    }
}
