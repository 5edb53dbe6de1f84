//! Arguments and results of calls to a cloud, besides droplets and load balancers.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::CloudError;
use crate::model::cluster::{Droplet, DropletId};

/// The droplets of an account, as far as they can be read.
#[derive(Debug, Clone, Default)]
pub struct DropletListing {
    pub(crate) droplets: Vec<Droplet>,
    /// Why GPU droplets are missing.
    pub(crate) gpu_error: Option<CloudError>,
    /// Why some of the droplets seem to have no tags.
    pub(crate) hidden_tags: Option<CloudError>,
    /// Why a droplet was left out.
    pub(crate) invalid: Option<CloudError>,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct SshKey {
    pub id: u64,
    pub name: String,
    pub fingerprint: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NewDroplet {
    pub name: String,
    /// The region's slug.
    pub region: String,
    /// The size's slug.
    pub size: String,
    /// The image's id.
    pub image: u64,
    /// The VPC's UUID; the region's default VPC if missing.
    pub vpc: Option<String>,
    /// The subnet's UUID; the VPC's default subnet if missing.
    pub subnet: Option<String>,
    /// Whether the droplet can only be reached from its VPC.
    pub is_private: bool,
    /// Whether the droplet gets an IPv6 address.
    pub has_ipv6: bool,
    /// Ids or fingerprints of SSH keys.
    pub ssh_keys: Vec<String>,
    /// The cloud-init text.
    pub user_data: Option<String>,
    /// Whether to install the metrics agent.
    pub monitoring: bool,
    /// The droplet's tags. The API creates those that do not exist yet.
    pub tags: Vec<String>,
}

impl NewDroplet {
    /// Returns the body of the create request. Empty values are left out, since the API treats them
    /// differently from missing ones.
    pub(crate) fn to_json(&self) -> Value {
        let mut body = Map::new();
        let mut put = |key: &str, value: Value| body.insert(key.to_owned(), value);
        put("name", json!(self.name));
        put("region", json!(self.region));
        put("size", json!(self.size));
        put("image", json!(self.image));

        if let Some(vpc) = &self.vpc
            && !vpc.is_empty()
        {
            put("vpc_uuid", json!(vpc));
        }
        if let Some(subnet) = &self.subnet {
            put("subnet_uuid", json!(subnet));
        }
        if self.is_private {
            put("public_networking", json!(false));
            put("ipv6", json!(false));
        } else if self.has_ipv6 {
            put("ipv6", json!(true));
        }

        if !self.ssh_keys.is_empty() {
            put("ssh_keys", self.ssh_keys.iter().map(|key| ssh_key_to_json(key)).collect());
        }
        if let Some(text) = &self.user_data
            && !text.is_empty()
        {
            put("user_data", json!(text));
        }
        put("monitoring", json!(self.monitoring));
        put("tags", json!(self.tags));
        Value::Object(body)
    }
}

/// The API expects ids as numbers and fingerprints as strings.
fn ssh_key_to_json(key: &str) -> Value {
    match key.parse::<u64>() {
        Ok(id) => json!(id),
        Err(_) => json!(key),
    }
}

/// A load balancer to create. It forwards HTTP to all droplets with a tag.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct NewLoadBalancer {
    pub name: String,
    /// The region's slug.
    pub region: String,
    /// The VPC's UUID; the region's default VPC if missing.
    pub vpc: Option<String>,
    /// The tag of its droplets.
    pub tag: String,
    /// The port on which the droplets listen.
    pub port: u16,
    /// The path that the health check requests.
    pub health_path: String,
    /// With a certificate, it decrypts requests on port 443, and redirects those on port 80.
    #[serde(skip)]
    pub certificate_id: Option<String>,
}

impl NewLoadBalancer {
    /// Returns the body of the create request.
    pub(crate) fn to_json(&self) -> Value {
        let Self { name, region, tag, port, health_path, .. } = self;
        let mut body = json!({
            "name": name, "region": region, "tag": tag,
            "forwarding_rules": [{
                "entry_protocol": "http", "entry_port": 80,
                "target_protocol": "http", "target_port": port,
            }],
            // The API's description gives the numbers defaults, but real accounts need them.
            "health_check": {
                "protocol": "http", "port": port, "path": health_path,
                "check_interval_seconds": 10, "response_timeout_seconds": 5,
                "healthy_threshold": 3, "unhealthy_threshold": 3,
            },
            // Keeps a Let's Encrypt certificate, even one added later, from changing DNS records.
            "disable_lets_encrypt_dns_records": true,
        });
        if let Some(vpc) = &self.vpc {
            body["vpc_uuid"] = json!(vpc);
        }
        if let Some(certificate_id) = &self.certificate_id
            && let Some(rules) = body["forwarding_rules"].as_array_mut()
        {
            rules.push(json!({
                "entry_protocol": "https", "entry_port": 443,
                "target_protocol": "http", "target_port": port,
                "certificate_id": certificate_id,
            }));
            body["redirect_http_to_https"] = json!(true);
        }
        body
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(transparent)]
pub struct ActionId(pub u64);

/// The way in which a droplet is rebooted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RebootMethod {
    /// Asks the operating system, which may ignore that.
    Graceful,
    /// Cuts the power, like a reset button.
    PowerCycle,
}

impl RebootMethod {
    /// The API's name for the action.
    pub(crate) fn action(self) -> &'static str {
        match self {
            Self::Graceful => "reboot",
            Self::PowerCycle => "power_cycle",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ActionStatus {
    InProgress,
    Completed,
    Errored,
}

/// An entry of a droplet's action history, such as its creation or a shutdown.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct DropletAction {
    pub id: ActionId,
    /// The droplet, which may be deleted by now. The API does not always name it.
    #[serde(skip)]
    pub droplet: Option<DropletId>,
    /// The API's name for the action, such as `create` or `shutdown`.
    pub kind: String,
    pub status: ActionStatus,
    pub started_at: Timestamp,
    pub(crate) completed_at: Option<Timestamp>,
}

/// The account that the token belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Account {
    /// The UUID of the team, or of the user if there is no team.
    pub id: Option<String>,
    /// How many droplets the account may have.
    pub droplet_limit: Option<u64>,
}

/// A tag and how often it is used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TagSummary {
    pub name: String,
    /// The number of droplets with this tag.
    pub droplets: u64,
}

