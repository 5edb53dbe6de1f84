//! Errors of the cloud. Their text starts with the cause, says what to do, and never contains the
//! token.

mod reason;

use std::fmt;
use std::mem::discriminant;
use std::sync::OnceLock;
use std::time::Duration;

pub(super) use reason::Reason;

use super::authorities::advise_on_certificates;
use crate::model::cluster::{FailureClass, KnownRefusal, Reply, seconds_left};
use crate::util::text::capitalize;

const SETTLE_BILL: &str =
    "Check your balance and payment method at https://cloud.digitalocean.com/account/billing";
const ASK_SUPPORT: &str =
    "Look for a notice in the control panel, or ask https://cloudsupport.digitalocean.com";

/// The placeholder for `CloudError::request` if the client could not even be created.
pub(super) const NO_REQUEST: &str = "no request";

/// The advice for a rejected token, which depends on the token's source. A process only has one.
static TOKEN_ADVICE: OnceLock<String> = OnceLock::new();

/// Replaces the advice after a rejected token, for the rest of this process.
pub(crate) fn set_token_advice(advice: String) {
    let _ = TOKEN_ADVICE.set(advice);
}

/// The kind of an error, grouped by what can be done about it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CloudErrorKind {
    /// DigitalOcean is busy or has a fault; the same request may succeed later.
    Temporary,
    RateLimited {
        /// How long to wait, if the server said so.
        retry_after: Option<Duration>,
    },
    /// The token is wrong, expired or revoked.
    InvalidToken,
    /// A proxy or network login page asks for credentials; the token may be fine.
    LoginPage,
    /// The token lacks a scope.
    MissingScope {
        /// The scope that the request needs, such as `droplet:create`.
        scope: &'static str,
    },
    /// The resource does not exist, or not yet.
    NotFound,
    /// An account limit is reached. Retrying does not help.
    AccountLimit,
    /// The droplet size is not available in the region. Another one may be.
    SizeUnavailable,
    /// DigitalOcean rejects this request and will reject it again.
    Rejected,
    /// No connection, or no response in time.
    Unreachable,
    /// The response cannot be from the API.
    InvalidResponse,
}

impl CloudErrorKind {
    /// Returns true if both are the same problem, even if the server asks to wait for different
    /// times.
    pub(crate) fn is_same_problem(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::MissingScope { scope }, Self::MissingScope { scope: other }) => scope == other,
            _ => discriminant(self) == discriminant(other),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CloudError {
    pub kind: CloudErrorKind,
    /// Method and path, such as `POST /v2/droplets`.
    pub request: String,
    /// The HTTP status, if there was a response.
    pub status: Option<u16>,
    /// The server's message or the cause, safe to print, at most 300 characters.
    pub message: String,
}

impl CloudError {
    /// Returns true if the request may have been executed although it failed.
    pub fn may_have_succeeded(&self) -> bool {
        match self.kind {
            CloudErrorKind::Unreachable | CloudErrorKind::InvalidResponse => true,
            // A proxy can answer 408 after it has passed the request on.
            CloudErrorKind::Temporary => matches!(self.status, None | Some(408 | 500..)),
            _ => false,
        }
    }

    /// Returns true if a droplet has refused the request because another action is running on it.
    pub(crate) fn is_pending_event(&self) -> bool {
        self.kind == CloudErrorKind::Temporary && matches!(self.status, Some(409 | 422))
    }

    /// Returns true if the same request may succeed later.
    pub fn is_transient(&self) -> bool {
        matches!(
            self.kind,
            CloudErrorKind::Temporary
                | CloudErrorKind::RateLimited { .. }
                | CloudErrorKind::Unreachable
                | CloudErrorKind::InvalidResponse
        )
    }

    /// Returns true if the resource does not exist.
    pub fn is_not_found(&self) -> bool {
        self.kind == CloudErrorKind::NotFound
    }

    /// Returns true for authentication and permission errors.
    pub(crate) fn is_unauthorized(&self) -> bool {
        match self.kind {
            CloudErrorKind::InvalidToken
            | CloudErrorKind::LoginPage
            | CloudErrorKind::MissingScope { .. } => true,
            CloudErrorKind::Rejected => self.status == Some(403),
            _ => false,
        }
    }

    /// Returns true if DigitalOcean refuses because of a bill, or because the account is locked.
    pub(crate) fn is_account_blocked(&self) -> bool {
        !self.is_not_found() && !self.is_transient() && self.reason().blocks_account()
    }

    /// Returns the cause of a refusal that real accounts are known to get.
    pub(crate) fn known_refusal(&self) -> Option<KnownRefusal> {
        if self.kind != CloudErrorKind::Rejected || self.status.is_none() {
            return None;
        }
        KnownRefusal::of(&self.message)
    }

