//! Chooses the address at which a droplet is reached.

use std::net::{IpAddr, Ipv4Addr};

use super::SshError;
use crate::model::cluster::{Address, Droplet, DropletStatus};

/// The values of the setting `ssh_address`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum AddressChoice {
    /// The private address if this machine is in its subnet or there is no public one.
    #[default]
    Auto,
    Public,
    /// The address in the VPC.
    Private,
}

impl AddressChoice {
    /// Returns the address at which a machine with the `local` addresses reaches a droplet. The
    /// result is a parsed IP address, so `ssh` cannot take it for an option.
    pub(super) fn choose(self, droplet: &Droplet, local: &[Ipv4Addr]) -> Option<IpAddr> {
        let private = droplet.addresses.iter().find(|address| !address.public);
        let is_near = private.is_some_and(|private| is_in_subnet(local, private));
        let private_ip = private.map(|address| address.ip.as_str());

        let ip = match self {
            Self::Public => droplet.public_ip(),
            Self::Auto if !is_near => droplet.public_ip().or(private_ip),
            Self::Auto | Self::Private => private_ip,
        };
        ip?.parse().ok()
    }
}

/// Fails unless a droplet is running.
pub fn check_running(droplet: &Droplet) -> Result<(), SshError> {
    match droplet.status {
        DropletStatus::New => Err(SshError::New),
        DropletStatus::Off | DropletStatus::Archive => Err(SshError::Off),
        DropletStatus::Active | DropletStatus::Unknown => Ok(()),
    }
}

fn is_in_subnet(local: &[Ipv4Addr], address: &Address) -> bool {
    let Ok(ip) = address.ip.parse::<Ipv4Addr>() else { return false };
    let Some(mask) = address.netmask else { return false };
    local.iter().any(|local| local & mask == ip & mask)
}

pub(super) fn local_addresses() -> Vec<Ipv4Addr> {
    let interfaces = nix::ifaddrs::getifaddrs().into_iter().flatten();
    interfaces.filter_map(|interface| Some(interface.address?.as_sockaddr_in()?.ip())).collect()
}

#[cfg(test)]
mod tests {
    use super::AddressChoice::{Auto, Private, Public};
    use super::*;

    #[test]
    fn the_private_address_is_used_in_its_subnet_or_without_a_public_one() {
        let private = "10.114.0.5";
        let public = "203.0.113.5";
        for (choice, addresses, local, expected) in [
            (Auto, &[private, public][..], "10.114.15.2", Some(private)),
            (Auto, &[private, public], "10.114.16.2", Some(public)),
            (Auto, &[private], "192.168.1.2", Some(private)),
            (Public, &[private, public], "10.114.0.2", Some(public)),
            (Private, &[private, public], "192.168.1.2", Some(private)),
            (Public, &[private], "10.114.0.2", None),
            (Auto, &["-oProxyCommand=x"], "10.114.0.2", None),
        ] {
            let netmask = Some(Ipv4Addr::new(255, 255, 240, 0));
            let address =
                |ip: &&str| Address { ip: (*ip).to_owned(), public: *ip != private, netmask };
            let droplet = Droplet {
                addresses: addresses.iter().map(address).collect(),
                ..Droplet::example(1, "web")
            };
            let chosen =
                choice.choose(&droplet, &[local.parse().unwrap()]).map(|ip| ip.to_string());
            assert_eq!(chosen.as_deref(), expected, "{choice:?} of {addresses:?} from {local}");
        }
        assert!(local_addresses().contains(&Ipv4Addr::LOCALHOST));
    }
}
