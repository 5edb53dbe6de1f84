//! Days on which a person confirms changes in quick succession, beside a second machine. What each
//! dialog says about the start of its change, and about the load then, is held against the simulator.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use crossterm::event::KeyCode;
use dropscale::cloud::RebootMethod;
use dropscale::cluster::{DropletId, Lock};
use dropscale::scaling::Outcome;
use dropscale::scaling::{Change, Operation};
use dropscale::simulator::World;
use dropscale::tui::task::Task;
use dropscale::tui::{Options, fixtures};
use dropscale::worker::{AppState, Command, EventKind, Handle};
use fastrand::Rng;
use jiff::Timestamp;
use regex::Regex;
use tokio::time::sleep;

use crate::random::seeds::{chosen_seeds, try_seeds};
use crate::random::traffic::day::Day;
use crate::random::traffic::run::{MINUTE, Stage, run_with};
use crate::tui::screen::Screen;

const SECOND: Duration = Duration::from_secs(1);

/// How often the simulator is read. No lock is held for a shorter time.
const TICK: Duration = Duration::from_millis(500);

/// A change that starts now has locked the cluster and touched its droplet within this time.
const AT_ONCE: Duration = Duration::from_secs(20);

/// An addition steps aside within this time.
const TIME_TO_STEP_ASIDE: Duration = Duration::from_secs(45);

/// A detach passes any other operation within this time.
const TIME_TO_OPEN_LOCK: Duration = Duration::from_secs(30);

/// The droplets at the start of a day, and their CPU usage.
const DROPLETS: u32 = 5;
const CPU_PERCENT: f64 = 52.0;

/// A warning of an overload is false if the droplets that remain have less to do than this.
const CALM_PERCENT: f64 = 75.0;

static START: LazyLock<Regex> =
    LazyLock::new(|| Regex::new("Starts +((?:now|soon|after|before)[^│]*)").unwrap());

static ROW: LazyLock<Regex> = LazyLock::new(|| Regex::new("(?m)^│.(web[-a-z0-9]+) ").unwrap());

static OUTCOME: LazyLock<Regex> =
    LazyLock::new(|| Regex::new("after (web.*) ha(?:s|ve) (?:been )?([a-z]+)").unwrap());

#[derive(Debug, Clone, Copy)]
enum Scene {
    /// The person puts a clone back, and confirms another change before its health check passes.
    Round,
    /// The person confirms two changes while the second machine reboots a clone.
    Colleague,
    /// The person confirms two changes, the second during the operation of the first.
    Hurry,
    /// The person confirms a change while autoscaling adds clones.
    Rush,
}

const SCENES: [Scene; 4] = [Scene::Round, Scene::Colleague, Scene::Hurry, Scene::Rush];

/// A confirmed change, with what its dialog said and what became of it.
struct Promise {
    key: char,
    droplet: Option<u64>,
    dialog: String,
    /// The time of the data that the dialog was based on.
    known_at: Timestamp,
    confirmed_at: Timestamp,
    /// The newest droplet at the confirmation.
    newest: u64,
    start: Option<Start>,
}

/// The moment at which the simulator has first shown an effect of a change.
struct Start {
    at: Timestamp,
    /// The lock under which the change ran. A replacement starts without one.
    lock: Option<String>,
    /// Whether what the dialog had named as coming first was true by then.
    is_awaited_true: bool,
    /// The CPU usage that the traffic causes on the droplets behind the load balancer.
    cpu_percent: f64,
}

impl Promise {
    fn words(&self) -> &str {
        START.captures(&self.dialog).map_or("", |found| found.get(1).unwrap().as_str())
    }

    fn has_effect(&self, world: &World) -> bool {
        let has_tag = |id: u64, part: &str| {
            world.droplet(id).is_ok_and(|it| it.tags.iter().any(|tag| tag.contains(part)))
        };
        let Some(id) = self.droplet else {
            return world.droplets().any(|it| it.id > self.newest && has_tag(it.id, ":manual:"));
        };
        match self.key {
            'A' => is_listed(id, world),
            'C' => has_tag(id, "dropscale-series:"),
            'd' => has_tag(id, "dropscale:draining:"),
            _ => !is_listed(id, world),
        }
    }

