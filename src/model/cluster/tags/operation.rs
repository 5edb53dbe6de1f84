//! The tags with which an operation records its work on a clone before it starts, so that any
//! machine can finish it after a crash.

use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::fields::parse_unix_seconds;
use super::table::{OWNERSHIP, UNCONFIRMED};
use super::tag::{BINDING, Tag, TagValue};

/// Parses a tag only if it can decide a droplet's stage. This is fast, since each frame needs it.
pub(crate) fn binding_value(tag: &str) -> Option<TagValue<'_>> {
    if !tag.starts_with(BINDING) || tag.starts_with(OWNERSHIP) {
        return None;
    }
    Some(Tag::parse(tag)?.value)
}

/// The random id of an operation: 16 hexadecimal digits.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Nonce(String);

impl Nonce {
    /// The length of an operation's nonce. Those of its clones are longer.
    pub(super) const DIGITS: usize = 16;

    /// Any number will do, but all versions must agree on it to show a second lock as its operation's.
    const SECOND_LOCK_OFFSET: u64 = 1 << 31;

    pub fn new(number: u64) -> Self {
        Self(format!("{number:016x}"))
    }

    /// Returns the ID of something whose record has none. `number` tells those of one second apart.
    pub(crate) fn derived(at: Timestamp, number: u32) -> Self {
        Self::new(at.as_second().unsigned_abs() << 16 | u64::from(number & 0xffff))
    }

    /// Returns true if it is the nonce of an operation, and not that of one of its clones.
    pub(crate) fn is_of_operation(&self) -> bool {
        self.0.len() == Self::DIGITS
    }

    /// The nonce in the tag of a clone. It starts with that of the operation, which is also in the
    /// lock.
    #[must_use]
    pub fn for_clone(&self, index: usize) -> Self {
        Self(format!("{}{index:02x}", self.0))
    }

    /// Appends to the nonce of a clone the ID of the operation that the work on it continues.
    #[must_use]
    pub(crate) fn continuing(self, origin: &Self) -> Self {
        if origin.is_of_operation() { Self(format!("{self}{origin}")) } else { self }
    }

    /// Returns the ID of the operation that has started the work on a clone with this nonce.
    pub(crate) fn origin(&self) -> Self {
        let length = self.0.len();
        let start = if length > 2 * Self::DIGITS { length - Self::DIGITS } else { 0 };
        Self(self.0.chars().skip(start).take(Self::DIGITS).collect())
    }

    /// The nonce of the lock that an operation takes once its first lock has been open. It is the same
    /// each time, so that the operation never waits for a lock of its own that it could not delete.
    pub(crate) fn for_second_lock(&self) -> Self {
        let number = u64::from_str_radix(&self.0, 16).unwrap_or_default();
        Self::new(number.wrapping_add(Self::SECOND_LOCK_OFFSET))
    }

    /// Returns true if this is the nonce of that operation, or of one of its clones.
    pub(crate) fn is_of(&self, operation: &Self) -> bool {
        self.0.starts_with(&operation.0)
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        (!text.is_empty() && text.bytes().all(|b| b.is_ascii_hexdigit()))
            .then(|| Self(text.to_owned()))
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
    /// Returns a placeholder that a plan uses until the operation has its own tag.
    pub(crate) fn placeholder(at: Timestamp) -> Self {
        Self { at, nonce: Nonce::new(0) }
    }

    /// Parses the tag of a clone that is being added.
    pub fn parse_pending(tag: &str) -> Option<Self> {
        match binding_value(tag)? {
            TagValue::Pending(operation) | TagValue::Adding(operation) => Some(operation),
            _ => None,
        }
    }

    /// Parses the tag of a clone whose creation takes longer than an operation waits.
    pub fn parse_adding(tag: &str) -> Option<Self> {
        if let TagValue::Adding(operation) = binding_value(tag)? { Some(operation) } else { None }
    }

    /// Parses the tag of a clone that is being removed.
    pub fn parse_draining(tag: &str) -> Option<Self> {
        if let TagValue::Draining(operation) = binding_value(tag)? { Some(operation) } else { None }
    }

    pub(crate) fn parse_finishing(tag: &str) -> Option<Self> {
        if let TagValue::Finishing(operation) = binding_value(tag)? {
            Some(operation)
        } else {
            None
        }
    }

    /// The tag of a clone that finishes its jobs. Earlier versions would remove one with a draining
    /// tag at once.
    pub(crate) fn finishing(&self) -> String {
        format!("dropscale:finishing:{}:{}", self.at.as_second(), self.nonce)
    }

    /// The tag of a worker on which `clone.prepare` may be running, with this nonce as its mark.
    pub(crate) fn preparing(&self) -> String {
        format!("dropscale-preparing:{}:{}", self.at.as_second(), self.nonce)
    }

    pub(crate) fn parse_preparing(tag: &str) -> Option<Self> {
        if let TagValue::Preparing(operation) = Tag::parse(tag)?.value {
            Some(operation)
        } else {
            None
        }
    }

    /// The tag of a clone that the load balancer has to confirm by this time.
    pub(crate) fn unconfirmed(&self) -> String {
        format!("{UNCONFIRMED}{}:{}", self.at.as_second(), self.nonce)
    }

    pub(crate) fn parse_unconfirmed(tag: &str) -> Option<Self> {
        if !tag.starts_with(UNCONFIRMED) {
            return None;
        }
        if let TagValue::Unconfirmed(wait) = Tag::parse(tag)?.value { Some(wait) } else { None }
    }

    /// The tag that proves that a response about a clone is current. It means nothing to other
    /// operations.
    pub(crate) fn last_check(&self) -> String {
        format!("dropscale-check:{}:{}", self.at.as_second(), self.nonce)
    }

    pub(crate) fn parse_last_check(tag: &str) -> Option<Self> {
        if let TagValue::LastCheck(operation) = Tag::parse(tag)?.value {
            Some(operation)
        } else {
            None
        }
    }

    /// Returns true for the tag of a clone that is being added or removed.
    pub(crate) fn is_unfinished(tag: &str) -> bool {
        use TagValue::{Adding, Draining, Finishing, Pending};
        matches!(binding_value(tag), Some(Pending(_) | Adding(_) | Draining(_) | Finishing(_)))
    }

    pub(super) fn from_fields(fields: &str) -> Option<Self> {
        let (at, nonce) = fields.split_once(':')?;
        Some(Self { at: parse_unix_seconds(at)?, nonce: Nonce::parse(nonce)? })
    }

    /// The tag of a clone that is being added.
    pub fn pending(&self) -> String {
        format!("dropscale:pending:{}:{}", self.at.as_second(), self.nonce)
    }

    /// The tag of a clone whose creation takes longer than an operation waits. Version `2f7c62e`
    /// would remove such a clone unless it is protected, and `b6bcf51` does nothing while it sees
    /// this tag.
    pub fn adding(&self) -> String {
        format!("dropscale:adding:{}:{}", self.at.as_second(), self.nonce)
    }

    /// The tag of a clone that is being removed.
    pub fn draining(&self) -> String {
        format!("dropscale:draining:{}:{}", self.at.as_second(), self.nonce)
    }
}
