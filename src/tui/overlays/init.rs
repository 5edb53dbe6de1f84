//! What the keys for scaling show in a group that is only watched.

use ratatui::style::Stylize;
use ratatui::text::{Line, Span};

use super::text::TextOverlay;
use crate::model::cluster::DropletId;
use crate::tui::view::Context;
use crate::tui::widgets::account::{configured_cluster, init_line, savings_line};

/// Explains how to start autoscaling the watched group with this index.
pub fn init_hint(
    index: usize,
    droplet: Option<DropletId>,
    context: &Context,
) -> Option<TextOverlay> {
    let group = context.state.cluster(index).group.as_ref()?;
    let title = format!("{} is only watched here", group.name);
    Some(TextOverlay::new(title, move |context| explain(index, droplet, context)))
}

fn explain(index: usize, droplet: Option<DropletId>, context: &Context) -> Vec<Line<'static>> {
    let Some(group) = &context.state.cluster(index).group else { return Vec::new() };
    if let Some(configured) = configured_cluster(context, group) {
        let name = &context.state.clusters[configured].spec.name;
        return vec![format!("Open the cluster {name} to scale it.").into()];
    }

    let mut lines = Vec::new();
    if let Some(savings) = savings_line(context, group) {
        lines.extend([savings, Line::default()]);
    }
    lines.push(init_line(context, group, droplet));

    // Without a suitable selection, `init` asks for a droplet. It refuses those of a pool.
    if let Some(account) = &context.state.account
        && group.pool().is_none()
        && account.resources.init_command(group, droplet).is_none()
    {
        let label = Span::styled("To choose a droplet for a new cluster: ", context.theme().label);
        let command = format!("dropscale init{}", context.options.command_flags);
        lines.push(Line::from(vec![label, command.bold()]));
    }
    lines
}
