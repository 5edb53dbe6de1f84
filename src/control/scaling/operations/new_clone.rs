//! What a new clone looks like, and the requests that add it. Scale-ups and releases share this.

use crate::io::cloud::{ApiRequest, NewDroplet};
use crate::model::cluster::{
    ClusterSpec, Droplet, Image, Intake, Membership, Observation, OperationTag, UNPREPARED_TAG,
    free_clone_names,
};
use crate::model::policy::Refusal;

pub(super) fn unused_names(
    count: usize,
    observation: &Observation,
    spec: &ClusterSpec,
) -> Vec<String> {
    let members = observation.members.iter().map(|member| member.droplet.name.as_str());
    let taken = members.chain([spec.base_droplet.as_str()]);
    free_clone_names(&spec.clone_prefix, taken, &observation.used_numbers).take(count).collect()
}

/// The droplet that scaling up creates: like the base droplet, except for what is configured.
pub fn new_droplet(
    observation: &Observation,
    spec: &ClusterSpec,
    base: &Droplet,
    name: &str,
    operation: &OperationTag,
) -> Result<NewDroplet, Refusal> {
    droplet_from(observation.require_snapshot(spec)?, observation, spec, base, name, operation)
}

/// Like [`new_droplet`], from this snapshot.
pub fn droplet_from(
    snapshot: &Image,
    observation: &Observation,
    spec: &ClusterSpec,
    base: &Droplet,
    name: &str,
    operation: &OperationTag,
) -> Result<NewDroplet, Refusal> {
    let region = spec.clone.region.clone().unwrap_or_else(|| base.region.clone());
    if !snapshot.regions.is_empty() && !snapshot.regions.contains(&region) {
        return Err(Refusal::SnapshotElsewhere { snapshot: snapshot.name.clone(), region });
    }

    let is_private = !spec.has_public_clones(base);
    let vpc = match &spec.clone.vpc {
        Some(vpc) => Some(vpc.clone()),
        None if region == base.region => base.vpc.clone(),
        None => None,
    };
    let is_in_base_vpc = region == base.region && vpc == base.vpc;
    let subnet = if is_in_base_vpc { base.subnet.clone() } else { None };

    let mut tags = first_tags(observation, spec);
    let after_ownership =
        tags.iter().position(|tag| *tag == spec.ownership_tag()).map_or(0, |index| index + 1);
    tags.insert(after_ownership, operation.pending());

    Ok(NewDroplet {
        name: name.to_owned(),
        size: observation.clone_size(spec).unwrap_or(&base.size.slug).clone(),
        image: snapshot.id,
        vpc,
        subnet,
        region,
        is_private,
        has_ipv6: !is_private && spec.clone.ipv6.unwrap_or_else(|| base.has_ipv6()),
        ssh_keys: spec.clone.ssh_keys.clone(),
        user_data: spec.clone.user_data.clone(),
        monitoring: spec.clone.monitoring,
        tags,
    })
}

/// Returns the tags that a clone has from its creation on, besides those of its operation.
pub fn first_tags(observation: &Observation, spec: &ClusterSpec) -> Vec<String> {
    let mut tags = vec![spec.tag.clone(), spec.ownership_tag()];
    tags.extend(spec.clone.extra_tags.iter().filter(|tag| **tag != spec.tag).cloned());
    let needs_preparation = observation.preparation_tag(spec).is_some();
    if needs_preparation {
        tags.push(UNPREPARED_TAG.to_owned());
    }

    // Leave out the tag by which the load balancer selects droplets, because the clone must not get
    // requests until its hooks have run.
    let has_hooks = needs_preparation || spec.clone.check.is_some();
    if has_hooks
        && let Some(balancer) = &observation.load_balancer
        && let Membership::ByTag(tag) = &balancer.membership
    {
        tags.retain(|other| other != tag);
    }
    tags
}

/// Returns the requests that extend the base droplet's firewalls to clones. They run before the
/// first clone is created, if that clone would otherwise have no firewall.
pub(super) fn firewall_requests(observation: &Observation, spec: &ClusterSpec) -> Vec<ApiRequest> {
    observation.due_firewall_extension(spec).map_or_default(|extension| extension.requests())
}

/// The requests that add a clone.
pub fn addition_requests(
    clone: &NewDroplet,
    intake: Intake<'_>,
    spec: &ClusterSpec,
) -> Vec<ApiRequest> {
    let has_tag = |wanted: &str| clone.tags.iter().any(|tag| tag == wanted);
    let mut requests = vec![ApiRequest::create_droplet(&with_placeholders(clone))];
    if has_tag(UNPREPARED_TAG) {
        requests.push(ApiRequest::untag_droplet(UNPREPARED_TAG, "<clone>"));
    }

    match intake {
        Intake::ById(balancer) => requests.push(ApiRequest::attach(&balancer.id, &["<clone>"])),
        Intake::ByTag(_, tag) if !has_tag(tag) => {
            requests.extend(ApiRequest::add_tag(tag, "<clone>"));
        }
        Intake::ByTag(..) | Intake::Jobs { .. } => {}
    }

    if let Some(project) = intake.project(spec) {
        requests.push(ApiRequest::assign_to_project(project, "<clone>"));
    }
    requests.push(ApiRequest::delete_tag("<pending>"));
    requests
}

/// Returns a clone as plans show it, without its pending tag and user data.
fn with_placeholders(clone: &NewDroplet) -> NewDroplet {
    let mut shown = clone.clone();
    for tag in &mut shown.tags {
        if OperationTag::parse_pending(tag).is_some() {
            *tag = String::from("<pending>");
        }
    }
    shown.user_data = match &clone.user_data {
        Some(text) if !text.is_empty() => Some(format!("<{} bytes>", text.len())),
        _ => None,
    };
    shown
}
