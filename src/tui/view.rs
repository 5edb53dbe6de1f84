//! What pages and overlays have in common. Each one is a [`View`] that owns its state, its keys and
//! its drawing, sees everything else through a [`Context`], and changes it through [`Effect`]s.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use ratatui::Frame;
use ratatui::layout::{Position, Rect};
use ratatui::text::Line;
use tui_input::InputRequest;

use super::command::CommandParser;
use super::export::{Records, Report};
use super::feeds::replay_feed::RecordedPast;
use super::headline::LogFinding;
use super::job::ShownJob;
use super::live::Live;
use super::marks::Marks;
use super::pages::OutputSource;
use super::tab::Tab;
pub use super::task::Task;
use super::widgets::highlight_commands;
use super::{Options, Theme};
use crate::config::column::{self, Column};
use crate::config::keymap::{KeyAction, KeyContext};
use crate::config::{Config, VariableSettings};
use crate::control::recording::{FinalLogs, RecordedCause};
use crate::control::worker::{AppState, ClusterState, Command, Review, Reviews, cluster_flag};
use crate::io::logs::ParsedBatch;
use crate::model::cluster::{Advice, Droplet, DropletId, Member, Metric, Nonce, start_sentence};
use crate::model::findings::{Level, Notice, ProblemList};
use crate::util::advice::CommandFlags;

/// A page or an overlay.
pub trait View {
    /// Draws it. What can be clicked is registered with [`Context::target`].
    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context);

    /// The keys for the footer, the most important first. Those of every page are added.
    fn hints(&self, context: &Context) -> Vec<Hint>;

    /// Handles a key. Returns `None` if the key does here what it does on every page.
    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>>;

    /// Returns the view's title, if the view shows details in front of its tab.
    fn title(&self, _context: &Context) -> Option<String> {
        None
    }

    /// The context that decides about the actions of keys.
    fn key_context(&self) -> KeyContext {
        KeyContext::Page
    }

    /// The actions of other contexts that an overlay offers, too, unless their keys mean something
    /// else.
    fn borrowed_keys(&self) -> Vec<KeyAction> {
        Vec::new()
    }

    /// Returns true if the view reports dropscale's activity itself, and so needs no headline.
    fn shows_operation(&self, _context: &Context) -> bool {
        false
    }

    /// Returns true for an overlay that is used while reading the page, which then is not dimmed.
    fn is_part_of_page(&self) -> bool {
        false
    }

    /// Returns true once if the last key has changed something that the next key may confirm.
    fn take_frame_request(&mut self) -> bool {
        false
    }

    /// Edits the text field. A paste has a request for each character.
    fn edit(&mut self, _requests: &[InputRequest], _context: &Context) -> Vec<Effect> {
        Vec::new()
    }

    /// Handles a click on something that it has drawn.
    fn click(&mut self, _target: Target, _context: &Context) -> Vec<Effect> {
        Vec::new()
    }

    /// Adapts to a new state, for example by closing if its droplet is gone.
    fn update(&mut self, _context: &Context) -> Vec<Effect> {
        Vec::new()
    }

    fn droplet(&self) -> Option<DropletId> {
        None
    }

    /// The one droplet that seems to harm visitors. Some keys fall back on it if none is selected.
    fn suspect(&self, context: &Context) -> Option<DropletId> {
        context.only_suspect()
    }

    /// The droplet that the person has chosen, also if it is hidden here. The next tab takes it over.
    fn selection(&self) -> Option<DropletId> {
        self.droplet()
    }

    /// Like [`Self::selection`], but only while keys act on that droplet.
    fn shown_selection(&self) -> Option<DropletId> {
        self.selection().filter(|id| self.droplet() == Some(*id))
    }

    /// Returns true if the droplet under the cursor can be marked here.
    fn can_mark(&self) -> bool {
        false
    }

    /// Returns whose text the view shows, if it is the pane for that.
    fn output(&self) -> Option<OutputSource> {
        None
    }

    fn visible_droplets(&self) -> Vec<DropletId> {
        Vec::new()
    }

    /// The indices of the groups on the screen, the selected one first.
    fn visible_groups(&self) -> Vec<usize> {
        Vec::new()
    }

    /// The droplet whose details are shown.
    fn inspected_droplet(&self) -> Option<DropletId> {
        None
    }

    /// Returns the droplet and the moment for which the Logs tab opens from this view.
    fn log_scope(&self, context: &Context) -> LogScope {
        LogScope { droplet: self.selection(), moment: context.moment(), ..LogScope::default() }
    }

    /// Returns the past moment that the view shows, which the headline then describes.
    fn shown_moment(&self, context: &Context) -> Option<Timestamp> {
        context.moment()
    }

    /// Returns the moment around which the view needs recorded live samples.
    fn moment(&self, _context: &Context) -> Option<Timestamp> {
        None
    }

    /// Returns the view's content as a Markdown report, if it offers one.
    fn report(&self, _context: &Context) -> Option<Report> {
        None
    }

    /// Returns the droplet whose newest log lines the view shows in a panel.
    fn followed_logs(&self, _context: &Context) -> Option<DropletId> {
        None
    }

    /// Receives the logs that were read for this view.
    fn add_logs(&mut self, _batch: ParsedBatch) {}

    /// Returns the likely cause that this view has found in the logs, for the recording.
    fn logged_cause(&self) -> Option<&RecordedCause> {
        None
    }

    /// The texts that can be copied, each with a label.
    fn copy(&self, _context: &Context) -> Vec<(&'static str, String)> {
        Vec::new()
    }

    /// Returns a part of the file name and the records to save, if the view can be exported.
    fn export(&self, _context: &Context) -> Option<(String, Records)> {
        None
    }
}

