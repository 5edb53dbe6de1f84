//! What the autoscaler is doing, and why.

use std::time::Duration;

use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};
use unicode_width::UnicodeWidthStr;

use super::progress::{RunningOperation, describe_release};
use super::{account, wrap};
use crate::control::next::Next;
use crate::control::scaling::{OperationKind, Outcome};
use crate::control::worker::ConnectionState;
use crate::model::cluster::{Metric, elapsed};
use crate::model::findings::Level;
use crate::model::policy::{Policy, Refusal, ScalingAction};
use crate::model::release::{NextStep, ReleaseProgress};
use crate::tui::format::clock;
use crate::tui::status::{connection_problem, problems};
use crate::tui::view::Context;

/// How long a failed operation stays visible.
const SHOW_FAILURE: Duration = Duration::from_secs(600);

pub struct Autoscaler {
    /// Two or three words.
    pub title: String,
    pub style: Style,
    /// Why, in one sentence.
    pub reason: String,
    /// The steps of the running operation, or else the targets.
    pub lines: Vec<Line<'static>>,
    /// The last failure and all problems, the most important first.
    pub problems: Vec<Line<'static>>,
    /// How long the running operation has taken: `8s of about 14s`.
    pub time: Option<String>,
    /// Whether autoscaling is on here and wants no change.
    pub is_steady: bool,
    /// Whether `lines` only has the targets.
    pub shows_limits: bool,
}

impl Autoscaler {
    /// Describes what it is doing now.
    pub fn new(context: &Context) -> Self {
        let mut summary = Self::summarize(context);
        let theme = context.theme();
        summary.problems.extend(last_failure(context));
        let line = |(level, text): (Level, String)| {
            let (symbol, style) = theme.level(level);
            Line::from(vec![
                Span::styled(format!("{symbol} "), style),
                context.complete(&text).into(),
            ])
        };
        let snapshot = context
            .cluster
            .awaited_snapshot()
            .map(|name| format!("Taking snapshot {name}, which is then released"));
        summary.problems.extend(snapshot.map(|text| Line::styled(text, theme.capacity)));
        // Without an operation, it is in the title.
        let connection = connection_problem(context.cluster).filter(|_| summary.time.is_some());
        summary.problems.extend(
            connection
                .into_iter()
                .chain(problems(context))
                .filter(|(level, _)| *level > Level::Info)
                .map(line),
        );
        summary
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
        let time = self.time.iter().map(|time| Span::from(format!("  {time}")));
        [title, reason.into()].into_iter().chain(time).collect()
    }

