//! The first row: the cluster and its health, the tabs, and whether it scales. What does not fit
//! gets shorter, or is left out.

use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};

use super::format::{age, fit, fit_name, monthly};
use super::live::Live;
use super::status::{Status, stale_for};
use super::tab::Tab;
use super::view::{Context, Target};
use super::widgets::live::live_status;
use crate::config::keymap::{KeyAction, KeyContext};
use crate::control::worker::ConnectionState;
use crate::model::cluster::GroupId;

/// The columns of a name at most.
const MAX_NAME: usize = 20;

/// Below this width, the other parts make room for the keys of the tabs.
const NARROW: u16 = 90;

/// Where the user is.
pub struct Location {
    pub tabs: Vec<Tab>,
    pub tab: Tab,
    /// What is open in front of the tab.
    pub detail: Option<String>,
}

/// How the other tabs are written, from the widest form to the narrowest.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TabForm {
    Spaced,
    Tight,
    WithoutKeys,
    Hidden,
}

/// Draws the header. It always shows the latest state, even if the display is paused. Returns true
/// if the tabs have their keys.
pub fn draw_header(frame: &mut Frame, area: Rect, context: &Context, location: &Location) -> bool {
    let is_narrow = area.width < NARROW;
    // The name of the demo's cluster says less than that it is a demo.
    let is_named_demo = is_narrow && context.state.demo && context.cluster.group.is_none();
    let (cluster, mut mode) =
        (describe_cluster(context, is_named_demo), describe_mode(context, is_narrow));
    let room = usize::from(area.width).saturating_sub(cluster.width() + mode.width());
    let width = |tabs: &[(Tab, Line)]| tabs.iter().map(|(_, line)| line.width()).sum::<usize>();
    let mut forms = [TabForm::Spaced, TabForm::Tight, TabForm::WithoutKeys].into_iter();
    let form = forms
        .find(|form| width(&tabs(context, location, *form)) <= room)
        .unwrap_or(TabForm::Hidden);
    let tabs = tabs(context, location, form);
    let mut room = room.saturating_sub(width(&tabs) + 1);
    for extra in extras(context, room).skip(is_named_demo.into()) {
        let Some(left) = room.checked_sub(extra.width()) else { break };
        mode.spans.insert(0, extra);
        room = left;
    }
    let mut rest = Rect { width: area.width.saturating_sub(columns(&mode)), ..area };
    frame.render_widget(mode.right_aligned(), area);
    let above = location
        .tabs
        .iter()
        .all(|tab| Tab::OF_CLUSTER.contains(tab))
        .then(|| level_above(context))
        .flatten();
    for (tab, line) in
        [(above, cluster)].into_iter().chain(tabs.into_iter().map(|(tab, line)| (Some(tab), line)))
    {
        let used = Rect { width: columns(&line).min(rest.width), ..rest };
        frame.render_widget(line, used);
        context.target(used, tab.map_or(Target::Nothing, Target::Tab));
        rest = Rect { x: used.right(), width: rest.width - used.width, ..rest };
    }
    matches!(form, TabForm::Spaced | TabForm::Tight)
}

fn columns(line: &Line) -> u16 {
    u16::try_from(line.width()).unwrap_or(u16::MAX)
}

/// Returns the tab that lists this cluster among others.
fn level_above(context: &Context) -> Option<Tab> {
    let has_others = context.state.clusters.len() > 1 && context.cluster.group.is_none();
    has_others.then_some(Tab::Clusters).or(context.state.account.as_ref().map(|_| Tab::Account))
}

fn tabs(context: &Context, location: &Location, form: TabForm) -> Vec<(Tab, Line<'static>)> {
    let theme = context.theme();
    let line = |(index, tab): (usize, &Tab)| {
        // The selected tab has a space of its own on each side.
        let follows_selected = index > 0 && location.tabs[index - 1] == location.tab;
        let gap = " ".repeat(
            if form == TabForm::Spaced { 3 } else { 2 }
                - usize::from(*tab == location.tab || follows_selected),
        );
        let spans = if *tab == location.tab {
            let detail =
                location.detail.as_ref().map(|detail| format!(" › {}", fit_name(detail, MAX_NAME)));
            let title = Span::styled(
                format!(" {}{} ", tab.title(), detail.unwrap_or_default()),
                theme.selected,
            )
            .bold();
            let key = |action| Span::styled(context.key(KeyContext::Page, action), theme.label);
            let [before, after] = [KeyAction::PreviousTab, KeyAction::NextTab]
                .map(|it| if form == TabForm::Hidden { key(it) } else { Span::default() });
            vec![gap.into(), before, title, after]
        } else if form == TabForm::Hidden {
            return None;
        } else {
            let key = context.key(KeyContext::Page, tab.action());
            // The key that goes back leads to the overview, too.
            let is_left_out =
                form == TabForm::WithoutKeys || (form == TabForm::Tight && *tab == Tab::Overview);
            let key = if key.is_empty() || is_left_out { String::new() } else { format!("{key} ") };
            let is_logged_in = *tab == Tab::Live && context.live.is_some();
            vec![
                format!("{gap}{key}").bold(),
                Span::styled(tab.title(), if is_logged_in { theme.ok } else { theme.label }),
            ]
        };
        Some((*tab, Line::from(spans)))
    };
    location.tabs.iter().enumerate().filter_map(line).collect()
}

