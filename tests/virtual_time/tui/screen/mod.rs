//! The interface without a terminal: what keys do, what the screen shows, and what must never
//! happen.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crossterm::event::{
    Event, KeyCode, KeyEvent, KeyModifiers, MouseButton, MouseEvent, MouseEventKind,
};
use dropscale::app::commands::parse_palette;
use dropscale::cluster::{DropletId, Observation};
use dropscale::model::findings::findings;
use dropscale::policy::{Refusal, decide};
use dropscale::scaling::{Change, Operation, Resize, Selection};
use dropscale::tui::fixtures::{self, BASE, Fixture};
use dropscale::tui::task::Task;
use dropscale::tui::{App, Colors, Options, Theme};
use dropscale::worker::{AppState, ClusterState, Command, Evaluation, EventKind};
use ratatui::Terminal;
use ratatui::backend::TestBackend;
use ratatui::buffer::Buffer;
use ratatui::style::Color;

use crate::support::sample::{pairs, sample};

mod advice;
mod autoscaling;
mod charts;
mod commands;
mod dialogs;
mod headline;
mod input;
mod key_names;
mod layout;
pub mod live;
pub mod log_summary;
mod logs;
mod named_keys;
mod one_dialog;
mod pages;
mod palette_words;
mod pane;
mod paste;
mod patch_day;
mod put_back;
mod readable;
mod real_pace;
mod reboot;
mod recording;
mod release;
mod resize;
mod second_terminal;
mod series;
mod session;
mod settings;
mod shared_work;
mod start_time;
mod story;
mod tabs;
mod typing;
pub mod visitors;
mod why;
mod words;

/// The app on a screen of a certain size.
pub struct Screen {
    pub app: App,
    state: AppState,
    terminal: Terminal<TestBackend>,
    /// The reads that dialogs have asked for. They are kept apart from the tasks of the keys.
    pub lock_reads: Vec<Task>,
    time_read: Duration,
}

impl Screen {
    pub fn new(fixture: Fixture) -> Self {
        Self::with(fixture.build(), fixtures::options(), (120, 36))
    }

    /// Shows a state that a test may have changed.
    pub fn with(mut state: AppState, options: Options, size: (u16, u16)) -> Self {
        for cluster in &mut state.clusters {
            cluster.assess();
        }
        Self::of_published(state, options, size)
    }

    pub fn of_published(state: AppState, options: Options, (width, height): (u16, u16)) -> Self {
        let mut app = App::open(Arc::new(state.clone()), options, parse_palette);
        // A test with a runtime has virtual time, which no stall affects.
        if tokio::runtime::Handle::try_current().is_err() {
            app.stop_time_at(Instant::now());
        }
        let terminal = Terminal::new(TestBackend::new(width, height)).unwrap();
        let mut screen =
            Self { app, state, terminal, lock_reads: Vec::new(), time_read: Duration::ZERO };
        screen.draw();
        screen
    }

    pub fn draw(&mut self) {
        let app = &mut self.app;
        self.terminal.draw(|frame| app.draw(frame)).unwrap();
    }

    pub fn resize(&mut self, width: u16, height: u16) {
        self.terminal = Terminal::new(TestBackend::new(width, height)).unwrap();
        self.draw();
    }

    /// Presses a key before the next frame is drawn.
    pub fn press_early(&mut self, code: KeyCode, modifiers: KeyModifiers) -> Vec<Task> {
        self.handle(&Event::Key(KeyEvent::new(code, modifiers)))
    }

    fn handle(&mut self, event: &Event) -> Vec<Task> {
        let mut tasks = self.app.handle_input(event);
        let is_read = |task: &mut Task| matches!(task, Task::Send(Command::ReadLock { .. }));
        self.lock_reads.extend(tasks.extract_if(.., is_read));
        tasks
    }

    /// Presses a key and draws the next frame.
    pub fn press(&mut self, code: KeyCode) -> Vec<Task> {
        let tasks = self.press_early(code, KeyModifiers::NONE);
        self.draw();
        tasks
    }

    /// Types characters. Returns the tasks of the last one.
    pub fn keys(&mut self, keys: &str) -> Vec<Task> {
        keys.chars().map(|c| self.press(KeyCode::Char(c))).last().unwrap_or_default()
    }

