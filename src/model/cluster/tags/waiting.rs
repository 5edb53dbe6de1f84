//! A person who waits for the lock. Autoscaling starts no operation meanwhile, and for an urgent
//! change, its addition is preempted. For a rollback, a release is too.

use std::time::Duration;

use jiff::Timestamp;

use super::fields::{host_label, parse_unix_seconds};
use crate::model::cluster::{
    ClusterSpec, Lock, Nonce, Observation, Tag, TagValue, Task, WorkRecord, elapsed,
    parse_releasing,
};

/// What a waiting change preempts. Each level includes those before it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Urgency {
    /// Nothing is preempted. The change runs before autoscaling's next operation.
    #[default]
    Next,
    /// An addition by autoscaling is preempted.
    Now,
    /// A release is preempted, and so is an addition by autoscaling.
    Rollback,
}

impl Urgency {
    /// Returns the least urgency for which autoscaling starts no operation. Beside an open lock, an
    /// ordinary change could not use its turn, and would hold up growth until that lock ends.
    pub fn before_autoscaling(is_beside_open_lock: bool) -> Self {
        if is_beside_open_lock { Self::Now } else { Self::Next }
    }
}

/// The tag by which a person's change asks for the lock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LockRequest {
    pub until: Timestamp,
    pub urgency: Urgency,
    /// Keeps the tags of two people apart.
    nonce: Nonce,
    pub host: String,
}

impl LockRequest {
    /// How long the tag outlives a process that was killed, at most.
    pub const LIFETIME: Duration = Duration::from_secs(45);

    pub fn new(now: Timestamp, urgency: Urgency, nonce: Nonce, host: &str) -> Self {
        let until = now.checked_add(Self::LIFETIME).unwrap_or(now);
        Self { until, urgency, nonce, host: host_label(host) }
    }

    pub(super) fn from_fields(fields: &str) -> Option<Self> {
        let [until, urgency, nonce, host] = fields.split(':').collect::<Vec<_>>()[..] else {
            return None;
        };
        let urgency = match urgency {
            "next" => Urgency::Next,
            "now" => Urgency::Now,
            "rollback" => Urgency::Rollback,
            _ => return None,
        };
        let until = parse_unix_seconds(until)?;
        Some(Self { until, urgency, nonce: Nonce::parse(nonce)?, host: host.to_owned() })
    }

    pub fn tag(&self, prefix: &str) -> String {
        let Self { until, urgency, nonce, host } = self;
        let urgency = match urgency {
            Urgency::Next => "next",
            Urgency::Now => "now",
            Urgency::Rollback => "rollback",
        };
        format!("dropscale-waiting:{prefix}:{}:{urgency}:{nonce}:{host}", until.as_second())
    }

    /// Returns true until the wait ends, unless its end is so far away that a clock was wrong.
    pub fn applies(&self, now: Timestamp) -> bool {
        self.until > now && elapsed(now, self.until) <= Duration::from_secs(60)
    }

    /// Returns everyone whom these tags name, including those whose time has ended.
    pub fn parse_all(spec: &ClusterSpec, tags: &[String]) -> Vec<Self> {
        let parse = |tag: &String| match Tag::of(&spec.clone_prefix, tag)?.value {
            TagValue::Waiting(request) => Some(request),
            _ => None,
        };
        tags.iter().filter_map(parse).collect()
    }

    /// Returns the waiting person with the most urgent change. `tags` are those of the base
    /// droplet.
    pub fn find(spec: &ClusterSpec, tags: &[String], now: Timestamp) -> Option<Self> {
        let mut waiting = Self::parse_all(spec, tags);
        waiting.retain(|request| request.applies(now));
        let has_rollback = waiting.iter().any(|request| request.urgency == Urgency::Rollback);
        if has_rollback && is_rollback_behind_open_lock(spec, tags, now) {
            waiting.retain(|request| request.urgency != Urgency::Rollback);
        }
        waiting.into_iter().max_by_key(|request| request.urgency)
    }
}

/// A rollback can neither pass an open lock nor end it, unless that is of a release. It could not use its
/// turn, and would hold up growth until that lock ends. During a release, only a work record shows that
/// the lock is not that of a step.
fn is_rollback_behind_open_lock(spec: &ClusterSpec, base_tags: &[String], now: Timestamp) -> bool {
    let prefix = &spec.clone_prefix;
    let mut locks = base_tags.iter().filter_map(|tag| Lock::parse(prefix, tag));
    let Some(open) = locks.find(|lock| !lock.is_expired(now) && lock.is_open(base_tags, now))
    else {
        return false;
    };

    let is_releasing = base_tags.iter().any(|tag| parse_releasing(prefix, tag).is_some());
    let mut records = base_tags.iter().filter_map(|tag| WorkRecord::parse(prefix, tag));
    !is_releasing || records.any(|it| it.nonce == open.nonce && it.task == Task::Command)
}

impl Observation {
    pub(crate) fn is_rollback_behind_open_lock(&self, spec: &ClusterSpec) -> bool {
        let base = self.base_member();
        base.is_some_and(|base| is_rollback_behind_open_lock(spec, &base.droplet.tags, self.at))
    }

    pub(crate) fn lock_request(&self, spec: &ClusterSpec) -> Option<LockRequest> {
        LockRequest::find(spec, &self.base_member()?.droplet.tags, self.at)
    }
}
