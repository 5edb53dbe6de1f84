//! Finds the commands and settings in a recorded sentence. The recording only has plain text, but
//! a person who copies a command from an old event must reach the same cluster, too.

use crate::model::cluster::{Advice, Setting, ToAdvice};
use crate::util::advice::{CommandFlags, ShellCommand};

/// Returns the advice that a recorded sentence was written from.
pub(crate) fn restore_advice(stored: &str) -> Advice {
    let mut advice = Advice::default();
    let mut rest = stored;
    while let Some((words, quoted)) = rest.split_once('`') {
        let (value, after) = read_command(quoted)
            .or_else(|| read_setting(quoted))
            .unwrap_or_else(|| ("`".into(), quoted));
        advice = advice.then(words).then(value);
        rest = after;
    }
    advice.then(rest)
}

fn read_command(text: &str) -> Option<(Advice, &str)> {
    let (line, after) = split_outside_quotes(text.strip_prefix("dropscale ")?, "`")?;
    let (arguments, remote) = match split_outside_quotes(line, " -- ") {
        Some((arguments, remote)) => (arguments, Some(remote.to_owned())),
        None => (line, None),
    };
    let flags = CommandFlags::default();
    Some((ShellCommand::Dropscale { arguments: arguments.to_owned(), flags, remote }.into(), after))
}

fn split_outside_quotes<'a>(text: &'a str, separator: &str) -> Option<(&'a str, &'a str)> {
    let mut places = text.match_indices(separator).map(|(place, _)| place);
    let place = places.find(|place| shell_words::split(&text[..*place]).is_ok())?;
    Some((&text[..place], &text[place + separator.len()..]))
}

fn read_setting(text: &str) -> Option<(Advice, &str)> {
    let (setting, after) = text.split_once('`')?;
    let after = after.strip_prefix(" in the configuration")?;
    let setting = match setting.split_once(" = ") {
        Some((key, value)) => Setting::new(key).with_value(value),
        None => Setting::new(setting),
    };
    Some((setting.to_advice(), after))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_recorded_sentence_gets_flags_and_variables() {
        for (stored, expected) in [
            ("dropscale did not; see `doctl compute`", "dropscale did not; see `doctl compute`"),
            ("a`b: `dropscale up`, `ls`", "a`b: `dropscale up --cluster a`, `ls`"),
            ("`dropscale deploy 'a` -- b'`", "`dropscale deploy 'a` -- b' --cluster a`"),
            (
                "`dropscale run -- ls --config` or `dropscale ssh`.",
                "`dropscale run --cluster a -- ls --config` or `dropscale ssh --cluster a`.",
            ),
            ("set `max = 3` in the configuration.", "set the variable MAX to 3."),
            ("`min` or `max` in the configuration", "`min` or the variable MAX"),
            ("`max = 3` is old", "`max = 3` is old"),
        ] {
            let advice = restore_advice(stored)
                .with_flags(&CommandFlags::one("cluster", "a"))
                .with_variables(|setting| (setting.key == "max").then_some("MAX"));
            assert_eq!(advice, expected);
        }
    }

    proptest! {
        #[test]
        fn a_recorded_sentence_keeps_its_text(
            stored in "(ä| |'|`|\"|\\\\| = | -- |`dropscale |` in the configuration){0,8}",
        ) {
            prop_assert_eq!(restore_advice(&stored).plain(), stored);
        }
    }
}
