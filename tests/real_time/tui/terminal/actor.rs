//! Runs the interface with a fake worker: this test binary starts itself again. The worker logs its
//! commands and ticks to a file.

use std::fs::OpenOptions;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};
use std::{process, thread};

use dropscale::app::commands::parse_palette;
use dropscale::cloud::Clock;
use dropscale::cluster::ToAdvice;
use dropscale::tui::fixtures::{self, Fixture};
use dropscale::tui::{self, Options, TerminalSettings, Theme};
use dropscale::worker::{AppState, Command};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use portable_pty::CommandBuilder;
use tokio::sync::{mpsc, watch};

const ROLE: &str = "DROPSCALE_TEST_ROLE";
const JOURNAL: &str = "DROPSCALE_TEST_JOURNAL";

/// What the journal contains after `u` was confirmed.
pub const UP: &str =
    "Resize { cluster: 0, resize: Some(Resize { count: 5, change: Up(1), keep: None }) }";

/// Turns the mouse on.
pub const MOUSE: &str = "DROPSCALE_TEST_MOUSE";

/// The line in the log when the clock of [`Role::Repeating`] stops.
pub const TEN_SECONDS: &str = "ten seconds";

/// The behaviour of the worker.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Role {
    /// Nothing changes, and the clock stands still.
    Calm,
    /// Nothing changes, and there are many droplets.
    Many,
    /// Only the clock changes.
    Ageing,
    /// The same state is published again and again, while the clock quickly advances by ten
    /// seconds.
    Repeating,
    /// Everything changes all the time.
    Restless,
    /// The load changes all the time, but never causes scaling.
    Drifting,
    /// The API fails after the first command.
    Failing,
    /// The worker ends after the first command.
    Ending,
    /// The interface panics after some frames.
    Panicking,
    /// The worker panics after the first command.
    Crashing,
}

const ROLES: [Role; 10] = [
    Role::Calm,
    Role::Many,
    Role::Ageing,
    Role::Repeating,
    Role::Restless,
    Role::Drifting,
    Role::Failing,
    Role::Ending,
    Role::Panicking,
    Role::Crashing,
];

/// The name of the thread that the interface runs on.
pub const INTERFACE: &str = "tui::terminal::actor::play";

/// Returns the command for this role and log file.
pub fn command(role: Role, journal: &Path) -> CommandBuilder {
    let mut command = CommandBuilder::new(std::env::current_exe().unwrap());
    command.args(arguments());
    command.env(ROLE, format!("{role:?}"));
    command.env(JOURNAL, journal);
    command.env("RUST_BACKTRACE", "0");
    command.env("TERM", "xterm-256color");
    command.env("LANG", "C.UTF-8");
    for name in ["LC_ALL", "LC_CTYPE", "NO_COLOR", "COLORTERM", "TMUX", "STY"] {
        command.env_remove(name);
    }
    command
}

/// The same for a shell.
pub fn shell_line(role: Role, journal: &Path) -> String {
    let program = std::env::current_exe().unwrap();
    let arguments = arguments().join(" ");
    format!("{ROLE}={role:?} {JOURNAL}='{}' '{}' {arguments}", journal.display(), program.display())
}

fn arguments() -> [&'static str; 5] {
    ["--exact", INTERFACE, "--ignored", "--nocapture", "--test-threads=1"]
}

#[test]
#[ignore = "the other tests start it"]
fn play() {
    let (Ok(role), Ok(journal)) = (std::env::var(ROLE), std::env::var(JOURNAL)) else { return };
    let role = ROLES.into_iter().find(|other| format!("{other:?}") == role).unwrap();
    let (publish, state) = watch::channel(Arc::new(state(role, 0)));
    let (commands, received) = mpsc::channel(16);
    let clock = TestClock {
        role,
        started_at: Instant::now(),
        calls: AtomicU32::new(0),
        journal: journal.clone().into(),
    };
    let work = move || work(role, journal.as_ref(), &publish, received);
    thread::Builder::new().name("work".to_owned()).spawn(work).unwrap();
    let options = Options {
        zone: TimeZone::UTC,
        mouse: std::env::var_os(MOUSE).is_some(),
        clock: Arc::new(clock),
        ..Options::detect(Theme::default(), None, false, |name| std::env::var(name).ok())
    };
    let (_, reviews) = watch::channel(Arc::default());
    let (_, config) = watch::channel(None);
    let settings = TerminalSettings { options: watch::channel(options).1, appearance: None };
    let code = match tui::show(state, reviews, config, commands, settings, None, parse_palette) {
        Ok(closed) => closed.exit.code(),
        Err(error) => {
            let _ = writeln!(
                std::io::stderr(),
                "dropscale: {error}",
                error = error.to_advice().plain()
            );
            1
        }
    };
    process::exit(code.into());
}

/// The clock of [`Role::Repeating`] advances by this much with each call.
const STEP: SignedDuration = SignedDuration::from_millis(20);
/// It stops after this many steps, before the displayed ages change.
const STEPS: u32 = 500;

/// A clock that stands still for most roles, so that no displayed age changes.
struct TestClock {
    role: Role,
    started_at: Instant,
    calls: AtomicU32,
    journal: PathBuf,
}

impl Clock for TestClock {
    fn now(&self) -> Timestamp {
        let calls = self.calls.fetch_add(1, Ordering::SeqCst);
        assert!(self.role != Role::Panicking || calls < 3, "test panic of the interface");
        let passed = match self.role {
            Role::Ageing => SignedDuration::try_from(self.started_at.elapsed()).unwrap(),
            Role::Repeating => {
                if calls == STEPS {
                    let mut journal = OpenOptions::new().append(true).open(&self.journal).unwrap();
                    writeln!(journal, "{TEN_SECONDS}").unwrap();
                }
                STEP * i32::try_from(calls.min(STEPS)).unwrap()
            }
            _ => SignedDuration::ZERO,
        };
        fixtures::now() + passed
    }
}

fn state(role: Role, tick: u32) -> AppState {
    let load = match role {
        Role::Restless => f64::from(tick % 50) / 40.0,
        Role::Drifting => 0.4 + f64::from(tick % 50) / 500.0,
        _ => 0.4,
    };
    let droplets = if role == Role::Many { 60 } else { 4 };
    let fixture = Fixture::new(droplets).manual().load(load);
    let fixture = if role == Role::Failing && tick > 0 { fixture.api_down() } else { fixture };
    let mut state = fixture.build();
    state.generation = u64::from(tick);
    state
}

fn work(
    role: Role,
    journal: &Path,
    publish: &watch::Sender<Arc<AppState>>,
    mut received: mpsc::Receiver<Command>,
) {
    let mut journal = OpenOptions::new().create(true).append(true).open(journal).unwrap();
    for tick in 1.. {
        while let Ok(command) = received.try_recv() {
            // Every dialog sends this, and it changes nothing.
            if matches!(command, Command::ReadLock { .. }) {
                continue;
            }
            writeln!(journal, "{command:?}").unwrap();
            assert!(role != Role::Crashing, "test panic of the worker");
            if role == Role::Ending {
                return;
            }
            if role == Role::Failing {
                publish.send_replace(Arc::new(state(role, tick)));
            }
        }
        if matches!(role, Role::Repeating | Role::Restless | Role::Drifting | Role::Panicking) {
            publish.send_replace(Arc::new(state(role, tick)));
            writeln!(journal, "tick").unwrap();
        }
        thread::sleep(Duration::from_millis(5));
    }
}
