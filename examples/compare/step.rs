//! One step of a case: a command, or one of the `@` words that `tests/scripts/compare/README.md`
//! lists.

use jiff::SignedDuration;

use crate::{Result, text};

#[derive(Debug, PartialEq, Eq)]
pub struct Step {
    pub action: Action,
    /// Whether the earlier binary takes this step in both runs.
    pub uses_old_binary: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Action {
    /// Runs a command with these arguments, as a script does.
    Command(Vec<String>),
    /// Runs a command with these arguments on a terminal.
    Terminal(Vec<String>),
    /// Opens the interface, and sends it each of these texts in one piece.
    Keys(Vec<String>),
    /// Starts `auto --watch` with these further arguments.
    StartService(Vec<String>),
    /// Requests this path from the service.
    Get(String),
    /// Waits until the service has nothing left to do.
    Settle,
    StopService,
    /// Moves the account's clock forward.
    Later(SignedDuration),
    /// Lets the service live through this time.
    Pass(SignedDuration),
}

impl Step {
    pub fn parse(text: &str) -> Result<Self> {
        let uses_old_binary = text.starts_with("@old ");
        let action = Action::parse(text.trim_start_matches("@old "))?;
        Ok(Self { action, uses_old_binary })
    }
}

impl Action {
    fn parse(text: &str) -> Result<Self> {
        let (word, rest) = text::split_word(text);
        Ok(match word {
            "@terminal" => Self::Terminal(split_arguments(rest)?),
            "@keys" => Self::Keys(split_arguments(rest)?),
            "@service" => Self::StartService(split_arguments(rest)?),
            "@get" => Self::Get(rest.to_owned()),
            "@settle" => Self::Settle,
            "@stop" => Self::StopService,
            "@pass" => Self::Pass(rest.parse()?),
            "@later" => Self::Later(rest.parse()?),
            _ if word.starts_with('@') => return Err(format!("{word} is no step").into()),
            _ => Self::Command(split_arguments(text)?),
        })
    }
}

fn split_arguments(text: &str) -> Result<Vec<String>> {
    Ok(shell_words::split(&text::unescape(text))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_split_like_arguments() {
        let step = Step::parse(r"@old @keys ':pause 2h\r' {down} y\r").unwrap();
        let keys = [":pause 2h\r", "\x1b[B", "y\r"].map(String::from);
        assert_eq!(step, Step { action: Action::Keys(keys.into()), uses_old_binary: true });
    }

    #[test]
    fn a_mistyped_step_is_not_taken_for_a_command() {
        assert!(!Step::parse("up --yes").unwrap().uses_old_binary);
        for text in ["@key d y", "@old", "@later soon"] {
            assert!(Step::parse(text).is_err(), "{text}");
        }
    }
}
