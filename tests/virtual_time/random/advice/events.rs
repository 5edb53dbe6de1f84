//! Reads the rows of the events from the text of a screen, and finds a fact that is told twice.

use std::sync::LazyLock;

use jiff::civil::Time;
use regex::Regex;

/// The live event of a fact can follow its recorded start by three samples and their delay.
const SAME_TIME_S: i64 = 480;

const WHO: &str = "(web[-a-z0-9]+(?:(?:, | and )web[-a-z0-9]+)*)";

/// Each fact, with the ways in which a row states it. The title of an incident sums up its rows, and
/// matches none of these.
const FORMS: [(&str, &str); 24] = [
    ("release", "Release started: trying WHO"),
    ("release", "The release of WHO started"),
    ("release", "WHO is being released"),
    ("rejection", "WHO is rejected"),
    ("rejection", "WHO was rejected"),
    ("failed check", "WHO fails? the load balancer's health check"),
    ("failed check", "WHO failed (?:its|their) health checks?$"),
    ("power loss", "WHO (?:is|are) off"),
    ("power loss", "WHO went off$"),
    ("power", "WHO is on(?:$|[.,:]|  )"),
    ("power", "WHO (?:is|are) on again"),
    ("detach", "WHO no longer gets requests"),
    ("detach", "WHO was taken out of the load balancer"),
    ("deletion", "Deleting WHO(?:$|  )"),
    ("deletion", "WHO was deleted$"),
    ("recovery", "WHO (?:is|are) healthy again"),
    ("recovery", "WHO (?:was|were) healthy again"),
    ("errors", "[0-9.]+% of all (?:responses|requests) are"),
    ("stall", "All droplets seem to wait for something"),
    ("stall", "The droplets had CPU to spare"),
    ("errors", "Errors (?:started|were first seen)"),
    ("end of errors", "server errors are rare again"),
    ("end of errors", "requests are answered again"),
    ("end of errors", "Errors were back below"),
];

static PATTERNS: LazyLock<Vec<Regex>> = LazyLock::new(|| {
    let compile = |form: &str| Regex::new(&format!("^{}", form.replace("WHO", WHO))).unwrap();
    FORMS.iter().map(|(_, form)| compile(form)).collect()
});

static ROW: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new("([0-9]{2}:[0-9]{2}:[0-9]{2}) (?:│ )?[✓·!✗▲▼] ([^│┃\n]*)").unwrap()
});

/// The time that something has taken so far, which would make it a new fact every second.
static PROGRESS: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"\([0-9][0-9a-z ]* so far").unwrap());

struct Statement<'a> {
    at: Time,
    /// The index in `FORMS`.
    form: usize,
    /// The droplet or the version. Errors have no subject.
    subject: &'a str,
    text: &'a str,
}

impl Statement<'_> {
    /// One wording at two times is a fact that has happened twice.
    fn repeats(&self, other: &Self) -> bool {
        let is_same_fact = FORMS[self.form].0 == FORMS[other.form].0;
        let margin_s = if self.form == other.form { 0 } else { SAME_TIME_S };
        let distance_s = self.at.duration_since(other.at).as_secs().abs();
        is_same_fact && self.subject == other.subject && distance_s <= margin_s
    }
}

fn read_statements(screen: &str) -> Vec<Statement<'_>> {
    let mut statements = Vec::new();
    for row in ROW.captures_iter(screen) {
        let at = row[1].parse().unwrap();
        let text = row.get(2).unwrap().as_str().trim_end();
        for (form, pattern) in PATTERNS.iter().enumerate() {
            let Some(found) = pattern.captures(text) else { continue };
            let names = found.get(1).map_or("", |names| names.as_str());
            for subject in names.split(", ").flat_map(|names| names.split(" and ")) {
                statements.push(Statement { at, form, subject, text });
            }
        }
    }
    statements
}

/// Quotes two rows that state the same fact, or one that only reports progress.
pub fn find_repetition(screen: &str) -> Option<String> {
    if let Some(row) = ROW.captures_iter(screen).find(|row| PROGRESS.is_match(&row[2])) {
        return Some(format!("{:?} only reports progress", row[2].trim_end()));
    }
    let statements = read_statements(screen);
    for (index, statement) in statements.iter().enumerate() {
        if let Some(other) = statements[..index].iter().find(|other| statement.repeats(other)) {
            return Some(format!("{:?} repeats {:?}", other.text, statement.text));
        }
    }
    None
}

#[test]
fn a_fact_that_is_told_twice_is_found() {
    let repeats = |first: &str, second: &str| {
        find_repetition(&format!("│ {first}  ┃││ PROGRAM │\n│ 12:00:00 │ {second}  │")).is_some()
    };
    assert!(repeats(
        "12:00:01 │ ✓ Release started: trying web-v3",
        "· The release of web-v3 started"
    ));
    assert!(repeats("12:00:00 │ ✗ web-v3 is rejected: 14.3% of …", "✗ web-v3 was rejected"));
    assert!(repeats("12:01:00 ✓ web001, web002 are healthy again", "✓ web002 was healthy again"));
    assert!(repeats("12:00:00 │ ✗ web002 went off", "✗ web002 went off"));
    assert!(repeats("12:00:04 · web002 was deleted", "▼ Deleting web002  web002 was removed"));
    assert!(repeats("12:00:04 · 2 droplets are being created (1s so far, usually 3s)", "✓ Done"));

    assert!(!repeats("12:00:00 │ ✓ web001 is healthy again", "✓ web002 was healthy again"));
    assert!(!repeats("12:20:00 │ ✓ web002 is healthy again", "✓ web002 was healthy again"));
    assert!(!repeats("12:04:00 │ ✗ web002 went off", "✗ web002 went off"));
    assert!(!repeats("12:00:00 ✗ web002 went off for 5 minutes", "✗ web002 went off"));
}
