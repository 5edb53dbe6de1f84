//! Moves between the configured clusters, the account and its groups.

use std::mem;

use super::{App, Page};
use crate::control::worker::Command;
use crate::model::cluster::DropletId;
use crate::tui::overlays::init_hint;
use crate::tui::pages::{AccountPage, Overview};
use crate::tui::tab::Tab;
use crate::tui::view::{Effect, Task};

/// What is kept while the user looks at the account.
#[derive(Default)]
pub struct AccountVisit {
    /// The configured cluster to return to.
    cluster: usize,
    /// The account page, saved with its selection and filter while another page is shown.
    page: Option<Page>,
    /// The droplets and groups on the screen, as the control loop knows them.
    shown_droplets: Vec<DropletId>,
    shown_groups: Vec<usize>,
}

impl App {
    fn shows_account(&self) -> bool {
        self.shared.state.account_index() == Some(self.shared.settings.cluster)
    }

    /// Replaces all pages by the first one of the selected cluster.
    pub(super) fn open_first_page(&mut self, droplet: Option<DropletId>) {
        let page = if self.shows_account() {
            self.visit
                .page
                .take()
                .unwrap_or_else(|| Page::new(Tab::Account, Box::<AccountPage>::default()))
        } else {
            Page::new(Tab::Overview, Box::new(Overview::new(droplet)))
        };
        self.pages = vec![page];
        self.previous_tab = self.tab();
    }

    /// Saves the account page or the current cluster for the way back. Call it before switching.
    pub(super) fn remember_page(&mut self) {
        if self.shows_account() {
            self.visit.page = mem::take(&mut self.pages).into_iter().next();
        } else if self.page_context().cluster.group.is_none() {
            self.visit.cluster = self.shared.settings.cluster;
        }
    }

    /// Goes to the account, or from there back to the configured cluster.
    pub(super) fn toggle_account(&self) -> Vec<Effect> {
        let state = &self.shared.state;
        let next =
            if self.shows_account() { Some(self.visit.cluster) } else { state.account_index() };
        next.map(Effect::SelectCluster).into_iter().collect()
    }

    pub(super) fn offer_init(&mut self) {
        let Some(page) = self.page() else { return };
        let group =
            page.view.visible_groups().first().copied().unwrap_or(self.shared.settings.cluster);
        if let Some(hint) = init_hint(group, page.view.droplet(), &self.page_context()) {
            self.overlay = Some(Box::new(hint));
        }
    }

    /// Tells the control loop what is on the screen, since only that gets metrics.
    pub(super) fn report_shown(&mut self) {
        if self.page_context().cluster.group.is_none() {
            return;
        }
        let Some(page) = self.page() else { return };

        let droplets = page.view.visible_droplets();
        let groups = page.view.visible_groups();
        if droplets != self.visit.shown_droplets || groups != self.visit.shown_groups {
            self.visit.shown_droplets.clone_from(&droplets);
            self.visit.shown_groups.clone_from(&groups);
            self.tasks.push(Task::Send(Command::Show { droplets, groups }));
        }
    }
}
