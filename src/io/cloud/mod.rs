//! The interface to a cloud: the trait [`Cloud`] and its errors. `digitalocean` implements it over
//! HTTP, and `simulator` in memory. `consistent` wraps either, so that reads show the writes before
//! them.
//!
//! The program takes a `dyn Cloud`, because generic code would be compiled again for each cloud,
//! and in every test.

pub(crate) mod authorities;
mod certificates;
mod clock;
mod consistent;
pub mod digitalocean;
mod error;
mod recent_requests;
mod refused_field;
mod request;
#[cfg(test)]
mod twins_tests;
mod types;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
pub(crate) use certificates::{AccountCertificate, CertificateState, NewCertificate};
pub(crate) use clock::ServerClock;
pub use clock::{Clock, SystemClock, WrongClock};
pub(crate) use consistent::ConsistentCloud;
pub(crate) use error::set_token_advice;
pub use error::{CloudError, CloudErrorKind};
pub(crate) use recent_requests::{RecentRequests, SentRequest};
pub(crate) use request::ApiRequest;
use tokio::time::{Instant, sleep};
pub use types::{Account, ActionId, NewDroplet, NewLoadBalancer, RebootMethod, Usage, Window};
pub(crate) use types::{ActionStatus, DropletAction, DropletListing, SshKey, TagSummary};

use crate::model::cluster::{
    Droplet, DropletId, DropletSeries, Firewall, Image, InvoiceItem, LabelledSeries, LoadBalancer,
    LoadBalancerId, LoadBalancerSeries, Pool, PoolEvent, Size,
};

/// The environment variables that may contain the API token, in order of precedence. Other programs
/// must not get them.
pub(crate) const TOKEN_VARIABLES: [&str; 3] =
    ["DIGITALOCEAN_ACCESS_TOKEN", "DIGITALOCEAN_TOKEN", "API_TOKEN"];

/// How long tagging is retried while the API does not find a tag that was just created.
const NEW_TAG_TIMEOUT: Duration = Duration::from_secs(10);
const NEW_TAG_INTERVAL: Duration = Duration::from_secs(2);

/// The result of a call to the cloud.
pub type Result<T> = std::result::Result<T, CloudError>;

