//! The logs of all droplets or of one, as they arrive or up to a moment in the past, below
//! their summary.

mod buffer;
mod panels;
mod rows;
mod tables;
mod tail;

use std::collections::BTreeMap;
use std::time::Duration;

use buffer::{LineFilter, LogBuffer, MAX_LINES};
use jiff::{SignedDuration, Timestamp};
use panels::Panels;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use ratatui::widgets::Paragraph;
use rows::{LogColumns, caveat_lines};
use serde_json::json;
pub use tail::LogTail;

use crate::config::keymap::{KeyAction, KeyContext, KeyOperation};
use crate::control::recording::RecordedCause;
use crate::io::logs::{Caveat, Digest, LogEnd, LogLine, LogQuery, ParsedBatch};
use crate::model::cluster::{DropletId, LogSource, Member, Observation, elapsed};
use crate::model::log_summary::{Expected, RowKey, Summary, Suspect, Tally};
use crate::tui::export::Records;
use crate::tui::feeds::log_feed::LogRequest;
use crate::tui::format::{clock, date, fit};
use crate::tui::headline::LogFinding;
use crate::tui::overlays::{Filter, List, ListEntry, show_log_line};
use crate::tui::status::figures::Figures;
use crate::tui::view::{Context, Effect, Hint, LogScope, Target, View};
use crate::tui::widgets::{RowSelection, draw_placeholder, heading, indented, shorten, wrap};
use crate::util::amount::plural;

/// How far the page goes back. The API reports a problem minutes after its cause.
const PAST: Duration = Duration::from_secs(600);

/// How far the logs continue past the moment that the user has chosen.
const AFTER_MOMENT: Duration = Duration::from_secs(5);

/// How far a key moves the moment.
const STEP: SignedDuration = SignedDuration::from_mins(1);

/// What the summary covers. In the demo, everything happens much faster.
const PERIOD: Duration = Duration::from_secs(300);
const DEMO_PERIOD: Duration = Duration::from_secs(20);

/// The lines of the last moments are still on their way, so counting those would lower the rates.
const ARRIVAL_TIME: Duration = Duration::from_secs(1);

/// The lines of a droplet that has answered are sorted and counted within this time.
const SILENT_AFTER: Duration = Duration::from_secs(3);

/// The most lines from the past, of all droplets together.
const MAX_SUMMARISED_LINES: usize = 100_000;

/// The most room for the name of a row in the title.
const MAX_SUBJECT_WIDTH: usize = 30;

/// What was counted when the page was frozen, so that narrowing it later shows the same period.
struct FrozenTally {
    tally: Tally,
    until: Timestamp,
    expected: Expected,
}

#[derive(Default)]
pub struct LogsPage {
    scope: LogScope,
    buffer: LogBuffer,
    digest: Digest,
    frozen: Option<FrozenTally>,
    panels: Panels,
    /// Whether the lines have the whole page.
    is_enlarged: bool,
    columns: LogColumns,
    /// The number of droplets that have not answered. `None` before the first batch.
    pending: Option<usize>,
    /// Since when all droplets have answered.
    answered_at: Option<Timestamp>,
    /// While the page is paused, the index of the selected line among the matching ones.
    selection: Option<RowSelection>,
    /// What the last summary of the present adds to the recording.
    cause: Option<RecordedCause>,
}

impl LogsPage {
    /// Returns an empty page, and the logs that it needs.
    pub fn open(scope: LogScope, context: &Context) -> (Self, LogRequest) {
        let source = context.cluster.spec.logs.clone();
        // A named file is read by its number of lines, even if all of them are old.
        let max_past_lines =
            if matches!(source, LogSource::Files(_)) { MAX_LINES } else { MAX_SUMMARISED_LINES };
        let past = if context.state.demo { DEMO_PERIOD + ARRIVAL_TIME } else { PAST };
        let query = LogQuery {
            source,
            since: scope.moment.unwrap_or(context.now).checked_sub(past).unwrap_or_default(),
            end: match scope.moment {
                Some(at) => LogEnd::At(at.checked_add(AFTER_MOMENT).unwrap_or(at)),
                None => LogEnd::Never,
            },
            grep: String::new(),
            max_past_lines,
        };
        (
            Self { scope, ..Self::default() },
            LogRequest { cluster: context.settings.cluster, droplet: scope.droplet, query },
        )
    }

