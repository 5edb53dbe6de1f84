//! Reads what a text says about work, as a person would. It goes by the stems of verbs, by names and
//! by numbers, so that a better wording needs no change here.

use std::sync::LazyLock;

use jiff::Timestamp;
use regex::Regex;

use super::plan::{BASTION, CI, LAPTOP, SERVER};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verb {
    Add,
    Remove,
    TakeOut,
    PutBack,
    PowerOn,
    Reboot,
    Run,
    Replace,
    Release,
}

/// The first one that matches counts, because a row about a reboot may also say that the droplet is
/// back.
const STEMS: [(Verb, &str); 9] = [
    (Verb::Release, r"releas(?:ed|ing|e) next|^release\b|^deploy"),
    (Verb::Reboot, "reboot"),
    (Verb::Run, r"\bcommand\b|^run\b"),
    (Verb::Replace, "replac"),
    (Verb::PowerOn, r"power\w*[-_ ](?:\S+ )?on\b|\bis on\b"),
    (Verb::TakeOut, r"\b(?:tak\w+|took) (?:\S+ ){0,2}out\b|no longer gets requests|^detach"),
    (
        Verb::PutBack,
        r"\bput\w* (?:\S+ ){0,2}back\b|(?:load balancer|gets requests) again|^attach|^recover",
    ),
    (Verb::Remove, r"remov|delet|left the cluster|scal\w+[- ]down|^down\b"),
    (Verb::Add, r"\badd(?:s|ed|ing)?\b|joined the cluster|(?:is|are) serving|scal\w+[- ]up|^up\b"),
];

static VERBS: LazyLock<Vec<Regex>> =
    LazyLock::new(|| STEMS.iter().map(|(_, stem)| pattern(stem)).collect());
static NAME: LazyLock<Regex> = LazyLock::new(|| pattern("web(?:[0-9]{3}|-base)"));
static POSITION: LazyLock<Regex> = LazyLock::new(|| pattern(r"\b([0-9]+) of ([0-9]+)\b"));
static COUNTS: LazyLock<Regex> = LazyLock::new(|| pattern("([0-9]+) → ([0-9]+)"));
static NEXT_MACHINE: LazyLock<Regex> =
    LazyLock::new(|| pattern(&format!("  (?:{CI}|{BASTION}|{SERVER}) ")));
/// The start of the finer steps in a headline, which have verbs of their own.
static STEPS: LazyLock<Regex> = LazyLock::new(|| pattern("  [✓●○] "));
static INCIDENT: LazyLock<Regex> =
    LazyLock::new(|| pattern("^[^:]* for (?:at least )?[0-9]+ minutes?|^A [a-z-]+ failed"));
/// The start of a sentence about what autoscaling does in general.
static OUTLOOK: LazyLock<Regex> = LazyLock::new(|| pattern(r"\. Autoscaling "));
static EVENT: LazyLock<Regex> =
    LazyLock::new(|| pattern("^│ ([0-9]{2}:[0-9]{2}:[0-9]{2}) (?:│ )?([✓·!✗▲▼]) ([^│┃]*)"));
static TABLE_ROW: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"^│ (web(?:[0-9]{3}|-base)) +\S (\S+(?: [a-z]+)?)"));

/// Compiles a pattern that ignores the case. This build of `regex` only knows word boundaries in ASCII.
pub fn pattern(text: &str) -> Regex {
    Regex::new(&format!("(?i){}", text.replace(r"\b", r"(?-u:\b)"))).unwrap()
}

impl Verb {
    /// Reads the kind of an operation in the history file.
    pub fn of_key(key: &str) -> Option<Self> {
        match key {
            "recover" | "replace" => None,
            key => Some(Self::find(key).unwrap_or_else(|| panic!("{key} has no verb"))),
        }
    }

    pub fn find(text: &str) -> Option<Self> {
        Some(STEMS[VERBS.iter().position(|verb| verb.is_match(text))?].0)
    }

    /// Returns true if an operation with the other verb can be a step of this.
    pub fn covers(self, other: Self) -> bool {
        self == other || (self == Self::Replace && matches!(other, Self::Add | Self::Remove))
    }
}

/// What a sentence says about an operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Claim {
    pub verb: Option<Verb>,
    pub names: Vec<String>,
    /// Whether the middle of a list of names is left out.
    pub is_shortened: bool,
    /// The numbers of droplets before and after.
    pub counts: Option<(usize, usize)>,
    pub host: Option<&'static str>,
    pub position: Option<(usize, usize)>,
}

impl Claim {
    pub fn read(text: &str) -> Self {
        let pair = |pattern: &Regex| {
            let found = pattern.captures(text)?;
            Some((found[1].parse().unwrap(), found[2].parse().unwrap()))
        };
        let counts = pair(&COUNTS);
        let direction = counts.map(|(from, to)| if to > from { Verb::Add } else { Verb::Remove });
        // The reason of a scaling follows its counts, and can name a droplet that has failed.
        let subject = COUNTS.find(text).map_or(text, |counts| &text[..counts.start()]);
        let statement = STEPS.split(text).next().unwrap();
        // The reason of a failure follows a colon, and can have verbs of its own.
        let deed = statement.split(": ").next().unwrap();
        let hosts = [CI, BASTION, LAPTOP, SERVER, "DigitalOcean"];
        Self {
            verb: direction.or(Verb::find(deed)).or(Verb::find(statement)),
            names: names(subject),
            is_shortened: text.contains(" … web"),
            counts,
            host: hosts.into_iter().find(|host| text.contains(host)),
            position: pair(&POSITION),
        }
    }
}

