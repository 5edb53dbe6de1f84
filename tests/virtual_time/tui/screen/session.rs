//! Keys with their timing, as the event loop passes them to the app.

use std::time::{Duration, Instant};

use dropscale::tui::keyboard::{Input, Keyboard};

use super::*;

pub const TEXT_WARNING: &str = "That looked like text and changed nothing";

pub fn cluster(scales_here: bool) -> Fixture {
    if scales_here { Fixture::new(4) } else { Fixture::new(4).manual() }
}

/// About the size of a whole page.
pub const FRAME_BYTES: usize = 8000;

/// Feeds the keyboard like the event loop, on a clock of its own.
pub struct Session {
    pub screen: Screen,
    pub keyboard: Keyboard,
    now: Instant,
    /// Whether dialogs and messages age.
    does_time_pass: bool,
    pub frames: usize,
    pub tasks: Vec<Task>,
}

impl Session {
    pub fn new(fixture: Fixture, keys: &str) -> Self {
        let mut screen = Screen::with(fixture.max(9).build(), fixtures::options(), (80, 24));
        screen.keys(keys);
        let keyboard = Keyboard::default();
        Self {
            screen,
            keyboard,
            now: Instant::now(),
            does_time_pass: false,
            frames: 0,
            tasks: Vec::new(),
        }
    }

    pub fn with_passing_time(self) -> Self {
        Self { does_time_pass: true, ..self }
    }

    fn turn(&mut self) {
        if self.does_time_pass {
            self.screen.app.stop_time_at(self.now);
        }
        self.tasks.extend(self.keyboard.handle(&mut self.screen.app, self.now));
        if self.keyboard.frame_waits_until(self.now).is_none() {
            self.screen.draw();
            self.keyboard.record_frame(FRAME_BYTES, self.now);
            self.frames += 1;
        }
    }

    /// Delivers one read, and lets this much time pass.
    pub fn send(&mut self, text: &str, pause_ms: u64) -> &mut Self {
        let key = |character| match character {
            '\r' => KeyCode::Enter.into(),
            '\x1b' => KeyCode::Esc.into(),
            '\x7f' => KeyCode::Backspace.into(),
            '\x03' => KeyEvent::new(KeyCode::Char('c'), KeyModifiers::CONTROL),
            '\x01' => KeyEvent::new(KeyCode::Char('a'), KeyModifiers::CONTROL),
            '\x0c' => KeyEvent::new(KeyCode::Char('l'), KeyModifiers::CONTROL),
            '⑤' => KeyCode::F(5).into(),
            '↓' => KeyCode::Down.into(),
            '\t' => KeyCode::Tab.into(),
            '\n' => KeyEvent::new(KeyCode::Char('j'), KeyModifiers::CONTROL),
            _ => KeyCode::Char(character).into(),
        };
        let events = text.chars().map(key).map(Event::Key).collect();
        self.keyboard.receive(Input { events, at: self.now });
        self.turn();

        let end = self.now + Duration::from_millis(pause_ms);
        while let Some(at) = self.keyboard.due_at().filter(|at| *at <= end) {
            self.now = self.now.max(at);
            self.turn();
        }
        self.now = end;
        self
    }

    pub fn type_keys(&mut self, text: &str, pause_ms: u64) -> &mut Self {
        for key in text.chars() {
            self.send(&key.to_string(), pause_ms);
        }
        self
    }

    /// Returns everything but what only reads, after the input has ended.
    pub fn changes(&mut self) -> Vec<Task> {
        self.send("", 3000);
        self.tasks.drain(..).filter(is_change).collect()
    }
}

pub fn is_change(task: &Task) -> bool {
    match task {
        Task::Send(command) => !matches!(
            command,
            Command::Refresh { .. }
                | Command::ReadLock { .. }
                | Command::Focus { .. }
                | Command::Show { .. }
                | Command::Range { .. }
                | Command::Inspect { .. }
        ),
        other => matches!(other, Task::Ssh(_) | Task::StartJob(_) | Task::EditConfig { .. }),
    }
}
