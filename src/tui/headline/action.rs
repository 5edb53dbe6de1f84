//! The second row: what dropscale does at the moment, here or on another machine, or else a warning.

use ratatui::text::Line;

use super::health::{Lead, describe_news};
use super::news::{News, Subject};
use super::outlook::{self, Outlook};
use super::row::{Part, Priority, Row, key_hint, title};
use super::{Viewpoint, series};
use crate::control::scaling::Verb;
use crate::control::worker::ConnectionState;
use crate::model::release::{NextStep, ReleaseProgress, Waiting, droplet_names};
use crate::tui::format::clock;
use crate::tui::status::brief_pause;
use crate::tui::status::connecting::describe_wait;
use crate::tui::tab::Tab;
use crate::tui::view::Context;
use crate::tui::widgets::{
    PendingRelease, RunningOperation, describe_release, put_back_hint, reason_to_stop,
    release_clock, waiting_change,
};
use crate::util::text::capitalize;

pub struct Action {
    pub row: Row,
    /// Whether nothing is about to change, so that a long error may take this row.
    pub is_calm: bool,
    /// Whether this row quotes the load, which the first row then leaves out.
    pub quotes_load: bool,
    /// Whether this row ends with a reason that the Why tab also shows.
    pub has_reason: bool,
    pub(super) urgency: Urgency,
}

/// What a second row is about, which decides whether a warning may take its place.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Urgency {
    /// A change runs or waits, or the visitors suffer.
    Work,
    /// The cluster needs more droplets.
    Shortage,
    Warning,
    Routine,
}

impl Action {
    pub fn describe(viewpoint: Viewpoint<'_>, lead: Option<&Lead>) -> Self {
        let mut action = Self::of_cluster(viewpoint, lead);
        if let Some(waiting) = describe_waiting(viewpoint.context, Priority::Always) {
            action.row.add_right(waiting);
            action.is_calm = false;
            action.has_reason = false;
            action.urgency = Urgency::Work;
        } else if let Some(way_on) = series::way_on(viewpoint.context) {
            action.row.add_right(way_on);
        }
        action
    }

    /// Returns the row of the worst warning that matters more than this one, and takes that warning
    /// out of `news`.
    pub(super) fn find_warning(
        &self,
        viewpoint: Viewpoint<'_>,
        news: &mut Vec<News>,
    ) -> Option<Self> {
        let present = news.iter().position(|it| !it.is_past_rejection() && self.yields_to(it));
        let past = news.iter().position(|it| it.is_past_rejection() && self.is_idle());
        let warning = news.remove(present.or(past)?);

        let mut row = describe_news(&warning, viewpoint.of_second_row());
        if let Some(way_on) = series::way_on(viewpoint.context) {
            row.add_right(way_on);
        }
        Some(Self { urgency: Urgency::Warning, ..Self::busy(row) })
    }

    fn yields_to(&self, warning: &News) -> bool {
        match self.urgency {
            Urgency::Work | Urgency::Warning => false,
            // The droplet that is missing is the better remedy for a shortage.
            Urgency::Shortage => warning.subject == Subject::Outage,
            Urgency::Routine if self.row.droplets.is_empty() => true,
            // A clone that is out is recalled until something else needs the person.
            Urgency::Routine => {
                warning.solution.first_remedy().is_some()
                    && !warning.droplets.iter().any(|id| self.row.droplets.contains(id))
            }
        }
    }

    /// Returns true if nothing happens, and nothing waits for the person.
    pub(super) fn is_idle(&self) -> bool {
        self.is_calm && self.row.named().keys.is_empty()
    }

    pub(super) fn busy(row: Row) -> Self {
        Self { row, is_calm: false, quotes_load: false, has_reason: false, urgency: Urgency::Work }
    }

    pub(super) fn calm(row: Row) -> Self {
        Self { is_calm: true, urgency: Urgency::Routine, ..Self::busy(row) }
    }

