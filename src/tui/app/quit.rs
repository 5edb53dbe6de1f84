//! Quitting. A series has a droplet out of service, so it is only interrupted on purpose.

use std::time::Duration;

use super::App;
use crate::config::keymap::KeyAction;
use crate::model::findings::Level;
use crate::tui::frame::Toast;
use crate::tui::overlays::{Confirm, Question};
use crate::tui::view::{Effect, Task};

const QUITTING: &str = "Quitting after this step. `ctrl-c` quits at once";

/// Longer than any step, so that the message stays until the program ends.
const QUITTING_SHOWN_FOR: Duration = Duration::from_hours(7 * 24);

impl App {
    /// Returns what the key for quitting does.
    pub(super) fn quit(&self) -> Vec<Effect> {
        if !self.stops_something() {
            return vec![Task::Quit.into()];
        }
        // A frozen display would describe the work of an earlier moment.
        vec![Effect::Unpause, Effect::overlay(Confirm::new(Question::Quit))]
    }

    /// Returns what Ctrl-C does. In a shell it only drops a line, so it must not end a series.
    pub(super) fn quit_now(&self) -> Vec<Effect> {
        if !self.runs_series() || self.quits_after_series {
            return vec![Task::Quit.into()];
        }
        if self.overlay.is_some() { vec![Effect::Press(KeyAction::Back)] } else { self.quit() }
    }

    /// Returns true if an operation, a waiting change or autoscaling stops with the program.
    pub(super) fn stops_something(&self) -> bool {
        if self.runs_series() {
            return true;
        }
        if self.latest.demo {
            return false;
        }
        self.page_context().runs_command()
            || self.latest.clusters.iter().any(|cluster| {
                cluster.unfinished_change().is_some()
                    || cluster.being_replaced.is_some()
                    || cluster.auto
                    || cluster.has_waiting_change()
            })
    }

    fn runs_series(&self) -> bool {
        self.latest.clusters.iter().any(|cluster| cluster.running_series().is_some())
    }

    /// Lets the program end with its series, and says so until then.
    pub fn quit_after_series(&mut self) {
        self.quits_after_series = true;
        self.toasts.push(Toast {
            level: Level::Warning,
            text: QUITTING.to_owned(),
            until: self.instant() + QUITTING_SHOWN_FOR,
            is_of_dialog: false,
            event: None,
        });
    }

    /// Lets the program run on, because the user turns to a change that quitting would interrupt.
    pub(super) fn cancel_quitting(&mut self) {
        if self.quits_after_series {
            self.quits_after_series = false;
            self.dismiss_toast(QUITTING);
            self.toast(Level::Info, "dropscale no longer quits after this step");
        }
    }

    pub fn is_due_to_quit(&self) -> bool {
        self.quits_after_series && !self.runs_series()
    }
}
