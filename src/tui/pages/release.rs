//! A release: its steps, what comes next, and the new version beside the old one.

use jiff::SignedDuration;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use ratatui::widgets::{Block, Padding, Paragraph};

use super::events::draw_last_events;
use crate::config::keymap::{KeyAction, KeyContext};
use crate::control::recording::LastWords;
use crate::control::scaling::{CloneProgress, Deployment};
use crate::control::worker::EventKind;
use crate::model::cluster::{
    DropletId, Image, Member, Metric, Observation, Release, ReleaseKind, ReleaseState, Role, elapsed, format_duration,
    plural,
};
use crate::model::release::{
    NextStep, PastRelease, ReleaseProgress, Waiting, is_replaceable, release_batches, release_step_duration,
};
use crate::tui::format::{UNKNOWN, age, fit};
use crate::tui::overlays::describe_snapshots;
use crate::tui::view::{Context, Effect, Hint, View};
use crate::tui::widgets::{ChartSubject, Charts, RunningOperation, indented, last_lines, panel, rows_of, value, wrap};

/// The width of the first column, of the columns for both versions, and of their panel.
const LABEL_WIDTH: usize = 14;
const VERSION_WIDTH: usize = 18;
const TABLE_WIDTH: u16 = 54;

/// From this width on, the last releases are beside the versions.
const WIDE: u16 = 110;

const MIN_HEIGHT_WITH_EVENTS: u16 = 30;

/// The rows of the charts at least.
const MIN_CHART: u16 = 5;

pub struct ReleasePage;

struct VersionState<'a> {
    name: String,
    clones: Vec<&'a Member>,
    /// Whether the base droplet serves it.
    has_base: bool,
}

/// The last release, compared with what was in use before.
struct Comparison<'a> {
    context: Context<'a>,
    observation: &'a Observation,
    release: &'a Release,
    old: VersionState<'a>,
    new: VersionState<'a>,
}

impl<'a> Comparison<'a> {
    fn new(context: Context<'a>) -> Option<Self> {
        let observation = context.cluster.observation.as_deref()?;
        let release = observation.release.as_ref()?;
        let (new, old) = match release.state {
            ReleaseState::Accepted => (&release.in_use, &release.other),
            ReleaseState::Trial | ReleaseState::Rejected => (&release.other, &release.in_use),
        };
        let renewed_at = observation.renewal().map(|record| record.at);
        let state = |version: &crate::model::cluster::Version, is_new: bool| {
            let is_clone = |member: &&Member| {
                let is_of_age = renewed_at.is_none_or(|at| (member.droplet.created_at >= at) == is_new);
                is_of_age
                    && member.role == Role::Clone
                    && version.is_of(&member.droplet, &context.cluster.spec) == Some(true)
            };
            let clones = observation.members.iter().filter(is_clone).collect();
            let is_on_base = observation.base_image() == Some(version.image) && (!is_new || old.image != new.image);
            let has_base = is_on_base && observation.base_member().is_some_and(Member::serves);
            VersionState { name: observation.version_name(version), clones, has_base }
        };
        Some(Self { context, observation, release, old: state(old, false), new: state(new, true) })
    }

    fn is_running(&self) -> bool {
        self.observation.releasing.is_some()
    }

    fn is_repair(&self) -> bool {
        self.observation.release_record().is_some_and(|record| record.kind == ReleaseKind::Repair)
    }

    fn is_renewal(&self) -> bool {
        self.observation.renewal().is_some()
    }

