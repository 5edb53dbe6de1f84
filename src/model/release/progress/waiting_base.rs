//! The base droplet that was taken out for an update, while that update is being released.

use crate::model::cluster::{Member, Observation, ReleaseKind, ReleaseState, Role};

pub(crate) struct WaitingBase<'a> {
    pub member: &'a Member,
    /// The name of the snapshot that has its update, once that exists.
    pub version: String,
    /// Whether the canary has yet to pass.
    pub is_untried: bool,
    /// Whether the release is known to put the base droplet back.
    pub returns: bool,
}

impl<'a> WaitingBase<'a> {
    /// Finds a detached base droplet that should not be attached by hand: its version is untried,
    /// or the release is about to do that.
    pub fn find(observation: &'a Observation) -> Option<Self> {
        let base = observation.base_member().filter(|base| base.stage().is_detached())?;
        Self::of(base, observation)
    }

    /// Like [`Self::find`], for a droplet that is known to be outside the load balancer.
    pub fn of(member: &'a Member, observation: &Observation) -> Option<Self> {
        if member.role != Role::Base {
            return None;
        }
        if observation.releasing.is_none() && observation.snapshot_request().is_some() {
            let version = "its update".to_owned();
            return Some(Self { member, version, is_untried: true, returns: false });
        }

        let started = observation.releasing?;
        let release = observation.release.as_ref().filter(|release| release.number >= started)?;
        let record = observation.release_record()?;

        let image = release.target().image;
        let is_judged =
            record.kind == ReleaseKind::Release && release.state != ReleaseState::Rejected;
        if !is_judged || observation.base_image() != Some(image) {
            return None;
        }
        let is_untried = image != release.in_use.image;
        let returns = observation.expects_base_back(&record);
        if !is_untried && !returns {
            return None;
        }

        let version = observation.image_name(image);
        Some(Self { member, version, is_untried, returns })
    }

    pub fn advice(&self) -> &'static str {
        if !self.returns {
            "leave it out until the verdict"
        } else if self.is_untried {
            "it returns after the verdict, if the version works"
        } else {
            "the release is going to put it back"
        }
    }

    /// Returns the warning for a person who attaches it anyway.
    pub fn warning(&self) -> Option<String> {
        if !self.is_untried {
            return None;
        }
        Some(format!(
            "{} runs {}, which has not passed its canary yet, so visitors would get an untried \
             version. Without `attach`, {}",
            self.member.droplet.name,
            self.version,
            if self.returns { self.advice() } else { "it stays out" }
        ))
    }
}
