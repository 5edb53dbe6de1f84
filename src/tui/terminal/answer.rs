//! Takes the terminal's answers out of its input, however late or divided they arrive. As keys, the
//! letters of `rgb:dddd/…` would open the dialogs that reboot and delete droplets.

use std::mem;
use std::time::Duration;

use super::input::{ESCAPE, SEQUENCE_TIMEOUT};
use super::question::Expectation;
use crate::tui::theme::colors::Background;

const BELL: u8 = 0x07;
const BACKGROUND_START: &[u8] = b"\x1b]11;";
const FEATURES_START: &[u8] = b"\x1b[?";

/// Anything longer is no answer, so that a damaged one cannot swallow all later keys.
const MAX_ANSWER_BYTES: usize = 128;

/// How long the rest of `ESC ]` or `ESC [ ?` may take. As keys they are rare, so the delay hardly
/// shows.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Piece {
    /// What the user has typed, clicked or pasted.
    Input(Vec<u8>),
    /// No input has followed for a while.
    Pause,
    Background(Background),
    /// The terminal has answered the last question.
    LastAnswer,
}

/// What some bytes are.
enum Match {
    NoAnswer,
    /// Keys, or the start of an answer.
    Ambiguous,
    Unfinished,
    /// An answer has ended before the last byte.
    Damaged,
    Finished(Option<Piece>),
}

#[derive(Debug, Default)]
pub struct AnswerFilter {
    /// The bytes that may be the start of an answer.
    held: Vec<u8>,
    /// How many of them were passed on, because nothing followed in time.
    passed_on: usize,
    /// How long no byte has followed them.
    waited: Duration,
}

impl AnswerFilter {
    /// Returns how long to wait for input, if keys may be held back.
    pub fn timeout(&self) -> Option<Duration> {
        self.may_hold_keys().then_some(SEQUENCE_TIMEOUT)
    }

    fn may_hold_keys(&self) -> bool {
        self.passed_on < self.held.len() && matches!(classify(&self.held), Match::Ambiguous)
    }

    /// Splits one read. A read without bytes has timed out.
    pub fn split(&mut self, bytes: &[u8], expectation: Expectation) -> Vec<Piece> {
        let mut pieces = Vec::new();
        if bytes.is_empty() {
            self.time_out(expectation, &mut pieces);
        }

        let mut rest = bytes;
        while let [byte, after @ ..] = rest {
            if self.held.is_empty() && *byte != ESCAPE {
                // A paste can have megabytes, so text is passed on in one piece.
                let length = rest.iter().position(|it| *it == ESCAPE).unwrap_or(rest.len());
                pass_on(&rest[..length], &mut pieces);
                rest = &rest[length..];
            } else {
                self.push(*byte, &mut pieces);
                rest = after;
            }
            self.waited = Duration::ZERO;
        }
        pieces
    }

    fn time_out(&mut self, expectation: Expectation, pieces: &mut Vec<Piece>) {
        if self.may_hold_keys() {
            self.waited += SEQUENCE_TIMEOUT;
            let is_rare_key = !matches!(self.held[..], [ESCAPE] | [ESCAPE, b'[']);
            if expectation == Expectation::Soon || (is_rare_key && self.waited < ANSWER_TIMEOUT) {
                return;
            }

            pass_on(&self.held[self.passed_on..], pieces);
            self.passed_on = self.held.len();
            // While an answer may still come, the rest of it has to be recognised.
            if expectation == Expectation::None {
                self.take_held();
            }
        }
        pieces.push(Piece::Pause);
    }

    fn push(&mut self, byte: u8, pieces: &mut Vec<Piece>) {
        self.held.push(byte);
        match classify(&self.held) {
            Match::Ambiguous | Match::Unfinished => {}
            Match::Finished(answer) => {
                self.take_held();
                pieces.extend(answer);
            }
            Match::Damaged => {
                self.take_held();
                self.start_over(byte, pieces);
            }
            Match::NoAnswer => {
                self.held.pop();
                let keys = self.take_held();
                pass_on(&keys, pieces);
                if !keys.is_empty() && !self.waited.is_zero() {
                    pieces.push(Piece::Pause);
                }
                self.start_over(byte, pieces);
            }
        }
    }

