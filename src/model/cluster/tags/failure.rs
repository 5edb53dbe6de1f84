//! The tag that says what has failed, why, and when it is tried again. Each kind of work has its
//! own, so that a failed removal never delays an addition.

use std::fmt::Write;
use std::time::Duration;

use jiff::Timestamp;
use strum::VariantArray;

use super::fields::{MAX_TAG_LENGTH, parse_unix_seconds};
use super::tag::{Tag, TagValue};
use crate::model::cluster::{Backoff, DropletId, FailureClass, Observation, Timing, elapsed};

pub(super) const START: &str = "dropscale-failed:";

/// The most droplet IDs in a failure tag, which also needs room for a message.
const MAX_DROPLETS: usize = 6;

/// Most faults of the API pass within this time.
const PASSING_FAULT: Duration = Duration::from_secs(300);

/// A record that is dated further ahead was written with a wrong clock.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(60);

/// Work that fails and waits independently of the other kinds. Failures are reported in the order
/// of the variants, so what prevents growth comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, VariantArray)]
pub(crate) enum Work {
    Addition,
    /// The tags that autoscaling writes and deletes between operations.
    Upkeep,
    /// Resuming operations that have left a droplet unfinished.
    Recovery,
    /// A step of a release in which an API request has failed.
    Release,
    /// A removal that has left its clone in service.
    Removal,
}

impl Work {
    fn word(self) -> &'static str {
        match self {
            Self::Addition => "add",
            Self::Removal => "remove",
            Self::Recovery => "finish",
            Self::Release => "release",
            Self::Upkeep => "upkeep",
        }
    }
}

/// The step at which an operation has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, VariantArray)]
pub(crate) enum FailedStep {
    /// Locking the cluster, and reading it with the lock.
    Start,
    Create,
    Boot,
    Attach,
    Health,
    Tag,
    Detach,
    Delete,
    Restart,
}

impl FailedStep {
    fn word(self) -> &'static str {
        match self {
            Self::Start => "start",
            Self::Create => "create",
            Self::Boot => "boot",
            Self::Attach => "attach",
            Self::Health => "health",
            Self::Tag => "tag",
            Self::Detach => "detach",
            Self::Delete => "delete",
            Self::Restart => "restart",
        }
    }
}

/// What DigitalOcean has answered to the request that failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Reply {
    /// The token lacks one of these scopes.
    MissingScope(String),
    Error {
        status: u16,
        message: String,
    },
    NoResponse,
}

impl Reply {
    pub fn refuses_token(&self) -> bool {
        matches!(self, Self::MissingScope(_) | Self::Error { status: 401, .. })
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FailedAttempt {
    pub step: FailedStep,
    pub class: FailureClass,
    /// The droplets that it has failed on. The step and the reply are those of the first.
    pub droplets: Vec<DropletId>,
    /// `None` if no request has failed, as when a clone does not become healthy.
    pub reply: Option<Reply>,
}

/// The last of the failures in a row of one kind of work.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FailureRecord {
    pub work: Work,
    /// The time of the first failure.
    pub since: Timestamp,
    /// The time of the last failure.
    pub at: Timestamp,
    /// The earliest time of the next attempt.
    pub until: Timestamp,
    pub failures: u32,
    pub attempt: FailedAttempt,
}

impl FailureRecord {
    /// Returns the record of an attempt that has just failed. The delay doubles with each failure.
    pub fn after(
        work: Work,
        attempt: FailedAttempt,
        previous: Option<&Self>,
        now: Timestamp,
        timing: &Timing,
    ) -> Self {
        let failures = previous.map_or(0, |record| record.failures).saturating_add(1);
        let since = previous.map_or(now, |record| record.since);
        let until = Backoff::after(attempt.class, failures, now, timing).until;
        Self { work, since, at: now, until, failures, attempt }
    }

    pub fn backoff(&self) -> Backoff {
        Backoff { until: self.until, failures: self.failures, class: self.attempt.class }
    }

    /// Returns true if the failures prove that the fault did not pass within a few minutes.
    pub fn has_lasted(&self) -> bool {
        elapsed(self.since, self.at) >= PASSING_FAULT
    }