/// The time range of a metrics request, both ends included.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Window {
    pub start: Timestamp,
    pub end: Timestamp,
}

/// The state of DigitalOcean's request limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Usage {
    /// Requests allowed per hour.
    pub hour_limit: u32,
    /// Requests left in this hour.
    pub hour_left: u32,
    /// Requests allowed per minute.
    pub minute_limit: u32,
    /// Requests left in this minute.
    pub minute_left: u32,
    /// Requests sent by this process.
    pub sent: u64,
    /// If a limit is reached: when the next request can be sent, by the server's clock.
    #[serde(rename = "held_until")]
    pub paused_until: Option<Timestamp>,
}

impl Usage {
    /// Returns true if this many requests for metrics would have to wait. Metrics leave a part of
    /// each minute's limit to operations.
    pub(crate) fn is_minute_full_for_metrics(&self, requests: f64) -> bool {
        f64::from(self.minute_left) - requests < f64::from(Self::minute_reserve(self.minute_limit))
    }

    /// The requests of a minute that metrics may not use.
    pub(crate) fn minute_reserve(minute_limit: u32) -> u32 {
        minute_limit / 5
    }

    /// Returns true if metrics and operations may need all requests that are left.
    pub(crate) fn is_running_short(&self) -> bool {
        self.minute_left < 2 * Self::minute_reserve(self.minute_limit)
            || self.hour_left < self.hour_limit / 5
    }

    /// Returns true if less than a tenth of the hour's requests is left.
    pub(crate) fn is_scarce(&self) -> bool {
        u64::from(self.hour_left) * 10 < self.hour_limit.into()
    }
}

impl Default for Usage {
    /// Returns DigitalOcean's documented limits, all unused.
    fn default() -> Self {
        Self {
            hour_limit: 5000,
            hour_left: 5000,
            minute_limit: 250,
            minute_left: 250,
            sent: 0,
            paused_until: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_values_are_left_out_of_the_create_request() {
        let mut new = NewDroplet {
            name: "web002".into(),
            region: "nyc3".into(),
            size: "s-1vcpu-1gb".into(),
            image: 133_741_337,
            vpc: None,
            subnet: None,
            is_private: false,
            has_ipv6: false,
            ssh_keys: vec![],
            user_data: Some(String::new()),
            monitoring: true,
            tags: vec!["web".into()],
        };
        let expected = json!({
            "name": "web002", "region": "nyc3", "size": "s-1vcpu-1gb", "image": 133_741_337,
            "monitoring": true, "tags": ["web"],
        });
        assert_eq!(new.to_json(), expected);
        new.vpc = Some("760e09ef-dc84-11e8-981e-3cfdfeaae000".into());
        new.ssh_keys = vec!["289794".into(), "3b:16:bf:e4".into()];
        new.user_data = Some("#cloud-config\n".into());
        let full = new.to_json();
        assert_eq!(full["ssh_keys"], json!([289_794, "3b:16:bf:e4"]));
        assert_eq!(full["user_data"], "#cloud-config\n");
        assert_eq!(full["vpc_uuid"], "760e09ef-dc84-11e8-981e-3cfdfeaae000");
    }

    #[test]
    fn a_private_droplet_turns_ipv6_off() {
        let body = NewDroplet { is_private: true, ..NewDroplet::default() }.to_json();
        assert_eq!((&body["public_networking"], &body["ipv6"]), (&json!(false), &json!(false)));
    }
}
