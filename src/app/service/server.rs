//! The HTTP server of `--listen`.
//!
//! `/metrics` and `/healthz` are for monitoring, and clients on this machine can read them without
//! the secret. Every other path is the function's URL, which needs the secret if there is one.

use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST, HeaderName, HeaderValue, WWW_AUTHENTICATE};
use hyper::http::request::Parts;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use secrecy::{ExposeSecret, SecretString};
use serde_json::json;
use subtle::ConstantTimeEq;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::clusters::Running;
use super::function::{Function, Parameters, parameters};
use super::{AutoArgs, metrics};
use crate::app::program::console::{Console, pretty};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::session::Session;
use crate::config::{read_text, warn_if_readable};
use crate::io::cloud::Cloud;
use crate::io::cloud::digitalocean::Client;

/// The most open connections. A further one replaces the oldest, preferably one without the secret.
const MAX_CONNECTIONS: usize = 64;

/// How long a client may take to send its request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The longest time for a response, which can have to wait for a scaling operation.
const RESPONSE_TIMEOUT: Duration = Duration::from_mins(30);

const MAX_BODY_BYTES: usize = 64 << 10;

const MIN_SECRET_LENGTH: usize = 16;
const MAX_SECRET_BYTES: u64 = 4096;

/// An open address that is not served yet.
pub struct Listener {
    socket: TcpListener,
    secret: Option<SecretString>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum SentSecret {
    Right,
    Wrong,
    /// The client has sent none, or none is configured.
    Missing,
}

/// What a request asks for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Route {
    Health,
    Metrics,
    Function,
    Unknown,
}

impl Route {
    fn of(path: &str, parameters: &Parameters) -> Self {
        match path {
            "/healthz" => Self::Health,
            "/metrics" => Self::Metrics,
            _ if path == "/" || parameters.contains_key("op") => Self::Function,
            _ => Self::Unknown,
        }
    }
}

struct Server {
    clusters: watch::Receiver<Vec<Arc<Running>>>,
    client: Arc<Client>,
    function: Function,
    secret: Option<SecretString>,
    /// Whether other machines can connect.
    is_public: bool,
}

/// Opens the address, if there is one. Other machines may only connect if there is a secret.
pub async fn listen(args: &AutoArgs, console: Console) -> Result<Option<Listener>, Failure> {
    let Some(address) = args.listen else { return Ok(None) };
    let secret = match &args.secret_file {
        Some(path) => {
            let unusable = |error| {
                Failure::new(Exit::Usage, format!("--secret-file {}: {error}", path.display()))
            };
            let secret = read_secret(path, console).map_err(unusable)?;
            Some(secret)
        }
        None => None,
    };

    if !address.ip().is_loopback() && secret.is_none() {
        let text = format!(
            "other machines can reach {address}. Pass --secret-file, or listen on 127.0.0.1"
        );
        return Err(Failure::new(Exit::Usage, text));
    }

    let failed = |error| Failure::new(Exit::Failed, format!("cannot listen on {address}: {error}"));
    let socket = TcpListener::bind(address).await.map_err(failed)?;
    Ok(Some(Listener { socket, secret }))
}

fn read_secret(path: &Path, console: Console) -> Result<SecretString, String> {
    let text = read_text(path, MAX_SECRET_BYTES)?;
    if let Some(warning) = warn_if_readable(path) {
        console.warn(&warning);
    }
    let text = text.trim();
    if text.len() < MIN_SECRET_LENGTH || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(format!(
            "the secret must have at least {MIN_SECRET_LENGTH} characters and no spaces"
        ));
    }
    Ok(text.into())
}

impl Listener {
    pub fn start_serving(
        self,
        clusters: watch::Receiver<Vec<Arc<Running>>>,
        session: &Session,
    ) -> io::Result<()> {
        let address = self.socket.local_addr()?;
        let server = Server {
            clusters,
            client: Arc::clone(&session.client),
            function: Function::new(Arc::clone(&session.client), session.token_origin.clone()),
            secret: self.secret,
            is_public: !address.ip().is_loopback(),
        };

        tokio::spawn(server.serve(self.socket));
        tracing::info!("Listening on http://{address}");
        Ok(())
    }
}

