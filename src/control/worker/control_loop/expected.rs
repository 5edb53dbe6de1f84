//! The cluster as it will be after the running operation, so that a person can confirm the next
//! change already. The operation that makes that change checks it against the real cluster.

use std::collections::BTreeSet;

use super::state::ClusterState;
use crate::control::scaling::{
    Change, CloneProgress, Kind, OperationState, Outcome, Plan, Retry, Selection, Wish,
};
use crate::model::cluster::{
    ClusterSpec, Droplet, DropletId, DropletStatus, Health, Member, Observation, Role, Stage,
};
use crate::model::policy::{Policy, Refusal};
use crate::util::amount::plural;

pub(crate) struct ExpectedCluster<'a> {
    pub observation: Observation,
    /// The clones in `observation` that do not serve yet.
    pub starting: Vec<DropletId>,
    /// The names of the clones that still exist, but are not counted.
    pub leaving: Vec<String>,
    /// Made-up IDs of starting clones for which DigitalOcean has not given one yet.
    placeholders: Vec<DropletId>,
    spec: &'a ClusterSpec,
    policy: &'a Policy,
}

impl<'a> ExpectedCluster<'a> {
    /// Returns `None` until the cluster has been read. A waiting resize is not included.
    pub fn of(cluster: &'a ClusterState) -> Option<Self> {
        let observed = cluster.observation()?;
        let mut expected = Self {
            observation: observed.clone(),
            starting: Vec::new(),
            leaving: Vec::new(),
            placeholders: Vec::new(),
            spec: &cluster.spec,
            policy: &cluster.policy,
        };

        if cluster.is_operating() || observed.lock().is_some() {
            expected.finish_observed_work();
        }
        if let Some(operation) = &cluster.operation
            && operation.ended_at.is_none_or(|end| end > observed.at)
        {
            expected.finish_own_work(operation);
        }
        expected.forget_load();
        Some(expected)
    }

    /// Returns the number of droplets that a resize starts from.
    pub fn count(&self) -> usize {
        self.observation.count_planned()
    }

    pub fn plan_addition(&self, clones: usize) -> Result<Plan, Refusal> {
        self.plan(&Change::Up(clones))
    }

    /// Returns the limit that would allow no further clone even with a higher maximum.
    pub fn limit_beyond_maximum(&self) -> Option<Refusal> {
        self.policy.limit_beyond_maximum(&self.observation, self.spec)
    }

    /// Plans to remove up to this many clones, starting with the preferred ones.
    pub fn plan_removal(&self, clones: usize, preferred: &[DropletId]) -> Result<Plan, Refusal> {
        let mut ids: Vec<DropletId> = preferred.iter().copied().take(clones).collect();
        if ids.len() < clones {
            let chosen: BTreeSet<DropletId> = ids.iter().copied().collect();
            let order = self.observation.removal_order(self.spec);
            let further = order.into_iter().filter(|id| !chosen.contains(id));
            ids.extend(further.take(clones - ids.len()));
        }

        let found = ids.len();
        let mut plan = self.plan(&Change::Down(Selection::Droplets(ids)))?;
        if found < clones && plan.limit.is_none() {
            plan.warnings.push(format!("only {} can be removed", plural(found, "clone")));
            plan.limit = Some(Refusal::NoClone { guests: self.observation.count_guests() });
        }
        Ok(plan)
    }

    /// Returns true if a plan removes a clone that has no ID yet. It cannot be confirmed, because a
    /// name is no proof of which droplet was meant.
    pub fn lacks_id(&self, plan: &Plan) -> bool {
        plan.existing().iter().any(|clone| self.placeholders.contains(&clone.droplet))
    }

    fn plan(&self, change: &Change) -> Result<Plan, Refusal> {
        let retry = Retry { observation: &self.observation, spec: self.spec, policy: self.policy };
        retry.plan(change, Wish::Change)
    }

    /// Clears the load, which other droplets have carried. Estimates must use the real observation.
    fn forget_load(&mut self) {
        self.observation.history.clear();
        self.observation.cluster_readings.clear();
        for member in &mut self.observation.members {
            member.readings.clear();
        }
    }

    /// Assumes success for the additions and removals that tags show, on whichever machine.
    fn finish_observed_work(&mut self) {
        self.observation.locks.clear();
        for member in std::mem::take(&mut self.observation.members) {
            match member.stage() {
                Stage::Joining if member.lacks_confirmation() => {
                    self.observation.members.push(member);
                }
                Stage::Creating | Stage::Joining => self.add_starting(member),
                Stage::Leaving | Stage::Abandoned => self.add_leaving(member),
                Stage::InService | Stage::Out(_) | Stage::Off | Stage::Finishing => {
                    self.observation.members.push(member);
                }
            }
        }
    }

    /// Adds what this process knows before a refresh shows it.
    fn finish_own_work(&mut self, operation: &OperationState) {
        for clone in &operation.clones {
            if matches!(clone.outcome, Some(Outcome::Failed(_) | Outcome::Refused(_))) {
                continue;
            }
            match operation.kind {
                Kind::Up => self.add_unlisted(clone),
                Kind::Down => self.remove_listed(clone),
                _ => {}
            }
        }
    }

    fn remove_listed(&mut self, clone: &CloneProgress) {
        let members = &mut self.observation.members;
        if let Some(index) =
            members.iter().position(|member| Some(member.droplet.id) == clone.droplet)
        {
            let member = members.remove(index);
            self.add_leaving(member);
        }
    }

    fn add_leaving(&mut self, clone: Member) {
        if let Some(balancer) = &mut self.observation.load_balancer {
            balancer.members.retain(|id| *id != clone.droplet.id);
        }
        self.leaving.push(clone.droplet.name);
    }

    fn add_unlisted(&mut self, clone: &CloneProgress) {
        let observation = &self.observation;
        let Some(name) = clone.name.clone() else { return };
        let Some(base) = observation.base_member() else { return };
        if observation.members.iter().any(|member| member.droplet.name == name) {
            return;
        }

        let id = clone.droplet.unwrap_or(DropletId(u64::MAX - self.placeholders.len() as u64));
        if clone.droplet.is_none() {
            self.placeholders.push(id);
        }
        let mut droplet = Droplet { id, name, created_at: observation.at, ..base.droplet.clone() };
        droplet.size.price = observation.clone_price(self.spec);
        droplet.image = None;
        self.add_starting(Member::new(droplet, Role::Clone, true));
    }

    fn add_starting(&mut self, mut clone: Member) {
        clone.droplet.tags = vec![self.spec.tag.clone(), self.spec.ownership_tag()];
        clone.droplet.status = DropletStatus::Active;
        clone.attached = true;
        clone.failing_since = None;
        // Where no droplet has a result, a healthy one would make all others look doubtful.
        let is_health_known =
            self.observation.members.iter().any(|member| member.health == Health::Healthy);
        clone.health = if is_health_known { Health::Healthy } else { Health::Unknown };

        if let Some(balancer) = &mut self.observation.load_balancer
            && !balancer.has(clone.droplet.id)
        {
            balancer.members.push(clone.droplet.id);
        }
        self.starting.push(clone.droplet.id);
        self.observation.members.push(clone);
    }
}
