//! Exchanges one request for one response. The token goes to the configured address only: redirects
//! are not followed, and no proxy is used for an API on this machine.
//!
//! With HTTP/2, all requests share one connection, so a connection that has stopped working must
//! not be used again.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use jiff::Timestamp;
use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use reqwest::{ClientBuilder, StatusCode, Url};
use secrecy::{ExposeSecret, SecretString};
use tokio::time::Instant;

use super::ApiUrl;
use super::failure::{self, FailedRequest};
use super::options::ClientOptions;
use super::proxy::explain_connection;
use super::series_names::load_balancer_series_name;
use super::user_data::hide_quotes;
use crate::io::cloud::authorities::explain_client_error;
use crate::io::cloud::error::NO_REQUEST;
use crate::io::cloud::{ApiRequest, CloudError, CloudErrorKind};
use crate::model::cluster::{LoadBalancerSeries, format_duration};

/// The largest response that is read. For comparison, a page of 200 droplets has about 1 MB.
const MAX_BODY_BYTES: usize = 8 << 20;
/// Health checks have a series for each droplet and forwarding rule, and the API cannot split them. For
/// 1,000 droplets, each rule takes about 8 MB.
const MAX_HEALTH_BODY_BYTES: usize = 128 << 20;
const MAX_ERROR_BODY_BYTES: usize = 64 << 10;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long an idle connection is kept. Servers wait longer, so no request is written to a
/// connection that the server is closing.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);

/// The pool of connections to the API, which is replaced when a connection fails.
pub struct Http {
    create_client: Box<dyn Fn() -> reqwest::Result<reqwest::Client> + Send + Sync>,
    client: Mutex<Arc<reqwest::Client>>,
}

pub struct Response {
    pub status: u16,
    pub body: Vec<u8>,
    pub headers: Headers,
}

/// The headers of a response that matter here.
#[derive(Debug, Clone, Default)]
pub struct Headers {
    pub status: Option<u16>,
    pub date: Option<Timestamp>,
    pub hour_limit: Option<u32>,
    pub hour_left: Option<u32>,
    /// When the oldest counted request expires.
    pub reset: Option<Timestamp>,
    pub retry_after: Option<Duration>,
    pub request_id: Option<String>,
}

impl Headers {
    pub(crate) fn parse(status: StatusCode, headers: &HeaderMap, now: Timestamp) -> Self {
        let text = |name: &str| headers.get(name)?.to_str().ok().map(str::trim);
        let date = text("date").and_then(parse_date);
        let retry_after =
            text("retry-after").and_then(|text| parse_retry_after(text, date.unwrap_or(now)));

        Self {
            status: Some(status.as_u16()),
            date,
            hour_limit: text("ratelimit-limit").and_then(|text| text.parse().ok()),
            hour_left: text("ratelimit-remaining").and_then(|text| text.parse().ok()),
            reset: text("ratelimit-reset")
                .and_then(|text| Timestamp::from_second(text.parse().ok()?).ok()),
            retry_after,
            request_id: text("x-request-id").map(str::to_owned),
        }
    }
}

/// Parses `Retry-After`, in which the API sends seconds and a proxy may send a date.
fn parse_retry_after(text: &str, now: Timestamp) -> Option<Duration> {
    if let Ok(seconds) = text.parse() {
        return Some(Duration::from_secs(seconds));
    }
    let wait = parse_date(text)?.duration_since(now);
    Some(wait.try_into().unwrap_or_default())
}

fn parse_date(text: &str) -> Option<Timestamp> {
    Timestamp::try_from(httpdate::parse_http_date(text).ok()?).ok()
}

impl Http {
    pub fn new(options: &ClientOptions) -> Result<Self, CloudError> {
        let error = |kind, message: String| CloudError {
            kind,
            request: NO_REQUEST.to_owned(),
            status: None,
            message,
        };
        if authorization(&options.token).is_none() {
            return Err(error(
                CloudErrorKind::InvalidToken,
                "The token is empty or has invalid characters".to_owned(),
            ));
        }

        let url = options.api_url.clone();
        let timeout = options.timeout;
        Self::with_clients(move || client_builder(&url, timeout).build())
            .map_err(|e| error(CloudErrorKind::Unreachable, explain_client_error(&cause(&e))))
    }

