//! The tags that dropscale writes. They say which droplets are ours, and record unfinished work before it starts, so that
//! any machine can finish it after a crash. Tags may contain letters, digits, `_`, `-` and `:`, at most 255 characters.
//! A prefix may contain `-`, but no `:`, and only digits follow the last `-` of a marker. So a tag belongs to one prefix only.
//!
//! `docs/tags.md` lists them all.
//!
//! Versions can manage a cluster together as long as they understand each other's tags. A version changes nothing while it sees a
//! `dropscale:` tag that it cannot read. So a later version that locks or operates differently must use new forms of tags,
//! and must still respect the existing ones. [`super::legacy`] has the tags that only version `2f7c62e` wrote. It reads a lock only if
//! hexadecimal digits follow the time, so the host's name is written as such. Version `b6bcf51` separated the host by `:`.

use std::fmt;
use std::time::Duration;

use jiff::Timestamp;
use serde::Serialize;

use super::legacy::LEAVING;
use super::limits::TemporaryLimits;
use super::presence::SEEN;
use super::scalings::LOG;
use crate::cluster::releases::record::RECORD;
use crate::cluster::releases::release::{REPLACES, RETIRED_TAG, parse_releasing};
use crate::cluster::{Backoff, DropletId, elapsed};

/// The most characters that DigitalOcean accepts in a tag.
pub(crate) const MAX_TAG_LENGTH: usize = 255;

/// The start of the tag by which a load balancer from `init` selects droplets. The cluster's tag follows.
pub(crate) const SERVING: &str = "dropscale-serving:";

/// A droplet with this tag is outside the load balancer for a command, and has to be put back.
pub(crate) const ROLLING_TAG: &str = "dropscale-rolling";

/// The drain command of this clone failed when it last ran.
pub(crate) const DRAIN_FAILED_TAG: &str = "dropscale-drain-failed";

/// The clone of a rehearsal gets it, to measure how soon it appears.
pub(crate) const REHEARSAL_TAG: &str = "dropscale-rehearsal";

/// The start of the tag that a clone gets before the last check of its removal.
const LAST_CHECK: &str = "dropscale-check:";

/// A droplet with this tag is never removed.
pub const PROTECT_TAG: &str = "dropscale:protect";

/// A clone with this tag was taken out of the load balancer by a person, and is protected until it is put back. Earlier releases ignore it.
pub const DETACHED_TAG: &str = "dropscale-detached";

/// Returns true for the tags in which dropscale and `scale.go` store their state. Users must not choose them for a cluster.
#[must_use]
pub fn is_reserved_tag(tag: &str) -> bool {
    let starts = ["dropscale:", "dropscale-release:", RECORD, REPLACES, SERVING, SEEN, LOG, LAST_CHECK, "scaling-"];
    starts.iter().any(|start| tag.starts_with(start))
        || [DETACHED_TAG, DRAIN_FAILED_TAG, REHEARSAL_TAG, RETIRED_TAG, ROLLING_TAG].contains(&tag)
}

/// The tag of the clones that dropscale created for a cluster. It is set in the create request and never removed.
#[must_use]
pub fn ownership_tag(cluster_tag: &str, clone_prefix: &str) -> String {
    format!("dropscale:clone:{cluster_tag}:{clone_prefix}")
}

/// The longest name of a machine in a tag.
const MAX_HOST: usize = 40;

/// Returns the name of a machine without its domain, and with the characters that every tag allows.
pub(crate) fn host_label(name: &str) -> String {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == '-';
    let host: String = name.chars().take_while(|c| *c != '.').filter(|c| is_allowed(*c)).take(MAX_HOST).collect();
    host.to_ascii_lowercase()
}

/// Returns the tag of the cluster to which a droplet with this ownership tag belongs.
#[must_use]
pub fn owning_cluster(tag: &str) -> Option<&str> {
    Some(tag.strip_prefix("dropscale:clone:")?.rsplit_once(':')?.0)
}

/// The tag of a droplet that `init` has powered off and must power on again.
#[must_use]
pub fn power_on_tag(droplet: DropletId) -> String {
    format!("dropscale:power-on:{droplet}")
}

