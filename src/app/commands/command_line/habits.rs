//! Handles what people type out of habit. A time of several words is accepted without quotes. For
//! anything else, the error suggests the command that was probably meant, but never runs it.

use std::iter::successors;

use clap::error::{ContextKind, ContextValue, ErrorKind};

use crate::app::commands::command_line;
use crate::config::{TimeUse, When};
use crate::util::advice;

/// Command names from other programs, each list with the equivalent dropscale command.
const SYNONYMS: [(&[&str], &str); 13] = [
    (&["ls", "list", "ps", "get", "show"], "status"),
    (&["add", "create"], "up"),
    (&["remove", "rm", "delete", "destroy"], "down"),
    (&["restart"], "reboot"),
    (&["release", "update"], "deploy"),
    (&["undo", "revert"], "rollback"),
    (&["log", "tail"], "logs"),
    (&["exec"], "run"),
    (&["check"], "doctor"),
    (&["setup"], "init"),
    (&["config"], "info"),
    (&["stop"], "pause"),
    (&["start", "unpause"], "resume"),
];

/// Flags from other programs, each with the equivalent dropscale flag.
const FLAGS: [(&str, &[&str]); 4] = [
    ("--json", &["--output", "json"]),
    ("--yaml", &["--output", "yaml"]),
    ("--wide", &["--output", "wide"]),
    ("--force", &["--yes"]),
];

/// Joins the words of a time that lacks its quotes. `words` are without the program's name.
pub fn join_times(mut words: Vec<String>) -> Vec<String> {
    let Some(TimeArgument { mut positions, purpose, may_precede_name }) = find_time(&words) else {
        return words;
    };

    let parts: Vec<&str> = positions.iter().map(|position| words[*position].as_str()).collect();
    if may_precede_name {
        positions.truncate(count_words_of_time(&parts, purpose));
    }

    words[positions[0]] = parts[..positions.len()].join(" ");
    for position in positions[1..].iter().rev() {
        words.remove(*position);
    }
    words
}

struct TimeArgument {
    /// The positions of the time's first word, and of the later words that belong to no option.
    positions: Vec<usize>,
    purpose: TimeUse,
    may_precede_name: bool,
}

fn find_time(words: &[String]) -> Option<TimeArgument> {
    // Building the parser takes longer than most commands need to start.
    let has_time =
        |word: &String| ["pause", "--since", "--until"].iter().any(|start| word.starts_with(start));
    if !words.iter().any(has_time) {
        return None;
    }

    let position = find_command(words)?;
    let command = words[position].as_str();
    let options = Options::of(command);
    let (start, purpose) = match command {
        "pause" => (options.first_argument(words, position + 1)?, TimeUse::Pause),
        "limits" => (options.find_value("--until", words, position + 1)?, TimeUse::Until),
        "history" | "logs" => (options.find_value("--since", words, position + 1)?, TimeUse::Since),
        _ => return None,
    };

    let positions = successors(Some(start), |last| options.first_argument(words, last + 1));
    Some(TimeArgument {
        positions: positions.collect(),
        purpose,
        may_precede_name: command == "logs",
    })
}

/// Returns how many of these words are the time, if the name of a droplet may follow it.
fn count_words_of_time(words: &[&str], purpose: TimeUse) -> usize {
    let is_time = |count: usize| {
        let text = words[..count].join(" ");
        When::parse(text.trim_start_matches("--since="), purpose).is_ok()
    };
    // A second word that could be a droplet's name is read as one, as it always has been.
    let may_be_name = |count: usize| count == 2 && !continues_time(words[0], words[1]);
    (1..=words.len()).rfind(|count| is_time(*count) && !may_be_name(*count)).unwrap_or(1)
}

/// Returns true for `5 min`, `yesterday 6pm` and `18:00 UTC`, but not for `2h web`.
fn continues_time(first: &str, second: &str) -> bool {
    let is_number = |word: &str| word.trim_start_matches("--since=").parse::<u64>().is_ok();
    let is_clock = second.starts_with(|c: char| c.is_ascii_digit()) && !is_number(second);
    is_number(first) || is_clock || second == "UTC"
}

/// Returns true for a flag, but not for the offset of a time zone, such as -08:00.
fn is_flag(word: &str) -> bool {
    word.strip_prefix('-').is_some_and(|rest| !rest.starts_with(|c: char| c.is_ascii_digit()))
}

fn find_command(words: &[String]) -> Option<usize> {
    Options::global().first_argument(words, 0)
}

/// Returns the position of the first argument of the command at this position.
fn find_argument(words: &[String], command: usize) -> Option<usize> {
    Options::of(&words[command]).first_argument(words, command + 1)
}

