//! Draws one panel of the summary.

use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};
use unicode_width::UnicodeWidthStr;

use super::panels::{request_rows, row_id};
use crate::io::logs::Notices;
use crate::model::cluster::format_duration;
use crate::model::log_summary::{
    Counts, ErrorRow, Row, RowKey, Summary, Suspect, Table, format_share,
};
use crate::tui::format::{UNKNOWN, clock, fit, fit_name};
use crate::tui::view::{Context, Target};
use crate::tui::widgets::{RowSelection, highlight_row, note, panel};
use crate::util::text::group_digits;

const MIN_BAR_WIDTH: usize = 3;
const MAX_PLACE_WIDTH: usize = 18;

/// The minimum panel width for showing response times as well as unanswered requests.
const MIN_WIDTH_WITH_ALL_COLUMNS: usize = 50;

/// The minimum panel width for showing a sparkline beside each error message.
const MIN_WIDTH_WITH_HISTORY: usize = 90;

pub struct TableView<'a> {
    pub table: Table,
    pub summary: &'a Summary,
    pub notices: &'a Notices,
    pub chosen: &'a [RowKey],
    pub shows_period: bool,
    pub context: &'a Context<'a>,
}

/// A formatted row. Its first span is highlighted most.
struct TableLine {
    key: Option<RowKey>,
    spans: Vec<Span<'static>>,
}

/// A column of numbers.
struct Column {
    title: &'static str,
    /// The room that is kept for a number, so that the bars stand still as the numbers change.
    least_width: usize,
    cells: Vec<Span<'static>>,
}

impl Column {
    /// Returns the width with its leading space.
    fn width(&self) -> usize {
        let least = self.least_width.max(self.title.len());
        self.cells.iter().map(Span::width).max().unwrap_or(0).max(least) + 1
    }
}

