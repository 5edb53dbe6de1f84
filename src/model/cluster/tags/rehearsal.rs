//! The tags with which a rehearsal finds out how many a droplet can have.

use jiff::Timestamp;

use super::fields::parse_unix_seconds;
use crate::model::cluster::ClusterSpec;

pub(super) const START: &str = "dropscale-rehearsal-fill:";

/// One of the tags that fill the clone of a rehearsal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FillTag {
    /// From when the rehearsal no longer needs the tag, so that any machine may delete it.
    pub until: Timestamp,
    pub number: usize,
}

impl FillTag {
    pub(super) fn from_fields(fields: &str) -> Option<Self> {
        let (until, number) = fields.split_once(':')?;
        Some(Self { until: parse_unix_seconds(until)?, number: number.parse().ok()? })
    }

    pub(super) fn tag(self, prefix: &str) -> String {
        format!("{START}{prefix}:{}:{}", self.until.as_second(), self.number)
    }
}

impl ClusterSpec {
    pub(crate) fn fill_tag(&self, until: Timestamp, number: usize) -> String {
        FillTag { until, number }.tag(&self.clone_prefix)
    }
}
