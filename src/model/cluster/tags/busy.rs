//! The tag of a release that no longer waits for less load.

use jiff::Timestamp;

use super::tag::{Tag, TagValue};
use crate::model::cluster::{ClusterSpec, Observation};

pub(super) const START: &str = "dropscale-busy:";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BusyRelease {
    /// The number with which the release began.
    pub release: u32,
    pub at: Timestamp,
}

impl BusyRelease {
    pub fn parse(prefix: &str, tag: &str) -> Option<Self> {
        if let TagValue::BusyRelease(busy) = Tag::of(prefix, tag)?.value {
            Some(busy)
        } else {
            None
        }
    }

    pub fn tag(self, prefix: &str) -> String {
        format!("{START}{prefix}:{}:{}", self.release, self.at.as_second())
    }
}

impl Observation {
    /// Returns those on the base droplet, including what earlier releases have left.
    pub(crate) fn busy_releases(&self, spec: &ClusterSpec) -> impl Iterator<Item = BusyRelease> {
        let tags = self.base_member().into_iter().flat_map(|base| &base.droplet.tags);
        tags.filter_map(|tag| BusyRelease::parse(&spec.clone_prefix, tag))
    }
}