    fn is_awaited_true(&self, world: &World) -> bool {
        let Some(found) = OUTCOME.captures(self.words()) else { return true };
        let mut named = world.droplets().filter(|it| found[1].contains(&it.name));
        named.all(|droplet| match &found[2] {
            "removed" => droplet.id > self.newest,
            "taken" => !is_listed(droplet.id, world),
            "joined" | "put" => is_listed(droplet.id, world),
            _ => !droplet.tags.iter().any(|it| it.contains(":pending:") || it.contains(":rolling")),
        })
    }
}

fn is_listed(id: u64, world: &World) -> bool {
    world.balancers().last().unwrap().members.contains_key(&id)
}

struct Terminal<'a> {
    stage: &'a Stage,
    interface: Handle,
    screen: Screen,
    promises: Vec<Promise>,
    load_factor: f64,
    /// When each lock was first and last seen in the simulator.
    locks: BTreeMap<String, [Timestamp; 2]>,
}

impl<'a> Terminal<'a> {
    fn open(stage: &'a Stage, auto: bool) -> Self {
        let interface = stage.start_interface(auto);
        let clock = Arc::clone(stage.cloud.world().clock());
        let published = AppState::clone(&interface.state.borrow());
        let options = Options { clock, ..fixtures::options() };
        let screen = Screen::of_published(published, options, (120, 36));
        Self {
            stage,
            interface,
            screen,
            promises: Vec::new(),
            load_factor: 1.0,
            locks: BTreeMap::new(),
        }
    }

    fn now(&self) -> Timestamp {
        self.stage.cloud.world().clock().now()
    }

    async fn pass(&mut self, time: Duration) {
        let end = self.now() + time;
        while self.now() < end {
            sleep(TICK).await;
            self.stage.cloud.world().with(|world| self.note_truth(world));
        }
    }

    fn note_truth(&mut self, world: &World) {
        let now = self.now();
        let tags = &world.droplets().next().unwrap().tags;
        let lock = tags.iter().find_map(|tag| Lock::parse("web", tag));
        let lock = lock.map(|lock| lock.nonce.to_string());
        if let Some(lock) = &lock {
            self.locks.entry(lock.clone()).or_insert([now; 2])[1] = now;
        }

        for promise in &mut self.promises {
            if promise.start.is_none() && promise.has_effect(world) {
                let lock = if promise.key == 'C' { None } else { lock.clone() };
                let is_awaited_true = promise.is_awaited_true(world);
                let listed = world.balancers().last().unwrap().members.len();
                let work = CPU_PERCENT * f64::from(DROPLETS) * self.load_factor;
                let cpu_percent = work / listed as f64;
                promise.start = Some(Start { at: now, lock, is_awaited_true, cpu_percent });
            }
        }
    }

    fn draw(&mut self) {
        self.screen.app.show_state(Arc::clone(&self.interface.state.borrow()));
        self.screen.draw();
    }

    /// Selects a clone, presses a key, and confirms its dialog unless that refuses.
    async fn confirm(&mut self, key: char, clone: &str) {
        self.draw();
        self.screen.press(KeyCode::Esc);
        let table = self.screen.text();
        let row = ROW.captures_iter(&table).position(|found| found[1] == *clone).unwrap();
        self.screen.keys(&format!("g{}{key}", "j".repeat(row)));
        for task in self.screen.lock_reads.drain(..) {
            if let Task::Send(read) = task {
                self.interface.commands.send(read).await.unwrap();
            }
        }
        let promises_before = self.promises.len();
        self.read_and_confirm(key).await;

        // The dialog ignores the key if its plan has just changed, and says so.
        if self.promises.len() == promises_before && self.screen.text().contains("just changed") {
            self.read_and_confirm(key).await;
        }
    }