/// An action with its words in the footer, which come from [`KeyAction::hint`]. A view only words the
/// keys that move, open and close, and those that undo their own effect at the moment.
pub type Hint = (KeyAction, &'static str);

/// Everything that a view sees.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// The state that is shown.
    pub state: &'a AppState,
    pub cluster: &'a ClusterState,
    /// What the user has chosen.
    pub settings: &'a Settings,
    pub(crate) filter: &'a str,
    pub options: &'a Options,
    /// The server's time. It stands still while the display is paused.
    pub now: Timestamp,
    /// The time by which dialogs age. It also passes while the display is frozen.
    pub(crate) instant: Instant,
    pub is_paused: bool,
    /// The live samples, while they are read.
    pub live: Option<&'a Live>,
    /// What was recorded of the cluster.
    pub recorded: Option<&'a RecordedPast>,
    /// Whether the recordings of configured clusters are read.
    pub(crate) expects_past: bool,
    /// What can be clicked.
    pub targets: &'a RefCell<Targets>,
    /// What the Logs tab has last found, which it notes here while it draws.
    pub(crate) last_log_finding: &'a RefCell<Option<LogFinding>>,
    pub(crate) parse_command: CommandParser,
    pub(crate) reviews: &'a Reviews,
    /// The last scale-down that was confirmed here, by the index of the cluster.
    pub(crate) own_removals: &'a BTreeMap<usize, Nonce>,
    /// The configuration as it was last read. The demo has none.
    pub(crate) config: Option<&'a Config>,
    pub(crate) job: Option<&'a ShownJob>,
    /// What `:output` shows.
    pub(crate) last_output: Option<OutputSource>,
    /// The lines that were run from the palette, the newest last.
    pub(crate) palette_lines: &'a [String],
}

