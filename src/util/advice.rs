//! Builds the commands that messages suggest. They pass through a message, a shell and the parser
//! of the command line, and a name has to stay a name in all three.
//!
//! Most modules do not know the command line. They suggest a [`ShellCommand`], and the output that
//! shows it adds the [`CommandFlags`] with which it reaches the same cluster.

use std::fmt::{self, Display};

/// Words that select several droplets where a name can stand.
const SELECTORS: [&str; 2] = ["all", "unhealthy"];

/// A command that a message suggests. It has no `Display`, because as text it can get no flags.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ShellCommand {
    Dropscale {
        arguments: String,
        flags: CommandFlags,
        /// The command for the droplets, which follows `--`.
        remote: Option<String>,
    },
    /// The whole line for another program, such as doctl.
    Other(String),
}

/// Returns the command with these arguments, which must be ready for a shell.
pub fn dropscale(arguments: impl Into<String>) -> ShellCommand {
    ShellCommand::Dropscale {
        arguments: arguments.into(),
        flags: CommandFlags::default(),
        remote: None,
    }
}

/// Returns the command with these arguments, and quotes them.
pub fn command<S: AsRef<str>>(arguments: impl IntoIterator<Item = S>) -> ShellCommand {
    dropscale(shell_words::join(arguments))
}

/// Returns the command that runs a line on a droplet.
pub(crate) fn run_on(droplet: &str, line: &str) -> ShellCommand {
    ShellCommand::Dropscale {
        arguments: shell_words::join(["run", "--on", droplet]),
        flags: CommandFlags::default(),
        remote: Some(shell_words::quote(line).into_owned()),
    }
}

impl ShellCommand {
    /// Appends arguments, which must be ready for a shell.
    #[must_use]
    pub fn and(&self, more: impl Display) -> Self {
        let mut command = self.clone();
        let (Self::Dropscale { arguments: words, .. } | Self::Other(words)) = &mut command;
        *words = format!("{words} {more}");
        command
    }

    /// Adds the flags that the command lacks. Other programs get none.
    #[must_use]
    pub(crate) fn with_flags(mut self, more: &CommandFlags) -> Self {
        if let Self::Dropscale { flags, .. } = &mut self {
            flags.extend(more);
        }
        self
    }

    /// Changes the text of the arguments, for example to remove control characters.
    pub(crate) fn map_words(&mut self, change: impl Fn(&str) -> String) {
        match self {
            Self::Dropscale { arguments, remote, .. } => {
                *arguments = change(arguments);
                *remote = remote.as_deref().map(change);
            }
            Self::Other(line) => *line = change(line),
        }
    }

    /// Returns what follows `dropscale`, unless the command runs another program.
    pub(crate) fn arguments(&self) -> Option<String> {
        let Self::Dropscale { arguments, flags, remote } = self else { return None };
        Some(match remote {
            Some(remote) => format!("{arguments}{flags} -- {remote}"),
            None => format!("{arguments}{flags}"),
        })
    }

    /// Returns the line, with the flags that it has so far.
    pub fn plain(&self) -> String {
        match self {
            Self::Dropscale { .. } => format!("dropscale {}", self.arguments().unwrap_or_default()),
            Self::Other(line) => line.clone(),
        }
    }
}

/// The names and values of long options, such as `--cluster web`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CommandFlags(Vec<(&'static str, String)>);

impl CommandFlags {
    pub(crate) fn one(name: &'static str, value: &str) -> Self {
        Self(vec![(name, value.to_owned())])
    }

    /// Appends the flags that these lack.
    pub fn extend(&mut self, more: &Self) {
        for (name, value) in &more.0 {
            if !self.0.iter().any(|(own, _)| own == name) {
                self.0.push((name, value.clone()));
            }
        }
    }
}

impl FromIterator<(&'static str, String)> for CommandFlags {
    fn from_iter<T: IntoIterator<Item = (&'static str, String)>>(flags: T) -> Self {
        Self(Vec::from_iter(flags))
    }
}

impl Display for CommandFlags {
    /// Writes each flag after a space, for a shell.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(name, value)| write!(f, " {}", option(name, value)))
    }
}

/// Returns the line that gives a droplet a tag that may not exist yet. doctl does not create it.
pub(crate) fn tag_droplet(id: impl Display, tag: &str) -> String {
    format!("doctl compute tag create {tag}; doctl compute droplet tag {id} --tag-name {tag}")
}

/// Returns an option with its value, for a shell.
pub fn option(name: &str, value: &str) -> String {
    let separator = if value.starts_with('-') { '=' } else { ' ' };
    format!("--{name}{separator}{}", shell_words::quote(value))
}

/// Returns the argument for a droplet or a snapshot: its name, unless that could be misread.
pub(crate) fn name_or_id(name: &str, id: impl Display) -> String {
    let is_id = name.chars().all(|c| c.is_ascii_digit());
    if is_id || SELECTORS.contains(&name) || !name.split(' ').all(is_plain_word) {
        return id.to_string();
    }
    name.to_owned()
}

/// Returns true if a word is safe in a suggested command. Other characters could end the command,
/// split a list, or be changed for display.
fn is_plain_word(word: &str) -> bool {
    let has_plain_start = word.starts_with(|c: char| c.is_ascii_alphanumeric());
    has_plain_start && word.chars().all(|c| c.is_ascii_alphanumeric() || "._-:".contains(c))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_command_gets_the_flags_that_it_lacks() {
        let mut flags = CommandFlags::one("config", "my files/web.toml");
        flags.extend(&CommandFlags::one("cluster", "a"));
        let of_other_cluster = dropscale("up").with_flags(&CommandFlags::one("cluster", "b"));
        for (command, expected) in [
            (ShellCommand::Other("doctl compute".to_owned()), "doctl compute"),
            (dropscale("up"), "dropscale up FILE --cluster a"),
            (of_other_cluster, "dropscale up --cluster b FILE"),
            (run_on("7", "ls --config"), "dropscale run --on 7 FILE --cluster a -- 'ls --config'"),
        ] {
            let expected = expected.replace("FILE", "--config 'my files/web.toml'");
            assert_eq!(command.with_flags(&flags).plain(), expected);
        }
    }

    proptest! {
        #[test]
        fn a_command_has_each_flag_once_whatever_its_value(
            path in "(a|ä| |'|`|\"|\\\\|-| -- | --cluster |`dropscale ){1,6}",
        ) {
            let flags = CommandFlags::one("config", &path);
            let once = dropscale("up").with_flags(&flags);
            prop_assert_eq!(once.plain(), format!("dropscale up {}", option("config", &path)));
            prop_assert_eq!(once.clone().with_flags(&flags), once);
        }
    }
}
