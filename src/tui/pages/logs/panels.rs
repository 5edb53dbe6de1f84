//! The summary above the lines: which panel has the focus, and to which rows the page is narrowed.

use std::hash::{Hash, Hasher};

use fnv::FnvHasher;
use jiff::Timestamp;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use serde_json::json;

use super::tables::TableView;
use crate::config::keymap::KeyAction;
use crate::io::logs::Digest;
use crate::model::cluster::{DropletId, format_duration};
use crate::model::log_summary::{ErrorRow, Row, RowKey, Summary, Suspect, Table, Topic};
use crate::tui::export::Records;
use crate::tui::view::Context;
use crate::tui::widgets::RowSelection;

const TABLES: [Table; 4] = [Table::Droplets, Table::Paths, Table::Clients, Table::Errors];

const MIN_PANEL_WIDTH: u16 = 38;
const BORDER_ROWS: u16 = 2;

/// The minimum page height for all panels. A shorter page only shows the focused one.
const MIN_PAGE_HEIGHT: u16 = 14;

/// The bit that distinguishes the ids of summary rows from those of log lines, which are indices.
const ROW_BIT: u64 = 1 << 63;

/// A row that can be selected.
#[derive(Clone)]
pub struct Choice {
    pub key: RowKey,
    pub name: String,
}

struct Focus {
    table: Table,
    selection: RowSelection,
}

#[derive(Default)]
pub struct Panels {
    pub summary: Summary,
    /// The second in which the summary was calculated. `None` if it is needed again at once.
    calculated_s: Option<i64>,
    /// `None` while the lines have the focus.
    focus: Option<Focus>,
    /// At most one row of each table.
    pub chosen: Vec<Choice>,
}

impl Panels {
    /// Returns true if the summary is due: once a second, or at once if it is empty or was narrowed.
    pub fn needs_refresh(&self, now: Timestamp, is_frozen: bool) -> bool {
        let Some(calculated_s) = self.calculated_s else { return true };
        let is_empty = self.summary.total.requests == 0 && self.summary.errors.is_empty();
        !is_frozen && (is_empty || calculated_s != now.as_second())
    }

    pub fn set_summary(&mut self, summary: Summary, now: Timestamp) {
        self.summary = summary;
        self.calculated_s = Some(now.as_second());

        if self.focus.as_ref().is_some_and(|focus| self.choices(focus.table).is_empty()) {
            self.focus = None;
        }
    }

    pub fn chosen_keys(&self) -> Vec<RowKey> {
        self.chosen.iter().map(|choice| choice.key.clone()).collect()
    }

    pub fn has_focus(&self) -> bool {
        self.focus.is_some()
    }

    pub fn leave(&mut self) {
        self.focus = None;
    }

    /// Selects the suspect, or else the first row. Returns false if there are no rows.
    pub fn enter(&mut self) -> bool {
        let tables = self.tables();
        let of_suspect = self.table_of_suspect().filter(|table| tables.contains(table));
        let Some(table) = of_suspect.or(tables.first().copied()) else { return false };
        self.focus_on(table);
        true
    }

    pub fn widen(&mut self) {
        self.chosen.clear();
        self.calculated_s = None;
    }

    /// Returns false for a key that means nothing in a panel, or if the lines have the focus.
    pub fn handle_key(&mut self, action: KeyAction) -> bool {
        let Some(table) = self.focus.as_ref().map(|focus| focus.table) else { return false };
        match action {
            KeyAction::Open => self.toggle_selected(),
            KeyAction::Left | KeyAction::Right => {
                let tables = self.tables();
                if let Some(index) = tables.iter().position(|other| *other == table) {
                    let step = if action == KeyAction::Right { 1 } else { tables.len() - 1 };
                    self.focus_on(tables[(index + step) % tables.len()]);
                }
            }
            _ => {
                let ids = self.ids(table);
                return self.focus.as_mut().is_some_and(|it| it.selection.handle_key(action, &ids));
            }
        }
        true
    }

