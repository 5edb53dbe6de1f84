//! Releases, through the program.

mod base;
mod command;
mod late;
mod named_rollback;
mod responses;
pub mod site;
mod snapshots;
mod sticky;
mod unread;
mod update;
mod upgrade;
