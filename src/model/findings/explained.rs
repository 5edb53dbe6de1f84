//! Turns findings into notices. If the likely cause explains a finding, the notice gives the cause
//! in place of the finding's usual advice.

use super::CauseKind;
use super::text::after_release;
use super::{Finding, FindingGroup, FindingKind, Level, LikelyCause, Notice, NoticeKind};
use crate::model::cluster::{Advice, ServingChange, advise};

/// What is known about the findings beyond their own fields.
#[derive(Debug, Clone, Default)]
pub(super) struct Insight {
    pub cause: Option<LikelyCause>,
    /// Whether most of the present errors are requests that got no response.
    pub are_errors_unanswered: bool,
    /// Whether added droplets only hide errors that go on.
    pub are_errors_diluted: bool,
    /// See [`super::ProblemList::change_after_harm`].
    pub change: Option<ServingChange>,
}

pub(super) fn describe_missing_sample(change: &ServingChange) -> String {
    format!("No sample {} has arrived yet", change.describe_result())
}

impl Finding {
    /// Returns true for errors that are blamed on a release.
    pub(crate) fn suspects_release(&self) -> bool {
        matches!(self.kind, FindingKind::ServerErrors { released: Some(_), .. })
    }
}

impl Notice {
    /// Returns a cause as a mere note, because the harm that it explains has its own level.
    pub fn of_cause(cause: &LikelyCause) -> Self {
        let droplet = if let [only] = cause.suspects[..] { Some(only) } else { None };
        Self::new(NoticeKind::LikelyCause(cause.kind), Level::Info, cause.statement())
            .on(droplet)
            .with_solution(cause.step.clone())
    }
}

impl Insight {
    pub fn describe(&self, group: &FindingGroup<'_>) -> Notice {
        match &group.first().kind {
            FindingKind::ServerErrors { percent, released } => {
                self.describe_errors(group, *percent, released.as_deref())
            }
            FindingKind::MassFailure(failure) => {
                self.describe_checks(group, failure.describe_count().into())
            }
            FindingKind::Unhealthy => self.describe_checks(group, group.what()),
            _ => group.plain_notice(),
        }
    }

    fn describe_errors(
        &self,
        group: &FindingGroup<'_>,
        percent: f64,
        released: Option<&str>,
    ) -> Notice {
        let after = after_release(released);
        let what = match (&self.change, self.are_errors_unanswered) {
            (None, false) => group.what(),
            (None, true) => advise!("{percent:.1}% of all requests are unanswered or fail{after}"),
            (Some(change), are_unanswered) => {
                let errors = if are_unanswered {
                    "requests were unanswered or failed"
                } else {
                    "responses were server errors"
                };
                let time = change.describe_time();
                let comma = if after.is_empty() { "" } else { "," };
                advise!("{percent:.1}% of all {errors} {time}{comma}{after}")
            }
        };

        // Errors that are blamed on a release name its version and its rollback themselves.
        if released.is_none()
            && let Some(cause) = &self.cause
        {
            return group
                .notice(NoticeKind::Explained, what)
                .with_consequence(format!("{}.", cause.statement()))
                .with_solution(cause.step.clone());
        }
        let is_reworded = self.are_errors_unanswered || self.change.is_some();
        let kind = if is_reworded { NoticeKind::RewordedErrors } else { NoticeKind::Finding };
        let notice = group.notice(kind, what).with_solution(group.solution());
        match &self.change {
            Some(change) => {
                notice.with_consequence(format!("{}.", describe_missing_sample(change)))
            }
            None => notice.with_consequence(group.consequence()),
        }
    }

    fn describe_checks(&self, group: &FindingGroup<'_>, what: Advice) -> Notice {
        let Some(cause) = self.cause.as_ref().filter(|cause| cause.explains_checks) else {
            return group.plain_notice();
        };
        let notice = group.notice(NoticeKind::Explained, what);
        if cause.kind == CauseKind::Stopped {
            return notice.with_solution(group.describe_check());
        }
        notice.with_consequence("The check probably waits as long as the requests do.")
    }
}

impl FindingGroup<'_> {
    fn notice(&self, kind: NoticeKind, what: Advice) -> Notice {
        Notice {
            droplet: self.only_droplet(),
            findings: self.findings().iter().copied().cloned().collect(),
            ..Notice::new(kind, self.level(), what)
        }
    }

    fn plain_notice(&self) -> Notice {
        self.notice(NoticeKind::Finding, self.what())
            .with_consequence(self.consequence())
            .with_solution(self.solution())
    }
}
