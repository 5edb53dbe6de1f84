//! The tabs and their details, one file each.

mod account;
mod chart;
mod clusters;
mod droplet;
mod droplets;
mod events;
mod final_logs;
mod live;
mod login;
mod logs;
mod output;
mod overview;
mod release;
mod why;

pub use account::AccountPage;
pub use droplet::DropletPage;
pub use final_logs::FinalLogsPage;
pub use login::LoginPage;
pub use logs::LogsPage;
pub use output::{OutputPage, OutputSource};
pub use overview::Overview;

use super::tab::Tab;
use super::view::{Context, View};
use crate::model::cluster::DropletId;

/// Returns the page of a tab. The first page is always open, and the logs need a request.
pub fn open(tab: Tab, context: &Context, selected: Option<DropletId>) -> Option<Box<dyn View>> {
    Some(match tab {
        Tab::Live => Box::new(live::LivePage::new(selected)),
        Tab::Events => Box::new(events::EventsPage::new(context)),
        Tab::Release => Box::new(release::ReleasePage),
        Tab::Why => Box::new(why::WhyPage::default()),
        Tab::Clusters => Box::new(clusters::ClustersPage::new(context.settings.cluster)),
        Tab::Overview | Tab::Account | Tab::Logs => return None,
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use crate::model::findings::{Finding, FindingKind};
    use crate::tui::fixtures::{self, Fixture};
    use crate::tui::{App, Options};

    #[test]
    fn a_suggested_command_selects_the_cluster_on_the_screen() {
        let mut state = Fixture::new(3).build();
        state.clusters.push(state.clusters[0].clone());
        let options = Options {
            command_flags: crate::util::advice::CommandFlags::one("config", "my files/web.toml"),
            ..fixtures::options()
        };
        let finding = Finding::for_cluster(FindingKind::PartlyCreated);
        state.clusters[0].evaluation.as_mut().unwrap().findings = Arc::new(vec![finding]);
        state.clusters[0].assess();
        let app =
            App::open(Arc::new(state), options, |_, _| Err(crate::tui::CommandError::Unknown));
        let context = app.page_context();
        assert_eq!(
            context.complete(crate::model::cluster::advise!(
                "run {}",
                crate::util::advice::dropscale("adopt")
            )),
            "run `dropscale adopt --cluster web --config 'my files/web.toml'`"
        );
        let problem = context.advise(&context.problems().iter().next().unwrap().message());
        assert!(problem.contains(" --cluster web --config 'my files/web.toml'`"), "{problem}");
    }
}
