//! Does what views ask for, such as opening a page.

use super::{App, LIVE, LOGS, Page};
use crate::cluster::{DropletId, format_duration};
use crate::findings::Level;
use crate::logs::LogBatch;
use crate::tui::pages::{self, LogsPage};
use crate::tui::view::{Effect, LogScope, Task};
use crate::worker::Command;

impl App {
    pub(super) fn apply(&mut self, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Open(view) => self.pages.push(Page { name: "", view, filter: String::new() }),
                Effect::ShowLogs(scope) => self.show_logs(scope),
                Effect::Show(view) => self.overlay = Some(view),
                Effect::Close => {
                    if self.overlay.take().is_none() && self.pages.len() > 1 {
                        self.pages.pop();
                    }
                }
                Effect::Press(action) => self.press(action),
                Effect::SelectCluster(index) => self.select_cluster(index, None),
                Effect::OpenGroup(index, droplet) => self.select_cluster(index, droplet),
                Effect::SetRange(range) => {
                    self.shared.settings.range = range;
                    // The charts may still look the same, because the history is being fetched or is shorter.
                    self.toast(Level::Info, format!("Showing the last {}", format_duration(range)));
                    self.tasks.push(Task::Send(Command::Range { cluster: self.shared.settings.cluster, range }));
                }
                Effect::MoveLive(seconds) => self.move_live(seconds),
                Effect::ZoomLive(seconds) => self.change_live(|live, _| live.seconds_per_dot = seconds),
                Effect::SetFilter(filter) => {
                    if let Some(page) = self.pages.last_mut() {
                        page.filter = filter;
                    }
                }
                Effect::Sort(column) => self.shared.settings.sort_by(column),
                Effect::ToggleColumn(column) => self.shared.settings.toggle_column(column),
                Effect::Toast(level, text) => self.toast(level, text),
                Effect::Run(task) => self.tasks.push(task),
                Effect::Order(cluster, order) => match order.operation() {
                    Some(operation) => self.tasks.push(Task::Send(Command::Run { cluster, operation })),
                    None => self.orders.push((cluster, order)),
                },
            }
        }
    }

    pub(super) fn open_page(&mut self, name: &'static str) {
        if name == LIVE {
            self.start_live();
        }
        let view = pages::open(name, &self.context(), self.page().and_then(|page| page.view.droplet()));
        self.pages.extend(view.map(|view| Page { name, view, filter: String::new() }));
    }

    pub(super) fn show_logs(&mut self, scope: LogScope) {
        // The page has a pause of its own.
        if self.shared.is_paused {
            self.set_paused(false);
        }
        let filter = self.pages.pop_if(|page| page.name == LOGS).map(|page| page.filter).unwrap_or_default();
        self.pages.retain(|page| page.name != LOGS);
        let (view, request) = LogsPage::open(scope, &self.context());
        self.pages.push(Page { name: LOGS, view: Box::new(view), filter });
        self.tasks.push(Task::ReadLogs(Some(request)));
        self.reads_logs = true;
    }

    /// Passes logs to their page.
    pub fn add_logs(&mut self, batch: LogBatch) {
        if let Some(page) = self.pages.iter_mut().find(|page| page.name == LOGS) {
            page.view.add_logs(batch);
        }
    }

    /// Shows the dashboard of another cluster.
    pub(super) fn select_cluster(&mut self, cluster: usize, droplet: Option<DropletId>) {
        if cluster == self.shared.settings.cluster {
            return;
        }
        let range = self.shared.settings.range;
        self.remember_page();
        self.shared.settings.cluster = cluster;
        self.open_first_page(droplet);
        self.tasks.extend([Command::Focus { cluster }, Command::Range { cluster, range }].map(Task::Send));
        self.reset_live();
    }
}
