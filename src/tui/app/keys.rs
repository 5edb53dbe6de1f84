//! What keys do on every page.

use std::time::Duration;

use super::App;
use crate::config::keymap::{KeyAction, KeyContext, KeyOperation, PageName};
use crate::control::worker::Command;
use crate::control::worker::series::RollingWork;
use crate::io::cloud::RebootMethod;
use crate::model::cluster::{Droplet, DropletId, Role, Urgency};
use crate::tui::marks::DropletChoice;

use crate::tui::command::open_ssh;
use crate::tui::headline::{self, Named, Viewpoint};
use crate::tui::overlays::{
    Confirm, Help, LimitsDialog, Question, ResizeDialog, SeriesRequest, SnapshotList, choose_copy,
    choose_export, confirm, confirm_reboot, confirm_replacement, palette, roll_back, toggle_auto,
};
use crate::tui::tab::Tab;
use crate::tui::view::{Context, Effect, Settings, Task, View};
use crate::tui::widgets::next_period;

const REBOOT: KeyAction = KeyAction::Operate(KeyOperation::Reboot);

/// For this long after a series, the key that would have stopped it starts no reboot.
const LATE_STOP: Duration = Duration::from_secs(5);

impl App {
    /// What a key does unless the view in front handles it.
    pub(super) fn default_effects(&mut self, action: KeyAction) -> Vec<Effect> {
        match action {
            KeyAction::QuitNow => self.quit_now(),
            KeyAction::Suspend => vec![Task::Suspend.into()],
            KeyAction::Redraw => vec![Task::Redraw.into()],
            KeyAction::Back if self.overlay.is_some() => vec![Effect::Close],
            _ if self.overlay.is_some() => Vec::new(),
            _ => self.page_effects(action),
        }
    }

    fn page_effects(&mut self, action: KeyAction) -> Vec<Effect> {
        if let Some(effects) = self.navigate(action) {
            return effects;
        }

        let context = self.page_context();
        let cluster = context.settings.cluster;
        let view = self.pages[self.pages.len() - 1].view.as_ref();
        let named = self.read_headline();
        let selected = named.target(action, view, &context);
        match action {
            // Scaling down would refuse a clone that is out, because that is protected.
            KeyAction::Operate(KeyOperation::Down) if is_taken_out(&context, selected) => {
                vec![confirm_replacement(selected)]
            }
            KeyAction::Operate(KeyOperation::Down) => {
                // Only clones can be removed. If another droplet is selected, dropscale chooses.
                let clone = selected.filter(|id| is_clone(&context, *id));
                vec![Effect::overlay(ResizeDialog::one_fewer(clone, &context))]
            }
            KeyAction::Operate(KeyOperation::Up) => confirm(KeyOperation::Up, selected),
            REBOOT if context.cluster.running_series().is_some() => {
                vec![Effect::overlay(Confirm::new(Question::StopSeries))]
            }
            REBOOT if self.has_series_just_ended(&context) => {
                vec![Effect::info("The series has just ended. To reboot, try again in a moment")]
            }
            _ if shows_waiting_change(action, selected, &context) => {
                vec![Effect::overlay(Confirm::new(Question::Withdraw))]
            }
            REBOOT if uses_marks(view, &context) && !named.advises(action) => {
                let work = RollingWork::Reboot(RebootMethod::Graceful);
                let request = SeriesRequest { work, droplets: DropletChoice::of_marks(&context) };
                vec![Effect::overlay(Confirm::new(Question::Series(request)))]
            }
            REBOOT if let Some(id) = selected => vec![confirm_reboot(id, &context)],
            KeyAction::Operate(operation) => confirm(operation, selected),
            KeyAction::Mark => vec![Effect::info("Droplets are marked on the overview")],
            KeyAction::Replace => match named.droplet_for(action) {
                Some(id) if view.shown_selection().is_none() => {
                    select_for_replacement(id, &context)
                }
                _ => vec![confirm_replacement(selected)],
            },
            KeyAction::ToggleAuto => toggle_auto(&context),
            KeyAction::Limits if named.advises(action) => {
                vec![Effect::overlay(LimitsDialog::raising(&context))]
            }
            KeyAction::Limits => vec![Effect::overlay(LimitsDialog::new(&context))],
            KeyAction::RollBack => roll_back(&context),
            KeyAction::NewRelease => vec![
                Command::Refresh { cluster }.into(),
                Effect::overlay(SnapshotList::new(&context)),
            ],

            KeyAction::Copy => choose_copy(view.copy(&context)),
            KeyAction::Export => vec![export(view, &context)],
            KeyAction::Ssh => {
                let droplet = selected.and_then(|id| context.current_droplet(id));
                vec![open_ssh(droplet, context.state.demo)]
            }

            KeyAction::LogSummary | KeyAction::LogLines => {
                let key = context.first_key(KeyContext::Page, KeyAction::Logs);
                vec![Effect::info(format!("Open the logs first, with {key}"))]
            }
            KeyAction::StopLive => self.stop_live(),
            KeyAction::Refresh => {
                vec![Command::Refresh { cluster }.into(), Effect::info("Refreshing …")]
            }
            KeyAction::Pause => {
                self.set_paused(!self.shared.is_paused);
                Vec::new()
            }
            KeyAction::ShorterRange | KeyAction::LongerRange => {
                let ranges = Settings::RANGES.map(|(_, range)| range);
                vec![next_period(action, &ranges, context.settings.range, Effect::SetRange)]
            }

            KeyAction::Palette => vec![Effect::overlay(palette(&context))],
            KeyAction::Help => vec![Effect::overlay(Help::new(self.page_hints()))],
            KeyAction::Quit => self.quit(),
            _ => self.change_demo(action, view.selection()),
        }
    }

