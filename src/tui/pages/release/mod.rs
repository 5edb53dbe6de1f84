//! A release: its verdict and steps, the responses that it is judged by, the droplets of both
//! versions, and earlier releases.

mod lanes;
mod list;
mod steps;

use jiff::SignedDuration;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};
use ratatui::widgets::{Block, Paragraph};

/// The steps have a row of their own, below a sentence that may need two.
const SENTENCE_ROWS: u16 = 3;

use crate::config::keymap::{KeyAction, KeyContext};
use crate::control::recording::Lane;
use crate::control::scaling::{Deployment, Kind, Outcome};
use crate::control::worker::EventKind;
use crate::model::cluster::{
    DropletId, Member, Metric, Observation, Release, ReleaseFailure, ReleaseKind, ReleaseRecord,
    ReleaseState, Role, Trial, Verdict, Version,
};
use crate::tui::format::{UNKNOWN, clock, fit, fit_name};
use crate::tui::overlays::describe_snapshots;
use crate::tui::view::{Context, Effect, Hint, View};
use crate::tui::widgets::{
    ChartSubject, Charts, PendingRelease, awaits_metrics, draw_notes, final_log_lines, indented,
    note, panel, rows_of, value, wrap,
};
use crate::util::amount::plural;

const VERSION_WIDTH: usize = 18;

/// From this width on, the last releases are beside the droplets.
const WIDE: u16 = 110;

/// The minimum height of the charts, in rows.
const MIN_CHART: u16 = 6;

/// A release has only a few samples, which gain nothing from more rows.
const MAX_CHART: u16 = 14;
const MAX_LOG_LINES: u16 = 10;

const BORDER_ROWS: u16 = 2;

pub struct ReleasePage;

struct VersionState<'a> {
    name: String,
    clones: Vec<&'a Member>,
    /// Whether the base droplet is serving with this version.
    has_base: bool,
}

impl<'a> VersionState<'a> {
    fn new(version: &Version, observation: &'a Observation, context: &Context) -> Self {
        let clones = observation
            .members
            .iter()
            .filter(|member| member.role == Role::Clone)
            .filter(|member| version.is_of(&member.droplet, &context.cluster.spec) == Some(true))
            .collect();
        let has_base = observation.base_image() == Some(version.image)
            && observation.base_member().is_some_and(Member::serves);
        Self { name: observation.version_name(version), clones, has_base }
    }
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
        let observation = context.cluster.observation()?;
        let release = observation.release.as_ref()?;
        let record = observation.release_record()?;
        let (new_version, old_version) = match release.state {
            ReleaseState::Accepted => (&release.in_use, &release.other),
            ReleaseState::Trial | ReleaseState::Rejected => (&release.other, &release.in_use),
        };