    /// Selects a row, and narrows to it at the second click. Returns false for the id of a line.
    pub fn click(&mut self, id: u64) -> bool {
        if self.focus.as_ref().is_some_and(|focus| focus.selection.id() == Some(id)) {
            self.toggle_selected();
        } else if let Some(table) = TABLES.into_iter().find(|it| self.ids(*it).contains(&id)) {
            match &mut self.focus {
                Some(focus) if focus.table == table => _ = focus.selection.select(id),
                focus => *focus = Some(Focus { table, selection: RowSelection::new(id) }),
            }
        }
        id & ROW_BIT != 0
    }

    pub fn selected(&self) -> Option<Choice> {
        let Focus { table, selection } = self.focus.as_ref()?;
        self.choices(*table).into_iter().find(|choice| selection.id() == Some(row_id(&choice.key)))
    }

    /// Returns the tables that have rows.
    fn tables(&self) -> Vec<Table> {
        TABLES.into_iter().filter(|table| !self.choices(*table).is_empty()).collect()
    }

    fn toggle_selected(&mut self) {
        let Some(selected) = self.selected() else { return };
        let was_chosen = self.chosen.iter().any(|choice| choice.key == selected.key);
        self.chosen.retain(|choice| choice.key.table() != selected.key.table());
        if !was_chosen {
            self.chosen.push(selected);
        }
        self.calculated_s = None;
    }

    fn focus_on(&mut self, table: Table) {
        let mut selection = RowSelection::default();
        selection.update(&self.ids(table));
        self.focus = Some(Focus { table, selection });
    }

    fn table_of_suspect(&self) -> Option<Table> {
        Some(match self.summary.suspect.as_ref()? {
            Suspect::Droplets { .. } => Table::Droplets,
            Suspect::Path { .. } => Table::Paths,
            Suspect::Client(_) => Table::Clients,
            Suspect::Widespread { .. } => Table::Errors,
        })
    }

    fn choices(&self, table: Table) -> Vec<Choice> {
        if table == Table::Errors {
            let patterns = self.summary.errors.iter().map(|error| error.pattern.clone());
            return patterns
                .map(|name| Choice { key: RowKey::Error(name.clone()), name })
                .collect();
        }
        let rows = request_rows(&self.summary, table).iter();
        rows.filter_map(|row| Some(Choice { key: row.key.clone()?, name: row.name.clone() }))
            .collect()
    }

    fn ids(&self, table: Table) -> Vec<u64> {
        self.choices(table).iter().map(|choice| row_id(&choice.key)).collect()
    }

    /// Returns the sentences of the summary. The number of requests takes the place of the one that the
    /// headline has.
    pub fn sentences(&self, is_of_present: bool, context: &Context) -> Vec<Line<'static>> {
        let theme = context.theme();
        let summary = &self.summary;
        if summary.total.requests == 0 && summary.gaps.shortfall.is_none() {
            return Vec::new();
        }

        let mut sentences = summary.sentences(&context.options.zone);
        if is_of_present && let Some(finding) = context.log_finding() {
            let topic = if finding.is_failure { Topic::Failures } else { Topic::Traffic };
            sentences.retain(|sentence| sentence.topic != topic);
            if sentences.is_empty() {
                // The headline above quotes one sample, which covers another time.
                let period = format_duration(summary.period.length());
                return vec![format!("Last {period}: {}", summary.total.sentence()).into()];
            }
        }

