//! Scaling records: what scaled the cluster, when and why. Each scaling has one tag, so that a new
//! machine knows about it, too. Clones get it in their create request. A removal only creates it in
//! the account.
//!
//! A record's droplets and part share the field of the machine. Earlier versions would ignore a tag
//! with more fields, and their decisions depend on the records.

use std::fmt;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Serialize, Serializer};

use super::fields::{host_label, name_droplets, name_label, parse_name, parse_unix_seconds};
use super::scaling_reason::{ScalingReason, describe_word};
use super::table::SCALING_RECORD;
use crate::model::cluster::{
    Busy, Droplet, Metric, Nonce, Tag, TagValue, Verb, elapsed, short_list,
};
use crate::util::amount::plural;

/// How long a record of scaling or other work is kept.
pub(super) const KEPT_FOR: Duration = Duration::from_hours(7 * 24);
pub(super) const MAX_ENTRIES: usize = 100;

/// Separates the machine, the droplets and the part in the last field.
const SEPARATOR: &str = "__";
const NAME_SEPARATOR: &str = "_and_";

/// A record names all of its droplets if they are this few, and their names this short together.
const MAX_NAMES: usize = 3;
const MAX_NAMES_LENGTH: usize = 50;

#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ScalingRecord {
    /// When it started, by the server's clock.
    pub at: Timestamp,
    /// The droplet count before the scaling.
    pub from: usize,
    /// The desired droplet count.
    pub to: usize,
    pub reason: RecordedReason,
    /// The machine that scaled the cluster.
    pub host: String,
    /// The droplets that are added or removed, or the first of many. Records before 0.14.0 name none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub droplets: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub part_of: Option<LargerChange>,
}

/// The change that a scaling is a part of.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum LargerChange {
    /// The replacement of the clone with this name.
    Replacement(String),
    /// The addition that started at this time. A person has asked for more clones while it ran.
    Addition(Timestamp),
}

impl LargerChange {
    fn parse(text: &str) -> Option<Self> {
        match text.split_once('-')? {
            ("for", name) => Some(Self::Replacement(parse_name(name))),
            ("since", at) => parse_unix_seconds(at).map(Self::Addition),
            _ => None,
        }
    }

    fn code(&self) -> String {
        match self {
            Self::Replacement(name) => format!("for-{}", name_label(name)),
            Self::Addition(started_at) => format!("since-{}", started_at.as_second()),
        }
    }
}

/// The reason for a scaling, in a few characters.
#[derive(Debug, Clone, PartialEq)]
pub enum RecordedReason {
    /// The value of a metric and its target: `cpu-84-60`.
    Target(Metric, f64, f64),
    /// The value of a metric and the threshold that it has crossed: `cpu-84-limit-70`.
    Threshold(Metric, f64, f64),
    /// Something else, in one word. A later version may know more of them.
    Word(String),
}

impl RecordedReason {
    /// A reason in one of the known words.
    pub fn word(word: &str) -> Self {
        Self::Word(word.to_owned())
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        let number = |text: &str| {
            text.replace('_', ".").parse().ok().filter(|value: &f64| value.is_finite())
        };
        let parts: Vec<&str> = text.split('-').collect();
        let metric = parts.first().and_then(|key| Metric::from_key(key));
        Some(match (metric, &parts[1..]) {
            (Some(metric), [value, target]) => {
                Self::Target(metric, number(value)?, number(target)?)
            }
            (Some(metric), [value, "limit", limit]) => {
                Self::Threshold(metric, number(value)?, number(limit)?)
            }
            _ => Self::Word(text.to_owned()),
        })
    }

    fn code(&self) -> String {
        // Tags cannot contain a decimal point.
        let number = |value: &f64| {
            ((value * 100.0).round() / 100.0).to_string().replace('.', "_").replace('-', "")
        };
        match self {
            Self::Target(metric, value, target) => {
                format!("{}-{}-{}", metric.key(), number(value), number(target))
            }
            Self::Threshold(metric, value, limit) => {
                format!("{}-{}-limit-{}", metric.key(), number(value), number(limit))
            }
            Self::Word(word) => word.clone(),
        }
    }
}

