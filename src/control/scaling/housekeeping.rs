//! Finds tags that are no longer needed: expired ones on the base droplet, and unused ones in the
//! account that an interrupted operation left. They do no harm and any controller may delete them
//! at any time, so this needs no lock.

use std::time::Duration;

use jiff::Timestamp;

use crate::io::cloud::{Cloud, CloudError, TagSummary};
use crate::model::cluster::{
    Backoff, ClusterSpec, CooldownTag, FailureRecord, LockRequest, Observation, OperationTag,
    Remover, ScalerHeartbeat, ScalingRecord, Tag, TagTime, TagValue, WorkRecord, elapsed,
};
use crate::model::policy::Policy;

/// Deletes tags. Stops at the first error: the next refresh finds the rest again.
pub async fn delete_each_tag(cloud: &dyn Cloud, tags: &[String]) -> Result<(), CloudError> {
    for tag in tags {
        cloud.delete_tag(tag).await?;
    }
    Ok(())
}

/// The expired tags on the cluster's droplets. Every operation leaves some, and a later one deletes
/// them.
pub fn expired_tags(observation: &Observation, spec: &ClusterSpec, policy: &Policy) -> Vec<String> {
    let prefix = &spec.clone_prefix;
    let now = observation.at;
    let mut tags = Vec::new();

    for cooldown_tag in &observation.cooldown_tags {
        if is_cooldown_tag_expired(*cooldown_tag, observation, spec, policy) {
            tags.push(cooldown_tag.tag(prefix));
        }
    }
    for lock in &observation.locks {
        if lock.is_expired(now) {
            tags.push(lock.tag(prefix));
        }
    }
    for backoff in &observation.backoffs {
        if !is_backoff_needed(backoff, observation, spec) {
            tags.push(backoff.tag(prefix));
        }
    }
    for (tag, record) in observation.failure_tags() {
        if !is_failure_needed(&record, observation, spec) {
            tags.push(tag.clone());
        }
    }
    for pause in &observation.pauses {
        if pause.until <= now {
            tags.push(pause.tag(prefix));
        }
    }
    for reservation in observation.reservations(spec) {
        if !reservation.applies(now) {
            tags.push(reservation.tag(prefix));
        }
    }
    if let Some(base) = observation.base_member() {
        let requests = LockRequest::parse_all(spec, &base.droplet.tags).into_iter();
        tags.extend(
            requests.filter(|request| !request.applies(now)).map(|request| request.tag(prefix)),
        );
    }
    for limits in &observation.limits {
        if Some(limits) != observation.temporary_limits() {
            tags.push(limits.tag(prefix));
        }
    }
    tags.extend(observation.obsolete_limit_tags(spec));
    tags.extend(observation.obsolete_detach_tags(spec));
    // No release is running, so its milestone tags can go. They are left over if an earlier version
    // of dropscale, which does not know them, has finished the release.
    if observation.releasing.is_none() {
        tags.extend(observation.milestones(spec).map(|milestone| milestone.tag(prefix)));
    }
    tags.extend(observation.obsolete_caveats_tags().iter().map(|tag| tag.tag(prefix)));

    for run in observation.single_runs(spec) {
        if elapsed(run.at, now) > ScalerHeartbeat::EXPIRY {
            tags.push(run.tag(prefix));
        }
    }
    tags.extend(expired_heartbeats(observation, prefix));
    tags.extend(abandoned_last_checks(observation));
    tags.extend(ended_confirmations(observation));
    tags.extend(abandoned_fill_tags(observation, prefix));
    tags
}

fn is_backoff_needed(backoff: &Backoff, observation: &Observation, spec: &ClusterSpec) -> bool {
    let longest = spec.timing.backoff_max;
    let current =
        observation.backoffs.iter().rfind(|other| !other.ends_too_late(observation.at, longest));
    if current != Some(backoff) {
        return false;
    }
    // An ended backoff is kept for a while, because it counts the failures in a row. It stays
    // longer while a clone is being added, which can take more than `backoff_max` to fail, and
    // while it shows that even a new queue worker has failed `clone.check`.
    elapsed(backoff.until, observation.at) <= longest
        || observation.is_trying_clone()
        || observation.is_check_suspect()
}

fn is_failure_needed(
    record: &FailureRecord,
    observation: &Observation,
    spec: &ClusterSpec,
) -> bool {
    if observation.last_failure(record.work).as_ref() != Some(record) {
        return false;
    }
    // Keep a record at least until its delay ends, because a stale droplet list may already show
    // the record, but not yet the droplets that it is about.
    record.until > observation.at
        || observation.current_failure(record.work, &spec.timing).is_some()
}

fn expired_heartbeats(observation: &Observation, prefix: &str) -> Vec<String> {
    // The newest tag stays, because it says who scaled the cluster last.
    let Some((_newest, earlier)) = observation.scaler_heartbeats.split_last() else {
        return Vec::new();
    };
    earlier
        .iter()
        .filter(|heartbeat| elapsed(heartbeat.at, observation.at) > ScalerHeartbeat::EXPIRY)
        .map(|heartbeat| heartbeat.tag(prefix))
        .collect()
}

/// Returns the tags that interrupted removals have left on clones during their last check before
/// the deletion. Returns none while the cluster is locked, because a removal may be running.
fn abandoned_last_checks(observation: &Observation) -> Vec<String> {
    if observation.lock().is_some() {
        return Vec::new();
    }
    let tags = observation.members.iter().flat_map(|member| &member.droplet.tags);
    tags.filter(|tag| OperationTag::parse_last_check(tag).is_some()).cloned().collect()
}

