//! Asks about Insights, the only API that reads the metrics of all droplets in one request. Nothing
//! relies on it yet, so an account without it fails no other assumption.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::fields::Listed;
use super::survey::Survey;
use super::{Assumption, Detail, Word, allowed};
use crate::io::cloud::{ApiRequest, CloudError, DynCloud};
use crate::model::cluster::{Droplet, DropletStatus};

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
    let exchange = match droplets.first().filter(|_| !survey.has_given_up()) {
        Some(droplet) => Some(ask(survey, &droplet.region).await),
        None => None,
    };
    let response = exchange.as_ref().map(|(response, _)| response);
    let series = response.and_then(|it| it.as_ref().ok()?["data"]["result"].as_array());
    let status =
        response.and_then(|it| it.as_ref().map_or_else(|error| error.status, |_| Some(200)));
    // It is a preview with a scope of its own.
    let answers =
        status.filter(|status| ![401, 403, 404].contains(status)).map(|_| series.is_some());
    let counted = exchange.as_ref().and_then(|(_, counted)| *counted).filter(|_| series.is_some());
    let [labels, share, age] =
        check_series(series, &droplets, survey.client.clock().now().as_second());
    [
        Assumption::new(
            "insights",
            "Insights answers a query for the CPU usage of all droplets",
            answers,
        )
        .with("status", Detail::number(status.map(f64::from))),
        labels,
        share,
        age,
        Assumption::new("insights_limit", "A query counts towards the request limit", counted),
    ]
}

/// Each region has its own address.
fn droplets_of_largest_region(account: &Listed) -> Vec<Droplet> {
    let mut regions = BTreeMap::<String, Vec<Droplet>>::new();
    for droplet in account.droplets().into_iter().filter(|it| it.status == DropletStatus::Active) {
        regions.entry(droplet.region.clone()).or_default().push(droplet);
    }
    regions.into_values().max_by_key(Vec::len).unwrap_or_default()
}

/// Returns the response, and whether it has used a request of the hour. That is unknown if others
/// have sent any meanwhile.
async fn ask(survey: &Survey<'_>, region: &str) -> (Result<Value, CloudError>, Option<bool>) {
    let requests_left = async || {
        let request = ApiRequest::get(&["droplets"], "droplet:read").with("per_page", 1);
        survey.client.get_with_headers(request).await.ok()?.1.hour_left
    };
    let now = survey.client.clock().now().as_second();
    let request = ApiRequest::get(
        &["insights", "query", region, "prom", "api", "v1", "query_range"],
        "insights:read",
    );
    let request = request
        .with("query", METRIC)
        .with("start", now - RANGE_S)
        .with("end", now)
        .with("step", STEP_S);
    let before = requests_left().await;
    let response = survey.client.get_with_headers(request).await.map(|(body, _)| body);
    let used =
        before.zip(requests_left().await).and_then(|(before, after)| before.checked_sub(after));
    (response, used.filter(|used| (1..=2).contains(used)).map(|used| used == 2))
}

fn check_series(series: Option<&Vec<Value>>, droplets: &[Droplet], now_s: i64) -> [Assumption; 3] {
    let all = || series.into_iter().flatten();
    let names: BTreeSet<&String> =
        all().filter_map(|it| it["metric"].as_object()).flat_map(|it| it.keys()).collect();
    let others = names.iter().filter(|name| !LABELS.contains(&name.as_str())).count();
    let urn = |series: &Value| {
        series["metric"]["resource_urn"].as_str()?.strip_prefix("do:droplet:")?.parse::<u64>().ok()
    };
    let ids: BTreeSet<u64> = all().filter_map(urn).collect();
    let share = series.map(|_| {
        droplets.iter().filter(|it| ids.contains(&it.id.0)).count() as f64 / droplets.len() as f64
    });
    let is_running =
        |series: &&Value| urn(series).is_none_or(|id| droplets.iter().any(|it| it.id.0 == id));
    let ages =
        all().filter(is_running).filter_map(|series| Some(now_s as f64 - last_change_s(series)?));
    let (newest, oldest) = (ages.clone().reduce(f64::min), ages.reduce(f64::max));
    [
        Assumption::new(
            "insights_labels",
            "`resource_urn` names the droplet of a series",
            all().map(|it| urn(it).is_some()),
        )
        .with("labels", Detail::words(names.iter().map(|name| allowed(name, LABELS))))
        .with("other_labels", Detail::number((others > 0).then_some(others as f64))),
        Assumption::new(
            "insights_droplets",
            "It has every running droplet of a region",
            share.map(|share| share >= 1.0),
        )
        .with("share", Detail::number(share)),
        Assumption::new(
            "insights_age",
            "Its values are at most five minutes old",
            oldest.map(|age| age <= MAX_AGE_S),
        )
        .with("newest_seconds", Detail::number(newest.map(f64::round)))
        .with("oldest_seconds", Detail::number(oldest.map(f64::round))),
    ]
}

/// Returns when the last value first appeared. A query repeats a sample at each step until the next
/// one.
fn last_change_s(series: &Value) -> Option<f64> {
    let values = series["values"].as_array()?;
    let last = &values.last()?[1];
    values.iter().rev().take_while(|sample| sample[1] == *last).last()?[0].as_f64()
}
