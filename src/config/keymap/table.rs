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
    detail: &'static str,
) -> Binding {
    let (heading, contexts) = group;
    Binding {
        name,
        action,
        keys: Cow::Borrowed(keys),
        contexts,
        group: heading,
        detail,
        synonyms: &[],
        is_custom: false,
        fixed_key: None,
    }
}

impl Binding {
    const fn or_called(mut self, synonyms: &'static [&'static str]) -> Self {
        self.synonyms = synonyms;
        self
    }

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
    bind("overview", KeyAction::Page(PageName::Overview), &[ch('i')], TABS, ""),
    bind(
        "live",
        KeyAction::Page(PageName::Live),
        &[ch('p')],
        TABS,
        "metrics and programs, over SSH",
    )
    .or_called(&["top", "processes", "htop"]),
    bind("logs", KeyAction::Logs, &[ch('T')], TABS, "all, of a droplet, or of an event")
        .or_called(&["tail", "errors", "requests", "block", "ban"]),
    bind(
        "events",
        KeyAction::Page(PageName::Events),
        &[ch('e')],
        TABS,
        "what happened, with charts",
    )
    .or_called(&["history", "incidents", "audit", "timeline"]),
    bind(
        "release",
        KeyAction::Page(PageName::Release),
        &[ch('R')],
        TABS,
        "the progress of a new version",
    ),
    bind("why", KeyAction::Page(PageName::Why), &[ch('w')], TABS, "the decision, and all problems")
        .or_called(&["health", "problems", "warnings", "explain", "capacity"]),
    bind("previous_tab", KeyAction::PreviousTab, &[ch('<')], TABS, "show the previous one"),
    bind("next_tab", KeyAction::NextTab, &[ch('>')], TABS, "show the next one"),
    bind("scale_up", KeyAction::Operate(KeyOperation::Up), &[ch('u')], SCALING, "add a droplet")
        .or_called(&["grow", "increase", "create"]),
    bind(
        "scale_down",
        KeyAction::Operate(KeyOperation::Down),
        &[ch('d')],
        SCALING,
        "remove the selected clone first",
    )
    .or_called(&["shrink", "decrease", "delete", "destroy", "kill", "terminate", "droplet"]),
    bind("remove", KeyAction::Operate(KeyOperation::Down), &[], SCALING, "remove a droplet"),
    bind(
        "detach",
        KeyAction::Operate(KeyOperation::Detach),
        &[ch('D')],
        SCALING,
        "send the droplet no requests",
    )
    .or_called(&["drain", "disable", "cordon", "isolate", "maintenance"]),
    bind(
        "attach",
        KeyAction::Operate(KeyOperation::Attach),
        &[ch('A')],
        SCALING,
        "send the droplet requests again",
    )
    .or_called(&["enable", "uncordon", "undo", "restore"]),
    bind(
        "power_on",
        KeyAction::Operate(KeyOperation::PowerOn),
        &[ch('P')],
        SCALING,
        "start a droplet that is off",
    )
    .or_called(&["boot", "wake"]),
    bind(
        "reboot",
        KeyAction::Operate(KeyOperation::Reboot),
        &[ch('b')],
        SCALING,
        "restart the marked droplets, or this one",
    ),
    bind(
        "mark",
        KeyAction::Mark,
        &[ch(' ')],
        ("Scaling", &[KeyContext::Overview]),
        "on the overview, for a reboot or `:run`",
    ),
    bind(
        "power_cycle",
        KeyAction::Operate(KeyOperation::PowerCycle),
        &[],
        SCALING,
        "reboot by cutting the power",
    ),
    bind("replace", KeyAction::Replace, &[ch('C')], SCALING, "swap the clone for a new one")
        .or_called(&["delete", "destroy", "kill", "terminate", "rebuild", "recreate"]),
    bind("auto", KeyAction::ToggleAuto, &[ch('a')], SCALING, "start, stop or pause it"),
    bind("limits", KeyAction::Limits, &[ch('L')], SCALING, "change them everywhere for a while")
        .or_called(&["minimum", "maximum", "schedule", "sale"]),
    bind("new_release", KeyAction::NewRelease, &[ch('N')], SCALING, "release a snapshot")
        .or_called(&["deploy", "ship", "publish", "upgrade"]),
    bind("take_back", KeyAction::RollBack, &[ch('t')], SCALING, "return to the previous version")
        .or_called(&["rollback", "undo", "revert", "downgrade"]),
    bind(
        "open",
        KeyAction::Open,
        &[key(KeyCode::Enter)],
        ("View", EVERYWHERE),
        "show the selected row",
    ),
    bind(
        "back",
        KeyAction::Back,
        &[key(KeyCode::Esc)],
        ("View", EVERYWHERE),
        "go back, or clear the filter or marks",
    )
    .with_fixed_key(key(KeyCode::Esc)),
    bind("filter", KeyAction::Filter, &[ch('/')], VIEW, "search the list")
        .or_called(&["find", "grep"]),
    bind("sort", KeyAction::Sort, &[ch('s')], VIEW, "order the droplets"),
    bind("columns", KeyAction::Columns, &[], VIEW, "choose what the table shows"),
    bind("stop_live", KeyAction::StopLive, &[], VIEW, "stop reading live metrics"),
    bind("chart", KeyAction::Page(PageName::Chart), &[ch('c')], VIEW, "enlarge a chart"),
    bind("droplets", KeyAction::Page(PageName::Droplets), &[ch('f')], VIEW, "enlarge the list"),
    bind("shorter", KeyAction::ShorterRange, &[ch('[')], VIEW, "show a shorter period"),
    bind("longer", KeyAction::LongerRange, &[ch(']')], VIEW, "show a longer period"),
    bind(
        "pause",
        KeyAction::Pause,
        &[ch('Z'), ch(' ')],
        VIEW,
        "hold the display, or let it follow",
    ),
    bind("ssh", KeyAction::Ssh, &[ch('S')], DATA, "open an SSH session to the droplet")
        .or_called(&["login", "console", "terminal"]),
    bind("log_errors", KeyAction::OnlyErrors, &[ch('E')], DATA, "show only those in the logs"),
    bind("log_droplet", KeyAction::LogDroplet, &[ch('O')], DATA, "show only its logs"),
    bind(
        "log_summary",
        KeyAction::LogSummary,
        &[ch('m')],
        DATA,
        "move between it and the log lines",
    ),
    bind("log_lines", KeyAction::LogLines, &[ch('z')], DATA, "fill the page with log lines"),
    bind("copy", KeyAction::Copy, &[ch('y')], DATA, "the IP address, event or log line"),
    bind("export", KeyAction::Export, &[ch('x')], DATA, "this page, or an incident's report")
        .or_called(&["download", "csv", "postmortem"]),
    bind("move_up", KeyAction::Up, &[UP, ch('k')], MOVE, "the previous row or chart"),
    bind("move_down", KeyAction::Down, &[DOWN, ch('j')], MOVE, "the next row or chart"),
    bind(
        "move_left",
        KeyAction::Left,
        &[LEFT, ch('h')],
        ("Navigation", PAGE_AND_LIST),
        "back in time, or fold the group",
    ),
    bind(
        "move_right",
        KeyAction::Right,
        &[RIGHT, ch('l')],
        ("Navigation", PAGE_AND_LIST),
        "forward in time, or unfold the group",
    ),
    bind("page_up", KeyAction::PageUp, &[key(KeyCode::PageUp)], MOVE, ""),
    bind("page_down", KeyAction::PageDown, &[key(KeyCode::PageDown)], MOVE, ""),
    bind("first", KeyAction::First, &[key(KeyCode::Home), ch('g')], MOVE, ""),
    bind("last", KeyAction::Last, &[key(KeyCode::End), ch('G')], MOVE, ""),
    bind("clusters", KeyAction::Page(PageName::Clusters), &[ch('o')], CLUSTERS, "show all of them"),
    bind("account", KeyAction::Account, &[ch('0')], CLUSTERS, "show all its droplets"),
    bind("next_cluster", KeyAction::NextCluster, &[TAB], CLUSTERS, "or tab"),
    bind("previous_cluster", KeyAction::PreviousCluster, &[BACK_TAB], CLUSTERS, "or tab"),
    bind("cluster", KeyAction::Cluster(0), DIGITS, CLUSTERS, "go to the one with this number"),
    bind("more_load", KeyAction::MoreLoad, &[ch('+'), ch('=')], SIMULATION, "increase it"),
    bind("less_load", KeyAction::LessLoad, &[ch('-')], SIMULATION, "reduce it"),
    bind("crash", KeyAction::CrashDroplet, &[ch('K')], SIMULATION, "power the selected one off"),
    bind(
        "break_app",
        KeyAction::BreakDroplet,
        &[ch('B')],
        SIMULATION,
        "stop it on the selected droplet",
    ),
    bind(
        "fail_requests",
        KeyAction::FailRequests,
        &[ch('F')],
        SIMULATION,
        "on the selected droplet",
    ),
    bind("crawler", KeyAction::Crawler, &[ch('W')], SIMULATION, "start or stop a web crawler"),
    bind("runaway", KeyAction::Runaway, &[ch('X')], SIMULATION, "start or stop a runaway process"),
    bind("outage", KeyAction::ToggleOutage, &[ch('!')], SIMULATION, "start or end one of the API"),
    bind("stall_database", KeyAction::StallDatabase, &[ch('%')], SIMULATION, "start or end that"),
    bind(
        "good_release",
        KeyAction::Release { works: true },
        &[ch('v')],
        SIMULATION,
        "a version that works",
    ),
    bind(
        "bad_release",
        KeyAction::Release { works: false },
        &[ch('V')],
        SIMULATION,
        "a version with errors",
    ),
    bind("palette", KeyAction::Palette, &[ch(':')], PROGRAM, "find or type one"),
    bind("help", KeyAction::Help, &[ch('?')], PROGRAM, ""),
    bind("refresh", KeyAction::Refresh, &[ch('r')], PROGRAM, "read the data again"),
    bind("quit", KeyAction::Quit, &[ch('q')], PROGRAM, ""),
    bind("quit_now", KeyAction::QuitNow, &[ctrl('c')], ALWAYS, "it only asks during a series")
        .with_fixed_key(ctrl('c')),
    bind("suspend", KeyAction::Suspend, &[ctrl('z')], ALWAYS, "`fg` resumes"),
    bind("redraw", KeyAction::Redraw, &[ctrl('l')], ALWAYS, "repair the screen"),
    bind("yes", KeyAction::Accept, &[ch('y')], CONFIRMATION, ""),
    bind(
        "pause_auto",
        KeyAction::PauseAuto,
        &[ch('p')],
        CONFIRMATION,
        "pause or resume autoscaling",
    ),
    bind("close", KeyAction::Back, &[ch('n'), ch('q'), ch('?')], CLOSE, "cancel or close"),
    bind("other_button", KeyAction::SwitchButton, &[TAB, BACK_TAB, LEFT, RIGHT], CONFIRMATION, ""),
    bind("keep", KeyAction::Tick, &[ch(' ')], NUMBER, "tick or clear the selected box"),
    bind(
        "withdraw",
        KeyAction::Withdraw,
        &[ch('w')],
        NUMBER,
        "cancel the waiting change, or stop a series",
    ),
    bind("previous_match", KeyAction::Up, &[UP, ctrl('p')], MATCHES, "the previous match"),
    bind("next_match", KeyAction::Down, &[DOWN, TAB, ctrl('n')], MATCHES, "the next match"),
];
