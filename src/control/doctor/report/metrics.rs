//! Checks the metrics of one droplet and of one load balancer: their labels, units, steps and
//! delays.

use std::time::Duration;

use jiff::Timestamp;
use strum::VariantArray;

use super::fields::Listed;
use super::survey::Survey;
use super::{Assumption, Detail, Word, allowed};
use crate::control::doctor::connections::{ConnectionPeak, has_limit};
use crate::control::observe::metrics::form;
use crate::io::cloud::digitalocean::ConnectionKind;
use crate::io::cloud::{Cloud, Window};
use crate::model::cluster::{
    Droplet, DropletSeries, DropletStatus, LabelledSeries, LoadBalancer, LoadBalancerSeries,
    Responses, Timing, elapsed,
};

const RANGE: Duration = Duration::from_secs(3600);
/// How many droplets are tried at most to find one that has metrics.
const MAX_DROPLETS: usize = 3;

/// The names of labels that a report can contain. The API documents none for load balancers, so
/// this has likely ones, too.
const LABELS: &[Word] = &[
    "backend",
    "class",
    "code",
    "device",
    "direction",
    "droplet",
    "droplet_id",
    "droplet_name",
    "frontend",
    "fstype",
    "host",
    "host_id",
    "id",
    "instance",
    "interface",
    "ip",
    "lb_id",
    "mode",
    "mountpoint",
    "name",
    "node",
    "port",
    "protocol",
    "proxy",
    "region",
    "server",
    "status",
    "status_class",
    "status_code",
    "target",
];

pub async fn check(survey: &mut Survey<'_>, account: &Listed) -> Vec<Assumption> {
    let droplets = account.droplets();
    let balancers = account.balancers();
    let in_use =
        balancers.iter().filter(|balancer| !balancer.is_global() && !balancer.members.is_empty());
    let balancer = in_use.max_by_key(|balancer| (balancer.forwards_http, balancer.members.len()));

    let now = survey.client.clock().now();
    let window = Window { start: now.checked_sub(RANGE).unwrap_or(now), end: now };
    let mut assumptions = check_droplet(survey, &droplets, window).await;
    assumptions.extend(check_balancer(survey, balancer, &droplets, window).await);
    for &kind in ConnectionKind::VARIANTS {
        assumptions.push(check_connections(survey, balancer, kind, window).await);
    }
    assumptions
}

/// Returns a running droplet with its CPU metrics, which are `None` if they cannot be read.
async fn find_droplet<'a>(
    survey: &mut Survey<'_>,
    droplets: &'a [Droplet],
    window: Window,
) -> (Option<&'a Droplet>, Option<Vec<LabelledSeries>>) {
    let mut running: Vec<&Droplet> =
        droplets.iter().filter(|droplet| droplet.status == DropletStatus::Active).collect();
    // Old droplets with the agent are the most likely to have metrics.
    running.sort_by_cached_key(|droplet| (!has_agent(droplet), droplet.created_at));
    let Some(&first) = running.first() else { return (None, None) };

    for droplet in running.into_iter().take(MAX_DROPLETS) {
        let request = survey.client.droplet_series(droplet.id, DropletSeries::Cpu, window);
        let cpu = survey.call("cpu", request).await;
        let is_silent = cpu.as_ref().is_some_and(Vec::is_empty);
        if !is_silent {
            return (Some(droplet), cpu);
        }
    }

    // All droplets that were tried are silent, so the first one stands for them.
    (Some(first), Some(Vec::new()))
}

fn has_agent(droplet: &Droplet) -> bool {
    droplet.features.iter().any(|feature| feature == "monitoring")
}