    /// Returns true if DigitalOcean has refused a write, and we don't know what helps against it.
    pub(crate) fn is_unforeseen_refusal(&self) -> bool {
        self.kind == CloudErrorKind::Rejected
            && self.status.is_some_and(|status| status != 403)
            && !self.request.starts_with("GET ")
            && !self.is_account_blocked()
            && self.known_refusal().is_none()
    }

    fn reason(&self) -> Reason {
        // Without a response, the message is not DigitalOcean's.
        if self.status.is_none() { Reason::Standard } else { Reason::of(&self.message) }
    }

    /// Returns true if DigitalOcean's message adds something to the standard text for this kind.
    fn has_further_reason(&self) -> bool {
        use CloudErrorKind::{InvalidToken, MissingScope, NotFound, RateLimited};
        matches!(self.kind, InvalidToken | MissingScope { .. } | NotFound | RateLimited { .. })
            && self.reason() != Reason::Standard
    }

    /// Returns the scopes that a denied request can need besides its own. DigitalOcean's answer is
    /// the same whichever of them is missing.
    fn further_scopes(&self) -> &'static [&'static str] {
        let CloudErrorKind::MissingScope { scope } = self.kind else { return &[] };
        match scope {
            "certificate:create" => &["domain:read", "domain:update"],
            "droplet:create" => &["image:read", "ssh_key:read", "tag:create", "vpc:read"],
            "image:create" => &["droplet:update"],
            "snapshot:delete" => &["image:delete"],
            "tag:create" | "tag:delete" if self.request.ends_with("/resources") => {
                &["droplet:update"]
            }
            _ => &[],
        }
    }

    /// Returns the class that decides how long operations back off.
    pub(crate) fn failure_class(&self) -> FailureClass {
        match self.kind {
            CloudErrorKind::AccountLimit => FailureClass::Limit,
            CloudErrorKind::Rejected | CloudErrorKind::SizeUnavailable => FailureClass::Refused,
            _ if self.is_unauthorized() => FailureClass::Refused,
            _ => FailureClass::Api,
        }
    }

    /// Returns what DigitalOcean has answered, for other machines to read.
    pub(crate) fn reply(&self) -> Reply {
        if let CloudErrorKind::MissingScope { scope } = self.kind {
            return Reply::MissingScope([&[scope], self.further_scopes()].concat().join(" or "));
        }
        match self.status {
            Some(status) => Reply::Error { status, message: self.message.clone() },
            // Without a response, the message may name this machine's proxy.
            None => Reply::NoResponse,
        }
    }

    /// Returns what went wrong and what to do. The last sentence has no full stop, so that more can
    /// be added.
    pub fn explain(&self) -> String {
        format!("{self}. {}", self.advice())
    }

    pub(crate) fn advice(&self) -> String {
        if self.is_account_blocked() {
            let advice = if self.reason() == Reason::Billing { SETTLE_BILL } else { ASK_SUPPORT };
            return advice.to_owned();
        }

        if self.kind == CloudErrorKind::InvalidToken
            && let Some(advice) = TOKEN_ADVICE.get()
        {
            return advice.clone();
        }

        if let Some(refusal) = self.known_refusal() {
            return capitalize(refusal.remedy());
        }

        let advice = match &self.kind {
            CloudErrorKind::RateLimited { retry_after: Some(wait) } => {
                return format!("Try again in {}s", seconds_left(*wait));
            }
            CloudErrorKind::MissingScope { .. } if !self.further_scopes().is_empty() => {
                "Create a token that has all of them (docs/setup.md lists the scopes)"
            }
            CloudErrorKind::MissingScope { .. } => {
                "Create a token that has it (docs/setup.md lists the scopes)"
            }
            CloudErrorKind::Temporary => "This usually passes within minutes",
            CloudErrorKind::RateLimited { retry_after: None } => {
                "Wait a few minutes, or poll less often"
            }
            CloudErrorKind::InvalidToken => {
                "Create a new token in the control panel under API, and pass it with --token-file \
                 or DIGITALOCEAN_ACCESS_TOKEN"
            }
            CloudErrorKind::NotFound => "Check the name in the configuration",
            CloudErrorKind::AccountLimit => "Ask DigitalOcean to raise it, or delete something",
            CloudErrorKind::SizeUnavailable => {
                "Set `fallback_sizes` in the configuration to try others"
            }
            CloudErrorKind::Rejected if self.status == Some(403) => ASK_SUPPORT,
            // The settings only determine what a new droplet is like.
            CloudErrorKind::Rejected if self.request == "POST /v2/droplets" => {
                "If the message names a setting, correct it in the configuration"
            }
            CloudErrorKind::Rejected => "Remove the cause, or ask DigitalOcean's support",
            CloudErrorKind::Unreachable if self.request == NO_REQUEST => {
                return advise_on_certificates();
            }
            CloudErrorKind::Unreachable => "Check the network and the API URL, if you have set one",
            CloudErrorKind::LoginPage | CloudErrorKind::InvalidResponse => {
                "Check the API URL and any proxy"
            }
        };
        advice.to_owned()
    }
}

