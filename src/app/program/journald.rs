//! Marks lines with their priority for the systemd journal, which treats unmarked ones as info.

use std::io;

use rustix::fs::fstat;
use tracing::Level;

use super::printer::Stream;

impl Stream {
    /// Returns true if the stream leads to the systemd journal. `JOURNAL_STREAM` alone proves
    /// nothing, since a shell in a unit can redirect its output.
    pub(crate) fn is_journal(self) -> bool {
        let Ok(journal) = std::env::var("JOURNAL_STREAM") else { return false };
        let about = match self {
            Self::Out => fstat(io::stdout()),
            Self::Err => fstat(io::stderr()),
        };
        about.is_ok_and(|about| journal == format!("{}:{}", about.st_dev, about.st_ino))
    }

    /// Returns the start of a line of this level. It is empty unless the stream leads to the
    /// journal.
    pub(crate) fn priority(self, level: Level) -> &'static str {
        if !self.is_journal() {
            return "";
        }
        match level {
            Level::ERROR => "<3>",
            Level::WARN => "<4>",
            Level::INFO => "<6>",
            _ => "<7>",
        }
    }
}
