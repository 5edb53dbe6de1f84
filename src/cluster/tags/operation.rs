//! The tags with which an operation records its work on a clone before it starts, so that any machine can finish it after a crash.

use std::fmt;

use jiff::Timestamp;
use serde::Serialize;

use super::fields::parse_unix_seconds;

/// The start of the tag that a clone gets before the last check of its removal.
pub(super) const LAST_CHECK: &str = "dropscale-check:";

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

    pub(super) fn parse(text: &str) -> Option<Self> {
        (!text.is_empty() && text.bytes().all(|b| b.is_ascii_hexdigit())).then(|| Self(text.to_owned()))
    }
}

impl fmt::Display for Nonce {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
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
