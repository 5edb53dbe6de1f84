//! What all commands and the service need: the configured cluster (`session`), the standard streams (`console`), changes of the configuration file (`config_watch`), exit codes, signals, the
//! log, and the documents for other programs (`json`).

pub mod auto;
pub mod cluster_flags;
pub mod config_watch;
pub mod console;
pub mod exit;
pub mod json;
pub mod log;
mod printer;
mod request_cache;
pub mod session;
pub mod signals;
pub mod subject;
pub mod unfinished;
mod yaml;

pub use printer::Stream;
