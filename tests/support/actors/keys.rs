//! A person who presses keys in the real interface, beside the service. The checker learns only
//! from the screen which droplets that person has agreed to delete.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crossterm::event::{Event, KeyCode};
use dropscale::cluster::Nonce;
use dropscale::scaling::Change;
use dropscale::tui::task::Task;
use dropscale::tui::{App, Options, fixtures};
use dropscale::worker::{ClusterSetup, Command, EventKind, Handle, Setup};
use fastrand::Rng;
use ratatui::Terminal;
use ratatui::backend::TestBackend;
use ratatui::buffer::Cell;
use tokio::time::{Instant, sleep, timeout_at};

use super::controllers::Living;
use super::lock;
use super::plan::{Actor, ActorKind, Plan};
use crate::support::driving;
use dropscale::app::commands::parse_palette;

/// The keys, as often as they are meant to be pressed. `!` stands for Escape.
const KEYS: &str = "uuuudddddayyyyyy!!jw3";

/// Putting a clone back and ending the operation takes about this many requests.
const REQUESTS_TO_PUT_BACK: u64 = 12;

const WIDTH: u16 = 80;
const HEIGHT: u16 = 24;

impl Plan {
    pub(super) fn has_keys(&self) -> bool {
        self.seed % 4 == 1
    }

    /// Adds the person, and a service unless there is one.
    pub(super) fn with_keys(mut self, rng: &mut Rng) -> Self {
        let like_first = self.actors[0];
        if self.actors.iter().all(|actor| actor.kind != ActorKind::Watch) {
            self.actors.push(Actor { kind: ActorKind::Watch, ..like_first });
        }
        let fuse = rng.bool().then(|| rng.u64(50..=1500));
        self.actors.push(Actor { kind: ActorKind::Keys, fuse, ..like_first });
        self
    }
}

struct Interface {
    app: App,
    terminal: Terminal<TestBackend>,
    control_loop: Handle,
    /// What the last two confirmations named. The earlier one may have started meanwhile.
    named: [BTreeSet<u64>; 2],
}

impl Interface {
    /// Returns the droplets that had these names when they were read. People also rename them.
    fn droplets_named_in(&self, names: &[String]) -> BTreeSet<u64> {
        let state = self.control_loop.state.borrow();
        let members = state.clusters[0].observation().into_iter().flat_map(|seen| &seen.members);
        let matching = members.filter(|member| names.contains(&member.droplet.name));
        matching.map(|member| member.droplet.id.0).collect()
    }

    fn is_resize_waiting(&self) -> bool {
        self.control_loop.state.borrow().clusters[0].has_waiting_change()
    }

    fn running_operation(&self) -> Option<Nonce> {
        Some(self.control_loop.state.borrow().clusters[0].running()?.nonce.clone())
    }

    /// Returns the clones that the control loop promises to put back.
    async fn ask_to_put_back(&self, command: Command) -> Vec<u64> {
        let events = || Arc::clone(&self.control_loop.state.borrow().clusters[0].events);
        let last_known = events().last().map(|event| event.id);
        self.control_loop.commands.send(command).await.unwrap();
        sleep(Duration::from_millis(1)).await;

        let mut promised = Vec::new();
        for event in events().iter().filter(|event| Some(event.id) > last_known) {
            if let EventKind::Finding { droplet: Some(id), text, .. } = &event.kind
                && text.plain().starts_with("Putting")
            {
                promised.push(id.0);
            }
        }
        promised
    }

    /// Draws the latest state, and returns the text on the screen.
    fn draw(&mut self) -> String {
        self.app.show_state(Arc::clone(&self.control_loop.state.borrow()));
        let Ok(frame) = self.terminal.draw(|frame| self.app.draw(frame));
        frame.buffer.content.iter().map(Cell::symbol).collect()
    }

    /// Returns the droplets that the screen says it deletes.
    fn read_deletions(&mut self) -> Vec<String> {
        let text = self.draw();
        let Some((_, rest)) = text.split_once("│ Deletes ") else { return Vec::new() };
        let names = rest.split_once("with").map_or(rest, |(names, _)| names);
        names.split([' ', ',', '│']).map(str::to_owned).collect()
    }
}

impl Living {
    pub(super) async fn press_keys(&mut self) {
        let mut interface = self.open_interface();
        while !self.is_over() {
            for _ in 0..self.rng.u8(1..=6) {
                let key = char::from(self.rng.choice(KEYS.bytes()).unwrap());
                self.press_key(key, &mut interface).await;
            }
            if !self.run.plan.has_jobs() && self.rng.bool() {
                self.remove_by_mistake(&mut interface).await;
                self.take_removal_back(&mut interface).await;
            }
            let rest = self.actor.every.mul_f64(self.rng.f64() * 2.0);
            self.follow_operations(&mut interface, rest).await;
        }
        // The terminal stays open.
        loop {
            self.follow_operations(&mut interface, self.actor.every).await;
        }
    }

