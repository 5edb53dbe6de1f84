//! The calls of [`Cloud`]: what each write makes true, and which reads have to show it.

use std::slice::from_ref;
use std::sync::Arc;

use async_trait::async_trait;

use super::ConsistentCloud;
use super::fact::{Content, Fact, Query};
use crate::io::cloud::{
    Account, ActionId, Cloud, DropletAction, DropletListing, NewDroplet, NewLoadBalancer,
    RebootMethod, RecentRequests, Result, ServerClock, TagSummary, Usage, Window,
};
use crate::model::cluster::{
    Droplet, DropletId, DropletSeries, DropletStatus, Firewall, Image, InvoiceItem, LabelledSeries,
    LoadBalancer, LoadBalancerId, LoadBalancerSeries, Pool, PoolEvent, Size,
};

fn one<T>(response: Option<&T>) -> &[T] {
    response.map_or_default(from_ref)
}

fn all<T>(response: Option<&Vec<T>>) -> &[T] {
    response.map_or_default(Vec::as_slice)
}

fn members(balancer: &LoadBalancerId, droplets: &[DropletId], is_listed: bool) -> Vec<Fact> {
    droplets
        .iter()
        .map(|id| Fact::Member { balancer: balancer.clone(), id: *id, is_listed })
        .collect()
}

impl ConsistentCloud {
    async fn change_power(
        &self,
        id: DropletId,
        status: DropletStatus,
        request: impl Future<Output = Result<Option<ActionId>>>,
    ) -> Result<Option<ActionId>> {
        let action = self.write(vec![Fact::Status(id, status)], request).await?;
        if let Some(action) = action {
            self.record([Fact::Action(id, action)]);
        }
        Ok(action)
    }
}

#[async_trait]
impl Cloud for ConsistentCloud {
    fn with_log(&self, recent: &RecentRequests) -> Arc<dyn Cloud> {
        Arc::new(self.with_client(self.cloud.with_log(recent)))
    }

    async fn droplets(&self, tag: &str) -> Result<Vec<Droplet>> {
        let query = Query::Droplets(Some(tag.to_owned()));
        let request = || self.cloud.droplets(tag);
        self.read(query, request, |response| Content::Droplets(all(response))).await
    }

    async fn all_droplets(&self) -> Result<Vec<Droplet>> {
        let request = || self.cloud.all_droplets();
        self.read(Query::Droplets(None), request, |response| Content::Droplets(all(response))).await
    }

    async fn readable_droplets(&self) -> Result<DropletListing> {
        let request = || self.cloud.readable_droplets();
        self.read(Query::Droplets(None), request, |response| {
            Content::Droplets(all(response.map(|listing| &listing.droplets)))
        })
        .await
    }

    async fn droplet(&self, id: DropletId) -> Result<Droplet> {
        let request = || self.cloud.droplet(id);
        self.read(Query::Droplet(id), request, |response| Content::Droplets(one(response))).await
    }

    async fn action(&self, id: DropletId, action: ActionId) -> Result<DropletAction> {
        let query = Query::Actions(id, Some(action));
        let request = || self.cloud.action(id, action);
        self.read(query, request, |response| Content::Actions(one(response))).await
    }

    async fn actions(&self, id: DropletId) -> Result<Vec<DropletAction>> {
        let request = || self.cloud.actions(id);
        self.read(Query::Actions(id, None), request, |response| Content::Actions(all(response)))
            .await
    }

    async fn snapshots(&self) -> Result<Vec<Image>> {
        let request = || self.cloud.snapshots();
        self.read(Query::Images, request, |response| Content::Images(all(response))).await
    }

    async fn load_balancers(&self) -> Result<Vec<LoadBalancer>> {
        let request = || self.cloud.load_balancers();
        self.read(Query::Balancers(None), request, |response| Content::Balancers(all(response)))
            .await
    }

    async fn load_balancer(&self, id: &LoadBalancerId) -> Result<LoadBalancer> {
        let query = Query::Balancers(Some(id.clone()));
        let request = || self.cloud.load_balancer(id);
        self.read(query, request, |response| Content::Balancers(one(response))).await
    }

    async fn tags(&self) -> Result<Vec<TagSummary>> {
        let request = || self.cloud.tags();
        self.read(Query::Tags, request, |response| Content::Tags(all(response))).await
    }

    async fn create_droplet(&self, new: &NewDroplet) -> Result<Droplet> {
        let droplet = self.cloud.create_droplet(new).await?;
        let id = droplet.id;
        self.record([Fact::Droplet { id, exists: true }, Fact::Booted(id)]);
        self.record(new.tags.iter().map(|tag| Fact::Tagged { id, tag: tag.clone(), is_set: true }));
        Ok(droplet)
    }

    async fn delete_droplet(&self, id: DropletId) -> Result<()> {
        // This bypasses `write`, which would forget all facts about the droplet at once. They are
        // still needed, because DigitalOcean can refuse the deletion for minutes.
        self.cloud.delete_droplet(id).await?;
        self.record([Fact::Droplet { id, exists: false }]);
        Ok(())
    }

    async fn shut_down(&self, id: DropletId) -> Result<Option<ActionId>> {
        self.change_power(id, DropletStatus::Off, self.cloud.shut_down(id)).await
    }

