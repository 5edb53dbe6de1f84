//! Releases: the image and size of a cluster's clones. The one in use is a tag on the base droplet,
//! so that every machine creates the same clones, whatever its configuration says. Without this tag
//! the configuration counts.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Serialize;
use strum::{EnumString, IntoStaticStr};

use crate::model::cluster::tags::fields::parse_unix_seconds;
use crate::model::cluster::{ClusterSpec, Droplet, DropletId, Responses, Tag, TagValue};

/// What a clone is created from.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Version {
    /// The id of its image.
    pub image: u64,
    /// The slug of its size.
    pub size: String,
}

impl Version {
    /// Returns true if a droplet has this version, and `None` if its image is unknown.
    pub(crate) fn is_of(&self, droplet: &Droplet, spec: &ClusterSpec) -> Option<bool> {
        let slug = &droplet.size.slug;
        let is_same_size = *slug == self.size || spec.clone.fallback_sizes.contains(slug);
        Some(droplet.image.as_ref()?.id == self.image && is_same_size)
    }

    /// Parses image and size.
    pub(super) fn parse<'a>(parts: &mut impl Iterator<Item = &'a str>) -> Option<Self> {
        let image = parts.next()?;
        let size = parts.next().filter(|size| !size.is_empty())?;
        Some(Self { image: image.parse().ok()?, size: size.to_owned() })
    }
}

/// What is known about the newest version.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, EnumString, IntoStaticStr,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum ReleaseState {
    /// One droplet of the other version shows whether it works.
    Trial,
    /// It works and is in use.
    Accepted,
    /// It does not work, or a person has rolled it back. The earlier version is in use.
    Rejected,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Release {
    /// Higher than that of every earlier release.
    pub number: u32,
    /// What is known about the newest version.
    pub state: ReleaseState,
    /// The version of new clones.
    pub in_use: Version,
    /// The new version during a trial, and the one that was replaced or rejected after it.
    pub other: Version,
    /// Whether the cluster may have one droplet more than the maximum while clones are replaced.
    pub has_extra: bool,
}

impl Release {
    /// Parses a tag that belongs to this clone prefix.
    pub fn parse(prefix: &str, tag: &str) -> Option<Self> {
        if let TagValue::Release(release) = Tag::of(prefix, tag)?.value {
            Some(release)
        } else {
            None
        }
    }

    pub(crate) fn from_fields(fields: &str) -> Option<Self> {
        let mut parts = fields.split(':');
        let number = parts.next()?.parse().ok()?;
        let state = parts.next()?.parse().ok()?;
        let in_use = Version::parse(&mut parts)?;
        let other = Version::parse(&mut parts)?;
        let has_extra = match (parts.next(), parts.next()) {
            (None, _) => false,
            (Some("extra"), None) => true,
            _ => return None,
        };
        Some(Self { number, state, in_use, other, has_extra })
    }

    pub fn tag(&self, prefix: &str) -> String {
        let Self { number, state, in_use, other, has_extra } = self;
        let word: &str = state.into();
        let extra = if *has_extra { ":extra" } else { "" };
        let image = in_use.image;
        let size = &in_use.size;
        format!(
            "dropscale-release:{prefix}:{number}:{word}:{image}:{size}:{}:{}{extra}",
            other.image, other.size
        )
    }

    /// The version that the release moves the clones to: the canary's, or else the one in use.
    pub(crate) fn target(&self) -> &Version {
        if self.state == ReleaseState::Trial { &self.other } else { &self.in_use }
    }

    /// The release after the new version has passed its trial.
    #[must_use]
    pub(crate) fn accepted(&self) -> Self {
        let in_use = self.other.clone();
        let other = self.in_use.clone();
        Self {
            number: self.number + 1,
            state: ReleaseState::Accepted,
            in_use,
            other,
            has_extra: self.has_extra,
        }
    }

    /// The release after the new version has failed, or a person has rolled it back.
    #[must_use]
    pub(crate) fn rejected(&self) -> Self {
        let number = self.number + 1;
        let state = ReleaseState::Rejected;
        match self.state {
            ReleaseState::Accepted => Self { number, state, ..self.accepted() },
            ReleaseState::Trial | ReleaseState::Rejected => Self { number, state, ..self.clone() },
        }
    }
}

/// The tag on the base droplet while clones are replaced, beginning with the release of this
/// number.
pub(crate) fn deploying_tag(prefix: &str, number: u32, at: Timestamp) -> String {
    format!("dropscale:deploying:{prefix}:{number}:{}", at.as_second())
}

