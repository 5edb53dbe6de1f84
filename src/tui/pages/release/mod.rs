//! A release: its verdict and steps, the responses that it is judged by, the droplets of both
//! versions, and earlier releases.

mod lanes;
mod list;
mod steps;

use jiff::{SignedDuration, Timestamp};
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use ratatui::widgets::Paragraph;
use steps::{Progress, first_steps};

use crate::config::keymap::{KeyAction, KeyContext};
use crate::control::recording::{Lane, LastWords};
use crate::control::scaling::{Deployment, Outcome};
use crate::control::worker::EventKind;
use crate::model::cluster::{
    DropletId, Image, Member, Metric, Observation, Release, ReleaseFailure, ReleaseRecord,
    ReleaseState, Role, Trial, Verdict, plural,
};
use crate::tui::format::{UNKNOWN, clock, fit, fit_name};
use crate::tui::overlays::describe_snapshots;
use crate::tui::view::{Context, Effect, Hint, View};
use crate::tui::widgets::{
    ChartSubject, Charts, indented, last_lines, note, panel, rows_of, value, wrap,
};

const VERSION_WIDTH: usize = 18;

/// From this width on, the last releases are beside the droplets.
const WIDE: u16 = 110;

/// The rows of the charts at least.
const MIN_CHART: u16 = 6;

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
    record: ReleaseRecord,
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
                let is_of_age =
                    renewed_at.is_none_or(|at| (member.droplet.created_at >= at) == is_new);
                is_of_age
                    && member.role == Role::Clone
                    && version.is_of(&member.droplet, &context.cluster.spec) == Some(true)
            };
            let clones = observation.members.iter().filter(is_clone).collect();
            let is_on_base = observation.base_image() == Some(version.image)
                && (!is_new || old.image != new.image);
            let has_base = is_on_base && observation.base_member().is_some_and(Member::serves);
            VersionState { name: observation.version_name(version), clones, has_base }
        };
        let record = observation.release_record()?;
        Some(Self {
            context,
            observation,
            release,
            record,
            old: state(old, false),
            new: state(new, true),
        })
    }

    fn is_running(&self) -> bool {
        self.observation.releasing.is_some()
    }

    fn is_renewal(&self) -> bool {
        self.observation.renewal().is_some()
    }

    fn failure(&self) -> Option<&ReleaseFailure> {
        if let Some(Verdict::Fails(why)) = &self.record.verdict { Some(why) } else { None }
    }

    fn is_of_new_version(&self, lane: &Lane) -> bool {
        let version = if self.release.state == ReleaseState::Accepted {
            &self.release.in_use
        } else {
            &self.release.other
        };
        // Only their age tells the droplets of a renewal or a resize apart.
        let is_same_image = self.release.in_use.image == self.release.other.image;
        lane.droplet.version == Some(self.observation.image_name(version.image))
            && (!is_same_image || lane.droplet.created_at >= self.record.at.as_second())
    }

    fn charts(&self) -> Charts<'_> {
        let length =
            self.record.minutes.map(|minutes| SignedDuration::from_mins(minutes.max(1).into()));
        let end = length
            .and_then(|length| self.record.at.checked_add(length).ok())
            .unwrap_or(self.observation.at);
        Charts::new(&self.context).marking(Some([self.record.at, end]), "release")
    }

    /// Draws what the verdict judges: the responses, or without them the CPU of both versions.
    fn draw_charts(&self, frame: &mut Frame, area: Rect) {
        let charts = self.charts();
        if draw_responses(frame, area, &self.context, charts, self.observation.trial.as_ref()) {
            return;
        }
        let running: Vec<_> = [&self.old, &self.new]
            .into_iter()
            .filter(|version| !version.clones.is_empty())
            .collect();
        let places = Layout::horizontal(vec![Constraint::Fill(1); running.len() + 1]).split(area);
        charts.draw(frame, places[0], ChartSubject::Droplets);
        for (version, place) in running.into_iter().zip(&places[1..]) {
            charts.mean(
                frame,
                *place,
                Metric::Cpu,
                (&format!("CPU of {}", version.name), &version.clones),
            );
        }
    }

    /// Returns a row for each version, while clones of both serve.
    fn versions(&self) -> Option<Evidence> {
        let (theme, serving) = (self.context.theme(), self.observation.serving().count().max(1));
        let row = |(version, style): (&VersionState, _)| {
            let clones: Vec<&Member> =
                version.clones.iter().copied().filter(|clone| clone.serves()).collect();
            let share =
                100.0 * (clones.len() + usize::from(version.has_base)) as f64 / serving as f64;
            let name = Span::styled(
                format!("{:<VERSION_WIDTH$} ", fit_name(&version.name, VERSION_WIDTH)),
                style,
            );
            let traffic = format!("{:<10} {share:>3.0}% of traffic", plural(clones.len(), "clone"));
            let means = [(Metric::Cpu, "CPU"), (Metric::Memory, "memory"), (Metric::Load, "load")]
                .map(|(metric, name)| {
                    let mean = value::mean(&clones, metric)
                        .map_or(UNKNOWN.to_owned(), |mean| metric.format(mean));
                    [Span::styled(format!("  {name} "), theme.label), format!("{mean:>4}").into()]
                });
            (!clones.is_empty()).then(|| {
                [name, traffic.into()].into_iter().chain(means.into_iter().flatten()).collect()
            })
        };
        let lines: Option<Vec<Line>> =
            [(&self.old, theme.text), (&self.new, theme.capacity)].into_iter().map(row).collect();
        Some(Evidence { title: "Versions".to_owned(), note: String::new(), lines: lines? })
    }

    /// Returns at most this many of the final log lines of a clone of the new version.
    fn final_logs(&self, rows: u16) -> Option<Evidence> {
        let replay =
            &self.context.recorded.filter(|_| self.release.state != ReleaseState::Accepted)?.replay;
        let lane = |words: &LastWords| {
            replay.lane(DropletId(words.droplet)).filter(|lane| self.is_of_new_version(lane))
        };
        let (words, lane) =
            replay.last_words.iter().rev().find_map(|words| Some((words, lane(words)?)))?;
        // Those of an earlier attempt say nothing about this one.
        let is_earlier =
            self.release.state == ReleaseState::Trial && words.at < self.record.at.as_second();
        let deleted =
            |at: Timestamp| format!("deleted at {}", clock(at, &self.context.options.zone));
        (!is_earlier).then(|| Evidence {
            title: format!("Final logs of {}", words.name),
            note: lane.gone_by.map(deleted).unwrap_or_default(),
            lines: last_lines(words, rows.into(), &self.context),
        })
    }

    /// Returns the last error of a step, unless the verdict says more.
    fn failed_step(&self, width: u16) -> Option<Evidence> {
        let matters = self
            .failure()
            .map_or(self.is_running(), |failure| *failure == ReleaseFailure::NotStarted);
        let events = self
            .context
            .cluster
            .events
            .iter()
            .rev()
            .take_while(|event| matters && event.at >= self.record.at);
        let mut failures = events.filter_map(|event| match &event.kind {
            EventKind::OperationEnded { kind, outcome: Outcome::Failed(text), .. }
                if kind.is_of_release() =>
            {
                Some((event.at, text))
            }
            _ => None,
        });
        let (at, text) = failures.next()?;
        let lines = wrap(&Line::from(self.context.complete(&self.context.sentence(text))), width);
        Some(Evidence {
            title: "Last failure".to_owned(),
            note: clock(at, &self.context.options.zone),
            lines,
        })
    }

    fn draw(&self, frame: &mut Frame, area: Rect) {
        let (theme, width, is_wide) =
            (self.context.theme(), indented(area).width, area.width >= WIDE);
        let mut text = wrap(&Line::from(vec![self.title(), "  ".into(), self.sentence()]), width);
        text.push(self.steps());
        let evidence = self
            .final_logs(area.height / 4)
            .or_else(|| self.failed_step(width.saturating_sub(2)))
            .or_else(|| self.versions());
        let evidence_rows =
            evidence.as_ref().map_or(0, |it| (rows_of(&it.lines) + 2).min(area.height / 3 + 1));
        let (lanes, releases) = (self.lanes(), self.releases());
        let room = area.height.saturating_sub(rows_of(&text) + evidence_rows);
        let [chart_rows, lane_rows, release_rows] =
            share_rows(room, [rows_of(&lanes), rows_of(&releases)], is_wide);
        let heights = [rows_of(&text), chart_rows, lane_rows + release_rows, evidence_rows];
        let [top, charts, lists, bottom] =
            Layout::vertical(heights.map(Constraint::Length)).areas(area);
        let [droplets, list] = if is_wide {
            Layout::horizontal([Constraint::Fill(1); 2]).areas(lists)
        } else {
            Layout::vertical([lane_rows, release_rows].map(Constraint::Length)).areas(lists)
        };
        frame.render_widget(Paragraph::new(text), indented(top));
        self.draw_charts(frame, charts);
        self.draw_lanes(frame, droplets, &lanes);
        let block = panel(theme, "Releases".bold());
        frame.render_widget(
            Paragraph::new(fit_lines(releases, block.inner(list))).block(block),
            list,
        );
        if let Some(Evidence { title, note: text, lines }) = evidence {
            let block = panel(theme, title.bold()).title(note(Span::styled(text, theme.label)));
            frame.render_widget(Paragraph::new(lines).block(block), bottom);
        }
    }
}

