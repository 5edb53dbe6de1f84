//! What the autoscaler is doing, and why.

use std::time::Duration;

use jiff::Timestamp;
use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};
use unicode_width::UnicodeWidthStr;

use super::outlook::Outlook;
use super::progress::{RunningOperation, describe_release, waiting_change};
use super::{account, wrap};
use crate::control::scaling::Outcome;
use crate::control::worker::ConnectionState;
use crate::model::cluster::{Metric, elapsed};
use crate::model::findings::Level;
use crate::model::policy::{Decision, Policy};
use crate::model::release::{NextStep, ReleaseProgress};
use crate::tui::format::clock;
use crate::tui::live::Live;
use crate::tui::status::{connection_problem, problems};
use crate::tui::view::Context;

/// How long a failed operation stays visible.
const SHOW_FAILURE: Duration = Duration::from_secs(600);

#[derive(Default)]
pub struct Autoscaler {
    /// Two or three words.
    pub title: String,
    pub style: Style,
    /// Why, in one sentence.
    pub reason: String,
    /// The steps of the running operation, or else the targets.
    pub lines: Vec<Line<'static>>,
    /// A confirmed number of droplets that has not started.
    pub waiting: Option<Line<'static>>,
    /// The last failure and all problems, the most important first.
    pub problems: Vec<Line<'static>>,
    /// How long the running operation has taken: `8s of about 14s`.
    pub time: Option<String>,
    /// Whether the number of droplets is expected to stay.
    pub is_steady: bool,
    /// Whether `lines` only has the targets.
    pub shows_limits: bool,
}

impl Autoscaler {
    /// Describes what it is doing now.
    pub fn new(context: &Context) -> Self {
        let mut summary = Self::summarize(context);
        let theme = context.theme();
        summary.waiting = waiting_change(context);
        summary.problems.extend(last_failure(context));
        if let Some(name) = context.cluster.awaited_snapshot() {
            let text = format!("Taking snapshot {name}, which is then released");
            summary.problems.push(Line::styled(text, theme.capacity));
        }

        let mut problems = problems(context);
        // Without an operation, the title reports a failing connection.
        if summary.is_operating()
            && let Some(problem) = connection_problem(context.cluster)
        {
            problems.insert(0, problem);
        }
        for (level, text) in problems.into_iter().filter(|(level, _)| *level > Level::Info) {
            let (symbol, style) = theme.level(level);
            let symbol = Span::styled(format!("{symbol} "), style);
            summary.problems.push(Line::from(vec![symbol, context.complete(&text).into()]));
        }
        summary
    }

    fn is_operating(&self) -> bool {
        self.time.is_some()
    }