/// Like [`deploying_tag`], for a renewal. Version `4f3f7fc` would finish that without replacing a
/// clone, and cannot read this tag.
pub(crate) fn renewing_tag(prefix: &str, number: u32, at: Timestamp) -> String {
    format!("dropscale:renewing:{prefix}:{number}:{}", at.as_second())
}

/// Parses the tag of a running release, in any of its forms.
pub fn parse_releasing(prefix: &str, tag: &str) -> Option<(u32, Timestamp)> {
    if let TagValue::Releasing(number, at) = Tag::of(prefix, tag)?.value {
        Some((number, at))
    } else {
        None
    }
}

pub(crate) fn running_from_fields(fields: &str) -> Option<(u32, Timestamp)> {
    let (number, at) = fields.split_once(':')?;
    Some((number.parse().ok()?, parse_unix_seconds(at)?))
}

/// The tag of a clone that takes the place of this droplet.
pub fn replaces_tag(droplet: DropletId, at: Timestamp) -> String {
    format!("dropscale-replaces:{droplet}:{}", at.as_second())
}

pub fn parse_replaces(tag: &str) -> Option<(DropletId, Timestamp)> {
    if let TagValue::Replaces(droplet, at) = Tag::parse(tag)?.value {
        Some((droplet, at))
    } else {
        None
    }
}

pub(crate) fn replaces_from_fields(fields: &str) -> Option<(DropletId, Timestamp)> {
    let (droplet, at) = fields.split_once(':')?;
    Some((DropletId(droplet.parse().ok()?), parse_unix_seconds(at)?))
}

/// What the load balancer reports about the droplets of a new version.
///
/// The manual calls this the canary. Elsewhere, a trial is a clone that autoscaling tries, but this name is
/// released.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Trial {
    /// How many health checks in a row each droplet has passed.
    pub(crate) passed_checks: BTreeMap<DropletId, usize>,
    /// The share of responses that were server errors before the droplets were created, from 0
    /// to 1. `None` without requests.
    pub(crate) errors_before: Option<f64>,
    /// The share of server errors since all new droplets serve.
    pub(crate) errors_since: Option<f64>,
    /// The mean response time in milliseconds before the droplets were created.
    pub(crate) response_time_before: Option<f64>,
    /// The mean response time in milliseconds since all new droplets serve.
    pub(crate) response_time_since: Option<f64>,
    /// The responses of the hours before the release.
    pub before: Vec<Responses>,
    /// The last responses between the start of the release and the time the new version served.
    pub(crate) between: Vec<Responses>,
    /// The last responses since the new version serves.
    pub since: Vec<Responses>,
    /// When the newest droplet first passed its health check.
    pub(crate) joined_at: Option<Timestamp>,
    /// While a version is rolled back, the CPU usage of the droplets that do not run it, in
    /// percent.
    pub(crate) good_cpu: Option<f64>,
    /// While a version is rolled back, the share of the requests that fail in the newest sample.
    pub(crate) failing_share: Option<f64>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cluster::is_unknown_tag;

    fn version(image: u64) -> Version {
        Version { image, size: "s-1vcpu-2gb".to_owned() }
    }

    fn release(number: u32, state: ReleaseState, [in_use, other]: [u64; 2]) -> Release {
        Release { number, state, in_use: version(in_use), other: version(other), has_extra: false }
    }

    #[test]
    fn tags_of_releases_can_be_read_and_belong_to_one_prefix() {
        let trial = release(7, ReleaseState::Trial, [1, 2]);
        for release in [trial.clone(), Release { has_extra: true, ..trial }] {
            let tag = release.tag("web");
            assert_eq!(Release::parse("web", &tag), Some(release));
            assert_eq!(Release::parse("we", &tag), None);
            assert_eq!(Release::parse("web", &format!("{tag}:more")), None);
        }
        let at = Timestamp::from_second(1_763_935_200).unwrap();
        let releasing = format!("dropscale:releasing:web:7:{}", at.as_second());
        assert_eq!(parse_releasing("web", &releasing), Some((7, at)));
        assert!(!is_unknown_tag(&releasing));
        assert_eq!(parse_replaces(&replaces_tag(DropletId(9), at)), Some((DropletId(9), at)));
    }

    #[test]
    fn a_verdict_decides_which_version_is_in_use() {
        use ReleaseState::{Accepted, Rejected, Trial};
        let trial = release(1, Trial, [1, 2]);
        assert_eq!(trial.accepted(), release(2, Accepted, [2, 1]));
        assert_eq!(trial.rejected(), release(2, Rejected, [1, 2]));
        assert_eq!(
            trial.accepted().rejected(),
            release(3, Rejected, [1, 2]),
            "the old version is in use again"
        );
    }
}