impl fmt::Display for RecordedReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Target(metric, value, target) => {
                write!(
                    f,
                    "{} {}, target {}",
                    metric.title(),
                    metric.format(*value),
                    metric.format(*target)
                )
            }
            Self::Threshold(metric, value, limit) => {
                let side = if metric.busy() == Busy::High { "above" } else { "below" };
                write!(
                    f,
                    "{} {} is {side} {}",
                    metric.title(),
                    metric.format(*value),
                    metric.format(*limit)
                )
            }
            Self::Word(word) if word.ends_with("-detached") => {
                f.write_str(&describe_word(word).replace(" detached", " out"))
            }
            Self::Word(word) => f.write_str(&describe_word(word)),
        }
    }
}

impl Serialize for RecordedReason {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            // JSON keeps the word of the tag for a droplet that is out.
            Self::Word(word) => serializer.serialize_str(&describe_word(word)),
            _ => serializer.collect_str(self),
        }
    }
}

impl ScalingRecord {
    /// An entry of the machine with this name.
    pub fn new(
        at: Timestamp,
        (from, to): (usize, usize),
        reason: RecordedReason,
        host: &str,
    ) -> Self {
        Self { at, from, to, reason, host: host_label(host), droplets: Vec::new(), part_of: None }
    }

    /// Adds as many of these names as a tag has room for.
    #[must_use]
    pub fn with_droplets(self, names: &[&str]) -> Self {
        let length: usize = names.iter().map(|name| name.len()).sum();
        let all_fit = names.len() <= MAX_NAMES && length <= MAX_NAMES_LENGTH;

        let mut droplets = Vec::new();
        for name in names.iter().take(if all_fit { MAX_NAMES } else { 1 }) {
            // Two dots in a row, or one at the end, would become the separator.
            let label = name_label(name);
            let pieces: Vec<&str> = label.split('_').filter(|piece| !piece.is_empty()).collect();
            if !pieces.is_empty() {
                droplets.push(pieces.join("."));
            }
        }
        Self { droplets, ..self }
    }

    pub(crate) fn is_addition(&self) -> bool {
        self.to > self.from
    }

    /// Returns when the operation started. An extended addition has a record for each extension.
    pub(crate) fn started_at(&self) -> Timestamp {
        match self.part_of {
            Some(LargerChange::Addition(started_at)) => started_at,
            _ => self.at,
        }
    }

    /// Returns the ID that stands for the operation until a work record names its own.
    pub(crate) fn id(&self) -> Nonce {
        Self::id_at(self.started_at(), self.is_addition())
    }

    pub(super) fn id_at(started_at: Timestamp, is_addition: bool) -> Nonce {
        // The number of a release is far lower.
        Nonce::derived(started_at, if is_addition { 0xffff } else { 0xfffe })
    }

    /// Returns one record for each operation, by adding each extension to the record that it extends.
    pub(crate) fn join_extensions(records: &[Self]) -> Vec<Self> {
        let mut joined = Vec::<Self>::new();
        for record in records {
            let is_start = |it: &&mut Self| it.at == record.started_at() && it.is_addition();
            if record.started_at() < record.at
                && let Some(start) = joined.iter_mut().rfind(is_start)
            {
                start.to = start.to.saturating_add(record.to.saturating_sub(record.from));
                start.droplets.extend(record.droplets.iter().cloned());
                if start.scaling_reason() != ScalingReason::Manual {
                    start.part_of.clone_from(&record.part_of);
                }
            } else {
                joined.push(record.clone());
            }
        }
        joined
    }

    /// Names the droplets that are added or removed, or counts them if the record has no name.
    pub(crate) fn names(&self) -> String {
        let count = self.to.abs_diff(self.from);
        match &self.droplets[..] {
            [] => plural(count, "droplet"),
            all if all.len() == count && count <= MAX_NAMES => short_list(all, String::clone),
            [first, ..] => name_droplets(first, count),
        }
    }

    pub(crate) fn describe_reason(&self) -> String {
        match &self.part_of {
            Some(LargerChange::Replacement(name)) => Verb::REPLACE.ongoing(name),
            Some(LargerChange::Addition(_)) if self.scaling_reason() != ScalingReason::Manual => {
                format!("{}, extended by hand", self.reason)
            }
            _ => self.reason.to_string(),
        }
    }

