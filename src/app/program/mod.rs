//! What all commands and the service need: the global options, the configured cluster (`session`)
//! and reloads of its configuration (`config_watch`), the standard streams (`console`), progress
//! (`screen`), exit codes, signals, the program's own log (`diagnostics`), and the documents for
//! other programs (`json`).

pub mod auto;
pub mod capture;
pub mod cluster_flags;
pub mod config_watch;
pub mod console;
pub mod diagnostics;
pub mod exit;
mod journald;
pub mod json;
pub mod lookup;
pub mod open_files;
pub mod options;
pub(crate) mod printable;
mod printer;
pub(crate) mod refusals;
mod request_cache;
pub mod screen;
#[cfg(test)]
mod sentences;
pub mod session;
pub mod settle;
pub mod signals;
pub mod subject;
pub mod token_expiry;
pub mod unfinished;
mod yaml;

pub use printer::Stream;
