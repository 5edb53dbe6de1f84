//! Creates what a proposal lacks. Each step first searches for the result of an interrupted run.

use std::time::Duration;

use tokio_util::sync::CancellationToken;

use super::inventory::is_member;
use super::proposal::{Proposal, Wanted};
use crate::control::observe::health;
use crate::io::cloud::{Cloud, CloudError, NewLoadBalancer};
use crate::model::cluster::{
    Advice, Droplet, DropletId, Health, Image, LoadBalancer, Membership, Timing, ToAdvice, advise,
    elapsed, format_duration,
};
use crate::util::advice::dropscale;

/// The shortest and the longest delay between two requests for the state of a new resource.
const FIRST_DELAY: Duration = Duration::from_millis(250);
const LONGEST_DELAY: Duration = Duration::from_secs(5);

/// How long to wait for a new load balancer's address. Some load balancers never get one.
const ADDRESS_TIMEOUT: Duration = Duration::from_mins(10);

/// How long to wait for a passed health check, which the API reports up to four minutes late.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(300);

/// The reason why a cluster is not complete.
#[derive(Debug, Clone, PartialEq)]
pub enum SetupError {
    Cloud(CloudError),
    /// DigitalOcean could not finish an action.
    SnapshotFailed,
    /// DigitalOcean could not create the load balancer.
    BalancerFailed(String),
    /// The load balancer is still being created, long after it should have been ready.
    BalancerStuck {
        balancer: Box<LoadBalancer>,
        snapshot: String,
    },
    Stopped,
    /// A droplet could not be powered on again.
    StillOff {
        name: String,
        id: DropletId,
        error: CloudError,
    },
}

impl ToAdvice for SetupError {
    fn to_advice(&self) -> Advice {
        match self {
            // Another run would be refused too. The report of the refusal has the way on.
            Self::Cloud(error) if error.is_unforeseen_refusal() => error.to_string().into(),
            // The error's own advice is about a configuration, which does not exist yet.
            Self::Cloud(error) if error.is_not_found() => {
                advise!("{error}. {}", Self::how_to_continue())
            }
            Self::Cloud(error) => {
                advise!("{}. Run {} again to continue", error.explain(), dropscale("init"))
            }
            Self::SnapshotFailed => advise!(
                "DigitalOcean reported an error while taking the snapshot. Run {} again to retry",
                dropscale("init")
            ),
            Self::BalancerFailed(name) => advise!(
                "the load balancer {name:?} has an error. Delete it in the control panel, and run \
                 {} again",
                dropscale("init")
            ),
            Self::BalancerStuck { balancer, snapshot } => advise!(
                "the load balancer {} still has no address after {}, and may never get one. It is \
                 billed, and so is the snapshot {snapshot}. To wait longer, repeat the same \
                 command. To get a new load balancer, first delete this one at {}",
                balancer.name,
                format_duration(ADDRESS_TIMEOUT),
                balancer.page()
            ),
            Self::Stopped => advise!("stopped. {}", Self::how_to_continue()),
            Self::StillOff { name, id, error } => advise!(
                "{name} is still off: {error}. Power it on with `doctl compute droplet-action power-on \
         {id}`"
            ),
        }
    }
}

impl SetupError {
    pub(crate) fn how_to_continue() -> Advice {
        advise!("Run {} again to continue", dropscale("init"))
    }
}

impl From<CloudError> for SetupError {
    fn from(error: CloudError) -> Self {
        Self::Cloud(error)
    }
}

/// The resources of a complete cluster.
#[derive(Debug, Clone, PartialEq)]
pub struct Cluster {
    pub snapshot: Image,
    pub load_balancer: LoadBalancer,
    /// Whether the base droplet passes the health check of a load balancer that it was just added
    /// to.
    pub is_healthy: bool,
}

pub struct Builder<'a> {
    pub(super) cloud: &'a dyn Cloud,
    pub(super) report: &'a dyn Fn(&str),
    /// The certificate that a new load balancer gets.
    pub certificate_id: Option<String>,
    /// Called at the start of each stage.
    pub(crate) on_stage: &'a dyn Fn(BuildStage),
    /// Whether to report a snapshot's progress regularly, as in [`super::SnapshotTaker::reminds`].
    pub(crate) reminds: bool,
}

