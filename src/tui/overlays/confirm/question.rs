//! What the user can be asked, and the dialog that a question has in the present state.

use std::collections::BTreeMap;

use ratatui::style::Stylize;
use ratatui::text::Line;

use super::quit::explain_quit;
use super::release::explain_release;
use super::series::{
    RunRequest, SeriesRequest, explain_command, explain_series, explain_stop, series_in_place_of,
};
use super::text::{explain_operation, explain_put_back, explain_replacement, explain_waiting};
use crate::config::keymap::KeyAction;
use crate::control::scaling::{Change, PlannedDroplets};
use crate::control::worker::series::RollingWork;
use crate::control::worker::{Command, WaitingChange};
use crate::io::cloud::ApiRequest;
use crate::model::cluster::{DropletId, ToAdvice};
use crate::model::policy::Refusal;
use crate::tui::overlays::dialog::{BoxKind, Checkbox, list_requests, usual_buttons, warning};
use crate::tui::view::{Context, Hint, Task};
use crate::util::text::{capitalize, escape};

/// The boxes that the user has ticked or cleared. The others have their default.
pub type Ticks = BTreeMap<BoxKind, bool>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Question {
    /// Run this operation?
    Operate(Change),
    /// Replace this clone?
    Replace(DropletId),
    /// Take back the removal of these clones?
    PutBack(Vec<DropletId>),
    /// Reboot these droplets, or run a command on them, in turn?
    Series(SeriesRequest),
    /// Stop the series that is running?
    StopSeries,
    /// Run a command on these droplets at once?
    Run(RunRequest),
    /// Make another change, although one is waiting in its place?
    Withdraw,
    /// Quit, although something stops with the program?
    Quit,
}

impl Question {
    pub(super) fn explain(&self, ticks: &Ticks, context: &Context) -> Dialog {
        if let Some(change) = self.blocked_by(context) {
            return explain_waiting(change, context);
        }

        let mut dialog = match self {
            Self::Withdraw => {
                Dialog::explaining("Withdraw the change?", "No change is waiting any more.")
            }
            Self::Operate(Change::Deploy(release)) => explain_release(context, release, ticks),
            Self::Operate(change) => match series_in_place_of(change, context) {
                Some(request) => explain_series(context, &request),
                None => explain_operation(context, change),
            },
            Self::Series(request) => match &request.work {
                RollingWork::Reboot(_) => explain_series(context, request),
                RollingWork::Command { command, batch_size } => {
                    let run =
                        RunRequest { command: command.clone(), droplets: request.droplets.clone() };
                    explain_command(context, &run, Some(*batch_size), ticks)
                }
            },
            Self::Run(request) => explain_command(context, request, None, ticks),
            Self::StopSeries => explain_stop(context),
            Self::Replace(id) => explain_replacement(context, *id),
            Self::PutBack(ids) => explain_put_back(context, ids),
            Self::Quit => return explain_quit(context, ticks),
        };

        // Their keys and `y` spell "ty" and "by", which people type into the wrong pane.
        if let Self::Operate(change) = self
            && (change.is_rollback() || matches!(change, Change::Reboot(..)))
        {
            dialog.needs_reading = true;
        }

        // A dialog without a button does nothing that could be refused.
        let refusal = if dialog.button.is_some() { context.state.refusal() } else { None };
        if let Some(refusal) = &refusal {
            dialog.button = None;
            dialog.boxes.retain(|checkbox| !checkbox.is_required);
            dialog.warnings.insert(0, capitalize(&refusal.to_advice().plain()));
        }
        // Only a dry run lists the API requests.
        if refusal != Some(Refusal::DryRun) {
            dialog.requests.clear();
        }
        dialog
    }

    /// Returns the waiting change that blocks this question. A rollback replaces such a change, and
    /// every droplet has room for one detach.
    fn blocked_by<'a>(&self, context: &Context<'a>) -> Option<&'a WaitingChange> {
        let cluster = context.cluster;
        match self {
            Self::Operate(Change::Detach(id)) => cluster.waiting_detach(*id),
            Self::Operate(change) if change.kind().needs_no_lock() || change.is_rollback() => None,
            Self::Operate(_) | Self::Replace(_) | Self::Series(_) | Self::Withdraw => {
                cluster.waiting_change()
            }
            Self::PutBack(_) | Self::StopSeries | Self::Run(_) | Self::Quit => None,
        }
    }
}

impl From<&WaitingChange> for Question {
    fn from(change: &WaitingChange) -> Self {
        match change {
            WaitingChange::Operation(operation) => Self::Operate(operation.change.clone()),
            WaitingChange::Replacement(confirmed) => Self::Replace(confirmed.droplet),
        }
    }
}

/// What confirming does. Without a button, the dialog only explains why it is impossible.
#[derive(Default)]
pub(super) struct Dialog {
    pub title: String,
    /// A line for the droplets, which is shown exactly as it is.
    pub command: Option<String>,
    /// What happens, for the user.
    pub text: String,
    pub warnings: Vec<String>,
    /// The API requests, in a dry run.
    pub requests: Vec<ApiRequest>,
    pub boxes: Vec<Checkbox>,
    pub button: Option<&'static str>,
    /// Whether "cancel" could be taken for the end of a series, so that it needs other words.
    pub is_about_series: bool,
    /// Whether it can only be confirmed after a moment, so that no text that was typed does that.
    pub needs_reading: bool,
    /// The label and the command of the button that ends the work in the way. That is never the key
    /// that confirms, so that an impatient repetition of a change does not cancel it.
    pub withdrawal: Option<(&'static str, Command)>,
    pub effect: ConfirmedEffect,
}

/// What happens when the user confirms. If it changes, it has to be read again.
#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct ConfirmedEffect {
    pub tasks: Vec<Task>,
    pub droplets: Option<PlannedDroplets>,
}

impl From<Task> for ConfirmedEffect {
    fn from(task: Task) -> Self {
        Self { tasks: vec![task], droplets: None }
    }
}

impl Dialog {
    /// Returns a dialog without a button.
    pub fn explaining(title: impl Into<String>, text: impl Into<String>) -> Self {
        Self { title: title.into(), text: text.into(), ..Self::default() }
    }

    pub fn lines(&self, context: &Context) -> Vec<Line<'static>> {
        let mut lines = Vec::new();
        if let Some(command) = &self.command {
            let line = Line::styled(format!("  {}", escape(command)), context.theme().capacity);
            lines.extend([line.bold(), Line::default()]);
        }
        lines.extend(self.text.lines().map(|text| context.highlight(text.to_owned())));
        if !self.warnings.is_empty() {
            lines.push(Line::default());
            lines.extend(self.warnings.iter().map(|text| warning(text.clone(), context)));
        }
        if !self.requests.is_empty() {
            lines.push(Line::default());
            lines.extend(list_requests(&self.requests));
        }
        lines
    }

    /// Returns the buttons, from the right to the left.
    pub fn buttons(&self) -> Vec<Hint> {
        if self.is_about_series
            && let Some(label) = self.button
        {
            return vec![(KeyAction::Accept, label), (KeyAction::Back, "keep going")];
        }
        let mut buttons = usual_buttons(self.button);
        if let Some((label, _)) = &self.withdrawal {
            buttons.insert(0, (KeyAction::Withdraw, label));
        }
        buttons
    }
}
