//! What a refresh has worked out. The control loop publishes it, and every output reads it.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use super::overdue;
use crate::control::next::{Goal, Situation};
use crate::model::cluster::{ClusterSpec, DropletId, Observation, Series, ServingChange};
use crate::model::findings::{
    CauseHistory, CauseKind, Circumstances, Finding, LikelyCause, LoadText, Notice, NoticeKind,
    ProblemList, ProblemSources,
};
use crate::model::policy::{
    Assessment, Decision, Evidence, Explanation, LoadDiagnosis, Past, Policy, Ruler,
};

/// A cluster at one moment, and what to do about it.
#[derive(Debug, Clone)]
pub struct Evaluation {
    pub observation: Arc<Observation>,
    pub(crate) diagnosis: Arc<LoadDiagnosis>,
    pub(crate) assessment: Arc<Assessment>,
    pub decision: Arc<Decision>,
    pub findings: Arc<Vec<Finding>>,
    /// Everything that is wrong, with its likely cause.
    pub problems: Arc<ProblemList>,
    /// The policy with the limits that apply now.
    pub policy: Arc<Policy>,
    /// For each metric sample, the share of its server errors that are requests without any
    /// response.
    pub unanswered_shares: Arc<Series>,
    /// The loads at which autoscaling would add or remove a droplet. They are calculated on first
    /// use, because finding them takes dozens of simulated decisions.
    pub(crate) ruler: Arc<OnceLock<Option<Ruler>>>,
}

/// The inputs of an `Evaluation`: an observation, and the decision that was made on it.
pub(crate) struct Decided<'a> {
    pub observation: Arc<Observation>,
    pub diagnosis: LoadDiagnosis,
    pub decision: Arc<Decision>,
    pub findings: Arc<Vec<Finding>>,
    pub policy: Arc<Policy>,
    pub spec: &'a ClusterSpec,
    pub past: Past<'a>,
    pub stolen_percents: &'a BTreeMap<DropletId, f64>,
}

impl Evaluation {
    /// Assesses the cluster, finds the likely cause, and lists the problems.
    pub(crate) fn new(decided: Decided<'_>, causes: &mut CauseHistory) -> Self {
        let Decided {
            observation,
            diagnosis,
            decision,
            findings,
            policy,
            spec,
            past,
            stolen_percents,
        } = decided;
        let evidence = Evidence { observation: &observation, spec, policy: &policy, past };
        let assessment = Assessment::new(&diagnosis, evidence, stolen_percents);

        let change = ServingChange::find(&observation, &spec.timing);
        let circumstances = Circumstances {
            change: change.as_ref(),
            decision: &decision,
            stolen_percents,
            is_release_suspect: findings.iter().any(Finding::suspects_release),
        };
        let cause = LikelyCause::find(assessment.harm, &diagnosis, evidence, circumstances, causes);

        let situation = Situation { observation: &observation, spec, policy: &policy };
        let problems = ProblemList::new(ProblemSources {
            evidence,
            diagnosis: &diagnosis,
            decision: &decision,
            assessment: &assessment,
            findings: &findings,
            cause,
            change,
            overdue: overdue::find(&decision, situation, &findings),
        });
        Self {
            observation,
            diagnosis: Arc::new(diagnosis),
            assessment: Arc::new(assessment),
            decision,
            findings,
            problems: Arc::new(problems),
            policy,
            unanswered_shares: Arc::new(Series::new(past.unanswered_shares.to_vec())),
            ruler: Arc::default(),
        }
    }

    pub(crate) fn situation<'a>(&'a self, spec: &'a ClusterSpec) -> Situation<'a> {
        Situation { observation: &self.observation, spec, policy: &self.policy }
    }

    /// Returns the problems to show. If this process scales the cluster itself (`scales_here`), the
    /// warning about an overdue scale-up is left out, because the process is about to act.
    pub(crate) fn shown_problems(&self, certificates: &[Notice], scales_here: bool) -> ProblemList {
        let problems = ProblemList::clone(&self.problems).with_certificates(certificates);
        if scales_here { problems.without(NoticeKind::Overdue) } else { problems }
    }

    pub(crate) fn cause(&self) -> Option<&LikelyCause> {
        self.problems.cause()
    }

    /// Returns true if the control loop should also read the metrics that can show which droplet
    /// causes errors or slow responses (`METRICS_OF_SUSPECTS`).
    pub(crate) fn needs_suspects(&self) -> bool {
        // Skip these metrics in an overload, because retrying failed reads would delay the
        // scale-up.
        let is_overloaded =
            self.cause().is_some_and(|it| it.kind == CauseKind::Overload && !it.is_kept);
        !is_overloaded && self.assessment.needs_suspects()
    }

    pub(crate) fn load_text(&self) -> LoadText<'_> {
        let cause = self.cause().map(|cause| cause.kind);
        let is_harm_past = self.problems.change_after_harm().is_some();
        LoadText { diagnosis: &self.diagnosis, decision: &self.decision, cause, is_harm_past }
    }

    pub(crate) fn explanation(&self) -> Explanation {
        self.load_text().explain(Some(&self.observation))
    }

    /// Returns true if there is a learned load limit: one that was just derived from the samples,
    /// or one that is stored in an unexpired tag.
    pub(crate) fn has_limit_to_forget(&self, spec: &ClusterSpec) -> bool {
        let stored = self.observation.learned_limits(spec);
        self.diagnosis.learned_limit().is_some()
            || stored.iter().any(|limit| limit.until > self.observation.at)
    }

    /// Returns the goal of autoscaling after this evaluation.
    pub fn goal(&self) -> Goal {
        Goal::Autoscale(Arc::clone(&self.decision), self.explanation())
    }
}
