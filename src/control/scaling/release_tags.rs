//! Writes and deletes the tags of a release. The cluster is locked.

use super::result::OperationError;
use super::run::DropletWork;
use crate::io::cloud::DynCloud;
use crate::model::cluster::{
    Backoff, DropletId, Observation, Release, ReleaseRecord, SnapshotProof, Tag, TagValue, elapsed,
    parse_releasing, parse_replaces,
};
use crate::model::policy::Refusal;
use crate::util::sort::Sort;

/// How many releases the cluster's history has.
const KEPT_RECORDS: usize = 20;

struct AccountTag {
    name: String,
    is_attached: bool,
}

/// Writes the release that counts from now on with the next number, which it returns. The earlier
/// ones become history.
pub async fn write_release(
    work: &DropletWork<'_>,
    release: &Release,
    record: &ReleaseRecord,
    observation: &Observation,
) -> Result<u32, OperationError> {
    let (run, prefix) = (work.run, &work.run.spec.clone_prefix);
    let base = observation.require_base(&run.spec).map_err(Refusal::from)?.droplet.id;
    let tags = delete_abandoned(work, observation).await?;
    let releases = || {
        tags.iter().filter_map(|tag| Some((&tag.name, Release::parse(prefix, &tag.name)?.number)))
    };
    let current = observation.release.as_ref().map_or(0, |release| release.number);
    let number = releases().map(|(_, number)| number).fold(current, u32::max).saturating_add(1);
    work.tag(&ReleaseRecord { number, ..record.clone() }.tag(prefix), base).await?;
    work.tag(&Release { number, ..release.clone() }.tag(prefix), base).await?;
    // Failures say nothing about another version.
    let is_other =
        observation.version_in_use(&run.spec).is_ok_and(|in_use| in_use != release.in_use);
    let is_over = |tag: &&String| {
        Backoff::parse(&run.spec.release_prefix(), tag).is_some()
            || (is_other && Backoff::parse(prefix, tag).is_some())
    };
    let over: Vec<&String> = releases()
        .map(|(tag, _)| tag)
        .chain(tags.iter().map(|tag| &tag.name).filter(is_over))
        .collect();
    for old in over {
        run.attempt(run.cloud.delete_tag(old)).await;
    }
    let expired =
        observation.release_records.iter().rev().nth(KEPT_RECORDS - 1).map(|record| record.id);
    for tag in &tags {
        let Some(old) = ReleaseRecord::parse(prefix, &tag.name) else { continue };
        if old.origin.as_second() != record.origin.as_second()
            || old.id == record.id
            || Some(old.id) <= expired
        {
            run.attempt(run.cloud.delete_tag(&tag.name)).await;
        } else if tag.is_attached {
            run.attempt(run.cloud.untag_droplet(&tag.name, base)).await;
        }
    }
    Ok(number)
}

/// Writes which snapshots the confirmed plan has named. The tags have no effect until the release
/// of this record is written, and none on any other release.
pub async fn approve_deletions(
    work: &DropletWork<'_>,
    record: &ReleaseRecord,
) -> Result<(), OperationError> {
    for proof in &work.run.operation.approved_snapshots {
        let tag = proof.approval_tag(&work.run.spec.clone_prefix, record.id, record.at);
        work.change(|| work.run.cloud.create_tag(&tag)).await?;
    }
    Ok(())
}

/// Adds to the record how long the release took.
pub async fn record_end(
    work: &DropletWork<'_>,
    record: &ReleaseRecord,
    base: DropletId,
) -> Result<(), OperationError> {
    if record.minutes.is_none() {
        let minutes =
            elapsed(record.at, work.run.cloud.clock().now()).as_secs().div_ceil(60).try_into().ok();
        work.tag(
            &ReleaseRecord { minutes, ..record.clone() }.tag(&work.run.spec.clone_prefix),
            base,
        )
        .await?;
        work.run.attempt(work.run.cloud.delete_tag(&record.tag(&work.run.spec.clone_prefix))).await;
    }
    Ok(())
}

