//! The words of findings for alerts and the log, which may be read an hour later. By then,
//! `deploy NAME` could release a version that was rejected or superseded, and a plain `rollback`
//! could remove a good one. So these texts point to `status`, which names the current command.

use super::{Finding, FindingGroup, FindingKind, Notice, NoticeKind, ReleaseFinding};
use crate::model::cluster::{Advice, Problem, advise};
use crate::util::advice::dropscale;

fn see_status(what: &Advice) -> Advice {
    advise!("{}: run {} to see what to do", what, dropscale("status"))
}

impl FindingGroup<'_> {
    /// Like [`Self::text`], with advice that stays harmless.
    pub(crate) fn lasting_text(&self) -> Advice {
        let finding = self.first();
        if let FindingKind::Release(ReleaseFinding::Blocked(blockage)) = &finding.kind
            && blockage.command.is_some()
        {
            return advise!("{}: {}", self.what(), blockage.lasting_way_out());
        }
        if finding.has_expiring_advice() {
            return see_status(&self.what());
        }
        self.text()
    }
}

impl Finding {
    /// Like [`Self::text`], with advice that stays harmless.
    pub(crate) fn lasting_text(&self) -> Advice {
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
    pub fn lasting_text(&self) -> Advice {
        if let Some(group) = self.group() {
            return group.lasting_text();
        }
        let names_rollback = self.kind == NoticeKind::RewordedErrors
            && self.findings.iter().any(Finding::has_expiring_advice);
        if self.kind == NoticeKind::UntriedSnapshot || names_rollback {
            return see_status(&self.what);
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
        let command = || dropscale("deploy v2");
        let base = "base".to_owned();
        let of_releases = [
            ReleaseFinding::NotServed { version: version(), command: command() },
            ReleaseFinding::VersionLost {
                version: version(),
                command: command(),
                configured: None,
            },
            ReleaseFinding::ClonesFail {
                version: version(),
                can_roll_back: false,
                is_built_elsewhere: false,
            },
            ReleaseFinding::BaseServesRejected {
                base,
                version: version(),
                command: Some(command()),
                is_built_elsewhere: false,
            },
        ];
        let errors = FindingKind::ServerErrors { percent: 9.0, released: Some(version()) };

        let kinds = of_releases.map(FindingKind::Release);
        let findings = kinds.into_iter().chain([errors]).map(Finding::for_cluster);
        let outdated =
            Finding { command: Some(command()), ..Finding::for_cluster(FindingKind::Outdated) };
        for finding in findings.chain([outdated]) {
            assert!(finding.text().plain().contains("`dropscale "), "{finding:?}");
            let lasting = finding.lasting_text().plain();
            let commands: Vec<&str> = lasting.split('`').skip(1).step_by(2).collect();
            assert_eq!(commands, ["dropscale status"], "{lasting:?}");
        }
    }
}
