//! Releases: through the program over HTTP, and through the driver in virtual time.

mod base;
mod cases;
mod command;
pub mod driver;
mod faults;
mod going_back;
mod haproxy;
pub mod large;
mod late;
mod real_requests;
mod renewal;
mod requests;
mod rolling;
mod site;
mod survival;
mod unread;
mod verdict;
