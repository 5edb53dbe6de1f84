//! The intended differences, as `tests/scripts/compare/accepted.txt` lists them.

use crate::Result;

#[derive(Default)]
pub struct Accepted {
    entries: Vec<Entry>,
}

struct Entry {
    case: String,
    difference: String,
    is_used: bool,
}

impl Accepted {
    /// Parses paragraphs that each have a reason in a comment, and then cases with their indented
    /// differences. Cases that follow each other share those.
    pub fn parse(text: &str) -> Result<Self> {
        let mut entries = Vec::new();
        for paragraph in text.split("\n\n").map(str::trim).filter(|text| !text.is_empty()) {
            if !paragraph.starts_with("# ") {
                return Err(format!("an accepted difference lacks its reason:\n{paragraph}").into());
            }

            let lines: Vec<&str> =
                paragraph.lines().filter(|line| !line.starts_with('#')).collect();
            for group in lines.chunk_by(|line, next| !is_difference(line) || is_difference(next)) {
                let (differences, cases): (Vec<&str>, Vec<&str>) =
                    group.iter().partition(|line| is_difference(line));
                if cases.is_empty() || differences.is_empty() {
                    return Err(format!("expected a case and its differences:\n{paragraph}").into());
                }
                for case in cases {
                    entries.extend(differences.iter().map(|difference| Entry {
                        case: case.to_owned(),
                        difference: difference.trim().to_owned(),
                        is_used: false,
                    }));
                }
            }
        }
        Ok(Self { entries })
    }

    /// Forgets the entries of the cases that do not run.
    pub fn retain_cases(&mut self, runs: impl Fn(&str) -> bool) {
        self.entries.retain(|entry| runs(&entry.case));
    }

    /// Returns true if a difference is accepted, and notes that it has occurred.
    pub fn accept(&mut self, case: &str, difference: &str) -> bool {
        let found = self
            .entries
            .iter_mut()
            .find(|entry| entry.case == case && entry.difference == difference);
        let Some(entry) = found else { return false };
        entry.is_used = true;
        true
    }

    /// Returns the differences that should have occurred, but have not.
    pub fn unused(&self) -> Vec<String> {
        self.entries
            .iter()
            .filter(|entry| !entry.is_used)
            .map(|entry| format!("{}\n  {}", entry.case, entry.difference))
            .collect()
    }
}

fn is_difference(line: &str) -> bool {
    line.starts_with(' ')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_listed_difference_of_the_listed_case_is_accepted() {
        let text = "# Why.\n$ up\n$ down\n  + exit 0\n$ status\n  + key /new\n";
        let mut accepted = Accepted::parse(text).unwrap();

        assert!(accepted.accept("$ up", "+ exit 0"));
        assert!(!accepted.accept("$ up", "+ exit 1"));
        assert!(!accepted.accept("$ auto", "+ exit 0"));
        assert!(!accepted.accept("$ up", "+ key /new"));
        assert!(accepted.accept("$ status", "+ key /new"));
        assert_eq!(accepted.unused(), ["$ down\n  + exit 0"]);
    }

    #[test]
    fn every_accepted_difference_names_a_case() {
        let cases = crate::case::load_all().unwrap();
        let accepted =
            Accepted::parse(include_str!("../../tests/scripts/compare/accepted.txt")).unwrap();
        for entry in accepted.entries {
            assert!(cases.iter().any(|case| case.line == entry.case), "{}", entry.case);
        }
    }

    #[test]
    fn a_difference_needs_a_reason_and_a_case() {
        for text in ["$ up\n  + exit 0", "# Why.\n  + exit 0", "# Why.\n$ up"] {
            assert!(Accepted::parse(text).is_err(), "{text}");
        }
    }
}
