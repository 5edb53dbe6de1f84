//! The setting `metrics`: the user's own metrics, each with its source and its target.

use std::net::IpAddr;
use std::path::PathBuf;

use reqwest::Url;
use toml::{Table, Value};

use super::cluster::CLUSTER;
use super::field::{Field, to_number, to_text};
use super::input::Input;
use super::program::{locate_program, parse_program};
use crate::io::cloud::digitalocean::is_loopback;
use crate::model::cluster::{Metric, MetricOrigin, OwnKind, ServerAccess};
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

/// `resolve` turns a configured path into one that can be opened.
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
                input.problem("metrics", format!("metrics.{} {problem}", name.escape_debug()))
            }
        }
    }
    metrics
}

/// Replaces the tables by their names: the arguments of a command may contain a secret.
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
    let is_word = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    if !is_word || !(1..=MAX_NAME_LENGTH).contains(&name.len()) {
        return Err(format!("needs a name of at most {MAX_NAME_LENGTH} letters, digits and '_'"));
    } else if Metric::from_key(name).is_some() {
        return Err("has the name of a metric of DigitalOcean. Choose another one".to_owned());
    }
    let known = || SOURCE_KEYS.into_iter().chain(ACCESS_KEYS).chain(KINDS.map(|(key, _)| key));
    if let Some(key) = table.keys().find(|key| !known().any(|known| known == *key)) {
        return Err(format!("has the unknown setting {key:?}{}", did_you_mean(key, known())));
    }
    let targets: Vec<_> =
        KINDS.iter().filter_map(|(key, kind)| Some((key, kind, table.get(*key)?))).collect();
    let [(key, kind, target)] = targets[..] else {
        return Err(
            "needs exactly one target: per_droplet (for a total), average or latency".to_owned()
        );
    };
    let metric = Metric::own(name, *kind, parse_access(table, resolve)?);
    let (min, max) = metric.threshold_range();
    let percentage = target.as_str().and_then(|text| text.strip_suffix('%')?.trim().parse().ok());
    let number = to_number(target).or(percentage);
    let target = number.filter(|number| (min..=max).contains(number));
    let target = target.ok_or_else(|| format!("needs a number from {min} to {max:e} as {key}"))?;
    Ok(ConfiguredMetric { metric, target, origin: parse_origin(table, resolve)? })
}

fn parse_access(table: &Table, resolve: &dyn Fn(&str) -> PathBuf) -> Result<ServerAccess, String> {
    let url = table.get("prometheus").and_then(Value::as_str).map(str::to_ascii_lowercase);
    let tenant = table.get("tenant").map(|tenant| {
        let tenant = to_text(tenant)
            .filter(|text| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic()));
        tenant
            .filter(|_| url.is_some())
            .ok_or("needs `prometheus` for its tenant, and a name without blanks")
    });
    let ca_file = table.get("ca_file").map(|path| {
        let is_https = url.as_ref().is_some_and(|url| url.starts_with("https:"));
        path.as_str()
            .filter(|_| is_https)
            .map(resolve)
            .ok_or("needs `prometheus` with https for its ca_file, and a path")
    });
    Ok(ServerAccess { tenant: tenant.transpose()?, ca_file: ca_file.transpose()? })
}

fn parse_origin(table: &Table, resolve: &dyn Fn(&str) -> PathBuf) -> Result<MetricOrigin, String> {
    match SOURCE_KEYS.map(|key| table.get(key)) {
        [Some(command), None, None, None] => {
            let mut words = parse_program(command)
                .ok_or("needs `command`: a path, or a list of a command and its arguments")?;
            locate_program(&mut words, resolve);
            Ok(MetricOrigin::Command(words))
        }
        [None, Some(Value::String(url)), Some(Value::String(query)), file]
            if file.is_none_or(Value::is_str) =>
        {
            let credentials_file = file.and_then(Value::as_str).map(resolve);
            Ok(MetricOrigin::Prometheus {
                url: parse_url(url, credentials_file.is_some())?,
                query: query.clone(),
                credentials_file,
            })
        }
        _ => {
            Err(r#"needs either command = […], or prometheus = "https://…" and query = "…""#
                .to_owned())
        }
    }
}

fn parse_url(text: &str, has_credentials: bool) -> Result<String, String> {
    let url = Url::parse(text).map_err(|error| format!("has an invalid URL: {error}"))?;
    let host = url.host_str().filter(|_| url.scheme() == "http");
    let path = url.path().trim_end_matches('/');
    let has_api_path =
        ["/api/v1", "/api/v1/query", "/api/v1/query_range"].iter().any(|end| path.ends_with(end));
    if url.scheme() != "https"
        && !host.is_some_and(|host| is_loopback(host) || is_private_address(host))
    {
        Err("needs a URL that starts with https, or with http and a private IP address or this \
             machine"
            .to_owned())
    } else if has_credentials && host.is_some_and(|host| !is_loopback(host)) {
        Err("has credentials, so it needs a URL that starts with https, or with http on this \
             machine"
            .to_owned())
    } else if !url.username().is_empty() || url.password().is_some() {
        Err("has credentials in its URL. Put them into a file, and name that as credentials_file"
            .to_owned())
    } else if url.query().is_some() || url.fragment().is_some() || has_api_path {
        Err("needs the URL of the server, without /api/v1 and parameters".to_owned())
    } else {
        Ok(url.into())
    }
}

/// A name could lead anywhere, and a link-local address to the metadata of this machine.
fn is_private_address(host: &str) -> bool {
    match host.trim_matches(['[', ']']).parse() {
        Ok(IpAddr::V4(address)) => address.is_private(),
        Ok(IpAddr::V6(address)) => address.is_unique_local(),
        Err(_) => false,
    }
}
