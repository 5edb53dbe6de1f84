//! The widgets that pages use in addition to ratatui's own.

pub mod account;
mod advice;
mod chart;
mod charts;
mod cursor;
mod droplets;
mod graph;
mod lanes;
pub mod live;
mod moment;
mod notes;
mod period;
mod programs;
mod progress;
mod release;
mod scroll;
mod selection;
mod sparkline;
mod story;
mod timeline;
pub mod value;

pub use advice::{command_style, highlight_commands, shorten};
pub use chart::{Chart, Heading};
pub use charts::{ChartSubject, Charts, describe_limits};
pub use cursor::TimeCursor;
pub use droplets::{ColumnSet, DropletTable, PanelGrid, droplet_metrics, droplet_records};
pub use graph::Curve;
pub use lanes::lanes_within;
pub use moment::{draw_moment, final_log_lines, sample_near};
pub use notes::{draw_notes, draw_notes_within};
pub use period::{Period, end_with, next_period, value_at};
pub use programs::{draw_program_totals, draw_programs};
pub use progress::{RunningOperation, describe_release, put_back_hint, waiting_change};
use ratatui::Frame;
use ratatui::layout::{Constraint, Margin, Rect};
use ratatui::style::{Color, Modifier, Style, Stylize};
use ratatui::text::{Line, Span};
use ratatui::widgets::{
    Block, BorderType, Borders, Clear, Padding, Paragraph, Scrollbar, ScrollbarOrientation,
    ScrollbarState,
};
pub use release::{
    PendingRelease, format_minutes, has_just_ended, is_attaching, is_rollback_advisable,
    is_rollback_imminent, reason_to_stop, release_clock, release_outline, release_steps,
};
pub use scroll::{PAGE_ROWS, scrolled};
pub use selection::{RowSelection, highlight_row};
pub use sparkline::draw_cpu_sparkline;
pub use story::{awaits_metrics, describe_data_age, draw_dated_story, draw_story};
pub use timeline::Timeline;
use unicode_width::UnicodeWidthStr;
pub use value::Value;

use super::Theme;
use super::view::{Context, Target};
use crate::model::policy::Fit;

/// The style of panel titles, which would otherwise inherit the style of the border.
const TITLE: Style = Style::new().fg(Color::Reset).remove_modifier(Modifier::DIM);

pub fn panel<'a>(theme: &Theme, title: impl Into<Line<'a>>) -> Block<'a> {
    boxed_panel(theme, title).border_style(theme.border).padding(Padding::horizontal(1))
}

/// Returns a title with a line, where a border would cost too much room or be copied with the text.
pub fn heading<'a>(theme: &Theme, title: impl Into<Line<'a>>) -> Block<'a> {
    let mut title = title.into();
    title.push_span(" ");
    Block::new().borders(Borders::TOP).border_style(theme.border).title_style(TITLE).title(title)
}

/// Returns a text for the right end of a border.
pub fn note<'a>(text: impl Into<Line<'a>>) -> Line<'a> {
    let text = text.into();
    if text.width() == 0 {
        return Line::default();
    }
    let mut line = Line::from(" ");
    line.extend(
        text.spans.into_iter().map(|span| Span { style: text.style.patch(span.style), ..span }),
    );
    line.push_span(" ");
    line.right_aligned()
}

/// Returns the part of an area for text that has no border.
pub fn indented(area: Rect) -> Rect {
    area.inner(Margin::new(1, 0))
}

/// Says why an area is empty.
pub fn draw_placeholder(frame: &mut Frame, area: Rect, theme: &Theme, text: &str) {
    frame.render_widget(Line::styled(text, theme.label).centered(), area);
}

/// Returns the height of some lines.
pub fn rows_of<T>(lines: &[T]) -> u16 {
    u16::try_from(lines.len()).unwrap_or(u16::MAX)
}

/// Returns the frame of an overlay.
pub fn boxed_panel<'a>(theme: &Theme, title: impl Into<Line<'a>>) -> Block<'a> {
    let mut title = title.into();
    title.spans.insert(0, " ".into());
    title.push_span(" ");
    Block::bordered()
        .border_type(BorderType::Rounded)
        .border_style(theme.label)
        .title_style(TITLE)
        .title(title)
}

/// Draws a scrollbar to the right of a text or a table, if not everything fits.
pub fn scrollbar(
    frame: &mut Frame,
    theme: &Theme,
    content: Rect,
    offset: usize,
    visible: usize,
    total: usize,
) {
    if total <= visible || content.height < 2 {
        return;
    }

    let area = Rect { width: content.width + 1, ..content }.intersection(frame.area());
    let mut state = ScrollbarState::new(total - visible).position(offset);
    let bar =
        Scrollbar::new(ScrollbarOrientation::VerticalRight).begin_symbol(None).end_symbol(None);
    let bar = bar.track_symbol(None).thumb_symbol("┃").thumb_style(theme.label);
    frame.render_stateful_widget(bar, area, &mut state);
}

/// The narrowest useful part of a page beside an overlay, in columns and rows.
const MIN_COLUMNS_BESIDE: u16 = 12;
const MIN_ROWS_BESIDE: u16 = 4;

/// Clears an area in the centre and returns it. Nothing behind it can be clicked any more.
pub fn overlay_area(
    frame: &mut Frame,
    context: &Context,
    area: Rect,
    (width, height): (u16, u16),
) -> Rect {
    // Scraps of the page around the overlay would only distract.
    let width = if width + MIN_COLUMNS_BESIDE > area.width { area.width } else { width };
    let height = if height + MIN_ROWS_BESIDE > area.height { area.height } else { height };

    let area = area.centered(Constraint::Length(width), Constraint::Length(height));
    frame.render_widget(Clear, area);
    context.target(area, Target::Nothing);
    area
}

