//! The app without its terminal: the open pages, the overlay in front of them, and the state that
//! they share.

mod account;
mod draw;
mod effects;
mod input;
mod keys;
mod live;
mod past;
mod tabs;
mod toasts;

use std::cell::RefCell;
use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use account::AccountVisit;
use jiff::Timestamp;
use past::Present;

use super::Options;
use super::command::CommandParser;
use super::demo::Demo;
use super::frame::Toast;
use super::live::Live;
use super::live_feed::LiveRequest;
use super::mouse::Pointer;
use super::replay_feed::RecordedPast;
use super::tab::Tab;
use super::view::{Context, Settings, Targets, Task, View};
use crate::config::keymap::KeyAction;
use crate::control::worker::{AppState, ClusterState, Command, Reviews};
use crate::model::cluster::DropletId;

/// What all views see.
struct AppShared {
    options: Options,
    /// The state that is shown. While the display is paused, it is not the latest.
    state: Arc<AppState>,
    settings: Settings,
    now: Timestamp,
    is_paused: bool,
    live: Option<Live>,
    past: Option<RecordedPast>,
    targets: RefCell<Targets>,
    parse_command: CommandParser,
    reviews: Reviews,
}

impl AppShared {
    fn context<'a>(&'a self, filter: &'a str) -> Context<'a> {
        let Self {
            options,
            state,
            settings,
            now,
            is_paused,
            live,
            past,
            targets,
            parse_command,
            reviews,
        } = self;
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
            recorded: past.as_ref().filter(|past| past.cluster == settings.cluster),
            targets,
            parse_command: *parse_command,
            reviews,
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
    toasts: Vec<Toast>,
    pub(super) pointer: Pointer,
    pub(super) demo: Demo,
    is_too_small: bool,
    /// The droplet whose details the worker fetches, with its cluster.
    inspected: Option<(usize, DropletId)>,
    visit: AccountVisit,
    reads_logs: bool,
    /// The droplet whose logs are read for a panel.
    followed: Option<DropletId>,
    live_request: Option<LiveRequest>,
    tasks: Vec<Task>,
}

impl App {
    /// Opens the overview, or the list of clusters.
    pub(crate) fn open(
        state: Arc<AppState>,
        options: Options,
        parse_command: CommandParser,
    ) -> Self {
        let settings = Settings {
            cluster: options.cluster.min(
                (state.clusters.len() + state.account.as_ref().map_or(0, |it| it.watched.len()))
                    .saturating_sub(1),
            ),
            range: options.range,
            cursor: None,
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
            past: None,
            targets: RefCell::default(),
            parse_command,
            reviews: Reviews::default(),
        };
        let mut app = Self {
            shared,
            latest: state,
            present: None,
            pages: Vec::new(),
            previous_tab: Tab::default(),
            last_action: None,
            visit: AccountVisit::default(),
            overlay: None,
            toasts: Vec::new(),
            pointer: Pointer::default(),
            demo: Demo::default(),
            is_too_small: false,
            inspected: None,
            reads_logs: false,
            followed: None,
            live_request: None,
            tasks: Vec::new(),
        };
        app.open_first_page(None);
        app.update_time();
        app.reset_live();
        if let Some(name) = first_page {
            app.press(KeyAction::Page(name));
        }
        if app.shared.settings.cluster > 0 {
            app.tasks.push(Task::Send(Command::Focus { cluster: app.shared.settings.cluster }));
        }
        app
    }

    pub(crate) fn set_reviews(&mut self, reviews: Reviews) {
        self.shared.reviews = reviews;
    }

    /// Uses changed options from now on.
    pub fn set_options(&mut self, options: Options) {
        if options.columns != self.shared.options.columns {
            self.shared.settings.columns.clone_from(&options.columns);
        }
        let has_live_changed = options.is_live != self.shared.options.is_live;
        self.shared.options = options;
        if has_live_changed && self.tab() != Tab::Live {
            self.reset_live();
        }
    }

    /// Returns what the current page sees.
    pub fn context(&self) -> Context<'_> {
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

    fn update_time(&mut self) {
        if !self.shared.is_paused {
            let local = self.shared.options.clock.now();
            self.shared.now =
                local.checked_add(self.latest.clock_offset.unwrap_or_default()).unwrap_or(local);
        }
    }

    /// Returns the longest time until something on the screen may change by itself.
    pub fn redraw_after(&self) -> Duration {
        let is_counting = !self.shared.is_paused
            && self.shared.state.clusters.iter().any(ClusterState::is_operating);
        let interval = Duration::from_secs(if is_counting { 1 } else { 5 });
        let toasts =
            self.toasts.iter().map(|toast| toast.until.saturating_duration_since(Instant::now()));
        toasts.min().map_or(interval, |end| end.min(interval))
    }

    /// Returns what the event loop has to do.
    #[doc(hidden)]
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
        let was_playing = !is_paused && self.stop_playing();
        self.shared.is_paused = is_paused;
        if was_playing && self.tab() == Tab::Live {
            self.open_tab(Tab::Events);
        }
        if !is_paused {
            self.show_latest();
        }
    }

    /// Tells the worker which droplet is shown, so that it fetches its details.
    fn inspect_droplet(&mut self) {
        let droplet = self
            .page()
            .and_then(|page| page.view.inspected_droplet())
            .filter(|_| !self.shared.is_paused);
        let inspected = droplet.map(|droplet| (self.shared.settings.cluster, droplet));
        let before = mem::replace(&mut self.inspected, inspected);
        if before == inspected {
            return;
        }
        let closed =
            before.filter(|(cluster, _)| inspected.is_none_or(|(other, _)| other != *cluster));
        let closed = closed.map(|(cluster, _)| Command::Inspect { cluster, droplet: None });
        let opened = inspected
            .map(|(cluster, droplet)| Command::Inspect { cluster, droplet: Some(droplet) });
        self.tasks.extend(closed.into_iter().chain(opened).map(Task::Send));
    }
}
