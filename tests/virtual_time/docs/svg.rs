//! Draws screens as SVG, for dark and light pages.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

use dropscale::tui::{Options, Theme, fixtures};
use ratatui::buffer::{Buffer, Cell};
use ratatui::style::{Color, Modifier};

/// The width and height of a character.
const CELL: (f64, f64) = (8.4, 18.0);
const MARGIN: f64 = 10.0;

/// A background with its text colour.
pub struct Background {
    pub name: &'static str,
    paper: &'static str,
    ink: &'static str,
}

impl Background {
    /// Returns the options of a terminal that has named this background.
    pub fn options(&self) -> Options {
        Options { theme: Theme::named(self.name).unwrap(), ..fixtures::options() }
    }
}

pub const BACKGROUNDS: [Background; 2] = [
    Background { name: "dark", paper: "#15181c", ink: "#d6dade" },
    Background { name: "light", paper: "#fbfcfd", ink: "#24292f" },
];

/// Draws one screen.
pub fn still(buffer: &Buffer, page: &Background) -> String {
    document(buffer, page, &rows(buffer, page).concat())
}

/// Shows the screens one after another, without end. A row that several of them have is stored
/// once.
pub fn moving(frames: &[Buffer], frame_time: Duration, page: &Background) -> String {
    let mut visible: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (index, frame) in frames.iter().enumerate() {
        for row in rows(frame, page) {
            visible.entry(row).or_insert_with(|| vec!["none"; frames.len()])[index] = "inline";
        }
    }
    let seconds = frame_time.as_secs_f64() * frames.len() as f64;
    let mut body = String::new();
    for (row, values) in visible.iter().filter(|(row, _)| !row.is_empty()) {
        let _ = write!(
            body,
            "<g display=\"{}\"><animate attributeName=\"display\" dur=\"{seconds}s\" \
             repeatCount=\"indefinite\" values=\"{}\"/>\n{row}</g>\n",
            values[0],
            values.join(";")
        );
    }
    document(&frames[0], page, &body)
}

fn document(buffer: &Buffer, page: &Background, body: &str) -> String {
    let (columns, rows) = (f64::from(buffer.area.width), f64::from(buffer.area.height));
    let (width, height) = (columns * CELL.0 + 2.0 * MARGIN, rows * CELL.1 + 2.0 * MARGIN);
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width:.0} {height:.0}\" \
         width=\"{width:.0}\" font-family=\"ui-monospace,'SF Mono',Menlo,Consolas,'DejaVu Sans \
         Mono',monospace\" font-size=\"14\" shape-rendering=\"crispEdges\">\n<rect width=\"100%\" \
         height=\"100%\" rx=\"8\" fill=\"{}\"/>\n{body}</svg>\n",
        page.paper
    )
}

fn rows(buffer: &Buffer, page: &Background) -> Vec<String> {
    let mut rows = Vec::new();
    for y in 0..buffer.area.height {
        let mut out = String::new();
        let row = &buffer.content[usize::from(y) * usize::from(buffer.area.width)..]
            [..buffer.area.width.into()];
        let mut x = 0;
        while x < row.len() {
            let same = row[x..].iter().take_while(|cell| kind(cell) == kind(&row[x])).count();
            run(&mut out, &row[x..x + same], x, y, page);
            x += same;
        }
        rows.push(out);
    }
    rows
}

/// Cells with the same kind are drawn together.
fn kind(cell: &Cell) -> (Color, Color, Modifier, u8) {
    let symbol = match cell.symbol() {
        " " => 0,
        symbol if bar(symbol).is_some() => 1,
        _ => 2,
    };
    (cell.fg, cell.bg, cell.modifier, symbol)
}

/// Returns how many eighths of its cell a bar fills.
fn bar(symbol: &str) -> Option<u32> {
    let symbol = symbol.chars().next()?;
    ('▁'..='█').contains(&symbol).then(|| u32::from(symbol) - u32::from('▁') + 1)
}

fn run(out: &mut String, cells: &[Cell], x: usize, y: u16, page: &Background) {
    let first = &cells[0];
    let (mut ink, mut paper) = (color(first.fg, page.ink), color(first.bg, page.paper));
    if first.modifier.contains(Modifier::REVERSED) {
        (ink, paper) = (paper, ink);
    }
    let left = x_of(x);
    let (top, width) = (MARGIN + f64::from(y) * CELL.1, x_of(x + cells.len()) - left);
    if paper != page.paper {
        let _ = writeln!(
            out,
            "<rect x=\"{left:.1}\" y=\"{top:.0}\" width=\"{width:.1}\" height=\"{:.0}\" \
             fill=\"{paper}\"/>",
            CELL.1
        );
    }
    if bar(first.symbol()).is_some() {
        return bars(out, cells, x, top, &ink);
    }
    let text: String = cells.iter().map(Cell::symbol).collect();
    if text.trim().is_empty() {
        return;
    }
    let weight = if first.modifier.contains(Modifier::BOLD) { " font-weight=\"bold\"" } else { "" };
    let dim = if first.modifier.contains(Modifier::DIM) { " opacity=\".55\"" } else { "" };
    let text = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    let baseline = top + CELL.1 * 0.75;
    let _ = writeln!(
        out,
        "<text x=\"{left:.1}\" y=\"{baseline:.1}\" textLength=\"{width:.1}\" \
         fill=\"{ink}\"{weight}{dim}>{text}</text>"
    );
}

/// Draws bars as one shape, so that they do not depend on the font.
fn bars(out: &mut String, cells: &[Cell], x: usize, top: f64, ink: &str) {
    let mut path = String::new();
    for (i, cell) in cells.iter().enumerate() {
        let height = f64::from(bar(cell.symbol()).unwrap_or(0)) / 8.0 * CELL.1;
        let (left, y) = (x_of(x + i), top + CELL.1 - height);
        let _ = write!(path, "M{left:.1} {y:.1}h{:.1}v{height:.1}h-{:.1}z", CELL.0, CELL.0);
    }
    let _ = writeln!(out, "<path d=\"{path}\" fill=\"{ink}\"/>");
}

fn x_of(column: usize) -> f64 {
    MARGIN + f64::from(u16::try_from(column).unwrap_or(u16::MAX)) * CELL.0
}

/// Returns a colour of the 256-colour palette, or the colour of the page.
fn color(color: Color, own: &str) -> String {
    let Color::Indexed(index @ 16..) = color else { return own.to_owned() };
    if index >= 232 {
        let grey = 8 + (index - 232) * 10;
        return format!("#{grey:02x}{grey:02x}{grey:02x}");
    }
    let step = |part: u8| if part == 0 { 0 } else { 55 + part * 40 };
    let [red, green, blue] = [(index - 16) / 36, (index - 16) / 6 % 6, (index - 16) % 6].map(step);
    format!("#{red:02x}{green:02x}{blue:02x}")
}
