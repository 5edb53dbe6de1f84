//! A list in front of the page: the command palette, the columns, and every other choice.

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::text::{Line, Span};
use tui_input::{Input, InputRequest};
use unicode_width::UnicodeWidthStr;

use super::filter::{draw_input, edit_field};
use super::snapshot_lookup::SnapshotLookup;
use crate::config::keymap::{KeyAction, KeyContext};
use crate::tui::view::{Context, Effect, Hint, Target, View};
use crate::tui::widgets::{RowSelection, boxed_panel, indented, overlay_area, scrolled_text};

type Check = Box<dyn Fn(&Context) -> bool>;

type Parser = fn(&str, &Context) -> Typed;

type Suggester = fn(&str, &Context) -> Vec<ListEntry>;

/// What the text in the text field is, apart from a filter.
pub enum Typed {
    /// A command, which gets this entry.
    Command(ListEntry),
    /// A command that cannot be used, for this reason.
    Invalid(String),
    /// A command whose snapshot is not known. The text denies its name.
    UnknownSnapshot(String),
    /// A word for something that has no entry. The text says where that is, below any matches.
    Hint(String),
    OnlyFilter,
}

/// The maximum height of a list that has a text field.
const MAX_HEIGHT: u16 = 22;

/// The id of the entry that runs the typed text as a command.
const TYPED: u64 = u64::MAX;

/// The id of the first suggestion. The others follow it.
const FIRST_SUGGESTION: u64 = 1 << 32;

/// How many letters must be typed before a risky entry is ranked like any other.
const TELLING_LETTERS: usize = 3;

/// How well an entry of the palette matches the text, the best first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Match {
    Name,
    Command,
    StartOfName,
    Suggestion,
    Words,
    Synonym,
}

/// What it costs to choose an entry of the palette by mistake, after one or two letters.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Risk {
    Harmless,
    /// The entry changes the cluster or stops autoscaling, so a short prefix does not rank it higher.
    Change,
    /// The entry changes the demo without confirmation, so one or two letters do not list it.
    Immediate,
}

pub struct ListEntry {
    pub label: String,
    /// Secondary text beside the label, such as the entry's key.
    pub detail: String,
    /// The name by which the palette ranks the entry. Without one, it uses the detail.
    pub name: Option<&'static str>,
    /// Hidden words that also find the entry, after all entries that show the word.
    pub synonyms: &'static [&'static str],
    /// Returns whether the entry is checked. Choosing an entry without a check closes the list.
    pub is_on: Option<Check>,
    pub risk: Risk,
    /// The text that choosing it puts into the text field, instead of closing the list.
    pub line: Option<String>,
    /// What happens when it is chosen.
    pub choose: Box<dyn Fn() -> Vec<Effect>>,
}

impl ListEntry {
    /// Returns an entry that closes the list when it is chosen.
    pub fn new(
        label: impl Into<String>,
        detail: impl Into<String>,
        choose: impl Fn() -> Vec<Effect> + 'static,
    ) -> Self {
        Self {
            label: label.into(),
            detail: detail.into(),
            name: None,
            synonyms: &[],
            is_on: None,
            risk: Risk::Harmless,
            line: None,
            choose: Box::new(choose),
        }
    }

    /// Returns an entry that only puts a line into the text field.
    pub fn filling(label: &str, detail: &str, line: &str) -> Self {
        Self { line: Some(line.to_owned()), ..Self::new(label, detail, Vec::new) }
    }

    fn contains_words(&self, text: &str) -> bool {
        text.split_whitespace().all(|word| self.shows(word))
    }

    fn shows(&self, word: &str) -> bool {
        format!("{} {}", self.label, self.detail).to_lowercase().contains(word)
    }

    /// Returns true if the entry shows each word of the text, or has a synonym that starts with it.
    fn is_meant_by(&self, text: &str) -> bool {
        text.split_whitespace().all(|word| {
            let is_telling = word.len() >= TELLING_LETTERS;
            self.shows(word) || (is_telling && self.synonyms.iter().any(|it| it.starts_with(word)))
        })
    }

    /// Ranks an entry of the palette by how well the typed text matches its name.
    fn rank(&self, text: &str) -> Option<Match> {
        let name = self.name.unwrap_or(&self.detail);
        if text.is_empty() {
            return Some(Match::Words);
        }
        if name == text && self.line.is_none() {
            return Some(Match::Name);
        }

        let is_short = text.len() < TELLING_LETTERS && text.chars().all(char::is_alphabetic);
        match self.risk {
            Risk::Immediate if is_short => None,
            Risk::Change if is_short => Some(Match::Words),
            _ if name.starts_with(text) => Some(Match::StartOfName),
            _ => Some(Match::Words),
        }
    }
}

