//! Formats the lines of the log page.

use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};

use crate::io::logs::{Caveat, LogLine, LogOrigin, Severity, abridge_request};
use crate::model::findings::Level;
use crate::tui::Theme;
use crate::tui::format::{clock, fit, fit_name};
use crate::tui::view::Context;
use crate::util::text::{contains_ignoring_case, find_ignoring_ascii_case};

/// The widths of the columns. They only grow, so that the messages do not jump sideways.
#[derive(Default)]
pub struct LogColumns {
    name: usize,
    source: usize,
}

impl LogColumns {
    /// Makes room for a line.
    pub fn widen(&mut self, line: &LogLine, has_name: bool) {
        self.name = self.name.max(if has_name { line.origin.name.len() } else { 0 });
        self.source = self.source.max(line.short_source().len());
    }

    pub fn row(&self, context: &Context, line: &LogLine, width: usize) -> Line<'static> {
        let theme = context.theme();
        let mut row =
            Line::from(Span::styled(clock(line.at, &context.options.zone) + " ", theme.label));

        let name_width = self.name.min(width / 6);
        if name_width > 0 {
            row.push_span(droplet_name(theme, &line.origin, name_width));
        }
        let source_width = self.source.min(width / 10);
        if source_width > 0 {
            let source = fit(line.short_source(), source_width);
            row.push_span(Span::styled(format!("{source:source_width$} "), theme.label));
        }

        let (symbol, style) = match line.severity {
            Severity::Info => (" ", Style::new()),
            Severity::Warning => theme.level(Level::Warning),
            Severity::Error => theme.level(Level::Error),
        };
        row.push_span(Span::styled(format!("{symbol} "), style));

        // A line must show the text that it was found by.
        let wanted = context.filter.trim().to_lowercase();
        let brief = abridge_request(&line.text).filter(|brief| {
            contains_ignoring_case(brief, &wanted) || !contains_ignoring_case(&line.text, &wanted)
        });
        let text = fit(brief.as_ref().unwrap_or(&line.text), width.saturating_sub(row.width()));
        row.extend(highlight(&text, &context.filter.trim().to_ascii_lowercase(), style));
        row
    }
}

pub fn caveat_lines(theme: &Theme, caveats: Vec<Caveat>) -> Vec<Line<'static>> {
    let lines = caveats.into_iter().map(|Caveat { level, text }| {
        let (symbol, style) = theme.level(level);
        Line::from(vec![Span::raw(format!("{symbol} ")), text.into()]).style(style)
    });
    lines.collect()
}

/// Returns a name and a space. The colour helps to follow one droplet among others.
fn droplet_name(theme: &Theme, origin: &LogOrigin, width: usize) -> Span<'static> {
    let styles = [theme.calm, theme.ok, theme.capacity, theme.text];
    let style = styles[origin.name.bytes().map(usize::from).sum::<usize>() % styles.len()];
    Span::styled(format!("{:width$} ", fit_name(&origin.name, width)), style).bold()
}

fn highlight(text: &str, wanted: &str, style: Style) -> [Span<'static>; 3] {
    let (start, end) = find_ignoring_ascii_case(text, wanted)
        .map_or((0, 0), |start| (start, start + wanted.len()));
    let span = |part: &str| Span::styled(part.to_owned(), style);
    [span(&text[..start]), span(&text[start..end]).bold().underlined(), span(&text[end..])]
}
