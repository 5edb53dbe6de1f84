//! Tables that fit the terminal.

use unicode_width::UnicodeWidthStr;

use crate::app::program::console::{Ink, Style};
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

/// The width that a wrapped column needs. Optional columns are left out to make room for it.
const MIN_WRAPPED_WIDTH: usize = 40;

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
        }
    }

    /// Makes a narrow terminal drop the `optional` columns in order, and then shorten `flexible`.
    #[must_use]
    pub fn fitted(self, flexible: &'static str, optional: &'static [&'static str]) -> Self {
        Self { flexible, optional, ..self }
    }

    /// Like [`Self::fitted`], but no text of the flexible column is lost.
    #[must_use]
    pub fn wrapped(self, flexible: &'static str, optional: &'static [&'static str]) -> Self {
        Self { wraps: true, ..self.fitted(flexible, optional) }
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
        for row in &self.rows[first..] {
            for cells in self.lines_of(row, &widths) {
                text += &render_line(&cells, &widths, style);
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
        let saved_by_wrapping = match self.wrapped_column() {
            Some(column) => widths[column].saturating_sub(MIN_WRAPPED_WIDTH),
            None => 0,
        };
        for title in self.optional {
            let is_too_wide = excess(widths, limit) > saved_by_wrapping;
            if is_too_wide && let Some(column) = self.column(title) {
                widths[column] = LEFT_OUT;
            }
        }

        if let Some(column) = self.column(self.flexible)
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
}
