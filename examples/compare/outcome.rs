//! What a binary has done in a case, and the differences between two such runs.

use std::collections::BTreeSet;
use std::fmt;

use serde_json::{Deserializer, Value};

use crate::situation::Situation;

pub struct Outcome {
    pub steps: Vec<StepOutcome>,
    /// What the account contains in the end, and what the receivers have got.
    pub account: BTreeSet<String>,
}

#[derive(Default)]
pub struct StepOutcome {
    /// The exit code, the signal, the HTTP status, or "running".
    pub result: String,
    /// The paths of all JSON keys, such as `/plan/clones/*/name`, or the metrics and their labels.
    pub keys: BTreeSet<String>,
    /// The values and phrases that the case asks for, and the number of questions.
    pub details: BTreeSet<String>,
    /// What it said to people. That may change, so it is only shown.
    pub messages: String,
}

impl Outcome {
    /// Returns lines with `-` for what only this outcome has, and with `+` for what only `new` has.
    pub fn differences(&self, new: &Self) -> Vec<String> {
        let mut lines = Vec::new();
        for (number, (old, new)) in (1..).zip(self.steps.iter().zip(&new.steps)) {
            let label = if number == 1 { String::new() } else { format!("step {number}: ") };
            lines.extend(signed(&old.facts_beside(new), &new.facts_beside(old), &label));
        }
        lines.extend(signed(&self.account, &new.account, ""));
        lines
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for step in self.steps.iter().filter(|step| !step.result.is_empty()) {
            for line in step.messages.lines() {
                writeln!(f, "  > {}", line.replace(char::is_control, "?"))?;
            }
            writeln!(f, "  {}, {} keys", step.result, step.keys.len())?;
            for detail in &step.details {
                writeln!(f, "  {detail}")?;
            }
        }
        self.account.iter().try_for_each(|fact| writeln!(f, "  {fact}"))
    }
}

impl StepOutcome {
    pub fn with_result(result: String) -> Self {
        Self { result, ..Self::default() }
    }

    pub fn read(result: String, stdout: &str, stderr: &str, situation: &Situation) -> Self {
        let mut outcome = Self { result, messages: stderr.to_owned(), ..Self::default() };

        // Some commands print one document in each line, and others none.
        let documents = Deserializer::from_str(stdout).into_iter::<Value>();
        for document in documents.map_while(std::result::Result::ok) {
            collect_keys(&document, "", &mut outcome.keys);
            for pointer in &situation.pointers {
                if let Some(value) = document.pointer(pointer) {
                    outcome.details.insert(format!("{pointer} = {value}"));
                }
            }
        }

        for phrase in &situation.phrases {
            let count = stdout.matches(phrase).count() + stderr.matches(phrase).count();
            outcome.details.insert(format!("count of {phrase:?} = {count}"));
        }
        outcome
    }

    /// Adds keys such as `/dropscale_up` and `/dropscale_up/cluster` for a page of metrics.
    pub fn collect_metric_names(&mut self, page: &str) {
        for sample in page.lines().filter(|line| !line.starts_with('#')) {
            let Some((name, rest)) = sample.split_once(['{', ' ']) else { continue };
            self.keys.insert(format!("/{name}"));
            for (label, _) in rest.split("\",").filter_map(|pair| pair.split_once("=\"")) {
                self.keys.insert(format!("/{name}/{label}"));
            }
        }
    }

    /// Returns what is compared with another outcome, without what follows from other differences:
    /// another result has other keys, and a missing object lacks all of its keys.
    fn facts_beside(&self, other: &Self) -> BTreeSet<String> {
        let mut facts = self.details.clone();
        facts.insert(self.result.clone());
        if self.result != other.result || self.details != other.details {
            return facts;
        }

        for key in &self.keys {
            let parent = key.rsplit_once('/').map_or("", |(parent, _)| parent);
            if parent.is_empty() || other.keys.contains(parent) {
                facts.insert(format!("key {key}"));
            }
        }
        facts
    }
}

fn signed(old: &BTreeSet<String>, new: &BTreeSet<String>, label: &str) -> Vec<String> {
    let removed = old.difference(new).map(|fact| format!("- {label}{fact}"));
    let added = new.difference(old).map(|fact| format!("+ {label}{fact}"));
    removed.chain(added).collect()
}

fn collect_keys(value: &Value, path: &str, keys: &mut BTreeSet<String>) {
    let children: Vec<(&str, &Value)> = match value {
        Value::Object(fields) => fields.iter().map(|(key, child)| (key.as_str(), child)).collect(),
        Value::Array(items) => items.iter().map(|item| ("*", item)).collect(),
        _ => return,
    };
    for (key, child) in children {
        let path = format!("{path}/{key}");
        collect_keys(child, &path, keys);
        keys.insert(path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(result: &str, document: &str) -> Outcome {
        let step = StepOutcome::read(result.to_owned(), document, "", &Situation::default());
        Outcome { steps: vec![step], account: BTreeSet::new() }
    }

    #[test]
    fn metrics_are_compared_by_their_names_and_labels() {
        let mut step = StepOutcome::default();
        step.collect_metric_names("# HELP up Text\nup 1\ncpu{cluster=\"a,b\",id=\"7\"} 0.5\n");
        assert_eq!(Vec::from_iter(step.keys), ["/cpu", "/cpu/cluster", "/cpu/id", "/up"]);
    }

    #[test]
    fn only_the_cause_of_a_difference_is_listed() {
        let old = outcome("exit 0", r#"{"plan": {"count": 1}, "clones": [{"name": "a"}]}"#);
        let renamed = outcome("exit 0", r#"{"clones": [{"id": 1}]}"#);
        let failed = outcome("exit 2", r#"{"error": "no"}"#);

        assert_eq!(old.differences(&old), [""; 0]);
        assert_eq!(
            old.differences(&renamed),
            ["- key /clones/*/name", "- key /plan", "+ key /clones/*/id"]
        );
        assert_eq!(old.differences(&failed), ["- exit 0", "+ exit 2"]);
    }
}