    async fn read_and_confirm(&mut self, key: char) {
        self.pass(SECOND * 2).await;
        self.draw();

        let dialog = self.screen.text();
        let known_at = self.interface.state.borrow().clusters[0].observation().unwrap().at;
        for task in self.screen.keys("y") {
            let Task::Send(command) = task else { continue };
            let droplet = match &command {
                Command::Run { operation, .. } => operation.change.droplet(),
                Command::Resize { resize: Some(resize), .. } => resize.change.droplet(),
                Command::Replace { confirmed, .. } => Some(confirmed.droplet),
                _ => continue,
            };
            self.promises.push(Promise {
                key,
                droplet: droplet.map(|id| id.0),
                dialog: dialog.clone(),
                known_at,
                confirmed_at: self.now(),
                newest: self.stage.cloud.world().with(|it| it.droplets().last().unwrap().id),
                start: None,
            });
            self.interface.commands.send(command).await.unwrap();
        }
    }

    async fn play(&mut self, scene: Scene, colleague: &Handle, rng: &mut Rng) {
        let mut pick = |keys: &str| rng.choice(keys.chars().collect::<Vec<_>>()).unwrap();
        let any_key = pick("udDbC");
        let first_key = pick("uudDb");
        // A second number of droplets would only adjust the first.
        let second_key = pick(if "ud".contains(first_key) { "DbC" } else { "ud" });

        match scene {
            Scene::Round => {
                self.confirm('D', "web001").await;
                self.pass(MINUTE).await;
                self.confirm('A', "web001").await;
                self.pass(SECOND * rng.u32(1..70)).await;
                return self.confirm(any_key, "web002").await;
            }
            Scene::Rush => {
                self.await_addition().await;
                self.pass(SECOND * rng.u32(1..90)).await;
                return self.confirm(any_key, "web002").await;
            }
            Scene::Colleague => {
                let id = self.stage.cloud.world().with(|it| it.droplets().nth(1).unwrap().id);
                let reboot = Change::Reboot(DropletId(id), RebootMethod::Graceful);
                let run = Command::Run { cluster: 0, operation: Operation::requested(reboot) };
                colleague.commands.send(run).await.unwrap();
                self.pass(SECOND * rng.u32(1..60)).await;
            }
            Scene::Hurry => {}
        }
        self.confirm(first_key, "web002").await;
        self.pass(SECOND * rng.u32(1..30)).await;
        self.confirm(second_key, "web003").await;
    }

    async fn await_addition(&mut self) {
        let world = self.stage.cloud.world();
        let count = || world.with(|world| world.droplets().count());
        let before = count();
        self.load_factor = 1.7;
        world.with(|world| world.set_load_factor(self.load_factor));
        while count() == before {
            self.pass(SECOND).await;
        }
    }

    /// Returns the locks of other operations that were held between a dialog's data and the start.
    fn other_locks(&self, promise: &Promise, start: &Start) -> Vec<[Timestamp; 2]> {
        let others = self.locks.iter().filter(|(lock, _)| start.lock.as_ref() != Some(lock));
        let periods = others.map(|(_, period)| *period);
        periods.filter(|[from, to]| *from <= start.at && *to + TICK > promise.known_at).collect()
    }

    /// Returns true if the interface has reported that a confirmed change does not run.
    fn was_called_off(&self, promise: &Promise) -> bool {
        let state = self.interface.state.borrow();
        let mut later = state.clusters[0].events.iter().filter(|it| it.at >= promise.confirmed_at);
        later.any(|event| match &event.kind {
            EventKind::OperationEnded { outcome, .. } => matches!(outcome, Outcome::Refused(_)),
            EventKind::OperationDropped(_) => true,
            other => other.text().plain().contains("has to be confirmed again"),
        })
    }

    fn judge(&self, promise: &Promise, earlier: Option<&Promise>) -> Option<&'static str> {
        if promise.dialog.contains("unfinished") {
            return Some("the dialog calls a running operation unfinished");
        }
        let Some(start) = &promise.start else {
            return if self.was_called_off(promise) { None } else { Some("it has never started") };
        };
        if promise.dialog.contains("would be overloaded") && start.cpu_percent < CALM_PERCENT {
            return Some("the dialog warns of an overload that is over when the change starts");
        }
        let words = promise.words();

