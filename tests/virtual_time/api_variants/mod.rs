//! DigitalOcean as it may be, where it differs from our guesses.
//!
//! `site` is a cluster on such an account, and `journey` takes each difference through a user's first
//! day. The other files have what needs a trouble besides the difference.

mod balancer;
mod confirmation;
mod journey;
pub mod reports;
pub mod site;
mod sources;
mod times;
