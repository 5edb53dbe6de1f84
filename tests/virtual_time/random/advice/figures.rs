//! Reads the figures from the text of a screen. A quantity that appears twice has one value, the
//! counts match the rows, and nothing calls a moment healthy in which requests failed.

use std::sync::LazyLock;

use regex::Regex;

use super::headline;

/// Where a figure stands, which decides whether it follows the screen into the past.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Headline,
    /// The title of a chart.
    Chart,
    Page,
}

/// Each quantity, with the ways in which the screen writes it.
const FORMS: [(&str, Place, &str); 19] = [
    ("serving", Place::Headline, "  ([0-9]+) (?:droplets?|serving)(?: at |, with|$|  )"),
    ("serving", Place::Headline, "([0-9]+) droplets? (?:are|is) right"),
    ("serving", Place::Chart, "╭ Droplets ([0-9]+)"),
    ("serving", Place::Page, "─ (?:now )?([0-9]+) serving"),
    ("serving", Place::Page, "╭ ([0-9]+) droplets? ─"),
    ("CPU", Place::Headline, " at ([0-9]+)% CPU"),
    ("CPU", Place::Headline, "(?:Overloaded, |  )CPU ([0-9]+)%(?:, target|  |$)"),
    ("CPU", Place::Chart, "╭ CPU ([0-9]+)%"),
    ("CPU", Place::Page, "^ CPU ([0-9]+)%, (?:target|and the forecast)[^(]*$"),
    ("CPU", Place::Page, "^│ CPU +([0-9]+)%, target"),
    ("errors", Place::Headline, "[✗!] ([0-9.]+)% (?:of requests )?(?:fail|unanswered)"),
    ("errors", Place::Chart, "╭ Server errors ([0-9.]+)%"),
    ("response time", Place::Headline, "! Slow, ([0-9.]+) m?s"),
    ("response time", Place::Chart, "╭ Response p95 ([0-9.]+) m?s"),
    ("requests", Place::Chart, "╭ Requests ([0-9.]+)/s"),
    ("requests", Place::Page, " now ([0-9.]+)/s"),
    ("requests", Place::Page, "One (?:droplet )?fails +([0-9.]+)/s of"),
    ("capacity", Place::Chart, "╭ Requests [0-9.]+/s(?:, capacity(?: about)?| of) ([0-9.]+)/s"),
    ("capacity", Place::Page, "full at about ([0-9.]+)/s"),
];

fn pattern(text: &str) -> Regex {
    Regex::new(text).unwrap()
}

static PATTERNS: LazyLock<Vec<Regex>> =
    LazyLock::new(|| FORMS.iter().map(|(.., form)| pattern(form)).collect());
static PAST: LazyLock<Regex> = LazyLock::new(|| pattern("^ ([0-9]{2}:[0-9]{2}:[0-9]{2})  "));
static ROOM: LazyLock<Regex> = LazyLock::new(|| pattern("room for about ([0-9]+)% more"));
static COUNTS: LazyLock<Regex> = LazyLock::new(|| pattern("─ (?:now )?([0-9]+ serving[^─╮\n]*)"));
static DRAINING: LazyLock<Regex> = LazyLock::new(|| pattern(r" \(([0-9]+) draining\)"));
static MESSAGE: LazyLock<Regex> = LazyLock::new(|| pattern("^ +[✓·!✗] "));
static NUMBER: LazyLock<Regex> = LazyLock::new(|| pattern("[0-9]+"));
static ROW: LazyLock<Regex> = LazyLock::new(|| pattern("^│? web(?:[0-9]{3}|-base) +([●○!✗]) "));
static PANEL: LazyLock<Regex> = LazyLock::new(|| pattern("╭ web(?:[0-9]{3}|-base) (●)?─*[ ─]"));

struct Figure {
    quantity: &'static str,
    is_past: bool,
    value: f64,
}

/// Returns the time of day that the first row describes, unless that is the present.
pub fn shown_time(screen: &str) -> Option<&str> {
    Some(PAST.captures(headline::rows(screen)[0])?.get(1)?.as_str())
}

fn read_figures(screen: &str) -> Vec<Figure> {
    let shows_past = shown_time(screen).is_some();
    let mut figures = Vec::new();
    for (index, row) in screen.lines().enumerate().skip(1) {
        let is_headline = index <= 2;
        if !row.contains(|c: char| c.is_ascii_alphabetic()) {
            continue;
        }
        for (&(quantity, place, _), pattern) in FORMS.iter().zip(PATTERNS.iter()) {
            if is_headline == (place == Place::Headline)
                && let Some(found) = pattern.captures(row)
            {
                let is_past = shows_past && (index == 1 || place == Place::Chart);
                figures.push(Figure { quantity, is_past, value: found[1].parse().unwrap() });
            }
        }
    }
    figures
}

