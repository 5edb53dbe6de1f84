//! The setting `metrics`: custom metrics, each with its source and its target.

use std::net::IpAddr;
use std::path::PathBuf;

use reqwest::Url;
use toml::{Table, Value};

use super::cluster::CLUSTER;
use super::field::{Field, to_number, to_text};
use super::input::Input;
use super::program::{locate_program, parse_program};
use crate::io::cloud::digitalocean::is_loopback;
use crate::model::cluster::{Metric, MetricOrigin, OwnKind, PrometheusQuery};
use crate::util::suggest::did_you_mean;

const KINDS: [(&str, OwnKind); 3] =
    [("per_droplet", OwnKind::Total), ("average", OwnKind::Average), ("latency", OwnKind::Latency)];
const SOURCE_KEYS: [&str; 4] = ["command", "prometheus", "query", "credentials_file"];

const ACCESS_KEYS: [&str; 2] = ["tenant", "ca_file"];

const MAX_METRICS: usize = 10;
const MAX_NAME_LENGTH: usize = 24;

pub struct ConfiguredMetric {
    pub metric: Metric,
    pub target: f64,
    pub origin: MetricOrigin,
}

/// Reads the custom metrics. `resolve` turns a configured path into one that can be opened.
pub fn read_metrics(
    input: &mut Input<'_>,
    resolve: &dyn Fn(&str) -> PathBuf,
) -> Vec<ConfiguredMetric> {
    let backlog =
        toml::toml! { backlog = { command = ["/usr/local/bin/count-jobs"], per_droplet = 8 } };
    let field = Field::new("metrics", "a table for each metric", take_tables)
        .unset("none")
        .example(backlog);
    let doc = "Custom metrics as targets, from a command or a Prometheus query. \
               docs/own-metrics.md explains them.";

    let mut metrics = Vec::new();
    for (name, table) in input.read(&CLUSTER, field, doc) {
        match parse_metric(&name, &table, resolve) {
            Ok(metric) => metrics.push(metric),
            Err(problem) => {
                input.problem("metrics", format!("metrics.{} {problem}", name.escape_debug()));
            }
        }
    }
    metrics
}

/// Returns the metrics' tables, and leaves only their names for `info`: commands may hold secrets.
fn take_tables(value: &mut Value) -> Result<Table, String> {
    if value.is_array() {
        *value = "(hidden)".into();
    }
    let tables = value.as_table().ok_or(". Write [clusters.NAME.metrics.backlog]")?.clone();
    if tables.len() > MAX_METRICS {
        return Err(format!(". A cluster can have {MAX_METRICS}"));
    }
    *value = Value::Array(tables.keys().map(|name| name.as_str().into()).collect());
    Ok(tables)
}

fn parse_metric(
    name: &str,
    table: &Value,
    resolve: &dyn Fn(&str) -> PathBuf,
) -> Result<ConfiguredMetric, String> {
    let table =
        table.as_table().ok_or("must be a table, such as [clusters.NAME.metrics.backlog]")?;
    check_name(name)?;
    check_keys(table)?;

    let targets: Vec<_> =
        KINDS.iter().filter_map(|(key, kind)| Some((key, kind, table.get(*key)?))).collect();
    let [(key, kind, target)] = targets[..] else {
        return Err(
            "needs exactly one target: per_droplet (for a total), average or latency".to_owned()
        );
    };

    let metric = Metric::own(name, *kind);
    let tenant = parse_tenant(table)?;
    let ca_file = parse_ca_file(table)?.map(resolve);
    let target = parse_target(key, target, metric)?;
    let origin = parse_origin(table, tenant, ca_file, resolve)?;
    Ok(ConfiguredMetric { metric, target, origin })
}

fn check_name(name: &str) -> Result<(), String> {
    let is_word = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    if !is_word || !(1..=MAX_NAME_LENGTH).contains(&name.len()) {
        return Err(format!("needs a name of at most {MAX_NAME_LENGTH} letters, digits and '_'"));
    }
    if Metric::from_key(name).is_some() {
        return Err("has the name of a metric of DigitalOcean. Choose another one".to_owned());
    }
    Ok(())
}

fn check_keys(table: &Table) -> Result<(), String> {
    let known = || SOURCE_KEYS.into_iter().chain(ACCESS_KEYS).chain(KINDS.map(|(key, _)| key));
    if let Some(key) = table.keys().find(|key| !known().any(|known| known == *key)) {
        return Err(format!("has the unknown setting {key:?}{}", did_you_mean(key, known())));
    }
    Ok(())
}

