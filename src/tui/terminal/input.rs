//! Turns the bytes from the terminal into keys, clicks and pasted text.
//!
//! Escape is a key and also starts the sequences of other keys. tmux holds it back for half a second, and then sends it together with
//! whatever was pressed meanwhile.

use std::mem;
use std::time::Duration;

use crossterm::event::{Event, KeyCode, KeyEvent, KeyModifiers};

const ESCAPE: u8 = 0x1b;

/// How long the rest of a sequence may take. A network can divide it.
pub const SEQUENCE_TIMEOUT: Duration = Duration::from_millis(30);

/// Keys that some terminals send in another form.
const OTHER_FORMS: [(&[u8], KeyCode); 3] =
    [(b"\x08", KeyCode::Backspace), (b"\x1bOw", KeyCode::End), (b"\x1bOM", KeyCode::Enter)];

/// The start of a sequence whose end has not arrived.
#[derive(Debug, Default)]
pub struct InputParser {
    pending: Vec<u8>,
}

impl InputParser {
    /// Returns the event that this byte completes. Unknown sequences are dropped.
    pub fn push(&mut self, byte: u8) -> Option<Event> {
        if byte == ESCAPE && self.is_ambiguous() {
            return self.flush().inspect(|_| self.pending.push(ESCAPE));
        }
        self.pending.push(byte);
        if let Some((_, code)) = OTHER_FORMS.iter().find(|(form, _)| *form == self.pending) {
            self.pending.clear();
            return Some(Event::Key((*code).into()));
        }
        if self.is_ambiguous() {
            return None;
        }
        let parsed = terminput::Event::parse_from(&self.pending).transpose()?;
        self.pending.clear();
        terminput_crossterm::to_crossterm(parsed.ok()?).ok()
    }

    /// Returns true if the last bytes are either a key or the start of a sequence.
    pub fn is_ambiguous(&self) -> bool {
        matches!(self.pending[..], [ESCAPE] | [ESCAPE, b'[' | b'O'])
    }

    /// Takes ambiguous bytes for a key, because nothing has followed.
    pub fn flush(&mut self) -> Option<Event> {
        let key = match self.is_ambiguous().then(|| mem::take(&mut self.pending))?[..] {
            [_, letter] => KeyEvent::new(KeyCode::Char(letter.into()), KeyModifiers::ALT),
            _ => KeyCode::Esc.into(),
        };
        Some(Event::Key(key))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;
    use crate::config::keymap::Key;

    /// As xterm, VTE, rxvt, screen, tmux, `PuTTY` and the Linux console send them.
    const KEYS: [(&str, &[&str]); 10] = [
        ("backspace", &["\x7f", "\x08"]),
        ("delete", &["\x1b[3~"]),
        ("home", &["\x1b[H", "\x1bOH", "\x1b[1~", "\x1b[7~"]),
        ("end", &["\x1b[F", "\x1bOF", "\x1b[4~", "\x1b[8~", "\x1bOw"]),
        ("up", &["\x1b[A", "\x1bOA"]),
        ("enter", &["\r", "\x1bOM"]),
        ("shift-tab", &["\x1b[Z"]),
        ("f2", &["\x1bOQ", "\x1b[12~", "\x1b[[B"]),
        ("ctrl-c", &["\x03"]),
        ("ä", &["ä"]),
    ];

    fn parse(text: &str) -> Vec<String> {
        let mut parser = InputParser::default();
        let mut events: Vec<Event> = text.bytes().filter_map(|byte| parser.push(byte)).collect();
        events.extend(parser.flush());
        let name = |event: &Event| event.as_key_event().map_or(format!("{event:?}"), |key| Key::from(&key).to_string());
        events.iter().map(name).collect()
    }

    #[test]
    fn escape_is_not_lost_before_other_keys() {
        assert_eq!(parse("\x1b\x1b\x1b"), ["esc"; 3]);
        assert_eq!(parse("\x1b\x1b[A"), ["esc", "up"]);
        assert_eq!(parse("\x1b?\x1b[\x1bO"), ["alt-?", "alt-[", "alt-O"]);
    }

    #[test]
    fn pasted_text_and_unknown_sequences_are_no_keys() {
        assert_eq!(parse("\x1b[200~u\x1b\x1by\x1b[201~\x1b[99~q"), [r#"Paste("u\u{1b}\u{1b}y")"#, "q"]);
    }

    fn any_key() -> impl Strategy<Value = (&'static str, &'static str)> {
        select(&KEYS).prop_flat_map(|(name, forms)| (Just(name), select(forms)))
    }

    proptest! {
        #[test]
        fn keys_are_recognised_in_every_form_and_order(keys in prop::collection::vec(any_key(), 1..9)) {
            let (names, forms): (Vec<&str>, String) = keys.into_iter().unzip();
            prop_assert_eq!(parse(&forms), names);
        }
    }
}