async fn check_droplet(
    survey: &mut Survey<'_>,
    droplets: &[Droplet],
    window: Window,
) -> Vec<Assumption> {
    let (droplet, cpu) = find_droplet(survey, droplets, window).await;
    let agent = check_agent(droplet, cpu.as_deref(), window.end);
    let cpu = cpu.filter(|cpu| !cpu.is_empty());

    let mut read = async |name, kind| {
        let droplet = droplet?;
        let request = survey.client.droplet_series(droplet.id, kind, window);
        survey.call(name, request).await.filter(|series| !series.is_empty())
    };
    let load = read("load", DropletSeries::Load1).await;
    let memory = read("memory_total", DropletSeries::MemoryTotal).await;
    let available = read("memory_available", DropletSeries::MemoryAvailable).await;
    let disk = read("filesystem_size", DropletSeries::FilesystemSize).await;
    let traffic = read("bandwidth", DropletSeries::PublicOutbound).await;

    let mut assumptions = vec![
        agent,
        check_cpu(cpu.as_deref(), droplet),
        of_series("load", "The load is one series", load.as_deref(), |all| all.len() == 1),
    ];
    assumptions.extend(check_memory(memory.as_deref(), available.as_deref(), droplet));
    assumptions.push(check_disk(disk.as_deref()));
    assumptions.push(check_bandwidth(traffic.as_deref()));

    let any_series = cpu.or(traffic).unwrap_or_default();
    assumptions.push(check_step("droplet_step", &any_series));
    assumptions.push(check_delay("droplet_delay", &any_series, window.end));
    assumptions
}

fn check_agent(
    droplet: Option<&Droplet>,
    cpu: Option<&[LabelledSeries]>,
    now: Timestamp,
) -> Assumption {
    let should_report = droplet.is_some_and(|droplet| {
        has_agent(droplet) && elapsed(droplet.created_at, now) > Timing::default().metrics_silent
    });
    let holds = match cpu {
        Some(cpu) if !cpu.is_empty() => Some(true),
        Some(_) if should_report => Some(false),
        _ => None,
    };
    Assumption::new("agent", "A running droplet with the feature `monitoring` has metrics", holds)
}

fn check_cpu(cpu: Option<&[LabelledSeries]>, droplet: Option<&Droplet>) -> Assumption {
    let vcpus = droplet.map_or(0.0, |droplet| droplet.size.vcpus.into());
    let text = "CPU metrics count the seconds of all vCPUs by `mode`";
    of_series("cpu", text, cpu, |cpu| counts_seconds(cpu, vcpus))
}

fn check_memory(
    total: Option<&[LabelledSeries]>,
    available: Option<&[LabelledSeries]>,
    droplet: Option<&Droplet>,
) -> [Assumption; 2] {
    const MIN_AVAILABLE_BYTES: f64 = 1e5;
    let nominal_bytes = droplet.map_or(0.0, |droplet| droplet.size.memory_mb() * 1e6);
    // The range is wide, because it only has to tell bytes from other units.
    let min_total_bytes = nominal_bytes / 2.0;
    let max_bytes = nominal_bytes * 1.1;

    [
        of_series("memory_total", "The total memory is one series in bytes", total, |all| {
            is_one_series_within(all, min_total_bytes, max_bytes)
        }),
        of_series(
            "memory_available",
            "The available memory is one series in bytes",
            available,
            |all| is_one_series_within(all, MIN_AVAILABLE_BYTES, max_bytes),
        ),
    ]
}

fn check_disk(disk: Option<&[LabelledSeries]>) -> Assumption {
    of_series("disk", "File systems have a `mountpoint`, and a size in bytes", disk, |all| {
        let has_mountpoints = all.iter().all(|series| series.labels.contains_key("mountpoint"));
        let is_in_bytes = values(all).any(|size| size > 1e9);
        has_mountpoints && is_in_bytes
    })
}

fn check_bandwidth(traffic: Option<&[LabelledSeries]>) -> Assumption {
    let text = "Bandwidth is one series in Mbit/s, so below 25,000";
    of_series("bandwidth", text, traffic, |all| is_one_series_within(all, 0.0, 25_000.0))
}

fn is_one_series_within(all: &[LabelledSeries], min: f64, max: f64) -> bool {
    all.len() == 1 && values(all).all(|value| (min..=max).contains(&value))
}

/// Returns true if the CPU counters are in seconds: all modes together then grow by one per second
/// and vCPU. One such step is enough, because a reboot resets the counters.
fn counts_seconds(cpu: &[LabelledSeries], vcpus: f64) -> bool {
    let Some(idle) = form::idle_time(cpu) else { return false };
    if idle.samples.len() < 2 {
        // Without a step, nothing contradicts the assumption.
        return true;
    }

    idle.samples.windows(2).any(|pair| {
        let growth = total_at(cpu, pair[1].at) - total_at(cpu, pair[0].at);
        let seconds = elapsed(pair[0].at, pair[1].at).as_secs_f64();
        let rate_per_vcpu = growth / seconds / vcpus;
        (0.8..1.2).contains(&rate_per_vcpu)
    })
}