impl Server {
    async fn serve(self, listener: TcpListener) {
        let server = Arc::new(self);
        let mut connections: Vec<HttpConnection> = Vec::new();
        loop {
            let Ok((stream, _)) = listener.accept().await else {
                // The process may be out of file descriptors, so wait a moment before trying again.
                sleep(Duration::from_millis(50)).await;
                continue;
            };

            connections.retain(|connection| !connection.task.is_finished());
            connections.push(Arc::clone(&server).connect(stream));
            if connections.len() > MAX_CONNECTIONS {
                let dropped = connections.remove(Self::next_to_drop(&connections));
                dropped.task.abort();
            }
        }
    }

    /// Returns the index of the connection to close. Clients with the secret are dropped last,
    /// since they may be waiting for the end of an operation.
    fn next_to_drop(oldest_first: &[HttpConnection]) -> usize {
        let oldest_untrusted = oldest_first
            .iter()
            .position(|connection| !connection.is_trusted.load(Ordering::Relaxed));
        oldest_untrusted.unwrap_or(0)
    }

    fn connect(self: Arc<Self>, stream: TcpStream) -> HttpConnection {
        let is_trusted = Arc::new(AtomicBool::new(false));
        let trust_flag = Arc::clone(&is_trusted);
        let service = service_fn(move |request| {
            let server = Arc::clone(&self);
            let trust_flag = Arc::clone(&trust_flag);
            async move { Ok::<_, !>(server.respond(request, &trust_flag).await) }
        });

        let mut builder = http1::Builder::new();
        builder.timer(TokioTimer::new()).header_read_timeout(REQUEST_TIMEOUT).keep_alive(false);
        let connection = builder.serve_connection(TokioIo::new(stream), service);
        // The connection fails if the client disconnects or is too slow, which needs no report.
        let task = tokio::spawn(async { drop(timeout(RESPONSE_TIMEOUT, connection).await) });
        HttpConnection { task, is_trusted }
    }

    /// Responds to a request with any method, as the function did. Sets `trust_flag` if the client
    /// knows the secret.
    async fn respond(
        &self,
        request: Request<Incoming>,
        trust_flag: &AtomicBool,
    ) -> Response<Full<Bytes>> {
        let (request, body) = request.into_parts();
        let secret = self.check_secret(&request);
        let is_trusted = secret == SentSecret::Right;
        trust_flag.store(is_trusted, Ordering::Relaxed);

        // Some clients only read the response after they have sent the whole body.
        let body = read_body(body).await;
        let parameters = parameters(request.uri.query().unwrap_or_default(), &body);
        let route = Route::of(request.uri.path(), &parameters);
        if let Some(refusal) = self.refuse(&request, route, secret) {
            return refusal;
        }

        let clusters = self.clusters.borrow().clone();
        match route {
            Route::Health => self.health(&clusters),
            Route::Metrics => {
                let page = metrics::page(&clusters, self.client.clock().now());
                response(StatusCode::OK, "text/plain; version=0.0.4; charset=utf-8", page)
            }
            Route::Function => {
                let document = self.function.run(&parameters, &clusters, is_trusted).await;
                response(StatusCode::OK, "application/json", pretty(&document))
            }
            Route::Unknown => {
                text(StatusCode::NOT_FOUND, "Use /metrics, /healthz or /?op=status\n")
            }
        }
    }

    /// Returns a refusal if the client is not even allowed to read.
    fn refuse(
        &self,
        request: &Parts,
        route: Route,
        secret: SentSecret,
    ) -> Option<Response<Full<Bytes>>> {
        // `/healthz` is open to all: it only reveals the names of clusters, and load balancers
        // request it under any host name.
        if secret == SentSecret::Right || route == Route::Health {
            return None;
        }
        // A proxy that adds no header makes a stranger's request look like a local one.
        if route == Route::Function && self.secret.is_some() {
            return Some(unauthorized());
        }
        if self.is_public || is_forwarded(request) || secret == SentSecret::Wrong {
            return Some(unauthorized());
        }
        // Otherwise a web page could reach this address by DNS rebinding.
        if !has_local_host(request) {
            let advice = "Use an IP address or localhost in the URL, or send the secret\n";
            return Some(text(StatusCode::FORBIDDEN, advice));
        }
        None
    }

