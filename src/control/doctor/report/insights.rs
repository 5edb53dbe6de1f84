//! Asks about Insights, the only API that reads the metrics of all droplets in one request. Nothing
//! relies on it yet, so an account without it fails no other assumption.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::fields::Listed;
use super::survey::Survey;
use super::{Assumption, Detail, Word, allowed};
use crate::io::cloud::{ApiRequest, Cloud};
use crate::model::cluster::{Droplet, DropletId, DropletStatus};

const METRIC: &str = "do.droplets.cpu_utilization";
const RANGE_S: i64 = 1800;
const STEP_S: i64 = 15;

/// The age up to which a value is as new as those of the monitoring API.
const MAX_AGE_S: f64 = 300.0;

/// The label names that a report can contain. Others are only counted, since they could be the
/// account's own.
const LABELS: &[Word] = &[
    "__name__",
    "resource_urn",
    "resource_name",
    "resource_id",
    "resource_type",
    "resource_region",
    "region",
    "region_slug",
    "service_name",
    "host_id",
    "host_name",
    "droplet_id",
    "instance",
    "job",
    "cpu",
    "mode",
    "state",
    "tags",
    "do_tags",
    "project_id",
    "project_name",
    "size",
    "size_slug",
    "cloud_provider",
    "cloud_region",
    "team_id",
    "user_id",
];

pub async fn check(survey: &Survey<'_>, account: &Listed) -> [Assumption; 5] {
    let droplets = droplets_of_largest_region(account);
    let answer = match droplets.first() {
        Some(droplet) if !survey.has_given_up() => ask(survey, &droplet.region).await,
        _ => Answer::default(),
    };

    let series = answer.series.as_deref();
    let now_s = survey.client.clock().now().as_second();
    [
        check_answer(&answer),
        check_labels(series.unwrap_or_default()),
        check_coverage(series, &droplets),
        check_age(series.unwrap_or_default(), &droplets, now_s),
        Assumption::new(
            "insights_limit",
            "A query counts towards the request limit",
            answer.is_counted,
        ),
    ]
}

/// Returns the running droplets of the region with the most, since a query covers only one region.
fn droplets_of_largest_region(account: &Listed) -> Vec<Droplet> {
    let mut regions = BTreeMap::<String, Vec<Droplet>>::new();
    for droplet in
        account.droplets().into_iter().filter(|droplet| droplet.status == DropletStatus::Active)
    {
        regions.entry(droplet.region.clone()).or_default().push(droplet);
    }
    regions.into_values().max_by_key(Vec::len).unwrap_or_default()
}

#[derive(Default)]
struct Answer {
    status: Option<u16>,
    series: Option<Vec<Value>>,
    /// Whether the query has used a request of the hour. Unknown if others have sent any meanwhile.
    is_counted: Option<bool>,
}

async fn ask(survey: &Survey<'_>, region: &str) -> Answer {
    let now = survey.client.clock().now().as_second();
    let path = ["insights", "query", region, "prom", "api", "v1", "query_range"];
    let request = ApiRequest::get(&path, "insights:read")
        .with("query", METRIC)
        .with("start", now - RANGE_S)
        .with("end", now)
        .with("step", STEP_S);

    let left_before = requests_left(survey).await;
    let response = survey.client.get_with_headers(request).await;
    let left_after = requests_left(survey).await;

    let body = match response {
        Ok((body, _)) => body,
        Err(error) => return Answer { status: error.status, ..Answer::default() },
    };
    let series = body["data"]["result"].as_array().cloned();
    let is_counted = if series.is_some() { was_counted(left_before, left_after) } else { None };
    Answer { status: Some(200), series, is_counted }
}

async fn requests_left(survey: &Survey<'_>) -> Option<u32> {
    let request = ApiRequest::get(&["droplets"], "droplet:read").with("per_page", 1);
    let (_, headers) = survey.client.get_with_headers(request).await.ok()?;
    headers.hour_left
}

/// Returns whether the query used up a request. Reading `left_after` takes one request itself.
fn was_counted(left_before: Option<u32>, left_after: Option<u32>) -> Option<bool> {
    match left_before?.checked_sub(left_after?)? {
        1 => Some(false),
        2 => Some(true),
        _ => None,
    }
}

fn check_answer(answer: &Answer) -> Assumption {
    let holds = match answer.status {
        // Insights is a preview with a scope of its own, so a refusal proves nothing.
        None | Some(401 | 403 | 404) => None,
        Some(_) => Some(answer.series.is_some()),
    };
    Assumption::new("insights", "Insights answers a query for the CPU usage of all droplets", holds)
        .with("status", Detail::number(answer.status.map(f64::from)))
}

fn check_labels(all: &[Value]) -> Assumption {
    let labels = all.iter().filter_map(|series| series["metric"].as_object());
    let names: BTreeSet<&String> = labels.flat_map(|labels| labels.keys()).collect();
    let others = names.iter().filter(|name| !LABELS.contains(&name.as_str())).count();

    let cases = all.iter().map(|series| droplet_of(series).is_some());
    Assumption::new("insights_labels", "`resource_urn` names the droplet of a series", cases)
        .with("labels", Detail::words(names.iter().map(|name| allowed(name, LABELS))))
        .with("other_labels", Detail::number((others > 0).then_some(others as f64)))
}

fn check_coverage(all: Option<&[Value]>, droplets: &[Droplet]) -> Assumption {
    let share = all.map(|all| {
        let ids: BTreeSet<DropletId> = all.iter().filter_map(droplet_of).collect();
        let covered = droplets.iter().filter(|droplet| ids.contains(&droplet.id)).count();
        covered as f64 / droplets.len() as f64
    });

    let holds = share.map(|share| share >= 1.0);
    Assumption::new("insights_droplets", "It has every running droplet of a region", holds)
        .with("share", Detail::number(share))
}

fn check_age(all: &[Value], running: &[Droplet], now_s: i64) -> Assumption {
    let is_running = |id| running.iter().any(|droplet| droplet.id == id);
    let ages = all
        .iter()
        .filter(|series| droplet_of(series).is_none_or(is_running))
        .filter_map(last_change_s)
        .map(|changed_s| now_s as f64 - changed_s);
    let newest = ages.clone().reduce(f64::min);
    let oldest = ages.reduce(f64::max);

    let holds = oldest.map(|age| age <= MAX_AGE_S);
    Assumption::new("insights_age", "Its values are at most five minutes old", holds)
        .with("newest_seconds", Detail::number(newest.map(f64::round)))
        .with("oldest_seconds", Detail::number(oldest.map(f64::round)))
}

fn droplet_of(series: &Value) -> Option<DropletId> {
    let urn = series["metric"]["resource_urn"].as_str()?;
    urn.strip_prefix("do:droplet:")?.parse().ok().map(DropletId)
}

/// Returns when the last value first appeared. A query repeats a sample at each step until the next
/// one.
fn last_change_s(series: &Value) -> Option<f64> {
    // A sample is `[time, value]`.
    let samples = series["values"].as_array()?;
    let last_value = &samples.last()?[1];
    let earliest = samples.iter().rev().take_while(|sample| sample[1] == *last_value).last()?;
    earliest[0].as_f64()
}