impl fmt::Display for CloudError {
    /// Writes the cause as the start of a sentence, without a full stop.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let request = &self.request;
        let message = self.message.trim_end_matches('.');

        match &self.kind {
            CloudErrorKind::Temporary if self.status.is_some_and(|status| status < 500) => {
                write!(f, "DigitalOcean is busy: {message}")
            }
            CloudErrorKind::Temporary => write!(f, "DigitalOcean is not available: {message}"),
            CloudErrorKind::RateLimited { .. } => f.write_str("The API request limit is reached"),
            CloudErrorKind::InvalidToken if self.status.is_some() => {
                f.write_str("DigitalOcean rejected the token")
            }
            CloudErrorKind::InvalidToken => f.write_str(message),
            CloudErrorKind::LoginPage => {
                f.write_str("The response is a login page, not from DigitalOcean")
            }
            CloudErrorKind::MissingScope { scope } => {
                write!(f, "The token lacks the scope {scope}")?;
                for other in self.further_scopes() {
                    write!(f, " or {other}")?;
                }
                Ok(())
            }
            CloudErrorKind::NotFound => write!(f, "DigitalOcean found nothing for {request}"),
            CloudErrorKind::AccountLimit => write!(f, "An account limit is reached: {message}"),
            CloudErrorKind::Rejected | CloudErrorKind::SizeUnavailable => {
                write!(f, "DigitalOcean rejected {request}: {message}")
            }
            CloudErrorKind::Unreachable => write!(f, "Cannot reach DigitalOcean: {message}"),
            CloudErrorKind::InvalidResponse => {
                write!(f, "Invalid response to {request}: {message}")
            }
        }?;

        if let Some(status) = self.status {
            write!(f, " (HTTP {status})")?;
        }
        if self.has_further_reason() {
            write!(f, ": {message}")?;
        }
        Ok(())
    }
}

impl std::error::Error for CloudError {}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(kind: CloudErrorKind, status: u16, message: &str) -> CloudError {
        CloudError {
            kind,
            request: "GET /v2/droplets".to_owned(),
            status: Some(status),
            message: message.to_owned(),
        }
    }

    #[test]
    fn a_timeout_leaves_open_whether_the_request_has_succeeded() {
        for (status, may_have_succeeded) in [(408, true), (503, true), (409, false), (425, false)] {
            let failure = error(CloudErrorKind::Temporary, status, "later");
            assert_eq!(failure.may_have_succeeded(), may_have_succeeded, "{status}");
        }
    }

    #[test]
    fn the_text_starts_with_the_cause_and_ends_with_advice() {
        let rejected = error(CloudErrorKind::InvalidToken, 401, "Unable to authenticate you.");
        assert!(
            rejected
                .explain()
                .starts_with("DigitalOcean rejected the token (HTTP 401). Create a new token")
        );
        let busy = error(CloudErrorKind::Temporary, 503, "Service Unavailable.");
        assert_eq!(
            busy.explain(),
            "DigitalOcean is not available: Service Unavailable (HTTP 503). This usually passes \
             within minutes"
        );
    }

    #[test]
    fn each_known_refusal_has_its_own_advice() {
        let refused = |message| CloudError {
            request: "POST /v2/droplets".to_owned(),
            ..error(CloudErrorKind::Rejected, 422, message)
        };
        for (message, advice) in crate::model::cluster::KNOWN_ANSWERS {
            let error = refused(message);
            assert!(error.advice().contains(advice), "{}", error.explain());
            assert!(!error.is_unforeseen_refusal(), "{message}");
        }
        assert!(refused("Something new").is_unforeseen_refusal());
    }

    #[test]
    fn a_wait_of_less_than_a_second_is_rounded_up() {
        let kind = CloudErrorKind::RateLimited { retry_after: Some(Duration::from_millis(300)) };
        assert!(error(kind, 429, "").explain().ends_with("Try again in 1s"));
    }

    #[test]
    fn missing_scopes_are_different_problems_and_waits_are_not() {
        let limited = |seconds| CloudErrorKind::RateLimited {
            retry_after: Some(Duration::from_secs(seconds)),
        };
        assert!(limited(1).is_same_problem(&limited(2)));
        let scope = |scope| CloudErrorKind::MissingScope { scope };
        assert!(!scope("droplet:read").is_same_problem(&scope("tag:read")));
    }
}
