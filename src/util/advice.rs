//! Builds the commands that messages suggest. They pass through a message, a shell and the parser
//! of the command line, and a name has to stay a name in all three.
//!
//! Code that knows the command line builds a command with its flags. The other modules do not know
//! it, and the library's types carry their messages as plain text, so [`add_flags`] completes those.

use std::fmt::Display;
use std::ops::Range;

/// The start of a suggested command in a message. The command ends at the next backtick.
const COMMAND_START: &str = "`dropscale ";

/// Words that select several droplets where a name can stand.
const SELECTORS: [&str; 2] = ["all", "unhealthy"];

/// Returns the line that runs dropscale with these arguments.
pub fn command<S: AsRef<str>>(arguments: impl IntoIterator<Item = S>) -> String {
    format!("dropscale {}", shell_words::join(arguments))
}

/// Returns the line that gives a droplet a tag that may not exist yet. doctl does not create it.
pub fn tag_droplet(id: impl Display, tag: &str) -> String {
    format!("doctl compute tag create {tag}; doctl compute droplet tag {id} --tag-name {tag}")
}

/// Returns an option with its value, for a shell.
pub fn option(name: &str, value: &str) -> String {
    let separator = if value.starts_with('-') { '=' } else { ' ' };
    format!("--{name}{separator}{}", shell_words::quote(value))
}

/// Returns the argument for a droplet or a snapshot: its name, unless that could be misread.
pub fn name_or_id(name: &str, id: impl Display) -> String {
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

/// Adds to each command in a message the flags that it lacks, so that it reaches the same cluster.
pub fn add_flags(message: &str, flags: &str) -> String {
    let mut completed = String::new();
    let mut rest = message;
    while let Some(backtick) = rest.find(COMMAND_START) {
        let (before, line) = rest.split_at(backtick + 1);
        let words = ShellWords::of(line);
        let (command, after) = line.split_at(words.end_of_options());
        completed.extend([before, command]);

        for option in ShellWords::of(flags).options() {
            if !words.options().iter().any(|own| option_name(own) == option_name(option)) {
                completed.extend([" ", option]);
            }
        }

        let (arguments, following) = after.split_at(words.end() - command.len());
        completed.push_str(arguments);
        rest = following;
    }
    completed + rest
}

fn option_name(option: &str) -> &str {
    option.split([' ', '=']).next().unwrap_or(option)
}

/// The words of a line, with their quotes. A backtick outside of quotes ends the line.
struct ShellWords<'a> {
    line: &'a str,
    words: Vec<Range<usize>>,
}

impl<'a> ShellWords<'a> {
    fn of(line: &'a str) -> Self {
        let mut words = Vec::new();
        let mut start = 0;
        let mut end = line.len();
        let mut is_quoted = false;
        let mut characters = line.char_indices();
        while let Some((position, character)) = characters.next() {
            match character {
                '\'' => is_quoted = !is_quoted,
                _ if is_quoted => {}
                '\\' => _ = characters.next(),
                ' ' => {
                    words.push(start..position);
                    start = position + 1;
                }
                '`' => {
                    end = position;
                    break;
                }
                _ => {}
            }
        }
        words.push(start..end);
        Self { line, words }
    }

    fn end(&self) -> usize {
        self.words.last().map_or(0, |word| word.end)
    }

    /// Returns the words before `--`. What follows that is a command for the droplets.
    fn own_words(&self) -> impl Iterator<Item = &Range<usize>> {
        self.words.iter().take_while(|word| &self.line[word.start..word.end] != "--")
    }

    fn end_of_options(&self) -> usize {
        self.own_words().last().map_or(0, |word| word.end)
    }

    /// Returns each long option, with the words up to the next one.
    fn options(&self) -> Vec<&'a str> {
        let mut options: Vec<Range<usize>> = Vec::new();
        for word in self.own_words() {
            if self.line[word.start..].starts_with("--") {
                options.push(word.clone());
            } else if let Some(option) = options.last_mut() {
                option.end = word.end;
            }
        }
        options.into_iter().map(|option| &self.line[option]).collect()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn commands_in_messages_get_the_flags_that_they_lack() {
        let flags = " --config 'my files/web.toml' --cluster a";
        for (message, expected) in [
            ("dropscale did not; see `doctl compute`", "dropscale did not; see `doctl compute`"),
            ("a`b: `dropscale up`, `ls`", "a`b: `dropscale up FILE --cluster a`, `ls`"),
            ("`dropscale up --cluster=b`", "`dropscale up --cluster=b FILE`"),
            (
                "`dropscale run -- ls --config` or `dropscale ssh`.",
                "`dropscale run FILE --cluster a -- ls --config` or `dropscale ssh FILE --cluster a`.",
            ),
        ] {
            let expected = expected.replace("FILE", "--config 'my files/web.toml'");
            assert_eq!(add_flags(message, flags), expected);
        }
    }

    proptest! {
        #[test]
        fn a_command_has_each_flag_once_whatever_its_value(
            path in "(a|ä| |'|`|\"|\\\\|-| -- | --cluster |`dropscale ){1,6}",
        ) {
            let flags = format!(" {} --cluster web", option("config", &path));
            let once = add_flags("Run `dropscale up`", &flags);
            prop_assert_eq!(&once, &format!("Run `dropscale up{flags}`"));
            prop_assert_eq!(add_flags(&once, &flags), once);
        }
    }
}