    fn title(&self) -> Span<'static> {
        let theme = self.context.theme();
        let (old, new) = (&self.old.name, &self.new.name);
        let in_use = self.observation.version_name(&self.release.in_use);
        let (text, style) = match (self.release.state, self.is_running()) {
            _ if self.is_repair() => (format!("{in_use} is in use"), theme.ok),
            (ReleaseState::Rejected, _) if self.is_renewal() => ("The renewal has stopped".to_owned(), theme.error),
            (_, true) if self.is_renewal() => (format!("Renewing the clones of {in_use}"), theme.capacity),
            (ReleaseState::Trial, _) => (format!("Trying {new}"), theme.capacity),
            (ReleaseState::Accepted, true) => (format!("Replacing {old} by {new}"), theme.capacity),
            (ReleaseState::Accepted, false) => (format!("{new} is in use"), theme.ok),
            (ReleaseState::Rejected, true) => (format!("Going back to {old}"), theme.error),
            (ReleaseState::Rejected, false) => (format!("{new} was taken back"), theme.error),
        };
        Span::styled(text, style).bold()
    }

    /// Says what happens next, and when the release will be done.
    fn outlook(&self) -> Vec<Line<'static>> {
        let theme = self.context.theme();
        let progress = ReleaseProgress::new(self.observation, &self.context.cluster.spec, &self.context.cluster.policy);
        let next = match (&progress.step, RunningOperation::find(&self.context)) {
            (NextStep::Wait(Waiting::Lock(_)), Some(own)) if own.state.kind.is_of_release() => {
                let step = |clone: &CloneProgress| {
                    Some(format!("{}: {}.", clone.name.as_ref()?, clone.current()?.phase.describe()))
                };
                own.state.clones.iter().find_map(step).unwrap_or_default()
            }
            (NextStep::Wait(Waiting::Lock(_)), Some(other)) => format!("{} first.", other.title),
            _ => self.context.complete(&format!("{}.", progress.text)),
        };
        match progress.step {
            NextStep::Ended => return vec![format!("Result: {next}").into(), progress.serving().into()],
            NextStep::Blocked(_) => return vec![Line::styled(next, theme.error), progress.serving().into()],
            _ if self.is_repair() || self.release.state == ReleaseState::Rejected => {
                return vec![next.into(), progress.serving().into()];
            }
            NextStep::Do(_) | NextStep::Wait(_) => {}
        }
        let (steps, left) = self.steps();
        let spec = &self.context.cluster.spec;
        let preparation = self.context.cluster.observation.as_ref().map(|seen| seen.preparation_time());
        let step = release_step_duration(&spec.timing) + preparation.unwrap_or_default();
        let time = format_duration(step.saturating_mul(left));
        let fallback = if self.is_renewal() {
            "If a new droplet fails, the renewal stops.".to_owned()
        } else if self.release.state == ReleaseState::Trial {
            format!("If it fails, it is removed, and {} stays.", self.old.name)
        } else {
            format!("If a new droplet fails, {} is used again.", self.old.name)
        };
        let time = if left > 0 { format!("about {time} left") } else { String::new() };
        vec![next.into(), steps.spans.into_iter().chain([Span::styled(time, theme.label)]).collect(), fallback.into()]
    }

    /// Returns the steps with the number of droplets in each, and how many are left.
    fn steps(&self) -> (Line<'static>, u32) {
        let theme = self.context.theme();
        let is_counted =
            |member: &&Member| is_replaceable(member, &self.context.cluster.spec) && member.replaces.is_none();
        let (old, new) = (self.old.clones.iter().copied(), self.new.clones.iter().copied());
        let (old, new) = (old.filter(is_counted).count(), new.filter(is_counted).count());
        let total = old + new;
        let is_accepted = self.release.state == ReleaseState::Accepted;
        let (mut spans, mut sum, mut left, mut has_current) = (Vec::new(), 0, 0, false);
        for (index, batch) in release_batches(total).into_iter().enumerate() {
            sum += batch;
            let text = if index == 0 { "trial".to_owned() } else { plural(batch, "droplet") };
            let is_done = is_accepted && (index == 0 || new >= sum.min(total));
            spans.push(if is_done {
                Span::styled(format!("✓ {text}  "), theme.ok)
            } else if has_current {
                Span::styled(format!("○ {text}  "), theme.label)
            } else {
                has_current = true;
                format!("● {text}  ").bold()
            });
            left += u32::from(!is_done);
        }
        (spans.into(), left)
    }

    /// Returns a table with a column for each version.
    fn table(&self) -> Vec<Line<'static>> {
        let theme = self.context.theme();
        let row = |label: &str, [old, new]: [String; 2]| {
            let (old, new) = (fit(&old, VERSION_WIDTH - 2), fit(&new, VERSION_WIDTH - 2));
            let label = Span::styled(format!("{label:<LABEL_WIDTH$}"), theme.label);
            Line::from(vec![label, format!("{old:<VERSION_WIDTH$}").into(), new.bold()])
        };
        let versions = [&self.old, &self.new];
        let serving = self.observation.serving().count().max(1);
        let share = |version: &VersionState| {
            let count = version.clones.iter().filter(|clone| clone.serves()).count() + usize::from(version.has_base);
            format!("{:.0}%", 100.0 * count as f64 / serving as f64)
        };
        let mean = |metric: Metric| {
            versions.map(|version| {
                value::mean(&version.clones, metric).map_or(UNKNOWN.to_owned(), |value| metric.format(value))
            })
        };
        let trial =
            self.observation.trial.as_ref().filter(|trial| trial.errors_before.or(trial.errors_since).is_some());
        let errors = trial.map(|trial| {
            let share = |share: Option<f64>| share.map_or(UNKNOWN.to_owned(), |share| format!("{:.1}%", share * 100.0));
            [format!("{} before", share(trial.errors_before)), format!("{} since", share(trial.errors_since))]
        });
        let mut lines = vec![
            row("", versions.map(|version| version.name.clone())),
            row("Clones", versions.map(|version| version.clones.len().to_string())),
            row("Traffic", versions.map(share)),
        ];
        // There is nothing to compare unless both versions run.
        let metrics = [Metric::Cpu, Metric::Load, Metric::Memory].into_iter();
        let metrics = metrics.filter(|_| versions.iter().all(|version| !version.clones.is_empty()));
        lines.extend(metrics.map(|metric| row(metric.title(), mean(metric))));
        lines.extend(errors.map(|errors| row("Server errors", errors)));
        let times = trial.map(|trial| {
            let time = |time: Option<f64>| time.map_or(UNKNOWN.to_owned(), |time| Metric::ResponseTime.format(time));
            [
                format!("{} before", time(trial.response_time_before)),
                format!("{} since", time(trial.response_time_since)),
            ]
        });
        lines.extend(times.map(|times| row("Response time", times)));
        lines
    }

    /// The last releases from any machine, the newest first.
    fn past(&self) -> Vec<Line<'static>> {
        let theme = self.context.theme();
        let line = |past: &PastRelease| {
            let (PastRelease { record, snapshot, rejection, .. }, result) = (past, past.outcome());
            let when = format!("{:>4} ago  ", age(elapsed(record.at, self.observation.at)));
            let why = record.verdict.as_ref().map(|_| format!(": {}", past.reason())).unwrap_or_default();
            let what = format!("{} {snapshot}, from {}  ", record.kind.word(), record.host);
            let is_bad = record.has_failed() || rejection.is_some();
            let result = if is_bad { Span::styled(result, theme.error) } else { result.bold() };
            Line::from(vec![Span::styled(when, theme.label), what.into(), result, why.into()])
        };
        PastRelease::all(self.observation).iter().rev().map(line).collect()
    }

    /// Draws what the verdict judges: the responses, or without them the CPU of both versions.
    fn draw_charts(&self, frame: &mut Frame, area: Rect) {
        let period = self.observation.release_record().map(|record| {
            let length = record.minutes.map(|minutes| SignedDuration::from_mins(minutes.max(1).into()));
            [record.at, length.and_then(|length| record.at.checked_add(length).ok()).unwrap_or(self.observation.at)]
        });
        let charts = Charts::new(&self.context).marking(period, "release");
        if draw_responses(frame, area, &self.context, charts) {
            return;
        }
        let running: Vec<_> = [&self.old, &self.new].into_iter().filter(|version| !version.clones.is_empty()).collect();
        let places = Layout::horizontal(vec![Constraint::Fill(1); running.len() + 1]).split(area);
        charts.draw(frame, places[0], ChartSubject::Droplets);
        for (version, place) in running.into_iter().zip(&places[1..]) {
            charts.mean(frame, *place, Metric::Cpu, (&format!("CPU of {}", version.name), &version.clones));
        }
    }

    /// Returns the final logs of a clone of the new version.
    fn final_logs(&self) -> Option<&'a LastWords> {
        let replay = &self.context.recorded?.replay;
        let is_new = |words: &&LastWords| {
            replay
                .lane(DropletId(words.droplet))
                .is_some_and(|lane| lane.droplet.version.as_ref() == Some(&self.new.name))
        };
        replay.last_words.iter().rfind(is_new).filter(|_| self.release.state != ReleaseState::Accepted)
    }

    fn draw(&self, frame: &mut Frame, area: Rect) {
        let (theme, is_wide) = (self.context.theme(), area.width >= WIDE);
        let wrapped =
            |lines: Vec<Line<'static>>, width| -> Vec<Line> { lines.iter().flat_map(|it| wrap(it, width)).collect() };
        let mut text = self.outlook();
        text[0].spans.splice(..0, [self.title(), "  ".into()]);
        let (text, table) = (wrapped(text, indented(area).width), self.table());
        let past =
            wrapped(self.past(), (if is_wide { area.width - TABLE_WIDTH } else { area.width }).saturating_sub(4));
        let past_rows = rows_of(&past).min(area.height / 7) + 2;
        let lists = if is_wide { (rows_of(&table) + 2).max(past_rows) } else { rows_of(&table) + past_rows };
        let words = self.final_logs();
        let events = match words {
            Some(_) => area.height.saturating_sub(rows_of(&text) + lists).min(area.height / 3 + 2),
            None if area.height >= MIN_HEIGHT_WITH_EVENTS => area.height / 4,
            None => 0,
        };
        let charts = area.height.saturating_sub(rows_of(&text) + lists + events);
        let heights = [rows_of(&text), if charts >= MIN_CHART { charts } else { 0 }, lists, events];
        let [top, charts, lists, events] = Layout::vertical(heights.map(Constraint::Length)).areas(area);
        frame.render_widget(Paragraph::new(text), indented(top));
        self.draw_charts(frame, charts);
        let (block, [versions, history]) = if is_wide {
            (
                panel(theme, "Versions".bold()),
                Layout::horizontal([Constraint::Length(TABLE_WIDTH), Constraint::Fill(1)]).areas(lists),
            )
        } else {
            (
                Block::new().padding(Padding::horizontal(2)),
                Layout::vertical([Constraint::Length(rows_of(&table)), Constraint::Fill(1)]).areas(lists),
            )
        };
        frame.render_widget(Paragraph::new(table).block(block), versions);
        frame.render_widget(Paragraph::new(past).block(panel(theme, "Releases".bold())), history);
        if let Some(words) = words {
            let block = panel(theme, format!("Last lines of {}", words.name).bold());
            let lines = last_lines(words, block.inner(events).height.into(), &self.context);
            return frame.render_widget(Paragraph::new(lines).block(block), events);
        }
        draw_last_events(frame, events, &self.context, |event| match &event.kind {
            EventKind::OperationEnded { kind, .. } | EventKind::OperationRefused { kind, .. } => kind.is_of_release(),
            _ => false,
        });
    }
}

