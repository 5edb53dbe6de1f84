//! All configured clusters with their problems, and the activity and charts of the selected one.

mod table;
mod text;

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::widgets::Paragraph;
use serde_json::json;

use crate::config::keymap::{KeyAction, KeyOperation, PageName};
use crate::control::worker::ClusterState;
use crate::model::cluster::Observation;
use crate::tui::export::Records;
use crate::tui::status::Status;
use crate::tui::view::{Context, Effect, Hint, Target, View};
use crate::tui::widgets::{RowSelection, draw_story, heading, indented, rows_of};

/// The minimum height of the summary, the column titles and the selected cluster's headline.
const TEXT_ROWS: u16 = 9;

pub struct ClustersPage {
    selection: RowSelection,
}

impl ClustersPage {
    /// Starts with this cluster selected.
    pub fn new(cluster: usize) -> Self {
        Self { selection: RowSelection::new(cluster as u64) }
    }

    fn selected(&self) -> Option<usize> {
        usize::try_from(self.selection.id()?).ok()
    }

    fn open_selected(&self) -> Vec<Effect> {
        let Some(index) = self.selected() else { return Vec::new() };
        vec![Effect::Home, Effect::SelectCluster(index)]
    }
}

fn ids(context: &Context) -> Vec<u64> {
    (0..context.state.clusters.len() as u64).collect()
}

/// Returns a context for each cluster. Live and recorded samples belong to only one of them, so
/// they are left out.
fn contexts<'a>(context: &Context<'a>) -> Vec<Context<'a>> {
    let clusters = context.state.clusters.iter();
    clusters.map(|cluster| Context { cluster, live: None, recorded: None, ..*context }).collect()
}

fn draw_selected(frame: &mut Frame, area: Rect, chart_rows: u16, cluster: &Context) {
    let [activity, charts] =
        Layout::vertical([Constraint::Fill(1), Constraint::Length(chart_rows)]).areas(area);

    let block = heading(cluster.theme(), cluster.cluster.spec.name.as_str().bold());
    let lines = text::activity(cluster, block.inner(indented(activity)));
    frame.render_widget(Paragraph::new(lines).block(block), indented(activity));
    draw_story(frame, charts, cluster);
}

impl View for ClustersPage {
    fn shows_operation(&self, _context: &Context) -> bool {
        true
    }

    fn hints(&self, _context: &Context) -> Vec<Hint> {
        vec![
            (KeyAction::Open, "open"),
            KeyAction::Operate(KeyOperation::Up).hint(),
            KeyAction::Operate(KeyOperation::Down).hint(),
            KeyAction::ToggleAuto.hint(),
            KeyAction::Page(PageName::Live).hint(),
            KeyAction::Logs.hint(),
            KeyAction::Export.hint(),
        ]
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        match action {
            KeyAction::Open => Some(self.open_selected()),
            KeyAction::Page(PageName::Clusters) => None,
            // These keys are about the selected cluster, and not about the one below this list.
            _ if action.needs_configuration()
                || matches!(action, KeyAction::Page(_) | KeyAction::Logs) =>
            {
                Some(self.open_selected().into_iter().chain([Effect::Press(action)]).collect())
            }
            _ => self.selection.handle_key(action, &ids(context)).then(Vec::new),
        }
    }

    fn click(&mut self, target: Target, _context: &Context) -> Vec<Effect> {
        match target {
            Target::Row(index) if self.selection.select(index) => self.open_selected(),
            _ => Vec::new(),
        }
    }

    fn export(&self, context: &Context) -> Option<(String, Records)> {
        let row = |cluster: &ClusterState| {
            let seen = cluster.observation();
            vec![
                json!(cluster.spec.name),
                json!(Status::of_cluster(&Context { cluster, ..*context }).text),
                json!(seen.map(Observation::count)),
                json!(seen.map(|seen| seen.serving().count())),
                json!(cluster.auto),
                json!(seen.map(|seen| seen.cost().monthly)),
                json!(cluster.decision().map(ToString::to_string)),
            ]
        };
        let names = ["name", "status", "droplets", "serving", "auto", "monthly", "decision"];
        Some(("clusters".to_owned(), Records::new(names, context.state.clusters.iter().map(row))))
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let clusters = contexts(context);
        let ids = ids(context);
        self.selection.update(&ids);
        let Some(selected) = self.selected() else { return };

        let page = indented(area);
        let summary = text::summary(context, &clusters, page);
        // A long list scrolls, so that the selected cluster keeps some room.
        let list_rows = rows_of(&ids).min(area.height * 2 / 5);
        let [top, header, list, below] = Layout::vertical([
            Constraint::Length(rows_of(&summary).min(area.height / 2)),
            Constraint::Length(1),
            Constraint::Length(list_rows),
            Constraint::Fill(1),
        ])
        .areas(area);

        frame.render_widget(Paragraph::new(summary), indented(top));
        let rows = self.selection.place(frame, indented(list), context, &ids);
        table::draw(frame, indented(header), &rows, &clusters, selected);

        // The texts share a part of the page, so that they never resize the charts.
        let text_rows = (area.height / 4).max(TEXT_ROWS);
        let chart_rows = area.height.saturating_sub(list_rows + text_rows);
        draw_selected(frame, below, chart_rows, &clusters[selected]);
    }
}