/// The parts of a build that take long, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BuildStage {
    LoadBalancer,
    Snapshot,
    Health,
}

impl<'a> Builder<'a> {
    pub fn new(cloud: &'a dyn Cloud, report: &'a dyn Fn(&str)) -> Self {
        Self { cloud, report, certificate_id: None, on_stage: &|_| {}, reminds: true }
    }

    /// Creates everything that is missing. `stop` only interrupts a snapshot for which the base
    /// droplet is powered off, and the droplet is then powered on again.
    pub async fn build(
        &self,
        proposal: &Proposal,
        power_off: bool,
        stop: &CancellationToken,
    ) -> Result<Cluster, SetupError> {
        let base = &proposal.base;
        (self.on_stage)(BuildStage::LoadBalancer);
        self.tag_base(proposal).await?;
        let balancer = self.put_base_behind_balancer(proposal).await?;
        let is_new_member = proposal.has_new_load_balancer() || !is_member(&balancer, base);
        let snapshot = self.find_or_take_snapshot(proposal, power_off, stop).await?;

        (self.on_stage)(BuildStage::Health);
        let load_balancer = self.wait_for_address(balancer).await?;
        if load_balancer.status == "new" {
            let balancer = Box::new(load_balancer);
            return Err(SetupError::BalancerStuck { balancer, snapshot: snapshot.name });
        }
        let is_healthy =
            if is_new_member { self.wait_for_health(&load_balancer, base).await } else { true };
        Ok(Cluster { snapshot, load_balancer, is_healthy })
    }

    /// Creates the load balancer if it is missing. An existing one is returned as it was before the
    /// base droplet joined.
    async fn put_base_behind_balancer(
        &self,
        proposal: &Proposal,
    ) -> Result<LoadBalancer, SetupError> {
        let base = proposal.base.id;
        match &proposal.load_balancer {
            Wanted::Missing(wanted) => {
                if !proposal.base.has_tag(&wanted.tag) {
                    self.cloud.add_tag(&wanted.tag, base).await?;
                }
                self.create_load_balancer(wanted).await
            }
            Wanted::Found(balancer) => {
                if proposal.must_attach_to(balancer) {
                    match &balancer.membership {
                        Membership::ById => self.cloud.attach(&balancer.id, &[base]).await?,
                        Membership::ByTag(tag) => self.cloud.add_tag(tag, base).await?,
                    }
                }
                Ok(balancer.clone())
            }
        }
    }

    /// Like [`Self::build`], for a cluster without a load balancer. Returns the snapshot.
    pub(crate) async fn build_for_jobs(
        &self,
        proposal: &Proposal,
        power_off: bool,
        stop: &CancellationToken,
    ) -> Result<Image, SetupError> {
        self.tag_base(proposal).await?;
        self.find_or_take_snapshot(proposal, power_off, stop).await
    }

    async fn tag_base(&self, Proposal { base, tag, .. }: &Proposal) -> Result<(), CloudError> {
        if base.has_tag(tag) { Ok(()) } else { self.cloud.add_tag(tag, base.id).await }
    }

    async fn find_or_take_snapshot(
        &self,
        proposal: &Proposal,
        power_off: bool,
        stop: &CancellationToken,
    ) -> Result<Image, SetupError> {
        (self.on_stage)(BuildStage::Snapshot);
        match &proposal.snapshot {
            Wanted::Found(image) => Ok(image.clone()),
            Wanted::Missing(name) if power_off => {
                self.take_snapshot_while_off(&proposal.base, name, stop).await
            }
            Wanted::Missing(name) => self.take_snapshot(&proposal.base, name).await,
        }
    }

