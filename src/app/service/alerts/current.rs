//! Finds the events that are going on in a cluster, whether or not they were reported.

use std::collections::{BTreeMap, HashSet};

use super::{AlertKey, CANNOT_SCALE, FAILING_CHECKS, MISSING_METRICS, NO_HELP, SERVER_ERRORS};
use crate::config::AlertEvent;
use crate::control::next::{BlockReason, Next};
use crate::control::worker::{ClusterState, ConnectionState, Evaluation};
use crate::io::cloud::CloudErrorKind;
use crate::model::cluster::{
    FailureRecord, Observation, Problem, ReleaseKind, ReleaseState, Verdict, Work, elapsed,
};
use crate::model::findings::{
    Finding, FindingKey, FindingKind, Level, LikelyCause, Notice, NoticeKind, ProblemList,
    ReleaseFinding, STATUS_PAGE, suspect_version,
};
use crate::model::policy::{
    Decision, ErrorLevel, Reason, Refusal, ScalingAction, are_errors_high_twice,
};
use crate::model::release::{remark_on_share, remark_on_times};

const SEE_HISTORY: &str = "On the machine that scales, `dropscale history` shows the details";

const AFTER_PROBE: &str =
    "The errors began during a test of the learned limit, which autoscaling has ended";

#[derive(Default)]
pub(super) struct CurrentAlert {
    pub text: String,
    /// It follows the text, but is no part of the message about the end.
    pub cause: Option<LikelyCause>,
    /// Whether its cause is known to have lasted, so that it is reported at once.
    pub has_lasted: bool,
}

/// What the cluster's state does not show.
#[derive(Clone, Copy)]
pub(super) struct Known<'a> {
    /// The number of the last release, or 0 if there was none.
    pub release: Option<u32>,
    pub metrics_outage: Option<&'a Problem>,
    pub has_unread_lasted: bool,
    /// Whether server errors were reported in the last hour.
    pub had_errors: bool,
}

#[derive(Default)]
pub(super) struct CurrentAlerts {
    alerts: BTreeMap<AlertKey, CurrentAlert>,
}

impl CurrentAlerts {
    pub fn find(
        cluster: &ClusterState,
        problems: &ProblemList,
        known: Known<'_>,
    ) -> BTreeMap<AlertKey, CurrentAlert> {
        let mut alerts = Self::default();
        match &cluster.connection {
            ConnectionState::Starting => {}
            ConnectionState::Failing { error, kind, .. } => {
                let is_refused = matches!(
                    kind,
                    CloudErrorKind::InvalidToken | CloudErrorKind::MissingScope { .. }
                );
                let event =
                    if is_refused { AlertEvent::TokenRefused } else { AlertEvent::CannotScale };
                alerts.add(event, None, format!("cannot read the cluster. {error}"));
            }
            ConnectionState::Live => alerts.add_evaluation(cluster, problems, known),
        }

        for problem in problems.iter() {
            if problem.kind == NoticeKind::Certificate {
                alerts.append(AlertEvent::CertificateExpiring, &problem.text());
            }
        }
        alerts.alerts
    }

    /// The first text for an event and its subject takes precedence.
    fn add(&mut self, event: AlertEvent, subject: Option<u64>, text: String) {
        let key = AlertKey { subject, ..AlertKey::of(event) };
        self.alerts.entry(key).or_insert(CurrentAlert { text, cause: None, has_lasted: false });
    }

    fn add_with_cause(&mut self, key: AlertKey, text: String, cause: Option<&LikelyCause>) {
        self.alerts.entry(key).or_insert(CurrentAlert {
            text,
            cause: cause.cloned(),
            has_lasted: false,
        });
    }

    /// Adds one of several independent causes of an event.
    fn append(&mut self, event: AlertEvent, cause: &str) {
        let text = &mut self.alerts.entry(AlertKey::of(event)).or_default().text;
        if !text.is_empty() {
            text.push_str("; ");
        }
        text.push_str(cause);
    }

