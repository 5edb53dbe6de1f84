//! The keys that matter most, by what the user wants to do.

use ratatui::style::Stylize;
use ratatui::text::Line;

use super::row;
use crate::config::keymap::{KeyAction, KeyContext, KeyOperation, PageName};
use crate::tui::overlays::palette::is_available;
use crate::tui::view::{Context, Hint};
use crate::util::text::capitalize;

/// A title, and its rows: an action, and at most 17 characters for it.
type Section = (&'static str, &'static [Hint]);

const SECTIONS: [Section; 6] = [
    (
        "Scale",
        &[
            (KeyAction::Operate(KeyOperation::Up), "Add a droplet"),
            (KeyAction::Operate(KeyOperation::Down), "Remove one"),
            (KeyAction::ToggleAuto, "Autoscaling"),
            (KeyAction::Limits, "Temporary limits"),
        ],
    ),
    ("Release", &[(KeyAction::NewRelease, "New release"), (KeyAction::RollBack, "Roll back")]),
    (
        "The selected droplet",
        &[
            (KeyAction::Ssh, "Shell"),
            (KeyAction::Operate(KeyOperation::Reboot), "Reboot"),
            (KeyAction::Replace, "Replace"),
            (KeyAction::Operate(KeyOperation::Detach), "Take out"),
            (KeyAction::Operate(KeyOperation::Attach), "Put back"),
            (KeyAction::Operate(KeyOperation::PowerOn), "Power on"),
        ],
    ),
    (
        "Go to",
        &[
            (KeyAction::PreviousTab, "Previous tab"),
            (KeyAction::NextTab, "Next tab"),
            (KeyAction::Page(PageName::Live), "Live"),
            (KeyAction::Logs, "Logs"),
            (KeyAction::Page(PageName::Events), "Events"),
            (KeyAction::Page(PageName::Release), "Release"),
            (KeyAction::Page(PageName::Why), "Why"),
            (KeyAction::Page(PageName::Clusters), "Clusters"),
            (KeyAction::Account, "The account"),
            (KeyAction::Back, "Back"),
        ],
    ),
    (
        "Demo",
        &[
            (KeyAction::MoreLoad, "More traffic"),
            (KeyAction::LessLoad, "Less traffic"),
            (KeyAction::FailRequests, "Failing requests"),
            (KeyAction::CrashDroplet, "Crashed droplet"),
            (KeyAction::BreakDroplet, "Broken app"),
            (KeyAction::Runaway, "Runaway process"),
            (KeyAction::Crawler, "Crawler"),
            (KeyAction::StallDatabase, "Stalled database"),
            (KeyAction::ToggleOutage, "API outage"),
            (KeyAction::Release { works: true }, "Good release"),
            (KeyAction::Release { works: false }, "Bad release"),
        ],
    ),
    (
        "dropscale",
        &[
            (KeyAction::Palette, "Command"),
            (KeyAction::Filter, "Filter"),
            (KeyAction::Pause, "Freeze the screen"),
            (KeyAction::Refresh, "Refresh"),
            (KeyAction::Quit, "Quit"),
        ],
    ),
];

const KEY_WIDTH: usize = 5;

/// Returns the sections that apply here, each with its title. The first one has the other keys of
/// the page.
pub fn sections(context: &Context, hints: &[Hint]) -> Vec<Vec<Line<'static>>> {
    let mut sections = Vec::new();
    add_section(&mut sections, "This page", page_rows(context, hints));
    for (title, rows) in SECTIONS {
        let available = rows.iter().filter(|(action, _)| has_effect(*action, context));
        let rows = available.filter_map(|(action, label)| key_row(context, &[*action], label));
        add_section(&mut sections, title, rows.collect());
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
        let mut general = SECTIONS.iter().flat_map(|(_, rows)| *rows);
        general.any(|(other, _)| *other == action) && has_effect(action, context)
    };

    let mut rows = Vec::new();
    // A key without a label shares the label of the next key.
    for group in hints.split_inclusive(|(_, label)| !label.is_empty()) {
        let Some((_, label)) = group.last() else { continue };
        let actions: Vec<KeyAction> = group.iter().map(|(action, _)| *action).collect();
        if !is_listed(actions[0]) {
            rows.extend(key_row(context, &actions, label));
        }
    }
    rows
}

fn has_effect(action: KeyAction, context: &Context) -> bool {
    let bindings = context.options.keymap.listed_bindings();
    bindings.iter().any(|binding| binding.action == action && is_available(binding, context))
}

/// Returns `None` if none of the actions has a key.
fn key_row(context: &Context, actions: &[KeyAction], label: &str) -> Option<Line<'static>> {
    let keys: Vec<String> =
        actions.iter().map(|action| context.first_key(KeyContext::Page, *action)).collect();
    if keys.iter().all(String::is_empty) {
        return None;
    }
    Some(row(context, &keys.join(" "), KEY_WIDTH, capitalize(label)))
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
