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
    let bindings = context.options.keymap.bindings();
    let find = |name: &&str| {
        bindings.iter().find(|it| it.name == *name && is_available(it, context)).map(|it| it.action)
    };
    let line = |actions: &[KeyAction], label: &str| {
        let keys: Vec<String> =
            actions.iter().map(|action| context.key(KeyContext::Page, *action)).collect();
        keys.iter()
            .any(|key| !key.is_empty())
            .then(|| row(context, (&keys.join(" "), KEY_WIDTH), capitalize(label)))
    };
    let section = |title: &'static str, rows: Vec<Line<'static>>| {
        (!rows.is_empty()).then(|| [vec![title.bold().into()], rows].concat())
    };
    let listed: Vec<KeyAction> = SECTIONS
        .iter()
        .flat_map(|(_, rows)| *rows)
        .flat_map(|(names, _)| *names)
        .filter_map(find)
        .collect();
    // A key without a label shares that of the next one.
    let own = hints.split_inclusive(|(_, label)| !label.is_empty()).filter_map(|group| {
        let actions: Vec<KeyAction> = group.iter().map(|(action, _)| *action).collect();
        line(&actions, group.last()?.1).filter(|_| !listed.contains(&actions[0]))
    });
    let general = SECTIONS.iter().filter_map(|(title, rows)| {
        let rows = rows.iter().filter_map(|(names, label)| {
            line(&names.iter().filter_map(find).collect::<Vec<_>>(), label)
        });
        section(title, rows.collect())
    });
    section("This page", own.collect()).into_iter().chain(general).collect()
}

/// Fills columns of about the same height, and splits no section.
pub fn arrange(sections: &[Vec<Line<'static>>], count: usize) -> Vec<Vec<Line<'static>>> {
    let fill = |height: usize| {
        let mut columns = Vec::<Vec<Line>>::new();
        for section in sections {
            match columns.last_mut().filter(|column| column.len() + 1 + section.len() <= height) {
                Some(column) => {
                    column.extend([Line::default()].into_iter().chain(section.iter().cloned()))
                }
                None => columns.push(section.clone()),
            }
        }
        columns
    };
    let all = sections.iter().map(|section| section.len() + 1).sum::<usize>();
    ((all / count.max(1)).saturating_sub(1)..=all)
        .map(fill)
        .find(|columns| columns.len() <= count)
        .unwrap_or_default()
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
