//! Reads the palette's form of `run`. No shell has split the line, so everything after the flags goes
//! to the droplets as it was typed.

use crate::util::advice::{CommandFlags, ShellCommand};

/// The flags of `run` that take the next word.
const FLAGS_WITH_VALUES: [&str; 3] = ["--on", "--timeout", "--batch"];

#[derive(Debug, PartialEq, Eq)]
pub struct RunLine {
    /// `run` and its flags.
    start: Vec<String>,
    command: String,
}

impl RunLine {
    /// Returns `None` if the line is another command.
    pub fn parse(line: &str) -> Option<Self> {
        let (mut first, mut rest) = next_word(line);
        if first == "dropscale" {
            (first, rest) = next_word(rest);
        }
        if first != "run" {
            return None;
        }

        let mut start = vec![first.to_owned()];
        while rest.starts_with('-') {
            let (flag, after) = next_word(rest);
            rest = after;
            if flag == "--" {
                break;
            }
            start.push(flag.to_owned());
            if FLAGS_WITH_VALUES.contains(&flag) && !rest.is_empty() {
                let (value, after) = next_word(rest);
                start.push(value.to_owned());
                rest = after;
            }
        }
        Some(Self { start, command: unquote(rest.trim_end()) })
    }

    pub fn has_command(&self) -> bool {
        !self.command.is_empty()
    }

    /// Returns the words that a shell would pass for the same command.
    pub fn words(&self) -> Vec<String> {
        [&self.start[..], &["--".to_owned(), self.command.clone()]].concat()
    }

    pub fn in_shell(&self) -> ShellCommand {
        ShellCommand::Dropscale {
            arguments: shell_words::join(&self.start),
            flags: CommandFlags::default(),
            remote: Some(shell_words::quote(&self.command).into_owned()),
        }
    }
}

fn next_word(text: &str) -> (&str, &str) {
    let (word, rest) = text.trim_start().split_once(' ').unwrap_or((text.trim_start(), ""));
    (word, rest.trim_start())
}

/// Removes the quotes around a whole command, which a shell needs and advice therefore has.
fn unquote(command: &str) -> String {
    let is_quoted = ['\'', '"'].iter().any(|&it| command.starts_with(it) && command.ends_with(it));
    match shell_words::split(command).as_deref() {
        Ok([only]) if is_quoted => only.clone(),
        _ => command.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn command_of(line: &str) -> String {
        RunLine::parse(line).unwrap().command
    }

    #[test]
    fn the_command_is_what_follows_the_flags() {
        assert_eq!(
            command_of("run apt-get -y upgrade && echo 'a  b'"),
            "apt-get -y upgrade && echo 'a  b'"
        );
        assert_eq!(command_of("run --rolling --batch 2 --on=a,b ls --on x"), "ls --on x");
        assert_eq!(command_of("dropscale run --on web001 -- 'df -h | tail -1'"), "df -h | tail -1");
        assert_eq!(command_of("run \"a b\" \"c\""), "\"a b\" \"c\"");
        assert_eq!(command_of("run echo it's"), "echo it's");
        assert_eq!(command_of("run --timeout"), "");
        assert_eq!(RunLine::parse("runaway"), None);
    }

    #[test]
    fn any_command_survives_the_line_for_a_shell() {
        let parts = ["a", " ", "'", "\"", "-", "--", "$", "\\", "é", "|", "--on"];
        let mut rng = fastrand::Rng::with_seed(167);
        for _ in 0..2000 {
            let text: String = (0..rng.usize(..8)).filter_map(|_| rng.choice(parts)).collect();
            let line = RunLine::parse(&format!("run --rolling x{text}")).unwrap();
            assert_eq!(line.command, format!("x{text}").trim_end());
            let in_shell = shell_words::split(&line.in_shell().arguments().unwrap()).unwrap();
            assert_eq!(in_shell, line.words(), "{text:?}");
        }
    }
}
