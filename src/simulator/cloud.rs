//! The simulation as a [`Cloud`] in memory, with the same limits, faults and latency as over HTTP.
//! It never retries, so its callers see every fault.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::future;

use super::convert::{
    to_droplet, to_droplet_action, to_image, to_invoice_item, to_load_balancer, to_series, to_size,
};
use super::{ApiError, ApiFault, SharedWorld, State, World, droplet, size, world};
use crate::io::cloud::{
    Account, ActionId, Clock, Cloud, CloudError, CloudErrorKind, DropletAction, DropletListing,
    NewDroplet, NewLoadBalancer, RebootMethod, RecentRequests, Result, ServerClock, TagSummary,
    Usage, Window,
};
use crate::io::hook::{Hooks, Processes};
use crate::model::cluster::{
    Droplet, DropletId, DropletSeries, Firewall, Image, InvoiceItem, LabelledSeries, LoadBalancer,
    LoadBalancerId, LoadBalancerSeries, Pool, PoolEvent, Size,
};

/// The largest page size that the API allows.
const DROPLETS_PER_PAGE: usize = 200;
/// The timeout of a call without a response.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A client of a shared world.
#[derive(Debug, Clone)]
pub struct SimulatedCloud {
    world: SharedWorld,
    clock: ServerClock,
    caller: u32,
    hides_releases: bool,
    hooks: Arc<dyn Hooks>,
}

impl SimulatedCloud {
    /// Returns a client with this local clock, which may differ from the world's.
    pub fn new(world: SharedWorld, clock: Arc<dyn Clock>) -> Self {
        Self {
            world,
            clock: ServerClock::new(clock),
            caller: 0,
            hides_releases: false,
            hooks: Arc::new(Processes),
        }
    }

    /// Replaces the user's programs, which cannot run in virtual time.
    #[must_use]
    pub fn with_hooks(self, hooks: Arc<dyn Hooks>) -> Self {
        Self { hooks, ..self }
    }

    /// Returns what runs the user's programs.
    pub fn hooks(&self) -> Arc<dyn Hooks> {
        Arc::clone(&self.hooks)
    }

    /// Sets the number that identifies the caller in [`super::Call`].
    #[must_use]
    pub fn with_caller(self, caller: u32) -> Self {
        Self { caller, ..self }
    }

    /// Shows droplets like version `b6bcf51` sees them. It knows no releases of new versions: it
    /// ignores tags that start with `dropscale-`, and stops when it sees an unknown one that starts
    /// with `dropscale:`.
    #[must_use]
    pub fn as_second_release(self) -> Self {
        Self { hides_releases: true, ..self }
    }

    fn hide_tags(&self, droplet: &mut Droplet) {
        if self.hides_releases {
            droplet.tags.retain(|tag| !tag.starts_with("dropscale-"));
            for tag in &mut droplet.tags {
                for prefix in ["dropscale:releasing:", "dropscale:deploying:", "dropscale:limits:"]
                {
                    *tag = tag.replace(prefix, "dropscale:unknown:");
                }
            }
        }
    }

    pub fn world(&self) -> &SharedWorld {
        &self.world
    }

    /// Returns the actions on all droplets, including deleted ones, without a request.
    pub(crate) fn all_actions(&self) -> Vec<DropletAction> {
        self.world.with(|world| {
            world.all_actions().map(|action| to_droplet_action(action, world.now_ms())).collect()
        })
    }

