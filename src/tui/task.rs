//! What the interface does outside of the screen.

use std::path::PathBuf;

use super::job::Job;
use super::{LiveRequest, LogRequest};
use crate::control::worker::Command;
use crate::model::cluster::Droplet;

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
    /// Opens the configuration with the line of an editor, and then shows what has changed.
    EditConfig {
        editor: String,
        file: PathBuf,
    },
    /// Starts a job in place of the running one, and shows its pane.
    StartJob(Job),
    CancelJob,
    /// Reads these logs from now on, or none.
    ReadLogs(Option<LogRequest>),
    /// Reads these live samples from now on, or none.
    ReadLive(Option<LiveRequest>),
    /// Ends the pauses after failed logins.
    RetryLogins,
    Redraw,
    Suspend,
    /// Quits as soon as no series is running.
    QuitAfterSeries,
    Quit,
}
