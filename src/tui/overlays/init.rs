//! What the keys for scaling show in a group that is only watched.

use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};

use crate::config::keymap::{KeyAction, KeyContext};
use crate::model::cluster::{DropletId, Group};
use crate::tui::view::{Context, Effect, Hint, View};
use crate::tui::widgets::account::{configured_cluster, init_line, savings_line};
use crate::tui::widgets::text_overlay;

/// An overlay that explains how to start autoscaling a watched group.
pub struct InitHint {
    group: usize,
    droplet: Option<DropletId>,
}

impl InitHint {
    pub fn new(group: usize, droplet: Option<DropletId>) -> Self {
        Self { group, droplet }
    }

    /// Returns the command that asks for a droplet, if the selection names no suitable one.
    /// `init` refuses the droplets of a pool.
    fn general_command(&self, group: &Group, context: &Context) -> Option<Line<'static>> {
        let resources = &context.state.account.as_ref()?.resources;
        if group.pool().is_some() || resources.init_command(group, self.droplet).is_some() {
            return None;
        }

        let label = Span::styled("To choose a droplet for a new cluster: ", context.theme().label);
        let command = format!("dropscale init{}", context.options.command_flags);
        Some(Line::from(vec![label, command.bold()]))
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

        let mut lines = Vec::new();
        if let Some(index) = configured_cluster(context, group) {
            let name = &context.state.clusters[index].spec.name;
            lines.push(Line::from(format!("Open the cluster {name} to scale it.")));
        } else {
            if let Some(savings) = savings_line(context, group) {
                lines.extend([savings, Line::default()]);
            }
            lines.push(init_line(context, group, self.droplet));
            lines.extend(self.general_command(group, context));
        }

        let title = format!("{} is only watched here", group.name);
        text_overlay(frame, area, context, &title, &lines, &mut 0);
    }
}
