//! Removes the tags that dropscale keeps for a cluster, for `init --undo`. Clones that have to keep
//! their ownership tag are protected. Nothing else changes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future;

use crate::control::observe::{MetricSelection, Observer};
use crate::control::scaling::{Lease, Nonces, OperationError, host_name};
use crate::io::cloud::{
    ApiRequest, Cloud, CloudError, CloudErrorKind, ConsistentCloud, TagSummary,
};
use crate::io::hook::Hooks;
use crate::model::cluster::{
    Advice, ClusterSpec, DETACHED_TAG, Database, Droplet, DropletId, Firewall, LoadBalancer,
    Observation, PROTECT_TAG, Role, ScalerHeartbeat, Tag, TagValue, ToAdvice, advise, elapsed,
    format_duration, format_time_left,
};
use crate::model::policy::Refusal;
use crate::util::advice::dropscale;
use crate::util::amount::plural;

/// Why the tags are not removed, or not all of them.
#[derive(Debug)]
pub enum UndoError {
    Refused(Refusal),
    Unfinished,
    Releasing,
    Scaled { host: String, ago: Duration, tags: Vec<String> },
    Clones(usize),
    Changed,
    Cloud(CloudError),
    Failed(Advice),
}

impl From<Refusal> for UndoError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<CloudError> for UndoError {
    fn from(error: CloudError) -> Self {
        Self::Cloud(error)
    }
}

impl ToAdvice for UndoError {
    fn to_advice(&self) -> Advice {
        match self {
            Self::Refused(refusal) => refusal.to_advice(),
            Self::Unfinished => advise!(
                "an operation is unfinished. Finish it first with {}",
                dropscale("doctor --fix")
            ),
            Self::Releasing => advise!(
                "a release is running. Wait for its end, or see {} for how to roll it back",
                dropscale("status")
            ),
            Self::Scaled { host, ago, tags } => advise!(
                "{host} was last seen autoscaling this cluster {} ago, and may still do so. Stop \
         dropscale there, and any timer that starts it. If it has stopped already, wait {}, or \
         run `doctl compute tag delete {}`",
                format_duration(*ago),
                format_time_left(ScalerHeartbeat::EXPIRY.saturating_sub(*ago)),
                tags.join(" ")
            ),
            Self::Clones(count) => advise!(
                "the cluster has {}. Remove each with {}, or pass --keep-clones",
                plural(*count, "clone"),
                dropscale("down")
            ),
            Self::Changed => {
                advise!("the cluster has changed since its tags were listed. Run the command again")
            }
            Self::Cloud(error) => advise!("{error}"),
            Self::Failed(why) => advise!("{}. Run the command again to remove the rest", why),
        }
    }
}

/// Why a tag of the cluster stays.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KeptBecause {
    #[error("the load balancer {0} uses it")]
    LoadBalancer(String),
    #[error("the firewall {0} uses it")]
    Firewall(String),
    #[error("the database {0} trusts it")]
    Database(String),
    #[error("a firewall may use it, and the token lacks the scope firewall:read")]
    FirewallsUnknown,
    #[error("it may belong to another cluster with the same prefix")]
    Shared,
}

/// The tags that `init --undo` removes and keeps.
#[derive(Debug)]
pub struct TagRemoval {
    pub observation: Observation,
    /// The tags to delete, in the order of their removal.
    pub removed: Vec<String>,
    pub kept: Vec<(String, KeptBecause)>,
    /// The clones that get the protection tag. Their ownership tag stays, so a later run would
    /// otherwise delete them.
    pub protected: Vec<Droplet>,
    hooks: Arc<dyn Hooks>,
}

/// The other resources in the account that can depend on a tag.
struct TagUsers<'a> {
    databases: &'a [Database],
    balancers: Vec<LoadBalancer>,
    firewalls: Option<Vec<Firewall>>,
    is_prefix_shared: bool,
}