/// Draws a text in a frame in front of the page.
pub fn text_overlay(
    frame: &mut Frame,
    area: Rect,
    context: &Context,
    title: &str,
    lines: &[Line],
    scroll: &mut u16,
) {
    const MAX_WIDTH: u16 = 84;
    // The size of the border and padding. The same room stays free around the overlay.
    const FRAME_COLUMNS: u16 = 4;
    const FRAME_ROWS: u16 = 2;

    let width = area.width.saturating_sub(FRAME_COLUMNS).min(MAX_WIDTH);
    let text_width = width.saturating_sub(FRAME_COLUMNS);
    let wrapped: Vec<Line> = lines.iter().flat_map(|line| wrap(line, text_width)).collect();
    let max_height = area.height.saturating_sub(FRAME_ROWS);
    let height = rows_of(&wrapped).saturating_add(FRAME_ROWS).min(max_height);
    let area = overlay_area(frame, context, area, (width, height));

    let block = boxed_panel(context.theme(), title).padding(Padding::horizontal(1));
    let inner = block.inner(area);
    frame.render_widget(block, area);

    scrolled_text(frame, inner, context, lines, scroll);
}

/// Draws wrapped lines with their scrollbar from `scroll` on, which is reduced to the last possible
/// value. Returns their total number.
pub fn scrolled_text(
    frame: &mut Frame,
    area: Rect,
    context: &Context,
    lines: &[Line],
    scroll: &mut u16,
) -> usize {
    let lines: Vec<Line> = lines.iter().flat_map(|line| wrap(line, area.width)).collect();
    let total = lines.len();
    *scroll =
        (*scroll).min(u16::try_from(total.saturating_sub(area.height.into())).unwrap_or(u16::MAX));
    frame.render_widget(Paragraph::new(lines).scroll((*scroll, 0)), area);
    scrollbar(frame, context.theme(), area, usize::from(*scroll), area.height.into(), total);
    total
}

/// Breaks a line between words. Continued lines are indented like the first one, or like the text
/// after its label or symbol.
pub fn wrap<'a>(line: &Line<'a>, width: u16) -> Vec<Line<'a>> {
    let width = usize::from(width).max(8);
    if line.width() <= width {
        return vec![line.clone()];
    }
    let indent = hanging_indent(line);
    let max_word_width = width - indent.min(width / 2);

    let mut lines = Vec::new();
    let mut current = Vec::new();
    let mut used = 0;
    for span in &line.spans {
        let words = span.content.split_inclusive(' ');
        for word in words.flat_map(|word| split_long(word, max_word_width)) {
            let overflows = used + word.trim_end().width() > width;
            if overflows && used > indent {
                lines.push(Line::from(std::mem::take(&mut current)).style(line.style));
                current.push(Span::raw(" ".repeat(indent)));
                used = indent;
            }
            used += word.width();
            current.push(Span::styled(word, span.style));
        }
    }
    lines.push(Line::from(current).style(line.style));
    lines
}

fn hanging_indent(line: &Line) -> usize {
    match &line.spans[..] {
        [label, _, ..] if label.content.ends_with(' ') => label.width(),
        [first, ..] => first.content.len() - first.content.trim_start().len(),
        [] => 0,
    }
}

/// Splits a word that is longer than a line, such as a part of a JSON document.
fn split_long(word: &str, width: usize) -> Vec<String> {
    let mut parts = Vec::new();
    let mut part = String::new();
    for c in word.chars() {
        // Measuring is slow, and no text has more columns than bytes.
        if part.len() >= width && part.width() >= width {
            parts.push(std::mem::take(&mut part));
        }
        part.push(c);
    }
    parts.push(part);
    parts
}

/// Returns a label and a value, aligned with others.
pub fn fact<'a>(theme: &Theme, label: &'a str, value: impl Into<Span<'a>>) -> Line<'a> {
    Line::from(vec![Span::styled(format!("{label:<12}"), theme.label), value.into()])
}

/// Styles a comparison of traffic with capacity. Only a proven fit is green.
pub(super) fn fit_span(text: &str, fit: Fit, theme: &Theme) -> Span<'static> {
    match fit {
        Fit::Proven => Span::styled(text.to_owned(), theme.ok),
        Fit::Untested => Span::styled(format!("{text}, estimated"), theme.text),
        Fit::Doubtful => Span::styled("unknown during trouble", theme.label),
        Fit::Tight => Span::styled(format!("{text}, tight"), theme.warning),
        Fit::Overloaded => Span::styled(format!("{text}, overloaded"), theme.error),
    }
}

/// Returns a key hint: ` u scale up `. A key without a label shares that of the next key.
pub fn key_hint(theme: &Theme, key: &str, label: &str) -> [Span<'static>; 2] {
    let label = if label.is_empty() { String::new() } else { format!(" {label} ") };
    [format!(" {key}").bold(), Span::styled(label, theme.label)]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wrapped(text: &str, width: u16) -> Vec<String> {
        wrap(&Line::from(text), width)
            .iter()
            .map(|line| line.to_string().trim_end().to_owned())
            .collect()
    }

    #[test]
    fn text_is_wrapped_between_words_and_nothing_is_lost() {
        assert_eq!(wrapped("one two three", 9), ["one two", "three"]);
        assert_eq!(wrapped("  one two three", 10), ["  one two", "  three"]);
        assert_eq!(wrapped("{\"tags\":[\"web\"]}", 8), ["{\"tags\":", "[\"web\"]}"]);
        let fact = Line::from(vec!["Tags  ".into(), "one two three".into()]);
        assert_eq!(
            wrap(&fact, 14).iter().map(ToString::to_string).collect::<Vec<_>>(),
            ["Tags  one two ", "      three"]
        );
    }
}
