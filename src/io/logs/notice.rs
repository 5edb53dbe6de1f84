//! What users need to know besides the lines, above all why some are missing.

use std::fmt;

use super::MAX_LINES_PER_SECOND;
use crate::io::ssh::SshError;
use crate::util::amount::plural;

/// A message about the log of one droplet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LogNotice {
    /// The log is being read. This clears the droplet's other notices.
    Connected,
    /// The droplet cannot be reached.
    Unreachable(SshError),
    /// The user only sees their own part of the journal.
    JournalDenied,
    /// A message of the program that reads the log.
    Message(String),
    /// The droplet's message about a file or a folder that the user may not read.
    FileDenied(String),
    /// The program that reads the log has ended with this exit code.
    Exited(i32),
    /// The period has more lines than were read. The number is how many were read.
    Truncated(usize),
    /// The number of new lines that were skipped because they arrived too quickly.
    Skipped(usize),
    /// The droplet has left the cluster.
    Removed,
    /// Tells the summary that lines are missing before this second since 1970.
    CompleteSince(i64),
    /// Tells the summary that a log begins at this second since 1970, and has no older file.
    BeginsAt(i64),
}

impl LogNotice {
    /// Returns true if the log could not be read.
    pub(crate) fn is_failure(&self) -> bool {
        matches!(self, Self::Unreachable(_) | Self::JournalDenied | Self::Exited(1..))
    }
}

impl fmt::Display for LogNotice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Connected => f.write_str("connected"),
            Self::Unreachable(error) => error.fmt(f),
            Self::JournalDenied => f.write_str(
                "cannot read the systemd journal. Add the SSH user to the group systemd-journal",
            ),
            Self::Message(text) | Self::FileDenied(text) => f.write_str(text),
            Self::Exited(0) => f.write_str("the log command has finished"),
            Self::Exited(code) => write!(f, "cannot read the log (exit code {code})"),
            Self::Truncated(lines) => {
                write!(f, "only the last {} of the period were read", plural(*lines, "line"))
            }
            Self::Skipped(lines) => {
                write!(
                    f,
                    "skipped {} above {MAX_LINES_PER_SECOND} a second",
                    plural(*lines, "line")
                )
            }
            Self::Removed => f.write_str("removed, so its logs are gone"),
            Self::CompleteSince(second) => write!(f, "the log is complete since second {second}"),
            Self::BeginsAt(second) => write!(f, "the log begins at second {second}"),
        }
    }
}
