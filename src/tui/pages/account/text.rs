//! What the page of the account shows besides its droplets: the summary, the headings, and the selected group.

use std::collections::BTreeSet;

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use ratatui::widgets::Paragraph;

use crate::backtest::savings::Savings;
use crate::cluster::{Cost, DropletId, Group, GroupId, LoadBalancer, dollars, plural, short_list};
use crate::findings::{FindingGroup, group_findings};
use crate::observe::Gap;
use crate::tui::format::{fit, monthly};
use crate::tui::status::connection_problem;
use crate::tui::view::Context;
use crate::tui::widgets::account::{configured_cluster, init_line, notes, savings_line};
use crate::tui::widgets::{Graph, panel, wrap};

/// Returns what the account has and costs, what is wrong, and what is missing.
pub fn summary(context: &Context, area: Rect) -> Vec<Line<'static>> {
    let (cluster, theme) = (context.cluster, context.theme());
    let mut lines: Vec<Line> =
        Vec::from_iter(connection_problem(cluster).map(|(_, error)| Line::styled(error, theme.error)));
    match cluster.observation.as_ref().zip(context.state.account.as_ref()) {
        Some((observation, account)) => {
            let regions: BTreeSet<&str> =
                observation.members.iter().map(|member| member.droplet.region.as_str()).collect();
            let regions = short_list(&Vec::from_iter(regions), |region| *region);
            let mut text = match observation.count() {
                0 => "This account has no droplets".to_owned(),
                count => format!("{} in {regions} for {}/mo", plural(count, "droplet"), monthly(&observation.cost())),
            };
            if let balancers @ [_, ..] = &account.resources.balancers[..] {
                let cost = Cost::sum(balancers.iter().map(LoadBalancer::price));
                text = format!("{text}, and {} for {}/mo", plural(balancers.len(), "load balancer"), monthly(&cost));
            }
            let team = account.team.iter().flat_map(|team| [fit(team, 30).bold(), ": ".into()]);
            lines.push(team.chain([text.into()]).collect());
        }
        None if lines.is_empty() => lines.push(Line::styled("Reading the account …", theme.label)),
        None => {}
    }
    lines.extend(notes(context));
    let problems: Vec<String> = group_findings(cluster.findings.iter()).iter().map(FindingGroup::what).collect();
    if !problems.is_empty() {
        lines.push(Line::from(vec![Span::styled("! ", theme.warning), problems.join("; ").into()]));
    }
    lines.iter().flat_map(|line| wrap(line, area.width)).take(usize::from(area.height / 3)).collect()
}

/// Returns the name of a group, with what it is and what its listed droplets cost.
pub fn heading(context: &Context, group: &Group, is_selected: bool, is_folded: bool) -> Line<'static> {
    let theme = context.theme();
    let droplets = context
        .state
        .account
        .iter()
        .flat_map(|account| group.listed.iter().filter_map(|id| account.resources.droplets.get(id)));
    let cost = monthly(&Cost::sum(droplets.map(|droplet| droplet.size.price)));
    let count = match (group.listed.len(), group.members.len()) {
        (0, 0) => describe_empty(group),
        (listed, all) if listed < all => Some(format!("{listed} of its {}, {cost}/mo", plural(all, "droplet"))),
        (_, all) => Some(format!("{}, {cost}/mo", plural(all, "droplet"))),
    };
    let has_gaps = context.state.account.iter().flat_map(|it| &it.gaps).any(|gap| gap.part != Gap::METRICS);
    let kind = match configured_cluster(context, group) {
        Some(index) => format!("load balancer of the cluster {}", context.state.clusters[index].spec.name),
        None if group.id == GroupId::Others && has_gaps => "no known load balancer, pool or tag".to_owned(),
        None => group.describe(),
    };
    let name = fit(&group.name, 30).bold();
    let name = if is_selected { name.patch_style(theme.selected) } else { name };
    let count = count.map(|count| format!("  {count}")).unwrap_or_default();
    Line::from(vec![name, Span::styled(format!("{}{count}  {kind}", if is_folded { " …" } else { "" }), theme.label)])
}

/// Describes a group without any listed droplet. A global load balancer needs none.
fn describe_empty(group: &Group) -> Option<String> {
    let unlisted = group.balancer.as_ref().map(|balancer| balancer.members.len());
    let unlisted = unlisted.or(group.pool().map(|pool| pool.members.len())).unwrap_or(0);
    Some(match &group.balancer {
        _ if unlisted > 0 => format!("{}, not listed", plural(unlisted, "droplet")),
        Some(balancer) => format!("no droplets, and still billed ({}/mo)", dollars(balancer.price()?.monthly)),
        None => "no droplets".to_owned(),
    })
}

/// Draws what autoscaling would have saved in the selected group, and how to get it.
pub fn draw_foot(frame: &mut Frame, area: Rect, context: &Context, group: &Group, droplet: Option<DropletId>) {
    if configured_cluster(context, group).is_some() {
        return;
    }
    let block = panel(context.theme(), fit(&group.name, 30));
    let lines = savings_line(context, group).into_iter().chain([init_line(context, group, droplet)]);
    let lines: Vec<Line> = lines.flat_map(|line| wrap(&line, area.width)).collect();
    let text = Constraint::Length(u16::try_from(lines.len()).unwrap_or(0));
    let [text, chart] = Layout::vertical([text, Constraint::Fill(1)]).areas(block.inner(area));
    frame.render_widget(block, area);
    frame.render_widget(Paragraph::new(lines), text);
    let savings = context.state.account.as_ref().and_then(|account| account.savings.get(&group.id));
    if let Some(Ok(savings)) = savings.map(AsRef::as_ref).filter(|_| chart.height >= 4) {
        draw_needed(frame, chart, context, savings, group.members.len());
    }
}

/// Draws how many droplets autoscaling would have run, on the scale of those that run now.
fn draw_needed(frame: &mut Frame, area: Rect, context: &Context, savings: &Savings, current: usize) {
    let (theme, serving) = (context.theme(), &savings.outcome.serving);
    let [chart, caption] = Layout::vertical([Constraint::Fill(1), Constraint::Length(1)]).areas(area);
    let graph = Graph::new(chart, context.options);
    let columns = usize::from(graph.capacity());
    let peak = |column: usize| {
        serving[column * serving.len() / columns..(column + 1) * serving.len() / columns].iter().flatten().max()
    };
    let values: Vec<Option<f64>> = (0..columns).map(|column| peak(column).map(|count| *count as f64)).collect();
    let top = serving.iter().flatten().copied().fold(current, usize::max);
    graph.draw(frame.buffer_mut(), &values, top as f64, |_| theme.capacity);
    let text =
        format!("Droplets that autoscaling would have run in the last {} (full height: {top})", savings.period());
    frame.render_widget(Line::styled(text, theme.label).right_aligned(), caption);
}
