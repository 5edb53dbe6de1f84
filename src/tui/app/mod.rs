//! The app without its terminal: the open pages, the overlay in front of them, and the state that
//! they share.

mod account;
mod draw;
mod effects;
mod input;
mod jobs;
mod keys;
mod live;
mod past;
mod quit;
mod resize;
mod tabs;
mod toasts;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use account::AccountVisit;
use jiff::Timestamp;
use past::Present;

use super::Options;
use super::command::CommandParser;
use super::demo::Demo;
use super::event_loop::mouse::Pointer;
use super::feeds::live_feed::LiveRequest;
use super::feeds::replay_feed::RecordedPast;
use super::frame::Toast;
use super::headline::LogFinding;
use super::job::ShownJob;
use super::live::Live;
use super::pages::OutputSource;
use super::status::health::late_at;
use super::stopwatch::Stopwatch;
use super::tab::Tab;
use super::view::{Context, Settings, Targets, Task, View};
use crate::config::Config;
use crate::config::keymap::KeyAction;
use crate::control::recording::RecordedCause;
use crate::control::scaling::Resize;
use crate::control::worker::{AppState, ClusterState, Command, Reviews};
use crate::model::cluster::{DropletId, Nonce, elapsed};

/// The state that the app shares with all views.
struct AppShared {
    options: Options,
    /// The state that is shown. While the display is paused, it is not the latest.
    state: Arc<AppState>,
    settings: Settings,
    now: Timestamp,
    stopwatch: Stopwatch,
    is_paused: bool,
    live: Option<Live>,
    past: Option<RecordedPast>,
    expects_past: bool,
    targets: RefCell<Targets>,
    last_log_finding: RefCell<Option<LogFinding>>,
    parse_command: CommandParser,
    reviews: Reviews,
    own_removals: BTreeMap<usize, Nonce>,
    config: Option<Arc<Config>>,
    job: Option<ShownJob>,
    last_output: Option<OutputSource>,
    palette_lines: Vec<String>,
}

impl AppShared {
    fn new(state: Arc<AppState>, options: Options, parse_command: CommandParser) -> Self {
        let group_count = state.account.as_ref().map_or(0, |account| account.watched.len());
        let last_index = (state.clusters.len() + group_count).saturating_sub(1);
        let settings = Settings {
            cluster: options.cluster.min(last_index),
            range: options.range,
            cursor: None,
            columns: options.columns.clone(),
            sort: None,
            is_reversed: false,
            marks: BTreeMap::new(),
            earlier_marks: BTreeMap::new(),
        };

        Self {
            now: options.clock.now(),
            stopwatch: Stopwatch::Running,
            options,
            state,
            settings,
            is_paused: false,
            live: None,
            past: None,
            expects_past: false,
            targets: RefCell::default(),
            last_log_finding: RefCell::default(),
            parse_command,
            reviews: Reviews::default(),
            own_removals: BTreeMap::new(),
            config: None,
            job: None,
            last_output: None,
            palette_lines: Vec::new(),
        }
    }

    fn context<'a>(&'a self, filter: &'a str) -> Context<'a> {
        Context {
            state: &self.state,
            cluster: self.state.cluster(self.settings.cluster),
            settings: &self.settings,
            filter,
            options: &self.options,
            now: self.now,
            instant: self.stopwatch.now(),
            is_paused: self.is_paused,
            live: self.live.as_ref(),
            recorded: self.past.as_ref().filter(|past| past.cluster == self.settings.cluster),
            expects_past: self.expects_past,
            targets: &self.targets,
            last_log_finding: &self.last_log_finding,
            parse_command: self.parse_command,
            reviews: &self.reviews,
            own_removals: &self.own_removals,
            config: self.config.as_deref(),
            job: self.job.as_ref(),
            last_output: self.last_output,
            palette_lines: &self.palette_lines,
        }
    }
}

/// An open tab, or details in front of it.
struct Page {
    tab: Tab,
    view: Box<dyn View>,
    filter: String,
}

