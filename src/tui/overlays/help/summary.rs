//! The keys that matter most, by what the user wants to do.

use ratatui::style::Stylize;
use ratatui::text::Line;

use super::row;
use crate::config::keymap::{KeyAction, KeyContext, KeyOperation, PageName};
use crate::tui::overlays::palette::is_available;
use crate::tui::view::{Context, Hint};
use crate::util::text::capitalize;

/// A title, and its rows: one or two actions, and a few words for them.
type Section = (&'static str, &'static [(&'static [KeyAction], &'static str)]);

const SECTIONS: [Section; 6] = [
    (
        "Scale",
        &[
            (&[KeyAction::Operate(KeyOperation::Up)], "Add a droplet"),
            (&[KeyAction::Operate(KeyOperation::Down)], "Remove one"),
            (&[KeyAction::ToggleAuto], "Auto on, off, pause"),
            (&[KeyAction::Limits], "Limits for a while"),
        ],
    ),
    (
        "Release",
        &[(&[KeyAction::NewRelease], "Release a snapshot"), (&[KeyAction::RollBack], "Roll back")],
    ),
    (
        "The selected droplet",
        &[
            (&[KeyAction::Ssh], "Shell"),
            (&[KeyAction::Operate(KeyOperation::Reboot), KeyAction::Replace], "Reboot, replace"),
            (
                &[
                    KeyAction::Operate(KeyOperation::Detach),
                    KeyAction::Operate(KeyOperation::Attach),
                ],
                "Take out, put back",
            ),
            (&[KeyAction::Operate(KeyOperation::PowerOn)], "Power on"),
        ],
    ),
    (
        "Go to",
        &[
            (&[KeyAction::PreviousTab, KeyAction::NextTab], "Previous, next tab"),
            (&[KeyAction::Page(PageName::Live), KeyAction::Logs], "Live, Logs"),
            (
                &[KeyAction::Page(PageName::Events), KeyAction::Page(PageName::Release)],
                "Events, Release",
            ),
            (&[KeyAction::Page(PageName::Why)], "Why"),
            (&[KeyAction::Page(PageName::Clusters), KeyAction::Account], "Clusters, the account"),
            (&[KeyAction::Back], "Back"),
        ],
    ),
    (
        "Demo",
        &[
            (&[KeyAction::MoreLoad, KeyAction::LessLoad], "More, less traffic"),
            (
                &[KeyAction::Release { works: true }, KeyAction::Release { works: false }],
                "Good, bad release",
            ),
            (&[KeyAction::CrashDroplet, KeyAction::BreakDroplet], "Crash, break a droplet"),
            (&[KeyAction::Runaway, KeyAction::ToggleOutage], "Runaway, API outage"),
            (&[KeyAction::StallDatabase], "Stall the database"),
            (&[KeyAction::FailRequests, KeyAction::Crawler], "Fail requests, crawler"),
        ],
    ),
    (
        "dropscale",
        &[
            (&[KeyAction::Palette, KeyAction::Filter], "Command, filter"),
            (&[KeyAction::Pause], "Freeze the display"),
            (&[KeyAction::Refresh], "Refresh"),
            (&[KeyAction::Quit], "Quit"),
        ],
    ),
];

const KEY_WIDTH: usize = 6;

/// Returns the sections that apply here, each with its title. The first one has the other keys of
/// the page.
pub fn sections(context: &Context, hints: &[Hint]) -> Vec<Vec<Line<'static>>> {
    let mut sections = Vec::new();
    add_section(&mut sections, "This page", page_rows(context, hints));
    for (title, rows) in SECTIONS {
        let rows = rows.iter().filter_map(|(actions, label)| {
            key_row(context, &available_actions(context, actions), label)
        });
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
    let listed: Vec<KeyAction> = SECTIONS
        .iter()
        .flat_map(|(_, rows)| *rows)
        .flat_map(|(actions, _)| available_actions(context, actions))
        .collect();

    let mut rows = Vec::new();
    // A key without a label shares the label of the next key.
    for group in hints.split_inclusive(|(_, label)| !label.is_empty()) {
        let Some((_, label)) = group.last() else { continue };
        let actions: Vec<KeyAction> = group.iter().map(|(action, _)| *action).collect();
        if !listed.contains(&actions[0]) {
            rows.extend(key_row(context, &actions, label));
        }
    }
    rows
}

fn available_actions(context: &Context, actions: &[KeyAction]) -> Vec<KeyAction> {
    let bindings = context.options.keymap.listed_bindings();
    actions
        .iter()
        .copied()
        .filter(|action| {
            bindings
                .iter()
                .any(|binding| binding.action == *action && is_available(binding, context))
        })
        .collect()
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
