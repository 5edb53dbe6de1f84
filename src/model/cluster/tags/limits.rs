//! Limits that a person has set for a while. They apply on every machine. Earlier releases cannot
//! read the tag and change nothing until it is gone, because they would undo the limits.

use std::time::Duration;

use jiff::Timestamp;

use super::fields::parse_unix_seconds;
use crate::model::cluster::{Tag, TagValue, elapsed};

/// Limits that end by themselves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TemporaryLimits {
    /// When they were set.
    pub at: Timestamp,
    /// When they end.
    pub until: Timestamp,
    /// The minimum, or 0 if it follows the schedule.
    pub min: usize,
    /// The maximum, or 0 if it follows the schedule.
    pub max: usize,
}

impl TemporaryLimits {
    /// The message for an end time that is in the past or too far away.
    pub(crate) const PERIOD: &'static str = "the limits must end within the next 90 days";

    /// The value of `min` or `max` that means that the schedule decides.
    pub(crate) const OPEN: usize = 0;

    /// Returns the minimum and the maximum, with these values for open ones.
    pub(crate) fn or(&self, min: usize, max: usize) -> (usize, usize) {
        let choose = |own, other| if own == Self::OPEN { other } else { own };
        (choose(self.min, min), choose(self.max, max))
    }

    /// Returns true if limits that are set now may end then.
    pub(crate) fn allows(now: Timestamp, until: Timestamp) -> bool {
        until > now && elapsed(now, until) <= Duration::from_hours(90 * 24)
    }

    /// Parses a tag that belongs to this clone prefix.
    pub fn parse(prefix: &str, tag: &str) -> Option<Self> {
        if let TagValue::Limits(limits) = Tag::of(prefix, tag)?.value { Some(limits) } else { None }
    }

    pub(super) fn from_fields(fields: &str) -> Option<Self> {
        let mut parts = fields.split(':');
        let at = parse_unix_seconds(parts.next()?)?;
        let until = parse_unix_seconds(parts.next()?)?;
        let count = |text: &str| if text.is_empty() { Some(Self::OPEN) } else { text.parse().ok() };
        let min = count(parts.next()?)?;
        let max = count(parts.next()?)?;

        let is_valid = parts.next().is_none() && (min <= max || max == Self::OPEN);
        is_valid.then_some(Self { at, until, min, max })
    }

    /// Parses the tags that belong to this clone prefix. The last limits count.
    pub fn parse_all<'a>(prefix: &str, tags: impl IntoIterator<Item = &'a String>) -> Vec<Self> {
        let mut limits: Vec<Self> =
            tags.into_iter().filter_map(|tag| Self::parse(prefix, tag)).collect();
        limits.sort();
        limits
    }

    pub fn tag(&self, prefix: &str) -> String {
        let Self { at, until, min, max } = *self;
        let [min, max] = [min, max]
            .map(|count| if count == Self::OPEN { String::new() } else { count.to_string() });
        format!("dropscale:limits:{prefix}:{}:{}:{min}:{max}", at.as_second(), until.as_second())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cluster::is_unknown_tag;

    #[test]
    fn limits_are_read_from_their_tag() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let limits =
            TemporaryLimits { at: at(1_763_935_200), until: at(1_764_000_000), min: 4, max: 20 };
        let tag = limits.tag("web");
        assert_eq!(tag, "dropscale:limits:web:1763935200:1764000000:4:20");
        assert_eq!(TemporaryLimits::parse("web", &tag), Some(limits));
        assert!(!is_unknown_tag(&tag));
        for other in [format!("{tag}:x"), tag.replace(":4:", ":40:"), tag.replace("web", "web2")] {
            assert_eq!(TemporaryLimits::parse("web", &other), None, "{other}");
        }
    }
}
