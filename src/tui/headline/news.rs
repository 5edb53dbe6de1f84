//! The news of a cluster for the headline, in the order of their [`Rank`].

use std::time::Duration;

use jiff::Timestamp;
use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};

use super::harm::HarmNews;
use super::outlook::Outlook;
use super::progress::{RunningOperation, describe_release, waiting_change};
use super::release::has_just_ended;
use super::{PendingRelease, account, release_clock, release_steps, wrap};
use crate::control::scaling::Outcome;
use crate::control::worker::ConnectionState;
use crate::model::cluster::{ReleaseState, elapsed};
use crate::model::findings::{Level, Rank};
use crate::model::policy::{Decision, Harm};
use crate::model::release::{NextStep, ReleaseProgress, Waiting};
use crate::tui::format::clock;
use crate::tui::live::Live;
use crate::tui::status::connecting::describe_wait;
use crate::tui::status::{connection_problem, problems};
use crate::tui::view::Context;
use crate::util::sort::Sort;

/// How long a failed operation stays visible.
const SHOW_FAILURE: Duration = Duration::from_secs(600);

/// Warnings with more rows leave none for "No change".
const MAX_ROWS_ABOVE_CALM: usize = 2;

#[derive(Default, Clone)]
pub struct Autoscaler {
    /// What visitors suffer, or may suffer from a release.
    harm: Option<HarmNews>,
    /// The running release, unless the title is about it.
    release: Option<Line<'static>>,
    /// The steps of the running release.
    release_steps: Option<Line<'static>>,
    /// How long that release or its snapshot takes. Empty if that is unknown.
    release_clock: String,
    /// Two or three words.
    pub title: String,
    pub style: Style,
    rank: Rank,
    /// Why, in one sentence.
    reason: String,
    /// Whether the reason is that of a rejection, which matters more than the steps of droplets.
    is_rejection: bool,
    /// The steps of the running operation, or else more about the reason.
    lines: Vec<Line<'static>>,
    /// A confirmed number of droplets that has not started.
    waiting: Option<Line<'static>>,
    /// The last failure and the serious problems.
    pub errors: Vec<Line<'static>>,
    pub warnings: Vec<Line<'static>>,
    /// How long the running operation has taken: `8s of about 14s`.
    time: String,
    /// Whether the number of droplets is expected to stay, and nothing is in the way.
    pub is_steady: bool,
}

impl Autoscaler {
    /// Describes what it is doing now.
    pub fn new(context: &Context) -> Self {
        let mut summary = Self::summarize(context);
        let harm = context.harm();
        summary.harm = HarmNews::find(context);
        summary.release_steps = running_steps(context);
        let clock = match PendingRelease::find(context) {
            Some(pending) => pending.clock,
            None => release_clock(context),
        };
        summary.release_clock = clock.unwrap_or_default();
        if summary.rank != Rank::Release {
            summary.release = release_news(context);
        }
        if matches!(harm, Some(Harm::Errors { .. })) && !is_releasing(context) {
            summary.release = summary.release.or_else(|| recent_rollback(context));
        } else {
            summary.warnings.extend(recent_rejection(context));
        }
        summary.waiting = waiting_change(context);
        summary.errors.extend(last_failure(context));

        let mut problems = other_problems(harm, context);
        // Without an operation, the title reports a failing connection.
        if summary.is_operating()
            && let Some(problem) = connection_problem(context.cluster)
        {
            problems.insert(0, problem);
        }
        for (level, text) in problems.into_iter().filter(|(level, _)| *level > Level::Info) {
            let (symbol, style) = context.theme().level(level);
            let symbol = Span::styled(format!("{symbol} "), style);
            let list =
                if level == Level::Error { &mut summary.errors } else { &mut summary.warnings };
            list.push(Line::from(vec![symbol, text.into()]));
        }
        summary
    }

    fn is_operating(&self) -> bool {
        matches!(self.rank, Rank::Release | Rank::Operation)
    }

    /// Returns all news, the worst first. An item may be wider than a row.
    pub fn news(&self, width: u16) -> Vec<Line<'static>> {
        let mut news = self.urgent_news(width);
        let mut ranked =
            vec![(Rank::Error, self.errors.clone()), (Rank::Warning, self.warnings.clone())];

