//! The keys that change the simulated cloud of the demo.

use std::collections::BTreeSet;

use super::app::App;
use super::tab::Tab;
use super::view::{Context, Effect};
use crate::config::keymap::{KeyAction, KeyContext};
use crate::control::scaling::{Change, Deployment, Operation};
use crate::control::worker::{Command, DemoCommand};
use crate::model::cluster::{DropletId, DropletStatus, Image};
use crate::model::findings::Level;

/// The factor of one step of traffic.
const STEP: f64 = 1.25;

/// The most steps up or down.
const MAX_STEPS: i32 = 13;

/// The snapshots that the demo can release.
#[derive(Debug, Clone, Default)]
pub struct DemoVersions {
    pub working: Vec<Image>,
    /// Those with a version that does not.
    pub broken: Vec<Image>,
}

/// What was changed in the simulated cloud.
#[derive(Debug, Default)]
pub struct Demo {
    traffic_steps: i32,
    has_outage: bool,
    runaways: BTreeSet<DropletId>,
}

impl App {
    /// Changes the simulated cloud.
    pub(super) fn change_demo(
        &mut self,
        action: KeyAction,
        droplet: Option<DropletId>,
    ) -> Vec<Effect> {
        let (command, text) = match action {
            KeyAction::MoreLoad | KeyAction::LessLoad => {
                let step = if action == KeyAction::MoreLoad { 1 } else { -1 };
                self.demo.traffic_steps =
                    (self.demo.traffic_steps + step).clamp(-MAX_STEPS, MAX_STEPS);
                let factor = STEP.powi(self.demo.traffic_steps);
                (DemoCommand::Load(factor), format!("Traffic: {:.0}% of the usual", factor * 100.0))
            }
            KeyAction::ToggleOutage => {
                self.demo.has_outage = !self.demo.has_outage;
                let text = if self.demo.has_outage {
                    "The API is failing. Press ! again to end it"
                } else {
                    "The API works again"
                };
                (DemoCommand::Outage(self.demo.has_outage), text.to_owned())
            }
            KeyAction::CrashDroplet | KeyAction::BreakDroplet | KeyAction::Runaway => {
                let observation = self.context().cluster.observation.clone();
                let selected = droplet.and_then(|id| observation.as_ref()?.droplet(id).cloned());
                match selected.filter(|droplet| droplet.status != DropletStatus::Off) {
                    Some(droplet) if action == KeyAction::BreakDroplet => (
                        DemoCommand::BreakDroplet(droplet.id),
                        format!(
                            "{} is failing. Press {} for the logs",
                            droplet.name,
                            self.context().key(KeyContext::Page, KeyAction::Logs)
                        ),
                    ),
                    Some(droplet) if action == KeyAction::Runaway => {
                        let has_started = !self.demo.runaways.remove(&droplet.id)
                            && self.demo.runaways.insert(droplet.id);
                        let text = format!(
                            "{} a runaway process on {}",
                            if has_started { "Started" } else { "Stopped" },
                            droplet.name
                        );
                        (DemoCommand::Runaway(droplet.id), text)
                    }
                    Some(droplet) => {
                        self.demo.runaways.remove(&droplet.id);
                        (
                            DemoCommand::KillDroplet(droplet.id),
                            format!("{} has crashed", droplet.name),
                        )
                    }
                    None => {
                        return vec![Effect::Toast(
                            Level::Info,
                            "Select a running droplet first".to_owned(),
                        )];
                    }
                }
            }
            KeyAction::Release { works } => return release(&self.context(), works),
            _ => return Vec::new(),
        };
        vec![Command::Demo(command).into(), Effect::Toast(Level::Info, text)]
    }
}

/// Releases a version that is not in use.
fn release(context: &Context, works: bool) -> Vec<Effect> {
    let explain = |text: &str| vec![Effect::Toast(Level::Info, text.to_owned())];
    let DemoVersions { working, broken } = &context.options.demo_versions;
    let cluster = context.cluster;
    let Some((observation, in_use)) = cluster
        .observation
        .as_deref()
        .and_then(|seen| Some((seen, seen.version_in_use(&cluster.spec).ok()?)))
    else {
        return explain("The cluster is still being read");
    };
    let mut images = if works { working } else { broken }.iter();
    let Some(image) = images.find(|image| image.id != in_use.image) else {
        return explain("This scenario has no such version");
    };
    let size = in_use.size.clone();
    // The cluster is often as large as it may be.
    let change = Change::Deploy(Deployment::start(image, &size, true, in_use, observation));
    let command =
        Command::Run { cluster: context.settings.cluster, operation: Operation::requested(change) };
    vec![
        command.into(),
        Effect::OpenTab(Tab::Release),
        Effect::Toast(Level::Info, format!("Releasing {}", image.name)),
    ]
}
