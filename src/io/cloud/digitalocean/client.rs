//! The calls of [`Cloud`] as requests to the API.

use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use futures::future;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::sync::broadcast;

use super::connection::Connection;
use super::droplets::droplets_request;
use super::options::ClientOptions;
use super::series_names::{droplet_series_name, load_balancer_series_name};
use super::{AcceptedWrite, ApiUrl, Headers, WriteLog, pages, wire};
use crate::io::cloud::{
    Account, ActionId, ApiRequest, Cloud, CloudError, DropletAction, DropletListing, NewDroplet,
    NewLoadBalancer, RebootMethod, RecentRequests, Result, ServerClock, SshKey, TagSummary, Usage,
    Window,
};
use crate::model::cluster::{
    Certificate, Droplet, DropletId, DropletSeries, Firewall, Image, InvoiceItem, LabelledSeries,
    LoadBalancer, LoadBalancerId, LoadBalancerSeries, Pool, PoolEvent, PoolMember, Size,
};

/// The largest page size that the API allows.
pub(super) const PER_PAGE: u32 = 200;
/// The page size for load balancers, whose larger pages are known to time out.
pub(super) const BALANCERS_PER_PAGE: u32 = 50;

/// A client of the API. Clones share connections, rate limits and clock.
#[derive(Clone)]
pub struct Client {
    pub(super) connection: Connection,
}

impl Client {
    /// Creates a client without sending a request. Fails if the token has invalid characters.
    pub fn new(options: ClientOptions) -> Result<Self> {
        Ok(Self { connection: Connection::new(options)? })
    }

    /// Returns the droplet actions among the account's last 200 actions. Deleted droplets are
    /// included. Needs the scope `actions:read`, which nothing else needs.
    pub async fn recent_actions(&self) -> Result<Vec<DropletAction>> {
        let request = ApiRequest::get(&["actions"], "actions:read").with("per_page", PER_PAGE);
        let (status, mut response) = self.connection.json(&request).await?;
        let Some(mut actions) = pages::take_items(&mut response, "actions", 0) else {
            return Err(self.connection.invalid_response(
                &request,
                status,
                "it has no list of actions",
            ));
        };

        actions.retain(|action| action["resource_type"] == "droplet");
        self.parse_all::<wire::Action, _>(&request, actions)
    }

    pub async fn ssh_keys(&self) -> Result<Vec<SshKey>> {
        let request = ApiRequest::get(&["account", "keys"], "ssh_key:read");
        let keys = self.documents(&request, "ssh_keys", PER_PAGE).await?;
        let keys = serde_json::from_value(keys.into());
        keys.map_err(|error| self.connection.invalid_response(&request, 200, &error.to_string()))
    }

    /// Returns the JSON and the headers of a read. Whatever the request says, its method is GET.
    pub(crate) async fn get_with_headers(&self, request: ApiRequest) -> Result<(Value, Headers)> {
        let request = ApiRequest { method: reqwest::Method::GET, ..request };
        self.connection
            .json_with_headers(&request)
            .await
            .map(|(_, value, headers)| (value, headers))
    }

    /// Subscribes to future writes. Each is reported as soon as the API accepts it.
    pub(crate) fn subscribe_to_writes(&self) -> broadcast::Receiver<AcceptedWrite> {
        self.connection.writes.subscribe()
    }

    /// Returns the writes that stay refused, and what this client has bought.
    pub(crate) fn write_log(&self) -> WriteLog {
        self.connection.write_log().clone()
    }

    /// Returns true if other programs with this token seem to have used half of this minute's
    /// limit.
    pub(crate) fn is_minute_half_used(&self) -> bool {
        // Responses overtake each other, so the estimate can be too low by the requests that were
        // sent together.
        const CONCURRENT_LISTS: u32 = 10;
        let others = self.connection.others_this_minute();
        others > 0
            && others.saturating_add(CONCURRENT_LISTS) >= self.connection.usage().minute_limit / 2
    }

    pub(crate) fn is_real_api(&self) -> bool {
        *self.connection.api_url() == ApiUrl::default()
    }

