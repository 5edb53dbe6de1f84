//! What the checks are based on.

use futures::future;
use futures::future::OptionFuture;
use jiff::SignedDuration;

use super::{AccountPart, Unchecked};
use crate::io::cloud::{Cloud, DropletAction, SshKey, Usage};
use crate::model::cluster::{ClusterSpec, Droplet, LoadBalancer, Observation, Size};
use crate::model::findings::Finding;
use crate::model::policy::Policy;

/// What is known about this program and its token.
#[derive(Debug, Clone, Default)]
pub struct Program {
    /// The scopes that the token lacks.
    pub missing_scopes: Vec<&'static str>,
    /// The account's SSH keys, if they are known and needed.
    pub ssh_keys: Option<Vec<SshKey>>,
    /// How far the local clock is behind the server's.
    pub clock_offset: Option<SignedDuration>,
    /// The API's request limits.
    pub usage: Usage,
    /// Whether the thresholds are the defaults of `scale.go`, not configured ones.
    pub has_default_thresholds: bool,
    /// The drain program, if it cannot be found. Trying it would stop a queue worker.
    pub missing_drain: Option<String>,
}

/// Everything that the checks need.
#[derive(Debug, Clone)]
pub struct Facts<'a> {
    pub spec: &'a ClusterSpec,
    /// When to scale, as configured.
    pub policy: &'a Policy,
    pub observation: &'a Observation,
    /// The findings that the terminal interface also reports.
    pub findings: &'a [Finding],
    pub program: Program,
    /// All droplets of the account. Empty if they are unknown.
    pub account: Vec<Droplet>,
    /// The actions on the base droplet, newest first.
    pub base_actions: Vec<DropletAction>,
    /// All sizes on sale. Empty if they are unknown.
    pub sizes: Vec<Size>,
    /// All load balancers, if the cluster has one.
    pub load_balancers: Vec<LoadBalancer>,
}

impl<'a> Facts<'a> {
    /// Reads what an observation does not contain. Also returns what could not be read.
    pub async fn read(
        cloud: &dyn Cloud,
        spec: &'a ClusterSpec,
        policy: &'a Policy,
        observation: &'a Observation,
        findings: &'a [Finding],
        program: Program,
    ) -> (Self, Vec<Unchecked>) {
        let (account, base_actions, sizes, load_balancers) = future::join4(
            cloud.all_droplets(),
            OptionFuture::from(observation.base.map(|base| cloud.actions(base))),
            cloud.sizes(),
            OptionFuture::from(spec.has_load_balancer().then(|| cloud.load_balancers())),
        )
        .await;
        // A request that was not needed counts as an empty list.
        let base_actions = base_actions.unwrap_or(Ok(Vec::new()));
        let load_balancers = load_balancers.unwrap_or(Ok(Vec::new()));

        // The load balancers leave no gap: they only add notes and explanations.
        let mut gaps = Vec::new();
        gaps.extend(AccountPart::OtherDroplets.unless_read(&account));
        gaps.extend(AccountPart::BaseActions.unless_read(&base_actions));
        gaps.extend(AccountPart::Sizes.unless_read(&sizes));

        let facts = Self {
            spec,
            policy,
            observation,
            findings,
            program,
            account: account.unwrap_or_default(),
            base_actions: base_actions.unwrap_or_default(),
            sizes: sizes.unwrap_or_default(),
            load_balancers: load_balancers.unwrap_or_default(),
        };
        (facts, gaps)
    }

    /// Returns the base droplet, even if it lacks the cluster's tag.
    pub(crate) fn base(&self) -> Option<&Droplet> {
        let member = self.observation.base_member().map(|member| &member.droplet);
        member.or_else(|| self.account.iter().find(|droplet| self.spec.is_base(droplet)))
    }

    /// Returns the load balancer that the cluster's droplets are behind, if it is not the
    /// configured one.
    pub(crate) fn other_load_balancer(&self) -> Option<&LoadBalancer> {
        if self.observation.members.iter().any(|member| member.attached) {
            return None;
        }

        let configured = self.observation.load_balancer.as_ref().map(|balancer| &balancer.id);
        let mut others =
            self.load_balancers.iter().filter(|balancer| Some(&balancer.id) != configured);
        let members = &self.observation.members;
        others.find(|balancer| members.iter().any(|member| balancer.sends_to(&member.droplet)))
    }

    /// Returns the sizes that clones can have.
    pub(crate) fn clone_sizes(&self) -> Vec<&Size> {
        let mut sizes: Vec<&Size> = self.observation.clone_sizes.iter().collect();
        if self.spec.clone.size.is_none()
            && let Some(base) = self.observation.base_member()
        {
            sizes.push(&base.droplet.size);
        }
        sizes
    }

    /// Returns the largest maximum, whatever the time of day.
    pub fn max(&self) -> usize {
        let temporary = self.observation.temporary_limits().map(|limits| limits.max);
        self.policy.all_limits().map(|limits| limits.max).chain(temporary).max().unwrap_or_default()
    }
}