    fn add_evaluation(&mut self, cluster: &ClusterState, problems: &ProblemList, known: Known<'_>) {
        if let Some(evaluation) = &cluster.evaluation {
            self.add_diagnosis(evaluation, problems);
        }
        if let Some(problem) = problems.iter().find(|it| it.kind == NoticeKind::ErroredBalancer) {
            self.add(AlertEvent::TrafficLost, None, problem.text());
        }
        let (explained, others): (Vec<&Notice>, Vec<&Notice>) =
            problems.iter().partition(|problem| problem.kind == NoticeKind::Explained);
        for problem in explained {
            // Droplets that fail their check in turns have one problem, and not one each.
            let key = if problem.is_about_errors() { SERVER_ERRORS } else { FAILING_CHECKS };
            self.add_with_cause(key, problem.what.clone(), cluster.cause());
        }
        if let Some(problem) = others.iter().find(|it| it.kind == NoticeKind::Unanswered) {
            self.add(AlertEvent::ServerErrors, None, problem.lasting_text());
        }
        for finding in others.into_iter().flat_map(|problem| &problem.findings) {
            if is_mistake(finding) {
                self.append(AlertEvent::CannotScale, &finding.lasting_text());
            } else if !may_pass(finding, cluster) && !may_be_reboot(finding, cluster) {
                self.add_finding(finding);
            }
        }
        if known.had_errors {
            self.add_returning_errors(cluster, problems);
        }
        if let Some(observation) = &cluster.observation {
            self.add_verdict(observation, known.release);
        }
        for problem in problems.iter() {
            self.add_failure(problem, cluster);
        }

        if let Some(decision) = &cluster.decision {
            self.add_decision(decision, cluster, known);
        }
        if known.has_unread_lasted
            && let Some(text) = known.metrics_outage.map(describe_outage)
        {
            let alert = self.alerts.entry(MISSING_METRICS);
            alert.or_insert(CurrentAlert { text, cause: None, has_lasted: true });
        }
    }

    /// Errors that return are reported after two samples instead of three.
    fn add_returning_errors(&mut self, cluster: &ClusterState, problems: &ProblemList) {
        let Some(observation) = &cluster.observation else { return };
        let level = ErrorLevel::of(observation, &cluster.spec.timing, &cluster.policy);
        let ErrorLevel::High { percent } = level else { return };
        if !are_errors_high_twice(observation, &cluster.spec.timing, &cluster.policy) {
            return;
        }
        // After a release, the next sample brings a finding that names it and the way back.
        if suspect_version(observation).is_some() {
            return;
        }

        let finding = Finding::for_cluster(FindingKind::ServerErrors { percent, released: None });
        for problem in problems.describe([&finding]) {
            let text =
                if problem.kind == NoticeKind::Explained { problem.what } else { problem.text() };
            self.add_with_cause(SERVER_ERRORS, text, problems.cause());
        }
    }

    /// Adds work that fails or hangs, also if no change is due.
    fn add_failure(&mut self, notice: &Notice, cluster: &ClusterState) {
        let text = notice.lasting_text();
        if notice.kind == NoticeKind::OverdueCreation {
            self.add_notice(notice.kind, text, false);
            return;
        }

        let Some(observation) = &cluster.observation else { return };
        if notice.kind == NoticeKind::Unconfirmed && !observation.backoffs.is_empty() {
            let text = format!("{}, and the previous clone has failed. {SEE_HISTORY}", notice.what);
            self.add_notice(NoticeKind::Failure(Work::Addition), text, false);
            return;
        }

        let NoticeKind::Failure(work) = notice.kind else { return };
        let Some(record) = observation.last_failure(work) else { return };
        if record.refuses_token() {
            self.add(AlertEvent::TokenRefused, None, text);
        } else if is_lasting(&record, cluster) && work == Work::Release {
            let key = AlertKey::of(AlertEvent::ReleaseProblem);
            self.alerts.insert(key, CurrentAlert { text, cause: None, has_lasted: true });
        } else if is_lasting(&record, cluster) {
            self.add_notice(notice.kind, text, true);
        }
    }

    fn add_notice(&mut self, kind: NoticeKind, text: String, has_lasted: bool) {
        let key = AlertKey { notice: Some(kind), ..AlertKey::of(AlertEvent::CannotScale) };
        self.alerts.insert(key, CurrentAlert { text, cause: None, has_lasted });
    }

    /// A diagnosis is sent as the event that it explains. It says more than the finding would.
    fn add_diagnosis(&mut self, evaluation: &Evaluation, problems: &ProblemList) {
        let Evaluation { diagnosis, decision, .. } = evaluation;
        if let Some(errors) = problems.iter().find(|problem| problem.is_about_errors())
            && diagnosis.has_probe_failed()
        {
            let text = format!("{}. {AFTER_PROBE}", errors.lasting_text());
            self.add(AlertEvent::ServerErrors, None, text);
        }

        let is_in_vain = decision.is_addition_in_vain() && !diagnosis.is_trying(decision);
        if !is_in_vain && !diagnosis.has_failed_trial() {
            return;
        }
        let mut warnings =
            problems.iter().filter(|it| it.is_about_load() && it.level >= Level::Warning);
        let of_trial = warnings.clone().find(|it| it.kind == NoticeKind::Trial);
        let Some(problem) = of_trial.or_else(|| warnings.next()) else { return };

        match problems.cause() {
            Some(cause) if problem.solution.is_empty() => {
                self.add_with_cause(NO_HELP, problem.what.clone(), Some(cause));
            }
            None if problem.solution.is_empty() && diagnosis.has_harm() => {
                let text =
                    format!("{}. See what fails with `dropscale logs --summary`", problem.what);
                self.add_with_cause(NO_HELP, text, None);
            }
            _ => self.add_with_cause(NO_HELP, problem.text(), None),
        }
    }