    fn with_clients(
        create_client: impl Fn() -> reqwest::Result<reqwest::Client> + Send + Sync + 'static,
    ) -> reqwest::Result<Self> {
        let client = Mutex::new(Arc::new(create_client()?));
        Ok(Self { create_client: Box::new(create_client), client })
    }

    /// Sends a request once. The headers are returned even if the response is an error or breaks
    /// off.
    pub async fn exchange(
        &self,
        request: &ApiRequest,
        url: Url,
        token: &SecretString,
        timeout: Duration,
        now: Timestamp,
    ) -> (Headers, Result<Response, FailedRequest>) {
        let client = Arc::clone(&self.client.lock().unwrap_or_else(PoisonError::into_inner));
        let (headers, result) = exchange(&client, request, url, token, timeout, now).await;

        if let Err(failure) = &result
            && failure.error.kind == CloudErrorKind::Unreachable
        {
            self.replace(&client);
        }
        (headers, result)
    }

    /// Makes later requests use new connections. Requests in flight can still finish on the old
    /// ones.
    fn replace(&self, client: &Arc<reqwest::Client>) {
        let mut current = self.client.lock().unwrap_or_else(PoisonError::into_inner);
        if Arc::ptr_eq(&current, client)
            && let Ok(new) = (self.create_client)()
        {
            *current = Arc::new(new);
        }
    }
}

/// Configures the HTTP client for the API. By default, `reqwest` resends a request that the server
/// has refused without processing it.
fn client_builder(url: &ApiUrl, timeout: Duration) -> ClientBuilder {
    // A dead connection is noticed after a third of the timeout.
    let ping_interval = timeout / 6;
    careful_client(url.is_loopback(), url.is_encrypted())
        .pool_idle_timeout(IDLE_TIMEOUT)
        .http2_keep_alive_interval(ping_interval)
        .http2_keep_alive_timeout(ping_interval)
}

/// Lets TLS use ring, unless the program has installed another provider of cryptography.
#[expect(deprecated, reason = "ring has no post-quantum key exchange, but builds much faster")]
pub fn install_cryptography() {
    let _ = rustls::crypto::ring::default_provider().install_default();
}

/// Prepares a client for requests with a secret: to the API, and to the receivers of notifications.
pub fn careful_client(is_loopback: bool, is_encrypted: bool) -> ClientBuilder {
    install_cryptography();
    let mut builder = reqwest::Client::builder()
        .user_agent(concat!("dropscale/", env!("CARGO_PKG_VERSION")))
        .redirect(reqwest::redirect::Policy::none())
        .referer(false)
        .connect_timeout(CONNECT_TIMEOUT);
    if is_loopback {
        builder = builder.no_proxy();
    }
    // Loading the system's certificates is half of the work of a short command.
    if is_encrypted { builder } else { builder.tls_certs_only([]) }
}

async fn exchange(
    client: &reqwest::Client,
    request: &ApiRequest,
    url: Url,
    token: &SecretString,
    timeout: Duration,
    now: Timestamp,
) -> (Headers, Result<Response, FailedRequest>) {
    let builder = build_request(client, request, url, token).timeout(timeout);
    let started_at = Instant::now();
    let mut response = match builder.send().await {
        Ok(response) => response,
        Err(e) => return (Headers::default(), Err(no_response(request, &e, started_at.elapsed()))),
    };

    let status = response.status();
    let headers = Headers::parse(status, response.headers(), now);
    let result = if status.is_success() {
        let body = read_body(request, &mut response).await;
        body.map(|body| Response { status: status.as_u16(), body, headers: headers.clone() })
    } else {
        let body = read_error_body(&mut response).await;
        let mut failed =
            FailedRequest::from_response(request, status.as_u16(), &body, headers.retry_after);
        failed.error.message = hide_quotes(&failed.error.message, request);
        Err(failed)
    };
    (headers, result)
}

fn build_request(
    client: &reqwest::Client,
    request: &ApiRequest,
    url: Url,
    token: &SecretString,
) -> reqwest::RequestBuilder {
    let mut builder =
        client.request(request.method.clone(), url).header("accept", "application/json");
    if let Some(authorization) = authorization(token) {
        builder = builder.header(AUTHORIZATION, authorization);
    }
    if !request.query.is_empty() {
        builder = builder.query(&request.query);
    }
    if let Some(body) = &request.body {
        builder = builder.json(body);
    }
    builder
}

