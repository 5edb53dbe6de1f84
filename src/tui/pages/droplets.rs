//! The list of droplets. The overview and the live page contain it, so that the same keys work on
//! their droplets.

use ratatui::Frame;
use ratatui::layout::Rect;

use super::droplet::{DropletPage, best_copyable_text};
use crate::config::keymap::KeyAction;
use crate::model::cluster::DropletId;
use crate::tui::export::Records;
use crate::tui::overlays::{Filter, choose_columns, choose_sorting};
use crate::tui::view::{Context, Effect, Hint, Target, View};
use crate::tui::widgets::{DropletTable, PanelGrid, RowSelection, droplet_records};

#[derive(Default)]
pub struct DropletList {
    selection: RowSelection,
    has_panels: bool,
}

impl DropletList {
    pub fn new(selected: Option<DropletId>) -> Self {
        Self {
            selection: selected.map(|id| RowSelection::new(id.0)).unwrap_or_default(),
            has_panels: false,
        }
    }

    pub fn draw_rows(&mut self, frame: &mut Frame, area: Rect, table: &DropletTable) {
        self.has_panels = false;
        table.draw(frame, area, &mut self.selection);
    }

    pub fn draw_panels(
        &mut self,
        frame: &mut Frame,
        area: Rect,
        context: &Context,
        grid: PanelGrid,
    ) {
        self.has_panels = true;
        DropletTable::steady(context).draw_panels(frame, area, grid, &mut self.selection);
    }

    fn open_selected(&self) -> Vec<Effect> {
        let page = self.droplet().map(|id| Effect::Open(Box::new(DropletPage::new(id))));
        page.into_iter().collect()
    }
}

impl View for DropletList {
    fn hints(&self, _context: &Context) -> Vec<Hint> {
        vec![
            (KeyAction::Open, "details"),
            (KeyAction::Filter, "filter"),
            (KeyAction::Sort, "sort"),
            (KeyAction::Ssh, "ssh"),
            (KeyAction::Logs, "logs"),
        ]
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        let table = if self.has_panels {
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
            _ => self.selection.handle_key(action, &ids).then(Vec::new),
        }
    }

    fn click(&mut self, target: Target, _context: &Context) -> Vec<Effect> {
        match target {
            Target::Row(id) if self.selection.select(id) => self.open_selected(),
            Target::Column(column) => vec![Effect::Sort(column)],
            _ => Vec::new(),
        }
    }

    fn droplet(&self) -> Option<DropletId> {
        self.selection.id().map(DropletId)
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