/// The options that the parser knows. They tell an argument from the value of an option.
struct Options(Vec<clap::Arg>);

impl Options {
    fn global() -> Self {
        Self(command_line::command().get_arguments().cloned().collect())
    }

    /// Returns the options of a command, with the global ones.
    fn of(command: &str) -> Self {
        let program = command_line::command();
        let own =
            program.find_subcommand(command).into_iter().flat_map(clap::Command::get_arguments);
        Self(program.get_arguments().chain(own).cloned().collect())
    }

    /// Returns the position of the first word from `start` on that is neither an option nor the
    /// value of one.
    fn first_argument(&self, words: &[String], start: usize) -> Option<usize> {
        let mut position = start;
        while is_flag(words.get(position)?) {
            position += self.length(&words[position]);
        }
        Some(position)
    }

    /// Returns the position of the word that has the value of a long option.
    fn find_value(&self, option: &str, words: &[String], start: usize) -> Option<usize> {
        let mut position = start;
        while words.get(position)?.split('=').next() != Some(option) {
            position += self.length(&words[position]);
        }
        let value = position + self.length(&words[position]) - 1;
        (value < words.len()).then_some(value)
    }

    /// Returns 2 if the value of an option follows this word, and otherwise 1.
    fn length(&self, word: &str) -> usize {
        if self.takes_next_word(word) { 2 } else { 1 }
    }

    fn takes_next_word(&self, word: &str) -> bool {
        let with_value = || {
            let options = self.0.iter();
            options.filter(|arg| arg.get_action().takes_values() && !arg.is_require_equals_set())
        };
        if let Some(long) = word.strip_prefix("--") {
            return with_value().any(|arg| arg.get_long() == Some(long));
        }

        // In `-qojson`, the first letter that takes a value takes the rest of the word.
        let Some(letters) = word.strip_prefix('-') else { return false };
        let takes_value = |letter| with_value().any(|arg| arg.get_short() == Some(letter));
        letters.split_once(takes_value).is_some_and(|(_, value)| value.is_empty())
    }
}

/// Adds the command that was meant to an error, in place of guesses from the spelling.
pub fn add_tip(mut error: clap::Error, words: &[String]) -> clap::Error {
    let Some(meant) = find_meant(&error, words) else { return error };
    for guess in [ContextKind::SuggestedSubcommand, ContextKind::SuggestedArg, ContextKind::Usage] {
        error.remove(guess);
    }
    let tip = format!("you probably mean `{}`", advice::command(meant).plain());
    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    error
}

/// Returns the words that do what was probably meant, if the parser accepts those.
pub fn find_meant(error: &clap::Error, words: &[String]) -> Option<Vec<String>> {
    let is_mistake = matches!(
        error.kind(),
        ErrorKind::UnknownArgument | ErrorKind::InvalidSubcommand | ErrorKind::ValueValidation
    );
    if !is_mistake {
        return None;
    }

    let mut meant = replace_flags(words);
    if let Some(position) = find_command(&meant) {
        replace_command(&mut meant, position);
    }
    if !is_accepted(&meant) {
        meant = with_cluster(meant)?;
    }
    (meant != words && is_accepted(&meant)).then_some(meant)
}

fn is_accepted(words: &[String]) -> bool {
    command_line::command().no_binary_name(true).try_get_matches_from(words).is_ok()
}

fn replace_flags(words: &[String]) -> Vec<String> {
    let mut replaced = Vec::new();
    for word in words {
        match FLAGS.iter().find(|(foreign, _)| foreign == word) {
            Some((_, ours)) => replaced.extend(ours.iter().map(|word| (*word).to_owned())),
            None => replaced.push(word.clone()),
        }
    }
    // The terminal interface prints no documents, so `status` is suggested in its place.
    if replaced != words && find_command(&replaced).is_none() {
        replaced.insert(0, "status".to_owned());
    }
    replaced
}

fn replace_command(words: &mut Vec<String>, position: usize) {
    if let Some((_, ours)) = SYNONYMS.iter().find(|(others, _)| others.contains(&&*words[position]))
    {
        words[position] = (*ours).to_owned();
    }
    let has_direction = words.get(position + 1).is_some_and(|word| word == "up" || word == "down");
    if words[position] == "scale" && has_direction {
        words.remove(position);
    }

    let Some(argument) = find_argument(words, position) else { return };
    let sign = match words[position].as_str() {
        "up" => '+',
        "down" => '-',
        _ => return,
    };
    if let Ok(count) = words[argument].parse::<u16>() {
        "scale".clone_into(&mut words[position]);
        words[argument] = format!("{sign}{count}");
    }
}