/// Draws errors and response time. Returns false if the cluster has neither.
fn draw_responses(frame: &mut Frame, area: Rect, context: &Context, charts: Charts) -> bool {
    let is_known = |metric: &Metric| value::series(context.cluster, *metric, None).is_some_and(|it| !it.is_empty());
    let metrics: Vec<Metric> = [Metric::Errors, Metric::ResponseTime].into_iter().filter(is_known).collect();
    for (metric, place) in
        metrics.iter().zip(Layout::horizontal(vec![Constraint::Fill(1); metrics.len()]).split(area).iter())
    {
        charts.metric(frame, *place, *metric, None);
    }
    !metrics.is_empty()
}

impl View for ReleasePage {
    fn hints(&self, context: &Context) -> Vec<Hint> {
        let can_undo = context.cluster.observation.as_deref().and_then(Deployment::undo).is_some();
        let take_back =
            (can_undo || context.cluster.awaited_snapshot().is_some()).then_some((KeyAction::TakeBack, "take back"));
        [(KeyAction::NewRelease, "new release")].into_iter().chain(take_back).collect()
    }

    fn handle_key(&mut self, _action: KeyAction, _context: &Context) -> Option<Vec<Effect>> {
        None
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let snapshot = context.cluster.awaited_snapshot();
        let [top, area] =
            Layout::vertical([Constraint::Length(snapshot.is_some().into()), Constraint::Fill(1)]).areas(area);
        frame.render_widget(
            Line::styled(format!(" Taking snapshot {}", snapshot.unwrap_or_default()), context.theme().capacity),
            top,
        );
        if let Some(comparison) = Comparison::new(*context) {
            return comparison.draw(frame, area);
        }
        draw_before_first(frame, area, context);
    }
}

