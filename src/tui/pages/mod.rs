//! The pages, one file each. A new page needs its file with a line here, a line in [`open`], and a key binding.

mod account;
mod chart;
mod clusters;
mod dashboard;
mod droplet;
mod droplets;
mod events;
mod live;
mod logs;
mod release;
mod why;

pub use account::AccountPage;
pub use dashboard::Dashboard;
pub use droplet::DropletPage;
pub use logs::LogsPage;

use super::view::{Context, View};
use crate::cluster::DropletId;

/// Returns the page with this name in the key bindings.
#[must_use]
pub fn open(name: &str, context: &Context, selected: Option<DropletId>) -> Option<Box<dyn View>> {
    Some(match name {
        "chart" => Box::new(chart::ChartPage::new(chart::first_metric(context))),
        "droplets" => Box::<droplets::DropletsPage>::default(),
        "live" => Box::new(live::LivePage::new(selected)),
        "clusters" => Box::new(clusters::ClustersPage::new(context.settings.cluster)),
        "events" => Box::new(events::EventsPage::default()),
        "release" => Box::new(release::ReleasePage),
        "why" => Box::new(why::WhyPage::default()),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use crate::cluster::Problem;
    use crate::findings::{Finding, FindingKind};
    use crate::keymap::{KeyAction, Keymap};
    use crate::tui::fixtures::{self, Fixture};
    use crate::tui::widgets::Autoscaler;
    use crate::tui::{App, Options};

    #[test]
    fn every_key_for_a_page_opens_one() {
        let app = fixtures::app(Fixture::new(3));
        for binding in Keymap::default().bindings() {
            let KeyAction::Page(name) = binding.action else { continue };
            assert!(super::open(name, &app.context(), None).is_some(), "{name}");
        }
    }

    #[test]
    fn a_suggested_command_selects_the_cluster_on_the_screen() {
        let mut state = Fixture::new(3).build();
        state.clusters.push(state.clusters[0].clone());
        let options = Options { command_flags: " --config 'my files/web.toml'".to_owned(), ..fixtures::options() };
        let unread = FindingKind::Problem(Problem::SnapshotsUnread { error: "see `dropscale doctor`".to_owned() });
        state.clusters[0].findings = Arc::new(vec![Finding::for_cluster(unread)]);
        let app = App::new(Arc::new(state), options);
        let context = app.context();
        assert_eq!(
            context.complete("run `dropscale resume`"),
            "run `dropscale resume --cluster web --config 'my files/web.toml'`"
        );
        let problem = Autoscaler::new(&context).problems.pop().unwrap().to_string();
        assert!(problem.ends_with("`dropscale doctor --cluster web --config 'my files/web.toml'`"), "{problem}");
    }
}
