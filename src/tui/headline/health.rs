//! The first row. It starts with how the visitors are, and goes on with the cause, or else with the
//! worst error, or else with the load.

use super::news::{News, Subject};
use super::row::{Part, Priority, Row};
use super::{Viewpoint, harm};
use crate::model::cluster::{Advice, Metric};
use crate::model::findings::Level;
use crate::model::policy::{CapacityEstimate, format_requests};
use crate::tui::status::figures::Figures;
use crate::tui::status::health::outdated_for;
use crate::tui::status::visitors::{Condition, Gap};
use crate::tui::status::{Status, connection_problem, stays_short_of_droplets};
use crate::tui::view::Context;
use crate::util::amount::plural;

/// The columns of a symbol, "Healthy" or another word of its length, and the gap after it.
const START_WIDTH: u16 = 11;

pub const UNKNOWN: &str = "Unknown";

/// A first row about something that is wrong.
pub struct Lead {
    pub row: Row,
    /// Whether the problem is also the reason for the decision, which the second row then omits.
    pub is_reason: bool,
}

/// Describes the worst trouble, and takes what it tells out of `news`. A warning is none.
pub fn describe_trouble(viewpoint: Viewpoint<'_>, news: &mut Vec<News>) -> Option<Lead> {
    let context = viewpoint.context;
    if let Some(error) = connection_problem(context.cluster) {
        let mut row = start(Level::Error, UNKNOWN, context);
        let error = context.sentence(&context.complete(error));
        row.add(Part::new(Priority::Always, context.highlight(format!("No connection. {error}"))));
        return Some(Lead { row, is_reason: false });
    }
    if let Some(row) = harm::describe(viewpoint, news) {
        return Some(Lead { row, is_reason: false });
    }

    let is_outdated = outdated_for(context.cluster, context.now).is_some();
    let condition = Condition::of(context);
    if !is_outdated && let Condition::Overloaded(capacity) = condition {
        return Some(Lead { row: describe_overload(&capacity, viewpoint, news), is_reason: false });
    }

    let mut row = if is_outdated {
        start(Level::Warning, UNKNOWN, context)
    } else {
        start_with(condition, context)
    };
    if let Some(index) = news.iter().position(|it| it.level == Level::Error) {
        let error = news.remove(index);
        let rest = Viewpoint { width: viewpoint.width.saturating_sub(START_WIDTH), ..viewpoint };
        let row = describe_news(&error, rest).after(row);
        return Some(Lead { row, is_reason: error.is_reason });
    }
    if !is_outdated {
        return None;
    }
    row.add(Part::new(Priority::Always, "Outdated"));
    row.continue_with(Priority::High, ": the last refresh has not returned yet");
    Some(Lead { row, is_reason: false })
}

fn describe_overload(
    capacity: &CapacityEstimate,
    viewpoint: Viewpoint<'_>,
    news: &mut Vec<News>,
) -> Row {
    let mut row = start(Level::Warning, "Overloaded", viewpoint.context);
    let explains = |it: &News| it.level == Level::Error || it.subject == Subject::Outage;
    if let Some(index) = news.iter().position(explains) {
        harm::add_news(&mut row, &news.remove(index), viewpoint);
    } else {
        let traffic = format_requests(capacity.traffic.rate);
        row.add(Part::new(Priority::Key, format!("{traffic}, above the estimated capacity")));
    }
    row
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

/// Starts the row of a cluster without trouble.
pub fn start_calm(context: &Context) -> Row {
    start_with(Condition::of(context), context)
}

fn start_with(condition: Condition, context: &Context) -> Row {
    let (level, word) = match condition {
        Condition::Failing => (Level::Error, "Failing"),
        Condition::Overloaded(_) => (Level::Warning, "Overloaded"),
        Condition::Unknown(Gap::NoBalancer | Gap::NoDroplets | Gap::DoubtfulChecks) => {
            (Level::Warning, UNKNOWN)
        }
        Condition::Unknown(_) => (Level::Info, UNKNOWN),
        Condition::Healthy => (Level::Done, "Healthy"),
    };
    start(level, word, context)
}

/// Describes a cluster without trouble. The load is left to the second row if that quotes it.
pub fn describe_calm(viewpoint: Viewpoint<'_>, is_load_quoted: bool) -> Row {
    let context = viewpoint.context;
    let condition = Condition::of(context);
    let mut row = start_with(condition, context);
    let figures = Figures::now(context);
    let serving = figures.serving().unwrap_or(0);
    if serving == 0 {
        row.add(Part::new(Priority::Key, describe_absence(condition, context)));
        return row;
    }

    let mut droplets = plural(serving, "droplet");
    let cpu = figures.mean(Metric::Cpu);
    if !is_load_quoted
        && cpu.is_current
        && (cpu.is_live || !is_of_other_count(serving, context))
        && let Some(percent) = cpu.get()
    {
        droplets = format!("{droplets} at {} CPU", Metric::Cpu.format(percent));
    }
    row.add(Part::new(Priority::Key, droplets));
    if let Some(rest) = describe_reserve(condition, figures, context) {
        row.continue_with(Priority::High, format!(", {rest}"));
    }
    row
}

/// Says why no droplet is counted as serving.
fn describe_absence(condition: Condition, context: &Context) -> &'static str {
    match condition {
        Condition::Unknown(Gap::Connecting) => "Connecting",
        Condition::Unknown(Gap::NoBalancer) => "No load balancer",
        Condition::Unknown(Gap::GlobalBalancer) => "Global load balancer",
        _ if context.cluster.observation().is_some_and(|it| it.count() == 0) => "No droplets",
        _ => "No droplet serves",
    }
}

/// Says how much more the droplets can take, or what is missing to call them healthy.
fn describe_reserve(condition: Condition, figures: Figures, context: &Context) -> Option<String> {
    match condition {
        Condition::Unknown(Gap::NoResponses) => Some("without recent responses".to_owned()),
        Condition::Unknown(Gap::NoChecks) => Some("without results of a health check".to_owned()),
        Condition::Failing | Condition::Unknown(Gap::DoubtfulChecks) => {
            Some("but more fail the health check".to_owned())
        }
        Condition::Healthy if figures.is_beyond_capacity() => {
            Some("with traffic above the estimated capacity".to_owned())
        }
        // Room for more traffic would contradict the second row, which asks for droplets.
        Condition::Healthy if !stays_short_of_droplets(context) => {
            Some(format!("with {}", figures.describe_room()?))
        }
        _ => None,
    }
}

/// Returns true if the CPU usage was measured before droplets joined or left.
fn is_of_other_count(serving: usize, context: &Context) -> bool {
    let Some(observation) = context.cluster.observation() else { return false };
    let newest = observation.history.iter().rfind(|it| it.values.contains_key(&Metric::Cpu));
    // In a small cluster, even a part of a step with another droplet changes the mean.
    let tolerance = (serving as f64 * 0.05).min(0.5);
    newest.is_some_and(|sample| (sample.serving - serving as f64).abs() >= tolerance)
}