    async fn list<W, T>(&self, request: ApiRequest, key: &str, per_page: u32) -> Result<Vec<T>>
    where
        W: DeserializeOwned,
        T: TryFrom<W, Error = String>,
    {
        let items = self.documents(&request, key, per_page).await?;
        self.parse_all::<W, T>(&request, items)
    }

    /// Returns the items of a list as JSON. An item that moves to the next page between two
    /// requests is returned once.
    pub(super) async fn documents(
        &self,
        request: &ApiRequest,
        key: &str,
        per_page: u32,
    ) -> Result<Vec<Value>> {
        let mut items = pages::fetch_all(&self.connection, request, key, per_page).await?;
        remove_duplicates(&mut items);
        Ok(items)
    }

    pub(super) fn parse_all<W, T>(&self, request: &ApiRequest, items: Vec<Value>) -> Result<Vec<T>>
    where
        W: DeserializeOwned,
        T: TryFrom<W, Error = String>,
    {
        let items: std::result::Result<_, _> = items.into_iter().map(wire::parse::<W, T>).collect();
        items.map_err(|message| self.connection.invalid_response(request, 200, &message))
    }

    pub(super) async fn one<W, T>(&self, request: ApiRequest, key: &str) -> Result<T>
    where
        W: DeserializeOwned,
        T: TryFrom<W, Error = String>,
    {
        let (status, mut response) = self.connection.json(&request).await?;
        let item = match response.get_mut(key) {
            Some(item @ Value::Object(_)) => wire::parse::<W, T>(item.take()),
            _ => Err(format!("it has no {key}")),
        };
        item.map_err(|message| self.connection.invalid_response(&request, status, &message))
    }

    pub(crate) async fn image(&self, id: u64) -> Result<Image> {
        let request = ApiRequest::get(&["images", &id.to_string()], "image:read");
        self.one::<wire::Image, _>(request, "image").await
    }

    pub(crate) async fn certificate(&self, id: &str) -> Result<Certificate> {
        self.one::<wire::Certificate, _>(
            ApiRequest::get(&["certificates", id], "certificate:read"),
            "certificate",
        )
        .await
    }

    async fn series(&self, request: ApiRequest, window: Window) -> Result<Vec<LabelledSeries>> {
        let request =
            request.with("start", window.start.as_second()).with("end", window.end.as_second());
        let (status, response) = self.connection.json(&request).await?;
        wire::parse_series(&response)
            .map_err(|message| self.connection.invalid_response(&request, status, &message))
    }

    pub(crate) async fn balancer_series_named(
        &self,
        id: &LoadBalancerId,
        name: &str,
        window: Window,
    ) -> Result<Vec<LabelledSeries>> {
        let request =
            ApiRequest::get(&["monitoring", "metrics", "load_balancer", name], "monitoring:read");
        self.series(request.with("lb_id", id), window).await
    }

    async fn with_members(&self, pool: Pool) -> Result<Pool> {
        let request =
            ApiRequest::get(&["droplets", "autoscale", &pool.id, "members"], "droplet:read");
        let mut documents = match self.documents(&request, "droplets", PER_PAGE).await {
            // The pool was deleted a moment ago.
            Err(error) if error.is_not_found() => Vec::new(),
            documents => documents?,
        };
        documents.retain(|member| {
            let has_no_droplet_yet =
                member["status"] == "provisioning" && member["droplet_id"].is_null();
            !has_no_droplet_yet
        });

        let members =
            self.parse_all::<wire::PoolMember, (DropletId, PoolMember)>(&request, documents)?;
        Ok(Pool { members: members.into_iter().collect(), ..pool })
    }

    async fn start_action(&self, request: ApiRequest) -> Result<ActionId> {
        self.one::<wire::Action, DropletAction>(request, "action").await.map(|action| action.id)
    }

    /// Starts an action that ends in this state: `on` or `off`. Returns `None` if the droplet is
    /// already in it.
    async fn change_power(&self, request: ApiRequest, state: &str) -> Result<Option<ActionId>> {
        match self.start_action(request.clone()).await {
            Err(error) if says_already(&error, state) => {
                self.connection.forget_refusal(&request);
                Ok(None)
            }
            started => started.map(Some),
        }
    }

