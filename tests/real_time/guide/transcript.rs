//! Reads the code blocks of a page, and compares the output that it shows with the real one.

use regex::Regex;

/// Stands for output that the page leaves out.
const GAP: char = '…';

/// What differs between two runs, and the word that replaces it. Counts of droplets and prices must
/// be exact.
const VARYING: [(&str, &str); 7] = [
    (r"(?-u)([A-Z][a-z][a-z] )?\d{4}-\d\d-\d\d([ T-][0-9:]+Z?)?", "DATE"),
    (r"(?-u)\b\d+(ms|[hms])( \d+[ms])?\b", "DURATION"),
    (r"(?-u)[0-9.]+(%| MB| Mbps| ms| requests)", "MEASURED"),
    (r"(?-u) \d\.\d\d ", " LOAD "),
    (r"(?-u)\d{7,}(-\d{4})?", "ID"),
    (r"(?-u)\bweb\d{3}\b", "CLONE"),
    (r"(?-u)\[y/N\] ([yn] )?", "[y/N] "),
];

/// A command of a `console` block.
pub struct Exchange<'a> {
    pub line: &'a str,
    pub shown: &'a str,
}

/// Returns the language and the text of each code block.
pub fn blocks(page: &str) -> impl Iterator<Item = (&str, &str)> {
    page.split("```").skip(1).step_by(2).map(|block| block.split_once('\n').unwrap())
}

pub fn exchanges(block: &str) -> impl Iterator<Item = Exchange<'_>> {
    let texts = block.split("$ dropscale ").skip(1);
    texts.map(|text| text.split_once('\n').unwrap()).map(|(line, shown)| Exchange { line, shown })
}

/// Returns the words of a text, so that a page may wrap long lines.
fn normalised(text: &str) -> String {
    let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let replace = |text: String, (pattern, word)| {
        Regex::new(pattern).unwrap().replace_all(&text, word).into_owned()
    };
    let text = VARYING.into_iter().fold(words, replace);
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

impl Exchange<'_> {
    pub fn typed(&self) -> &'static str {
        if self.shown.contains("[y/N] y") {
            "y\n"
        } else if self.shown.contains("[y/N] n") {
            "n\n"
        } else {
            ""
        }
    }

    pub fn matches(&self, printed: &str) -> bool {
        let (shown, printed) = (normalised(self.shown), normalised(printed));
        let mut parts = shown.split(GAP).map(str::trim);
        let Some(mut rest) = printed.strip_prefix(parts.next().unwrap()) else { return false };
        let Some(last) = parts.next_back() else { return rest.is_empty() };
        for part in parts {
            let Some((_, after)) = rest.split_once(part) else { return false };
            rest = after;
        }
        rest.ends_with(last)
    }
}

#[test]
fn only_measurements_and_gaps_may_differ() {
    let exchange =
        Exchange { line: "", shown: "4 → 6: CPU 84%, for $12.00\n…\ndone after 1m 5s\n" };
    assert!(exchange.matches("4 → 6: CPU 85%,\nfor $12.00\nweb001: booting\ndone after 20ms"));
    for wrong in [
        "4 → 7: CPU 84%, for $12.00 done after 1s",
        "4 → 6: CPU 84%, for $13.00 done after 1s",
        "4 → 6: CPU 84%, for $12.00 failed after 1s",
        "4 → 6: CPU 84%, for $12.00 done after 1s, with a warning",
        "error 4 → 6: CPU 84%, for $12.00 done after 1s",
    ] {
        assert!(!exchange.matches(wrong), "{wrong}");
    }
}
