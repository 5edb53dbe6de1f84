//! A person who is on some tab, reacts after a while, and presses what the headline names.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crossterm::event::KeyCode;
use dropscale::cluster::DropletId;
use dropscale::io::logs::Collector;
use dropscale::scaling::Outcome;
use dropscale::scaling::{Change, Resize, Selection};
use dropscale::simulator::State;
use dropscale::tui::task::Task;
use dropscale::tui::{Options, fixtures};
use dropscale::worker::{AppState, Command, Handle};
use fastrand::Rng;
use tokio::time::{Instant, sleep, timeout};

use super::figures;
use super::headline::{self, Hint};
use super::second_screen::{SIZES, SecondScreen};
use crate::random::monitor::has_operation;
use crate::random::traffic::run::{MINUTE, Stage};
use crate::tui::screen::Screen;

const GLANCE: Duration = Duration::from_secs(45);
const TIME_TO_READ: Duration = Duration::from_secs(2);

/// After a key has changed nothing, the person leaves that advice alone for this long.
const PATIENCE: Duration = Duration::from_secs(300);

const TABS: [&str; 5] = ["", "e", "w", "R", "c"];

/// The end of the label of a dialog's button that confirms.
const CONFIRM: &str = " (y)";

/// What stands in place of that end while a required box is empty.
const TICK_FIRST: &str = " (tick first)";

/// The only button of a dialog that refuses.
const CLOSE: &str = "[ Close ]";

fn is_question(screen: &str) -> bool {
    screen.contains(CONFIRM) || screen.contains(TICK_FIRST)
}

/// Returns the screen if a line of the palette leads to neither a question nor a job.
pub fn find_refusal(line: &str, state: &AppState, options: Options) -> Option<String> {
    let mut screen = Screen::of_published(state.clone(), options, (120, 36));
    screen.keys(line);
    let tasks = screen.press(KeyCode::Enter);
    let text = screen.text();
    let is_refused = text.contains(CLOSE) || (text.contains("enter choose") && tasks.is_empty());
    is_refused.then_some(text)
}

/// What the person has done and seen.
#[derive(Default)]
pub struct Diary {
    pub actions: Vec<String>,
    /// How many changes were confirmed.
    pub changes: usize,
    pub faults: Vec<String>,
    /// The clones that are off or out at the last glance, and the screen at that time.
    pub forgotten_clones: Vec<String>,
    pub screen: String,
}

pub struct Person<'a> {
    stage: &'a Stage,
    diary: &'a mut Diary,
    pub interface: Handle,
    screen: Screen,
    second_screen: SecondScreen,
    rng: Rng,
    started_at: Instant,
    logs: Option<Collector>,
    /// The hints that have led nowhere, and until when they are ignored.
    ignored: Vec<(Hint, Instant)>,
    /// A clone is only put back once.
    put_back: BTreeSet<Option<String>>,
    /// The droplet of the last confirmed change, until its operation has ended.
    awaited: Option<DropletId>,
}

impl<'a> Person<'a> {
    pub fn new(stage: &'a Stage, seed: u64, diary: &'a mut Diary) -> Self {
        let mut rng = Rng::with_seed(!seed);
        let interface = stage.start_interface(true);
        let clock = Arc::clone(stage.cloud.world().clock());
        let published = AppState::clone(&interface.state.borrow());
        let options = Options { clock, ..fixtures::options() };
        let screen = Screen::of_published(published.clone(), options.clone(), SIZES[0]);
        let second_screen = SecondScreen::new(screen, &interface, stage, seed);
        let screen = Screen::of_published(published, options, rng.choice(SIZES).unwrap());
        Self {
            stage,
            diary,
            interface,
            screen,
            second_screen,
            rng,
            started_at: Instant::now(),
            logs: None,
            ignored: Vec::new(),
            put_back: BTreeSet::new(),
            awaited: None,
        }
    }

    pub async fn watch(mut self) {
        self.look_after(GLANCE).await;
        self.wander().await;
        loop {
            self.look_after(GLANCE).await;
            self.ask_second_screen();
            if is_question(&self.diary.screen) {
                // A change that has waited is asked about again.
                self.confirm().await;
            }
            if self.choose_hint().is_none() {
                continue;
            }

            let reaction = Duration::from_secs(self.rng.u64(2..120));
            self.look_after(reaction).await;
            if let Some(hint) = self.choose_hint() {
                self.follow(hint).await;
            }
        }
    }

    /// Follows no advice, to show that the checks can fail.
    pub async fn only_look(mut self) {
        loop {
            self.look_after(MINUTE).await;
        }
    }

    /// Selects the first clone, and follows advice that was not given, to show that the checks can fail.
    pub async fn follow_blindly(mut self, hint: Hint) {
        self.look_after(GLANCE).await;
        self.press(KeyCode::Char('j')).await;
        self.follow(hint).await;
    }

    fn note(&mut self, text: &str) {
        let second = self.started_at.elapsed().as_secs();
        self.diary.actions.push(format!("{:4}m {:02}s {text}", second / 60, second % 60));
    }

