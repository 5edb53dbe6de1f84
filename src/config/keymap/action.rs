//! The actions that keys trigger.

use crate::util::text::capitalize;

/// An action that a key triggers. The table of key bindings describes each one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyAction {
    /// Runs an operation, on the selected droplet if it is about one.
    Operate(KeyOperation),
    /// Replaces the selected clone, which takes two operations.
    Replace,
    /// Marks the droplet under the cursor for a series or a command, or removes its mark.
    Mark,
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
    /// Ticks or clears the selected box of a dialog.
    Tick,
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
    /// Returns the name of its key in the footer, the help, the palette, dialogs and the manual. Two
    /// keys for opposite directions share a name.
    pub(crate) const fn label(self) -> &'static str {
        match self {
            Self::Operate(KeyOperation::Up) => "scale up",
            Self::Operate(KeyOperation::Down) => "scale down",
            Self::Operate(KeyOperation::Detach) => "take out",
            Self::Operate(KeyOperation::Attach) => "put back",
            Self::Operate(KeyOperation::PowerOn) => "power on",
            Self::Operate(KeyOperation::Reboot) => "reboot",
            Self::Operate(KeyOperation::PowerCycle) => "power-cycle",
            Self::Replace => "replace",
            Self::Mark => "mark",
            Self::ToggleAuto => "autoscaling",
            Self::PauseAuto => "pause",
            Self::Limits => "limits",
            Self::RollBack => "roll back",
            Self::NewRelease => "new release",
            Self::Open => "open",
            Self::Back => "back",
            Self::Filter => "filter",
            Self::Sort => "sort",
            Self::Columns => "columns",
            Self::Page(PageName::Overview) => "overview",
            Self::Page(PageName::Live) => "live",
            Self::Page(PageName::Events) => "events",
            Self::Page(PageName::Release) => "release",
            Self::Page(PageName::Why) => "why",
            Self::Page(PageName::Clusters) => "clusters",
            Self::Page(PageName::Chart) => "chart",
            Self::Page(PageName::Droplets) => "droplets",
            Self::NextTab | Self::PreviousTab => "tabs",
            Self::ShorterRange | Self::LongerRange => "time range",
            Self::Pause => "freeze",
            Self::Refresh => "refresh",
            Self::Copy => "copy",
            Self::Export => "save",
            Self::Ssh => "shell",
            Self::Logs => "logs",
            Self::StopLive => "stop live",
            Self::OnlyErrors => "errors",
            Self::LogDroplet => "droplet",
            Self::LogSummary => "summary",
            Self::LogLines => "enlarge",
            Self::Up | Self::Increase => "up",
            Self::Down | Self::Decrease => "down",
            Self::Left => "left",
            Self::Right => "right",
            Self::PageUp => "page up",
            Self::PageDown => "page down",
            Self::First => "top",
            Self::Last => "bottom",
            Self::Account => "account",
            Self::NextCluster => "next cluster",
            Self::PreviousCluster => "previous cluster",
            Self::Cluster(_) => "cluster",
            Self::MoreLoad | Self::LessLoad => "traffic",
            Self::CrashDroplet => "crash droplet",
            Self::BreakDroplet => "break app",
            Self::Runaway => "runaway",
            Self::ToggleOutage => "outage",
            Self::StallDatabase => "stall database",
            Self::FailRequests => "fail requests",
            Self::Crawler => "crawler",
            Self::Release { works: true } => "good release",
            Self::Release { works: false } => "bad release",
            Self::Palette => "command",
            Self::Help => "help",
            Self::Redraw => "redraw",
            Self::Suspend => "suspend",
            Self::Quit => "quit",
            Self::QuitNow => "quit now",
            Self::Accept => "confirm",
            Self::SwitchButton => "other button",
            Self::Tick => "tick",
            Self::Withdraw => "withdraw",
            Self::Digit(_) | Self::EraseDigit | Self::AnyDigit => "number",
        }
    }

    /// Returns the label for the start of a row or a title.
    pub(crate) fn title(self) -> String {
        capitalize(self.label())
    }

    /// Returns the action with its label, for the footer.
    pub(crate) const fn hint(self) -> (Self, &'static str) {
        (self, self.label())
    }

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
                    | Self::Mark
                    | Self::Release { .. }
                    | Self::Page(PageName::Release | PageName::Why)
            )
    }

    /// Returns true for the keys that a confirmation only has if it has a use for them.
    pub(crate) fn is_of_some_dialogs(self) -> bool {
        matches!(self, Self::Tick | Self::Withdraw)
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
