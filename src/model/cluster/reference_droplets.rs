//! The droplets that show whether `clone.check` can pass at all, and the clones that have joined
//! because it cannot.

use super::{
    ClusterSpec, DropletId, Health, Member, Observation, ReleaseState, Role, UNCHECKED_TAG,
};

/// More reference droplets would take longer to fail than a new clone does.
const MAX_REFERENCE_DROPLETS: usize = 3;

/// What this process has learned by running `clone.check` on droplets that already serve. No tag stores
/// it, because it is outdated within minutes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HookResults {
    pub trial: HookTrial,
    /// The unchecked clones that keep failing the hook while a reference droplet passes it.
    pub failing_clones: Vec<DropletId>,
}

/// Whether `clone.check` can pass at all.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum HookTrial {
    /// The hook was not tried, or has not failed for long.
    #[default]
    Open,
    Passed,
    Failed {
        error: String,
    },
}

impl Member {
    /// Returns true for a clone that has joined without passing `clone.check`, and has not passed it since.
    pub(crate) fn is_unchecked(&self) -> bool {
        self.role == Role::Clone && self.droplet.has_tag(UNCHECKED_TAG)
    }
}

impl Observation {
    /// Returns the serving droplets on which `clone.check` should pass: the oldest ones of the version in
    /// use. Unhealthy droplets come last, but count, because an overload makes all of them unhealthy.
    pub(crate) fn reference_droplets(&self, spec: &ClusterSpec) -> Vec<&Member> {
        // Without a load balancer, the hook is the health check of all droplets anyway.
        if !spec.has_load_balancer() {
            return Vec::new();
        }

        let in_use = self.version_in_use(spec).ok().map(|version| version.image);
        let mut reference_droplets: Vec<&Member> = self
            .members
            .iter()
            .filter(|member| member.is_in_rotation() && member.role != Role::Guest)
            .collect();
        let has_version = |it: &&Member| self.image_of(it).is_none_or(|own| Some(own) == in_use);
        // After a finished release, only the bad version can show a rollback that the hook never passes.
        let is_rollback = self.releasing.is_some()
            && self.release.as_ref().is_some_and(|it| it.state == ReleaseState::Rejected);
        if !is_rollback || reference_droplets.iter().any(has_version) {
            reference_droplets.retain(has_version);
        }
        reference_droplets.sort_by_key(|it| {
            (it.health == Health::Unhealthy, it.is_unchecked(), it.droplet.created_at)
        });
        reference_droplets.truncate(MAX_REFERENCE_DROPLETS);
        reference_droplets
    }

    pub(crate) fn unchecked_clones(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.is_unchecked())
    }

    /// Returns the unchecked clones that keep failing `clone.check` while a reference droplet
    /// passes it.
    pub(crate) fn clones_failing_hook(&self) -> impl Iterator<Item = &Member> {
        let failing = &self.hook_results.failing_clones;
        self.unchecked_clones().filter(|clone| failing.contains(&clone.droplet.id))
    }
}