/// Takes the first argument of a command for the name of a cluster, as in `status web`.
fn with_cluster(mut words: Vec<String>) -> Option<Vec<String>> {
    let command = find_command(&words)?;
    let argument = find_argument(&words, command)?;
    if !words[argument].starts_with(char::is_alphabetic) {
        return None;
    }
    words.insert(argument, "--cluster".to_owned());
    Some(words)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        shell_words::split(line).unwrap()
    }

    fn meant(line: &str) -> Option<String> {
        let words = words(line);
        let error =
            command_line::command().no_binary_name(true).try_get_matches_from(&words).unwrap_err();
        find_meant(&error, &words).map(shell_words::join)
    }

    #[test]
    #[ignore = "slow: .ci/run runs it"]
    fn a_habit_is_answered_with_the_command_that_was_meant() {
        for (typed, expected) in [
            ("up 2", "scale +2"),
            ("--cluster up up 2 --yes", "--cluster up scale +2 --yes"),
            ("scale up", "up"),
            ("scale down 2", "scale -2"),
            ("status web", "status --cluster web"),
            ("scale web 4", "scale --cluster web 4"),
            ("ls", "status"),
            ("ls web --json", "status --cluster web --output json"),
            ("--json status", "--output json status"),
            ("--json", "status --output json"),
            ("rm web001 --force", "down web001 --yes"),
            ("restart web001", "reboot web001"),
        ] {
            assert_eq!(meant(typed).as_deref(), Some(expected), "{typed}");
        }
        for typed in ["grow", "status --nothing", "scale many", "status --force", "pause 5"] {
            assert_eq!(meant(typed), None, "{typed}");
        }
    }

    #[test]
    fn a_time_needs_no_quotes_and_takes_no_other_words() {
        for (typed, expected) in [
            ("pause 2 hours", "pause '2 hours'"),
            (
                "--cluster pause pause -o text tomorrow 6pm --yes",
                "--cluster pause pause -o text 'tomorrow 6pm' --yes",
            ),
            ("limits --until tomorrow 6pm --min 2", "limits --until 'tomorrow 6pm' --min 2"),
            ("limits --until=tomorrow 6pm -08:00", "limits '--until=tomorrow 6pm -08:00'"),
            ("history --since 2 days ago", "history --since '2 days ago'"),
            ("logs --since 5 min", "logs --since '5 min'"),
            ("logs --since yesterday 6pm web", "logs --since 'yesterday 6pm' web"),
            ("logs --since 2h web", "logs --since 2h web"),
            ("logs --since 18:00 est", "logs --since 18:00 est"),
            ("logs --since 300 web", "logs --since 300 web"),
            ("run -- journalctl --since 2 days", "run -- journalctl --since 2 days"),
            ("limits --until", "limits --until"),
            ("pause -qo json 2h", "pause -qo json 2h"),
            ("limits --until tomorrow --min 2 6pm", "limits --until 'tomorrow 6pm' --min 2"),
            ("logs --since 2h -fu nginx web", "logs --since 2h -fu nginx web"),
            ("logs --since 5 --grep x min web", "logs --since '5 min' --grep x web"),
            ("logs --grep --since 5 min", "logs --grep --since 5 min"),
        ] {
            assert_eq!(join_times(words(typed)), words(expected), "{typed}");
        }
    }

    #[test]
    fn options_in_any_form_may_stand_anywhere_around_and_inside_a_time() {
        let options = [
            "-q",
            "-qo json",
            "-vvo json",
            "-ojson",
            "-qojson",
            "-o=json",
            "--output=json",
            "--output json",
            "--cluster pause",
        ];
        let commands = [
            ("pause", "2 hours"),
            ("pause", "tomorrow 6pm -08:00"),
            ("limits --min 2 --until", "tomorrow 6pm"),
            ("history --since", "2 days ago"),
            ("logs --since", "5 min"),
        ];
        let mut parser = command_line::command().no_binary_name(true);
        let mut rng = fastrand::Rng::with_seed(1);
        for (command, time) in commands {
            for option in options {
                let mut parts: Vec<String> = words(time);
                parts[0] = format!("{command} {}", parts[0]);
                parts.insert(rng.usize(..=parts.len()), option.to_owned());
                let typed = parts.join(" ");

                let joined = join_times(words(&typed));
                assert!(joined.iter().any(|word| word == time), "{typed}: {joined:?}");
                assert!(parser.try_get_matches_from_mut(&joined).is_ok(), "{typed}: {joined:?}");
            }
        }
    }
}
