//! The first row: the cluster, the tabs, its health, and whether it scales. The places of the tabs
//! depend only on the width and on the cluster's name. The other parts, and a long name, get
//! shorter or move to the footer.

use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::{Color, Modifier, Style, Stylize};
use ratatui::text::{Line, Span};
use unicode_width::UnicodeWidthStr;

use crate::config::keymap::{KeyAction, KeyContext};
use crate::control::worker::ClusterState;
use crate::model::cluster::GroupId;
use crate::model::findings::Level;
use crate::tui::format::{age, fit, fit_name, monthly};
use crate::tui::status::autoscaling::Autoscaling;
use crate::tui::status::health::outdated_for;
use crate::tui::status::{Status, is_disconnected, stale_for};
use crate::tui::tab::Tab;
use crate::tui::view::{Context, Target};
use crate::tui::widgets::live::live_status;

/// The maximum width of a name, in columns.
const MAX_NAME: usize = 20;

/// A name is not shortened to fewer columns than this for the sake of the tabs.
const MIN_NAME: usize = 7;

/// Below this width, the parts beside the tabs are short.
const NARROW: u16 = 90;

/// Where the user is.
pub struct Location {
    pub tabs: Vec<Tab>,
    pub tab: Tab,
    /// What is open in front of the tab.
    pub detail: Option<String>,
    /// Whether a headline below says how the cluster is now.
    pub has_current_headline: bool,
}

/// How the tabs are written, from the widest form to the narrowest.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TabForm {
    Spaced,
    Tight,
    /// One space separates the tabs, which leaves room for an ordinary name in 80 columns.
    Dense,
    WithoutKeys,
    /// Only the open tab is named.
    Hidden,
}

/// Each form, with the columns that it has to leave for the health and for autoscaling.
const TAB_FORMS: [(TabForm, usize); 4] =
    [(TabForm::Spaced, 50), (TabForm::Tight, 15), (TabForm::Dense, 15), (TabForm::WithoutKeys, 18)];

/// How much is said about autoscaling.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ModeForm {
    Full,
    Short,
    /// Without the machine or the end of the pause.
    Bare,
}

/// What the header leaves to the footer.
pub struct Overflow {
    pub has_tab_keys: bool,
    /// The warnings that had no room.
    pub warnings: Line<'static>,
}

/// Draws the header. It always shows the latest state, even if the display is frozen.
pub fn draw_header(
    frame: &mut Frame,
    area: Rect,
    context: &Context,
    location: &Location,
) -> Overflow {
    let is_narrow = area.width < NARROW;
    // Without room for both, the DEMO badge matters more than the name of the cluster.
    let demo_replaces_name = is_narrow && context.state.demo && context.cluster.group.is_none();
    let name = if demo_replaces_name {
        badge(" DEMO ", context.theme().capacity).into()
    } else {
        describe_name(context, room_for_name(context, location, area.width))
    };
    let form = widest_form(context, location, usize::from(area.width).saturating_sub(name.width()));
    let mut links = vec![Link { line: name, target: level_above(context, location) }];
    links.extend(tab_links(context, location, form));

    let room = usize::from(area.width).saturating_sub(total_width(&links));
    let States { health, mode, overflow } = fit_states(context, location, room, is_narrow);
    let mut spare = room.saturating_sub(health.width() + mode.width());
    let mut left = Line::from(health);
    let mut right = Line::from(mode);

    let mut overflow = Line::from_iter(overflow);
    for badge in badges(context).into_iter().rev() {
        let line = if take_room(&mut spare, &badge) { &mut right } else { &mut overflow };
        line.spans.insert(0, badge);
    }
    for warning in warnings(context, spare) {
        let line = if take_room(&mut spare, &warning) { &mut left } else { &mut overflow };
        line.push_span(warning);
    }
    if form != TabForm::Hidden
        && let Some(detail) = describe_detail(context, location)
    {
        let path = format!(" {} {detail}", location.tab.title());
        let path = Span::styled(path, context.theme().label);
        if take_room(&mut spare, &path) {
            right.spans.insert(0, path);
        }
    }
    for extra in extras(context, spare, demo_replaces_name) {
        if !take_room(&mut spare, &extra) {
            break;
        }
        right.spans.insert(0, extra);
    }

    links.push(Link { line: left, target: Target::Nothing });
    draw_links(frame, area, context, links);
    frame.render_widget(right.right_aligned(), area);

    let has_tab_keys = !matches!(form, TabForm::WithoutKeys | TabForm::Hidden);
    Overflow { has_tab_keys, warnings: overflow }
}