fn total_at(all: &[LabelledSeries], at: Timestamp) -> f64 {
    let samples = all.iter().flat_map(|series| &series.samples);
    samples.filter(|sample| sample.at == at).map(|sample| sample.value).sum()
}

async fn check_balancer(
    survey: &mut Survey<'_>,
    balancer: Option<&LoadBalancer>,
    droplets: &[Droplet],
    window: Window,
) -> Vec<Assumption> {
    let mut read = async |name, series| {
        let balancer = balancer?;
        let request = survey.client.load_balancer_series(&balancer.id, series, window);
        survey.call(name, request).await
    };
    let requests = read("requests_per_second", LoadBalancerSeries::RequestsPerSecond)
        .await
        .filter(|all| !all.is_empty());

    // Without requests, the other series may be empty.
    let has_requests = requests.as_deref().is_some_and(has_traffic);
    let is_seen = |all: &Vec<LabelledSeries>| has_requests || !all.is_empty();
    let health = read("health_checks", LoadBalancerSeries::HealthChecks).await.filter(is_seen);
    let responses = read("responses", LoadBalancerSeries::Responses).await.filter(is_seen);
    let times = read("response_times", LoadBalancerSeries::ResponseTimeP95).await.filter(is_seen);

    let health_series = health.as_deref().unwrap_or_default();
    vec![
        check_health(health.as_deref(), droplets),
        check_request_rate(requests.as_deref()),
        check_response_classes(responses.as_deref()),
        check_response_rates(responses.as_deref(), requests.as_deref()),
        check_response_times(times.as_deref()),
        check_step("balancer_step", health_series),
        check_delay("balancer_delay", health_series, window.end),
    ]
}

async fn check_connections(
    survey: &mut Survey<'_>,
    balancer: Option<&LoadBalancer>,
    kind: ConnectionKind,
    window: Window,
) -> Assumption {
    let (id, text) = match kind {
        ConnectionKind::Open => {
            ("connections", "Open connections and their limit are one series each")
        }
        ConnectionKind::NewTls => {
            ("tls_connections", "New TLS connections and their limit are one rate each")
        }
    };
    let client = survey.client;
    let Some(balancer) = balancer.filter(|balancer| has_limit(balancer, kind)) else {
        return Assumption::new(id, text, None);
    };

    let mut read = async |name: Word| {
        let request = client.balancer_series_named(&balancer.id, name, window);
        survey.call(name, request).await.unwrap_or_default()
    };
    let current = read(kind.current_series()).await;
    let limits = read(kind.limit_series()).await;

    // A series that does not apply is empty.
    let peak = ConnectionPeak::of(kind, &current, &limits, balancer.nodes);
    let holds = if current.is_empty() { None } else { Some(peak.is_some()) };
    let limit_of = peak.map(|peak| match (balancer.nodes, peak.was_limit_of_one_node) {
        (1, _) => "the only node",
        (_, true) => "one node",
        (_, false) => "all nodes",
    });
    Assumption::new(id, text, holds)
        .with("current", describe_shape(&current))
        .with("limit", describe_shape(&limits))
        .with("limit_of", Detail::words(limit_of))
}

/// Describes series without their values, which would show the size of the site.
fn describe_shape(all: &[LabelledSeries]) -> Detail {
    let labels = all.iter().flat_map(|series| series.labels.keys());
    let mut trends = Vec::new();
    for pair in all.iter().flat_map(|series| series.samples.windows(2)) {
        if pair[1].value > pair[0].value {
            trends.push("rises");
        } else if pair[1].value < pair[0].value {
            trends.push("falls");
        }
    }

    let shape = [
        ("series", Detail::number(Some(all.len() as f64))),
        ("labels", Detail::words(labels.map(|name| allowed(name, LABELS)))),
        ("trends", Detail::words(trends)),
    ];
    Detail::Table(shape.into())
}

fn has_traffic(requests: &[LabelledSeries]) -> bool {
    values(requests).any(|rate| rate > 0.0)
}

fn check_request_rate(requests: Option<&[LabelledSeries]>) -> Assumption {
    of_series("request_rate", "A load balancer reports its requests", requests, |all| {
        values(all).all(|rate| rate >= 0.0)
    })
}

