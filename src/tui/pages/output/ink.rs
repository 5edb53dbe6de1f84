//! Reads the colours of a command's text. Nothing else in it gets to control the terminal.

use ratatui::style::{Modifier, Style};
use ratatui::text::{Line, Span};
use strum::VariantArray;

use crate::tui::Theme;
use crate::util::ink::{END_OF_INK, Ink};
use crate::util::text::escape;

/// The spaces in place of a tab, which has no width in a cell.
const TAB: &str = "    ";

enum Piece<'a> {
    Text(&'a str),
    Start(Ink),
    End,
}

/// Splits a text at the codes of our colours.
fn pieces(text: &str) -> Vec<Piece<'_>> {
    let mut pieces = Vec::new();
    let mut start = 0;
    for (at, _) in text.match_indices('\x1b') {
        let rest = &text[at..];
        let (piece, code) =
            match Ink::VARIANTS.iter().copied().find(|ink| rest.starts_with(ink.code())) {
                Some(ink) => (Piece::Start(ink), ink.code()),
                None if rest.starts_with(END_OF_INK) => (Piece::End, END_OF_INK),
                None => continue,
            };
        pieces.extend([Piece::Text(&text[start..at]), piece]);
        start = at + code.len();
    }
    pieces.push(Piece::Text(&text[start..]));
    pieces
}

pub fn lines(text: &str, theme: &Theme) -> Vec<Line<'static>> {
    let mut style = Style::new();
    let mut lines = Vec::new();
    for text in text.lines() {
        let mut line = Line::default();
        for piece in pieces(text) {
            match piece {
                Piece::Text("") => {}
                Piece::Text(text) => {
                    line.push_span(Span::styled(escape(text).replace('\t', TAB), style));
                }
                Piece::Start(ink) => style = style.patch(style_of(ink, theme)),
                Piece::End => style = Style::new(),
            }
        }
        lines.push(line);
    }
    lines
}

/// Returns the text without its colours, for the clipboard or a file.
pub fn plain(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    for line in text.split_inclusive('\n') {
        let content = line.strip_suffix('\n');
        for piece in pieces(content.unwrap_or(line)) {
            if let Piece::Text(text) = piece {
                plain.push_str(&escape(text));
            }
        }
        if content.is_some() {
            plain.push('\n');
        }
    }
    plain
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
