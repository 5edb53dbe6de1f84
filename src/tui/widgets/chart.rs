//! The panel of a chart, for samples of the API and live ones: its title, its scale, its limits,
//! and the times in its lower border.

use ratatui::Frame;
use ratatui::layout::{Margin, Rect};
use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};

use super::graph::{Curve, GUIDE, Graph};
use super::{draw_placeholder, note, panel};
use crate::tui::Theme;
use crate::tui::format::fit;
use crate::tui::view::Context;

/// The columns of the scale, with a space after it.
const SCALE_WIDTH: u16 = 5;

/// The columns of the upper border that the title cannot use.
const AROUND_TITLE: usize = 4;

/// The upper border of a chart.
pub struct Heading<'a> {
    pub name: &'a str,
    pub value: Line<'a>,
    /// Extra text at the right end of the border, which is left out if it does not fit.
    pub note: Line<'a>,
}

pub struct Chart<'a> {
    theme: &'a Theme,
    area: Rect,
    pub graph: Graph,
}

impl<'a> Chart<'a> {
    pub fn new(area: Rect, context: &Context<'a>) -> Self {
        let inner = area.inner(Margin::new(1, 1));
        let scale = SCALE_WIDTH.min(inner.width);
        let values =
            Rect { x: inner.x + scale, width: inner.width.saturating_sub(scale + 1), ..inner };
        Self { theme: context.theme(), area, graph: Graph::new(values, context.options) }
    }

    /// Returns the number of values that fit.
    pub fn capacity(&self) -> usize {
        self.graph.capacity().into()
    }

    /// Draws the panel and an area, with a dotted line at each of the `guides`.
    pub fn draw(&self, frame: &mut Frame, heading: Heading, curve: &Curve, guides: &[f64]) {
        self.draw_background(frame, heading, curve.values, curve.top, guides);
        self.graph.draw(frame.buffer_mut(), curve);
    }

    /// Draws all but the values.
    pub fn draw_background(
        &self,
        frame: &mut Frame,
        heading: Heading,
        values: &[Option<f64>],
        top: f64,
        guides: &[f64],
    ) {
        self.draw_border(frame, heading);
        if self.graph.area.is_empty() {
            return;
        }
        if values.iter().all(Option::is_none) {
            let inner = self.area.inner(Margin::new(1, 1));
            draw_placeholder(frame, inner, self.theme, "no data");
            return;
        }

        self.draw_scale(frame, top, top);
        for guide in guides.iter().filter(|guide| **guide < top) {
            let y = self.draw_scale(frame, *guide, top);
            let row = Rect { y, height: 1, ..self.graph.area };
            let dotted = Span::styled(GUIDE.repeat(row.width.into()), self.theme.border);
            frame.render_widget(dotted, row);
        }
    }

    pub fn is_in_lowest_row(&self, value: f64, top: f64) -> bool {
        self.graph.y_of(value / top) + 1 >= self.graph.area.bottom()
    }

    /// Writes a name into the first part of a guide that the values leave free.
    pub fn label_guide(&self, frame: &mut Frame, value: f64, top: f64, name: &str) {
        let name = Span::styled(format!(" {name} "), self.theme.label);
        let width = u16::try_from(name.width()).unwrap_or(u16::MAX);
        let y = self.graph.y_of(value / top);
        let buffer = frame.buffer_mut();

        // One dash of the guide must remain on each side of the name.
        let is_guide = |x| buffer.cell((x, y)).is_some_and(|cell| cell.symbol() == GUIDE);
        let mut columns = self.graph.area.left()..self.graph.area.right();
        if let Some(x) = columns.find(|&x| (x..=x + width + 1).all(is_guide)) {
            buffer.set_span(x + 1, y, &name, width);
        }
    }

    /// Returns true if this note has room beside a heading.
    pub fn fits(&self, heading: &Heading, note: &Line) -> bool {
        heading.name.len() + note.width() + 3 <= self.room_beside_value(heading)
    }

    pub fn room_beside_value(&self, heading: &Heading) -> usize {
        usize::from(self.area.width).saturating_sub(AROUND_TITLE + heading.value.width() + 1)
    }

    fn draw_border(&self, frame: &mut Frame, heading: Heading) {
        let note_fits = self.fits(&heading, &heading.note);
        let mut title =
            vec![fit(heading.name, self.room_beside_value(&heading)).bold(), " ".into()];
        title.extend(heading.value.spans);

        let note = note(if note_fits { heading.note } else { Line::default() });
        frame.render_widget(panel(self.theme, title).title(note), self.area);
    }

