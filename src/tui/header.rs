//! The first row: the cluster and its health, the tabs, and whether it scales. What does not fit
//! gets shorter, or is left out.

use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};

use super::autoscaling::Autoscaling;
use super::format::{age, fit, fit_name, monthly};
use super::health::outdated_for;
use super::live::Live;
use super::status::{Status, stale_for};
use super::tab::Tab;
use super::view::{Context, Target};
use super::widgets::live::live_status;
use crate::config::keymap::{KeyAction, KeyContext};
use crate::control::worker::{ClusterState, ConnectionState};
use crate::model::cluster::GroupId;
use crate::model::findings::Level;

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

/// How much is said about autoscaling.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ModeForm {
    Full,
    Short,
    /// Without the machine or the end of the pause.
    Bare,
}

/// Draws the header. It always shows the latest state, even if the display is frozen. Returns true
/// if the tabs have their keys.
pub fn draw_header(frame: &mut Frame, area: Rect, context: &Context, location: &Location) -> bool {
    let is_narrow = area.width < NARROW;
    // Without room for both, the DEMO badge matters more than the name of the cluster.
    let demo_replaces_name = is_narrow && context.state.demo && context.cluster.group.is_none();
    let cluster = describe_cluster(context, is_narrow, demo_replaces_name);
    let mut mode = describe_mode(context, if is_narrow { ModeForm::Short } else { ModeForm::Full });
    let needed = cluster.width() + total_width(&tab_links(context, location, TabForm::Hidden));
    if needed + mode.width() > area.width.into() {
        mode = describe_mode(context, ModeForm::Bare);
    }

    let room = usize::from(area.width).saturating_sub(cluster.width() + mode.width());
    let form = widest_form(context, location, room);
    let tabs = tab_links(context, location, form);

    let mut spare = room.saturating_sub(total_width(&tabs) + 1);
    for extra in extras(context, spare, demo_replaces_name) {
        if extra.width() > spare {
            break;
        }
        spare -= extra.width();
        mode.spans.insert(0, extra);
    }

    let left_part = Rect { width: area.width.saturating_sub(columns(&mode)), ..area };
    frame.render_widget(mode.right_aligned(), area);
    let mut links = vec![Link { line: cluster, target: level_above(context, location) }];
    links.extend(tabs);
    draw_links(frame, left_part, context, links);

    matches!(form, TabForm::Spaced | TabForm::Tight)
}

/// A part of the header that can be clicked.
struct Link {
    line: Line<'static>,
    target: Target,
}

fn draw_links(frame: &mut Frame, mut area: Rect, context: &Context, links: Vec<Link>) {
    for Link { line, target } in links {
        let used = Rect { width: columns(&line).min(area.width), ..area };
        frame.render_widget(line, used);
        context.target(used, target);
        area = Rect { x: used.right(), width: area.width - used.width, ..area };
    }
}

fn widest_form(context: &Context, location: &Location, room: usize) -> TabForm {
    [TabForm::Spaced, TabForm::Tight, TabForm::WithoutKeys]
        .into_iter()
        .find(|form| total_width(&tab_links(context, location, *form)) <= room)
        .unwrap_or(TabForm::Hidden)
}

fn total_width(links: &[Link]) -> usize {
    links.iter().map(|link| link.line.width()).sum()
}

fn columns(line: &Line) -> u16 {
    u16::try_from(line.width()).unwrap_or(u16::MAX)
}

/// Returns the tab that lists this cluster among others.
fn level_above(context: &Context, location: &Location) -> Target {
    let is_in_cluster = location.tabs.iter().all(|tab| Tab::OF_CLUSTER.contains(tab));
    let has_others = context.state.clusters.len() > 1 && context.cluster.group.is_none();
    if is_in_cluster && has_others {
        Target::Tab(Tab::Clusters)
    } else if is_in_cluster && context.state.account.is_some() {
        Target::Tab(Tab::Account)
    } else {
        Target::Nothing
    }
}

