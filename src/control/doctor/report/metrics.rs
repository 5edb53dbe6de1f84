//! Checks the metrics of one droplet and of one load balancer: their labels, units, steps and
//! delays.

use std::time::Duration;

use jiff::Timestamp;

use super::fields::Listed;
use super::survey::Survey;
use super::{Assumption, Detail, Word, allowed};
use crate::io::cloud::{DynCloud, Window};
use crate::model::cluster::{
    Droplet, DropletSeries, DropletStatus, LabelledSeries, LoadBalancer, LoadBalancerSeries,
    Responses, Timing, elapsed,
};
use crate::util::sort::Sort;

const RANGE: Duration = Duration::from_secs(3600);
/// Droplets that are tried until one has metrics.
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
    let (droplets, balancers, now) =
        (account.droplets(), account.balancers(), survey.client.clock().now());
    let window = Window { start: now.checked_sub(RANGE).unwrap_or(now), end: now };
    let mut all = check_droplet(survey, &droplets, window).await;
    let in_use = balancers.iter().filter(|it| !it.is_global() && !it.members.is_empty());
    let balancer = in_use.max_by_key(|balancer| (balancer.forwards_http, balancer.members.len()));
    all.extend(check_balancer(survey, balancer, &droplets, window).await);
    all
}

/// Returns a running droplet with its CPU metrics, which are `None` if they cannot be read.
async fn find_droplet<'a>(
    survey: &mut Survey<'_>,
    droplets: &'a [Droplet],
    window: Window,
) -> (Option<&'a Droplet>, Option<Vec<LabelledSeries>>) {
    let mut running: Vec<&Droplet> =
        droplets.iter().filter(|it| it.status == DropletStatus::Active).collect();
    running.stable_sort_by_key(|droplet| (!has_agent(droplet), droplet.created_at));
    let mut first = None;
    for droplet in running.into_iter().take(MAX_DROPLETS) {
        let cpu = survey
            .call("cpu", survey.client.droplet_series(droplet.id, DropletSeries::Cpu, window))
            .await;
        if cpu.as_ref().is_none_or(|cpu| !cpu.is_empty()) {
            return (Some(droplet), cpu);
        }
        first.get_or_insert((Some(droplet), cpu));
    }
    first.unwrap_or_default()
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
    let is_due = droplet.is_some_and(|it| {
        has_agent(it) && elapsed(it.created_at, window.end) > Timing::default().metrics_silent
    });
    let reports = cpu.as_ref().map(|cpu| !cpu.is_empty()).filter(|reports| *reports || is_due);
    let mut read = async |name, series| {
        let response = survey.call(name, survey.client.droplet_series(droplet?.id, series, window));
        response.await.filter(|series| !series.is_empty())
    };
    let load = read("load", DropletSeries::Load1).await;
    let memory = read("memory_total", DropletSeries::MemoryTotal).await;
    let available = read("memory_available", DropletSeries::MemoryAvailable).await;
    let disk = read("filesystem_size", DropletSeries::FilesystemSize).await;
    let traffic = read("bandwidth", DropletSeries::PublicOutbound).await;
    let cpu = cpu.filter(|cpu| !cpu.is_empty());
    let (vcpus, bytes) =
        droplet.map_or((0.0, 0.0), |it| (it.size.vcpus.into(), it.size.memory_mb() * 1e6));
    let is_within = |all: &[LabelledSeries], min: f64, max: f64| {
        all.len() == 1 && values(all).all(|it| (min..=max).contains(&it))
    };
    let is_disk = |all: &[LabelledSeries]| {
        all.iter().all(|it| it.labels.contains_key("mountpoint")) && values(all).any(|it| it > 1e9)
    };
    let mut all = vec![
        Assumption::new(
            "agent",
            "A running droplet with the feature `monitoring` has metrics",
            reports,
        ),
        of_series(
            "cpu",
            "CPU metrics count the seconds of all vCPUs by `mode`",
            cpu.as_deref(),
            |cpu| counts_seconds(cpu, vcpus),
        ),
        of_series("load", "The load is one series", load.as_deref(), |all| all.len() == 1),
        of_series(
            "memory_total",
            "The total memory is one series in bytes",
            memory.as_deref(),
            |all| is_within(all, bytes / 2.0, bytes * 1.1),
        ),
        of_series(
            "memory_available",
            "The available memory is one series in bytes",
            available.as_deref(),
            |all| is_within(all, 1e5, bytes * 1.1),
        ),
        of_series(
            "disk",
            "File systems have a `mountpoint`, and a size in bytes",
            disk.as_deref(),
            is_disk,
        ),
        of_series(
            "bandwidth",
            "Bandwidth is one series in Mbit/s, so below 25,000",
            traffic.as_deref(),
            |all| is_within(all, 0.0, 25_000.0),
        ),
    ];
    all.extend(check_times(
        ["droplet_step", "droplet_delay"],
        &cpu.or(traffic).unwrap_or_default(),
        window.end,
    ));
    all
}

