//! Combines the API's responses into an observation.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::resolve::Resolved;
use crate::model::cluster::{
    ClusterSpec, Droplet, DropletId, Member, Observation, Problem, Release, ReleaseRecord,
    ReleaseState, Role, Tag, TagValue, is_unknown_tag, legacy, parse_releasing, parse_replaces,
};
use crate::util::sort::Sort;

pub fn assemble(
    spec: &ClusterSpec,
    at: Timestamp,
    mut droplets: Vec<Droplet>,
    resolved: Resolved,
) -> Observation {
    let mut observation = Observation::empty(at);
    for droplet in &mut droplets {
        droplet.tags.extend(legacy::missing_tags(droplet, spec));
    }
    let is_tagged = |d: &&Droplet| d.has_tag(&spec.tag);
    let base = droplets.iter().filter(is_tagged).find(|d| d.id.to_string() == spec.base_droplet);
    let named = droplets.iter().filter(is_tagged).filter(|d| d.name == spec.base_droplet);
    // Names are not unique. The oldest droplet with the name is the base, and none of them is ever
    // removed.
    let base = base.or_else(|| named.min_by_key(|d| (d.created_at, d.id)));
    observation.base = base.map(|d| d.id);
    if base.is_none() {
        let tag = spec.tag.clone();
        observation.problems.push(if droplets.iter().any(|droplet| droplet.has_tag(&tag)) {
            Problem::NoBaseDroplet { name: spec.base_droplet.clone(), tag }
        } else {
            Problem::UnusedTag { tag }
        });
    }
    read_base_tags(&mut observation, &droplets, spec);
    droplets.stable_sort_by_key(|d| (observation.base != Some(d.id), d.created_at, d.id));
    let sends_to =
        |droplet: &Droplet| resolved.load_balancer.as_ref().is_some_and(|lb| lb.sends_to(droplet));
    observation.members = droplets
        .into_iter()
        .map(|droplet| {
            let attached =
                droplet.has_tag(&spec.tag) && (sends_to(&droplet) || !spec.has_load_balancer());
            let role = droplet.role(spec, observation.base);
            Member::new(droplet, role, attached)
        })
        .collect();
    read_release(&mut observation, &[], spec);
    let ours = observation.members.iter().filter(|member| member.role != Role::Guest);
    let unknown_tag =
        ours.flat_map(|member| &member.droplet.tags).find(|tag| is_unknown_tag(tag)).cloned();
    observation.problems.extend(unknown_tag.map(|tag| Problem::UnknownTag { tag }));
    observation.load_balancer = resolved.load_balancer;
    if let Some(base) = observation.base_member() {
        observation.firewalls = resolved
            .firewalls
            .into_iter()
            .filter(|firewall| firewall.covers(&base.droplet))
            .collect();
    }
    observation.snapshot = resolved.snapshot;
    observation.snapshots = resolved.snapshots;
    if let Some(account) = resolved.account {
        (observation.account_id, observation.droplet_limit) = (account.id, account.droplet_limit);
    }
    observation.problems.extend(resolved.problems);
    observation
}

/// Reads markers, locks, backoffs, pauses and limits. They are written to the base droplet, but
/// machines whose configuration differs for a while use another one, so the tags of all droplets
/// count.
fn read_base_tags(observation: &mut Observation, droplets: &[Droplet], spec: &ClusterSpec) {
    let tags: BTreeSet<&String> = droplets.iter().flat_map(|droplet| &droplet.tags).collect();
    for tag in tags.into_iter().filter_map(|tag| Tag::of(&spec.clone_prefix, tag)) {
        match tag.value {
            TagValue::Marker(marker) => observation.markers.push(marker),
            TagValue::Lock(lock) => observation.locks.push(lock),
            TagValue::Backoff(backoff) => observation.backoffs.push(backoff),
            TagValue::Limits(limits) => observation.limits.push(limits),
            TagValue::Pause(pause) => observation.pauses.push(pause),
            TagValue::ReleaseBackoff(backoff) => observation.release_backoffs.push(backoff),
            TagValue::Presence(presence) => observation.presences.push(presence),
            _ => {}
        }
    }
    // Within one second, stopping comes last. If that is wrong, the machine is still there to write
    // a new tag.
    observation.presences.stable_sort_by_key(|presence| (presence.at, !presence.is_on));
    observation.markers.stable_sort();
    observation.locks.stable_sort();
    observation.backoffs.stable_sort();
    observation.release_backoffs.stable_sort();
    observation.limits.stable_sort();
    observation.pauses.stable_sort();
}

/// Reads the release from the tags of the droplets and from those that will be restored. `unused`
/// are the account's other tags.
pub fn read_release(observation: &mut Observation, unused: &[String], spec: &ClusterSpec) {
    let prefix = &spec.clone_prefix;
    let attached = observation.members.iter().flat_map(|member| &member.droplet.tags);
    let tags: BTreeSet<&String> = attached.chain(&observation.lost.restorable).collect();
    observation.release = tags.iter().filter_map(|tag| Release::parse(prefix, tag)).max();
    let trial = observation.release.iter().filter(|release| release.state == ReleaseState::Trial);
    let started =
        tags.iter().filter_map(|tag| parse_releasing(prefix, tag)).map(|(number, _)| number);
    observation.releasing = started.chain(trial.map(|release| release.number)).min();
    let record = |tag: &String| ReleaseRecord::parse(prefix, tag);
    let newest = tags.iter().copied().filter_map(record).max_by_key(|record| record.number);
    if let Some((release, newest)) = observation.release.as_ref().zip(newest) {
        let records = unused.iter().chain(tags).filter_map(record);
        observation.release_records = ReleaseRecord::history(records, newest.origin, release);
    }
    if observation.releasing.is_some() {
        // A finishing clone counts as replaced, although it can stay for hours.
        let staying =
            observation.members.iter().filter(|member| member.droplet.finishing().is_none());
        let ids: BTreeSet<DropletId> = staying.map(|member| member.droplet.id).collect();
        let is_clone =
            |member: &&mut Member| member.role == Role::Clone && ids.contains(&member.droplet.id);
        for member in observation.members.iter_mut().filter(is_clone) {
            let replaced = member.droplet.tags.iter().find_map(|tag| parse_replaces(tag));
            member.replaces = replaced.map(|(id, _)| id).filter(|id| ids.contains(id));
        }
    }
}
