//! The screens and the output of commands at each minute of a day.

use std::sync::Arc;

use dropscale::app::commands::outputs::CommandOutputs;
use dropscale::tui::fixtures;
use dropscale::worker::AppState;
use tokio::time::{Instant, interval_at, sleep};

use super::day::Day;
use super::run::{MINUTE, Outcome, run_with};
use crate::tui::screen::Screen;

/// The service, the interface, `status` and `doctor`.
const PROGRAMS_OF_VISIT: u32 = 4;

pub struct Moment(pub Arc<AppState>);

impl Moment {
    pub fn commands(&self) -> CommandOutputs {
        CommandOutputs::of(&self.0).unwrap()
    }

    pub fn screen(&self, keys: &str) -> Screen {
        let mut state = AppState::clone(&self.0);
        let now = state.clusters[0].observation().unwrap().at;
        state.clock_offset = Some(now.duration_since(fixtures::now()));

        let mut screen = Screen::of_published(state, fixtures::options(), (120, 36));
        screen.keys(keys);
        screen
    }

    /// Returns the requests per second at which the ruler removes a droplet, and adds one.
    pub fn marks(&self) -> [Option<f64>; 2] {
        let text = self.screen("w").text();
        let labels =
            text.lines().skip_while(|line| !line.contains('┬') && !line.contains("━●")).nth(1);
        ["below ", "above "]
            .map(|word| labels?.split_once(word)?.1.split_once("/s")?.0.parse().ok())
    }
}

/// Lives through a day with the interface open. Returns what it knows in the middle of each minute.
pub fn moments(day: &Day, auto: bool) -> (Vec<Moment>, Outcome) {
    let mut moments = Vec::new();
    let outcome = run_with(day, async |stage| {
        let handle = stage.start_interface(auto);
        sleep(MINUTE / 2).await;
        loop {
            moments.push(Moment(Arc::clone(&handle.state.borrow())));
            sleep(MINUTE).await;
        }
    });
    (moments, outcome)
}

/// Every few minutes of a day, opens a new interface and runs the commands. Each reads for itself.
pub fn visits(day: &Day, interval_minutes: u32) -> Vec<(Moment, CommandOutputs)> {
    // Each program gets the requests of a whole token. Otherwise, the visits themselves would use up so
    // many that the last program leaves metrics unread, and so describes other data.
    let day = Day { request_limit_factor: PROGRAMS_OF_VISIT, ..day.clone() };

    let mut visits = Vec::new();
    run_with(&day, async |stage| {
        let _service = stage.start_service();
        // No sample arrives and no refresh starts at this second of a minute.
        sleep(MINUTE / 3).await;
        let period = MINUTE * interval_minutes;
        let mut ticks = interval_at(Instant::now() + period - MINUTE, period);
        loop {
            ticks.tick().await;
            let mut interface = stage.start_interface(false);
            // The interface spreads the first requests of a large cluster over several refreshes.
            sleep(MINUTE).await;
            if day.reports.is_sample_ahead_of_loop(stage.cloud.world().clock().now()) {
                sleep(MINUTE).await;
            }
            let now = stage.cloud.world().clock().now();
            let is_current = |state: &Arc<AppState>| {
                state.clusters[0].observation().is_some_and(|seen| seen.at >= now)
            };
            let state = Arc::clone(&interface.state.wait_for(is_current).await.unwrap());
            let commands = CommandOutputs::read(&stage.cloud, &stage.setup, &stage.nonces).await;
            visits.push((Moment(state), commands.unwrap()));
        }
    });
    visits
}

/// Returns the end of a day on which nothing scales.
pub fn end_without_scaling(day: &Day) -> Moment {
    moments(day, false).0.pop().unwrap()
}
