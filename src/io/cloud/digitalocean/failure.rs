//! Finds out what a failed request means. The status alone is not enough: a busy load balancer
//! answers 403, a full account 422, and some error bodies are not the documented ones.

use std::time::Duration;

use reqwest::StatusCode;
use serde_json::Value;

use super::databases::may_return_passwords;
use crate::io::cloud::error::Reason;
use crate::io::cloud::{ApiRequest, CloudError, CloudErrorKind};
use crate::util::text;

const MAX_MESSAGE_CHARS: usize = 300;

#[derive(Debug, Clone)]
pub struct FailedRequest {
    pub error: CloudError,
    /// True if sending the request again cannot do harm.
    pub can_repeat: bool,
    pub retry_after: Option<Duration>,
}

/// Returns an error with this message, made safe to print.
pub fn error(
    request: &ApiRequest,
    kind: CloudErrorKind,
    status: Option<u16>,
    message: &str,
) -> CloudError {
    CloudError { kind, request: request.to_string(), status, message: shorten(message) }
}

impl FailedRequest {
    /// Classifies an error response by its status and its body.
    pub fn from_response(
        request: &ApiRequest,
        status: u16,
        body: &[u8],
        retry_after: Option<Duration>,
    ) -> Self {
        let body = Body::parse(body);
        let kind = kind(request, status, &body, retry_after);

        let reason = StatusCode::from_u16(status).ok().and_then(|status| status.canonical_reason());
        let message = match (&body.format, reason) {
            (Format::Html, Some(reason)) if status >= 500 => reason,
            (Format::Html, _) => "an HTML page",
            _ if body.is_verbatim && may_return_passwords(request) => "no explanation",
            _ => &body.message,
        };

        // A rate limit rejects a request before anything happens.
        let can_repeat = request.is_idempotent || status == 429;
        Self { error: error(request, kind, Some(status), message), can_repeat, retry_after }
    }
}