    /// Returns the request for the panel of one droplet.
    pub fn tail_request(droplet: DropletId, context: &Context) -> LogRequest {
        let (_, request) =
            Self::open(LogScope { droplet: Some(droplet), ..LogScope::default() }, context);
        LogRequest {
            query: LogQuery { max_past_lines: tail::TAIL_LINES, ..request.query },
            ..request
        }
    }

    fn apply_filter(&mut self, context: &Context) {
        let summary = &self.panels.summary;
        let rows = self.panels.chosen_keys();
        let is_hanging = summary.suspect.as_ref().is_some_and(Suspect::is_hanging);
        let filter = LineFilter {
            text: context.filter.trim().to_lowercase(),
            has_only_errors: self.scope.has_only_errors,
            shows_unanswered: self.scope.has_only_errors && is_hanging,
            other_paths: summary.paths_inside(&rows),
            rows,
        };
        let has_changed = self.buffer.set_filter(filter);
        if has_changed && self.selection.is_some() {
            // The selected index means another line now, so the pause restarts at the last line.
            self.selection = None;
            self.pause();
        }
    }

    fn refresh_summary(&mut self, context: &Context) {
        if self.pending == Some(0) {
            self.answered_at.get_or_insert(context.now);
        } else {
            self.answered_at = None;
        }

        let length = if context.state.demo { DEMO_PERIOD } else { PERIOD };
        let until = match self.scope.moment {
            Some(moment) => moment.checked_add(AFTER_MOMENT).ok(),
            None => context.now.checked_sub(ARRIVAL_TIME).ok(),
        };
        let is_frozen = self.selection.is_some() && self.scope.moment.is_none();
        let until = until.unwrap_or(context.now);
        if !is_frozen {
            self.frozen = None;
        }
        if is_frozen && self.frozen.is_none() {
            let expected = self.expected(context);
            self.frozen = Some(FrozenTally { tally: self.digest.tally().clone(), until, expected });
        } else if !self.panels.needs_refresh(context.now, is_frozen) {
            return;
        }

        let until = self.frozen.as_ref().map_or(until, |frozen| frozen.until);
        let since = until.checked_sub(length).unwrap_or_default();
        let chosen = self.panels.chosen_keys();
        let summary = match &mut self.frozen {
            Some(frozen) => frozen.tally.summarise(since, until, &chosen, &frozen.expected),
            None => self.digest.summarise(since, until, &chosen, &self.expected(context)),
        };
        // Incomplete logs may add a finding, but must not clear an earlier one.
        let is_complete = self.pending == Some(0) && summary.total.requests > 0;
        let finding = LogFinding::of(&summary, length, context);
        if self.is_of_present() && !is_frozen && (is_complete || finding.is_some()) {
            context.last_log_finding.replace(finding);
            self.cause = self.cause_to_record(&summary, context);
        }
        self.panels.set_summary(summary, context.now);
    }

    fn cause_to_record(&self, summary: &Summary, context: &Context) -> Option<RecordedCause> {
        let mut cause = RecordedCause::of_logs(summary, context.now.as_second())?;
        // The headline ignores a droplet that is out already, and a busy client that harms nobody.
        if cause.text.is_some() && context.log_finding().is_none() {
            return None;
        }
        // A chosen row narrows the errors, so the first one may not be the most frequent of all.
        if !self.panels.chosen.is_empty() {
            cause.log_message = None;
        }
        Some(cause)
    }