/// Says which figures of a screen disagree, if any do.
pub fn find_disagreement(screen: &str) -> Option<String> {
    let figures = read_figures(screen);
    let find = |quantity: &str, is_past: bool| {
        let first = figures.iter().find(|it| it.quantity == quantity && it.is_past == is_past)?;
        Some(first.value)
    };
    for Figure { quantity, is_past, value } in &figures {
        let first = find(quantity, *is_past)?;
        if first.total_cmp(value).is_ne() {
            return Some(format!("{quantity} is both {first} and {value}"));
        }
    }

    if let (Some(found), Some(rate), Some(capacity)) =
        (ROOM.captures(screen), find("requests", false), find("capacity", false))
    {
        // The capacity has two digits, and the room is a multiple of 5%.
        let with_room = rate * (1.0 + found[1].parse::<f64>().unwrap() / 100.0);
        if (with_room / capacity - 1.0).abs() > 0.08 {
            return Some(format!("the room leads to {with_room}/s, and not to {capacity}/s"));
        }
    }

    let first = headline::rows(screen)[0];
    if let (Some(rate), Some(capacity)) = (find("requests", false), find("capacity", false))
        && rate > capacity * 1.05
        && first.contains("Healthy")
        && !first.contains("capacity")
    {
        return Some(format!("the headline does not say that {rate}/s exceed {capacity}/s"));
    }
    compare_with_rows(screen, find("serving", false))
}

fn compare_with_rows(screen: &str, serving: Option<f64>) -> Option<String> {
    let rows = screen.lines().filter_map(|row| ROW.captures(row));
    let droplets: Vec<_> = rows.chain(PANEL.captures_iter(screen)).collect();
    let is_healthy = |found: &&regex::Captures| found.get(1).is_some_and(|it| it.as_str() == "●");
    let healthy = droplets.iter().filter(is_healthy).count();
    if serving.is_some_and(|serving| healthy as f64 > serving) {
        return Some(format!("{healthy} droplets are healthy, but fewer serve"));
    }

    // A message at the foot of the page can cover the last row.
    let has_message = screen.lines().rev().nth(1).is_some_and(|row| MESSAGE.is_match(row));
    let is_complete = !droplets.is_empty() && !screen.contains('┃') && !has_message;
    let counts = COUNTS.captures(screen)?;
    let stages = DRAINING.replace(&counts[1], "");
    let sum: usize =
        NUMBER.find_iter(&stages).map(|it| it.as_str().parse::<usize>().unwrap()).sum();
    if is_complete && sum != droplets.len() {
        return Some(format!("{sum} droplets are counted above {} rows", droplets.len()));
    }

    let counted_draining = DRAINING.captures(&counts[1]).map_or(0, |it| it[1].parse().unwrap());
    let draining = screen.matches("○ draining").count();
    if is_complete && serving? > (droplets.len() + counted_draining - draining) as f64 {
        return Some(format!("{draining} droplets are draining, but too many are said to serve"));
    }
    None
}

/// Returns true if the first row says nothing of failing requests, although it describes the visitors.
pub fn hides_failures(screen: &str) -> bool {
    let first = headline::rows(screen)[0];
    if shown_time(screen).is_some() {
        return !first.contains("of requests failed");
    }
    first.contains("Healthy") || screen.lines().next().unwrap().contains("healthy")
}

#[test]
fn figures_that_disagree_are_found() {
    let screen = [
        " web",
        " ● Healthy  2 droplets at 52% CPU, with room for about 80% more traffic",
        "   2 droplets are right",
        "╭ Requests 100/s, capacity about 180/s ─╮╭ Droplets 2 ─╮╭ CPU 52% ─╮",
        "│  now 100/s   full at about 180/s │",
        "╭ Each droplet ── 2 serving, 1 taken out ╮",
        "│ web-base  ● healthy  51% │",
        "│ web001    ● healthy  53% │",
        "│ web002    ! taken out  2% │",
    ]
    .join("\n");
    assert_eq!(find_disagreement(&screen), None);

    for (right, wrong) in [
        ("╭ CPU 52%", "╭ CPU 46%"),
        ("Droplets 2", "Droplets 3"),
        ("2 droplets are", "3 droplets are"),
        ("now 100/s", "now 110/s"),
        ("at about 180/s", "at about 160/s"),
        ("about 80% more", "about 135% more"),
        (", 1 taken out", ""),
        ("! taken out", "● healthy"),
        ("● healthy", "○ draining"),
    ] {
        assert!(find_disagreement(&screen.replace(right, wrong)).is_some(), "{wrong}");
    }
}

#[test]
fn the_past_is_compared_with_the_past_and_must_name_its_failures() {
    let screen = |first: &str| {
        format!(
            " web\n {first}\n      Now  ● Healthy  3 droplets at 49% CPU\n╭ CPU 70% at 17:22 ─╮"
        )
    };
    let failed = screen("17:22:00  ✗ 17% of requests failed  7 droplets at 70% CPU");
    assert_eq!(shown_time(&failed), Some("17:22:00"));
    assert!(find_disagreement(&failed).is_none() && !hides_failures(&failed));
    assert!(find_disagreement(&screen("17:22:00  7 droplets at 49% CPU")).is_some());

    assert!(hides_failures(&screen("17:22:00  7 droplets at 70% CPU")));
    assert!(hides_failures(&screen("● Healthy  3 droplets at 70% CPU")));
}
