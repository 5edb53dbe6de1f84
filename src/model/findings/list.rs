//! The one list of what is wrong with a cluster. The interface, `status`, the metrics and the
//! notifications all read it, so that they agree.

use std::cmp::Reverse;

use serde_json::{Value, json};

use super::{Finding, Level, Notice, NoticeKind};
use crate::model::policy::Assessment;
use crate::util::sort::Sort;

/// The problems of a cluster, the worst first.
pub(crate) struct ProblemList(Vec<Notice>);

impl ProblemList {
    pub fn new(findings: &[Finding], certificates: &[Notice], notices: Vec<Notice>) -> Self {
        // A failure says why a droplet is unfinished, so it comes before that finding.
        let (mut problems, others): (Vec<Notice>, Vec<Notice>) =
            notices.into_iter().partition(|notice| matches!(notice.kind, NoticeKind::Failure(_)));

        problems.extend(Notice::of_findings(findings));
        problems.extend_from_slice(certificates);
        problems.extend(others);
        problems.stable_sort_by_key(|problem| Reverse(problem.level));
        Self(problems)
    }

    pub fn explain_by(&mut self, assessment: &Assessment) {
        Notice::explain_all(&mut self.0, assessment);
    }

    pub fn iter(&self) -> impl Iterator<Item = &Notice> {
        self.0.iter()
    }

    pub fn findings(&self) -> impl Iterator<Item = &Finding> {
        self.iter().flat_map(|problem| &problem.findings)
    }

    pub fn has_error(&self) -> bool {
        self.iter().any(|problem| problem.level == Level::Error)
    }

    /// Counts the warnings and errors. As in the JSON, each droplet of a line counts.
    pub fn count(&self) -> usize {
        let serious = self.iter().filter(|problem| problem.level >= Level::Warning);
        serious.map(|problem| problem.findings.len().max(1)).sum()
    }

    /// Returns the documents of `status`. `complete` adds flags to the commands in a text.
    pub fn to_json(&self, complete: impl Fn(&str) -> String) -> Vec<Value> {
        let mut documents = Vec::new();
        for problem in self.iter() {
            for finding in &problem.findings {
                let mut document = json!(finding);
                let text = if problem.kind == NoticeKind::Finding {
                    finding.text()
                } else {
                    problem.text()
                };
                document["text"] = complete(&text).into();
                documents.push(document);
            }
            if problem.findings.is_empty() {
                documents.push(json!({
                    "level": problem.level,
                    "text": complete(&problem.text()),
                    "droplet": problem.droplet,
                    "is_wasted": false,
                    "monthly": null,
                }));
            }
        }
        documents
    }
}