    fn report(&mut self, fault: &str) {
        self.note(fault);
        if self.diary.faults.is_empty() {
            self.diary.faults.push(format!("{fault}:\n{}", self.screen.text()));
        }
    }

    fn ask_second_screen(&mut self) {
        let state = Arc::clone(&self.interface.state.borrow());
        if let Some(fault) = self.second_screen.glance(state)
            && self.diary.faults.is_empty()
        {
            self.note("the second screen has found a fault");
            self.diary.faults.push(fault);
        }
    }

    /// Lets time pass, and draws what the interface knows by then.
    async fn look_after(&mut self, time: Duration) {
        sleep(time).await;
        let state = Arc::clone(&self.interface.state.borrow());
        self.screen.app.show_state(Arc::clone(&state));
        let tasks = self.screen.app.drain_tasks();
        self.carry_out(tasks).await;
        self.read_logs(&state).await;
        self.screen.draw();

        self.diary.screen = self.screen.text();
        self.diary.forgotten_clones = self.find_forgotten_clones();
        let has_dialog = is_question(&self.diary.screen) || self.diary.screen.contains(CLOSE);
        if !has_dialog && let Some(advice) = headline::find_conflict(&self.diary.screen) {
            self.report(&format!("{advice:?} is contradicted"));
        }
        if !has_dialog && let Some(disagreement) = figures::find_disagreement(&self.diary.screen) {
            self.report(&disagreement);
        }
        self.check_typed_lines(&state, has_dialog);
        self.check_outcome(&state);
    }

    /// Types each line that the headline or a dialog advises into a second interface.
    fn check_typed_lines(&mut self, state: &AppState, has_dialog: bool) {
        let text = self.diary.screen.clone();
        let mut lines = headline::typed_lines(headline::rows(&text));
        if has_dialog {
            // A line that is not followed by more of its sentence may go on in the next row.
            let cells = text.lines().flat_map(|row| row.split('│'));
            lines
                .extend(headline::typed_lines(cells.filter(|cell| cell.trim_end().ends_with('.'))));
        }
        for line in lines {
            let clock = Arc::clone(self.stage.cloud.world().clock());
            if let Some(answer) =
                find_refusal(&line, state, Options { clock, ..fixtures::options() })
            {
                self.report(&format!("the advised {line:?} is refused:\n{answer}\n"));
            }
        }
    }

    /// Reads the logs for a moment. Following them all day would take most of the time of a run.
    async fn read_logs(&mut self, state: &AppState) {
        let (Some(mut logs), Some(seen)) = (self.logs.take(), state.clusters[0].observation())
        else {
            return;
        };
        logs.set_droplets(&seen.members.iter().map(|member| &member.droplet).collect::<Vec<_>>());
        let read = async {
            while let Some(batch) = logs.next().await {
                self.screen.app.add_logs(batch);
            }
        };
        timeout(TIME_TO_READ, read).await.ok();
    }

    fn find_forgotten_clones(&self) -> Vec<String> {
        self.stage.cloud.world().with(|world| {
            let members = &world.balancers().last().unwrap().members;
            let clones = world.droplets().skip(1).filter(|clone| !has_operation(clone));
            let idle = clones.filter(|it| it.state == State::Off || !members.contains_key(&it.id));
            idle.map(|clone| clone.name.clone()).collect()
        })
    }

    fn check_outcome(&mut self, state: &AppState) {
        let Some(operation) = &state.clusters[0].operation else { return };
        if self.awaited.is_none() || operation.droplet() != self.awaited {
            return;
        }
        if let Some(outcome) = &operation.outcome {
            self.awaited = None;
            self.note(&outcome.text().plain());
            if matches!(outcome, Outcome::Refused(_)) {
                self.report("a confirmed change was refused");
            }
        }
    }

    fn choose_hint(&self) -> Option<Hint> {
        let is_ignored = |hint: &Hint| {
            self.ignored.iter().any(|(other, until)| other == hint && Instant::now() < *until)
        };
        // The person has no shell here, and gives each clone that is out one more chance at most.
        let is_declined = |hint: &Hint| {
            hint.key == 'S' || (hint.verb == "puts" && self.put_back.contains(&hint.droplet))
        };
        // "D shows or withdraws it" only offers to change one's mind.
        let is_advice = |hint: &Hint| {
            !self.diary.screen.contains(&format!("{} {} or withdraws", hint.key, hint.verb))
        };
        let mut hints = headline::hints(&self.diary.screen).into_iter();
        hints.find(|hint| is_advice(hint) && !is_ignored(hint) && !is_declined(hint))
    }

