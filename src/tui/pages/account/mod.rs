//! All droplets of the account in their groups, with what is wrong, and what autoscaling would have
//! saved.

mod foot;
mod text;

use std::collections::{BTreeMap, BTreeSet};

use foot::Foot;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::widgets::Paragraph;

use super::droplet::best_copyable_text;
use crate::config::keymap::{KeyAction, PageName};
use crate::model::cluster::{DropletId, Group, GroupId, Member};
use crate::tui::export::Records;
use crate::tui::overlays::{Filter, choose_sorting};
use crate::tui::view::{Context, Effect, Hint, LogScope, Target, View};
use crate::tui::widgets::account::configured_cluster;
use crate::tui::widgets::{
    DropletTable, RowSelection, draw_placeholder, droplet_records, indented, rows_of,
};

#[derive(Default)]
pub struct AccountPage {
    selection: RowSelection,
    /// The groups that the user has folded or unfolded.
    toggled: BTreeSet<GroupId>,
    /// The rows that were drawn last, the selected one first: each with its group and its droplet.
    shown: Vec<ShownRow>,
}

struct ShownRow {
    group: usize,
    droplet: Option<DropletId>,
}

/// The heading of a group, or one of its droplets.
#[derive(Clone, Copy)]
struct AccountRow<'a> {
    /// The group's index among the clusters.
    index: usize,
    group: &'a Group,
    member: Option<&'a Member>,
}

impl AccountRow<'_> {
    fn shown(&self) -> ShownRow {
        ShownRow { group: self.index, droplet: self.droplet() }
    }

    /// Returns the row's id. Headings count down from `u64::MAX` to avoid the ids of droplets.
    fn id(&self) -> u64 {
        self.member.map_or(u64::MAX - self.index as u64, |member| member.droplet.id.0)
    }

    fn droplet(&self) -> Option<DropletId> {
        self.member.map(|member| member.droplet.id)
    }

    /// Opens the cluster that is configured for the group, or else the group itself.
    fn open(&self, context: &Context) -> Effect {
        Effect::OpenGroup(
            configured_cluster(context, self.group).unwrap_or(self.index),
            self.droplet(),
        )
    }
}

impl AccountPage {
    fn is_folded(&self, group: &Group, context: &Context) -> bool {
        let starts_folded = group.id == GroupId::Kubernetes;
        let is_folded =
            if self.toggled.contains(&group.id) { !starts_folded } else { starts_folded };
        is_folded && context.filter.is_empty()
    }

    fn rows<'a>(&self, table: &DropletTable<'a>, context: &Context<'a>) -> Vec<AccountRow<'a>> {
        let Some(account) = &context.state.account else { return Vec::new() };
        let table_positions: BTreeMap<DropletId, usize> =
            table.members().iter().map(|member| member.droplet.id).zip(0..).collect();

        let mut rows = Vec::new();
        for place in &account.listed {
            // The indices of groups follow those of the configured clusters.
            let index = context.state.clusters.len() + place;
            let Some(group) = context.state.cluster(index).group.as_deref() else { continue };
            let mut positions: Vec<usize> =
                group.listed.iter().filter_map(|id| table_positions.get(id).copied()).collect();
            positions.sort_unstable();
            if positions.is_empty() && !context.filter.is_empty() {
                continue;
            }

            let heading = AccountRow { index, group, member: None };
            rows.push(heading);
            if !self.is_folded(group, context) {
                for position in positions {
                    rows.push(AccountRow { member: Some(table.members()[position]), ..heading });
                }
            }
        }
        rows
    }

    fn selected<'a>(&self, rows: &[AccountRow<'a>]) -> Option<AccountRow<'a>> {
        rows.iter().find(|row| Some(row.id()) == self.selection.id()).copied()
    }

    /// Returns the selected droplet, or the first one below the selected heading.
    fn charted<'a>(&self, rows: &[AccountRow<'a>]) -> Option<&'a Member> {
        let selected = self.selected(rows)?;
        let mut of_group = rows.iter().filter(|row| row.index == selected.index);
        selected.member.or_else(|| of_group.find_map(|row| row.member))
    }

    /// Puts the row first in `shown`. Another key may ask for it before the next frame is drawn.
    fn remember_selected(&mut self, row: AccountRow) {
        self.shown.insert(0, row.shown());
    }

    fn fold(&mut self, row: AccountRow, is_folded: bool, context: &Context) {
        if context.filter.is_empty() && self.is_folded(row.group, context) != is_folded {
            if !self.toggled.remove(&row.group.id) {
                self.toggled.insert(row.group.id.clone());
            }
            self.selection.select(AccountRow { member: None, ..row }.id());
        }
    }

    fn draw_list(
        &mut self,
        frame: &mut Frame,
        area: Rect,
        table: &DropletTable,
        rows: &[AccountRow],
        context: &Context,
    ) {
        let [header, body] =
            Layout::vertical([Constraint::Length(1), Constraint::Fill(1)]).areas(area);
        // `shown` starts with the selected row, followed by the visible ones.
        self.shown.clear();
        if let Some(selected) = self.selected(rows) {
            self.shown.push(selected.shown());
        }

        let mut droplets = Vec::new();
        for (place, index) in self.selection.place(frame, body, context, &ids(rows)) {
            let row = rows[index];
            self.shown.push(row.shown());
            if let Some(member) = row.member {
                droplets.push((place, member));
            } else {
                let is_selected = self.selection.id() == Some(row.id());
                let is_folded = self.is_folded(row.group, context);
                let cluster = context.state.cluster(row.index);
                text::draw_heading(frame, place, context, cluster, is_selected, is_folded);
            }
        }
        table.draw_rows(frame, header, &droplets, self.selection.id());

        if rows.is_empty() && !context.filter.is_empty() {
            draw_placeholder(frame, body, context.theme(), "No droplet matches the filter");
        }
    }

    /// Returns the command that makes a cluster of the selected group.
    fn init_command(&self, context: &Context) -> Option<String> {
        let selected = self.shown.first()?;
        let group = context.state.cluster(selected.group).group.as_ref()?;
        let account = context.state.account.as_ref()?;
        let command = account.resources.init_command(group, selected.droplet)?;
        Some(command.with_flags(&context.options.command_flags).plain())
    }
}

