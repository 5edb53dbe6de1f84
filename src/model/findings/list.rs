//! The one list of what is wrong with a cluster. The interface, `status`, the metrics and the
//! notifications all read it, so that they agree.

use std::cmp::Reverse;

use serde_json::{Value, json};

use super::{Finding, FindingGroup, FindingKind, Level, Notice, NoticeKind, Rank, group_findings};
use crate::util::sort::Sort;

/// The problems of a cluster, the worst first.
pub(crate) struct ProblemList<'a>(Vec<ListedProblem<'a>>);

/// One line of the list.
pub(crate) enum ListedProblem<'a> {
    Findings(FindingGroup<'a>),
    Notice(Notice),
}

impl<'a> ProblemList<'a> {
    pub fn new(findings: &'a [Finding], certificates: &'a [Notice], notices: Vec<Notice>) -> Self {
        // A failure says why a droplet is unfinished, so it comes before that finding.
        let (failures, notices): (Vec<Notice>, Vec<Notice>) =
            notices.into_iter().partition(|notice| matches!(notice.kind, NoticeKind::Failure(_)));

        let mut problems = Vec::new();
        problems.extend(failures.into_iter().map(ListedProblem::Notice));
        problems.extend(group_findings(findings).into_iter().map(ListedProblem::Findings));
        problems.extend(certificates.iter().cloned().map(ListedProblem::Notice));
        problems.extend(notices.into_iter().map(ListedProblem::Notice));
        problems.stable_sort_by_key(|problem| Reverse(problem.level()));
        Self(problems)
    }

    pub fn iter(&self) -> impl Iterator<Item = &ListedProblem<'a>> {
        self.0.iter()
    }

    pub fn findings(&self) -> impl Iterator<Item = &Finding> {
        self.iter().flat_map(ListedProblem::findings).copied()
    }

    pub fn has_error(&self) -> bool {
        self.iter().any(|problem| problem.level() == Level::Error)
    }

    /// Counts the warnings and errors. As in the JSON, each droplet of a line counts.
    pub fn count(&self) -> usize {
        let serious = self.iter().filter(|problem| problem.level() >= Level::Warning);
        serious.map(|problem| problem.findings().len().max(1)).sum()
    }

    /// Returns the documents of `status`. `complete` adds flags to the commands in a text.
    pub fn to_json(&self, complete: impl Fn(&str) -> String) -> Vec<Value> {
        let mut documents = Vec::new();
        for problem in self.iter() {
            match problem {
                ListedProblem::Findings(group) => {
                    for finding in group.findings() {
                        let mut document = json!(finding);
                        document["text"] = complete(&finding.text()).into();
                        documents.push(document);
                    }
                }
                ListedProblem::Notice(notice) => documents.push(json!({
                    "level": notice.level,
                    "text": complete(&notice.text()),
                    "droplet": notice.droplet,
                    "is_wasted": false,
                    "monthly": null,
                })),
            }
        }
        documents
    }
}

impl ListedProblem<'_> {
    pub fn level(&self) -> Level {
        match self {
            Self::Findings(group) => group.level(),
            Self::Notice(notice) => notice.level,
        }
    }

    pub fn rank(&self) -> Rank {
        let mut kinds = self.findings().iter().map(|finding| &finding.kind);
        if kinds.any(|kind| matches!(kind, FindingKind::ServerErrors { .. })) {
            return Rank::Harm;
        }
        Rank::of_problem(self.level())
    }

    pub fn text(&self) -> String {
        match self {
            Self::Findings(group) => group.text(),
            Self::Notice(notice) => notice.text(),
        }
    }

    /// Says what is wrong, without the advice.
    pub fn what(&self) -> String {
        match self {
            Self::Findings(group) => group.what(),
            Self::Notice(notice) => notice.what.clone(),
        }
    }

    /// Like [`Self::text`], without repeating a cause that stands right above it.
    pub fn text_below(&self, cause: &str) -> String {
        match self {
            Self::Notice(notice) => notice.text_below(cause),
            Self::Findings(_) => self.text(),
        }
    }

    pub fn findings(&self) -> &[&Finding] {
        match self {
            Self::Findings(group) => group.findings(),
            Self::Notice(_) => &[],
        }
    }
}