        let mut old = VersionState::new(old_version, observation, &context);
        let mut new = VersionState::new(new_version, observation, &context);
        // If both versions have the same snapshot, the base droplet counts as the old one.
        if old_version.image == new_version.image {
            new.has_base = false;
        }
        // Only their age tells the clones of a renewal apart.
        if let Some(renewal) = observation.renewal() {
            old.clones.retain(|clone| clone.droplet.created_at < renewal.at);
            new.clones.retain(|clone| clone.droplet.created_at >= renewal.at);
        }
        Some(Self { context, observation, release, record, old, new })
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
        let name = match self.record.kind {
            ReleaseKind::Undo | ReleaseKind::Cancel => "rollback",
            ReleaseKind::Release | ReleaseKind::Repair => "release",
        };
        Charts::new(&self.context).marking(Some([self.record.at, end]), name)
    }

    /// Draws what the verdict judges: the responses, or without them the CPU of both versions.
    fn draw_charts(&self, frame: &mut Frame, area: Rect) {
        let charts = self.charts();
        let canary = self.observation.trial.as_ref();
        let has_responses = draw_responses(frame, area, &self.context, charts, canary);
        if has_responses {
            return;
        }

        let places = Layout::horizontal([Constraint::Fill(1); 3]).split(area);
        charts.draw(frame, places[0], ChartSubject::Droplets);
        for (version, place) in [&self.old, &self.new].into_iter().zip(&places[1..]) {
            charts.mean(
                frame,
                *place,
                Metric::Cpu,
                (&format!("CPU of {}", version.name), &version.clones),
            );
        }
    }

    /// Returns a row for each version, while clones of both serve.
    fn versions(&self, width: u16) -> Option<EvidencePanel> {
        let theme = self.context.theme();
        let lines = vec![
            self.version_row(&self.old, theme.text, width)?,
            self.version_row(&self.new, theme.capacity, width)?,
        ];
        // The counts include the base droplet, but the means do not.
        let note = "averages of the clones".to_owned();
        Some(EvidencePanel { title: "Versions".to_owned(), note, lines })
    }

    fn version_row(
        &self,
        version: &VersionState,
        style: Style,
        width: u16,
    ) -> Option<Line<'static>> {
        let clones: Vec<&Member> =
            version.clones.iter().copied().filter(|clone| clone.serves()).collect();
        if clones.is_empty() {
            return None;
        }

        let version_count = if version.has_base { clones.len() + 1 } else { clones.len() };
        let serving_count = self.observation.serving().count().max(1);
        let percent = 100.0 * version_count as f64 / serving_count as f64;

        let name = format!("{:<VERSION_WIDTH$} ", fit_name(&version.name, VERSION_WIDTH));
        let traffic = format!("{:<11}{percent:>3.0}% of traffic", plural(version_count, "droplet"));
        let mut line = Line::from(vec![Span::styled(name, style), traffic.into()]);

        for (metric, label) in
            [(Metric::Cpu, "CPU"), (Metric::Memory, "memory"), (Metric::Load, "load")]
        {
            let mean =
                value::mean(&clones, metric).map_or(UNKNOWN.to_owned(), |mean| metric.format(mean));
            let label = Span::styled(format!("  {label} "), self.context.theme().label);
            let mean = Span::raw(format!("{mean:>4}"));
            // A figure that is cut off would read as another one.
            if line.width() + label.width() + mean.width() > width.into() {
                break;
            }
            line.spans.extend([label, mean]);
        }
        Some(line)
    }

    /// Returns at most this many of the final log lines of a clone of the new version.
    fn final_logs(&self, rows: u16) -> Option<EvidencePanel> {
        if self.release.state == ReleaseState::Accepted {
            return None;
        }
        let replay = &self.context.recorded?.replay;
        let (logs, lane) = replay
            .final_logs
            .iter()
            .filter_map(|logs| Some((logs, replay.lane(DropletId(logs.droplet))?)))
            .rfind(|(_, lane)| self.is_of_new_version(lane))?;

        // The logs of an earlier attempt say nothing about the current canary.
        if self.release.state == ReleaseState::Trial && logs.at < self.record.at.as_second() {
            return None;
        }

        let note = match lane.gone_by {
            Some(at) => format!("deleted at {}", clock(at, &self.context.options.zone)),
            None => String::new(),
        };
        let lines = final_log_lines(logs, rows.into(), &self.context);
        Some(EvidencePanel { title: format!("Final logs of {}", logs.name), note, lines })
    }

    /// Returns the last error of a step, unless the verdict says more.
    fn failed_step(&self, width: u16) -> Option<EvidencePanel> {
        let context = &self.context;
        let matters = match self.failure() {
            Some(failure) => *failure == ReleaseFailure::NotStarted,
            None => self.is_running(),
        };
        if !matters {
            return None;
        }

        let newest_first = context.cluster.events.iter().rev();
        for event in newest_first.take_while(|event| event.at >= self.record.at) {
            if let EventKind::OperationEnded { kind, outcome, .. } = &event.kind
                && let Outcome::Failed(text) = outcome
                && kind.is_of_release()
            {
                return Some(EvidencePanel {
                    title: "Last failure".to_owned(),
                    note: clock(event.at, &context.options.zone),
                    lines: wrap(
                        &context.highlight(context.sentence(&context.complete(text))),
                        width,
                    ),
                });
            }
        }
        None
    }

    fn best_evidence(&self, page: Rect) -> Option<EvidencePanel> {
        if let Some(logs) = self.final_logs((page.height / 4).min(MAX_LOG_LINES)) {
            return Some(logs);
        }
        let width = indented(page).width.saturating_sub(2);
        if let Some(failure) = self.failed_step(width) {
            return Some(failure);
        }
        self.versions(width)
    }

    fn headline(&self) -> [Line<'static>; 2] {
        [Line::from(vec![self.title(), "  ".into(), self.sentence()]), self.steps()]
    }

    fn draw(&self, frame: &mut Frame, area: Rect) {
        let evidence = self.best_evidence(area);
        let lanes = self.lanes();
        let releases = self.releases();

        let releases_width = if area.width >= WIDE { area.width / 2 } else { area.width };
        let room = self.releases_panel().inner(Rect { width: releases_width, ..area });
        let release_rows = rows_of(&fit_lines(releases.clone(), room));
        let areas = Areas::new(area, evidence.as_ref(), rows_of(&lanes), release_rows);

        self.draw_charts(frame, areas.charts);
        self.draw_lanes(frame, areas.lanes, &lanes);
        self.draw_releases(frame, areas.releases, releases);
        if let Some(evidence) = evidence {
            self.draw_evidence(frame, areas.evidence, evidence);
        }
    }

    fn releases_panel(&self) -> Block<'static> {
        panel(self.context.theme(), "Releases".bold())
    }

    fn draw_releases(&self, frame: &mut Frame, area: Rect, releases: Vec<Line<'static>>) {
        let block = self.releases_panel();
        let lines = fit_lines(releases, block.inner(area));
        frame.render_widget(Paragraph::new(lines).block(block), area);
    }

    fn draw_evidence(&self, frame: &mut Frame, area: Rect, evidence: EvidencePanel) {
        let theme = self.context.theme();
        let block = panel(theme, evidence.title.bold())
            .title(note(Span::styled(evidence.note, theme.label)));
        frame.render_widget(Paragraph::new(evidence.lines).block(block), area);
    }
}