    fn of_cluster(viewpoint: Viewpoint<'_>, lead: Option<&Lead>) -> Self {
        let context = viewpoint.context;
        let cluster = context.cluster;
        let theme = context.theme();

        if let Some(row) = describe_retry(context) {
            return Self::calm(row);
        }
        // Beside an operation of the control loop, the tags tell of the series.
        if let Some(running) = cluster.running_series().filter(|_| !cluster.is_operating()) {
            let mut row = series::describe(running, viewpoint);
            add_detaches(&mut row, context);
            return Self::busy(row);
        }
        if let Some(running) = RunningOperation::find(context) {
            return Self::busy(describe_operation(&running, viewpoint));
        }
        if let Some(row) = describe_running_release(viewpoint) {
            return Self::busy(row);
        }

        if cluster.observation().is_some()
            && let Some(group) = &cluster.group
        {
            let mut row = Row::titled("Only watching", theme.label);
            row.add(Part::new(Priority::High, context.sentence(&group.describe())));
            return Self::calm(row);
        }
        match cluster.decision() {
            Some(decision) => outlook::describe(decision, viewpoint, lead),
            None => Self::calm(Row::new(Part::new(Priority::Always, describe_wait(context)))),
        }
    }
}

/// Names the waiting change and the running operation in a row about trouble. They only get the room
/// that the trouble and its key leave.
pub(super) fn add_briefly(row: &mut Row, context: &Context) {
    if let Some(waiting) = describe_waiting(context, Priority::Key) {
        row.add_right(waiting);
    }

    if describe_retry(context).is_some() {
        return;
    }
    let Some(running) = RunningOperation::find(context) else { return };
    let theme = context.theme();
    let [short, _] = running.describe().map(|words| title(words, theme.capacity));
    let mut part = Part::new(Priority::Key, short.clone());
    // The key is part of the operation's words, because alone it would seem to refer to the trouble.
    if let Some((key, effect)) = put_back_hint(context) {
        let mut with_key = Line::from(vec![short, "  ".into()]);
        with_key.extend(key_hint(&key, &effect, theme));
        part = part.or_longer(Priority::High, with_key);
    }
    row.add(part);
    add_detaches(row, context);
}

/// Names the droplets that this process takes out beside its running operation.
fn add_detaches(row: &mut Row, context: &Context) {
    let droplets = context.cluster.being_taken_out();
    if let Some(observation) = context.cluster.observation()
        && !droplets.is_empty()
    {
        let text = capitalize(&Verb::TAKE_OUT.ongoing(&droplet_names(&droplets, observation)));
        row.add(Part::new(Priority::Key, title(text, context.theme().capacity)));
    }
}

fn describe_waiting(context: &Context, priority: Priority) -> Option<Part> {
    let [short, long] = waiting_change(context)?;
    Some(Part::new(priority, short).or_longer(Priority::Medium, long))
}

fn describe_retry(context: &Context) -> Option<Row> {
    // Only an operation of this process is known to go on without a connection.
    if context.cluster.is_operating() {
        return None;
    }
    let label = |text: String| Line::styled(text, context.theme().label);
    if let Some(until) = brief_pause(context.cluster) {
        let time = clock(until, &context.options.zone);
        let short = Part::new(Priority::Always, label(format!("API limit until {time}")));
        let whole = format!("The API request limit is reached. Next refresh at {time}");
        return Some(Row::new(short.or_longer(Priority::High, label(whole))));
    }
    let ConnectionState::Failing { retry_at, .. } = &context.cluster.connection else {
        return None;
    };

    let retry = format!("Next attempt at {}", clock(*retry_at, &context.options.zone));
    let mut part = Part::new(Priority::Always, label(retry.clone()));
    if context.cluster.group.is_none() {
        let whole = format!("Nothing is scaled until it works again. {retry}");
        part = part.or_longer(Priority::High, label(whole));
    }
    Some(Row::new(part))
}