/// Returns true if a part fits with a space beside it, and subtracts its width then.
fn take_room(spare: &mut usize, part: &Span) -> bool {
    let fits = part.width() < *spare;
    if fits {
        *spare -= part.width();
    }
    fits
}

/// The health and the state of autoscaling.
struct States {
    health: Span<'static>,
    mode: Span<'static>,
    /// The words of the health, if the header only has room for its symbol.
    overflow: Option<Span<'static>>,
}

/// Returns the longest forms that fit with a gap between them. No word is cut.
fn fit_states(context: &Context, location: &Location, room: usize, is_narrow: bool) -> States {
    let theme = context.theme();
    let indented = |span: Span<'static>| Span::styled(format!(" {}", span.content), span.style);
    let status = Status::of_cluster(context);
    let long = indented(status.span(theme));
    let short = indented(status.shortened().span(theme));
    let symbol = indented(Span::styled(status.symbol, long.style));

    let usual = describe_mode(context, if is_narrow { ModeForm::Short } else { ModeForm::Full });
    let bare = describe_mode(context, ModeForm::Bare);
    let tight_usual = without_padding(&usual);
    let tight = without_padding(&bare);

    // Good news and what the headline says can go, but a symbol without its word would be a riddle.
    let nothing = Span::default();
    let forms = if location.has_current_headline || status.level == Level::Done {
        [
            [if location.has_current_headline { &nothing } else { &long }, &usual],
            [&nothing, &usual],
            [&nothing, &tight_usual],
            [&nothing, &bare],
            [&nothing, &tight],
        ]
    } else {
        [[&long, &usual], [&long, &bare], [&long, &tight], [&short, &bare], [&short, &tight]]
    };
    for [health, mode] in forms {
        if health.width() + mode.width() < room {
            return States { health: health.clone(), mode: mode.clone(), overflow: None };
        }
    }
    States { health: symbol, mode: bare, overflow: Some(long) }
}

/// Trims the spaces around a badge. Plain text keeps them, or it would run into the health status.
fn without_padding(mode: &Span<'static>) -> Span<'static> {
    let is_badge = mode.style.add_modifier.contains(Modifier::REVERSED);
    if is_badge { Span::styled(mode.content.trim().to_owned(), mode.style) } else { mode.clone() }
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

/// Returns the columns that the name can have without taking the keys from the tabs, or else
/// without hiding the tabs.
fn room_for_name(context: &Context, location: &Location, width: u16) -> usize {
    const PADDING: usize = 2;
    for (form, beside) in TAB_FORMS {
        if matches!(form, TabForm::Spaced | TabForm::Tight) {
            continue;
        }
        let used = total_width(&tab_links(context, location, form)) + beside + PADDING;
        let room = usize::from(width).saturating_sub(used);
        if room >= MIN_NAME {
            return room;
        }
    }
    usize::from(width)
}

fn widest_form(context: &Context, location: &Location, room: usize) -> TabForm {
    for (form, beside) in TAB_FORMS {
        if total_width(&tab_links(context, location, form)) + beside <= room {
            return form;
        }
    }
    TabForm::Hidden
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
    if form == TabForm::Hidden {
        return vec![Link { line: only_tab(context, location), target: Target::Tab(location.tab) }];
    }
    let link = |&tab: &Tab| Link {
        line: tab_line(context, tab, form, tab == location.tab),
        target: Target::Tab(tab),
    };
    location.tabs.iter().map(link).collect()
}

/// Returns a tab, which is equally wide whether it is open or not.
fn tab_line(context: &Context, tab: Tab, form: TabForm, is_open: bool) -> Line<'static> {
    let theme = context.theme();
    let gap = if form == TabForm::Spaced { " " } else { "" };
    let mut key = String::new();
    if form != TabForm::WithoutKeys {
        key = format!(" {}", context.first_key(KeyContext::Page, tab.key_action()));
    }
    let padding = if form == TabForm::Dense { "" } else { " " };
    let title = format!(" {}{padding}", tab.title());

    if is_open && form == TabForm::Dense {
        let text = key.trim_start().to_owned() + &title;
        return Line::from(vec![" ".into(), Span::styled(text, theme.selected.bold())]);
    }
    if is_open {
        return Line::from(vec![gap.into(), Span::styled(key + &title, theme.selected.bold())]);
    }
    let style = if tab == Tab::Live && context.live.is_some() { theme.ok } else { theme.label };
    Line::from(vec![gap.into(), key.bold(), Span::styled(title, style)])
}

/// Returns the open tab between the keys that lead to the others.
fn only_tab(context: &Context, location: &Location) -> Line<'static> {
    let theme = context.theme();
    let key = |action| Span::styled(context.first_key(KeyContext::Page, action), theme.label);
    let title = Span::styled(format!(" {} ", location.tab.title()), theme.selected).bold();

    let mut spans = vec![" ".into(), key(KeyAction::PreviousTab), title];
    spans.extend(describe_detail(context, location));
    spans.extend([key(KeyAction::NextTab), " ".into()]);
    spans.into()
}

