//! The network that a new clone has to be in before it can join. It follows from the base droplet
//! and the settings, and not from the create request, so that a recovery expects the same.

use crate::control::scaling::result::OperationError;
use crate::model::cluster::{ClusterSpec, Droplet, FailureClass, Message, Observation};

#[derive(Debug, Clone, Default)]
pub struct ExpectedNetwork {
    is_public: bool,
    base_vpc: Option<String>,
    base_subnet: Option<String>,
}

impl ExpectedNetwork {
    pub fn of(observation: &Observation, spec: &ClusterSpec) -> Self {
        let Some(base) = observation.base_member() else { return Self::default() };
        Self {
            is_public: spec.has_public_clones(&base.droplet),
            base_vpc: base.droplet.vpc.clone(),
            base_subnet: base.droplet.subnet.clone(),
        }
    }

    /// Returns true if the API lists the address that the clone is to have. A new droplet can be
    /// active before its public IPv4 address appears.
    pub(super) fn has_address(&self, clone: &Droplet) -> bool {
        if self.is_public {
            return clone
                .addresses
                .iter()
                .any(|address| address.public && address.ip.contains('.'));
        }
        !clone.addresses.is_empty()
    }

    /// Fails if the clone is in the base droplet's VPC, but reports another subnet. A database that
    /// admits the base droplet's subnet would refuse such a clone, which a health check may not show.
    pub(super) fn check_subnet(&self, clone: &Droplet) -> Result<(), OperationError> {
        let (Some(wanted), Some(actual)) = (&self.base_subnet, &clone.subnet) else {
            return Ok(());
        };
        if clone.vpc != self.base_vpc || actual == wanted {
            return Ok(());
        }

        let text = format!(
            "DigitalOcean put {} into the subnet {actual} instead of the base droplet's subnet \
             {wanted}, so it may not reach what the base droplet can",
            clone.name
        );
        let advice = "Ask DigitalOcean's support why the account cannot choose a droplet's subnet, \
                      or use a base droplet in the VPC's default subnet";
        Err(OperationError::failed(FailureClass::Refused, Message::new(text).and(advice)))
    }
}