/// Splits a line where it turns to another machine. Leaves out the keys and the waiting changes, which
/// stand at its right end.
pub fn split_by_machine(line: &str) -> Vec<&str> {
    let mut rest = line.split("   ").next().unwrap();
    let mut sentences = Vec::new();
    while let Some(found) = NEXT_MACHINE.find(rest) {
        sentences.push(&rest[..found.start()]);
        rest = rest[found.start()..].trim_start();
    }
    sentences.push(rest);
    sentences.into_iter().map(|sentence| sentence.split("Next: ").next().unwrap()).collect()
}

pub fn names(text: &str) -> Vec<String> {
    let mut names: Vec<String> = NAME.find_iter(text).map(|it| it.as_str().to_owned()).collect();
    names.sort();
    names.dedup();
    names
}

/// A row of Events or of `history`.
#[derive(Debug, Clone)]
pub struct Row {
    pub at: Timestamp,
    pub text: String,
    pub claim: Claim,
    /// Whether it has the symbol or the result of a failure.
    pub is_failure: bool,
}

impl Row {
    pub fn new(at: Timestamp, text: &str, is_failure: bool) -> Self {
        let text = text.trim().to_owned();
        Self { at, claim: Claim::read(&text), text, is_failure }
    }
}

/// Reads the rows of the tab Events on the day of `now`.
pub fn event_rows(screen: &str, now: Timestamp) -> Vec<Row> {
    let mut rows = Vec::new();
    for found in screen.lines().filter_map(|line| EVENT.captures(line)) {
        let at = format!("{}T{}Z", now.strftime("%F"), &found[1]).parse().unwrap();
        let text = OUTLOOK.split(&found[3]).next().unwrap();
        let mut row = Row::new(at, text, &found[2] == "✗");
        // The title of an incident only sums up the operations below it.
        if INCIDENT.is_match(&row.text) {
            row.claim.verb = None;
        }
        rows.push(row);
    }
    rows
}

pub fn history_rows(table: &str) -> Vec<Row> {
    let mut rows = Vec::new();
    for line in table.lines().skip(1) {
        let (time, text) = line.split_once("Z ").unwrap();
        let cells: Vec<&str> =
            text.split("  ").map(str::trim).filter(|it| !it.is_empty()).collect();
        let is_failure = cells.iter().any(|cell| cell.starts_with("failed"));

        let mut row = Row::new(format!("{time}Z").parse().unwrap(), &cells.join("  "), is_failure);
        row.claim.names = names(cells[1]);
        row.claim.verb = match cells[0] {
            "create" => Some(Verb::Add),
            "destroy" | "shutdown" => Some(Verb::Remove),
            what => Verb::find(what),
        };
        rows.push(row);
    }
    rows
}

/// Returns the name and the status of each droplet in the table of the interface.
pub fn statuses_on_screen(screen: &str) -> Vec<(String, String)> {
    let rows = screen.lines().filter_map(|line| TABLE_ROW.captures(line));
    rows.map(|found| (found[1].to_owned(), found[2].to_owned())).collect()
}

/// Returns the name of each droplet in the table of `status`, with its status and its health.
pub fn statuses_in_table(status: &str) -> Vec<(String, String)> {
    let table = status.lines().skip_while(|line| !line.starts_with("DROPLET")).skip(1);
    let mut statuses = Vec::new();
    for line in table.take_while(|line| line.starts_with("web")) {
        let cells: Vec<&str> =
            line.split("  ").map(str::trim).filter(|it| !it.is_empty()).collect();
        statuses.push((cells[0].to_owned(), cells[3..5].join(" ")));
    }
    statuses
}

#[test]
fn different_wordings_of_one_operation_are_read_alike() {
    let cases = [
        (Verb::Reboot, ["ci-7 is rebooting web003", "web003 was rebooted and is back (ci-7)"]),
        (Verb::TakeOut, ["ci-7 is taking web003 out", "ci-7 took web003 out"]),
        (Verb::PutBack, ["ci-7 is putting web003 back", "web003 was put back by ci-7"]),
        (Verb::Add, ["ci-7 is adding web003", "Added web003 (3 → 4): web001 failed  ci-7"]),
    ];
    for (verb, texts) in cases {
        for claim in texts.map(Claim::read) {
            assert_eq!((claim.verb, claim.host), (Some(verb), Some(CI)));
            assert_eq!(claim.names, ["web003"]);
        }
    }
    assert_eq!(Claim::read("ci-7 is working on this cluster").verb, None);
    assert_eq!(Claim::read("web003  2 of 8, about 24m left").position, Some((2, 8)));
    assert_eq!(Claim::read("8s of about 14s").position, None);
}