    fn read_headline(&self) -> Named {
        let context = &self.page_context();
        let Some(page) = self.page().filter(|page| !page.view.shows_operation(context)) else {
            return Named::default();
        };
        headline::named(Viewpoint::of_page(page.view.as_ref(), page.tab, context))
    }

    /// Returns each key that the headline advises, with its droplet. The most urgent comes first.
    pub fn advised_keys(&self) -> Vec<(String, Option<DropletId>)> {
        let context = self.page_context();
        let keys = self.read_headline().keys.into_iter();
        keys.map(|key| (context.first_key(KeyContext::Page, key.action), key.droplet)).collect()
    }

    /// Handles the keys that lead to another page or cluster. Returns `None` for all others.
    fn navigate(&mut self, action: KeyAction) -> Option<Vec<Effect>> {
        let cluster_count = self.shared.state.clusters.len();
        let effects = match action {
            KeyAction::Back => self.way_back().map_or_default(|back| back.effects),
            KeyAction::Account if self.tab() == Tab::Clusters => {
                vec![Effect::OpenTab(Tab::Account)]
            }
            KeyAction::Account => self.toggle_account(),

            KeyAction::Page(PageName::Clusters)
            | KeyAction::NextCluster
            | KeyAction::PreviousCluster
                if cluster_count == 0 =>
            {
                vec![Effect::info("No cluster is configured")]
            }
            KeyAction::NextCluster | KeyAction::PreviousCluster => {
                self.next_cluster(action == KeyAction::NextCluster)
            }
            KeyAction::Cluster(index) if index < cluster_count => {
                vec![Effect::SelectCluster(index)]
            }
            KeyAction::Cluster(_) => vec![explain_digits(&self.page_context())],

            // These keys belong to another page, which opens first and then gets the key.
            KeyAction::Page(PageName::Chart | PageName::Droplets) => {
                vec![Effect::OpenTab(self.pages[0].tab), Effect::Press(action)]
            }
            KeyAction::OnlyErrors | KeyAction::LogDroplet => {
                vec![Effect::OpenTab(Tab::Logs), Effect::Press(action)]
            }

            KeyAction::Page(PageName::Overview) => {
                self.toggle_tab(Tab::Overview);
                vec![Effect::SetCursor(None), Effect::Unpause]
            }
            KeyAction::Page(_) | KeyAction::Logs => {
                if let Some(tab) = Tab::opened_by(action) {
                    self.toggle_tab(tab);
                }
                Vec::new()
            }
            KeyAction::NextTab | KeyAction::PreviousTab => {
                self.next_tab(action == KeyAction::NextTab);
                Vec::new()
            }
            _ => return None,
        };
        Some(effects)
    }

