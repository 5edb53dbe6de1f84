//! Releases, through the program.

mod base;
mod busy;
mod command;
mod haproxy;
mod late;
mod named_rollback;
mod real_requests;
mod responses;
mod script;
pub mod site;
mod snapshots;
mod sticky;
mod unread;
mod update;
mod upgrade;
