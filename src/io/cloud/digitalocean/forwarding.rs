//! Reads how a load balancer reaches its droplets.

use serde::Deserialize;

use super::client::Client;
use crate::io::cloud::{ApiRequest, Result};
use crate::model::cluster::LoadBalancer;
use crate::model::survey::{Endpoint, Forwarding};

#[derive(Deserialize)]
struct Settings {
    forwarding_rules: Vec<Rule>,
    enable_proxy_protocol: Option<bool>,
}

#[derive(Deserialize)]
struct Rule {
    entry_protocol: String,
    entry_port: u16,
    target_protocol: String,
    target_port: u16,
    tls_passthrough: Option<bool>,
}

impl Client {
    pub(crate) async fn forwarding(&self, balancer: &LoadBalancer) -> Result<Forwarding> {
        let request = ApiRequest::get(&["load_balancers", &balancer.id.0], "load_balancer:read");
        let forwarding = self.one::<Settings, Forwarding>(request, "load_balancer").await?;
        Ok(Forwarding {
            health_check: balancer.health_check.as_deref().cloned(),
            certificate_names: self.certificate_names(balancer).await,
            ..forwarding
        })
    }

    /// Returns the domains of a load balancer's certificates, or none unless all are known. The
    /// token may lack the optional scope for reading certificates.
    async fn certificate_names(&self, balancer: &LoadBalancer) -> Vec<String> {
        let mut names = Vec::new();
        for id in &balancer.certificate_ids {
            match self.account_certificate(id).await {
                Ok(certificate) if !certificate.domains.is_empty() => {
                    names.extend(certificate.domains);
                }
                _ => return Vec::new(),
            }
        }
        names
    }
}

impl TryFrom<Settings> for Forwarding {
    type Error = String;

    fn try_from(settings: Settings) -> std::result::Result<Self, String> {
        let rules = &settings.forwarding_rules;
        let on_port = |port| rules.iter().find(|rule| rule.entry_port == port);
        let rule =
            on_port(443).or(on_port(80)).or(rules.first()).ok_or("there is no forwarding rule")?;

        let forwards_http = rule.entry_protocol.starts_with("http");
        let passes_tls_through = rule.tls_passthrough == Some(true);
        let site = if forwards_http && !passes_tls_through {
            Some(Endpoint { port: rule.target_port, uses_tls: rule.target_protocol != "http" })
        } else {
            None
        };

        Ok(Self {
            site,
            health_check: None,
            offers_https: rule.entry_port == 443,
            certificate_names: Vec::new(),
            uses_proxy_protocol: settings.enable_proxy_protocol == Some(true),
            is_planned: false,
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn visitors_take_the_rule_for_https() {
        let site = |protocol: &str, port: u16, is_passed_through: bool| {
            let settings = json!({ "forwarding_rules": [
                { "entry_protocol": "http", "entry_port": 80, "target_protocol": "http", "target_port": 80 },
                {
                    "entry_protocol": "https", "entry_port": 443, "target_protocol": protocol,
                    "target_port": port, "tls_passthrough": is_passed_through,
                },
            ] });
            Forwarding::try_from(Settings::deserialize(settings).unwrap()).unwrap().site
        };
        assert_eq!(site("http", 8080, false), Some(Endpoint { port: 8080, uses_tls: false }));
        assert_eq!(site("https", 443, false), Some(Endpoint { port: 443, uses_tls: true }));
        assert_eq!(site("https", 443, true), None);
    }
}
