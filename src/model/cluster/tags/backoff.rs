//! How long autoscaling waits after a failed addition, and a release after a failed step. The wait
//! is a tag on the base droplet, so that every controller respects it.

use std::time::Duration;

use jiff::Timestamp;
use serde::Serialize;
use strum::VariantArray;

use super::fields::parse_unix_seconds;
use super::tag::OF_RELEASE;
use crate::model::cluster::{Tag, TagValue, Timing, elapsed};
use crate::util::amount::plural;

/// The kind of failure of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, VariantArray)]
#[serde(rename_all = "snake_case")]
pub enum FailureClass {
    /// The clone did not become active in time, disappeared, or could not be prepared.
    Boot,
    /// The clone did not become healthy in time.
    Health,
    /// The load balancer did not add or remove the clone.
    Attach,
    /// The account's droplet limit is reached.
    Limit,
    /// DigitalOcean rejected the request, for example because of the size.
    Refused,
    /// The droplet was changed manually, so it was left alone.
    Changed,
    /// The API is unreachable, overloaded or sent an unusable answer.
    Api,
}

impl FailureClass {
    /// Its name in the backoff tag.
    pub fn word(self) -> &'static str {
        match self {
            Self::Boot => "boot",
            Self::Health => "health",
            Self::Attach => "attach",
            Self::Limit => "limit",
            Self::Refused => "refused",
            Self::Changed => "changed",
            Self::Api => "api",
        }
    }

    pub(super) fn from_word(word: &str) -> Option<Self> {
        Self::VARIANTS.iter().copied().find(|class| class.word() == word)
    }

    /// Describes it in a few words.
    pub fn describe(self) -> &'static str {
        match self {
            Self::Boot => "the new clone failed to boot or to be prepared",
            Self::Health => "the new clone did not become healthy",
            Self::Attach => "the load balancer did not accept the change",
            Self::Limit => "the account's droplet limit is reached",
            Self::Refused => "DigitalOcean rejected the request",
            Self::Changed => "the droplet was changed during the operation",
            Self::Api => "the API failed",
        }
    }

    /// Says what failed, how often in a row, and when the next attempt follows.
    pub(crate) fn next_try(self, failures: u32, when: &str) -> String {
        format!(
            "{}, {} in a row: next try {when}",
            self.describe(),
            plural(failures as usize, "failure")
        )
    }
}

/// Delays automatic operations after failed ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Backoff {
    /// The earliest time of the next try, by the server's clock.
    pub until: Timestamp,
    /// How many operations failed in a row, at least 1.
    pub failures: u32,
    /// The reason for the last failure.
    pub class: FailureClass,
}

impl Backoff {
    /// After this many failures in a row, a fault is not expected to end by itself.
    pub(crate) const LASTING_FAILURES: u32 = 3;

    /// The backoff after this many failures in a row, the last of them now. It doubles with each
    /// failure.
    pub(crate) fn after(
        class: FailureClass,
        failures: u32,
        now: Timestamp,
        timing: &Timing,
    ) -> Self {
        let factor = 2_u32.saturating_pow(failures.saturating_sub(1).min(16));
        let wait = timing.backoff.saturating_mul(factor).min(timing.backoff_max);
        Self { until: now.checked_add(wait).unwrap_or(now), failures, class }
    }

    /// Parses a tag that belongs to this clone prefix. Ignores what other versions append.
    pub fn parse(prefix: &str, tag: &str) -> Option<Self> {
        let tag = Tag::parse(tag)?;
        match tag.value {
            TagValue::Backoff(backoff) if tag.prefix == Some(prefix) => Some(backoff),
            TagValue::ReleaseBackoff(backoff) if tag.prefix == prefix.strip_suffix(OF_RELEASE) => {
                Some(backoff)
            }
            _ => None,
        }
    }

    pub(super) fn from_fields(fields: &str) -> Option<Self> {
        let mut parts = fields.split(':');
        let until = parse_unix_seconds(parts.next()?)?;
        let failures = parts.next()?.parse().ok()?;
        let class = FailureClass::from_word(parts.next()?)?;
        Some(Self { until, failures, class })
    }

    pub fn tag(&self, prefix: &str) -> String {
        format!(
            "dropscale:backoff:{prefix}:{}:{}:{}",
            self.until.as_second(),
            self.failures,
            self.class.word()
        )
    }

    /// Returns true if it ends later than the longest backoff can, give or take the difference of
    /// two clocks. Version `2f7c62e` waited for up to an hour.
    pub(crate) fn ends_too_late(&self, now: Timestamp, longest: Duration) -> bool {
        elapsed(now, self.until) > longest.max(Duration::from_secs(3600)) + Duration::from_secs(60)
    }

    pub fn remaining(&self, now: Timestamp) -> Option<Duration> {
        let left = elapsed(now, self.until);
        if left.is_zero() { None } else { Some(left) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp::UNIX_EPOCH;

    #[test]
    fn the_backoff_doubles_up_to_15_minutes() {
        for &class in FailureClass::VARIANTS {
            let wait = |failures| {
                Backoff::after(class, failures, NOW, &Timing::default())
                    .remaining(NOW)
                    .unwrap()
                    .as_secs()
            };
            assert_eq!(
                [1, 2, 3, 4, 5, u32::MAX].map(wait),
                [60, 120, 240, 480, 900, 900],
                "{class:?}"
            );
        }
    }

    #[test]
    fn tags_are_parsed_back() {
        let backoff = Backoff::after(FailureClass::Limit, 3, NOW, &Timing::default());
        let tag = backoff.tag("web");
        assert!(tag.bytes().all(|b| b.is_ascii_alphanumeric() || b"_-:".contains(&b)), "{tag}");
        assert_eq!(Backoff::parse("web", &tag), Some(backoff));
        assert_eq!(
            Backoff::parse("web", &format!("{tag}:0000beef")),
            Some(backoff),
            "written by an earlier version"
        );
        assert_eq!(Backoff::parse("web2", &tag), None);
        for tag in ["5:1", "5:1:odd", "5:-1:boot", ":1:boot"] {
            assert_eq!(
                Backoff::parse("web", &format!("dropscale:backoff:web:{tag}")),
                None,
                "{tag}"
            );
        }
    }
}
