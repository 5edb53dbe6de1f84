//! What the page of clusters says above and below its table.

use std::cmp::Reverse;

use ratatui::layout::Rect;
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};

use crate::model::cluster::Cost;
use crate::model::findings::{Level, Notice};
use crate::tui::format::monthly;
use crate::tui::headline::{self, Viewpoint};
use crate::tui::status::{connection_problem, repeats_failure};
use crate::tui::tab::Tab;
use crate::tui::view::Context;
use crate::tui::widgets::wrap;
use crate::util::amount::plural;

/// The page height is divided by this number to limit the rows for problems in the summary.
const TEXT_PART: u16 = 4;

/// Returns what the clusters have and cost, and the worst problem of each.
pub fn summary(context: &Context, clusters: &[Context], page: Rect) -> Vec<Line<'static>> {
    let mut problems: Vec<ProblemLine> = clusters.iter().filter_map(worst_problem).collect();
    problems.sort_by_key(|problem| Reverse(problem.level));

    let mut lines = wrap(&inventory(clusters), page.width);
    let problems: Vec<Line> = problems.into_iter().map(|problem| problem.line).collect();
    lines.extend(whole_problems(&problems, context, page));
    lines
}

/// Returns the headline of a cluster.
pub fn activity(cluster: &Context, area: Rect) -> Vec<Line<'static>> {
    let viewpoint =
        Viewpoint { context: cluster, tab: Tab::Clusters, selected: None, width: area.width };
    headline::rows(viewpoint).into()
}

fn inventory(clusters: &[Context]) -> Line<'static> {
    let observations: Vec<_> =
        clusters.iter().filter_map(|context| context.cluster.observation()).collect();
    let members = observations.iter().flat_map(|observation| &observation.members);
    let droplets = plural(members.clone().count(), "droplet");
    let cost = monthly(&Cost::sum(members.map(|member| member.droplet.size.price)));

    let unread = clusters.len() - observations.len();
    let text = if observations.is_empty() {
        "not read yet".to_owned()
    } else if unread > 0 {
        format!("{droplets} for {cost}/mo, and {} not read yet", plural(unread, "cluster"))
    } else {
        format!("{droplets} for {cost}/mo")
    };
    Line::from(vec![plural(clusters.len(), "cluster").bold(), format!(": {text}").into()])
}

struct ProblemLine {
    level: Level,
    line: Line<'static>,
}

fn worst_problem(context: &Context) -> Option<ProblemLine> {
    let (level, text) = if let Some(error) = connection_problem(context.cluster) {
        (Level::Error, context.complete(error))
    } else {
        let problems = context.problems();
        let is_serious =
            |it: &&Notice| it.level > Level::Info && !repeats_failure(it, context.cluster);
        let worst = problems.iter().find(is_serious)?;
        (worst.level, context.advise(&worst.message()))
    };
    let (symbol, style) = context.theme().level(level);
    let line = context.highlight(vec![
        Span::styled(format!("{symbol} "), style),
        Span::styled(format!("{}  ", context.cluster.spec.name), style).bold(),
        text.into(),
    ]);
    Some(ProblemLine { level, line })
}

/// Wraps the problems that fit, and counts the others.
fn whole_problems(problems: &[Line<'static>], context: &Context, page: Rect) -> Vec<Line<'static>> {
    let room = usize::from(page.height / TEXT_PART);
    let mut lines = Vec::new();
    for (index, problem) in problems.iter().enumerate() {
        let wrapped = wrap(problem, page.width);
        if index > 0 && lines.len() + wrapped.len() > room {
            let hidden = problems.len() - index;
            lines.push(Line::styled(format!("  and {hidden} more"), context.theme().label));
            break;
        }
        lines.extend(wrapped);
    }
    lines
}
