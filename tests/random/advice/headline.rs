//! Reads the headline from the text of the screen, without asking the program what it has meant.

use std::sync::LazyLock;

use regex::Regex;

const NAME: &str = "web(?:[0-9]{3}|-base)";

static DROPLET: LazyLock<Regex> = LazyLock::new(|| Regex::new(NAME).unwrap());

static KEY: LazyLock<Regex> = LazyLock::new(|| {
    let verbs = "takes|puts|powers|replaces|deletes|raises|rolls|adds|shows|logs";
    Regex::new(&format!("(?:  |, |then )([A-Za-z]) ({verbs})(?: ({NAME}))?")).unwrap()
});

static SELECTION: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(&format!("select (?:it|({NAME})), then")).unwrap());

static OPERATION: LazyLock<Regex> =
    LazyLock::new(|| Regex::new("^ +(Taking|Putting|Powering|Removing|Replacing) ").unwrap());

/// A key that the headline names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hint {
    pub key: char,
    pub verb: String,
    pub droplet: Option<String>,
    pub needs_selection: bool,
}

impl Hint {
    fn acts_on_droplet(verb: &str) -> bool {
        ["takes", "puts", "powers", "replaces", "deletes"].contains(&verb)
    }
}

pub fn rows(screen: &str) -> Vec<&str> {
    screen.lines().skip(1).take(2).collect()
}

/// Returns the hints of both rows, in the order in which they are read.
pub fn hints(screen: &str) -> Vec<Hint> {
    let rows = rows(screen);
    let mut hints = Vec::new();
    for row in &rows {
        let selection = SELECTION.captures(row);
        let mut named = selection.as_ref().and_then(|found| found.get(1));
        for found in KEY.captures_iter(row) {
            // "It" is the droplet that was named last, or else the subject of the row or of the first one.
            named = found.get(3).or(named).or(DROPLET.find(row)).or(DROPLET.find(rows[0]));
            let verb = found[2].to_owned();
            let droplet = if Hint::acts_on_droplet(&verb) { named } else { None };
            hints.push(Hint {
                key: found[1].chars().next().unwrap(),
                verb,
                droplet: droplet.map(|name| name.as_str().to_owned()),
                needs_selection: selection.is_some(),
            });
        }
    }
    hints
}

/// Returns the advice that something else in the headline contradicts.
pub fn find_conflict(screen: &str) -> Option<Hint> {
    let action = rows(screen)[1];
    let hints = hints(screen);
    let is_contradicted = |hint: &&Hint| {
        let Some(droplet) = &hint.droplet else {
            let asks_for_droplets = ["adds", "raises"].contains(&hint.verb.as_str());
            return asks_for_droplets && action.contains("did not help");
        };
        // The second row says at its left end what is being done.
        let work = action.trim_start().split("  ").next().unwrap_or_default();
        let is_worked_on = OPERATION.is_match(action) && work.contains(droplet);
        let is_undone = hint.verb == "takes"
            && hints.iter().any(|other| other.verb == "puts" && other.droplet == hint.droplet);
        is_worked_on || is_undone
    };
    hints.iter().find(is_contradicted).cloned()
}

#[test]
fn conflicting_advice_is_found() {
    let screen = |first: &str, second: &str| format!("web\n {first}\n   {second}");
    let failing = "! web003 fails the health check    C replaces it";
    assert!(find_conflict(&screen(failing, "Powering web003 on  ● booting")).is_some());
    assert!(find_conflict(&screen(failing, "Powering web002 on  ● booting")).is_none());

    let both = screen("✗ web003 fails    D takes it out", "web003 is still out    A puts it back");
    assert!(find_conflict(&both).is_some());
    let full = "✗ 9% fail    L raises the limit";
    assert!(find_conflict(&screen(full, "Keeping 5 droplets: one more did not help")).is_some());
}