impl TableView<'_> {
    /// Draws the panel. It has the focus if it gets a selection.
    pub fn draw(&self, frame: &mut Frame, area: Rect, selection: Option<&mut RowSelection>) {
        let theme = self.context.theme();
        let mut block = panel(theme, self.title());
        if selection.is_some() {
            block = block.border_style(theme.calm);
        }
        let inner = block.inner(area);

        let (heading, mut lines) = if self.table == Table::Errors {
            ("most frequent first".to_owned(), self.error_lines(inner.width.into()))
        } else {
            let limit = if selection.is_some() { usize::MAX } else { inner.height.into() };
            let rows = Row::shorten(request_rows(self.summary, self.table), limit);
            self.request_lines(&rows, inner.width.into())
        };
        frame.render_widget(block.title(note(Span::styled(heading, theme.label))), area);

        let mut selected = None;
        if let Some(selection) = selection {
            let ids: Vec<u64> = lines.iter().filter_map(|it| it.key.as_ref()).map(row_id).collect();
            let visible = selection.place(frame, inner, self.context, &ids);
            lines.drain(..visible.first().map_or(0, |(_, index)| *index));
            selected = selection.id();
        }

        for (TableLine { key, spans }, row) in lines.into_iter().zip(inner.rows()) {
            let width = u16::try_from(spans.first().map_or(0, Span::width)).unwrap_or(row.width);
            frame.render_widget(Line::from(spans), row);
            let Some(id) = key.as_ref().map(row_id) else { continue };
            self.context.target(row, Target::Row(id));
            if selected == Some(id) {
                highlight_row(frame, theme, row, Rect { width, ..row });
            }
        }
    }

    fn title(&self) -> Line<'static> {
        let theme = self.context.theme();
        let name = match self.table {
            Table::Droplets => "Droplets",
            Table::Paths => "Paths",
            Table::Clients => "Clients",
            Table::Errors => "Errors",
        };
        let mut title = Line::from(name.bold());
        if self.shows_period {
            let period = self.summary.period;
            let style = if period.is_shortened { theme.warning } else { theme.label };
            title.push_span(Span::styled(
                format!(" in {}", format_duration(period.length())),
                style,
            ));
        }
        title
    }

    /// Returns the titles of the columns, and the rows.
    fn request_lines(&self, rows: &[Row], width: usize) -> (String, Vec<TableLine>) {
        let theme = self.context.theme();
        let columns = self.columns(rows, width);
        let widths: Vec<usize> = columns.iter().map(Column::width).collect();
        let names: Vec<String> =
            rows.iter().map(|it| self.mark(it.key.as_ref(), &it.label())).collect();

        let room = width.saturating_sub(widths.iter().sum());
        let longest_name = names.iter().map(|name| name.width()).max().unwrap_or(0);
        let name_width = if longest_name + MIN_BAR_WIDTH < room { longest_name } else { room };
        let single_rows = rows.iter().filter(|row| row.key.is_some());
        let most_requests = single_rows.map(|row| row.counts.requests).max().unwrap_or(0);

        let mut lines = Vec::new();
        for (index, (row, name)) in rows.iter().zip(names).enumerate() {
            let shorten = if self.table == Table::Droplets { fit_name } else { fit };
            let style = if row.key.is_some() { Style::new() } else { theme.label };
            let mut spans = vec![Span::styled(pad(&shorten(&name, name_width), name_width), style)];
            if room > name_width {
                spans.extend(self.bar(row.counts, most_requests, room - name_width - 1));
            }
            for (column, &width) in columns.iter().zip(&widths) {
                let cell = &column.cells[index];
                spans.push(Span::styled(format!("{:>width$}", cell.content), cell.style));
            }
            lines.push(TableLine { key: row.key.clone(), spans });
        }

        let titles = columns.iter().zip(widths).map(|(it, width)| format!("{:>width$}", it.title));
        (titles.collect::<Vec<_>>().concat().trim_start().to_owned(), lines)
    }

    fn columns(&self, rows: &[Row], width: usize) -> Vec<Column> {
        let theme = self.context.theme();
        let all_rows = request_rows(self.summary, self.table);
        let column = |title, cell: &dyn Fn(&Row) -> Span<'static>| Column {
            title,
            least_width: "100%".len(),
            cells: rows.iter().map(cell).collect(),
        };

        let mut columns = vec![
            column("", &|row| self.rate(row)),
            column("5xx", &|row| self.share(row.counts, row.counts.failed)),
        ];
        let has_unanswered =
            all_rows.iter().any(|row| row.counts.is_notable(row.counts.unanswered));
        if has_unanswered {
            columns
                .push(column("unanswered", &|row| self.share(row.counts, row.counts.unanswered)));
        }
        let has_room = !has_unanswered || width >= MIN_WIDTH_WITH_ALL_COLUMNS;
        if has_room && all_rows.iter().any(|row| row.p95_ms.is_some()) {
            let slow_ms = Row::slow_threshold_ms(all_rows);
            let times = column("p95", &|row| {
                let style = if row.is_slower_than(slow_ms) { theme.warning } else { theme.label };
                Span::styled(row.format_p95().unwrap_or_default(), style)
            });
            columns.push(Column { least_width: "250 ms".len(), ..times });
        }
        columns
    }

    fn rate(&self, row: &Row) -> Span<'static> {
        if row.counts.requests == 0 {
            return Span::styled(UNKNOWN, self.context.theme().label);
        }
        let rate = self.summary.period.format_rate(row.counts.requests);
        match row.key {
            Some(RowKey::Droplet(id)) if self.notices.lacks_lines(id) => format!("~{rate}").into(),
            _ => rate.into(),
        }
    }

    /// Formats a share of failures. If a droplet or path is the suspect, only its table uses red.
    fn share(&self, counts: Counts, failures: usize) -> Span<'static> {
        let theme = self.context.theme();
        let text = counts.share(failures).map_or_else(|| UNKNOWN.to_owned(), format_share);
        let is_explained = match self.summary.suspect {
            Some(Suspect::Droplets { .. }) => self.table != Table::Droplets,
            Some(Suspect::Path { .. }) => self.table != Table::Paths,
            _ => false,
        };
        if counts.is_notable(failures) && !is_explained {
            return Span::styled(text, theme.error).bold();
        }
        Span::styled(text, theme.label)
    }

    fn bar(&self, counts: Counts, most_requests: usize, width: usize) -> [Span<'static>; 4] {
        let theme = self.context.theme();
        let length = (counts.requests * width).div_ceil(most_requests.max(1)).min(width);
        let failures = counts.failed + counts.unanswered;
        let failing = (failures * length + counts.requests / 2) / counts.requests.max(1);
        [
            " ".into(),
            Span::styled("━".repeat(failing), theme.error),
            Span::styled("━".repeat(length - failing), theme.calm),
            " ".repeat(width - length).into(),
        ]
    }

    fn error_lines(&self, width: usize) -> Vec<TableLine> {
        let theme = self.context.theme();
        let errors = &self.summary.errors;
        let count_width = errors.first().map_or(0, |most| group_digits(most.count).len()).max(5);
        let longest_place = errors.iter().map(|error| error.place.to_string().width()).max();
        let place_width = longest_place.unwrap_or(0).min(MAX_PLACE_WIDTH);

        let since_width = "for over 4m 59s ".len();
        let longest_program = errors.iter().map(|error| error.program.width()).max();
        let program_width = longest_program.unwrap_or(0).min(width / 8);

        let mut lines = Vec::new();
        for error in errors {
            let count = format!("{:>count_width$}", group_digits(error.count));
            let mut spans = vec![Span::styled(count, theme.error).bold(), "  ".into()];
            if width >= MIN_WIDTH_WITH_HISTORY {
                spans.push(Span::styled(history(error) + "  ", theme.error));
            }
            let since = match error.started_at {
                Some(at) => format!("since {}", clock(at, &self.context.options.zone)),
                None => format!("for over {}", format_duration(self.summary.period.length())),
            };
            spans.push(Span::styled(pad(&since, since_width), theme.label));
            let place = fit_name(&error.place.to_string(), place_width);
            spans.push(Span::styled(pad(&place, place_width + 2), theme.capacity).bold());
            if program_width > 0 {
                let program = fit(&error.program, program_width);
                spans.push(Span::styled(pad(&program, program_width + 2), theme.label));
            }

            let key = Some(RowKey::Error(error.pattern.clone()));
            let room = width.saturating_sub(spans.iter().map(Span::width).sum());
            spans.push(fit(&self.mark(key.as_ref(), &error.pattern), room).into());
            lines.push(TableLine { key, spans });
        }
        lines
    }

    /// Marks the name of a row to which the page is narrowed.
    fn mark(&self, key: Option<&RowKey>, name: &str) -> String {
        let is_chosen = key.is_some_and(|key| self.chosen.contains(key));
        if is_chosen { format!("› {name}") } else { name.to_owned() }
    }
}

fn history(error: &ErrorRow) -> String {
    const LEVELS: [char; 8] = [' ', '▁', '▂', '▃', '▄', '▅', '▆', '▇'];
    let top = LEVELS.len() - 1;
    // A single error must not fill the row.
    let highest = error.steps.into_iter().max().unwrap_or(0).max(top);
    error.steps.iter().map(|count| LEVELS[(count * top).div_ceil(highest)]).collect()
}

fn pad(text: &str, width: usize) -> String {
    text.to_owned() + &" ".repeat(width.saturating_sub(text.width()))
}
