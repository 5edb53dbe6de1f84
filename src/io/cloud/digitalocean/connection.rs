//! Sends requests within the rate limits, retries them, and logs them. All clones of a client share
//! one connection.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use reqwest::Url;
use secrecy::{ExposeSecret, SecretString};
use serde_json::Value;
use tokio::sync::broadcast;
use tokio::time::Instant;

use super::databases::may_return_passwords;
use super::failure::{self, FailedRequest};
use super::http::{Headers, Http, Response};
use super::options::ClientOptions;
use super::patience::{Patience, WaitListener};
use super::rate_limit::{Admission, Priority, RateLimiter};
use super::{ApiUrl, RetryPolicy, Write, WriteLog};
use crate::io::cloud::{
    ApiRequest, CloudError, CloudErrorKind, RecentRequests, Result, SentRequest, ServerClock, Usage,
};
use crate::util::hang::{FILE_LIMIT, unless_hanging};
use crate::util::text;

/// The longest wait for the minute's limit: one minute and some margin.
const MAX_MINUTE_WAIT: Duration = Duration::from_secs(70);
/// The shortest start of the token that is still redacted at the end of a truncated text.
const MIN_TOKEN_PART: usize = 6;

/// The HTTP connections, rate limits, clock and token that all clones of a client share. Each clone
/// can have its own list of recent requests.
#[derive(Clone)]
pub struct Connection {
    http: Arc<Http>,
    options: ClientOptions,
    /// The current token. The one in `options` may have been replaced.
    token: Arc<Mutex<SecretString>>,
    clock: ServerClock,
    started_at: Instant,
    rate_limiter: Arc<Mutex<RateLimiter>>,
    patience: Arc<Mutex<Option<Patience>>>,
    recent: RecentRequests,
    write_log: Arc<Mutex<WriteLog>>,
    /// Whether the requests are invalid on purpose, so that their refusals are not kept.
    is_probing: bool,
    pub writes: broadcast::Sender<AcceptedWrite>,
}

/// A request that has changed something.
#[derive(Clone)]
pub struct AcceptedWrite {
    pub request: ApiRequest,
    pub response: Value,
    pub at: Instant,
}

/// A request that counts as in flight until this is dropped.
struct InFlight<'a>(&'a Connection);

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.0.rate_limiter().finish();
    }
}

impl Connection {
    pub fn new(options: ClientOptions) -> Result<Self> {
        Ok(Self {
            http: Arc::new(Http::new(&options)?),
            token: Arc::new(Mutex::new(options.token.clone())),
            clock: ServerClock::new(options.clock.clone()),
            started_at: Instant::now(),
            rate_limiter: Arc::new(Mutex::new(RateLimiter::new(
                Usage::default().hour_limit,
                options.minute_limit,
            ))),
            patience: Arc::default(),
            recent: RecentRequests::default(),
            write_log: Arc::default(),
            is_probing: false,
            writes: broadcast::Sender::new(16),
            options,
        })
    }

    pub fn recording_to(self, recent: &RecentRequests) -> Self {
        Self { recent: recent.clone(), ..self }
    }

    /// Returns a connection for requests that are meant to be refused.
    pub fn probing(&self) -> Self {
        Self { is_probing: true, ..self.clone() }
    }

    pub fn write_log(&self) -> MutexGuard<'_, WriteLog> {
        self.write_log.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes that a request was only refused because the account already is as it asks.
    pub fn forget_refusal(&self, request: &ApiRequest) {
        if let Some(write) = Write::of(request) {
            self.write_log().note_done(&write);
        }
    }

    pub fn set_patience(&self, listener: Option<Arc<dyn WaitListener>>) {
        *self.patience() = listener.map(Patience::new);
    }

    pub fn api_url(&self) -> &ApiUrl {
        &self.options.api_url
    }

    pub fn clock(&self) -> &ServerClock {
        &self.clock
    }

    pub fn usage(&self) -> Usage {
        let (usage, pause) = self.rate_limiter().usage(self.elapsed());
        Usage {
            paused_until: pause.and_then(|pause| self.clock.now().checked_add(pause).ok()),
            ..usage
        }
    }

    pub fn others_this_minute(&self) -> u32 {
        self.rate_limiter().others_this_minute(self.elapsed())
    }

