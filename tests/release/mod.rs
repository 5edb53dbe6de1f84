//! Releases: through the program over HTTP, and through the driver in virtual time.

mod base;
mod command;
mod driver;
mod faults;
mod large;
mod requests;
mod site;
mod survival;