    /// Returns the cluster once all of its requests should be in the logs. Queue workers get none.
    fn cluster_with_requests<'a>(&self, context: &Context<'a>) -> Option<&'a Observation> {
        let cluster = context.cluster;
        let gets_requests = cluster.group.is_some() || cluster.spec.has_load_balancer();
        let is_read = self.answered_at.is_some_and(|at| elapsed(at, context.now) >= SILENT_AFTER);
        if gets_requests && is_read { cluster.observation() } else { None }
    }

    fn expected(&self, context: &Context) -> Expected {
        let Some(observation) = self.cluster_with_requests(context) else {
            return Expected::default();
        };
        let responses = observation.responses.as_deref().unwrap_or_default();
        let step = context.cluster.spec.timing.metrics_step;
        Expected {
            has_sticky_sessions: context.review().is_some_and(|review| review.has_sticky_sessions),
            ..self.digest.expected(observation, responses, step)
        }
    }

    /// Handles the keys of the summary. Returns `None` for all others.
    fn handle_summary_key(&mut self, action: KeyAction) -> Option<Vec<Effect>> {
        match action {
            KeyAction::LogLines => {
                self.is_enlarged = !self.is_enlarged;
                self.panels.leave();
            }
            KeyAction::LogSummary if self.panels.has_focus() => self.panels.leave(),
            KeyAction::LogSummary => {
                self.is_enlarged = false;
                if !self.panels.enter() {
                    return Some(vec![Effect::info("There are no requests or errors to select")]);
                }
            }
            KeyAction::Back if !self.panels.chosen.is_empty() => self.panels.widen(),
            _ => return self.panels.handle_key(action).then(Vec::new),
        }
        Some(Vec::new())
    }

    fn panel_hints(&self) -> Vec<Hint> {
        let mut hints = vec![(KeyAction::Open, "only this")];
        let is_on_droplet = self.droplet().is_some();
        if is_on_droplet {
            hints.push(KeyAction::Operate(KeyOperation::Detach).hint());
        }
        hints.extend([(KeyAction::Left, "panel"), (KeyAction::Right, "panel")]);
        hints.push(KeyAction::LogSummary.hint());
        if is_on_droplet {
            hints.extend([KeyAction::Replace.hint(), KeyAction::Ssh.hint()]);
        }
        hints
    }

    fn line_hints(&self) -> Vec<Hint> {
        let follow = match (self.scope.moment, &self.selection) {
            (Some(_), _) => (KeyAction::Last, "follow"),
            (None, Some(_)) => (KeyAction::Pause, "follow"),
            (None, None) => KeyAction::Pause.hint(),
        };
        let mut hints = vec![
            KeyAction::Filter.hint(),
            (
                KeyAction::OnlyErrors,
                if self.scope.has_only_errors {
                    "all lines"
                } else {
                    KeyAction::OnlyErrors.label()
                },
            ),
            KeyAction::LogDroplet.hint(),
            follow,
            (KeyAction::Open, "details"),
            (KeyAction::Left, "earlier"),
            KeyAction::Ssh.hint(),
        ];
        if self.buffer.all().len() > 0 {
            let zoom = if self.is_enlarged { "shrink" } else { KeyAction::LogLines.label() };
            hints.splice(..0, [KeyAction::LogSummary.hint(), (KeyAction::LogLines, zoom)]);
        }
        hints
    }

    fn indices(&self) -> Vec<u64> {
        (0..self.buffer.matching().count() as u64).collect()
    }

    fn pause(&mut self) -> &mut RowSelection {
        let last = self.buffer.matching().count().saturating_sub(1);
        self.selection.get_or_insert_with(|| RowSelection::new(last as u64))
    }

    fn resume(&mut self) {
        self.selection = None;
        self.buffer.show_waiting();
    }

    /// Returns the selected line, or the last one.
    fn current(&self) -> Option<&LogLine> {
        match &self.selection {
            Some(selection) => self.buffer.matching().nth(usize::try_from(selection.id()?).ok()?),
            None => self.buffer.matching().next_back(),
        }
    }

    fn open_current(&self) -> Vec<Effect> {
        Vec::from_iter(self.current().cloned().map(show_log_line))
    }

    /// Returns the moment one step earlier. In a busy log the step is shorter, so that it passes
    /// over no line.
    fn before(&self, moment: Timestamp) -> Option<Timestamp> {
        let oldest = self
            .buffer
            .oldest_without_gap()
            .and_then(|line| line.at.checked_sub(AFTER_MOMENT).ok());
        let full_step = moment.checked_sub(STEP).ok();
        match oldest {
            Some(oldest) if oldest < moment && full_step.is_none_or(|at| at < oldest) => {
                Some(oldest)
            }
            _ => full_step,
        }
    }

    fn go_to(&self, moment: Option<Timestamp>, context: &Context) -> Vec<Effect> {
        vec![Effect::ShowLogs(LogScope {
            moment: moment.filter(|at| *at < context.now),
            ..self.scope
        })]
    }

    /// Returns the droplets to choose from, those with the most errors first.
    fn choose_droplet(&self, context: &Context) -> List {
        let counts = self.buffer.count_errors();
        let errors: BTreeMap<DropletId, usize> =
            counts.into_iter().map(|(origin, count)| (origin.id, count)).collect();
        let mut members: Vec<&Member> =
            context.cluster.observation().into_iter().flat_map(|seen| &seen.members).collect();
        // Droplets without lines have no count, and come last.
        members.sort_by_cached_key(|member| std::cmp::Reverse(errors.get(&member.droplet.id)));

        let mut entries = Vec::new();
        if self.scope.droplet.is_some() {
            entries.push(self.droplet_entry("All droplets", "", None));
        }
        for Member { droplet, .. } in members {
            let detail = errors.get(&droplet.id).map_or_default(|count| plural(*count, "error"));
            entries.push(self.droplet_entry(&droplet.name, &detail, Some(droplet.id)));
        }
        List::new(KeyAction::LogDroplet.title(), entries).with_filter()
    }

    fn droplet_entry(&self, label: &str, detail: &str, droplet: Option<DropletId>) -> ListEntry {
        let scope = LogScope { droplet, ..self.scope };
        ListEntry::new(label, detail, move || vec![Effect::ShowLogs(scope)])
    }

    /// Handles the keys that pause, resume or move the selection. Returns false for others.
    fn handle_selection_key(&mut self, action: KeyAction) -> bool {
        let is_paused = self.selection.is_some();
        match action {
            KeyAction::Last | KeyAction::Pause if is_paused => {
                self.resume();
                true
            }
            // Pausing selects the last line, so these keys move no further yet.
            KeyAction::Pause | KeyAction::Up | KeyAction::PageUp if !is_paused => {
                self.pause();
                true
            }
            // Other keys move an existing selection. The jump to the top also starts one.
            _ if is_paused || action == KeyAction::First => {
                let indices = self.indices();
                let selection = self.pause();
                selection.handle_key(action, &indices)
            }
            _ => false,
        }
    }

    /// Returns the name for the title, or `None` for a removed droplet.
    fn subject<'a>(&self, context: &Context<'a>) -> Option<&'a str> {
        let Some(id) = self.scope.droplet else { return Some("all droplets") };
        Some(&context.cluster.observation()?.droplet(id)?.name)
    }

    fn title(&self, context: &Context) -> String {
        let kind = if self.scope.has_only_errors { "Errors" } else { "Logs" };
        let mut subjects: Vec<String> =
            self.panels.chosen.iter().map(|choice| fit(&choice.name, MAX_SUBJECT_WIDTH)).collect();
        if subjects.is_empty() || self.scope.droplet.is_some() {
            subjects.insert(0, self.subject(context).unwrap_or("a removed droplet").to_owned());
        }
        subjects.dedup();
        let subject = subjects.join(" · ");
        match context.filter.trim() {
            "" => format!("{kind} of {subject}"),
            filter => format!("{kind} of {subject} matching {filter:?}"),
        }
    }

    /// Returns the title, with the way to the other droplets if it shows only one.
    fn heading(&self, context: &Context) -> Line<'static> {
        let mut heading = Line::from(self.title(context).bold());
        let key = context.first_key(KeyContext::Page, KeyAction::LogDroplet);
        if self.scope.droplet.is_some() && !key.is_empty() {
            heading.push_span(Span::styled(format!(" ({key} for all)"), context.theme().label));
        }
        heading
    }

    fn status(&self, context: &Context) -> Span<'static> {
        let theme = context.theme();
        let waiting = self.buffer.count_waiting();
        let gets_new_lines = self.scope.moment.is_none() || waiting > 0;

        if self.selection.is_some() && gets_new_lines {
            let sign = if waiting == MAX_LINES { "≥" } else { "" };
            Span::styled(format!(" frozen, {sign}{}", plural(waiting, "new line")), theme.warning)
        } else if let Some(pending @ 1..) = self.pending {
            Span::styled(format!(" waiting for {}", plural(pending, "droplet")), theme.label)
        } else if let Some(at) = self.scope.moment {
            Span::styled(format!(" at {}", date(at, &context.options.zone)), theme.warning)
        } else if self.subject(context).is_some() {
            Span::styled(" ● following", theme.ok)
        } else {
            Span::default()
        }
    }

    fn explain_emptiness(&self, context: &Context) -> String {
        match self.buffer.all().len() {
            0 if self.subject(context).is_none() => {
                "The droplet was removed, so its logs are gone".to_owned()
            }
            0 if self.pending != Some(0) => "Connecting …".to_owned(),
            0 => "No lines were received".to_owned(),
            count => format!("No match in the last {}", plural(count, "line")),
        }
    }

    fn caveats(&self, context: &Context) -> Vec<Caveat> {
        let summary = &self.panels.summary;
        let mut caveats = Vec::new();
        if context.review().is_some_and(|review| review.has_sticky_sessions) {
            caveats.extend(Caveat::of_sticky_sessions(summary));
        }
        caveats.extend(self.digest.notices.caveats());

        if let Some(observation) = self.cluster_with_requests(context) {
            let zone = &context.options.zone;
            caveats.extend(Caveat::of_gaps(summary, &self.digest.notices, observation, zone));
        }
        caveats.extend(Caveat::of_other_sites(summary, &context.options.zone));
        caveats.extend(Caveat::of_slowness(summary));
        caveats
    }

    /// Returns the notices in at most a quarter of the page.
    fn notice_lines(&self, context: &Context, area: Rect) -> Vec<Line<'static>> {
        let theme = context.theme();
        let room = usize::from(area.height / 4).max(2);
        let mut lines = caveat_lines(theme, self.caveats(context));
        if self.scope.moment.is_some() && self.scope.droplet.is_none() {
            lines.push(Line::styled("· The logs of removed droplets are gone", theme.label));
        }

        let wrapped: Vec<Line> = lines.iter().flat_map(|line| wrap(line, area.width)).collect();
        if wrapped.len() <= room {
            return wrapped;
        }

        // Without room to wrap, each notice gets one row.
        if lines.len() > room {
            let hidden = lines.split_off(room - 1).len();
            lines.push(Line::styled(format!("  and {hidden} more"), theme.label));
        }
        lines
    }

    /// Returns true if some droplets that served at the shown moment have been removed since, so
    /// that their logs are missing.
    fn lacks_removed_droplets(&self, context: &Context) -> bool {
        let (Some(at), None) = (self.scope.moment, self.scope.droplet) else { return false };
        let Some(observation) = context.cluster.observation() else { return false };
        let left = observation.members.iter().filter(|it| it.droplet.created_at <= at).count();
        Figures::at(context, Some(at)).serving().is_some_and(|serving| serving > left)
    }

    /// Draws what the summary says, and returns the rest of the page.
    fn draw_sentences(&self, frame: &mut Frame, page: Rect, context: &Context) -> Rect {
        let is_current = self.is_of_present() && self.frozen.is_none();
        let mut sentences = self.panels.sentences(is_current, context);
        if let Some(first) = sentences.first_mut() {
            if let Some(frozen) = &self.frozen {
                // The headline above goes on describing the present.
                let time = format!("At {}: ", clock(frozen.until, &context.options.zone));
                first.spans.insert(0, Span::styled(time, context.theme().warning));
            } else if self.lacks_removed_droplets(context) {
                first.spans.insert(0, "On the droplets that remain: ".into());
            }
        }
        let height = u16::try_from(sentences.len()).unwrap_or(1).min(page.height / 6).max(1);
        let [top, rest] =
            Layout::vertical([Constraint::Length(height), Constraint::Fill(1)]).areas(page);
        for (sentence, row) in sentences.into_iter().zip(indented(top).rows()) {
            frame.render_widget(shorten(sentence, row.width.into(), context.theme()), row);
        }
        rest
    }

    /// Returns true if the summary describes all droplets as they are now.
    fn is_of_present(&self) -> bool {
        self.scope.droplet.is_none() && self.scope.moment.is_none()
    }

    fn draw_lines(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let indices = self.indices();
        let height = usize::from(area.height);
        if indices.is_empty() {
            draw_placeholder(frame, area, context.theme(), &self.explain_emptiness(context));
        }

        let first = match &mut self.selection {
            Some(selection) => selection.visible_rows(&indices, height).start,
            None => indices.len().saturating_sub(height),
        };
        let numbered = (0..).zip(self.buffer.matching());
        for ((index, line), row) in numbered.skip(first).zip(area.rows()) {
            frame.render_widget(self.columns.row(context, line, row.width.into()), row);
            context.target(row, Target::Row(index));
            let is_selected = self.selection.as_ref().and_then(RowSelection::id) == Some(index);
            if is_selected && !self.panels.has_focus() {
                frame.buffer_mut().set_style(row, context.theme().selected);
            }
        }
    }
}

