//! The machines that scale a cluster. Each keeps one tag on the base droplet, so that all others
//! know about it. Earlier releases ignore the tag.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
use serde::Serialize;

use super::fields::{host_label, parse_unix_seconds};
use crate::model::cluster::{Tag, TagValue, elapsed};

/// The tag by which a machine shows that it scales a cluster, or has stopped.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct ScalerHeartbeat {
    /// When it was last seen, by the server's clock.
    pub at: Timestamp,
    /// False if it has stopped.
    pub is_on: bool,
    /// The minimum droplet count that the machine uses.
    pub min: usize,
    /// The maximum droplet count that the machine uses.
    pub max: usize,
    pub host: String,
}

impl ScalerHeartbeat {
    /// How often a machine renews its tag.
    pub(crate) const INTERVAL: Duration = Duration::from_mins(20);
    /// A machine that has not renewed its tag for this long has died.
    pub(crate) const EXPIRY: Duration = Duration::from_mins(45);

    /// The heartbeat of the machine with this name.
    pub fn new(at: Timestamp, is_on: bool, (min, max): (usize, usize), host: &str) -> Self {
        let at = Timestamp::from_second(at.as_second()).unwrap_or(at);
        Self { at, is_on, min, max, host: host_label(host) }
    }

    /// Parses a tag that belongs to this clone prefix.
    pub fn parse(prefix: &str, tag: &str) -> Option<Self> {
        if let TagValue::ScalerHeartbeat(heartbeat) = Tag::of(prefix, tag)?.value {
            Some(heartbeat)
        } else {
            None
        }
    }

    pub(super) fn from_fields(fields: &str) -> Option<Self> {
        let mut parts = fields.split(':');
        let at = parse_unix_seconds(parts.next()?)?;
        let is_on = match parts.next()? {
            "on" => true,
            "off" => false,
            _ => return None,
        };
        let min = parts.next()?.parse().ok()?;
        let max = parts.next()?.parse().ok()?;
        let host = parts.next()?.to_owned();
        parts.next().is_none().then_some(Self { at, is_on, min, max, host })
    }

    pub fn tag(&self, prefix: &str) -> String {
        let Self { at, is_on, min, max, host } = self;
        let state = if *is_on { "on" } else { "off" };
        format!("dropscale-seen:{prefix}:{}:{state}:{min}:{max}:{host}", at.as_second())
    }

    /// Returns true if the machine scales the cluster.
    pub(crate) fn is_alive(&self, now: Timestamp) -> bool {
        self.is_on && elapsed(self.at, now) < Self::EXPIRY
    }

    /// Returns true for a tag of the machine with this name.
    pub(crate) fn is_of(&self, host: &str) -> bool {
        self.host == host_label(host)
    }

    /// Returns the machine that scales the cluster: of several, the one that was seen last.
    pub(crate) fn last_alive<'a>(
        oldest_first: impl DoubleEndedIterator<Item = &'a Self>,
        now: Timestamp,
    ) -> Option<&'a Self> {
        // Only a machine's newest tag counts, because it can stop without deleting the previous
        // one.
        let mut hosts = BTreeSet::new();
        for heartbeat in oldest_first.rev() {
            let is_newest_of_host = hosts.insert(&heartbeat.host);
            if is_newest_of_host && heartbeat.is_alive(now) {
                return Some(heartbeat);
            }
        }
        None
    }

    /// Returns true if no new tag is needed, because the other heartbeat is equal and recent
    /// enough.
    pub(crate) fn is_covered_by(&self, other: &Self) -> bool {
        let is_recent = elapsed(other.at, self.at) < Self::INTERVAL;
        (is_recent || !self.is_on) && Self { at: other.at, ..self.clone() } == *other
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_is_known_by_its_tag() {
        let at = |second: i64| Timestamp::from_second(1_763_935_200 + second).unwrap();
        let heartbeat = ScalerHeartbeat::new(at(0), true, (2, 12), "Bastion_2.example.com");
        let tag = heartbeat.tag("web");
        assert_eq!(tag, "dropscale-seen:web:1763935200:on:2:12:bastion2");
        assert_eq!(ScalerHeartbeat::parse("web", &tag), Some(heartbeat.clone()));
        assert_eq!(
            (
                ScalerHeartbeat::parse("we", &tag),
                ScalerHeartbeat::parse("web", &format!("{tag}:x"))
            ),
            (None, None)
        );
        assert!(heartbeat.is_alive(at(2_000)) && !heartbeat.is_alive(at(2_700)));
        let later = |second, is_on| ScalerHeartbeat { at: at(second), is_on, ..heartbeat.clone() };
        assert!(later(1_000, true).is_covered_by(&heartbeat));
        assert!(!later(1_200, true).is_covered_by(&heartbeat), "it is renewed");
        assert!(!later(1, false).is_covered_by(&heartbeat), "it has stopped");
        assert!(
            later(90_000, false).is_covered_by(&later(1, false)),
            "what has stopped is not renewed"
        );
    }
}
