//! Tables that fit the terminal.

use unicode_width::UnicodeWidthStr;

use crate::app::program::console::Style;
use crate::util::ink::Ink;
use crate::util::text::{fit, fit_name, wrap_words};

#[derive(Clone)]
pub struct Cell {
    text: String,
    ink: Option<Ink>,
}

pub fn plain(text: impl Into<String>) -> Cell {
    Cell { text: text.into(), ink: None }
}

pub fn colored(text: impl Into<String>, ink: Ink) -> Cell {
    Cell { text: text.into(), ink: Some(ink) }
}

/// A cell for a value that may be missing.
pub fn or_unknown(text: Option<String>) -> Cell {
    plain(text.unwrap_or_else(|| "unknown".to_owned()))
}

/// The width below which the flexible column is never shortened.
const MIN_WIDTH: usize = 8;

/// The width that a column needs to stay in its row, if it may move below that.
const MIN_WRAPPED_WIDTH: usize = 28;

/// The space before a cell that has moved below its row.
const INDENT: &str = "    ";

/// The width of a column that is not shown.
const LEFT_OUT: usize = 0;

/// The space after a column.
const SPACING: usize = 2;

/// A table whose columns are as wide as their widest cell. In a narrow terminal, columns are left
/// out or shortened.
pub struct TextTable {
    rows: Vec<Vec<Cell>>,
    /// The title of the column that is shortened. Times and numbers never are.
    flexible: &'static str,
    /// The titles of the columns that are left out before the flexible one is shortened.
    optional: &'static [&'static str],
    /// Whether the text of the flexible column continues in the next line instead.
    wraps: bool,
    /// If the flexible column may move below its row, the column that is shortened after that.
    shortened_last: Option<&'static str>,
    /// How many rows [`Self::render_new`] has returned.
    rendered: usize,
}

impl TextTable {
    pub fn new(titles: &[&str]) -> Self {
        Self {
            rows: vec![titles.iter().map(|title| colored(*title, Ink::Faint)).collect()],
            rendered: 0,
            flexible: "",
            optional: &[],
            wraps: false,
            shortened_last: None,
        }
    }

