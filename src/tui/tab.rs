//! The tabs of a cluster, and the two above all clusters.

use crate::config::keymap::{KeyAction, PageName};

/// A page in the header. One replaces the other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Tab {
    #[default]
    Overview,
    Live,
    Logs,
    Events,
    Release,
    Why,
    Clusters,
    Account,
}

impl Tab {
    pub(crate) const OF_CLUSTER: [Self; 6] =
        [Self::Overview, Self::Live, Self::Logs, Self::Events, Self::Release, Self::Why];
    pub(crate) const ABOVE_CLUSTERS: [Self; 2] = [Self::Clusters, Self::Account];

    pub fn title(self) -> &'static str {
        match self {
            Self::Overview => "Overview",
            Self::Live => "Live",
            Self::Logs => "Logs",
            Self::Events => "Events",
            Self::Release => "Release",
            Self::Why => "Why",
            Self::Clusters => "Clusters",
            Self::Account => "Account",
        }
    }

    pub(crate) fn key_action(self) -> KeyAction {
        match self {
            Self::Overview => KeyAction::Page(PageName::Overview),
            Self::Live => KeyAction::Page(PageName::Live),
            Self::Logs => KeyAction::Logs,
            Self::Events => KeyAction::Page(PageName::Events),
            Self::Release => KeyAction::Page(PageName::Release),
            Self::Why => KeyAction::Page(PageName::Why),
            Self::Clusters => KeyAction::Page(PageName::Clusters),
            Self::Account => KeyAction::Account,
        }
    }

    pub(crate) fn opened_by(action: KeyAction) -> Option<Self> {
        Self::OF_CLUSTER
            .into_iter()
            .chain(Self::ABOVE_CLUSTERS)
            .find(|tab| tab.key_action() == action)
    }
}