/// Returns true if all modes together grow by a second per second and vCPU. Steps with a reboot do
/// not.
fn counts_seconds(cpu: &[LabelledSeries], vcpus: f64) -> bool {
    let Some(idle) = cpu.iter().find(|it| it.labels.get("mode").is_some_and(|mode| mode == "idle"))
    else {
        return false;
    };
    let total = |at| {
        cpu.iter()
            .flat_map(|it| &it.samples)
            .filter(|it| it.at == at)
            .map(|it| it.value)
            .sum::<f64>()
    };
    let rate = |from, to| (total(to) - total(from)) / elapsed(from, to).as_secs_f64() / vcpus;
    let mut rates = idle.samples.windows(2).map(|pair| rate(pair[0].at, pair[1].at));
    idle.samples.len() < 2 || rates.any(|rate| (0.8..1.2).contains(&rate))
}

async fn check_balancer(
    survey: &mut Survey<'_>,
    balancer: Option<&LoadBalancer>,
    droplets: &[Droplet],
    window: Window,
) -> Vec<Assumption> {
    let mut read = async |name, series| {
        survey.call(name, survey.client.load_balancer_series(&balancer?.id, series, window)).await
    };
    let requests = read("requests_per_second", LoadBalancerSeries::RequestsPerSecond)
        .await
        .filter(|it| !it.is_empty());
    // Without requests, the other series may be empty.
    let has_requests = requests.as_deref().is_some_and(|all| values(all).any(|rate| rate > 0.0));
    let is_seen = |all: &Vec<LabelledSeries>| has_requests || !all.is_empty();
    let health = read("health_checks", LoadBalancerSeries::HealthChecks).await.filter(is_seen);
    let responses = read("responses", LoadBalancerSeries::Responses).await.filter(is_seen);
    let times = read("response_times", LoadBalancerSeries::ResponseTimeP95).await.filter(is_seen);
    let has_class = |one: &LabelledSeries| {
        values(std::slice::from_ref(one)).all(|rate| rate <= 0.0)
            || !Responses::read(std::slice::from_ref(one), &[], RANGE).is_empty()
    };
    let sum = |all: &[LabelledSeries]| values(all).sum::<f64>();
    let ratio = responses
        .as_deref()
        .zip(requests.as_deref())
        .filter(|_| has_requests)
        .map(|(responses, requests)| sum(responses) / sum(requests));
    let are_seconds = |all: &[LabelledSeries]| {
        values(all).filter(|time| *time < 10.0).count() * 2 > values(all).count()
    };
    let mut all = vec![
        check_health(health.as_deref(), droplets),
        of_series(
            "request_rate",
            "A load balancer reports its requests",
            requests.as_deref(),
            |all| values(all).all(|rate| rate >= 0.0),
        ),
        of_series(
            "response_classes",
            "A label such as `2xx` tells the status of responses",
            responses.as_deref(),
            |all| !all.is_empty() && all.iter().all(has_class),
        ),
        Assumption::new(
            "response_rates",
            "Responses are rates that add up to the requests",
            ratio.map(|ratio| (0.5..2.0).contains(&ratio)),
        )
        .with("responses_per_request", Detail::number(ratio)),
        of_series(
            "response_times",
            "Response times are in seconds, so mostly below 10",
            times.as_deref(),
            are_seconds,
        ),
    ];
    all.extend(check_times(
        ["balancer_step", "balancer_delay"],
        &health.unwrap_or_default(),
        window.end,
    ));
    all
}

fn check_health(health: Option<&[LabelledSeries]>, droplets: &[Droplet]) -> Assumption {
    let form = |value: &String| {
        let find = |droplet: &Droplet| match value {
            _ if *value == format!("node-{}", droplet.id) => Some("node-ID"),
            _ if *value == droplet.id.to_string() => Some("ID"),
            _ if *value == droplet.name => Some("name"),
            _ => droplet.addresses.iter().any(|address| address.ip == *value).then_some("address"),
        };
        droplets.iter().find_map(find)
    };
    let (health, all) = (health.filter(|_| !droplets.is_empty()), health.unwrap_or_default());
    let forms: Vec<Word> =
        all.iter().flat_map(|series| series.labels.values()).filter_map(form).collect();
    let results = values(all).map(|value| allowed(&value.to_string(), &["0", "1", "100"]));
    of_series("health_checks", "A label of each health check names its droplet", health, |_| {
        !forms.is_empty()
    })
    .with("droplet_named_by", Detail::words(forms.iter().copied()))
    .with("values", Detail::words(results))
}

fn check_times(
    [step_id, delay_id]: [Word; 2],
    all: &[LabelledSeries],
    now: Timestamp,
) -> [Assumption; 2] {
    let expected = Timing::default().metrics_step;
    let step = all
        .iter()
        .flat_map(|it| it.samples.windows(2))
        .map(|pair| elapsed(pair[0].at, pair[1].at))
        .min();
    let delay = all
        .iter()
        .filter_map(|series| series.samples.last())
        .map(|newest| elapsed(newest.at, now))
        .min();
    let seconds =
        |time: Option<Duration>| Detail::number(time.map(|time| time.as_secs_f64().round()));
    [
        Assumption::new(step_id, "Samples are 120s apart", step.map(|step| step == expected))
            .with("seconds", seconds(step)),
        Assumption::new(
            delay_id,
            "The newest sample is at most 240s old",
            delay.map(|delay| delay <= expected * 2),
        )
        .with("seconds", seconds(delay)),
    ]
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