    /// Adds or removes droplets. An error counts as success if the load balancer is as requested
    /// afterwards.
    async fn change_members(
        &self,
        request: ApiRequest,
        id: &LoadBalancerId,
        droplets: &[DropletId],
        should_be_member: bool,
    ) -> Result<()> {
        if droplets.is_empty() {
            return Ok(());
        }
        let Err(error) = self.connection.execute(&request).await else { return Ok(()) };

        let may_be_done_already =
            matches!(error.status, Some(404 | 409 | 422)) && !error.is_transient();
        if may_be_done_already
            && let Ok(balancer) = self.load_balancer(id).await
            && droplets.iter().all(|droplet| balancer.has(*droplet) == should_be_member)
        {
            self.connection.forget_refusal(&request);
            return Ok(());
        }
        Err(error)
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("api_url", self.connection.api_url()).finish_non_exhaustive()
    }
}

#[async_trait]
impl Cloud for Client {
    fn with_log(&self, recent: &RecentRequests) -> Arc<dyn Cloud> {
        Arc::new(Self { connection: self.connection.clone().recording_to(recent) })
    }

    async fn droplets(&self, tag: &str) -> Result<Vec<Droplet>> {
        self.parse_droplets(self.droplet_documents(tag).await?)
    }

    async fn all_droplets(&self) -> Result<Vec<Droplet>> {
        match self.account_documents().await? {
            (_, Some(error)) if error.is_transient() => Err(error),
            // An API that refuses to list GPU droplets must not stop work on the others.
            (items, _) => self.parse_droplets(items),
        }
    }

    async fn readable_droplets(&self) -> Result<DropletListing> {
        self.list_readable_droplets().await
    }

    async fn droplet_documents(&self, tag: &str) -> Result<Vec<Value>> {
        self.documents(&droplets_request().with("tag_name", tag), "droplets", PER_PAGE).await
    }

    async fn droplet(&self, id: DropletId) -> Result<Droplet> {
        let request = ApiRequest::get(&["droplets", &id.to_string()], "droplet:read");
        self.one::<wire::Droplet, _>(request, "droplet").await
    }

    async fn create_droplet(&self, new: &NewDroplet) -> Result<Droplet> {
        self.one::<wire::Droplet, _>(ApiRequest::create_droplet(new), "droplet").await
    }

    async fn delete_droplet(&self, id: DropletId) -> Result<()> {
        ignore_not_found(self.connection.execute(&ApiRequest::delete_droplet(id)).await)
    }

    async fn shut_down(&self, id: DropletId) -> Result<Option<ActionId>> {
        self.change_power(ApiRequest::shut_down(id), "off").await
    }

    async fn power_off(&self, id: DropletId) -> Result<Option<ActionId>> {
        self.change_power(ApiRequest::power_off(id), "off").await
    }

    async fn power_on(&self, id: DropletId) -> Result<Option<ActionId>> {
        self.change_power(ApiRequest::power_on(id), "on").await
    }

    async fn reboot(&self, id: DropletId, method: RebootMethod) -> Result<ActionId> {
        self.start_action(ApiRequest::reboot(id, method)).await
    }

    async fn take_snapshot(&self, id: DropletId, name: &str) -> Result<ActionId> {
        self.start_action(ApiRequest::take_snapshot(id, name)).await
    }

    async fn action(&self, droplet: DropletId, action: ActionId) -> Result<DropletAction> {
        let segments = ["droplets", &droplet.to_string(), "actions", &action.0.to_string()];
        self.one::<wire::Action, _>(ApiRequest::get(&segments, "droplet:read"), "action").await
    }

    async fn actions(&self, droplet: DropletId) -> Result<Vec<DropletAction>> {
        let request =
            ApiRequest::get(&["droplets", &droplet.to_string(), "actions"], "droplet:read");
        let mut actions: Vec<DropletAction> =
            self.list::<wire::Action, _>(request, "actions", PER_PAGE).await?;
        actions.sort_by_key(|action| std::cmp::Reverse(action.started_at));
        Ok(actions)
    }

