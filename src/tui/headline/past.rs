//! The headline above a page that shows the past. Its first row describes that moment, and its second
//! one the present, so that nobody misses a new outage while reading about an old one.

use jiff::Timestamp;
use ratatui::text::Line;

use super::row::{Part, Priority, Row, title};
use super::{Headline, Viewpoint, action, add_age, health};
use crate::config::keymap::KeyContext;
use crate::model::cluster::Metric;
use crate::model::findings::Level;
use crate::model::policy::evidence::levels::OVERLOADED_PERCENT;
use crate::tui::format::clock_or_day;
use crate::tui::status::figures::Figures;
use crate::tui::tab::Tab;
use crate::tui::view::Context;
use crate::tui::widgets::describe_data_age;
use crate::util::amount::plural;

/// The columns of a time, and the gap after it.
const LABEL_WIDTH: u16 = 10;

/// The error percentage from which a past moment is reported even below `warn_errors`. Most sites
/// always have a few errors.
const NOTABLE_ERROR_PERCENT: f64 = 1.0;

/// Returns the headline's two rows above a page that shows the moment `at`. `context` is that of
/// the page, and `present` has the latest state.
pub fn rows(at: Timestamp, context: &Context, present: Viewpoint<'_>) -> [Line<'static>; 2] {
    let present = beside_label(present);
    let mut now = describe_present(present);
    let key = context.first_key(KeyContext::Page, Tab::Overview.key_action());
    if !key.is_empty() && now.named().keys.is_empty() {
        now.add_right(Part::of_key(&key, "returns", context.theme()));
    }
    let mut moment = describe_moment(at, context);
    if add_age(&mut now, present).is_some()
        && let Some(age) = describe_data_age(present.context)
    {
        // The row of the present is full. Beside the past moment, the age has to say what it is about.
        let age = Line::styled(format!("newest {age}"), context.theme().label);
        moment.add_right(Part::new(Priority::Always, age));
    }

    let time = clock_or_day(at, context.now, &context.options.zone);
    [with_label(&time, &moment, present), with_label("Now", &now, present)]
}

/// Like [`rows`], for a screen that is frozen at what was the present. Both rows stand still, so that
/// nothing is written to the terminal.
pub fn frozen_rows(frozen: Viewpoint<'_>) -> [Line<'static>; 2] {
    let frozen = beside_label(frozen);
    let context = frozen.context;
    let mut then = describe_present(frozen);
    // Drop the right end of the row, because the advice there may be outdated by now.
    then.take_right();
    add_age(&mut then, frozen);

    let time = clock_or_day(context.now, context.now, &context.options.zone);
    let remark = Row::new(Part::new(
        Priority::Key,
        "Only the header and new messages show the present".to_owned(),
    ));
    [with_label(&time, &then, frozen), with_label("Frozen", &remark, frozen)]
}

fn beside_label(viewpoint: Viewpoint<'_>) -> Viewpoint<'_> {
    Viewpoint { width: viewpoint.width.saturating_sub(LABEL_WIDTH), ..viewpoint }
}

fn with_label(label: &str, row: &Row, viewpoint: Viewpoint<'_>) -> Line<'static> {
    let theme = viewpoint.context.theme();
    let width = usize::from(viewpoint.width);
    let mut line = row.fit(width).into_line(width, theme);
    line.spans.insert(0, title(format!("{label:>8}  "), theme.warning));
    line
}

/// Says what was measured. The samples of a moment are too few to call it healthy.
fn describe_moment(at: Timestamp, context: &Context) -> Row {
    let figures = Figures::at(context, Some(at));
    let mut row = describe_harm(figures, context).unwrap_or_else(|| Row::new(Part::none()));

    let mut cpu = figures.mean(Metric::Cpu).get().map(|percent| Metric::Cpu.format(percent));
    if context.past().is_none() && has_count_just_changed(at, context) {
        cpu = None;
    }
    let load = match (figures.serving(), cpu) {
        (Some(serving), Some(cpu)) => format!("{} at {cpu} CPU", plural(serving, "droplet")),
        (Some(serving), None) => plural(serving, "droplet"),
        (None, Some(cpu)) => format!("CPU {cpu}"),
        (None, None) => "The load is unknown".to_owned(),
    };
    let load = Part::new(Priority::High, load);

    if let Some(trouble) = find_trouble(at, context) {
        row.add(Part::new(Priority::Key, trouble.to_owned()));
        row.add_right(load);
    } else {
        row.add(load);
    }
    row
}

/// Returns true if the sample of a moment has mostly measured another number of droplets.
fn has_count_just_changed(at: Timestamp, context: &Context) -> bool {
    let serving = |at| Figures::at(context, Some(at)).serving();
    let Ok(earlier) = at.checked_sub(context.cluster.spec.timing.metrics_step / 2) else {
        return false;
    };
    serving(earlier).zip(serving(at)).is_some_and(|(before, then)| before != then)
}

fn describe_harm(figures: Figures, context: &Context) -> Option<Row> {
    let cluster = context.cluster;
    if let Some(percent) = figures.mean(Metric::Errors).get() {
        let is_severe = cluster.policy.warn_errors.is_some_and(|limit| percent > limit);
        if is_severe || percent >= NOTABLE_ERROR_PERCENT {
            let level = if is_severe { Level::Error } else { Level::Warning };
            let words = format!("{} of requests failed", Metric::Errors.format(percent));
            return Some(health::start(level, &words, context));
        }
    }

    // For queue workers, full processors are normal.
    let cpu_percent = figures.mean(Metric::Cpu).get()?;
    if cluster.spec.has_load_balancer() && cpu_percent >= OVERLOADED_PERCENT {
        return Some(health::start(Level::Warning, "Overloaded", context));
    }
    None
}

/// Returns the last thing that had gone wrong with a droplet, if the moment is part of an incident.
fn find_trouble<'a>(at: Timestamp, context: &Context<'a>) -> Option<&'a str> {
    let mut incidents = context.recorded?.incidents.iter();
    let incident = incidents.rfind(|it| (it.period[0]..=it.period[1]).contains(&at))?;
    let mut earlier = incident.steps.iter().filter(|step| step.at <= at);
    let step = earlier.rfind(|step| step.droplet.is_some())?;
    if step.level >= Level::Warning { Some(&step.text) } else { None }
}

/// Puts the two usual rows into one: the trouble or the health, and then what is going on.
fn describe_present(viewpoint: Viewpoint<'_>) -> Row {
    let context = viewpoint.context;
    let Headline { mut first, second, has_trouble, .. } = Headline::new(viewpoint);
    let mut row = if has_trouble {
        action::add_briefly(&mut first, context);
        first
    } else if second.is_idle() {
        let is_load_quoted = false;
        health::describe_calm(viewpoint, is_load_quoted)
    } else {
        let mut row = second.row.after(health::start_calm(context));
        for key in first.take_right() {
            row.add_right(key);
        }
        row
    };

    // A replay refuses every change, because its droplets may be gone.
    if context.is_replay() {
        row.take_right();
    }
    row
}