    fn health(&self, clusters: &[Arc<Running>]) -> Response<Full<Bytes>> {
        let now = self.client.clock().now();
        let outdated: Vec<&str> = clusters
            .iter()
            .filter(|cluster| !cluster.is_current(&cluster.state().clusters[0], now))
            .map(|cluster| cluster.name())
            .collect();
        if outdated.is_empty() {
            return text(StatusCode::OK, "ok\n");
        }
        text(
            StatusCode::SERVICE_UNAVAILABLE,
            &format!("no current data: {}\n", outdated.join(", ")),
        )
    }

    fn check_secret(&self, request: &Parts) -> SentSecret {
        let Some(secret) = &self.secret else { return SentSecret::Missing };
        let header = request.headers.get("x-require-whisk-auth").map(HeaderValue::as_bytes);
        let bearer = request
            .headers
            .get(AUTHORIZATION)
            .and_then(|value| value.as_bytes().strip_prefix(b"Bearer "));
        let Some(sent) = header.or(bearer) else { return SentSecret::Missing };

        let is_right: bool = sent.ct_eq(secret.expose_secret().as_bytes()).into();
        if is_right { SentSecret::Right } else { SentSecret::Wrong }
    }
}

/// Reads the body of a request. A body that is too slow or too long counts as empty.
async fn read_body(body: Incoming) -> Bytes {
    match timeout(REQUEST_TIMEOUT, Limited::new(body, MAX_BODY_BYTES).collect()).await {
        Ok(Ok(collected)) => collected.to_bytes(),
        _ => Bytes::new(),
    }
}

struct HttpConnection {
    task: JoinHandle<()>,
    /// Whether the client has sent the secret.
    is_trusted: Arc<AtomicBool>,
}

/// Returns true if a proxy has passed the request on: the client can be on any machine, although
/// the connection is local.
fn is_forwarded(request: &Parts) -> bool {
    let mut names = request.headers.keys().map(HeaderName::as_str);
    names.any(|name| {
        ["forwarded", "via", "x-real-ip"].contains(&name) || name.starts_with("x-forwarded-")
    })
}

/// Returns true if the request was sent to an IP address or to localhost.
fn has_local_host(request: &Parts) -> bool {
    let host = request.headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.parse::<u16>().is_ok() => name,
        _ => host,
    };
    let bare = name.strip_prefix('[').and_then(|name| name.strip_suffix(']')).unwrap_or(name);
    name.eq_ignore_ascii_case("localhost") || bare.parse::<IpAddr>().is_ok()
}

fn unauthorized() -> Response<Full<Bytes>> {
    let error = "wrong or missing secret. Send the one in --secret-file as a bearer token or in \
                 X-Require-Whisk-Auth";
    let mut response =
        response(StatusCode::UNAUTHORIZED, "application/json", pretty(&json!({ "error": error })));
    response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    response
}

fn text(status: StatusCode, body: &str) -> Response<Full<Bytes>> {
    response(status, "text/plain; charset=utf-8", body.to_owned())
}

fn response(status: StatusCode, content_type: &'static str, body: String) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(Bytes::from(body)));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ip_addresses_and_localhost_are_local_hosts() {
        let is_local = |host: &str| {
            has_local_host(&Request::builder().header(HOST, host).body(()).unwrap().into_parts().0)
        };
        for host in
            ["localhost", "localhost:9184", "127.0.0.1:9184", "10.0.0.4", "[::1]:9184", "[::1]"]
        {
            assert!(is_local(host), "{host}");
        }
        for host in [
            "",
            "evil.example",
            "evil.example:9184",
            "localhost.evil.example",
            "127.0.0.1.evil.example:80",
        ] {
            assert!(!is_local(host), "{host}");
        }
    }
}
