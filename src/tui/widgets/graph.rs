//! Draws values as a filled area: braille with two values per column, or blocks with one. Every
//! chart and sparkline uses it.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::style::{Modifier, Style};
use ratatui::text::Span;

use crate::tui::Options;
use crate::tui::theme::colors::Shades;

/// A dotted line across a chart.
pub const GUIDE: &str = "╌";

const BLOCKS: [char; 9] = [' ', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// The bits of a braille character with 0 to 4 dots from the bottom, on its left and on its right
/// side.
const DOTS: [[u32; 5]; 2] = [[0, 0x40, 0x44, 0x46, 0x47], [0, 0x80, 0xa0, 0xb0, 0xb8]];
const EMPTY_BRAILLE: u32 = 0x2800;

/// The minimum height for a dimmed fill. A shorter graph is nearly all edge.
const MIN_HEIGHT_WITH_FILL: u16 = 4;

pub struct Curve<'a> {
    /// `None` leaves a gap.
    pub values: &'a [Option<f64>],
    pub top: f64,
    /// Returns the style of the value with this index, at this height.
    pub style: &'a dyn Fn(usize, f64) -> Style,
}

impl Curve<'_> {
    fn value(&self, index: usize) -> Option<f64> {
        *self.values.get(index)?
    }
}

/// The values in one column of characters. Heights are in steps: dots, or eighths of a block.
struct Bar {
    peak_index: usize,
    peak: f64,
    left_height: usize,
    right_height: usize,
    /// The height at which the bright upper edge starts.
    edge: usize,
}

/// The place and the characters of a graph.
#[derive(Clone, Copy)]
pub struct Graph {
    pub area: Rect,
    is_braille: bool,
    /// The modifier that sets the fill apart from its upper edge, for colours without shades.
    fill: Modifier,
    shades: Shades,
    /// The steps at the top that stay empty.
    gap_steps: usize,
}

impl Graph {
    pub fn new(area: Rect, options: &Options) -> Self {
        // In a single row, blocks have twice as many heights.
        let is_braille = options.has_braille && !options.ascii && area.height > 1;
        let may_dim = is_braille
            && area.height >= MIN_HEIGHT_WITH_FILL
            && options.theme.border != Style::new();
        let fill = if may_dim { Modifier::DIM } else { Modifier::empty() };
        Self { area, is_braille, fill, shades: Shades::of(&options.theme), gap_steps: 0 }
    }

    /// Keeps a full sparkline from merging with the one in the row above.
    #[must_use]
    pub fn with_gap_above(self) -> Self {
        if self.area.height == 1 { Self { gap_steps: 2, ..self } } else { self }
    }

    pub fn values_per_column(self) -> u16 {
        if self.is_braille { 2 } else { 1 }
    }

    /// Returns the number of values that fit.
    pub fn capacity(self) -> u16 {
        self.area.width.saturating_mul(self.values_per_column())
    }

    /// Returns the column of the value with this index.
    pub fn x_of(self, index: usize) -> u16 {
        self.area
            .x
            .saturating_add(u16::try_from(index).unwrap_or(u16::MAX) / self.values_per_column())
    }

    /// Returns the row in which a share of the height ends.
    pub fn y_of(self, share: f64) -> u16 {
        let rows = height(share, self.steps()).div_ceil(self.steps_per_row());
        self.area.bottom().saturating_sub(u16::try_from(rows).unwrap_or(0))
    }

    /// Moves a value to the middle of its row, where a guide is drawn. Returns the value unchanged
    /// if the move could carry it past the next whole number.
    pub fn on_guide(self, value: f64, top: f64) -> f64 {
        if !self.is_braille || self.area.is_empty() {
            return value;
        }
        let step = top / self.steps() as f64;
        let row = height(value / top, self.steps()).saturating_sub(1) / self.steps_per_row();
        let middle = (row * self.steps_per_row() + self.steps_per_row() / 2) as f64 * step;
        if (middle - value).abs() + step <= 1.0 { middle } else { value }
    }

    fn steps_per_row(self) -> usize {
        if self.is_braille { 4 } else { 8 }
    }

    fn steps(self) -> usize {
        usize::from(self.area.height) * self.steps_per_row() - self.gap_steps
    }

    pub fn draw(self, buffer: &mut Buffer, curve: &Curve) {
        for (column, x) in (self.area.left()..self.area.right()).enumerate() {
            if let Some(bar) = self.bar(curve, column) {
                self.draw_bar(buffer, curve, &bar, x);
            }
        }
    }