    fn start_over(&mut self, byte: u8, pieces: &mut Vec<Piece>) {
        if byte == ESCAPE {
            self.held.push(byte);
        } else {
            pass_on(&[byte], pieces);
        }
    }

    /// Forgets the held bytes, and returns those that were not passed on.
    fn take_held(&mut self) -> Vec<u8> {
        mem::take(&mut self.held).split_off(mem::take(&mut self.passed_on))
    }
}

/// Keeps the bytes of one read together, because the parser of keys relies on that.
fn pass_on(bytes: &[u8], pieces: &mut Vec<Piece>) {
    if let Some(Piece::Input(input)) = pieces.last_mut() {
        input.extend(bytes);
    } else if !bytes.is_empty() {
        pieces.push(Piece::Input(bytes.to_vec()));
    }
}

/// `bytes` were ambiguous or unfinished before their last one.
fn classify(bytes: &[u8]) -> Match {
    if bytes.len() > MAX_ANSWER_BYTES {
        return Match::Damaged;
    }
    if let Some(rest) = bytes.strip_prefix(BACKGROUND_START) {
        return match rest {
            [color @ .., BELL] | [color @ .., ESCAPE, b'\\'] => {
                Match::Finished(parse_background(color).map(Piece::Background))
            }
            [.., ESCAPE, _] => Match::Damaged,
            [] | [.., ESCAPE | b' '..=b'~'] => Match::Unfinished,
            _ => Match::Damaged,
        };
    }

    match bytes.strip_prefix(FEATURES_START) {
        Some([]) => Match::Ambiguous,
        Some([.., b'0'..=b'9'] | [_, .., b';']) => Match::Unfinished,
        Some([_, .., b'c']) => Match::Finished(Some(Piece::LastAnswer)),
        None if BACKGROUND_START.starts_with(bytes) || FEATURES_START.starts_with(bytes) => {
            Match::Ambiguous
        }
        _ => Match::NoAnswer,
    }
}

/// Parses `rgb:1e1e/1e1e/2e2e`, whose parts have one to four digits.
fn parse_background(color: &[u8]) -> Option<Background> {
    let (space, parts) = str::from_utf8(color).ok()?.split_once(':')?;
    let parts: Vec<f64> = parts.split('/').map(parse_intensity).collect::<Option<_>>()?;
    let (("rgb", &[red, green, blue]) | ("rgba", &[red, green, blue, _])) = (space, &parts[..])
    else {
        return None;
    };

    let brightness = 0.2126 * red + 0.7152 * green + 0.0722 * blue;
    Some(if brightness < 0.5 { Background::Dark } else { Background::Light })
}