    async fn power_off(&self, id: DropletId) -> Result<Option<ActionId>> {
        self.change_power(id, DropletStatus::Off, self.cloud.power_off(id)).await
    }

    async fn power_on(&self, id: DropletId) -> Result<Option<ActionId>> {
        self.change_power(id, DropletStatus::Active, self.cloud.power_on(id)).await
    }

    async fn reboot(&self, id: DropletId, method: RebootMethod) -> Result<ActionId> {
        let action = self.cloud.reboot(id, method).await?;
        self.record([Fact::Action(id, action)]);
        Ok(action)
    }

    async fn take_snapshot(&self, id: DropletId, name: &str) -> Result<ActionId> {
        let action = self
            .write(vec![Fact::Snapshot(name.to_owned())], self.cloud.take_snapshot(id, name))
            .await?;
        self.record([Fact::Action(id, action)]);
        Ok(action)
    }

    async fn delete_snapshot(&self, id: u64) -> Result<()> {
        self.write(vec![Fact::SnapshotDeleted(id)], self.cloud.delete_snapshot(id)).await
    }

    async fn create_load_balancer(&self, new: &NewLoadBalancer) -> Result<LoadBalancer> {
        let balancer = self.cloud.create_load_balancer(new).await?;
        self.record([Fact::Balancer(balancer.id.clone())]);
        Ok(balancer)
    }

    async fn attach(&self, id: &LoadBalancerId, droplets: &[DropletId]) -> Result<()> {
        let is_listed = true;
        self.write(members(id, droplets, is_listed), self.cloud.attach(id, droplets)).await
    }

    async fn detach(&self, id: &LoadBalancerId, droplets: &[DropletId]) -> Result<()> {
        let is_listed = false;
        self.write(members(id, droplets, is_listed), self.cloud.detach(id, droplets)).await
    }

    async fn create_tag(&self, tag: &str) -> Result<()> {
        let fact = Fact::Tag { name: tag.to_owned(), exists: true };
        self.write(vec![fact], self.cloud.create_tag(tag)).await
    }

    async fn delete_tag(&self, tag: &str) -> Result<()> {
        let fact = Fact::Tag { name: tag.to_owned(), exists: false };
        self.write(vec![fact], self.cloud.delete_tag(tag)).await
    }

    async fn tag_droplet(&self, tag: &str, id: DropletId) -> Result<()> {
        let fact = Fact::Tagged { id, tag: tag.to_owned(), is_set: true };
        self.write(vec![fact], self.cloud.tag_droplet(tag, id)).await
    }

    async fn untag_droplet(&self, tag: &str, id: DropletId) -> Result<()> {
        let fact = Fact::Tagged { id, tag: tag.to_owned(), is_set: false };
        self.write(vec![fact], self.cloud.untag_droplet(tag, id)).await
    }

    async fn droplet_documents(&self, tag: &str) -> Result<Vec<serde_json::Value>> {
        self.cloud.droplet_documents(tag).await
    }

    async fn team_name(&self) -> Result<Option<String>> {
        self.cloud.team_name().await
    }

    async fn private_images(&self) -> Result<Vec<Image>> {
        self.cloud.private_images().await
    }

    async fn sizes(&self) -> Result<Vec<Size>> {
        self.cloud.sizes().await
    }

    async fn pools(&self) -> Result<Vec<Pool>> {
        self.cloud.pools().await
    }

    async fn pool_images(&self) -> Result<Vec<String>> {
        self.cloud.pool_images().await
    }

    async fn pool_history(&self, pool: &str) -> Result<Vec<PoolEvent>> {
        self.cloud.pool_history(pool).await
    }

    async fn firewalls(&self) -> Result<Vec<Firewall>> {
        self.cloud.firewalls().await
    }

    async fn add_firewall_tag(&self, firewall: &str, tag: &str) -> Result<()> {
        self.cloud.add_firewall_tag(firewall, tag).await
    }

    async fn remove_firewall_tag(&self, firewall: &str, tag: &str) -> Result<()> {
        self.cloud.remove_firewall_tag(firewall, tag).await
    }

    async fn assign_to_project(&self, project: &str, id: DropletId) -> Result<()> {
        self.cloud.assign_to_project(project, id).await
    }

    async fn count_tagged(&self, tag: &str) -> Result<u64> {
        self.cloud.count_tagged(tag).await
    }

    async fn invoice(&self) -> Result<Vec<InvoiceItem>> {
        self.cloud.invoice().await
    }

    async fn account(&self) -> Result<Account> {
        self.cloud.account().await
    }

    async fn droplet_series(
        &self,
        id: DropletId,
        series: DropletSeries,
        window: Window,
    ) -> Result<Vec<LabelledSeries>> {
        self.cloud.droplet_series(id, series, window).await
    }

    async fn load_balancer_series(
        &self,
        id: &LoadBalancerId,
        series: LoadBalancerSeries,
        window: Window,
    ) -> Result<Vec<LabelledSeries>> {
        self.cloud.load_balancer_series(id, series, window).await
    }

    fn clock(&self) -> &ServerClock {
        self.cloud.clock()
    }

    fn usage(&self) -> Usage {
        self.cloud.usage()
    }
}
