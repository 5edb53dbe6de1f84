//! Messages put keys and commands in backticks. The screen highlights them instead, and keeps them
//! in sight when a message is too long. Log lines and other text of the user don't pass through here.

use ratatui::style::Style;
use ratatui::text::{Line, Span};

use crate::tui::Theme;
use crate::tui::format::fit;

/// A message that is shortened for its advice keeps at least this many columns of its start.
const MIN_START: usize = 24;

const OMISSION: &str = "… ";

/// Returns the style of a key or a command.
pub fn command_style(theme: &Theme) -> Style {
    theme.calm.bold()
}

/// Replaces each pair of backticks by the style of commands.
pub fn highlight_commands<'a>(line: Line<'a>, theme: &Theme) -> Line<'a> {
    let mut spans = Vec::new();
    for span in line.spans {
        let backticks = span.content.matches('`').count();
        if backticks == 0 || backticks % 2 == 1 {
            spans.push(span);
            continue;
        }

        for (index, part) in span.content.split('`').enumerate() {
            if index % 2 == 1 {
                spans.push(Span::styled(part.to_owned(), span.style.patch(command_style(theme))));
                continue;
            }
            // `wrap` would take a first span that ends with a space for a label.
            let (words, spaces) = part.split_at(part.trim_end().len());
            let texts = [words, spaces].into_iter().filter(|text| !text.is_empty());
            spans.extend(texts.map(|text| Span::styled(text.to_owned(), span.style)));
        }
    }
    Line { spans, ..line }
}

/// Fits a highlighted line into a row. If its first command would be cut off, the words before the
/// clause with that command are left out instead.
pub fn shorten(line: Line<'static>, width: usize, theme: &Theme) -> Line<'static> {
    shorten_below(&[], line, width, theme)
}

/// Like [`shorten`], but makes no room for a command that the rows above have already.
pub fn shorten_below(
    above: &[Line],
    line: Line<'static>,
    width: usize,
    theme: &Theme,
) -> Line<'static> {
    if line.to_string().trim_end().chars().count() <= width {
        return line;
    }

    let command = command_style(theme);
    let words = split_words(&line);
    let words_above: Vec<Span> = above.iter().flat_map(split_words).collect();
    let has_new_command =
        words.iter().any(|word| word.style == command && !words_above.contains(word));

    let shortened = if has_new_command { keep_advice(&words, width, command) } else { None };
    Line::from(shortened.unwrap_or_else(|| cut(line.spans, width))).style(line.style)
}

fn split_words(line: &Line) -> Vec<Span<'static>> {
    let mut words = Vec::new();
    for span in &line.spans {
        let texts = span.content.split_inclusive(' ');
        words.extend(texts.map(|text| Span::styled(text.to_owned(), span.style)));
    }
    words
}

/// Shortens a message so that the clause with its first command stays visible. Returns `None` if
/// there is no command, if it is visible anyway, or if its clause is too long.
fn keep_advice(
    words: &[Span<'static>],
    width: usize,
    command: Style,
) -> Option<Vec<Span<'static>>> {
    // Without colours, a title has the style of commands.
    let title_end = words.iter().position(|word| word.style != command)?;
    let command_start = (title_end..words.len()).find(|index| words[*index].style == command)?;
    let command_words = words[command_start..].iter().take_while(|word| word.style == command);
    let end = command_start + command_words.count();
    if width_of(&words[..end]) < width {
        return None;
    }

    let ends_clause = |word: &Span| word.content.trim_end().ends_with([':', ';', '.']);
    let start = words[..command_start].iter().rposition(ends_clause)? + 1;
    let advice = &words[start..end];
    let room = width.checked_sub(width_of(advice) + OMISSION.chars().count())?;
    if room < MIN_START {
        return None;
    }

    let kept = (0..=start).rfind(|count| width_of(&words[..*count]) <= room)?;
    let omission = if kept < start { OMISSION } else { "" };
    Some([&words[..kept], &[omission.into()], advice].concat())
}

fn width_of(spans: &[Span]) -> usize {
    spans.iter().map(Span::width).sum()
}

/// Ends spans that are too long with an ellipsis.
fn cut(spans: Vec<Span<'static>>, width: usize) -> Vec<Span<'static>> {
    let mut kept = Vec::new();
    let mut room = width;
    for span in spans {
        if span.width() >= room {
            // The space makes a span that just fits too long, so that it gets the ellipsis.
            kept.push(Span::styled(fit(&format!("{} ", span.content), room), span.style));
            break;
        }
        room -= span.width();
        kept.push(span);
    }
    kept
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::tui::widgets::wrap;

    const OFF: &str = "web002 is off and still billed ($6/mo): to use it, press `P`, or remove it";

    fn highlighted(text: &str) -> Line<'static> {
        highlight_commands(Line::from(text.to_owned()), &Theme::default())
    }

    fn shortened(text: &str, width: usize) -> String {
        shorten(highlighted(text), width, &Theme::default()).to_string()
    }

    #[test]
    fn a_command_gets_a_style_instead_of_backticks() {
        let line = highlighted("To go on, type `:scale 5` now");
        let command = Span::styled(":scale 5", command_style(&Theme::default()));
        assert!(line.spans.contains(&command), "{line:?}");
        let rows: Vec<String> = wrap(&line, 20).iter().map(ToString::to_string).collect();
        assert_eq!(rows, ["To go on, type ", ":scale 5 now"]);
    }

    #[test]
    fn a_single_backtick_stays() {
        assert_eq!(highlighted("near `done'").to_string(), "near `done'");
    }

    #[test]
    fn advice_outlasts_the_words_before_it() {
        assert_eq!(shortened(OFF, 72), OFF.replace('`', ""));
        assert_eq!(
            shortened(OFF, 66),
            "web002 is off and still billed ($6/mo): to use it, press P, or re…"
        );
        assert_eq!(shortened(OFF, 52), "web002 is off and still billed … to use it, press P");
        assert_eq!(shortened(OFF, 30), "web002 is off and still bille…");
    }

    proptest! {
        #[test]
        fn a_shortened_line_fits(text in "([a-z]{1,9}[ :] ?|`[a-z ]{1,9}`){0,20}", width in 0..90_usize) {
            prop_assert!(shortened(&text, width).trim_end().chars().count() <= width);
        }
    }
}
