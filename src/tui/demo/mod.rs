//! The keys that change the demo's simulated cloud, and the tour that invites the user to try them.

mod tour;

use std::collections::BTreeSet;

pub(super) use self::tour::Invitation;
use self::tour::Tour;
use super::app::App;
use super::tab::Tab;
use super::view::{Context, Effect};
use crate::config::keymap::{KeyAction, KeyContext};
use crate::control::scaling::{Change, Deployment, Operation};
use crate::control::worker::{Command, DemoCommand};
use crate::model::cluster::{DropletId, DropletStatus, Image, Role};

/// The factor of one step of traffic.
const STEP: f64 = 1.25;

/// The most steps up or down.
const MAX_STEPS: i32 = 13;

/// The snapshots that the demo can release.
#[derive(Debug, Clone, Default)]
pub struct DemoVersions {
    pub(crate) working: Vec<Image>,
    /// The snapshots whose version fails.
    pub broken: Vec<Image>,
}

/// What was changed in the simulated cloud.
#[derive(Debug, Default)]
pub struct Demo {
    traffic_steps: i32,
    has_outage: bool,
    is_database_stalled: bool,
    has_crawler: bool,
    failing: BTreeSet<DropletId>,
    runaways: BTreeSet<DropletId>,
    tour: Tour,
}

impl App {
    /// Changes the simulated cloud.
    pub(super) fn change_demo(
        &mut self,
        action: KeyAction,
        droplet: Option<DropletId>,
    ) -> Vec<Effect> {
        match action {
            KeyAction::MoreLoad => self.change_traffic(1),
            KeyAction::LessLoad => self.change_traffic(-1),
            KeyAction::ToggleOutage => self.toggle_outage(),
            KeyAction::StallDatabase => self.toggle_database(),
            KeyAction::Crawler => self.toggle_crawler(),
            KeyAction::CrashDroplet
            | KeyAction::FailRequests
            | KeyAction::BreakDroplet
            | KeyAction::Runaway => self.disturb_droplet(action, droplet),
            KeyAction::Release { works } => {
                self.demo.tour.has_released |= !works;
                release(&self.page_context(), works)
            }
            _ => Vec::new(),
        }
    }

    fn change_traffic(&mut self, steps: i32) -> Vec<Effect> {
        self.demo.traffic_steps = (self.demo.traffic_steps + steps).clamp(-MAX_STEPS, MAX_STEPS);
        let factor = STEP.powi(self.demo.traffic_steps);
        let text = format!("Traffic: {:.0}% of the usual", factor * 100.0);
        send_with_toast(DemoCommand::Load(factor), text)
    }

    fn toggle_outage(&mut self) -> Vec<Effect> {
        self.demo.has_outage = !self.demo.has_outage;
        let text = if self.demo.has_outage {
            "The API is failing. Press ! again to end it"
        } else {
            "The API works again"
        };
        send_with_toast(DemoCommand::Outage(self.demo.has_outage), text.to_owned())
    }

    fn toggle_database(&mut self) -> Vec<Effect> {
        self.demo.is_database_stalled = !self.demo.is_database_stalled;
        let text = if self.demo.is_database_stalled {
            let key = self.page_context().first_key(KeyContext::Page, KeyAction::StallDatabase);
            format!("The database stalls. Press {key} again to end it")
        } else {
            "The database works again".to_owned()
        };
        send_with_toast(DemoCommand::StallDatabase(self.demo.is_database_stalled), text)
    }

    fn toggle_crawler(&mut self) -> Vec<Effect> {
        self.demo.has_crawler = !self.demo.has_crawler;
        let text =
            if self.demo.has_crawler { "A crawler has arrived" } else { "The crawler has left" };
        send_with_toast(DemoCommand::Crawl(self.demo.has_crawler), text.to_owned())
    }