/// The panel at the bottom, with what helps most to judge the new version.
struct EvidencePanel {
    title: String,
    note: String,
    lines: Vec<Line<'static>>,
}

/// Where the parts of the page are drawn.
struct Areas {
    charts: Rect,
    lanes: Rect,
    releases: Rect,
    evidence: Rect,
}

impl Areas {
    /// The charts and the evidence get their rows first. The lists share the rest, and end with
    /// their content.
    fn new(
        page: Rect,
        shown_evidence: Option<&EvidencePanel>,
        lane_count: u16,
        release_count: u16,
    ) -> Self {
        let chart_rows = chart_rows(page);
        let max_evidence_rows = page.height / 3 + 1;
        let evidence_rows = match shown_evidence {
            Some(EvidencePanel { lines, .. }) => {
                (rows_of(lines) + BORDER_ROWS).min(max_evidence_rows)
            }
            None => 0,
        };
        let [lane_rows, release_rows] =
            [lane_count, release_count].map(|count| count.saturating_add(BORDER_ROWS));
        let wanted_rows = if page.width >= WIDE {
            lane_rows.max(release_rows)
        } else {
            lane_rows.saturating_add(release_rows)
        };
        let list_rows = wanted_rows.min(page.height.saturating_sub(chart_rows + evidence_rows));

        let heights = [chart_rows, list_rows, evidence_rows];
        let [charts, lists, evidence] =
            Layout::vertical(heights.map(Constraint::Length)).areas(page);
        let [lanes, releases] = if page.width >= WIDE {
            Layout::horizontal([Constraint::Fill(1); 2]).areas(lists)
        } else {
            let releases =
                Constraint::Length(rows_for_releases(list_rows, lane_count, release_count));
            Layout::vertical([Constraint::Fill(1), releases]).areas(lists)
        };
        Self { charts, lanes, releases, evidence }
    }
}