fn tab_links(context: &Context, location: &Location, form: TabForm) -> Vec<Link> {
    let spacing = if form == TabForm::Spaced { 3 } else { 2 };
    let mut links = Vec::new();
    for (index, &tab) in location.tabs.iter().enumerate() {
        let is_selected = tab == location.tab;
        if form == TabForm::Hidden && !is_selected {
            continue;
        }

        // The selected tab has a space of its own on each side.
        let follows_selected = index > 0 && location.tabs[index - 1] == location.tab;
        let gap = " ".repeat(if is_selected || follows_selected { spacing - 1 } else { spacing });
        let line = if is_selected {
            selected_tab(context, location, form, gap)
        } else {
            other_tab(context, tab, form, &gap)
        };
        links.push(Link { line, target: Target::Tab(tab) });
    }
    links
}

fn selected_tab(
    context: &Context,
    location: &Location,
    form: TabForm,
    gap: String,
) -> Line<'static> {
    let theme = context.theme();
    let text = match &location.detail {
        Some(detail) => format!(" {} › {} ", location.tab.title(), fit_name(detail, MAX_NAME)),
        None => format!(" {} ", location.tab.title()),
    };
    let title = Span::styled(text, theme.selected).bold();
    if form != TabForm::Hidden {
        return Line::from(vec![gap.into(), title]);
    }

    let key = |action| Span::styled(context.first_key(KeyContext::Page, action), theme.label);
    Line::from(vec![gap.into(), key(KeyAction::PreviousTab), title, key(KeyAction::NextTab)])
}

fn other_tab(context: &Context, tab: Tab, form: TabForm, gap: &str) -> Line<'static> {
    let key = context.first_key(KeyContext::Page, tab.key_action());
    // The key that goes back leads to the overview, too.
    let hides_key =
        form == TabForm::WithoutKeys || (form == TabForm::Tight && tab == Tab::Overview);
    let prefix = if key.is_empty() || hides_key { gap.to_owned() } else { format!("{gap}{key} ") };

    let is_logged_in = tab == Tab::Live && context.live.is_some();
    let style = if is_logged_in { context.theme().ok } else { context.theme().label };
    Line::from(vec![prefix.bold(), Span::styled(tab.title(), style)])
}

/// Returns the name of the cluster, its health, and why that may be outdated.
fn describe_cluster(context: &Context, is_narrow: bool, demo_replaces_name: bool) -> Line<'static> {
    let theme = context.theme();
    let cluster = context.cluster;
    let usage = &context.state.usage;
    let name = match &cluster.group {
        Some(group) if group.id != GroupId::Account => {
            format!("account / {}", fit(&group.name, MAX_NAME))
        }
        Some(group) => fit(&group.name, MAX_NAME),
        None => fit(&cluster.spec.name, MAX_NAME),
    };
    let name = if demo_replaces_name {
        badge(" DEMO ", theme.capacity)
    } else {
        format!(" {name} ").bold().reversed()
    };

    let mut spans = vec![name, " ".into(), Status::of_cluster(context).span(theme)];
    spans.extend(describe_other_clusters(context, is_narrow));
    if let Some(stale) = stale_for(cluster, context.now).or(outdated_for(cluster, context.now)) {
        spans.push(Span::styled(format!("  data from {} ago", age(stale)), theme.warning).bold());
    }
    let is_below_a_tenth = u64::from(usage.hour_left) * 10 < u64::from(usage.hour_limit);
    if is_below_a_tenth {
        spans.push(Span::styled(format!("  {} API requests left", usage.hour_left), theme.warning));
    }
    spans.into()
}