    fn add_finding(&mut self, finding: &Finding) {
        let droplet = finding.droplet.map(|id| id.0);
        let (event, subject) = match &finding.kind {
            FindingKind::ServerErrors { .. } => (AlertEvent::ServerErrors, None),
            FindingKind::DiskFull { .. } => (AlertEvent::DiskFull, droplet),
            FindingKind::NotDrained(_) => (AlertEvent::CannotScale, droplet),
            FindingKind::Release(_) => (AlertEvent::ReleaseProblem, None),
            FindingKind::DetachedTogether
            | FindingKind::MassFailure(_)
            | FindingKind::Off
            | FindingKind::NeverActive
            | FindingKind::FailsCheck
            | FindingKind::Unhealthy => (AlertEvent::DropletFailing, droplet),
            _ => return,
        };
        self.add(event, subject, finding.lasting_text());
    }

    /// Adds the verdict about a release that is in progress, or that another machine has judged and
    /// ended between two refreshes.
    fn add_verdict(&mut self, observation: &Observation, known_release: Option<u32>) {
        let Some(release) = &observation.release else { return };
        let is_new = known_release.is_some_and(|known| release.number > known);
        if observation.releasing.is_none() && !is_new {
            return;
        }
        let Some(record) = observation.release_record() else { return };
        if record.kind == ReleaseKind::Repair {
            return;
        }

        let number = Some(record.id.into());
        let in_use = observation.image_label(release.in_use.image);
        let caveats = observation.caveats(&record);
        let why = match &record.verdict {
            Some(verdict) => format!(" ({}){}", verdict.reason_with(caveats), caveats.remarks()),
            None => String::new(),
        };

        match release.state {
            ReleaseState::Trial => {}
            ReleaseState::Accepted => {
                let is_unchecked = matches!(record.verdict, Some(Verdict::NotChecked(_)));
                let result = if is_unchecked { "is not checked" } else { "works" };
                let remark = remark_on_times(observation);
                let text = format!("{in_use} {result} and replaces the other clones{why}{remark}");
                self.add(AlertEvent::ReleaseAccepted, number, text);
            }
            ReleaseState::Rejected if observation.renewal().is_some() => {
                let text = format!("the renewal has stopped, and {in_use} stays in use{why}");
                self.add(AlertEvent::ReleaseRejected, number, text);
            }
            ReleaseState::Rejected => {
                let rejected = observation.version_name(&release.other);
                let doubt = remark_on_share(&record, observation);
                let is_served =
                    observation.serving().any(|member| observation.runs_rejected(member));
                let state = if observation.releasing.is_some() {
                    format!("{rejected} is being rolled back to {in_use}")
                } else if is_served {
                    format!("{in_use} is in use again, but not every droplet runs it")
                } else {
                    format!("{rejected} was rolled back, and {in_use} is in use again")
                };
                let text = format!("{state}{why}{doubt}");
                self.add(AlertEvent::ReleaseRejected, number, text);
            }
        }
    }

    fn add_decision(&mut self, decision: &Decision, cluster: &ClusterState, known: Known<'_>) {
        let lacks_data = matches!(decision.reason, Reason::Unknown { .. } | Reason::NoneServing);
        let is_explained = is_balancer_errored(cluster)
            || (known.metrics_outage.is_none() && self.alerts.contains_key(&NO_HELP));
        if lacks_data && !is_explained {
            let text = match known.metrics_outage.map(describe_outage) {
                Some(cause) => format!("{}, because dropscale {cause}", decision.why()),
                None => decision.why(),
            };
            let key = if known.metrics_outage.is_some() { MISSING_METRICS } else { CANNOT_SCALE };
            self.alerts.entry(key).or_insert(CurrentAlert { text, cause: None, has_lasted: false });
        }

        for refusal in &decision.blocked_by {
            match refusal {
                Refusal::AtMaximum { .. } | Refusal::SpendingLimit { .. } => {
                    self.add_with_cause(
                        AlertKey::of(AlertEvent::AtMaximum),
                        describe_limit(refusal, decision, cluster),
                        cluster.cause(),
                    );
                }
                // The diagnosis has said why no clone is added.
                Refusal::MassFailure(_) if self.alerts.contains_key(&NO_HELP) => {}
                Refusal::BackingOff { .. } if do_clones_fail(refusal, cluster) => {
                    let text = format!("{refusal}. {SEE_HISTORY}");
                    self.add_notice(NoticeKind::Failure(Work::Addition), text, false);
                }
                // The outage is reported when it has lasted, whether or not it holds up a removal.
                Refusal::Incomplete { problem: Problem::MetricsUnread { .. } } => {}
                _ if refusal.needs_attention() => {
                    self.add(AlertEvent::CannotScale, None, cluster.explain(refusal).to_string());
                }
                _ => {}
            }
        }

        // Some refusals only appear when the operation is planned.
        if let Some(Next::Blocked(BlockReason::Refused(Some(_), refusal))) = cluster.outlook()
            && refusal.needs_attention()
        {
            self.add(AlertEvent::CannotScale, None, cluster.explain(&refusal).to_string());
        }
    }
}