    /// Changes the state, as the worker does.
    pub fn update(&mut self, change: impl FnOnce(&mut AppState)) -> Vec<Task> {
        change(&mut self.state);
        for cluster in &mut self.state.clusters {
            cluster.assess();
        }
        self.state.generation += 1;
        self.app.show_state(Arc::new(self.state.clone()));
        self.draw();
        self.app.drain_tasks()
    }

    pub fn update_observation(&mut self, change: impl FnOnce(&mut Observation)) {
        self.update(|state| change(observation_mut(&mut state.clusters[0])));
    }

    /// Lets the time pass in which a dialog ignores its answer.
    pub fn read(&mut self) {
        self.time_read += Duration::from_secs(60);
        self.app.stop_time_at(Instant::now() + self.time_read);
        self.draw();
    }

    pub fn click(&mut self, text: &str) -> Vec<Task> {
        let lines = self.text();
        let find =
            |(row, line): (usize, &str)| Some((line[..line.find(text)?].chars().count(), row));
        let (column, row) = lines
            .lines()
            .enumerate()
            .find_map(find)
            .unwrap_or_else(|| panic!("no {text:?} in\n{lines}"));
        let event = |kind| {
            let (column, row) = (u16::try_from(column).unwrap(), u16::try_from(row).unwrap());
            Event::Mouse(MouseEvent { kind, column, row, modifiers: KeyModifiers::NONE })
        };
        self.app.handle_input(&event(MouseEventKind::Down(MouseButton::Left)));
        let tasks = self.handle(&event(MouseEventKind::Up(MouseButton::Left)));
        self.draw();
        tasks
    }

    pub fn buffer(&self) -> &Buffer {
        self.terminal.backend().buffer()
    }

    pub fn text(&self) -> String {
        let buffer = self.buffer();
        let width = usize::from(buffer.area.width);
        let row = |cells: &[ratatui::buffer::Cell]| {
            cells
                .iter()
                .map(ratatui::buffer::Cell::symbol)
                .collect::<String>()
                .trim_end()
                .to_owned()
        };
        buffer.content.chunks(width).map(row).collect::<Vec<_>>().join("\n")
    }

    #[track_caller]
    pub fn expect(&self, text: &str) {
        assert!(self.text().contains(text), "{text:?} is not on the screen:\n{}", self.text());
    }

    #[track_caller]
    pub fn expect_absent(&self, text: &str) {
        assert!(!self.text().contains(text), "{text:?} is on the screen:\n{}", self.text());
    }
}

/// What confirming this change does.
pub fn evaluation(cluster: &mut ClusterState) -> &mut Evaluation {
    cluster.evaluation.as_mut().unwrap()
}

pub fn observation_mut(cluster: &mut ClusterState) -> &mut Observation {
    Arc::make_mut(&mut evaluation(cluster).observation)
}

/// Replaces what is observed, and nothing that follows from it.
pub fn show_droplets_of(fixture: Fixture, cluster: &mut ClusterState) {
    *observation_mut(cluster) = fixture.build().clusters[0].observation().unwrap().clone();
}

pub fn decide_again(cluster: &mut ClusterState) {
    let decision = decide(cluster.observation().unwrap(), &cluster.spec, &cluster.policy);
    evaluation(cluster).decision = Arc::new(decision);
}

pub fn find_again(cluster: &mut ClusterState) {
    let found = findings(cluster.observation().unwrap(), &cluster.spec, &cluster.policy);
    evaluation(cluster).findings = Arc::new(found);
}

pub fn run(change: Change) -> Task {
    Task::Send(Command::Run { cluster: 0, operation: Operation::requested(change) })
}

/// What confirming this number of droplets does.
pub fn resize(count: usize, change: Change) -> Task {
    Task::Send(Command::Resize { cluster: 0, resize: Some(Resize { count, change, keep: None }) })
}

/// Adds one droplet, to have this many.
pub fn up_to(count: usize) -> Task {
    resize(count, Change::Up(1))
}

pub fn down_to(count: usize, droplets: &[DropletId]) -> Task {
    resize(count, Change::Down(Selection::Droplets(droplets.to_vec())))
}

