//! Finds the status of a request in JSON by its value, because people name that field in many ways.
//! The names only decide between several numbers that could be a status.

use reqwest::StatusCode;
use serde_json::{Map, Value};

use super::{Request, find_status};
use crate::model::log_summary::LineKind;

/// A status in these fields is that of a failed call, which the request may have survived.
const ERROR_KEYS: [&str; 3] = ["err", "error", "exception"];

/// The more of these a name contains, the more likely its field is the status.
const STATUS_WORDS: [&str; 4] = ["status", "code", "resp", "http"];

/// Names that fit a status, although a message can use them for any number.
const RESULT_NAMES: [&str; 4] = ["answer", "outcome", "reply", "result"];

/// Parts of names whose numbers are amounts, which can equal a status by chance.
const AMOUNT_WORDS: [&str; 10] =
    ["byte", "size", "len", "time", "dur", "laten", "elapsed", "took", "count", "limit"];
const OTHER_ENDINGS: [&str; 3] = ["id", "ms", "port"];

/// A number that could be the status.
struct Candidate {
    status: u16,
    /// How many of `STATUS_WORDS` its name contains.
    hints: usize,
    /// Whether its name is a word that says nothing about a status, unlike an abbreviation such as `rc`.
    is_guess: bool,
}

/// Looks for the status of a record that has a method and a target. Returns `None` if the JSON is invalid.
pub(super) fn add_status(request: &mut Request, json: &str, has_error: bool) -> Option<()> {
    // Building the document is slow, so it is the last resort.
    if !has_error && let Some(status) = find_status(json) {
        request.status = Some(status);
        return Some(());
    }
    let mut fields: Map<String, Value> = serde_json::from_str(json).ok()?;
    if has_error {
        remove_errors(&mut fields);
        request.status = find_status(&serde_json::to_string(&fields).ok()?);
        if request.status.is_some() {
            return Some(());
        }
    }

    let has_text = request.kind == LineKind::Message;
    let mut candidates = Vec::new();
    collect_candidates(&fields, &mut candidates);
    if has_text {
        // A message can have any number, such as that of the items that were loaded.
        candidates.retain(|candidate| candidate.hints > 0);
    }

    let best = choose(&candidates);
    request.status = best.map(|best| best.status);
    if !has_text && !candidates.is_empty() && best.is_none_or(|best| best.is_guess) {
        request.kind = LineKind::Guessed;
    }
    request.may_be_report = true;
    Some(())
}

fn remove_errors(fields: &mut Map<String, Value>) {
    fields.retain(|key, _| !ERROR_KEYS.contains(&key.as_str()));
    fields.values_mut().filter_map(Value::as_object_mut).for_each(remove_errors);
}

fn collect_candidates(fields: &Map<String, Value>, candidates: &mut Vec<Candidate>) {
    for (name, value) in fields {
        let number = match value {
            Value::Number(number) => number.as_u64().and_then(|it| it.try_into().ok()),
            Value::String(text) => text.parse().ok(),
            Value::Object(inner) if !is_from_visitor(name) => {
                collect_candidates(inner, candidates);
                None
            }
            _ => None,
        };
        candidates.extend(number.and_then(|number| Candidate::of(name, number)));
    }
}

/// Recognises an object in which visitors can put any name and any number.
pub(super) fn is_from_visitor(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    ["header", "query", "param", "body"].iter().any(|word| name.contains(word))
}

/// Returns the status with the best name, unless another one has an equally good name.
fn choose(candidates: &[Candidate]) -> Option<&Candidate> {
    let best = candidates.iter().max_by_key(|candidate| candidate.hints)?;
    let has_rival = candidates.iter().any(|it| it.hints == best.hints && it.status != best.status);
    (!has_rival).then_some(best)
}

impl Candidate {
    fn of(name: &str, status: u16) -> Option<Self> {
        let name = name.to_ascii_lowercase();
        if AMOUNT_WORDS.iter().any(|word| name.contains(word))
            || OTHER_ENDINGS.iter().any(|ending| name.ends_with(ending))
        {
            return None;
        }

        let hints = STATUS_WORDS.iter().filter(|word| name.contains(**word)).count();
        let is_plausible = match status {
            // Envoy logs 0 for a request without a response, but an `exit_code` of 0 means success.
            0 => hints >= 2,
            // Only nginx uses this one, for a client that has given up.
            499 => true,
            100..600 => hints > 0 || is_standard(status),
            _ => false,
        };
        let is_guess = hints == 0 && name.len() > 2 && !RESULT_NAMES.contains(&name.as_str());
        is_plausible.then_some(Self { status, hints, is_guess })
    }
}

fn is_standard(status: u16) -> bool {
    StatusCode::from_u16(status).is_ok_and(|code| code.canonical_reason().is_some())
}