    async fn call<T>(
        &self,
        method: &'static str,
        path: String,
        call: impl FnMut(&mut World) -> std::result::Result<T, ApiError>,
    ) -> Result<T> {
        let admission = self.world.with(|world| world.admit(self.caller, method, &path));
        let request = format!("{method} {path}");
        let failed = |kind, status, message: &str| {
            Err(CloudError { kind, request: request.clone(), status, message: message.to_owned() })
        };

        // Half of the latency passes before the server gets the request, half after.
        let latency = admission.latency / 2;
        sleep(latency).await;
        match &admission.fault {
            ApiFault::Error(error) => return Err(error.clone().into_cloud_error(request)),
            ApiFault::LoginPage => {
                return failed(CloudErrorKind::LoginPage, Some(401), "an HTML page");
            }
            ApiFault::ConnectionLost => {
                return failed(CloudErrorKind::Unreachable, None, "the connection was closed");
            }
            ApiFault::Hangs => {
                sleep(TIMEOUT).await;
                return failed(CloudErrorKind::Unreachable, None, "no response in time");
            }
            ApiFault::CallerKilled { done: false } => std::future::pending().await,
            _ => {}
        }

        let result = self.world.with(|world| world.execute(&admission, call));
        sleep(latency).await;
        self.clock.sync(self.world.clock().now());

        match admission.fault {
            ApiFault::ErrorAfter(error) => Err(error.into_cloud_error(request)),
            ApiFault::CallerKilled { .. } => std::future::pending().await,
            ApiFault::ResponseLost => {
                failed(CloudErrorKind::Unreachable, None, "the connection was closed")
            }
            ApiFault::InvalidResponse => {
                failed(CloudErrorKind::InvalidResponse, Some(200), "it is not JSON")
            }
            _ => result.map_err(|error| error.into_cloud_error(request)),
        }
    }

    /// Starts an action, unless the droplet is already in the state that it leads to.
    async fn change_power(
        &self,
        id: DropletId,
        is_done: impl Fn(&droplet::Droplet) -> bool,
        start: impl Fn(&mut World) -> std::result::Result<world::Action, ApiError>,
    ) -> Result<Option<ActionId>> {
        self.call("POST", format!("/v2/droplets/{id}/actions"), |world| {
            if is_done(world.droplet(id.0)?) {
                return Ok(None);
            }
            start(world).map(|action| Some(ActionId(action.id)))
        })
        .await
    }
}

/// Sleeps, but does not yield for zero, so that the call runs even if its caller gives up.
async fn sleep(duration: Duration) {
    if !duration.is_zero() {
        tokio::time::sleep(duration).await;
    }
}

fn ignore_not_found(result: Result<()>) -> Result<()> {
    match result {
        Err(error) if error.is_not_found() => Ok(()),
        other => other,
    }
}

/// Returns the droplets with a tag as a list shows them, in which their tags may be outdated.
fn list_tagged(world: &World, tag: &str) -> Vec<Droplet> {
    let mut listed = Vec::new();
    for droplet in world.droplets_tagged(tag) {
        let tags = droplet.tags_at(world.listed_ms()).unwrap_or(&droplet.tags);
        listed.push(Droplet { tags: tags.iter().cloned().collect(), ..to_droplet(droplet, world) });
    }
    listed
}

fn ids(droplets: &[DropletId]) -> Vec<u64> {
    droplets.iter().map(|id| id.0).collect()
}

#[async_trait]
impl Cloud for SimulatedCloud {
    /// Ignores the log, because the simulated world records its calls itself.
    fn with_log(&self, _log: &RecentRequests) -> Arc<dyn Cloud> {
        Arc::new(self.clone())
    }

    async fn droplets(&self, tag: &str) -> Result<Vec<Droplet>> {
        let path = format!("/v2/droplets?tag_name={tag}");
        let mut droplets =
            self.call("GET", path.clone(), |world| Ok(list_tagged(world, tag))).await?;
        for droplet in &mut droplets {
            self.hide_tags(droplet);
        }

        // Further pages cost further requests.
        let pages = 2..=droplets.len().div_ceil(DROPLETS_PER_PAGE);
        future::try_join_all(
            pages.map(|page| self.call("GET", format!("{path}&page={page}"), |_| Ok(()))),
        )
        .await?;
        Ok(droplets)
    }

