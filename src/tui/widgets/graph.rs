//! A filled area without a scale: braille with two values per column, or blocks with one.

use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::style::Style;

use crate::tui::Options;

const BLOCKS: [char; 9] = [' ', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// The bits of a braille character with 0 to 4 dots from the bottom, on its left and on its right side.
const DOTS: [[u32; 5]; 2] = [[0, 0x40, 0x44, 0x46, 0x47], [0, 0x80, 0xa0, 0xb0, 0xb8]];
const EMPTY_BRAILLE: u32 = 0x2800;

/// The place and the characters of a chart.
#[derive(Clone, Copy)]
pub struct Graph {
    area: Rect,
    is_braille: bool,
}

impl Graph {
    #[must_use]
    pub fn new(area: Rect, options: &Options) -> Self {
        // In a single row, blocks have twice as many heights.
        Self { area, is_braille: options.has_braille && !options.ascii && area.height > 1 }
    }

    #[must_use]
    pub fn values_per_column(self) -> u16 {
        1 + u16::from(self.is_braille)
    }

    /// Returns the number of values that fit.
    #[must_use]
    pub fn capacity(self) -> u16 {
        self.area.width.saturating_mul(self.values_per_column())
    }

    /// Draws the values. `None` leaves a gap.
    pub fn draw(self, buffer: &mut Buffer, values: &[Option<f64>], top: f64, style: impl Fn(f64) -> Style) {
        let per_row = if self.is_braille { 4 } else { 8 };
        for (x, column) in (self.area.left()..self.area.right()).zip(values.chunks(self.values_per_column().into())) {
            let Some(highest) = column.iter().flatten().copied().reduce(f64::max) else { continue };
            let steps = usize::from(self.area.height) * per_row;
            let heights =
                [0, 1].map(|side| column.get(side).copied().flatten().map_or(0, |it| height(it / top, steps)));
            for (row, y) in (self.area.top()..self.area.bottom()).rev().enumerate() {
                let symbol = match heights.map(|height| height.saturating_sub(row * per_row).min(per_row)) {
                    [0, 0] => break,
                    [left, right] if self.is_braille => char::from_u32(EMPTY_BRAILLE | DOTS[0][left] | DOTS[1][right]),
                    [eighths, _] => Some(BLOCKS[eighths]),
                };
                if let Some((cell, symbol)) = buffer.cell_mut((x, y)).zip(symbol) {
                    cell.set_char(symbol).set_style(style(highest));
                }
            }
        }
    }
}

/// Returns a share in steps. A known value is visible even if it is 0.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "limited to the steps")]
pub fn height(share: f64, steps: usize) -> usize {
    ((share * steps as f64).round() as usize).max(1).min(steps)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zero_is_visible_and_a_gap_is_not() {
        let draw = |width, is_braille| {
            let area = Rect::new(0, 0, width, 2);
            let mut buffer = Buffer::empty(area);
            let values = [Some(0.0), Some(50.0), None, None, Some(75.0), Some(200.0)];
            Graph { area, is_braille }.draw(&mut buffer, &values, 100.0, |_| Style::new());
            buffer
        };
        assert_eq!(draw(3, true), Buffer::with_lines(["  ⣼", "⣸ ⣿"]));
        assert_eq!(draw(6, false), Buffer::with_lines(["    ▄█", "▁█  ██"]));
    }
}
