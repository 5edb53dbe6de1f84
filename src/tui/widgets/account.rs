//! The sentences about a watched account, for its page and for those of its groups.

use ratatui::style::Stylize;
use ratatui::text::{Line, Span};

use crate::model::cluster::{DropletId, Group, LoadBalancer, Manager};
use crate::tui::view::Context;
use crate::util::text::capitalize;

/// Returns why something is missing, late or unexpected.
pub fn notes(context: &Context) -> Vec<Line<'static>> {
    let Some(account) = &context.state.account else { return Vec::new() };
    let theme = context.theme();
    let mut lines = Vec::new();
    lines.extend(account.warnings.iter().map(|text| Line::styled(capitalize(text), theme.warning)));
    lines.extend(account.gaps.iter().map(|gap| Line::styled(gap.to_string(), theme.warning)));
    if account.is_throttled {
        let text = "Some metrics wait, to leave API requests for other programs";
        lines.push(Line::styled(text, theme.label));
    }
    lines
}

/// Returns what autoscaling would have saved, if the group can have an estimate.
pub fn savings_line(context: &Context, group: &Group) -> Option<Line<'static>> {
    let account = context.state.account.as_ref()?;
    if !account.can_estimate(group) {
        return None;
    }

    let label = context.theme().label;
    Some(match account.savings.get(&group.id).map(AsRef::as_ref) {
        None => Line::styled("Estimating what autoscaling would have saved …", label),
        Some(Err(why)) => Line::styled(format!("No estimate of savings: {why}"), label),
        Some(Ok(savings)) => Line::from(vec![
            savings.to_string().into(),
            Span::styled(format!(" (estimated from the last {})", savings.period()), label),
        ]),
    })
}

/// Returns what to do to scale a group.
pub fn init_line(context: &Context, group: &Group, droplet: Option<DropletId>) -> Line<'static> {
    let account = context.state.account.as_ref();
    let command = account.and_then(|account| account.resources.init_command(group, droplet));
    let text = match (&group.manager, &command) {
        (Some(Manager::Pool(_)), _) => {
            "DigitalOcean scales these droplets. Change the pool in its control panel"
        }
        (Some(Manager::Kubernetes), _) => "DigitalOcean scales these droplets",
        (_, None) if group.balancer.as_ref().is_some_and(LoadBalancer::is_global) => {
            "To autoscale, start from a regional load balancer"
        }
        (_, None) => "Autoscaling starts from a running droplet",
        (Some(Manager::Dropscale(_)), _) => "To manage it from here, too: ",
        (None, _) if group.balancer.is_some() => "To autoscale it: ",
        (None, _) => "To autoscale behind a new load balancer: ",
    };

    let mut line = Line::from(Span::styled(text, context.theme().label));
    if let Some(command) = command {
        line.push_span(command.with_flags(&context.options.command_flags).plain().bold());
    }
    line
}

/// Returns the index of the cluster that is configured here for this group.
pub fn configured_cluster(context: &Context, group: &Group) -> Option<usize> {
    let id = &group.balancer.as_ref()?.id;
    context.state.clusters.iter().position(|cluster| {
        cluster
            .observation()
            .and_then(|seen| seen.load_balancer.as_ref())
            .is_some_and(|balancer| balancer.id == *id)
    })
}
