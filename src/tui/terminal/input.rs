//! Turns the bytes from the terminal into keys, clicks and pasted text.
//!
//! Escape is a key and also starts the sequences of other keys. tmux holds it back for half a
//! second, and then sends it together with whatever was pressed meanwhile.

use std::mem;
use std::time::Duration;

use crossterm::event::{Event, KeyCode, KeyEvent, KeyModifiers};

pub const ESCAPE: u8 = 0x1b;

/// How long the rest of a sequence may take. A network can divide it.
pub const SEQUENCE_TIMEOUT: Duration = Duration::from_millis(30);

/// How much longer [`CSI`] waits for the rest of a mouse report. As a key it is rare, so the delay
/// hardly shows.
const MOUSE_TIMEOUT: Duration = Duration::from_millis(500);

const CSI: &[u8] = b"\x1b[";

const PASTE_START: &[u8] = b"\x1b[200~";
const PASTE_END: &[u8] = b"\x1b[201~";

/// How much of a paste is kept. It is more than a text field takes, so that the field reports the cut.
const MAX_PASTE_BYTES: usize = 16 * 1024;

const CTRL_C: u8 = 0x03;

/// Keys that some terminals send in another form.
const OTHER_FORMS: [(&[u8], KeyCode); 3] =
    [(b"\x08", KeyCode::Backspace), (b"\x1bOw", KeyCode::End), (b"\x1bOM", KeyCode::Enter)];

/// The start of a sequence whose end has not arrived.
#[derive(Debug, Default)]
pub struct InputParser {
    pending: Vec<u8>,
    /// Whether the pending bytes are a key unless the rest of a mouse report follows.
    is_overdue: bool,
    /// The bytes that were taken for a key because nothing followed in time.
    timed_out: Vec<u8>,
    /// Whether the start of the pending mouse report was taken for a key. That may have closed what
    /// was clicked.
    discards_pending: bool,
}

impl InputParser {
    /// Returns how long to wait for input, if the lack of it has a meaning.
    pub fn timeout(&self) -> Option<Duration> {
        if !self.is_ambiguous() {
            return None;
        }
        Some(if self.is_overdue { MOUSE_TIMEOUT } else { SEQUENCE_TIMEOUT })
    }

    /// Returns the events that one read completes. A read without bytes has timed out.
    pub fn parse(&mut self, bytes: &[u8]) -> Vec<Event> {
        if bytes.is_empty() {
            return self.time_out().into_iter().collect();
        }

        let mut events = Vec::new();
        // Bytes that have waited in vain for the rest of a mouse report were a key.
        if self.is_overdue && !continues_mouse_report(&self.pending, bytes) {
            events.extend(self.flush());
        }
        self.is_overdue = false;
        self.resume_late_mouse_report(bytes);

        for &byte in bytes {
            let completed = self.push(byte);
            if let Some(event) = completed
                && !self.discards_pending
            {
                events.push(event);
            }
            if self.pending.is_empty() {
                self.discards_pending = false;
            }
        }
        events
    }

    /// If the last key was really the start of a mouse report, the report is parsed to its end and
    /// dropped. Its other bytes would otherwise be taken for keys, too.
    fn resume_late_mouse_report(&mut self, bytes: &[u8]) {
        let start = mem::take(&mut self.timed_out);
        if continues_mouse_report(&start, bytes) {
            self.pending = start;
            self.discards_pending = true;
        }
    }

    fn time_out(&mut self) -> Option<Event> {
        // The end of a paste can get lost. Only the pause shows that Ctrl-C was pressed and not
        // pasted, in which case quitting would leave the rest of the text to the shell.
        if self.pending.starts_with(PASTE_START) && self.pending.ends_with(&[CTRL_C]) {
            self.pending.clear();
            return self.push(CTRL_C);
        }

        if self.pending == CSI && !self.is_overdue {
            // This may be the start of a mouse report, which gets a second timeout.
            self.is_overdue = true;
            return None;
        }

        self.is_overdue = false;
        if !self.is_ambiguous() {
            return None;
        }
        self.timed_out.clone_from(&self.pending);
        self.flush()
    }

    /// Returns the event that this byte completes. Unknown sequences are dropped.
    fn push(&mut self, byte: u8) -> Option<Event> {
        if self.pending.starts_with(PASTE_START) {
            return self.push_pasted(byte);
        }
        if byte == CTRL_C && !self.is_ambiguous() {
            // No sequence contains this byte, so the pending one will never end.
            self.pending.clear();
        }
        if byte == ESCAPE && self.is_ambiguous() {
            // A new sequence starts, so the pending bytes were a key.
            let key = self.flush();
            self.pending.push(ESCAPE);
            return key;
        }

        self.pending.push(byte);
        if let Some((_, code)) = OTHER_FORMS.iter().find(|(form, _)| *form == self.pending) {
            self.pending.clear();
            return Some(Event::Key((*code).into()));
        }
        if self.is_ambiguous() {
            return None;
        }

        let event = match terminput::Event::parse_from(&self.pending) {
            // The sequence is not complete yet.
            Ok(None) => return None,
            Ok(Some(event)) => terminput_crossterm::to_crossterm(event).ok(),
            Err(_) => None,
        };
        self.pending.clear();
        event
    }

