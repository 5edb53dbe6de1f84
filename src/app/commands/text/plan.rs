//! A plan. On a terminal, it is laid out to be read at a glance: what changes, the price, the time,
//! and then the warnings.

use super::finding_line;
use crate::app::program::console::{Ink, Style, safe};
use crate::control::scaling::Plan;
use crate::model::cluster::short_list;
use crate::model::findings::Level;

/// More names than this would hide the rest of their sentence.
const MAX_NAMES: usize = 6;

pub fn plan(plan: &Plan, style: Style) -> String {
    let mut text = String::new();
    if style.width.is_some() {
        // The remarks after the first paragraph are for logs, and are repeated if they matter.
        let effect = plan.text.split("\n\n").next().unwrap_or_default();
        let new_names: Vec<&str> = plan.new_names().iter().map(String::as_str).collect();
        for line in without_repetition(&shorten_names(effect, &new_names)) {
            text += &plan_line(&safe(&line, style), style);
        }
    } else {
        text.extend(plan.text.lines().map(|line| safe(line, style) + "\n"));
    }

    for warning in &plan.warnings {
        text += &finding_line(Level::Warning, warning, style);
    }
    text
}

/// Sets the price and the time off from the other lines of a plan.
pub fn plan_line(line: &str, style: Style) -> String {
    match line.split_once(": ") {
        Some((label @ ("Price" | "Time"), value)) if style.width.is_some() => {
            style.wrap_after(&style.paint(Ink::Strong, &format!("  {label:7}")), value) + "\n"
        }
        _ => style.wrap(line) + "\n",
    }
}

/// Shortens a long list of these names in a text.
pub fn shorten_names(text: &str, names: &[&str]) -> String {
    if names.len() <= MAX_NAMES {
        return text.to_owned();
    }
    text.replace(&names.join(", "), &short_list(names, |name| *name))
}

/// Says only once what happens alike to several droplets, each of which has a line.
fn without_repetition(text: &str) -> Vec<String> {
    let lines: Vec<(&str, Option<&str>)> = text
        .lines()
        .map(|line| {
            line.split_once(". It ").map_or((line, None), |(start, rest)| (start, Some(rest)))
        })
        .collect();

    let mut result = Vec::new();
    for alike in lines.chunk_by(|left, right| left.1.is_some() && left.1 == right.1) {
        match alike {
            [(line, None)] => result.push((*line).to_owned()),
            [(start, Some(rest))] => result.push(format!("{start}. It {rest}")),
            _ => {
                result.extend(alike.iter().map(|(start, _)| format!("{start}.")));
                result.extend(alike[0].1.map(|rest| format!("Each {rest}")));
            }
        }
    }
    result
}
