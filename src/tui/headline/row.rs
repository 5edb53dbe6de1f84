//! One row of the headline. Each of its parts has shorter and longer forms, so that a narrow screen
//! leaves out whole parts instead of cutting a sentence.

use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};

use super::keys::{Named, NamedKey};
use crate::config::keymap::KeyAction;
use crate::model::cluster::DropletId;
use crate::tui::Theme;
use crate::tui::widgets::{command_style, shorten, wrap};

/// The columns between two parts.
const GAP: usize = 2;

/// The order in which forms get the room of a row.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Priority {
    /// The form is shown even if it does not fit.
    Always,
    Key,
    /// The age of the data, without which every figure would seem to be of this moment.
    Age,
    High,
    Medium,
    Low,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    /// After a gap.
    Left,
    /// Right after the previous part, whose sentence it continues.
    Attached,
    Right,
}

#[derive(Clone, Default)]
pub struct Part {
    /// The wordings of the part with their priorities, the shortest first.
    forms: Vec<(Priority, Line<'static>)>,
    /// The keys that it advises.
    keys: Vec<NamedKey>,
}

impl Part {
    pub fn new(priority: Priority, form: impl Into<Line<'static>>) -> Self {
        Self::none().or_longer(priority, form)
    }

    pub fn none() -> Self {
        Self::default()
    }

    pub fn or_longer(mut self, priority: Priority, form: impl Into<Line<'static>>) -> Self {
        self.forms.push((priority, form.into()));
        self
    }

    /// Notes that the part advises this key, so that the key can act on the same droplet.
    pub fn advising(mut self, action: KeyAction, droplet: Option<DropletId>) -> Self {
        self.keys.push(NamedKey { action, droplet });
        self
    }

    /// Returns true if the part advises a key for a certain droplet.
    pub fn is_about_droplet(&self) -> bool {
        self.keys.iter().any(|key| key.droplet.is_some())
    }

    /// Returns the part for a key: `D takes it out`.
    pub fn of_key(key: &str, effect: &str, theme: &Theme) -> Self {
        Self::new(Priority::Key, key_hint(key, effect, theme))
    }
}

pub fn key_hint(key: &str, effect: &str, theme: &Theme) -> Line<'static> {
    let key = Span::styled(key.to_owned(), command_style(theme));
    Line::from(vec![key, format!(" {effect}").into()])
}

pub fn title(text: impl Into<String>, style: Style) -> Span<'static> {
    Span::styled(text.into(), style).bold()
}

pub struct Row {
    parts: Vec<(Side, Part)>,
    /// The droplets that the row is about.
    pub droplets: Vec<DropletId>,
}

/// A row in the forms that fit.
pub struct FittedRow {
    pub left: Line<'static>,
    pub right: Line<'static>,
}

impl Row {
    pub fn new(start: Part) -> Self {
        Self { parts: vec![(Side::Left, start)], droplets: Vec::new() }
    }

    pub fn titled(text: impl Into<String>, style: Style) -> Self {
        Self::new(Part::new(Priority::Always, title(text, style)))
    }

    pub fn add(&mut self, part: Part) {
        self.parts.push((Side::Left, part));
    }

    /// Adds the rest of a sentence, which starts with its punctuation.
    pub fn continue_with(&mut self, priority: Priority, rest: impl Into<Line<'static>>) {
        self.parts.push((Side::Attached, Part::new(priority, rest)));
    }

    pub fn add_right(&mut self, part: Part) {
        self.parts.push((Side::Right, part));
    }

    /// Adds a part in front of those at the right end. Returns the part if it does not fit.
    pub fn try_add_before_right(&mut self, part: Part, width: usize) -> Option<Part> {
        let first_right = self.parts.iter().position(|(side, _)| *side == Side::Right);
        let index = first_right.unwrap_or(self.parts.len());
        self.parts.insert(index, (Side::Right, part));
        if self.choose_forms(width)[index].is_some() {
            None
        } else {
            Some(self.parts.remove(index).1)
        }
    }

    /// Puts the parts of another row in front.
    pub fn after(mut self, start: Self) -> Self {
        self.parts.splice(..0, start.parts);
        self
    }

    pub fn named(&self) -> Named {
        let keys = self.parts.iter().flat_map(|(_, part)| part.keys.iter().copied());
        Named { keys: keys.collect(), subject: self.droplets.first().copied() }
    }

