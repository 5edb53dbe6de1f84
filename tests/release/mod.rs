//! Releases: through the program over HTTP, and through the driver in virtual time.

mod command;
mod site;