    /// Returns the bar in a column, or `None` if the column has no values.
    fn bar(self, curve: &Curve, column: usize) -> Option<Bar> {
        let per_column = usize::from(self.values_per_column());
        let first = column * per_column;
        let last = first + per_column - 1;
        let known =
            (first..=last).filter_map(|index| curve.value(index).map(|value| (index, value)));
        let (peak_index, peak) = known.max_by(|(_, left), (_, right)| left.total_cmp(right))?;

        let height_at =
            |index| curve.value(index).map(|value| height(value / curve.top, self.steps()));
        // On a slope, the edge reaches down to the neighbours.
        let with_neighbours = first.saturating_sub(1)..=last + 1;
        Some(Bar {
            peak_index,
            peak,
            left_height: height_at(first).unwrap_or(0),
            right_height: height_at(last).unwrap_or(0),
            edge: with_neighbours.filter_map(height_at).min().unwrap_or(0),
        })
    }

    fn draw_bar(self, buffer: &mut Buffer, curve: &Curve, bar: &Bar, x: u16) {
        let steps_per_row = self.steps_per_row();
        let bar_steps = bar.left_height.max(bar.right_height);

        let rows_upwards = (self.area.top()..self.area.bottom()).rev();
        for (row, y) in rows_upwards.enumerate() {
            let steps_below = row * steps_per_row;
            if steps_below >= bar_steps {
                break;
            }

            let style = self.cell_style(curve, bar, steps_below);
            let left_steps = bar.left_height.saturating_sub(steps_below).min(steps_per_row);
            let right_steps = bar.right_height.saturating_sub(steps_below).min(steps_per_row);
            if let Some(cell) = buffer.cell_mut((x, y)) {
                cell.reset();
                cell.set_char(self.filled_symbol(left_steps, right_steps)).set_style(style);
            }
        }
    }

    /// The top cell of a bar has the colour of the peak, and each other cell that of its middle.
    fn cell_style(self, curve: &Curve, bar: &Bar, bottom_step: usize) -> Style {
        let top_step = bottom_step + self.steps_per_row();
        let is_top_cell = top_step >= bar.left_height.max(bar.right_height);
        let value = if is_top_cell {
            bar.peak
        } else {
            let middle_step = (bottom_step + top_step) as f64 / 2.0;
            middle_step / self.steps() as f64 * curve.top
        };

        let style = (curve.style)(bar.peak_index, value);
        let is_below_edge = top_step < bar.edge;
        let Some(shade) = style.fg.and_then(|color| self.shades.find(color)) else {
            return if is_below_edge { style.add_modifier(self.fill) } else { style };
        };

        // Blocks are solid, and would outshine the text in its own colour.
        if !self.is_braille {
            return style.fg(shade.area);
        }
        if self.fill.is_empty() {
            return style;
        }
        style.fg(if is_below_edge { shade.area } else { shade.edge })
    }

    /// Returns the character that is filled by this many steps on each side.
    fn filled_symbol(self, left: usize, right: usize) -> char {
        let [left_dots, right_dots] = DOTS;
        if self.is_braille { braille(left_dots[left] | right_dots[right]) } else { BLOCKS[left] }
    }

    /// Draws values as a line of steps. The line runs behind an area, because a cell has only one
    /// colour, and may be all that shows of a value.
    pub fn draw_steps(self, buffer: &mut Buffer, values: &[Option<f64>], top: f64, style: Style) {
        if self.area.is_empty() {
            return;
        }
        let steps_per_row = self.steps_per_row();
        let level_at = |index: usize| Some(height(values[index]? / top, self.steps()) - 1);

        // The keys are columns, and rows from the bottom. Two values share a braille character.
        let mut symbols = BTreeMap::<(u16, usize), char>::new();
        for index in 0..values.len() {
            let Some(level) = level_at(index) else { continue };
            let previous = level_at(index.saturating_sub(1)).unwrap_or(level);

            for step in level.min(previous)..=level.max(previous) {
                let row = step / steps_per_row;
                let symbol = symbols.entry((self.x_of(index), row)).or_insert(braille(0));
                *symbol = if self.is_braille {
                    let side = DOTS[index % DOTS.len()];
                    let dot = side[step % steps_per_row + 1] ^ side[step % steps_per_row];
                    braille(u32::from(*symbol) | dot)
                } else {
                    step_symbol(row, previous / steps_per_row, level / steps_per_row)
                };
            }
        }

        for ((x, row), symbol) in symbols {
            let y = self.area.bottom() - 1 - u16::try_from(row).unwrap_or(0);
            let Some(cell) = buffer.cell_mut((x, y)) else { continue };
            let drawn = cell.symbol().chars().next().unwrap_or(' ');
            if matches!(cell.symbol(), " " | GUIDE) {
                cell.reset();
                cell.set_char(symbol).set_style(style);
            } else if is_braille(drawn) {
                cell.set_char(braille(u32::from(drawn) | u32::from(symbol)));
            }
        }
    }

