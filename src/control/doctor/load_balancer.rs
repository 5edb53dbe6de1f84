//! The load balancer in front of the cluster.

use shell_words::quote;

use super::{Diagnosis, Facts, Topic};
use crate::model::cluster::{
    Droplet, LoadBalancer, MAX_MEMBERS_BY_ID, Membership, Setting, advise, short_list,
};
use crate::model::findings::Level;

#[derive(Debug, Clone, PartialEq, Eq)]
enum BalancerFault {
    /// The cluster's droplets are behind another load balancer than the configured one.
    Other { name: String, other: String },
    /// The load balancer selects droplets by a tag that no droplet of the cluster has.
    OtherTag { name: String, tag: String, settings: String },
    /// Clones are created in another VPC or region.
    Unreachable { name: String, vpc: Option<String>, is_configured: bool },
    /// The load balancer lists droplets by ID, and cannot list as many as the cluster's maximum.
    ListsTooFew { name: String, max: usize, tag: String, settings: String },
}

pub fn check(facts: &Facts<'_>) -> Vec<Diagnosis> {
    let Some(balancer) = &facts.observation.load_balancer else { return Vec::new() };

    let mut faults = Vec::new();
    faults.extend(check_network(balancer, facts));
    faults.extend(check_membership(balancer, facts));
    let mut found: Vec<Diagnosis> = faults.iter().map(|fault| fault.explain(facts)).collect();
    if facts.other_load_balancer().is_none() {
        let droplets: Vec<&Droplet> =
            facts.observation.members.iter().map(|it| &it.droplet).collect();
        found.extend(second_balancers(balancer, &facts.load_balancers, &droplets, &facts.spec.tag));
    }
    found
}

/// Names the other load balancers that have any of a cluster's droplets.
pub fn second_balancers(
    own: &LoadBalancer,
    all: &[LoadBalancer],
    droplets: &[&Droplet],
    cluster_tag: &str,
) -> Vec<Diagnosis> {
    let mut notes = Vec::new();
    for other in all.iter().filter(|other| other.id != own.id) {
        let shared: Vec<&Droplet> =
            droplets.iter().copied().filter(|it| other.sends_to(it)).collect();
        if shared.is_empty() {
            continue;
        }

        let names = short_list(&shared, |droplet| droplet.name.clone());
        let problem = format!("the load balancer {:?} also sends requests to {names}", other.name);
        let mut solution = format!("Let both load balancers select the tag {cluster_tag:?}");
        let consequence =
            if other.membership == own.membership && own.membership != Membership::ById {
                solution.clear();
                "dropscale does not see its requests and errors."
            } else if other.selects(cluster_tag) {
                "dropscale does not drain it, so it can lose requests at each removal."
            } else {
                "dropscale neither adds clones to it, nor drains it before a removal."
            };
        notes.push(Diagnosis::new(
            Level::Info,
            Topic::LoadBalancer,
            problem,
            consequence,
            solution,
        ));
    }
    notes
}

/// Names a TCP check of a port that gets no requests, such as that of SSH.
pub fn check_health_port(balancer: &LoadBalancer) -> Option<Diagnosis> {
    let check = balancer.health_check.as_deref()?;
    let ports = &balancer.target_ports;
    if check.protocol != "tcp" || ports.is_empty() || ports.contains(&check.port) {
        return None;
    }

    let problem = format!(
        "the health check of the load balancer {:?} only connects to port {}, which gets no requests",
        balancer.name, check.port
    );
    let consequence = "A droplet whose application is down still counts as healthy.";
    let solution = format!("At {}/settings, check your application instead", balancer.page());
    Some(Diagnosis::new(Level::Info, Topic::LoadBalancer, problem, consequence, solution))
}

fn check_network(balancer: &LoadBalancer, facts: &Facts<'_>) -> Option<BalancerFault> {
    let base = &facts.observation.base_member()?.droplet;
    let clone = &facts.spec.clone;
    let region = clone.region.as_ref().unwrap_or(&base.region);
    let vpc = clone.vpc.as_ref().or(base.vpc.as_ref());

    let is_other_region = !balancer.is_global() && balancer.region != *region;
    let is_other_vpc = balancer.vpc.is_some() && vpc.is_some() && balancer.vpc.as_ref() != vpc;
    if !is_other_region && !is_other_vpc {
        return None;
    }

    Some(BalancerFault::Unreachable {
        name: balancer.name.clone(),
        vpc: balancer.vpc.clone(),
        is_configured: clone.vpc.is_some() || clone.region.is_some(),
    })
}

