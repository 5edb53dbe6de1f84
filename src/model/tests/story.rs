//! The past of a cluster, sample by sample. Rates are requests per second of all droplets together.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;

use crate::model::cluster::{
    ClusterSpec, Droplet, DropletId, Estimate, Health, LearnedLimit, LoadBalancer, LoadSample,
    Member, Membership, Metric, Observation, Responses, Role, Sample, ScalingReason, ScalingRecord,
    Series, Timing,
};
use crate::model::findings::LoadText;
use crate::model::policy::{Decision, LoadDiagnosis, Past, Policy, decide_after, diagnose};

const STEP: Duration = Duration::from_secs(120);

/// The time from a sample until a decision knows it.
const DELAY: Duration = Duration::from_secs(70);

#[derive(Clone)]
pub struct Story {
    pub policy: Policy,
    pub observation: Observation,
    /// The CPU usage in percent that a successful request per second causes.
    pub cpu_per_request: f64,
    /// The CPU usage in percent that a job adds on the base droplet.
    pub base_job_percent: f64,
    pub memory_percent: f64,
    pub spec: ClusterSpec,
    pub records: Vec<ScalingRecord>,
    pub unanswered_shares: Vec<Sample>,
    pub usages: BTreeMap<DropletId, BTreeMap<Metric, Series>>,
    pub next_id: u64,
}

impl Story {
    /// A cluster with a CPU target of 60%, in which 100 requests keep a droplet fully busy.
    pub fn new(droplets: usize) -> Self {
        let mut observation = Observation::empty(Timestamp::from_second(1_780_000_080).unwrap());
        observation.at += DELAY;
        observation.load_balancer = Some(LoadBalancer::example(Membership::ById));
        observation.responses = Some(Vec::new());
        observation.base = Some(DropletId(0));

        let mut story = Self {
            policy: Policy { max: 50, targets: [(Metric::Cpu, 60.0)].into(), ..Policy::default() },
            observation,
            cpu_per_request: 1.0,
            base_job_percent: 0.0,
            memory_percent: 30.0,
            spec: ClusterSpec {
                tag: "web".to_owned(),
                clone_prefix: "web".to_owned(),
                load_balancer: "web-lb".to_owned(),
                ..ClusterSpec::watched("web", Timing::default())
            },
            records: Vec::new(),
            unanswered_shares: Vec::new(),
            usages: BTreeMap::new(),
            next_id: 0,
        };
        for _ in 0..droplets {
            story.add_member(None);
        }
        story
    }

    fn add_member(&mut self, record: Option<&ScalingRecord>) {
        let mut droplet = Droplet::example(self.next_id, &format!("web{:03}", self.next_id));
        if let Some(record) = record {
            droplet.created_at = record.at;
            droplet.tags.push(record.tag("web"));
        }
        let role = if self.next_id == 0 { Role::Base } else { Role::Clone };
        let member = Member { health: Health::Healthy, ..Member::new(droplet, role, true) };
        self.observation.members.push(member);
        self.next_id += 1;
    }

    pub(crate) fn fine(self, samples: usize, rate: f64) -> Self {
        self.with_samples(samples, rate, 0.0, 100.0)
    }

    /// Adds samples in which requests wait in a queue, and `error_share` of them fail.
    pub(crate) fn overloaded(self, samples: usize, rate: f64, error_share: f64) -> Self {
        self.with_samples(samples, rate, error_share, 5000.0)
    }

    /// Adds samples in which `error_share` of the requests fail at once, at a low CPU usage.
    pub(crate) fn stalled(mut self, samples: usize, rate: f64, error_share: f64) -> Self {
        let usual = self.cpu_per_request;
        self.cpu_per_request *= 0.3;
        Self { cpu_per_request: usual, ..self.with_samples(samples, rate, error_share, 100.0) }
    }

    /// From the next sample on, this share of the errors are unanswered requests.
    pub(crate) fn unanswered(mut self, share: f64) -> Self {
        self.unanswered_shares.push(Sample { at: self.observation.at, value: share });
        self
    }

