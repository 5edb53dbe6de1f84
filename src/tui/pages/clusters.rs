//! All configured clusters, and the charts of the selected one.

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use ratatui::widgets::{Row, Table};
use serde_json::json;

use crate::config::keymap::{KeyAction, PageName};
use crate::control::worker::ClusterState;
use crate::model::cluster::{Metric, Observation};
use crate::tui::export::Records;
use crate::tui::format::{UNKNOWN, fit, monthly};
use crate::tui::status::Status;
use crate::tui::view::{Context, Effect, Hint, Target, View};
use crate::tui::widgets::{Autoscaler, RowSelection, Value, draw_story, panel, rows_of};

pub struct ClustersPage {
    selection: RowSelection,
}

impl ClustersPage {
    /// Starts with this cluster selected.
    pub fn new(cluster: usize) -> Self {
        Self { selection: RowSelection::new(cluster as u64) }
    }

    fn open_selected(&self) -> Vec<Effect> {
        let index = self.selection.id().and_then(|index| usize::try_from(index).ok());
        index.map(|index| vec![Effect::Home, Effect::SelectCluster(index)]).unwrap_or_default()
    }
}

fn column_widths(context: &Context) -> impl Iterator<Item = Constraint> {
    let longest = context.state.clusters.iter().map(|cluster| cluster.spec.name.len()).max();
    let name = u16::try_from(longest.unwrap_or(0)).unwrap_or(u16::MAX).clamp(4, 20);
    [name, 18, 8, 5, 4, 6].map(Constraint::Length).into_iter().chain([Constraint::Fill(1)])
}

fn ids(context: &Context) -> Vec<u64> {
    (0..context.state.clusters.len() as u64).collect()
}

fn row<'a>(context: &Context, cluster: &'a ClusterState, is_selected: bool) -> Row<'a> {
    let theme = context.theme();
    let context = Context { cluster, ..*context };
    let observation = cluster.observation.as_deref();
    let count = observation.map_or(UNKNOWN.to_owned(), |seen| {
        format!("{} of {}", seen.serving().count(), seen.count())
    });
    let auto =
        if cluster.auto { Span::styled("on", theme.ok) } else { Span::styled("off", theme.label) };
    let autoscaler = Autoscaler::new(&context);
    let activity =
        [Span::styled(autoscaler.title, autoscaler.style), "  ".into(), autoscaler.reason.into()];
    let name_style = if is_selected { theme.selected } else { theme.text };

    Row::new([
        Line::from(Span::styled(fit(&cluster.spec.name, 20), name_style).bold()),
        Status::of_cluster(&context).span(theme).into(),
        count.into(),
        Value::new(&context, Metric::Cpu, None).span(&context).into(),
        auto.into(),
        observation.map_or(UNKNOWN.to_owned(), |seen| monthly(&seen.cost())).into(),
        Line::from_iter(activity),
    ])
}

impl View for ClustersPage {
    fn hints(&self, _context: &Context) -> Vec<Hint> {
        vec![(KeyAction::Open, "open"), (KeyAction::Export, "save")]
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
            let seen = cluster.observation.as_deref();
            vec![
                json!(cluster.spec.name),
                json!(Status::of_cluster(&Context { cluster, ..*context }).text),
                json!(seen.map(Observation::count)),
                json!(seen.map(|seen| seen.serving().count())),
                json!(cluster.auto),
                json!(seen.map(|seen| seen.cost().monthly)),
                json!(cluster.decision.as_ref().map(ToString::to_string)),
            ]
        };
        let names = ["name", "status", "droplets", "serving", "auto", "monthly", "decision"];
        Some(("clusters".to_owned(), Records::new(names, context.state.clusters.iter().map(row))))
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let theme = context.theme();
        let block = panel(theme, "Clusters".bold());
        let ids = ids(context);
        // The border and the header take three rows.
        let list = Constraint::Length(rows_of(&ids).saturating_add(3));
        let [list, charts] = Layout::vertical([list, Constraint::Fill(1)]).areas(area);
        let inner = block.inner(list);
        frame.render_widget(block, list);

        let body = Rect { y: inner.y + 1, height: inner.height.saturating_sub(1), ..inner };
        let visible = self.selection.place(frame, body, context, &ids);
        let is_selected = |index: usize| self.selection.id() == Some(ids[index]);
        let rows = visible
            .iter()
            .map(|(_, index)| row(context, &context.state.clusters[*index], is_selected(*index)));

        let header = Row::new(["NAME", "STATUS", "SERVING", "CPU", "AUTO", "$/MO", "AUTOSCALER"])
            .style(theme.label);
        frame.render_widget(
            Table::new(rows, column_widths(context)).header(header).column_spacing(2),
            inner,
        );

        if let Some((_, index)) = visible.iter().find(|(_, index)| is_selected(*index)) {
            draw_story(
                frame,
                charts,
                &Context { cluster: &context.state.clusters[*index], ..*context },
            );
        }
    }
}