        if !self.is_operating() {
            let rows_of = |line: &Line| wrap(line, width.saturating_sub(2)).len();
            let warning_rows: usize = self.warnings.iter().map(rows_of).sum();
            let has_news =
                !news.is_empty() || !self.errors.is_empty() || warning_rows > MAX_ROWS_ABOVE_CALM;

            // "No change" is not worth a row that other news could use.
            if !(self.is_steady && has_news) {
                ranked.push((self.rank, vec![self.title_line(&self.reason)]));
            }
            ranked.push((self.rank, self.lines.clone()));
        } else if !self.is_rejection {
            ranked.push((Rank::Change, Vec::from_iter(self.reason_below(width))));
        }

        ranked.stable_sort_by_key(|(rank, _)| *rank);
        news.extend(ranked.into_iter().flat_map(|(_, lines)| lines));
        news
    }

    /// Like [`Self::news`], with the steps of a release if they take no row from other news.
    pub fn news_within(&self, width: u16, rows: u16) -> Vec<Line<'static>> {
        let Some(mut steps) = self.release_steps.clone() else { return self.news(width) };

        // The clock moves to the steps, where it is on the page of the release, too.
        let mut without_clock = Self { release_clock: String::new(), ..self.clone() };
        if self.rank == Rank::Release {
            without_clock.time.clear();
        }
        let mut news = without_clock.news(width);
        if news.len() >= rows.into() {
            return self.news(width);
        }

        steps.push_span(self.release_clock.clone());
        let below_release = self.harm_news(width).len() + 1;
        news.insert(below_release.min(news.len()), steps);
        news
    }

    /// Returns the news that every page shows: what visitors suffer, and what is running.
    pub fn urgent_news(&self, width: u16) -> Vec<Line<'static>> {
        let mut news = self.harm_news(width);
        if let Some(mut release) = self.release.clone() {
            if !self.release_clock.is_empty() {
                release.push_span(format!("  {}", self.release_clock));
            }
            news.push(release);
        }
        news.extend(self.operation_news(width));
        news
    }

    /// Leaves the cause of the harm to a page that has evidence for it.
    pub fn without_cause(self) -> Self {
        Self { harm: self.harm.map(HarmNews::without_cause), ..self }
    }

    /// Leaves the release to a page that says more about it.
    pub fn without_release(self) -> Self {
        Self { release: None, ..self }
    }

    /// Returns the urgent news, with the lines of the release's page in the place of the release.
    pub fn news_around(&self, release: Vec<Line<'static>>, width: u16) -> Vec<Line<'static>> {
        let mut news = self.harm_news(width);
        news.extend(release);
        if self.rank == Rank::Release {
            news.extend(self.waiting.clone());
        } else {
            news.extend(self.operation_news(width));
        }
        news
    }

    fn harm_news(&self, width: u16) -> Vec<Line<'static>> {
        self.harm.as_ref().map(|harm| harm.lines(width)).unwrap_or_default()
    }

    fn operation_news(&self, width: u16) -> Vec<Line<'static>> {
        if !self.is_operating() {
            return Vec::from_iter(self.waiting.clone());
        }

        let reason = if self.reason_below(width).is_some() { "" } else { &self.reason };
        let mut news = vec![self.title_line(reason)];
        if self.is_rejection {
            news.extend(self.reason_below(width));
        }
        news.extend(self.waiting.clone());
        news.extend(self.lines.clone());
        news
    }

    /// Returns the reason of the operation if it would push the time out of the title's row.
    fn reason_below(&self, width: u16) -> Option<Line<'static>> {
        let is_too_long = self.title_line(&self.reason).width() > width.into();
        (is_too_long && !self.reason.is_empty()).then(|| self.reason.clone().into())
    }

    fn title_line(&self, reason: &str) -> Line<'static> {
        titled_line(self.title.clone(), self.style, &[reason, &self.time])
    }

    fn summarize(context: &Context) -> Self {
        let cluster = context.cluster;
        let theme = context.theme();

        // Only an operation of this process takes precedence over a failing connection.
        let running = RunningOperation::find(context);
        if cluster.is_operating()
            && let Some(running) = &running
        {
            return Self::operating(running, context);
        }
        if let Some(summary) = Self::disconnected(context) {
            return summary;
        }
        if let Some(running) = &running {
            return Self::operating(running, context);
        }

        if cluster.observation.is_some()
            && let Some(group) = &cluster.group
        {
            let mut lines = account::notes(context);
            lines.extend(account::savings_line(context, group));
            let reason = context.sentence(&group.describe());
            return Self { reason, lines, ..Self::titled("Watching", theme.label) };
        }

        match cluster.decision.as_deref() {
            None => Self {
                lines: vec![describe_wait(context).into()],
                ..Self::titled("Connecting", theme.label)
            },
            Some(decision) => Self::expecting(decision, context),
        }
    }

    fn titled(title: &str, style: Style) -> Self {
        Self { title: title.to_owned(), style, ..Self::default() }
    }

    fn operating(running: &RunningOperation, context: &Context) -> Self {
        let mut title = running.title.clone();
        if !running.is_release_step
            && let Some([serving, expected]) = running.counts(context)
        {
            title = format!("{title} {serving} → {expected}");
        }

        let rejection = if running.is_release_step { rejection(context) } else { None };
        let is_rejection = rejection.is_some();
        let reason = rejection.unwrap_or_else(|| context.sentence(&running.reason(context)));
        Self {
            is_rejection,
            rank: if running.is_release_step { Rank::Release } else { Rank::Operation },
            time: running.time(context),
            reason,
            lines: running.steps(context),
            ..Self::titled(&title, context.theme().capacity)
        }
    }

    fn disconnected(context: &Context) -> Option<Self> {
        let ConnectionState::Failing { error, retry_at, .. } = &context.cluster.connection else {
            return None;
        };

        let is_only_watched = context.cluster.group.is_some();
        let effect = if is_only_watched { "" } else { "Nothing is scaled until it works again. " };
        let retry = format!("{effect}Next attempt at {}", clock(*retry_at, &context.options.zone));
        Some(Self {
            rank: Rank::Hold,
            reason: context.sentence(error),
            lines: vec![Line::styled(retry, context.theme().label)],
            ..Self::titled("No connection", context.theme().error)
        })
    }

    fn expecting(decision: &Decision, context: &Context) -> Self {
        let Outlook { title, style, mut reason, cause, is_steady, is_held } =
            Outlook::new(decision, context);
        // The charts show live values then, which are newer than those of the decision.
        if context.live.is_some_and(Live::has_samples)
            && let Some(at) = measured_at(decision)
            && cause.is_none()
        {
            reason = format!("{reason} (at {})", clock(at, &context.options.zone));
        }

        let rank = if is_held {
            Rank::Hold
        } else if is_steady {
            Rank::Steady
        } else {
            Rank::Change
        };
        let is_steady = is_steady && cause.is_none();
        let line = match cause {
            Some(cause) => Some(Line::styled(cause, context.theme().label)),
            None if is_releasing(context) => None,
            None => context.cluster.remark().map(|remark| context.complete(&remark).into()),
        };
        Self {
            title,
            style,
            rank,
            reason,
            lines: Vec::from_iter(line),
            is_steady,
            ..Self::default()
        }
    }
}

