//! The screen with samples that cover two minutes and arrive late: its tense, its waits, and the order
//! of its events.

use std::future::pending;

use dropscale::app::service::NotificationFeed;
use dropscale::scaling::Deployment;
use dropscale::simulator::Flaw;
use dropscale::worker::Handle;
use tokio::time::sleep;

use super::*;
use crate::random::advice::headline::rows;
use crate::random::advice::second_screen::Recording;
use crate::random::traffic::day::{Day, Kind, Trouble};
use crate::random::traffic::run::{MINUTE, Stage, run_with};

const GLANCE: Duration = Duration::from_secs(15);

/// An interface in front of the simulator.
struct Desk<'a> {
    stage: &'a Stage,
    interface: Handle,
    recording: Recording,
    screen: Screen,
    feed: NotificationFeed,
    alerts: Vec<String>,
}

impl<'a> Desk<'a> {
    fn new(stage: &'a Stage, size: (u16, u16)) -> Self {
        let interface = stage.start_interface(false);
        let clock = Arc::clone(stage.cloud.world().clock());
        let published = AppState::clone(&interface.state.borrow());
        let screen =
            Screen::of_published(published, Options { clock, ..fixtures::options() }, size);
        let recording = Recording::start(&interface);
        let feed = NotificationFeed::default();
        Self { stage, interface, recording, screen, feed, alerts: Vec::new() }
    }

    async fn glance(&mut self) -> String {
        sleep(GLANCE).await;
        let state = Arc::clone(&self.interface.state.borrow());
        let now = self.stage.cloud.world().clock().now();
        let bodies = self.feed.update(&state.clusters[0], now);
        self.alerts.extend(bodies.iter().map(|body| body["message"].to_string()));
        self.screen.app.set_past(self.recording.read(&state, now));
        self.screen.app.show_state(state);
        self.screen.draw();
        self.screen.text()
    }

    /// Returns the screens before the first one that has a text.
    async fn until(&mut self, text: &str) -> Vec<String> {
        let mut earlier = Vec::new();
        while !self.glance().await.contains(text) {
            earlier.push(self.screen.text());
            assert!(earlier.len() < 48, "{text:?} has not appeared:\n{}", self.screen.text());
        }
        earlier
    }

    async fn run(&self, change: Change) {
        let operation = Operation::requested(change);
        self.interface.commands.send(Command::Run { cluster: 0, operation }).await.unwrap();
    }

    async fn detach(&self, name: &str) {
        let world = self.stage.cloud.world();
        let id = world.with(|world| world.droplets().find(|it| it.name == name).unwrap().id);
        self.run(Change::Detach(DropletId(id))).await;
    }

    async fn release_broken_version(&self) {
        sleep(MINUTE).await;
        let id = self.stage.cloud.world().with(|world| world.add_built_image("v2", Flaw::Errors));
        let seen = self.stage.controller().read_for_release().await.unwrap();
        let image = seen.snapshots.iter().find(|image| image.id == id).unwrap();
        let deployment = Deployment::of(image, None, &seen, &self.stage.setup.spec).unwrap();
        self.run(Change::Deploy(deployment)).await;
    }
}

fn calm_day(droplets: u32, minutes: u32) -> Day {
    let day = Day::new(droplets, 35.0, minutes);
    Day { min: droplets as usize, past_hours: 2, has_default_timing: true, ..day }
}

fn day_of_outage() -> Day {
    Day { min: 3, ..calm_day(4, 16).with(Trouble::since(Kind::FailingDatabase(0.4), 1)) }
}

/// Plays a day, which has to last until the test has ended.
fn play(day: &Day, size: (u16, u16), test: impl AsyncFnOnce(&mut Desk<'_>)) {
    let mut has_ended = false;
    run_with(day, async |stage| {
        Box::pin(test(&mut Desk::new(stage, size))).await;
        has_ended = true;
        pending::<()>().await;
    });
    assert!(has_ended, "the day was too short");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn each_wait_of_a_bad_release_says_when_it_ends() {
    play(&calm_day(3, 12), (80, 24), async |desk| {
        desk.release_broken_version().await;
        desk.screen.keys("R");
        desk.until("web003 may already be getting requests").await;
        let waits = desk.until("Watching v2 longer").await;
        assert!(waits.iter().any(|it| it.contains("health result is")), "{waits:#?}");
        assert!(waits.iter().all(|it| !it.contains("to start") && !it.contains("overdue")));

        // The canary is the cause, so its joining must not put the errors into the past.
        desk.screen.expect("fail  ");
        desk.screen.expect("t rolls back");
        desk.screen.expect("due in about");
        desk.screen.keys("i");
        desk.screen.expect("Releasing v2  The next sample is due in about");
        desk.screen.expect("t rolls back");
    });
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_late_sample_is_overdue_and_does_not_count_down_again() {
    play(&day_of_outage(), (120, 24), async |desk| {
        desk.until("of requests fail  ").await;
        desk.detach("web001").await;
        desk.until("The first sample without web001 is due in about").await;
        desk.stage.cloud.world().with(|world| world.set_metrics_lag(MINUTE * 8));
        desk.until("The first sample without web001 is overdue").await;
        for _ in 0..12 {
            let text = desk.glance().await;
            assert!(text.contains("overdue") && !text.contains("due in"), "{text}");
        }
    });
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_errors_of_a_canary_that_has_left_are_past_on_every_page() {
    play(&calm_day(3, 20), (120, 36), async |desk| {
        desk.release_broken_version().await;
        desk.until("of requests failed before web003 left").await;
        desk.screen.keys("w");
        let mut screens = desk.until("The first sample without web003 is due in about").await;
        screens.push(desk.screen.text());
        for text in &screens {
            assert!(rows(text)[0].starts_with(" ✗ "), "{text}");
            for present in ["No cause is known", "equests fail ", "are server errors"] {
                assert!(!text.contains(present), "{present}:\n{text}");
            }
        }

        desk.screen.keys("e");
        let text = desk.screen.text();
        desk.screen.expect_absent("so far");
        let place = |row| text.rfind(row).unwrap_or_else(|| panic!("{row} is missing:\n{text}"));
        assert!(place("Failed to release v2") < place("Errors started"), "{text}");
    });
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn an_outage_that_outlasts_a_change_stays_red_and_its_alert_is_not_held_back() {
    play(&day_of_outage(), (120, 24), async |desk| {
        desk.until("of requests fail  ").await;
        sleep(MINUTE * 2).await;
        desk.detach("web001").await;
        desk.until("of requests failed before web001 left").await;

        let screens = desk.until("of requests fail  ").await;
        assert!(screens.iter().all(|text| rows(text)[0].starts_with(" ✗ ")), "{screens:#?}");
        assert!(GLANCE * u32::try_from(screens.len()).unwrap() < MINUTE * 6);
        let past = "of all responses were server errors before web001 left";
        assert!(desk.alerts.iter().any(|alert| alert.contains(past)), "{:?}", desk.alerts);
    });
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn an_addition_takes_about_as_long_as_it_promises() {
    for start_s in [30, 70, 110] {
        play(&calm_day(1, 9), (120, 24), async |desk| {
            sleep(Duration::from_secs(start_s)).await;
            desk.run(Change::Up(1)).await;
            desk.glance().await;
            desk.screen.expect("about 3m 36s left");

            let glances = desk.until("Added web001").await.len() + 2;
            let time = GLANCE * u32::try_from(glances).unwrap();
            assert!(time.abs_diff(Duration::from_secs(231)) <= Duration::from_secs(90), "{time:?}");
        });
    }
}