    async fn create_load_balancer(
        &self,
        wanted: &NewLoadBalancer,
    ) -> Result<LoadBalancer, SetupError> {
        if let Some(balancer) = self.find_load_balancer(wanted).await? {
            return Ok(balancer);
        }

        self.say(&format!("Creating load balancer {}", wanted.name));
        let new = NewLoadBalancer { certificate_id: self.certificate_id.clone(), ..wanted.clone() };
        match self.cloud.create_load_balancer(&new).await {
            Ok(balancer) => Ok(balancer),
            Err(error) if error.may_have_succeeded() => {
                let find = || self.find_load_balancer(wanted);
                Ok(search(self.cloud, self.report, &error, find).await?)
            }
            Err(error) => Err(error.into()),
        }
    }

    async fn find_load_balancer(
        &self,
        wanted: &NewLoadBalancer,
    ) -> Result<Option<LoadBalancer>, CloudError> {
        let all = self.cloud.load_balancers().await?;
        Ok(all
            .into_iter()
            .find(|balancer| balancer.name == wanted.name && balancer.selects(&wanted.tag)))
    }

    /// Returns the load balancer once it is ready, or as it is when the time is up.
    async fn wait_for_address(
        &self,
        mut balancer: LoadBalancer,
    ) -> Result<LoadBalancer, SetupError> {
        if balancer.status == "new" {
            self.say(&format!("Waiting until {} has its address", balancer.name));
        }
        let started_at = self.cloud.clock().now();
        let mut delays = Delays::default();
        while balancer.status == "new"
            && elapsed(started_at, self.cloud.clock().now()) < ADDRESS_TIMEOUT
        {
            delays.wait().await;
            balancer = self.cloud.load_balancer(&balancer.id).await?;
        }
        if balancer.is_errored() {
            Err(SetupError::BalancerFailed(balancer.name))
        } else {
            Ok(balancer)
        }
    }

    /// Waits until the droplet passes the health check. Until then, autoscaling would replace it.
    /// Returns false if it takes too long.
    async fn wait_for_health(&self, balancer: &LoadBalancer, droplet: &Droplet) -> bool {
        self.say(&format!("Waiting until {} passes the health check", droplet.name));

        let started_at = self.cloud.clock().now();
        let mut delays = Delays::default();
        loop {
            let is_last = elapsed(started_at, self.cloud.clock().now()) >= HEALTH_TIMEOUT;
            match self.read_health(balancer, droplet).await {
                Ok(Some(Health::Healthy)) => return true,
                Err(error) if is_last || error.is_unauthorized() => {
                    self.say(&format!("Cannot read the health of {}: {error}", droplet.name));
                    return false;
                }
                _ if is_last => return false,
                _ => delays.wait().await,
            }
        }
    }

    async fn read_health(
        &self,
        balancer: &LoadBalancer,
        droplet: &Droplet,
    ) -> Result<Option<Health>, CloudError> {
        let checks = health::fetch(self.cloud, balancer, &[droplet], &Timing::default()).await?;
        Ok(checks.get(&droplet.id).map(|checked| checked.health))
    }

    pub(super) fn say(&self, progress: &str) {
        (self.report)(progress);
    }
}

/// Searches for what a request may have created although its response was lost, so that it is not
/// created twice. The search continues for as long as the API's lists can be stale.
pub(super) async fn search<T, F: Future<Output = Result<Option<T>, CloudError>>>(
    cloud: &dyn Cloud,
    report: &(impl Fn(&str) + ?Sized),
    error: &CloudError,
    find: impl Fn() -> F,
) -> Result<T, CloudError> {
    report(&format!("{error}. Checking whether the request has succeeded"));

    let started_at = cloud.clock().now();
    let mut delays = Delays::default();
    while elapsed(started_at, cloud.clock().now()) < Timing::default().longest_lag() {
        delays.wait().await;
        if let Some(found) = find().await? {
            return Ok(found);
        }
    }
    Err(error.clone())
}

/// Growing delays between requests that wait for something.
pub(super) struct Delays {
    next: Duration,
}

impl Default for Delays {
    fn default() -> Self {
        Self { next: FIRST_DELAY }
    }
}

impl Delays {
    pub async fn wait(&mut self) {
        tokio::time::sleep(self.next).await;
        self.next = (self.next * 3 / 2).min(LONGEST_DELAY);
    }
}