/// Names the other clusters that have a serious problem.
fn describe_other_clusters(context: &Context, is_narrow: bool) -> Option<Span<'static>> {
    let mut texts = Vec::new();
    for (index, cluster) in context.state.clusters.iter().enumerate() {
        let shares_outage = is_disconnected(cluster) && is_disconnected(context.cluster);
        if index == context.settings.cluster || shares_outage {
            continue;
        }
        let status = Status::of_cluster(&Context { cluster, ..*context });
        if status.level == Level::Error {
            let name = fit(&cluster.spec.name, MAX_NAME);
            texts.push(if is_narrow { name } else { format!("{name}: {}", status.text) });
        }
    }

    let text = match &texts[..] {
        [] => return None,
        [text] => format!("  ✗ {text}"),
        _ => format!("  ✗ {} other clusters", texts.len()),
    };
    Some(Span::styled(text, context.theme().error).bold())
}

fn is_disconnected(cluster: &ClusterState) -> bool {
    matches!(cluster.connection, ConnectionState::Failing { .. })
}

fn badge(text: &str, style: Style) -> Span<'static> {
    Span::styled(text.to_owned(), style).bold().reversed()
}

/// Returns whether the screen stands still, and whether the cluster scales.
fn describe_mode(context: &Context, form: ModeForm) -> Line<'static> {
    let theme = context.theme();
    let mut spans = Vec::new();
    if context.is_paused {
        let is_replay = context.live.is_some_and(Live::is_recorded);
        spans.extend(live_status(context));
        spans.push(badge(if is_replay { " REPLAY " } else { " FROZEN " }, theme.warning));
    }

    if context.cluster.group.is_none() {
        if context.state.dry_run {
            spans.push(badge(" DRY RUN ", theme.warning));
        } else if context.state.read_only {
            spans.push(badge(" READ-ONLY ", theme.warning));
        }
        spans.push(describe_autoscaling(context, form));
        return spans.into();
    }

    spans.push(badge(" WATCHING ", theme.label));
    // The configured clusters go on scaling behind the page of a watched group.
    let mut clusters = context.state.clusters.iter();
    if let Some(scaled) = clusters.find(|cluster| Autoscaling::of(cluster) == Autoscaling::Here) {
        let name = fit(&scaled.spec.name, MAX_NAME);
        spans.push(Span::styled(format!(" {name} autoscales "), theme.ok));
    }
    spans.into()
}

fn describe_autoscaling(context: &Context, form: ModeForm) -> Span<'static> {
    let theme = context.theme();
    let state = Autoscaling::of(context.cluster);
    if matches!(state, Autoscaling::Off | Autoscaling::Unknown) {
        return format!(" auto {}", state.describe(context)).into();
    }
    if state == Autoscaling::Here && is_disconnected(context.cluster) {
        return badge(" AUTO WAITS ", theme.warning);
    }

    let subject = if form == ModeForm::Full || state.is_on() { "AUTO " } else { "" };
    let has_detail = match form {
        ModeForm::Full => true,
        ModeForm::Short => state != Autoscaling::Here,
        ModeForm::Bare => false,
    };
    let detail = if has_detail { state.detail(context) } else { String::new() };
    badge(&format!(" {subject}{}{detail} ", state.word().to_uppercase()), state.style(theme))
}

/// Returns what is shown if there is room, the most important first.
fn extras(context: &Context, room: usize, demo_replaces_name: bool) -> Vec<Span<'static>> {
    let theme = context.theme();
    let mut spans = Vec::new();
    if context.state.demo && !demo_replaces_name {
        let padded = " DEMO ";
        spans.push(badge(if room < padded.len() { "DEMO" } else { padded }, theme.capacity));
    }
    if !context.is_paused {
        spans.extend(live_status(context));
    }

    // The page of the account starts with its price.
    let is_account =
        context.cluster.group.as_ref().is_some_and(|group| group.id == GroupId::Account);
    if !is_account && let Some(observation) = &context.cluster.observation {
        let cost = monthly(&observation.cost());
        spans.push(Span::styled(format!(" droplets {cost}/mo "), theme.label));
    }
    spans
}
