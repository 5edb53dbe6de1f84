//! The requests to the API. Those that change something have a constructor each, which both the
//! client and `--dry-run` use.

use std::fmt::{self, Display};

use reqwest::Method;
use serde::ser::{Serialize, SerializeStruct, Serializer};
use serde_json::{Value, json};

use super::{NewDroplet, NewLoadBalancer, RebootMethod};
use crate::model::cluster::LoadBalancerId;

#[derive(Debug, Clone, PartialEq)]
pub struct ApiRequest {
    pub method: Method,
    /// The parts of the path after `/v2`, not encoded. In a dry run, values that are not known yet
    /// are in angle brackets.
    pub(crate) segments: Vec<String>,
    pub query: Vec<(&'static str, String)>,
    pub body: Option<Value>,
    /// The scope that the token needs.
    pub scope: &'static str,
    /// Whether sending the request twice has the same effect as sending it once.
    pub(crate) is_idempotent: bool,
}

impl ApiRequest {
    fn new(method: Method, segments: &[&str], scope: &'static str, body: Option<Value>) -> Self {
        let segments = segments.iter().map(|&segment| segment.to_owned()).collect();
        Self { method, segments, query: Vec::new(), body, scope, is_idempotent: true }
    }

    pub fn get(segments: &[&str], scope: &'static str) -> Self {
        Self::new(Method::GET, segments, scope, None)
    }

    /// Creates or changes something.
    pub(crate) fn post(segments: &[&str], scope: &'static str, body: Value) -> Self {
        Self::new(Method::POST, segments, scope, Some(body))
    }

    pub fn delete(segments: &[&str], scope: &'static str) -> Self {
        Self::new(Method::DELETE, segments, scope, None)
    }

    #[must_use]
    pub fn with(mut self, key: &'static str, value: impl Display) -> Self {
        self.query.push((key, value.to_string()));
        self
    }

    /// Marks the request as one that must not be sent twice.
    #[must_use]
    pub(crate) fn not_idempotent(self) -> Self {
        Self { is_idempotent: false, ..self }
    }

    pub(crate) fn is_for_metrics(&self) -> bool {
        self.segments.first().is_some_and(|first| first == "monitoring")
    }
}

/// The requests of the methods of [`Cloud`](super::Cloud) with the same names.
impl ApiRequest {
    pub fn create_droplet(new: &NewDroplet) -> Self {
        Self::post(&["droplets"], "droplet:create", new.to_json()).not_idempotent()
    }

    pub fn delete_droplet(droplet: impl Display) -> Self {
        Self::delete(&["droplets", &droplet.to_string()], "droplet:delete")
    }

    pub fn shut_down(droplet: impl Display) -> Self {
        Self::droplet_action(droplet, "droplet:update", json!({ "type": "shutdown" }))
    }

    pub fn power_off(droplet: impl Display) -> Self {
        Self::droplet_action(droplet, "droplet:update", json!({ "type": "power_off" }))
    }

    pub fn power_on(droplet: impl Display) -> Self {
        Self::droplet_action(droplet, "droplet:update", json!({ "type": "power_on" }))
    }

    pub(crate) fn reboot(droplet: impl Display, method: RebootMethod) -> Self {
        Self::droplet_action(droplet, "droplet:update", json!({ "type": method.action() }))
    }

    pub fn take_snapshot(droplet: impl Display, name: &str) -> Self {
        Self::droplet_action(droplet, "image:create", json!({ "type": "snapshot", "name": name }))
    }

    /// Deletes a snapshot, for which the token needs `image:delete` as well as `snapshot:delete`.
    pub(crate) fn delete_snapshot(id: u64) -> Self {
        Self::delete(&["snapshots", &id.to_string()], "snapshot:delete")
    }

    fn droplet_action(droplet: impl Display, scope: &'static str, body: Value) -> Self {
        Self::post(&["droplets", &droplet.to_string(), "actions"], scope, body).not_idempotent()
    }

    pub fn create_load_balancer(new: &NewLoadBalancer) -> Self {
        Self::post(&["load_balancers"], "load_balancer:create", new.to_json()).not_idempotent()
    }

    pub fn attach(id: &LoadBalancerId, droplets: &[impl Serialize]) -> Self {
        let body = json!({ "droplet_ids": droplets });
        Self::post(&["load_balancers", &id.0, "droplets"], "load_balancer:update", body)
    }

    pub fn detach(id: &LoadBalancerId, droplets: &[impl Serialize]) -> Self {
        Self { method: Method::DELETE, ..Self::attach(id, droplets) }
    }

    pub fn create_tag(tag: &str) -> Self {
        Self::post(&["tags"], "tag:create", json!({ "name": tag }))
    }

    pub fn delete_tag(tag: &str) -> Self {
        Self::delete(&["tags", tag], "tag:delete")
    }

    /// The API expects the droplet's id as a string here.
    pub fn tag_droplet(tag: &str, droplet: impl Display) -> Self {
        let resource = json!({ "resource_id": droplet.to_string(), "resource_type": "droplet" });
        Self::post(&["tags", tag, "resources"], "tag:create", json!({ "resources": [resource] }))
    }

    pub fn untag_droplet(tag: &str, droplet: impl Display) -> Self {
        Self { method: Method::DELETE, scope: "tag:delete", ..Self::tag_droplet(tag, droplet) }
    }

    pub fn add_tag(tag: &str, droplet: impl Display) -> [Self; 2] {
        [Self::create_tag(tag), Self::tag_droplet(tag, droplet)]
    }

    pub(crate) fn add_firewall_tag(firewall: &str, tag: &str) -> Self {
        Self::post(&["firewalls", firewall, "tags"], "firewall:update", json!({ "tags": [tag] }))
    }

    pub(crate) fn remove_firewall_tag(firewall: &str, tag: &str) -> Self {
        Self { method: Method::DELETE, ..Self::add_firewall_tag(firewall, tag) }
    }

    pub(crate) fn assign_to_project(project: &str, droplet: impl Display) -> Self {
        let body = json!({ "resources": [format!("do:droplet:{droplet}")] });
        Self::post(&["projects", project, "resources"], "project:assign_resource", body)
    }
}

impl Display for ApiRequest {
    /// Writes method and path, without parameters and body.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} /v2/{}", self.method, self.segments.join("/"))
    }
}

/// Serializes the method, the path and the body, as a dry run shows them.
impl Serialize for ApiRequest {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let field_count = if self.body.is_some() { 3 } else { 2 };
        let mut fields = serializer.serialize_struct("ApiRequest", field_count)?;
        fields.serialize_field("method", self.method.as_str())?;
        fields.serialize_field("path", &format!("/v2/{}", self.segments.join("/")))?;
        if let Some(body) = &self.body {
            fields.serialize_field("body", body)?;
        }
        fields.end()
    }
}
