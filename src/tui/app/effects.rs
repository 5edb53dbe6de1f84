//! Does what views ask for, such as opening a page.

use super::{App, Page};
use crate::control::worker::Command;
use crate::model::cluster::{DropletId, format_duration};
use crate::model::findings::Level;
use crate::tui::view::{Effect, Task};

impl App {
    pub(super) fn apply(&mut self, effects: Vec<Effect>) {
        let is_of_dialog = self.overlay.is_some();
        for effect in effects {
            match effect {
                Effect::Open(view) => self.pages.push(Page::new(self.tab(), view)),
                Effect::OpenTab(tab) => self.open_tab(tab),
                Effect::Unpause => self.unpause(),
                Effect::Home => self.go_home(),
                Effect::ShowDroplet(id) => {
                    self.go_home();
                    self.open_first_page(Some(id));
                }
                Effect::ShowLogs(scope) => self.show_logs(scope),
                Effect::Show(view) => {
                    self.set_overlay(Some(view));
                    if self.is_asking() {
                        self.cancel_quitting();
                        let cluster = self.shared.settings.cluster;
                        self.tasks.push(Task::Send(Command::ReadLock { cluster }));
                    }
                }
                Effect::Close => {
                    if self.overlay.is_some() {
                        self.set_overlay(None);
                    } else if self.pages.len() > 1 {
                        self.pages.pop();
                    }
                }
                Effect::Press(action) => self.press(action),
                Effect::SelectCluster(index) => self.select_cluster(index, None),
                Effect::OpenGroup(index, droplet) => self.select_cluster(index, droplet),
                Effect::SetRange(range) => {
                    self.shared.settings.range = range;
                    // The charts may still look the same, because the history is being fetched or
                    // is shorter.
                    self.toast(Level::Info, format!("Showing the last {}", format_duration(range)));
                    self.tasks.push(Task::Send(Command::Range {
                        cluster: self.shared.settings.cluster,
                        range,
                    }));
                }
                Effect::SetCursor(at) => self.shared.settings.cursor = at,
                Effect::MoveLive(seconds) => self.move_live(seconds),
                Effect::Play(second, droplet) => self.play(second, droplet),
                Effect::ZoomLive(seconds) => {
                    self.change_live(|live, _| live.seconds_per_dot = seconds);
                }
                Effect::SetFilter(filter) => {
                    if let Some(page) = self.pages.last_mut() {
                        page.filter = filter;
                    }
                }
                Effect::Sort(column) => self.shared.settings.sort_by(column),
                Effect::ToggleColumn(column) => self.shared.settings.toggle_column(column),
                Effect::SetMarks(marks) => {
                    let settings = &mut self.shared.settings;
                    settings.marks.insert(settings.cluster, marks);
                    settings.earlier_marks.remove(&settings.cluster);
                }
                Effect::ShowOutput(source) => self.open_output(source),
                Effect::Remember(line) => {
                    self.shared.palette_lines.retain(|earlier| *earlier != line);
                    self.shared.palette_lines.push(line);
                }
                // A hint about the next key is outdated once that key has opened a dialog.
                Effect::Toast(level, text) => {
                    self.add_toast(level, text, is_of_dialog || level == Level::Info, None);
                }
                Effect::Run(task) => {
                    self.remember_resize(&task);
                    self.tasks.push(*task);
                }
            }
        }
    }

    /// Shows the overview of another cluster.
    pub(super) fn select_cluster(&mut self, cluster: usize, droplet: Option<DropletId>) {
        if cluster == self.shared.settings.cluster {
            return;
        }

        let range = self.shared.settings.range;
        self.remember_page();
        self.shared.settings.cluster = cluster;
        self.shared.settings.cursor = None;
        self.open_first_page(droplet);

        self.tasks.extend(
            [Command::Focus { cluster }, Command::Range { cluster, range }].map(Task::Send),
        );
        self.reset_live();
    }
}