    /// Writes a value beside its row, and returns that row.
    fn draw_scale(&self, frame: &mut Frame, value: f64, top: f64) -> u16 {
        let place = Rect {
            x: self.area.x + 1,
            y: self.graph.y_of(value / top),
            width: SCALE_WIDTH,
            height: 1,
        };
        frame.render_widget(
            Span::styled(format!("{:>4}", scale_label(value)), self.theme.label),
            place,
        );
        place.y
    }

    /// Writes a time below the value with this index, unless another one is in the way.
    pub fn draw_time(&self, frame: &mut Frame, index: usize, text: &str, style: Style) {
        draw_time(
            frame,
            self.graph.area,
            self.graph.x_of(index),
            &Span::styled(format!(" {text} "), style),
        );
    }

    /// Marks the values between two indices in the top row.
    pub fn draw_span(&self, frame: &mut Frame, [first, last]: [usize; 2], name: &str) {
        let area = self.graph.area;
        let mut x = self.graph.x_of(first);
        let width = usize::from(self.graph.x_of(last).saturating_sub(x)).saturating_sub(1);
        let room_before = usize::from(x.saturating_sub(area.x));

        // The name goes inside the bracket, or else in front of it, or is left out.
        let name = format!(" {name} ");
        let empty_bracket = format!("├{}┤", "─".repeat(width));
        let text = if name.len() <= width {
            format!("├{name:─^width$}┤")
        } else if name.len() <= room_before {
            x -= u16::try_from(name.len()).unwrap_or(0);
            name + &empty_bracket
        } else {
            empty_bracket
        };

        let place = Rect { x, height: 1, ..area }.intersection(area);
        frame.render_widget(Span::styled(text, self.theme.capacity), place);
    }
}

/// Draws a vertical line through the values.
pub(super) fn draw_cursor(frame: &mut Frame, values: Rect, x: u16) {
    let column = Rect { x, width: 1, ..values }.intersection(values);
    for position in column.positions() {
        let cell = &mut frame.buffer_mut()[position];
        if matches!(cell.symbol(), " " | GUIDE) {
            cell.set_symbol("│");
        }
        cell.set_style(Style::reset());
    }
}

/// Writes a text into the border below a column of the values, unless it would touch another text.
pub(super) fn draw_time(frame: &mut Frame, values: Rect, x: u16, text: &Span) {
    let width = u16::try_from(text.width()).unwrap_or(u16::MAX);
    if values.is_empty() || width > values.width {
        return;
    }

    let x = x.saturating_sub(width / 2).clamp(values.x - 1, values.right() - width);
    let place = Rect { x, y: values.bottom(), width, height: 1 };
    let buffer = frame.buffer_mut();
    let is_free = |x| buffer.cell((x, place.y)).is_some_and(|cell| cell.symbol() == "─");
    if (place.x - 1..=place.right()).all(is_free) {
        buffer.set_style(place, Style::reset());
        buffer.set_span(place.x, place.y, text, place.width);
    }
}

/// Formats a number in at most four characters.
fn scale_label(value: f64) -> String {
    let rounded = match value {
        ..10.0 => format!("{value:.2}"),
        10.0..9_999.5 => return format!("{value:.0}"),
        9_999.5..999_500.0 => return format!("{:.0}k", value / 1e3),
        _ => return format!("{:.0}M", value / 1e6),
    };
    rounded.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// Rounds up to a number that is easy to read.
pub fn round_up(value: f64) -> f64 {
    const STEPS: [f64; 9] = [1.0, 1.5, 2.0, 2.5, 3.0, 4.0, 5.0, 6.0, 8.0];
    let scale = 10_f64.powf(value.max(f64::MIN_POSITIVE).log10().floor());
    let step = STEPS.into_iter().find(|step| step * scale >= value * 0.9999);
    step.unwrap_or(10.0) * scale
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scales_end_at_round_numbers() {
        let numbers =
            [0.72, 1.0, 7.0, 81.0, 338.0, 10_500.0].map(|value| round_up(value).to_string());
        assert_eq!(numbers, ["0.8", "1", "8", "100", "400", "15000"]);
    }

    #[test]
    fn the_scale_is_short() {
        let labels = [0.0, 0.7, 1.25, 6.0, 60.0, 1_250.0, 12_345.0, 2e6].map(scale_label);
        assert_eq!(labels, ["0", "0.7", "1.25", "6", "60", "1250", "12k", "2M"]);
    }
}