/// Returns true if a later version may have written this tag, because this one cannot read it.
#[must_use]
pub fn is_unknown_tag(tag: &str) -> bool {
    let prefix = tag.split(':').nth(2).unwrap_or_default();
    let is_known = tag == PROTECT_TAG
        || owning_cluster(tag).is_some()
        || tag.starts_with(LEAVING)
        || OperationTag::parse_pending(tag).is_some()
        || OperationTag::parse_draining(tag).is_some()
        || OperationTag::parse_finishing(tag).is_some()
        || Lock::parse(prefix, tag).is_some()
        || Backoff::parse(prefix, tag).is_some()
        || Pause::parse(prefix, tag).is_some()
        || TemporaryLimits::parse(prefix, tag).is_some()
        || parse_releasing(prefix, tag).is_some()
        || prefix.parse().is_ok_and(|id| tag == power_on_tag(DropletId(id)));
    tag.starts_with("dropscale:") && !is_known
}

/// Parses a Unix timestamp in seconds.
pub(crate) fn parse_unix_seconds(text: &str) -> Option<Timestamp> {
    if text.is_empty() || !text.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    Timestamp::from_second(text.parse().ok()?).ok()
}

/// Parses text that is written as two hexadecimal digits for each byte.
fn parse_hexadecimal(digits: &str) -> Option<String> {
    let bytes = (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok());
    String::from_utf8(bytes.collect::<Option<_>>()?).ok()
}

/// The random id of an operation: 16 hexadecimal digits.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize)]
#[serde(transparent)]
pub struct Nonce(String);

impl Nonce {
    /// The length of an operation's nonce. Those of its clones are longer.
    pub(super) const DIGITS: usize = 16;

    /// The nonce for this number.
    #[must_use]
    pub fn new(number: u64) -> Self {
        Self(format!("{number:016x}"))
    }

    /// Returns true if it is the nonce of an operation, and not that of one of its clones.
    #[must_use]
    pub fn is_of_operation(&self) -> bool {
        self.0.len() == Self::DIGITS
    }

    /// The nonce in the tag of a clone. It starts with that of the operation, which is also in the lock.
    #[must_use]
    pub fn for_clone(&self, index: usize) -> Self {
        Self(format!("{}{index:02x}", self.0))
    }

    fn parse(text: &str) -> Option<Self> {
        (!text.is_empty() && text.bytes().all(|b| b.is_ascii_hexdigit())).then(|| Self(text.to_owned()))
    }
}

impl fmt::Display for Nonce {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

/// The marker of `scale.go`, which starts the cooldown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Marker {
    /// The time of the scaling.
    pub at: Timestamp,
}

impl Marker {
    /// Parses a tag that belongs to this clone prefix.
    #[must_use]
    pub fn parse(prefix: &str, tag: &str) -> Option<Self> {
        let at = parse_unix_seconds(tag.strip_prefix("scaling-")?.strip_prefix(prefix)?.strip_prefix('-')?)?;
        Some(Self { at })
    }

    /// The tag of this marker.
    #[must_use]
    pub fn tag(self, prefix: &str) -> String {
        format!("scaling-{prefix}-{}", self.at.as_second())
    }

    /// Returns true if it is dated in the future by more than clocks may differ. Such a marker is ignored.
    #[must_use]
    pub fn is_in_future(self, now: Timestamp) -> bool {
        elapsed(now, self.at) > Duration::from_secs(60)
    }

    /// The rest of the cooldown, or `None` if it is over.
    #[must_use]
    pub fn remaining(self, now: Timestamp, interval: Duration) -> Option<Duration> {
        if self.is_in_future(now) {
            return None;
        }
        interval.checked_sub(elapsed(self.at, now)).filter(|left| !left.is_zero())
    }
}

/// The lock on a cluster: only its holder operates on it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Lock {
    /// The time of writing, by the server's clock.
    pub at: Timestamp,
    /// The operation that holds it.
    pub nonce: Nonce,
    /// The machine that the operation runs on, if known. Without its domain, and with the characters that tags allow.
    pub host: Option<String>,
    /// The host as it stands in the tag. Its form depends on the release.
    #[serde(skip)]
    suffix: String,
}

impl Lock {
    /// A lock of an unknown machine.
    #[must_use]
    pub fn new(at: Timestamp, nonce: Nonce) -> Self {
        Self { at, nonce, host: None, suffix: String::new() }
    }

