//! Finds tags that are no longer needed: expired ones on the base droplet, and unused ones in the
//! account that an interrupted operation left. They do no harm and any controller may delete them
//! at any time, so this needs no lock.

use jiff::Timestamp;

use crate::io::cloud::{CloudError, DynCloud, TagSummary};
use crate::model::cluster::{
    Backoff, ClusterSpec, Marker, Observation, OperationTag, Presence, Remover, ScalingRecord, Tag,
    TagTime, TagValue, elapsed,
};
use crate::model::policy::Policy;

/// Deletes tags. Stops at the first error: the next refresh finds the rest again.
pub async fn delete_each_tag(cloud: &dyn DynCloud, tags: &[String]) -> Result<(), CloudError> {
    for tag in tags {
        cloud.delete_tag(tag).await?;
    }
    Ok(())
}

/// The expired tags on the cluster's droplets. Every operation leaves some, and a later one deletes
/// them.
pub fn expired_tags(observation: &Observation, spec: &ClusterSpec, policy: &Policy) -> Vec<String> {
    let prefix = &spec.clone_prefix;
    let markers = observation
        .markers
        .iter()
        .filter(|m| is_marker_expired(**m, observation.at, spec, policy))
        .map(|m| m.tag(prefix));
    let locks = observation
        .locks
        .iter()
        .filter(|lock| lock.is_expired(observation.at))
        .map(|lock| lock.tag(prefix));
    let longest = spec.timing.backoff_max;
    let current = observation
        .backoffs
        .iter()
        .rfind(|backoff| !backoff.ends_too_late(observation.at, longest));
    // An ended backoff is kept for a while, because it counts the failures in a row.
    let is_needed =
        |b: &Backoff| elapsed(b.until, observation.at) <= longest || observation.is_check_suspect();
    let is_expired = |b: &&Backoff| current != Some(*b) || !is_needed(b);
    let backoffs =
        observation.backoffs.iter().filter(is_expired).map(|backoff| backoff.tag(prefix));
    let pauses = observation
        .pauses
        .iter()
        .filter(|pause| pause.until <= observation.at)
        .map(|pause| pause.tag(prefix));
    let current = observation.temporary_limits();
    let limits = observation
        .limits
        .iter()
        .filter(|limits| Some(*limits) != current)
        .map(|limits| limits.tag(prefix));
    // The newest one says who scaled the cluster last.
    let earlier = observation.presences.split_last().map_or(&[][..], |(_, earlier)| earlier);
    let is_over = |presence: &&Presence| elapsed(presence.at, observation.at) > Presence::EXPIRY;
    let presences = earlier.iter().filter(is_over).map(|presence| presence.tag(prefix));
    // An interrupted removal leaves one on a clone that may be kept.
    let unlocked = observation.members.iter().filter(|_| observation.lock().is_none());
    let checks = unlocked
        .flat_map(|member| &member.droplet.tags)
        .filter(|tag| OperationTag::parse_last_check(tag).is_some());
    markers
        .chain(locks)
        .chain(backoffs)
        .chain(pauses)
        .chain(limits)
        .chain(presences)
        .chain(checks.cloned())
        .collect()
}

/// Markers are kept for the cooldown, and as long as samples from before the scaling must be left
/// out of the averages.
fn is_marker_expired(marker: Marker, now: Timestamp, spec: &ClusterSpec, policy: &Policy) -> bool {
    marker.is_in_future(now)
        || elapsed(marker.at, now) > policy.scaling_interval.max(spec.timing.metrics_window)
}

/// Returns true if the account has unused tags that may belong to a running operation.
pub fn has_recent_unused_tags(all: &[TagSummary], spec: &ClusterSpec) -> bool {
    let mut unused = all
        .iter()
        .filter(|tag| tag.droplets == 0)
        .filter_map(|tag| Tag::of(&spec.clone_prefix, &tag.name));
    unused.any(|tag| matches!(tag.value.time(), Some(TagTime::Written(_))))
}

/// The tags of past operations that no droplet has any more, and expired scaling records.
pub fn unused_tags(
    all: &[TagSummary],
    spec: &ClusterSpec,
    policy: &Policy,
    now: Timestamp,
) -> Vec<String> {
    let prefix = &spec.clone_prefix;
    let longest = spec.timing.longest_operation().max(policy.scaling_interval);
    let is_over = |value: &TagValue<'_>| match value.time() {
        _ if matches!(value, TagValue::Marker(marker) if marker.is_in_future(now)) => true,
        Some(TagTime::Written(at) | TagTime::Until(at)) => elapsed(at, now) > longest,
        None => true,
    };
    let is_unused = |summary: &&TagSummary| {
        Tag::of(prefix, &summary.name).is_some_and(|tag| {
            // A droplet that has left the cluster can still have the tag of a last check.
            let is_free = summary.droplets == 0 || matches!(tag.value, TagValue::LastCheck(_));
            is_free && tag.kind.is_removed_by(Remover::CleanUp) && is_over(&tag.value)
        })
    };
    let unused = all.iter().filter(is_unused).map(|tag| tag.name.clone());
    let records = ScalingRecord::parse_all(prefix, all.iter().map(|tag| tag.name.as_str()));
    unused
        .chain(ScalingRecord::expired(&records, now).iter().map(|entry| entry.tag(prefix)))
        .collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::control::scaling::tests::{policy, spec};
    use crate::model::cluster::{Lock, Nonce, Pause, Timing};

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_700_000_000 + second).unwrap()
    }

    #[test]
    fn expired_tags_on_the_base_droplet_are_found() {
        let mut observation = Observation::empty(at(0));
        observation.markers =
            vec![Marker { at: at(-1000) }, Marker { at: at(-60) }, Marker { at: at(5000) }];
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
    fn only_old_tags_without_droplets_are_unused() {
        let longest = i64::try_from(Timing::default().longest_operation().as_secs()).unwrap();
        let nonce = Nonce::new(1);
        let old = OperationTag { at: at(-longest - 10), nonce: nonce.clone() }.pending();
        let young = OperationTag { at: at(-10), nonce }.pending();
        let tag = |name: &str, droplets| TagSummary { name: name.to_owned(), droplets };
        let all =
            [tag(&old, 0), tag(&old, 1), tag(&young, 0), tag("web", 0), tag("scaling-other-1", 0)];
        assert_eq!(unused_tags(&all, &spec(), &policy(), at(0)), [old]);
        assert!(policy().scaling_interval < Duration::from_secs(1000));
    }
}
