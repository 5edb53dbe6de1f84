//! The writes that DigitalOcean has refused during a rehearsal, without their names and IDs.

use crate::io::cloud::CloudError;
use crate::io::cloud::digitalocean::{PastRefusal, Write};

/// What became of a refused write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RefusalEnd {
    /// DigitalOcean has accepted it later, possibly without a field.
    AcceptedLater,
    /// It stays refused, but scaling works without it.
    Optional,
    /// It stays refused, and scaling needs it.
    Lasting,
}

impl RefusalEnd {
    /// Returns the value in JSON.
    pub fn word(self) -> &'static str {
        match self {
            Self::AcceptedLater => "accepted_later",
            Self::Optional => "optional",
            Self::Lasting => "stays_refused",
        }
    }

    pub fn describe(self) -> &'static str {
        match self {
            Self::AcceptedLater => "accepted later",
            Self::Optional => "not needed for scaling",
            Self::Lasting => "stays refused",
        }
    }
}

#[derive(Debug, Clone)]
pub struct RefusalSummary {
    /// The method and the path, with placeholders.
    pub write: &'static str,
    pub end: RefusalEnd,
    /// Only its status may be published.
    pub error: CloudError,
}

impl From<PastRefusal> for RefusalSummary {
    fn from(refusal: PastRefusal) -> Self {
        let end = if refusal.is_overcome {
            RefusalEnd::AcceptedLater
        } else if is_optional(&refusal.write) {
            RefusalEnd::Optional
        } else {
            RefusalEnd::Lasting
        };
        Self { write: anonymous_request(&refusal.write), end, error: refusal.error }
    }
}

fn is_optional(write: &Write) -> bool {
    match write {
        Write::AssignToProject { .. } => true,
        // A removal deletes its clone even if that cannot be shut down.
        Write::Power { action, .. } => action == "shutdown",
        _ => false,
    }
}

fn anonymous_request(write: &Write) -> &'static str {
    match write {
        Write::CreateDroplet { .. } => "POST /v2/droplets",
        Write::DeleteDroplet { .. } => "DELETE /v2/droplets/ID",
        Write::Power { .. } | Write::TakeSnapshot { .. } => "POST /v2/droplets/ID/actions",
        Write::DeleteSnapshot { .. } => "DELETE /v2/snapshots/ID",
        Write::CreateLoadBalancer { .. } => "POST /v2/load_balancers",
        Write::Attach { .. } => "POST /v2/load_balancers/ID/droplets",
        Write::Detach { .. } => "DELETE /v2/load_balancers/ID/droplets",
        Write::OrderCertificate { .. } => "POST /v2/certificates",
        Write::CreateTag { .. } => "POST /v2/tags",
        Write::DeleteTag { .. } => "DELETE /v2/tags/NAME",
        Write::Tag { .. } => "POST /v2/tags/NAME/resources",
        Write::Untag { .. } => "DELETE /v2/tags/NAME/resources",
        Write::AddFirewallTag { .. } => "POST /v2/firewalls/ID/tags",
        Write::RemoveFirewallTag { .. } => "DELETE /v2/firewalls/ID/tags",
        Write::AssignToProject { .. } => "POST /v2/projects/ID/resources",
    }
}
