//! The simulation over HTTP.
//!
//! `server` receives requests and applies rate limits, faults and permissions. `routes` answers
//! them, `documents` has the JSON of all resources, and `scopes` the permissions that requests
//! need.

mod certificates;
mod documents;
mod request;
mod routes;
mod scopes;
mod server;

pub(super) use scopes::required_scopes;
pub use server::serve;