fn parse_intensity(digits: &str) -> Option<f64> {
    let full: u16 = match digits.len() {
        1 => 0xf,
        2 => 0xff,
        3 => 0xfff,
        4 => 0xffff,
        _ => return None,
    };
    Some(f64::from(u16::from_str_radix(digits, 16).ok()?) / f64::from(full))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;

    /// As xterm, VTE and rxvt send them.
    const ANSWERS: [&str; 3] = [
        "\x1b]11;rgb:dddd/dddd/dddd\x07\x1b[?64;1;2;6;9;15;16;17;18;21;22;28c",
        "\x1b]11;rgb:fdfd/f6f6/e3e3\x1b\\\x1b[?65;1;9c",
        "\x1b]11;rgba:ff/ff/ff/cc\x07\x1b[?1;2c",
    ];
    const LIGHT: [Piece; 2] = [Piece::Background(Background::Light), Piece::LastAnswer];

    fn split(reads: &[&str], expectation: Expectation) -> Vec<Piece> {
        let mut filter = AnswerFilter::default();
        reads.iter().flat_map(|read| filter.split(read.as_bytes(), expectation)).collect()
    }

    fn input(text: &str) -> Piece {
        Piece::Input(text.into())
    }

    fn typed(pieces: &[Piece]) -> String {
        let mut typed = Vec::new();
        for piece in pieces {
            if let Piece::Input(bytes) = piece {
                typed.extend(bytes);
            }
        }
        String::from_utf8(typed).unwrap()
    }

    fn answers(mut pieces: Vec<Piece>) -> Vec<Piece> {
        pieces.retain(|piece| !matches!(piece, Piece::Input(_) | Piece::Pause));
        pieces
    }

    #[test]
    fn the_brightness_decides() {
        for (color, expected) in [
            ("rgb:0000/0000/0000", Some(Background::Dark)),
            ("rgb:00/2b/36", Some(Background::Dark)),
            ("rgb:0/0/f", Some(Background::Dark)),
            ("rgb:fff/fff/ddd", Some(Background::Light)),
            ("rgb:ffff/ffff", None),
            ("rgb:fffff/0/0", None),
            ("?", None),
        ] {
            assert_eq!(parse_background(color.as_bytes()), expected, "{color}");
        }
    }

    #[test]
    fn of_a_late_and_divided_answer_at_most_the_escape_is_a_key() {
        for answer in ANSWERS {
            for (start, rest) in (1..answer.len()).map(|place| answer.split_at(place)) {
                let pieces = split(&[start, "", "", "", rest], Expectation::Overdue);
                assert!(matches!(&*typed(&pieces), "" | "\x1b" | "\x1b["), "{pieces:?}");
                assert_eq!(answers(pieces), LIGHT, "{start:?}");
            }
        }
    }

    #[test]
    fn escape_only_waits_while_an_answer_is_about_to_come() {
        for expectation in [Expectation::None, Expectation::Overdue] {
            assert_eq!(split(&["\x1b", ""], expectation), [input("\x1b"), Piece::Pause]);
        }
        assert_eq!(split(&["\x1b", "", ""], Expectation::Soon), []);
        let separate_keys = [input("\x1b"), Piece::Pause, input("u")];
        assert_eq!(split(&["\x1b", "", "u"], Expectation::Soon), separate_keys);
    }

    #[test]
    fn keys_that_start_like_an_answer_are_not_lost() {
        for expectation in [Expectation::None, Expectation::Overdue] {
            for keys in [["\x1b", "]", "1"], ["\x1b", "[", "?"], ["\x1b]", "1", "q"]] {
                let reads: Vec<&str> =
                    keys.into_iter().flat_map(|key| [key].into_iter().chain([""; 20])).collect();
                assert_eq!(typed(&split(&reads, expectation)), keys.concat());
            }
        }
    }

    #[test]
    fn an_answer_without_an_end_does_not_swallow_ctrl_c() {
        assert_eq!(split(&["\x1b]11;rgb:dd", "\x03q"], Expectation::Soon), [input("\x03q")]);
    }

    proptest! {
        #[test]
        fn an_answer_in_any_parts_leaves_exactly_the_keys_around_it(
            before in "([a-z]|\x1b|\x1b\\[A){0,4}",
            answer in select(&ANSWERS[..]),
            after in "([a-z]|\x1b\\[A){0,4}",
            pauses in prop::collection::vec(0..30_usize, 100),
        ) {
            let text = format!("{before}{answer}{after}");
            let mut reads = Vec::new();
            for (place, pause) in (0..text.len()).zip(pauses) {
                reads.push(&text[place..=place]);
                reads.extend(vec![""; pause]);
            }
            let pieces = split(&reads, Expectation::Soon);
            prop_assert_eq!(typed(&pieces), before + &after);
            prop_assert_eq!(answers(pieces), LIGHT);
        }

        #[test]
        fn other_input_is_passed_on_unchanged(text in "[\x1b\\[\\]1<Ma-zä\x07]{0,20}q") {
            prop_assert_eq!(split(&[&text], Expectation::Soon), [input(&text)]);
        }
    }
}
