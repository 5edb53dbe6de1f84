//! The commands that users configure for a cluster's droplets.

use std::time::Duration;

/// The command of a hook, and where it runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HookCommand {
    /// A program on this machine, and its arguments.
    Local(Vec<String>),
    /// A line for the user's shell on the droplet.
    Remote(String),
}

impl HookCommand {
    pub(crate) fn is_remote(&self) -> bool {
        matches!(self, Self::Remote(_))
    }

    /// Returns the first word of the command, and says if it runs over SSH.
    pub(crate) fn program(&self) -> String {
        let line = match self {
            Self::Local(words) => return words.first().cloned().unwrap_or_default(),
            Self::Remote(line) => line,
        };

        let is_path_character = |c: char| c.is_alphanumeric() || "/._-~".contains(c);
        match line.split_whitespace().next() {
            Some(program) if program.chars().all(is_path_character) => {
                format!("{program} over SSH")
            }
            _ => "a command over SSH".to_owned(),
        }
    }
}

/// The hook `clone.prepare`, which makes a new clone ready for its check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Preparation {
    pub command: HookCommand,
    /// The timeout of the preparation, including the wait for the first login.
    pub timeout: Duration,
}