fn describe_operation(running: &RunningOperation, viewpoint: Viewpoint<'_>) -> Row {
    let context = viewpoint.context;
    let theme = context.theme();
    let [short, long] = running.describe().map(|words| title(words, theme.capacity));
    let mut row = Row::new(Part::new(Priority::Always, short).or_longer(Priority::High, long));

    if let Some([current, all]) = running.steps(context) {
        row.add(Part::new(Priority::Key, current).or_longer(Priority::Medium, all));
    }
    let time = running.time_left(context);
    let has_own_clock = running.is_release_step && viewpoint.tab == Tab::Release;
    if !time.is_empty() && !has_own_clock {
        row.add(Part::new(Priority::High, Line::styled(time, theme.label)));
    }
    if let Some(note) = running.note(context) {
        row.add(Part::new(Priority::Low, Line::styled(note, theme.label)));
    }
    add_detaches(&mut row, context);
    if let Some(series) = context.cluster.running_series().filter(|it| it.running_step().is_none())
    {
        let next = series::describe_pause(series);
        row.add(Part::new(Priority::High, Line::styled(next, theme.capacity)));
    }
    for work in running.describe_other_work(context) {
        row.add(Part::new(Priority::Medium, Line::styled(work, theme.capacity)));
    }
    if let Some((key, effect)) = put_back_hint(context) {
        row.add_right(Part::of_key(&key, &effect, theme));
    }
    row
}

/// Says what a release does between its operations. Why it is blocked is among the problems.
fn describe_running_release(viewpoint: Viewpoint<'_>) -> Option<Row> {
    let context = viewpoint.context;
    let cluster = context.cluster;
    let theme = context.theme();
    let has_own_words = viewpoint.tab == Tab::Release;

    if let Some(pending) = PendingRelease::find(context) {
        let short = Part::new(Priority::Always, title("Taking a snapshot", theme.capacity));
        let long = title(format!("{} for a release", pending.title), theme.capacity);
        let mut row = Row::new(short.or_longer(Priority::Key, long));
        if !has_own_words && let Some(time) = pending.clock {
            row.add(Part::new(Priority::High, Line::styled(time, theme.label)));
        }
        return Some(row);
    }

    let observation = cluster.observation()?;
    let activity = describe_release(context)?;
    let progress = ReleaseProgress::new(observation, &cluster.spec, &cluster.policy);
    let due = progress.describe_due(observation, context.now);
    let ReleaseProgress { step, text, .. } = progress;
    let style = match step {
        NextStep::Blocked(_) => theme.error,
        NextStep::Wait(Waiting::Doubt(_)) => theme.warning,
        _ => theme.capacity,
    };

    let mut row = Row::titled(activity, style);
    if !has_own_words {
        let is_blocked = matches!(step, NextStep::Blocked(_));
        let text = match reason_to_stop(context) {
            Some(why) => context.sentence(&why.to_string()),
            None if is_blocked => "The release is blocked".to_owned(),
            None => context.complete(&text),
        };
        row.add(Part::new(Priority::High, context.highlight(text)));
        if let Some(time) = release_clock(context) {
            row.add(Part::new(Priority::Medium, Line::styled(time, theme.label)));
        } else if let Some(due) = due {
            // A doubt has no known end, so its next sample is the only time that can be given.
            row.add(Part::new(Priority::Key, Line::styled(due, theme.label)));
        }
    }

    // A release can wait for a droplet that only a person adds.
    let outlook = cluster.decision().map(|decision| Outlook::new(decision, context));
    if context.harm().is_none()
        && let Some(key) = outlook.filter(|it| it.is_addition).and_then(|it| it.key)
    {
        row.add_right(key);
    } else if !row.fits_whole(viewpoint.second_width()) {
        row.add_right(viewpoint.way_to(Tab::Release, "says more", Priority::Low));
    }
    Some(row)
}
