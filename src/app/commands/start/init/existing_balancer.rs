//! `init` changes no existing load balancer. If a flag asks for something that the load balancer
//! lacks, this says what to change in the control panel.

use super::https::distinct;
use super::{Init, safe};
use crate::control::doctor::{check_health_port, second_balancers};
use crate::control::setup::{Inventory, Proposal};
use crate::model::cluster::{LoadBalancer, advise};

pub const STAYS: &str = "`init` changes no existing load balancer";

impl Init<'_> {
    /// Compares the flags with the load balancers of the clusters that are configured already.
    pub(super) async fn review_configured_balancers(&self, inventory: &Inventory) {
        for balancer in self.configured_balancers(inventory) {
            self.review_http_flags(balancer).await;
            if self.args.asks_for_https() {
                self.existing_https(balancer, distinct(&self.args.domain)).await;
            }
        }
    }

    /// Returns the load balancers of the clusters that the flags select, or of all without flags.
    fn configured_balancers<'i>(&self, inventory: &'i Inventory) -> Vec<&'i LoadBalancer> {
        let is_named = |flag: Option<&String>, name: &str, id: String| {
            flag.is_none_or(|flag| flag == name || *flag == id)
        };

        let mut balancers = Vec::new();
        for spec in self.existing.clusters.iter().map(|cluster| &cluster.spec) {
            let has_droplet = inventory.droplets.iter().any(|droplet| {
                droplet.has_tag(&spec.tag)
                    && is_named(self.args.droplet.as_ref(), &droplet.name, droplet.id.to_string())
            });
            let has_name = self.global.flags.cluster.as_ref().is_none_or(|name| *name == spec.name);
            if has_droplet && has_name {
                balancers.extend(inventory.load_balancers.iter().find(|balancer| {
                    is_named(Some(&spec.load_balancer), &balancer.name, balancer.id.to_string())
                }));
            }
        }
        balancers
    }

    /// Prints the notes that `doctor` would have about an existing load balancer.
    pub(super) fn print_balancer_notes(
        &self,
        own: &LoadBalancer,
        proposal: &Proposal,
        inventory: &Inventory,
    ) {
        let droplets: Vec<_> = [&proposal.base].into_iter().chain(&proposal.others).collect();
        let mut notes = second_balancers(own, &inventory.load_balancers, &droplets, &proposal.tag);
        notes.extend(check_health_port(own));
        for note in notes {
            let text =
                advise!("{}. {} {}", note.problem.capitalized(), note.consequence, note.solution);
            let text = self.command_flags(proposal).complete(text);
            self.console.note(&safe(text.trim_end(), self.console.style));
        }
    }

    /// Warns if `--health-path` or `--port` differs from what the load balancer does.
    pub(super) async fn review_http_flags(&self, balancer: &LoadBalancer) {
        if let Some(path) = &self.args.health_path {
            self.review_health_path(balancer, path);
        }
        if let Some(port) = self.args.port {
            self.review_port(balancer, port).await;
        }
    }

    fn review_health_path(&self, balancer: &LoadBalancer, path: &str) {
        let path = format!("/{}", path.trim_start_matches('/'));
        let current = match balancer.health_check.as_deref() {
            Some(check) if check.protocol == "tcp" => format!("only checks port {}", check.port),
            Some(check) if check.path == path => return,
            Some(check) => format!("still checks {}", check.path),
            None => "keeps its health check".to_owned(),
        };
        self.warn(&format!(
            "{STAYS}, so {} {current}. Once every droplet answers {path}, set it as the path of \
             the HTTP health check at {}/settings",
            balancer.name,
            balancer.page()
        ));
    }

    async fn review_port(&self, balancer: &LoadBalancer, port: u16) {
        let forwarding = self.client.forwarding(balancer).await;
        let current = match forwarding.ok().and_then(|forwarding| forwarding.site) {
            Some(site) if site.port == port => return,
            Some(site) => format!("still sends requests to port {}", site.port),
            None => "keeps its forwarding rules".to_owned(),
        };
        self.warn(&format!(
            "{STAYS}, so {} {current}. Once every droplet answers on port {port}, set it in the \
             forwarding rules and the health check at {}/settings",
            balancer.name,
            balancer.page()
        ));
    }
}