    /// Returns what follows the headline, wrapped and with room for an indent.
    pub fn body(&self, width: u16) -> Vec<Line<'static>> {
        let is_missing = !self.reason.is_empty() && !self.is_reason_in_headline(width);
        let reason = is_missing.then(|| Line::from(self.reason.clone()));
        // Problems matter more than the targets, but less than what is happening.
        let [first, second] = if self.time.is_some() {
            [&self.lines, &self.problems]
        } else {
            [&self.problems, &self.lines]
        };
        let lines = reason.iter().chain(first).chain(second);
        lines.flat_map(|line| wrap(line, width.saturating_sub(2))).collect()
    }

    fn is_reason_in_headline(&self, width: u16) -> bool {
        let time = self.time.as_ref().map_or(0, |time| time.width() + 2);
        !self.reason.is_empty()
            && self.title.width() + 2 + self.reason.width() + time <= width.into()
    }

    fn summarize(context: &Context) -> Self {
        let (cluster, theme) = (context.cluster, context.theme());
        let summary = |title: &str, style, reason: String, lines| Self {
            title: title.to_owned(),
            style,
            reason: context.sentence(&reason),
            lines,
            problems: Vec::new(),
            time: None,
            is_steady: false,
            shows_limits: false,
        };
        let operation = |running: &RunningOperation| Self {
            time: Some(running.time(context)),
            ..summary(
                &running.title,
                theme.capacity,
                running.reason(context),
                running.steps(context),
            )
        };
        let running = RunningOperation::find(context);
        if let Some(running) = running.as_ref().filter(|_| cluster.is_operating()) {
            return operation(running);
        }
        if let ConnectionState::Failing { error, retry_at, .. } = &cluster.connection {
            let effect = if cluster.group.is_some() {
                ""
            } else {
                "Nothing is scaled until it works again. "
            };
            let retry =
                format!("{effect}Next attempt at {}", clock(*retry_at, &context.options.zone));
            return summary(
                "No connection",
                theme.error,
                error.clone(),
                vec![Line::styled(retry, theme.label)],
            );
        }
        if let Some(running) = &running {
            return operation(running);
        }
        if let Some(group) = cluster.group.as_ref().filter(|_| cluster.observation.is_some()) {
            let lines = account::notes(context)
                .into_iter()
                .chain(account::savings_line(context, group))
                .collect();
            return summary("Watching", theme.label, group.describe(), lines);
        }
        let Some(decision) = cluster.decision.as_deref() else {
            return summary(
                "Connecting",
                theme.label,
                String::new(),
                vec!["Reading the cluster …".into()],
            );
        };
        let remark = || cluster.remark().map(|text| Line::from(context.complete(&text)));
        let news = release_step(context).or_else(remark);
        let shows_limits = news.is_none();
        let hint = news.unwrap_or_else(|| Line::styled(limits(&cluster.policy), theme.label));
        if !cluster.auto {
            let scaler = cluster.observation.as_ref().and_then(|seen| seen.scaled_by());
            let title = scaler.map(|scaler| format!("{} scales this cluster", scaler.host));
            let title = title.as_deref().unwrap_or("Autoscaling is off here");
            let advice = cluster
                .observation
                .as_ref()
                .map(|seen| format!("Recommended: {}", decision.describe(seen)));
            return Self {
                shows_limits,
                ..summary(title, theme.label, advice.unwrap_or_default(), vec![hint])
            };
        }
        if decision.action != decision.wanted {
            let refusals: Vec<String> =
                decision.blocked_by.iter().map(|refusal| cluster.explain(refusal)).collect();
            let wanted = format!("Would {}: {}", decision.wanted, cluster.why(decision));
            // A quiet night at the minimum needs no attention.
            let is_at_minimum =
                matches!(decision.blocked_by.first(), Some(Refusal::AtMinimum { .. }));
            let (title, style) =
                if is_at_minimum { ("No change", theme.label) } else { ("Waiting", theme.warning) };
            return summary(
                title,
                style,
                refusals.join("; "),
                vec![Line::styled(wanted, theme.label)],
            );
        }
        let is_held = matches!(cluster.outlook(), Some(Next::Wait(_) | Next::Blocked(_)));
        let title = match decision.action {
            ScalingAction::Up | ScalingAction::Down if is_held => "Waiting",
            ScalingAction::Up => OperationKind::UP.activity,
            ScalingAction::Down => OperationKind::DOWN.activity,
            ScalingAction::NoChange => "No change",
        };
        let is_steady = decision.action == ScalingAction::NoChange;
        let style = if is_steady { theme.label } else { theme.capacity };
        let reason = decision.explain(cluster.observation.as_deref()).to_string();
        Self { is_steady, shows_limits, ..summary(title, style, reason, vec![hint]) }
    }
}

/// Says what a running release does. A blocked one is among the problems.
fn release_step(context: &Context) -> Option<Line<'static>> {
    let cluster = context.cluster;
    let observation = cluster.observation.as_ref()?;
    let title = Span::styled(describe_release(observation)? + "  ", context.theme().capacity);
    let ReleaseProgress { step, text, .. } =
        ReleaseProgress::new(observation, &cluster.spec, &cluster.policy);
    (!matches!(step, NextStep::Blocked(_)))
        .then(|| Line::from(vec![title, context.complete(&text).into()]))
}

/// Returns the targets or the scale-up thresholds: `Targets: CPU 60%, response time 250 ms`.
fn limits(policy: &Policy) -> String {
    let (title, limits) = match (policy.targets.is_empty(), policy.scale_up.is_empty()) {
        (false, _) => ("Target", &policy.targets),
        (true, false) => ("Scale-up threshold", &policy.scale_up),
        (true, true) => return "No thresholds are set".to_owned(),
    };
    let name = |metric: Metric| match metric {
        Metric::Cpu => "CPU".to_owned(),
        Metric::ResponseTime => "response time".to_owned(),
        Metric::Requests => "requests per droplet".to_owned(),
        metric => metric.title().to_lowercase().replace("vcpu", "vCPU"),
    };
    let texts: Vec<String> = limits
        .iter()
        .map(|(metric, limit)| format!("{} {}", name(*metric), metric.format(*limit)))
        .collect();
    format!("{title}{}: {}", if texts.len() > 1 { "s" } else { "" }, texts.join(", "))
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
