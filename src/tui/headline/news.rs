//! All that is wrong with the cluster on the screen: its problems, and what only this interface knows.
//! The headline tells the worst, and Why lists them all.

use std::cmp::Reverse;
use std::mem;
use std::time::Duration;

use ratatui::text::Line;

use super::Viewpoint;
use crate::config::keymap::KeyAction;
use crate::control::scaling::{Kind, Outcome};
use crate::control::worker::ClusterState;
use crate::model::cluster::{Advice, DropletId, ReleaseState, advise, elapsed};
use crate::model::findings::{CauseKind, FindingKind, Level, Notice, NoticeKind};
use crate::model::policy::LoadSource;
use crate::tui::format::clock;
use crate::tui::status::repeats_failure;
use crate::tui::tab::Tab;
use crate::tui::view::Context;
use crate::tui::widgets::live::{PresentAnomaly, present_anomalies};
use crate::tui::widgets::{PendingRelease, has_just_ended};

/// How long a failed operation stays visible.
const SHOW_FAILURE: Duration = Duration::from_secs(600);

pub struct News {
    pub level: Level,
    pub(super) subject: Subject,
    pub(super) droplets: Vec<DropletId>,
    pub(super) what: Advice,
    /// `what` without its evidence.
    pub(super) brief: Advice,
    pub(super) solution: Advice,
    /// The whole line, with what to do.
    pub message: Advice,
    pub(super) is_reason: bool,
    /// What this adds to an earlier entry about the harm, if it is about the harm too.
    sequel: Option<Advice>,
}

/// How a piece of news relates to what else is on the screen.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Subject {
    /// The errors that visitors get, or their likely cause.
    Harm,
    /// What autoscaling has tried against them.
    Trial,
    /// Droplets that are missing from the load balancer, which can explain harm.
    Outage,
    /// Failing checks, which the likely cause explains.
    ExplainedChecks,
    /// A machine that does not add what is due, which the second row names.
    Overdue,
    Rejection,
    Anomaly,
    Other,
}

impl News {
    /// Returns all news, the worst first. The harm, its cause and the response to it are one entry.
    pub fn all(context: &Context) -> Vec<Self> {
        let mut news = Vec::from_iter(Self::of_rejection(context));
        news.extend(Self::of_last_failure(context));

        let mut problems = context.problems();
        if context.has_errors() {
            problems = problems.without_error_share();
        }
        for problem in problems.iter() {
            if repeats_failure(problem, context.cluster)
                || is_being_resumed(problem, context.cluster)
            {
                continue;
            }
            let next = Self::of_problem(problem, context);
            match (news.iter_mut().find(|it| it.sequel.is_some()), &next.sequel) {
                (Some(harm), Some(sequel)) => {
                    harm.message = mem::take(&mut harm.message).then_sentence(sequel.clone());
                }
                _ => news.push(next),
            }
        }
        for PresentAnomaly { level, text, droplets } in present_anomalies(context) {
            news.push(Self {
                droplets,
                ..Self::plain(level, Subject::Anomaly, text.clone(), text)
            });
        }
        news.sort_by_key(|news| Reverse(news.level));
        news
    }

    /// Returns the warnings that neither a harm nor the open page tells.
    pub(super) fn beside_harm(viewpoint: Viewpoint<'_>) -> Vec<Self> {
        let has_harm = viewpoint.context.harm().is_some();
        let is_told = |news: &Self| match news.subject {
            Subject::Harm | Subject::Trial | Subject::ExplainedChecks => has_harm,
            Subject::Overdue => true,
            Subject::Anomaly => viewpoint.tab == Tab::Live,
            Subject::Rejection => viewpoint.tab == Tab::Release,
            Subject::Outage | Subject::Other => false,
        };
        let mut news = Self::all(viewpoint.context);
        news.retain(|news| news.level >= Level::Warning && !is_told(news));
        news
    }

    /// Returns true for a rejection whose rollback has ended. It says nothing about the health.
    pub(super) fn is_past_rejection(&self) -> bool {
        self.subject == Subject::Rejection && self.level < Level::Error
    }