    /// Returns the paste that this byte completes. A long one keeps its start, and room for its end mark.
    fn push_pasted(&mut self, byte: u8) -> Option<Event> {
        if self.pending.len() == MAX_PASTE_BYTES {
            self.pending.remove(MAX_PASTE_BYTES - PASTE_END.len());
        }
        self.pending.push(byte);

        let text = self.pending.strip_suffix(PASTE_END)?.strip_prefix(PASTE_START)?;
        let paste = Event::Paste(String::from_utf8_lossy(text).into_owned());
        self.pending.clear();
        Some(paste)
    }

    /// Returns true if the last bytes are either a key or the start of a sequence.
    fn is_ambiguous(&self) -> bool {
        matches!(self.pending[..], [ESCAPE] | [ESCAPE, b'[' | b'O'])
    }

    /// Takes ambiguous bytes for a key, because nothing has followed.
    fn flush(&mut self) -> Option<Event> {
        if !self.is_ambiguous() {
            return None;
        }
        let key = match mem::take(&mut self.pending)[..] {
            [_, letter] => KeyEvent::new(KeyCode::Char(letter.into()), KeyModifiers::ALT),
            _ => KeyCode::Esc.into(),
        };
        Some(Event::Key(key))
    }
}

/// Recognises the SGR form and the older one. Nobody types that much of either within one read.
fn continues_mouse_report(start: &[u8], rest: &[u8]) -> bool {
    let report = [start, rest].concat();
    !start.is_empty()
        && matches!(report.strip_prefix(CSI), Some([b'<', b'0'..=b'9', ..] | [b'M', _, _, _, ..]))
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
        parse_reads(&[text, "", ""])
    }

    fn parse_reads(reads: &[&str]) -> Vec<String> {
        let mut parser = InputParser::default();
        let events: Vec<Event> =
            reads.iter().flat_map(|text| parser.parse(text.as_bytes())).collect();
        let name = |event: &Event| {
            event.as_key_event().map_or(format!("{event:?}"), |key| Key::from(&key).to_string())
        };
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
        assert_eq!(
            parse("\x1b[200~u\x1b\x1by\x1b[201~\x1b[99~q"),
            [r#"Paste("u\u{1b}\u{1b}y")"#, "q"]
        );
    }

    #[test]
    fn a_long_paste_keeps_its_start_and_presses_no_keys() {
        let room = MAX_PASTE_BYTES - PASTE_START.len() - PASTE_END.len();
        for length in (room - 1..room + 8).chain([100_000]) {
            let text: String = "0123456".chars().cycle().take(length).collect();
            let paste = format!("Paste({:?})", &text[..length.min(room)]);
            assert_eq!(parse(&format!("\x1b[200~{text}\x1b[201~q")), [&paste, "q"]);
        }
    }

    #[test]
    fn ctrl_c_ends_what_never_ends_unless_it_is_pasted() {
        let long = format!("\x1b[200~{}", "y".repeat(2 * MAX_PASTE_BYTES));
        for start in ["\x1b[200~", "\x1b[200~uy\x1b[20", &long, "\x1b[12"] {
            assert_eq!(parse_reads(&[start, "", "\x03", "", "q"]), ["ctrl-c", "q"]);
        }
        assert_eq!(
            parse_reads(&["\x1b[200~a\x03", "b", "", "c\x03\x1b[201~", ""]),
            [r#"Paste("a\u{3}bc\u{3}")"#]
        );
    }

    #[test]
    fn the_rest_of_a_divided_mouse_report_presses_no_keys() {
        for report in ["\x1b[<0;12;7M", "\x1b[M uy"] {
            let click = parse(&format!("{report}q"));
            assert!(click[0].starts_with("Mouse"), "{click:?}");
            assert_eq!(parse_reads(&[&report[..1], "", "", &report[1..], "q"]), ["esc", "q"]);
            assert_eq!(parse_reads(&[&report[..2], "", "", "", &report[2..], "q"]), ["alt-[", "q"]);
            for (start, rest) in (2..report.len()).map(|place| report.split_at(place)) {
                assert_eq!(parse_reads(&[start, "", rest, "q"]), click, "{start:?}");
            }
        }
    }

    #[test]
    fn typed_keys_are_not_taken_for_a_mouse_report() {
        assert_eq!(parse_reads(&["\x1b", "", "[", "<", "0"]), ["esc", "[", "<", "0"]);
        assert_eq!(parse_reads(&["\x1b[", "", "A"]), ["alt-[", "A"]);
        assert_eq!(parse_reads(&["\x1b[", "", "<"]), ["alt-[", "<"]);
    }

    fn any_key() -> impl Strategy<Value = (&'static str, &'static str)> {
        select(&KEYS).prop_flat_map(|(name, forms)| (Just(name), select(forms)))
    }

    proptest! {
        #[test]
        fn keys_are_recognised_in_every_form_and_order(
            keys in prop::collection::vec(any_key(), 1..9),
        ) {
            let (names, forms): (Vec<&str>, String) = keys.into_iter().unzip();
            prop_assert_eq!(parse(&forms), names);
        }
    }
}
