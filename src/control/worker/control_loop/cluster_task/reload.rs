//! Handles a changed configuration. The task restarts with it once no operation or replacement
//! runs. Until then, the controller takes the new limits from the reloaded settings.

use std::collections::BTreeSet;

use super::ClusterTask;
use crate::config::describe_waiting_settings;
use crate::control::worker::control_loop::event::EventKind;
use crate::control::worker::control_loop::start::ClusterSetup;

pub(super) struct NewSetup {
    setup: ClusterSetup,
    /// The settings that an event has said to wait.
    waiting: BTreeSet<String>,
}

impl ClusterTask<'_> {
    pub(super) fn configure(&mut self, setup: ClusterSetup, mut waiting: BTreeSet<String>) {
        self.persistent.newest_setup.send_replace(setup.clone());
        if let Some(earlier) = self.new_setup.take() {
            waiting.extend(earlier.waiting);
        }

        let work = self.work_before_restart();
        match work {
            Some(work) if !waiting.is_empty() => {
                let text = describe_waiting_settings(&waiting, &work);
                self.log(EventKind::ConfigurationProblem(text.into()));
            }
            _ => {
                waiting.clear();
                self.log(EventKind::Configured);
            }
        }
        self.new_setup = Some(NewSetup { setup, waiting });
        self.refresh_soon();
    }

    /// Returns the new configuration if the task can restart with it now.
    pub(super) fn take_due_setup(&mut self) -> Option<ClusterSetup> {
        if self.new_setup.is_none() || self.work_before_restart().is_some() {
            return None;
        }
        let NewSetup { setup, waiting } = self.new_setup.take()?;
        if !waiting.is_empty() {
            self.log(EventKind::Configured);
            self.shared.update(self.index, |published| published.clone_from(&self.state));
        }
        Some(setup)
    }

    /// Names the work that a restart has to wait for.
    fn work_before_restart(&self) -> Option<String> {
        if let Some(replacement) = &self.persistent.replacement {
            return Some(format!("the replacement of {}", replacement.droplet.name));
        }
        if self.operation.is_some() || !self.beside.is_empty() {
            return Some("the running operation".to_owned());
        }
        None
    }
}
