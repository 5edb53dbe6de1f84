//! Sends one notification to one receiver.

use std::error::Error;
use std::time::Duration;

use jiff::Timestamp;
use reqwest::{Client, StatusCode, Url};
use serde_json::{Value, json};

use crate::config::{Receiver, SecretUrl};
use crate::io::cloud::authorities::explain_client_error;
use crate::io::cloud::digitalocean::{
    Headers, careful_client, cause, explain_connection, is_loopback, read_error_body,
};
use crate::io::hook::{HookCall, Hooks, Processes};
use crate::model::cluster::format_duration;
use crate::util::hang::unless_hanging;
use crate::util::text::clean;

/// How long a receiver may take for a notification.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The longest pause that a receiver can request with `Retry-After`.
const LONGEST_PAUSE: Duration = Duration::from_secs(3600);

/// The longest explanation of a receiver that is shown.
const MAX_REASON_CHARS: usize = 100;

/// The environment variables that a command gets, each with the JSON field that fills it.
const VARIABLES: [(&str, &str); 6] = [
    ("DROPSCALE_ID", "id"),
    ("DROPSCALE_TIME", "time"),
    ("DROPSCALE_CLUSTER", "cluster"),
    ("DROPSCALE_EVENT", "event"),
    ("DROPSCALE_RESOLVED", "resolved"),
    ("DROPSCALE_MESSAGE", "message"),
];

/// Why a notification was not sent. The text never contains the URL.
#[derive(Debug, thiserror::Error)]
pub(super) enum SendError {
    /// The receiver will never accept this notification.
    #[error("{0}")]
    Rejected(String),
    /// The receiver may accept the notification later.
    #[error("{0}")]
    Temporary(String),
    /// The receiver has asked for a pause, during which it is sent nothing.
    #[error("{text}, asks to wait {}", format_duration(*.pause))]
    Busy { text: String, pause: Duration },
}

/// Sends a test to a receiver, once.
pub async fn send_test(receiver: &Receiver, cluster: &str, now: Timestamp) -> Result<(), String> {
    let test = json!({
        "id": format!("{cluster}-test-{}", now.as_second()),
        "time": format!("{now:.0}"),
        "cluster": cluster,
        "event": "test",
        "resolved": null,
        "message": "This is a test from `dropscale doctor --notify`",
    });
    send(receiver, &test).await.map_err(|error| error.to_string())
}

/// Sends the document of a notification once.
pub(super) async fn send(receiver: &Receiver, notification: &Value) -> Result<(), SendError> {
    let field = |name: &str| notification[name].as_str().unwrap_or_default().to_owned();
    match receiver {
        Receiver::Webhook(url) => request(url, Some(notification.to_string())).await,
        Receiver::Heartbeat(url) => request(url, None).await,
        Receiver::Slack(url) => {
            let text = format!("{}: {}", field("cluster"), field("message"));
            request(url, Some(slack_message(&text).to_string())).await
        }
        Receiver::Command(words) => {
            let variables = VARIABLES.map(|(variable, name)| (variable, field(name))).into();
            let call =
                HookCall { words: words.clone(), variables, limit: TIMEOUT, has_output: true };
            match Processes.run(call).await {
                Ok(_) => Ok(()),
                Err(error) => Err(SendError::Temporary(error.to_string())),
            }
        }
    }
}

/// Returns a message in which no name becomes formatting, a mention or a disguised link.
fn slack_message(text: &str) -> Value {
    let mut escaped = String::new();
    let mut previous = ' ';
    for character in text.chars() {
        match character {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            // Other services that accept these messages may read Markdown whatever `mrkdwn` says.
            // A zero-width space breaks their mentions and links, and `root@host` needs none.
            '@' if !previous.is_ascii_alphanumeric() => escaped.push_str("@\u{200b}"),
            '(' if previous == ']' => escaped.push_str("\u{200b}("),
            other => escaped.push(other),
        }
        previous = character;
    }
    json!({ "text": escaped, "mrkdwn": false, "unfurl_links": false, "unfurl_media": false })
}