/// The panel at the bottom, with what helps most to judge the new version.
struct Evidence {
    title: String,
    note: String,
    lines: Vec<Line<'static>>,
}

/// Divides rows among the charts, the droplets and the releases. If these are side by side, the
/// releases need none of their own.
fn share_rows(room: u16, [lanes, releases]: [u16; 2], is_wide: bool) -> [u16; 3] {
    let (lanes, releases) = if is_wide {
        (lanes.max(releases + 1), 0)
    } else {
        (lanes, releases.min(room / 8).max(1) + 2)
    };
    // In a small terminal, the droplets matter more than earlier releases.
    let releases = if room >= MIN_CHART + releases + 5 { releases } else { 0 };
    let rest = room - releases;
    let most = if rest >= MIN_CHART + 3 { (rest * 3 / 5).min(rest - MIN_CHART) } else { rest };
    let lanes = lanes.saturating_add(2).min(most);
    [if rest - lanes >= MIN_CHART { rest - lanes } else { 0 }, lanes, releases]
}

/// Shortens lines that end with a result and a machine. The machine goes first. Then the result is
/// wrapped, or cut if rows are scarce.
fn fit_lines(lines: Vec<Line<'static>>, area: Rect) -> Vec<Line<'static>> {
    let mut spare = area.height.saturating_sub(rows_of(&lines));
    let mut fitted = Vec::new();
    for mut line in lines {
        if line.width() <= area.width.into() {
            fitted.push(line);
            continue;
        }
        line.spans.pop();
        let Some(text) = line.spans.pop() else { continue };
        let (indent, room) =
            (line.width(), area.width.saturating_sub(u16::try_from(line.width()).unwrap_or(0)));
        let mut rows = wrap(&Line::from(text.clone()), room);
        match spare.checked_sub(rows_of(&rows) - 1) {
            Some(left) => spare = left,
            None => rows = vec![Span::styled(fit(&text.content, room.into()), text.style).into()],
        }
        let starts = [line].into_iter().chain(std::iter::repeat(" ".repeat(indent).into()));
        fitted.extend(
            starts
                .zip(rows)
                .map(|(start, row)| start.spans.into_iter().chain(row.spans).collect::<Line>()),
        );
    }
    fitted
}

/// Draws errors and response time. Returns false if the cluster has neither.
fn draw_responses(
    frame: &mut Frame,
    area: Rect,
    context: &Context,
    charts: Charts,
    trial: Option<&Trial>,
) -> bool {
    let is_known = |metric: &Metric| {
        value::series(context.cluster, *metric, None).is_some_and(|it| !it.is_empty())
    };
    let metrics: Vec<Metric> =
        [Metric::Errors, Metric::ResponseTime].into_iter().filter(is_known).collect();
    let places = Layout::horizontal(vec![Constraint::Fill(1); metrics.len()]).split(area);
    for (metric, place) in metrics.iter().zip(places.iter()) {
        let values = trial.and_then(|trial| match metric {
            Metric::Errors => Some([trial.errors_before? * 100.0, trial.errors_since? * 100.0]),
            _ => Some([trial.response_time_before?, trial.response_time_since?]),
        });
        let note = values.map(|[before, since]| {
            format!("{} before, {} since", metric.format(before), metric.format(since))
        });
        charts.noting(&note.unwrap_or_default()).metric(frame, *place, *metric, None);
    }
    !metrics.is_empty()
}

impl View for ReleasePage {
    fn hints(&self, context: &Context) -> Vec<Hint> {
        let can_undo = context.cluster.observation.as_deref().and_then(Deployment::undo).is_some();
        let take_back = (can_undo || context.cluster.awaited_snapshot().is_some())
            .then_some((KeyAction::TakeBack, "roll back"));
        [(KeyAction::NewRelease, "new release")].into_iter().chain(take_back).collect()
    }

    fn handle_key(&mut self, _action: KeyAction, _context: &Context) -> Option<Vec<Effect>> {
        None
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let taking = context.cluster.awaited_snapshot().map(|name| {
            let title =
                Span::styled(format!("Taking snapshot {name}  "), context.theme().capacity).bold();
            [title]
                .into_iter()
                .chain(first_steps(context.theme(), 0, Progress::Running))
                .collect::<Line>()
        });
        let [top, area] =
            Layout::vertical([Constraint::Length(taking.is_some().into()), Constraint::Fill(1)])
                .areas(area);
        frame.render_widget(taking.unwrap_or_default(), indented(top));
        if let Some(comparison) = Comparison::new(*context) {
            return comparison.draw(frame, area);
        }
        draw_before_first(frame, area, context);
    }
}

/// Draws what a release would be compared with, and what could be released.
fn draw_before_first(frame: &mut Frame, area: Rect, context: &Context) {
    let key = context.key(KeyContext::Page, KeyAction::NewRelease);
    let how = format!(
        "Press {key} to try a snapshot on one new droplet. If it works, it replaces all clones."
    );
    let lines = ["No version has been released yet.".bold().into(), how.into()];
    let lines: Vec<Line> = lines.iter().flat_map(|line| wrap(line, indented(area).width)).collect();
    let line = |(image, details): (&Image, String)| {
        Line::from(vec![
            format!("{:<VERSION_WIDTH$}  ", image.name).bold(),
            Span::styled(details, context.theme().label),
        ])
    };
    let snapshots: Vec<Line> = context
        .cluster
        .observation
        .iter()
        .flat_map(|seen| describe_snapshots(seen))
        .map(line)
        .collect();
    let heights = [
        Constraint::Length(rows_of(&lines)),
        Constraint::Length(area.height / 2),
        Constraint::Fill(1),
    ];
    let [text, charts, list] = Layout::vertical(heights).areas(area);
    frame.render_widget(Paragraph::new(lines), indented(text));
    let list = if draw_responses(frame, charts, context, Charts::new(context), None) {
        list
    } else {
        charts.union(list)
    };
    frame.render_widget(
        Paragraph::new(snapshots).block(panel(context.theme(), "Snapshots".bold())),
        list,
    );
}