fn ended_confirmations(observation: &Observation) -> Vec<String> {
    let added = observation.members.iter().filter(|member| !member.is_pending());
    let tags = added.flat_map(|member| &member.droplet.tags);
    tags.filter(|tag| OperationTag::parse_unconfirmed(tag).is_some()).cloned().collect()
}

/// Returns the tags that a killed rehearsal has left on its clone, which may have no room for others.
fn abandoned_fill_tags(observation: &Observation, prefix: &str) -> Vec<String> {
    let is_abandoned = |text: &&String| {
        let value = Tag::of(prefix, text).map(|tag| tag.value);
        matches!(value, Some(TagValue::Fill(fill)) if fill.until <= observation.at)
    };
    let tags = observation.members.iter().flat_map(|member| &member.droplet.tags);
    tags.filter(is_abandoned).cloned().collect()
}

/// Returns true if a cooldown tag is no longer needed, either for the cooldown or to keep samples
/// from before the scaling out of the averages.
fn is_cooldown_tag_expired(
    cooldown_tag: CooldownTag,
    observation: &Observation,
    spec: &ClusterSpec,
    policy: &Policy,
) -> bool {
    if cooldown_tag.is_in_future(observation.at) {
        return true;
    }
    elapsed(cooldown_tag.at, observation.at)
        > policy.scaling_interval.max(spec.timing.metrics_window)
        && !observation.awaits_samples_after(cooldown_tag.at, &spec.timing)
}

/// Returns true if the account has unused tags that may belong to a running operation.
pub fn has_recent_unused_tags(all: &[TagSummary], spec: &ClusterSpec) -> bool {
    let mut unused = all
        .iter()
        .filter(|tag| tag.droplets == 0)
        .filter_map(|tag| Tag::of(&spec.clone_prefix, &tag.name));
    unused.any(|tag| matches!(tag.value.time(), Some(TagTime::Written(_))))
}

/// The tags of past operations that no droplet has any more, and expired records.
pub fn unused_tags(
    all: &[TagSummary],
    spec: &ClusterSpec,
    policy: &Policy,
    now: Timestamp,
) -> Vec<String> {
    let prefix = &spec.clone_prefix;
    let longest = spec.timing.longest_operation().max(policy.scaling_interval);

    let mut unused = Vec::new();
    for summary in all {
        let Some(tag) = Tag::of(prefix, &summary.name) else { continue };
        // Last-check, reservation and fill tags can go even if a droplet has them, because a droplet
        // that has left the cluster can still have one.
        let is_free = summary.droplets == 0
            || matches!(
                tag.value,
                TagValue::LastCheck(_) | TagValue::Reservation(_) | TagValue::Fill(_)
            );
        if is_free && tag.kind.is_removed_by(Remover::CleanUp) && is_over(&tag.value, now, longest)
        {
            unused.push(summary.name.clone());
        }
    }

    let names: Vec<&str> = all.iter().map(|tag| tag.name.as_str()).collect();
    unused.extend(WorkRecord::expired_tags(prefix, &names, now));
    let records = ScalingRecord::parse_all(prefix, names);
    unused.extend(ScalingRecord::expired(&records, now).iter().map(|record| record.tag(prefix)));
    unused
}

/// Returns true if a tag cannot belong to a running operation or cooldown.
fn is_over(value: &TagValue<'_>, now: Timestamp, longest: Duration) -> bool {
    if let TagValue::CooldownTag(cooldown_tag) = value
        && cooldown_tag.is_in_future(now)
    {
        return true;
    }
    if let TagValue::Fill(fill) = value {
        return fill.until <= now;
    }
    match value.time() {
        Some(TagTime::Written(at) | TagTime::Until(at)) => elapsed(at, now) > longest,
        None => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::scaling::tests::{policy, spec};
    use crate::model::cluster::{Lock, Nonce, Pause, Timing};

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_700_000_000 + second).unwrap()
    }

    #[test]
    fn expired_tags_on_the_base_droplet_are_found() {
        let mut observation = Observation::empty(at(0));
        observation.cooldown_tags = vec![
            CooldownTag { at: at(-1000) },
            CooldownTag { at: at(-60) },
            CooldownTag { at: at(5000) },
        ];
        observation.locks =
            vec![Lock::new(at(-100_000), Nonce::new(1)), Lock::new(at(-10), Nonce::new(2))];
        observation.pauses = vec![Pause { until: at(-1) }, Pause { until: at(60) }];
        let expired = expired_tags(&observation, &spec(), &policy());
        assert_eq!(
            expired,
            [
                "scaling-web-1699999000".to_owned(),
                "scaling-web-1700005000".to_owned(),
                "dropscale:claim:web:1699900000:0000000000000001".to_owned(),
                "dropscale:pause:web:1699999999".to_owned(),
            ]
        );
    }

    #[test]
    fn only_old_tags_that_no_member_can_have_are_unused() {
        let longest = i64::try_from(Timing::default().longest_operation().as_secs()).unwrap();
        let nonce = Nonce::new(1);
        let old = OperationTag { at: at(-longest - 10), nonce: nonce.clone() }.pending();
        let young = OperationTag { at: at(-10), nonce }.pending();
        let tag = |name: &str, droplets| TagSummary { name: name.to_owned(), droplets };
        let all =
            [tag(&old, 0), tag(&old, 1), tag(&young, 0), tag("web", 0), tag("scaling-other-1", 0)];
        assert_eq!(unused_tags(&all, &spec(), &policy(), at(0)), [old]);

        let reservation = |until| format!("dropscale-series:web:{}:01:ci", at(until).as_second());
        let all = [tag(&reservation(-longest - 10), 1), tag(&reservation(10), 1)];
        assert_eq!(unused_tags(&all, &spec(), &policy(), at(0)), [reservation(-longest - 10)]);
        assert!(policy().scaling_interval < Duration::from_secs(1000));
    }
}