pub fn two_clusters() -> AppState {
    let mut state = Fixture::new(3).build();
    let mut other = state.clusters[0].clone();
    "jobs".clone_into(&mut Arc::make_mut(&mut other.spec).name);
    state.clusters.push(other);
    state
}

const SIZES: [(u16, u16); 8] =
    [(1, 1), (49, 12), (50, 12), (60, 16), (80, 24), (120, 36), (200, 60), (300, 100)];

/// The keys that open every page and every overlay.
const VIEWS: [&str; 16] =
    ["", "p", "T", "O", "c", "e", "w", "o", "?", ":", "s", "x", "u", "d", "/we", "Kq"];

fn fixtures() -> Vec<AppState> {
    vec![
        Fixture::new(3).starting().build(),
        Fixture::new(0).build(),
        Fixture::new(3).build_with(false),
        Fixture::new(4).scaling_up().demo().build(),
        Fixture::new(4).scaling_down().odd_names().build(),
        Fixture::new(40).findings().api_down().build(),
        Fixture::new(3).failed().build(),
    ]
}

#[test]
fn every_view_can_be_drawn_at_every_size() {
    for (state, keys) in sample(17, pairs(fixtures(), VIEWS)) {
        let mut screen = Screen::with(state.clone(), fixtures::options(), (120, 36));
        screen.keys(keys);
        for (width, height) in SIZES {
            screen.resize(width, height);
        }
        screen.press(KeyCode::Esc);
        screen.press(KeyCode::Enter);
        for (width, height) in SIZES {
            screen.resize(width, height);
        }
    }
}

#[test]
fn names_from_the_api_cannot_control_the_terminal() {
    let mut screen = Screen::new(Fixture::new(4).odd_names());
    screen.expect("evil[31mtxt");
    screen.keys("GS");
    screen.press(KeyCode::Enter);
    let is_safe = |c: char| {
        !c.is_control() && !matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    };
    assert!(screen.text().chars().all(|c| c == '\n' || is_safe(c)));
}

#[test]
fn arrow_keys_do_not_read_as_words_in_ascii() {
    let options = Options { ascii: true, ..fixtures::options() };
    let mut screen = Screen::with(Fixture::new(3).build(), options, (120, 36));
    screen.keys("w");
    screen.expect("<up> <down> scroll");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn ascii_mode_uses_only_ascii() {
    for keys in VIEWS {
        let options = Options { ascii: true, ..fixtures::options() };
        let mut screen = Screen::with(Fixture::new(4).scaling_up().build(), options, (120, 36));
        screen.keys(keys);
        assert!(screen.text().is_ascii(), "after {keys:?}:\n{}", screen.text());
    }
}

#[test]
fn without_colours_there_are_none() {
    let options =
        Options { theme: Theme::default().with_colors(Colors::None), ..fixtures::options() };
    let mut screen = Screen::with(Fixture::new(4).findings().build(), options, (120, 36));
    screen.keys("u");
    assert!(
        screen
            .buffer()
            .content
            .iter()
            .all(|cell| cell.fg == Color::Reset && cell.bg == Color::Reset)
    );
    screen.expect("[ Cancel ]");
}

#[test]
fn the_same_state_gives_the_same_frame() {
    let mut screen = Screen::new(Fixture::new(4).scaling_up());
    let before = screen.buffer().clone();
    screen.update(|_| {});
    assert_eq!(*screen.buffer(), before);
}

#[test]
fn unknown_values_are_never_zero() {
    let state = Fixture::new(3).build_with(false);
    let mut screen = Screen::with(state, fixtures::options(), (120, 36));
    screen.expect("—");
    for keys in ["", "w", "c"] {
        screen.keys(keys);
        for zero in [" 0%", " 0.00", "0 ms"] {
            screen.expect_absent(zero);
        }
    }
}

#[test]
fn important_events_are_shown_as_messages_once() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.keys("w");
    let add = |kind: EventKind| {
        move |state: &mut AppState| {
            let events = Arc::make_mut(&mut state.clusters[0].events);
            let id = events.last().unwrap().id + 1;
            events.push(dropscale::worker::Event::new(id, fixtures::now(), kind));
        }
    };
    screen.update(add(EventKind::AutoscalingRefused(Refusal::ReadOnly)));
    screen.expect("Autoscaling stays off");
    screen.update(add(EventKind::Autoscaling { on: true }));
    screen.expect("Autoscaling is on");
}