/// Returns true if a failure has held up its work for long enough to report it.
fn is_lasting(record: &FailureRecord, cluster: &ClusterState) -> bool {
    if record.has_lasted() {
        return true;
    }

    let Some(observation) = &cluster.observation else { return false };
    let Some(decision) = &cluster.decision else { return false };
    let is_needed = match record.work {
        // Removals wait for the backoff of additions too.
        Work::Addition => decision.wanted != ScalingAction::NoChange,
        Work::Removal => decision.wanted == ScalingAction::Down,
        Work::Recovery | Work::Release | Work::Upkeep => true,
    };
    is_needed && record.has_long_wait(observation.at)
}

/// Returns true for the backoff of additions that have failed without a failing request, or on a
/// version that records no cause. All other failures have a notice.
fn do_clones_fail(refusal: &Refusal, cluster: &ClusterState) -> bool {
    let Some(observation) = &cluster.observation else { return false };
    let record = observation.current_failure(Work::Addition, &cluster.spec.timing);
    let has_notice = record.is_some_and(|record| record.attempt.reply.is_some());
    let backoff = Refusal::of_backoff(Work::Addition, observation, &cluster.spec);
    !has_notice && backoff.as_ref() == Some(refusal)
}

/// Returns true if a release only waits after requests that have not been failing for long. Its
/// backoff can outlast the fault.
fn may_pass(finding: &Finding, cluster: &ClusterState) -> bool {
    let FindingKind::Release(ReleaseFinding::Blocked(blockage)) = &finding.kind else {
        return false;
    };
    let Some(observation) = &cluster.observation else { return false };
    let mut records = [Work::Release, Work::Recovery]
        .into_iter()
        .filter_map(|work| observation.current_failure(work, &cluster.spec.timing));

    matches!(blockage.refusal, Refusal::BackingOff { .. })
        && records.any(|record| record.attempt.reply.is_some() && !is_lasting(&record, cluster))
}

/// Returns true for a doubt about `clone.check` while the queue workers have only just started to
/// fail it. Each of them is reported anyway.
fn may_be_reboot(finding: &Finding, cluster: &ClusterState) -> bool {
    let Some(observation) = &cluster.observation else { return false };
    if !matches!(finding.kind, FindingKind::MassFailure(_)) || !cluster.spec.has_own_checks() {
        return false;
    }

    let is_reported = cluster.findings.iter().any(|other| other.kind == FindingKind::FailsCheck);
    let first_failure = observation.members.iter().filter_map(|it| it.failing_since).min();
    let failing_for = elapsed(first_failure.unwrap_or(observation.at), observation.at);
    is_reported && failing_for < cluster.spec.timing.longest_reboot_trace()
}

pub(super) fn is_balancer_errored(cluster: &ClusterState) -> bool {
    cluster.observation.as_ref().is_some_and(|seen| seen.errored_balancer().is_some())
}

fn describe_outage(outage: &Problem) -> String {
    format!("{outage}. Check {STATUS_PAGE}")
}

pub(super) fn mistakes(problems: &ProblemList) -> HashSet<FindingKey> {
    problems.findings().filter(|finding| is_mistake(finding)).map(Finding::key).collect()
}

/// Returns true for a mistake in the setup that prevents scaling.
fn is_mistake(finding: &Finding) -> bool {
    let FindingKind::Problem(problem) = &finding.kind else { return false };
    problem.is_misconfiguration()
        || matches!(problem, Problem::SnapshotDeleted { .. } | Problem::CheckCannotRun { .. })
}

fn describe_limit(refusal: &Refusal, decision: &Decision, cluster: &ClusterState) -> String {
    let why = cluster.why(decision);
    if let Some(observation) = &cluster.observation
        && let Some(leavers) = refusal.describe_leavers(observation)
    {
        return format!("{refusal}: {why}; {leavers}");
    }
    format!("{refusal}: {why}")
}
