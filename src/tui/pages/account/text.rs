//! What the page of the account shows besides its droplets: the summary, the headings, and the
//! selected group.

use std::collections::BTreeSet;

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use ratatui::widgets::Paragraph;

use crate::control::backtest::savings::Savings;
use crate::control::observe::Gap;
use crate::model::cluster::{Cost, DropletId, Group, GroupId, dollars, plural, short_list};
use crate::model::findings::{FindingGroup, group_findings};
use crate::tui::format::{fit, monthly};
use crate::tui::status::connection_problem;
use crate::tui::view::Context;
use crate::tui::widgets::account::{configured_cluster, init_line, notes, savings_line};
use crate::tui::widgets::{self, Chart, Curve, Heading, draw_story, indented, rows_of, wrap};

const MIN_HEIGHT_WITH_FOOT: u16 = 18;
const MAX_CHART: u16 = 20;

/// Returns what the account has and costs, what is wrong, and what is missing.
pub fn summary(context: &Context, area: Rect) -> Vec<Line<'static>> {
    let (cluster, theme) = (context.cluster, context.theme());
    let mut lines: Vec<Line> = Vec::from_iter(
        connection_problem(cluster).map(|(_, error)| Line::styled(error, theme.error)),
    );
    match cluster.observation.as_ref().zip(context.state.account.as_ref()) {
        Some((observation, account)) => {
            let regions: BTreeSet<&str> =
                observation.members.iter().map(|member| member.droplet.region.as_str()).collect();
            let regions = short_list(&Vec::from_iter(regions), |region| *region);
            let mut text = match observation.count() {
                0 => "This account has no droplets".to_owned(),
                count => format!(
                    "{} in {regions} for {}/mo",
                    plural(count, "droplet"),
                    monthly(&observation.cost())
                ),
            };
            if let balancers @ [_, ..] = &account.resources.balancers[..] {
                let cost =
                    Cost::sum(balancers.iter().map(|balancer| account.balancer_price(balancer)));
                text = format!(
                    "{text}, and {} for {}/mo",
                    plural(balancers.len(), "load balancer"),
                    monthly(&cost)
                );
            }
            let team = account.team.iter().flat_map(|team| [fit(team, 30).bold(), ": ".into()]);
            lines.push(team.chain([text.into()]).collect());
        }
        None if lines.is_empty() => lines.push(Line::styled("Reading the account …", theme.label)),
        None => {}
    }
    lines.extend(notes(context));
    let problems: Vec<String> =
        group_findings(cluster.findings.iter()).iter().map(FindingGroup::what).collect();
    if !problems.is_empty() {
        lines.push(Line::from(vec![Span::styled("! ", theme.warning), problems.join("; ").into()]));
    }
    lines
        .iter()
        .flat_map(|line| wrap(line, area.width))
        .take(usize::from(area.height / 3))
        .collect()
}

/// Returns the name of a group, with what it is and what its listed droplets cost.
pub fn heading(
    context: &Context,
    group: &Group,
    is_selected: bool,
    is_folded: bool,
) -> Line<'static> {
    let theme = context.theme();
    let droplets = context.state.account.iter().flat_map(|account| {
        group.listed.iter().filter_map(|id| account.resources.droplets.get(id))
    });
    let cost = monthly(&Cost::sum(droplets.map(|droplet| droplet.size.price)));
    let count = match (group.listed.len(), group.members.len()) {
        (0, 0) => describe_empty(context, group),
        (listed, all) if listed < all => {
            Some(format!("{listed} of its {}, {cost}/mo", plural(all, "droplet")))
        }
        (_, all) => Some(format!("{}, {cost}/mo", plural(all, "droplet"))),
    };
    let has_gaps =
        context.state.account.iter().flat_map(|it| &it.gaps).any(|gap| gap.part != Gap::METRICS);
    let kind = match configured_cluster(context, group) {
        Some(index) => {
            format!("load balancer of the cluster {}", context.state.clusters[index].spec.name)
        }
        None if group.id == GroupId::Others && has_gaps => {
            "no known load balancer, pool or tag".to_owned()
        }
        None => group.describe(),
    };
    let name = fit(&group.name, 30).bold();
    let name = if is_selected { name.patch_style(theme.selected) } else { name };
    let count = count.map(|count| format!("  {count}")).unwrap_or_default();
    Line::from(vec![
        name,
        Span::styled(format!("{}{count}  {kind}", if is_folded { " …" } else { "" }), theme.label),
    ])
}

