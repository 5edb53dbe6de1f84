//! The tag by which the base droplet says that clones need `clone.prepare`, and how long that
//! takes. `scaling::droplet::prepare` describes all tags of that hook, in order.

use std::time::Duration;

use super::tag::{Tag, TagValue};
use crate::model::cluster::{ClusterSpec, Observation};

pub(super) const START: &str = "dropscale:prepare:";

pub(crate) fn preparation_tag(prefix: &str, time: Duration) -> String {
    format!("{START}{prefix}:{}", time.as_secs())
}

/// Returns the clone prefix and the time in such a tag.
pub(crate) fn parse_preparation(text: &str) -> Option<(&str, Duration)> {
    if !text.starts_with(START) {
        return None;
    }
    let tag = Tag::parse(text)?;
    if let TagValue::Preparation(time) = tag.value { Some((tag.prefix?, time)) } else { None }
}

impl ClusterSpec {
    /// Returns those of a droplet's tags that say that the clones of this cluster are prepared.
    pub(crate) fn preparation_tags<'a>(
        &self,
        tags: &'a [String],
    ) -> impl Iterator<Item = &'a String> {
        tags.iter().filter(|tag| {
            parse_preparation(tag).is_some_and(|(prefix, _)| prefix == self.clone_prefix)
        })
    }
}

impl Observation {
    /// Returns the base droplet's tag if new clones have to be prepared.
    pub(crate) fn preparation_tag(&self, spec: &ClusterSpec) -> Option<&String> {
        spec.preparation_tags(&self.base_member()?.droplet.tags).next()
    }

    /// Returns how much later a new clone serves because it is prepared.
    pub(crate) fn preparation_time(&self) -> Duration {
        let tags = self.base_member().into_iter().flat_map(|base| &base.droplet.tags);
        tags.filter_map(|tag| parse_preparation(tag))
            .map(|(_, time)| time)
            .max()
            .unwrap_or_default()
    }
}
