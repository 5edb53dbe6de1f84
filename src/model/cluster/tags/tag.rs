//! The parser of all tags.

use std::time::Duration;

use jiff::Timestamp;

use super::kind::{Remover, Sign, TagKind, TagScope};
use super::rehearsal::FillTag;
use super::table::{EXTENDING, SECTIONS};
use crate::model::cluster::{
    Backoff, CaveatsTag, ClusterSpec, CooldownTag, DetachRecord, DropletId, FailureRecord,
    LearnedLimit, LimitReset, Lock, LockRequest, MilestoneTag, OperationTag, Pause, Release,
    ReleaseRecord, Reservation, ScalerHeartbeat, ScalingRecord, SingleRun, SnapshotProof,
    SnapshotRequest, TemporaryLimits, WorkRecord,
};

/// The start of the tags that stop a version that cannot read them.
pub(super) const BINDING: &str = "dropscale:";

/// Follows the clone prefix in the backoff of a release.
pub(super) const OF_RELEASE: &str = "_release";

/// How long the approval or request of a snapshot stays if no release deletes it. There may be no
/// further release, or an earlier version that ignores these tags may run it.
const SNAPSHOT_TAG_LIFETIME: Duration = Duration::from_hours(30 * 24);

/// A tag that this version can read.
#[derive(Debug)]
pub(crate) struct Tag<'a> {
    pub kind: &'static TagKind,
    /// The clone prefix that precedes its fields, if its kind has one.
    pub prefix: Option<&'a str>,
    pub value: TagValue<'a>,
}

/// What the fields of a tag say.
#[derive(Debug)]
pub(crate) enum TagValue<'a> {
    /// It only matters whether a droplet has exactly this tag.
    Flag,
    Ownership {
        cluster: &'a str,
        prefix: &'a str,
    },
    Lock(Lock),
    CooldownTag(CooldownTag),
    Pending(OperationTag),
    Adding(OperationTag),
    Preparing(OperationTag),
    /// A clone waits for the load balancer. The time in the tag is the end of that wait.
    Unconfirmed(OperationTag),
    Draining(OperationTag),
    Finishing(OperationTag),
    LastCheck(OperationTag),
    Leaving,
    Fill(FillTag),
    /// How long `clone.prepare` takes.
    Preparation(Duration),
    Pause(Pause),
    Reservation(Reservation),
    Waiting(LockRequest),
    LearnedLimit(LearnedLimit),
    LimitReset(LimitReset),
    DetachRecord(DetachRecord),
    Limits(TemporaryLimits),
    Backoff(Backoff),
    Failure(Box<FailureRecord>),
    ScalerHeartbeat(ScalerHeartbeat),
    SingleRun(SingleRun),
    Release(Release),
    /// The number with which a running release started, and when.
    Releasing(u32, Timestamp),
    ReleaseBackoff(Backoff),
    Milestone(MilestoneTag),
    Replaces(DropletId, Timestamp),
    ScalingRecord(ScalingRecord),
    WorkRecord(Box<WorkRecord>),
    ReleaseRecord(ReleaseRecord),
    Caveats(CaveatsTag),
    SnapshotRequest(SnapshotRequest),
    SnapshotProof(SnapshotProof),
    /// The confirmed plan of this release has named the snapshot.
    ApprovedDeletion {
        release: u32,
        started_at: Timestamp,
        proof: SnapshotProof,
    },
}

/// The time from which the clean-up counts.
#[derive(Debug, Clone, Copy)]
pub(crate) enum TagTime {
    /// The tag was created then, and a droplet may be about to get it.
    Written(Timestamp),
    /// The tag applies until then.
    Until(Timestamp),
}

impl<'a> Tag<'a> {
    pub fn parse(text: &'a str) -> Option<Self> {
        if !Self::looks_like_ours(text) {
            return None;
        }
        // Plain loops avoid moving the large `Tag` through iterator adapters in this hot path.
        for (_, kinds) in SECTIONS {
            for kind in *kinds {
                if kind.is_start_of(text)
                    && let Some(tag) = Self::parse_as(kind, text)
                {
                    return Some(tag);
                }
            }
        }
        None
    }

    fn parse_as(kind: &'static TagKind, text: &'a str) -> Option<Self> {
        let rest = kind.strip_start(text)?;
        let (prefix, fields) = match kind.scope {
            TagScope::Droplet | TagScope::ClusterTag | TagScope::Clones => {
                let value = (kind.read)(rest)?;
                return Some(Self { kind, prefix: None, value });
            }
            TagScope::Prefix => rest.split_once(':')?,
            TagScope::ReleasePrefix => {
                let (release_prefix, fields) = rest.split_once(':')?;
                let prefix = release_prefix.strip_suffix(OF_RELEASE)?;
                (prefix, fields)
            }
            TagScope::CooldownPrefix => rest.rsplit_once('-')?,
        };
        let value = (kind.read)(fields)?;
        Some(Self { kind, prefix: Some(prefix), value })
    }

    /// Returns true if it starts like the tags of any version, including later ones.
    pub fn looks_like_ours(text: &str) -> bool {
        text.starts_with("dropscale") || text.starts_with("scaling-")
    }

    /// Parses a tag, unless it belongs to another clone prefix.
    pub fn of(prefix: &str, text: &'a str) -> Option<Self> {
        Self::parse(text).filter(|tag| tag.prefix.is_none_or(|own| own == prefix))
    }
}

