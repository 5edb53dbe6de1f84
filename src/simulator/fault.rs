//! Faults of the API. A scenario injects them by chance, a test call by call.

use std::time::Duration;

use jiff::fmt::serde::unsigned_duration::{optional, required};
use serde::Deserialize;

use super::ApiError;

/// A request to the API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Call {
    /// The number of the call, starting at 1.
    pub number: u64,
    /// When the call was made, in milliseconds since 1970.
    pub at_ms: i64,
    /// The number of the caller, as set with `SimulatedCloud::with_caller`.
    pub caller: u32,
    pub method: &'static str,
    pub path: String,
}

impl Call {
    fn changes_load_balancer(&self) -> bool {
        self.method != "GET" && self.path.starts_with("/v2/load_balancers/")
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum ApiFault {
    #[default]
    None,
    /// An error response; nothing is changed.
    Error(ApiError),
    /// An error response although the change was made.
    ErrorAfter(ApiError),
    /// The connection closes before anything is changed.
    ConnectionLost,
    /// The change is made, and the connection closes before the response.
    ResponseLost,
    /// No response, and nothing is changed.
    Hangs,
    /// The change is made, and the response is not JSON.
    InvalidResponse,
    /// A proxy asks for a login, and nothing is changed.
    LoginPage,
    /// The change is made twice, as if something on the way repeated the request.
    Duplicated,
    /// The caller is killed and never sees a response.
    CallerKilled {
        /// Whether the change is made.
        done: bool,
    },
}

/// The faults that a scenario can have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum FaultKind {
    RateLimited,
    /// The configured `status`, and nothing is changed.
    Error,
    /// The configured `status` although the change was made.
    ErrorAfter,
    /// The connection closes before anything is changed.
    Lost,
    /// The change is made, and the connection closes before the response.
    AnswerLost,
    Hangs,
    /// The response is not JSON.
    Garbage,
    /// The load balancer is busy. Only affects requests that change one.
    Busy,
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FaultConfig {
    kind: FaultKind,
    /// The probability that a matching request gets the fault, from 0 to 1.
    #[serde(default = "always")]
    pub(crate) probability: f64,
    /// When the fault starts, counted from the start of the scenario.
    #[serde(default, deserialize_with = "required::deserialize")]
    from: Duration,
    #[serde(default, deserialize_with = "optional::deserialize")]
    until: Option<Duration>,
    /// The HTTP methods that the fault affects; all if empty.
    #[serde(default)]
    methods: Vec<String>,
    /// The prefix of the paths that the fault affects.
    #[serde(default)]
    path: String,
    /// The status of error responses.
    #[serde(default = "unavailable")]
    status: u16,
}

fn always() -> f64 {
    1.0
}

fn unavailable() -> u16 {
    503
}

impl FaultConfig {
    /// Returns true if the fault can affect this call.
    pub(crate) fn affects(&self, call: &Call, since_start: Duration) -> bool {
        since_start >= self.from
            && self.until.is_none_or(|until| since_start < until)
            && (self.methods.is_empty() || self.methods.iter().any(|method| method == call.method))
            && call.path.starts_with(&self.path)
            && (self.kind != FaultKind::Busy || call.changes_load_balancer())
    }

    pub fn fault(&self) -> ApiFault {
        let error = || match self.status {
            401 => ApiError::unauthorized(),
            403 => ApiError::missing_scope(),
            404 => ApiError::not_found(),
            429 => ApiError::rate_limited(None),
            status => ApiError::new(status, "Unexpected server-side error"),
        };
        match self.kind {
            FaultKind::RateLimited => ApiFault::Error(ApiError::rate_limited(Some(2))),
            FaultKind::Error => ApiFault::Error(error()),
            FaultKind::ErrorAfter => ApiFault::ErrorAfter(error()),
            FaultKind::Lost => ApiFault::ConnectionLost,
            FaultKind::AnswerLost => ApiFault::ResponseLost,
            FaultKind::Hangs => ApiFault::Hangs,
            FaultKind::Garbage => ApiFault::InvalidResponse,
            FaultKind::Busy => ApiFault::Error(ApiError::balancer_busy()),
        }
    }
}
