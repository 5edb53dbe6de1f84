//! The proof that `deploy` took a snapshot for a cluster. It is a tag that no droplet has, so it needs no further scope and outlives the
//! release records.
//!
//! `dropscale-snapshot:<prefix>:<base droplet>:<image>:<checksum of the name>`

use std::hash::Hasher;

use crate::model::cluster::{DropletId, Image, Tag, TagValue};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SnapshotProof {
    pub base: DropletId,
    pub image: u64,
    /// Whoever renames a snapshot has a use for it, so the proof ends with that.
    name_checksum: u64,
}

impl SnapshotProof {
    pub fn new(base: DropletId, image: u64, name: &str) -> Self {
        let mut hasher = fnv::FnvHasher::default();
        hasher.write(name.as_bytes());
        Self { base, image, name_checksum: hasher.finish() }
    }

    /// Returns the proof that a snapshot would need.
    pub fn of(image: &Image) -> Option<Self> {
        Some(Self::new(image.droplet?, image.id, &image.name))
    }

    /// Parses a tag that belongs to this clone prefix.
    pub fn parse(prefix: &str, tag: &str) -> Option<Self> {
        if let TagValue::SnapshotProof(proof) = Tag::of(prefix, tag)?.value { Some(proof) } else { None }
    }

    pub fn from_fields(fields: &str) -> Option<Self> {
        let [base, image, checksum] = fields.split(':').collect::<Vec<_>>()[..] else { return None };
        let name_checksum = u64::from_str_radix(checksum, 16).ok()?;
        Some(Self { base: DropletId(base.parse().ok()?), image: image.parse().ok()?, name_checksum })
    }

    pub fn tag(&self, prefix: &str) -> String {
        format!("dropscale-snapshot:{prefix}:{}:{}:{:016x}", self.base, self.image, self.name_checksum)
    }
}