pub struct List {
    title: String,
    entries: Vec<ListEntry>,
    /// The text field that filters the entries.
    input: Option<Input>,
    /// Makes an entry of the text itself.
    parser: Option<Parser>,
    typed: Typed,
    /// Finds further entries for the text.
    suggester: Option<Suggester>,
    suggestions: Vec<ListEntry>,
    snapshots: SnapshotLookup,
    selection: RowSelection,
}

impl List {
    pub fn new(title: impl Into<String>, entries: Vec<ListEntry>) -> Self {
        Self {
            title: title.into(),
            entries,
            input: None,
            parser: None,
            typed: Typed::OnlyFilter,
            suggester: None,
            suggestions: Vec::new(),
            snapshots: SnapshotLookup::default(),
            selection: RowSelection::default(),
        }
    }

    /// Adds a text field that filters the entries.
    #[must_use]
    pub fn with_filter(self) -> Self {
        Self { input: Some(Input::default()), ..self }
    }

    #[must_use]
    pub fn with_parser(self, parser: Parser) -> Self {
        Self { parser: Some(parser), ..self }
    }

    #[must_use]
    pub fn with_suggestions(self, suggester: Suggester, context: &Context) -> Self {
        Self { suggester: Some(suggester), suggestions: suggester("", context), ..self }
    }

    #[must_use]
    pub fn select(self, index: usize) -> Self {
        Self { selection: RowSelection::new(index as u64), ..self }
    }

    /// Returns the indices of the entries that contain all words of the filter, and `TYPED` if the
    /// filter is a command. The palette puts the best ones first.
    fn matches(&self) -> Vec<u64> {
        let text = self.input.as_ref().map_or_default(|input| input.value().to_lowercase());

        // `run` is a command that still lacks its line, and not the start of the demo's `runaway`.
        let is_incomplete_command = matches!(self.typed, Typed::Invalid(_));

        let mut matches = Vec::new();
        for (index, entry) in (0..).zip(&self.entries) {
            if !entry.is_meant_by(&text) || entry.line.as_ref() == Some(&text) {
                continue;
            }
            if is_incomplete_command && entry.risk == Risk::Immediate {
                continue;
            }
            if !entry.contains_words(&text) {
                // A synonym must not hide why a command is refused.
                if !matches!(self.typed, Typed::Invalid(_) | Typed::UnknownSnapshot(_)) {
                    matches.push((Match::Synonym, index));
                }
            } else if self.parser.is_none() {
                matches.push((Match::Words, index));
            } else if let Some(rank) = entry.rank(text.trim()) {
                matches.push((rank, index));
            }
        }
        if matches!(self.typed, Typed::Command(_)) {
            matches.push((Match::Command, TYPED));
        }
        let suggested = (FIRST_SUGGESTION..).take(self.suggestions.len());
        matches.extend(suggested.map(|index| (Match::Suggestion, index)));

        matches.sort();
        matches.into_iter().map(|(_, index)| index).collect()
    }

    fn width(&self) -> u16 {
        let entries =
            self.entries.iter().map(|entry| entry.label.width() + entry.detail.width() + 8);
        let widest = entries.max().unwrap_or(0).max(self.title.width() + 6);
        u16::try_from(widest).unwrap_or(u16::MAX).clamp(30, 84)
    }

    fn height(&self) -> u16 {
        let with_borders = u16::try_from(self.entries.len() + 2).unwrap_or(u16::MAX);
        if self.input.is_some() {
            with_borders.saturating_add(1).min(MAX_HEIGHT)
        } else {
            with_borders
        }
    }

    fn draw_entries(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let theme = context.theme();
        let matches = self.matches();
        for (row, index) in self.selection.place(frame, area, context, &matches) {
            let line = self.line(matches[index], area.width.saturating_sub(2), context);
            frame.render_widget(line, indented(row));
            if self.selection.id() == Some(matches[index]) {
                frame.buffer_mut().set_style(row, theme.selected);
            }
        }

        // An entry that only changes the text must not hide what is wrong with it.
        let only_fills = |index: &u64| self.entry(*index).is_some_and(|it| it.line.is_some());
        if matches.iter().all(only_fills) || self.has_text_beside_matches() {
            let text = match &self.typed {
                Typed::Invalid(text) | Typed::Hint(text) => text.as_str(),
                Typed::UnknownSnapshot(denial) => self.snapshots.qualify(denial, context),
                _ if matches.is_empty() => "No match",
                _ => return,
            };
            let gap = usize::from(!matches.is_empty());
            let taken = u16::try_from(matches.len() + gap).unwrap_or(u16::MAX).min(area.height);
            let area = Rect { y: area.y + taken, height: area.height - taken, ..area };
            let lines: Vec<Line> = text
                .lines()
                .map(|line| context.highlight(Line::styled(line.to_owned(), theme.label)))
                .collect();
            scrolled_text(frame, indented(area), context, &lines, &mut 0);
        }
    }