impl<'a> Context<'a> {
    pub(crate) fn theme(&self) -> &'a Theme {
        &self.options.theme
    }

    pub(crate) fn is_loading_past(&self) -> bool {
        let is_configured = self.settings.cluster < self.state.clusters.len();
        self.expects_past && is_configured && self.recorded.is_none()
    }

    pub(crate) fn review(&self) -> Option<&'a Review> {
        if self.cluster.group.is_some() {
            return None;
        }
        self.reviews.get(&self.cluster.spec.name)
    }

    pub(crate) fn problems(&self) -> ProblemList {
        self.cluster.problems(self.certificate_problems())
    }

    fn certificate_problems(&self) -> &'a [Notice] {
        self.review().map_or(&[], |review| &review.certificates)
    }

    /// Returns the live samples if an earlier moment is shown.
    pub(crate) fn past(&self) -> Option<&'a Live> {
        self.live.filter(|live| live.timeline.is_past())
    }

    /// Returns true while a recording plays in place of the live samples.
    pub(super) fn is_replay(&self) -> bool {
        self.live.is_some_and(Live::is_recorded)
    }

    /// Returns the earlier moment to which the live samples or the cursor have been moved.
    pub(crate) fn moment(&self) -> Option<Timestamp> {
        self.past().and_then(Live::moment).or(self.settings.cursor)
    }

    /// Returns a droplet of the cluster. In the past, it may have been removed since.
    pub fn member(&self, id: DropletId) -> Option<&'a Member> {
        if let Some(member) = self.cluster.observation()?.member(id) {
            return Some(member);
        }
        let track = self.past()?.timeline.tracks.get(&id)?;
        Some(&track.member)
    }

    pub(super) fn is_releasing(&self) -> bool {
        self.cluster.observation().is_some_and(|seen| seen.releasing.is_some())
    }

    /// Returns a droplet of the cluster, if it still exists.
    pub(super) fn current_droplet(&self, id: DropletId) -> Option<&'a Droplet> {
        self.cluster.observation()?.droplet(id)
    }

    /// Returns the final logs of a droplet that no longer exists.
    pub(crate) fn final_logs(&self, id: DropletId) -> Option<&'a FinalLogs> {
        if self.current_droplet(id).is_some() {
            return None;
        }
        self.recorded?.final_logs(id)
    }

    /// Makes an area clickable, in front of what was there.
    pub fn target(&self, area: Rect, target: Target) {
        self.targets.borrow_mut().add(area, target);
    }

    /// Gives the commands in a text the flags that they need in a shell.
    pub fn complete(&self, message: impl Into<Advice>) -> String {
        let configured = self.config.and_then(|config| config.clusters.get(self.settings.cluster));
        let variables = configured.map_or_default(VariableSettings::of);
        variables.redirect(message.into()).with_flags(&self.command_flags()).plain()
    }

    /// Shows the keys and commands in a line of our own without their backticks.
    pub(super) fn highlight(&self, line: impl Into<Line<'static>>) -> Line<'static> {
        highlight_commands(line.into(), self.theme())
    }

    /// Starts a sentence. A name at its beginning stays as it is.
    pub fn sentence(&self, text: &str) -> String {
        start_sentence(text, self.cluster.observation())
    }

    pub(crate) fn time_since(&self, at: Instant) -> Duration {
        self.instant.saturating_duration_since(at)
    }

    /// Returns the flags that a command in the shell needs to reach this cluster.
    pub(crate) fn command_flags(&self) -> CommandFlags {
        let mut flags = cluster_flag(self.state, self.cluster);
        flags.extend(&self.options.command_flags);
        flags
    }

    /// Returns the first key of an action, as the screen shows it.
    pub(crate) fn first_key(&self, context: KeyContext, action: KeyAction) -> String {
        self.options.keymap.first_key(context, action).unwrap_or_default()
    }
}

/// What the user has chosen, for all pages.
#[derive(Debug, Clone, PartialEq)]
pub struct Settings {
    /// The index of the selected cluster.
    pub cluster: usize,
    /// How far back charts go.
    pub range: Duration,
    /// The time whose values charts show instead of the current ones.
    pub cursor: Option<Timestamp>,
    /// The columns of the droplet table after the name; `None` for the usual ones.
    pub columns: Option<Vec<Column>>,
    /// The column by which the droplets are sorted. By default the base droplet comes first, then
    /// the oldest.
    pub(crate) sort: Option<Column>,
    pub(crate) is_reversed: bool,
    /// The marked droplets, by the index of their cluster.
    pub(crate) marks: BTreeMap<usize, Marks>,
    /// The marks from before a command ended early. They return when its rest is done.
    pub(crate) earlier_marks: BTreeMap<usize, Marks>,
}