    pub(crate) fn scaling_reason(&self) -> ScalingReason {
        ScalingReason::from(&self.reason)
    }

    /// Parses a tag that belongs to this clone prefix.
    pub fn parse(prefix: &str, tag: &str) -> Option<Self> {
        if !tag.starts_with(SCALING_RECORD) {
            return None;
        }
        if let TagValue::ScalingRecord(record) = Tag::of(prefix, tag)?.value {
            Some(record)
        } else {
            None
        }
    }

    pub(super) fn from_fields(fields: &str) -> Option<Self> {
        let mut parts = fields.split(':');
        let at = parse_unix_seconds(parts.next()?)?;
        let from = parts.next()?.parse().ok()?;
        let to = parts.next()?.parse().ok()?;
        let reason = RecordedReason::parse(parts.next()?)?;

        let mut last_field = parts.next()?.splitn(3, SEPARATOR);
        let host = last_field.next()?.to_owned();
        let labels = last_field.next().into_iter().flat_map(|names| names.split(NAME_SEPARATOR));
        let droplets = labels.map(parse_name).collect();
        let part_of = match last_field.next() {
            Some(text) => Some(LargerChange::parse(text)?),
            None => None,
        };
        parts.next().is_none().then_some(Self { at, from, to, reason, host, droplets, part_of })
    }

    /// Parses all tags that belong to this clone prefix, the newest entry last.
    pub fn parse_all<'a>(prefix: &str, tags: impl IntoIterator<Item = &'a str>) -> Vec<Self> {
        let mut entries: Vec<Self> =
            tags.into_iter().filter_map(|tag| Self::parse(prefix, tag)).collect();
        entries.sort_by_key(|entry| entry.at);
        entries
    }

    pub fn tag(&self, prefix: &str) -> String {
        let Self { at, from, to, reason, host, droplets, part_of } = self;
        let mut last_field = vec![host.clone()];
        if !droplets.is_empty() {
            let labels: Vec<String> = droplets.iter().map(|name| name_label(name)).collect();
            last_field.push(labels.join(NAME_SEPARATOR));
            last_field.extend(part_of.as_ref().map(LargerChange::code));
        }
        format!(
            "{SCALING_RECORD}{prefix}:{}:{from}:{to}:{}:{}",
            at.as_second(),
            reason.code(),
            last_field.join(SEPARATOR)
        )
    }

    /// Returns the entries that are no longer needed. `entries` must be sorted, oldest first.
    pub(crate) fn expired(entries: &[Self], now: Timestamp) -> &[Self] {
        let old = entries.partition_point(|entry| elapsed(entry.at, now) > KEPT_FOR);
        &entries[..old.max(entries.len().saturating_sub(MAX_ENTRIES))]
    }
}

impl Droplet {
    /// Returns the record of the scale-up that has created this clone.
    pub(crate) fn addition(&self) -> Option<ScalingRecord> {
        let mut tags = self.tags.iter().filter(|tag| tag.starts_with(SCALING_RECORD));
        tags.find_map(|tag| match Tag::parse(tag)?.value {
            TagValue::ScalingRecord(record) => Some(record),
            _ => None,
        })
    }
}