    /// Makes a narrow terminal drop the `optional` columns in order, and then shorten `flexible`.
    #[must_use]
    pub fn fitted(self, flexible: &'static str, optional: &'static [&'static str]) -> Self {
        Self { flexible, optional, ..self }
    }

    /// Makes the text of a column continue in the next line.
    #[must_use]
    pub fn wrapped(self, flexible: &'static str) -> Self {
        Self { flexible, wraps: true, ..self }
    }

    /// Moves the wrapped column below its row if it gets too narrow, and then shortens this one.
    #[must_use]
    pub fn or_stacked(self, shortened_last: &'static str) -> Self {
        Self { shortened_last: Some(shortened_last), ..self }
    }

    #[must_use]
    pub fn without(mut self, title: &str) -> Self {
        if let Some(column) = self.column(title) {
            for row in &mut self.rows {
                row.remove(column);
            }
        }
        self
    }

    pub fn row(&mut self, cells: Vec<Cell>) {
        self.rows.push(cells);
    }

    pub fn render(&self, style: Style) -> String {
        self.render_from(0, style)
    }

    /// Returns the rows that were added since the last call.
    pub fn render_new(&mut self, style: Style) -> String {
        let rendered = std::mem::replace(&mut self.rendered, self.rows.len());
        self.render_from(rendered, style)
    }

    fn render_from(&self, first: usize, style: Style) -> String {
        let mut widths: Vec<usize> = (0..).map_while(|column| self.widest_cell(column)).collect();
        if let Some(limit) = style.width {
            self.fit(&mut widths, limit);
        }

        let mut text = String::new();
        let stacked = self.wrapped_column().filter(|column| widths[*column] == LEFT_OUT);
        for (index, row) in self.rows.iter().enumerate().skip(first) {
            let Some(column) = stacked else {
                for cells in self.lines_of(row, &widths) {
                    text += &render_line(&cells, &widths, style);
                }
                continue;
            };

            text += &render_line(row, &widths, style);
            let is_title = index == 0;
            if !is_title && let Some(cell) = row.get(column) {
                text += &render_below(cell, style);
            }
        }
        text
    }

    /// Returns the width of a column's widest cell, or `None` if no row has that column.
    fn widest_cell(&self, column: usize) -> Option<usize> {
        self.rows.iter().filter_map(|row| row.get(column)).map(|cell| cell.text.width()).max()
    }

    fn column(&self, title: &str) -> Option<usize> {
        self.rows[0].iter().position(|cell| cell.text == title)
    }

    fn wrapped_column(&self) -> Option<usize> {
        if self.wraps { self.column(self.flexible) } else { None }
    }

    /// Breaks a row into lines. After the first line, only the wrapped column has text.
    fn lines_of(&self, row: &[Cell], widths: &[usize]) -> Vec<Vec<Cell>> {
        let Some(column) = self.wrapped_column() else { return vec![row.to_vec()] };
        let Some(wrapped) = row.get(column) else { return vec![row.to_vec()] };

        let mut lines = Vec::new();
        for text in wrap_words(&wrapped.text, widths[column]) {
            let mut cells =
                if lines.is_empty() { row.to_vec() } else { vec![plain(""); column + 1] };
            cells[column] = Cell { text, ink: wrapped.ink };
            lines.push(cells);
        }
        lines
    }

    /// Makes the columns fit. First it leaves out optional ones, then it narrows the flexible one.
    fn fit(&self, widths: &mut [usize], limit: usize) {
        for title in self.optional {
            if excess(widths, limit) > 0
                && let Some(column) = self.column(title)
            {
                widths[column] = LEFT_OUT;
            }
        }

        let mut narrowed = self.flexible;
        if let Some(shortened_last) = self.shortened_last
            && let Some(column) = self.wrapped_column()
            && excess(widths, limit) > widths[column].saturating_sub(MIN_WRAPPED_WIDTH)
        {
            widths[column] = LEFT_OUT;
            narrowed = shortened_last;
        }

        if let Some(column) = self.column(narrowed)
            && widths[column] > MIN_WIDTH
        {
            let available = widths[column].saturating_sub(excess(widths, limit));
            widths[column] = available.max(MIN_WIDTH);
        }
    }
}

/// Returns by how much the table is wider than `limit`. The last column needs no spacing.
fn excess(widths: &[usize], limit: usize) -> usize {
    let used: usize =
        widths.iter().filter(|width| **width != LEFT_OUT).map(|width| width + SPACING).sum();
    used.saturating_sub(limit + SPACING)
}

fn render_line(cells: &[Cell], widths: &[usize], style: Style) -> String {
    let mut line = String::new();
    for (cell, &width) in cells.iter().zip(widths) {
        if width == LEFT_OUT {
            continue;
        }

        let is_too_wide = cell.text.width() > width;
        let text = if is_too_wide { shorten(&cell.text, width, style) } else { cell.text.clone() };
        match cell.ink {
            Some(ink) => line += &style.paint(ink, &text),
            None => line += &text,
        }
        line += &" ".repeat(width.saturating_sub(text.width()) + SPACING);
    }
    format!("{}\n", line.trim_end())
}

fn render_below(cell: &Cell, style: Style) -> String {
    let width = style.width.unwrap_or(usize::MAX).saturating_sub(INDENT.len()).max(MIN_WIDTH);
    let lines = wrap_words(&cell.text, width).into_iter().filter(|line| !line.is_empty());
    lines.map(|line| [INDENT, &style.paint(Ink::Faint, &line), "\n"].concat()).collect()
}

fn shorten(cell: &str, width: usize, style: Style) -> String {
    // Names differ at their end.
    let short = if cell.contains(' ') { fit(cell, width) } else { fit_name(cell, width) };
    if style.ascii { short.replace('…', "~") } else { short }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_fits_a_narrow_terminal() {
        let mut table = TextTable::new(&["DROPLET", "ID", "REASON"]).fitted("REASON", &["ID"]);
        table.row(["web-001", "123456789", "CPU 81%, target 60%"].map(plain).to_vec());
        let render = |width| table.render(Style { width, ..Style::default() });
        assert_eq!(
            render(None),
            "DROPLET  ID         REASON\nweb-001  123456789  CPU 81%, target 60%\n"
        );
        assert_eq!(render(Some(39)), render(None), "everything fits");
        assert_eq!(render(Some(37)), "DROPLET  REASON\nweb-001  CPU 81%, target 60%\n");
        assert_eq!(render(Some(20)), "DROPLET  REASON\nweb-001  CPU 81%, t…\n");
        let ascii = table.render(Style { width: Some(20), ascii: true, ..Style::default() });
        assert_eq!(ascii, "DROPLET  REASON\nweb-001  CPU 81%, t~\n");
    }

    #[test]
    fn a_stacked_table_keeps_every_column_at_any_width() {
        let reason = "visitors suffered at more requests than were known to be fine";
        let table = TextTable::new(&["DROPLET", "REASON", "BY"]);
        let mut table = table.wrapped("REASON").or_stacked("DROPLET");
        table.row(["web001, web002, web003", reason, "ann@bastion"].map(plain).to_vec());
        for width in 21..120 {
            let text = table.render(Style { width: Some(width), ..Style::default() });
            assert!(text.lines().all(|line| line.width() <= width), "{text}");
            assert!(text.contains("ann@bastion") && text.contains("web"), "{text}");
            let words: Vec<&str> = text.split_whitespace().collect();
            assert!(reason.split(' ').all(|word| words.contains(&word)), "{text}");
        }
    }
}
