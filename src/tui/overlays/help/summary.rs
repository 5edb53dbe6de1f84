//! The keys that matter most, by what the user wants to do.

use ratatui::style::Stylize;
use ratatui::text::Line;

use super::row;
use crate::config::keymap::{KeyAction, KeyContext, KeyOperation, PageName};
use crate::tui::overlays::palette::is_available;
use crate::tui::view::{Context, Hint};
use crate::util::text::capitalize;

/// A title, and the actions below it.
type Section = (&'static str, &'static [KeyAction]);

const SECTIONS: [Section; 6] = [
    (
        "Scale",
        &[
            KeyAction::Operate(KeyOperation::Up),
            KeyAction::Operate(KeyOperation::Down),
            KeyAction::ToggleAuto,
            KeyAction::Limits,
        ],
    ),
    ("Release", &[KeyAction::NewRelease, KeyAction::RollBack]),
    (
        "The selected droplet",
        &[
            KeyAction::Ssh,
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

const KEY_WIDTH: usize = 5;

/// Returns the sections that apply here, each with its title. The first one has the other keys of
/// the page.
pub fn sections(context: &Context, hints: &[Hint]) -> Vec<Vec<Line<'static>>> {
    let mut sections = Vec::new();
    add_section(&mut sections, "This page", page_rows(context, hints));
    for (title, actions) in SECTIONS {
        let available = actions.iter().filter(|action| has_effect(**action, context));
        let hints: Vec<Hint> = available.map(|action| action.hint()).collect();
        add_section(&mut sections, title, key_rows(context, &hints));
    }
    sections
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
            rows.push(row(context, &keys.join(" "), KEY_WIDTH, capitalize(group[0].1)));
        }
    }
    rows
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
