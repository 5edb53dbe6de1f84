//! The default key bindings, in the order of the help.

use std::borrow::Cow;

use crossterm::event::KeyCode;

use super::key::{ch, ctrl, key};
use super::{Binding, Key, KeyAction, KeyContext, KeyOperation, PageName};

pub(super) const DIGITS: &[Key] =
    &[ch('1'), ch('2'), ch('3'), ch('4'), ch('5'), ch('6'), ch('7'), ch('8'), ch('9')];
pub(super) const DEMO: &str = "Demo";

const PAGE: &[KeyContext] = &[KeyContext::Page];
const DIALOG: &[KeyContext] = &[KeyContext::Dialog];
const TEXT: &[KeyContext] = &[KeyContext::Text];
const OVERLAYS: &[KeyContext] = &[KeyContext::List, KeyContext::Dialog];
const NOT_TEXT: &[KeyContext] = &[KeyContext::Page, KeyContext::List, KeyContext::Dialog];
const PAGE_AND_LIST: &[KeyContext] = &[KeyContext::Page, KeyContext::List];
pub(super) const EVERYWHERE: &[KeyContext] =
    &[KeyContext::Page, KeyContext::List, KeyContext::Dialog, KeyContext::Text];

/// A heading of the help and the contexts of its keys.
type KeyGroup = (&'static str, &'static [KeyContext]);

const TABS: KeyGroup = ("Tabs", PAGE);
const SCALING: KeyGroup = ("Scaling", PAGE);
const VIEW: KeyGroup = ("View", PAGE);
const DATA: KeyGroup = ("Data", PAGE);
const MOVE: KeyGroup = ("Navigation", NOT_TEXT);
const CLUSTERS: KeyGroup = ("Clusters", PAGE);
const SIMULATION: KeyGroup = (DEMO, PAGE);
const PROGRAM: KeyGroup = ("Program", PAGE);
const ALWAYS: KeyGroup = ("Program", EVERYWHERE);
const CONFIRMATION: KeyGroup = ("Dialogs and lists", DIALOG);
const NUMBER: KeyGroup = ("Dialogs and lists", &[KeyContext::Number]);
const CLOSE: KeyGroup = ("Dialogs and lists", OVERLAYS);
const MATCHES: KeyGroup = ("Dialogs and lists", TEXT);

const fn bind(
    name: &'static str,
    action: KeyAction,
    keys: &'static [Key],
    group: KeyGroup,
    description: &'static str,
) -> Binding {
    let (heading, contexts) = group;
    Binding {
        name,
        action,
        keys: Cow::Borrowed(keys),
        contexts,
        group: heading,
        description,
        is_custom: false,
        fixed_key: None,
    }
}

impl Binding {
    const fn with_fixed_key(mut self, key: Key) -> Self {
        self.fixed_key = Some(key);
        self
    }
}

const TAB: Key = key(KeyCode::Tab);
const BACK_TAB: Key = key(KeyCode::BackTab);
const UP: Key = key(KeyCode::Up);
const DOWN: Key = key(KeyCode::Down);
const LEFT: Key = key(KeyCode::Left);
const RIGHT: Key = key(KeyCode::Right);

