//! Which snapshots a cluster no longer needs, and which of those it may delete. A deleted snapshot
//! is gone for good, so every doubt keeps it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::{Deployment, ReleaseStart, is_replaceable};
use crate::model::cluster::{
    ClusterSpec, DropletId, Image, Observation, ReleaseKind, ReleaseRecord, ReleaseState,
    SnapshotProof, SnapshotRequest, Tag, TagValue,
};
use crate::model::policy::{Policy, SnapshotRetention};
use crate::util::amount::plural;

/// The monthly price of a gigabyte of snapshots, in US dollars. The API does not report it.
const PRICE_PER_GB: f64 = 0.06;

/// The snapshots of an account, and everything that can refer to one.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct SnapshotUses {
    pub snapshots: Vec<Image>,
    pub tags: Vec<String>,
    /// The image of every droplet.
    pub droplets: BTreeMap<DropletId, u64>,
    /// The images that Autoscale Pools use, by name or ID.
    pub pool_images: Vec<String>,
}

/// A snapshot that was taken from the cluster's base droplet or released to it, and that nothing
/// uses.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct UnneededSnapshot {
    pub image: Image,
    pub monthly: Option<f64>,
    /// Set if `deploy` took it for this cluster, and it still has its name.
    pub proof: Option<SnapshotProof>,
}

impl SnapshotUses {
    /// Returns the snapshots that nothing needs, oldest first. Those that the configuration keeps
    /// are not among them.
    pub fn unneeded(
        &self,
        observation: &Observation,
        spec: &ClusterSpec,
        retention: &SnapshotRetention,
    ) -> Vec<UnneededSnapshot> {
        let related = self.related_newest_first(observation);
        let proofs = self.tagged_proofs(observation, spec);
        let proof_of = |image: &Image| {
            SnapshotProof::of(image).filter(|proof| proofs.get(&image.id) == Some(proof))
        };

        let history = self.with_earlier_records(observation, spec);
        let from_deploy = related.iter().copied().filter(|image| proof_of(image).is_some());
        let retained = retained(from_deploy, retention.keep.unwrap_or(0), &history);
        let needed = self.needed_images(observation, spec);
        let names: BTreeSet<&String> =
            self.pool_images.iter().chain(&retention.configured).chain([&spec.snapshot]).collect();

        let mut unneeded = Vec::new();
        for image in related.into_iter().rev() {
            // Deleting a snapshot also deletes its copies in other regions.
            let is_copied = image.regions.len() > 1;
            let is_named = names.contains(&image.name) || names.contains(&image.id.to_string());
            if is_copied || is_named || needed.contains(&image.id) || retained.contains(&image.id) {
                continue;
            }
            unneeded.push(UnneededSnapshot {
                image: image.clone(),
                monthly: image.size_gb.map(|size| size * PRICE_PER_GB),
                proof: proof_of(image),
            });
        }
        unneeded
    }

    /// Returns the images that are protected, or that a droplet or any cluster depends on.
    fn needed_images(&self, observation: &Observation, spec: &ClusterSpec) -> BTreeSet<u64> {
        let mut needed = needed_by_cluster(observation);
        needed.extend(self.snapshots.iter().filter(|it| it.is_protected).map(|it| it.id));
        needed.extend(self.droplets.values());
        needed.extend(self.released_elsewhere(observation, spec));
        needed
    }

    /// Returns the snapshots that were taken from the base droplet or released to the cluster.
    fn related_newest_first(&self, observation: &Observation) -> Vec<&Image> {
        let records = &observation.release_records;
        let was_released = |id| records.iter().any(|record| record.version.image == id);
        let mut related: Vec<&Image> = self
            .snapshots
            .iter()
            .filter(|image| observation.is_of_base(image) || was_released(image.id))
            .collect();
        related.sort_by_key(|image| Reverse((image.created_at, image.id)));
        related
    }

