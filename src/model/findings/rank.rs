//! The one order of the news about a cluster, for the header, the headline and `status`.

use super::Level;

/// The urgency of a piece of news about a cluster. The most urgent sorts first.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rank {
    /// What visitors suffer.
    Harm,
    Release,
    Operation,
    /// The cluster needs another number of droplets than it gets.
    Hold,
    Error,
    /// The number of droplets is about to change.
    Change,
    Warning,
    #[default]
    Steady,
    Note,
}

impl Rank {
    pub fn of_problem(level: Level) -> Self {
        match level {
            Level::Error => Self::Error,
            Level::Warning => Self::Warning,
            Level::Info | Level::Done => Self::Note,
        }
    }
}
