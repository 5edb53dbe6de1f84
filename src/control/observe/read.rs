//! Reads droplets, tags, load balancer and health: everything that an operation needs.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{self, BoxFuture, OptionFuture};

use super::assemble::{assemble, read_release};
use super::trial::Unread;
use super::{ClusterObserver, creation, health, resolve, trial};
use crate::io::cloud::{CloudError, DynCloud, Window};
use crate::model::cluster::{
    ClusterSpec, Droplet, DropletId, Health, LostTags, Member, Observation, Role, Stage, elapsed,
    legacy,
};

/// How often clones are searched for that only a tag of version `2f7c62e` leads to.
const LEGACY_SEARCH_INTERVAL: Duration = Duration::from_secs(3600);

impl ClusterObserver {
    /// Reads droplets, tags and load balancer, without metrics.
    pub fn read(&mut self) -> BoxFuture<'_, Result<Observation, CloudError>> {
        Box::pin(async move {
            let (cloud, spec) = (Arc::clone(&self.cloud), Arc::clone(&self.spec));
            let droplets = Box::pin(read_droplets(&*cloud, &spec, self.is_large));
            let leaving_tag = legacy::leaving_tag(&spec.tag);
            let is_search_due =
                self.next_legacy_search.is_none_or(|next| cloud.clock().now() >= next);
            let leaving = OptionFuture::from(is_search_due.then(|| cloud.droplets(&leaving_tag)));
            let resolved = Box::pin(self.names.resolve(&*cloud, &spec));
            let tags = OptionFuture::from(
                self.tags.is_due(cloud.clock().now()).then(|| self.tags.try_read(&cloud, &spec)),
            );
            let (droplets, leaving, resolved, tags) =
                future::join4(droplets, leaving, resolved, tags).await;
            let mut droplets = droplets?;
            if let Some(leaving) = leaving.transpose()? {
                if leaving.is_empty() {
                    self.next_legacy_search =
                        cloud.clock().now().checked_add(LEGACY_SEARCH_INTERVAL).ok();
                }
                add_missing(&mut droplets, leaving);
            }
            self.is_large = droplets.len() > Observation::DROPLETS_PER_REQUEST;
            let resolved = resolved?;
            if self.tags.compare(&droplets, &spec) && tags.is_none() {
                self.tags.try_read(&cloud, &spec).await;
            }
            let mut observation = assemble(&spec, cloud.clock().now(), droplets, resolved);
            if !self.tags.is_known() && may_have_lost_release(&observation) {
                self.tags.read(&*cloud, &spec).await?;
            }
            (self.base, observation.requests_left) =
                (observation.base, Some(cloud.usage().hour_left));
            let unused = self.tags.unused();
            observation.lost = LostTags::find(&unused, &observation, &spec);
            // A loss can be settled without a change on the base droplet.
            if observation.lost != LostTags::default() || self.tags.is_outdated() {
                self.tags.expire();
            }
            read_release(&mut observation, &self.tags.history(), &spec);
            self.compare_preparation(&mut observation);
            Box::pin(self.names.resolve_version(&*cloud, &spec, &mut observation)).await?;
            self.fill_in_health(&mut observation);
            Ok(observation)
        })
    }

    /// Reads what the start of a release is checked against: also all sizes and images, and the
    /// account's other droplets.
    pub fn read_for_release(&mut self) -> BoxFuture<'_, Result<Observation, CloudError>> {
        Box::pin(async move {
            self.names = self.names.fork();
            // Going back must work while the trial cannot be read.
            let (mut observation, _) = self.read_with_canary().await?;
            let cloud = &*self.cloud;
            let (sizes, images, droplets) =
                future::join3(cloud.sizes(), cloud.private_images(), cloud.all_droplets()).await;
            let window = Window {
                start: observation.at - self.spec.timing.metrics_step * 5,
                end: observation.at,
            };
            // Only the plan needs them, so that going back works without.
            observation.responses =
                trial::read_responses(cloud, &observation, window, self.spec.timing.metrics_step)
                    .await
                    .ok();
            observation.clone_sizes = resolve::or_none(sizes)?;
            observation.snapshots =
                resolve::merge(&observation.snapshots, resolve::or_none(images)?);
            let members: BTreeSet<DropletId> =
                observation.members.iter().map(|member| member.droplet.id).collect();
            observation.other_droplets =
                Some(droplets?.iter().filter(|droplet| !members.contains(&droplet.id)).count());
            Ok(observation)
        })
    }

    /// Like [`Self::read`], with current health checks, for removals. If the token may not read
    /// them, the last known ones count, and a running release is blocked.
    pub fn read_with_health(&mut self) -> BoxFuture<'_, Result<Observation, CloudError>> {
        Box::pin(async move {
            let (observation, trial) = self.read_with_canary().await?;
            trial.map(|()| observation)
        })
    }

    /// Like [`Self::read_with_health`], but returns a temporary error of the trial beside the
    /// observation.
    async fn read_with_canary(
        &mut self,
    ) -> Result<(Observation, Result<(), CloudError>), CloudError> {
        let mut observation = self.read().await?;
        Box::pin(self.run_own_checks(&mut observation)).await;
        if let Some(balancer) = &observation.load_balancer {
            let droplets: Vec<&Droplet> = observation.members.iter().map(|m| &m.droplet).collect();
            let step = self.spec.timing.metrics_step;
            match health::fetch(&*self.cloud, &balancer.id, &droplets, step).await {
                Ok(health) => self.health = health,
                Err(error) if error.is_transient() => return Err(error),
                Err(error) if observation.releasing.is_some() => {
                    observation.problems.push(Unread::health(error).problem());
                    return Ok((observation, Ok(())));
                }
                Err(_) => {}
            }
            self.fill_in_health(&mut observation);
        }
        if creation::has_new_workers(&observation, &self.spec) {
            observation.creation_time = self.creation_time.read(&*self.cloud, &observation).await;
        }
        if observation.require_intake(&self.spec).is_ok() {
            match Box::pin(self.trial.fill_in(&*self.cloud, &mut observation, &self.spec)).await {
                Ok(()) => {}
                Err(unread) if unread.error.is_transient() => {
                    return Ok((observation, Err(unread.error)));
                }
                Err(unread) => observation.problems.push(unread.problem()),
            }
        }
        Ok((observation, Ok(())))
    }

    /// Adds the health checks to an observation. A clone that is being added has no health yet.
    pub(super) fn fill_in_health(&self, observation: &mut Observation) {
        for member in &mut observation.members {
            let checked = self.health.get(&member.droplet.id).filter(|_| !member.is_pending());
            member.health = checked.map_or(Health::Unknown, |checked| checked.health);
            member.failing_since = checked.and_then(|checked| checked.failing_since);
        }
    }
}

