//! What the keys for scaling show in a group that is only watched.

use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::text::Line;

use crate::config::keymap::{KeyAction, KeyContext};
use crate::model::cluster::DropletId;
use crate::tui::view::{Context, Effect, Hint, View};
use crate::tui::widgets::account::{configured_cluster, init_line, savings_line};
use crate::tui::widgets::text_overlay;

/// The way from a group to a cluster.
pub struct InitHint {
    group: usize,
    droplet: Option<DropletId>,
}

impl InitHint {
    pub fn new(group: usize, droplet: Option<DropletId>) -> Self {
        Self { group, droplet }
    }
}

impl View for InitHint {
    fn key_context(&self) -> KeyContext {
        KeyContext::List
    }

    fn hints(&self, _context: &Context) -> Vec<Hint> {
        vec![(KeyAction::Back, "close")]
    }

    fn handle_key(&mut self, action: KeyAction, _context: &Context) -> Option<Vec<Effect>> {
        (action == KeyAction::Open).then(|| vec![Effect::Close])
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let Some(group) = &context.state.cluster(self.group).group else { return };
        let lines = if let Some(index) = configured_cluster(context, group) {
            vec![
                format!(
                    "Open the cluster {} to scale it.",
                    context.state.clusters[index].spec.name
                )
                .into(),
            ]
        } else {
            let savings =
                savings_line(context, group).into_iter().flat_map(|line| [line, Line::default()]);
            savings.chain([init_line(context, group, self.droplet)]).collect()
        };
        text_overlay(
            frame,
            area,
            context,
            &format!("{} is only watched here", group.name),
            &lines,
            &mut 0,
        );
    }
}
