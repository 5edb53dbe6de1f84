//! What the page of the account shows besides its droplets: the summary and the headings.

use std::collections::BTreeSet;

use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};

use crate::control::observe::Gap;
use crate::model::cluster::{Cost, Group, GroupId, short_list};
use crate::tui::format::{fit, monthly};
use crate::tui::status::connection_problem;
use crate::tui::view::Context;
use crate::tui::widgets::account::{configured_cluster, notes};
use crate::tui::widgets::{highlight_row, wrap};
use crate::util::amount::{dollars, plural};

pub const MAX_NAME: usize = 30;

/// Returns what the account has and costs, what is wrong, and what is missing.
pub fn summary(context: &Context, area: Rect) -> Vec<Line<'static>> {
    let cluster = context.cluster;
    let theme = context.theme();
    let mut lines = Vec::new();
    if let Some((_, error)) = connection_problem(cluster) {
        lines.push(Line::styled(error, theme.error));
    }
    lines.extend(inventory(context));
    if lines.is_empty() {
        lines.push(Line::styled("Reading the account …", theme.label));
    }

    lines.extend(notes(context));
    let problems = context.problems();
    let problems: Vec<String> = problems.iter().map(|problem| problem.what.clone()).collect();
    if !problems.is_empty() {
        lines.push(Line::from(vec![Span::styled("! ", theme.warning), problems.join("; ").into()]));
    }
    lines
        .into_iter()
        .flat_map(|line| wrap(&context.highlight(line), area.width))
        .take(usize::from(area.height / 3))
        .collect()
}

/// Says what the account has and what that costs, once it has been read.
fn inventory(context: &Context) -> Option<Line<'static>> {
    let observation = context.cluster.observation.as_ref()?;
    let account = context.state.account.as_ref()?;

    let regions: BTreeSet<&str> =
        observation.members.iter().map(|member| member.droplet.region.as_str()).collect();
    let regions = short_list(&Vec::from_iter(regions), |region| *region);
    let cost = monthly(&observation.cost());
    let mut text = match observation.count() {
        0 => "This account has no droplets".to_owned(),
        count => format!("{} in {regions} for {cost}/mo", plural(count, "droplet")),
    };

    let balancers = &account.resources.balancers;
    if !balancers.is_empty() {
        let count = plural(balancers.len(), "load balancer");
        let cost = Cost::sum(balancers.iter().map(|balancer| account.balancer_price(balancer)));
        text = format!("{text}, and {count} for {}/mo", monthly(&cost));
    }

    Some(match &account.team {
        Some(team) => Line::from(vec![fit(team, MAX_NAME).bold(), ": ".into(), text.into()]),
        None => Span::from(text).into(),
    })
}

/// Draws the name of a group, with what it is and what its listed droplets cost.
pub fn draw_heading(
    frame: &mut Frame,
    row: Rect,
    context: &Context,
    group: &Group,
    is_selected: bool,
    is_folded: bool,
) {
    let theme = context.theme();
    let name = fit(&group.name, MAX_NAME).bold();
    let name_cell = Rect { width: u16::try_from(name.width()).unwrap_or(row.width), ..row };

    let ellipsis = if is_folded { " …" } else { "" };
    let kind = describe_kind(context, group);
    let details = match describe_droplets(context, group) {
        Some(droplets) => format!("{ellipsis}  {droplets}  {kind}"),
        None => format!("{ellipsis}  {kind}"),
    };
    frame.render_widget(Line::from(vec![name, Span::styled(details, theme.label)]), row);
    if is_selected {
        highlight_row(frame, theme, row, name_cell);
    }
}

fn describe_droplets(context: &Context, group: &Group) -> Option<String> {
    let listed = group.listed.len();
    let all = group.members.len();
    if listed == 0 && all == 0 {
        return describe_empty(context, group);
    }

    let account = context.state.account.as_ref();
    let droplets = group.listed.iter().filter_map(|id| account?.resources.droplets.get(id));
    let cost = monthly(&Cost::sum(droplets.map(|droplet| droplet.size.price)));
    let text = format!("{}, {cost}/mo", plural(all, "droplet"));
    Some(if listed < all { format!("{listed} of its {text}") } else { text })
}

fn describe_kind(context: &Context, group: &Group) -> String {
    if let Some(index) = configured_cluster(context, group) {
        return format!("load balancer of the cluster {}", context.state.clusters[index].spec.name);
    }
    let mut gaps = context.state.account.iter().flat_map(|account| &account.gaps);
    if group.id == GroupId::Others && gaps.any(|gap| gap.part != Gap::METRICS) {
        return "no known load balancer, pool or tag".to_owned();
    }
    group.describe()
}

/// Describes a group without any listed droplet. A global load balancer needs none.
fn describe_empty(context: &Context, group: &Group) -> Option<String> {
    let unlisted = match &group.balancer {
        Some(balancer) => balancer.members.len(),
        None => group.pool().map_or(0, |pool| pool.members.len()),
    };
    if unlisted > 0 {
        return Some(format!("{}, not listed", plural(unlisted, "droplet")));
    }

    let Some(balancer) = &group.balancer else { return Some("no droplets".to_owned()) };
    let price = context.state.account.as_ref()?.balancer_price(balancer)?;
    Some(format!("no droplets, and still billed ({}/mo)", dollars(price.monthly)))
}
