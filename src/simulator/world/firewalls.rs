//! Cloud firewalls. They only record which droplets they select, and filter no traffic.

use super::World;
use crate::model::cluster::{DropletId, Firewall};
use crate::simulator::ApiError;

const MAX_TAGS: usize = 5;
const FIRST_ID: u64 = 0x2803_30ec_d65c;

impl World {
    pub fn firewalls(&self) -> Vec<Firewall> {
        self.firewalls.clone()
    }

    /// Adds the firewall of the scenario.
    pub(super) fn add_configured_firewall(&mut self) {
        let Some(config) = self.scenario.firewall.clone() else { return };
        let tags: Vec<&str> = config.tag.as_deref().into_iter().collect();
        self.add_firewall(&config.name, &tags);
        if let Some(firewall) = self.firewalls.last_mut() {
            firewall.rule_tags.extend(config.source_tag);
        }
    }

    /// Adds a firewall that selects these tags. Without any, it lists the base droplet.
    pub fn add_firewall(&mut self, name: &str, tags: &[&str]) {
        let base = self.droplets().find(|droplet| droplet.name == self.scenario.cluster.base);
        let droplets = match base {
            Some(base) if tags.is_empty() => vec![DropletId(base.id)],
            _ => Vec::new(),
        };

        let number = FIRST_ID + self.firewalls.len() as u64;
        self.firewalls.push(Firewall {
            id: format!("bb4b2611-3d72-467b-8602-{number:012x}"),
            name: name.to_owned(),
            droplets,
            tags: tags.iter().map(|tag| (*tag).to_owned()).collect(),
            rule_tags: Vec::new(),
        });
    }

    /// Lets a firewall select a tag, which must have existed for `consistency.tag_usable_after`.
    pub(crate) fn add_firewall_tag(&mut self, id: &str, tag: &str) -> Result<(), ApiError> {
        let is_usable = self.is_tag_usable(tag);
        let firewall = self.firewall_mut(id)?;
        if !is_usable {
            return Err(ApiError::unprocessable(format!("tag {tag} does not exist")));
        }
        if firewall.tags.iter().any(|selected| selected == tag) {
            return Ok(());
        }
        if firewall.tags.len() >= MAX_TAGS {
            return Err(ApiError::unprocessable("the firewall has too many tags"));
        }
        firewall.tags.push(tag.to_owned());
        Ok(())
    }

    pub(crate) fn remove_firewall_tag(&mut self, id: &str, tag: &str) -> Result<(), ApiError> {
        self.firewall_mut(id)?.tags.retain(|selected| selected != tag);
        Ok(())
    }

    fn firewall_mut(&mut self, id: &str) -> Result<&mut Firewall, ApiError> {
        self.firewalls.iter_mut().find(|firewall| firewall.id == id).ok_or_else(ApiError::not_found)
    }
}