pub(super) const BINDINGS: &[Binding] = &[
    bind("overview", KeyAction::Page(PageName::Overview), &[ch('i')], TABS, "Show the overview"),
    bind(
        "live",
        KeyAction::Page(PageName::Live),
        &[ch('p')],
        TABS,
        "Show live metrics and programs, over SSH",
    ),
    bind("logs", KeyAction::Logs, &[ch('T')], TABS, "Show logs: all, of a droplet, or of an event"),
    bind(
        "events",
        KeyAction::Page(PageName::Events),
        &[ch('e')],
        TABS,
        "Show what happened, with charts",
    ),
    bind(
        "release",
        KeyAction::Page(PageName::Release),
        &[ch('R')],
        TABS,
        "Show the release of a new version",
    ),
    bind(
        "why",
        KeyAction::Page(PageName::Why),
        &[ch('w')],
        TABS,
        "Explain the decision, list problems",
    ),
    bind("previous_tab", KeyAction::PreviousTab, &[ch('<')], TABS, "Previous tab"),
    bind("next_tab", KeyAction::NextTab, &[ch('>')], TABS, "Next tab"),
    bind("scale_up", KeyAction::Operate(KeyOperation::Up), &[ch('u')], SCALING, "Add a droplet"),
    bind(
        "scale_down",
        KeyAction::Operate(KeyOperation::Down),
        &[ch('d')],
        SCALING,
        "Remove clones, the selected one first",
    ),
    bind("remove", KeyAction::Operate(KeyOperation::Down), &[], SCALING, "Remove a droplet"),
    bind(
        "detach",
        KeyAction::Operate(KeyOperation::Detach),
        &[ch('D')],
        SCALING,
        "Take the droplet out of the load balancer",
    ),
    bind(
        "attach",
        KeyAction::Operate(KeyOperation::Attach),
        &[ch('A')],
        SCALING,
        "Put the droplet back in the load balancer",
    ),
    bind(
        "power_on",
        KeyAction::Operate(KeyOperation::PowerOn),
        &[ch('P')],
        SCALING,
        "Power the droplet on",
    ),
    bind(
        "reboot",
        KeyAction::Operate(KeyOperation::Reboot),
        &[ch('b')],
        SCALING,
        "Reboot the droplet",
    ),
    bind(
        "power_cycle",
        KeyAction::Operate(KeyOperation::PowerCycle),
        &[],
        SCALING,
        "Reboot the droplet by cutting its power",
    ),
    bind("replace", KeyAction::Replace, &[ch('C')], SCALING, "Replace the clone by a new one"),
    bind("auto", KeyAction::ToggleAuto, &[ch('a')], SCALING, "Start, stop or pause autoscaling"),
    bind(
        "limits",
        KeyAction::Limits,
        &[ch('L')],
        SCALING,
        "Change the limits on every machine for a while",
    ),
    bind("new_release", KeyAction::NewRelease, &[ch('N')], SCALING, "Release a snapshot"),
    bind("take_back", KeyAction::RollBack, &[ch('t')], SCALING, "Roll back the release"),
    bind(
        "open",
        KeyAction::Open,
        &[key(KeyCode::Enter)],
        ("View", EVERYWHERE),
        "Open the selected row",
    ),
    bind(
        "back",
        KeyAction::Back,
        &[key(KeyCode::Esc)],
        ("View", EVERYWHERE),
        "Go back, or clear the filter",
    )
    .with_fixed_key(key(KeyCode::Esc)),
    bind("filter", KeyAction::Filter, &[ch('/')], VIEW, "Filter the list"),
    bind("sort", KeyAction::Sort, &[ch('s')], VIEW, "Sort the droplets"),
    bind("columns", KeyAction::Columns, &[], VIEW, "Choose the columns"),
    bind("stop_live", KeyAction::StopLive, &[], VIEW, "Stop reading live metrics"),
    bind("chart", KeyAction::Page(PageName::Chart), &[ch('c')], VIEW, "Enlarge a chart"),
    bind(
        "droplets",
        KeyAction::Page(PageName::Droplets),
        &[ch('f')],
        VIEW,
        "Enlarge the list of droplets",
    ),
    bind("shorter", KeyAction::ShorterRange, &[ch('[')], VIEW, "Show a shorter period"),
    bind("longer", KeyAction::LongerRange, &[ch(']')], VIEW, "Show a longer period"),
    bind("pause", KeyAction::Pause, &[ch(' ')], VIEW, "Freeze the display"),
    bind("ssh", KeyAction::Ssh, &[ch('S')], DATA, "Open an SSH session to the droplet"),
    bind("log_errors", KeyAction::OnlyErrors, &[ch('E')], DATA, "Show only the errors in the logs"),
    bind("log_droplet", KeyAction::LogDroplet, &[ch('O')], DATA, "Show the logs of one droplet"),
    bind(
        "log_summary",
        KeyAction::LogSummary,
        &[ch('m')],
        DATA,
        "Move between log lines and summary",
    ),
    bind("log_lines", KeyAction::LogLines, &[ch('z')], DATA, "Enlarge the log lines"),
    bind("copy", KeyAction::Copy, &[ch('y')], DATA, "Copy the IP address, event or log line"),
    bind("export", KeyAction::Export, &[ch('x')], DATA, "Save this page as CSV or JSON"),
    bind("move_up", KeyAction::Up, &[UP, ch('k')], MOVE, "Up, or the previous chart"),
    bind("move_down", KeyAction::Down, &[DOWN, ch('j')], MOVE, "Down, or the next chart"),
    bind(
        "move_left",
        KeyAction::Left,
        &[LEFT, ch('h')],
        ("Navigation", PAGE_AND_LIST),
        "Back in time, or fold the group",
    ),
    bind(
        "move_right",
        KeyAction::Right,
        &[RIGHT, ch('l')],
        ("Navigation", PAGE_AND_LIST),
        "Forward in time, or unfold the group",
    ),
    bind("page_up", KeyAction::PageUp, &[key(KeyCode::PageUp)], MOVE, "Page up"),
    bind("page_down", KeyAction::PageDown, &[key(KeyCode::PageDown)], MOVE, "Page down"),
    bind("first", KeyAction::First, &[key(KeyCode::Home), ch('g')], MOVE, "Go to the top"),
    bind("last", KeyAction::Last, &[key(KeyCode::End), ch('G')], MOVE, "Go to the bottom"),
    bind(
        "clusters",
        KeyAction::Page(PageName::Clusters),
        &[ch('o')],
        CLUSTERS,
        "Show all clusters",
    ),
    bind("account", KeyAction::Account, &[ch('0')], CLUSTERS, "Show all droplets of the account"),
    bind("next_cluster", KeyAction::NextCluster, &[TAB], CLUSTERS, "Next cluster or tab"),
    bind(
        "previous_cluster",
        KeyAction::PreviousCluster,
        &[BACK_TAB],
        CLUSTERS,
        "Previous cluster or tab",
    ),
    bind("cluster", KeyAction::Cluster(0), DIGITS, CLUSTERS, "Go to the cluster with this number"),
    bind("more_load", KeyAction::MoreLoad, &[ch('+'), ch('=')], SIMULATION, "Increase the traffic"),
    bind("less_load", KeyAction::LessLoad, &[ch('-')], SIMULATION, "Reduce the traffic"),
    bind("crash", KeyAction::CrashDroplet, &[ch('K')], SIMULATION, "Crash the selected droplet"),
    bind(
        "break_app",
        KeyAction::BreakDroplet,
        &[ch('B')],
        SIMULATION,
        "Break the application on the droplet",
    ),
    bind(
        "fail_requests",
        KeyAction::FailRequests,
        &[ch('F')],
        SIMULATION,
        "Fail the droplet's requests, or end that",
    ),
    bind("crawler", KeyAction::Crawler, &[ch('W')], SIMULATION, "Start or stop a web crawler"),
    bind("runaway", KeyAction::Runaway, &[ch('X')], SIMULATION, "Start or stop a runaway process"),
    bind(
        "outage",
        KeyAction::ToggleOutage,
        &[ch('!')],
        SIMULATION,
        "Start or end an outage of the API",
    ),
    bind(
        "stall_database",
        KeyAction::StallDatabase,
        &[ch('%')],
        SIMULATION,
        "Stall the database, or end that",
    ),
    bind(
        "good_release",
        KeyAction::Release { works: true },
        &[ch('v')],
        SIMULATION,
        "Release a version that works",
    ),
    bind(
        "bad_release",
        KeyAction::Release { works: false },
        &[ch('V')],
        SIMULATION,
        "Release a version with errors",
    ),
    bind("palette", KeyAction::Palette, &[ch(':')], PROGRAM, "Find or type a command"),
    bind("help", KeyAction::Help, &[ch('?')], PROGRAM, "Show this help"),
    bind("refresh", KeyAction::Refresh, &[ch('r')], PROGRAM, "Refresh the data"),
    bind("quit", KeyAction::Quit, &[ch('q')], PROGRAM, "Quit"),
    bind("quit_now", KeyAction::QuitNow, &[ctrl('c')], ALWAYS, "Quit without asking")
        .with_fixed_key(ctrl('c')),
    bind("suspend", KeyAction::Suspend, &[ctrl('z')], ALWAYS, "Suspend; `fg` resumes"),
    bind("redraw", KeyAction::Redraw, &[ctrl('l')], ALWAYS, "Redraw the screen"),
    bind("yes", KeyAction::Accept, &[ch('y')], CONFIRMATION, "Confirm"),
    bind(
        "pause_auto",
        KeyAction::PauseAuto,
        &[ch('p')],
        CONFIRMATION,
        "Pause or resume autoscaling",
    ),
    bind("close", KeyAction::Back, &[ch('n'), ch('q'), ch('?')], CLOSE, "Cancel or close"),
    bind(
        "other_button",
        KeyAction::SwitchButton,
        &[TAB, BACK_TAB, LEFT, RIGHT],
        CONFIRMATION,
        "Select the other button",
    ),
    bind("keep", KeyAction::Keep, &[ch(' ')], NUMBER, "Keep added droplets for an hour"),
    bind("withdraw", KeyAction::Withdraw, &[ch('w')], NUMBER, "Withdraw the waiting change"),
    bind("previous_match", KeyAction::Up, &[UP, ctrl('p')], MATCHES, "Previous match"),
    bind("next_match", KeyAction::Down, &[DOWN, TAB, ctrl('n')], MATCHES, "Next match"),
];