    /// Returns true if a label at this place would touch nothing that is drawn.
    fn has_room(self, buffer: &Buffer, place: Rect) -> bool {
        let with_margin = Rect::new(place.x.saturating_sub(1), place.y, place.width + 2, 1);
        let mut cells = with_margin.intersection(self.area).positions();
        self.area.intersection(place) == place && cells.all(|at| buffer[at].symbol() == " ")
    }

    /// Writes the last, the highest and the lowest count beside the line, each of them once.
    pub fn label_counts(self, buffer: &mut Buffer, counts: &[Option<f64>], top: f64, style: Style) {
        let mut steps = Step::find_all(counts);
        let Some(last) = steps.pop() else { return };
        let all = || steps.iter().chain([&last]).map(|step| step.count);
        let highest = all().fold(last.count, f64::max);
        let lowest = all().fold(last.count, f64::min);

        // The longest step of a count has the most room for it.
        steps.sort_by_key(|step| Reverse(step.last - step.first));
        let with_count = |count| steps.iter().filter(move |step| step.has_count(count));

        let mut labels: Vec<(f64, Rect)> = Vec::new();
        for step in [&last].into_iter().chain(with_count(highest)).chain(with_count(lowest)) {
            let width = step.width();
            let middle = self.x_of(step.first.midpoint(step.last)).saturating_sub(width / 2);
            let x = middle.min(self.area.right().saturating_sub(width));
            // Two counts with a single column between them would read as one number.
            let touches = |other: &Rect| x <= other.right() + 1 && other.x <= x + width + 1;
            if labels.iter().any(|(count, place)| step.has_count(*count) || touches(place)) {
                continue;
            }

            let line_y = self.y_of(step.count / top);
            let (above, below) = (line_y.saturating_sub(1), line_y + 1);
            let is_short = self.x_of(step.last) - self.x_of(step.first) <= width;
            // Above a short dip, the count would seem to be that of its neighbours.
            let rows =
                if is_short && step.has_count(lowest) { [below, above] } else { [above, below] };
            let mut places = rows.into_iter().map(|y| Rect::new(x, y, width, 1));
            if let Some(place) = places.find(|place| self.has_room(buffer, *place)) {
                buffer.set_span(place.x, place.y, &Span::styled(step.label(), style), width);
                labels.push((step.count, place));
            }
        }
    }

    /// Writes a name beside a line of steps, at the first place that is free: above the line, or else
    /// below it.
    pub fn label_steps(self, buffer: &mut Buffer, values: &[Option<f64>], top: f64, name: &Span) {
        const GAP_TO_SCALE: u16 = 4;

        let width = u16::try_from(name.width()).unwrap_or(u16::MAX);
        let mut line_rows = BTreeMap::new();
        for (index, value) in values.iter().enumerate() {
            if let Some(value) = value {
                line_rows.insert(self.x_of(index), self.y_of(value / top));
            }
        }

        for offset in [-1, 1] {
            // Right beside the scale, the name would seem to belong to its number.
            for (&x, &line_y) in line_rows.range(self.area.x + GAP_TO_SCALE..) {
                let place = Rect::new(x, line_y.saturating_add_signed(offset), width, 1);
                let is_level =
                    place.columns().all(|column| line_rows.get(&column.x) == Some(&line_y));
                if is_level && self.has_room(buffer, place) {
                    buffer.set_span(place.x, place.y, name, width);
                    return;
                }
            }
        }
    }
}

/// Returns the character in one row of a step between two rows, which count from the bottom.
fn step_symbol(row: usize, from: usize, to: usize) -> char {
    let rises = to > from;
    match (row == from, row == to) {
        (true, true) => '─',
        (false, false) => '│',
        (true, false) if rises => '╯',
        (true, false) => '╮',
        (false, true) if rises => '╭',
        (false, true) => '╰',
    }
}

fn is_braille(symbol: char) -> bool {
    (braille(0)..=braille(0xff)).contains(&symbol)
}

fn braille(dots: u32) -> char {
    char::from_u32(EMPTY_BRAILLE | dots).unwrap_or(' ')
}

/// Returns a share in steps. A known value is visible even if it is 0.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "limited to the steps")]
pub fn height(share: f64, steps: usize) -> usize {
    ((share * steps as f64).round() as usize).max(1).min(steps)
}

pub fn highest(values: &[Option<f64>]) -> f64 {
    values.iter().flatten().copied().fold(0.0, f64::max)
}

/// A run of equal counts, from the index `first` to `last`.
struct Step {
    count: f64,
    first: usize,
    last: usize,
}