/// Returns the tag by which the load balancer selects droplets, if no droplet of the cluster has
/// it.
pub fn foreign_tag<'a>(facts: &Facts<'a>) -> Option<&'a String> {
    let balancer = facts.observation.load_balancer.as_ref()?;
    let Membership::ByTag(tag) = &balancer.membership else { return None };
    let is_used = facts.observation.members.iter().any(|member| member.droplet.has_tag(tag));
    if is_used { None } else { Some(tag) }
}

fn check_membership(balancer: &LoadBalancer, facts: &Facts<'_>) -> Option<BalancerFault> {
    let name = balancer.name.clone();
    if let Some(other) = facts.other_load_balancer() {
        return Some(BalancerFault::Other { name, other: other.name.clone() });
    }
    if !facts.observation.members.is_empty()
        && let Some(tag) = foreign_tag(facts)
    {
        return Some(BalancerFault::OtherTag { name, tag: tag.clone(), settings: balancer.page() });
    }

    let max = facts.max();
    if balancer.membership == Membership::ById && max > MAX_MEMBERS_BY_ID {
        let tag = facts.spec.tag.clone();
        return Some(BalancerFault::ListsTooFew { name, max, tag, settings: balancer.page() });
    }
    None
}

impl BalancerFault {
    fn explain(&self, facts: &Facts<'_>) -> Diagnosis {
        let cluster = &facts.spec.name;
        let (problem, consequence, solution) = match self {
            Self::Other { name, other } => (
                format!(
                    "the cluster's droplets are behind the load balancer {other:?}, not {name:?}"
                ),
                "New droplets get the requests of another application.",
                advise!(
                    "Set {}",
                    Setting::new("load_balancer").with_text(other).of_cluster(cluster)
                ),
            ),
            Self::OtherTag { name, tag, settings } => (
                format!(
                    "the load balancer {name:?} selects droplets by the tag {tag:?}, which no \
                     droplet of the cluster has"
                ),
                "They get no requests.",
                format!("At {settings}/droplets, select the tag {:?} instead", facts.spec.tag)
                    .into(),
            ),
            Self::Unreachable { name, vpc, is_configured } => (
                format!(
                    "the load balancer {name:?} is not in the same region and VPC as new droplets"
                ),
                "It cannot reach them.",
                match vpc {
                    Some(vpc) if *is_configured => {
                        advise!("Set `vpc = \"{vpc}\"` in [clusters.{cluster}.clone]")
                    }
                    _ => advise!(
                        "Create one beside the droplets: {}. Then point your domain to it",
                        create(&format!("{name}-2"), facts)
                    ),
                },
            ),
            Self::ListsTooFew { name, max, tag, settings } => (
                format!(
                    "the load balancer {name:?} lists its droplets by ID, and can list only \
                     {MAX_MEMBERS_BY_ID}"
                ),
                "The cluster cannot grow to its maximum.",
                advise!(
                    "At {settings}/droplets, select the tag {tag:?} instead. Or lower `max` from \
                     {max} to {MAX_MEMBERS_BY_ID}"
                ),
            ),
        };
        Diagnosis::new(Level::Error, Topic::LoadBalancer, problem, consequence, solution)
    }
}

/// Returns the command that creates a load balancer for the cluster, and the setting that uses it.
pub fn create(name: &str, facts: &Facts<'_>) -> String {
    let base = facts.base();
    let region = base.map_or("nyc3", |base| &base.region);
    let vpc = match base.and_then(|base| base.vpc.as_ref()) {
        Some(vpc) => format!(" --vpc-uuid {vpc}"),
        None => String::new(),
    };
    let rule = "entry_protocol:http,entry_port:80,target_protocol:http,target_port:80";
    let command = format!(
        "`doctl compute load-balancer create --name {} --region {region}{vpc} --tag-name {} \
         --forwarding-rules {rule}`",
        quote(name),
        facts.spec.tag
    );

    if name == facts.spec.load_balancer {
        command
    } else {
        format!("{command}, and set `load_balancer = \"{name}\"`")
    }
}
