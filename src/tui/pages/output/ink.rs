//! Reads the colours of a command's text. Nothing else in it gets to control the terminal.

use std::ops::Range;
use std::sync::Arc;

use memchr::memchr_iter;
use ratatui::style::{Modifier, Style};
use ratatui::text::{Line, Span};
use strum::VariantArray;

use crate::tui::Theme;
use crate::util::ink::{END_OF_INK, Ink};
use crate::util::text::{escape, plain_bytes};

/// The spaces in place of a tab, which has no width in a cell.
const TAB: &str = "    ";

/// The code that starts one of our colours, or ends all of them.
struct Code {
    bytes: Range<usize>,
    ink: Option<Ink>,
}

fn find_codes(text: &str) -> Vec<Code> {
    let mut codes = Vec::new();
    for at in memchr_iter(0x1b, text.as_bytes()) {
        let rest = &text[at..];
        let ink = Ink::VARIANTS.iter().copied().find(|ink| rest.starts_with(ink.code()));
        let code = ink.map_or(END_OF_INK, Ink::code);
        if rest.starts_with(code) {
            codes.push(Code { bytes: at..at + code.len(), ink });
        }
    }
    codes
}

/// A text whose colours can last for many lines.
#[derive(Default)]
pub struct InkedText {
    text: Arc<String>,
    codes: Vec<Code>,
}

impl InkedText {
    pub fn new(text: Arc<String>) -> Self {
        Self { codes: find_codes(&text), text }
    }

    pub fn len(&self) -> usize {
        self.text.len()
    }

    /// Returns the line at these bytes, which must not split a code.
    pub fn line(&self, bytes: Range<usize>, theme: &Theme) -> Line<'static> {
        let content = self.text[bytes.clone()].lines().next().unwrap_or_default();
        let end = bytes.start + content.len();
        let (earlier, later) =
            self.codes.split_at(self.codes.partition_point(|code| code.bytes.start < bytes.start));
        let still_open = earlier.iter().rev().map_while(|code| code.ink);
        let mut style = still_open.fold(Style::new(), |top, ink| style_of(ink, theme).patch(top));

        let mut line = Line::default();
        let mut push = |text: &str, style: Style| {
            if !text.is_empty() {
                line.push_span(Span::styled(escape(text).replace('\t', TAB), style));
            }
        };
        let mut start = bytes.start;
        for code in later.iter().take_while(|code| code.bytes.end <= end) {
            push(&self.text[start..code.bytes.start], style);
            style = code.ink.map_or(Style::new(), |ink| style.patch(style_of(ink, theme)));
            start = code.bytes.end;
        }
        push(&self.text[start..end], style);
        line
    }
}

/// Returns the text without its colours, for the clipboard or a file.
pub fn plain(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    let mut start = 0;
    for code in find_codes(text) {
        push_escaped(&mut plain, &text[start..code.bytes.start]);
        start = code.bytes.end;
    }
    push_escaped(&mut plain, &text[start..]);
    plain
}

fn push_escaped(plain: &mut String, mut text: &str) {
    while !text.is_empty() {
        let (harmless, rest) = text.split_at(plain_bytes(text));
        let (other, rest) = rest.split_at(rest.find('\n').unwrap_or(rest.len()));
        plain.push_str(harmless);
        plain.push_str(&escape(other));
        text = rest;
    }
}

fn style_of(ink: Ink, theme: &Theme) -> Style {
    match ink {
        Ink::Strong => Style::new().add_modifier(Modifier::BOLD),
        Ink::Faint => theme.label,
        Ink::Good => theme.ok,
        Ink::Warning => theme.warning,
        Ink::Bad => theme.error,
        Ink::Accent => theme.capacity,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::util::text::is_safe;

    fn lines(text: &str, theme: &Theme) -> Vec<Line<'static>> {
        let inked = InkedText::new(Arc::new(text.to_owned()));
        let mut lines = Vec::new();
        let mut start = 0;
        for line in text.split_inclusive('\n') {
            lines.push(inked.line(start..start + line.len(), theme));
            start += line.len();
        }
        lines
    }

    #[test]
    fn colours_nest_and_end_together() {
        let theme = Theme::default();
        let text = format!("{} b", Ink::Strong.paint(&Ink::Bad.paint("a")));
        let styles: Vec<Style> = lines(&text, &theme)[0].spans.iter().map(|it| it.style).collect();
        assert_eq!(styles, [theme.error.add_modifier(Modifier::BOLD), Style::new()]);
        assert_eq!(plain(&text), "a b");
    }

    #[test]
    fn no_text_keeps_a_character_that_controls_the_terminal() {
        let parts = [
            "\x1b", "[", "0", "1", "31", "m", "]52;c;", "\x07", "\r", "\n", "\t", "\u{9b}", "é",
            "\u{202e}", "\x1b[1m", "\x1b[0m", "\x1b[2J",
        ];
        let mut rng = fastrand::Rng::with_seed(167);
        for _ in 0..2000 {
            let text: String = (0..rng.usize(..12)).filter_map(|_| rng.choice(parts)).collect();
            for line in lines(&text, &Theme::default()) {
                assert!(line.to_string().chars().all(is_safe), "{text:?}");
            }
            let is_harmless = |c: char| is_safe(c) || c == '\n' || c == '\t';
            assert!(plain(&text).chars().all(is_harmless), "{text:?}");
        }
    }
}