impl View for LogsPage {
    fn shown_moment(&self, _context: &Context) -> Option<Timestamp> {
        self.scope.moment
    }

    fn hints(&self, _context: &Context) -> Vec<Hint> {
        let mut hints =
            if self.panels.has_focus() { self.panel_hints() } else { self.line_hints() };
        if !self.panels.chosen.is_empty() {
            hints.insert(0, (KeyAction::Back, "widen"));
        }
        hints
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        self.apply_filter(context);
        if let Some(effects) = self.handle_summary_key(action) {
            return Some(effects);
        }

        let moment = self.scope.moment;
        let effects = match action {
            KeyAction::Open => self.open_current(),
            KeyAction::Filter => vec![Effect::overlay(Filter::new(context))],
            KeyAction::LogDroplet => vec![Effect::overlay(self.choose_droplet(context))],
            KeyAction::OnlyErrors => {
                self.scope.has_only_errors = !self.scope.has_only_errors;
                Vec::new()
            }
            KeyAction::Refresh => self.go_to(moment, context),
            KeyAction::Left => self.go_to(self.before(moment.unwrap_or(context.now)), context),
            KeyAction::Right if moment.is_some() => {
                let later = moment.and_then(|at| at.checked_add(STEP).ok());
                self.go_to(later, context)
            }
            KeyAction::Last if moment.is_some() => self.go_to(None, context),
            _ => return self.handle_selection_key(action).then(Vec::new),
        };
        Some(effects)
    }