/// Describes a group without any listed droplet. A global load balancer needs none.
fn describe_empty(context: &Context, group: &Group) -> Option<String> {
    let unlisted = group.balancer.as_ref().map(|balancer| balancer.members.len());
    let unlisted = unlisted.or(group.pool().map(|pool| pool.members.len())).unwrap_or(0);
    Some(match &group.balancer {
        _ if unlisted > 0 => format!("{}, not listed", plural(unlisted, "droplet")),
        Some(balancer) => {
            let price = context.state.account.as_ref()?.balancer_price(balancer)?;
            format!("no droplets, and still billed ({}/mo)", dollars(price.monthly))
        }
        None => "no droplets".to_owned(),
    })
}

/// What is shown of the selected group below the list.
pub struct Foot<'a> {
    group: &'a Group,
    /// What autoscaling would have saved, and how to get it.
    lines: Vec<Line<'static>>,
}

impl<'a> Foot<'a> {
    pub fn new(
        context: &Context,
        group: &'a Group,
        droplet: Option<DropletId>,
        page: Rect,
    ) -> Self {
        let has_text =
            configured_cluster(context, group).is_none() && page.height >= MIN_HEIGHT_WITH_FOOT;
        let lines = savings_line(context, group)
            .into_iter()
            .chain([init_line(context, group, droplet)])
            .filter(|_| has_text);
        Self { group, lines: lines.flat_map(|line| wrap(&line, indented(page).width)).collect() }
    }

    pub fn least_height(&self) -> u16 {
        rows_of(&self.lines) + u16::from(!self.lines.is_empty())
    }

    pub fn draw(self, frame: &mut Frame, area: Rect, context: &Context) {
        if let Some(index) = configured_cluster(context, self.group) {
            return draw_story(
                frame,
                area,
                &Context { cluster: &context.state.clusters[index], ..*context },
            );
        }
        let [text, chart] =
            Layout::vertical([Constraint::Length(self.least_height()), Constraint::Fill(1)])
                .areas(area);
        let block = widgets::heading(context.theme(), fit(&self.group.name, 30).bold());
        frame.render_widget(Paragraph::new(self.lines).block(block), indented(text));
        let savings =
            context.state.account.as_ref().and_then(|account| account.savings.get(&self.group.id));
        if let Some(Ok(savings)) = savings.map(AsRef::as_ref).filter(|_| chart.height >= 5) {
            draw_needed(
                frame,
                Rect { height: chart.height.min(MAX_CHART), ..chart },
                context,
                savings,
                self.group.members.len(),
            );
        }
    }
}

/// Draws how many droplets autoscaling would have run, below a line for those that run now.
fn draw_needed(
    frame: &mut Frame,
    area: Rect,
    context: &Context,
    savings: &Savings,
    current: usize,
) {
    let (theme, serving, chart) =
        (context.theme(), &savings.outcome.serving, Chart::new(area, context));
    let start = |column: usize| column * serving.len() / chart.capacity();
    let peak = |column| {
        serving.get(start(column)..start(column + 1).max(start(column) + 1))?.iter().flatten().max()
    };
    let values: Vec<Option<f64>> =
        (0..chart.capacity()).map(|column| peak(column).map(|count| *count as f64)).collect();
    let top = serving.iter().flatten().copied().fold(current, usize::max) + 1;
    let value = Span::styled(format!("instead of {current}"), theme.label).into();
    let heading = Heading { name: "Droplets with autoscaling", value, note: Span::default() };
    chart.draw(
        frame,
        heading,
        &Curve { values: &values, top: top as f64, style: &|_, _| theme.capacity },
        &[current as f64],
    );
    chart.draw_time(frame, 0, &format!("-{}", savings.period()), theme.label);
    chart.draw_time(frame, chart.capacity(), "now", theme.label);
}
