//! Clones that finish their jobs before they are removed.
//!
//! An operation gives such a clone the finishing tag, and ends. The drain command runs without the
//! lock. When it reports the clone idle, the clone also gets a draining tag with the same nonce.
//! That is an ordinary unfinished removal, which any machine completes.

use std::time::Duration;

use jiff::Timestamp;

use super::{
    ClusterSpec, DRAIN_FAILED_TAG, Droplet, Health, Member, Observation, OperationTag, Stage,
    elapsed,
};

/// How long a report that a clone is idle counts. Its workers may have been started again since.
const IDLE_VALID_FOR: Duration = Duration::from_secs(600);

/// The reason why the removal of a finishing clone is stuck.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum StuckDrain {
    #[error("`clone.drain` fails")]
    Fails,
    #[error("`clone.drain_timeout` has passed")]
    TimedOut,
    #[error("`clone.drain` is not set")]
    NoCommand,
    #[error("the removal was overridden by a change of tags or by `protect`")]
    Kept,
}

impl Droplet {
    pub(crate) fn finishing(&self) -> Option<OperationTag> {
        self.tags.iter().find_map(|tag| OperationTag::parse_finishing(tag))
    }

    /// The operations whose `clone.prepare` may still start its workers. Each recovery that takes the
    /// addition over has a mark of its own.
    pub(crate) fn preparations(&self) -> impl Iterator<Item = OperationTag> {
        self.tags.iter().filter_map(|tag| OperationTag::parse_preparing(tag))
    }

    /// Returns true if the drain command has recently reported it idle.
    pub(crate) fn is_reported_idle(&self, now: Timestamp) -> bool {
        let Some(report) = self.draining() else { return false };
        let Some(request) = self.finishing() else { return false };
        report.nonce == request.nonce && elapsed(report.at, now) <= IDLE_VALID_FOR
    }

    /// Returns true if a person has made sure that no removal of it continues.
    pub(crate) fn is_kept(&self, spec: &ClusterSpec) -> bool {
        let is_ours = self.is_owned(spec) && self.has_tag(&spec.tag);
        !is_ours || self.is_protected(spec) || self.tags.iter().any(|tag| spec.is_base_tag(tag))
    }
}

impl Member {
    /// Returns true while the clone's removal waits for its jobs. No operation works on it
    /// meanwhile.
    pub(crate) fn is_finishing(&self) -> bool {
        self.stage() == Stage::Finishing
    }
}

impl Observation {
    pub(crate) fn finishing(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.is_finishing())
    }

    /// Returns the clone that is frozen: it is the only one that did not drain, and it fails
    /// `clone.check` while other droplets pass. If several clones are stuck, the drain command is
    /// the likely cause, because it may stop each queue worker before it fails.
    pub(crate) fn frozen_clone(&self, spec: &ClusterSpec) -> Option<&Member> {
        let mut stuck = self.finishing().filter(|member| self.stuck_drain(member, spec).is_some());
        let only = stuck.next()?;
        if stuck.next().is_some() {
            return None;
        }

        let others_pass = self.mass_failure().is_none()
            && self.serving().any(|other| other.health == Health::Healthy);
        let is_frozen =
            others_pass && only.health == Health::Unhealthy && self.may_be_frozen(only, spec);
        is_frozen.then_some(only)
    }

    /// Returns true if the drain command has got no result from a clone. `clone.check` then tells
    /// whether the clone is to blame.
    pub(crate) fn may_be_frozen(&self, member: &Member, spec: &ClusterSpec) -> bool {
        matches!(self.stuck_drain(member, spec), Some(StuckDrain::Fails | StuckDrain::TimedOut))
    }

    /// Returns why a finishing clone will not be removed without help.
    pub(crate) fn stuck_drain(&self, member: &Member, spec: &ClusterSpec) -> Option<StuckDrain> {
        if !member.is_finishing() {
            return None;
        }
        let since = member.droplet.finishing()?.at;

        if member.droplet.is_kept(spec) {
            Some(StuckDrain::Kept)
        } else if member.is_off() {
            None
        } else if spec.clone.drain.is_none() {
            Some(StuckDrain::NoCommand)
        } else if member.droplet.has_tag(DRAIN_FAILED_TAG) {
            Some(StuckDrain::Fails)
        } else if elapsed(since, self.at) > spec.clone.drain_timeout {
            Some(StuckDrain::TimedOut)
        } else {
            None
        }
    }
}
