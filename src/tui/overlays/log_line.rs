//! One line of a log with its full text.

use ratatui::text::Line;

use super::text::TextOverlay;
use crate::io::logs::LogLine;
use crate::tui::format::date;
use crate::tui::view::{Context, Effect};
use crate::tui::widgets::fact;
use crate::util::text::clean;

pub fn show_log_line(line: LogLine) -> Effect {
    Effect::overlay(TextOverlay::new("Log line".to_owned(), move |context| {
        describe(&line, context)
    }))
}

fn describe(line: &LogLine, context: &Context) -> Vec<Line<'static>> {
    let theme = context.theme();
    let mut lines = vec![
        fact(theme, "Time", date(line.at, &context.options.zone)),
        fact(theme, "Droplet", line.origin.name.clone()),
    ];
    if !line.source.is_empty() {
        lines.push(fact(theme, "Source", line.source.clone()));
    }
    lines.extend([Line::default(), clean(line.text.trim_start()).into_owned().into()]);
    lines
}
