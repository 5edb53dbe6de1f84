//! The way back in time: a bar like that of a video player, with the shown second on it.

use jiff::Timestamp;
use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};

use crate::config::keymap::{KeyAction, KeyContext};
use crate::tui::format::{UNKNOWN, clock};
use crate::tui::live::Live;
use crate::tui::view::{Context, Target};
use crate::tui::widgets::key_hint;

/// Draws the bar, once there is a sample to go back to.
pub fn draw(frame: &mut Frame, area: Rect, context: &Context, has_focus: bool) {
    let Some(live) = context.live else { return };
    let Some(oldest) = live.timeline.oldest() else { return };

    let width = usize::from(area.width);
    if context.is_paused {
        frame.render_widget(rewound(context, live, oldest, width, has_focus), area);
    } else {
        frame.render_widget(following(context, width), area);
        context.target(area, Target::Press(KeyAction::Pause));
    }
}

/// Returns the bar without times, which would cost bytes every second.
fn following(context: &Context, width: usize) -> Line<'static> {
    let theme = context.theme();
    let (action, label) = KeyAction::Pause.hint();
    let key = context.first_key(KeyContext::Page, action);
    let mut line = Line::default();
    if !key.is_empty() {
        line.extend(key_hint(theme, &key, label));
    }

    let handle = Span::styled("● now ", theme.ok);
    let length = width.saturating_sub(line.width() + handle.width());
    line.extend([Span::styled("━".repeat(length), theme.border), handle]);
    line
}

fn rewound(
    context: &Context,
    live: &Live,
    oldest: i64,
    width: usize,
    has_focus: bool,
) -> Line<'static> {
    let theme = context.theme();
    let shown = live.timeline.second;
    let newest = live.newest_second();
    let start = Span::styled(time(oldest, context), theme.label);
    let end = Span::styled(time(newest, context), theme.label);
    let handle = if has_focus {
        Span::styled(format!("←{}→", time(shown, context)), theme.selected).bold()
    } else {
        Span::styled(format!("[{}]", time(shown, context)), theme.warning)
    };

    let length = width.saturating_sub(start.width() + handle.width() + end.width());
    let seconds_since = |second: i64| usize::try_from(newest - second).unwrap_or(0);
    let after = (length * seconds_since(shown)).div_ceil(seconds_since(oldest).max(1)).min(length);
    Line::from(vec![
        start,
        Span::styled("━".repeat(length - after), theme.warning),
        handle,
        Span::styled("─".repeat(after), theme.border),
        end,
    ])
}

fn time(second: i64, context: &Context) -> String {
    let text = Timestamp::from_second(second)
        .map_or(UNKNOWN.to_owned(), |at| clock(at, &context.options.zone));
    format!(" {text} ")
}
