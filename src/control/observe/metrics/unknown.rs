//! Finds the sources that are unknown, because their answers are empty or have never made sense.

use super::form::Defect;
use crate::control::observe::Observer;
use crate::control::observe::fetch::job::Span;
use crate::control::observe::fetch::schedule::{FetchKey, HOUR};
use crate::model::cluster::{Member, Metric, Observation, Problem, elapsed};
use crate::model::policy::{Policy, has_load_just_fallen};

const RESPONSES: &str = "the load balancer (responses)";

impl Observer {
    pub(super) fn unknown_sources(&self, observation: &Observation) -> Vec<Problem> {
        let silence =
            |metric| self.silence(&FetchKey::LoadBalancer(metric, Span::Recent), observation);
        let defects = [
            ("the droplets (CPU)", self.samples.cpu_defect),
            ("the load balancer (health checks)", self.health_defect(observation)),
            ("the load balancer (requests)", silence(Metric::Requests)),
            (RESPONSES, silence(Metric::Errors).or(self.samples.counts.defect())),
        ];
        defects.into_iter().filter_map(|(source, defect)| Some(defect?.problem(source))).collect()
    }

    /// Returns the responses as an unknown source if every request may hang. They may also just be
    /// late, so this only holds back removals, and is not reported as an outage.
    pub(crate) fn suspected_stall(
        &self,
        observation: &Observation,
        policy: &Policy,
    ) -> Option<Problem> {
        let last_response_at = self.samples.counts.responses_missing_since(&self.spec.timing)?;
        let is_suspected = observation.load_balancer.as_ref()?.forwards_http
            && has_load_just_fallen(last_response_at, observation, policy);
        is_suspected.then(|| Defect::NoSamples.problem(RESPONSES))
    }

    fn health_defect(&self, observation: &Observation) -> Option<Defect> {
        let age = |member: &Member| elapsed(observation.booted_at(member), observation.at);
        let oldest = observation.members.iter().filter(|it| it.is_in_rotation()).map(age).max()?;
        match self.samples.checks.defect() {
            // Right after all droplets were replaced, only the results of the old ones are known.
            Some(Defect::NoDroplet) if oldest <= HOUR => None,
            Some(defect) => Some(defect),
            None if oldest <= self.spec.timing.longest_sample_delay() => None,
            None => self.silence(&FetchKey::Health(Span::Recent), observation),
        }
    }

    /// An idle load balancer has no samples either, so another source has to prove the traffic.
    fn silence(&self, source: &FetchKey, observation: &Observation) -> Option<Defect> {
        let timing = &self.spec.timing;
        let is_silent = observation.load_balancer.as_ref()?.forwards_http
            && self.schedule.is_silent(source, observation.at, timing)
            && self.samples.counts.has_traffic(observation.at, timing);
        is_silent.then_some(Defect::NoSamples)
    }
}
