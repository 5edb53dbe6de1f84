//! The record of a release: what a person asked for, and the verdict. That of the last release is a
//! tag on the base droplet. Earlier ones stay in the account as the cluster's history. Earlier
//! versions of dropscale ignore them.
//!
//! `dropscale-deploy:<prefix>:<origin>:<id>:<number>:<unix>:<kind>:<image>:<size>:<previous
//! image>:<size>:<base image>:<options>:<minutes>:<verdict>:<host>`

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Serialize;
use strum::VariantArray;

use crate::model::cluster::tags::fields::{MAX_TAG_LENGTH, host_label, parse_unix_seconds};
use crate::model::cluster::{Nonce, Release, ReleaseState, Tag, TagValue, Verdict, Version};

/// What a person asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, VariantArray)]
#[serde(rename_all = "lowercase")]
pub enum ReleaseKind {
    /// Try a new version, and use it if it works.
    Release,
    /// Stop trying a new version.
    Cancel,
    /// Roll back to the previous version.
    Undo,
    /// Replace the droplets that do not run the version in use.
    Repair,
}

impl ReleaseKind {
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Release => "release",
            Self::Cancel => "cancel",
            Self::Undo => "undo",
            Self::Repair => "repair",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "one letter of the tag each")]
pub struct ReleaseRecord {
    /// The start of the cluster's first release. A deleted cluster with the same prefix had another
    /// one.
    #[serde(skip)]
    pub origin: Timestamp,
    /// The number with which the release started.
    pub id: u32,
    /// The number of the [`Release`] that it belongs to. Each verdict has a new one.
    #[serde(skip)]
    pub number: u32,
    /// When the release started.
    pub at: Timestamp,
    /// What was asked for.
    pub kind: ReleaseKind,
    /// The version that was asked for.
    pub version: Version,
    /// The version before both versions of the [`Release`].
    #[serde(skip)]
    pub(crate) previous: Option<Version>,
    /// The snapshot whose version the base droplet runs, if known.
    #[serde(skip)]
    pub base_image: Option<u64>,
    /// Whether the base droplet leaves the load balancer if it runs another version.
    pub retires_base: bool,
    /// Whether the base droplet also leaves without `retires_base`, as long as nothing prevents that.
    #[serde(skip)]
    pub prefers_retirement: bool,
    /// Whether the base droplet returns to the load balancer if the version is accepted.
    pub returns_base: bool,
    /// Whether a version that cannot be checked is rejected.
    pub is_strict: bool,
    /// How long the release took, once it has ended.
    pub minutes: Option<u32>,
    /// The verdict, once there is one.
    pub verdict: Option<Verdict>,
    /// The machine on which it was started.
    pub host: String,
}

impl ReleaseRecord {
    /// Derives a record from a release alone, with defaults for everything else.
    pub(crate) fn implied(release: &Release, at: Timestamp) -> Self {
        let is_rejected = release.state == ReleaseState::Rejected;
        Self {
            origin: at,
            id: release.number,
            number: release.number,
            at,
            kind: if is_rejected { ReleaseKind::Cancel } else { ReleaseKind::Release },
            version: release.target().clone(),
            previous: None,
            base_image: None,
            retires_base: false,
            prefers_retirement: false,
            returns_base: false,
            is_strict: false,
            minutes: None,
            verdict: None,
            host: String::new(),
        }
    }

    /// Returns true if it was written for this release.
    pub(crate) fn belongs_to(&self, release: &Release) -> bool {
        self.number == release.number && [&release.in_use, &release.other].contains(&&self.version)
    }

    /// Returns the ID that the start and all steps of the release share.
    pub(crate) fn operation(&self) -> Nonce {
        Nonce::derived(self.at, self.id)
    }

    pub(crate) fn ended_at(&self) -> Option<Timestamp> {
        self.at.checked_add(jiff::SignedDuration::from_mins(self.minutes?.into())).ok()
    }

    /// Returns true if the version was found not to work.
    pub(crate) fn has_failed(&self) -> bool {
        matches!(self.verdict, Some(Verdict::Fails(_)))
    }

    /// Parses a tag that belongs to this clone prefix.
    pub fn parse(prefix: &str, tag: &str) -> Option<Self> {
        if let TagValue::ReleaseRecord(record) = Tag::of(prefix, tag)?.value {
            Some(record)
        } else {
            None
        }
    }

