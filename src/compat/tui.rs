//! The interface with the commands of 0.2.0. It cannot reboot or pause.

use std::sync::Arc;
use std::thread;

use crossterm::event::Event;
use tokio::sync::{mpsc, watch};

pub(crate) use super::context::ReleasedState;
pub use super::worker::cluster_flag;
use super::worker::{AppState, Command, convert, convert_states};
use crate::app::commands::command_line::palette;
use crate::config::keymap::released::KeyAction;
use crate::control::worker as program;
use crate::model::cluster::Droplet;
use crate::tui::task::Task as New;
use crate::tui::{
    App, LiveRequest, LogRequest, Options, Tab, TerminalSettings, TuiError, TuiExit, show,
};

/// Something that the event loop does.
#[derive(Debug, Clone, PartialEq)]
pub enum Task {
    Send(Command),
    /// Copies a text to the terminal's clipboard.
    Copy(String),
    /// Writes a text to a new file with this name.
    Save {
        name: String,
        text: String,
    },
    /// Opens an SSH session.
    Ssh(Box<Droplet>),
    /// Reads these logs from now on, or none.
    ReadLogs(Option<LogRequest>),
    /// Reads these live samples from now on, or none.
    ReadLive(Option<LiveRequest>),
    /// Ends the pauses after failed logins.
    RetryLogins,
    Redraw,
    Suspend,
    Quit,
}

impl Task {
    fn describing(task: New) -> Self {
        match task {
            New::Send(command) => Self::Send(Command::describing(command)),
            New::Copy(text) => Self::Copy(text),
            New::Save { name, text } => Self::Save { name, text },
            New::Ssh(droplet) => Self::Ssh(droplet),
            New::ReadLogs(request) => Self::ReadLogs(request),
            New::ReadLive(request) => Self::ReadLive(request),
            New::RetryLogins => Self::RetryLogins,
            New::Redraw => Self::Redraw,
            New::Suspend => Self::Suspend,
            New::Quit => Self::Quit,
        }
    }
}

impl App {
    /// Opens the overview, or the list of clusters.
    #[expect(clippy::needless_pass_by_value, reason = "released")]
    pub fn new(state: Arc<AppState>, options: Options) -> Self {
        Self::showing(Arc::new(state.to_assessed()), options)
    }

    #[doc(hidden)]
    pub fn showing(state: Arc<program::AppState>, options: Options) -> Self {
        Self::open(state, options, palette::parse)
    }

    /// Shows the latest state, unless the display is paused. Returns true if the screen may change.
    #[expect(clippy::needless_pass_by_value, reason = "released")]
    pub fn set_state(&mut self, state: Arc<AppState>) -> bool {
        self.show_state(Arc::new(state.to_assessed()))
    }

    /// Handles input. Returns what the event loop has to do.
    pub fn handle_event(&mut self, event: &Event) -> Vec<Task> {
        self.handle_input(event).into_iter().map(Task::describing).collect()
    }

    /// Returns what the event loop has to do.
    pub fn take_tasks(&mut self) -> Vec<Task> {
        self.drain_tasks().into_iter().map(Task::describing).collect()
    }
}

impl Tab {
    pub fn action(self) -> KeyAction {
        KeyAction::describing(self.key_action()).unwrap_or(KeyAction::Page(self.title()))
    }

    pub fn of(action: KeyAction) -> Option<Self> {
        Self::OF_CLUSTER.into_iter().chain(Self::ABOVE_CLUSTERS).find(|tab| tab.action() == action)
    }
}

/// Runs the interface until the user quits, a signal arrives, or the terminal is gone. Call it on
/// the main thread and outside of any runtime.
pub fn run(
    state: watch::Receiver<Arc<AppState>>,
    commands: mpsc::Sender<Command>,
    options: watch::Receiver<Options>,
) -> Result<TuiExit, TuiError> {
    let (sender, received) = mpsc::channel(1);
    let runtime =
        tokio::runtime::Builder::new_current_thread().build().map_err(TuiError::Terminal)?;
    let (state, conversion) = convert_states(state, AppState::to_assessed);
    let passing = convert(received, commands, Command::describing);
    let pass = move || runtime.block_on(futures::future::join(passing, conversion));
    thread::Builder::new().name("commands".to_owned()).spawn(pass).map_err(TuiError::Terminal)?;
    let (_, reviews) = watch::channel(Arc::default());
    let (_, config) = watch::channel(None);
    let settings = TerminalSettings { options, appearance: None };
    show(state, reviews, config, sender, settings, None, palette::parse).map(|closed| closed.exit)
}
