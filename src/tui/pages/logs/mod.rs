//! The logs of all droplets or of one, as they arrive or up to a moment in the past.

mod buffer;
mod errors;
mod notices;
mod rows;
mod tail;

use std::time::Duration;

use buffer::{LineFilter, LogBuffer, MAX_LINES};
use jiff::{SignedDuration, Timestamp};
use notices::Notices;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use ratatui::widgets::Paragraph;
use rows::LogColumns;
use serde_json::json;
pub use tail::LogTail;

use crate::config::keymap::KeyAction;
use crate::io::logs::{LogBatch, LogEnd, LogLine, LogQuery};
use crate::model::cluster::{DropletId, Member, plural};
use crate::tui::export::Records;
use crate::tui::format::date;
use crate::tui::log_feed::LogRequest;
use crate::tui::overlays::{Filter, LineDetails, List, ListEntry};
use crate::tui::view::{Context, Effect, Hint, LogScope, Target, View};
use crate::tui::widgets::{RowSelection, heading, indented, wrap};
use crate::util::sort::Sort;

/// How far the page goes back. The API reports a problem minutes after its cause.
const PAST: Duration = Duration::from_secs(600);

/// How far it continues after a moment.
const AFTER_MOMENT: Duration = Duration::from_secs(5);

/// How far a key moves the moment.
const STEP: SignedDuration = SignedDuration::from_mins(1);

/// The rows of the charts, and the height of the page from which on there is room for them.
const CHART_ROWS: u16 = 8;
const MIN_HEIGHT_WITH_CHARTS: u16 = 30;

#[derive(Default)]
pub struct LogsPage {
    scope: LogScope,
    buffer: LogBuffer,
    notices: Notices,
    columns: LogColumns,
    /// The number of droplets that have not answered. `None` before the first batch.
    pending: Option<usize>,
    /// While the page is paused, the index of the selected line among the matching ones.
    selection: Option<RowSelection>,
}