    async fn all_droplets(&self) -> Result<Vec<Droplet>> {
        let list = |world: &mut World| {
            let visible = world.droplets().filter(|droplet| world.is_visible(droplet));
            Ok(visible.map(|droplet| to_droplet(droplet, world)).collect())
        };
        self.call("GET", "/v2/droplets".to_owned(), list).await
    }

    async fn readable_droplets(&self) -> Result<DropletListing> {
        Ok(DropletListing { droplets: self.all_droplets().await?, ..DropletListing::default() })
    }

    async fn droplet_documents(&self, tag: &str) -> Result<Vec<serde_json::Value>> {
        let droplets = self.droplets(tag).await?;
        Ok(droplets.iter().filter_map(|droplet| serde_json::to_value(droplet).ok()).collect())
    }

    async fn droplet(&self, id: DropletId) -> Result<Droplet> {
        self.call("GET", format!("/v2/droplets/{id}"), |world| {
            world.droplet(id.0).map(|droplet| to_droplet(droplet, world))
        })
        .await
    }

    async fn create_droplet(&self, new: &NewDroplet) -> Result<Droplet> {
        self.call("POST", "/v2/droplets".to_owned(), |world| {
            let (id, _) = world.create_droplet(new)?;
            let created = world
                .droplets()
                .find(|droplet| droplet.id == id)
                .ok_or_else(ApiError::not_found)?;
            Ok(to_droplet(created, world))
        })
        .await
    }

    async fn delete_droplet(&self, id: DropletId) -> Result<()> {
        ignore_not_found(
            self.call("DELETE", format!("/v2/droplets/{id}"), |world| world.delete_droplet(id.0))
                .await,
        )
    }

    async fn shut_down(&self, id: DropletId) -> Result<Option<ActionId>> {
        self.change_power(id, |_| false, |world| world.shut_down(id.0)).await
    }

    async fn power_off(&self, id: DropletId) -> Result<Option<ActionId>> {
        self.change_power(id, |droplet| !droplet.is_on(), |world| world.cut_power(id.0)).await
    }

    async fn power_on(&self, id: DropletId) -> Result<Option<ActionId>> {
        self.change_power(id, |droplet| droplet.state != State::Off, |world| world.power_on(id.0))
            .await
    }

    async fn reboot(&self, id: DropletId, method: RebootMethod) -> Result<ActionId> {
        let path = format!("/v2/droplets/{id}/actions");
        self.call("POST", path, |world| {
            world.reboot(id.0, method).map(|action| ActionId(action.id))
        })
        .await
    }

    async fn take_snapshot(&self, id: DropletId, name: &str) -> Result<ActionId> {
        let path = format!("/v2/droplets/{id}/actions");
        self.call("POST", path, |world| {
            world.take_snapshot(id.0, name).map(|action| ActionId(action.id))
        })
        .await
    }

    async fn action(&self, droplet: DropletId, action: ActionId) -> Result<DropletAction> {
        let path = format!("/v2/droplets/{droplet}/actions/{}", action.0);
        self.call("GET", path, |world| {
            world.action(action.0).map(|action| to_droplet_action(action, world.now_ms()))
        })
        .await
    }

    async fn actions(&self, droplet: DropletId) -> Result<Vec<DropletAction>> {
        self.call("GET", format!("/v2/droplets/{droplet}/actions"), |world| {
            let now = world.now_ms();
            Ok(world
                .actions(droplet.0)?
                .into_iter()
                .map(|action| to_droplet_action(action, now))
                .collect())
        })
        .await
    }

    async fn snapshots(&self) -> Result<Vec<Image>> {
        self.call("GET", "/v2/snapshots".to_owned(), |world| {
            // Only this list has the droplets, and it has no distributions.
            let listed = |image: &world::Image| Image {
                distribution: None,
                droplet: Some(DropletId(image.droplet)),
                ..to_image(image, world.base_image())
            };
            Ok(world.images().iter().map(listed).collect())
        })
        .await
    }

