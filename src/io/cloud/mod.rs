//! The interface to a cloud: the trait [`Cloud`] and its errors. `digitalocean` implements it over
//! HTTP, and `simulator` in memory. `consistent` wraps either, so that reads show the writes before
//! them. The program uses them as trait objects (`dynamic`).

pub(crate) mod authorities;
mod certificates;
mod clock;
mod consistent;
pub mod digitalocean;
mod dynamic;
mod error;
mod recent_requests;
mod request;
mod types;

use std::future::Future;
use std::time::Duration;

pub(crate) use certificates::{AccountCertificate, CertificateState, NewCertificate};
pub use clock::{Clock, ServerClock, SystemClock, WrongClock};
pub(crate) use consistent::ConsistentCloud;
pub(crate) use dynamic::DynCloud;
pub(crate) use error::set_token_advice;
pub use error::{CloudError, CloudErrorKind};
#[doc(hidden)]
pub use recent_requests::RecentRequests as RequestLog;
pub use recent_requests::{RecentRequests, SentRequest};
pub use request::ApiRequest;
use tokio::time::{Instant, sleep};
pub use types::{
    Account, ActionId, ActionStatus, DropletAction, NewDroplet, NewLoadBalancer, SshKey,
    TagSummary, Usage, Window,
};
#[doc(hidden)]
pub use types::{DropletListing, PoolListing, RebootMethod, SnapshotListing};

use crate::model::cluster::{
    BalancerBilling, Droplet, DropletId, DropletSeries, Firewall, Image, InvoiceItem,
    LabelledSeries, LoadBalancer, LoadBalancerId, LoadBalancerSeries, Pool, PoolChange, PoolEvent,
    Size,
};

/// The environment variables that may contain the API token, in order of precedence. Other programs
/// must not get them.
pub const TOKEN_VARIABLES: [&str; 3] =
    ["DIGITALOCEAN_ACCESS_TOKEN", "DIGITALOCEAN_TOKEN", "API_TOKEN"];

/// How long tagging is retried while the API does not find a tag that was just created.
const NEW_TAG_TIMEOUT: Duration = Duration::from_secs(10);
const NEW_TAG_INTERVAL: Duration = Duration::from_secs(2);

/// The result of a call to the cloud.
pub type Result<T> = std::result::Result<T, CloudError>;

fn unsupported<T>(request: &ApiRequest) -> std::future::Ready<Result<T>> {
    std::future::ready(Err(CloudError {
        kind: CloudErrorKind::Rejected,
        request: request.to_string(),
        status: None,
        message: "it is not supported".to_owned(),
    }))
}