#[test]
fn a_message_does_not_repeat_what_the_open_page_shows() {
    let cases = [("e", (120, 36)), ("", (120, 36)), ("", (80, 14)), ("R", (120, 36))];
    for (keys, size) in cases {
        let mut screen = Screen::with(Fixture::new(4).build(), fixtures::options(), size);
        screen.keys(keys);
        screen.update(|state| {
            let kind =
                EventKind::DropletsRemoved { droplets: vec![clone(9)], names: "web009".into() };
            let event = dropscale::worker::Event::new(99, fixtures::now(), kind);
            Arc::make_mut(&mut state.clusters[0].events).push(event);
        });
        assert_eq!(screen.text().matches("web009 left").count(), 1, "{}", screen.text());
        screen.keys(if keys == "e" { "" } else { "e" });
        screen.resize(120, 36);
        assert_eq!(screen.text().matches("web009 left").count(), 1, "{}", screen.text());
    }
}

#[test]
fn the_events_of_the_overview_leave_a_lasting_harm_to_the_headline() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.update(|state| {
        let text = "40% of the requests fail".to_owned();
        let kind = EventKind::Finding {
            level: dropscale::model::findings::Level::Warning,
            droplet: None,
            text: text.into(),
        };
        let event = dropscale::worker::Event::new(99, fixtures::now(), kind);
        Arc::make_mut(&mut state.clusters[0].events).push(event);
    });
    screen.expect("12:00:00 ! 40% of the requests fail");
    screen.update_observation(why::fail_requests);
    screen.expect("✗ 40% of requests fail");
    screen.expect_absent("40% of the requests fail");
}

pub fn snapshot(name: &str, screen: &Screen) {
    insta::with_settings!({ prepend_module_to_snapshot => false, omit_expression => true }, {
        insta::assert_snapshot!(name, screen.text());
    });
}

#[test]
fn the_overview_looks_as_expected() {
    let cases = vec![
        ("overview-80x24", Fixture::new(4), (80, 24)),
        ("overview-120x36", Fixture::new(4), (120, 36)),
        ("overview-200x60", Fixture::new(4), (200, 60)),
        ("overview-small", Fixture::new(4), (60, 14)),
        ("scaling-up-120x36", Fixture::new(4).load(0.9).scaling_up(), (120, 36)),
        ("scaling-down-80x24", Fixture::new(4).scaling_down(), (80, 24)),
        ("outage-120x36", Fixture::new(4).api_down(), (120, 36)),
        ("problems-120x36", Fixture::new(40).findings(), (120, 36)),
    ];
    for (name, fixture, size) in cases {
        snapshot(name, &Screen::with(fixture.build(), fixtures::options(), size));
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn pages_and_overlays_look_as_expected() {
    let cases = [
        ("chart", "c", (120, 36)),
        ("events", "e", (80, 24)),
        ("why", "w", (120, 36)),
        ("droplets", "f", (80, 24)),
        ("help", "?", (120, 36)),
        ("palette", ":", (80, 24)),
        ("confirm-up", "u", (80, 24)),
        ("confirm-down", "d", (80, 24)),
    ];
    for (name, keys, size) in cases {
        let mut screen = Screen::with(Fixture::new(4).build(), fixtures::options(), size);
        screen.keys(keys);
        snapshot(name, &screen);
    }
    let mut screen = Screen::new(Fixture::new(4));
    screen.keys("j");
    screen.press(KeyCode::Enter);
    snapshot("droplet", &screen);
    let mut screen = Screen::with(two_clusters(), fixtures::options(), (120, 36));
    screen.keys("o");
    snapshot("clusters", &screen);
}

/// The id of a clone by its number.
pub fn clone(number: u64) -> DropletId {
    DropletId(BASE.0 + number)
}

#[test]
fn keys_and_commands_have_no_backticks() {
    for (state, keys) in sample(5, pairs(fixtures(), ["", "e", "w", "o", "R", "a", "u", "d", "?G"]))
    {
        let mut screen = Screen::with(state, fixtures::options(), (200, 60));
        screen.keys(keys);
        screen.expect_absent("`");
    }
}