    /// Returns the proofs for the cluster's base droplet, by the ID of their snapshot.
    fn tagged_proofs(
        &self,
        observation: &Observation,
        spec: &ClusterSpec,
    ) -> BTreeMap<u64, SnapshotProof> {
        let prefix = &spec.clone_prefix;
        let requests = self.tags.iter().filter_map(|tag| SnapshotRequest::parse(prefix, tag));
        let finished = self.tags.iter().filter_map(|tag| SnapshotProof::parse(prefix, tag));
        requests
            .filter_map(|request| request.proof(&self.snapshots))
            .chain(finished)
            .filter(|proof| Some(proof.base) == observation.base)
            .map(|proof| (proof.image, proof))
            .collect()
    }

    /// Adds the records of earlier releases, which not every observation has read.
    fn with_earlier_records(&self, observation: &Observation, spec: &ClusterSpec) -> Observation {
        let mut complete = observation.clone();
        if let Some(release) = &observation.release
            && let Some(first) = observation.release_records.first()
        {
            let records =
                self.tags.iter().filter_map(|tag| ReleaseRecord::parse(&spec.clone_prefix, tag));
            let earlier = records.filter(|record| record.id < first.id);
            complete.release_records = ReleaseRecord::history(earlier, first.origin, release);
            complete.release_records.extend(observation.release_records.iter().cloned());
        }
        complete
    }

    /// Returns the IDs of the snapshots that the confirmed plan of the last release has named.
    pub fn approved(&self, observation: &Observation, spec: &ClusterSpec) -> BTreeSet<u64> {
        let Some(record) = observation.release_record() else { return BTreeSet::new() };
        let mut approved = BTreeSet::new();
        for tag in self.tags.iter().filter_map(|tag| Tag::of(&spec.clone_prefix, tag)) {
            if let TagValue::ApprovedDeletion { release, started_at, proof } = tag.value
                && release == record.id
                && started_at.as_second() == record.at.as_second()
                && Some(proof.base) == observation.base
            {
                approved.insert(proof.image);
            }
        }
        approved
    }

    /// Returns the snapshots to delete at the end of the last release. This machine's settings and
    /// the present lists can only shorten what the plan has named.
    pub fn deletable(
        &self,
        observation: &Observation,
        spec: &ClusterSpec,
        retention: &SnapshotRetention,
    ) -> Vec<UnneededSnapshot> {
        let approved = self.approved(observation, spec);
        let mut surplus = self.surplus(observation, spec, retention);
        surplus.retain(|snapshot| approved.contains(&snapshot.image.id));
        surplus
    }

    /// Returns the snapshots that a plan may name, which are none unless the release has gone well.
    fn surplus(
        &self,
        observation: &Observation,
        spec: &ClusterSpec,
        retention: &SnapshotRetention,
    ) -> Vec<UnneededSnapshot> {
        if retention.keep.is_none() || !has_ended_well(observation) {
            return Vec::new();
        }
        let mut unneeded = self.unneeded(observation, spec, retention);
        // A snapshot whose regions are unknown may have copies.
        unneeded.retain(|snapshot| snapshot.proof.is_some() && !snapshot.image.regions.is_empty());
        unneeded
    }

    /// Returns the snapshots that a release will delete if it goes well.
    pub fn deletable_after(
        &self,
        deployment: &Deployment,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
    ) -> Vec<UnneededSnapshot> {
        let retention = &policy.snapshots;
        let mut after = match deployment.check(observation, spec, policy) {
            Ok(ReleaseStart::Write(after)) => *after,
            Ok(ReleaseStart::Running) => observation.clone(),
            Ok(ReleaseStart::Unneeded) | Err(_) => return Vec::new(),
        };
        assume_accepted(&mut after);

        // The replaced clones no longer need their snapshots.
        after.members.retain(|member| !is_replaceable(member, spec));
        let mut uses = self.without_replaceable_clones(observation, spec);

        // The new snapshot counts as one of those that are kept.
        if deployment.lacks_snapshot()
            && let Some(snapshot) = after.image(deployment.version().image)
        {
            uses.assume_taken(snapshot, spec);
        }

        let release_id = |seen: &Observation| seen.release_record().map(|record| record.id);
        let is_new_release = release_id(&after) != release_id(observation);
        if is_new_release {
            return uses.surplus(&after, spec, retention);
        }
        // A running release keeps its first plan, all of which another machine may delete.
        uses.deletable(&after, spec, &SnapshotRetention { keep: Some(0), ..retention.clone() })
    }

