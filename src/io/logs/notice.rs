//! What users need to know besides the lines, above all why some are missing.

use std::fmt;

use jiff::Timestamp;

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
    /// The program that reads the log has ended with this exit code.
    Exited(i32),
    /// The period has more lines than were read. The number is how many were read.
    Truncated(usize),
    /// The number of new lines that were skipped because they arrived too quickly.
    Skipped(usize),
    /// The droplet has left the cluster.
    Removed,
}

/// The prefix of an internal message for the summary, like `BEGINS_AT`. Users never see either.
/// They are messages because a new variant would change the public `LogNotice` type.
const COMPLETE_SINCE: &str = "the log is complete since second ";
const BEGINS_AT: &str = "the log begins at second ";

impl LogNotice {
    /// Tells the summary that lines are missing before this second since 1970.
    pub(super) fn complete_since(second: i64) -> Self {
        Self::Message(format!("{COMPLETE_SINCE}{second}"))
    }

    /// Returns the second of a notice from [`Self::complete_since`].
    pub(super) fn complete_since_s(&self) -> Option<i64> {
        let Self::Message(text) = self else { return None };
        text.strip_prefix(COMPLETE_SINCE)?.parse().ok()
    }

    /// Tells the summary that a log begins at this second since 1970, and has no older file.
    pub(super) fn begins_at(second: i64) -> Self {
        Self::Message(format!("{BEGINS_AT}{second}"))
    }

    /// Returns the time of a notice from [`Self::begins_at`].
    pub(super) fn beginning(&self) -> Option<Timestamp> {
        let Self::Message(text) = self else { return None };
        Timestamp::from_second(text.strip_prefix(BEGINS_AT)?.parse().ok()?).ok()
    }

    /// Returns true if the log could not be read.
    pub fn is_failure(&self) -> bool {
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
            Self::Message(text) => f.write_str(text),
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
        }
    }
}
