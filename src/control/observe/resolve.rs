//! Finds the load balancer and the snapshot that the configuration names. A missing one is a
//! [`Problem`], not an error, because the rest of the cluster can still be read.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{self, OptionFuture};
use jiff::Timestamp;

use crate::io::cloud::{Account, Cloud, CloudError, CloudErrorKind, DynCloud};
use crate::model::cluster::{
    ClusterSpec, Firewall, Image, LoadBalancer, LoadBalancerId, Observation, Problem, Release,
    Size, elapsed,
};
use crate::util::suggest::nearest;

/// How long the snapshot and the account are cached.
pub const CACHE_DURATION: Duration = Duration::from_secs(900);

/// How long snapshots are cached during a release, which a deleted one blocks.
const RELEASE_CACHE_DURATION: Duration = Duration::from_secs(120);

/// The resources that the configuration names.
#[derive(Debug, Clone, Default)]
pub struct Resolved {
    pub load_balancer: Option<LoadBalancer>,
    pub snapshot: Option<Image>,
    pub snapshots: Arc<[Image]>,
    /// All firewalls, if the token may read them.
    pub firewalls: Vec<Firewall>,
    /// The account, if the token may read it.
    pub account: Option<Account>,
    /// Names that match nothing, or several resources.
    pub problems: Vec<Problem>,
}

/// Caches the resources, so that their names are looked up only once.
#[derive(Debug, Clone, Default)]
pub struct NameCache {
    /// The images of the last release. They take precedence over the configured one.
    released: Vec<u64>,
    load_balancer: Option<LoadBalancerId>,
    images: Option<(Timestamp, Arc<[Image]>)>,
    sizes: Option<(Timestamp, Vec<Size>)>,
    account: Option<(Timestamp, Option<Account>)>,
    firewalls: Option<(Timestamp, Vec<Firewall>)>,
}

#[derive(Debug, Clone)]
struct Found<T> {
    value: Option<T>,
    problem: Option<Problem>,
}

impl<T> From<Result<T, Problem>> for Found<T> {
    fn from(result: Result<T, Problem>) -> Self {
        match result {
            Ok(value) => Self { value: Some(value), problem: None },
            Err(problem) => Self { value: None, problem: Some(problem) },
        }
    }
}

impl NameCache {
    /// Returns a copy for an operation. It looks up the snapshot again, because clones are created
    /// from the newest one with the configured name.
    pub fn fork(&self) -> Self {
        let images = self.images.clone().map(|(_, images)| (Timestamp::UNIX_EPOCH, images));
        Self { images, ..self.clone() }
    }

    /// Reads the account again at the next refresh. Its last values count until that works.
    pub fn expire_account(&mut self) {
        self.account = self.account.take().map(|(_, account)| (Timestamp::UNIX_EPOCH, account));
    }

    /// Finds what the configuration names.
    pub async fn resolve(
        &mut self,
        cloud: &dyn DynCloud,
        spec: &ClusterSpec,
    ) -> Result<Resolved, CloudError> {
        let now = cloud.clock().now();
        let is_fresh = |at: &Timestamp| elapsed(*at, now) < CACHE_DURATION;
        let is_usable = |images: &[Image]| {
            !self.released.is_empty() || pick_image(images, &spec.snapshot).is_some()
        };
        let needs_images =
            !self.images.as_ref().is_some_and(|(at, images)| is_fresh(at) && is_usable(images));
        let needs_account = !self.account.as_ref().is_some_and(|(at, _)| is_fresh(at));
        let has_sizes = spec.clone.size.is_some()
            || !spec.clone.fallback_sizes.is_empty()
            || !self.released.is_empty();
        let needs_sizes = has_sizes && !self.sizes.as_ref().is_some_and(|(at, _)| is_fresh(at));
        let needs_firewalls = !self.firewalls.as_ref().is_some_and(|(at, _)| is_fresh(at));
        let known = self.load_balancer.clone();
        let (balancer, images, account, sizes, firewalls) = future::join5(
            find_load_balancer(cloud, known.as_ref(), &spec.load_balancer),
            OptionFuture::from(
                needs_images.then(|| read_images(cloud, &spec.snapshot, &self.released)),
            ),
            OptionFuture::from(needs_account.then(|| cloud.account())),
            OptionFuture::from(needs_sizes.then(|| cloud.sizes())),
            OptionFuture::from(needs_firewalls.then(|| cloud.firewalls())),
        )
        .await;
        let balancer = balancer?;
        self.load_balancer = balancer.value.as_ref().map(|lb| lb.id.clone());
        let mut problems: Vec<Problem> = balancer.problem.into_iter().collect();
        if let Some(images) = images {
            problems.extend(self.store_images(images, now)?);
        }
        match account {
            Some(Ok(account)) => self.account = Some((now, Some(account))),
            // dropscale also works with a token that may not read the account.
            Some(Err(error)) if !error.is_transient() => self.account = Some((now, None)),
            _ => {}
        }
        // Only the prices depend on the sizes, so that the rest works without them.
        if let Some(Ok(sizes)) = sizes {
            self.sizes = Some((now, sizes));
        }
        match firewalls {
            Some(Ok(firewalls)) => self.firewalls = Some((now, firewalls)),
            // The scope for them is optional.
            Some(Err(error)) if !error.is_transient() => self.firewalls = Some((now, Vec::new())),
            _ => {}
        }
        let snapshots =
            self.images.as_ref().map(|(_, images)| Arc::clone(images)).unwrap_or_default();
        Ok(Resolved {
            load_balancer: balancer.value,
            snapshot: find_snapshot(&snapshots, &spec.snapshot).value,
            snapshots,
            firewalls: self
                .firewalls
                .as_ref()
                .map(|(_, firewalls)| firewalls.clone())
                .unwrap_or_default(),
            account: self.account.as_ref().and_then(|(_, account)| account.clone()),
            problems,
        })
    }