    async fn snapshots(&self) -> Result<Vec<Image>> {
        let request =
            ApiRequest::get(&["snapshots"], "snapshot:read").with("resource_type", "droplet");
        let mut items = self.documents(&request, "snapshots", PER_PAGE).await?;
        // Volume snapshots have other ids, and no droplet can be created from them.
        items.retain(|item| item.get("resource_type").is_none_or(|kind| kind == "droplet"));
        self.parse_all::<wire::Image, _>(&request, items)
    }

    async fn delete_snapshot(&self, id: u64) -> Result<()> {
        ignore_not_found(self.connection.execute(&ApiRequest::delete_snapshot(id)).await)
    }

    async fn private_images(&self) -> Result<Vec<Image>> {
        let request = ApiRequest::get(&["images"], "image:read").with("private", "true");
        self.list::<wire::Image, _>(request, "images", PER_PAGE).await
    }

    async fn sizes(&self) -> Result<Vec<Size>> {
        let request = ApiRequest::get(&["sizes"], "sizes:read");
        let mut sizes = self.documents(&request, "sizes", PER_PAGE).await?;
        // The API also lists sizes that are no longer sold.
        sizes.retain(|size| size["available"] != false);
        self.parse_all::<wire::Size, _>(&request, sizes)
    }

    async fn load_balancers(&self) -> Result<Vec<LoadBalancer>> {
        let request = ApiRequest::get(&["load_balancers"], "load_balancer:read");
        self.list::<wire::LoadBalancer, _>(request, "load_balancers", BALANCERS_PER_PAGE).await
    }

    async fn load_balancer(&self, id: &LoadBalancerId) -> Result<LoadBalancer> {
        let request = ApiRequest::get(&["load_balancers", &id.0], "load_balancer:read");
        self.one::<wire::LoadBalancer, _>(request, "load_balancer").await
    }

    async fn create_load_balancer(&self, new: &NewLoadBalancer) -> Result<LoadBalancer> {
        let request = ApiRequest::create_load_balancer(new);
        self.one::<wire::LoadBalancer, _>(request, "load_balancer").await
    }

    async fn attach(&self, id: &LoadBalancerId, droplets: &[DropletId]) -> Result<()> {
        let should_be_member = true;
        self.change_members(ApiRequest::attach(id, droplets), id, droplets, should_be_member).await
    }

    async fn detach(&self, id: &LoadBalancerId, droplets: &[DropletId]) -> Result<()> {
        let should_be_member = false;
        self.change_members(ApiRequest::detach(id, droplets), id, droplets, should_be_member).await
    }

    async fn tags(&self) -> Result<Vec<TagSummary>> {
        self.list::<wire::Tag, _>(ApiRequest::get(&["tags"], "tag:read"), "tags", PER_PAGE).await
    }

    async fn count_tagged(&self, tag: &str) -> Result<u64> {
        let request = ApiRequest::get(&["tags", tag], "tag:read");
        match self.one::<wire::Tag, TagSummary>(request, "tag").await {
            Err(error) if error.is_not_found() => Ok(0),
            tag => tag.map(|tag| tag.droplets),
        }
    }

    async fn create_tag(&self, tag: &str) -> Result<()> {
        let request = ApiRequest::create_tag(tag);
        match self.connection.execute(&request).await {
            Err(error) if says_already(&error, "exist") => {
                self.connection.forget_refusal(&request);
                Ok(())
            }
            other => other,
        }
    }

    async fn delete_tag(&self, tag: &str) -> Result<()> {
        ignore_not_found(self.connection.execute(&ApiRequest::delete_tag(tag)).await)
    }

    async fn tag_droplet(&self, tag: &str, id: DropletId) -> Result<()> {
        self.connection.execute(&ApiRequest::tag_droplet(tag, id)).await
    }

    async fn untag_droplet(&self, tag: &str, id: DropletId) -> Result<()> {
        ignore_not_found(self.connection.execute(&ApiRequest::untag_droplet(tag, id)).await)
    }

    async fn invoice(&self) -> Result<Vec<InvoiceItem>> {
        let request = ApiRequest::get(&["customers", "my", "invoices", "preview"], "billing:read");
        self.list::<wire::InvoiceItem, _>(request, "invoice_items", PER_PAGE).await
    }

