//! The times for which autoscaling waits: the cooldown after a scaling, and a pause.

use std::time::Duration;

use jiff::Timestamp;
use serde::Serialize;

use crate::model::cluster::{Tag, TagValue, elapsed};

/// The tag that starts the cooldown. `scale.go` writes and reads it too.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct CooldownTag {
    /// The time of the scaling.
    pub at: Timestamp,
}

impl CooldownTag {
    /// Parses a tag that belongs to this clone prefix.
    pub fn parse(prefix: &str, tag: &str) -> Option<Self> {
        if let TagValue::CooldownTag(cooldown_tag) = Tag::of(prefix, tag)?.value {
            Some(cooldown_tag)
        } else {
            None
        }
    }

    pub fn tag(self, prefix: &str) -> String {
        format!("scaling-{prefix}-{}", self.at.as_second())
    }

    /// Returns true if it is dated in the future by more than clocks may differ. Such a cooldown
    /// tag is ignored.
    pub fn is_in_future(self, now: Timestamp) -> bool {
        elapsed(now, self.at) > Duration::from_secs(60)
    }

    /// The rest of the cooldown, or `None` if it is over.
    pub fn remaining(self, now: Timestamp, interval: Duration) -> Option<Duration> {
        if self.is_in_future(now) {
            return None;
        }
        interval.checked_sub(elapsed(self.at, now)).filter(|left| !left.is_zero())
    }
}

/// A pause of autoscaling, which every machine respects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Pause {
    pub until: Timestamp,
}

impl Pause {
    pub(crate) const LONGEST: Duration = Duration::from_hours(30 * 24);

    /// Parses a tag that belongs to this clone prefix.
    pub fn parse(prefix: &str, tag: &str) -> Option<Self> {
        if let TagValue::Pause(pause) = Tag::of(prefix, tag)?.value { Some(pause) } else { None }
    }

    pub fn tag(self, prefix: &str) -> String {
        format!("dropscale:pause:{prefix}:{}", self.until.as_second())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    #[test]
    fn a_cooldown_tag_in_the_future_is_ignored() {
        let interval = Duration::from_secs(120);
        let now = at(1_000_000);
        assert_eq!(
            CooldownTag { at: at(1_000_000 - 20) }.remaining(now, interval),
            Some(Duration::from_secs(100))
        );
        assert_eq!(CooldownTag { at: at(1_000_000 - 120) }.remaining(now, interval), None);
        assert_eq!(CooldownTag { at: at(1_000_000 + 3600) }.remaining(now, interval), None);
        assert_eq!(CooldownTag { at: at(1_000_000 + 5) }.remaining(now, interval), Some(interval));
    }
}
