//! The load at which autoscaling has found the application to be full. A tag stores it, because the
//! responses that it is learned from are only read for hours. Earlier releases ignore the tag.

use std::time::Duration;

use jiff::Timestamp;

use super::fields::parse_unix_seconds;
use crate::model::cluster::{ClusterSpec, Observation, Tag, TagValue, elapsed};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Certainty {
    /// No sample has shown the limit. It only prevents scaling down for a day, and is not renewed.
    Assumed,
    /// The limit prevents scaling down, but adds no droplets.
    Measured,
    /// The limit prevents scaling down, and also adds droplets.
    Confirmed,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct LearnedLimit {
    /// The start of the incident from which the limit was learned.
    pub at: Timestamp,
    pub until: Timestamp,
    /// In requests per second for each droplet.
    pub load: f64,
    pub certainty: Certainty,
    /// The size of the clones. The limit only applies to this size.
    pub size: String,
}

impl LearnedLimit {
    pub fn new(
        at: Timestamp,
        lifetime: Duration,
        load: f64,
        certainty: Certainty,
        size: &str,
    ) -> Self {
        let until = at.checked_add(lifetime).unwrap_or(at);
        // Round as the tag does, so that this machine decides like those that read the tag.
        let load = (load * 100.0).round() / 100.0;
        Self { at, until, load, certainty, size: size.to_owned() }
    }

    pub fn is_confirmed(&self) -> bool {
        self.certainty == Certainty::Confirmed
    }

    pub(super) fn from_fields(fields: &str) -> Option<Self> {
        let mut parts = fields.split(':');
        let at = parse_unix_seconds(parts.next()?)?;
        let until = parse_unix_seconds(parts.next()?)?;
        let load: f64 = parts.next()?.replace('_', ".").parse().ok()?;
        let certainty = match parts.next()? {
            "adds" => Certainty::Confirmed,
            "keeps" => Certainty::Measured,
            "assumed" => Certainty::Assumed,
            _ => return None,
        };
        let size = parts.next()?.to_owned();
        let is_valid = load.is_finite() && load > 0.0 && parts.next().is_none();
        is_valid.then_some(Self { at, until, load, certainty, size })
    }

    pub fn tag(&self, prefix: &str) -> String {
        let Self { at, until, size, .. } = self;
        // Tags cannot contain a decimal point.
        let load = self.load.to_string().replace('.', "_");
        let effect = match self.certainty {
            Certainty::Confirmed => "adds",
            Certainty::Measured => "keeps",
            Certainty::Assumed => "assumed",
        };
        let (at, until) = (at.as_second(), until.as_second());
        format!("dropscale-full:{prefix}:{at}:{until}:{load}:{effect}:{size}")
    }
}

/// The time of a `limits --forget`. Deleting the limit's tag is not enough: the same samples would
/// teach it again, and another machine may be about to write it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LimitReset {
    pub at: Timestamp,
}

impl LimitReset {
    /// How long a reset applies: longer than a limit that has just been renewed.
    const LIFETIME: Duration = Duration::from_hours(9 * 24);

    /// How far in the future a reset may be dated. A later one would block learning until then.
    const CLOCK_TOLERANCE: Duration = Duration::from_secs(300);

    pub(super) fn from_fields(fields: &str) -> Option<Self> {
        Some(Self { at: parse_unix_seconds(fields)? })
    }

    pub fn tag(self, prefix: &str) -> String {
        format!("dropscale-forgot:{prefix}:{}", self.at.as_second())
    }

    pub(super) fn until(self) -> Timestamp {
        self.at.checked_add(Self::LIFETIME).unwrap_or(self.at)
    }

    fn applies(self, now: Timestamp) -> bool {
        now < self.until() && elapsed(now, self.at) <= Self::CLOCK_TOLERANCE
    }
}

impl Observation {
    fn limit_resets(&self, spec: &ClusterSpec) -> Vec<LimitReset> {
        let tags = self.base_member().into_iter().flat_map(|base| &base.droplet.tags);
        let resets = tags.filter_map(|tag| match Tag::of(&spec.clone_prefix, tag)?.value {
            TagValue::LimitReset(reset) => Some(reset),
            _ => None,
        });
        resets.collect()
    }

    /// Returns the time up to which no limit is learned.
    pub(crate) fn forgotten_until(&self, spec: &ClusterSpec) -> Timestamp {
        let resets = self.limit_resets(spec).into_iter().filter(|reset| reset.applies(self.at));
        resets.map(|reset| reset.at).max().unwrap_or(Timestamp::MIN)
    }

    /// Returns the tags of forgotten limits, and of the resets that no longer count.
    pub(crate) fn obsolete_limit_tags(&self, spec: &ClusterSpec) -> Vec<String> {
        let forgotten_until = self.forgotten_until(spec);
        let mut tags = Vec::new();
        for limit in self.learned_limits(spec) {
            if limit.at <= forgotten_until {
                tags.push(limit.tag(&spec.clone_prefix));
            }
        }
        for reset in self.limit_resets(spec) {
            if reset.at != forgotten_until {
                tags.push(reset.tag(&spec.clone_prefix));
            }
        }
        tags
    }

    /// Returns the limits on the base droplet, including those that have ended.
    pub(crate) fn learned_limits(&self, spec: &ClusterSpec) -> Vec<LearnedLimit> {
        let tags = self.base_member().into_iter().flat_map(|base| &base.droplet.tags);
        let limits = tags.filter_map(|tag| match Tag::of(&spec.clone_prefix, tag)?.value {
            TagValue::LearnedLimit(limit) => Some(limit),
            _ => None,
        });
        limits.collect()
    }

    /// Returns the newest limit that has neither ended nor been forgotten. One that is dated in
    /// the future, or lasts for longer than any can, does not count.
    pub(crate) fn learned_limit(
        &self,
        spec: &ClusterSpec,
        lifetime: Duration,
    ) -> Option<LearnedLimit> {
        let forgotten_until = self.forgotten_until(spec);
        let applies = |limit: &LearnedLimit| {
            limit.at > forgotten_until
                && (limit.at..limit.until).contains(&self.at)
                && elapsed(self.at, limit.until) <= lifetime
        };
        let limits = self.learned_limits(spec).into_iter().filter(applies);
        limits.max_by_key(|limit| (limit.at, limit.certainty, limit.until))
    }

    /// Returns the size that a limit is learned for: that of new clones.
    pub(crate) fn size_for_limit<'a>(&'a self, spec: &'a ClusterSpec) -> Option<&'a String> {
        self.clone_size(spec).or_else(|| Some(&self.base_member()?.droplet.size.slug))
    }
}