        let awaits_earlier = words.starts_with("after the change that is waiting");
        if let Some(earlier_start) = earlier.and_then(|it| it.start.as_ref())
            && earlier_start.at > promise.confirmed_at
        {
            let has_overtaken = start.at < earlier_start.at;
            if has_overtaken && !promise.dialog.contains("This starts before") {
                return Some("it has silently overtaken a change");
            }
            if !has_overtaken && promise.dialog.contains("This starts before") {
                return Some("it has not gone before the change that it named");
            }
        }

        let other_locks = self.other_locks(promise, start);
        // The terminal knows of its own operations before a refresh shows them.
        let own_lock_at = earlier.and_then(|it| self.locks.get(it.start.as_ref()?.lock.as_ref()?));
        let is_news = |period: &[Timestamp; 2]| {
            period[0] + TICK * 4 >= promise.known_at && Some(period) != own_lock_at
        };
        let limit = match words.split(' ').next() {
            Some("now" | "now.") => AT_ONCE,
            Some("soon,") => TIME_TO_OPEN_LOCK,
            Some("before") => TIME_TO_STEP_ASIDE,
            Some("after") if other_locks.is_empty() && !awaits_earlier => {
                return Some("it had nothing to wait for");
            }
            Some("after") if !start.is_awaited_true => return Some("it has started too early"),
            Some("after") => return None,
            _ => return Some("the dialog does not say when it starts"),
        };
        let deadline = promise.confirmed_at + limit;
        let is_excused = other_locks.iter().any(|period| is_news(period) && period[0] <= deadline);
        if start.at > deadline && !is_excused { Some("it has waited") } else { None }
    }

    fn find_fault(&self) -> Option<String> {
        let mut earlier = None;
        for promise in &self.promises {
            if let Some(fault) = self.judge(promise, earlier) {
                let Promise { key, confirmed_at, dialog, .. } = promise;
                let started_at = promise.start.as_ref().map(|start| start.at);
                return Some(format!(
                    "{key} at {confirmed_at}, started at {started_at:?}: {fault}\n{dialog}"
                ));
            }
            earlier = Some(promise);
        }
        None
    }
}

/// Plays a day, and lets `falsify` change the text of each dialog before it is judged.
fn play_day(seed: u64, falsify: fn(&str) -> String) -> Option<String> {
    let scene = SCENES[usize::try_from(seed).unwrap() % SCENES.len()];
    let mut day = Day { seed, min: 2, max: 10, ..Day::new(DROPLETS, CPU_PERCENT, 24) };
    day.has_default_timing = true;

    let mut fault = Some("the day was too short".to_owned());
    run_with(&day, async |stage| {
        let rng = &mut Rng::with_seed(seed);
        let scales_here = rng.bool();
        let colleague = stage.start_interface(!scales_here);
        let mut terminal = Terminal::open(stage, scales_here);
        terminal.pass(MINUTE).await;
        Box::pin(terminal.play(scene, &colleague, rng)).await;
        // Two reboots can come before the last change.
        terminal.pass(MINUTE * 13).await;

        assert!(!terminal.promises.is_empty(), "seed {seed}:\n{}", terminal.screen.text());
        for promise in &mut terminal.promises {
            promise.dialog = falsify(&promise.dialog);
        }
        fault = terminal.find_fault();
        pending::<()>().await;
    });
    fault.map(|fault| format!("seed {seed}, {scene:?}: {fault}"))
}

fn try_seed(seed: u64) -> Option<String> {
    play_day(seed, str::to_owned)
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_confirmed_change_starts_when_its_dialog_said() {
    let with_detach_before_lock_opens = [45];
    try_seeds(
        (0..24).chain(with_detach_before_lock_opens).collect(),
        try_seed,
        "many_seeds_of_starts",
    );
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_dialog_that_misstates_the_start_is_found() {
    let always_waits = play_day(4, |_| "Starts after the running operation".to_owned());
    assert!(always_waits.unwrap().contains("it had nothing to wait for"));

    let never_waits = play_day(10, |_| "Starts now".to_owned());
    assert!(never_waits.unwrap().contains("it has waited"));
}

mod nightly {
    use super::*;

    #[test]
    #[ignore = "takes many minutes"]
    fn many_seeds_of_starts() {
        try_seeds(chosen_seeds(), try_seed, "many_seeds_of_starts");
    }
}