    fn without_replaceable_clones(&self, observation: &Observation, spec: &ClusterSpec) -> Self {
        let mut uses = self.clone();
        uses.droplets.retain(|id, _| {
            observation.member(*id).is_none_or(|member| !is_replaceable(member, spec))
        });
        uses
    }

    /// Adds a snapshot that a release will take, with the tag that proves its origin.
    fn assume_taken(&mut self, snapshot: &Image, spec: &ClusterSpec) {
        if let Some(proof) = SnapshotProof::of(snapshot) {
            self.tags.push(proof.tag(&spec.clone_prefix));
        }
        self.snapshots.push(snapshot.clone());
    }

    /// Returns the images in the releases and release records of other clusters. Those can have the
    /// same clone prefix.
    fn released_elsewhere(&self, observation: &Observation, spec: &ClusterSpec) -> Vec<u64> {
        let base = observation.base_member();
        let origin = observation.release_record().map(|record| record.origin.as_second());

        let mut images = Vec::new();
        for text in &self.tags {
            let Some(tag) = Tag::parse(text) else { continue };
            let has_prefix = tag.prefix == Some(&spec.clone_prefix);
            match tag.value {
                TagValue::Release(release) => {
                    let is_ours = has_prefix && base.is_some_and(|base| base.droplet.has_tag(text));
                    if !is_ours {
                        images.extend([release.in_use.image, release.other.image]);
                    }
                }
                TagValue::ReleaseRecord(record) => {
                    let is_ours = has_prefix && Some(record.origin.as_second()) == origin;
                    if !is_ours {
                        images.push(record.version.image);
                        images.extend(record.previous.map(|version| version.image));
                        images.extend(record.base_image);
                    }
                }
                _ => {}
            }
        }
        images
    }
}

/// Returns the snapshots that `keep_snapshots` keeps. Rejected snapshots don't count. Of those that
/// were never tried, only the newest counts, because the user may still want to release it.
fn retained<'a>(
    newest_first: impl Iterator<Item = &'a Image>,
    places: usize,
    history: &Observation,
) -> BTreeSet<u64> {
    let mut retained = BTreeSet::new();
    let mut has_untried = false;
    for image in newest_first {
        if retained.len() == places {
            break;
        }
        let is_untried = was_never_tried(image, history);
        if history.rejection(image.id).is_some() || (is_untried && has_untried) {
            continue;
        }
        has_untried |= is_untried;
        retained.insert(image.id);
    }
    retained
}

/// Returns true if every release since a snapshot was taken has a record, and none names it.
fn was_never_tried(image: &Image, history: &Observation) -> bool {
    let Some(created_at) = image.created_at else { return false };
    let Some(complete_since) = records_complete_since(history) else { return false };
    let is_named = history.release_records.iter().any(|record| record.version.image == image.id);
    created_at.as_second() > complete_since.as_second() && !is_named
}

/// Returns the time from which no record is missing. Records expire, people can delete them, and
/// the first versions of dropscale wrote none. Each of these leaves a gap in their numbers.
fn records_complete_since(history: &Observation) -> Option<Timestamp> {
    let mut since = None;
    let mut expected_number = history.release.as_ref()?.number;
    for record in history.release_records.iter().rev() {
        if record.number < expected_number {
            break;
        }
        since = Some(record.at);
        expected_number = record.id.saturating_sub(1);
    }
    since
}