fn describe_detail(context: &Context, location: &Location) -> Option<Span<'static>> {
    let name = fit_name(location.detail.as_ref()?, MAX_NAME);
    Some(Span::styled(format!("› {name} "), context.theme().selected).bold())
}

fn describe_name(context: &Context, room: usize) -> Line<'static> {
    let cluster = context.cluster;
    let full_name = cluster.group.as_ref().map_or(&cluster.spec.name, |group| &group.name);
    let name = fit_name(full_name, room.min(MAX_NAME));

    let is_below_account = cluster.group.as_ref().is_some_and(|group| group.id != GroupId::Account);
    let path = format!("account / {name}");
    let text = if is_below_account && path.width() <= room { path } else { name };
    format!(" {text} ").reversed().into()
}

/// Returns the trouble of other clusters, and why the data may be outdated.
fn warnings(context: &Context, room: usize) -> Vec<Span<'static>> {
    let theme = context.theme();
    let cluster = context.cluster;
    let usage = &context.state.usage;

    let mut spans = Vec::from_iter(describe_other_clusters(context, room));
    if let Some(stale) = stale_for(cluster, context.now).or(outdated_for(cluster, context.now)) {
        spans.push(Span::styled(format!("  data from {} ago", age(stale)), theme.warning).bold());
    }
    let is_below_a_tenth = u64::from(usage.hour_left) * 10 < u64::from(usage.hour_limit);
    if is_below_a_tenth {
        spans.push(Span::styled(format!("  {} API requests left", usage.hour_left), theme.warning));
    }
    spans
}

/// Names the other clusters that have a serious problem.
fn describe_other_clusters(context: &Context, room: usize) -> Option<Span<'static>> {
    let mut texts = Vec::new();
    for (index, cluster) in context.state.clusters.iter().enumerate() {
        let shares_outage = is_disconnected(cluster) && is_disconnected(context.cluster);
        if index == context.settings.cluster || shares_outage {
            continue;
        }
        let status = Status::of_cluster(&Context { cluster, ..*context });
        if status.level == Level::Error {
            let name = fit(&cluster.spec.name, MAX_NAME);
            let forms = [status.text.clone(), status.shortened().text];
            let mut forms = forms.iter().map(|text| format!("{name}: {text}"));
            let fitting = forms.find(|text| text.width() + "  ✗ ".width() < room);
            texts.push(fitting.unwrap_or(name));
        }
    }

    let text = match &texts[..] {
        [] => return None,
        [text] => format!("  ✗ {text}"),
        _ => format!("  ✗ {} other clusters", texts.len()),
    };
    Some(Span::styled(text, context.theme().error).bold())
}