impl Settings {
    /// The time ranges of charts, with their names.
    pub(crate) const RANGES: [(&'static str, Duration); 6] = [
        ("15m", Duration::from_mins(15)),
        ("1h", Duration::from_secs(3600)),
        ("4h", Duration::from_hours(4)),
        ("12h", Duration::from_hours(12)),
        ("24h", Duration::from_hours(24)),
        ("7d", Duration::from_hours(7 * 24)),
    ];

    /// Returns the columns of the droplet table after the name.
    pub(crate) fn visible_columns(&self) -> Vec<Column> {
        let [cpu, memory, disk] = [Metric::Cpu, Metric::Memory, Metric::Disk].map(Column::Metric);
        let usual = [Column::Status, cpu, memory, disk, Column::Age, Column::Price];
        self.columns.clone().unwrap_or_else(|| usual.to_vec())
    }

    /// Shows or hides a column.
    pub(crate) fn toggle_column(&mut self, column: Column) {
        let mut columns = self.visible_columns();
        column::toggle(&mut columns, column);
        self.columns = Some(columns);
    }

    /// Sorts by this column, or reverses the order if it already does.
    pub fn sort_by(&mut self, column: Column) {
        let starts_with_highest = match column {
            Column::Metric(metric) => metric != Metric::FreeMemory,
            other => other == Column::Price,
        };
        self.is_reversed =
            if self.sort == Some(column) { !self.is_reversed } else { starts_with_highest };
        self.sort = Some(column);
    }
}

/// What the log page shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LogScope {
    /// The droplet, or `None` for all.
    pub droplet: Option<DropletId>,
    /// The moment at which the lines end, or `None` to follow new ones.
    pub moment: Option<Timestamp>,
    /// Whether other lines are hidden.
    pub has_only_errors: bool,
}

/// A change that a view asks for.
pub enum Effect {
    /// Opens details in front of the tab.
    Open(Box<dyn View>),
    /// Shows a tab, and logs in to the droplets if it needs that.
    OpenTab(Tab),
    /// Ends the pause of the display, since a confirmation must show the present.
    Unpause,
    /// Returns to the first page.
    Home,
    /// Returns to the overview, and selects this droplet there.
    ShowDroplet(DropletId),
    /// Opens the log page, or changes what it shows.
    ShowLogs(LogScope),
    Show(Box<dyn View>),
    /// Closes the overlay, or else the details.
    Close,
    /// Does what a key does on the page.
    Press(KeyAction),
    SelectCluster(usize),
    /// Opens a group of the account, with this droplet selected.
    OpenGroup(usize, Option<DropletId>),
    /// Sets how far back charts go.
    SetRange(Duration),
    /// Moves the cursor of the charts, or removes it.
    SetCursor(Option<Timestamp>),
    /// Pauses, and shows the live samples of this many seconds later.
    MoveLive(i64),
    /// Sets the seconds for each dot of live charts.
    ZoomLive(i64),
    /// Opens the live page with the recorded samples of this second, and selects this droplet.
    Play(i64, Option<DropletId>),
    SetFilter(String),
    /// Sorts the droplets by this column, or reverses their order.
    Sort(Column),
    /// Shows or hides a column.
    ToggleColumn(Column),
    /// Replaces the marks of the cluster.
    SetMarks(Marks),
    /// Opens the pane with this text.
    ShowOutput(OutputSource),
    /// Keeps a line of the palette, which then suggests it.
    Remember(String),
    /// Shows a short message.
    Toast(Level, String),
    /// Does something outside of the screen.
    Run(Box<Task>),
}

impl Effect {
    /// Shows a short message that is neither good nor bad news.
    pub(super) fn info(text: impl Into<String>) -> Self {
        Self::Toast(Level::Info, text.into())
    }

    /// Shows a view in front of the page.
    pub(super) fn overlay(view: impl View + 'static) -> Self {
        Self::Show(Box::new(view))
    }
}

impl From<Task> for Effect {
    fn from(task: Task) -> Self {
        Self::Run(Box::new(task))
    }
}

impl From<Command> for Effect {
    fn from(command: Command) -> Self {
        Task::Send(command).into()
    }
}

/// Something that can be clicked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// A key hint or a button.
    Press(KeyAction),
    Tab(Tab),
    /// A row, by the id of what it shows.
    Row(u64),
    Column(Column),
    Chart(Metric),
    Time(Timestamp),
    /// Part of an overlay that does nothing.
    Nothing,
}

/// The areas that can be clicked, and the events that are in sight.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Targets {
    areas: Vec<(Rect, Target)>,
    pub(super) events: Vec<u64>,
}

impl Targets {
    fn add(&mut self, area: Rect, target: Target) {
        if !area.is_empty() {
            self.areas.push((area, target));
        }
    }

    /// Returns what is at this place.
    pub fn at(&self, column: u16, row: u16) -> Option<Target> {
        let position = Position::new(column, row);
        self.areas.iter().rev().find(|(area, _)| area.contains(position)).map(|(_, target)| *target)
    }

    /// Removes everything that can be clicked.
    pub fn clear(&mut self) {
        *self = Self::default();
    }
}
