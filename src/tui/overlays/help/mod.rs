//! The help overlay. It shows the most important keys for the current page, and below them all keys
//! and the meaning of the symbols.

mod summary;

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};
use ratatui::widgets::{Block, Padding, Paragraph};

use super::palette::is_available;
use crate::config::keymap::{Binding, KeyAction, KeyContext, MOUSE, MOUSE_TITLE};
use crate::tui::view::{Context, Effect, Hint, View};
use crate::tui::widgets::{boxed_panel, command_style, note, overlay_area, rows_of, scrollbar};

const SYMBOLS: [(&str, &str); 7] = [
    ("●", "healthy"),
    ("○", "being added or removed"),
    ("• ▸ ✓", "marked, in its turn, and done"),
    ("▲ ▼", "scaling up and down"),
    ("~42%", "outdated"),
    ("—", "unknown, which is not zero"),
    ("!  ✗", "warning and error"),
];

const COLUMN_WIDTH: u16 = 55;
const SUMMARY_COLUMN_WIDTH: u16 = 24;
const KEY_WIDTH: usize = 10;
const BORDERS: u16 = 2;

pub struct Help {
    /// The keys of the page behind it.
    hints: Vec<Hint>,
    /// The first row of the full list, or `None` for the summary.
    scroll: Option<u16>,
}

impl Help {
    pub fn new(hints: Vec<Hint>) -> Self {
        Self { hints, scroll: None }
    }

    /// Scrolling up from the top of the full list leads to the summary.
    fn scrolled_up(&self, rows: u16) -> Option<u16> {
        match self.scroll {
            None | Some(0) => None,
            Some(scroll) => Some(scroll.saturating_sub(rows)),
        }
    }

    fn scrolled_down(&self, rows: u16) -> u16 {
        self.scroll.map_or(0, |scroll| scroll.saturating_add(rows))
    }

    fn draw_summary(&self, frame: &mut Frame, area: Rect, context: &Context) {
        let count = column_count(area, SUMMARY_COLUMN_WIDTH);
        let columns = summary::arrange(&summary::sections(context, &self.hints), count.into());
        let rows = columns.iter().map(|lines| rows_of(lines)).max().unwrap_or(0);
        let has_spare_rows = rows + 8 <= area.height;
        let padding =
            if has_spare_rows { Padding::symmetric(2, 1) } else { Padding::horizontal(2) };
        let width = count * SUMMARY_COLUMN_WIDTH + padding.left + padding.right + BORDERS;
        let height = rows + padding.top + padding.bottom + BORDERS;
        let area = overlay_area(frame, context, area, (width, height));

        let block = summary_panel(context).padding(padding);
        let places =
            Layout::horizontal(vec![Constraint::Fill(1); count.into()]).split(block.inner(area));
        frame.render_widget(block, area);
        for (lines, place) in columns.into_iter().zip(places.iter()) {
            frame.render_widget(Paragraph::new(lines), *place);
        }
    }

    fn lines(context: &Context) -> Vec<Line<'static>> {
        let is_shown = |binding: &&Binding| is_available(binding, context);
        let keymap = &context.options.keymap;
        let mut lines = Vec::new();
        let mut group = "";
        for binding in keymap.listed_bindings().iter().filter(is_shown) {
            let keys = keymap.format_keys(binding);
            if keys.is_empty() {
                continue;
            }
            if binding.group != group {
                group = binding.group;
                heading(&mut lines, group);
            }
            lines.push(row(context, &keys, KEY_WIDTH, binding.description()));
        }

        if context.options.mouse {
            heading(&mut lines, MOUSE_TITLE);
            lines.extend(MOUSE.map(|(input, action)| row(context, input, KEY_WIDTH, action)));
        }
        heading(&mut lines, "Symbols");
        lines.extend(SYMBOLS.map(|(symbol, meaning)| row(context, symbol, KEY_WIDTH, meaning)));
        lines
    }

    /// Returns the lines, without a blank one at the top of the second column.
    fn lines_for_columns(column_count: u16, context: &Context) -> Vec<Line<'static>> {
        let mut lines = Self::lines(context);
        let top_of_second = lines.len() / usize::from(column_count);
        if lines.get(top_of_second).is_some_and(|line| line.width() == 0) {
            lines.remove(top_of_second);
        }
        lines
    }
}

