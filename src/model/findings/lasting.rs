//! The words of findings for alerts and the log, which may be read an hour later. By then,
//! `deploy NAME` could release a version that was rejected or superseded, and a plain `rollback`
//! could remove a good one. So these texts point to `status`, which names the current command.

use super::{Finding, FindingGroup, FindingKind, Notice, NoticeKind, ReleaseFinding};
use crate::model::cluster::Problem;

const SEE_STATUS: &str = "run `dropscale status` to see what to do";

impl FindingGroup<'_> {
    /// Like [`Self::text`], with advice that stays harmless.
    pub(crate) fn lasting_text(&self) -> String {
        let finding = self.first();
        if let FindingKind::Release(ReleaseFinding::Blocked(blockage)) = &finding.kind
            && blockage.command.is_some()
        {
            return format!("{}: {}", self.what(), blockage.lasting_way_out());
        }
        if finding.has_expiring_advice() {
            return format!("{}: {SEE_STATUS}", self.what());
        }
        self.text()
    }
}

impl Finding {
    /// Like [`Self::text`], with advice that stays harmless.
    pub(crate) fn lasting_text(&self) -> String {
        FindingGroup(vec![self]).lasting_text()
    }

    fn has_expiring_advice(&self) -> bool {
        match &self.kind {
            // These findings only have a `command` if it is still safe to run later.
            FindingKind::ServerErrors { released: Some(_), .. }
            | FindingKind::Release(
                ReleaseFinding::ClonesFail { .. }
                | ReleaseFinding::BaseServesRejected { command: Some(_), .. },
            ) => self.command.is_none(),
            FindingKind::BaseNotReplaced => self.command.is_some(),
            FindingKind::Outdated
            | FindingKind::Problem(Problem::NotReleased { .. })
            | FindingKind::Release(
                ReleaseFinding::NotServed { .. } | ReleaseFinding::VersionLost { .. },
            ) => true,
            _ => false,
        }
    }
}

impl Notice {
    /// Like [`Self::text`], with advice that stays harmless.
    pub fn lasting_text(&self) -> String {
        if let Some(group) = self.group() {
            return group.lasting_text();
        }
        let names_rollback = self.kind == NoticeKind::Unanswered
            && self.findings.iter().any(Finding::has_expiring_advice);
        if self.kind == NoticeKind::UntriedSnapshot || names_rollback {
            return format!("{}: {SEE_STATUS}", self.what);
        }
        self.text()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_current_text_names_a_command_that_could_do_harm_later() {
        let version = || "v2".to_owned();
        let command = || "dropscale deploy v2".to_owned();
        let base = "base".to_owned();
        let of_releases = [
            ReleaseFinding::NotServed { version: version(), command: command() },
            ReleaseFinding::VersionLost {
                version: version(),
                command: command(),
                configured: None,
            },
            ReleaseFinding::ClonesFail { version: version(), command: "dropscale deploy" },
            ReleaseFinding::BaseServesRejected {
                base,
                version: version(),
                command: Some(command()),
            },
        ];
        let errors = FindingKind::ServerErrors { percent: 9.0, released: Some(version()) };

        let kinds = of_releases.map(FindingKind::Release);
        for kind in kinds.into_iter().chain([errors, FindingKind::Outdated]) {
            let finding = Finding::for_cluster(kind);
            assert!(finding.text().contains("`dropscale "), "{finding:?}");
            let lasting = finding.lasting_text();
            let commands: Vec<&str> = lasting.split('`').skip(1).step_by(2).collect();
            assert_eq!(commands, ["dropscale status"], "{lasting}");
        }
    }
}
