//! Releases, through the program.

mod command;
mod haproxy;
mod late;
mod real_requests;
mod site;
mod unread;
