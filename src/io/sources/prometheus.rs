//! A query to Prometheus, or to a server with the same API.
//!
//! A result does not say how old the samples behind it are. A server that has just restarted can answer
//! with its last samples for up to five minutes, and those are taken for current ones.

use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use futures::future::BoxFuture;
use jiff::Timestamp;
use reqwest::redirect::Policy;
use reqwest::{Certificate, Client, RequestBuilder, StatusCode, Url};
use serde_json::Value;

use super::{SampleSource, SourceError, SourceValue, TIMEOUT, parse_value, quote};
use crate::io::cloud::Window;
use crate::io::cloud::authorities::explain_client_error;
use crate::io::cloud::digitalocean::{
    cause as innermost_cause, install_cryptography, is_loopback, name_proxy,
};
use crate::model::cluster::{PrometheusQuery, Sample};
use crate::util::hang::{FILE_LIMIT, unless_hanging};
use crate::util::input::read_small_file;
use crate::util::sandbox::explain_io;
use crate::util::token::has_token;

const MAX_RESPONSE_BYTES: usize = 4 * 1024 * 1024;

const TENANT_HEADER: &str = "X-Scope-OrgID";

pub struct Prometheus {
    query: PrometheusQuery,
    client: OnceLock<Client>,
}

impl Prometheus {
    pub fn new(query: PrometheusQuery) -> Self {
        Self { query, client: OnceLock::new() }
    }

    /// Returns the HTTP client. It is built on first use, and again after a failed attempt.
    async fn client(&self) -> Result<&Client, SourceError> {
        if let Some(client) = self.client.get() {
            return Ok(client);
        }

        install_cryptography();
        let mut builder = Client::builder().redirect(Policy::none()).timeout(TIMEOUT);
        if Url::parse(&self.query.url).is_ok_and(|url| url.host_str().is_some_and(is_loopback)) {
            builder = builder.no_proxy();
        }
        if self.query.url.starts_with("http:") {
            // A server without TLS is on this machine or in a private network.
            builder = builder.no_proxy().tls_certs_only([]);
        } else if let Some(path) = &self.query.ca_file {
            builder = builder.tls_certs_only(read_authorities(path).await?);
        }

        let client = builder
            .build()
            .map_err(|error| SourceError::Failed(explain_client_error(&innermost_cause(&error))))?;
        Ok(self.client.get_or_init(|| client))
    }

    /// Returns the document of a successful response.
    async fn get(&self, path: &str, parameters: &[(&str, String)]) -> Result<Value, SourceError> {
        let url = format!("{}/api/v1/{path}", self.query.url.trim_end_matches('/'));
        let client = self.client().await?;
        let mut request =
            client.get(url).query(&[("query", &self.query.expression)]).query(parameters);
        if let Some(tenant) = &self.query.tenant {
            request = request.header(TENANT_HEADER, tenant);
        }
        let request = self.authorize(request).await?;

        let mut response = request.send().await.map_err(|error| self.unreachable(&error))?;
        let body = self.read_body(&mut response).await?;
        parse_document(response.status(), &body)
    }

    async fn read_body(&self, response: &mut reqwest::Response) -> Result<Vec<u8>, SourceError> {
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(|error| self.unreachable(&error))? {
            body.extend_from_slice(&chunk);
            if body.len() > MAX_RESPONSE_BYTES {
                return Err(SourceError::Failed("the response is larger than 4 MiB".to_owned()));
            }
        }
        Ok(body)
    }

    /// Adds the credentials. They are read each time, so that they can be rotated.
    async fn authorize(&self, request: RequestBuilder) -> Result<RequestBuilder, SourceError> {
        let Some(path) = &self.query.credentials_file else { return Ok(request) };
        let text = read(path).await?;
        if has_token(&text) {
            return Err(unusable(path, "it contains a token of DigitalOcean"));
        }
        Ok(match text.trim().split_once(':') {
            Some((user, password)) => request.basic_auth(user, Some(password)),
            None => request.bearer_auth(text.trim()),
        })
    }