/// Returns the height of the charts, which depends on nothing but the terminal.
fn chart_rows(page: Rect) -> u16 {
    if page.height < 2 * MIN_CHART {
        return 0;
    }
    (page.height * 2 / 5 - 1).clamp(MIN_CHART, MAX_CHART)
}

/// In a small terminal, earlier releases get no rows, because the droplets matter more.
fn rows_for_releases(list_rows: u16, lane_count: u16, release_count: u16) -> u16 {
    const THREE_LANES: u16 = 3 + BORDER_ROWS;
    const ONE_RELEASE: u16 = 1 + BORDER_ROWS;

    if list_rows < THREE_LANES.min(lane_count.saturating_add(BORDER_ROWS)) + ONE_RELEASE {
        return 0;
    }
    let spare_rows = list_rows.saturating_sub(lane_count.saturating_add(BORDER_ROWS));
    release_count.saturating_add(BORDER_ROWS).min(spare_rows).max(ONE_RELEASE)
}

/// Shortens lines that end with a result and a machine. The machine is dropped first. Then the
/// result is wrapped, or cut if rows are scarce.
fn fit_lines(lines: Vec<Line<'static>>, area: Rect) -> Vec<Line<'static>> {
    let mut spare_rows = area.height.saturating_sub(rows_of(&lines));
    let mut fitted = Vec::new();
    for line in lines {
        if line.width() <= area.width.into() {
            fitted.push(line);
        } else if let [prefix @ .., result, _machine] = line.spans.as_slice() {
            let rows = fit_result(prefix, result, area.width, spare_rows);
            let extra_rows = rows_of(&rows) - 1;
            spare_rows -= extra_rows;
            fitted.extend(rows);
        }
    }
    fitted
}

/// Wraps a result to the right of its prefix, or cuts it if that takes too many extra rows.
fn fit_result(
    prefix: &[Span<'static>],
    result: &Span<'static>,
    width: u16,
    max_extra_rows: u16,
) -> Vec<Line<'static>> {
    let prefix_width: usize = prefix.iter().map(Span::width).sum();
    let result_width = width.saturating_sub(u16::try_from(prefix_width).unwrap_or(0));

    let wrapped = wrap(&Line::from(result.clone()), result_width);
    let extra_rows = rows_of(&wrapped) - 1;
    if extra_rows > max_extra_rows {
        let cut = Span::styled(fit(&result.content, result_width.into()), result.style);
        return vec![Line::from([prefix, &[cut]].concat())];
    }

    let indent = [Span::raw(" ".repeat(prefix_width))];
    let mut rows = Vec::new();
    for (index, row) in wrapped.iter().enumerate() {
        let start = if index == 0 { prefix } else { &indent };
        rows.push(Line::from([start, &row.spans].concat()));
    }
    rows
}

fn before_and_since(canary: &Trial, metric: Metric) -> Option<String> {
    let [before, since] = match metric {
        Metric::Errors => [canary.errors_before? * 100.0, canary.errors_since? * 100.0],
        _ => [canary.response_time_before?, canary.response_time_since?],
    };
    Some(format!("{} before, {} since", metric.format(before), metric.format(since)))
}

/// Draws errors and response time. Returns false if the cluster has neither.
fn draw_responses(
    frame: &mut Frame,
    area: Rect,
    context: &Context,
    charts: Charts,
    canary: Option<&Trial>,
) -> bool {
    let is_known = |metric: &Metric| {
        let series = value::series(context.cluster, *metric, None);
        awaits_metrics(context) || series.is_some_and(|series| !series.is_empty())
    };
    let metrics: Vec<Metric> =
        [Metric::Errors, Metric::ResponseTime].into_iter().filter(is_known).collect();
    let places = Layout::horizontal(vec![Constraint::Fill(1); metrics.len()]).split(area);
    for (metric, place) in metrics.iter().zip(places.iter()) {
        let note = canary.and_then(|canary| before_and_since(canary, *metric));
        charts.noting(&note.unwrap_or_default()).metric(frame, *place, *metric, None);
    }
    !metrics.is_empty()
}

impl View for ReleasePage {
    fn hints(&self, context: &Context) -> Vec<Hint> {
        // Neither key would be about the release that another machine is starting.
        if context.cluster.awaited_snapshot().is_none() && PendingRelease::find(context).is_some() {
            return Vec::new();
        }

        let mut hints = vec![KeyAction::NewRelease.hint()];
        let rollback = context.cluster.observation().and_then(Deployment::undo);
        if rollback.is_some() || context.cluster.awaited_snapshot().is_some() {
            hints.push(KeyAction::RollBack.hint());
        }
        hints
    }

    fn handle_key(&mut self, _action: KeyAction, _context: &Context) -> Option<Vec<Effect>> {
        None
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let comparison = Comparison::new(*context);
        let lines = headline(comparison.as_ref(), context);
        // Nothing is known about releases before the first refresh.
        let lines = if context.cluster.observation().is_some() { &lines[..] } else { &[] };
        let rest = draw_notes(frame, area, context, SENTENCE_ROWS, lines);

        match comparison {
            Some(comparison) => comparison.draw(frame, rest),
            None => draw_before_first(frame, rest, context),
        }
    }
}

fn headline(comparison: Option<&Comparison>, context: &Context) -> Vec<Line<'static>> {
    let theme = context.theme();
    if let Some(pending) = PendingRelease::find(context) {
        let mut steps = pending.steps(theme);
        steps.push_span(Span::styled(pending.clock.unwrap_or_default(), theme.label));
        return vec![Span::styled(pending.title, theme.capacity).bold().into(), steps];
    }
    if let Some(comparison) = comparison {
        return comparison.headline().into();
    }

    // The headline says that the first release starts.
    if context.cluster.running().is_some_and(|operation| operation.kind == Kind::Deploy) {
        return Vec::new();
    }

    let key = context.first_key(KeyContext::Page, KeyAction::NewRelease);
    let how = format!(
        "Press {key} to try a snapshot on one new droplet. If it works, it replaces all clones."
    );
    vec!["No version has been released yet.".bold().into(), how.into()]
}

fn snapshot_lines(context: &Context) -> Vec<Line<'static>> {
    let Some(observation) = context.cluster.observation() else { return Vec::new() };
    let mut lines = Vec::new();
    for (image, details) in describe_snapshots(observation) {
        let name = format!("{:<VERSION_WIDTH$}  ", image.name).bold();
        lines.push(Line::from(vec![name, Span::styled(details, context.theme().label)]));
    }
    lines
}

/// Draws what a release would be compared with, and what could be released.
fn draw_before_first(frame: &mut Frame, area: Rect, context: &Context) {
    let [charts, list] =
        Layout::vertical([Constraint::Length(chart_rows(area)), Constraint::Fill(1)]).areas(area);
    let has_charts = draw_responses(frame, charts, context, Charts::new(context), None);
    let list = if has_charts { list } else { charts.union(list) };
    let lines = snapshot_lines(context);
    let height = rows_of(&lines).max(1).saturating_add(BORDER_ROWS).min(list.height);
    frame.render_widget(
        Paragraph::new(lines).block(panel(context.theme(), "Snapshots".bold())),
        Rect { height, ..list },
    );
}
