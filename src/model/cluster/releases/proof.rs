//! The proof that `deploy` took a snapshot for a cluster. It is a tag that no droplet has, so it
//! needs no further scope and outlives the release records.
//!
//! `dropscale-snapshot:<prefix>:<base droplet>:<image>:<checksum of the name>`
//!
//! A snapshot has no ID until it is finished, so its request is recorded first. The base droplet
//! has that tag, which tells other machines that a release is about to start:
//!
//! `dropscale-taking:<prefix>:<base droplet>:<time>:<checksum of the name>`
//!
//! A third tag says that the confirmed plan of one release has named the snapshot for deletion:
//!
//! `dropscale-prune:<prefix>:<release>:<its start>:<the fields of the proof>`

use std::hash::Hasher;
use std::ops::RangeInclusive;

use jiff::Timestamp;

use crate::model::cluster::tags::fields::parse_unix_seconds;
use crate::model::cluster::{DropletId, Image, Observation, Tag, TagValue};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotProof {
    pub base: DropletId,
    pub image: u64,
    /// The checksum of the snapshot's name. A renamed snapshot is still wanted, so its proof ends.
    name_checksum: u64,
}

impl SnapshotProof {
    pub fn new(base: DropletId, image: u64, name: &str) -> Self {
        Self { base, image, name_checksum: checksum(name) }
    }

    /// Returns the proof that a snapshot would need.
    pub fn of(image: &Image) -> Option<Self> {
        Some(Self::new(image.droplet?, image.id, &image.name))
    }

    pub fn parse(prefix: &str, tag: &str) -> Option<Self> {
        if let TagValue::SnapshotProof(proof) = Tag::of(prefix, tag)?.value {
            Some(proof)
        } else {
            None
        }
    }

    pub(crate) fn from_fields(fields: &str) -> Option<Self> {
        let [base, image, checksum] = fields.split(':').collect::<Vec<_>>()[..] else {
            return None;
        };
        let name_checksum = u64::from_str_radix(checksum, 16).ok()?;
        Some(Self {
            base: DropletId(base.parse().ok()?),
            image: image.parse().ok()?,
            name_checksum,
        })
    }

    pub fn tag(&self, prefix: &str) -> String {
        format!("dropscale-snapshot:{prefix}:{}", self.fields())
    }

    /// Returns the tag that lets one release delete the snapshot. The number of an interrupted
    /// start is used again, so the time is part of the tag.
    pub(crate) fn approval_tag(&self, prefix: &str, release: u32, started_at: Timestamp) -> String {
        format!("dropscale-prune:{prefix}:{release}:{}:{}", started_at.as_second(), self.fields())
    }

    fn fields(&self) -> String {
        format!("{}:{}:{:016x}", self.base, self.image, self.name_checksum)
    }
}

pub(crate) fn approval_from_fields(fields: &str) -> Option<TagValue<'_>> {
    let mut parts = fields.splitn(3, ':');
    let release = parts.next()?.parse().ok()?;
    let started_at = parse_unix_seconds(parts.next()?)?;
    let proof = SnapshotProof::from_fields(parts.next()?)?;
    Some(TagValue::ApprovedDeletion { release, started_at, proof })
}

fn checksum(name: &str) -> u64 {
    let mut hasher = fnv::FnvHasher::default();
    hasher.write(name.as_bytes());
    hasher.finish()
}

/// How many seconds after its request a snapshot can start. Two clocks can differ a little.
const START_DELAY_S: RangeInclusive<i64> = -5..=120;

/// Says that `deploy` was about to request a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SnapshotRequest {
    pub base: DropletId,
    pub at: Timestamp,
    name_checksum: u64,
}

impl SnapshotRequest {
    pub fn new(base: DropletId, at: Timestamp, name: &str) -> Self {
        Self { base, at, name_checksum: checksum(name) }
    }

    pub fn parse(prefix: &str, tag: &str) -> Option<Self> {
        if let TagValue::SnapshotRequest(request) = Tag::of(prefix, tag)?.value {
            Some(request)
        } else {
            None
        }
    }

    /// Parses a tag with any clone prefix.
    pub fn of_any_cluster(tag: &str) -> Option<Self> {
        if let TagValue::SnapshotRequest(request) = Tag::parse(tag)?.value {
            Some(request)
        } else {
            None
        }
    }

    pub fn from_fields(fields: &str) -> Option<Self> {
        let [base, at, checksum] = fields.split(':').collect::<Vec<_>>()[..] else { return None };
        Some(Self {
            base: DropletId(base.parse().ok()?),
            at: parse_unix_seconds(at)?,
            name_checksum: u64::from_str_radix(checksum, 16).ok()?,
        })
    }

    pub fn tag(&self, prefix: &str) -> String {
        let Self { base, at, name_checksum } = self;
        format!("dropscale-taking:{prefix}:{base}:{}:{name_checksum:016x}", at.as_second())
    }

    /// Returns the proof for the snapshot that this request has started. Exactly one snapshot must
    /// match the request's droplet, name and time.
    pub fn proof(&self, snapshots: &[Image]) -> Option<SnapshotProof> {
        let mut started = snapshots.iter().filter(|image| self.may_have_started(image));
        let only = started.next()?;
        if started.next().is_some() { None } else { SnapshotProof::of(only) }
    }

    fn may_have_started(&self, image: &Image) -> bool {
        let Some(created_at) = image.created_at else { return false };
        image.droplet == Some(self.base)
            && checksum(&image.name) == self.name_checksum
            && self.can_start_at(created_at)
    }

    /// Returns true if a snapshot that starts at this time can be the requested one.
    pub fn can_start_at(&self, at: Timestamp) -> bool {
        START_DELAY_S.contains(&(at.as_second() - self.at.as_second()))
    }
}

impl Observation {
    /// Returns the request for the snapshot that a release is waiting for.
    pub(crate) fn snapshot_request(&self) -> Option<SnapshotRequest> {
        let tags = &self.base_member()?.droplet.tags;
        let requests = tags.iter().filter_map(|tag| SnapshotRequest::of_any_cluster(tag));
        let newest = requests.max_by_key(|request| request.at)?;

        let has_started = self.release_records.last().is_some_and(|record| record.at >= newest.at);
        if has_started { None } else { Some(newest) }
    }
}
