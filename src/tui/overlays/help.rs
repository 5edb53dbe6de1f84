//! All keys, and what the symbols mean.

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use ratatui::widgets::{Block, Padding, Paragraph};

use super::palette::is_available;
use crate::config::keymap::{Binding, KeyAction, KeyContext, MOUSE, MOUSE_TITLE};
use crate::tui::view::{Context, Effect, Hint, View};
use crate::tui::widgets::{boxed_panel, overlay_area, scrollbar};
use crate::util::text::capitalize;

const SYMBOLS: [(&str, &str); 6] = [
    ("●", "healthy"),
    ("○", "being added or removed"),
    ("▲ ▼", "scaling up and down"),
    ("~42%", "outdated"),
    ("—", "unknown, which is not zero"),
    ("!  ✗", "warning and error"),
];

const COLUMN_WIDTH: u16 = 55;

pub struct Help {
    /// The keys of the page behind it.
    hints: Vec<Hint>,
    scroll: u16,
    is_cut_off: bool,
}

impl Help {
    pub fn new(hints: Vec<Hint>) -> Self {
        Self { hints, scroll: 0, is_cut_off: false }
    }

    fn lines_of_page(&self, context: &Context) -> Vec<Line<'static>> {
        let (mut lines, mut keys) = (vec!["This page".bold().into()], Vec::new());
        for (action, label) in &self.hints {
            keys.push(context.key(KeyContext::Page, *action));
            // A key without a label shares that of the next one.
            if !label.is_empty() {
                let keys = std::mem::take(&mut keys).join(" ");
                lines.extend((!keys.trim().is_empty()).then(|| row(context, &keys, capitalize(label))));
            }
        }
        lines
    }

    fn lines(&self, context: &Context) -> Vec<Line<'static>> {
        let is_shown = |binding: &&Binding| is_available(binding, context);
        let keymap = &context.options.keymap;
        let mut lines = self.lines_of_page(context);
        let mut group = "";
        for binding in keymap.bindings().iter().filter(is_shown) {
            let keys = keymap.keys(binding);
            if keys.is_empty() {
                continue;
            }
            if binding.group != group {
                group = binding.group;
                heading(&mut lines, group);
            }
            lines.push(row(context, &keys, binding.description));
        }
        if context.options.mouse {
            heading(&mut lines, MOUSE_TITLE);
            lines.extend(MOUSE.map(|(input, action)| row(context, input, action)));
        }
        heading(&mut lines, "Symbols");
        lines.extend(SYMBOLS.map(|(symbol, meaning)| row(context, symbol, meaning)));
        lines
    }
}

fn heading(lines: &mut Vec<Line<'static>>, title: &'static str) {
    lines.extend([Line::default(), title.bold().into()]);
}

fn row(context: &Context, keys: &str, description: impl Into<String>) -> Line<'static> {
    Line::from(vec![format!("{keys:<10} ").into(), Span::styled(description.into(), context.theme().label)])
}

impl View for Help {
    fn key_context(&self) -> KeyContext {
        KeyContext::List
    }

    fn hints(&self, _context: &Context) -> Vec<Hint> {
        let scroll = self.is_cut_off.then_some((KeyAction::Down, "scroll"));
        std::iter::once((KeyAction::Back, "close")).chain(scroll).collect()
    }

    fn handle_key(&mut self, action: KeyAction, _context: &Context) -> Option<Vec<Effect>> {
        self.scroll = match action {
            KeyAction::Up => self.scroll.saturating_sub(1),
            KeyAction::Down => self.scroll.saturating_add(1),
            KeyAction::PageUp => self.scroll.saturating_sub(10),
            KeyAction::PageDown => self.scroll.saturating_add(10),
            KeyAction::First => 0,
            KeyAction::Last => u16::MAX,
            KeyAction::Open => return Some(vec![Effect::Close]),
            _ => return None,
        };
        Some(Vec::new())
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let theme = context.theme();
        let mut lines = self.lines(context);
        let columns = (area.width.saturating_sub(4) / COLUMN_WIDTH).clamp(1, 3);
        let end_of_first = lines.len() / usize::from(columns);
        if lines.get(end_of_first).is_some_and(|line| line.width() == 0) {
            lines.remove(end_of_first);
        }
        let rows = u16::try_from(lines.len()).unwrap_or(u16::MAX).div_ceil(columns);
        let height = (rows + 2).min(area.height);
        let area = overlay_area(frame, context, area, (area.width, height));
        let block: Block = boxed_panel(theme, "Help").padding(Padding::horizontal(1));
        let inner = block.inner(area);
        frame.render_widget(block, area);
        self.is_cut_off = rows > inner.height;
        self.scroll = self.scroll.min(rows.saturating_sub(inner.height));
        let layout = Layout::horizontal(vec![Constraint::Fill(1); columns.into()]).spacing(1);
        for (lines, column) in lines.chunks(rows.max(1).into()).zip(layout.split(inner).iter()) {
            frame.render_widget(Paragraph::new(lines.to_vec()).scroll((self.scroll, 0)), *column);
        }
        scrollbar(frame, theme, inner, self.scroll.into(), inner.height.into(), rows.into());
    }
}