    /// Returns the droplet for a key while the person has chosen none: the one that the key has
    /// disturbed before, or else the oldest that serves. The base droplet comes last.
    fn default_victim(&self, action: KeyAction) -> Option<DropletId> {
        let observation = self.page_context().cluster.observation()?;
        let is_disturbed = |id: &DropletId| match action {
            KeyAction::FailRequests => self.demo.failing.contains(id),
            KeyAction::Runaway => self.demo.runaways.contains(id),
            _ => false,
        };
        let mut ids = observation.members.iter().map(|member| member.droplet.id);
        if let Some(id) = ids.find(is_disturbed) {
            return Some(id);
        }

        // A second fault on the same droplet would hide the first.
        let oldest = observation.serving().min_by_key(|member| {
            let id = &member.droplet.id;
            let has_fault = self.demo.failing.contains(id) || self.demo.runaways.contains(id);
            (has_fault, member.role == Role::Base, member.droplet.created_at)
        })?;
        Some(oldest.droplet.id)
    }

    fn disturb_droplet(&mut self, action: KeyAction, selected: Option<DropletId>) -> Vec<Effect> {
        let target = selected.or_else(|| self.default_victim(action));
        let target = target.and_then(|id| self.page_context().current_droplet(id));
        let Some(droplet) = target.filter(|droplet| droplet.status != DropletStatus::Off) else {
            return vec![Effect::info("Select a running droplet first")];
        };
        let id = droplet.id;
        let name = droplet.name.clone();
        self.demo.tour.disturbed_at = Some(self.page_context().now);

        match action {
            KeyAction::BreakDroplet => {
                let key = self.page_context().first_key(KeyContext::Page, KeyAction::Logs);
                let text = format!("{name} is failing. Press {key} for the logs");
                send_with_toast(DemoCommand::BreakDroplet(id), text)
            }
            KeyAction::FailRequests => {
                if self.demo.failing.remove(&id) {
                    let text = format!("{name} works again");
                    return send_with_toast(DemoCommand::FailRequests(id, false), text);
                }
                self.demo.failing.insert(id);
                self.demo.tour.has_failed = true;
                let text = format!("{name} fails its requests, but passes its health check");
                send_with_toast(DemoCommand::FailRequests(id, true), text)
            }
            KeyAction::Runaway => {
                let was_running = self.demo.runaways.remove(&id);
                if !was_running {
                    self.demo.runaways.insert(id);
                }
                let verb = if was_running { "Stopped" } else { "Started" };
                let text = format!("{verb} a runaway process on {name}");
                send_with_toast(DemoCommand::Runaway(id), text)
            }
            _ => {
                self.demo.runaways.remove(&id);
                send_with_toast(DemoCommand::KillDroplet(id), format!("{name} has crashed"))
            }
        }
    }
}

fn send_with_toast(command: DemoCommand, text: String) -> Vec<Effect> {
    vec![Command::Demo(command).into(), Effect::info(text)]
}

/// Releases a version that is not in use.
fn release(context: &Context, works: bool) -> Vec<Effect> {
    const STILL_READING: &str = "The cluster is still being read";
    let Some(observation) = context.cluster.observation() else {
        return vec![Effect::info(STILL_READING)];
    };
    let Ok(in_use) = observation.version_in_use(&context.cluster.spec) else {
        return vec![Effect::info(STILL_READING)];
    };

    let DemoVersions { working, broken } = &context.options.demo_versions;
    let images = if works { working } else { broken };
    let Some(image) = images.iter().find(|image| image.id != in_use.image) else {
        return vec![Effect::info("This scenario has no such version")];
    };

    let size = in_use.size.clone();
    // The demo's cluster is often at its maximum.
    let allows_extra = true;
    let change = Change::Deploy(Deployment::start(image, &size, allows_extra, in_use, observation));
    let command =
        Command::Run { cluster: context.settings.cluster, operation: Operation::requested(change) };
    vec![
        command.into(),
        Effect::OpenTab(Tab::Release),
        Effect::info(format!("Releasing {}", image.name)),
    ]
}
