//! Reads the rules of firewalls and load balancers, and the reserved addresses that they may name.

use std::ops::RangeInclusive;

use serde_json::Value;

use super::client::{BALANCERS_PER_PAGE, PER_PAGE};
use super::{Client, wire};
use crate::io::cloud::{ApiRequest, Result};
use crate::model::cluster::{
    AllowList, DropletId, FirewallRule, FirewallRules, RuleDirection, TrustedSource,
};

impl Client {
    pub(crate) async fn firewall_rules(&self) -> Result<Vec<FirewallRules>> {
        let request = ApiRequest::get(&["firewalls"], "firewall:read");
        let documents = self.documents(&request, "firewalls", PER_PAGE).await?;

        let Some(rules) = documents.iter().map(parse_rules).collect::<Option<Vec<_>>>() else {
            return Err(self.connection.invalid_response(&request, 200, "a rule is unreadable"));
        };
        let firewalls = self.parse_all::<wire::Firewall, _>(&request, documents)?;
        Ok(firewalls
            .into_iter()
            .zip(rules)
            .map(|(firewall, rules)| FirewallRules { firewall, rules })
            .collect())
    }

    pub(crate) async fn allow_lists(&self) -> Result<Vec<AllowList>> {
        let request = ApiRequest::get(&["load_balancers"], "load_balancer:read");
        let documents = self.documents(&request, "load_balancers", BALANCERS_PER_PAGE).await?;
        Ok(documents.iter().map(parse_allow_list).collect())
    }

    pub(crate) async fn reserved_addresses(&self, droplet: DropletId) -> Result<Vec<String>> {
        let mut addresses = Vec::new();
        for (path, key) in [("reserved_ips", "reserved_ips"), ("reserved_ipv6", "reserved_ipv6s")] {
            let request = ApiRequest::get(&[path], "reserved_ip:read");
            let documents = match self.documents(&request, key, PER_PAGE).await {
                Err(error) if error.is_not_found() => continue,
                documents => documents?,
            };
            let assigned =
                documents.iter().filter(|document| document["droplet"]["id"] == droplet.0);
            addresses.extend(assigned.map(|document| text(&document["ip"])));
        }
        Ok(addresses)
    }
}

fn parse_rules(firewall: &Value) -> Option<Vec<FirewallRule>> {
    let mut rules = Vec::new();
    for (direction, rules_key, peers_key) in [
        (RuleDirection::Inbound, "inbound_rules", "sources"),
        (RuleDirection::Outbound, "outbound_rules", "destinations"),
    ] {
        if firewall[rules_key].is_null() {
            continue;
        }
        for rule in firewall[rules_key].as_array()? {
            if rule["action"] == "deny" {
                continue;
            }
            rules.push(FirewallRule {
                direction,
                protocol: rule["protocol"].as_str()?.to_owned(),
                ports: parse_ports(&text(&rule["ports"]))?,
                peers: parse_peers(&rule[peers_key]),
            });
        }
    }
    Some(rules)
}

fn parse_ports(ports: &str) -> Option<RangeInclusive<u16>> {
    if ["", "0", "all"].contains(&ports) {
        return Some(FirewallRule::ALL_PORTS);
    }
    let (first, last) = ports.split_once('-').unwrap_or((ports, ports));
    Some(first.parse::<u16>().ok()?.max(1)..=last.parse().ok()?)
}

fn parse_peers(peers: &Value) -> Vec<TrustedSource> {
    let droplets = texts(&peers["droplet_ids"]).map(TrustedSource::Droplet);
    let tags = texts(&peers["tags"]).map(TrustedSource::Tag);
    let addresses = texts(&peers["addresses"]).map(TrustedSource::Addresses);
    droplets.chain(tags).chain(addresses).collect()
}

fn parse_allow_list(balancer: &Value) -> AllowList {
    let sources = texts(&balancer["firewall"]["allow"]).map(|entry| match entry.split_once(':') {
        Some(("ip" | "cidr", range)) => TrustedSource::Addresses(range.to_owned()),
        _ => TrustedSource::Other,
    });
    AllowList {
        balancer_name: text(&balancer["name"]),
        is_internal: balancer["network"] == "INTERNAL",
        sources: sources.collect(),
    }
}

fn texts(list: &Value) -> impl Iterator<Item = String> {
    list.as_array().into_iter().flatten().map(text)
}

fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}