    async fn follow(&mut self, hint: Hint) {
        if hint.verb == "puts" && self.put_back.insert(hint.droplet.clone()) && self.rng.bool() {
            return;
        }
        let rows = headline::rows(&self.diary.screen).join(" |");
        self.note(&format!("{} after{}", hint.key, rows.split("  ").collect::<String>()));
        if ["shows", "logs"].contains(&hint.verb.as_str()) {
            self.press(KeyCode::Char(hint.key)).await;
            self.look_after(TIME_TO_READ).await;
            self.ignored.push((hint, Instant::now() + MINUTE * 10));
            return;
        }
        if hint.needs_selection && !self.select(&hint).await {
            return self.report("no selection makes the key work");
        }

        let before = self.screen.text();
        self.open_dialog(hint.key).await;
        let dialog = self.screen.text();
        if let Some(command) = self.confirm().await {
            self.check_droplet(&hint, &command);
        } else {
            self.handle_refusal(&before, &dialog).await;
        }
        let wait = if self.awaited.is_some() { MINUTE } else { PATIENCE };
        self.ignored.push((hint, Instant::now() + wait));
        self.wander().await;
    }

    /// Moves through the table until the headline no longer asks for a selection.
    async fn select(&mut self, hint: &Hint) -> bool {
        self.go_home().await;
        self.press(KeyCode::Char('g')).await;
        for _ in 0..20 {
            let hints = headline::hints(&self.screen.text());
            let Some(shown) = hints.iter().find(|shown| shown.key == hint.key) else { return true };
            if !shown.needs_selection {
                return true;
            }
            self.press(KeyCode::Char('j')).await;
        }
        false
    }

    async fn open_dialog(&mut self, key: char) {
        self.press(KeyCode::Char(key)).await;
        if self.screen.text().contains(&format!("is selected. Press {key} again")) {
            self.press(KeyCode::Char(key)).await;
        }
        if key == 'L' {
            self.press(KeyCode::Enter).await;
        }
    }

    /// Ticks each required box, and answers with yes. Returns the command that this sends.
    async fn confirm(&mut self) -> Option<Command> {
        for _ in 0..4 {
            self.look_after(TIME_TO_READ).await;
            if !is_question(&self.diary.screen) {
                break;
            }
            if let Some(command) = self.press(KeyCode::Char('y')).await {
                self.diary.changes += 1;
                return Some(command);
            }
            // The `y` has selected the box that is missing.
            if self.screen.text().contains(TICK_FIRST) {
                self.press(KeyCode::Char(' ')).await;
            }
        }
        None
    }

    fn check_droplet(&mut self, hint: &Hint, command: &Command) {
        let target = match command {
            Command::Run { operation, .. } => operation.change.droplet(),
            Command::Replace { confirmed, .. } => Some(confirmed.droplet),
            Command::Resize {
                resize: Some(Resize { change: Change::Down(Selection::Droplets(ids)), .. }),
                ..
            } if ids.len() == 1 => Some(ids[0]),
            _ => None,
        };
        let world = self.stage.cloud.world();
        let name = target.and_then(|id| world.with(|it| Some(it.droplet(id.0).ok()?.name.clone())));
        if hint.droplet.is_some() && name != hint.droplet {
            self.report(&format!("{hint:?} has acted on {name:?}"));
        }
        self.awaited = target;
    }

    /// A dialog may only refuse for a reason that the screen has shown, or that has come up while it
    /// was open. If it advises a further droplet, the person adds one.
    async fn handle_refusal(&mut self, before: &str, dialog: &str) {
        let was_possible = is_question(dialog);
        if !was_possible && !dialog.contains(CLOSE) && !dialog.contains("Cancel") {
            return self.report("the key has opened no dialog");
        }
        if !was_possible && !headline::has_announced(before, dialog) {
            self.report(&format!("nothing has announced the refusal in:\n{before}\n"));
        }
        self.note("the dialog refuses");
        self.press(KeyCode::Esc).await;
        if dialog.contains("press u") {
            self.press(KeyCode::Char('u')).await;
            self.confirm().await;
        }
    }

    async fn go_home(&mut self) {
        for _ in 0..3 {
            self.press(KeyCode::Esc).await;
        }
    }

    async fn wander(&mut self) {
        self.go_home().await;
        for key in self.rng.choice(TABS).unwrap().chars() {
            self.press(KeyCode::Char(key)).await;
        }
    }

    async fn press(&mut self, key: KeyCode) -> Option<Command> {
        let tasks = self.screen.press(key);
        self.carry_out(tasks).await
    }

    /// Does the work of the event loop. Returns the change that was sent, if any.
    async fn carry_out(&mut self, tasks: Vec<Task>) -> Option<Command> {
        let mut change = None;
        for task in tasks {
            match task {
                Task::Send(command) => {
                    self.interface.commands.send(command.clone()).await.unwrap();
                    if let Command::Run { .. } | Command::Resize { .. } | Command::Replace { .. } =
                        command
                    {
                        change = Some(command);
                    }
                }
                Task::ReadLogs(request) => {
                    let reader = Arc::new(self.stage.cloud.world().clone());
                    self.logs = request.map(|request| Collector::new(reader, request.query));
                }
                _ => {}
            }
        }
        change
    }
}