fn check_response_classes(responses: Option<&[LabelledSeries]>) -> Assumption {
    let text = "A label such as `2xx` tells the status of responses";
    of_series("response_classes", text, responses, |all| {
        !all.is_empty() && all.iter().all(is_idle_or_has_class)
    })
}

fn is_idle_or_has_class(series: &LabelledSeries) -> bool {
    let alone = std::slice::from_ref(series);
    values(alone).all(|rate| rate <= 0.0) || !Responses::read(alone, &[], RANGE).is_empty()
}

fn check_response_rates(
    responses: Option<&[LabelledSeries]>,
    requests: Option<&[LabelledSeries]>,
) -> Assumption {
    let ratio = match (responses, requests) {
        (Some(responses), Some(requests)) if has_traffic(requests) => {
            Some(values(responses).sum::<f64>() / values(requests).sum::<f64>())
        }
        _ => None,
    };

    let holds = ratio.map(|ratio| form::RESPONSES_PER_REQUEST.contains(&ratio));
    Assumption::new("response_rates", "Responses are rates that add up to the requests", holds)
        .with("responses_per_request", Detail::number(ratio))
}

fn check_response_times(times: Option<&[LabelledSeries]>) -> Assumption {
    const LONGEST_USUAL_RESPONSE_S: f64 = 10.0;

    of_series("response_times", "Response times are in seconds, so mostly below 10", times, |all| {
        let below_ten = values(all).filter(|time| *time < LONGEST_USUAL_RESPONSE_S).count();
        below_ten * 2 > values(all).count()
    })
}

fn check_health(health: Option<&[LabelledSeries]>, droplets: &[Droplet]) -> Assumption {
    let all = health.unwrap_or_default();
    let labels = all.iter().flat_map(|series| series.labels.values());
    let forms: Vec<Word> = labels
        .filter_map(|label| droplets.iter().find_map(|droplet| form_of_name(label, droplet)))
        .collect();
    let results = values(all).map(|value| allowed(&value.to_string(), &["0", "1", "100"]));

    // Without droplets, there is nothing to compare the labels with.
    let comparable = if droplets.is_empty() { None } else { health };
    let text = "A label of each health check names its droplet";
    of_series("health_checks", text, comparable, |_| !forms.is_empty())
        .with("droplet_named_by", Detail::words(forms))
        .with("values", Detail::words(results))
}

/// Returns how a label names the droplet, if it does.
fn form_of_name(label: &str, droplet: &Droplet) -> Option<Word> {
    if label == format!("node-{}", droplet.id) {
        Some("node-ID")
    } else if label == droplet.id.to_string() {
        Some("ID")
    } else if label == droplet.name {
        Some("name")
    } else if droplet.addresses.iter().any(|address| address.ip == label) {
        Some("address")
    } else {
        None
    }
}

fn check_step(id: Word, all: &[LabelledSeries]) -> Assumption {
    let pairs = all.iter().flat_map(|series| series.samples.windows(2));
    let step = pairs.map(|pair| elapsed(pair[0].at, pair[1].at)).min();
    let holds = step.map(|step| step == Timing::default().metrics_step);
    Assumption::new(id, "Samples are 120s apart", holds).with("seconds", whole_seconds(step))
}

fn check_delay(id: Word, all: &[LabelledSeries], now: Timestamp) -> Assumption {
    let newest_samples = all.iter().filter_map(|series| series.samples.last());
    let delay = newest_samples.map(|sample| elapsed(sample.at, now)).min();
    let holds = delay.map(|delay| delay <= Timing::default().metrics_step * 2);
    Assumption::new(id, "The newest sample is at most 240s old", holds)
        .with("seconds", whole_seconds(delay))
}

fn whole_seconds(time: Option<Duration>) -> Detail {
    Detail::number(time.map(|time| time.as_secs_f64().round()))
}

fn of_series(
    id: Word,
    text: Word,
    all: Option<&[LabelledSeries]>,
    holds: impl Fn(&[LabelledSeries]) -> bool,
) -> Assumption {
    let labels = all.into_iter().flatten().flat_map(|series| series.labels.keys());
    Assumption::new(id, text, all.map(holds))
        .with("labels", Detail::words(labels.map(|name| allowed(name, LABELS))))
}

fn values(all: &[LabelledSeries]) -> impl Iterator<Item = f64> {
    all.iter().flat_map(|series| &series.samples).map(|sample| sample.value)
}