/// Returns the name of the cluster, its health, and why that may be outdated.
fn describe_cluster(context: &Context, is_named_demo: bool) -> Line<'static> {
    let (theme, cluster, usage) = (context.theme(), context.cluster, &context.state.usage);
    let name = match &cluster.group {
        Some(group) if group.id != GroupId::Account => {
            format!("account / {}", fit(&group.name, MAX_NAME))
        }
        Some(group) => fit(&group.name, MAX_NAME),
        None => fit(&cluster.spec.name, MAX_NAME),
    };
    let name = if is_named_demo {
        badge(" DEMO ", theme.capacity)
    } else {
        format!(" {name} ").bold().reversed()
    };
    let mut spans = vec![name, " ".into(), Status::of_cluster(context).span(theme)];
    if let Some(stale) = stale_for(cluster, context.now) {
        spans.push(Span::styled(format!("  data from {} ago", age(stale)), theme.warning).bold());
    }
    if u64::from(usage.hour_left) * 10 < u64::from(usage.hour_limit) {
        spans.push(Span::styled(format!("  {} API requests left", usage.hour_left), theme.warning));
    }
    spans.into()
}

fn badge(text: &'static str, style: Style) -> Span<'static> {
    Span::styled(text, style).bold().reversed()
}

/// Returns whether the screen stands still, and whether the cluster scales.
fn describe_mode(context: &Context, is_narrow: bool) -> Line<'static> {
    let (theme, cluster) = (context.theme(), context.cluster);
    let mut spans = Vec::new();
    if context.is_paused {
        let text =
            if context.live.is_some_and(Live::is_recorded) { " REPLAY " } else { " PAUSED " };
        spans.extend(live_status(context).into_iter().chain([badge(text, theme.warning)]));
    }
    spans.push(match (context.state.read_only, context.state.dry_run, cluster.auto) {
        _ if cluster.group.is_some() => badge(" WATCHING ", theme.label),
        (_, true, _) => badge(" DRY RUN ", theme.warning),
        (true, ..) => badge(" READ-ONLY ", theme.warning),
        (.., true) if matches!(cluster.connection, ConnectionState::Failing { .. }) => {
            badge(" AUTO WAITS ", theme.warning)
        }
        (.., true) => badge(" AUTO ON ", theme.ok),
        (.., false) => match cluster.observation.as_ref().and_then(|seen| seen.scaled_by()) {
            Some(scaler) => {
                Span::styled(format!(" auto on ({})", fit(&scaler.host, MAX_NAME)), theme.ok)
            }
            None if is_narrow => " auto off".into(),
            None => " auto off here".into(),
        },
    });
    // The configured clusters go on scaling behind this page.
    let scaled = context.state.clusters.iter().find(|other| other.auto && cluster.group.is_some());
    spans.extend(scaled.map(|it| {
        Span::styled(format!(" {} autoscales ", fit(&it.spec.name, MAX_NAME)), theme.ok)
    }));
    spans.into()
}

/// Returns what is shown if there is room, the most important first.
fn extras(context: &Context, room: usize) -> impl Iterator<Item = Span<'static>> {
    let theme = context.theme();
    let demo =
        context.state.demo.then(|| badge(if room < 6 { "DEMO" } else { " DEMO " }, theme.capacity));
    // The page of the account starts with its price.
    let is_account =
        context.cluster.group.as_ref().is_some_and(|group| group.id == GroupId::Account);
    let seen = context.cluster.observation.as_ref().filter(|_| !is_account);
    let cost = seen.map(|seen| format!(" droplets {}/mo ", monthly(&seen.cost())));
    let live = live_status(context).filter(|_| !context.is_paused);
    demo.into_iter().chain(live).chain(cost.map(|cost| Span::styled(cost, theme.label)))
}