/// Posts a JSON document, or only gets the URL.
async fn request(secret: &SecretUrl, body: Option<String>) -> Result<(), SendError> {
    let url = secret.expose().clone();
    let client = build_client(&url).await?;
    let request = match body {
        Some(body) => client.post(url).header("content-type", "application/json").body(body),
        None => client.get(url),
    };

    let mut response = request.send().await.map_err(|error| no_response(&error))?;
    if response.status().is_success() {
        return Ok(());
    }
    let headers = Headers::parse(response.status(), response.headers(), Timestamp::now());
    let body = read_error_body(&mut response).await;
    let reason = short_reason(&body).filter(|reason| !secret.may_be_in(reason));
    Err(http_error(response.status(), reason.as_deref(), headers.retry_after))
}

/// Returns the explanation in an error response, such as Slack's `channel_is_archived`.
fn short_reason(body: &[u8]) -> Option<String> {
    let json: Option<Value> = serde_json::from_slice(body).ok();
    let text = match &json {
        Some(json) => json["message"].as_str().or(json["error"].as_str())?,
        None => str::from_utf8(body).ok()?,
    };

    let reason = clean(text.trim());
    let is_short = (1..=MAX_REASON_CHARS).contains(&reason.chars().count());
    (is_short && !reason.starts_with(['<', '{'])).then(|| reason.into_owned())
}

/// Builds an HTTP client with a timeout, because reading the system's certificates can hang.
async fn build_client(url: &Url) -> Result<Client, SendError> {
    let is_local = url.host_str().is_some_and(is_loopback);
    let is_encrypted = url.scheme() == "https";
    let build = move || careful_client(is_local, is_encrypted).timeout(TIMEOUT).build();

    match unless_hanging("the certificates".to_owned(), TIMEOUT, build).await {
        Ok(Ok(client)) => Ok(client),
        Ok(Err(error)) => Err(SendError::Temporary(explain_client_error(&cause(&error)))),
        Err(error) => Err(SendError::Temporary(format!("cannot read the certificates: {error}"))),
    }
}

fn no_response(error: &reqwest::Error) -> SendError {
    let cause = if error.is_timeout() {
        "no response in time".to_owned()
    } else if error.source().is_some() {
        cause(error)
    } else {
        // The error's own text is not used, because it contains the URL, which is a secret.
        "the request failed".to_owned()
    };
    SendError::Temporary(explain_connection(error, &cause))
}

pub(super) fn http_error(
    status: StatusCode,
    reason: Option<&str>,
    retry_after: Option<Duration>,
) -> SendError {
    let code = status.as_u16();
    let text = if status.is_redirection() {
        format!("HTTP {code}. Redirects are not followed, so correct the URL")
    } else if let Some(reason) = reason {
        format!("HTTP {code}: {reason}")
    } else {
        format!("HTTP {code}")
    };

    if let Some(pause) = retry_after
        && !pause.is_zero()
    {
        return SendError::Busy { text, pause: pause.min(LONGEST_PAUSE) };
    }

    let may_pass_later = matches!(
        status,
        StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_EARLY | StatusCode::TOO_MANY_REQUESTS
    );
    if status.is_client_error() && !may_pass_later {
        SendError::Rejected(text)
    } else {
        SendError::Temporary(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_mentions_nobody_and_disguises_no_link() {
        let message = slack_message("<!here> @all [a](b) root@web");
        assert_eq!(message["text"], "&lt;!here&gt; @\u{200b}all [a]\u{200b}(b) root@web");
    }

    #[test]
    fn only_a_short_text_is_a_reason() {
        for (body, reason) in [
            ("no_service\n", Some("no_service")),
            (r#"{"message": "Unknown Webhook", "code": 10015}"#, Some("Unknown Webhook")),
            ("gone\x1b\nfor good", Some("gone for good")),
            ("<h1>Gone", None),
            (r#"{"ok": false}"#, None),
            (&"long ".repeat(30), None),
            ("", None),
        ] {
            assert_eq!(short_reason(body.as_bytes()).as_deref(), reason, "{body}");
        }
    }
}