/// Draws what a release would be compared with, and what could be released.
fn draw_before_first(frame: &mut Frame, area: Rect, context: &Context) {
    let key = context.key(KeyContext::Page, KeyAction::NewRelease);
    let how = format!("Press {key} to try a snapshot on one new droplet. If it works, it replaces all clones.");
    let lines = ["No version has been released yet.".bold().into(), how.into()];
    let lines: Vec<Line> = lines.iter().flat_map(|line| wrap(line, indented(area).width)).collect();
    let line = |(image, details): (&Image, String)| {
        Line::from(vec![
            format!("{:<VERSION_WIDTH$}  ", image.name).bold(),
            Span::styled(details, context.theme().label),
        ])
    };
    let snapshots: Vec<Line> =
        context.cluster.observation.iter().flat_map(|seen| describe_snapshots(seen)).map(line).collect();
    let heights = [Constraint::Length(rows_of(&lines)), Constraint::Length(area.height / 2), Constraint::Fill(1)];
    let [text, charts, list] = Layout::vertical(heights).areas(area);
    frame.render_widget(Paragraph::new(lines), indented(text));
    let list = if draw_responses(frame, charts, context, Charts::new(context)) { list } else { charts.union(list) };
    frame.render_widget(Paragraph::new(snapshots).block(panel(context.theme(), "Snapshots".bold())), list);
}