    /// Returns true if the work has been held up for minutes, and the next attempt comes too late
    /// to show whether the fault has passed.
    pub fn has_long_wait(&self, now: Timestamp) -> bool {
        elapsed(self.at, self.until) > PASSING_FAULT && elapsed(self.since, now) >= PASSING_FAULT
    }

    pub fn refuses_token(&self) -> bool {
        self.attempt.reply.as_ref().is_some_and(Reply::refuses_token)
    }

    /// Returns true if the attempt may have been made on this droplet. An attempt that has failed at
    /// its start names no droplet, and a long list is cut short.
    pub fn covers(&self, id: DropletId) -> bool {
        let droplets = &self.attempt.droplets;
        droplets.is_empty() || droplets.len() >= MAX_DROPLETS || droplets.contains(&id)
    }

    pub fn parse(tag: &str) -> Option<Self> {
        if !tag.starts_with(START) {
            return None;
        }
        if let TagValue::Failure(record) = Tag::parse(tag)?.value { Some(*record) } else { None }
    }

    pub(super) fn from_fields(fields: &str) -> Option<Self> {
        let mut fields = fields.splitn(9, ':');
        let work = fields.next()?;
        let work = Work::VARIANTS.iter().copied().find(|known| known.word() == work)?;
        let since = parse_unix_seconds(fields.next()?)?;
        let at = parse_unix_seconds(fields.next()?)?;
        let until = parse_unix_seconds(fields.next()?)?;
        let failures = fields.next()?.parse().ok()?;
        let class = FailureClass::from_word(fields.next()?)?;
        let step = fields.next()?;
        let step = FailedStep::VARIANTS.iter().copied().find(|known| known.word() == step)?;

        let mut droplets = Vec::new();
        for id in fields.next()?.split_terminator('-') {
            droplets.push(DropletId(id.parse().ok()?));
        }
        let reply = match fields.next() {
            Some(reply) => Some(parse_reply(reply)?),
            None => None,
        };

        let attempt = FailedAttempt { step, class, droplets, reply };
        Some(Self { work, since, at, until, failures, attempt })
    }

    pub fn tag(&self, prefix: &str) -> String {
        let FailedAttempt { step, class, droplets, reply } = &self.attempt;
        let ids: Vec<String> =
            droplets.iter().take(MAX_DROPLETS).map(ToString::to_string).collect();
        let mut tag = format!(
            "{START}{prefix}:{}:{}:{}:{}:{}:{}:{}:{}",
            self.work.word(),
            self.since.as_second(),
            self.at.as_second(),
            self.until.as_second(),
            self.failures,
            class.word(),
            step.word(),
            ids.join("-")
        );

        match reply {
            None => {}
            Some(Reply::NoResponse) => tag.push_str(":none"),
            Some(Reply::MissingScope(scopes)) => {
                tag.push_str(":scope:");
                append_text(&mut tag, scopes);
            }
            Some(Reply::Error { status, message }) => {
                let _ = write!(tag, ":{status}:");
                append_text(&mut tag, message);
            }
        }
        tag
    }
}

fn parse_reply(fields: &str) -> Option<Reply> {
    if fields == "none" {
        return Some(Reply::NoResponse);
    }
    let (kind, text) = fields.split_once(':')?;
    let text = parse_text(text)?;
    if kind == "scope" {
        return Some(Reply::MissingScope(text));
    }
    Some(Reply::Error { status: kind.parse().ok()?, message: text })
}

/// Marks the end of a text that was cut short: three escaped full stops.
const ELLIPSIS: &str = ":2e:2e:2e";

/// Appends as much of a text as fits in a tag. A space becomes `_`, and other punctuation `:` and
/// its code.
fn append_text(tag: &mut String, text: &str) {
    for character in text.chars() {
        let escaped = match character {
            ' ' => "_".to_owned(),
            _ if character.is_ascii_alphanumeric() || character == '-' => character.to_string(),
            _ if character.is_ascii_graphic() => format!(":{:02x}", u32::from(character)),
            _ => ":3f".to_owned(),
        };
        if tag.len() + escaped.len() + ELLIPSIS.len() > MAX_TAG_LENGTH {
            tag.push_str(ELLIPSIS);
            return;
        }
        tag.push_str(&escaped);
    }
}

/// Decodes a text from a tag. Anyone with a token can write tags, so only printable ASCII passes.
fn parse_text(escaped: &str) -> Option<String> {
    let mut text = String::new();
    let mut characters = escaped.chars();
    while let Some(character) = characters.next() {
        let plain = match character {
            '_' => ' ',
            ':' => {
                let high = characters.next()?.to_digit(16)?;
                let low = characters.next()?.to_digit(16)?;
                char::from_u32(high * 16 + low)?
            }
            other => other,
        };
        if plain != ' ' && !plain.is_ascii_graphic() {
            return None;
        }
        text.push(plain);
    }
    Some(text)
}

impl Observation {
    /// Returns the base droplet's tags of failures, including the outdated ones.
    pub(crate) fn failure_tags(&self) -> impl Iterator<Item = (&String, FailureRecord)> {
        let tags = self.base_member().into_iter().flat_map(|base| &base.droplet.tags);
        tags.filter_map(|tag| Some((tag, FailureRecord::parse(tag)?)))
    }