fn authorization(token: &SecretString) -> Option<HeaderValue> {
    let token = token.expose_secret().trim();
    if token.is_empty() || !token.bytes().all(|b| b.is_ascii_graphic()) {
        return None;
    }
    let mut value = HeaderValue::from_str(&format!("Bearer {token}")).ok()?;
    value.set_sensitive(true);
    Some(value)
}

async fn read_body(
    request: &ApiRequest,
    response: &mut reqwest::Response,
) -> Result<Vec<u8>, FailedRequest> {
    let status = response.status().as_u16();
    let failed = |kind, message: &str| FailedRequest {
        error: failure::error(request, kind, Some(status), message),
        can_repeat: request.is_idempotent,
        retry_after: None,
    };

    let max_bytes = max_body_bytes(request);
    let mut body = Vec::new();
    loop {
        let chunk = match response.chunk().await {
            Ok(Some(chunk)) => chunk,
            Ok(None) => return Ok(body),
            Err(error) => return Err(failed(CloudErrorKind::Unreachable, &explain_cutoff(&error))),
        };
        if body.len() + chunk.len() > max_bytes {
            let message = format!("it is longer than {} MiB", max_bytes >> 20);
            return Err(failed(CloudErrorKind::InvalidResponse, &message));
        }
        body.extend_from_slice(&chunk);
    }
}

fn max_body_bytes(request: &ApiRequest) -> usize {
    let health_checks = load_balancer_series_name(LoadBalancerSeries::HealthChecks);
    if request.segments.last().is_some_and(|name| name == health_checks) {
        return MAX_HEALTH_BODY_BYTES;
    }
    MAX_BODY_BYTES
}

fn explain_cutoff(error: &reqwest::Error) -> String {
    if error.is_timeout() {
        return "the response did not end in time".to_owned();
    }
    format!("the connection broke during the response: {}", cause(error))
}

/// Reads the start of a body, as far as it arrives.
pub async fn read_error_body(response: &mut reqwest::Response) -> Vec<u8> {
    let mut body = Vec::new();
    while body.len() < MAX_ERROR_BODY_BYTES {
        let Ok(Some(chunk)) = response.chunk().await else { break };
        body.extend_from_slice(&chunk[..chunk.len().min(MAX_ERROR_BODY_BYTES - body.len())]);
    }
    body
}

fn no_response(request: &ApiRequest, e: &reqwest::Error, waited: Duration) -> FailedRequest {
    let was_sent = !e.is_connect() && !e.is_builder();
    let reason = if was_sent && e.is_timeout() {
        format!("no response within {}", format_duration(waited))
    } else {
        cause(e)
    };
    let message = explain_connection(e, &reason);
    FailedRequest {
        error: failure::error(request, CloudErrorKind::Unreachable, None, &message),
        can_repeat: request.is_idempotent || !was_sent,
        retry_after: None,
    }
}

