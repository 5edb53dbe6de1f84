//! Shows a survey for `init` and `doctor`: as a checklist, as sentences, and as JSON.

use std::collections::BTreeSet;
use std::fmt::Write;

use serde_json::{Value, json};

use crate::app::program::console::{Console, Style, safe};
use crate::control::doctor::Survey;
use crate::model::cluster::advise;
use crate::model::survey::{Finding, SurveyReport, Topic};
use crate::util::ink::Ink;
use crate::util::text::wrap_prose;

const LABEL_WIDTH: usize = 14;
/// The columns before a row's text: the margin, the symbol and the label.
const INDENT: usize = 4 + LABEL_WIDTH;

/// Lists the findings and notes, then the topics that passed, and then what was not checked.
pub fn checklist(report: &SurveyReport, style: Style) -> String {
    let mut list = Checklist { text: String::new(), style };

    let topics: BTreeSet<Topic> = report.findings.iter().map(|finding| finding.topic).collect();
    for &topic in &topics {
        let findings: Vec<&Finding> =
            report.findings.iter().filter(|finding| finding.topic == topic).collect();
        list.add_findings(topic, &findings);
    }
    for note in &report.notes {
        list.add_row("!", Ink::Warning, note.topic.label(), &note.evidence);
        list.add_detail(&note.consequence);
        list.add_detail(&note.linked_remedy().plain());
    }
    for (topic, seen) in &report.passed {
        list.add_row("✓", Ink::Good, topic.label(), seen);
    }
    for gap in &report.gaps {
        for topic in &gap.topics {
            let extent = if topics.contains(topic) { "checked in part" } else { "not checked" };
            list.add_row("?", Ink::Faint, topic.label(), &format!("{extent}: {}", gap.reason));
        }
        list.add_detail(&format!("{}.", gap.remedy.plain()));
    }
    list.text
}

struct Checklist {
    text: String,
    style: Style,
}

impl Checklist {
    /// Adds a row for each finding, with a shared consequence and remedy shown only once.
    fn add_findings(&mut self, topic: Topic, findings: &[&Finding]) {
        let kinds = findings.chunk_by(|previous, next| {
            previous.consequence == next.consequence && previous.remedy == next.remedy
        });

        // Only the first row has the topic's label.
        let mut label = topic.label();
        for kind in kinds {
            for finding in kind {
                self.add_row("✗", Ink::Bad, label, &finding.evidence);
                label = "";
            }
            self.add_detail(&kind[0].consequence);
            self.add_detail(&format!("{}.", kind[0].remedy.plain()));
        }
    }

    fn add_row(&mut self, symbol: &str, ink: Ink, label: &str, text: &str) {
        let symbol = self.style.paint(ink, symbol);
        let label = self.style.paint(Ink::Strong, &format!("{label:LABEL_WIDTH$}"));
        let text = self.wrap(text).join(&format!("\n{:INDENT$}", ""));
        let _ = writeln!(self.text, "  {symbol} {label}{text}");
    }

    fn add_detail(&mut self, text: &str) {
        for line in self.wrap(text) {
            let _ = writeln!(self.text, "{:INDENT$}{}", "", self.style.paint(Ink::Faint, &line));
        }
    }

    fn wrap(&self, text: &str) -> Vec<String> {
        let text = safe(text, self.style);
        match self.style.width {
            Some(width) => wrap_prose(&text, width.saturating_sub(INDENT)),
            None => vec![text],
        }
    }
}

/// Prints a line to standard error for each finding, note and gap.
pub fn print_lines(survey: &Survey, console: Console) {
    let name = &survey.droplet.name;
    for finding in &survey.report.findings {
        console.warn(&safe(&describe(finding, name), console.style));
    }
    print_notes(survey, console);
    for gap in &survey.report.gaps {
        console.note(&safe(
            &advise!("note: {}. {}", gap.describe(name), gap.remedy).plain(),
            console.style,
        ));
    }
}

pub fn print_notes(survey: &Survey, console: Console) {
    for note in &survey.report.notes {
        let text = format!("note: {}", describe(note, &survey.droplet.name));
        console.note(&safe(&text, console.style));
    }
}

fn describe(finding: &Finding, droplet: &str) -> String {
    advise!("{droplet}: {}. {} {}", finding.evidence, finding.consequence, finding.linked_remedy())
        .plain()
}

fn with_links(findings: &[Finding]) -> Vec<Value> {
    let mut documents = Vec::new();
    for finding in findings {
        let mut document = json!(finding);
        document["link"] = finding.topic.link().into();
        documents.push(document);
    }
    documents
}

pub fn document(survey: &Survey) -> Value {
    json!({
        "droplet": survey.droplet.name,
        "findings": with_links(&survey.report.findings),
        "not_checked": survey.report.gaps,
        "passed": survey.report.passed,
        "notes": with_links(&survey.report.notes),
    })
}
