//! Writes and deletes the tags of a release. The cluster is locked.

use super::Origin;
use super::result::OperationError;
use super::run::{DropletWork, Run};
use crate::model::cluster::{
    Backoff, CaveatsTag, DropletId, Milestone, MilestoneTag, Observation, Release, ReleaseRecord,
    SnapshotProof, SnapshotRequest, Tag, TagValue, elapsed, parse_releasing, parse_replaces,
};
use crate::model::policy::Refusal;
use crate::model::release::Rollout;

/// How many releases the cluster's history keeps.
const KEPT_RECORDS: usize = 20;

struct AccountTag {
    name: String,
    is_attached: bool,
}

/// Writes a release with the next number, which makes it the current one, and returns that number.
/// The earlier releases become history.
pub async fn write_release(
    work: &DropletWork<'_>,
    release: &Release,
    record: &ReleaseRecord,
    observation: &Observation,
) -> Result<u32, OperationError> {
    let spec = &work.run.spec;
    let base = observation.require_base(spec).map_err(Refusal::from)?.droplet.id;
    let tags = delete_abandoned(work, observation).await?;

    let number = next_number(&tags, observation, &spec.clone_prefix);
    work.tag(&ReleaseRecord { number, ..record.clone() }.tag(&spec.clone_prefix), base).await?;
    work.tag(&Release { number, ..release.clone() }.tag(&spec.clone_prefix), base).await?;

    let changes_version =
        observation.version_in_use(spec).is_ok_and(|in_use| in_use != release.in_use);
    delete_superseded(work.run, &tags, changes_version).await;
    archive_records(work.run, &tags, record, observation, base).await;
    prove_snapshots(work, &tags, observation).await;
    Ok(number)
}

/// For each snapshot that dropscale has requested and that now exists, replaces the request's tag
/// with a permanent tag that proves that dropscale took the snapshot.
async fn prove_snapshots(work: &DropletWork<'_>, tags: &[AccountTag], observation: &Observation) {
    let run = work.run;
    let prefix = &run.spec.clone_prefix;
    for tag in tags {
        if let Some(request) = SnapshotRequest::parse(prefix, &tag.name)
            && Some(request.base) == observation.base
            && let Some(proof) = request.proof(&observation.snapshots)
        {
            let proof_tag = proof.tag(prefix);
            let is_written = tags.iter().any(|other| other.name == proof_tag);
            if is_written || write_proof(work, &proof_tag).await.is_ok() {
                run.attempt(|permit| permit.delete_tag(&tag.name)).await;
            }
        }
    }
}

async fn write_proof(work: &DropletWork<'_>, tag: &str) -> Result<(), OperationError> {
    let permit = work.permit().await?;
    Ok(permit.create_tag(tag).await?)
}

fn next_number(tags: &[AccountTag], observation: &Observation, prefix: &str) -> u32 {
    let current = observation.release.as_ref().map_or(0, |release| release.number);
    let releases = tags.iter().filter_map(|tag| Release::parse(prefix, &tag.name));
    let highest = releases.map(|release| release.number).max().unwrap_or(0);
    current.max(highest).saturating_add(1)
}

/// Deletes the earlier releases, and then the backoffs that no longer apply.
async fn delete_superseded(run: &Run, tags: &[AccountTag], changes_version: bool) {
    let prefix = &run.spec.clone_prefix;
    for tag in tags {
        if Release::parse(prefix, &tag.name).is_some() {
            run.attempt(|permit| permit.delete_tag(&tag.name)).await;
        }
    }

    for tag in tags {
        let is_release_backoff = Backoff::parse(&run.spec.release_prefix(), &tag.name).is_some();
        let is_scaling_backoff = Backoff::parse(prefix, &tag.name).is_some();
        // End the scaling backoff if the version in use changes, because clones of the new version
        // may not fail in the same way.
        if is_release_backoff || (is_scaling_backoff && changes_version) {
            run.attempt(|permit| permit.delete_tag(&tag.name)).await;
        }
    }
}

