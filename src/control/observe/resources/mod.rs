//! Reads what a cluster consists of. `resolve` finds what the configuration names, `read` gets the
//! droplets, tags and load balancer, and `assemble` combines them. Each of the other files adds one
//! kind of data, such as firewalls or certificates.

pub(super) mod account_tags;
mod assemble;
pub(super) mod certificates;
pub(super) mod creation;
mod firewalls;
pub(super) mod other_droplets;
mod preparation;
pub(super) mod read;
pub(super) mod resolve;
pub(super) mod unwritten;
pub(super) mod used_numbers;
