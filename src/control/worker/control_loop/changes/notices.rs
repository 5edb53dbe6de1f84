//! Reports each notice once, and the end of a diagnosed problem.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::origins;
use crate::control::worker::control_loop::event::{EventKind, NewEvent};
use crate::control::worker::controller::evaluation::Evaluation;
use crate::model::cluster::{DropletId, elapsed};
use crate::model::findings::{Level, Notice, NoticeKind};
use crate::model::policy::{Harm, LoadSource};

/// A notice counts as ended once it has been absent for this many metric steps, so that a value
/// that hovers near a limit is not reported again and again.
const CALM_STEPS: u32 = 5;

#[derive(Debug, Default)]
pub struct ReportedNotices {
    by_subject: BTreeMap<(NoticeKind, Option<DropletId>), Reported>,
}

#[derive(Debug)]
struct Reported {
    /// The highest level that the notice has had so far.
    level: Level,
    seen_at: Timestamp,
    /// The name of the notice's droplet. It is stored because the droplet may have left the cluster
    /// by the time the notice ends.
    name: Option<String>,
}

impl ReportedNotices {
    pub fn compare(&mut self, evaluation: &Evaluation) -> Vec<NewEvent> {
        let now = evaluation.observation.at;
        let mut events = Vec::new();
        // Skip notices with findings, which `compare_findings` reports, and the likely cause, which
        // is added below. An overdue scale-up gets no event, because it only matters while it
        // lasts.
        let is_reported = |it: &&Notice| {
            it.findings.is_empty() && !it.is_cause() && it.kind != NoticeKind::Overdue
        };
        let mut notices: Vec<Notice> =
            evaluation.problems.iter().filter(is_reported).cloned().collect();
        if let Some(cause) = evaluation.cause()
            && cause.kind.is_worth_an_event()
        {
            // Report a serious cause as a warning. The log omits informational findings, but it has
            // to say why requests fail.
            let is_serious = evaluation.assessment.harm.is_none_or(Harm::is_severe);
            let level = if is_serious { Level::Warning } else { Level::Info };
            notices.push(Notice { level, ..Notice::of_cause(cause) });
        }
        for notice in notices {
            // An unknown cause is not reported, because it only lasts until the real one is clear.
            if notice.kind == NoticeKind::Diagnosis(LoadSource::Unknown) {
                continue;
            }
            let subject = (notice.kind, notice.droplet);
            let level_before = self.by_subject.get(&subject).map(|reported| reported.level);
            if level_before.is_none_or(|level| level < notice.level) {
                let operation = origins::of_notice(&notice, &evaluation.observation);
                events.push(NewEvent::of_problem(&notice).part_of(operation));
            }
            let level = level_before.unwrap_or(notice.level).max(notice.level);
            let droplet = notice.droplet.and_then(|id| evaluation.observation.droplet(id));
            let name = droplet.map(|droplet| droplet.name.clone());
            self.by_subject.insert(subject, Reported { level, seen_at: now, name });
        }

        events.extend(self.find_ended(evaluation).into_iter().map(NewEvent::from));
        events
    }

    fn find_ended(&mut self, evaluation: &Evaluation) -> Vec<EventKind> {
        let Evaluation { observation, policy, diagnosis, .. } = evaluation;
        let mut events = Vec::new();
        self.by_subject.retain(|&(kind, droplet), reported| {
            if elapsed(reported.seen_at, observation.at) < policy.metrics_step * CALM_STEPS {
                return true;
            }
            let NoticeKind::Diagnosis(cause) = kind else { return false };
            // A notice does not end while metrics are missing. A notice about a cause that all
            // droplets share also stays while visitors still get errors or slow responses.
            if !diagnosis.is_measured() || (cause == LoadSource::Shared && diagnosis.has_harm()) {
                return true;
            }

            let is_deleted = droplet.is_some_and(|id| observation.member(id).is_none());
            if reported.level >= Level::Warning && !is_deleted {
                let text = describe_end(cause, reported.name.as_deref());
                events.push(EventKind::FindingResolved { droplet, text: text.into() });
            }
            false
        });
        events
    }
}

fn describe_end(cause: LoadSource, droplet: Option<&str>) -> String {
    match (cause, droplet) {
        (LoadSource::OneDroplet, Some(name)) => format!("{name} no longer stands out"),
        (LoadSource::UnevenWork, _) => "the droplets share the work again".to_owned(),
        _ => "autoscaling follows the load again".to_owned(),
    }
}
