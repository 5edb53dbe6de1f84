//! The list of droplets. The overview and the live page contain it, so that the same keys work on
//! their droplets.

use ratatui::Frame;
use ratatui::layout::Rect;

use super::droplet::{DropletPage, best_copyable_text};
use crate::config::keymap::{KeyAction, KeyContext, KeyOperation};
use crate::model::cluster::{DropletId, Role, Stage};
use crate::tui::export::Records;
use crate::tui::overlays::{Filter, choose_columns, choose_sorting};
use crate::tui::view::{Context, Effect, Hint, Target, View};
use crate::tui::widgets::{DropletTable, PanelGrid, RowSelection, droplet_records};

#[derive(Default)]
pub struct DropletList {
    selection: RowSelection,
    /// The row that the person has moved to. Until then, the list selects its first row by itself.
    chosen: Option<u64>,
    /// The arrangement that was drawn last, unless that was a table.
    grid: Option<PanelGrid>,
}

impl DropletList {
    pub fn new(selected: Option<DropletId>) -> Self {
        Self {
            selection: selected.map_or_default(|id| RowSelection::new(id.0)),
            chosen: selected.map(|id| id.0),
            grid: None,
        }
    }

    pub fn draw_rows(&mut self, frame: &mut Frame, area: Rect, table: &DropletTable) {
        self.grid = None;
        table.draw(frame, area, &mut self.selection);
        self.choose_by_filter(table);
    }

    /// Draws a table from [`DropletTable::steady`] as panels.
    pub fn draw_panels(
        &mut self,
        frame: &mut Frame,
        area: Rect,
        table: &DropletTable,
        grid: PanelGrid,
    ) {
        self.grid = Some(grid);
        table.draw_panels(frame, area, grid, &mut self.selection);
        self.choose_by_filter(table);
    }

    /// Counts the selected droplet as the user's choice while a filter is active.
    fn choose_by_filter(&mut self, table: &DropletTable) {
        if table.is_filtered() {
            self.chosen = self.selection.id();
        }
    }

    pub fn has_panels(&self) -> bool {
        self.grid.is_some()
    }

    /// Returns the id of the panel to which an arrow leads, or `None` at the edge of the grid.
    pub fn neighbour(&self, arrow: KeyAction, context: &Context) -> Option<u64> {
        let ids = DropletTable::steady(context).ids();
        let index = ids.iter().position(|id| Some(*id) == self.selection.id())?;
        ids.get(self.grid?.neighbour(index, ids.len(), arrow)?).copied()
    }

    fn choose_selected(&mut self) -> Vec<Effect> {
        self.chosen = self.selection.id();
        Vec::new()
    }

    /// Marks the droplet under the cursor, or removes its mark. The cursor then counts as no choice,
    /// so that other keys still follow the headline.
    pub fn toggle_mark(&mut self, context: &Context) -> Vec<Effect> {
        let Some(droplet) = self.droplet().and_then(|id| context.current_droplet(id)) else {
            return Vec::new();
        };
        self.chosen = None;
        let mut marks = context.marks().clone();
        if marks.remove(&droplet.id).is_none() {
            marks.insert(droplet.id, droplet.name.clone());
        }

        let is_first = context.marks().is_empty();
        let mut effects = vec![Effect::SetMarks(marks)];
        if is_first {
            let [reboot, palette] = [KeyAction::Operate(KeyOperation::Reboot), KeyAction::Palette]
                .map(|action| context.first_key(KeyContext::Page, action));
            effects.push(Effect::info(format!(
                "Move down to mark more. Then {reboot} reboots, and {palette}run runs a command"
            )));
        }
        effects
    }

    fn open_selected(&self) -> Vec<Effect> {
        let page = self.droplet().map(|id| Effect::Open(Box::new(DropletPage::new(id))));
        page.into_iter().collect()
    }
}

/// Returns the keys that can change a droplet in its stage. Their dialogs check everything else.
pub fn droplet_hints(id: Option<DropletId>, context: &Context) -> Vec<Hint> {
    use KeyOperation::{Attach, Detach, PowerOn, Reboot};

    let Some(member) = id.and_then(|id| context.member(id)) else { return Vec::new() };
    let stage = member.stage();
    if context.cluster.group.is_some() || member.role == Role::Guest || !stage.is_settled() {
        return Vec::new();
    }

    let operations: &[KeyOperation] = match stage {
        Stage::Off => &[PowerOn],
        _ if !context.cluster.spec.has_load_balancer() => &[Reboot],
        Stage::InService => &[Detach, Reboot],
        _ => &[Attach, Reboot],
    };
    let mut hints: Vec<Hint> = operations.iter().map(|it| KeyAction::Operate(*it).hint()).collect();
    if member.role == Role::Clone {
        hints.push((KeyAction::Replace, context.replace_verb(member.droplet.id)));
    }
    hints
}

impl View for DropletList {
    fn hints(&self, context: &Context) -> Vec<Hint> {
        let mut hints = vec![(KeyAction::Open, "details")];
        hints.extend(
            [KeyAction::Filter, KeyAction::Sort, KeyAction::Ssh, KeyAction::Logs]
                .map(KeyAction::hint),
        );
        hints.extend(droplet_hints(self.droplet(), context));
        hints
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        let table = if self.has_panels() {
            DropletTable::steady(context)
        } else {
            DropletTable::new(context)
        };
        let ids = table.ids();
        self.selection.update(&ids);
        match action {
            KeyAction::Open => Some(self.open_selected()),
            KeyAction::Filter => Some(vec![Effect::overlay(Filter::new(context))]),
            KeyAction::Sort => Some(vec![Effect::overlay(choose_sorting(context))]),
            KeyAction::Columns => Some(vec![Effect::overlay(choose_columns())]),
            KeyAction::Left | KeyAction::Right | KeyAction::Up | KeyAction::Down
                if self.has_panels() =>
            {
                if let Some(id) = self.neighbour(action, context) {
                    self.selection.select(id);
                }
                Some(self.choose_selected())
            }
            _ if self.selection.handle_key(action, &ids) => Some(self.choose_selected()),
            _ => None,
        }
    }

    fn click(&mut self, target: Target, _context: &Context) -> Vec<Effect> {
        match target {
            Target::Row(id) if self.selection.select(id) => self.open_selected(),
            Target::Row(_) => self.choose_selected(),
            Target::Column(column) => vec![Effect::Sort(column)],
            _ => Vec::new(),
        }
    }

    fn droplet(&self) -> Option<DropletId> {
        self.selection.id().map(DropletId)
    }

    fn selection(&self) -> Option<DropletId> {
        if self.chosen == self.selection.id() { self.droplet() } else { None }
    }

    fn visible_droplets(&self) -> Vec<DropletId> {
        self.selection.visible_ids().iter().copied().map(DropletId).collect()
    }

    fn copy(&self, context: &Context) -> Vec<(&'static str, String)> {
        Vec::from_iter(best_copyable_text(self.droplet(), context))
    }

    fn export(&self, context: &Context) -> Option<(String, Records)> {
        Some(("droplets".to_owned(), droplet_records(context)))
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        self.draw_rows(frame, area, &DropletTable::new(context));
    }
}
