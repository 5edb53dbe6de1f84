//! Reads the cases in `tests/scripts/compare`. Each is a line: `GIVEN; GIVEN $ STEP $ STEP`.

use std::collections::BTreeMap;
use std::path::Path;

use crate::situation::Situation;
use crate::step::Step;
use crate::{Result, text};

const FILES: [&str; 8] = [
    "clusters.txt",
    "commands.txt",
    "configurations.txt",
    "keys.txt",
    "service.txt",
    "terminal.txt",
    "traces.txt",
    "versions.txt",
];

pub struct Case {
    /// Its file and line number.
    pub place: String,
    /// Its text, which is also its name.
    pub line: String,
    pub situation: Situation,
    pub steps: Vec<Step>,
}

impl Case {
    fn parse(place: &str, line: &str, named: &NamedSituations) -> Result<Self> {
        let padded = format!(" {line}");
        let (givens, steps) = padded.split_once(" $ ").ok_or("a case needs `$ STEP`")?;

        let mut situation = Situation::default();
        named.apply("always", &mut situation)?;
        named.apply(givens, &mut situation)?;
        situation.scenario()?;

        let steps = steps.split(" $ ").map(Step::parse).collect::<Result<_>>()?;
        Ok(Self { place: place.to_owned(), line: line.to_owned(), situation, steps })
    }

    pub fn matches(&self, filter: &str) -> bool {
        self.line.contains(filter) || self.place.contains(filter)
    }
}

pub fn load_all() -> Result<Vec<Case>> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts/compare");
    let named = NamedSituations::parse(&text::read(&folder.join("situations.txt"))?)?;

    let mut cases = Vec::new();
    for file in FILES {
        for (number, line) in entries(&text::read(&folder.join(file))?) {
            let place = format!("{file}:{number}");
            let case = Case::parse(&place, line, &named);
            cases.push(case.map_err(|error| format!("{place}: {error}"))?);
        }
    }
    Ok(cases)
}

/// Returns the lines that are neither empty nor comments, with their numbers.
fn entries(text: &str) -> impl Iterator<Item = (usize, &str)> {
    (1..).zip(text.lines()).filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
}

/// The givens that each name stands for.
struct NamedSituations(BTreeMap<String, Vec<String>>);

impl NamedSituations {
    /// Parses lines such as `busy: GIVEN; GIVEN`. A name can have several, and use earlier names.
    fn parse(text: &str) -> Result<Self> {
        let mut named = Self(BTreeMap::new());
        for (number, line) in entries(text) {
            let Some((name, givens)) = line.split_once(": ") else {
                return Err(format!("situations.txt:{number}: expected `NAME: GIVEN`").into());
            };
            let givens = named.expand(givens);
            named.0.entry(name.to_owned()).or_default().extend(givens);
        }
        Ok(named)
    }

    fn expand(&self, givens: &str) -> Vec<String> {
        let givens = givens.split("; ").map(str::trim).filter(|given| !given.is_empty());
        givens
            .flat_map(|given| self.0.get(given).cloned().unwrap_or_else(|| vec![given.to_owned()]))
            .collect()
    }

    fn apply(&self, givens: &str, situation: &mut Situation) -> Result<()> {
        for given in self.expand(givens) {
            situation.add(&given).map_err(|error| format!("{given}: {error}"))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    #[test]
    fn every_case_is_valid_and_unique() {
        let mut lines = BTreeSet::new();
        for case in super::load_all().unwrap() {
            assert!(lines.insert(case.line), "{} repeats a case", case.place);
        }
    }
}