    fn unreachable(&self, error: &reqwest::Error) -> SourceError {
        let cause =
            if error.is_timeout() { "timed out".to_owned() } else { innermost_cause(error) };

        // The type of the TLS error is lost when it is wrapped, so only its text identifies it.
        let advice = if cause.contains("UnknownIssuer") {
            ". Name the certificate of its authority as ca_file"
        } else if cause.contains("CaUsedAsEndEntity") {
            ". Give the server a certificate with CA:FALSE"
        } else {
            ""
        };
        let cause = name_proxy(error, &quote(&cause));
        SourceError::Failed(format!("cannot reach {}: {cause}{advice}", self.query.url))
    }
}

async fn read(path: &Path) -> Result<String, SourceError> {
    let file = path.to_owned();
    let text =
        unless_hanging(path.display().to_string(), FILE_LIMIT, move || read_small_file(&file))
            .await;
    text.flatten().map_err(|error| unusable(path, &explain_io(&error)))
}

async fn read_authorities(path: &Path) -> Result<Vec<Certificate>, SourceError> {
    let text = read(path).await?;
    match Certificate::from_pem_bundle(text.as_bytes()) {
        Ok(certificates) if !certificates.is_empty() => Ok(certificates),
        _ => Err(unusable(path, "it has no certificate in PEM format")),
    }
}

fn unusable(path: &Path, why: &str) -> SourceError {
    SourceError::Failed(format!("cannot use {}: {why}", path.display()))
}

impl SampleSource for Prometheus {
    fn current(&self) -> BoxFuture<'_, Result<SourceValue, SourceError>> {
        Box::pin(async move { parse_instant(&self.get("query", &[]).await?) })
    }

    fn past(&self, window: Window, step: Duration) -> BoxFuture<'_, Vec<Sample>> {
        let seconds = |at: Timestamp| at.as_second().to_string();
        let step = step.as_secs().max(1).to_string();
        let parameters =
            [("start", seconds(window.start)), ("end", seconds(window.end)), ("step", step)];
        Box::pin(async move {
            match self.get("query_range", &parameters).await {
                Ok(document) => parse_range(&document),
                Err(_) => Vec::new(),
            }
        })
    }
}

fn parse_document(status: StatusCode, body: &[u8]) -> Result<Value, SourceError> {
    let document: Value = serde_json::from_slice(body).unwrap_or_default();
    if status.is_success() && document["status"] == "success" {
        return Ok(document);
    }
    // Proxies, and Prometheus itself for status 401, answer with plain text.
    let message = match document["error"].as_str() {
        Some(error) => quote(error),
        None => quote(&String::from_utf8_lossy(body)),
    };
    Err(SourceError::Failed(format!("status {}: {message}", status.as_u16())))
}

fn parse_instant(document: &Value) -> Result<SourceValue, SourceError> {
    let result = &document["data"]["result"];
    let kind = document["data"]["resultType"].as_str();
    let time_and_value = match (kind, result.as_array().map(Vec::as_slice)) {
        (Some("scalar"), _) => result,
        (Some("vector"), Some([])) => return Err(SourceError::Empty),
        (Some("vector"), Some([series])) => &series["value"],
        (Some("vector"), Some(all @ [first, ..])) => {
            return Err(SourceError::Several {
                count: all.len(),
                labels: quote(&first["metric"].to_string()),
            });
        }
        _ => return Err(SourceError::NotANumber(quote(kind.unwrap_or("no result")))),
    };

    let value = parse_value(time_and_value[1].as_str().unwrap_or_default())?;
    Ok(SourceValue { value, warning: find_warning(document) })
}

/// Returns why a result may be too low.
fn find_warning(document: &Value) -> Option<String> {
    // VictoriaMetrics sets this if a storage node has not answered.
    if document["isPartial"] == true {
        return Some("the server has only a part of the data (isPartial)".to_owned());
    }
    // Thanos and some versions of Prometheus list their notes among the warnings.
    let mut warnings =
        document["warnings"].as_array()?.iter().map(|warning| warning.as_str().unwrap_or_default());
    warnings
        .find(|warning| !warning.starts_with("PromQL info:"))
        .map(|warning| format!("Prometheus warns: {}", quote(warning)))
}