    pub(crate) fn from_fields(fields: &str) -> Option<Self> {
        let mut parts = fields.split(':');
        let origin = parse_unix_seconds(parts.next()?)?;
        let id = parts.next()?.parse().ok()?;
        let number = parts.next()?.parse().ok()?;
        let at = parse_unix_seconds(parts.next()?)?;
        let word = parts.next()?;
        let version = Version::parse(&mut parts)?;
        let previous = Version::parse(&mut parts);
        let base_image = parts.next()?.parse().ok();
        let options = parts.next()?;
        let minutes = parts.next()?.parse().ok();
        let verdict = Verdict::parse(parts.next()?);
        let host = parts.next()?.to_owned();
        let kind = ReleaseKind::VARIANTS.iter().copied().find(|kind| kind.word() == word)?;

        Some(Self {
            origin,
            id,
            number,
            at,
            kind,
            version,
            previous,
            base_image,
            retires_base: options.contains('r'),
            prefers_retirement: options.contains('p'),
            returns_base: options.contains('a'),
            is_strict: options.contains('s'),
            minutes,
            verdict,
            host,
        })
    }

    /// Returns the record's tag. The machine's name is cut short if the tag would be too long.
    pub(crate) fn tag(&self, prefix: &str) -> String {
        let version = |version: &Version| format!("{}:{}", version.image, version.size);
        let parts = [
            format!("dropscale-deploy:{prefix}"),
            self.origin.as_second().to_string(),
            self.id.to_string(),
            self.number.to_string(),
            self.at.as_second().to_string(),
            self.kind.word().to_owned(),
            version(&self.version),
            self.previous.as_ref().map_or_else(|| ":".to_owned(), version),
            self.base_image.map_or_default(|image| image.to_string()),
            self.option_letters(),
            self.minutes.map_or_default(|minutes| minutes.to_string()),
            self.verdict.as_ref().map_or_default(Verdict::code),
            host_label(&self.host),
        ];
        parts.join(":").chars().take(MAX_TAG_LENGTH).collect()
    }

    fn option_letters(&self) -> String {
        let mut letters = String::new();
        if self.retires_base {
            letters.push('r');
        }
        if self.prefers_retirement {
            letters.push('p');
        }
        if self.returns_base {
            letters.push('a');
        }
        if self.is_strict {
            letters.push('s');
        }
        letters
    }

    /// Returns the last record of each release of a cluster, oldest first. Those after `release`
    /// are from interrupted steps.
    pub(crate) fn history(
        records: impl Iterator<Item = Self>,
        origin: Timestamp,
        release: &Release,
    ) -> Vec<Self> {
        let mut records: Vec<Self> = records
            .filter(|record| record.origin == origin && record.number <= release.number)
            .collect();
        records.sort_by_key(|record| (record.number, record.minutes));

        let mut last_by_id = BTreeMap::new();
        for record in records {
            last_by_id.insert(record.id, record);
        }
        last_by_id.into_values().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cluster::ReleaseFailure;

    #[test]
    fn any_record_fits_a_tag_and_is_read_back() {
        let mut rng = fastrand::Rng::with_seed(1);
        for _ in 0..2000 {
            let mut version =
                || Version { image: rng.u64(..1 << 32), size: "s".repeat(rng.usize(1..=28)) };
            let in_use = version();
            let other = version();
            let release = Release {
                number: rng.u32(..9999),
                state: ReleaseState::Trial,
                in_use,
                other,
                has_extra: false,
            };
            let errors =
                ReleaseFailure::Errors { before: f64::from(rng.u32(..10_000)) / 1e4, since: 1.0 };
            let record = ReleaseRecord {
                kind: *rng.choice(ReleaseKind::VARIANTS).unwrap(),
                previous: rng.bool().then(|| release.in_use.clone()),
                base_image: rng.bool().then_some(release.other.image),
                retires_base: rng.bool(),
                prefers_retirement: rng.bool(),
                returns_base: rng.bool(),
                is_strict: rng.bool(),
                minutes: rng.bool().then_some(99_999),
                verdict: rng
                    .choice([
                        None,
                        Some(Verdict::Fails(errors)),
                        Some(Verdict::Works { requests: 1e9, before: Some(1.0), since: 0.5 }),
                    ])
                    .unwrap(),
                host: "h".repeat(rng.usize(..60)),
                ..ReleaseRecord::implied(&release, Timestamp::from_second(1_780_000_000).unwrap())
            };
            let prefix = "w".repeat(rng.usize(1..=40));
            let tag = record.tag(&prefix);
            let read = ReleaseRecord::parse(&prefix, &tag).unwrap();
            assert!(tag.len() <= MAX_TAG_LENGTH && record.host.starts_with(&read.host), "{tag}");
            assert_eq!(ReleaseRecord { host: record.host.clone(), ..read }, record);
            assert_eq!(ReleaseRecord::parse(&prefix[1..], &tag), None);
            assert_eq!(
                ReleaseRecord::parse(&prefix, &tag[..rng.usize(..tag.rfind(':').unwrap())]),
                None
            );
        }
    }
}
