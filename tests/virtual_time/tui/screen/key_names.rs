//! Each key has one name, which the manual's table gives before its colon.

use dropscale::cluster::{DETACHED_TAG, DropletStatus};
use ratatui::style::Modifier;
use regex::{Captures, Regex};

use super::*;

/// The keys that move, open and close. The footer says what they act on.
const GENERAL_KEYS: [&str; 9] = ["enter", "esc", "↑", "↓", "←", "→", "pgup", "pgdn", "end"];

struct NamedKey {
    key: String,
    name: String,
    description: String,
    /// The word that finds it in the palette.
    command: String,
}

/// Returns the keys of the pages from the manual, except for the general ones.
fn named_keys() -> Vec<NamedKey> {
    let manual = fixtures::options().keymap.markdown();
    let mut keys = Vec::new();
    for section in manual.split("### ").skip(1) {
        if ["Navigation", "Dialogs", "Mouse"].iter().any(|title| section.starts_with(title)) {
            continue;
        }
        for row in section.lines().filter(|row| row.starts_with("| `")) {
            let cells: Vec<&str> = row.split('|').map(str::trim).collect();
            keys.push(NamedKey {
                key: cells[1].split('`').nth(1).unwrap().to_owned(),
                name: cells[2].split(':').next().unwrap().to_lowercase(),
                description: cells[2].to_owned(),
                command: cells[3].replace('`', ""),
            });
        }
    }
    keys.retain(|it| !GENERAL_KEYS.contains(&it.key.as_str()));
    keys
}

/// Returns each key of the footer with its label. Keys are bold, and neighbours can share a label.
fn footer(screen: &Screen) -> Vec<(String, String)> {
    let buffer = screen.buffer();
    let row = buffer.content.rchunks(buffer.area.width.into()).next().unwrap();
    let runs: Vec<String> = row
        .chunk_by(|a, b| a.modifier.contains(Modifier::BOLD) == b.modifier.contains(Modifier::BOLD))
        .map(|cells| cells.iter().map(ratatui::buffer::Cell::symbol).collect())
        .collect();

    let mut hints = Vec::new();
    for [keys, label] in runs.as_chunks().0 {
        let label = label.trim();
        hints.extend(keys.split_whitespace().map(|key| (key.to_owned(), label.to_owned())));
    }
    hints
}

fn wide(fixture: Fixture) -> Screen {
    Screen::with(fixture.build(), fixtures::options(), (300, 60))
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn every_footer_calls_a_key_by_its_name() {
    let names = named_keys();
    for keys in ["", "j", "f", "c", "p", "T", "e", "R", "w", "o", "u", "j\r"] {
        let mut screen = wide(Fixture::new(4).demo());
        screen.keys(keys.trim_end());
        if keys.ends_with('\r') {
            screen.press(KeyCode::Enter);
        }
        let hints = footer(&screen);
        assert!(hints.len() > 2, "{}", screen.text());

        for (key, label) in hints {
            let is_of_dialog = keys == "u" && ["y", "space"].contains(&key.as_str());
            if !is_of_dialog && let Some(named) = names.iter().find(|it| it.key == key) {
                // A word before the name says what the key does now, as in "stop autoscaling".
                assert!(label.ends_with(&named.name), "{key} is {label:?} after {keys:?}");
            }
        }
    }
}

#[test]
fn the_help_calls_every_key_by_its_name() {
    let mut screen = wide(Fixture::new(4).demo());
    screen.keys("?");
    let summary = screen.text();
    screen.keys("j");

    let row = Regex::new(r"  (\S+)(?: (\S))? +([A-Z](?:[A-Za-z-]| [a-z])+)").unwrap();
    let summary = &summary[summary.find("This page").unwrap()..];
    let mut summarized = 0;
    for NamedKey { key, name, description, .. } in named_keys() {
        if !key.starts_with(':') || key == ":" {
            screen.expect(&description.replace('`', ""));
        }
        let has_key =
            |found: &Captures| found[1] == key || found.get(2).is_some_and(|it| it.as_str() == key);
        for found in row.captures_iter(summary).filter(has_key) {
            assert_eq!(found[3].to_lowercase(), name, "{key} in\n{summary}");
            summarized += 1;
        }
    }
    assert!(summarized > 30, "{summary}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_palette_calls_every_key_by_its_name() {
    let mut screen =
        Screen::with(Fixture::new(4).manual().demo().build(), fixtures::options(), (80, 24));
    for NamedKey { description, command, .. } in named_keys() {
        if !["cluster", "palette"].contains(&command.as_str()) {
            screen.press_early(KeyCode::Char(':'), KeyModifiers::NONE);
            screen.app.handle_input(&Event::Paste(command));
            screen.draw();
            screen.expect(&description);
            screen.press_early(KeyCode::Esc, KeyModifiers::NONE);
        }
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_title_of_a_dialog_starts_with_the_name_of_its_key() {
    let names = named_keys();
    for key in ["u", "d", "D", "A", "P", "b", "C", "a", "L", "N", "s", "x", "?", ":"] {
        let mut screen = Screen::new(Fixture::new(4).manual());
        screen.keys(&format!("j{key}"));
        let name = &names.iter().find(|it| it.key == key).unwrap().name;
        assert!(
            screen.text().to_lowercase().contains(&format!("╭ {name}")),
            "{key}:\n{}",
            screen.text()
        );
    }
}

#[test]
fn the_footer_has_the_keys_of_the_selected_droplet() {
    let keys_of = |screen: &Screen| -> String {
        let keys = footer(screen).into_iter().map(|(key, _)| key);
        keys.filter(|key| "DAPbCS".contains(key.as_str())).collect()
    };
    let mut screen = Screen::with(Fixture::new(4).build(), fixtures::options(), (200, 60));
    assert_eq!(keys_of(&screen), "DbS");
    screen.resize(120, 36);
    screen.keys("j");
    assert_eq!(keys_of(&screen), "DbCS");

    screen.update_observation(|seen| seen.members[1].attached = false);
    assert_eq!(keys_of(&screen), "AbCS");
    screen.update_observation(|seen| seen.members[1].droplet.status = DropletStatus::Off);
    assert_eq!(keys_of(&screen), "PCS");
}

#[test]
fn no_page_says_detached_but_the_filter_and_the_export_do() {
    let mut screen = Screen::new(Fixture::new(4));
    screen.update(|state| {
        let members = &mut observation_mut(&mut state.clusters[0]).members;
        members[1].droplet.tags.push(DETACHED_TAG.to_owned());
        (members[1].attached, members[2].attached) = (false, false);
        find_again(&mut state.clusters[0]);
        decide_again(&mut state.clusters[0]);
    });
    screen.expect("! taken out");
    for keys in ["", "e", "w", "R", "i"] {
        screen.keys(keys);
        screen.expect_absent("detached");
    }

    screen.keys("x");
    let tasks = screen.press(KeyCode::Enter);
    let [Task::Save { text, .. }] = &tasks[..] else { panic!("{tasks:?}") };
    assert_eq!(text.matches("detached").count(), 2, "{text}");

    screen.keys("f/detached");
    screen.expect("web002");
    screen.expect_absent("web003");
}
