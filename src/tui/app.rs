//! The app without its terminal: the open pages, the overlay in front of them, and the state that they share.

mod account;
mod keys;
mod live;

use std::cell::RefCell;
use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crossterm::event::{Event, KeyEvent, KeyEventKind, MouseEventKind};
use jiff::Timestamp;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Margin, Rect};
use tui_input::InputRequest;

use account::AccountVisit;

use super::Options;
use super::demo::Demo;
use super::frame::{self, Toast};
use super::live::Live;
use super::live_feed::LiveRequest;
use super::mouse::Pointer;
use super::overlays::edit_request;
use super::pages::{self, LogsPage};
use super::view::{Context, Effect, Hint, LogScope, Settings, Target, Targets, Task, View};
use crate::cluster::{DropletId, format_duration};
use crate::keymap::{KeyAction, KeyContext};
use crate::logs::LogBatch;
use crate::scaling::Level;
use crate::text::clean;
use crate::worker::{AppState, ClusterState, Command, EventKind};

/// How long a message stays.
const TOAST_DURATION: Duration = Duration::from_secs(6);

/// The name of the log page. At most one is open.
const LOGS: &str = "logs";

/// The name of the live page. Opening it starts the live samples.
const LIVE: &str = "live";

/// What all views see.
struct AppShared {
    options: Options,
    /// The state that is shown. While the display is paused, it is not the latest.
    state: Arc<AppState>,
    settings: Settings,
    now: Timestamp,
    is_paused: bool,
    live: Option<Live>,
    targets: RefCell<Targets>,
}

impl AppShared {
    fn context<'a>(&'a self, filter: &'a str) -> Context<'a> {
        let Self { options, state, settings, now, is_paused, live, targets } = self;
        let cluster = state.cluster(settings.cluster);
        Context {
            state,
            cluster,
            settings,
            filter,
            options,
            now: *now,
            is_paused: *is_paused,
            live: live.as_ref(),
            targets,
        }
    }
}

/// An open page.
struct Page {
    /// Its name in the key bindings, if it has one.
    name: &'static str,
    view: Box<dyn View>,
    filter: String,
}

/// The app.
pub struct App {
    shared: AppShared,
    latest: Arc<AppState>,
    /// The dashboard and the pages that were opened from it.
    pages: Vec<Page>,
    overlay: Option<Box<dyn View>>,
    toasts: Vec<Toast>,
    pub(super) pointer: Pointer,
    pub(super) demo: Demo,
    is_too_small: bool,
    /// The droplet whose details the worker fetches, with its cluster.
    inspected: Option<(usize, DropletId)>,
    visit: AccountVisit,
    reads_logs: bool,
    live_request: Option<LiveRequest>,
    tasks: Vec<Task>,
}

impl App {
    /// Opens the dashboard, or the list of clusters.
    #[must_use]
    pub fn new(state: Arc<AppState>, options: Options) -> Self {
        let settings = Settings {
            cluster: options.cluster.min(
                (state.clusters.len() + state.account.as_ref().map_or(0, |it| it.watched.len())).saturating_sub(1),
            ),
            range: options.range,
            columns: options.columns.clone(),
            sort: None,
            is_reversed: false,
        };
        let first_page = options.first_page.or(options.shows_clusters.then_some("clusters"));
        let now = options.clock.now();
        let shared = AppShared {
            options,
            state: Arc::clone(&state),
            settings,
            now,
            is_paused: false,
            live: None,
            targets: RefCell::default(),
        };
        let mut app = Self {
            shared,
            latest: state,
            pages: Vec::new(),
            visit: AccountVisit::default(),
            overlay: None,
            toasts: Vec::new(),
            pointer: Pointer::default(),
            demo: Demo::default(),
            is_too_small: false,
            inspected: None,
            reads_logs: false,
            live_request: None,
            tasks: Vec::new(),
        };
        app.open_first_page(None);
        app.update_time();
        app.reset_live();
        if let Some(name) = first_page {
            app.open_page(name);
        }
        if app.shared.settings.cluster > 0 {
            app.tasks.push(Task::Send(Command::Focus { cluster: app.shared.settings.cluster }));
        }
        app
    }

    /// Uses changed options from now on.
    pub fn set_options(&mut self, options: Options) {
        if options.columns != self.shared.options.columns {
            self.shared.settings.columns.clone_from(&options.columns);
        }
        let has_live_changed = options.is_live != self.shared.options.is_live;
        self.shared.options = options;
        if has_live_changed && self.pages.iter().all(|page| page.name != LIVE) {
            self.reset_live();
        }
    }

