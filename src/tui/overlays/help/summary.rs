//! The keys that matter most, by what the user wants to do.

use ratatui::style::Stylize;
use ratatui::text::Line;
use unicode_width::UnicodeWidthStr;

use super::row;
use crate::config::keymap::{KeyAction, KeyContext, KeyOperation, PageName};
use crate::tui::overlays::palette::is_available;
use crate::tui::view::{Context, Hint};
use crate::util::text::capitalize;

/// A title, and the actions below it.
type Section = (&'static str, &'static [KeyAction]);

const SECTIONS: [Section; 5] = [
    (
        "Scale and release",
        &[
            KeyAction::Operate(KeyOperation::Up),
            KeyAction::Operate(KeyOperation::Down),
            KeyAction::ToggleAuto,
            KeyAction::Limits,
            KeyAction::NewRelease,
            KeyAction::RollBack,
        ],
    ),
    (
        "The selected droplet",
        &[
            KeyAction::Ssh,
            KeyAction::Mark,
            KeyAction::Operate(KeyOperation::Reboot),
            KeyAction::Replace,
            KeyAction::Operate(KeyOperation::Detach),
            KeyAction::Operate(KeyOperation::Attach),
            KeyAction::Operate(KeyOperation::PowerOn),
        ],
    ),
    (
        "Go to",
        &[
            KeyAction::PreviousTab,
            KeyAction::NextTab,
            KeyAction::Page(PageName::Live),
            KeyAction::Logs,
            KeyAction::Page(PageName::Events),
            KeyAction::Page(PageName::Release),
            KeyAction::Page(PageName::Why),
            KeyAction::Page(PageName::Clusters),
            KeyAction::Account,
            KeyAction::Back,
        ],
    ),
    (
        "Demo",
        &[
            KeyAction::MoreLoad,
            KeyAction::LessLoad,
            KeyAction::FailRequests,
            KeyAction::CrashDroplet,
            KeyAction::BreakDroplet,
            KeyAction::Runaway,
            KeyAction::Crawler,
            KeyAction::StallDatabase,
            KeyAction::ToggleOutage,
            KeyAction::Release { works: true },
            KeyAction::Release { works: false },
        ],
    ),
    (
        "dropscale",
        &[
            KeyAction::Palette,
            KeyAction::Filter,
            KeyAction::Pause,
            KeyAction::Refresh,
            KeyAction::Quit,
        ],
    ),
];

/// The commands of the palette that have no key, and are needed most.
const COMMANDS: [(&str, &str); 4] = [
    ("run", "Run a command"),
    ("doctor", "Check setup"),
    ("target", "Try a target"),
    ("config", "Edit settings"),
];

/// The least width of a section's keys.
const KEY_WIDTH: usize = 5;

/// Returns the sections that apply here, each with its title. The first one has the other keys of
/// the page.
pub fn sections(context: &Context, hints: &[Hint]) -> Vec<Vec<Line<'static>>> {
    let mut sections = Vec::new();
    add_section(&mut sections, "This page", page_rows(context, hints));
    for (index, (title, actions)) in SECTIONS.into_iter().enumerate() {
        let available = actions.iter().filter(|action| has_effect(**action, context));
        let hints: Vec<Hint> = available.map(|action| action.hint()).collect();
        add_section(&mut sections, title, key_rows(context, &hints));
        if index == 0 && context.cluster.group.is_none() {
            add_section(&mut sections, "Commands", command_rows(context));
        }
    }
    sections
}

fn command_rows(context: &Context) -> Vec<Line<'static>> {
    let key = context.first_key(KeyContext::Page, KeyAction::Palette);
    aligned(
        context,
        COMMANDS.map(|(name, label)| (format!("{key}{name}"), label.to_owned())).into(),
    )
}

fn add_section(
    sections: &mut Vec<Vec<Line<'static>>>,
    title: &'static str,
    mut rows: Vec<Line<'static>>,
) {
    if !rows.is_empty() {
        rows.insert(0, title.bold().into());
        sections.push(rows);
    }
}

/// Returns the keys of the page that no general section lists.
fn page_rows(context: &Context, hints: &[Hint]) -> Vec<Line<'static>> {
    let is_listed = |action: KeyAction| {
        SECTIONS.iter().any(|(_, actions)| actions.contains(&action)) && has_effect(action, context)
    };
    let others: Vec<Hint> = hints.iter().copied().filter(|hint| !is_listed(hint.0)).collect();
    key_rows(context, &others)
}

fn has_effect(action: KeyAction, context: &Context) -> bool {
    let bindings = context.options.keymap.listed_bindings();
    bindings.iter().any(|binding| binding.action == action && is_available(binding, context))
}

/// Returns a row for each label that has a key. Neighbours with the same label share a row.
fn key_rows(context: &Context, hints: &[Hint]) -> Vec<Line<'static>> {
    let mut rows = Vec::new();
    for group in hints.chunk_by(|(_, label), (_, next)| label == next) {
        let keys: Vec<String> =
            group.iter().map(|(action, _)| context.first_key(KeyContext::Page, *action)).collect();
        if keys.iter().any(|key| !key.is_empty()) {
            rows.push((keys.join(" "), capitalize(group[0].1)));
        }
    }
    aligned(context, rows)
}

/// Returns rows of keys and their labels, with all labels in one column.
fn aligned(context: &Context, rows: Vec<(String, String)>) -> Vec<Line<'static>> {
    let width = rows.iter().map(|(keys, _)| keys.width()).fold(KEY_WIDTH, usize::max);
    rows.into_iter().map(|(keys, label)| row(context, &keys, width, label)).collect()
}

/// Fills columns of about the same height, and splits no section.
pub fn arrange(sections: &[Vec<Line<'static>>], count: usize) -> Vec<Vec<Line<'static>>> {
    let total_height: usize = sections.iter().map(|section| section.len() + 1).sum();
    let min_height = (total_height / count.max(1)).saturating_sub(1);
    (min_height..=total_height)
        .map(|height| fill_columns(sections, height))
        .find(|columns| columns.len() <= count)
        .unwrap_or_default()
}

fn fill_columns(sections: &[Vec<Line<'static>>], height: usize) -> Vec<Vec<Line<'static>>> {
    let mut columns = Vec::<Vec<Line>>::new();
    for section in sections {
        if let Some(column) = columns.last_mut()
            && column.len() + 1 + section.len() <= height
        {
            column.push(Line::default());
            column.extend_from_slice(section);
        } else {
            columns.push(section.clone());
        }
    }
    columns
}
