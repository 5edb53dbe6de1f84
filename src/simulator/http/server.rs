//! Receives requests, applies rate limits, faults and permissions, and adds the headers that every
//! response has.

use std::io;
use std::time::{Duration, SystemTime};

use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HeaderMap, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request as HttpRequest, Response as HttpResponse, StatusCode};
use hyper_util::rt::TokioIo;
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::request::Request;
use super::{routes, scopes};
use crate::simulator::world::Admission;
use crate::simulator::{ApiError, ApiFault, SharedWorld, World};

/// The size limit of a request body, far above the 64 KiB that cloud-init accepts.
const MAX_BODY_BYTES: usize = 1 << 20;
/// The time that a request without a response stays open.
const HANG: Duration = Duration::from_secs(600);
const HTML_PAGE: &[u8] = b"<html><body><h1>It works!</h1></body></html>";

/// The connection is closed without a response.
#[derive(Debug, thiserror::Error)]
#[error("closed by a simulated fault")]
struct Closed;

/// Serves a world until `shutdown` resolves, which closes all connections.
pub async fn serve(
    world: SharedWorld,
    listener: TcpListener,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> io::Result<()> {
    let mut connections = JoinSet::new();
    tokio::pin!(shutdown);
    loop {
        tokio::select! {
            () = &mut shutdown => return Ok(()),
            Some(_) = connections.join_next() => {}
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => {
                    connections.spawn(serve_connection(world.clone(), stream));
                }
                // There may be file descriptors again after a moment.
                Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
            },
        }
    }
}

async fn serve_connection(world: SharedWorld, stream: TcpStream) {
    let _ = stream.set_nodelay(true);
    let service = service_fn(|request| handle(&world, request));
    // The connection fails if the client disconnects or a fault closes it.
    let _ = http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
}

type Response = HttpResponse<Full<Bytes>>;

async fn handle(world: &SharedWorld, request: HttpRequest<Incoming>) -> Result<Response, Closed> {
    let (head, body) = request.into_parts();
    let body = Limited::new(body, MAX_BODY_BYTES).collect().await.map_err(|_| Closed)?.to_bytes();
    let host = head.headers.get("host").and_then(|host| host.to_str().ok()).unwrap_or_default();
    let path = head.uri.path();
    let query = head.uri.query().unwrap_or_default();
    let request =
        Request::parse(head.method.as_str(), path, query, &body, format!("http://{host}"));

    let method = request.as_ref().map_or("GET", |request| request.method);
    let admission = world.with(|world| world.admit(0, method, path));
    let html_page = |status| response(world, &admission, status, "text/html", HTML_PAGE.to_vec());

    // Half of the latency and some faults come before the request is executed, the rest after.
    let latency = admission.latency / 2;
    sleep(latency).await;
    match &admission.fault {
        ApiFault::Error(error) => return Ok(error_response(world, &admission, error)),
        ApiFault::LoginPage => return Ok(html_page(401)),
        ApiFault::ConnectionLost | ApiFault::CallerKilled { done: false } => return Err(Closed),
        ApiFault::Hangs => {
            tokio::time::sleep(HANG).await;
            return Err(Closed);
        }
        _ => {}
    }

    let result = request.and_then(|request| {
        world.with(|world| {
            authorize(world, &head.headers, &request)?;
            world.execute(&admission, |world| routes::respond(world, &request))
        })
    });

    sleep(latency).await;
    match &admission.fault {
        ApiFault::ErrorAfter(error) => Ok(error_response(world, &admission, error)),
        ApiFault::ResponseLost | ApiFault::CallerKilled { .. } => Err(Closed),
        ApiFault::InvalidResponse => Ok(html_page(200)),
        _ => Ok(json_response(world, &admission, result)),
    }
}

fn json_response(
    world: &SharedWorld,
    admission: &Admission,
    result: Result<super::request::Response, ApiError>,
) -> Response {
    match result {
        Ok((status, document)) => {
            let body = document.map_or_default(|json| json.to_string().into_bytes());
            response(world, admission, status, "application/json", body)
        }
        Err(error) => error_response(world, admission, &error),
    }
}

/// Sleeps, but does not yield for zero, so that the request runs even if its client disconnects.
async fn sleep(duration: Duration) {
    if !duration.is_zero() {
        tokio::time::sleep(duration).await;
    }
}

fn authorize(world: &World, headers: &HeaderMap, request: &Request) -> Result<(), ApiError> {
    let account = &world.scenario().account;
    let token = bearer_token(headers).ok_or_else(ApiError::unauthorized)?;
    if let Some(valid_token) = &account.token
        && valid_token != token
    {
        return Err(ApiError::unauthorized());
    }

    let Some(granted) = &account.scopes else { return Ok(()) };
    for required in scopes::required(request) {
        if !granted.iter().any(|scope| scope == required) {
            return Err(ApiError::missing_scope());
        }
    }
    Ok(())
}

fn bearer_token(headers: &HeaderMap) -> Option<&str> {
    let header = headers.get(AUTHORIZATION)?.to_str().ok()?;
    header.strip_prefix("Bearer ").filter(|token| !token.is_empty())
}

fn error_response(world: &SharedWorld, admission: &Admission, error: &ApiError) -> Response {
    let body = if error.id.is_empty() {
        let cause = "rpc error: code = InvalidArgument";
        json!({"error": error.message, "messages": null, "root_causes": [cause]})
    } else {
        json!({"id": error.id, "message": error.message, "request_id": request_id(admission)})
    };
    let body = body.to_string().into_bytes();
    let mut response = response(world, admission, error.status, "application/json", body);
    if let Some(wait) = error.retry_after_s {
        response.headers_mut().insert("retry-after", HeaderValue::from(wait));
    }
    response
}

fn response(
    world: &SharedWorld,
    admission: &Admission,
    status: u16,
    content_type: &'static str,
    body: Vec<u8>,
) -> Response {
    let has_body = !body.is_empty();
    let mut response = HttpResponse::new(Full::new(Bytes::from(body)));
    *response.status_mut() =
        StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);

    let headers = response.headers_mut();
    if has_body {
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    }
    for (name, text) in api_headers(world, admission) {
        if let Ok(value) = HeaderValue::from_str(&text) {
            headers.insert(name, value);
        }
    }
    response
}

/// Returns the headers that every response of the API has.
fn api_headers(world: &SharedWorld, admission: &Admission) -> Vec<(&'static str, String)> {
    let now = Duration::from_secs(u64::try_from(world.clock().now().as_second()).unwrap_or(0));
    let mut texts = vec![
        ("x-request-id", request_id(admission)),
        ("date", httpdate::fmt_http_date(SystemTime::UNIX_EPOCH + now)),
    ];
    // Without a limit there are no headers: a client would take 0 for a limit that is reached.
    let limits = admission.headers;
    if limits.limit > 0 {
        texts.push(("ratelimit-limit", limits.limit.to_string()));
        texts.push(("ratelimit-remaining", limits.remaining.to_string()));
        texts.push(("ratelimit-reset", limits.reset_s.to_string()));
    }
    texts
}

fn request_id(admission: &Admission) -> String {
    format!("515850a0-a812-50bf-aa3c-{:012x}", admission.call.number)
}
