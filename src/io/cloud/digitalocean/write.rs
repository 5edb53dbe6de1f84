//! What a request changes, for those who have to say that in words.

use serde_json::Value;

use crate::io::cloud::ApiRequest;

/// A change that a request asks for. Two requests for the same change are equal here, even if the
/// second leaves out a field that was refused. Resources that exist are given by their IDs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Write {
    CreateDroplet {
        name: String,
    },
    DeleteDroplet {
        droplet: String,
    },
    /// An action that powers a droplet off or on, or reboots it.
    Power {
        droplet: String,
        action: String,
    },
    TakeSnapshot {
        droplet: String,
        name: String,
    },
    DeleteSnapshot {
        id: String,
    },
    CreateLoadBalancer {
        name: String,
    },
    Attach {
        balancer: String,
        droplets: Value,
    },
    Detach {
        balancer: String,
        droplets: Value,
    },
    OrderCertificate {
        name: String,
    },
    CreateTag {
        tag: String,
    },
    DeleteTag {
        tag: String,
    },
    Tag {
        tag: String,
        droplet: String,
    },
    Untag {
        tag: String,
        droplet: String,
    },
    AddFirewallTag {
        firewall: String,
        tag: String,
    },
    RemoveFirewallTag {
        firewall: String,
        tag: String,
    },
    AssignToProject {
        project: String,
        droplet: String,
    },
}

impl Write {
    /// Returns `None` for a request that only reads.
    pub fn of(request: &ApiRequest) -> Option<Self> {
        let body = request.body.as_ref().unwrap_or(&Value::Null);
        let text = |pointer: &str| {
            body.pointer(pointer).and_then(Value::as_str).unwrap_or_default().to_owned()
        };
        let id = request.segments.get(1).cloned().unwrap_or_default();
        let name = text("/name");
        let path: Vec<&str> = request.segments.iter().map(String::as_str).collect();

        Some(match (request.method.as_str(), path.as_slice()) {
            ("POST", ["droplets"]) => Self::CreateDroplet { name },
            ("DELETE", ["droplets", _]) => Self::DeleteDroplet { droplet: id },
            ("POST", ["droplets", _, "actions"]) if body["type"] == "snapshot" => {
                Self::TakeSnapshot { droplet: id, name }
            }
            ("POST", ["droplets", _, "actions"]) => {
                Self::Power { droplet: id, action: text("/type") }
            }
            ("DELETE", ["snapshots", _]) => Self::DeleteSnapshot { id },
            ("POST", ["load_balancers"]) => Self::CreateLoadBalancer { name },
            ("POST", ["load_balancers", _, "droplets"]) => {
                Self::Attach { balancer: id, droplets: body["droplet_ids"].clone() }
            }
            ("DELETE", ["load_balancers", _, "droplets"]) => {
                Self::Detach { balancer: id, droplets: body["droplet_ids"].clone() }
            }
            ("POST", ["certificates"]) => Self::OrderCertificate { name },
            ("POST", ["tags"]) => Self::CreateTag { tag: name },
            ("DELETE", ["tags", _]) => Self::DeleteTag { tag: id },
            ("POST", ["tags", _, "resources"]) => {
                Self::Tag { tag: id, droplet: text("/resources/0/resource_id") }
            }
            ("DELETE", ["tags", _, "resources"]) => {
                Self::Untag { tag: id, droplet: text("/resources/0/resource_id") }
            }
            ("POST", ["firewalls", _, "tags"]) => {
                Self::AddFirewallTag { firewall: id, tag: text("/tags/0") }
            }
            ("DELETE", ["firewalls", _, "tags"]) => {
                Self::RemoveFirewallTag { firewall: id, tag: text("/tags/0") }
            }
            ("POST", ["projects", _, "resources"]) => {
                let droplet = text("/resources/0").replace("do:droplet:", "");
                Self::AssignToProject { project: id, droplet }
            }
            _ => return None,
        })
    }

    /// Returns the ID of the droplet that is changed.
    pub fn droplet(&self) -> Option<&str> {
        match self {
            Self::DeleteDroplet { droplet }
            | Self::Power { droplet, .. }
            | Self::Tag { droplet, .. }
            | Self::Untag { droplet, .. }
            | Self::AssignToProject { droplet, .. } => Some(droplet),
            _ => None,
        }
    }
}