    pub(crate) fn with_samples(
        mut self,
        samples: usize,
        rate: f64,
        error_share: f64,
        p95_ms: f64,
    ) -> Self {
        for _ in 0..samples {
            self.observation.at += STEP;
            let at = self.observation.at - DELAY;
            let all = rate * STEP.as_secs_f64();
            let server_errors = all * error_share;
            let responses =
                Responses { at, all, server_errors, client_errors: 0.0, p95_ms: Some(p95_ms) };
            self.observation.responses.get_or_insert_default().push(responses);
            Arc::make_mut(&mut self.observation.requests).merge([Sample { at, value: rate }]);
            self.measure(at, rate * (1.0 - error_share), p95_ms);
        }
        self
    }

    fn measure(&mut self, at: Timestamp, successes: f64, p95_ms: f64) {
        let count = self.observation.serving().count();
        let serving = count as f64;
        let mut total_percent = 0.0;
        for member in &self.observation.members {
            let job_percent = if member.role == Role::Base { self.base_job_percent } else { 0.0 };
            let share = if member.serves() { successes / serving } else { 0.0 };
            let value = (share * self.cpu_per_request + job_percent).min(100.0);
            let series = self.usages.entry(member.droplet.id).or_default().entry(Metric::Cpu);
            series.or_default().merge([Sample { at, value }]);
            total_percent += value;
        }
        if count == 0 {
            return;
        }

        let values = [
            (Metric::Cpu, total_percent / serving),
            (Metric::ResponseTime, p95_ms),
            (Metric::Memory, self.memory_percent),
        ];
        let values = values.map(|(metric, value)| (metric, Estimate::exact(value))).into();
        let sample = LoadSample { at, serving, reporting: count, missing: 0, values };
        self.observation.history.push(sample);
    }

    pub(crate) fn scaled_to(mut self, to: usize, scaling_reason: ScalingReason) -> Self {
        let from = self.observation.members.len();
        let record =
            ScalingRecord::new(self.observation.at, (from, to), scaling_reason.into(), "test");
        self.observation.members.truncate(to);
        for _ in from..to {
            self.add_member(Some(&record));
        }
        self.records.push(record);
        self
    }

    /// Asserts that autoscaling wants this many droplets, and scales to that count.
    #[track_caller]
    pub(crate) fn scales_to(self, droplets: usize) -> Self {
        assert_eq!(self.desired(), droplets, "{}", self.cause());
        let scaling_reason = self.diagnosis().scaling_reason(&self.decision(), None);
        self.scaled_to(droplets, scaling_reason)
    }

    /// Lets a droplet fail its health check from the next sample on.
    pub(crate) fn with_failing(mut self, index: usize) -> Self {
        let member = &mut self.observation.members[index];
        member.health = Health::Unhealthy;
        member.failing_since = Some(self.observation.at - DELAY + STEP);
        self
    }

    pub(crate) fn with_stored(mut self, limit: &LearnedLimit) -> Self {
        self.observation.members[0].droplet.tags.push(limit.tag("web"));
        self
    }

    /// Keeps nothing but the droplets and their tags.
    pub(crate) fn without_samples(mut self) -> Self {
        self.observation.responses = Some(Vec::new());
        self.observation.history.clear();
        self
    }

    pub(crate) fn diagnosis(&self) -> LoadDiagnosis {
        let past = Past {
            droplets: &self.usages,
            records: &self.records,
            unanswered_shares: &self.unanswered_shares,
            ..Past::UNKNOWN
        };
        diagnose(&self.observation, &self.spec, &self.policy, past)
    }

    pub fn decision(&self) -> Decision {
        decide_after(&self.diagnosis(), &self.observation, &self.spec, &self.policy)
    }

    pub(crate) fn desired(&self) -> usize {
        self.decision().desired
    }

    pub(crate) fn cause(&self) -> String {
        self.with_text(|text| text.explain(Some(&self.observation)).cause).plain()
    }

    pub(crate) fn limit(&self) -> Option<LearnedLimit> {
        self.diagnosis().learned_limit().cloned()
    }

    pub fn says(&self, words: &str) -> bool {
        self.with_text(|text| {
            text.notices().iter().any(|notice| notice.text().plain().contains(words))
        })
    }

    fn with_text<T>(&self, read: impl FnOnce(&LoadText<'_>) -> T) -> T {
        read(&LoadText {
            diagnosis: &self.diagnosis(),
            decision: &self.decision(),
            cause: None,
            is_harm_past: false,
        })
    }
}
