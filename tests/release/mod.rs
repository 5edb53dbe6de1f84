//! Releases, through the driver.

mod base;
mod cases;
pub mod driver;
mod faults;
mod going_back;
pub mod large;
mod rejection;
mod renewal;
mod requests;
mod rolling;
mod survival;
mod unread;
mod verdict;