impl TagValue<'_> {
    pub fn time(&self) -> Option<TagTime> {
        match self {
            Self::Pending(operation)
            | Self::Adding(operation)
            | Self::Preparing(operation)
            | Self::Draining(operation)
            | Self::Finishing(operation)
            | Self::LastCheck(operation) => Some(TagTime::Written(operation.at)),
            Self::Lock(Lock { at, .. })
            | Self::CooldownTag(CooldownTag { at })
            | Self::ScalerHeartbeat(ScalerHeartbeat { at, .. })
            | Self::SingleRun(SingleRun { at, .. })
            | Self::Releasing(_, at)
            | Self::Milestone(MilestoneTag { at, .. })
            | Self::Caveats(CaveatsTag { at, .. })
            | Self::Replaces(_, at) => Some(TagTime::Written(*at)),
            Self::Pause(Pause { until })
            | Self::Unconfirmed(OperationTag { at: until, .. })
            | Self::Reservation(Reservation { until, .. })
            | Self::Waiting(LockRequest { until, .. })
            | Self::Fill(FillTag { until, .. })
            | Self::LearnedLimit(LearnedLimit { until, .. })
            | Self::Limits(TemporaryLimits { until, .. })
            | Self::Backoff(Backoff { until, .. })
            | Self::ReleaseBackoff(Backoff { until, .. }) => Some(TagTime::Until(*until)),
            Self::DetachRecord(detach) => Some(TagTime::Until(detach.until())),
            Self::LimitReset(reset) => Some(TagTime::Until(reset.until())),
            Self::Failure(record) => Some(TagTime::Until(record.until)),
            Self::ApprovedDeletion { started_at: at, .. }
            | Self::SnapshotRequest(SnapshotRequest { at, .. }) => {
                Some(TagTime::Until(at.checked_add(SNAPSHOT_TAG_LIFETIME).unwrap_or(*at)))
            }
            Self::Flag
            | Self::Ownership { .. }
            | Self::Leaving
            | Self::Preparation(_)
            | Self::Release(_)
            | Self::ScalingRecord(_)
            | Self::WorkRecord(_)
            | Self::ReleaseRecord(_)
            | Self::SnapshotProof(_) => None,
        }
    }
}

impl ClusterSpec {
    /// Stands for the clone prefix in the backoff of a release.
    pub(crate) fn release_prefix(&self) -> String {
        format!("{}{OF_RELEASE}", self.clone_prefix)
    }

    /// Returns true for the tags that only a base droplet gets.
    pub fn is_base_tag(&self, tag: &str) -> bool {
        Tag::of(&self.clone_prefix, tag).is_some_and(|tag| tag.kind.shows(Sign::Base))
    }

    /// Returns true for the tags that `init --undo` removes because they contain the cluster's tag.
    /// The API keeps the upper and lower case that a tag was first created with.
    pub(crate) fn is_named_by_tag(&self, text: &str) -> bool {
        TagKind::all().filter(|kind| kind.is_removed_by(Remover::Undo)).any(|kind| {
            match kind.scope {
                TagScope::ClusterTag => {
                    text.eq_ignore_ascii_case(&format!("{}{}", kind.start, self.tag))
                }
                TagScope::Clones => {
                    let name = format!("{}{}:{}", kind.start, self.tag, self.clone_prefix);
                    text.eq_ignore_ascii_case(&name)
                }
                TagScope::Droplet
                | TagScope::Prefix
                | TagScope::ReleasePrefix
                | TagScope::CooldownPrefix => false,
            }
        })
    }

    /// Returns true for the other tags that `init --undo` removes. They contain only the prefix,
    /// which two clusters can share.
    pub(crate) fn is_named_by_prefix(&self, text: &str) -> bool {
        Tag::parse(text).is_some_and(|tag| {
            tag.prefix == Some(&self.clone_prefix) && tag.kind.is_removed_by(Remover::Undo)
        })
    }
}

/// Returns true for the tags in which dropscale and `scale.go` store their state. Users must not
/// choose them for a cluster.
pub fn is_reserved_tag(tag: &str) -> bool {
    tag.starts_with(BINDING) || TagKind::of(tag).is_some()
}

/// Returns true if a later version may have written this tag, because this one cannot read it.
pub fn is_unknown_tag(tag: &str) -> bool {
    tag.starts_with(BINDING) && Tag::parse(tag).is_none()
}

/// The tag of the clones that dropscale created for a cluster. It is set in the create request and
/// never removed.
pub fn ownership_tag(cluster_tag: &str, clone_prefix: &str) -> String {
    format!("dropscale:clone:{cluster_tag}:{clone_prefix}")
}

/// The tag of a base droplet whose firewalls are being extended to the clones of this cluster.
pub fn extending_tag(cluster_tag: &str, clone_prefix: &str) -> String {
    format!("{EXTENDING}{cluster_tag}:{clone_prefix}")
}

/// Returns the tag of the cluster to which a droplet with this ownership tag belongs.
pub fn owning_cluster(tag: &str) -> Option<&str> {
    if let TagValue::Ownership { cluster, .. } = Tag::parse(tag)?.value {
        Some(cluster)
    } else {
        None
    }
}

/// The tag of a droplet that `init` has powered off and must power on again.
pub fn power_on_tag(droplet: DropletId) -> String {
    format!("dropscale:power-on:{droplet}")
}