    /// Returns the newest record of this work. Older ones stay if tags cannot be deleted.
    pub(crate) fn last_failure(&self, work: Work) -> Option<FailureRecord> {
        self.failure_tags()
            .map(|(_, record)| record)
            .filter(|record| record.work == work && elapsed(self.at, record.at) <= CLOCK_TOLERANCE)
            .max_by_key(|record| (record.at, record.failures))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn record(droplets: u64, reply: Option<Reply>) -> FailureRecord {
        let droplets = (0..droplets).map(|number| DropletId(500_000_000 + number)).collect();
        let attempt = FailedAttempt {
            step: FailedStep::Delete,
            class: FailureClass::Refused,
            droplets,
            reply,
        };
        let now = Timestamp::from_second(1_780_000_000).unwrap();
        FailureRecord::after(Work::Recovery, attempt, None, now, &Timing::default())
    }

    fn refusal(message: &str) -> Reply {
        Reply::Error { status: 422, message: message.to_owned() }
    }

    #[test]
    fn a_record_is_parsed_back() {
        let replies = [
            None,
            Some(Reply::NoResponse),
            Some(Reply::MissingScope("droplet:create or ssh_key:read".to_owned())),
            Some(refusal("Droplet is locked: it has a \"pending\" event.")),
            Some(refusal("")),
        ];
        for reply in replies {
            for droplets in [0, 1, 3] {
                let record = record(droplets, reply.clone());
                assert_eq!(FailureRecord::parse(&record.tag("web")), Some(record));
            }
        }
    }

    #[test]
    fn a_list_that_is_cut_short_covers_every_droplet() {
        let parsed = |droplets| FailureRecord::parse(&record(droplets, None).tag("web")).unwrap();
        assert!(parsed(2).covers(DropletId(500_000_001)) && !parsed(2).covers(DropletId(7)));
        assert!(parsed(40).covers(DropletId(500_000_039)));
    }

    #[test]
    fn a_tag_cannot_carry_an_escape_sequence() {
        let tag = record(1, Some(refusal("no"))).tag("web");
        assert!(FailureRecord::parse(&format!("{tag}:21")).is_some());
        assert_eq!(FailureRecord::parse(&format!("{tag}:1b")), None);
    }

    proptest! {
        #[test]
        fn any_message_gives_a_valid_tag(message in ".{0,300}", droplets in 0..20_u64) {
            let tag = record(droplets, Some(refusal(&message))).tag(&"p".repeat(40));
            prop_assert!(tag.len() <= MAX_TAG_LENGTH);
            prop_assert!(tag.bytes().all(|b| b.is_ascii_alphanumeric() || b"_-:".contains(&b)));
            prop_assert!(FailureRecord::parse(&tag).is_some());
        }

        #[test]
        fn any_fields_are_parsed_or_ignored(fields in "(finish:1:2:3:1:api:tag:)?[a-z0-9:_-]{0,40}") {
            let _ = FailureRecord::parse(&format!("{START}web:{fields}"));
        }
    }
}