/// Returns the droplets with the cluster's tag, and its clones without it, which are still billed.
async fn read_droplets(
    cloud: &dyn DynCloud,
    spec: &ClusterSpec,
    is_large: bool,
) -> Result<Vec<Droplet>, CloudError> {
    let ownership = spec.ownership_tag();
    let tagged = cloud.droplets(&spec.tag);
    let (mut droplets, mut clones) = if is_large {
        // The list of clones takes several requests, and is only needed if some clones are not in
        // the first list.
        let (tagged, clones) = future::try_join(tagged, cloud.count_tagged(&ownership)).await?;
        let known = tagged.iter().filter(|droplet| droplet.is_owned(spec)).count();
        // A count that is late can lack a new clone, and so hide one without the cluster's tag.
        let is_new = |droplet: &Droplet| {
            elapsed(droplet.created_at, cloud.clock().now()) < spec.timing.longest_lag()
        };
        let is_complete = clones == known as u64 && !tagged.iter().any(is_new);
        (tagged, if is_complete { Vec::new() } else { cloud.droplets(&ownership).await? })
    } else {
        future::try_join(tagged, cloud.droplets(&ownership)).await?
    };
    // If the lists disagree about the cluster's tag, one of them is late. Then the clone must not
    // count as serving.
    for clone in clones.iter_mut().filter(|clone| Stage::of_operation(clone).is_none()) {
        clone.tags.retain(|tag| !tag.eq_ignore_ascii_case(&spec.tag));
    }
    add_missing(&mut droplets, clones);
    Ok(droplets)
}

/// Returns true if there is no release, although a clone does not have the configured snapshot.
fn may_have_lost_release(observation: &Observation) -> bool {
    let configured = observation.snapshot.as_ref().map(|image| image.id);
    let is_other =
        |member: &Member| member.role == Role::Clone && observation.image_of(member) != configured;
    observation.release.is_none() && observation.members.iter().any(is_other)
}

/// Adds the droplets that are not in the list yet.
fn add_missing(droplets: &mut Vec<Droplet>, others: Vec<Droplet>) {
    let known: BTreeSet<DropletId> = droplets.iter().map(|d| d.id).collect();
    droplets.extend(others.into_iter().filter(|d| !known.contains(&d.id)));
}