/// Changes an observation as if its trial had succeeded.
fn assume_accepted(observation: &mut Observation) {
    if let Some(release) = &mut observation.release
        && release.state == ReleaseState::Trial
    {
        *release = release.accepted();
        if let Some(record) = observation.release_records.last_mut() {
            record.number = release.number;
        }
    }
}

/// Returns true if the last release has tried a version and accepted it.
pub(crate) fn has_ended_well(observation: &Observation) -> bool {
    observation.release.as_ref().is_some_and(|release| release.state == ReleaseState::Accepted)
        && observation.release_record().is_some_and(|record| record.kind == ReleaseKind::Release)
}

/// Returns the images that the cluster uses, runs, or would roll back to.
fn needed_by_cluster(observation: &Observation) -> BTreeSet<u64> {
    let mut needed = BTreeSet::new();
    if let Some(release) = &observation.release {
        needed.extend([release.in_use.image, release.other.image]);
    }
    if let Some(previous) = observation.previous_version() {
        needed.insert(previous.image);
    }
    for member in &observation.members {
        if let Some(running) = observation.image_of(member) {
            needed.insert(running);
        }
        if let Some(built_from) = &member.droplet.image {
            needed.insert(built_from.id);
        }
    }
    needed
}

/// Returns the snapshots of the base droplet that this cluster has released and no longer needs.
/// Others may still use them.
pub(crate) fn unused_snapshots<'a>(
    observation: &'a Observation,
    spec: &ClusterSpec,
) -> Vec<&'a Image> {
    if observation.release.is_none() || observation.releasing.is_some() {
        return Vec::new();
    }

    let needed = needed_by_cluster(observation);
    let records =
        observation.release_records.iter().filter(|record| record.kind == ReleaseKind::Release);
    let released: BTreeSet<u64> = records.map(|record| record.version.image).collect();

    let is_configured =
        |image: &Image| image.name == spec.snapshot || image.id.to_string() == spec.snapshot;
    let unused = released.difference(&needed).filter_map(|id| observation.image(*id));
    unused.filter(|image| observation.is_of_base(image) && !is_configured(image)).collect()
}

impl UnneededSnapshot {
    /// Lists all names, since each one may be deleted.
    pub fn names<'a>(all: impl IntoIterator<Item = &'a Self>) -> String {
        all.into_iter().map(|snapshot| snapshot.image.name.as_str()).collect::<Vec<_>>().join(", ")
    }

    pub fn proofs(all: &[Self]) -> Vec<SnapshotProof> {
        all.iter().filter_map(|snapshot| snapshot.proof).collect()
    }

    pub fn delete_command<'a>(all: impl IntoIterator<Item = &'a Self>) -> String {
        let mut words = vec!["doctl compute snapshot delete".to_owned()];
        words.extend(all.into_iter().map(|snapshot| snapshot.image.id.to_string()));
        words.join(" ")
    }

    /// Returns the monthly cost of these snapshots, as far as it is known.
    pub fn monthly(all: &[Self]) -> f64 {
        all.iter().filter_map(|snapshot| snapshot.monthly).fold(0.0, |sum, monthly| sum + monthly)
    }

    pub fn describe_cost(all: &[Self]) -> String {
        match all.iter().filter(|snapshot| snapshot.monthly.is_none()).count() {
            0 => format!("${:.2}/mo", Self::monthly(all)),
            unknown if unknown == all.len() => "an unknown amount".to_owned(),
            _ => format!("at least ${:.2}/mo", Self::monthly(all)),
        }
    }

    /// Returns the sentence for the plan of a release, unless it deletes nothing.
    pub fn describe_deletion(all: &[Self]) -> Option<String> {
        if all.is_empty() {
            return None;
        }
        let count = plural(all.len(), "older snapshot");
        let cost = Self::describe_cost(all);
        let names = Self::names(all);
        Some(format!(
            "If the release ends well, it deletes {count} for good, which saves {cost}: {names}."
        ))
    }
}