/// Returns a bold title, followed by the texts that are not empty.
pub(super) fn titled_line(title: String, style: Style, texts: &[&str]) -> Line<'static> {
    let mut line = Line::from(Span::styled(title, style).bold());
    for text in texts.iter().filter(|text| !text.is_empty()) {
        line.push_span(format!("  {text}"));
    }
    line
}

fn running_steps(context: &Context) -> Option<Line<'static>> {
    if let Some(pending) = PendingRelease::find(context) {
        return Some(pending.steps(context.theme()));
    }
    if is_releasing(context) { Some(release_steps(context)) } else { None }
}

/// Returns the problems, except for the one that the harm reports with a newer number.
fn other_problems(harm: Option<Harm>, context: &Context) -> Vec<(Level, String)> {
    let has_errors = matches!(harm, Some(Harm::Errors { .. }));
    problems(context, |problem| !(has_errors && problem.is_about_errors()))
}

/// Returns the time of the newest sample that a decision is based on.
fn measured_at(decision: &Decision) -> Option<Timestamp> {
    decision.rules.iter().filter_map(|rule| rule.need.map(|need| need.at).or(rule.at)).max()
}

fn is_releasing(context: &Context) -> bool {
    context.cluster.observation.as_ref().is_some_and(|seen| seen.releasing.is_some())
}

