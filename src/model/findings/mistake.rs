//! Mistakes in the setup. [`super::FindingKind`] is released, so they have a type of their own.

use super::Level;
use crate::model::cluster::{DropletId, Metric, Observation, Problem, Role, Scope, short_list};
use crate::model::policy::{BusyBase, Decision, Policy};
use crate::model::release::deploy_command;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MistakeKind {
    /// No clone can pass the health check.
    HealthCheck,
    /// Work reaches the base droplet without the load balancer.
    BusyBase,
    /// Scaling would add a version that no release has tried.
    UntriedSnapshot,
    /// The policy scales by metrics that leave out the encrypted requests.
    PartialCounts,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SetupMistake {
    pub kind: MistakeKind,
    pub droplet: Option<DropletId>,
    pub what: String,
    pub consequence: &'static str,
    pub solution: String,
}

impl SetupMistake {
    pub const LEVEL: Level = Level::Warning;

    pub fn find(observation: &Observation, decision: &Decision, policy: &Policy) -> Option<Self> {
        if decision.is_held_by_health_check() {
            return Some(Self::health_check());
        }
        Self::busy_base(observation, policy)
            .or_else(|| Self::untried_snapshot(observation))
            .or_else(|| Self::partial_counts(observation, policy))
    }

    fn partial_counts(observation: &Observation, policy: &Policy) -> Option<Self> {
        let balancer = observation.load_balancer.as_ref()?;
        let metrics: Vec<Metric> =
            policy.metrics().filter(|metric| metric.scope() == Scope::LoadBalancer).collect();
        let mut problems = observation.problems.iter();
        let counts_none = problems.any(|problem| matches!(problem, Problem::NoHttpMetrics { .. }));
        if balancer.forwards_http || counts_none || metrics.is_empty() {
            return None;
        }

        Some(Self {
            kind: MistakeKind::PartialCounts,
            droplet: None,
            what: format!(
                "the load balancer {:?} passes TLS through, so scaling by {} leaves out those \
                 requests",
                balancer.name,
                short_list(&metrics, |metric| metric.key())
            ),
            consequence: "The cluster may be too small for the visitors who use HTTPS.",
            solution: "scale by `cpu` instead, or give the load balancer a certificate".to_owned(),
        })
    }

    /// Finds a newer snapshot with the configured name than the one that droplets run.
    pub fn untried_snapshot(observation: &Observation) -> Option<Self> {
        let newest = observation.snapshot.as_ref()?;
        if observation.release.is_some() {
            return None;
        }

        let clones = observation.serving().filter(|member| member.role == Role::Clone);
        let is_namesake = |id: &u64| *id != newest.id && observation.image_name(*id) == newest.name;
        let of_clones = clones.filter_map(|clone| observation.image_of(clone)).find(is_namesake);
        let older = of_clones.or_else(|| observation.superseded_image())?;
        let who = if of_clones.is_some() { "the clones run" } else { "the cluster has used" };

        Some(Self {
            kind: MistakeKind::UntriedSnapshot,
            droplet: None,
            what: format!(
                "new clones get the newest snapshot {:?} (ID {}), but {who} an older one \
                 (ID {older})",
                newest.name, newest.id
            ),
            consequence: "Scaling gives users that version without a canary.",
            solution: format!(
                "try it on a canary with `{}`, or set `snapshot = \"{older}\"`",
                deploy_command(newest.id, observation)
            ),
        })
    }

    fn health_check() -> Self {
        Self {
            kind: MistakeKind::HealthCheck,
            droplet: None,
            what: "no more clones are added, because the newest fails the health check too, and \
                   the load is low"
                .to_owned(),
            consequence: "More clones would be billed without serving.",
            solution: "correct the check or the application, or try another clone with `dropscale \
                       up`"
            .to_owned(),
        }
    }

    fn busy_base(observation: &Observation, policy: &Policy) -> Option<Self> {
        let busy = BusyBase::find(observation, policy)?;
        if !busy.is_lasting(observation, policy) {
            return None;
        }

        let base = &busy.base.droplet;
        let usage = format!("{} {}", busy.metric.title(), busy.metric.format(busy.value));
        let balancer = observation.load_balancer.as_ref()?;
        let address = balancer.ip.as_ref().unwrap_or(&balancer.name);
        Some(Self {
            kind: MistakeKind::BusyBase,
            droplet: Some(base.id),
            what: format!(
                "{} is busy ({usage}) beside idle clones, so your domain may still point at it",
                base.name
            ),
            consequence: "Clones only get the requests that go through the load balancer.",
            solution: format!(
                "point the domain at the load balancer ({address}), and check for an old AAAA \
                 record. If that is done, find the busy program with `dropscale top`"
            ),
        })
    }

    pub fn text(&self) -> String {
        format!("{}: {}", self.what, self.solution)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::time::Duration;

    use super::*;
    use crate::model::cluster::{
        Droplet, Estimate, Health, LoadBalancer, LoadSample, Member, Membership, Reading,
    };

    pub fn policy() -> Policy {
        Policy { targets: [(Metric::Cpu, 60.0)].into(), ..Policy::default() }
    }

    /// A base droplet and a clone that have had this CPU usage for half an hour.
    pub fn cluster(base_cpu: f64, clone_cpu: f64) -> Observation {
        let at = Droplet::example(1, "base").created_at + Duration::from_secs(86_400);
        let mut observation = Observation::empty(at);
        observation.base = Some(DropletId(1));
        observation.load_balancer = Some(LoadBalancer::example(Membership::ById));
        for (id, name, role, value) in
            [(1, "base", Role::Base, base_cpu), (2, "web001", Role::Clone, clone_cpu)]
        {
            let mut member = Member::new(Droplet::example(id, name), role, true);
            member.health = Health::Healthy;
            member.readings.insert(Metric::Cpu, Reading { value, at });
            observation.members.push(member);
        }
        for step in (0..15).rev() {
            let at = at - Duration::from_secs(step * 120);
            let values = [(Metric::Cpu, Estimate::exact(base_cpu.midpoint(clone_cpu)))].into();
            observation.history.push(LoadSample {
                at,
                serving: 2.0,
                reporting: 2,
                missing: 0,
                values,
            });
        }
        observation
    }

    fn is_named(change: impl FnOnce(&mut Observation)) -> bool {
        let mut observation = cluster(98.0, 12.0);
        change(&mut observation);
        SetupMistake::busy_base(&observation, &policy()).is_some()
    }

    #[test]
    fn a_busy_base_droplet_is_only_named_without_another_explanation() {
        assert!(is_named(|_| {}));
        assert!(!is_named(|seen| *seen = cluster(98.0, 60.0)), "all are busy");
        assert!(!is_named(|seen| *seen = cluster(30.0, 2.0)), "all have room");
        assert!(!is_named(|seen| seen.load_balancer = None), "queue workers");
        assert!(!is_named(|seen| seen.members.truncate(1)), "no clone");
        assert!(!is_named(|seen| seen.members[1].droplet.created_at = seen.at), "a new clone");
        assert!(!is_named(|seen| seen.members[1].health = Health::Unhealthy), "a failing clone");
        assert!(!is_named(|seen| seen.members[1].readings.clear()), "a silent clone");
        assert!(!is_named(|seen| seen.members[1].droplet.size.vcpus *= 8), "a larger clone");
        assert!(
            !is_named(
                |seen| seen.history[..10].clone_from_slice(&cluster(12.0, 12.0).history[..10])
            ),
            "a spike"
        );
    }
}