/// Returns the valid samples of exactly one series that is known to be complete.
fn parse_range(document: &Value) -> Vec<Sample> {
    if find_warning(document).is_some() {
        return Vec::new();
    }
    let Some([series]) = document["data"]["result"].as_array().map(Vec::as_slice) else {
        return Vec::new();
    };
    let Some(values) = series["values"].as_array() else { return Vec::new() };
    values.iter().filter_map(parse_sample).collect()
}

fn parse_sample(time_and_value: &Value) -> Option<Sample> {
    let since_epoch = Duration::try_from_secs_f64(time_and_value[0].as_f64()?).ok()?;
    let at = Timestamp::UNIX_EPOCH.checked_add(since_epoch).ok()?;
    let value = parse_value(time_and_value[1].as_str()?).ok()?;
    Some(Sample { at, value })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn instant(kind: &str, result: &Value) -> Result<f64, String> {
        let document = json!({ "data": { "resultType": kind, "result": result } });
        parse_instant(&document).map(|it| it.value).map_err(|error| error.to_string())
    }

    #[test]
    fn exactly_one_value_is_accepted() {
        let series = |value: &str| json!({ "metric": { "queue": "mail" }, "value": [1.5, value] });
        assert_eq!(instant("vector", &json!([series("15")])), Ok(15.0));
        assert_eq!(instant("scalar", &json!([1.5, "0"])), Ok(0.0));
        for (kind, result, error) in [
            ("vector", json!([]), "empty"),
            (
                "vector",
                json!([series("1"), series("2")]),
                r#"2 series, such as {"queue":"mail"}: wrap it in sum()"#,
            ),
            ("vector", json!([series("NaN")]), "\"NaN\""),
            ("vector", json!([{ "histogram": [] }]), "empty"),
            ("scalar", json!([1.5, "-2"]), "\"-2\""),
            ("matrix", json!([]), "\"matrix\""),
            ("string", json!([1.5, "7"]), "\"string\""),
        ] {
            let found = instant(kind, &result).unwrap_err();
            assert!(found.contains(error), "{found}");
        }
    }

    #[test]
    fn errors_need_not_be_json() {
        let error =
            |status, body: &str| parse_document(status, body.as_bytes()).unwrap_err().to_string();
        assert_eq!(error(StatusCode::UNAUTHORIZED, "Unauthorized\n"), "status 401: Unauthorized");
        assert_eq!(
            error(StatusCode::BAD_REQUEST, r#"{"status":"error","error":"parse error"}"#),
            "status 400: parse error"
        );
        assert_eq!(error(StatusCode::OK, "<html>"), "status 200: <html>");
    }

    #[test]
    fn a_past_with_warnings_is_not_used_and_invalid_samples_are_gaps() {
        let values = json!([[10, "1"], [20, "NaN"], [-1, "3"], [1e30, "4"]]);
        let mut document = json!({ "data": { "result": [{ "values": values }] } });
        assert_eq!(
            parse_range(&document),
            [Sample { at: Timestamp::from_second(10).unwrap(), value: 1.0 }]
        );
        document["warnings"] = json!(["partial response"]);
        assert_eq!(parse_range(&document), []);
    }

    #[tokio::test]
    async fn the_token_of_digitalocean_is_never_sent() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "dop_v1_0123\n").unwrap();
        let source = Prometheus::new(PrometheusQuery {
            url: "http://127.0.0.1:1".to_owned(),
            expression: "up".to_owned(),
            credentials_file: Some(file.path().to_owned()),
            ..PrometheusQuery::default()
        });
        let error = source.current().await.unwrap_err().to_string();
        assert!(error.contains("a token of DigitalOcean") && !error.contains("0123"), "{error}");
    }
}
