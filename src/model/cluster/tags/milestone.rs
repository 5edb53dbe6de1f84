//! The tags for what has happened in a running release, where the cluster does not show that later.

use jiff::Timestamp;

use super::tag::{Tag, TagValue};
use crate::model::cluster::releases::release::running_from_fields;
use crate::model::cluster::{ClusterSpec, Observation, ReleaseRecord};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Milestone {
    /// The release has stopped waiting for less load.
    Busy,
    /// The base droplet has been behind the load balancer again.
    BaseReturned,
}

impl Milestone {
    pub(super) const fn start(self) -> &'static str {
        match self {
            Self::Busy => "dropscale-busy:",
            Self::BaseReturned => "dropscale-returned:",
        }
    }

    pub(super) fn read(self, fields: &str) -> Option<TagValue<'_>> {
        let (release, at) = running_from_fields(fields)?;
        Some(TagValue::Milestone(MilestoneTag { milestone: self, release, at }))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct MilestoneTag {
    pub milestone: Milestone,
    /// The number with which the release started.
    pub release: u32,
    pub at: Timestamp,
}

impl MilestoneTag {
    pub fn parse(prefix: &str, tag: &str) -> Option<Self> {
        if let TagValue::Milestone(tag) = Tag::of(prefix, tag)?.value { Some(tag) } else { None }
    }

    pub fn tag(self, prefix: &str) -> String {
        format!("{}{prefix}:{}:{}", self.milestone.start(), self.release, self.at.as_second())
    }
}

impl Observation {
    /// Returns the milestone tags on the base droplet, including those of earlier releases.
    pub(crate) fn milestones(&self, spec: &ClusterSpec) -> impl Iterator<Item = MilestoneTag> {
        let tags = self.base_member().into_iter().flat_map(|base| &base.droplet.tags);
        tags.filter_map(|tag| MilestoneTag::parse(&spec.clone_prefix, tag))
    }

    pub(crate) fn has_reached(&self, milestone: Milestone, record: &ReleaseRecord) -> bool {
        self.reached_at(milestone, record).is_some()
    }

    pub(crate) fn reached_at(
        &self,
        milestone: Milestone,
        record: &ReleaseRecord,
    ) -> Option<Timestamp> {
        let tags = &self.base_member()?.droplet.tags;
        tags.iter().find_map(|tag| match Tag::parse(tag)?.value {
            TagValue::Milestone(tag) if tag.milestone == milestone && tag.release == record.id => {
                Some(tag.at)
            }
            _ => None,
        })
    }
}