    /// Returns what the current page sees.
    #[must_use]
    pub fn context(&self) -> Context<'_> {
        self.shared.context(self.page().map_or("", |page| &page.filter))
    }

    fn page(&self) -> Option<&Page> {
        self.pages.last()
    }

    /// Returns the view that receives the keys.
    fn front(&mut self) -> (&mut dyn View, Context<'_>) {
        // The dashboard is never closed.
        let last = self.pages.len() - 1;
        let Page { view, filter, .. } = &mut self.pages[last];
        let view = self.overlay.as_mut().unwrap_or(view);
        (view.as_mut(), self.shared.context(filter))
    }

    /// Shows the latest state, unless the display is paused. Returns true if the screen may change.
    pub fn set_state(&mut self, state: Arc<AppState>) -> bool {
        let before = mem::replace(&mut self.latest, state);
        if before.generation == self.latest.generation {
            return false;
        }
        self.report_events(&before);
        if !self.shared.is_paused {
            self.show_latest();
        }
        true
    }

    fn show_latest(&mut self) {
        self.shared.state = Arc::clone(&self.latest);
        self.update_time();
        self.change_live(Live::show_newest);
        let last = self.pages.len() - 1;
        let Page { view, filter, .. } = &mut self.pages[last];
        let effects = view.update(&self.shared.context(filter));
        if !effects.is_empty() {
            // The page closes, and so does what is in front of it.
            self.overlay = None;
            self.apply(effects);
        }
    }

    /// Shows a message for every new event that matters.
    fn report_events(&mut self, before: &AppState) {
        let latest = Arc::clone(&self.latest);
        // The dashboard lists the events and the problems itself, unless it is paused.
        let is_dashboard = self.pages.len() == 1;
        let least = if is_dashboard { Level::Warning } else { Level::Done };
        for (index, (cluster, before)) in latest.clusters.iter().zip(&before.clusters).enumerate() {
            let known = before.events.last().map(|event| event.id);
            let is_new = |event: &&crate::worker::Event| known.is_none_or(|known| event.id > known);
            let matters = |event: &&crate::worker::Event| {
                event.level() >= least || matches!(event.kind, EventKind::Autoscaling { .. })
            };
            for event in cluster.events.iter().filter(is_new).filter(matters) {
                let is_here = index == self.shared.settings.cluster;
                if is_here && is_dashboard && !self.shared.is_paused && cluster.is_ongoing(event) {
                    continue;
                }
                let prefix = if is_here { String::new() } else { format!("{}: ", cluster.spec.name) };
                self.toast(event.level(), format!("{prefix}{}", event.text()));
            }
        }
    }

    /// Shows a short message.
    pub fn toast(&mut self, level: Level, text: impl Into<String>) {
        self.toasts.push(Toast { level, text: text.into(), until: Instant::now() + TOAST_DURATION });
    }

    fn update_time(&mut self) {
        if !self.shared.is_paused {
            let local = self.shared.options.clock.now();
            self.shared.now = local.checked_add(self.latest.clock_offset.unwrap_or_default()).unwrap_or(local);
        }
    }

    /// Returns the longest time until something on the screen may change by itself.
    #[must_use]
    pub fn redraw_after(&self) -> Duration {
        let is_counting = !self.shared.is_paused && self.shared.state.clusters.iter().any(ClusterState::is_operating);
        let interval = Duration::from_secs(if is_counting { 1 } else { 5 });
        let toasts = self.toasts.iter().map(|toast| toast.until.saturating_duration_since(Instant::now()));
        toasts.min().map_or(interval, |end| end.min(interval))
    }

    /// Handles input. Returns what the event loop has to do.
    pub fn handle_event(&mut self, event: &Event) -> Vec<Task> {
        self.update_time();
        match event {
            Event::Key(key) if key.kind != KeyEventKind::Release => self.handle_key(key),
            // Another program may have left the mouse on.
            Event::Mouse(mouse) if self.shared.options.mouse => self.handle_mouse(*mouse),
            Event::Paste(text) => clean(text).chars().for_each(|c| self.edit(InputRequest::InsertChar(c))),
            _ => {}
        }
        if !matches!(event, Event::Mouse(mouse) if matches!(mouse.kind, MouseEventKind::Down(_))) {
            // Until the next frame, nobody has seen what is at the place of the mouse.
            self.shared.targets.borrow_mut().clear();
        }
        self.take_tasks()
    }

    /// Returns what the event loop has to do.
    pub fn take_tasks(&mut self) -> Vec<Task> {
        self.inspect_droplet();
        self.report_shown();
        if self.pages.iter().all(|page| page.name != LOGS) && mem::take(&mut self.reads_logs) {
            self.tasks.push(Task::ReadLogs(None));
        }
        mem::take(&mut self.tasks)
    }

    fn handle_key(&mut self, key: &KeyEvent) {
        self.pointer.release();
        let context = self.front().0.key_context();
        let action = self.shared.options.keymap.action(context, self.shared.state.demo, key);
        match action {
            // Nothing is changed that cannot be seen.
            Some(action) if self.is_too_small => match action {
                KeyAction::Quit if !self.stops_something() => self.tasks.push(Task::Quit),
                KeyAction::QuitNow | KeyAction::Suspend | KeyAction::Redraw => self.press(action),
                _ => {}
            },
            Some(action) => self.press(action),
            None if context == KeyContext::Text => {
                if let Some(request) = edit_request(key) {
                    self.edit(request);
                }
            }
            None => {}
        }
    }

    fn edit(&mut self, request: InputRequest) {
        let (view, context) = self.front();
        if view.key_context() == KeyContext::Text {
            let effects = view.edit(request, &context);
            self.apply(effects);
        }
    }

    /// Does what a key does.
    pub(super) fn press(&mut self, action: KeyAction) {
        if self.overlay.is_none() && action.needs_configuration() && self.context().cluster.group.is_some() {
            return self.offer_init();
        }
        if self.shared.is_paused && action.needs_confirmation() {
            self.set_paused(false);
            self.toast(Level::Info, "The display is no longer paused");
        }
        if action == KeyAction::Refresh && (self.reads_logs || self.shared.live.is_some()) {
            self.tasks.push(Task::RetryLogins);
        }
        let (view, context) = self.front();
        let effects = view.handle_key(action, &context).unwrap_or_else(|| self.default_effects(action));
        self.apply(effects);
    }

    /// Handles a click on something that the view in front has drawn.
    pub(super) fn click(&mut self, target: Target) {
        let (view, context) = self.front();
        let effects = view.click(target, &context);
        self.apply(effects);
    }

    /// Returns what can be clicked at this place.
    pub(super) fn target_at(&self, column: u16, row: u16) -> Option<Target> {
        self.shared.targets.borrow().at(column, row)
    }

    fn set_paused(&mut self, is_paused: bool) {
        self.shared.is_paused = is_paused;
        if !is_paused {
            self.show_latest();
        }
    }

    fn apply(&mut self, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Open(view) => self.pages.push(Page { name: "", view, filter: String::new() }),
                Effect::ShowLogs(scope) => self.show_logs(scope),
                Effect::Show(view) => self.overlay = Some(view),
                Effect::Close => {
                    if self.overlay.take().is_none() && self.pages.len() > 1 {
                        self.pages.pop();
                    }
                }
                Effect::Press(action) => self.press(action),
                Effect::SelectCluster(index) => self.select_cluster(index, None),
                Effect::OpenGroup(index, droplet) => self.select_cluster(index, droplet),
                Effect::SetRange(range) => {
                    self.shared.settings.range = range;
                    // The charts may still look the same, because the history is being fetched or is shorter.
                    self.toast(Level::Info, format!("Showing the last {}", format_duration(range)));
                    self.tasks.push(Task::Send(Command::Range { cluster: self.shared.settings.cluster, range }));
                }
                Effect::MoveLive(seconds) => self.move_live(seconds),
                Effect::ZoomLive(seconds) => self.change_live(|live, _| live.seconds_per_dot = seconds),
                Effect::SetFilter(filter) => {
                    if let Some(page) = self.pages.last_mut() {
                        page.filter = filter;
                    }
                }
                Effect::Sort(column) => self.shared.settings.sort_by(column),
                Effect::ToggleColumn(column) => self.shared.settings.toggle_column(column),
                Effect::Toast(level, text) => self.toast(level, text),
                Effect::Run(task) => self.tasks.push(task),
            }
        }
    }

    fn open_page(&mut self, name: &'static str) {
        if name == LIVE {
            self.start_live();
        }
        let view = pages::open(name, &self.context(), self.page().and_then(|page| page.view.droplet()));
        self.pages.extend(view.map(|view| Page { name, view, filter: String::new() }));
    }

    fn show_logs(&mut self, scope: LogScope) {
        // The page has a pause of its own.
        if self.shared.is_paused {
            self.set_paused(false);
        }
        let filter = self.pages.pop_if(|page| page.name == LOGS).map(|page| page.filter).unwrap_or_default();
        self.pages.retain(|page| page.name != LOGS);
        let (view, request) = LogsPage::open(scope, &self.context());
        self.pages.push(Page { name: LOGS, view: Box::new(view), filter });
        self.tasks.push(Task::ReadLogs(Some(request)));
        self.reads_logs = true;
    }

    /// Passes logs to their page.
    pub fn add_logs(&mut self, batch: LogBatch) {
        if let Some(page) = self.pages.iter_mut().find(|page| page.name == LOGS) {
            page.view.add_logs(batch);
        }
    }

    /// Shows the dashboard of another cluster.
    fn select_cluster(&mut self, cluster: usize, droplet: Option<DropletId>) {
        if cluster == self.shared.settings.cluster {
            return;
        }
        let range = self.shared.settings.range;
        self.remember_page();
        self.shared.settings.cluster = cluster;
        self.open_first_page(droplet);
        self.tasks.extend([Command::Focus { cluster }, Command::Range { cluster, range }].map(Task::Send));
        self.reset_live();
    }

    /// Tells the worker which droplet is shown, so that it fetches its details.
    fn inspect_droplet(&mut self) {
        let droplet = self.page().and_then(|page| page.view.inspected_droplet()).filter(|_| !self.shared.is_paused);
        let inspected = droplet.map(|droplet| (self.shared.settings.cluster, droplet));
        let before = mem::replace(&mut self.inspected, inspected);
        if before == inspected {
            return;
        }
        let closed = before.filter(|(cluster, _)| inspected.is_none_or(|(other, _)| other != *cluster));
        let closed = closed.map(|(cluster, _)| Command::Inspect { cluster, droplet: None });
        let opened = inspected.map(|(cluster, droplet)| Command::Inspect { cluster, droplet: Some(droplet) });
        self.tasks.extend(closed.into_iter().chain(opened).map(Task::Send));
    }

    /// Draws a frame.
    pub fn draw(&mut self, frame: &mut Frame) {
        self.update_time();
        let now = Instant::now();
        self.toasts.retain(|toast| toast.until > now);
        self.shared.targets.borrow_mut().clear();
        let area = frame.area();
        self.is_too_small = area.width < frame::MIN_SIZE.0 || area.height < frame::MIN_SIZE.1;
        if self.is_too_small {
            frame::draw_too_small(frame, &self.context());
        } else {
            self.draw_views(frame, area);
        }
        frame::style_text(frame.buffer_mut(), self.shared.options.theme.text);
        frame::sanitize(frame.buffer_mut(), self.shared.options.ascii);
    }

    fn draw_views(&mut self, frame: &mut Frame, area: Rect) {
        let rows = [Constraint::Length(1), Constraint::Fill(1), Constraint::Length(1)];
        let [header, body, footer] = Layout::vertical(rows).areas(area);
        let last = self.pages.len() - 1;
        let Page { view, filter, .. } = &mut self.pages[last];
        let context = self.shared.context(filter);
        let latest = Context { state: &self.latest, cluster: self.latest.cluster(context.settings.cluster), ..context };
        frame::draw_header(frame, header, &latest);
        // The text stands below the name of the cluster.
        view.draw(frame, body.inner(Margin::new(1, 0)), &context);
        let (keys, hints): (KeyContext, Vec<Hint>) = match &mut self.overlay {
            Some(overlay) => {
                // Only what is in front can be clicked. A click beside a list closes it.
                context.targets.borrow_mut().clear();
                if overlay.key_context() != KeyContext::Dialog {
                    context.target(area, Target::Key(KeyAction::Back));
                }
                overlay.draw(frame, body, &context);
                (overlay.key_context(), overlay.hints(&context))
            }
            None => (KeyContext::Page, view.hints(&context)),
        };
        let room = self.toasts.last().map_or(footer, |toast| frame::draw_toast(frame, footer, &context, toast));
        frame::draw_footer(frame, room, &context, keys, &hints);
    }
}
