//! The lock on a cluster. Version `2f7c62e` reads a lock only if hexadecimal digits follow the
//! time, so the host's name is written as such. Version `b6bcf51` separated the host by `:`.

use std::time::Duration;

use jiff::Timestamp;
use serde::Serialize;

use super::fields::{host_label, parse_unix_seconds};
use crate::model::cluster::{Nonce, Tag, TagValue, elapsed};

/// The lock on a cluster: only its holder operates on it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Lock {
    /// The time of writing, by the server's clock.
    pub at: Timestamp,
    /// The operation that holds it.
    pub nonce: Nonce,
    /// The machine that the operation runs on, if known. Without its domain, and with the
    /// characters that tags allow.
    pub host: Option<String>,
    /// The host as it stands in the tag. Its form depends on the release.
    #[serde(skip)]
    suffix: String,
}

impl Lock {
    /// A lock of an unknown machine.
    pub fn new(at: Timestamp, nonce: Nonce) -> Self {
        Self { at, nonce, host: None, suffix: String::new() }
    }

    /// Adds the name of the machine.
    #[must_use]
    pub fn with_host(self, name: &str) -> Self {
        let host = host_label(name);
        let digits = host.bytes().flat_map(|byte| [byte >> 4, byte & 15]);
        let suffix = digits.filter_map(|digit| char::from_digit(digit.into(), 16)).collect();
        let host = if host.is_empty() { None } else { Some(host) };
        Self { host, suffix, ..self }
    }

    /// The same lock with a new time.
    #[must_use]
    pub(crate) fn renewed(self, at: Timestamp) -> Self {
        Self { at, ..self }
    }

    /// The time until a lock expires unless it is renewed. All controllers must agree on it. It is
    /// several times longer than the slowest request with all its retries.
    pub const LEASE: Duration = Duration::from_secs(300);

    /// How long `detach`, or an operation whose lock is open, waits for the lock of another one.
    pub(crate) const LONGEST_WAIT: Duration = Duration::from_mins(30);

    /// Parses a tag that belongs to this clone prefix.
    pub fn parse(prefix: &str, tag: &str) -> Option<Self> {
        if let TagValue::Lock(lock) = Tag::of(prefix, tag)?.value { Some(lock) } else { None }
    }

    pub(super) fn from_fields(fields: &str) -> Option<Self> {
        let (at, holder) = fields.split_once(':')?;
        let (nonce, suffix) = holder.split_at_checked(Nonce::DIGITS).unwrap_or((holder, ""));
        let host = match suffix.strip_prefix(':') {
            Some(host) if host.contains(':') => return None,
            // An earlier version wrote the host as plain text.
            Some(host) => Some(host.to_owned()),
            None if suffix.is_empty() => None,
            None => {
                // Now the host follows the nonce directly, in hexadecimal digits.
                let host = parse_hexadecimal(suffix)?;
                Some(host)
            }
        };
        Some(Self {
            at: parse_unix_seconds(at)?,
            nonce: Nonce::parse(nonce)?,
            host,
            suffix: suffix.to_owned(),
        })
    }

    pub fn tag(&self, prefix: &str) -> String {
        format!("dropscale:claim:{prefix}:{}:{}{}", self.at.as_second(), self.nonce, self.suffix)
    }

    /// Returns true if it has expired, or is dated in the future by more than clocks may differ.
    pub fn is_expired(&self, now: Timestamp) -> bool {
        elapsed(self.at, now) > Self::LEASE || elapsed(now, self.at) > Duration::from_secs(60)
    }
}

/// Parses text that is written as two hexadecimal digits for each byte.
fn parse_hexadecimal(digits: &str) -> Option<String> {
    let bytes =
        (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok());
    String::from_utf8(bytes.collect::<Option<_>>()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    #[test]
    fn a_lock_names_its_machine() {
        let lock = Lock::new(at(1_763_935_200), Nonce::new(1));
        let named = lock.clone().with_host("Bastion_1.example.com");
        assert_eq!(
            named.tag("web"),
            "dropscale:claim:web:1763935200:000000000000000162617374696f6e31"
        );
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
}
