//! The droplets that show whether `clone.check` can pass at all, and the clones that have joined
//! because it cannot.

use super::{ClusterSpec, Health, Member, Observation, ReleaseState, Role, UNCHECKED_TAG};

/// More witnesses would take longer to fail than a new clone does.
const MAX_WITNESSES: usize = 3;

impl Observation {
    /// Returns the serving droplets on which `clone.check` should pass: the oldest ones of the version in
    /// use. Unhealthy droplets come last, but count, because an overload makes all of them unhealthy.
    pub(crate) fn witnesses(&self, spec: &ClusterSpec) -> Vec<&Member> {
        // Without a load balancer, the hook is the health check of all droplets anyway.
        if !spec.has_load_balancer() {
            return Vec::new();
        }

        let in_use = self.version_in_use(spec).ok().map(|version| version.image);
        let mut witnesses: Vec<&Member> = self
            .members
            .iter()
            .filter(|member| member.is_in_rotation() && member.role != Role::Guest)
            .collect();
        let has_version = |it: &&Member| self.image_of(it).is_none_or(|own| Some(own) == in_use);
        // After a finished release, only the bad version can show a rollback that the hook never passes.
        let is_rollback = self.releasing.is_some()
            && self.release.as_ref().is_some_and(|it| it.state == ReleaseState::Rejected);
        if !is_rollback || witnesses.iter().any(has_version) {
            witnesses.retain(has_version);
        }
        witnesses.sort_by_key(|it| (it.health == Health::Unhealthy, it.droplet.created_at));
        witnesses.truncate(MAX_WITNESSES);
        witnesses
    }

    /// Returns the clones that have joined without passing `clone.check`, unless a later one has passed it.
    pub(crate) fn unchecked_clones(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|it| it.role == Role::Clone && it.droplet.has_tag(UNCHECKED_TAG))
    }
}
