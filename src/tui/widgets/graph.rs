//! Draws values as a filled area: braille with two values per column, or blocks with one. Every
//! chart and sparkline uses it.

use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::style::{Modifier, Style};

use crate::tui::Options;

const BLOCKS: [char; 9] = [' ', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// The bits of a braille character with 0 to 4 dots from the bottom, on its left and on its right
/// side.
const DOTS: [[u32; 5]; 2] = [[0, 0x40, 0x44, 0x46, 0x47], [0, 0x80, 0xa0, 0xb0, 0xb8]];
const EMPTY_BRAILLE: u32 = 0x2800;

/// A lower graph is nearly all edge, and each change of style costs bytes.
const MIN_HEIGHT_WITH_FILL: u16 = 4;

pub struct Curve<'a> {
    /// `None` leaves a gap.
    pub values: &'a [Option<f64>],
    pub top: f64,
    /// Returns the style of the value with this index, at this height.
    pub style: &'a dyn Fn(usize, f64) -> Style,
}

/// The place and the characters of a graph.
#[derive(Clone, Copy)]
pub struct Graph {
    pub area: Rect,
    is_braille: bool,
    /// What sets the area off from its upper edge.
    fill: Modifier,
}

impl Graph {
    pub fn new(area: Rect, options: &Options) -> Self {
        // In a single row, blocks have twice as many heights.
        let is_braille = options.has_braille && !options.ascii && area.height > 1;
        let may_dim = is_braille
            && area.height >= MIN_HEIGHT_WITH_FILL
            && options.theme.border != Style::new();
        Self { area, is_braille, fill: if may_dim { Modifier::DIM } else { Modifier::empty() } }
    }

    pub fn values_per_column(self) -> u16 {
        1 + u16::from(self.is_braille)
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

    fn steps_per_row(self) -> usize {
        if self.is_braille { 4 } else { 8 }
    }

    fn steps(self) -> usize {
        usize::from(self.area.height) * self.steps_per_row()
    }

    pub fn draw(self, buffer: &mut Buffer, curve: &Curve) {
        let (per_row, per_column) = (self.steps_per_row(), usize::from(self.values_per_column()));
        let value = |index: usize| curve.values.get(index).copied().flatten();
        let steps =
            |index: usize| value(index).map(|value| height(value / curve.top, self.steps()));
        for (x, first) in (self.area.left()..self.area.right()).zip((0..).step_by(per_column)) {
            let known =
                (first..first + per_column).filter_map(|index| Some((index, value(index)?)));
            let Some((index, highest)) = known.max_by(|a, b| a.1.total_cmp(&b.1)) else { continue };
            let heights = [0, per_column - 1].map(|side| steps(first + side).unwrap_or(0));
            // On a slope, the curve reaches down to its neighbours.
            let edge =
                (first.saturating_sub(1)..=first + per_column).filter_map(steps).min().unwrap_or(0);
            for (row, y) in (self.area.top()..self.area.bottom()).rev().enumerate() {
                let (below, above) = (row * per_row, (row + 1) * per_row);
                let symbol = match heights.map(|height| height.saturating_sub(below).min(per_row)) {
                    [0, 0] => break,
                    [left, right] if self.is_braille => {
                        char::from_u32(EMPTY_BRAILLE | DOTS[0][left] | DOTS[1][right])
                    }
                    [eighths, _] => Some(BLOCKS[eighths]),
                };
                let middle = (below + above) as f64 / 2.0 / self.steps() as f64 * curve.top;
                let style = (curve.style)(
                    index,
                    if above >= heights[0].max(heights[1]) { highest } else { middle },
                );
                let style = if above < edge { style.add_modifier(self.fill) } else { style };
                if let Some((cell, symbol)) = buffer.cell_mut((x, y)).zip(symbol) {
                    cell.reset();
                    cell.set_char(symbol).set_style(style);
                }
            }
        }
    }

    /// Draws only the upper edge of a curve, in front of what is there.
    pub fn draw_line(self, buffer: &mut Buffer, curve: &Curve) {
        let (per_row, per_column) = (self.steps_per_row(), usize::from(self.values_per_column()));
        let mut previous = None;
        for (index, value) in
            curve.values.iter().enumerate().filter_map(|(index, value)| Some((index, (*value)?)))
        {
            let position = (self.x_of(index), self.y_of(value / curve.top));
            let Some(cell) =
                buffer.cell_mut(position).filter(|_| self.area.contains(position.into()))
            else {
                continue;
            };
            let (dots, level) = (
                DOTS[index % per_column],
                height(value / curve.top, self.steps()).saturating_sub(1) % per_row,
            );
            let dot = if self.is_braille { dots[level + 1] ^ dots[level] } else { 0 };
            let dots = previous
                .filter(|(place, _)| *place == position)
                .map_or(dot, |(_, other)| dot | other);
            let symbol =
                char::from_u32(EMPTY_BRAILLE | dots).filter(|_| self.is_braille).unwrap_or('─');
            cell.reset();
            cell.set_char(symbol).set_style((curve.style)(index, value));
            previous = Some((position, dots));
        }
    }

    /// Returns how an area looks, and a line.
    pub fn legend_symbols(self) -> [&'static str; 2] {
        if self.is_braille { ["⣿", "⠒"] } else { ["█", "─"] }
    }
}

/// Returns a share in steps. A known value is visible even if it is 0.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "limited to the steps")]
pub fn height(share: f64, steps: usize) -> usize {
    ((share * steps as f64).round() as usize).max(1).min(steps)
}

pub fn highest(values: &[Option<f64>]) -> f64 {
    values.iter().flatten().copied().fold(0.0, f64::max)
}

#[cfg(test)]
mod tests {
    use ratatui::style::Color;

    use super::*;

    fn draw(area: Rect, is_braille: bool, curve: &Curve) -> Buffer {
        let mut buffer = Buffer::empty(area);
        Graph { area, is_braille, fill: Modifier::DIM }.draw(&mut buffer, curve);
        buffer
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
