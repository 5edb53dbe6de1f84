//! What a release found out about a version, and its short form for tags.

use std::fmt;

use serde::Serialize;

/// What a release found out about a version.
#[derive(Debug, Clone, PartialEq)]
pub enum Verdict {
    /// It works.
    Works,
    /// It does not work.
    Fails(ReleaseFailure),
}

/// The reason why a new version does not work.
#[derive(Debug, Clone, PartialEq, Serialize, thiserror::Error)]
#[serde(rename_all = "snake_case", tag = "failure")]
pub enum ReleaseFailure {
    /// A droplet did not boot, or did not pass its first checks.
    #[error("a new droplet did not get into service")]
    NotStarted,
    /// A droplet fails its health check.
    #[error("{name} fails the load balancer's health check")]
    Unhealthy {
        /// The droplet's name.
        name: String,
    },
    /// A droplet is off or has left the load balancer.
    #[error("{name} no longer gets requests")]
    Stopped {
        /// The droplet's name.
        name: String,
    },
    /// The health of a droplet is still unknown.
    #[error("the load balancer does not report the health of {name}")]
    HealthUnknown {
        /// The droplet's name.
        name: String,
    },
    /// The load balancer answers more requests with an error.
    #[error("{:.1}% of all responses are server errors, {:.1}% before", since * 100.0, before * 100.0)]
    Errors {
        /// The share of server errors before, from 0 to 1.
        before: f64,
        /// The share since the new droplets serve.
        since: f64,
    },
}

impl Verdict {
    /// Returns it in the characters of a tag. Shares are in hundredths of a percent.
    pub(super) fn code(&self) -> String {
        let parts = |share: &f64| (share * 1e4).round();
        match self {
            Self::Works => "works".to_owned(),
            Self::Fails(ReleaseFailure::NotStarted) => "start".to_owned(),
            Self::Fails(ReleaseFailure::Unhealthy { .. }) => "unhealthy".to_owned(),
            Self::Fails(ReleaseFailure::Stopped { .. }) => "stopped".to_owned(),
            Self::Fails(ReleaseFailure::HealthUnknown { .. }) => "silent".to_owned(),
            Self::Fails(ReleaseFailure::Errors { before, since }) => format!("5xx-{}-{}", parts(before), parts(since)),
        }
    }

    pub(super) fn parse(code: &str) -> Option<Self> {
        let mut words = code.split('-');
        let word = words.next()?;
        let mut number = || words.next()?.parse::<u32>().ok().map(f64::from);
        let name = "a new droplet".to_owned();
        Some(match word {
            "works" => Self::Works,
            "start" => Self::Fails(ReleaseFailure::NotStarted),
            "unhealthy" => Self::Fails(ReleaseFailure::Unhealthy { name }),
            "stopped" => Self::Fails(ReleaseFailure::Stopped { name }),
            "silent" => Self::Fails(ReleaseFailure::HealthUnknown { name }),
            "5xx" => Self::Fails(ReleaseFailure::Errors { before: number()? / 1e4, since: number()? / 1e4 }),
            _ => return None,
        })
    }

    /// The answer without its reason.
    pub(crate) fn word(&self) -> &'static str {
        match self {
            Self::Works => "works",
            Self::Fails(_) => "fails",
        }
    }

    pub(crate) fn reason(&self) -> String {
        match self {
            Self::Works => "healthy under real traffic".to_owned(),
            Self::Fails(failure) => failure.to_string(),
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.word(), self.reason())
    }
}

impl Serialize for Verdict {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map([("result", self.word()), ("reason", &self.reason())])
    }
}