fn parse_target(key: &str, value: &Value, metric: Metric) -> Result<f64, String> {
    let number = match value.as_str().and_then(|text| text.strip_suffix('%')) {
        Some(percentage) => percentage.trim().parse().ok(),
        None => to_number(value),
    };
    let (min, max) = metric.threshold_range();
    match number {
        Some(number) if (min..=max).contains(&number) => Ok(number),
        _ => Err(format!("needs a number from {min} to {max:e} as {key}")),
    }
}

fn parse_tenant(table: &Table) -> Result<Option<String>, &'static str> {
    let Some(value) = table.get("tenant") else { return Ok(None) };
    let tenant = to_text(value).unwrap_or_default();
    let is_word = !tenant.is_empty() && tenant.bytes().all(|byte| byte.is_ascii_graphic());
    if !table.get("prometheus").is_some_and(Value::is_str) || !is_word {
        return Err("needs `prometheus` for its tenant, and a name without blanks");
    }
    Ok(Some(tenant))
}

fn parse_ca_file(table: &Table) -> Result<Option<&str>, &'static str> {
    let Some(value) = table.get("ca_file") else { return Ok(None) };
    let url = table.get("prometheus").and_then(Value::as_str);
    let is_https = url.is_some_and(|url| url.to_ascii_lowercase().starts_with("https:"));
    if !is_https || !value.is_str() {
        return Err("needs `prometheus` with https for its ca_file, and a path");
    }
    Ok(value.as_str())
}

fn parse_origin(
    table: &Table,
    tenant: Option<String>,
    ca_file: Option<PathBuf>,
    resolve: &dyn Fn(&str) -> PathBuf,
) -> Result<MetricOrigin, String> {
    let command = table.get("command");
    let server = table.get("prometheus");
    let query = table.get("query");
    let credentials = table.get("credentials_file");

    let mentions_prometheus = server.is_some() || query.is_some() || credentials.is_some();
    if !mentions_prometheus && let Some(command) = command {
        let mut words = parse_program(command)
            .ok_or("needs `command`: a path, or a list of a command and its arguments")?;
        locate_program(&mut words, resolve);
        return Ok(MetricOrigin::Command(words));
    }

    if command.is_none()
        && let Some(Value::String(url)) = server
        && let Some(Value::String(query)) = query
        && credentials.is_none_or(Value::is_str)
    {
        let credentials_file = credentials.and_then(Value::as_str).map(resolve);
        let url = parse_url(url, credentials_file.is_some())?;
        let query =
            PrometheusQuery { url, expression: query.clone(), credentials_file, tenant, ca_file };
        return Ok(MetricOrigin::Prometheus(query));
    }

    Err(r#"needs either command = […], or prometheus = "https://…" and query = "…""#.to_owned())
}

fn parse_url(text: &str, has_credentials: bool) -> Result<String, String> {
    let url = Url::parse(text).map_err(|error| format!("has an invalid URL: {error}"))?;
    check_url(&url, has_credentials)?;
    Ok(url.into())
}

fn check_url(url: &Url, has_credentials: bool) -> Result<(), &'static str> {
    let is_http = url.scheme() == "http";
    let is_local_http = is_http && url.host_str().is_some_and(is_loopback);
    let is_private_http = is_http && url.host_str().is_some_and(is_private_address);
    let is_confidential = url.scheme() == "https" || is_local_http;
    if !is_confidential && !is_private_http {
        return Err("needs a URL that starts with https, or with http and a private IP address \
                    or this machine");
    }
    if !is_confidential && has_credentials {
        return Err("has credentials, so it needs a URL that starts with https, or with http on \
                    this machine");
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err(
            "has credentials in its URL. Put them into a file, and name that as credentials_file",
        );
    }

    let path = url.path().trim_end_matches('/');
    let has_api_path =
        ["/api/v1", "/api/v1/query", "/api/v1/query_range"].iter().any(|end| path.ends_with(end));
    if url.query().is_some() || url.fragment().is_some() || has_api_path {
        return Err("needs the URL of the server, without /api/v1 and parameters");
    }
    Ok(())
}

/// Returns true for a private IP address. Host names do not count, because they could resolve to
/// anything, and neither do link-local addresses, which include the metadata service.
fn is_private_address(host: &str) -> bool {
    match host.trim_matches(['[', ']']).parse() {
        Ok(IpAddr::V4(address)) => address.is_private(),
        Ok(IpAddr::V6(address)) => address.is_unique_local(),
        Err(_) => false,
    }
}
