//! Reads the advice from the text of the screen, without asking the program what it has meant.

use std::sync::LazyLock;

use regex::Regex;

const NAME: &str = "web(?:[0-9]{3}|-base)";

static DROPLET: LazyLock<Regex> = LazyLock::new(|| Regex::new(NAME).unwrap());

static KEY: LazyLock<Regex> = LazyLock::new(|| {
    let verbs = "takes|puts|powers|replaces|removes|deletes|raises|rolls|adds|shows|logs";
    Regex::new(&format!("(?:  |, |then )([A-Za-z]) ({verbs})(?: ({NAME}))?")).unwrap()
});

static SELECTION: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(&format!("select (?:it|({NAME})), then")).unwrap());

/// The start of the second row during an operation of any machine.
static OPERATION: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new("(?i)^([^ ]+ is )?(taking|putting|powering|removing|replacing|rebooting) ").unwrap()
});

/// A key in a sentence of a page, which may be wrapped within a panel.
static KEY_IN_TEXT: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(&format!(r"(?:[Pp]ress|with) ([DAPCLud])(?: \(select ({NAME})\)|[ ,.:;]|$)"))
        .unwrap()
});

/// A line for the palette, up to the words that follow it.
static TYPED_LINE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new("[Tt]ype (:.+?)(?: to | first|[.,;](?: |$)|  |$)").unwrap());

/// An event says what was right at its time.
static EVENT: LazyLock<Regex> =
    LazyLock::new(|| Regex::new("[0-9]{2}:[0-9]{2}:[0-9]{2} [^ ] [^│]*").unwrap());

/// The words of a refusal, and those with which the screen can have announced it.
const REASONS: [(&str, &[&str]); 1] = [("maximum of", &["maximum", "L raises"])];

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
        ["takes", "puts", "powers", "replaces", "removes", "deletes"].contains(&verb)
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
            // During the person's own removal, this key only offers to change one's mind.
            if verb == "puts" && row.contains("Removing ") {
                continue;
            }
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

/// Returns the keys that the page below the headline names, each with its droplet.
fn keys_of_page(screen: &str) -> Vec<(char, Option<String>)> {
    let rows: Vec<&str> = screen.lines().collect();
    let page = rows[3..rows.len() - 1].join("│");
    let page = EVENT.replace_all(&page, "").replace('│', " ");
    let text = page.split_whitespace().collect::<Vec<_>>().join(" ");

    let mut keys = Vec::new();
    for found in KEY_IN_TEXT.captures_iter(&text) {
        let droplet = found.get(2).map(|name| name.as_str().to_owned());
        keys.push((found[1].chars().next().unwrap(), droplet));
    }
    keys
}

/// Returns the keys that the headline and the page advise, each with its droplet.
pub fn advice(screen: &str) -> Vec<(char, Option<String>)> {
    let mut advice: Vec<_> = hints(screen).into_iter().map(|it| (it.key, it.droplet)).collect();
    advice.extend(keys_of_page(screen));
    advice
}

/// Returns the lines for the palette that these rows advise. One that is cut off is left out.
pub fn typed_lines<'a>(rows: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let lines = rows.into_iter().flat_map(|row| TYPED_LINE.captures_iter(row));
    lines.map(|found| found[1].to_owned()).filter(|line| !line.contains('…')).collect()
}

/// Returns the advice that something else on the screen contradicts.
pub fn find_conflict(screen: &str) -> Option<(char, Option<String>)> {
    let advice = advice(screen);

    // The second row says at its left end what is being done.
    let action = rows(screen)[1].trim_start();
    let work = action.split("  ").next().unwrap_or_default();
    let is_contradicted = |(key, droplet): &&(char, Option<String>)| {
        let Some(name) = droplet else {
            let asks_for_droplets = ['u', 'L'].contains(key);
            return asks_for_droplets && action.contains("did not help");
        };
        let is_worked_on = OPERATION.is_match(work) && work.contains(name);
        let is_undone = *key == 'D' && advice.contains(&('A', droplet.clone()));
        is_worked_on || is_undone
    };
    advice.iter().find(is_contradicted).cloned()
}

/// Returns true if the screen before a dialog has shown the reason for which that dialog refuses.
pub fn has_announced(screen: &str, dialog: &str) -> bool {
    REASONS.iter().any(|(reason, signs)| {
        dialog.contains(reason) && signs.iter().any(|sign| screen.contains(sign))
    })
}

#[test]
fn conflicting_advice_is_found() {
    let screen = |first: &str, second: &str, page: &str| {
        format!("web\n {first}\n   {second}\n{page}\n u scale up")
    };
    let has_conflict = |first, second, page| find_conflict(&screen(first, second, page)).is_some();

    let failing = "! web003 fails the health check    C replaces it";
    assert!(has_conflict(failing, "Powering web003 on  ● booting", ""));
    assert!(has_conflict(failing, "bastion is removing web003  ● draining", ""));
    assert!(!has_conflict(failing, "Powering web002 on  ● booting", ""));

    let suspect = "✗ web003 fails    D takes it out";
    assert!(has_conflict(suspect, "web003 is still out    A puts it back", ""));
    assert!(has_conflict(suspect, "No change", "│ put it back with A (select │\n│  web003) │"));
    assert!(!has_conflict(suspect, "No change", "│ 12:00:00 ! press A (select web003) │"));

    let problem = "│ ✗ web003 is off: press P (select web003) │";
    assert!(has_conflict("✗ web003 is off", "Powering web003 on  ● booting", problem));
    let no_help = "Keeping 5 droplets: more did not help";
    assert!(has_conflict("✗ 9% fail    L raises the limit", no_help, ""));
    assert!(has_conflict("✗ 9% fail", no_help, "│ To add one, press u │"));
}

#[test]
fn a_refusal_needs_a_reason_that_was_on_the_screen() {
    let dialog = "The maximum of 4 droplets is reached  [ Close ]";
    assert!(has_announced("Needs more droplets  The maximum is 4", dialog));
    assert!(!has_announced("Needs another droplet", dialog));
    assert!(!has_announced("The maximum is 4", "web001 is protected  [ Close ]"));
}
