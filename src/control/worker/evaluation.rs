//! What a refresh has worked out. The control loop publishes it, and every output reads it.

use std::sync::{Arc, OnceLock};

use super::overdue;
use crate::control::next::{Goal, Situation};
use crate::model::cluster::{ClusterSpec, Observation, Series};
use crate::model::findings::{Finding, Notice, ProblemList};
use crate::model::policy::{Assessment, Decision, Diagnosis, Explanation, Policy, Ruler};

/// A cluster at one moment, and what to do about it.
#[derive(Debug, Clone)]
pub(crate) struct Evaluation {
    pub observation: Arc<Observation>,
    pub diagnosis: Arc<Diagnosis>,
    pub assessment: Arc<Assessment>,
    pub decision: Arc<Decision>,
    pub findings: Arc<Vec<Finding>>,
    /// The policy with the limits that apply now.
    pub policy: Arc<Policy>,
    /// `scale_on_errors = false`.
    pub ignores_errors: bool,
    /// The share of each step's server errors that are unanswered requests.
    pub unanswered_shares: Arc<Series>,
    /// Its marks take dozens of decisions, so they are only worked out if someone looks at them.
    pub ruler: Arc<OnceLock<Option<Ruler>>>,
}

impl Evaluation {
    pub(crate) fn situation<'a>(&'a self, spec: &'a ClusterSpec) -> Situation<'a> {
        Situation { observation: &self.observation, spec, policy: &self.policy }
    }

    pub(crate) fn notices(&self, spec: &ClusterSpec) -> Vec<Notice> {
        let mut notices = Notice::of_failures(&self.observation, &self.decision, &spec.timing);
        notices.extend(Notice::of_load(&self.diagnosis, &self.decision));
        notices.extend(Notice::of_setup(&self.observation, &self.policy));
        notices
    }

    /// Returns what is wrong. A program that `scales_here` acts at once, so nothing is overdue.
    pub(crate) fn problems(
        &self,
        spec: &ClusterSpec,
        certificates: &[Notice],
        scales_here: bool,
    ) -> ProblemList {
        let notices = self.listed_notices(spec, scales_here);
        let mut problems = ProblemList::new(&self.findings, certificates, notices);
        problems.explain_by(&self.assessment);
        problems
    }

    fn listed_notices(&self, spec: &ClusterSpec, scales_here: bool) -> Vec<Notice> {
        let mut notices = self.notices_of_load(spec, scales_here);
        notices.extend(Notice::of_setup(&self.observation, &self.policy));
        notices
    }

    pub(crate) fn notices_of_load(&self, spec: &ClusterSpec, scales_here: bool) -> Vec<Notice> {
        let mut notices = Notice::of_failures(&self.observation, &self.decision, &spec.timing);
        if !scales_here {
            notices.extend(overdue::find(&self.decision, self.situation(spec), &self.findings));
        }
        notices.extend(Notice::of_load(&self.diagnosis, &self.decision));
        notices
    }

    pub(crate) fn explanation(&self) -> Explanation {
        self.diagnosis.explain(&self.decision, Some(&self.observation))
    }

    /// Returns true if the samples teach a limit, or a tag has one that some machine may follow.
    pub(crate) fn has_limit_to_forget(&self, spec: &ClusterSpec) -> bool {
        let stored = self.observation.learned_limits(spec);
        self.diagnosis.learned_limit().is_some()
            || stored.iter().any(|limit| limit.until > self.observation.at)
    }

    /// Returns the goal of autoscaling after this evaluation.
    pub(crate) fn goal(&self) -> Goal {
        Goal::Autoscale(Arc::clone(&self.decision), self.explanation())
    }
}
