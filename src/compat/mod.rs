//! The types and functions that only programs built on the library use. Released types cannot grow,
//! so the program has its own inputs. The old ones are here, each with a conversion from old to
//! new.
//!
//! Each module stands in for the program's module of the same name. It exports by name, because a
//! glob would release, and so freeze, whatever the program adds next.

pub mod commands;
mod context;
pub mod glossary;
pub mod observe;
pub mod policy;
pub mod scaling;
pub mod setup;
pub mod tui;
pub mod worker;
