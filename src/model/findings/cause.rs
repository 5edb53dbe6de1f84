//! Gives the problems the words of the assessment, in place of advice of their own.

use super::text::after_release;
use super::{Finding, FindingKind, Level, Notice, NoticeKind};
use crate::model::policy::{Assessment, LikelyCause};

impl Finding {
    /// Returns true for errors that are blamed on a release.
    pub(crate) fn suspects_release(&self) -> bool {
        matches!(self.kind, FindingKind::ServerErrors { released: Some(_), .. })
    }
}

impl Notice {
    /// A cause is only a note, because the harm that it explains has a level of its own.
    pub fn of_cause(cause: &LikelyCause) -> Self {
        Self {
            kind: NoticeKind::LikelyCause(cause.kind),
            level: Level::Info,
            droplet: if let [only] = cause.suspects[..] { Some(only) } else { None },
            findings: Vec::new(),
            what: cause.statement(),
            consequence: String::new(),
            solution: cause.step.clone(),
        }
    }

    /// Adds the cause to the finding about errors, or else as a note.
    pub fn explain_all(notices: &mut Vec<Self>, assessment: &Assessment) {
        for notice in notices.iter_mut() {
            notice.explain_by(assessment);
        }
        if let Some(cause) = &assessment.cause
            && !notices.iter().any(Self::is_about_errors)
        {
            notices.push(Self::of_cause(cause));
        }
    }

    /// Rewords a finding that the assessment knows more about. Its level stays.
    pub fn explain_by(&mut self, assessment: &Assessment) {
        if assessment.are_errors_unanswered
            && let Some(FindingKind::ServerErrors { percent, released }) = self.finding_kind()
        {
            let after = after_release(released.as_deref());
            self.what = format!("{percent:.1}% of all requests are unanswered or fail{after}");
            self.kind = NoticeKind::Unanswered;
        }

        let Some(cause) = &assessment.cause else { return };
        if self.is_about_errors() {
            self.kind = NoticeKind::Explained;
            self.consequence = format!("{}.", cause.statement());
            self.solution.clone_from(&cause.step);
        } else if self.is_about_checks() && cause.explains_checks {
            if let Some(FindingKind::MassFailure(failure)) = self.finding_kind() {
                self.what = failure.describe_count();
            }
            self.kind = NoticeKind::Explained;
            "The check probably waits as long as the requests do."
                .clone_into(&mut self.consequence);
            self.solution.clear();
        }
    }

    pub fn is_about_checks(&self) -> bool {
        matches!(self.finding_kind(), Some(FindingKind::MassFailure(_) | FindingKind::Unhealthy))
    }
}