    async fn pools(&self) -> Result<Vec<Pool>> {
        let request = ApiRequest::get(&["droplets", "autoscale"], "droplet:read");
        let pools = self.list::<wire::Pool, Pool>(request, "autoscale_pools", PER_PAGE).await?;
        future::try_join_all(pools.into_iter().map(|pool| self.with_members(pool))).await
    }

    async fn pool_images(&self) -> Result<Vec<String>> {
        let request = ApiRequest::get(&["droplets", "autoscale"], "droplet:read");
        let pools = self.documents(&request, "autoscale_pools", PER_PAGE).await?;

        let mut images = Vec::new();
        for pool in pools {
            match &pool["droplet_template"]["image"] {
                Value::String(name) if !name.is_empty() => images.push(name.clone()),
                Value::Number(id) => images.push(id.to_string()),
                _ => {
                    let message = "the template of a pool has no image";
                    return Err(self.connection.invalid_response(&request, 200, message));
                }
            }
        }
        Ok(images)
    }

    async fn pool_history(&self, pool: &str) -> Result<Vec<PoolEvent>> {
        let request = ApiRequest::get(&["droplets", "autoscale", pool, "history"], "droplet:read");
        self.list::<wire::PoolEvent, _>(request, "history", PER_PAGE).await
    }

    async fn firewalls(&self) -> Result<Vec<Firewall>> {
        self.list::<wire::Firewall, _>(
            ApiRequest::get(&["firewalls"], "firewall:read"),
            "firewalls",
            PER_PAGE,
        )
        .await
    }

    async fn add_firewall_tag(&self, firewall: &str, tag: &str) -> Result<()> {
        self.connection.execute(&ApiRequest::add_firewall_tag(firewall, tag)).await
    }

    async fn remove_firewall_tag(&self, firewall: &str, tag: &str) -> Result<()> {
        self.connection.execute(&ApiRequest::remove_firewall_tag(firewall, tag)).await
    }

    async fn assign_to_project(&self, project: &str, id: DropletId) -> Result<()> {
        self.connection.execute(&ApiRequest::assign_to_project(project, id)).await
    }

    async fn account(&self) -> Result<Account> {
        self.one::<wire::Account, _>(ApiRequest::get(&["account"], "account:read"), "account").await
    }

    async fn team_name(&self) -> Result<Option<String>> {
        let (_, response) =
            self.connection.json(&ApiRequest::get(&["account"], "account:read")).await?;
        Ok(response["account"]["team"]["name"]
            .as_str()
            .filter(|name| !name.is_empty())
            .map(str::to_owned))
    }

    async fn droplet_series(
        &self,
        id: DropletId,
        series: DropletSeries,
        window: Window,
    ) -> Result<Vec<LabelledSeries>> {
        let (name, traffic) = droplet_series_name(series);
        let mut request =
            ApiRequest::get(&["monitoring", "metrics", "droplet", name], "monitoring:read")
                .with("host_id", id);
        if let Some((interface, direction)) = traffic {
            request = request.with("interface", interface).with("direction", direction);
        }
        self.series(request, window).await
    }

    async fn load_balancer_series(
        &self,
        id: &LoadBalancerId,
        series: LoadBalancerSeries,
        window: Window,
    ) -> Result<Vec<LabelledSeries>> {
        self.balancer_series_named(id, load_balancer_series_name(series), window).await
    }

    fn clock(&self) -> &ServerClock {
        self.connection.clock()
    }

    fn usage(&self) -> Usage {
        self.connection.usage()
    }
}

/// Keeps the first item with each ID, and all items without one.
pub(super) fn remove_duplicates(items: &mut Vec<Value>) {
    let mut seen_ids = HashSet::new();
    items.retain(|item| match item.get("id") {
        Some(id) => seen_ids.insert(id.to_string()),
        None => true,
    });
}

fn ignore_not_found(result: Result<()>) -> Result<()> {
    match result {
        Err(error) if error.is_not_found() => Ok(()),
        other => other,
    }
}

/// Returns true if the API rejected a request because nothing would change.
fn says_already(error: &CloudError, state: &str) -> bool {
    let message = error.message.to_lowercase();
    matches!(error.status, Some(409 | 422))
        && message.contains("already")
        && message.contains(state)
}
