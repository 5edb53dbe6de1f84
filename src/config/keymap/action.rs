//! The actions that keys trigger.

/// An action that a key triggers. The table of key bindings describes each one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyAction {
    /// Runs an operation, on the selected droplet if it is about one.
    Operate(KeyOperation),
    /// Replaces the selected clone, which takes two operations.
    Replace,
    ToggleAuto,
    /// Pauses or resumes autoscaling on every machine, from the autoscaling dialog.
    PauseAuto,
    /// Changes the limits for a while.
    Limits,
    /// Rolls back the last release.
    RollBack,
    NewRelease,
    /// Opens the selected row, chooses an entry, or presses a button.
    Open,
    /// Closes what is open, or clears the filter.
    Back,
    Filter,
    Sort,
    Columns,
    /// Opens or closes a tab or an enlarged panel.
    Page(PageName),
    NextTab,
    PreviousTab,
    ShorterRange,
    LongerRange,
    /// Freezes the display.
    Pause,
    Refresh,
    Copy,
    Export,
    Ssh,
    /// Opens or closes the logs of what the page shows.
    Logs,
    StopLive,
    OnlyErrors,
    /// Chooses the droplet of the log page.
    LogDroplet,
    /// Moves the focus between the lines of the logs and their summary.
    LogSummary,
    /// Enlarges the log lines to fill the page.
    LogLines,
    Up,
    Down,
    Left,
    Right,
    PageUp,
    PageDown,
    First,
    Last,
    Account,
    NextCluster,
    PreviousCluster,
    /// Opens the cluster with this index.
    Cluster(usize),
    MoreLoad,
    LessLoad,
    CrashDroplet,
    BreakDroplet,
    Runaway,
    ToggleOutage,
    StallDatabase,
    FailRequests,
    Crawler,
    /// Releases a version that works, or one that does not.
    Release {
        works: bool,
    },
    Palette,
    Help,
    Redraw,
    Suspend,
    Quit,
    QuitNow,
    /// Presses the button that changes something.
    Accept,
    SwitchButton,
    /// Keeps the number of droplets for an hour.
    Keep,
    /// Withdraws a requested droplet count that is still waiting to be applied.
    Withdraw,
    /// Raises the droplet count in its dialog by one.
    Increase,
    Decrease,
    Digit(usize),
    EraseDigit,
    /// Stands for all digits in the footer.
    AnyDigit,
}

impl KeyAction {
    /// Returns true for actions that change the cloud, and therefore open a confirmation first.
    pub fn needs_confirmation(self) -> bool {
        matches!(
            self,
            Self::Operate(_) | Self::Replace | Self::ToggleAuto | Self::Limits | Self::RollBack
        )
    }

    /// Returns true for actions that mean nothing in a group that is only watched.
    pub(crate) fn needs_configuration(self) -> bool {
        self.needs_confirmation()
            || matches!(
                self,
                Self::NewRelease
                    | Self::Release { .. }
                    | Self::Page(PageName::Release | PageName::Why)
            )
    }

    /// Returns true for actions that move a selection, a cursor or a text.
    pub fn is_navigation(self) -> bool {
        use KeyAction::{Down, First, Last, Left, PageDown, PageUp, Right, Up};
        matches!(self, Up | Down | Left | Right | PageUp | PageDown | First | Last)
    }
}

/// An operation that a key can ask for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyOperation {
    Up,
    Down,
    Detach,
    Attach,
    PowerOn,
    Reboot,
    PowerCycle,
}

/// A tab, or a panel of the overview that can be enlarged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PageName {
    Overview,
    Live,
    Events,
    Release,
    Why,
    Clusters,
    Chart,
    Droplets,
}
