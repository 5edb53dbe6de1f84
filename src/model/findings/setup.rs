//! The notices about the load balancer, snapshots and single droplets that do not depend on the load.

use super::{Level, Notice, NoticeKind};
use crate::model::cluster::{
    Advice, Handover, LoadBalancer, Member, Metric, Observation, Problem, Remedy, Role, Scope,
    short_list,
};
use crate::model::policy::Policy;
use crate::model::release::{WaitingBase, deploy_command};

impl Notice {
    /// Finds the notices about the load balancer, snapshots and droplets that ignore the load.
    pub fn of_setup(observation: &Observation, policy: &Policy) -> Vec<Self> {
        let mut notices = Vec::new();
        if let Some(balancer) = observation.errored_balancer() {
            let consequence = "Droplets may get no traffic, so a low load removes none.";
            notices.push(Self::errored_balancer(balancer).with_consequence(consequence));
        }
        notices.extend(Self::untried_snapshot(observation));
        notices.extend(Self::partial_counts(observation, policy));
        notices.extend(Self::waiting_base(observation));
        for member in &observation.members {
            notices.extend(Self::unconfirmed(member, observation));
        }
        notices
    }

    pub fn errored_balancer(balancer: &LoadBalancer) -> Self {
        Self::new(NoticeKind::ErroredBalancer, Level::Error, balancer.describe_error())
            .with_consequence("Droplets may get no traffic.")
            .with_solution("ask DigitalOcean's support: https://cloudsupport.digitalocean.com")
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

        Some(
            Self::new(
                NoticeKind::UntriedSnapshot,
                Level::Warning,
                format!(
                    "new clones get the newest snapshot {:?} (ID {}), but {who} an older one \
                 (ID {older})",
                    newest.name, newest.id
                ),
            )
            .with_brief("new clones get a snapshot that no release has tried")
            .with_consequence("Scaling gives users that version without a canary.")
            .with_solution(
                Advice::new("try it on a canary with ")
                    .name(Remedy::Command(deploy_command(newest.id, observation)))
                    .then(format!(", or set `snapshot = \"{older}\"`")),
            ),
        )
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

        Some(
            Self::new(
                NoticeKind::PartialCounts,
                Level::Warning,
                format!(
                    "the load balancer {:?} passes TLS through, so scaling by {} leaves out those \
                 requests",
                    balancer.name,
                    short_list(&metrics, |metric| metric.key())
                ),
            )
            .with_brief("scaling does not count the requests over HTTPS")
            .with_consequence("The cluster may be too small for the visitors who use HTTPS.")
            .with_solution("scale by `cpu` instead, or give the load balancer a certificate"),
        )
    }

    pub fn waiting_base(observation: &Observation) -> Option<Self> {
        let base = WaitingBase::find(observation)?;
        let droplet = &base.member.droplet;
        Some(
            Self::new(
                NoticeKind::WaitingBase,
                Level::Info,
                format!("{} waits outside the load balancer with {}", droplet.name, base.version),
            )
            .on(Some(droplet.id))
            .with_consequence("It gets no requests.")
            .with_solution(base.advice()),
        )
    }

    pub fn unconfirmed(member: &Member, observation: &Observation) -> Option<Self> {
        if observation.handover(member) != Handover::Unconfirmed {
            return None;
        }
        let until = member.droplet.unconfirmed_until()?.strftime("%H:%M UTC");
        Some(
            Self::new(
                NoticeKind::Unconfirmed,
                Level::Info,
                format!("the load balancer has not confirmed {} yet", member.droplet.name),
            )
            .on(Some(member.droplet.id))
            .with_consequence(format!(
                "If it still fails at {until}, the next operation removes it."
            )),
        )
    }
}
