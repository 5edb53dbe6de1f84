//! The kinds of causes, and what most outputs need to know about each of them.

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CauseKind {
    /// More requests make the responses slow, but none fail.
    Traffic,
    Overload,
    /// An overload, and a limit allows no further droplet.
    AtLimit,
    /// Some droplets are overloaded, while others have room.
    UnevenWork,
    /// All droplets wait for something.
    Waiting,
    /// More droplets did not help.
    Bottleneck,
    /// A health check that used to pass fails on all droplets.
    Stopped,
    FailingDroplet,
    NewClones,
    FullMemory,
    FullDisk,
    Steal,
    /// The version of a running or recent release.
    Release,
    /// The load, and not the version, explains the errors of a running release.
    OverloadInRelease,
    Unknown,
}

/// The part of the system that a cause points to. Another cause in the same part is no news.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Place {
    Capacity,
    LoadBalancer,
    SharedService,
    Application,
    Memory,
    Disk,
    Host,
}

impl CauseKind {
    /// Returns `None` for an unknown cause, and for those of a release, which has notifications of its own.
    pub fn place(self) -> Option<Place> {
        Some(match self {
            Self::Traffic | Self::Overload | Self::AtLimit => Place::Capacity,
            Self::UnevenWork => Place::LoadBalancer,
            Self::Waiting | Self::Bottleneck | Self::Stopped => Place::SharedService,
            Self::FailingDroplet | Self::NewClones => Place::Application,
            Self::FullMemory => Place::Memory,
            Self::FullDisk => Place::Disk,
            Self::Steal => Place::Host,
            Self::Release | Self::OverloadInRelease | Self::Unknown => return None,
        })
    }

    /// Returns true if more droplets would not even dilute the harm.
    pub fn is_beyond_scaling(self) -> bool {
        self.place() == Some(Place::SharedService) || self == Self::NewClones
    }

    /// Returns true if some droplets are broken. They need a repair, and more droplets would not help.
    pub fn is_of_broken_droplets(self) -> bool {
        matches!(self.place(), Some(Place::Application | Place::Memory | Place::Disk))
    }

    pub fn is_of_release(self) -> bool {
        matches!(self, Self::Release | Self::OverloadInRelease)
    }

    /// Returns false if an event would say nothing, or only repeat those of an addition or a release.
    pub fn is_worth_an_event(self) -> bool {
        !matches!(self, Self::Unknown | Self::Traffic) && !self.is_of_release()
    }

    /// Returns the words that mark a suspect in its row.
    pub fn mark(self) -> Option<&'static str> {
        match self {
            Self::FailingDroplet | Self::NewClones => Some("may be failing"),
            Self::FullMemory => Some("out of memory"),
            Self::FullDisk => Some("disk is full"),
            Self::Steal => Some("host takes CPU"),
            _ => None,
        }
    }
}