    fn store_images(
        &mut self,
        images: Result<Arc<[Image]>, CloudError>,
        now: Timestamp,
    ) -> Result<Option<Problem>, CloudError> {
        match images {
            Ok(images) => self.images = Some((now, images)),
            Err(error) if error.is_unauthorized() => return Err(error),
            Err(error) => return Ok(Some(Problem::SnapshotsUnread { error: error.to_string() })),
        }
        Ok(None)
    }

    /// Adds the snapshot and the sizes of new clones to an observation whose release is known.
    pub async fn resolve_version(
        &mut self,
        cloud: &dyn DynCloud,
        spec: &ClusterSpec,
        observation: &mut Observation,
    ) -> Result<(), CloudError> {
        let (now, previous) = (observation.at, observation.previous_version());
        let pair = observation.release.iter().flat_map(|release| [&release.in_use, &release.other]);
        let (released, slugs): (Vec<u64>, Vec<String>) =
            pair.chain(&previous).map(|version| (version.image, version.size.clone())).unzip();
        let is_new =
            released != self.released && released.iter().any(|id| observation.image(*id).is_none());
        let is_old =
            self.images.as_ref().is_some_and(|(at, _)| elapsed(*at, now) >= RELEASE_CACHE_DURATION);
        if is_new || (is_old && observation.releasing.is_some()) {
            // If this fails, an older list must not make a new snapshot look deleted.
            self.images.take_if(|_| is_new);
            let images = read_images(cloud, &spec.snapshot, &released).await;
            observation.problems.extend(self.store_images(images, now)?);
        }
        if self.sizes.is_none() && released != self.released {
            self.sizes = cloud.sizes().await.ok().map(|sizes| (now, sizes));
        }
        self.released = released;
        let wanted = || slugs.iter().chain(&spec.clone.size).chain(&spec.clone.fallback_sizes);
        let sizes = self.sizes.iter().flat_map(|(_, sizes)| sizes);
        observation.clone_sizes =
            sizes.filter(|size| wanted().any(|slug| *slug == size.slug)).cloned().collect();
        observation.snapshot = None;
        let Some((_, images)) = &self.images else { return Ok(()) };
        observation.snapshots = Arc::clone(images);
        let found = match &observation.release {
            Some(release) => {
                observation.other_snapshot = observation.image(release.other.image).cloned();
                let is_rejected = |id| observation.rejection(id).is_some();
                find_released(
                    images,
                    release,
                    previous.map(|version| version.image),
                    &spec.snapshot,
                    &is_rejected,
                )
            }
            None => find_snapshot(images, &spec.snapshot),
        };
        observation.snapshot = found.value;
        observation.problems.extend(found.problem);
        Ok(())
    }
}

async fn find_load_balancer(
    cloud: &dyn DynCloud,
    known: Option<&LoadBalancerId>,
    name: &str,
) -> Result<Found<LoadBalancer>, CloudError> {
    if name.is_empty() {
        return Ok(Found { value: None, problem: None });
    }
    if let Some(id) = known {
        match cloud.load_balancer(id).await {
            Ok(balancer) if balancer.name == name || balancer.id.0 == name => {
                return Ok(Ok(balancer).into());
            }
            // Another one may have its name now.
            Ok(_) => {}
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error),
        }
    }
    let all = cloud.load_balancers().await?;
    if let Some(balancer) = all.iter().find(|lb| lb.id.0 == name) {
        return Ok(Ok(balancer.clone()).into());
    }
    let named: Vec<&LoadBalancer> = all.iter().filter(|lb| lb.name == name).collect();
    let name = name.to_owned();
    Ok(Found::from(match named.as_slice() {
        [balancer] => Ok((*balancer).clone()),
        [] => {
            let closest = nearest(&name, all.iter().map(|lb| lb.name.as_str())).map(str::to_owned);
            Err(Problem::NoLoadBalancer { name, closest })
        }
        several => Err(Problem::SeveralLoadBalancers { name, count: several.len() }),
    }))
}