/// Takes earlier records off the base droplet, and deletes those that the history does not need.
async fn archive_records(
    run: &Run,
    tags: &[AccountTag],
    current: &ReleaseRecord,
    observation: &Observation,
    base: DropletId,
) {
    // The current record takes one of the places in the history.
    let kept_earlier = KEPT_RECORDS - 1;
    let newest_expired = observation.release_records.iter().rev().nth(kept_earlier);
    for tag in tags {
        let Some(record) = ReleaseRecord::parse(&run.spec.clone_prefix, &tag.name) else {
            continue;
        };
        let is_of_deleted_cluster = record.origin.as_second() != current.origin.as_second();
        let is_replaced = record.id == current.id;
        let is_expired = newest_expired.is_some_and(|expired| record.id <= expired.id);

        if is_of_deleted_cluster || is_replaced || is_expired {
            run.attempt(|permit| permit.delete_tag(&tag.name)).await;
        } else if tag.is_attached {
            run.attempt(|permit| permit.untag_droplet(&tag.name, base)).await;
        }
    }
}

/// Writes a tag for each snapshot that the confirmed plan has named for deletion. The tags only
/// apply to the release of `record`, and have no effect until that release is written.
pub async fn approve_deletions(
    work: &DropletWork<'_>,
    record: &ReleaseRecord,
) -> Result<(), OperationError> {
    let Origin::Release { approved_snapshots } = &work.run.operation.origin else { return Ok(()) };
    for proof in approved_snapshots {
        let tag = proof.approval_tag(&work.run.spec.clone_prefix, record.id, record.at);
        work.change(|permit| permit.create_tag(&tag)).await?;
    }
    Ok(())
}

/// Writes the caveats of the running release in place of any earlier ones.
pub async fn write_caveats(
    work: &DropletWork<'_>,
    caveats: CaveatsTag,
    observation: &Observation,
) -> Result<(), OperationError> {
    let spec = &work.run.spec;
    let base = observation.require_base(spec).map_err(Refusal::from)?.droplet.id;
    work.tag(&caveats.tag(&spec.clone_prefix), base).await?;
    for earlier in observation.caveats_tags().filter(|tag| !tag.outlasts(caveats.release)) {
        let tag = earlier.tag(&spec.clone_prefix);
        work.run.attempt(|permit| permit.delete_tag(&tag)).await;
    }
    Ok(())
}

/// Writes the tag for a milestone of the running release, unless the release has already reached
/// that milestone.
pub async fn write_milestone(
    work: &DropletWork<'_>,
    milestone: Milestone,
    rollout: &Rollout<'_>,
) -> Result<(), OperationError> {
    let Rollout { observation, spec, record, .. } = rollout;
    if observation.has_reached(milestone, record) {
        return Ok(());
    }
    let base = observation.require_base(spec).map_err(Refusal::from)?.droplet.id;
    let tag = MilestoneTag { milestone, release: record.id, at: observation.at };
    work.tag(&tag.tag(&spec.clone_prefix), base).await
}

/// Adds to the release's record how long the release took, and whether the base droplet is meant to
/// return to the load balancer.
pub async fn record_end(
    work: &DropletWork<'_>,
    rollout: &Rollout<'_>,
    base: DropletId,
) -> Result<(), OperationError> {
    let record = &rollout.record;
    if record.minutes.is_some() {
        return Ok(());
    }

    let prefix = &work.run.spec.clone_prefix;
    let duration = elapsed(record.at, work.run.cloud.clock().now());
    let minutes = duration.as_secs().div_ceil(60).try_into().ok();
    let returns_base = rollout.observation.expects_base_back(record);
    let ended = ReleaseRecord { returns_base, minutes, ..record.clone() };

    work.tag(&ended.tag(prefix), base).await?;
    let earlier = record.tag(prefix);
    work.run.attempt(|permit| permit.delete_tag(&earlier)).await;
    Ok(())
}

/// Deletes the tags that only a running release needs. The `Release` tag stays, because it names
/// the version in use.
pub async fn end_release(
    work: &DropletWork<'_>,
    observation: &Observation,
) -> Result<(), OperationError> {
    let spec = &work.run.spec;
    let tags = delete_abandoned(work, observation).await?;
    let every_pair = |_successor, _predecessor| true;
    unpair(work, observation, every_pair).await?;

    let prefix = &spec.clone_prefix;
    for AccountTag { name, .. } in &tags {
        let is_obsolete = is_obsolete_proof(name, observation, prefix)
            || is_approval(name, observation, prefix)
            || MilestoneTag::parse(prefix, name).is_some();
        if is_obsolete {
            work.run.attempt(|permit| permit.delete_tag(name)).await;
        }
    }

    let backoffs = tags
        .iter()
        .filter(|tag| Backoff::parse(&spec.release_prefix(), &tag.name).is_some())
        .collect();
    let releasing =
        tags.iter().filter(|tag| parse_releasing(prefix, &tag.name).is_some()).collect();

    // Delete tags that are on a droplet after unused ones, and the tag of the running release last
    // of all. After an interruption, that tag shows that the clean-up is unfinished.
    delete_attached_last(work, backoffs).await?;
    delete_attached_last(work, releasing).await
}