    fn click(&mut self, target: Target, _context: &Context) -> Vec<Effect> {
        let Target::Row(id) = target else { return Vec::new() };
        if self.panels.click(id) {
            return Vec::new();
        }
        self.panels.leave();
        if self.pause().select(id) { self.open_current() } else { Vec::new() }
    }

    fn logged_cause(&self) -> Option<&RecordedCause> {
        self.cause.as_ref()
    }

    fn add_logs(&mut self, batch: ParsedBatch) {
        self.pending = Some(batch.pending);
        self.digest.add(&batch);

        for parsed in &batch.lines {
            self.columns.widen(&parsed.line, self.scope.droplet.is_none());
        }
        self.buffer.add(batch.lines);
        if self.selection.is_none() {
            self.buffer.show_waiting();
        }
    }

    /// Returns the droplet that keys act on. A log line only counts once the user has selected it.
    fn droplet(&self) -> Option<DropletId> {
        if self.panels.has_focus() {
            return match self.panels.selected()?.key {
                RowKey::Droplet(id) => Some(id),
                _ => self.scope.droplet,
            };
        }
        match self.scope.droplet {
            None if self.selection.is_some() => self.current().map(|line| line.origin.id),
            chosen => chosen,
        }
    }

    fn suspect(&self, context: &Context) -> Option<DropletId> {
        match self.panels.suspects(context)[..] {
            [] => context.only_suspect(),
            [id] => Some(id),
            _ => None,
        }
    }

