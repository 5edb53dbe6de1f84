//! What the page of the account shows besides its droplets: the summary and the headings.

use std::collections::BTreeSet;

use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};

use crate::control::observe::Gap;
use crate::control::worker::ClusterState;
use crate::model::cluster::{Cost, Group, GroupId, LoadBalancer, short_list};
use crate::model::findings::{Level, NoticeKind};
use crate::model::policy::ErrorLevel;
use crate::tui::format::{fit, monthly};
use crate::tui::status::connection_problem;
use crate::tui::view::Context;
use crate::tui::widgets::account::{configured_cluster, notes};
use crate::tui::widgets::{highlight_row, wrap};
use crate::util::amount::{dollars, plural};

pub const MAX_NAME: usize = 30;

/// Returns the outages of the account, what it has and costs, what is missing, and what else is wrong.
pub fn summary(context: &Context, area: Rect) -> Vec<Line<'static>> {
    let cluster = context.cluster;
    let theme = context.theme();
    let mut lines = Vec::new();
    if let Some(error) = connection_problem(cluster) {
        lines.push(Line::styled(error.to_owned(), theme.error));
    }

    let mut warnings = Vec::new();
    for problem in context.problems().iter() {
        if problem.level == Level::Error {
            lines.push(Line::from(vec![theme.mark(Level::Error), problem.what.plain().into()]));
        } else {
            warnings.push(problem.what.plain());
        }
    }

    lines.extend(inventory(context));
    if lines.is_empty() {
        lines.push(Line::styled("Reading the account …", theme.label));
    }

    lines.extend(notes(context));
    if !warnings.is_empty() {
        lines.push(Line::from(vec![Span::styled("! ", theme.warning), warnings.join("; ").into()]));
    }
    lines
        .into_iter()
        .flat_map(|line| wrap(&context.highlight(line), area.width))
        .take(usize::from(area.height / 3))
        .collect()
}

/// Says what the account has and what that costs, once it has been read.
fn inventory(context: &Context) -> Option<Line<'static>> {
    let observation = context.cluster.observation()?;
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
        let cost = Cost::sum(balancers.iter().map(LoadBalancer::price));
        text = format!("{text}, and {count} for {}/mo", monthly(&cost));
    }

    Some(match &account.team {
        Some(team) => Line::from(vec![fit(team, MAX_NAME).bold(), ": ".into(), text.into()]),
        None => Span::from(text).into(),
    })
}

/// Draws the name of a group, with its outages, what it is, and what its listed droplets cost.
pub fn draw_heading(
    frame: &mut Frame,
    row: Rect,
    context: &Context,
    cluster: &ClusterState,
    is_selected: bool,
    is_folded: bool,
) {
    let Some(group) = &cluster.group else { return };
    let theme = context.theme();
    let name = fit(&group.name, MAX_NAME).bold();
    let name_cell = Rect { width: u16::try_from(name.width()).unwrap_or(row.width), ..row };

    let mut line = Line::from(name);
    if is_folded {
        line.push_span(Span::styled(" …", theme.label));
    }
    if group.counts_responses() {
        line.extend(describe_errors(context, cluster));
    }
    if group.balancer.as_ref().is_some_and(LoadBalancer::is_errored) {
        line.push_span(Span::styled("  ✗ load balancer has failed", theme.error));
    }
    let mut notices = cluster.group_notices().iter();
    if notices.any(|it| it.kind == NoticeKind::Pool && it.level == Level::Error) {
        line.push_span(Span::styled("  ✗ pool has failed", theme.error));
    }

    let kind = describe_kind(context, group);
    let details = match describe_droplets(context, group) {
        Some(droplets) => format!("  {droplets}  {kind}"),
        None => format!("  {kind}"),
    };
    line.push_span(Span::styled(details, theme.label));
    frame.render_widget(line, row);
    if is_selected {
        highlight_row(frame, theme, row, name_cell);
    }
}

/// Describes the server errors of a load balancer, unless they are known to be within the limit.
fn describe_errors(context: &Context, cluster: &ClusterState) -> Option<Span<'static>> {
    let observation = cluster.observation()?;
    let (level, percent) = match ErrorLevel::of(observation, &cluster.spec.timing, &cluster.policy)
    {
        ErrorLevel::Tolerated => return None,
        ErrorLevel::Unknown => {
            let why = match cluster.describe_missing_errors() {
                Some(why) => why,
                None if observation.members.is_empty() => return None,
                None => "errors unknown",
            };
            return Some(Span::styled(format!("  {why}"), context.theme().label));
        }
        ErrorLevel::High { percent } => (Level::Warning, percent),
        ErrorLevel::Lasting { mean_percent, .. } => (Level::Error, mean_percent),
    };
    let (symbol, style) = context.theme().level(level);
    Some(Span::styled(format!("  {symbol} {percent:.1}% errors"), style))
}

fn describe_droplets(context: &Context, group: &Group) -> Option<String> {
    let listed = group.listed.len();
    let all = group.members.len();
    if listed == 0 && all == 0 {
        return describe_empty(group);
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
fn describe_empty(group: &Group) -> Option<String> {
    let unlisted = match &group.balancer {
        Some(balancer) => balancer.members.len(),
        None => group.pool().map_or(0, |pool| pool.members.len()),
    };
    if unlisted > 0 {
        return Some(format!("{}, not listed", plural(unlisted, "droplet")));
    }

    let Some(balancer) = &group.balancer else { return Some("no droplets".to_owned()) };
    let price = balancer.price()?;
    Some(format!("no droplets, and still billed ({}/mo)", dollars(price.monthly)))
}