    pub async fn json(&self, request: &ApiRequest) -> Result<(u16, Value)> {
        self.json_with_headers(request).await.map(|(status, value, _)| (status, value))
    }

    pub async fn json_with_headers(&self, request: &ApiRequest) -> Result<(u16, Value, Headers)> {
        let response = self.send(request).await?;
        match serde_json::from_slice(&response.body) {
            Ok(value) => Ok((response.status, value, response.headers)),
            Err(_) if may_return_passwords(request) => {
                Err(self.invalid_response(request, response.status, "it is not valid JSON"))
            }
            Err(e) => {
                Err(self.invalid_response(request, response.status, &not_json(&response.body, &e)))
            }
        }
    }

    /// Sends a request whose response has no content. A web page in its place is an error.
    pub async fn execute(&self, request: &ApiRequest) -> Result<()> {
        let response = self.send(request).await?;
        if response.body.trim_ascii().is_empty() {
            return Ok(());
        }
        match serde_json::from_slice::<Value>(&response.body) {
            Ok(_) => Ok(()),
            Err(e) => {
                Err(self.invalid_response(request, response.status, &not_json(&response.body, &e)))
            }
        }
    }

    async fn send(&self, request: &ApiRequest) -> Result<Response> {
        let reject = |reason| failure::error(request, CloudErrorKind::Rejected, None, reason);
        if self.options.only_reads && request.method != reqwest::Method::GET {
            return Err(reject("not sent, because the account is only watched"));
        }

        let mut segments = vec!["v2"];
        segments.extend(request.segments.iter().map(String::as_str));
        let Some(url) = self.options.api_url.join(&segments) else {
            return Err(reject("this name or ID cannot be part of a URL"));
        };
        let _pending = self.patience().as_ref().map(|patience| patience.listener.start_request());
        self.send_with_retries(request, &url).await
    }

    async fn send_with_retries(&self, request: &ApiRequest, url: &Url) -> Result<Response> {
        let started_at = Instant::now();
        let mut attempt = 1;
        loop {
            let token = self.token().clone();
            let in_flight = self.wait_for_turn(request).await?;
            let failure = match self.send_once(request, url, &token, attempt, in_flight).await {
                Ok(response) => return Ok(response),
                Err(failure) => failure,
            };
            // A token that was replaced meanwhile is tried at once, and costs no attempt.
            if failure.error.kind == CloudErrorKind::InvalidToken
                && self.has_new_token(&token).await
            {
                continue;
            }

            let is_limited = matches!(failure.error.kind, CloudErrorKind::RateLimited { .. });
            let retry =
                if is_limited { self.retry_for_limits(request) } else { self.options.retry };
            let Some(delay) = retry.delay(attempt, started_at.elapsed(), &failure, fastrand::f64())
            else {
                return Err(failure.error);
            };
            if is_limited {
                self.note_wait(delay);
            }
            tokio::time::sleep(delay).await;
            attempt += 1;
        }
    }

    /// Sends a request that the rate limits have admitted.
    async fn send_once(
        &self,
        request: &ApiRequest,
        url: &Url,
        token: &SecretString,
        attempt: u32,
        in_flight: InFlight<'_>,
    ) -> std::result::Result<Response, FailedRequest> {
        let timeout =
            if request.is_idempotent { self.options.timeout } else { self.options.create_timeout };
        let started_at = Instant::now();
        let (headers, mut result) =
            self.http.exchange(request, url.clone(), token, timeout, self.clock.now()).await;
        self.update_limits(request, &headers, result.as_ref().err());
        drop(in_flight);

        if let Err(failure) = &mut result {
            self.remove_token(&mut failure.error);
        }
        let request_id = headers.request_id.map(|id| remove_token(&text::clean(&id), token));
        let sent = SentRequest {
            request: request.to_string(),
            status: headers.status,
            id: request_id.clone(),
        };
        self.record_outcome(request, sent, &result);

        tracing::trace!(
            %request,
            attempt,
            status = headers.status,
            ms = u64::try_from(started_at.elapsed().as_millis()).unwrap_or(u64::MAX),
            request_id,
            error = result.as_ref().err().map(|failure| tracing::field::display(&failure.error)),
            "sent"
        );
        result
    }