/// An account with droplets, load balancers, tags and metrics.
///
/// Lists are complete. Calls have a deadline, and are retried where repeating them is harmless.
pub trait Cloud: Send + Sync + 'static {
    /// Returns another handle to the same account. The requests that are sent with it are added to
    /// `recent`.
    #[must_use]
    fn with_log(&self, recent: &RecentRequests) -> Self
    where
        Self: Sized;

    /// Returns all droplets with this tag. A droplet created a moment ago may be missing.
    fn droplets(&self, tag: &str) -> impl Future<Output = Result<Vec<Droplet>>> + Send;

    fn all_droplets(&self) -> impl Future<Output = Result<Vec<Droplet>>> + Send;

    /// Like [`Self::all_droplets`], but leaves out what cannot be read instead of failing. Use it
    /// only for watching, because a droplet whose tags are hidden seems to have none.
    #[doc(hidden)]
    fn readable_droplets(&self) -> impl Future<Output = Result<DropletListing>> + Send {
        async {
            Ok(DropletListing { droplets: self.all_droplets().await?, ..DropletListing::default() })
        }
    }

    /// Returns the same droplets as [`Self::droplets`], as the API's own JSON objects.
    fn droplet_documents(
        &self,
        tag: &str,
    ) -> impl Future<Output = Result<Vec<serde_json::Value>>> + Send;

    fn droplet(&self, id: DropletId) -> impl Future<Output = Result<Droplet>> + Send;

    /// Creates a droplet. After an error with [`CloudError::may_have_succeeded`] it may exist:
    /// search for it by a unique tag before creating another one.
    fn create_droplet(&self, new: &NewDroplet) -> impl Future<Output = Result<Droplet>> + Send;

    /// Deletes a droplet. Succeeds if it is already gone.
    fn delete_droplet(&self, id: DropletId) -> impl Future<Output = Result<()>> + Send;

    /// Asks the droplet's operating system to shut down. Returns `None` if it is already off.
    fn shut_down(&self, id: DropletId) -> impl Future<Output = Result<Option<ActionId>>> + Send;

    /// Cuts a droplet's power. Returns `None` if it is already off.
    fn power_off(&self, id: DropletId) -> impl Future<Output = Result<Option<ActionId>>> + Send;

    /// Powers a droplet on. Returns `None` if it is already on.
    fn power_on(&self, id: DropletId) -> impl Future<Output = Result<Option<ActionId>>> + Send;

    /// Starts a reboot. The droplet's status may never show it. After an error with
    /// [`CloudError::may_have_succeeded`], look for it in [`Self::actions`].
    #[doc(hidden)]
    fn reboot(
        &self,
        id: DropletId,
        method: RebootMethod,
    ) -> impl Future<Output = Result<ActionId>> + Send {
        unsupported(&ApiRequest::reboot(id, method))
    }

    /// Starts a snapshot of a droplet. After an error with [`CloudError::may_have_succeeded`], look
    /// for it in [`Self::actions`].
    fn take_snapshot(
        &self,
        id: DropletId,
        name: &str,
    ) -> impl Future<Output = Result<ActionId>> + Send;

    fn action(
        &self,
        droplet: DropletId,
        action: ActionId,
    ) -> impl Future<Output = Result<DropletAction>> + Send;

    /// Returns the action history of a droplet, newest first.
    fn actions(
        &self,
        droplet: DropletId,
    ) -> impl Future<Output = Result<Vec<DropletAction>>> + Send;

    /// Returns all droplet snapshots.
    fn snapshots(&self) -> impl Future<Output = Result<Vec<Image>>> + Send;

    /// Like [`Self::snapshots`], with the sizes that are billed.
    #[doc(hidden)]
    fn billed_snapshots(&self) -> impl Future<Output = Result<SnapshotListing>> + Send {
        async {
            Ok(SnapshotListing { images: self.snapshots().await?, ..SnapshotListing::default() })
        }
    }

    /// Deletes a snapshot for good. Succeeds if it is already gone.
    #[doc(hidden)]
    fn delete_snapshot(&self, id: u64) -> impl Future<Output = Result<()>> + Send {
        unsupported(&ApiRequest::delete_snapshot(id))
    }

    fn private_images(&self) -> impl Future<Output = Result<Vec<Image>>> + Send;

    /// Returns all droplet sizes on sale.
    fn sizes(&self) -> impl Future<Output = Result<Vec<Size>>> + Send;

    fn load_balancers(&self) -> impl Future<Output = Result<Vec<LoadBalancer>>> + Send;

    fn load_balancer(
        &self,
        id: &LoadBalancerId,
    ) -> impl Future<Output = Result<LoadBalancer>> + Send;

    /// Returns how a load balancer that has been read is billed, as far as that is known.
    #[doc(hidden)]
    fn load_balancer_billing(&self, _id: &LoadBalancerId) -> BalancerBilling {
        BalancerBilling::default()
    }

    /// Returns true if a load balancer that has been read counts some requests of visitors, even if
    /// others pass through it encrypted.
    #[doc(hidden)]
    fn counts_some_requests(&self, _id: &LoadBalancerId) -> bool {
        false
    }

    /// Returns true if a load balancer that has been read keeps each visitor on one droplet.
    #[doc(hidden)]
    fn has_sticky_sessions(&self, _id: &LoadBalancerId) -> bool {
        false
    }

    /// Creates a load balancer. After an error with [`CloudError::may_have_succeeded`] it may
    /// exist: search for its name.
    fn create_load_balancer(
        &self,
        new: &NewLoadBalancer,
    ) -> impl Future<Output = Result<LoadBalancer>> + Send;

    /// Like [`Self::create_load_balancer`], with HTTPS on port 443.
    #[doc(hidden)]
    fn create_https_load_balancer(
        &self,
        _new: &NewLoadBalancer,
        _certificate_id: &str,
    ) -> impl Future<Output = Result<LoadBalancer>> + Send {
        std::future::ready(Err(CloudError {
            kind: CloudErrorKind::Rejected,
            request: "POST /v2/load_balancers".to_owned(),
            status: None,
            message: "this cloud has no certificates".to_owned(),
        }))
    }

    /// Adds droplets to a load balancer. Succeeds if they are already there.
    fn attach(
        &self,
        id: &LoadBalancerId,
        droplets: &[DropletId],
    ) -> impl Future<Output = Result<()>> + Send;

    /// Removes droplets from a load balancer. Succeeds if they are not there.
    fn detach(
        &self,
        id: &LoadBalancerId,
        droplets: &[DropletId],
    ) -> impl Future<Output = Result<()>> + Send;

    /// Returns the droplets of all Autoscale Pools, which can destroy them at any time.
    fn pool_members(&self) -> impl Future<Output = Result<Vec<DropletId>>> + Send;

    /// Returns all Autoscale Pools with their droplets. A cloud without this service has none.
    fn pools(&self) -> impl Future<Output = Result<Vec<Pool>>> + Send {
        async { Ok(Vec::new()) }
    }

    /// Like [`Self::pools`], with their statuses and the reasons why members are unhealthy.
    #[doc(hidden)]
    fn pool_listing(&self) -> impl Future<Output = Result<PoolListing>> + Send {
        async { Ok(PoolListing { pools: self.pools().await?, ..PoolListing::default() }) }
    }

    /// Returns the image in the template of each Autoscale Pool, by ID or by name.
    #[doc(hidden)]
    fn pool_images(&self) -> impl Future<Output = Result<Vec<String>>> + Send {
        async { Ok(Vec::new()) }
    }

    /// Returns the last changes of a pool's size, in any order.
    fn pool_history(&self, _pool: &str) -> impl Future<Output = Result<Vec<PoolEvent>>> + Send {
        async { Ok(Vec::new()) }
    }

    /// Like [`Self::pool_history`], with the reasons of failures.
    #[doc(hidden)]
    fn pool_changes(&self, pool: &str) -> impl Future<Output = Result<Vec<PoolChange>>> + Send {
        async move {
            let events = self.pool_history(pool).await?.into_iter();
            Ok(events.map(|event| PoolChange { event, error_reason: String::new() }).collect())
        }
    }

    fn firewalls(&self) -> impl Future<Output = Result<Vec<Firewall>>> + Send;

    /// Lets a firewall protect the droplets with an existing tag.
    fn add_firewall_tag(
        &self,
        firewall: &str,
        tag: &str,
    ) -> impl Future<Output = Result<()>> + Send {
        unsupported(&ApiRequest::add_firewall_tag(firewall, tag))
    }

    /// Ends a firewall's protection of the droplets with a tag.
    fn remove_firewall_tag(
        &self,
        firewall: &str,
        tag: &str,
    ) -> impl Future<Output = Result<()>> + Send {
        unsupported(&ApiRequest::remove_firewall_tag(firewall, tag))
    }

    fn assign_to_project(
        &self,
        project: &str,
        id: DropletId,
    ) -> impl Future<Output = Result<()>> + Send;

    fn tags(&self) -> impl Future<Output = Result<Vec<TagSummary>>> + Send;

    /// Returns the number of droplets with this tag, or 0 if the tag does not exist.
    fn count_tagged(&self, tag: &str) -> impl Future<Output = Result<u64>> + Send;

    /// Creates a tag. Succeeds if it exists.
    fn create_tag(&self, tag: &str) -> impl Future<Output = Result<()>> + Send;

    /// Deletes a tag and removes it from all resources. Succeeds if it does not exist.
    fn delete_tag(&self, tag: &str) -> impl Future<Output = Result<()>> + Send;

    /// Adds an existing tag to a droplet.
    fn tag_droplet(&self, tag: &str, id: DropletId) -> impl Future<Output = Result<()>> + Send;

    /// Creates a tag if necessary, and adds it to a droplet. For a moment, a new tag may not be
    /// found.
    fn add_tag(&self, tag: &str, id: DropletId) -> impl Future<Output = Result<()>> + Send {
        async move {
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
    }

    /// Removes a tag from a droplet. Succeeds if the droplet does not have it.
    fn untag_droplet(&self, tag: &str, id: DropletId) -> impl Future<Output = Result<()>> + Send;

    /// Returns the invoice for the current month.
    fn invoice(&self) -> impl Future<Output = Result<Vec<InvoiceItem>>> + Send;

    /// Returns the account's id and limits.
    fn account(&self) -> impl Future<Output = Result<Account>> + Send;

    /// Returns the name of the token's team, if it has one.
    #[doc(hidden)]
    fn team_name(&self) -> impl Future<Output = Result<Option<String>>> + Send {
        async { Ok(None) }
    }

    /// Returns a metric of a droplet. It is empty if the droplet is new or has no metrics agent.
    fn droplet_series(
        &self,
        id: DropletId,
        series: DropletSeries,
        window: Window,
    ) -> impl Future<Output = Result<Vec<LabelledSeries>>> + Send;

    fn load_balancer_series(
        &self,
        id: &LoadBalancerId,
        series: LoadBalancerSeries,
        window: Window,
    ) -> impl Future<Output = Result<Vec<LabelledSeries>>> + Send;

    fn clock(&self) -> &ServerClock;

    /// Returns how much of the request limits is used.
    fn usage(&self) -> Usage;
}