    /// Returns the title, the time of the running operation, and the reason if everything fits into
    /// a line.
    pub fn headline(&self, width: u16) -> Line<'static> {
        let title = Span::styled(self.title.clone(), self.style).bold();
        let reason = if self.is_reason_in_headline(width) {
            format!("  {}", self.reason)
        } else {
            String::new()
        };
        let mut line = Line::from(vec![title, reason.into()]);
        if let Some(time) = &self.time {
            line.push_span(format!("  {time}"));
        }
        line
    }

    /// Returns what follows the headline, wrapped and with room for an indent.
    pub fn body(&self, width: u16) -> Vec<Line<'static>> {
        let is_missing = !self.reason.is_empty() && !self.is_reason_in_headline(width);
        let reason = is_missing.then(|| Line::from(self.reason.clone()));
        // Problems matter more than the targets, but less than what is happening.
        let [first, second] = if self.is_operating() {
            [&self.lines, &self.problems]
        } else {
            [&self.problems, &self.lines]
        };
        let lines = reason.iter().chain(&self.waiting).chain(first).chain(second);
        lines.flat_map(|line| wrap(line, width.saturating_sub(2))).collect()
    }

    fn is_reason_in_headline(&self, width: u16) -> bool {
        let time = self.time.as_ref().map_or(0, |time| time.width() + 2);
        !self.reason.is_empty()
            && self.title.width() + 2 + self.reason.width() + time <= width.into()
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
                lines: vec!["Reading the cluster …".into()],
                ..Self::titled("Connecting", theme.label)
            },
            Some(decision) => Self::expecting(decision, context),
        }
    }

    fn titled(title: &str, style: Style) -> Self {
        Self { title: title.to_owned(), style, ..Self::default() }
    }

    fn operating(running: &RunningOperation, context: &Context) -> Self {
        Self {
            time: Some(running.time(context)),
            reason: context.sentence(&running.reason(context)),
            lines: running.steps(context),
            ..Self::titled(&running.title, context.theme().capacity)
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
            reason: context.sentence(error),
            lines: vec![Line::styled(retry, context.theme().label)],
            ..Self::titled("No connection", context.theme().error)
        })
    }

    fn expecting(decision: &Decision, context: &Context) -> Self {
        let Outlook { title, style, mut reason, cause, is_steady } =
            Outlook::new(decision, context);
        // The charts show live values then, which are newer than those of the decision.
        if context.live.is_some_and(Live::has_samples)
            && let Some(at) = measured_at(decision)
            && cause.is_none()
        {
            reason = format!("{reason} (at {})", clock(at, &context.options.zone));
        }

        let mut summary = Self { title, style, reason, is_steady, ..Self::default() };
        let Some(cause) = cause else { return summary.with_news_or_limits(context) };
        summary.lines.push(Line::styled(cause, context.theme().label));
        summary
    }

    fn with_news_or_limits(mut self, context: &Context) -> Self {
        if let Some(step) = release_step(context) {
            self.lines.push(step);
        } else if let Some(remark) = context.cluster.remark() {
            self.lines.push(context.complete(&remark).into());
        } else {
            self.lines.push(Line::styled(limits(&context.cluster.policy), context.theme().label));
            self.shows_limits = true;
        }
        self
    }
}

/// Returns the time of the newest sample that a decision is based on.
fn measured_at(decision: &Decision) -> Option<Timestamp> {
    decision.rules.iter().filter_map(|rule| rule.need.map(|need| need.at).or(rule.at)).max()
}

/// Says what a running release does. A blocked one is among the problems.
fn release_step(context: &Context) -> Option<Line<'static>> {
    let cluster = context.cluster;
    let observation = cluster.observation.as_ref()?;
    let title = Span::styled(describe_release(observation)? + "  ", context.theme().capacity);
    let ReleaseProgress { step, text, .. } =
        ReleaseProgress::new(observation, &cluster.spec, &cluster.policy);
    if matches!(step, NextStep::Blocked(_)) {
        return None;
    }
    Some(Line::from(vec![title, context.complete(&text).into()]))
}

/// Returns the targets or the scale-up thresholds: `Targets: CPU 60%, response time 250 ms`.
fn limits(policy: &Policy) -> String {
    let (title, limits) = if !policy.targets.is_empty() {
        ("Target", &policy.targets)
    } else if !policy.scale_up.is_empty() {
        ("Scale-up threshold", &policy.scale_up)
    } else {
        return "No thresholds are set".to_owned();
    };

    let texts: Vec<String> = limits
        .iter()
        .map(|(metric, limit)| format!("{} {}", name_in_sentence(*metric), metric.format(*limit)))
        .collect();
    let ending = if texts.len() > 1 { "s" } else { "" };
    format!("{title}{ending}: {}", texts.join(", "))
}

fn name_in_sentence(metric: Metric) -> String {
    match metric {
        Metric::Cpu => "CPU".to_owned(),
        Metric::ResponseTime => "response time".to_owned(),
        Metric::Requests => "requests per droplet".to_owned(),
        metric => metric.title().to_lowercase().replace("vcpu", "vCPU"),
    }
}

fn last_failure(context: &Context) -> Option<Line<'static>> {
    let operation = context.cluster.operation.as_deref()?;
    let Some(Outcome::Failed(text)) = &operation.outcome else { return None };
    let ended_at = operation.ended_at.filter(|at| elapsed(*at, context.now) < SHOW_FAILURE)?;
    let (symbol, style) = context.theme().level(Level::Error);
    let when = clock(ended_at, &context.options.zone);
    let kind = operation.kind.activity;
    Some(Line::from(vec![
        Span::styled(format!("{symbol} "), style),
        format!("{kind} failed at {when}: {text}").into(),
    ]))
}
