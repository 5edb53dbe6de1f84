//! Collects what a command prints, for the pane of the interface.

use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::watch;

use crate::tui::job::{JobEnd, JobOutput};

/// Takes the place of the standard streams, until it is closed.
#[derive(Debug)]
pub struct Capture(Mutex<Option<watch::Sender<JobOutput>>>);

impl Capture {
    /// Returns a capture that a console can be copied with. Closing it frees all but a few bytes.
    pub fn new(output: watch::Sender<JobOutput>) -> &'static Self {
        Box::leak(Box::new(Self(Mutex::new(Some(output)))))
    }

    pub fn print(&self, text: &str) {
        self.change(|output| Arc::make_mut(&mut output.text).push_str(text));
    }

    /// Says what the command does at the moment.
    pub fn set_progress(&self, text: Option<&str>) {
        self.change(|output| output.progress = text.map(str::to_owned));
    }

    /// Ends the output. Without an end, the interface reports an internal error.
    pub fn close(&self, end: Option<JobEnd>) {
        self.change(|output| output.end = end);
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take();
    }

    fn change(&self, change: impl FnOnce(&mut JobOutput)) {
        if let Some(output) = &*self.0.lock().unwrap_or_else(PoisonError::into_inner) {
            output.send_modify(change);
        }
    }
}
