//! Gives the problems the words of the likely cause, in place of advice of their own.

use super::{Finding, FindingKind, Level, Notice, NoticeKind};
use crate::model::policy::LikelyCause;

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
    pub fn explain_all(notices: &mut Vec<Self>, cause: &LikelyCause) {
        for notice in notices.iter_mut() {
            notice.explain_by(cause);
        }
        if !notices.iter().any(Self::is_about_errors) {
            notices.push(Self::of_cause(cause));
        }
    }

    /// Rewords a finding that this cause explains. Its level stays.
    pub fn explain_by(&mut self, cause: &LikelyCause) {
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