/// Returns the innermost cause, which is the most precise: "Connection refused (os error 111)".
pub fn cause(e: &reqwest::Error) -> String {
    let mut cause: &dyn std::error::Error = e;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause.to_string()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use h2::Reason;
    use serde_json::Value;
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    /// A connection that answers no pings is dead after a third of it.
    const TIMEOUT: Duration = Duration::from_secs(2);
    const SOON: Duration = Duration::from_millis(50);
    const NEVER: Duration = Duration::from_secs(3600);

    /// What a server does with the requests on a connection.
    #[derive(Debug, Clone, Copy, PartialEq)]
    enum Behaviour {
        Answer,
        /// Refuses the first request before it is processed.
        Refuse,
        /// Closes the connection after it has processed the first request.
        GoAway,
        /// Answers the first request, and then only pings.
        AnswerOnce,
        /// Answers nothing.
        Die,
    }

    /// An HTTP/2 server without encryption, and a client that expects one.
    struct Test {
        http: Http,
        url: Url,
        connections: Arc<AtomicUsize>,
    }

    impl Test {
        /// Starts a server that behaves in this way on its first connection, and answers on all
        /// others.
        async fn start(first: Behaviour) -> Self {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = format!("http://{}", listener.local_addr().unwrap());
            let url: Url = address.parse().unwrap();
            let api_url: ApiUrl = address.parse().unwrap();
            let connections = Arc::new(AtomicUsize::new(0));
            let count = Arc::clone(&connections);
            tokio::spawn(async move {
                while let Ok((stream, _)) = listener.accept().await {
                    let is_first = count.fetch_add(1, Ordering::SeqCst) == 0;
                    tokio::spawn(serve(stream, if is_first { first } else { Behaviour::Answer }));
                }
            });
            // On a busy machine, a working server can answer a ping late.
            let accepted = Arc::clone(&connections);
            let http = Http::with_clients(move || {
                let will_die = first == Behaviour::Die && accepted.load(Ordering::SeqCst) == 0;
                let timeout = if will_die { TIMEOUT } else { NEVER };
                client_builder(&api_url, timeout).http2_prior_knowledge().build()
            })
            .unwrap();
            Self { http, url, connections }
        }

        async fn create_droplet(&self, timeout: Duration) -> Result<u16, FailedRequest> {
            let request =
                ApiRequest::post(&["droplets"], "droplet:create", Value::Null).not_idempotent();
            let url = self.url.clone();
            let token = "dop_v1_secret".into();
            let (_, result) =
                self.http.exchange(&request, url, &token, timeout, Timestamp::UNIX_EPOCH).await;
            result.map(|response| response.status)
        }

        fn connections(&self) -> usize {
            self.connections.load(Ordering::SeqCst)
        }
    }

    async fn serve(stream: TcpStream, behaviour: Behaviour) {
        if behaviour == Behaviour::Die {
            std::future::pending::<()>().await;
        }
        let mut connection = h2::server::handshake(stream).await.unwrap();
        let mut unanswered = Vec::new();
        let mut has_answered = false;
        while let Some(Ok((_, mut response))) = connection.accept().await {
            match behaviour {
                Behaviour::Refuse if unanswered.is_empty() => {
                    response.send_reset(Reason::REFUSED_STREAM);
                    unanswered.push(response);
                }
                Behaviour::GoAway => {
                    connection.abrupt_shutdown(Reason::NO_ERROR);
                    unanswered.push(response);
                }
                Behaviour::AnswerOnce if has_answered => unanswered.push(response),
                _ => {
                    response.send_response(hyper::Response::new(()), true).unwrap();
                    has_answered = true;
                }
            }
        }
    }

    #[tokio::test]
    async fn requests_share_a_connection() {
        let test = Test::start(Behaviour::Answer).await;
        let all = futures::future::join_all((0..48).map(|_| test.create_droplet(NEVER))).await;
        assert!(all.iter().all(Result::is_ok));
        assert_eq!(test.connections(), 1);
    }

    #[tokio::test]
    async fn a_dead_connection_is_noticed_before_requests_time_out() {
        let test = Test::start(Behaviour::Die).await;
        let all = futures::future::join_all((0..48).map(|_| test.create_droplet(NEVER))).await;
        assert!(all.iter().all(|result| result.as_ref().is_err_and(|failure| !failure.can_repeat)));
        assert_eq!(test.create_droplet(NEVER).await.unwrap(), 200);
        assert_eq!(test.connections(), 2);
    }

    #[tokio::test]
    async fn a_connection_on_which_a_request_timed_out_is_not_used_again() {
        let test = Test::start(Behaviour::AnswerOnce).await;
        // The short timeout must not have to cover the connection too.
        assert_eq!(test.create_droplet(NEVER).await.unwrap(), 200);
        let failure = test.create_droplet(SOON).await.unwrap_err();
        assert!(failure.error.message.starts_with("no response within "), "{}", failure.error);
        assert_eq!(test.create_droplet(NEVER).await.unwrap(), 200);
        assert_eq!(test.connections(), 2);
    }

    #[tokio::test]
    async fn a_refused_request_is_sent_again_because_it_was_not_processed() {
        let test = Test::start(Behaviour::Refuse).await;
        assert_eq!(test.create_droplet(NEVER).await.unwrap(), 200);
    }

    #[tokio::test]
    async fn a_request_that_the_server_may_have_processed_is_not_sent_again() {
        let test = Test::start(Behaviour::GoAway).await;
        assert!(!test.create_droplet(NEVER).await.unwrap_err().can_repeat);
        assert_eq!(test.connections(), 1);
    }
}
