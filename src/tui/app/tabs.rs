//! Moves between tabs. The first page stays open below the others, and only details open in front
//! of a tab.

use super::{App, Page};
use crate::config::keymap::KeyAction;
use crate::io::logs::{LineRules, LogBatch, ParsedBatch};
use crate::model::cluster::DropletId;
use crate::tui::frame::header::Location;
use crate::tui::marks::Marks;
use crate::tui::pages::{self, FinalLogsPage, LoginPage, LogsPage, Overview};
use crate::tui::tab::Tab;
use crate::tui::view::{Effect, LogScope, Task, View};

/// What the key that goes back does at the moment.
pub(super) struct WayBack {
    pub label: &'static str,
    pub effects: Vec<Effect>,
}

impl App {
    pub(super) fn tab(&self) -> Tab {
        self.page().map_or_default(|page| page.tab)
    }

    fn has_details(&self) -> bool {
        matches!(&self.pages[..], [.., below, top] if below.tab == top.tab)
    }

    /// Returns true if the first page is shown as it starts.
    pub(super) fn is_home(&self) -> bool {
        matches!(&self.pages[..], [only] if only.view.title(&self.page_context()).is_none())
    }

    pub(super) fn location(&self) -> Location {
        let context = self.page_context();
        let tab = self.tab();
        let exists = |tab: &Tab| match tab {
            Tab::Clusters => !context.state.clusters.is_empty(),
            Tab::Account => context.state.account.is_some(),
            _ => context.cluster.group.is_none() || !tab.key_action().needs_configuration(),
        };
        let level = if Tab::OF_CLUSTER.contains(&tab) {
            &Tab::OF_CLUSTER[..]
        } else {
            &Tab::ABOVE_CLUSTERS
        };
        let detail = self.page().and_then(|page| page.view.title(&context));
        let has_headline = self.page().is_some_and(|page| !page.view.shows_operation(&context));
        let has_current_headline = has_headline && (!context.is_paused || context.past().is_some());
        let tabs = level.iter().copied().filter(exists).collect();
        Location { tabs, tab, detail, has_current_headline }
    }

    pub(super) fn selected_droplet(&self) -> Option<DropletId> {
        self.pages.iter().rev().find_map(|page| page.view.selection())
    }

    /// Closes everything but the first page, which takes over the selection. Then opens this view.
    pub(super) fn replace_tab(&mut self, tab: Tab, view: Option<Box<dyn View>>) {
        if tab != self.tab() {
            self.previous_tab = self.tab();
        }

        let selected = self.selected_droplet();
        self.pages.truncate(1);
        if let Some(first) = self.pages.first_mut()
            && first.tab == Tab::Overview
        {
            first.view = Box::new(Overview::new(selected));
        }
        if let Some(view) = view {
            self.pages.push(Page::new(tab, view));
        }

        if tab != Tab::Live && self.stop_playing() {
            self.show_latest();
        }
    }

    pub(super) fn go_home(&mut self) {
        self.shared.settings.cursor = None;
        self.replace_tab(self.pages.first().map_or_default(|first| first.tab), None);
    }

    /// Shows a tab, and logs in to the droplets if it needs that.
    pub(super) fn open_tab(&mut self, tab: Tab) {
        match tab {
            Tab::Logs => return self.show_logs(self.log_scope()),
            Tab::Account if self.pages.first().is_some_and(|first| first.tab != tab) => {
                return self.apply(self.toggle_account());
            }
            Tab::Live => self.start_live(),
            _ => {}
        }
        let view = pages::open(tab, &self.page_context(), self.selected_droplet());
        self.replace_tab(tab, view);
    }

    /// Shows a tab without logging in to any droplet.
    pub(in crate::tui) fn browse_to(&mut self, tab: Tab) {
        let reads_droplets = tab == Tab::Logs || (tab == Tab::Live && self.shared.live.is_none());
        // The droplets of the demo are read without SSH.
        let needs_login = reads_droplets && !self.shared.state.demo;
        if tab == self.tab() && self.has_details() {
            self.pages.pop();
        } else if !needs_login {
            self.open_tab(tab);
        } else if tab != self.tab() {
            self.replace_tab(tab, Some(Box::new(LoginPage::new(tab, self.log_scope()))));
        }
    }

