//! Releases, through the driver.

mod base;
mod built_elsewhere;
pub mod driver;
pub mod faults;
mod full_rollback;
mod hotfix;
pub mod large;
mod late_advice;
mod locking;
mod named_rollback;
mod overspending;
mod rejection;
mod renewal;
mod requests;
mod retention;
mod rollback;
mod rolling;
mod set_aside;
mod survival;
mod unread;
mod update;
mod verdict;
