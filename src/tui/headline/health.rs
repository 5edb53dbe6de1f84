//! The first row: the worst news about a cluster, or else how much it has to do.

use super::news::News;
use super::row::{Part, Priority, Row};
use super::{Viewpoint, harm};
use crate::model::cluster::{Advice, Metric};
use crate::model::findings::Level;
use crate::model::policy::ScalingAction;
use crate::tui::status::figures::Figures;
use crate::tui::status::health::outdated_for;
use crate::tui::status::{Status, connection_problem};
use crate::tui::view::Context;
use crate::util::amount::plural;
use crate::util::text::capitalize;

/// A first row about something that is wrong.
pub struct Lead {
    pub row: Row,
    /// Whether the problem is also the reason for the decision, which the second row then omits.
    pub is_reason: bool,
}

/// Describes the worst trouble, and takes what it tells out of `news`.
pub fn describe_trouble(viewpoint: Viewpoint<'_>, news: &mut Vec<News>) -> Option<Lead> {
    let context = viewpoint.context;
    if let Some(error) = connection_problem(context.cluster) {
        let mut row = start(Level::Error, "No connection", context);
        let error = context.highlight(context.sentence(&context.complete(error)));
        row.add(Part::new(Priority::Always, error));
        return Some(Lead { row, is_reason: false });
    }
    if let Some(row) = harm::describe(viewpoint, news) {
        return Some(Lead { row, is_reason: false });
    }

    let has_error = news.first().is_some_and(|worst| worst.level == Level::Error);
    if !has_error && outdated_for(context.cluster, context.now).is_some() {
        let mut row = start(Level::Warning, "Outdated", context);
        row.add(Part::new(Priority::High, "The last refresh has not returned yet"));
        return Some(Lead { row, is_reason: false });
    }

    let worst = news.remove(news.iter().position(|it| !it.is_past_rejection())?);
    Some(Lead { row: describe_news(&worst, viewpoint), is_reason: worst.is_reason })
}

/// Starts a row with a symbol and a few words.
pub fn start(level: Level, words: &str, context: &Context) -> Row {
    let status = Status::new(level, words);
    Row::titled(format!("{} {words}", status.symbol), status.style(context.theme()))
}

pub fn describe_news(news: &News, viewpoint: Viewpoint<'_>) -> Row {
    let context = viewpoint.context;
    let line = |text: &Advice| news.line(text, context, |_| None);

    let what = Part::new(Priority::Always, line(&news.brief));
    let mut row = Row::new(what.or_longer(Priority::High, line(&news.what)));
    row.droplets.clone_from(&news.droplets);
    let key = viewpoint.key_of_advice(&news.solution, &row);

    let mut whole = Row::new(Part::new(Priority::Always, line(&news.message)));
    whole.droplets.clone_from(&news.droplets);
    if key.is_none() && whole.fits_whole(viewpoint.width.into()) {
        return whole;
    }
    row.add_right(key.unwrap_or_else(|| viewpoint.way_to_why("says more", Priority::Medium)));
    row
}

/// Starts the row of a cluster without news.
pub fn start_calm(context: &Context) -> Row {
    let status = Status::of_cluster_without_problems(context);
    start(status.level, &capitalize(&status.text), context)
}

/// Describes a cluster without news. The load is left to the second row if that quotes it.
pub fn describe_calm(viewpoint: Viewpoint<'_>, is_load_quoted: bool) -> Row {
    let context = viewpoint.context;
    let status = Status::of_cluster_without_problems(context);
    let mut row = start(status.level, &capitalize(&status.text), context);
    let figures = Figures::now(context);
    let serving = figures.serving().unwrap_or(0);
    if serving == 0 {
        return row;
    }

    // Some titles end with "droplets" already.
    let mut droplets = if status.level == Level::Done {
        plural(serving, "droplet")
    } else {
        format!("{serving} serving")
    };
    let cpu = figures.mean(Metric::Cpu);
    if !is_load_quoted
        && cpu.is_current
        && (cpu.is_live || !is_of_other_count(serving, context))
        && let Some(percent) = cpu.get()
    {
        droplets = format!("{droplets} at {} CPU", Metric::Cpu.format(percent));
    }
    row.add(Part::new(Priority::Key, droplets));
    if status.level != Level::Done
        && context.cluster.decision().is_some_and(|it| it.wanted == ScalingAction::Up)
    {
        // Room for more traffic would contradict a title such as "Too few droplets".
        return row;
    }
    if let Some(room) = figures.describe_room() {
        row.continue_with(Priority::High, format!(", with {room}"));
    } else if figures.is_beyond_capacity() {
        row.continue_with(Priority::High, ", with traffic above the estimated capacity");
    }
    row
}

/// Returns true if the CPU usage was measured before droplets joined or left.
fn is_of_other_count(serving: usize, context: &Context) -> bool {
    let Some(observation) = context.cluster.observation() else { return false };
    let newest = observation.history.iter().rfind(|it| it.values.contains_key(&Metric::Cpu));
    newest.is_some_and(|sample| (sample.serving - serving as f64).abs() >= 0.5)
}