    /// Keeps writes and failures for the history file, and reports accepted writes to subscribers.
    fn record_outcome(
        &self,
        request: &ApiRequest,
        sent: SentRequest,
        result: &std::result::Result<Response, FailedRequest>,
    ) {
        if request.method == reqwest::Method::GET {
            if result.is_err() {
                self.recent.add(sent);
            }
            return;
        }

        match result {
            _ if self.is_probing => {}
            Ok(response) => self.write_log().add_success(request, &response.body),
            Err(failure) => self.write_log().add_failure(request, &failure.error, sent.id.clone()),
        }
        self.recent.add(sent);

        if let Ok(response) = result
            && self.writes.receiver_count() > 0
        {
            let _ = self.writes.send(AcceptedWrite {
                request: request.clone(),
                response: serde_json::from_slice(&response.body).unwrap_or_default(),
                at: Instant::now(),
            });
        }
    }

    async fn wait_for_turn(&self, request: &ApiRequest) -> Result<InFlight<'_>> {
        let priority = if request.is_for_metrics() { Priority::Low } else { Priority::Normal };
        let mut total_minute_wait = Duration::ZERO;
        let mut total_pause = Duration::ZERO;

        loop {
            let admission = self.rate_limiter().admit(self.elapsed(), priority);
            let (wait, is_too_long) = match admission {
                Admission::Send => return Ok(InFlight(self)),
                Admission::MinuteFull(wait) => {
                    total_minute_wait += wait;
                    (wait, total_minute_wait > MAX_MINUTE_WAIT)
                }
                Admission::Paused(wait) => {
                    total_pause += wait;
                    (wait, total_pause > self.retry_for_limits(request).max_requested_wait)
                }
            };
            if is_too_long {
                let kind = CloudErrorKind::RateLimited { retry_after: Some(wait) };
                return Err(failure::error(request, kind, None, "not sent"));
            }

            self.note_wait(wait);
            tokio::time::sleep(wait).await;
        }
    }

    fn retry_for_limits(&self, request: &ApiRequest) -> RetryPolicy {
        if self.patience().is_some() && !request.has_own_rate_limit() {
            return Patience::extend(self.options.retry);
        }
        self.options.retry
    }

    fn note_wait(&self, wait: Duration) {
        if let Some(patience) = &mut *self.patience() {
            patience.note_wait(wait);
        }
    }

    fn patience(&self) -> MutexGuard<'_, Option<Patience>> {
        self.patience.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn update_limits(
        &self,
        request: &ApiRequest,
        headers: &Headers,
        failure: Option<&FailedRequest>,
    ) {
        if let Some(date) = headers.date {
            self.clock.sync(date);
        }
        if request.has_own_rate_limit() {
            return;
        }

        let reset = headers
            .reset
            .and_then(|at| Duration::try_from(at.duration_since(self.clock.now())).ok());
        let now = self.elapsed();
        let mut rate_limiter = self.rate_limiter();

        match failure {
            // A 429 says that 0 requests are left, even if the hour's limit is not reached. So it
            // never updates the counts.
            Some(failure) if failure.error.status == Some(429) => {
                // An exceeded quota is a 429 too, but no reason to pause other requests.
                if matches!(failure.error.kind, CloudErrorKind::RateLimited { .. }) {
                    rate_limiter.pause(now, failure.retry_after, reset);
                }
            }
            _ => rate_limiter.update(now, headers.hour_limit, headers.hour_left, reset),
        }
    }

    /// Returns an error for a response that cannot be parsed. Removes the token from its message.
    pub fn invalid_response(&self, request: &ApiRequest, status: u16, message: &str) -> CloudError {
        let mut error =
            failure::error(request, CloudErrorKind::InvalidResponse, Some(status), message);
        self.remove_token(&mut error);
        error
    }

    /// Makes a text from a response safe to print.
    pub fn printable(&self, text: &str) -> String {
        remove_token(&failure::shorten(text), &self.token())
    }

    /// Removes the token from a message: a server may repeat what it was sent.
    fn remove_token(&self, error: &mut CloudError) {
        error.message = remove_token(&error.message, &self.token());
    }

    fn token(&self) -> MutexGuard<'_, SecretString> {
        self.token.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads the token again after the server has rejected it. Returns true if it was replaced.
    async fn has_new_token(&self, rejected: &SecretString) -> bool {
        let is_rejected = |token: &SecretString| token.expose_secret() == rejected.expose_secret();

        // Another request may have replaced the token already.
        if is_rejected(&self.token())
            && let Some(reread) = self.reread_token().await
            && !is_rejected(&reread)
        {
            *self.token() = reread;
        }
        !is_rejected(&self.token())
    }

    async fn reread_token(&self) -> Option<SecretString> {
        let source = self.options.token_source.clone()?;
        unless_hanging("the token".to_owned(), FILE_LIMIT, move || source()).await.ok()?
    }

    fn elapsed(&self) -> Duration {
        self.started_at.elapsed()
    }

    fn rate_limiter(&self) -> MutexGuard<'_, RateLimiter> {
        // The limiter is consistent after every statement, so a poisoned lock does no harm.
        self.rate_limiter.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn not_json(body: &[u8], e: &serde_json::Error) -> String {
    let text = String::from_utf8_lossy(&body[..body.len().min(200)]);
    match text.trim() {
        "" => "it is empty".to_owned(),
        text if failure::is_html(text) => "an HTML page".to_owned(),
        text if e.is_eof() => format!("it is cut off: {text}"),
        text => format!("it is not JSON: {text}"),
    }
}