/// Deletes the tags that only a running release needs. The release itself stays.
pub async fn end_release(
    work: &DropletWork<'_>,
    observation: &Observation,
) -> Result<(), OperationError> {
    let spec = &work.run.spec;
    let mut tags = delete_abandoned(work, observation).await?;
    unpair(work, observation, |_, _| true).await?;
    let prefix = &spec.clone_prefix;
    let is_over = |tag: &str| {
        is_proof_of_nothing(tag, observation, prefix) || is_approval(tag, observation, prefix)
    };
    for tag in tags.iter().filter(|tag| is_over(&tag.name)) {
        work.run.attempt(work.run.cloud.delete_tag(&tag.name)).await;
    }
    // The last one says that there is something to delete.
    let is_running = |tag: &AccountTag| parse_releasing(&spec.clone_prefix, &tag.name).is_some();
    tags.retain(|tag| {
        is_running(tag) || Backoff::parse(&spec.release_prefix(), &tag.name).is_some()
    });
    tags.stable_sort_by_key(|tag| (is_running(tag), tag.is_attached));
    for tag in &tags {
        work.change(|| work.run.cloud.delete_tag(&tag.name)).await?;
    }
    Ok(())
}

/// Returns true if a tag lets any release of this cluster delete a snapshot.
fn is_approval(tag: &str, observation: &Observation, prefix: &str) -> bool {
    let value = Tag::of(prefix, tag).map(|tag| tag.value);
    matches!(value, Some(TagValue::ApprovedDeletion { proof, .. }) if Some(proof.base) == observation.base)
}

/// Returns true for the proof of a snapshot that is gone. A list that has a later snapshot cannot
/// be too old to show it.
fn is_proof_of_nothing(tag: &str, observation: &Observation, prefix: &str) -> bool {
    SnapshotProof::parse(prefix, tag).is_some_and(|proof| {
        observation.image(proof.image).is_none()
            && observation.snapshots.iter().any(|image| image.id > proof.image)
    })
}

/// Deletes the tags that pair a new droplet with an old one, if `is_wanted` accepts the two.
pub async fn unpair(
    work: &DropletWork<'_>,
    observation: &Observation,
    is_wanted: impl Fn(DropletId, DropletId) -> bool,
) -> Result<(), OperationError> {
    for new in observation.members.iter().map(|member| &member.droplet) {
        for tag in &new.tags {
            if parse_replaces(tag).is_some_and(|(old, _)| is_wanted(new.id, old)) {
                work.change(|| work.run.cloud.delete_tag(tag)).await?;
            }
        }
    }
    Ok(())
}

/// Deletes what an interrupted step has written for a release that never counted. Returns the other
/// tags of the cluster's droplets, and those that no droplet has.
async fn delete_abandoned(
    work: &DropletWork<'_>,
    observation: &Observation,
) -> Result<Vec<AccountTag>, OperationError> {
    let (prefix, current) =
        (&work.run.spec.clone_prefix, observation.release.as_ref().map(|release| release.number));
    let mut others = Vec::new();
    for tag in work.read(|| work.run.cloud.tags()).await?.unwrap_or_default() {
        let is_attached = observation.lost.restorable.contains(&tag.name)
            || observation.members.iter().any(|member| member.droplet.tags.contains(&tag.name));
        if !is_attached && tag.droplets > 0 {
            continue;
        }
        // Without a release, an unused tag may be all that is left of a lost one.
        let release = Release::parse(prefix, &tag.name)
            .filter(|r| current.is_some() || observation.is_first_trial(r));
        let record =
            ReleaseRecord::parse(prefix, &tag.name).filter(|_| current.is_some() || is_attached);
        if release.map(|release| release.number).or(record.map(|record| record.number)) > current {
            work.change(|| work.run.cloud.delete_tag(&tag.name)).await?;
        } else {
            others.push(AccountTag { name: tag.name, is_attached });
        }
    }
    Ok(others)
}
