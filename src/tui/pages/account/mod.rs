//! All droplets of the account in their groups, with what is wrong, and what autoscaling would have
//! saved.

mod text;

use std::collections::{BTreeMap, BTreeSet};

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::text::Line;
use ratatui::widgets::Paragraph;

use super::droplet::copyable_texts;
use crate::config::keymap::KeyAction;
use crate::model::cluster::{DropletId, Group, GroupId, Member};
use crate::tui::export::Records;
use crate::tui::overlays::{Filter, choose_sorting};
use crate::tui::view::{Context, Effect, Hint, LogScope, Target, View};
use crate::tui::widgets::account::configured_cluster;
use crate::tui::widgets::{DropletTable, RowSelection, droplet_records, indented, rows_of};

#[derive(Default)]
pub struct AccountPage {
    selection: RowSelection,
    /// The groups that the user has folded or unfolded.
    toggled: BTreeSet<GroupId>,
    /// The rows that were drawn last, the selected one first: each with its group and its droplet.
    shown: Vec<(usize, Option<DropletId>)>,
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
        context.filter.is_empty()
            && (group.id == GroupId::Kubernetes) != self.toggled.contains(&group.id)
    }

    fn rows<'a>(&self, table: &DropletTable<'a>, context: &Context<'a>) -> Vec<AccountRow<'a>> {
        let order: BTreeMap<DropletId, usize> =
            table.members().iter().map(|member| member.droplet.id).zip(0..).collect();
        let indices = context
            .state
            .account
            .iter()
            .flat_map(|account| &account.listed)
            .map(|place| place + context.state.clusters.len());
        let mut rows = Vec::new();
        for (index, group) in indices
            .filter_map(|index| Some((index, context.state.cluster(index).group.as_deref()?)))
        {
            let mut places: Vec<usize> =
                group.listed.iter().filter_map(|id| order.get(id).copied()).collect();
            places.sort_unstable();
            if context.filter.is_empty() || !places.is_empty() {
                let members = places
                    .into_iter()
                    .filter(|_| !self.is_folded(group, context))
                    .map(|place| Some(table.members()[place]));
                rows.extend([None].into_iter().chain(members).map(|member| AccountRow {
                    index,
                    group,
                    member,
                }));
            }
        }
        rows
    }

    fn selected<'a>(&self, rows: &[AccountRow<'a>]) -> Option<AccountRow<'a>> {
        rows.iter().find(|row| Some(row.id()) == self.selection.id()).copied()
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
        let visible = self.selection.place(frame, body, context, &ids(rows));
        let placed = || visible.iter().map(|(place, index)| (*place, &rows[*index]));
        let droplets: Vec<(Rect, &Member)> =
            placed().filter_map(|(place, row)| Some((place, row.member?))).collect();
        table.draw_rows(frame, header, &droplets, self.selection.id());
        for (place, row) in placed().filter(|(_, row)| row.member.is_none()) {
            let is_selected = self.selection.id() == Some(row.id());
            frame.render_widget(
                text::heading(context, row.group, is_selected, self.is_folded(row.group, context)),
                place,
            );
        }
        if rows.is_empty() && !context.filter.is_empty() {
            frame.render_widget(
                Line::styled("No droplet matches the filter", context.theme().label).centered(),
                body,
            );
        }
        let shown = self.selected(rows).into_iter().chain(placed().map(|(_, row)| *row));
        self.shown = shown.map(|row| (row.index, row.droplet())).collect();
    }
}

fn ids(rows: &[AccountRow]) -> Vec<u64> {
    rows.iter().map(AccountRow::id).collect()
}

impl View for AccountPage {
    fn hints(&self, _context: &Context) -> Vec<Hint> {
        vec![
            (KeyAction::Open, "open"),
            (KeyAction::Page("live"), "live"),
            (KeyAction::Logs, "logs"),
            (KeyAction::Ssh, "ssh"),
            (KeyAction::Filter, "filter"),
            (KeyAction::Sort, "sort"),
            (KeyAction::Left, ""),
            (KeyAction::Right, "fold"),
        ]
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        let rows = self.rows(&DropletTable::of_account(context), context);
        let is_moved = self.selection.handle_key(action, &ids(&rows));
        let selected = self.selected(&rows);
        // Keys that are typed before the next frame act on the selection, too.
        self.shown.splice(..0, selected.map(|row| (row.index, row.droplet())));
        Some(match (action, selected) {
            _ if is_moved => Vec::new(),
            (KeyAction::Filter, _) => vec![Effect::Show(Box::new(Filter::new(context)))],
            (KeyAction::Sort, _) => vec![Effect::Show(Box::new(choose_sorting(context)))],
            (KeyAction::Page("clusters"), _) => return None,
            (KeyAction::Left | KeyAction::Right, Some(row)) => {
                self.fold(row, action == KeyAction::Left, context);
                Vec::new()
            }
            (KeyAction::Open, Some(row)) => vec![row.open(context)],
            // These belong to a group, so that no key logs in to the whole account.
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
            _ => return None,
        })
    }

    fn click(&mut self, target: Target, _context: &Context) -> Vec<Effect> {
        match target {
            Target::Row(id) if self.selection.select(id) => vec![Effect::Press(KeyAction::Open)],
            Target::Column(column) => vec![Effect::Sort(column)],
            _ => Vec::new(),
        }
    }

    fn droplet(&self) -> Option<DropletId> {
        self.shown.first()?.1
    }

    fn visible_droplets(&self) -> Vec<DropletId> {
        self.shown.iter().filter_map(|(_, droplet)| *droplet).collect()
    }

    fn visible_groups(&self) -> Vec<usize> {
        let mut known = BTreeSet::new();
        self.shown.iter().map(|(group, _)| *group).filter(|group| known.insert(*group)).collect()
    }

    fn copy(&self, context: &Context) -> Vec<(&'static str, String)> {
        let address = self
            .droplet()
            .and_then(|id| context.member(id))
            .map(copyable_texts)
            .into_iter()
            .flatten()
            .take(1);
        let command = || {
            context.state.account.as_ref()?.resources.init_command(
                context.state.cluster(self.shown.first()?.0).group.as_ref()?,
                self.droplet(),
            )
        };
        address
            .chain(command().map(|command| ("command", command + &context.options.command_flags)))
            .collect()
    }

    fn export(&self, context: &Context) -> Option<(String, Records)> {
        Some(("droplets".to_owned(), droplet_records(context)))
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let table = DropletTable::of_account(context);
        let rows = self.rows(&table, context);
        let lines = text::summary(context, indented(area));
        let [top, rest] =
            Layout::vertical([Constraint::Length(rows_of(&lines)), Constraint::Fill(1)])
                .areas(area);
        frame.render_widget(Paragraph::new(lines), indented(top));
        self.selection.update(&ids(&rows));
        // The foot only gets more than its text from rows that the list does not need.
        let foot = self
            .selected(&rows)
            .map(|row| text::Foot::new(context, row.group, row.droplet(), area));
        let most = rest.height - foot.as_ref().map_or(0, text::Foot::least_height).min(rest.height);
        let list = Constraint::Length(rows_of(&rows).saturating_add(1).max(2).min(most));
        let [list, below] = Layout::vertical([list, Constraint::Fill(1)]).areas(rest);
        self.shown.clear();
        if !rows.is_empty() || !context.filter.is_empty() {
            self.draw_list(frame, indented(list), &table, &rows, context);
        }
        if let Some(foot) = foot {
            foot.draw(frame, below, context);
        }
    }
}