    async fn delete_snapshot(&self, id: u64) -> Result<()> {
        ignore_not_found(
            self.call("DELETE", format!("/v2/snapshots/{id}"), |world| world.remove_snapshot(id))
                .await,
        )
    }

    async fn sizes(&self) -> Result<Vec<Size>> {
        self.call("GET", "/v2/sizes".to_owned(), |_| Ok(size::SIZES.map(to_size).into())).await
    }

    async fn private_images(&self) -> Result<Vec<Image>> {
        self.call("GET", "/v2/images?private=true".to_owned(), |world| {
            Ok(world.images().iter().map(|image| to_image(image, world.base_image())).collect())
        })
        .await
    }

    async fn load_balancers(&self) -> Result<Vec<LoadBalancer>> {
        self.call("GET", "/v2/load_balancers".to_owned(), |world| {
            Ok(world.balancers().iter().map(|balancer| to_load_balancer(balancer, world)).collect())
        })
        .await
    }

    async fn load_balancer(&self, id: &LoadBalancerId) -> Result<LoadBalancer> {
        self.call("GET", format!("/v2/load_balancers/{id}"), |world| {
            world.balancer(&id.0).map(|balancer| to_load_balancer(balancer, world))
        })
        .await
    }

    async fn create_load_balancer(&self, new: &NewLoadBalancer) -> Result<LoadBalancer> {
        self.call("POST", "/v2/load_balancers".to_owned(), |world| {
            let tls = world::TlsSettings {
                certificate_id: new.certificate_id.clone(),
                redirects_http: new.certificate_id.is_some(),
                disables_dns_records: true,
            };
            world.check_tls(&tls)?;
            let id = world.create_balancer(new)?;
            world.set_tls(&id, tls)?;
            world.balancer(&id).map(|balancer| to_load_balancer(balancer, world))
        })
        .await
    }

    async fn pools(&self) -> Result<Vec<Pool>> {
        let path = "/v2/droplets/autoscale".to_owned();
        let pools = self.call("GET", path, |world| Ok(world.pools())).await?;
        for pool in &pools {
            self.call("GET", format!("/v2/droplets/autoscale/{}/members", pool.id), |_| Ok(()))
                .await?;
        }
        Ok(pools)
    }

    /// The simulated pool has a public image, so it needs none of the account's.
    async fn pool_images(&self) -> Result<Vec<String>> {
        Ok(Vec::new())
    }

    async fn pool_history(&self, pool: &str) -> Result<Vec<PoolEvent>> {
        let path = format!("/v2/droplets/autoscale/{pool}/history");
        self.call("GET", path, |world| Ok(world.pool_history())).await
    }

    async fn firewalls(&self) -> Result<Vec<Firewall>> {
        self.call("GET", "/v2/firewalls".to_owned(), |world| Ok(world.firewalls())).await
    }

    async fn add_firewall_tag(&self, firewall: &str, tag: &str) -> Result<()> {
        let path = format!("/v2/firewalls/{firewall}/tags");
        self.call("POST", path, |world| world.add_firewall_tag(firewall, tag)).await
    }

    async fn remove_firewall_tag(&self, firewall: &str, tag: &str) -> Result<()> {
        let path = format!("/v2/firewalls/{firewall}/tags");
        self.call("DELETE", path, |world| world.remove_firewall_tag(firewall, tag)).await
    }

    async fn assign_to_project(&self, project: &str, id: DropletId) -> Result<()> {
        let path = format!("/v2/projects/{project}/resources");
        self.call("POST", path, |world| world.assign_to_project(project, id.0)).await
    }

    async fn attach(&self, id: &LoadBalancerId, droplets: &[DropletId]) -> Result<()> {
        let path = format!("/v2/load_balancers/{id}/droplets");
        self.call("POST", path, |world| world.add_members(&id.0, &ids(droplets))).await
    }

