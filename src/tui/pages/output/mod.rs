//! The pane that shows the output of a command, or the result of a series.

mod ink;
mod rows;
mod series;

use std::sync::Arc;

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use ratatui::widgets::Paragraph;

use self::rows::{IndexedText, Position, Rows};
use crate::config::keymap::KeyAction;
use crate::model::cluster::format_duration;
use crate::tui::format::fit;
use crate::tui::job::{JobEnd, JobKind, ShownJob};
use crate::tui::overlays::{choose_text_export, edit_config};
use crate::tui::view::{Context, Effect, Hint, Task, View};
use crate::tui::widgets::{heading, indented, note, rows_of, scrollbar, wrap};

/// The columns beside the text.
const MARGINS: u16 = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OutputSource {
    Job,
    /// The last series of the cluster.
    Series,
}

/// Differs whenever the text does.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Version {
    number: u64,
    /// Grows with the text.
    progress: usize,
}

pub struct OutputPage {
    source: OutputSource,
    shown: IndexedText,
    version: Option<Version>,
    top: Position,
    width: u16,
    height: usize,
}

impl OutputPage {
    pub fn new(source: OutputSource) -> Self {
        let (shown, top) = (IndexedText::default(), Position::default());
        Self { source, shown, version: None, top, width: 0, height: 0 }
    }

    pub fn text_width(screen_width: u16) -> u16 {
        screen_width.saturating_sub(MARGINS)
    }

    fn heading(&self, context: &Context) -> Option<String> {
        match self.source {
            OutputSource::Job => Some(context.job?.job.title.clone()),
            OutputSource::Series => Some(series::title(context.cluster.series.as_ref()?)),
        }
    }

    /// Returns the text, with the codes of its colours.
    fn text(&self, context: &Context) -> Arc<String> {
        match self.source {
            OutputSource::Job => context.job.map_or_default(|it| Arc::clone(&it.output.text)),
            OutputSource::Series => {
                let state = context.cluster.series.as_ref();
                Arc::new(state.map_or_default(|state| series::describe(state, context)))
            }
        }
    }

    fn current_version(&self, context: &Context) -> Option<Version> {
        let (number, progress) = match self.source {
            OutputSource::Job => context.job.map(|it| (it.number, it.output.text.len()))?,
            OutputSource::Series => {
                let state = context.cluster.series.as_ref()?;
                let passed = state.series.done.len() + state.series.skipped.len();
                (state.number, passed + usize::from(state.end.is_some()))
            }
        };
        Some(Version { number, progress })
    }

    fn runs_job(&self, context: &Context) -> bool {
        self.source == OutputSource::Job && context.job.is_some_and(ShownJob::is_running)
    }

    fn shows_invalid_config(&self, context: &Context) -> bool {
        self.source == OutputSource::Job
            && context.job.is_some_and(|shown| {
                shown.job.kind == JobKind::ConfigChanges && shown.output.end == Some(JobEnd::Failed)
            })
    }

    /// Says what the job does, or that it was cancelled. The headline tells that of a series.
    fn state(&self, context: &Context) -> Option<String> {
        let shown = context.job.filter(|_| self.source == OutputSource::Job)?;
        match shown.output.end {
            Some(JobEnd::Done | JobEnd::Failed) => None,
            Some(JobEnd::Cancelled) => Some("Cancelled".to_owned()),
            None => {
                let work = shown.output.progress.as_deref().unwrap_or("Running …");
                let seconds = context.time_since(shown.started_at).as_secs();
                let time = format_duration(std::time::Duration::from_secs(seconds));
                Some(format!("{work}  {time}"))
            }
        }
    }

    /// Draws what the job advises at the bottom, and returns the area above it.
    fn draw_afterword(&self, frame: &mut Frame, area: Rect, context: &Context) -> Rect {
        let shown = context.job.filter(|_| self.source == OutputSource::Job);
        let Some(text) = shown.and_then(|it| it.job.afterword.as_ref()) else { return area };
        let lines = text.lines().filter(|line| !line.is_empty());
        let lines = lines.map(|line| context.highlight(line.to_owned()));
        let rows: Vec<Line> = lines.flat_map(|line| wrap(&line, area.width)).collect();

        let heights = [Constraint::Fill(1), Constraint::Length(rows_of(&rows) + 1)];
        let [rest, bottom] = Layout::vertical(heights).areas(area);
        let block = heading(context.theme(), "To set it".bold());
        frame.render_widget(Paragraph::new(rows).block(block), bottom);
        rest
    }