impl Page {
    fn new(tab: Tab, view: Box<dyn View>) -> Self {
        Self { tab, view, filter: String::new() }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Inspected {
    cluster: usize,
    droplet: DropletId,
}

pub struct App {
    shared: AppShared,
    latest: Arc<AppState>,
    /// The live samples of the present, while recorded ones take their place.
    present: Option<Present>,
    /// The overview or the account, then the open tab if it is another one, then its details.
    pages: Vec<Page>,
    previous_tab: Tab,
    /// The last key on a page.
    last_action: Option<KeyAction>,
    overlay: Option<Box<dyn View>>,
    /// The last number of droplets that was confirmed, by the index of the cluster.
    confirmed_resizes: BTreeMap<usize, Resize>,
    /// When a series has last ended by itself, by the index of its cluster.
    series_ends: BTreeMap<usize, Instant>,
    quits_after_series: bool,
    toasts: Vec<Toast>,
    pub(super) pointer: Pointer,
    pub(super) demo: Demo,
    /// The columns of the last frame.
    width: u16,
    is_too_small: bool,
    /// What was read of the recording while the overview was frozen.
    unshown_past: Option<RecordedPast>,
    /// The droplet whose details the control loop fetches, with its cluster.
    inspected: Option<Inspected>,
    visit: AccountVisit,
    reads_logs: bool,
    /// The droplet whose logs are read for a panel.
    followed: Option<DropletId>,
    live_request: Option<LiveRequest>,
    tasks: Vec<Task>,
}

impl App {
    /// Opens the overview, or the list of clusters.
    pub fn open(state: Arc<AppState>, options: Options, parse_command: CommandParser) -> Self {
        let first_page = options.first_page;
        let mut app = Self {
            shared: AppShared::new(Arc::clone(&state), options, parse_command),
            latest: state,
            present: None,
            pages: Vec::new(),
            previous_tab: Tab::default(),
            last_action: None,
            visit: AccountVisit::default(),
            overlay: None,
            confirmed_resizes: BTreeMap::new(),
            series_ends: BTreeMap::new(),
            quits_after_series: false,
            toasts: Vec::new(),
            pointer: Pointer::default(),
            demo: Demo::default(),
            width: 0,
            is_too_small: false,
            unshown_past: None,
            inspected: None,
            reads_logs: false,
            followed: None,
            live_request: None,
            tasks: Vec::new(),
        };

        app.open_first_page(None);
        app.update_time();
        app.reset_live();
        if let Some(page) = first_page {
            app.press(KeyAction::Page(page));
        }
        if app.shared.settings.cluster > 0 {
            app.tasks.push(Task::Send(Command::Focus { cluster: app.shared.settings.cluster }));
        }
        app
    }

    pub(crate) fn set_reviews(&mut self, reviews: Reviews) {
        self.shared.reviews = reviews;
    }

    /// Sets the configuration, so that advice can name the file and line of a setting.
    pub fn set_config(&mut self, config: Option<Arc<Config>>) {
        self.shared.config = config;
    }

    /// Uses changed options from now on.
    pub(crate) fn set_options(&mut self, options: Options) {
        if options.columns != self.shared.options.columns {
            self.shared.settings.columns.clone_from(&options.columns);
        }
        let has_live_changed = options.is_live != self.shared.options.is_live;
        self.shared.options = options;
        if has_live_changed && self.tab() != Tab::Live {
            self.reset_live();
        }
    }

    /// Returns the likely cause that the last frame has found in the logs, and its cluster.
    pub fn logged_cause(&self) -> Option<(&RecordedCause, &ClusterState)> {
        let cause = self.page()?.view.logged_cause()?;
        // A group that is only watched has no recording, and is not among the clusters.
        let cluster = self.latest.clusters.get(self.shared.settings.cluster)?;
        Some((cause, cluster))
    }

    /// Returns what the current page sees.
    pub fn page_context(&self) -> Context<'_> {
        self.shared.context(self.page().map_or("", |page| &page.filter))
    }

    fn page(&self) -> Option<&Page> {
        self.pages.last()
    }

    /// Returns the view that receives the keys.
    fn front(&mut self) -> (&mut dyn View, Context<'_>) {
        // The first page is never closed.
        let last = self.pages.len() - 1;
        let Page { view, filter, .. } = &mut self.pages[last];
        let view = self.overlay.as_mut().unwrap_or(view);
        (view.as_mut(), self.shared.context(filter))
    }

    /// Shows the latest state, unless the display is paused. Returns true if the screen may change.
    pub fn show_state(&mut self, state: Arc<AppState>) -> bool {
        let before = mem::replace(&mut self.latest, state);
        if before.generation == self.latest.generation {
            return false;
        }
        self.report_events(&before);
        self.follow_series(&before);
        self.find_own_removals();
        if !self.shared.is_paused {
            self.show_latest();
            self.ask_again(&before);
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

    /// Freezes the clock that times dialogs and messages.
    pub fn stop_time_at(&mut self, at: Instant) {
        self.shared.stopwatch = Stopwatch::StoppedAt(at);
    }

    pub(super) fn instant(&self) -> Instant {
        self.shared.stopwatch.now()
    }

    fn update_time(&mut self) {
        if !self.shared.is_paused {
            self.shared.now = self.server_time();
        }
    }

    fn server_time(&self) -> Timestamp {
        let local = self.shared.options.clock.now();
        local.checked_add(self.latest.clock_offset.unwrap_or_default()).unwrap_or(local)
    }

    /// Returns the time until the header calls the data outdated, unless a refresh comes first.
    fn time_until_late(&self) -> Option<Duration> {
        let now = self.server_time();
        let late_at = late_at(self.latest.cluster(self.shared.settings.cluster))?;
        (late_at > now).then(|| elapsed(now, late_at))
    }

    /// Returns the longest time until something on the screen may change by itself.
    pub(crate) fn redraw_after(&self) -> Duration {
        let works = |it: &ClusterState| it.is_operating() || it.running_series().is_some();
        let is_counting = (!self.shared.is_paused && self.shared.state.clusters.iter().any(works))
            || self.shared.job.as_ref().is_some_and(ShownJob::is_running);
        let interval = Duration::from_secs(if is_counting || self.reads_logs { 1 } else { 5 });
        let toasts =
            self.toasts.iter().map(|toast| toast.until.saturating_duration_since(self.instant()));
        toasts.chain(self.time_until_late()).min().map_or(interval, |end| end.min(interval))
    }

    /// Returns what the event loop has to do.
    pub fn drain_tasks(&mut self) -> Vec<Task> {
        self.inspect_droplet();
        self.report_shown();
        if self.tab() != Tab::Logs && mem::take(&mut self.reads_logs) {
            self.tasks.push(Task::ReadLogs(None));
        }
        self.follow_logs();
        mem::take(&mut self.tasks)
    }

    fn set_paused(&mut self, is_paused: bool) {
        if is_paused {
            self.shared.is_paused = true;
            self.dismiss_toast(input::UNFROZEN);
            return;
        }

        let was_playing = self.stop_playing();
        self.shared.is_paused = false;
        if was_playing && self.tab() == Tab::Live {
            self.open_tab(Tab::Events);
        }
        self.show_latest();
    }

    /// Tells the control loop which droplet is shown, so that it fetches its details.
    fn inspect_droplet(&mut self) {
        let current = self.droplet_to_inspect();
        let previous = mem::replace(&mut self.inspected, current);
        if previous == current {
            return;
        }

        // A new request replaces a cluster's previous one, so only another cluster needs a stop.
        let current_cluster = current.map(|inspected| inspected.cluster);
        if let Some(Inspected { cluster, .. }) = previous
            && current_cluster != Some(cluster)
        {
            self.tasks.push(Task::Send(Command::Inspect { cluster, droplet: None }));
        }
        if let Some(Inspected { cluster, droplet }) = current {
            self.tasks.push(Task::Send(Command::Inspect { cluster, droplet: Some(droplet) }));
        }
    }

    fn droplet_to_inspect(&self) -> Option<Inspected> {
        if self.shared.is_paused {
            return None;
        }
        let droplet = self.page()?.view.inspected_droplet()?;
        Some(Inspected { cluster: self.shared.settings.cluster, droplet })
    }
}
