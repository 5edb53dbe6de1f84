//! The headline of a small screen can be read at a glance, in each minute of a day.

use std::collections::BTreeSet;

use dropscale::app::commands::outputs::CommandOutputs;
use regex::Regex;

use super::causes::draw_with_incident;
use super::outputs::{Moment, moments};
use crate::random::seeds::{chosen_seeds, try_seeds};
use crate::tui::screen::visitors::Visitors;

/// Three samples, less the minute in which the cause was dropped.
const REST_MINUTES: usize = 5;

/// Returns the two rows at 80 columns.
pub fn headline(moment: &Moment) -> String {
    let mut screen = moment.screen("");
    screen.resize(80, 24);
    screen.text().lines().skip(1).take(2).collect::<Vec<_>>().join("\n")
}

struct Reader {
    /// A list of names can have an ellipsis between two spaces.
    cut: Regex,
    /// Targets, spare room and steal can equal another measurement by chance.
    figure: Regex,
}

impl Reader {
    fn new() -> Self {
        Self {
            cut: Regex::new("(?m)[^ ]…|…$|…  ").unwrap(),
            figure: Regex::new("(target |about |below |above |others )?[0-9.]+(%|/s| ms)( steal)?")
                .unwrap(),
        }
    }

    fn flaw(&self, headline: &str) -> Option<&'static str> {
        if headline.lines().next().and_then(Visitors::read).is_none() {
            return Some("does not start with how the visitors are");
        }
        if self.cut.is_match(headline) {
            return Some("is cut off");
        }
        if headline.contains("No cause") {
            return Some("wastes words on an unknown cause");
        }
        let mut figures = BTreeSet::new();
        let mut found = self.figure.find_iter(headline).map(|figure| figure.as_str());
        if found.all(|figure| figures.insert(figure)) { None } else { Some("repeats a figure") }
    }
}

/// Returns what a person would call the same cause.
fn gist(summary: &str) -> String {
    let has = |words: &[&str]| words.iter().any(|word| summary.contains(word));
    if super::consistency::is_unknown(summary) {
        return "No cause is known".to_owned();
    }
    if has(&["Traffic", "verloaded", "at the maximum"]) {
        return "traffic".to_owned();
    }
    if has(&["wait for", "did not help", "may have stopped"]) {
        return "database".to_owned();
    }
    if has(&["may be failing", " joined"]) {
        return "a droplet".to_owned();
    }
    summary.to_owned()
}

/// Returns the minute in which a cause returns too soon.
fn early_return(causes: &[Option<String>]) -> Option<usize> {
    (1..causes.len()).find(|&minute| {
        let Some(cause) = &causes[minute] else { return false };
        let recent = causes[..minute].iter().rev().take(REST_MINUTES);
        // Without a cause, the problem may have ended.
        let mut earlier = recent.map_while(Option::as_ref);
        let has_changed = earlier.next().is_some_and(|last| last != cause);
        has_changed && cause != "No cause is known" && earlier.any(|it| it == cause)
    })
}

fn try_headline(seed: u64) -> Option<String> {
    let day = draw_with_incident(seed);
    let (moments, _) = moments(&day, true);
    let headlines: Vec<String> = moments.iter().map(headline).collect();

    println!("seed {seed}\n{}", headlines.join("\n"));

    let reader = Reader::new();
    for (minute, headline) in headlines.iter().enumerate() {
        if let Some(flaw) = reader.flaw(headline) {
            return Some(format!("seed {seed}: in minute {minute}, it {flaw}:\n{headline}"));
        }
    }

    let cause_of_harm = |(moment, headline): (&Moment, &String)| {
        // Steal is also named while visitors are fine.
        if matches!(
            Visitors::read(headline.lines().next()?)?,
            Visitors::Healthy | Visitors::Unknown
        ) {
            None
        } else {
            CommandOutputs::cause_in(&moment.0).map(gist)
        }
    };
    let causes: Vec<_> = moments.iter().zip(&headlines).map(cause_of_harm).collect();
    let minute = early_return(&causes)?;
    let recent = headlines[minute.saturating_sub(REST_MINUTES)..=minute].join("\n");
    Some(format!("seed {seed}: in minute {minute}, a cause returns:\n{recent}"))
}

#[test]
fn the_checks_find_what_they_look_for() {
    let reader = Reader::new();
    assert_eq!(reader.flaw("✗ 12% fail  web1, web2 … web9 may be failing\n  Keeping 9"), None);
    assert!(reader.flaw("✗ 12% fail\n  12% of the requests fail").is_some());
    assert!(reader.flaw("✗ 12% fail  All droplets se…\n  Keeping 9").is_some());
    assert!(reader.flaw("! web001 runs another version\n  Keeping 9").is_some());

    let causes = |text: &str| -> Vec<_> { text.chars().map(|it| Some(it.to_string())).collect() };
    assert_eq!(early_return(&causes("aabba")), Some(4));
    assert_eq!(early_return(&causes("abbbbbba")), None);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn along_random_days_the_headline_is_whole_and_steady() {
    try_seeds((6000..6018).collect(), try_headline, "many_seeds_of_the_headline");
}

mod nightly {
    use super::*;

    #[test]
    #[ignore = "takes many minutes"]
    fn many_seeds_of_the_headline() {
        try_seeds(chosen_seeds(), try_headline, "many_seeds_of_the_headline");
    }
}