/// Says what a running release does. Why it is blocked is among the problems.
fn release_news(context: &Context) -> Option<Line<'static>> {
    let cluster = context.cluster;
    let theme = context.theme();
    if let Some(pending) = PendingRelease::find(context) {
        return Some(titled_line(format!("{} for a release", pending.title), theme.capacity, &[]));
    }

    let observation = cluster.observation.as_ref()?;
    let title = describe_release(observation)?;
    if let Some(rejection) = rejection(context) {
        return Some(titled_line(title, theme.error, &[&rejection]));
    }

    let ReleaseProgress { step, text, .. } =
        ReleaseProgress::new(observation, &cluster.spec, &cluster.policy);
    let text = context.complete(&text);
    Some(match step {
        NextStep::Blocked(_) => titled_line(title, theme.error, &["The release is blocked"]),
        NextStep::Wait(Waiting::Doubt(_)) => titled_line(title, theme.warning, &[&text]),
        // The operation that holds the lock is the next news.
        NextStep::Wait(Waiting::Lock(_)) => titled_line(title, theme.capacity, &[]),
        _ => titled_line(title, theme.capacity, &[&text]),
    })
}

/// Names a rollback that has just ended, because the errors of its version are reported late.
fn recent_rollback(context: &Context) -> Option<Line<'static>> {
    let title = format!("{} was rolled back", just_rolled_back(context)?);
    Some(titled_line(title, context.theme().warning, &[&rejection(context)?]))
}

/// Keeps the reason for a rejection on the screen, since its rollback can end between two refreshes.
fn recent_rejection(context: &Context) -> Option<Line<'static>> {
    let observation = context.cluster.observation.as_ref()?;
    let fate = observation.caveats(&observation.release_record()?).fate();
    let title = format!("{} was {fate}", just_rolled_back(context)?);
    Some(titled_line(title, context.theme().warning, &[&rejection(context)?]))
}

/// Returns the name of the version whose release has just ended with a rollback.
fn just_rolled_back(context: &Context) -> Option<String> {
    let observation = context.cluster.observation.as_ref()?;
    let record = observation.release_record()?;
    let is_over = has_just_ended(observation, context) && PendingRelease::find(context).is_none();
    if record.has_failed() && is_over {
        Some(observation.version_name(&record.version))
    } else {
        None
    }
}

/// Says why the version of the last release was rejected.
fn rejection(context: &Context) -> Option<String> {
    let observation = context.cluster.observation.as_ref()?;
    if observation.release.as_ref()?.state != ReleaseState::Rejected {
        return None;
    }
    let why = observation.failure_reason(&observation.release_record()?)?;
    Some(context.sentence(&why))
}

fn last_failure(context: &Context) -> Option<Line<'static>> {
    let operation = context.cluster.operation.as_deref()?;
    let Some(Outcome::Failed(text)) = &operation.outcome else { return None };
    // A stuck droplet is among the problems, with the same cause.
    let stuck =
        context.cluster.observation.as_ref().map(|seen| seen.set_aside()).unwrap_or_default();
    if operation.droplets().any(|id| stuck.iter().any(|member| member.droplet.id == id)) {
        return None;
    }

    let ended_at = operation.ended_at.filter(|at| elapsed(*at, context.now) < SHOW_FAILURE)?;
    let (symbol, style) = context.theme().level(Level::Error);
    let when = clock(ended_at, &context.options.zone);
    let kind = operation.kind.activity;
    Some(Line::from(vec![
        Span::styled(format!("{symbol} "), style),
        format!("{kind} failed at {when}: {text}").into(),
    ]))
}