    /// Adds the name of the machine.
    #[must_use]
    pub fn with_host(self, name: &str) -> Self {
        let host = host_label(name);
        let digits = host.bytes().flat_map(|byte| [byte >> 4, byte & 15]);
        let suffix = digits.filter_map(|digit| char::from_digit(digit.into(), 16)).collect();
        Self { host: Some(host).filter(|host| !host.is_empty()), suffix, ..self }
    }

    /// The same lock with a new time.
    #[must_use]
    pub fn renewed(self, at: Timestamp) -> Self {
        Self { at, ..self }
    }

    /// The time until a lock expires unless it is renewed. All controllers must agree on it. It is several times longer than the
    /// slowest request with all its retries.
    pub const LEASE: Duration = Duration::from_secs(300);

    /// Parses a tag that belongs to this clone prefix.
    #[must_use]
    pub fn parse(prefix: &str, tag: &str) -> Option<Self> {
        let rest = tag.strip_prefix("dropscale:claim:")?.strip_prefix(prefix)?.strip_prefix(':')?;
        let (at, holder) = rest.split_once(':')?;
        let (nonce, suffix) = holder.split_at_checked(Nonce::DIGITS).unwrap_or((holder, ""));
        let host = match suffix.strip_prefix(':') {
            Some(host) if host.contains(':') => return None,
            Some(host) => Some(host.to_owned()),
            None if suffix.is_empty() => None,
            None => Some(parse_hexadecimal(suffix)?),
        };
        Some(Self { at: parse_unix_seconds(at)?, nonce: Nonce::parse(nonce)?, host, suffix: suffix.to_owned() })
    }

    /// The tag of this lock.
    #[must_use]
    pub fn tag(&self, prefix: &str) -> String {
        format!("dropscale:claim:{prefix}:{}:{}{}", self.at.as_second(), self.nonce, self.suffix)
    }

    /// Returns true if it has expired, or is dated in the future by more than clocks may differ.
    #[must_use]
    pub fn is_expired(&self, now: Timestamp) -> bool {
        elapsed(self.at, now) > Self::LEASE || elapsed(now, self.at) > Duration::from_secs(60)
    }
}

/// A pause of autoscaling, which every machine respects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Pause {
    /// The end of the pause.
    pub until: Timestamp,
}

impl Pause {
    /// Parses a tag that belongs to this clone prefix.
    #[must_use]
    pub fn parse(prefix: &str, tag: &str) -> Option<Self> {
        let until = tag.strip_prefix("dropscale:pause:")?.strip_prefix(prefix)?.strip_prefix(':')?;
        Some(Self { until: parse_unix_seconds(until)? })
    }

    /// The tag of this pause.
    #[must_use]
    pub fn tag(self, prefix: &str) -> String {
        format!("dropscale:pause:{prefix}:{}", self.until.as_second())
    }
}

/// The operation that adds or removes a clone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct OperationTag {
    /// The start of the operation, by the server's clock.
    pub at: Timestamp,
    /// The operation's id, as in its lock.
    pub nonce: Nonce,
}

impl OperationTag {
    /// Stands in a plan for the tag that the operation will have.
    pub(crate) fn placeholder(at: Timestamp) -> Self {
        Self { at, nonce: Nonce::new(0) }
    }

    /// Parses the tag of a clone that is being added.
    #[must_use]
    pub fn parse_pending(tag: &str) -> Option<Self> {
        tag.strip_prefix("dropscale:pending:").and_then(Self::parse).or_else(|| Self::parse_adding(tag))
    }

    /// Parses the tag of a clone whose creation takes longer than an operation waits.
    #[must_use]
    pub fn parse_adding(tag: &str) -> Option<Self> {
        Self::parse(tag.strip_prefix("dropscale:adding:")?)
    }

    /// Parses the tag of a clone that is being removed.
    #[must_use]
    pub fn parse_draining(tag: &str) -> Option<Self> {
        Self::parse(tag.strip_prefix("dropscale:draining:")?)
    }

    /// Parses the tag of a clone that finishes its jobs before it is removed.
    pub(crate) fn parse_finishing(tag: &str) -> Option<Self> {
        Self::parse(tag.strip_prefix("dropscale:finishing:")?)
    }

