//! DigitalOcean's API over HTTP.
//!
//! `client` has the calls, `connection` sends them: `rate_limit` delays them, `http` exchanges one
//! request for one response, `failure` finds out what an error means, and `retry` decides whether
//! to try again. `wire` reads the JSON. `droplets` combines the lists of droplets, and `scopes`
//! checks the token. `proxy` names the proxy of a failed connection. `write_log` keeps the writes
//! that were refused, and `user_data` hides secrets that an error quotes.

mod access;
mod account;
mod api_url;
mod certificates;
mod client;
mod connection;
mod databases;
mod droplets;
mod failure;
mod forwarding;
mod http;
mod invoices;
mod options;
mod pages;
mod patience;
mod proxy;
mod rate_limit;
mod retry;
mod scopes;
mod series_names;
mod user_data;
pub(crate) mod wire;
mod write;
mod write_log;

pub(crate) use account::AccountStatus;
pub use api_url::ApiUrl;
pub(crate) use api_url::is_loopback;
pub use client::Client;
pub(crate) use connection::AcceptedWrite;
pub(crate) use http::{Headers, careful_client, cause, install_cryptography, read_error_body};
pub use options::{ClientOptions, TokenSource};
pub(crate) use pages::take_items;
pub(crate) use patience::WaitListener;
pub(crate) use proxy::{explain_connection, name_proxy};
pub use retry::RetryPolicy;
pub(crate) use scopes::ScopeCheck;
pub(crate) use series_names::ConnectionKind;
pub(crate) use write::Write;
pub(crate) use write_log::{PastRefusal, Purchase, PurchaseKind, RefusedWrite, WriteLog};
