//! The events that a user can be notified of.

/// An event that a user can be notified of.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum AlertEvent {
    /// The cluster needs more droplets than it may have.
    AtMaximum,
    /// The cluster cannot be scaled or not even be read.
    CannotScale,
    /// A droplet is off or fails its health check.
    DropletFailing,
    /// DigitalOcean rejects the token, or it lacks a scope.
    TokenRefused,
    /// A new version works and replaces the clones.
    ReleaseAccepted,
    /// A release was rolled back, because its version does not work or because a person asked for
    /// it.
    ReleaseRejected,
    /// A release cannot go on, or the state on the base droplet needs a person.
    ReleaseProblem,
    /// Many responses are server errors.
    ServerErrors,
    DiskFull,
    /// A certificate of the load balancer expires soon, or its renewal has failed.
    CertificateExpiring,
    /// The load balancer has an error, or its requests have vanished.
    TrafficLost,
    /// Clones lack the base droplet's firewalls, or their own do not work.
    ClonesUnprotected,
    /// One of the other events is over.
    Recovered,
}

impl AlertEvent {
    /// Returns all events, in the order in which messages list them.
    pub fn all() -> impl Iterator<Item = Self> {
        [
            Self::AtMaximum,
            Self::CannotScale,
            Self::DropletFailing,
            Self::TokenRefused,
            Self::ReleaseAccepted,
            Self::ReleaseRejected,
            Self::ReleaseProblem,
            Self::ServerErrors,
            Self::DiskFull,
            Self::Recovered,
            Self::CertificateExpiring,
            Self::TrafficLost,
            Self::ClonesUnprotected,
        ]
        .into_iter()
    }

    /// Returns true if the event is a lasting condition, whose end is reported as `recovered`.
    pub(crate) fn is_lasting(self) -> bool {
        !matches!(self, Self::ReleaseAccepted | Self::ReleaseRejected)
    }

    /// Returns the event's name in the configuration and in notifications.
    pub fn key(self) -> &'static str {
        match self {
            Self::AtMaximum => "at_maximum",
            Self::CannotScale => "cannot_scale",
            Self::DropletFailing => "droplet_failing",
            Self::TokenRefused => "token_refused",
            Self::ReleaseAccepted => "release_accepted",
            Self::ReleaseRejected => "release_rejected",
            Self::ReleaseProblem => "release_problem",
            Self::ServerErrors => "server_errors",
            Self::DiskFull => "disk_full",
            Self::CertificateExpiring => "certificate_expiring",
            Self::TrafficLost => "traffic_lost",
            Self::ClonesUnprotected => "clones_unprotected",
            Self::Recovered => "recovered",
        }
    }
}
