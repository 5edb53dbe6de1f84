//! The key binding types of the library's public API, which name pages and operations by strings.
//! The program does not read them. They are not in `compat`, because a [`Keymap`] returns
//! references to them and so has to store them.

use std::borrow::Cow;

use crossterm::event::KeyEvent;

use super::{Key, KeyAction as New, KeyContext, KeyOperation, Keymap, table};

/// An action that a key triggers. The table of key bindings describes each one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyAction {
    Operate(&'static str),
    ToggleAuto,
    Limits,
    TakeBack,
    NewRelease,
    Open,
    Back,
    Filter,
    Sort,
    Columns,
    Page(&'static str),
    NextTab,
    PreviousTab,
    ShorterRange,
    LongerRange,
    Pause,
    Refresh,
    Copy,
    Export,
    Ssh,
    Logs,
    StopLive,
    OnlyErrors,
    LogDroplet,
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
    Cluster(usize),
    MoreLoad,
    LessLoad,
    CrashDroplet,
    BreakDroplet,
    Runaway,
    ToggleOutage,
    Release { works: bool },
    Palette,
    Help,
    Redraw,
    Suspend,
    Quit,
    QuitNow,
    Accept,
    SwitchButton,
}

impl KeyAction {
    /// Returns true for actions that change the cloud, and therefore open a confirmation first.
    pub fn needs_confirmation(self) -> bool {
        matches!(self, Self::Operate(_) | Self::ToggleAuto | Self::Limits | Self::TakeBack)
    }

    /// Returns true for actions that move a selection, a cursor or a text.
    pub fn is_navigation(self) -> bool {
        use KeyAction::{Down, First, Last, Left, PageDown, PageUp, Right, Up};
        matches!(self, Up | Down | Left | Right | PageUp | PageDown | First | Last)
    }

    /// Converts an internal action. Returns `None` if the public API has no variant for it.
    #[allow(
        unreachable_patterns,
        clippy::match_wildcard_for_single_variants,
        reason = "a new action needs no change here"
    )]
    pub(crate) fn describing(action: New) -> Option<Self> {
        let released = match action {
            New::Operate(KeyOperation::Up) => Self::Operate("up"),
            New::Operate(KeyOperation::Down) => Self::Operate("down"),
            New::Operate(KeyOperation::Detach) => Self::Operate("detach"),
            New::Operate(KeyOperation::Attach) => Self::Operate("attach"),
            New::Operate(KeyOperation::PowerOn) => Self::Operate("power_on"),
            New::Operate(KeyOperation::Reboot) => Self::Operate("reboot"),
            New::Operate(KeyOperation::PowerCycle) => Self::Operate("power_cycle"),
            New::Page(page) => Self::Page(page.word()),
            New::Cluster(index) => Self::Cluster(index),
            New::Release { works } => Self::Release { works },
            New::ToggleAuto => Self::ToggleAuto,
            New::Limits => Self::Limits,
            New::RollBack => Self::TakeBack,
            New::NewRelease => Self::NewRelease,
            New::Open => Self::Open,
            New::Back => Self::Back,
            New::Filter => Self::Filter,
            New::Sort => Self::Sort,
            New::Columns => Self::Columns,
            New::NextTab => Self::NextTab,
            New::PreviousTab => Self::PreviousTab,
            New::ShorterRange => Self::ShorterRange,
            New::LongerRange => Self::LongerRange,
            New::Pause => Self::Pause,
            New::Refresh => Self::Refresh,
            New::Copy => Self::Copy,
            New::Export => Self::Export,
            New::Ssh => Self::Ssh,
            New::Logs => Self::Logs,
            New::StopLive => Self::StopLive,
            New::OnlyErrors => Self::OnlyErrors,
            New::LogDroplet => Self::LogDroplet,
            New::Up => Self::Up,
            New::Down => Self::Down,
            New::Left => Self::Left,
            New::Right => Self::Right,
            New::PageUp => Self::PageUp,
            New::PageDown => Self::PageDown,
            New::First => Self::First,
            New::Last => Self::Last,
            New::Account => Self::Account,
            New::NextCluster => Self::NextCluster,
            New::PreviousCluster => Self::PreviousCluster,
            New::MoreLoad => Self::MoreLoad,
            New::LessLoad => Self::LessLoad,
            New::CrashDroplet => Self::CrashDroplet,
            New::BreakDroplet => Self::BreakDroplet,
            New::Runaway => Self::Runaway,
            New::ToggleOutage => Self::ToggleOutage,
            New::Palette => Self::Palette,
            New::Help => Self::Help,
            New::Redraw => Self::Redraw,
            New::Suspend => Self::Suspend,
            New::Quit => Self::Quit,
            New::QuitNow => Self::QuitNow,
            New::Accept => Self::Accept,
            New::SwitchButton => Self::SwitchButton,
            _ => return None,
        };
        Some(released)
    }
}

/// An action and its keys.
#[derive(Debug, Clone, PartialEq)]
pub struct Binding {
    /// The name of the action in the configuration and the command palette.
    pub name: &'static str,
    pub action: KeyAction,
    /// The keys. The footer shows the first one. Without any, the action is only available in the
    /// command palette.
    pub keys: Cow<'static, [Key]>,
    pub contexts: &'static [KeyContext],
    /// The heading in the help.
    pub group: &'static str,
    /// One line for the help and the documentation.
    pub description: &'static str,
    /// Whether the keys are from the configuration.
    pub is_custom: bool,
}

impl Binding {
    /// Returns true for actions that only exist in the demo.
    pub fn is_demo(&self) -> bool {
        self.group == table::DEMO
    }

    pub(super) fn describing(binding: &super::Binding) -> Option<Self> {
        Some(Self {
            name: binding.name,
            action: KeyAction::describing(binding.action)?,
            keys: binding.keys.clone(),
            contexts: binding.contexts,
            group: binding.group,
            description: binding.description,
            is_custom: binding.is_custom,
        })
    }
}

impl Keymap {
    /// Returns one binding for each action that the library knows, in the order of the help.
    pub fn bindings(&self) -> &[Binding] {
        &self.released
    }

    /// Returns the action of a key in this context.
    pub fn action(&self, context: KeyContext, demo: bool, event: &KeyEvent) -> Option<KeyAction> {
        KeyAction::describing(self.action_of(context, demo, event)?)
    }

    /// Returns the first key of an action in this context, as the screen shows it.
    pub fn key(&self, context: KeyContext, action: KeyAction) -> Option<String> {
        let binding = self
            .bindings
            .iter()
            .find(|binding| KeyAction::describing(binding.action) == Some(action))?;
        self.first_key(context, binding.action)
    }

    /// Formats the keys of a binding: `k / up`.
    pub fn keys(&self, binding: &Binding) -> String {
        self.format_active_keys(binding.name, &binding.keys, binding.contexts)
    }
}
