//! The events that a user can be notified of.

/// An event that a user can be notified of. Events added after 0.3.0, such as
/// `certificate_expiring`, are not included.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NotifyEvent {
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
    /// One of the other events is over.
    Recovered,
}

impl NotifyEvent {
    pub const ALL: [Self; 10] = [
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
    ];

    /// Returns true if the event is a lasting condition, whose end is reported as `recovered`.
    pub fn is_lasting(self) -> bool {
        AlertEvent::from(self).is_lasting()
    }

    /// Returns the event's name in the configuration and in notifications.
    pub fn key(self) -> &'static str {
        AlertEvent::from(self).key()
    }
}

/// Every event that is notified, including those that the public [`NotifyEvent`] lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AlertEvent {
    AtMaximum,
    CannotScale,
    DropletFailing,
    TokenRefused,
    ReleaseAccepted,
    ReleaseRejected,
    ReleaseProblem,
    ServerErrors,
    DiskFull,
    /// A certificate of the load balancer expires soon, or its renewal has failed.
    CertificateExpiring,
    /// The load balancer has an error, or its requests have vanished.
    TrafficLost,
    /// A firewall protects the base droplet, but none protects its public clones.
    ClonesUnprotected,
    Recovered,
}

impl AlertEvent {
    pub fn all() -> impl Iterator<Item = Self> {
        NotifyEvent::ALL.map(Self::from).into_iter().chain([
            Self::CertificateExpiring,
            Self::TrafficLost,
            Self::ClonesUnprotected,
        ])
    }

    pub fn is_lasting(self) -> bool {
        !matches!(self, Self::ReleaseAccepted | Self::ReleaseRejected)
    }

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

impl From<NotifyEvent> for AlertEvent {
    fn from(event: NotifyEvent) -> Self {
        match event {
            NotifyEvent::AtMaximum => Self::AtMaximum,
            NotifyEvent::CannotScale => Self::CannotScale,
            NotifyEvent::DropletFailing => Self::DropletFailing,
            NotifyEvent::TokenRefused => Self::TokenRefused,
            NotifyEvent::ReleaseAccepted => Self::ReleaseAccepted,
            NotifyEvent::ReleaseRejected => Self::ReleaseRejected,
            NotifyEvent::ReleaseProblem => Self::ReleaseProblem,
            NotifyEvent::ServerErrors => Self::ServerErrors,
            NotifyEvent::DiskFull => Self::DiskFull,
            NotifyEvent::Recovered => Self::Recovered,
        }
    }
}
