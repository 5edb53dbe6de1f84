//! Where a droplet is in its life. The stage follows from its role, tags and status, so every
//! machine sees the same one.
//!
//! Match on it without a wildcard, so that the compiler names every place that a new stage
//! concerns.

use super::tags::operation::binding_value;
use super::{
    DETACHED_TAG, Droplet, DropletStatus, Member, REBOOTING_TAG, RETIRED_TAG, ROLLING_TAG, Role,
    TagValue,
};

/// The stage of a droplet. Operation tags take precedence over the status, and only count on
/// clones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// An operation adds it, and DigitalOcean is still creating it. It cannot even be deleted.
    Creating,
    /// An operation adds it, and it has been created.
    Joining,
    /// It is on and meant to get work. It may fail the health check.
    InService,
    /// It gets no work, although it is not off and is neither added nor removed.
    Out(Absence),
    /// It is powered off or archived.
    Off,
    /// Its removal waits for its jobs. No operation has anything to do with it meanwhile.
    Finishing,
    /// An operation removes it. That includes a finishing clone that was reported idle.
    Leaving,
    /// An operation removes it before its addition was complete.
    Abandoned,
}

/// The reason why a droplet is [`Stage::Out`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Absence {
    /// An operation took it out for a while, and has to put it back.
    Rolling,
    /// `detach` took a clone out, or a release the base droplet.
    TakenOut,
    /// It is not attached, and no tag says why.
    Stray,
    /// DigitalOcean is still creating it, but not for an operation.
    New,
    /// The API reports a status that dropscale does not know.
    UnknownStatus,
}

impl Stage {
    /// Returns the stage that the operation tags give a clone, if it has any.
    pub(crate) fn of_operation(clone: &Droplet) -> Option<Self> {
        let mut is_pending = false;
        let mut is_draining = false;
        let mut is_finishing = false;
        for value in clone.tags.iter().filter_map(|tag| binding_value(tag)) {
            is_pending |= matches!(value, TagValue::Pending(_) | TagValue::Adding(_));
            is_draining |= matches!(value, TagValue::Draining(_));
            is_finishing |= matches!(value, TagValue::Finishing(_));
        }

        if is_pending && (is_draining || is_finishing) {
            Some(Self::Abandoned)
        } else if is_pending && clone.status == DropletStatus::New {
            Some(Self::Creating)
        } else if is_pending {
            Some(Self::Joining)
        } else if is_draining {
            Some(Self::Leaving)
        } else if is_finishing {
            Some(Self::Finishing)
        } else {
            None
        }
    }

    /// Returns true if its addition is not complete.
    pub(crate) fn is_pending(self) -> bool {
        match self {
            Self::Creating | Self::Joining | Self::Abandoned => true,
            Self::InService | Self::Out(_) | Self::Off | Self::Finishing | Self::Leaving => false,
        }
    }

    /// Returns true if its removal has started.
    pub(crate) fn is_going(self) -> bool {
        match self {
            Self::Finishing | Self::Leaving | Self::Abandoned => true,
            Self::Creating | Self::Joining | Self::InService | Self::Out(_) | Self::Off => false,
        }
    }

    /// Returns true if it is neither being added nor removed.
    pub(crate) fn is_settled(self) -> bool {
        !self.is_pending() && !self.is_going()
    }

    /// Returns true if an operation has to add or remove it. Without a lock, that operation was
    /// interrupted.
    pub(crate) fn needs_operation(self) -> bool {
        match self {
            Self::Creating | Self::Joining | Self::Leaving | Self::Abandoned => true,
            Self::InService | Self::Out(_) | Self::Off | Self::Finishing => false,
        }
    }

    /// Returns true if it is on and could get work, but is not attached.
    pub(crate) fn is_detached(self) -> bool {
        match self {
            Self::Out(Absence::Rolling | Absence::TakenOut | Absence::Stray) => true,
            Self::Out(Absence::New | Absence::UnknownStatus)
            | Self::InService
            | Self::Off
            | Self::Creating
            | Self::Joining
            | Self::Finishing
            | Self::Leaving
            | Self::Abandoned => false,
        }
    }

    /// Returns true if it is on, and neither being added nor removed.
    pub(crate) fn is_running(self) -> bool {
        self == Self::InService || self.is_detached()
    }
}

impl Member {
    pub(crate) fn stage(&self) -> Stage {
        let droplet = &self.droplet;
        if self.role == Role::Clone
            && let Some(stage) = Stage::of_operation(droplet)
        {
            return stage;
        }

        let taken_out = if self.role == Role::Base { RETIRED_TAG } else { DETACHED_TAG };
        match droplet.status {
            DropletStatus::Off | DropletStatus::Archive => Stage::Off,
            DropletStatus::New => Stage::Out(Absence::New),
            DropletStatus::Unknown => Stage::Out(Absence::UnknownStatus),
            DropletStatus::Active if self.attached => Stage::InService,
            DropletStatus::Active if self.is_rolling() => Stage::Out(Absence::Rolling),
            DropletStatus::Active if droplet.has_tag(taken_out) => Stage::Out(Absence::TakenOut),
            DropletStatus::Active => Stage::Out(Absence::Stray),
        }
    }

    /// Returns the word for its stage in tables and JSON.
    pub(crate) fn stage_word(&self) -> &'static str {
        match self.stage() {
            Stage::Creating | Stage::Out(Absence::New) => "booting",
            Stage::Joining => "joining",
            Stage::InService => "active",
            Stage::Out(Absence::Rolling | Absence::TakenOut | Absence::Stray) => "detached",
            Stage::Out(Absence::UnknownStatus) => "unknown",
            Stage::Off if self.droplet.status == DropletStatus::Archive => "archived",
            Stage::Off => "off",
            Stage::Finishing => "finishing",
            Stage::Leaving | Stage::Abandoned => "draining",
        }
    }

    /// Returns true if an operation has to put the droplet back. This is not a stage, because the
    /// droplet keeps the tag from before it leaves until it has passed the health check again.
    pub(crate) fn is_rolling(&self) -> bool {
        self.role != Role::Guest && self.droplet.is_rolling()
    }

    /// Returns true if it has returned from a command, and only has its tag for the health check.
    pub(crate) fn is_back_from_command(&self) -> bool {
        self.is_rolling() && self.is_in_rotation() && !self.droplet.has_tag(REBOOTING_TAG)
    }
}

impl Droplet {
    pub(crate) fn is_rolling(&self) -> bool {
        [ROLLING_TAG, REBOOTING_TAG].iter().any(|tag| self.has_tag(tag))
    }
}