fn ids(rows: &[AccountRow]) -> Vec<u64> {
    rows.iter().map(AccountRow::id).collect()
}

/// Splits the area. The foot gets room for its text, and any rows that the list does not need.
fn split_list_and_foot(area: Rect, row_count: u16, min_foot_height: u16) -> [Rect; 2] {
    const HEADER_HEIGHT: u16 = 1;

    let full_list_height = row_count.max(1).saturating_add(HEADER_HEIGHT);
    let max_list_height = area.height.saturating_sub(min_foot_height);
    let list_height = full_list_height.min(max_list_height);
    Layout::vertical([Constraint::Length(list_height), Constraint::Fill(1)]).areas(area)
}

impl View for AccountPage {
    fn shows_operation(&self, _context: &Context) -> bool {
        true
    }

    fn hints(&self, _context: &Context) -> Vec<Hint> {
        vec![
            (KeyAction::Open, "open"),
            KeyAction::Page(PageName::Live).hint(),
            KeyAction::Logs.hint(),
            KeyAction::Ssh.hint(),
            KeyAction::Filter.hint(),
            KeyAction::Sort.hint(),
            (KeyAction::Left, "fold"),
            (KeyAction::Right, "fold"),
        ]
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        let rows = self.rows(&DropletTable::of_account(context), context);
        let is_moved = self.selection.handle_key(action, &ids(&rows));
        let selected = self.selected(&rows);
        if let Some(row) = selected {
            self.remember_selected(row);
        }
        if is_moved {
            return Some(Vec::new());
        }

        let effects = match (action, selected) {
            (KeyAction::Filter, _) => vec![Effect::overlay(Filter::new(context))],
            (KeyAction::Sort, _) => vec![Effect::overlay(choose_sorting(context))],
            (KeyAction::Page(PageName::Clusters), _) => return None,
            (KeyAction::Left | KeyAction::Right, Some(row)) => {
                self.fold(row, action == KeyAction::Left, context);
                Vec::new()
            }
            (KeyAction::Open, Some(row)) => vec![row.open(context)],
            // Pages open within a group, so that no key logs in to the whole account.
            (KeyAction::Page(_), Some(row)) => vec![row.open(context), Effect::Press(action)],
            (KeyAction::Logs, Some(row)) => {
                vec![
                    row.open(context),
                    Effect::ShowLogs(LogScope { droplet: row.droplet(), ..LogScope::default() }),
                ]
            }
            (
                KeyAction::Page(_)
                | KeyAction::Logs
                | KeyAction::OnlyErrors
                | KeyAction::LogDroplet,
                None,
            ) => Vec::new(),
            // The other keys do what they do on every page.
            _ => return None,
        };
        Some(effects)
    }

    fn click(&mut self, target: Target, _context: &Context) -> Vec<Effect> {
        match target {
            Target::Row(id) if self.selection.select(id) => vec![Effect::Press(KeyAction::Open)],
            Target::Column(column) => vec![Effect::Sort(column)],
            _ => Vec::new(),
        }
    }

    fn droplet(&self) -> Option<DropletId> {
        self.shown.first()?.droplet
    }

    fn visible_droplets(&self) -> Vec<DropletId> {
        self.shown.iter().filter_map(|row| row.droplet).collect()
    }

    fn visible_groups(&self) -> Vec<usize> {
        let mut known = BTreeSet::new();
        self.shown.iter().map(|row| row.group).filter(|group| known.insert(*group)).collect()
    }

    fn copy(&self, context: &Context) -> Vec<(&'static str, String)> {
        let mut texts = Vec::from_iter(best_copyable_text(self.droplet(), context));
        if let Some(command) = self.init_command(context) {
            texts.push(("command", command));
        }
        texts
    }

    fn export(&self, context: &Context) -> Option<(String, Records)> {
        Some(("droplets".to_owned(), droplet_records(context)))
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let summary = text::summary(context, indented(area));
        let [summary_area, body] =
            Layout::vertical([Constraint::Length(rows_of(&summary)), Constraint::Fill(1)])
                .areas(area);
        frame.render_widget(Paragraph::new(summary), indented(summary_area));

        let table = DropletTable::of_account(context);
        let rows = self.rows(&table, context);
        self.selection.update(&ids(&rows));

        let foot =
            self.selected(&rows).map(|row| Foot::new(context, row.group, row.droplet(), area));
        let min_foot_height = foot.as_ref().map_or(0, Foot::least_height);
        let [list_area, foot_area] = split_list_and_foot(body, rows_of(&rows), min_foot_height);

        self.shown.clear();
        if !rows.is_empty() || !context.filter.is_empty() {
            self.draw_list(frame, indented(list_area), &table, &rows, context);
        }
        if let Some(foot) = foot {
            foot.draw(frame, foot_area, context, self.charted(&rows));
        }
    }
}
