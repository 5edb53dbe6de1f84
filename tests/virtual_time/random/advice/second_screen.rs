//! A second screen beside the person's. At each glance it shows another tab at another size, in the
//! present or in the past, and is held against what has really happened.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use crossterm::event::{KeyCode, KeyModifiers};
use dropscale::control::recording::{
    Playback, RecordedPeriod, Recorder, find_present_incidents, record_state,
};
use dropscale::simulator::SharedWorld;
use dropscale::tui::{Options, RecordedPast, fixtures};
use dropscale::worker::{AppState, Handle};
use fastrand::Rng;
use jiff::Timestamp;
use tempfile::TempDir;
use tokio::time::sleep;

use super::purchases::Purchases;
use super::real_pace::{Changes, find_wrong_age};
use super::{events, figures, headline};
use crate::random::traffic::day::{Day, Kind, Trouble};
use crate::random::traffic::run::{MINUTE, Stage, run_with};
use crate::support::recorded_cluster::{API, RETENTION};
use crate::tui::screen::Screen;

pub const SIZES: [(u16, u16); 3] = [(80, 24), (120, 36), (200, 60)];
pub const TABS: [char; 7] = ['i', 'p', 'T', 'e', 'R', 'w', 'c'];

/// Every part of a period has failed if this share of its requests has.
const FAILING_SHARE: f64 = 0.1;

/// The step of the metrics.
pub const STEP: Duration = Duration::from_secs(120);

/// The present is known after a whole step, its delay, and the next refresh.
pub const TIME_TO_KNOW: Duration = Duration::from_secs(420);

const RUN: &str = "interface";

/// The simulator's totals at one glance.
struct Totals {
    at: Timestamp,
    requests: f64,
    failed_requests: f64,
}

/// What the interface records, as far as it has been read.
pub struct Recording {
    folder: TempDir,
    recorder: Arc<Recorder>,
    period: RecordedPeriod,
}

impl Recording {
    pub fn start(interface: &Handle) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let recorder = Arc::new(Recorder::new(folder.path(), API, RUN, RETENTION));
        tokio::spawn(record_state(Arc::clone(&recorder), interface.state.clone()));
        Self { folder, recorder, period: RecordedPeriod::default() }
    }

    pub fn read(&mut self, state: &AppState, now: Timestamp) -> RecordedPast {
        let cluster = &state.clusters[0];
        let account = cluster.observation().and_then(|seen| seen.account_id.as_deref());
        self.recorder.flush(MINUTE);
        let key = self.recorder.key("web", account);
        self.period.read(self.folder.path(), key, [0, i64::MAX]).unwrap();

        let replay = Arc::new(Playback::new(&self.period, &cluster.history, RUN));
        let incidents = Arc::new(find_present_incidents(&self.period, &replay, cluster, now));
        RecordedPast { replay, incidents, ..RecordedPast::default() }
    }
}

pub struct SecondScreen {
    screen: Screen,
    world: SharedWorld,
    rng: Rng,
    glances: usize,
    truth: Vec<Totals>,
    recording: Recording,
    purchases: Purchases,
    changes: Changes,
}

impl SecondScreen {
    pub fn new(screen: Screen, interface: &Handle, stage: &Stage, seed: u64) -> Self {
        let world = stage.cloud.world().clone();
        let mut rng = Rng::with_seed(seed);
        let glances = rng.usize(..TABS.len() * SIZES.len());
        let recording = Recording::start(interface);
        let purchases = Purchases::default();
        let changes = Changes::new(stage);
        Self { screen, world, rng, glances, truth: Vec::new(), recording, purchases, changes }
    }

    /// Returns what is wrong with the next screen, and its text.
    pub fn glance(&mut self, state: Arc<AppState>) -> Option<String> {
        let totals = self.world.with(|world| world.totals());
        let at = self.world.clock().now();
        self.truth.push(Totals {
            at,
            requests: totals.requests,
            failed_requests: totals.failed_requests,
        });

        self.world.with(|world| self.purchases.observe(world, at));
        self.world.with(|world| self.changes.observe(world, at));

        self.screen.app.set_past(self.recording.read(&state, at));
        self.screen.app.show_state(state);
        self.show_next();
        let text = self.screen.text();
        if let Some(fault) = self.find_fault(&text, at) {
            return Some(format!("{fault}:\n{text}"));
        }
        if let Some(fault) = self.changes.find_wrong_tense(&text, at).or(find_wrong_age(&text, at))
        {
            return Some(format!("{fault}:\n{text}"));
        }
        self.read_all_events()
    }