    /// Takes away the parts at the right end if none of them fits, and returns them.
    pub fn take_unfitting_right(&mut self, width: usize) -> Vec<Part> {
        if !self.fit(width).right.spans.is_empty() {
            return Vec::new();
        }
        self.take_right()
    }

    pub fn take_right(&mut self) -> Vec<Part> {
        let right = self.parts.extract_if(.., |(side, _)| *side == Side::Right);
        right.map(|(_, part)| part).collect()
    }

    /// Returns true if the longest form of each part fits.
    pub fn fits_whole(&self, width: usize) -> bool {
        let longest: Vec<_> =
            self.parts.iter().map(|(_, part)| part.forms.last().map(|it| &it.1)).collect();
        self.arrange(&longest).width() <= width
    }

    /// Takes away the last part if it stands at the right end and does not fit, and returns it.
    pub fn take_unfitting_last(&mut self, width: usize) -> Option<Part> {
        let is_shown = self.choose_forms(width).last()?.is_some();
        let (_, part) = self.parts.pop_if(|(side, _)| *side == Side::Right && !is_shown)?;
        Some(part)
    }

    pub fn fit(&self, width: usize) -> FittedRow {
        self.arrange(&self.choose_forms(width))
    }

    /// Returns the form of each part, or `None` for a part that has no room.
    fn choose_forms(&self, width: usize) -> Vec<Option<&Line<'static>>> {
        let mut offers = Vec::new();
        for (index, (_, part)) in self.parts.iter().enumerate() {
            offers.extend(part.forms.iter().map(|(priority, form)| (*priority, index, form)));
        }
        offers.sort_by_key(|(priority, ..)| *priority);

        let mut chosen = vec![None; self.parts.len()];
        for (priority, index, form) in offers {
            let previous = chosen[index].replace(form);
            if priority != Priority::Always && self.arrange(&chosen).width() > width {
                chosen[index] = previous;
            }
        }
        chosen
    }

    fn arrange(&self, chosen: &[Option<&Line<'static>>]) -> FittedRow {
        let mut row = FittedRow { left: Line::default(), right: Line::default() };
        for ((side, _), form) in self.parts.iter().zip(chosen) {
            let Some(form) = form else { continue };
            let line = if *side == Side::Right { &mut row.right } else { &mut row.left };
            if *side != Side::Attached && !line.spans.is_empty() {
                line.push_span(" ".repeat(GAP));
            }
            let spans = form.spans.iter().cloned();
            line.extend(spans.map(|span| Span { style: form.style.patch(span.style), ..span }));
        }
        row
    }
}

impl FittedRow {
    fn width(&self) -> usize {
        let gap = if self.right.spans.is_empty() { 0 } else { GAP };
        self.left.width() + gap + self.right.width()
    }

    /// Takes away the words that do not fit, and returns them.
    pub fn split_off_overflow(&mut self, width: u16) -> Option<Line<'static>> {
        let mut rows = wrap(&self.left, width).into_iter();
        self.left = rows.next()?;
        // The first span of a continued row is its indent.
        let rest: Line = rows.flat_map(|row| row.spans.into_iter().skip(1)).collect();
        if rest.spans.is_empty() { None } else { Some(rest) }
    }

    /// Only text that we did not write, such as an error of the API, can still be too long.
    pub fn into_line(self, width: usize, theme: &Theme) -> Line<'static> {
        if self.right.spans.is_empty() {
            return shorten(self.left, width, theme);
        }
        let room = width.saturating_sub(self.right.width() + GAP);
        let mut line = shorten(self.left, room, theme);
        line.push_span(" ".repeat(room.saturating_sub(line.width()) + GAP));
        line.extend(self.right.spans);
        line
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tui::fixtures;

    #[test]
    fn a_narrow_row_drops_the_evidence_and_keeps_the_key() {
        let theme = fixtures::options().theme;
        let mut row = Row::titled("12% fail", Style::new());
        row.add(Part::new(Priority::Always, "one fails").or_longer(Priority::High, "web003 fails"));
        row.continue_with(Priority::Low, ": it is silent");
        row.add_right(Part::of_key("T", "logs", &theme));

        let text = |width| row.fit(width).into_line(width, &theme).to_string();
        assert_eq!(text(46), "12% fail  web003 fails: it is silent    T logs");
        assert_eq!(text(32), "12% fail  web003 fails    T logs");
        assert_eq!(text(28), "12% fail  one fails   T logs");
    }
}
