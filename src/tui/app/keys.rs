//! What keys do on every page.

use std::time::Duration;

use super::App;
use crate::config::keymap::KeyAction;
use crate::control::scaling::OperationKind;
use crate::control::worker::Command;
use crate::model::cluster::{DropletId, Role};
use crate::model::findings::Level;
use crate::tui::command::open_ssh;
use crate::tui::overlays::{
    Confirm, Help, LimitsDialog, Question, SnapshotList, choose_copy, choose_export, confirm,
    palette, take_back,
};
use crate::tui::tab::Tab;
use crate::tui::view::{Context, Effect, Settings, Task};

impl App {
    /// What a key does unless the view in front handles it.
    pub(super) fn default_effects(&mut self, action: KeyAction) -> Vec<Effect> {
        match action {
            KeyAction::QuitNow => return vec![Task::Quit.into()],
            KeyAction::Suspend => return vec![Task::Suspend.into()],
            KeyAction::Redraw => return vec![Task::Redraw.into()],
            KeyAction::Back if self.overlay.is_some() => return vec![Effect::Close],
            _ if self.overlay.is_some() => return Vec::new(),
            _ => {}
        }
        let context = self.context();
        let (cluster, count) = (context.settings.cluster, context.state.clusters.len());
        let is_only_cluster = count == 1 && cluster == 0;
        let page = &self.pages[self.pages.len() - 1];
        match action {
            KeyAction::Operate(key) => {
                // Only clones can be removed, so that dropscale chooses one if another droplet is
                // selected.
                let is_selected =
                    |id: &DropletId| key != OperationKind::DOWN.key || is_clone(&context, *id);
                confirm(key, page.view.droplet().filter(is_selected))
            }
            KeyAction::ToggleAuto if context.cluster.auto => {
                vec![Command::Auto { cluster, on: false }.into()]
            }
            KeyAction::ToggleAuto => vec![Effect::Show(Box::new(Confirm::new(Question::Auto)))],
            KeyAction::Limits => vec![Effect::Show(Box::new(LimitsDialog::new(&context)))],
            KeyAction::TakeBack => take_back(&context),
            KeyAction::NewRelease => {
                vec![
                    Command::Refresh { cluster }.into(),
                    Effect::Show(Box::new(SnapshotList::new(&context))),
                ]
            }
            KeyAction::Back => self.way_back().map(|(_, effects)| effects).unwrap_or_default(),
            KeyAction::Account if self.tab() == Tab::Clusters => {
                vec![Effect::OpenTab(Tab::Account)]
            }
            KeyAction::Account => self.toggle_account(),
            KeyAction::NextCluster | KeyAction::PreviousCluster if is_only_cluster => {
                self.next_tab(action == KeyAction::NextCluster);
                Vec::new()
            }
            KeyAction::Page("clusters") | KeyAction::NextCluster | KeyAction::PreviousCluster
                if count == 0 =>
            {
                vec![Effect::Toast(Level::Info, "No cluster is configured".to_owned())]
            }
            KeyAction::Page("chart" | "droplets") => {
                vec![Effect::OpenTab(self.pages[0].tab), Effect::Press(action)]
            }
            KeyAction::Page(_) | KeyAction::Logs => {
                if let Some(tab) = Tab::of(action) {
                    self.toggle_tab(tab);
                }
                Vec::new()
            }
            KeyAction::NextTab | KeyAction::PreviousTab => {
                self.next_tab(action == KeyAction::NextTab);
                Vec::new()
            }
            KeyAction::StopLive => self.stop_live(),
            KeyAction::Copy => choose_copy(page.view.copy(&context)),
            KeyAction::Export => match page.view.export(&context) {
                Some((name, records)) => {
                    vec![Effect::Show(Box::new(choose_export(
                        &context,
                        &name,
                        records,
                        page.view.report(&context),
                    )))]
                }
                None => {
                    vec![Effect::Toast(Level::Info, "There is nothing to save here yet".to_owned())]
                }
            },
            KeyAction::Ssh => {
                let droplet = page
                    .view
                    .droplet()
                    .and_then(|id| context.cluster.observation.as_ref()?.droplet(id));
                vec![open_ssh(droplet, context.state.demo)]
            }
            KeyAction::OnlyErrors | KeyAction::LogDroplet => {
                vec![Effect::Press(KeyAction::Logs), Effect::Press(action)]
            }
            KeyAction::Refresh => {
                vec![
                    Command::Refresh { cluster }.into(),
                    Effect::Toast(Level::Info, "Refreshing …".to_owned()),
                ]
            }
            KeyAction::Pause => {
                self.set_paused(!self.shared.is_paused);
                Vec::new()
            }
            KeyAction::ShorterRange => next_range(context.settings.range, false),
            KeyAction::LongerRange => next_range(context.settings.range, true),
            KeyAction::NextCluster => vec![Effect::SelectCluster((cluster + 1).min(count) % count)],
            KeyAction::PreviousCluster => {
                vec![Effect::SelectCluster((cluster.min(count) + count - 1) % count)]
            }
            KeyAction::Cluster(index) if index < count => vec![Effect::SelectCluster(index)],
            KeyAction::Palette => vec![Effect::Show(Box::new(palette(&context)))],
            KeyAction::Help => vec![Effect::Show(Box::new(Help::new(self.page_hints())))],
            KeyAction::Quit if self.stops_something() => {
                vec![Effect::Show(Box::new(Confirm::new(Question::Quit)))]
            }
            KeyAction::Quit => vec![Task::Quit.into()],
            action => {
                let droplet = page.view.droplet();
                self.change_demo(action, droplet)
            }
        }
    }

    /// Returns true if an operation or autoscaling stops with the program.
    pub(super) fn stops_something(&self) -> bool {
        !self.latest.demo
            && self.latest.clusters.iter().any(|cluster| {
                cluster.is_operating() || cluster.auto || cluster.awaited_snapshot().is_some()
            })
    }
}

fn is_clone(context: &Context, id: DropletId) -> bool {
    let member =
        context.cluster.observation.as_ref().and_then(|observation| observation.member(id));
    member.is_some_and(|member| member.role == Role::Clone)
}

fn next_range(current: Duration, is_longer: bool) -> Vec<Effect> {
    let mut ranges = Settings::RANGES.into_iter().map(|(_, range)| range);
    let next = if is_longer {
        ranges.find(|range| *range > current)
    } else {
        ranges.rfind(|range| *range < current)
    };
    let limit = if is_longer { "longest" } else { "shortest" };
    let toast = || Effect::Toast(Level::Info, format!("This is the {limit} period"));
    vec![next.map_or_else(toast, Effect::SetRange)]
}
