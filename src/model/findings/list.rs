//! The one list of what is wrong with a cluster. It is built once for each evaluation, when the likely
//! cause is known. The interface, `status`, `doctor`, the events, the metrics and the notifications only
//! filter and render it, so that they agree.

use std::cmp::Reverse;

use serde_json::{Value, json};

use super::explained::Insight;
use super::text::after_release;
use super::{
    Finding, FindingKind, Level, LikelyCause, LoadText, Notice, NoticeKind, group_findings,
};
use crate::model::cluster::{Advice, ServingChange, advise};
use crate::model::policy::evidence::diagnosis::Basis;
use crate::model::policy::{Assessment, Decision, Evidence, LoadDiagnosis};

/// The problems of a cluster, the worst first.
#[derive(Debug, Clone, Default)]
pub struct ProblemList {
    problems: Vec<Notice>,
    insight: Insight,
}

/// The results of an evaluation from which the list of problems is built.
pub(crate) struct ProblemSources<'a> {
    pub evidence: Evidence<'a>,
    pub diagnosis: &'a LoadDiagnosis,
    pub decision: &'a Decision,
    pub assessment: &'a Assessment,
    pub findings: &'a [Finding],
    pub cause: Option<LikelyCause>,
    pub change: Option<ServingChange>,
    /// The warning about a machine that claims to scale, but does not.
    pub overdue: Option<Notice>,
}

impl ProblemList {
    pub(crate) fn new(sources: ProblemSources<'_>) -> Self {
        let ProblemSources { evidence, diagnosis, decision, cause, mut change, .. } = sources;
        let Evidence { observation, spec, policy, .. } = evidence;
        // While the droplet that is blamed gets requests, a change of the others ends nothing.
        let is_attached = |id| observation.member(id).is_some_and(|member| member.attached);
        if let Some(cause) = &cause
            && cause.kind.is_of_broken_droplets()
            && cause.suspects.iter().copied().any(is_attached)
        {
            change = None;
        }
        let load = LoadText {
            diagnosis,
            decision,
            cause: cause.as_ref().map(|it| it.kind),
            is_harm_past: change.is_some(),
        };

        let mut notices = Notice::of_failures(observation, decision, &spec.timing);
        notices.extend(sources.overdue);
        notices.extend(load.notices());
        for notice in Notice::of_setup(observation, policy) {
            let is_reason = notice.kind == NoticeKind::ErroredBalancer
                && load.is_reason(Basis::ErroredBalancer);
            notices.push(Notice { is_reason, ..notice });
        }

        let Assessment { are_errors_unanswered, are_errors_diluted, .. } = *sources.assessment;
        let insight = Insight { cause, are_errors_unanswered, are_errors_diluted, change };
        Self::assemble(sources.findings, notices, insight)
    }

    /// Returns the list for droplets that are not evaluated, such as a group that is only watched.
    pub(crate) fn without_evaluation(findings: &[Finding], notices: Vec<Notice>) -> Self {
        Self::assemble(findings, notices, Insight::default())
    }

    fn assemble<'a>(
        findings: impl IntoIterator<Item = &'a Finding>,
        notices: Vec<Notice>,
        insight: Insight,
    ) -> Self {
        let mut list = Self { problems: notices, insight };
        list.problems.extend(list.describe(findings));

        // The notice about errors has the cause already.
        if let Some(cause) = list.cause()
            && !list.iter().any(Notice::is_about_errors)
        {
            list.problems.push(Notice::of_cause(cause));
        }
        list.problems.sort_by_key(position);
        list
    }

    /// Adds the problems of certificates, which are read apart from the control loop.
    pub(crate) fn with_certificates(mut self, certificates: &[Notice]) -> Self {
        self.problems.extend_from_slice(certificates);
        self.problems.sort_by_key(position);
        self
    }

    pub(crate) fn without(mut self, kind: NoticeKind) -> Self {
        self.problems.retain(|problem| problem.kind != kind);
        self
    }

    /// Returns the list with only the findings that `is_kept` accepts, grouped again.
    pub(crate) fn with_only(&self, is_kept: impl Fn(&Finding) -> bool) -> Self {
        self.with_findings(self.findings().filter(|finding| is_kept(finding)))
    }

    /// Returns the list with other findings in place of its own.
    pub(crate) fn with_findings<'a>(
        &self,
        findings: impl IntoIterator<Item = &'a Finding>,
    ) -> Self {
        let others = self.iter().filter(|it| it.findings.is_empty() && !it.is_cause());
        Self::assemble(findings, others.cloned().collect(), self.insight.clone())
    }

    /// Returns the list for a screen whose headline has the share of requests that fail.
    pub(crate) fn without_error_share(mut self) -> Self {
        let failures = match &self.insight.change {
            Some(change) => format!("Requests failed {}", change.describe_time()),
            None => "Requests fail".to_owned(),
        };
        for problem in &mut self.problems {
            if let Some(FindingKind::ServerErrors { released, .. }) = problem.finding_kind() {
                let after = after_release(released.as_deref());
                let comma =
                    if self.insight.change.is_some() && !after.is_empty() { "," } else { "" };
                problem.what = advise!("{failures}{comma}{after}");
                // Without a cause, the consequence would only say again that requests fail.
                if problem.kind != NoticeKind::Explained {
                    problem.kind = NoticeKind::Explained;
                    problem.consequence = Advice::default();
                }
            } else if let Some(sequel) = &problem.sequel {
                problem.what = failures.clone().into();
                problem.consequence = sequel.into();
            }
        }
        self
    }

    /// Describes findings in the words of this list, with one notice for all droplets that have the
    /// same one.
    pub(crate) fn describe<'a>(
        &self,
        findings: impl IntoIterator<Item = &'a Finding>,
    ) -> Vec<Notice> {
        group_findings(findings).iter().map(|group| self.insight.describe(group)).collect()
    }

    pub(crate) fn cause(&self) -> Option<&LikelyCause> {
        self.insight.cause.as_ref()
    }

    /// Returns the change of the droplets that may have ended the errors or the slow responses of the
    /// newest sample. If there is one, every output tells of them in the past tense.
    pub(crate) fn change_after_harm(&self) -> Option<&ServingChange> {
        self.insight.change.as_ref()
    }

    pub(crate) fn are_errors_unanswered(&self) -> bool {
        self.insight.are_errors_unanswered
    }

    pub(crate) fn are_errors_diluted(&self) -> bool {
        self.insight.are_errors_diluted
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Notice> + Clone {
        self.problems.iter()
    }

    pub fn findings(&self) -> impl Iterator<Item = &Finding> {
        self.iter().flat_map(|problem| &problem.findings)
    }

    pub(crate) fn has_error(&self) -> bool {
        self.iter().any(|problem| problem.level == Level::Error)
    }

    /// Counts warnings and errors. As in the JSON, one about several droplets counts for each.
    pub fn count(&self) -> usize {
        let serious = self.iter().filter(|problem| problem.level >= Level::Warning);
        serious.map(|problem| problem.findings.len().max(1)).sum()
    }

    /// Returns the documents of `status`. `complete` adds flags to the commands in a text.
    pub(crate) fn to_json(&self, complete: impl Fn(&Advice) -> String) -> Vec<Value> {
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

fn position(problem: &Notice) -> (Reverse<Level>, u8) {
    let within_level = match problem.kind {
        // A failure says why a droplet is unfinished, so it comes before that finding.
        NoticeKind::Failure(_) => 0,
        _ if !problem.findings.is_empty() => 1,
        NoticeKind::Certificate => 2,
        _ => 3,
    };
    (Reverse(problem.level), within_level)
}
