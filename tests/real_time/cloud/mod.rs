//! The API client against a scripted server, which can send valid, invalid, late or partial
//! responses.

pub mod calls;
mod failures;
mod limits;
mod pages;
mod requests;
mod responses;
pub mod server;