        let lines = sentences.into_iter().map(|sentence| {
            let style = match sentence.topic {
                Topic::Total => theme.text,
                Topic::Failures if summary.failed_until.is_none() => theme.error,
                Topic::Failures | Topic::Gap | Topic::Traffic => theme.warning,
            };
            Line::from(vec![Span::styled(sentence.claim, style).bold(), sentence.detail.into()])
        });
        lines.collect()
    }

    /// Returns the droplets that the headline names, as long as they fail and get requests.
    pub fn suspects(&self, context: &Context) -> Vec<DropletId> {
        let Some(Suspect::Droplets { ids, .. }) = &self.summary.suspect else { return Vec::new() };
        if self.summary.failed_until.is_some() {
            return Vec::new();
        }
        let is_attached =
            |id: &DropletId| context.member(*id).is_some_and(|member| member.attached);
        ids.iter().copied().filter(is_attached).collect()
    }

    /// Returns the rows of the panel that has the focus.
    pub fn export(&self) -> Option<Records> {
        let table = self.focus.as_ref()?.table;
        if table == Table::Errors {
            let cells = |error: &ErrorRow| {
                let ErrorRow { pattern, count, first_at, place, .. } = error;
                vec![json!(pattern), json!(count), json!(first_at), json!(place.names.join(" "))]
            };
            let rows = self.summary.errors.iter().map(cells);
            return Some(Records::new(["pattern", "count", "first_at", "droplets"], rows));
        }

        let cells = |Row { name, counts, p95_ms, .. }: &Row| {
            let if_known = |count: usize| json!((counts.with_status > 0).then_some(count));
            vec![
                json!(name),
                json!((counts.requests > 0).then_some(counts.requests)),
                if_known(counts.failed),
                if_known(counts.unanswered),
                json!(p95_ms.map(f32::round)),
            ]
        };
        let rows = request_rows(&self.summary, table).iter().map(cells);
        Some(Records::new(["name", "requests", "failed", "unanswered", "p95_ms"], rows))
    }

    /// Draws the panels that have rows, and returns the rest of the page.
    pub fn draw(
        &mut self,
        frame: &mut Frame,
        page: Rect,
        context: &Context,
        digest: &Digest,
    ) -> Rect {
        let mut side_by_side = self.side_by_side(page.width);
        let mut error_count = self.summary.errors.len();
        if page.height < MIN_PAGE_HEIGHT {
            let focused = self.focus.as_ref().map(|focus| focus.table);
            side_by_side.retain(|table| Some(*table) == focused);
            if focused != Some(Table::Errors) {
                error_count = 0;
            }
        }

        let longest = side_by_side.iter().map(|it| request_rows(&self.summary, *it).len()).max();
        let most_rows = (page.height * 3 / 10).max(3);
        let most_errors = if side_by_side.is_empty() { most_rows } else { page.height / 7 };
        let [top, errors, rest] = Layout::vertical([
            panel_height(longest.unwrap_or(0), most_rows),
            panel_height(error_count, most_errors),
            Constraint::Fill(1),
        ])
        .areas(page);

        // Paths have the longest names.
        let shares = side_by_side.iter().map(|it| if *it == Table::Paths { 11 } else { 10 });
        let columns = Layout::horizontal(shares.map(Constraint::Fill)).split(top);
        let mut placed: Vec<_> = side_by_side.into_iter().zip(columns.iter().copied()).collect();
        if error_count > 0 {
            placed.push((Table::Errors, errors));
        }

        let chosen = self.chosen_keys();
        for (index, (table, area)) in placed.into_iter().enumerate() {
            let focus = self.focus.as_mut().filter(|focus| focus.table == table);
            let view = TableView {
                table,
                summary: &self.summary,
                notices: &digest.notices,
                chosen: &chosen,
                shows_period: index == 0 || table == Table::Errors,
                context,
            };
            view.draw(frame, area, focus.map(|focus| &mut focus.selection));
        }
        rest
    }

    /// Returns the tables of requests that fit. The one with the focus or the suspect is among them.
    fn side_by_side(&self, width: u16) -> Vec<Table> {
        let mut tables = self.tables();
        tables.retain(|table| *table != Table::Errors);
        let wanted = self.focus.as_ref().map(|focus| focus.table).or(self.table_of_suspect());

        let room = usize::from(width / MIN_PANEL_WIDTH).max(1);
        while tables.len() > room
            && let Some(last) = tables.iter().rposition(|table| Some(*table) != wanted)
        {
            tables.remove(last);
        }
        tables
    }
}

fn panel_height(rows: usize, most: u16) -> Constraint {
    let rows = u16::try_from(rows).unwrap_or(most).min(most);
    Constraint::Length(if rows == 0 { 0 } else { rows + BORDER_ROWS })
}

pub fn request_rows(summary: &Summary, table: Table) -> &[Row] {
    match table {
        Table::Droplets if summary.total.requests > 0 => &summary.droplets,
        Table::Paths => &summary.paths,
        Table::Clients => &summary.clients,
        Table::Droplets | Table::Errors => &[],
    }
}

/// Returns an id that stays with its row when the order changes.
pub fn row_id(key: &RowKey) -> u64 {
    let mut hasher = FnvHasher::default();
    key.hash(&mut hasher);
    hasher.finish() | ROW_BIT
}