async fn delete_attached_last(
    work: &DropletWork<'_>,
    mut tags: Vec<&AccountTag>,
) -> Result<(), OperationError> {
    tags.sort_by_key(|tag| tag.is_attached);
    for tag in tags {
        work.change(|permit| permit.delete_tag(&tag.name)).await?;
    }
    Ok(())
}

/// Returns true if a tag lets any release of this cluster delete a snapshot.
fn is_approval(tag: &str, observation: &Observation, prefix: &str) -> bool {
    match Tag::of(prefix, tag).map(|tag| tag.value) {
        Some(TagValue::ApprovedDeletion { proof, .. }) => Some(proof.base) == observation.base,
        _ => false,
    }
}

/// Returns true for a tag that proves that dropscale took a snapshot, if that snapshot is gone. The
/// list of snapshots could be stale, so the snapshot only counts as gone if the list has a later
/// one.
fn is_obsolete_proof(tag: &str, observation: &Observation, prefix: &str) -> bool {
    SnapshotProof::parse(prefix, tag).is_some_and(|proof| {
        observation.image(proof.image).is_none()
            && observation.snapshots.iter().any(|image| image.id > proof.image)
    })
}

/// Deletes the tags that say which droplet a new clone replaces. Only the pairs for which
/// `is_wanted(successor, predecessor)` returns true are affected.
pub async fn unpair(
    work: &DropletWork<'_>,
    observation: &Observation,
    is_wanted: impl Fn(DropletId, DropletId) -> bool,
) -> Result<(), OperationError> {
    for successor in observation.members.iter().map(|member| &member.droplet) {
        for tag in &successor.tags {
            if let Some((predecessor, _)) = parse_replaces(tag)
                && is_wanted(successor.id, predecessor)
            {
                work.change(|permit| permit.delete_tag(tag)).await?;
            }
        }
    }
    Ok(())
}

/// Deletes what an interrupted step has written for a release that never came into force. Returns
/// the other tags of the cluster's droplets, and those that no droplet has.
async fn delete_abandoned(
    work: &DropletWork<'_>,
    observation: &Observation,
) -> Result<Vec<AccountTag>, OperationError> {
    let all_tags = work.read(|| work.run.cloud.tags()).await?;

    let mut remaining = Vec::new();
    for summary in all_tags.unwrap_or_default() {
        let name = summary.name;
        let is_attached = observation.lost.restorable.contains(&name)
            || observation.members.iter().any(|member| member.droplet.tags.contains(&name));
        let is_of_other_droplets = !is_attached && summary.droplets > 0;
        if is_of_other_droplets {
            continue;
        }

        let tag = AccountTag { name, is_attached };
        if is_abandoned(&tag, observation, &work.run.spec.clone_prefix) {
            work.change(|permit| permit.delete_tag(&tag.name)).await?;
        } else {
            remaining.push(tag);
        }
    }
    Ok(remaining)
}

/// Returns true for the tag of a release, or of its record, that never came into force.
fn is_abandoned(tag: &AccountTag, observation: &Observation, prefix: &str) -> bool {
    let release = Release::parse(prefix, &tag.name);
    let record = ReleaseRecord::parse(prefix, &tag.name);

    let Some(current) = &observation.release else {
        // The base droplet has no release, but it may have lost its tags. So only count what an
        // interrupted start of the first release leaves behind: any other tag may be all that is
        // left of a lost release.
        let is_first_canary = release.is_some_and(|release| observation.is_first_canary(&release));
        return is_first_canary || (record.is_some() && tag.is_attached);
    };
    match release {
        Some(release) => release.number > current.number,
        None => record.is_some_and(|record| record.number > current.number),
    }
}