impl LogsPage {
    /// Returns an empty page, and the logs that it needs.
    pub fn open(scope: LogScope, context: &Context) -> (Self, LogRequest) {
        let query = LogQuery {
            source: context.cluster.spec.logs.clone(),
            since: scope.moment.unwrap_or(context.now).checked_sub(PAST).unwrap_or_default(),
            end: scope
                .moment
                .map_or(LogEnd::Never, |at| LogEnd::At(at.checked_add(AFTER_MOMENT).unwrap_or(at))),
            grep: String::new(),
            max_past_lines: MAX_LINES,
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
        let filter = LineFilter {
            text: context.filter.trim().to_lowercase(),
            has_only_errors: self.scope.has_only_errors,
        };
        if self.buffer.set_filter(filter) && self.selection.take().is_some() {
            self.pause();
        }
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
        self.current()
            .map(|line| Effect::Show(Box::new(LineDetails::new(line.clone()))))
            .into_iter()
            .collect()
    }

    /// Returns the moment one step earlier. In a busy log the step is shorter, so that it passes
    /// over no line.
    fn before(&self, moment: Timestamp) -> Option<Timestamp> {
        let oldest =
            self.buffer.all().next().and_then(|line| line.at.checked_sub(AFTER_MOMENT).ok());
        moment.checked_sub(STEP).ok().max(oldest.filter(|at| *at < moment))
    }

    fn go_to(&self, moment: Option<Timestamp>, context: &Context) -> Vec<Effect> {
        vec![Effect::ShowLogs(LogScope {
            moment: moment.filter(|at| *at < context.now),
            ..self.scope
        })]
    }

    /// Returns the droplets to choose from, those with the most errors first.
    fn choose_droplet(&self, context: &Context) -> List {
        let (scope, counts) = (self.scope, self.buffer.count_errors());
        let errors = |member: &Member| {
            counts
                .iter()
                .find(|(origin, _)| origin.id == member.droplet.id)
                .map(|(_, count)| *count)
        };
        let mut members: Vec<&Member> =
            context.cluster.observation.iter().flat_map(|seen| &seen.members).collect();
        members.stable_sort_by_key(|member| std::cmp::Reverse(errors(member)));
        let entry = |label: &str, errors: Option<usize>, droplet| {
            let detail = errors.map_or_else(String::new, |count| plural(count, "error"));
            ListEntry::new(label, detail, move || {
                vec![Effect::ShowLogs(LogScope { droplet, ..scope })]
            })
        };
        let all = scope.droplet.map(|_| entry("All droplets", None, None));
        let each = members
            .into_iter()
            .map(|member| entry(&member.droplet.name, errors(member), Some(member.droplet.id)));
        List::new("Logs of", all.into_iter().chain(each).collect()).with_filter()
    }

    /// Returns the name for the title, or `None` for a removed droplet.
    fn subject<'a>(&self, context: &Context<'a>) -> Option<&'a str> {
        let Some(id) = self.scope.droplet else { return Some("all droplets") };
        Some(&context.cluster.observation.as_ref()?.droplet(id)?.name)
    }

    fn title(&self, context: &Context) -> String {
        let kind = if self.scope.has_only_errors { "Errors" } else { "Logs" };
        let filter = Some(context.filter.trim()).filter(|text| !text.is_empty());
        let filter = filter.map_or_else(String::new, |text| format!(" matching {text:?}"));
        format!("{kind} of {}{filter}", self.subject(context).unwrap_or("a removed droplet"))
    }

    fn status(&self, context: &Context) -> Span<'static> {
        let (theme, waiting) = (context.theme(), self.buffer.count_waiting());
        match (self.pending, self.scope.moment) {
            _ if self.selection.is_some() && (self.scope.moment.is_none() || waiting > 0) => {
                let sign = if waiting == MAX_LINES { "≥" } else { "" };
                Span::styled(
                    format!(" paused, {sign}{}", plural(waiting, "new line")),
                    theme.warning,
                )
            }
            (Some(pending @ 1..), _) => {
                Span::styled(format!(" waiting for {}", plural(pending, "droplet")), theme.label)
            }
            (_, Some(at)) => {
                Span::styled(format!(" at {}", date(at, &context.options.zone)), theme.warning)
            }
            _ if self.subject(context).is_none() => Span::default(),
            _ => Span::styled(" ● following", theme.ok),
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

    /// Returns the notices in at most a quarter of the page.
    fn notice_lines(&self, context: &Context, area: Rect) -> Vec<Line<'static>> {
        let (theme, room) = (context.theme(), usize::from(area.height / 4).max(2));
        let mut lines = self.notices.lines(theme);
        if self.scope.moment.is_some() && self.scope.droplet.is_none() {
            lines.push(Line::styled("· The logs of removed droplets are gone", theme.label));
        }
        let wrapped: Vec<Line> = lines.iter().flat_map(|line| wrap(line, area.width)).collect();
        if lines.len() > room {
            let hidden = lines.split_off(room - 1).len();
            lines.push(Line::styled(format!("  and {hidden} more"), theme.label));
        }
        if wrapped.len() <= room { wrapped } else { lines }
    }

    fn draw_lines(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let (indices, height) = (self.indices(), usize::from(area.height));
        if indices.is_empty() {
            frame.render_widget(
                Line::styled(self.explain_emptiness(context), context.theme().label).centered(),
                area,
            );
        }
        let first = match &mut self.selection {
            Some(selection) => selection.visible_rows(&indices, height).start,
            None => indices.len().saturating_sub(height),
        };
        for ((index, line), row) in (0..).zip(self.buffer.matching()).skip(first).zip(area.rows()) {
            frame.render_widget(self.columns.row(context, line, row.width.into()), row);
            context.target(row, Target::Row(index));
            if self.selection.as_ref().and_then(RowSelection::id) == Some(index) {
                frame.buffer_mut().set_style(row, context.theme().selected);
            }
        }
    }
}