/// An account with droplets, load balancers, tags and metrics.
///
/// Lists are complete. Calls have a deadline, and are retried where repeating them is harmless.
#[async_trait]
pub trait Cloud: Send + Sync + 'static {
    /// Returns another handle to the same account. The requests that are sent with it are added to
    /// `recent`.
    #[must_use]
    fn with_log(&self, recent: &RecentRequests) -> Arc<dyn Cloud>;

    /// Returns all droplets with this tag. A droplet created a moment ago may be missing.
    async fn droplets(&self, tag: &str) -> Result<Vec<Droplet>>;

    async fn all_droplets(&self) -> Result<Vec<Droplet>>;

    /// Like [`Self::all_droplets`], but leaves out what cannot be read instead of failing. Use it
    /// only for watching, because a droplet whose tags are hidden seems to have none.
    async fn readable_droplets(&self) -> Result<DropletListing>;

    /// Returns the same droplets as [`Self::droplets`], as the API's own JSON objects.
    async fn droplet_documents(&self, tag: &str) -> Result<Vec<serde_json::Value>>;

    async fn droplet(&self, id: DropletId) -> Result<Droplet>;

    /// Creates a droplet. After an error with [`CloudError::may_have_succeeded`] it may exist:
    /// search for it by a unique tag before creating another one.
    async fn create_droplet(&self, new: &NewDroplet) -> Result<Droplet>;

    /// Deletes a droplet. Succeeds if it is already gone.
    async fn delete_droplet(&self, id: DropletId) -> Result<()>;

    /// Asks the droplet's operating system to shut down. Returns `None` if it is already off.
    async fn shut_down(&self, id: DropletId) -> Result<Option<ActionId>>;

    /// Cuts a droplet's power. Returns `None` if it is already off.
    async fn power_off(&self, id: DropletId) -> Result<Option<ActionId>>;

    /// Powers a droplet on. Returns `None` if it is already on.
    async fn power_on(&self, id: DropletId) -> Result<Option<ActionId>>;

    /// Starts a reboot. The droplet's status may never show it. After an error with
    /// [`CloudError::may_have_succeeded`], look for it in [`Self::actions`].
    async fn reboot(&self, id: DropletId, method: RebootMethod) -> Result<ActionId>;

    /// Starts a snapshot of a droplet. After an error with [`CloudError::may_have_succeeded`], look
    /// for it in [`Self::actions`].
    async fn take_snapshot(&self, id: DropletId, name: &str) -> Result<ActionId>;

    async fn action(&self, droplet: DropletId, action: ActionId) -> Result<DropletAction>;

    /// Returns the action history of a droplet, newest first.
    async fn actions(&self, droplet: DropletId) -> Result<Vec<DropletAction>>;

    /// Returns all droplet snapshots.
    async fn snapshots(&self) -> Result<Vec<Image>>;

    /// Deletes a snapshot for good. Succeeds if it is already gone.
    async fn delete_snapshot(&self, id: u64) -> Result<()>;

    async fn private_images(&self) -> Result<Vec<Image>>;

    /// Returns all droplet sizes on sale.
    async fn sizes(&self) -> Result<Vec<Size>>;

    async fn load_balancers(&self) -> Result<Vec<LoadBalancer>>;

    async fn load_balancer(&self, id: &LoadBalancerId) -> Result<LoadBalancer>;

    /// Creates a load balancer. After an error with [`CloudError::may_have_succeeded`] it may
    /// exist: search for its name.
    async fn create_load_balancer(&self, new: &NewLoadBalancer) -> Result<LoadBalancer>;

    /// Adds droplets to a load balancer. Succeeds if they are already there.
    async fn attach(&self, id: &LoadBalancerId, droplets: &[DropletId]) -> Result<()>;

    /// Removes droplets from a load balancer. Succeeds if they are not there.
    async fn detach(&self, id: &LoadBalancerId, droplets: &[DropletId]) -> Result<()>;

    /// Returns all Autoscale Pools with their droplets, but without their history.
    async fn pools(&self) -> Result<Vec<Pool>>;

    /// Returns the image in the template of each Autoscale Pool, by ID or by name. Fails if one is
    /// unknown, since it could be any.
    async fn pool_images(&self) -> Result<Vec<String>>;

    /// Returns the last changes of a pool's size, in any order.
    async fn pool_history(&self, pool: &str) -> Result<Vec<PoolEvent>>;

    async fn firewalls(&self) -> Result<Vec<Firewall>>;

    /// Lets a firewall protect the droplets with an existing tag.
    async fn add_firewall_tag(&self, firewall: &str, tag: &str) -> Result<()>;

    /// Ends a firewall's protection of the droplets with a tag.
    async fn remove_firewall_tag(&self, firewall: &str, tag: &str) -> Result<()>;

    async fn assign_to_project(&self, project: &str, id: DropletId) -> Result<()>;

    async fn tags(&self) -> Result<Vec<TagSummary>>;

    /// Returns the number of droplets with this tag, or 0 if the tag does not exist.
    async fn count_tagged(&self, tag: &str) -> Result<u64>;

    /// Creates a tag. Succeeds if it exists.
    async fn create_tag(&self, tag: &str) -> Result<()>;

    /// Deletes a tag and removes it from all resources. Succeeds if it does not exist.
    async fn delete_tag(&self, tag: &str) -> Result<()>;

    /// Adds an existing tag to a droplet.
    async fn tag_droplet(&self, tag: &str, id: DropletId) -> Result<()>;

    /// Creates a tag if necessary, and adds it to a droplet. For a moment, a new tag may not be
    /// found.
    async fn add_tag(&self, tag: &str, id: DropletId) -> Result<()> {
        self.create_tag(tag).await?;
        let deadline = Instant::now() + NEW_TAG_TIMEOUT;
        loop {
            match self.tag_droplet(tag, id).await {
                Err(error) if error.is_not_found() && Instant::now() < deadline => {
                    sleep(NEW_TAG_INTERVAL).await;
                }
                result => return result,
            }
        }
    }

    /// Removes a tag from a droplet. Succeeds if the droplet does not have it.
    async fn untag_droplet(&self, tag: &str, id: DropletId) -> Result<()>;

    /// Returns the invoice for the current month.
    async fn invoice(&self) -> Result<Vec<InvoiceItem>>;

    /// Returns the account's id and limits.
    async fn account(&self) -> Result<Account>;

    /// Returns the name of the token's team, if it has one.
    async fn team_name(&self) -> Result<Option<String>>;

    /// Returns a metric of a droplet. It is empty if the droplet is new or has no metrics agent.
    async fn droplet_series(
        &self,
        id: DropletId,
        series: DropletSeries,
        window: Window,
    ) -> Result<Vec<LabelledSeries>>;

    async fn load_balancer_series(
        &self,
        id: &LoadBalancerId,
        series: LoadBalancerSeries,
        window: Window,
    ) -> Result<Vec<LabelledSeries>>;

    fn clock(&self) -> &ServerClock;

    /// Returns how much of the request limits is used.
    fn usage(&self) -> Usage;
}