    /// The tag of a clone that finishes its jobs. Earlier versions would remove one with a draining tag at once.
    pub(crate) fn finishing(&self) -> String {
        format!("dropscale:finishing:{}:{}", self.at.as_second(), self.nonce)
    }

    /// The tag that proves that a response about a clone is current. It means nothing to other operations.
    pub(crate) fn last_check(&self) -> String {
        format!("{LAST_CHECK}{}:{}", self.at.as_second(), self.nonce)
    }

    pub(crate) fn parse_last_check(tag: &str) -> Option<Self> {
        Self::parse(tag.strip_prefix(LAST_CHECK)?)
    }

    /// Returns true for the tag of a clone that is being added or removed.
    #[must_use]
    pub fn is_unfinished(tag: &str) -> bool {
        Self::parse_pending(tag).or_else(|| Self::parse_draining(tag)).or_else(|| Self::parse_finishing(tag)).is_some()
    }

    /// Parses `<unix>:<nonce>`. It is marked cold because each frame checks every tag, and few have the right prefix.
    #[cold]
    fn parse(rest: &str) -> Option<Self> {
        let (at, nonce) = rest.split_once(':')?;
        Some(Self { at: parse_unix_seconds(at)?, nonce: Nonce::parse(nonce)? })
    }

    /// The tag of a clone that is being added.
    #[must_use]
    pub fn pending(&self) -> String {
        format!("dropscale:pending:{}:{}", self.at.as_second(), self.nonce)
    }

    /// The tag of a clone whose creation takes longer than an operation waits. Version `2f7c62e` would remove such a clone unless it
    /// is protected, and `b6bcf51` does nothing while it sees this tag.
    #[must_use]
    pub fn adding(&self) -> String {
        format!("dropscale:adding:{}:{}", self.at.as_second(), self.nonce)
    }

