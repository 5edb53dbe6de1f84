//! The rows below the header. Their number depends only on the terminal, so that no news moves the
//! page below them.

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::text::{Line, Span};
use ratatui::widgets::Paragraph;

use super::advice::shorten_below;
use super::{Autoscaler, indented, wrap};
use crate::tui::view::Context;

/// What the first row is wider than the others.
pub(super) const INDENT: u16 = 2;

/// Returns the rows of the headline on a page.
pub fn headline_rows(page: Rect) -> u16 {
    match page.height {
        ..14 => 2,
        14..44 => 3,
        _ => 4,
    }
}

/// Draws the news of the cluster, and returns the rest of the page.
pub fn draw_news(frame: &mut Frame, page: Rect, context: &Context) -> Rect {
    draw_news_with(frame, page, context, headline_rows(page), Vec::new())
}

/// Like [`draw_news`], but what a page has to say replaces the news that is not urgent.
pub fn draw_news_with(
    frame: &mut Frame,
    page: Rect,
    context: &Context,
    rows: u16,
    of_page: Vec<Line<'static>>,
) -> Rect {
    let autoscaler = Autoscaler::new(context);
    let width = indented(page).width;
    if of_page.is_empty() {
        return draw_headline(frame, page, context, rows, &autoscaler.news_within(width, rows));
    }

    let mut news = autoscaler.urgent_news(width);
    news.truncate(usize::from(rows) - 1);
    news.extend(of_page);
    draw_headline(frame, page, context, rows, &news)
}

/// Draws as much of the news as fits, and returns the rest of the page.
pub fn draw_headline(
    frame: &mut Frame,
    page: Rect,
    context: &Context,
    rows: u16,
    news: &[Line<'static>],
) -> Rect {
    let [top, rest] = Layout::vertical([Constraint::Length(rows), Constraint::Fill(1)]).areas(page);
    let top = indented(top);
    frame.render_widget(Paragraph::new(fit_news(news, top, context)), top);
    rest
}

/// Gives each item a row, and the spare rows to the first ones that are too long.
pub fn fit_news(news: &[Line<'static>], area: Rect, context: &Context) -> Vec<Line<'static>> {
    let shown = &news[..news.len().min(area.height.into())];
    let hidden = news.len() - shown.len();
    let mut spare_rows = usize::from(area.height) - shown.len();

    let mut rows = Vec::new();
    for (index, item) in shown.iter().enumerate() {
        let item = &context.highlight(item.clone());
        let fits_first_row = index == 0 && item.width() <= area.width.into();
        let width = if fits_first_row { area.width } else { area.width.saturating_sub(INDENT) };
        let mut wrapped = wrap(item, width);
        let row_count = wrapped.len().min(spare_rows + 1);
        spare_rows -= row_count - 1;

        let is_last = index + 1 == shown.len();
        let more = if is_last && hidden > 0 { format!("  +{hidden} more") } else { String::new() };
        let room = usize::from(width).saturating_sub(more.len());
        let rest = join(wrapped.split_off(row_count - 1));
        let mut last = shorten_below(&rows, rest, room, context.theme());
        last.push_span(Span::styled(more, context.theme().label));
        rows.extend(wrapped);
        rows.push(last);
    }

    for row in rows.iter_mut().skip(1) {
        row.spans.insert(0, " ".repeat(INDENT.into()).into());
    }
    rows
}

/// Undoes the wrapping of some rows.
fn join(rows: Vec<Line<'static>>) -> Line<'static> {
    let mut rows = rows.into_iter();
    let mut joined = rows.next().unwrap_or_default();
    for row in rows {
        // The first span of a continued row is its indent.
        joined.spans.extend(row.spans.into_iter().skip(1));
    }
    joined
}
