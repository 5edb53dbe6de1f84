//! The keys that matter most, by what the user wants to do.

use ratatui::style::Stylize;
use ratatui::text::Line;

use super::row;
use crate::config::keymap::{KeyAction, KeyContext};
use crate::tui::overlays::palette::is_available;
use crate::tui::view::{Context, Hint};
use crate::util::text::capitalize;

/// A title, and its rows: the names of one or two bindings, and a few words for them.
type Section = (&'static str, &'static [(&'static [&'static str], &'static str)]);

const SECTIONS: [Section; 6] = [
    (
        "Scale",
        &[
            (&["scale_up"], "Add a droplet"),
            (&["scale_down"], "Remove one"),
            (&["auto"], "Autoscaling on, off"),
            (&["limits"], "Limits for a while"),
        ],
    ),
    ("Release", &[(&["new_release"], "Release a snapshot"), (&["take_back"], "Roll back")]),
    (
        "The selected droplet",
        &[
            (&["ssh"], "Shell"),
            (&["reboot"], "Reboot"),
            (&["detach", "attach"], "Take out, put back"),
            (&["power_on"], "Power on"),
        ],
    ),
    (
        "Go to",
        &[
            (&["previous_tab", "next_tab"], "Previous, next tab"),
            (&["live", "logs"], "Live, Logs"),
            (&["events", "release"], "Events, Release"),
            (&["why"], "Why"),
            (&["clusters", "account"], "Clusters, the account"),
            (&["back"], "Back"),
        ],
    ),
    (
        "Demo",
        &[
            (&["more_load", "less_load"], "More, less traffic"),
            (&["good_release", "bad_release"], "Good, bad release"),
            (&["crash", "break_app"], "Crash, break a droplet"),
            (&["runaway", "outage"], "Runaway, API outage"),
        ],
    ),
    (
        "dropscale",
        &[
            (&["palette"], "Command"),
            (&["pause"], "Pause the display"),
            (&["refresh"], "Refresh"),
            (&["quit"], "Quit"),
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
        let rows = rows.iter().filter_map(|(names, label)| {
            key_row(context, &available_actions(context, names), label)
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
        .flat_map(|(names, _)| available_actions(context, names))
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

fn available_actions(context: &Context, names: &[&str]) -> Vec<KeyAction> {
    let bindings = context.options.keymap.bindings();
    names
        .iter()
        .filter_map(|name| {
            bindings.iter().find(|binding| binding.name == *name && is_available(binding, context))
        })
        .map(|binding| binding.action)
        .collect()
}

/// Returns `None` if none of the actions has a key.
fn key_row(context: &Context, actions: &[KeyAction], label: &str) -> Option<Line<'static>> {
    let keys: Vec<String> =
        actions.iter().map(|action| context.key(KeyContext::Page, *action)).collect();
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::keymap::Keymap;

    #[test]
    fn each_name_is_that_of_a_binding() {
        for name in SECTIONS.iter().flat_map(|(_, rows)| *rows).flat_map(|(names, _)| *names) {
            assert!(
                Keymap::default().bindings().iter().any(|binding| binding.name == *name),
                "{name}"
            );
        }
    }
}