fn kind(
    request: &ApiRequest,
    status: u16,
    body: &Body,
    retry_after: Option<Duration>,
) -> CloudErrorKind {
    let message = body.message.to_lowercase();
    let says = |words: &str| message.contains(words);
    let is_html = body.format == Format::Html;
    let reason = if is_html { Reason::Other } else { Reason::of(&body.message) };
    // Only a change can exceed a quota.
    let is_quota = reason == Reason::Quota && request.method != reqwest::Method::GET;

    let is_balancer_busy = says("previous actions") || says("can't be updated while");
    let is_droplet_busy =
        says("pending event") || says("blocking events") || says("please try again");
    let is_droplet_limit = says("droplet limit") || says("will exceed your");
    // A size can be sold out, retired or limited to some accounts.
    let is_size_refused = request.segments == ["droplets"]
        && says("size")
        && (says("available") || says("invalid size") || says("restricted"));

    match status {
        401 if is_html => CloudErrorKind::LoginPage,
        401 => CloudErrorKind::InvalidToken,
        402 => CloudErrorKind::AccountLimit,

        403 if is_balancer_busy => CloudErrorKind::Temporary,
        // A web page comes from a proxy, which knows nothing about the token or the resource.
        403 if is_html => CloudErrorKind::InvalidResponse,
        403 | 409 | 422 | 429 if reason.blocks_account() => CloudErrorKind::Rejected,
        403 if is_quota => CloudErrorKind::AccountLimit,
        403 if matches!(reason, Reason::Standard | Reason::Permission) => {
            CloudErrorKind::MissingScope { scope: request.scope }
        }

        404 | 410 if is_html || body.format == Format::Other => CloudErrorKind::InvalidResponse,
        404 | 410 => CloudErrorKind::NotFound,

        // Waiting does not help against a quota, so a response with a time to wait is not one.
        429 if is_quota && retry_after.is_none() => CloudErrorKind::AccountLimit,
        429 => CloudErrorKind::RateLimited { retry_after },

        422 if is_quota && (says("reached") || says("quota")) => CloudErrorKind::AccountLimit,
        409 | 422 if is_droplet_busy => CloudErrorKind::Temporary,
        405..=499 if is_droplet_limit => CloudErrorKind::AccountLimit,
        422 if is_size_refused => CloudErrorKind::SizeUnavailable,

        408 | 425 | 500..=599 => CloudErrorKind::Temporary,
        400..=499 => CloudErrorKind::Rejected,
        _ => CloudErrorKind::InvalidResponse,
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Format {
    Empty,
    Json,
    Html,
    Other,
}

struct Body {
    format: Format,
    message: String,
    /// True if the message is the whole body, for lack of a field that explains the error.
    is_verbatim: bool,
}

impl Body {
    fn parse(bytes: &[u8]) -> Self {
        let text = String::from_utf8_lossy(bytes);
        let text = text.trim();
        if text.is_empty() {
            return Self {
                format: Format::Empty,
                message: "no explanation".to_owned(),
                is_verbatim: false,
            };
        }

        let json: Value = serde_json::from_str(text).unwrap_or_default();
        let format = if json.is_object() { Format::Json } else { Format::Other };
        let message = find_explanation(&json).unwrap_or(text).to_owned();

        let is_verbatim = message == text;
        if is_html(&message) {
            return Self { format: Format::Html, message, is_verbatim };
        }
        Self { format, message: remove_tags(&message), is_verbatim }
    }
}

fn find_explanation(json: &Value) -> Option<&str> {
    ["message", "error", "id"]
        .into_iter()
        .filter_map(|field| json[field].as_str())
        .find(|text| !text.is_empty())
}

/// Returns true for a web page, which a proxy or a network login sends instead of the API.
pub fn is_html(text: &str) -> bool {
    let text = text.trim_start_matches('\u{feff}').trim_start().to_ascii_lowercase();
    text.starts_with('<')
        || ["<!doctype", "<html", "<head", "<body"].iter().any(|tag| text.contains(tag))
}

/// Removes HTML tags; a lone `<` stays.
fn remove_tags(text: &str) -> String {
    let mut words = String::new();
    let mut rest = text;
    while let Some((before, from_bracket)) = rest.split_once('<') {
        words.push_str(before);
        let is_tag = from_bracket.starts_with(|c: char| c.is_ascii_alphabetic() || c == '/');
        if is_tag && let Some((_, after)) = from_bracket.split_once('>') {
            words.push(' ');
            rest = after;
        } else {
            words.push('<');
            rest = from_bracket;
        }
    }
    words + rest
}

/// Makes a message safe to print, on one line of limited length.
pub fn shorten(message: &str) -> String {
    let message = text::clean(message).split_whitespace().collect::<Vec<_>>().join(" ");
    match message.char_indices().nth(MAX_MESSAGE_CHARS) {
        Some(_) => message.chars().take(MAX_MESSAGE_CHARS - 1).chain(['…']).collect(),
        None => message,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failure(status: u16, body: &str, retry_after: Option<u64>) -> FailedRequest {
        let request = ApiRequest::get(&["droplets"], "droplet:read");
        FailedRequest::from_response(
            &request,
            status,
            body.as_bytes(),
            retry_after.map(Duration::from_secs),
        )
    }

    #[test]
    fn known_error_responses_are_recognised() {
        use CloudErrorKind::{
            AccountLimit, InvalidResponse, InvalidToken, LoginPage, MissingScope, NotFound,
            Rejected, SizeUnavailable, Temporary,
        };

        let scope = MissingScope { scope: "droplet:read" };
        for (status, body, kind) in [
            (401, r#"{"id":"unauthorized","message":"Unable to authenticate you."}"#, InvalidToken),
            (
                403,
                r#"{"id":"Forbidden","message":"You are not authorized to perform this operation"}"#,
                scope.clone(),
            ),
            (
                403,
                r#"{"id":"forbidden","message":"you do not have access for the attempted action"}"#,
                scope.clone(),
            ),
            (403, "", scope),
            (
                403,
                r#"{"id":"forbidden","message":"Load Balancer can't be updated while it processes previous actions"}"#,
                Temporary,
            ),
            (
                404,
                r#"{"id":"not_found","message":"The resource you requested could not be found."}"#,
                NotFound,
            ),
            (404, "", NotFound),
            (401, "<html><h1>401 Authorization Required</h1></html>", LoginPage),
            (
                422,
                r#"{"message":"This will exceed your <a href='/limits'>droplet limit</a>."}"#,
                AccountLimit,
            ),
            (404, "<html><h1>404 Not Found</h1></html>", InvalidResponse),
            (
                403,
                "<!DOCTYPE html><title>Attention Required! | Cloudflare</title>",
                InvalidResponse,
            ),
            (
                400,
                r#"{"error":"Error validating resource tag: contains invalid characters","messages":null,"root_causes":["x"]}"#,
                Rejected,
            ),
            (400, r#"{"id":"bad_request","message":"the resource is not a snapshot"}"#, Rejected),
            (
                422,
                r#"{"id":"unprocessable_entity","message":"creating this/these droplet(s) will exceed your droplet limit"}"#,
                AccountLimit,
            ),
            (
                422,
                r#"{"id":"unprocessable_entity","message":"Droplet already has a pending event."}"#,
                Temporary,
            ),
            (
                422,
                r#"{"id":"unprocessable_entity","message":"there are currently blocking events processing for one or more of the droplets"}"#,
                Temporary,
            ),
            (
                422,
                r#"{"message":"You specified an invalid image for Droplet creation."}"#,
                Rejected,
            ),
            (
                422,
                r#"{"message":"You specified an invalid size for Droplet creation."}"#,
                SizeUnavailable,
            ),
            (422, r#"{"message":"Size is not available in this region."}"#, SizeUnavailable),
            (422, r#"{"message":"This size is currently restricted."}"#, SizeUnavailable),
            (422, r#"{"message":"Something went wrong. Please try again."}"#, Temporary),
            (422, "Please try again", Temporary),
            (422, r#"{"message":"need to provide either a tag or a list of droplets"}"#, Rejected),
            (500, r#"{"id":"server_error","message":"Unexpected server-side error"}"#, Temporary),
            (503, "<html>busy</html>", Temporary),
            (302, "", InvalidResponse),
            (101, "", InvalidResponse),
        ] {
            assert_eq!(failure(status, body, None).error.kind, kind, "{status} {body}");
        }
    }

    #[test]
    fn a_rate_limit_can_be_retried_after_the_given_time() {
        let body = r#"{"id":"too_many_requests","message":"API Rate limit exceeded."}"#;
        let create =
            ApiRequest::post(&["droplets"], "droplet:create", Value::Null).not_idempotent();
        let wait = Some(Duration::from_secs(12));
        let burst = FailedRequest::from_response(&create, 429, body.as_bytes(), wait);
        assert_eq!(
            (burst.error.kind, burst.can_repeat),
            (CloudErrorKind::RateLimited { retry_after: wait }, true)
        );
        assert!(!FailedRequest::from_response(&create, 503, b"", None).can_repeat);
        let hourly = failure(429, "Too many requests", None).error.kind;
        assert_eq!(hourly, CloudErrorKind::RateLimited { retry_after: None });
    }

    #[test]
    fn the_message_is_found_in_every_documented_field() {
        let tag = r#"{"error":"Error validating resource tag","messages":null}"#;
        assert_eq!(failure(400, tag, None).error.message, "Error validating resource tag");
        assert_eq!(failure(500, "", None).error.message, "no explanation");
        assert_eq!(failure(500, "[1]", None).error.message, "[1]");
    }

    #[test]
    fn an_html_page_is_named_and_not_shown() {
        let page = "<html>\r\n<head><title>502 Bad \
                    Gateway</title></head>\r\n<body><center>nginx</center></body></html>";
        let inside = format!(r#"{{"id":"bad_gateway","message":{}}}"#, Value::from(page));
        let late = format!("\u{feff}\n<!-- a comment --> {page}");
        let after_text = format!("upstream error {page}");
        for body in [page, &inside, &late, &after_text] {
            let error = failure(502, body, None).error;
            assert_eq!(error.kind, CloudErrorKind::Temporary);
            assert_eq!(error.to_string(), "DigitalOcean is not available: Bad Gateway (HTTP 502)");
        }
        assert_eq!(
            failure(521, "<!DOCTYPE html><html></html>", None).error.message,
            "an HTML page"
        );
    }

    #[test]
    fn tags_are_removed_from_messages_and_signs_stay() {
        let words = failure(422, r#"{"message":"size must be < 5 and > 1"}"#, None).error.message;
        assert_eq!(words, "size must be < 5 and > 1");
        let tagged = r#"{"message":"It is 3 < 5,<br>and the <b>limit</b> is reached"}"#;
        assert_eq!(
            failure(422, tagged, None).error.message,
            "It is 3 < 5, and the limit is reached"
        );
    }

    #[test]
    fn messages_are_short_and_safe_to_print() {
        assert_eq!(shorten("a\u{1b}[31m\u{202e}b\u{200f}\r\n\t c\u{7}\u{9b}"), "a[31mb c");
        let long = shorten(&"é".repeat(10_000));
        assert_eq!((long.chars().count(), long.chars().last()), (300, Some('…')));
    }
}