impl View for LogsPage {
    fn hints(&self, _context: &Context) -> Vec<Hint> {
        let follow = match (self.scope.moment, &self.selection) {
            (Some(_), _) => (KeyAction::Last, "follow"),
            (None, Some(_)) => (KeyAction::Pause, "follow"),
            (None, None) => (KeyAction::Pause, "pause"),
        };
        vec![
            (KeyAction::Filter, "filter"),
            (
                KeyAction::OnlyErrors,
                if self.scope.has_only_errors { "all lines" } else { "errors" },
            ),
            (KeyAction::LogDroplet, "droplet"),
            follow,
            (KeyAction::Open, "details"),
            (KeyAction::Left, "earlier"),
            (KeyAction::Ssh, "ssh"),
        ]
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        self.apply_filter(context);
        match (action, self.scope.moment) {
            (KeyAction::Open, _) => return Some(self.open_current()),
            (KeyAction::Filter, _) => {
                return Some(vec![Effect::Show(Box::new(Filter::new(context)))]);
            }
            (KeyAction::LogDroplet, _) => {
                return Some(vec![Effect::Show(Box::new(self.choose_droplet(context)))]);
            }
            (KeyAction::Refresh, at) => return Some(self.go_to(at, context)),
            (KeyAction::Left, at) => {
                return Some(self.go_to(self.before(at.unwrap_or(context.now)), context));
            }
            (KeyAction::Right, Some(at)) => {
                return Some(self.go_to(at.checked_add(STEP).ok(), context));
            }
            (KeyAction::Last, Some(_)) => return Some(self.go_to(None, context)),
            (KeyAction::OnlyErrors, _) => self.scope.has_only_errors = !self.scope.has_only_errors,
            (KeyAction::Last | KeyAction::Pause, _) if self.selection.is_some() => self.resume(),
            // The first key selects the last line.
            (KeyAction::Pause | KeyAction::Up | KeyAction::PageUp, _)
                if self.selection.is_none() =>
            {
                _ = self.pause()
            }
            _ if self.selection.is_some() || action == KeyAction::First => {
                let indices = self.indices();
                return self.pause().handle_key(action, &indices).then(Vec::new);
            }
            _ => return None,
        }
        Some(Vec::new())
    }

    fn click(&mut self, target: Target, _context: &Context) -> Vec<Effect> {
        match target {
            Target::Row(index) if self.pause().select(index) => self.open_current(),
            _ => Vec::new(),
        }
    }

    fn add_logs(&mut self, batch: LogBatch) {
        let LogBatch { lines, notices, pending, left_out } = batch;
        (self.pending, self.notices.left_out) = (Some(pending), left_out);
        for (origin, notice) in notices {
            self.notices.add(origin, notice);
        }
        for line in &lines {
            self.columns.widen(line, self.scope.droplet.is_none());
        }
        self.buffer.add(lines);
        if self.selection.is_none() {
            self.buffer.show_waiting();
        }
    }

    /// The last line changes too quickly to count as a choice.
    fn droplet(&self) -> Option<DropletId> {
        self.scope
            .droplet
            .or_else(|| self.selection.as_ref().and(self.current()).map(|line| line.origin.id))
    }

    fn copy(&self, _context: &Context) -> Vec<(&'static str, String)> {
        let text =
            |line: &LogLine| ("line", format!("{} {} {}", line.at, line.origin.name, line.text));
        self.current().map(text).into_iter().collect()
    }

    fn export(&self, _context: &Context) -> Option<(String, Records)> {
        let row = |line: &LogLine| {
            vec![
                json!(line.at),
                json!(line.origin.name),
                json!(line.source),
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
        self.apply_filter(context);
        let notices = self.notice_lines(context, indented(area));
        let has_charts = area.height >= MIN_HEIGHT_WITH_CHARTS && self.buffer.all().len() > 0;
        let [charts, title, notice_area, lines] = Layout::vertical([
            Constraint::Length(if has_charts { CHART_ROWS } else { 0 }),
            Constraint::Length(1),
            Constraint::Length(u16::try_from(notices.len()).unwrap_or(0)),
            Constraint::Fill(1),
        ])
        .areas(area);
        if has_charts {
            errors::draw(frame, charts, context, &self.buffer, self.scope.droplet.is_none());
        }
        let status = self.status(context).into_right_aligned_line();
        frame.render_widget(
            heading(context.theme(), self.title(context).bold()).title(status),
            indented(title),
        );
        frame.render_widget(Paragraph::new(notices), indented(notice_area));
        self.draw_lines(frame, indented(lines), context);
    }
}