    /// Does what the key of a tab does. Pressed again, it returns to the previous tab.
    pub(super) fn toggle_tab(&mut self, tab: Tab) {
        if tab != self.tab() {
            self.open_tab(tab);
        } else if self.has_details() || tab == Tab::Overview {
            self.browse_to(tab);
        } else {
            self.browse_to(self.previous_tab);
        }
    }

    pub(super) fn next_tab(&mut self, is_forward: bool) {
        let Location { tabs, tab, .. } = self.location();
        let step = if is_forward { 1 } else { tabs.len().saturating_sub(1) };
        if let Some(index) = tabs.iter().position(|other| *other == tab) {
            self.browse_to(tabs[(index + step) % tabs.len()]);
        }
    }

    /// Returns the label and the effects of the key that goes back. Two presses always reach the
    /// first page.
    pub(super) fn way_back(&self) -> Option<WayBack> {
        let context = self.page_context();
        let way = |label, effect| Some(WayBack { label, effects: vec![effect] });
        let is_second_press = self.last_action == Some(KeyAction::Back);
        let shows_logs_of_event = self.tab() == Tab::Logs && self.previous_tab == Tab::Events;

        if is_second_press && !self.is_home() {
            return way("back", Effect::Home);
        }
        if !context.filter.is_empty() {
            return way("clear filter", Effect::SetFilter(String::new()));
        }
        if self.pages.len() == 1 && context.settings.cursor.is_some() {
            return way("now", Effect::SetCursor(None));
        }
        if self.has_details() {
            return way("back", Effect::Close);
        }
        if self.is_playing() || shows_logs_of_event {
            return way("events", Effect::OpenTab(Tab::Events));
        }
        if !self.is_home() {
            return way("back", Effect::Home);
        }

        // A second press has only just closed a page, and must not lose the marks too.
        if context.uses_marks() && !is_second_press {
            return way("clear marks", Effect::SetMarks(Marks::new()));
        }

        // A watched group leads to the account, and the account to a configured cluster.
        let has_only_account = self.tab() == Tab::Account && context.state.clusters.is_empty();
        if has_only_account || context.cluster.group.is_none() {
            return None;
        }
        Some(WayBack { label: "back", effects: self.toggle_account() })
    }

    fn log_scope(&self) -> LogScope {
        self.page().map_or_default(|page| page.view.log_scope(&self.page_context()))
    }

    pub(super) fn show_logs(&mut self, scope: LogScope) {
        if let Some(final_logs) = scope.droplet.and_then(|id| self.page_context().final_logs(id)) {
            return self
                .apply(vec![Effect::Open(Box::new(FinalLogsPage::new(final_logs.clone())))]);
        }

        // The log page has a pause of its own.
        if self.shared.is_paused {
            self.set_paused(false);
        }

        let filter =
            self.page().filter(|page| page.tab == Tab::Logs).map(|page| page.filter.clone());
        let (view, request) = LogsPage::open(scope, &self.page_context());
        self.replace_tab(Tab::Logs, Some(Box::new(view)));
        self.apply(vec![
            Effect::SetFilter(filter.unwrap_or_default()),
            Task::ReadLogs(Some(request)).into(),
        ]);
        self.reads_logs = true;
    }

    /// Starts or stops reading logs for a droplet's panel, unless the log page is reading them.
    pub(super) fn follow_logs(&mut self) {
        let wanted = self.page().and_then(|page| page.view.followed_logs(&self.page_context()));
        if wanted == self.followed {
            return;
        }

        self.followed = wanted;
        if !self.reads_logs {
            let request = wanted.map(|id| LogsPage::tail_request(id, &self.page_context()));
            self.tasks.push(Task::ReadLogs(request));
        }
    }

    /// Passes logs to their page.
    pub fn add_logs(&mut self, batch: LogBatch) {
        let cluster = self.page_context().cluster;
        let rules = LineRules::new(&cluster.spec.logs, cluster.observation());
        for part in ParsedBatch::parts(batch, rules) {
            self.add_parsed_logs(part);
        }
    }

    /// Returns true if the logs are read for their tab, and not for the panel of one droplet.
    pub(in crate::tui) fn summarises_logs(&self) -> bool {
        self.reads_logs
    }

    pub(in crate::tui) fn add_parsed_logs(&mut self, batch: ParsedBatch) {
        let page = match self.followed {
            Some(_) => self.pages.last_mut(),
            None => self.pages.iter_mut().find(|page| page.tab == Tab::Logs),
        };
        if let Some(page) = page {
            page.view.add_logs(batch);
        }
    }
}
