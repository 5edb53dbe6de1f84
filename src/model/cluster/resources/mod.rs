//! The resources of a cluster, as DigitalOcean describes them.

pub(super) mod access;
pub(super) mod certificate;
pub(super) mod database;
pub(super) mod droplet;
pub(super) mod firewall;
pub(super) mod firewall_extension;
pub(super) mod load_balancer;