    /// Cycles through the configured clusters, or through the tabs if there is only one cluster.
    fn next_cluster(&mut self, is_forward: bool) -> Vec<Effect> {
        let current = self.shared.settings.cluster;
        let count = self.shared.state.clusters.len();
        if count == 1 && current == 0 {
            self.next_tab(is_forward);
            return Vec::new();
        }

        // The indices of watched groups follow those of the configured clusters.
        let is_group = current >= count;
        let last = count.saturating_sub(1);
        let edge = if is_forward { last } else { 0 };
        let starts_over = is_group || current == edge;
        let next = if starts_over {
            if is_forward { 0 } else { last }
        } else if is_forward {
            current + 1
        } else {
            current - 1
        };
        vec![Effect::SelectCluster(next)]
    }

    fn has_series_just_ended(&self, context: &Context) -> bool {
        let ended_at = self.series_ends.get(&context.settings.cluster);
        ended_at.is_some_and(|at| context.time_since(*at) < LATE_STOP)
    }
}

/// Returns true unless there are no marks, or the page has a droplet of its own and hides them.
fn uses_marks(view: &dyn View, context: &Context) -> bool {
    context.uses_marks() && (view.can_mark() || view.droplet().is_none())
}

/// Returns true for a key whose change would need the place of the one that is waiting.
fn shows_waiting_change(action: KeyAction, selected: Option<DropletId>, context: &Context) -> bool {
    let urgency = match action {
        KeyAction::Operate(KeyOperation::Detach) if selected.is_some() => return false,
        KeyAction::Operate(_) | KeyAction::Replace | KeyAction::NewRelease => Urgency::Next,
        KeyAction::RollBack => Urgency::Rollback,
        _ => return false,
    };
    context.cluster.is_place_taken_for(urgency)
}

/// Answers a digit that names no cluster. In many programs, it would open a tab.
fn explain_digits(context: &Context) -> Effect {
    let key = context.first_key(KeyContext::Page, KeyAction::NextTab);
    Effect::info(format!("Digits select a cluster. For a tab, press its letter or {key}"))
}

/// Selects the clone that the headline names, so that the user sees it before replacing it.
fn select_for_replacement(id: DropletId, context: &Context) -> Vec<Effect> {
    // The dialog of a clone that is out has a required box, so it cannot be confirmed unseen.
    if context.current_droplet(id).is_some_and(Droplet::is_protected_by_detach) {
        return vec![Effect::ShowDroplet(id), confirm_replacement(Some(id))];
    }
    let name = context.current_droplet(id).map_or("The clone", |droplet| &droplet.name);
    let key = context.first_key(KeyContext::Page, KeyAction::Replace);
    let text = format!("{name} is selected. Press {key} again to {} it", context.replace_verb(id));
    vec![Effect::ShowDroplet(id), Effect::info(text)]
}

fn is_taken_out(context: &Context, selected: Option<DropletId>) -> bool {
    let clone = selected.filter(|id| is_clone(context, *id));
    clone.and_then(|id| context.current_droplet(id)).is_some_and(Droplet::is_protected_by_detach)
}

fn is_clone(context: &Context, id: DropletId) -> bool {
    context.member(id).is_some_and(|member| member.role == Role::Clone)
}

fn export(view: &dyn View, context: &Context) -> Effect {
    let Some((name, records)) = view.export(context) else {
        return Effect::info("There is nothing to save here yet");
    };
    Effect::overlay(choose_export(context, &name, records, view.report(context)))
}