    /// A short list can hide a repetition, so the longest one gets a turn after each round of tabs.
    fn read_all_events(&mut self) -> Option<String> {
        if !self.glances.is_multiple_of(TABS.len()) {
            return None;
        }
        self.press(KeyCode::Char('e'));
        self.screen.resize(200, 60);
        let text = self.screen.text();
        Some(format!("{}:\n{text}", events::find_repetition(&text)?))
    }

    /// The numbers of tabs and sizes share no factor, so every pair gets its turn.
    fn show_next(&mut self) {
        self.glances += 1;
        self.press(KeyCode::Char('i'));
        if self.rng.usize(..4) == 0 {
            // The cursor moves by the columns of the chart that was drawn last.
            self.press(KeyCode::Char('c'));
            self.screen.resize(80, 24);
            for _ in 0..self.rng.usize(1..40) {
                self.press(KeyCode::Left);
            }
            self.press(KeyCode::Char('c'));
        }

        let tab = TABS[self.glances % TABS.len()];
        if tab != 'i' {
            self.press(KeyCode::Char(tab));
        }
        let (width, height) = SIZES[self.glances % SIZES.len()];
        self.screen.resize(width, height);
    }

    fn press(&mut self, key: KeyCode) {
        self.screen.press_early(key, KeyModifiers::NONE);
    }

    fn find_fault(&self, screen: &str, now: Timestamp) -> Option<String> {
        if let Some(advice) = headline::find_conflict(screen) {
            return Some(format!("{advice:?} is contradicted"));
        }
        if let Some(disagreement) = figures::find_disagreement(screen) {
            return Some(disagreement);
        }
        if let Some(repetition) = events::find_repetition(screen) {
            return Some(repetition);
        }
        if let Some(waste) = self.world.with(|it| self.purchases.find_waste(screen, it, now)) {
            return Some(waste);
        }

        let period = match figures::shown_time(screen) {
            Some(time) => {
                let at = last_time_of_day(time, now);
                [at - STEP, at + TIME_TO_KNOW]
            }
            None => [now - TIME_TO_KNOW, now],
        };
        if figures::hides_failures(screen) && self.has_failed_throughout(period) {
            return Some("the first row hides failing requests".to_owned());
        }
        None
    }

    fn has_failed_throughout(&self, [start, end]: [Timestamp; 2]) -> bool {
        let Some(first) = self.truth.iter().rposition(|totals| totals.at <= start) else {
            return false;
        };
        let Some(last) = self.truth.iter().position(|totals| totals.at >= end) else {
            return false;
        };
        self.truth[first..=last].windows(2).all(|pair| {
            let failed = pair[1].failed_requests - pair[0].failed_requests;
            failed > (pair[1].requests - pair[0].requests) * FAILING_SHARE
        })
    }
}

fn last_time_of_day(time: &str, now: Timestamp) -> Timestamp {
    let today: Timestamp = format!("{}T{time}Z", now.strftime("%F")).parse().unwrap();
    if today <= now { today } else { today - Duration::from_hours(24) }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_screen_that_hides_an_outage_is_found() {
    let day = Day::new(3, 55.0, 14).with(Trouble::since(Kind::FailingDatabase(0.4), 1));
    let mut faults = Vec::new();
    run_with(&day, async |stage| {
        let interface = stage.start_interface(false);
        let world = stage.cloud.world().clone();
        let options = Options { clock: Arc::clone(world.clock()), ..fixtures::options() };
        let published = AppState::clone(&interface.state.borrow());
        let screen = Screen::of_published(published, options, SIZES[0]);
        let mut second_screen = SecondScreen::new(screen, &interface, stage, 0);
        for _ in 0..13 {
            sleep(MINUTE).await;
            let state = Arc::clone(&interface.state.borrow());
            assert_eq!(second_screen.glance(state), None);
        }

        second_screen.press(KeyCode::Char('i'));
        second_screen.press(KeyCode::Char('e'));
        second_screen.screen.resize(200, 60);
        second_screen.screen.expect("│ ✗ Errors started");

        let now = world.clock().now();
        let earlier = (now - MINUTE * 8).strftime("%T");
        for first_row in ["● Healthy".to_owned(), format!("{earlier}  3 droplets")] {
            faults.push(second_screen.find_fault(&format!("web\n {first_row}\n\n\nkeys"), now));
        }
        pending::<()>().await;
    });
    assert_eq!(faults, vec![Some("the first row hides failing requests".to_owned()); 2]);
}