impl Step {
    fn find_all(counts: &[Option<f64>]) -> Vec<Self> {
        let mut steps = Vec::new();
        let mut end = 0;
        for run in counts.chunk_by(|left, right| left == right) {
            let first = end;
            end += run.len();
            if let Some(count) = run[0] {
                steps.push(Self { count, first, last: end - 1 });
            }
        }
        steps
    }

    fn has_count(&self, count: f64) -> bool {
        self.count.total_cmp(&count).is_eq()
    }

    fn label(&self) -> String {
        format!("{:.0}", self.count)
    }

    fn width(&self) -> u16 {
        u16::try_from(self.label().len()).unwrap_or(u16::MAX)
    }
}

#[cfg(test)]
mod tests {
    use ratatui::style::Color;

    use super::*;

    fn draw(area: Rect, is_braille: bool, curve: &Curve) -> Buffer {
        let mut buffer = Buffer::empty(area);
        let shades = Shades::of(&crate::tui::Theme::default());
        Graph { area, gap_steps: 0, is_braille, fill: Modifier::DIM, shades }
            .draw(&mut buffer, curve);
        buffer
    }

    #[test]
    fn only_the_highest_the_lowest_and_the_last_count_are_written() {
        let runs = [(6.0, 20), (9.0, 3), (8.0, 3), (6.0, 20), (3.0, 3), (6.0, 2), (7.0, 9)];
        let counts = runs.map(|(count, length)| vec![Some(count); length]).concat();
        let area = Rect::new(0, 0, 30, 5);
        let mut buffer = Buffer::empty(area);
        let shades = Shades::of(&crate::tui::Theme::default());
        let graph = Graph { area, gap_steps: 0, is_braille: true, fill: Modifier::DIM, shades };
        graph.draw_steps(&mut buffer, &counts, 12.0, Style::new());
        graph.label_counts(&mut buffer, &counts, 12.0, Style::new());

        let symbols = area.columns().flat_map(Rect::positions).map(|at| buffer[at].symbol());
        assert_eq!(symbols.filter(|it| it.is_ascii() && *it != " ").collect::<String>(), "937");
    }

    #[test]
    fn zero_is_visible_and_a_gap_is_not() {
        let values = &[Some(0.0), Some(50.0), None, None, Some(75.0), Some(200.0)];
        let symbols = |width, is_braille| -> String {
            let buffer = draw(
                Rect::new(0, 0, width, 2),
                is_braille,
                &Curve { values, top: 100.0, style: &|_, _| Style::new() },
            );
            buffer.content.iter().map(ratatui::buffer::Cell::symbol).collect()
        };
        assert_eq!(symbols(3, true), ["  ⣼", "⣸ ⣿"].concat());
        assert_eq!(symbols(6, false), ["    ▄█", "▁█  ██"].concat());
    }

    #[test]
    fn a_line_of_steps_erases_no_value() {
        let area = Rect::new(0, 0, 3, 2);
        let style = &|_, _| Style::new().fg(Color::Blue);
        let in_braille = [None, None, Some(10.0), Some(10.0), Some(100.0), Some(100.0)];
        let in_blocks = [None, Some(10.0), Some(100.0)];

        for (is_braille, values, expected) in
            [(true, &in_braille[..], "  ⣿⠒⣒⣿"), (false, &in_blocks[..], "  █─▂█")]
        {
            let mut buffer = draw(area, is_braille, &Curve { values, top: 100.0, style });
            let shades = Shades::of(&crate::tui::Theme::default());
            let graph = Graph { area, gap_steps: 0, is_braille, fill: Modifier::DIM, shades };
            graph.draw_steps(
                &mut buffer,
                &vec![Some(40.0); values.len()],
                100.0,
                Color::Red.into(),
            );

            let symbols: String =
                buffer.content.iter().map(ratatui::buffer::Cell::symbol).collect();
            assert_eq!(symbols, expected);
            assert_eq!([buffer[(0, 1)].fg, buffer[(1, 1)].fg], [Color::Red, Color::Blue]);
        }
    }

    #[test]
    fn only_the_edge_is_bright_and_only_what_exceeds_a_limit_is_warm() {
        let style =
            &|_, height| Style::new().fg(if height > 50.0 { Color::Red } else { Color::Blue });
        let buffer = draw(
            Rect::new(0, 0, 1, 4),
            true,
            &Curve { values: &[Some(90.0); 2], top: 100.0, style },
        );
        let cells: Vec<_> =
            buffer.content.iter().map(|cell| (cell.fg, cell.modifier == Modifier::DIM)).collect();
        assert_eq!(
            cells,
            [(Color::Red, false), (Color::Red, true), (Color::Blue, true), (Color::Blue, true)]
        );
    }
}