/// Returns the newest snapshot with this name, or the one with this id.
pub async fn find_image(
    cloud: &impl Cloud,
    name: &str,
) -> Result<Result<Image, Problem>, CloudError> {
    let Found { value, problem } = find_snapshot(&read_images(cloud, name, &[]).await?, name);
    let missing = || Problem::NoSnapshot { name: name.to_owned(), closest: None };
    Ok(value.ok_or_else(|| problem.unwrap_or_else(missing)))
}

/// A token without `snapshot:read` may still read private images, and the other way round.
pub fn or_none<T>(result: Result<Vec<T>, CloudError>) -> Result<Vec<T>, CloudError> {
    match result {
        Err(error) if matches!(error.kind, CloudErrorKind::MissingScope { .. }) => Ok(Vec::new()),
        other => other,
    }
}

/// Reads the snapshots, and the other private images if one with this name or one of these ids is
/// missing.
async fn read_images(
    cloud: &dyn DynCloud,
    name: &str,
    ids: &[u64],
) -> Result<Arc<[Image]>, CloudError> {
    let snapshots = or_none(cloud.snapshots().await)?;
    if pick_image(&snapshots, name).is_some()
        && ids.iter().all(|id| snapshots.iter().any(|image| image.id == *id))
    {
        return Ok(snapshots.into());
    }
    Ok(merge(&snapshots, or_none(cloud.private_images().await)?))
}

/// Adds the private images that are not snapshots.
pub fn merge(snapshots: &[Image], images: Vec<Image>) -> Arc<[Image]> {
    let known: BTreeSet<u64> = snapshots.iter().map(|image| image.id).collect();
    snapshots
        .iter()
        .cloned()
        .chain(images.into_iter().filter(|image| !known.contains(&image.id)))
        .collect()
}

/// Returns the snapshot in use. If it was deleted, the previous one is used, unless that is
/// rejected.
fn find_released(
    images: &[Image],
    release: &Release,
    previous: Option<u64>,
    configured: &str,
    is_rejected: &dyn Fn(u64) -> bool,
) -> Found<Image> {
    let find = |id| images.iter().find(|image| image.id == id).cloned();
    let id = release.in_use.image;
    match (find(id), previous.filter(|id| !is_rejected(*id)).and_then(find)) {
        (Some(image), _) => {
            let is_newer = |other: &&Image| {
                other.name == configured
                    && other.created_at > image.created_at
                    && other.id != release.other.image
                    && !is_rejected(other.id)
            };
            let newest =
                images.iter().filter(is_newer).max_by_key(|image| (image.created_at, image.id));
            let problem = newest.map(|newest| Problem::NotReleased {
                name: newest.name.clone(),
                newest: newest.id,
            });
            Found { value: Some(image), problem }
        }
        (None, Some(earlier)) => {
            let problem = Problem::SnapshotDeleted { id, earlier: earlier.name.clone() };
            Found { value: Some(earlier), problem: Some(problem) }
        }
        (None, None) => Err(Problem::NoSnapshot { name: id.to_string(), closest: None }).into(),
    }
}

fn find_snapshot(images: &[Image], name: &str) -> Found<Image> {
    pick_image(images, name).unwrap_or_else(|| {
        let closest =
            nearest(name, images.iter().map(|image| image.name.as_str())).map(str::to_owned);
        Err(Problem::NoSnapshot { name: name.to_owned(), closest }).into()
    })
}

/// Returns the image with this id, or the newest one with this name.
fn pick_image(images: &[Image], name: &str) -> Option<Found<Image>> {
    if let Some(image) = images.iter().find(|image| image.id.to_string() == name) {
        return Some(Ok(image.clone()).into());
    }
    let named = || images.iter().filter(|image| image.name == name);
    let newest = named().max_by_key(|image| (image.created_at, image.id))?;
    let count = named().count();
    let problem = (count > 1).then(|| Problem::SeveralSnapshots {
        name: name.to_owned(),
        count,
        newest: newest.id,
    });
    Some(Found { value: Some(newest.clone()), problem })
}
