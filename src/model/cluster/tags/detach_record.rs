//! The time at which a person has taken a droplet out. Earlier errors may have been that droplet's,
//! so autoscaling ignores them. The tag is on the base droplet, because the detached droplet may
//! soon be gone. Earlier releases ignore the tag.

use std::time::Duration;

use jiff::Timestamp;

use super::fields::parse_unix_seconds;
use crate::model::cluster::{ClusterSpec, Observation, Tag, TagValue, elapsed, last};

/// How many of these tags are kept. A script can take out many droplets in a row.
const MAX_TAGS: usize = 5;

const BASE_SUFFIX: &str = ":base";

/// The tag that `detach` leaves on the base droplet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DetachRecord {
    pub at: Timestamp,
    /// Whether it is known that the droplet was the base droplet.
    pub is_of_base: bool,
}

impl DetachRecord {
    /// How long the tag applies, which is as far back as responses are read.
    const LIFETIME: Duration = Duration::from_hours(12);

    /// How far in the future a tag may be dated. A later one would delay additions until then.
    const CLOCK_TOLERANCE: Duration = Duration::from_secs(60);

    pub(super) fn from_fields(fields: &str) -> Option<Self> {
        let time = fields.strip_suffix(BASE_SUFFIX);
        Some(Self { at: parse_unix_seconds(time.unwrap_or(fields))?, is_of_base: time.is_some() })
    }

    pub fn tag(self, prefix: &str) -> String {
        let suffix = if self.is_of_base { BASE_SUFFIX } else { "" };
        format!("dropscale-out:{prefix}:{}{suffix}", self.at.as_second())
    }

    pub(super) fn until(self) -> Timestamp {
        self.at.checked_add(Self::LIFETIME).unwrap_or(self.at)
    }

    fn applies(self, now: Timestamp) -> bool {
        now < self.until() && elapsed(now, self.at) <= Self::CLOCK_TOLERANCE
    }
}

impl Observation {
    /// Returns the times at which droplets were taken out and that still apply, the newest last.
    pub(crate) fn detach_records(&self, spec: &ClusterSpec) -> Vec<DetachRecord> {
        let mut records = self.all_detach_records(spec);
        records.retain(|record| record.applies(self.at));
        records.sort_by_key(|record| record.at);
        last(&records, MAX_TAGS).to_vec()
    }

    pub(crate) fn obsolete_detach_tags(&self, spec: &ClusterSpec) -> Vec<String> {
        let current = self.detach_records(spec);
        let obsolete = self.all_detach_records(spec).into_iter().filter(|it| !current.contains(it));
        obsolete.map(|record| record.tag(&spec.clone_prefix)).collect()
    }

    fn all_detach_records(&self, spec: &ClusterSpec) -> Vec<DetachRecord> {
        let tags = self.base_member().into_iter().flat_map(|base| &base.droplet.tags);
        let records = tags.filter_map(|tag| match Tag::of(&spec.clone_prefix, tag)?.value {
            TagValue::DetachRecord(record) => Some(record),
            _ => None,
        });
        records.collect()
    }
}