impl TagRemoval {
    /// Reads the cluster and lists its tags. `has_twin` says that another configured cluster has
    /// the same prefix.
    pub async fn plan(
        cloud: Arc<dyn Cloud>,
        hooks: Arc<dyn Hooks>,
        spec: &Arc<ClusterSpec>,
        keeps_clones: bool,
        has_twin: bool,
        databases: &[Database],
    ) -> Result<Self, UndoError> {
        let observation = observer(&cloud, &hooks, spec).read().await?;
        if let Some(lock) = observation.lock() {
            return Err(Refusal::of_lock(lock, observation.at).into());
        }
        check(&observation, spec, keeps_clones)?;

        let (tags, balancers, firewalls) =
            future::join3(cloud.tags(), cloud.load_balancers(), cloud.firewalls()).await;
        let firewalls = match firewalls {
            Err(error) if matches!(error.kind, CloudErrorKind::MissingScope { .. }) => None,
            Err(error) => return Err(error.into()),
            Ok(firewalls) => Some(firewalls),
        };
        let mut tags = tags?;
        let is_prefix_shared =
            has_twin || tags.iter().any(|tag| is_of_twin(tag, &observation, spec));
        let balancers = balancers?;
        let users = TagUsers { databases, balancers, firewalls, is_prefix_shared };

        tags.retain(|tag| spec.is_named_by_prefix(&tag.name) || spec.is_named_by_tag(&tag.name));
        sort_for_removal(&mut tags, spec);

        let mut removed = Vec::new();
        let mut kept = Vec::new();
        for tag in tags {
            match users.reason_to_keep(&tag, &observation, spec) {
                Some(reason) => kept.push((tag.name, reason)),
                None => removed.push(tag.name),
            }
        }

        let ownership = spec.ownership_tag();
        let keeps_ownership = kept.iter().any(|(tag, _)| tag.eq_ignore_ascii_case(&ownership));
        let protected = if keeps_ownership { unprotected_clones(&observation) } else { Vec::new() };
        Ok(Self { observation, removed, kept, protected, hooks })
    }

    /// Returns the requests that change something, apart from those for the lock.
    pub fn requests(&self) -> Vec<ApiRequest> {
        let mut requests = Vec::new();
        for clone in &self.protected {
            requests.extend(ApiRequest::add_tag(PROTECT_TAG, clone.id));
            if clone.has_tag(DETACHED_TAG) {
                requests.push(ApiRequest::untag_droplet(DETACHED_TAG, clone.id));
            }
        }
        requests.extend(self.removed.iter().map(|tag| ApiRequest::delete_tag(tag)));
        requests
    }

    /// Removes the tags under the lock. Otherwise a clone that is being created could lose the tag
    /// that makes it ours.
    pub async fn carry_out(
        &self,
        cloud: &Arc<ConsistentCloud>,
        spec: &Arc<ClusterSpec>,
        nonces: &Nonces,
    ) -> Result<(), UndoError> {
        // Without a base droplet, no operation can start.
        let lease = self.observation.base.map(|base| {
            Lease::new(Arc::clone(cloud), Arc::clone(spec), base, nonces(), &host_name())
        });
        let result = self.remove(cloud, spec, lease.as_ref()).await;
        if let Some(lease) = lease {
            lease.release().await;
        }
        result
    }

    async fn remove(
        &self,
        cloud: &Arc<ConsistentCloud>,
        spec: &Arc<ClusterSpec>,
        lease: Option<&Lease>,
    ) -> Result<(), UndoError> {
        if let Some(lease) = lease {
            lease.acquire().await?;
        }

        let current = observer(cloud.client(), &self.hooks, spec)
            .with_writes_of(Arc::clone(cloud))
            .read()
            .await?;
        // The plan has accepted the clones that it saw, and any other clone counts as a change.
        let keeps_clones = true;
        check(&current, spec, keeps_clones)?;
        if member_ids(&current) != member_ids(&self.observation)
            || current.release != self.observation.release
        {
            return Err(UndoError::Changed);
        }

        for clone in &self.protected {
            keep_lock(lease).await?;
            protect(cloud, clone).await.map_err(UndoError::of_change)?;
        }
        for tag in &self.removed {
            keep_lock(lease).await?;
            cloud.delete_tag(tag).await.map_err(UndoError::of_change)?;
        }
        Ok(())
    }
}

async fn keep_lock(lease: Option<&Lease>) -> Result<(), OperationError> {
    let Some(lease) = lease else { return Ok(()) };
    lease.renew().await;
    lease.check().await
}

/// Returns the clones without a lasting protection. The one that `detach` gives ends with `attach`,
/// and the one in the configuration ends when the cluster is deleted from it.
fn unprotected_clones(observation: &Observation) -> Vec<Droplet> {
    let clones = observation.members.iter().filter(|member| member.role == Role::Clone);
    clones
        .map(|member| &member.droplet)
        .filter(|clone| !clone.has_tag(PROTECT_TAG) || clone.is_protected_by_detach())
        .cloned()
        .collect()
}

async fn protect(cloud: &ConsistentCloud, clone: &Droplet) -> Result<(), CloudError> {
    cloud.create_tag(PROTECT_TAG).await?;
    cloud.tag_droplet(PROTECT_TAG, clone.id).await?;
    if clone.has_tag(DETACHED_TAG) {
        cloud.untag_droplet(DETACHED_TAG, clone.id).await?;
    }
    Ok(())
}

impl UndoError {
    fn of_change(error: CloudError) -> Self {
        if error.is_unauthorized() {
            Self::Cloud(error)
        } else {
            Self::Failed(error.to_string().into())
        }
    }
}