    fn scroll(&mut self, action: KeyAction, context: &Context) -> Option<()> {
        let rows = Rows { text: &self.shown, width: self.width, theme: context.theme() };
        self.top = match action {
            KeyAction::Up => rows.above(self.top, 1),
            KeyAction::Down => rows.below(self.top, 1),
            KeyAction::PageUp => rows.above(self.top, self.height),
            KeyAction::PageDown => rows.below(self.top, self.height),
            KeyAction::First => Position::default(),
            KeyAction::Last => rows.above(self.shown.end(), self.height),
            _ => return None,
        };
        Some(())
    }
}

impl View for OutputPage {
    fn title(&self, _context: &Context) -> Option<String> {
        Some("Output".to_owned())
    }

    fn output(&self) -> Option<OutputSource> {
        Some(self.source)
    }

    fn hints(&self, context: &Context) -> Vec<Hint> {
        let mut hints = Vec::new();
        if self.runs_job(context) {
            hints.push((KeyAction::Back, "cancel"));
        }
        if self.shows_invalid_config(context) {
            hints.push((KeyAction::Open, "edit again"));
        }
        hints.extend([(KeyAction::Up, "scroll"), (KeyAction::Down, "scroll")]);
        hints.extend([KeyAction::Copy.hint(), KeyAction::Export.hint()]);
        hints
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        match action {
            KeyAction::Back if self.runs_job(context) => Some(vec![Task::CancelJob.into()]),
            KeyAction::Open if self.shows_invalid_config(context) => {
                Some(vec![edit_config(context).map_or_else(Effect::info, Effect::from)])
            }
            KeyAction::Export => {
                let text = ink::plain(&self.text(context));
                if text.is_empty() {
                    return None;
                }
                let title = self.heading(context)?;
                let name = title.split(' ').next().unwrap_or_default().to_lowercase();
                Some(vec![Effect::overlay(choose_text_export(context, &name, text))])
            }
            _ => self.scroll(action, context).map(|()| Vec::new()),
        }
    }

    fn copy(&self, context: &Context) -> Vec<(&'static str, String)> {
        let text = ink::plain(self.text(context).trim_end());
        if text.is_empty() { Vec::new() } else { vec![("Text", text)] }
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let theme = context.theme();
        let area = self.draw_afterword(frame, indented(area), context);
        let version = self.current_version(context);
        if version != self.version {
            self.shown = IndexedText::new(self.text(context));
            self.version = version;
        }

        let title = self.heading(context).unwrap_or_default();
        let mut block = heading(theme, fit(&title, usize::from(area.width) * 3 / 4).bold());
        let mut inner = block.inner(area);
        let state = self.state(context);
        // The state follows the text, and keeps its row when that fills the pane.
        self.height = usize::from(inner.height).saturating_sub(usize::from(state.is_some()));
        self.width = area.width;
        let rows = Rows { text: &self.shown, width: self.width, theme };
        let (mut visible, mut bottom) = rows.starting_at(self.top, self.height);
        if visible.len() < self.height {
            self.top = rows.above(self.shown.end(), self.height);
            (visible, bottom) = rows.starting_at(self.top, self.height);
        }

        let line_count = self.shown.line_count();
        if self.top > Position::default() || bottom < self.shown.end() {
            let position =
                format!("{}-{} of {line_count}", self.top.line + 1, bottom.started_lines());
            block = block.title(note(Span::styled(position, theme.label)));
        }
        frame.render_widget(block, area);

        let state = state.map(|text| Line::styled(text, theme.capacity));
        for (line, row) in visible.iter().chain(&state).zip(inner.rows()) {
            frame.render_widget(line, row);
        }
        inner.height = u16::try_from(self.height).unwrap_or(inner.height);
        let lines_above = self.top.started_lines();
        let whole_lines = bottom.line.saturating_sub(lines_above);
        scrollbar(frame, theme, inner, lines_above, whole_lines, line_count);
    }
}