/// Replaces the token, even if the end of the text cuts it off.
fn remove_token(text: &str, token: &SecretString) -> String {
    let token = token.expose_secret().trim();
    if token.is_empty() {
        return text.to_owned();
    }
    let text = text.replace(token, "[token]");

    let without_ellipsis = text.trim_end_matches('…');
    for length in (MIN_TOKEN_PART..token.len()).rev() {
        if let Some(token_start) = token.get(..length)
            && let Some(before) = without_ellipsis.strip_suffix(token_start)
        {
            return format!("{before}[token]");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connection() -> (Connection, ApiRequest) {
        let url = "http://127.0.0.1:1".parse().unwrap();
        let connection = Connection::new(ClientOptions::new(url, "dop_v1_secret".into())).unwrap();
        (connection, ApiRequest::get(&["account"], "account:read"))
    }

    #[tokio::test(start_paused = true)]
    async fn a_burst_waits_for_the_next_minute() {
        let (connection, request) = connection();
        let started_at = Instant::now();
        for _ in 0..250 {
            connection.wait_for_turn(&request).await.unwrap();
        }
        assert_eq!(started_at.elapsed(), Duration::ZERO);
        connection.wait_for_turn(&request).await.unwrap();
        assert_eq!(started_at.elapsed().as_secs(), 62);
    }

    #[tokio::test(start_paused = true)]
    async fn a_short_pause_is_waited_for_and_a_long_one_is_an_error() {
        let (connection, request) = connection();
        let started_at = Instant::now();
        connection.rate_limiter().pause(connection.elapsed(), Some(Duration::from_secs(20)), None);
        connection.wait_for_turn(&request).await.unwrap();
        assert_eq!(started_at.elapsed().as_secs(), 20);
        connection.rate_limiter().pause(connection.elapsed(), Some(Duration::from_secs(31)), None);
        let error = connection.wait_for_turn(&request).await.err().unwrap();
        assert_eq!(
            error.kind,
            CloudErrorKind::RateLimited { retry_after: Some(Duration::from_secs(31)) }
        );
        assert_eq!(started_at.elapsed().as_secs(), 20, "it fails immediately");
    }

    #[tokio::test(start_paused = true)]
    async fn a_cancelled_request_is_no_longer_in_flight() {
        let (connection, request) = connection();
        drop(connection.wait_for_turn(&request).await.unwrap());
        let in_flight = connection.wait_for_turn(&request).await.unwrap();
        connection.rate_limiter().update(connection.elapsed(), None, Some(4998), None);
        drop(in_flight);
        assert_eq!(connection.usage().hour_left, 4998, "both requests were ours");
    }

    #[test]
    fn the_token_is_removed_even_if_it_is_cut_off() {
        let token = SecretString::from("dop_v1_secret");
        assert_eq!(remove_token("no dop_v1_secret, dop_v1_secret", &token), "no [token], [token]");
        assert_eq!(remove_token("no dop_v1_sec…", &token), "no [token]");
        assert_eq!(remove_token("no dop", &token), "no dop");
    }
}