fn column_count(area: Rect, column_width: u16) -> u16 {
    (area.width.saturating_sub(4) / column_width).clamp(1, 3)
}

fn summary_panel(context: &Context) -> Block<'static> {
    let theme = context.theme();
    let palette_key = context.first_key(KeyContext::Page, KeyAction::Palette);
    let palette = format!("{palette_key} finds every action by its name");
    let down_key = context.first_key(KeyContext::List, KeyAction::Down);
    let more = format!(" {down_key}: all keys and symbols ");

    boxed_panel(theme, KeyAction::Help.title().bold())
        .title(note(Span::styled(palette, theme.label)))
        .title_bottom(Line::styled(more, theme.label))
}

fn heading(lines: &mut Vec<Line<'static>>, title: &'static str) {
    if !lines.is_empty() {
        lines.push(Line::default());
    }
    lines.push(title.bold().into());
}

fn row(
    context: &Context,
    keys: &str,
    width: usize,
    description: impl Into<String>,
) -> Line<'static> {
    context.highlight(vec![
        Span::styled(format!("{keys:<width$} "), command_style(context.theme())),
        description.into().into(),
    ])
}

impl View for Help {
    fn key_context(&self) -> KeyContext {
        KeyContext::List
    }

    fn borrowed_keys(&self) -> Vec<KeyAction> {
        vec![KeyAction::Palette]
    }

    fn hints(&self, _context: &Context) -> Vec<Hint> {
        vec![
            (KeyAction::Back, "close"),
            (KeyAction::Down, if self.scroll.is_some() { "scroll" } else { "all keys" }),
        ]
    }

    fn handle_key(&mut self, action: KeyAction, _context: &Context) -> Option<Vec<Effect>> {
        self.scroll = match action {
            KeyAction::Up => self.scrolled_up(1),
            KeyAction::Down => Some(self.scrolled_down(1)),
            KeyAction::PageUp => self.scrolled_up(10),
            KeyAction::PageDown => Some(self.scrolled_down(10)),
            KeyAction::First => None,
            KeyAction::Last => Some(u16::MAX),
            KeyAction::Open => return Some(vec![Effect::Close]),
            KeyAction::Palette => return Some(vec![Effect::Close, Effect::Press(action)]),
            _ => return None,
        };
        Some(Vec::new())
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let theme = context.theme();
        frame.buffer_mut().set_style(area, Style::reset().patch(theme.border));
        // Only the full list has a scroll position.
        let Some(scroll) = &mut self.scroll else { return self.draw_summary(frame, area, context) };

        let columns = column_count(area, COLUMN_WIDTH);
        let lines = Self::lines_for_columns(columns, context);
        let rows = u16::try_from(lines.len()).unwrap_or(u16::MAX).div_ceil(columns);
        let height = (rows + BORDERS).min(area.height);
        let area = overlay_area(frame, context, area, (area.width, height));
        let block: Block = boxed_panel(theme, "All keys".bold()).padding(Padding::horizontal(1));
        let inner = block.inner(area);
        frame.render_widget(block, area);

        let max_scroll = rows.saturating_sub(inner.height);
        *scroll = max_scroll.min(*scroll);

        let column_areas =
            Layout::horizontal(vec![Constraint::Fill(1); columns.into()]).spacing(1).split(inner);
        let column_texts = lines.chunks(rows.max(1).into());
        for (text, column_area) in column_texts.zip(column_areas.iter()) {
            frame.render_widget(Paragraph::new(text.to_vec()).scroll((*scroll, 0)), *column_area);
        }
        scrollbar(frame, theme, inner, (*scroll).into(), inner.height.into(), rows.into());
    }
}