    /// Returns true for a hint, and for the usage of a command that waits for its arguments.
    fn has_text_beside_matches(&self) -> bool {
        match self.typed {
            Typed::Hint(_) => true,
            Typed::Invalid(_) => self.input.as_ref().is_some_and(|it| it.value().ends_with(' ')),
            _ => false,
        }
    }

    fn entry(&self, index: u64) -> Option<&ListEntry> {
        if index == TYPED {
            let Typed::Command(entry) = &self.typed else { return None };
            Some(entry)
        } else if let Some(index) = index.checked_sub(FIRST_SUGGESTION) {
            self.suggestions.get(usize::try_from(index).ok()?)
        } else {
            self.entries.get(usize::try_from(index).ok()?)
        }
    }

    fn choose(&mut self, context: &Context) -> Vec<Effect> {
        let Some(entry) = self.selection.id().and_then(|index| self.entry(index)) else {
            return self.ask_for_snapshots(context);
        };
        if let Some(line) = entry.line.clone() {
            self.input = Some(Input::new(line));
            self.selection = RowSelection::default();
            self.read_text(context);
            return self.ask_for_snapshots(context);
        }

        let mut effects = (entry.choose)();
        if entry.is_on.is_none() {
            effects.insert(0, Effect::Close);
        }
        if let (Some(TYPED), Some(input)) = (self.selection.id(), &self.input) {
            effects.push(Effect::Remember(input.value().trim().to_owned()));
        }
        effects
    }

    fn read_text(&mut self, context: &Context) {
        let Some(input) = &self.input else { return };
        if let Some(parse) = self.parser {
            self.typed = parse(input.value(), context);
        }
        if let Some(suggest) = self.suggester {
            self.suggestions = suggest(input.value(), context);
        }
    }

    fn ask_for_snapshots(&mut self, context: &Context) -> Vec<Effect> {
        match &self.input {
            Some(input) if self.parser.is_some() => self.snapshots.ask(input.value(), context),
            _ => Vec::new(),
        }
    }

    fn line(&self, index: u64, width: u16, context: &Context) -> Line<'_> {
        let Some(entry) = self.entry(index) else { return Line::default() };
        let mark = match &entry.is_on {
            None => "",
            Some(is_on) if is_on(context) => "✓ ",
            Some(_) => "  ",
        };
        let used = mark.width() + entry.label.width() + entry.detail.width();
        let gap = " ".repeat(usize::from(width).saturating_sub(used).max(2));
        let detail = Span::styled(entry.detail.as_str(), context.theme().label);
        Line::from(vec![mark.into(), entry.label.as_str().into(), gap.into(), detail])
    }
}

impl View for List {
    fn key_context(&self) -> KeyContext {
        if self.input.is_some() { KeyContext::Text } else { KeyContext::List }
    }

    fn hints(&self, _context: &Context) -> Vec<Hint> {
        vec![(KeyAction::Open, "choose"), (KeyAction::Back, "close")]
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        let ids = self.matches();
        self.selection.update(&ids);
        match action {
            KeyAction::Open => Some(self.choose(context)),
            _ => self.selection.handle_key(action, &ids).then(Vec::new),
        }
    }

    fn edit(&mut self, requests: &[InputRequest], context: &Context) -> Vec<Effect> {
        self.selection = RowSelection::default();
        let Some(input) = &mut self.input else { return Vec::new() };

        let previous = input.value().to_owned();
        let mut effects = edit_field(input, requests);
        if input.value() != previous {
            self.read_text(context);
            effects.extend(self.ask_for_snapshots(context));
        }
        effects
    }

    fn click(&mut self, target: Target, context: &Context) -> Vec<Effect> {
        let Target::Row(index) = target else { return Vec::new() };
        self.selection.select(index);
        self.choose(context)
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        if self.snapshots.take_answer(context) {
            self.read_text(context);
        }

        let height = self.height().min(area.height.saturating_sub(2));
        let area = overlay_area(frame, context, area, (self.width(), height));
        let block = boxed_panel(context.theme(), self.title.as_str());
        let inner = block.inner(area);
        frame.render_widget(block, area);

        let input_height =
            if self.input.is_some() { Constraint::Length(1) } else { Constraint::Length(0) };
        let [input_row, body] = Layout::vertical([input_height, Constraint::Fill(1)]).areas(inner);
        if let Some(input) = &self.input {
            draw_input(frame, input_row, " > ", input);
        }
        self.draw_entries(frame, Rect { width: body.width.saturating_sub(1), ..body }, context);
    }
}
