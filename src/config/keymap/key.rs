//! Keys as they are written in the configuration and on the screen: `u`, `G`, `space`, `f5`,
//! `ctrl-u`, `alt-x`.

use std::fmt;
use std::str::FromStr;

use crossterm::event::{KeyCode, KeyEvent, KeyModifiers};

use crate::util::suggest::did_you_mean;

/// A key with its modifiers. Shift is part of the character.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Key {
    pub code: KeyCode,
    pub control: bool,
    pub alt: bool,
}

pub const fn key(code: KeyCode) -> Key {
    Key { code, control: false, alt: false }
}

pub const fn ch(c: char) -> Key {
    key(KeyCode::Char(c))
}

pub const fn ctrl(c: char) -> Key {
    Key { control: true, ..ch(c) }
}

/// The names of keys. If a key has several, the first one is shown.
const NAMES: [(&str, KeyCode); 18] = [
    ("space", KeyCode::Char(' ')),
    ("enter", KeyCode::Enter),
    ("esc", KeyCode::Esc),
    ("tab", KeyCode::Tab),
    ("shift-tab", KeyCode::BackTab),
    ("backspace", KeyCode::Backspace),
    ("delete", KeyCode::Delete),
    ("insert", KeyCode::Insert),
    ("up", KeyCode::Up),
    ("down", KeyCode::Down),
    ("left", KeyCode::Left),
    ("right", KeyCode::Right),
    ("home", KeyCode::Home),
    ("end", KeyCode::End),
    ("pgup", KeyCode::PageUp),
    ("pgdn", KeyCode::PageDown),
    ("pageup", KeyCode::PageUp),
    ("pagedown", KeyCode::PageDown),
];

impl Key {
    /// Returns true if the key types or deletes a character in a text field.
    pub(crate) fn is_text(self) -> bool {
        let edits = matches!(self.code, KeyCode::Char(_) | KeyCode::Backspace | KeyCode::Delete);
        edits && !self.control && !self.alt
    }

    /// Returns true if terminals report this key with ctrl as a separate key.
    fn allows_control(code: KeyCode) -> bool {
        match code {
            // Terminals report ctrl-h, ctrl-i and ctrl-m as backspace, tab and enter.
            KeyCode::Char(c) => c == ' ' || (c.is_ascii_alphabetic() && !"him".contains(c)),
            KeyCode::Enter
            | KeyCode::Esc
            | KeyCode::Tab
            | KeyCode::BackTab
            | KeyCode::Backspace => false,
            _ => true,
        }
    }
}

impl From<&KeyEvent> for Key {
    fn from(event: &KeyEvent) -> Self {
        Self {
            code: event.code,
            control: event.modifiers.contains(KeyModifiers::CONTROL),
            alt: event.modifiers.contains(KeyModifiers::ALT),
        }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.control {
            f.write_str("ctrl-")?;
        }
        if self.alt {
            f.write_str("alt-")?;
        }

        if let Some((name, _)) = NAMES.iter().find(|(_, code)| *code == self.code) {
            return f.write_str(name);
        }
        match self.code {
            KeyCode::Char(c) => write!(f, "{c}"),
            code => f.write_str(&code.to_string().to_lowercase()),
        }
    }
}

impl FromStr for Key {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (rest, control) = strip_modifier(text, "ctrl-");
        let (rest, alt) = strip_modifier(rest, "alt-");
        let Some(code) = parse_code(rest) else {
            let suggestion = did_you_mean(&rest.to_lowercase(), NAMES.map(|(name, _)| name));
            return Err(format!("{text:?} is not a key{suggestion}"));
        };

        let code = match code {
            KeyCode::Char(c) if control => KeyCode::Char(c.to_ascii_lowercase()),
            code => code,
        };
        if control && !Self::allows_control(code) {
            return Err(format!("terminals cannot report {text:?}. Use ctrl with another letter"));
        }
        Ok(Self { code, control, alt })
    }
}

fn strip_modifier<'a>(text: &'a str, modifier: &str) -> (&'a str, bool) {
    match text.split_at_checked(modifier.len()) {
        Some((start, rest)) if start.eq_ignore_ascii_case(modifier) => (rest, true),
        _ => (text, false),
    }
}

fn parse_code(text: &str) -> Option<KeyCode> {
    if let Ok(character) = text.parse::<char>() {
        return if character.is_control() { None } else { Some(KeyCode::Char(character)) };
    }

    let name = text.to_lowercase();
    if let Some((_, code)) = NAMES.iter().find(|(known, _)| *known == name) {
        return Some(*code);
    }
    match name.strip_prefix('f')?.parse() {
        Ok(number @ 1..=12) => Some(KeyCode::F(number)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn common_notations_are_parsed() {
        for (text, shown) in [
            ("u", "u"),
            ("G", "G"),
            ("-", "-"),
            ("é", "é"),
            (" ", "space"),
            ("Space", "space"),
            ("shift-tab", "shift-tab"),
            ("PageDown", "pgdn"),
            ("F5", "f5"),
            ("ctrl-u", "ctrl-u"),
            ("Ctrl-U", "ctrl-u"),
            ("alt-x", "alt-x"),
            ("alt-X", "alt-X"),
            ("ctrl-alt-x", "ctrl-alt-x"),
            ("ctrl-space", "ctrl-space"),
            ("ctrl-left", "ctrl-left"),
        ] {
            assert_eq!(
                text.parse::<Key>().map(|key| key.to_string()),
                Ok(shown.to_owned()),
                "{text}"
            );
        }
    }

    #[test]
    fn an_invalid_key_is_rejected_with_a_suggestion() {
        for (text, advice) in [
            ("", "is not a key"),
            ("spcae", "did you mean \"space\"?"),
            ("f13", "is not a key"),
            ("ctrl-", "is not a key"),
            ("ctrl-m", "cannot report \"ctrl-m\""),
            ("ctrl-i", "cannot report \"ctrl-i\""),
            ("ctrl-1", "cannot report \"ctrl-1\""),
            ("\u{1b}", "is not a key"),
        ] {
            let error = text.parse::<Key>().unwrap_err();
            assert!(error.contains(advice), "{text:?}: {error}");
        }
    }

    proptest! {
        #[test]
        fn displayed_keys_can_be_parsed(
            text in "((ctrl|alt|shift)-){0,2}([!-~]|[a-z]{2,9}|f[0-9]{1,2})",
        ) {
            if let Ok(key) = text.parse::<Key>() {
                prop_assert_eq!(key.to_string().parse::<Key>(), Ok(key));
            }
        }
    }
}