    /// The tag of a clone that is being removed.
    #[must_use]
    pub fn draining(&self) -> String {
        format!("dropscale:draining:{}:{}", self.at.as_second(), self.nonce)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::cluster::FailureClass;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    #[test]
    fn every_tag_is_valid_and_can_be_parsed() {
        let nonce = Nonce::new(0xdead_beef);
        let lock = Lock::new(at(1_763_935_200), nonce.clone());
        let operation = OperationTag { at: at(1_763_935_200), nonce };
        let marker = Marker { at: at(1_763_935_200) };
        assert_eq!(Marker::parse("web", &marker.tag("web")), Some(marker));
        assert_eq!(Lock::parse("web", &lock.tag("web")), Some(lock.clone()));
        assert_eq!(OperationTag::parse_pending(&operation.pending()), Some(operation.clone()));
        assert_eq!(OperationTag::parse_pending(&operation.adding()), Some(operation.clone()));
        assert_eq!(OperationTag::parse_draining(&operation.draining()), Some(operation.clone()));
        let pause = Pause { until: at(1_763_935_200) };
        assert_eq!(Pause::parse("web", &pause.tag("web")), Some(pause));
        let operations = [operation.pending(), operation.adding(), operation.draining()];
        for tag in operations.into_iter().chain([marker.tag("web"), lock.tag("web"), pause.tag("web")]) {
            assert!(tag.len() <= 255);
            assert!(tag.bytes().all(|b| b.is_ascii_alphanumeric() || b"_-:".contains(&b)), "{tag}");
            assert!(!is_unknown_tag(&tag), "{tag}");
        }
    }

    #[test]
    fn only_tags_that_this_version_cannot_read_are_unknown() {
        let backoff = Backoff { until: at(5), failures: 1, class: FailureClass::Api };
        for known in [
            PROTECT_TAG,
            &power_on_tag(DropletId(7)),
            &ownership_tag("a:b", "web-"),
            &backoff.tag("web"),
            "dropscale:leaving:web",
            "web",
            "scaling-web-soon",
        ] {
            assert!(!is_unknown_tag(known), "{known}");
        }
        for unknown in
            ["protect:1763935200", "claim:web:1763935200:00:host:shared", "pending:soon", "replace:5:00", "x"]
        {
            assert!(is_unknown_tag(&format!("dropscale:{unknown}")), "{unknown}");
        }
    }

    #[test]
    fn a_lock_names_its_machine() {
        let lock = Lock::new(at(1_763_935_200), Nonce::new(1));
        let named = lock.clone().with_host("Bastion_1.example.com");
        assert_eq!(named.tag("web"), "dropscale:claim:web:1763935200:000000000000000162617374696f6e31");
        assert_eq!(Lock::parse("web", &named.tag("web")), Some(named));
        assert_eq!(lock.clone().with_host("…").host, None);
        assert!(lock.with_host(&"a".repeat(300)).tag(&"w".repeat(40)).len() < 200);
    }

    #[test]
    fn locks_of_earlier_releases_keep_their_form() {
        for (host, suffix) in [(None, ""), (Some("bastion-1"), ":bastion-1")] {
            let tag = format!("dropscale:claim:web:1763935200:476ba9be24b2df3e{suffix}");
            let lock = Lock::parse("web", &tag).unwrap();
            assert_eq!((lock.host.as_deref(), lock.tag("web")), (host, tag));
        }
        for suffix in ["zz", "6", "ff", ":a:b"] {
            assert_eq!(
                Lock::parse("web", &format!("dropscale:claim:web:5:476ba9be24b2df3e{suffix}")),
                None,
                "{suffix}"
            );
        }
    }

    #[test]
    fn tags_of_another_prefix_are_ignored() {
        assert_eq!(Marker::parse("web", "scaling-web2-1763935200"), None);
        assert_eq!(Marker::parse("web", "scaling-web-"), None);
        assert_eq!(Marker::parse("web", "scaling-web-soon"), None);
        assert_eq!(Marker::parse("web", "scaling-web--5"), None);
        assert_eq!(Lock::parse("web", "dropscale:claim:web2:1763935200:00"), None);
    }

    proptest! {
        /// The prefixes are short and similar, so that one is often the start of the other.
        #[test]
        fn a_tag_belongs_to_one_prefix_only(
            own in "[a1][a1-]{0,3}",
            other in "[a1][a1-]{0,3}",
            second in prop_oneof![0..12_i64, 1_111_111_111..1_111_111_122_i64],
        ) {
            prop_assume!(own != other);
            let (at, nonce) = (at(second), Nonce::new(0x1111));
            let lock = Lock::new(at, nonce).with_host(&other);
            let backoff = Backoff { until: at, failures: 1, class: FailureClass::Api };
            prop_assert_eq!(Marker::parse(&own, &Marker { at }.tag(&own)), Some(Marker { at }));
            prop_assert_eq!(Marker::parse(&other, &Marker { at }.tag(&own)), None);
            prop_assert_eq!(Lock::parse(&own, &lock.tag(&own)), Some(lock.clone()));
            prop_assert_eq!(Lock::parse(&other, &lock.tag(&own)), None);
            prop_assert_eq!(Backoff::parse(&own, &backoff.tag(&own)), Some(backoff));
            prop_assert_eq!(Backoff::parse(&other, &backoff.tag(&own)), None);
            prop_assert_eq!(Pause::parse(&own, &Pause { until: at }.tag(&own)), Some(Pause { until: at }));
            prop_assert_eq!(Pause::parse(&other, &Pause { until: at }.tag(&own)), None);
        }

        #[test]
        fn an_ownership_tag_belongs_to_one_cluster_only(
            own in ("[a1:-]{1,4}", "[a1][a1-]{0,3}"),
            other in ("[a1:-]{1,4}", "[a1][a1-]{0,3}"),
        ) {
            prop_assume!(own != other);
            let tag = ownership_tag(&own.0, &own.1);
            prop_assert_eq!(owning_cluster(&tag), Some(own.0.as_str()));
            prop_assert_ne!(tag, ownership_tag(&other.0, &other.1));
        }
    }

    #[test]
    fn a_marker_in_the_future_is_ignored() {
        let interval = Duration::from_secs(120);
        let now = at(1_000_000);
        assert_eq!(Marker { at: at(1_000_000 - 20) }.remaining(now, interval), Some(Duration::from_secs(100)));
        assert_eq!(Marker { at: at(1_000_000 - 120) }.remaining(now, interval), None);
        assert_eq!(Marker { at: at(1_000_000 + 3600) }.remaining(now, interval), None);
        assert_eq!(Marker { at: at(1_000_000 + 5) }.remaining(now, interval), Some(interval));
    }
}