    /// Returns the symbol and a text of this news, with its keys highlighted. `target_of` returns the
    /// droplet on which a key acts without a selection.
    pub fn line(
        &self,
        text: &Advice,
        context: &Context,
        target_of: impl Fn(KeyAction) -> Option<DropletId>,
    ) -> Line<'static> {
        let symbol = context.theme().mark(self.level);
        // The names of programs are shown as they are.
        if self.subject == Subject::Anomaly {
            return vec![symbol, text.plain().into()].into();
        }
        context.highlight(vec![symbol, context.advise_within_reach(text, target_of).into()])
    }

    fn plain(level: Level, subject: Subject, brief: String, what: impl Into<Advice>) -> Self {
        let what = what.into();
        let message = what.clone();
        let solution = Advice::default();
        Self {
            level,
            subject,
            droplets: Vec::new(),
            what,
            brief: brief.into(),
            solution,
            message,
            is_reason: false,
            sequel: None,
        }
    }

    fn of_problem(problem: &Notice, context: &Context) -> Self {
        let mut what = problem.what.clone();
        let mut brief = problem.brief();
        // In a cluster, a droplet that is off is an outage first, and a cost second.
        if let [only] = &problem.findings[..]
            && only.kind == FindingKind::Off
            && context.cluster.group.is_none()
        {
            brief = format!("{} is off", only.name).into();
            what = advise!("{}, and gets no requests", brief);
        }

        if let [only] = &problem.findings[..]
            && only.kind == FindingKind::Detached
        {
            brief = format!("{} is not behind the load balancer", only.name).into();
        }

        // A slow host is worth a warning before the visitors notice it.
        let mut level = problem.level;
        if problem.kind == NoticeKind::LikelyCause(CauseKind::Steal)
            && context.harm().is_none()
            && let Some(cause) = context.cause()
        {
            level = Level::Warning;
            brief = cause.brief.clone().into();
        }

        let droplets = droplets_of(problem, context);
        let mut solution = problem.solution.clone();
        let mut message = problem.message();
        // The advice for several droplets starts with the first.
        if droplets.first().is_some_and(|id| context.is_worked_on(*id)) {
            solution = Advice::default();
            message = if problem.kind == NoticeKind::Explained {
                advise!("{}. {}", problem.what, problem.consequence)
            } else {
                problem.text_without_advice()
            };
        }

        let subject = subject_of(problem);
        let sequel = match subject {
            Subject::Harm | Subject::ExplainedChecks => Some(message.clone()),
            _ => problem.sequel.clone().map(Advice::from),
        };
        Self {
            level,
            subject,
            sequel,
            droplets,
            what,
            brief,
            solution,
            message,
            is_reason: problem.is_reason,
        }
    }

    /// The reason stays after the rollback, which can end between two refreshes.
    fn of_rejection(context: &Context) -> Option<Self> {
        let observation = context.cluster.observation()?;
        let record = observation.release_record()?;
        let is_running = observation.releasing.is_some();
        let is_news = is_running || has_just_ended(observation, context);
        let is_rejected = observation.release.as_ref()?.state == ReleaseState::Rejected;
        if !is_news || !is_rejected || PendingRelease::find(context).is_some() {
            return None;
        }

        let why = observation.failure_reason(&record)?;
        let version = observation.version_name(&record.version);
        let brief = format!("{version} was {}", observation.caveats(&record).fate());
        let what = format!("{brief}: {why}");
        let level = if is_running { Level::Error } else { Level::Warning };
        Some(Self::plain(level, Subject::Rejection, brief, what))
    }

    fn of_last_failure(context: &Context) -> Option<Self> {
        let operation = context.cluster.operation.as_deref()?;
        let Some(Outcome::Failed(text)) = &operation.outcome else { return None };
        let ended_at = operation.ended_at.filter(|at| elapsed(*at, context.now) < SHOW_FAILURE)?;
        // A stuck droplet is among the problems, with the same cause.
        if has_left_stuck_droplet(context.cluster) {
            return None;
        }

        let when = clock(ended_at, &context.options.zone);
        let brief = format!("{} failed at {when}", operation.kind.words().activity);
        let what = advise!("{brief}: {}", text);
        Some(Self::plain(Level::Error, Subject::Other, brief, what))
    }
}

fn droplets_of(problem: &Notice, context: &Context) -> Vec<DropletId> {
    if let Some(id) = problem.droplet {
        return vec![id];
    }
    if subject_of(problem) == Subject::Harm {
        return context.cause().map_or_default(|cause| cause.suspects.clone());
    }
    problem.findings.iter().filter_map(|finding| finding.droplet).collect()
}

/// Returns true for unfinished work that the running operation has just taken up again.
fn is_being_resumed(problem: &Notice, cluster: &ClusterState) -> bool {
    let is_unfinished = matches!(
        problem.finding_kind(),
        Some(FindingKind::PartlyCreated | FindingKind::PartlyRemoved)
    );
    is_unfinished && cluster.running().is_some_and(|operation| operation.kind == Kind::Recover)
}

fn has_left_stuck_droplet(cluster: &ClusterState) -> bool {
    let (Some(operation), Some(observation)) = (&cluster.operation, cluster.observation()) else {
        return false;
    };
    let stuck = observation.set_aside();
    operation.droplets().any(|id| stuck.iter().any(|member| member.droplet.id == id))
}

fn subject_of(problem: &Notice) -> Subject {
    if problem.is_about_errors() || problem.is_cause() {
        return Subject::Harm;
    }
    match problem.kind {
        NoticeKind::Trial | NoticeKind::Diagnosis(LoadSource::Shared) => return Subject::Trial,
        NoticeKind::Overdue => return Subject::Overdue,
        NoticeKind::Explained => return Subject::ExplainedChecks,
        NoticeKind::ErroredBalancer => return Subject::Outage,
        _ => {}
    }
    match problem.finding_kind() {
        Some(
            FindingKind::MassFailure(_)
            | FindingKind::Unhealthy
            | FindingKind::Off
            | FindingKind::DetachedTogether,
        ) => Subject::Outage,
        _ => Subject::Other,
    }
}