    fn open_interface(&self) -> Interface {
        let cloud = self.cloud();
        let cluster = ClusterSetup { spec: self.spec(), policy: self.policy(), auto: false };
        let setup = Setup { range: Duration::ZERO, ..Setup::new(vec![cluster], self.nonces()) };
        let control_loop = driving::start(Arc::clone(&cloud), setup);

        let options = Options { clock: Arc::new(self.clock()), ..fixtures::options() };
        let app = App::open(Arc::clone(&control_loop.state.borrow()), options, parse_palette);
        let Ok(terminal) = Terminal::new(TestBackend::new(WIDTH, HEIGHT));
        Interface { app, terminal, control_loop, named: Default::default() }
    }

    /// Reads the screen, and presses a key a moment later, when the cluster may have changed.
    async fn press_key(&mut self, key: char, interface: &mut Interface) {
        let on_screen = interface.read_deletions();
        let mut named = interface.droplets_named_in(&on_screen);
        // Droplets that are starting can be on the screen before any list has them.
        self.run.world.with(|world| {
            let droplets = world.droplets().filter(|droplet| on_screen.contains(&droplet.name));
            named.extend(droplets.map(|droplet| droplet.id));
        });
        let reaction = Duration::from_millis(self.rng.u64(50..2000));
        self.follow_operations(interface, reaction).await;
        interface.app.show_state(Arc::clone(&interface.control_loop.state.borrow()));

        let key = if key == '!' { KeyCode::Esc } else { KeyCode::Char(key) };
        for task in interface.app.handle_input(&Event::Key(key.into())) {
            let Task::Send(command) = task else { continue };
            if let Command::Resize { resize, .. } = &command {
                let what = format!("{} confirms {resize:?}, having read {named:?}", self.caller);
                lock(&self.run.checker).confirms(&self.run.clock, &what);
                interface.named.swap(0, 1);
                interface.named[1].clone_from(&named);
            }
            interface.control_loop.commands.send(command).await.unwrap();
        }
    }

    /// Confirms a removal, and waits a while for its start.
    async fn remove_by_mistake(&mut self, interface: &mut Interface) {
        for key in "!dy".chars() {
            self.press_key(key, interface).await;
        }
        let deadline = Instant::now() + self.run.plan.spec.timing.longest_operation();
        loop {
            self.follow_operations(interface, Duration::from_secs(1)).await;
            if !interface.is_resize_waiting() || Instant::now() >= deadline {
                return;
            }
        }
    }

    /// Looks at the screen some time later, and presses the key if a step names it.
    async fn take_removal_back(&mut self, interface: &mut Interface) {
        let timing = &self.run.plan.spec.timing;
        let delay = (timing.drain + timing.step_poll).mul_f64(self.rng.f64());
        self.follow_operations(interface, delay).await;
        interface.app.handle_input(&Event::Key(KeyCode::Esc.into()));
        if !interface.draw().contains("A puts") {
            return;
        }
        let Some(operation) = interface.running_operation() else { return };
        interface.app.handle_input(&Event::Key(KeyCode::Char('A').into()));
        interface.draw();

        // The shutdown can begin while the person reads the question.
        let reaction = Duration::from_millis(self.rng.u64(50..3000));
        self.follow_operations(interface, reaction).await;
        if self.rng.bool() {
            lock(&self.run.chaos).shorten_life(self.caller, REQUESTS_TO_PUT_BACK);
        }
        for task in interface.app.handle_input(&Event::Key(KeyCode::Char('y').into())) {
            let Task::Send(command) = task else { continue };
            // The headline offers the same key for a droplet that people have taken out.
            if let Command::Run { operation, .. } = &command
                && let Change::Attach(id) = operation.change
            {
                let mut checker = lock(&self.run.checker);
                checker.confirms(&self.run.clock, &format!("{} attaches {}", self.caller, id.0));
                checker.requested.insert(id.0);
            }
            for id in interface.ask_to_put_back(command).await {
                lock(&self.run.checker).takes_back(&self.run.clock, id, operation.clone());
            }
        }
    }

    /// Waits, and meanwhile tells the checker what each operation of a key may delete.
    async fn follow_operations(&self, interface: &mut Interface, how_long: Duration) {
        let end = Instant::now() + how_long;
        let state = &mut interface.control_loop.state;
        while timeout_at(end, state.changed()).await.is_ok_and(|changed| changed.is_ok()) {
            interface.app.show_state(Arc::clone(&state.borrow()));
            if let Some(operation) = state.borrow().clusters[0].running()
                && operation.reason == "requested by hand"
            {
                let named = || &interface.named[0] | &interface.named[1];
                lock(&self.run.checker)
                    .named
                    .entry(operation.nonce.to_string())
                    .or_insert_with(named);
            }
        }
        sleep(end.saturating_duration_since(Instant::now())).await;
    }
}