fn badge(text: &str, style: Style) -> Span<'static> {
    // PuTTY draws bold, reversed text in the colour of its background. tmux turns light colours
    // into bold ones for it.
    let is_light =
        matches!(style.fg, Some(Color::LightBlue | Color::LightRed | Color::LightMagenta));
    let style = if is_light { Style::new() } else { style };
    Span::styled(text.to_owned(), style).not_bold().reversed()
}

/// Returns whether the screen stands still, and what this program may do.
fn badges(context: &Context) -> Vec<Span<'static>> {
    let theme = context.theme();
    let mut spans = Vec::new();
    if context.is_paused {
        spans.extend(live_status(context));
        spans.push(badge(if context.is_replay() { " REPLAY " } else { " FROZEN " }, theme.warning));
    }

    if context.cluster.group.is_some() {
        if scaled_here(context).is_some() {
            spans.push(badge(" WATCHING ", theme.label));
        }
    } else if context.state.dry_run {
        spans.push(badge(" DRY RUN ", theme.warning));
    } else if context.state.read_only {
        spans.push(badge(" READ-ONLY ", theme.warning));
    }
    spans
}

/// Returns whether the cluster scales.
fn describe_mode(context: &Context, form: ModeForm) -> Span<'static> {
    if context.cluster.group.is_none() {
        return describe_autoscaling(context, form);
    }

    // The configured clusters go on scaling behind the page of a watched group.
    let theme = context.theme();
    match scaled_here(context) {
        Some(scaled) => {
            Span::styled(format!(" {} autoscales ", fit(&scaled.spec.name, MAX_NAME)), theme.ok)
        }
        None => badge(" WATCHING ", theme.label),
    }
}

fn scaled_here<'a>(context: &Context<'a>) -> Option<&'a ClusterState> {
    context.state.clusters.iter().find(|cluster| Autoscaling::of(cluster) == Autoscaling::Here)
}

fn describe_autoscaling(context: &Context, form: ModeForm) -> Span<'static> {
    let theme = context.theme();
    let state = Autoscaling::of(context.cluster);
    if form == ModeForm::Bare && matches!(state, Autoscaling::Ran { .. }) {
        return " auto ran".into();
    }
    if form == ModeForm::Bare && state == Autoscaling::Off {
        return " no auto".into();
    }
    if matches!(state, Autoscaling::Ran { .. } | Autoscaling::Off | Autoscaling::Unknown) {
        return format!(" auto {}", state.describe(context)).into();
    }
    if matches!(state, Autoscaling::Overdue(_)) {
        let text = if form == ModeForm::Bare { " OVERDUE " } else { " AUTO OVERDUE " };
        return badge(text, state.style(theme));
    }
    if state == Autoscaling::Here && is_disconnected(context.cluster) {
        let text = if form == ModeForm::Bare { " WAITS " } else { " AUTO WAITS " };
        return badge(text, theme.warning);
    }

    let subject = if form == ModeForm::Full || state.is_on() { "AUTO " } else { "" };
    let has_detail = form != ModeForm::Bare && state != Autoscaling::Here;
    let detail = if has_detail { state.detail(context) } else { String::new() };
    badge(&format!(" {subject}{}{detail} ", state.word().to_uppercase()), state.style(theme))
}

/// Returns what is shown if there is room, the most important first.
fn extras(context: &Context, room: usize, demo_replaces_name: bool) -> Vec<Span<'static>> {
    let theme = context.theme();
    let mut spans = Vec::new();
    if context.state.demo && !demo_replaces_name {
        let padded = " DEMO ";
        spans.push(badge(if room <= padded.len() { "DEMO" } else { padded }, theme.capacity));
    }
    if !context.is_paused {
        spans.extend(live_status(context));
    }

    // The page of the account starts with its price.
    let is_account =
        context.cluster.group.as_ref().is_some_and(|group| group.id == GroupId::Account);
    if !is_account && let Some(observation) = context.cluster.observation() {
        let cost = monthly(&observation.cost());
        spans.push(Span::styled(format!(" droplets {cost}/mo "), theme.label));
    }
    spans
}