impl fmt::Display for ScalingRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} → {} by {}: {}", self.from, self.to, self.host, self.describe_reason())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cluster::Loss;

    fn entry(second: i64, reason: RecordedReason) -> ScalingRecord {
        ScalingRecord::new(
            Timestamp::from_second(1_763_935_200 + second).unwrap(),
            (3, 6),
            reason,
            "Bastion-2.example.com",
        )
    }

    #[test]
    fn reasons_are_read_from_the_tag() {
        let at_target = RecordedReason::Target(Metric::Cpu, 84.3, 60.0);
        assert_eq!(
            entry(0, at_target).tag("web"),
            "dropscale-log:web:1763935200:3:6:cpu-84_3-60:bastion-2"
        );
        for (reason, text) in [
            (RecordedReason::Target(Metric::Load, 0.84, 0.6), "Load per vCPU 0.84, target 0.60"),
            (
                RecordedReason::Threshold(Metric::FreeMemory, 500.0, 800.0),
                "Free memory 500 MB is below 800 MB",
            ),
            (RecordedReason::word("manual"), "requested by hand"),
            (
                ScalingReason::loss(&["web-2.example.com"], Loss::Off).into(),
                "web-2.example.com is off",
            ),
            (ScalingReason::loss(&["web001", "web002"], Loss::Failed).into(), "2 droplets failed"),
            (ScalingReason::loss(&["load"], Loss::Detached).into(), "a droplet is out"),
            (ScalingReason::loss(&["a:b"], Loss::Failed).into(), "a droplet failed"),
            (RecordedReason::Word("full-moon".to_owned()), "full moon"),
        ] {
            let entry = entry(0, reason);
            let read = ScalingRecord::parse("web", &entry.tag("web")).unwrap();
            assert_eq!(read, entry);
            assert_eq!(read.to_string(), format!("3 → 6 by bastion-2: {text}"));
        }
        assert_eq!(
            ScalingRecord::parse("we", &entry(0, RecordedReason::word("manual")).tag("web")),
            None
        );
    }

    #[test]
    fn any_names_fit_into_a_valid_tag_with_the_fields_of_earlier_versions() {
        let mut rng = fastrand::Rng::with_seed(1);
        let name = |rng: &mut fastrand::Rng| -> String {
            (0..rng.usize(1..45)).map(|_| rng.choice(['w', '1', '-', '.']).unwrap()).collect()
        };
        let prefix = "w".repeat(40);
        for _ in 0..1000 {
            let longest_reason = ScalingReason::loss(&[&"w".repeat(40)], Loss::Unhealthy);
            let parts = [
                (longest_reason, None),
                (ScalingReason::Manual, Some(LargerChange::Replacement(name(&mut rng)))),
                (
                    ScalingReason::Manual,
                    Some(LargerChange::Addition(entry(0, RecordedReason::word("manual")).at)),
                ),
            ];
            let (scaling_reason, part_of) = rng.choice(parts).unwrap();
            let record = ScalingRecord {
                host: "h".repeat(rng.usize(..=40)),
                part_of,
                ..entry(60, scaling_reason.into())
            };

            let names: Vec<String> = (0..rng.usize(1..5)).map(|_| name(&mut rng)).collect();
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            let record = record.with_droplets(&names);

            let tag = record.tag(&prefix);
            let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_-:".contains(&byte);
            assert!(tag.len() <= 255 && tag.bytes().all(is_allowed), "{tag}");
            assert_eq!(tag.split(':').count(), 7, "{tag}");

            // An expired record is deleted by the tag that it prints.
            let read = ScalingRecord::parse(&prefix, &tag).unwrap();
            assert_eq!(read.tag(&prefix), tag);
            assert_eq!((&read.host, &read.droplets), (&record.host, &record.droplets));
        }
    }

    #[test]
    fn an_extension_counts_for_the_addition_that_it_extends() {
        let start = entry(0, RecordedReason::Target(Metric::Cpu, 84.0, 60.0));
        let later = ScalingRecord { from: 6, to: 7, ..entry(30, RecordedReason::word("manual")) };
        let part_of = Some(LargerChange::Addition(start.at));
        let extension = ScalingRecord { part_of, ..later.clone() };

        let joined = ScalingRecord::join_extensions(&[start.clone(), extension.clone()]);
        let texts: Vec<String> = joined.iter().map(ScalingRecord::to_string).collect();
        assert_eq!(texts, ["3 → 7 by bastion-2: CPU 84%, target 60%, extended by hand"]);

        assert_eq!(ScalingRecord::join_extensions(&[start, later]).len(), 2);
        assert_eq!(ScalingRecord::join_extensions(&[extension]).len(), 1);
    }

    #[test]
    fn a_week_is_kept_but_at_most_a_hundred_entries() {
        let entries = |count: i64, step: i64| {
            (0..count)
                .map(|number| entry(number * step, RecordedReason::word("calm")))
                .collect::<Vec<_>>()
        };
        let now = |second: i64| Timestamp::from_second(1_763_935_200 + second).unwrap();
        assert_eq!(ScalingRecord::expired(&entries(9, 86_400), now(8 * 86_400)).len(), 1);
        assert_eq!(ScalingRecord::expired(&entries(130, 60), now(130 * 60)).len(), 30);
    }
}
