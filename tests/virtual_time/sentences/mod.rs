//! An example of every sentence about decisions, events and findings. Read the snapshot aloud when
//! it changes. `program::sentences` in the library writes the one about operations, which is beside it.

mod decisions;
mod events;
mod findings;

use std::collections::BTreeSet;
use std::fmt::{Debug, Write as _};
use std::time::Duration;

use jiff::Timestamp;
use regex::Regex;

/// A value as `Debug` shows it, and its sentence.
type Example = (String, String);

const MINUTES: Duration = Duration::from_secs(200);

/// The enums whose variants all need an example, each with its file.
const ENUMS: [(&str, &str); 9] = [
    ("Reason", include_str!("../../../src/model/policy/decision.rs")),
    ("Refusal", include_str!("../../../src/model/policy/refusal.rs")),
    ("NotRemovable", include_str!("../../../src/model/policy/refusal.rs")),
    ("NotChanged", include_str!("../../../src/model/policy/refusal.rs")),
    ("NotReleased", include_str!("../../../src/model/policy/refusal.rs")),
    ("EventKind", include_str!("../../../src/control/worker/control_loop/event.rs")),
    ("FindingKind", include_str!("../../../src/model/findings/kind.rs")),
    ("ReleaseFinding", include_str!("../../../src/model/findings/release.rs")),
    ("Problem", include_str!("../../../src/model/cluster/problem.rs")),
];

/// Only a running release can make it. Its words are those of a refusal.
const WITHOUT_EXAMPLE: [(&str, &str); 1] = [("ReleaseFinding", "Blocked")];

fn s(text: &str) -> String {
    text.to_owned()
}

fn now() -> Timestamp {
    dropscale::tui::fixtures::now()
}

fn example(value: &impl Debug, sentence: String) -> Example {
    (format!("{value:?}"), sentence)
}

/// Returns the examples under their headings, with the enums that each part covers.
fn parts() -> [(&'static str, &'static [&'static str], Vec<Example>); 4] {
    [
        ("Decisions", &["Reason"], decisions::decisions()),
        (
            "Refusals",
            &["Refusal", "NotRemovable", "NotChanged", "NotReleased"],
            decisions::refusals(),
        ),
        ("Events", &["EventKind"], events::events()),
        ("Findings", &["FindingKind", "ReleaseFinding", "Problem"], findings::findings()),
    ]
}

#[test]
fn the_sentences_read_as_before() {
    let mut text = String::new();
    for (heading, _, examples) in parts() {
        let _ = writeln!(text, "\n# {heading}\n");
        text.extend(examples.into_iter().map(|(_, sentence)| sentence + "\n"));
    }
    insta::with_settings!({ prepend_module_to_snapshot => false, omit_expression => true }, {
        insta::assert_snapshot!("sentences", text);
    });
}

#[test]
fn every_variant_has_an_example() {
    let variant = Regex::new("(?m)^    ([A-Z][A-Za-z]*)").unwrap();
    for (_, enums, examples) in parts() {
        let words: BTreeSet<&str> = examples
            .iter()
            .flat_map(|(value, _)| value.split(|c: char| !c.is_alphabetic()))
            .collect();
        for (name, source) in ENUMS.into_iter().filter(|(name, _)| enums.contains(name)) {
            let body = source
                .split_once(&format!("pub enum {name} {{"))
                .unwrap()
                .1
                .split_once("\n}")
                .unwrap()
                .0;
            let variants: Vec<&str> =
                variant.captures_iter(body).map(|found| found.extract::<1>().1[0]).collect();
            let missing = variants
                .iter()
                .filter(|it| !words.contains(*it) && !WITHOUT_EXAMPLE.contains(&(name, it)));
            assert!(
                !variants.is_empty() && missing.clone().next().is_none(),
                "{name}: {:?}",
                missing.collect::<Vec<_>>()
            );
        }
    }
}
