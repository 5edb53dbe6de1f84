//! [`Cloud`] as a trait object. Code that is generic over the cloud would be compiled again for
//! each one, and in every test.
//!
//! `DynCloud` and `CancellationToken` keep the engine free of type parameters, so it is compiled
//! only once. Large futures are boxed so that callers don't embed them.

#![expect(
    clippy::elidable_lifetime_names,
    reason = "the requests with borrowed arguments need the name"
)]

use std::sync::Arc;

use futures::future::BoxFuture;

use super::{
    Account, ActionId, Cloud, DropletAction, DropletListing, NewDroplet, NewLoadBalancer,
    PoolListing, RebootMethod, RecentRequests, Result, ServerClock, SnapshotListing, TagSummary,
    Usage, Window,
};
use crate::model::cluster::{
    BalancerBilling, Droplet, DropletId, DropletSeries, Firewall, Image, InvoiceItem,
    LabelledSeries, LoadBalancer, LoadBalancerId, LoadBalancerSeries, Pool, PoolChange, PoolEvent,
    Size,
};

/// Declares [`DynCloud`] with these requests, and forwards each to [`Cloud`].
macro_rules! requests {
    ($($name:ident($($argument:ident: $type:ty),*) -> $response:ty;)*) => {
        /// The calls of [`Cloud`] with boxed futures. Every cloud implements it.
        pub trait DynCloud: Send + Sync + 'static {
            $(fn $name<'a>(&'a self, $($argument: $type),*) -> BoxFuture<'a, Result<$response>>;)*

            fn with_log(&self, recent: &RecentRequests) -> Arc<dyn DynCloud>;
            fn load_balancer_billing(&self, id: &LoadBalancerId) -> BalancerBilling;
            fn counts_some_requests(&self, id: &LoadBalancerId) -> bool;
            fn has_sticky_sessions(&self, id: &LoadBalancerId) -> bool;
            fn clock(&self) -> &ServerClock;
            fn usage(&self) -> Usage;
        }

        impl<C: Cloud> DynCloud for C {
            $(fn $name<'a>(&'a self, $($argument: $type),*) -> BoxFuture<'a, Result<$response>> {
                Box::pin(Cloud::$name(self, $($argument),*))
            })*

            fn with_log(&self, recent: &RecentRequests) -> Arc<dyn DynCloud> {
                Arc::new(Cloud::with_log(self, recent))
            }

            fn load_balancer_billing(&self, id: &LoadBalancerId) -> BalancerBilling {
                Cloud::load_balancer_billing(self, id)
            }

            fn counts_some_requests(&self, id: &LoadBalancerId) -> bool {
                Cloud::counts_some_requests(self, id)
            }

            fn has_sticky_sessions(&self, id: &LoadBalancerId) -> bool {
                Cloud::has_sticky_sessions(self, id)
            }

            fn clock(&self) -> &ServerClock {
                Cloud::clock(self)
            }

            fn usage(&self) -> Usage {
                Cloud::usage(self)
            }
        }
    };
}

requests! {
    droplets(tag: &'a str) -> Vec<Droplet>;
    all_droplets() -> Vec<Droplet>;
    readable_droplets() -> DropletListing;
    droplet_documents(tag: &'a str) -> Vec<serde_json::Value>;
    droplet(id: DropletId) -> Droplet;
    create_droplet(new: &'a NewDroplet) -> Droplet;
    delete_droplet(id: DropletId) -> ();
    shut_down(id: DropletId) -> Option<ActionId>;
    power_off(id: DropletId) -> Option<ActionId>;
    power_on(id: DropletId) -> Option<ActionId>;
    reboot(id: DropletId, method: RebootMethod) -> ActionId;
    take_snapshot(id: DropletId, name: &'a str) -> ActionId;
    action(droplet: DropletId, action: ActionId) -> DropletAction;
    actions(droplet: DropletId) -> Vec<DropletAction>;
    snapshots() -> Vec<Image>;
    billed_snapshots() -> SnapshotListing;
    delete_snapshot(id: u64) -> ();
    private_images() -> Vec<Image>;
    sizes() -> Vec<Size>;
    load_balancers() -> Vec<LoadBalancer>;
    load_balancer(id: &'a LoadBalancerId) -> LoadBalancer;
    create_load_balancer(new: &'a NewLoadBalancer) -> LoadBalancer;
    create_https_load_balancer(new: &'a NewLoadBalancer, certificate_id: &'a str) -> LoadBalancer;
    attach(id: &'a LoadBalancerId, droplets: &'a [DropletId]) -> ();
    detach(id: &'a LoadBalancerId, droplets: &'a [DropletId]) -> ();
    pool_members() -> Vec<DropletId>;
    pools() -> Vec<Pool>;
    pool_listing() -> PoolListing;
    pool_images() -> Vec<String>;
    pool_history(pool: &'a str) -> Vec<PoolEvent>;
    pool_changes(pool: &'a str) -> Vec<PoolChange>;
    firewalls() -> Vec<Firewall>;
    add_firewall_tag(firewall: &'a str, tag: &'a str) -> ();
    remove_firewall_tag(firewall: &'a str, tag: &'a str) -> ();
    assign_to_project(project: &'a str, id: DropletId) -> ();
    tags() -> Vec<TagSummary>;
    count_tagged(tag: &'a str) -> u64;
    create_tag(tag: &'a str) -> ();
    delete_tag(tag: &'a str) -> ();
    tag_droplet(tag: &'a str, id: DropletId) -> ();
    add_tag(tag: &'a str, id: DropletId) -> ();
    untag_droplet(tag: &'a str, id: DropletId) -> ();
    invoice() -> Vec<InvoiceItem>;
    account() -> Account;
    team_name() -> Option<String>;
    droplet_series(id: DropletId, series: DropletSeries, window: Window) -> Vec<LabelledSeries>;
    load_balancer_series(id: &'a LoadBalancerId, series: LoadBalancerSeries, window: Window)
        -> Vec<LabelledSeries>;
}