impl From<OperationError> for UndoError {
    fn from(stop: OperationError) -> Self {
        match stop {
            OperationError::Refused(refusal) => Self::Refused(refusal),
            OperationError::Outdated(_) | OperationError::Failed { .. } => {
                Self::Failed(stop.text())
            }
        }
    }
}

fn observer(cloud: &Arc<dyn Cloud>, hooks: &Arc<dyn Hooks>, spec: &Arc<ClusterSpec>) -> Observer {
    Observer::new(
        Arc::clone(cloud),
        Arc::clone(hooks),
        Arc::clone(spec),
        MetricSelection::default(),
    )
}

fn check(
    observation: &Observation,
    spec: &ClusterSpec,
    keeps_clones: bool,
) -> Result<(), UndoError> {
    observation.require_known_tags().map_err(Refusal::from)?;

    if let Some(scaler) = observation.scaled_by() {
        // A single run leaves the same heartbeat tag as a service, so the error suggests deleting
        // the tags. That is safe, because a machine that still scales writes its tag again.
        let alive = observation
            .scaler_heartbeats
            .iter()
            .filter(|heartbeat| heartbeat.is_alive(observation.at));
        let tags = alive.map(|heartbeat| heartbeat.tag(&spec.clone_prefix)).collect();
        let ago = elapsed(scaler.at, observation.at);
        return Err(UndoError::Scaled { host: scaler.host.clone(), ago, tags });
    }
    if observation.releasing.is_some() {
        return Err(UndoError::Releasing);
    }
    if observation.members.iter().any(|member| member.is_unfinished() || member.is_rolling()) {
        return Err(UndoError::Unfinished);
    }

    let clones = observation.members.iter().filter(|member| member.role == Role::Clone).count();
    if clones > 0 && !keeps_clones {
        return Err(UndoError::Clones(clones));
    }
    Ok(())
}

fn member_ids(observation: &Observation) -> BTreeSet<DropletId> {
    observation.members.iter().map(|member| member.droplet.id).collect()
}

/// Sorts unused tags first, then those that mark droplets as clones. After an interrupted removal,
/// no old record may look current, and no clone may remain without the record of its version.
fn sort_for_removal(tags: &mut [TagSummary], spec: &ClusterSpec) {
    tags.sort_by_cached_key(|tag| (tag.droplets > 0, !spec.is_named_by_tag(&tag.name)));
}

/// Returns true if a tag shows that another cluster has the same prefix.
fn is_of_twin(tag: &TagSummary, observation: &Observation, spec: &ClusterSpec) -> bool {
    match Tag::parse(&tag.name).map(|tag| tag.value) {
        Some(TagValue::Ownership { cluster, prefix }) => {
            !cluster.eq_ignore_ascii_case(&spec.tag) && prefix == spec.clone_prefix
        }
        _ => spec.is_named_by_prefix(&tag.name) && is_elsewhere(tag, observation),
    }
}

fn uses_tag(firewall: &Firewall, tag: &str) -> bool {
    firewall.tags.iter().chain(&firewall.rule_tags).any(|used| used.eq_ignore_ascii_case(tag))
}

/// Returns true if a droplet outside the cluster has the tag.
fn is_elsewhere(tag: &TagSummary, observation: &Observation) -> bool {
    let members = observation.members.iter().filter(|member| member.droplet.has_tag(&tag.name));
    tag.droplets > members.count() as u64
}

impl TagUsers<'_> {
    fn reason_to_keep(
        &self,
        tag: &TagSummary,
        observation: &Observation,
        spec: &ClusterSpec,
    ) -> Option<KeptBecause> {
        let name = &tag.name;
        if let Some(balancer) = self.balancers.iter().find(|balancer| balancer.selects(name)) {
            return Some(KeptBecause::LoadBalancer(balancer.name.clone()));
        }
        if let Some(firewalls) = &self.firewalls
            && let Some(firewall) = firewalls.iter().find(|firewall| uses_tag(firewall, name))
        {
            return Some(KeptBecause::Firewall(firewall.name.clone()));
        }
        if let Some(database) = self.databases.iter().find(|database| database.trusts_tag(name)) {
            return Some(KeptBecause::Database(database.name.clone()));
        }

        // If the firewalls could not be read, one may use a tag that is named after the cluster's
        // tag. Other tags contain a time or a number, so no firewall would use them.
        if spec.is_named_by_tag(name) {
            return self.firewalls.is_none().then_some(KeptBecause::FirewallsUnknown);
        }

        let has_unknown_owner = self.is_prefix_shared && tag.droplets == 0;
        if is_elsewhere(tag, observation) || has_unknown_owner {
            return Some(KeptBecause::Shared);
        }
        None
    }
}