    async fn detach(&self, id: &LoadBalancerId, droplets: &[DropletId]) -> Result<()> {
        let path = format!("/v2/load_balancers/{id}/droplets");
        self.call("DELETE", path, |world| world.remove_members(&id.0, &ids(droplets))).await
    }

    async fn tags(&self) -> Result<Vec<TagSummary>> {
        self.call("GET", "/v2/tags".to_owned(), |world| {
            let summary = |(name, droplets): (&str, usize)| TagSummary {
                name: name.to_owned(),
                droplets: u64::try_from(droplets).unwrap_or(u64::MAX),
            };
            let mut tags = world.tags();
            if self.hides_releases {
                tags.retain(|(name, _)| !name.starts_with("dropscale-"));
            }
            Ok(tags.into_iter().map(summary).collect())
        })
        .await
    }

    async fn count_tagged(&self, tag: &str) -> Result<u64> {
        let count = |world: &mut World| {
            Ok(world.tag(tag).map_or(0, |count| u64::try_from(count).unwrap_or(u64::MAX)))
        };
        self.call("GET", format!("/v2/tags/{tag}"), count).await
    }

    async fn create_tag(&self, tag: &str) -> Result<()> {
        self.call("POST", "/v2/tags".to_owned(), |world| world.create_tag(tag)).await
    }

    async fn delete_tag(&self, tag: &str) -> Result<()> {
        ignore_not_found(
            self.call("DELETE", format!("/v2/tags/{tag}"), |world| world.delete_tag(tag)).await,
        )
    }

    async fn tag_droplet(&self, tag: &str, id: DropletId) -> Result<()> {
        self.call("POST", format!("/v2/tags/{tag}/resources"), |world| world.tag_droplet(tag, id.0))
            .await
    }

    async fn untag_droplet(&self, tag: &str, id: DropletId) -> Result<()> {
        let path = format!("/v2/tags/{tag}/resources");
        ignore_not_found(self.call("DELETE", path, |world| world.untag_droplet(tag, id.0)).await)
    }

    async fn invoice(&self) -> Result<Vec<InvoiceItem>> {
        self.call("GET", "/v2/customers/my/invoices/preview".to_owned(), |world| {
            Ok(world.invoice().into_iter().map(to_invoice_item).collect())
        })
        .await
    }

    async fn account(&self) -> Result<Account> {
        self.call("GET", "/v2/account".to_owned(), |world| {
            let limit = world.scenario().account.droplet_limit;
            Ok(Account {
                id: Some(super::TEAM_ID.to_owned()),
                droplet_limit: u64::try_from(limit).ok(),
            })
        })
        .await
    }

    /// The demo shows no name of a team.
    async fn team_name(&self) -> Result<Option<String>> {
        Ok(None)
    }

    async fn droplet_series(
        &self,
        id: DropletId,
        series: DropletSeries,
        window: Window,
    ) -> Result<Vec<LabelledSeries>> {
        let start = window.start.as_second();
        let end = window.end.as_second();
        let path = format!("/v2/monitoring/metrics/droplet/{series:?}?host_id={id}");
        self.call("GET", path, |world| {
            Ok(to_series(world.droplet_series(id.0, series, start, end)))
        })
        .await
    }

    async fn load_balancer_series(
        &self,
        id: &LoadBalancerId,
        series: LoadBalancerSeries,
        window: Window,
    ) -> Result<Vec<LabelledSeries>> {
        let start = window.start.as_second();
        let end = window.end.as_second();
        let path = format!("/v2/monitoring/metrics/load_balancer/{series:?}?lb_id={id}");
        self.call("GET", path, |world| {
            Ok(to_series(world.balancer_series(&id.0, series, start, end)))
        })
        .await
    }

    fn clock(&self) -> &ServerClock {
        &self.clock
    }

    fn usage(&self) -> Usage {
        self.world.with(|world| world.usage())
    }
}