    fn copy(&self, _context: &Context) -> Vec<(&'static str, String)> {
        if let Some(choice) = self.panels.selected() {
            return vec![("name", choice.name)];
        }
        let text =
            |line: &LogLine| ("line", format!("{} {} {}", line.at, line.origin.name, line.text));
        self.current().map(text).into_iter().collect()
    }

    fn export(&self, _context: &Context) -> Option<(String, Records)> {
        if let Some(records) = self.panels.export() {
            return Some(("log-summary".to_owned(), records));
        }
        let row = |line: &LogLine| {
            vec![
                json!(line.at),
                json!(line.origin.name),
                json!(line.short_source()),
                json!(line.severity),
                json!(line.text),
            ]
        };
        let records = Records::new(
            ["at", "droplet", "source", "level", "text"],
            self.buffer.matching().map(row),
        );
        Some(("logs".to_owned(), records))
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        self.refresh_summary(context);
        self.apply_filter(context);
        let mut area = self.draw_sentences(frame, area, context);

        let notices = self.notice_lines(context, indented(area));
        if !self.is_enlarged {
            area = self.panels.draw(frame, area, context, &self.digest);
        }
        let [title, notice_area, lines] = Layout::vertical([
            Constraint::Length(1),
            Constraint::Length(u16::try_from(notices.len()).unwrap_or(0)),
            Constraint::Fill(1),
        ])
        .areas(area);

        let status = self.status(context).into_right_aligned_line();
        frame.render_widget(
            heading(context.theme(), self.heading(context)).title(status),
            indented(title),
        );
        frame.render_widget(Paragraph::new(notices), indented(notice_area));
        self.draw_lines(frame, indented(lines), context);
    }
}
