//! Predicts the cluster after the running operation, so that the user can confirm the next change
//! without waiting. The operation that makes that change checks it again against the real cluster.

use std::collections::BTreeSet;

use super::state::ClusterState;
use crate::control::scaling::{
    Change, CloneProgress, Kind, OperationState, Outcome, Plan, Retry, Selection, Wish,
};
use crate::model::cluster::{
    ClusterSpec, DETACHED_TAG, Droplet, DropletId, DropletStatus, Health, Member, Observation,
    PROTECT_TAG, Role, Stage, Task, WorkKind,
};
use crate::model::policy::{Policy, Refusal};
use crate::util::amount::plural;

pub(crate) struct ExpectedCluster<'a> {
    pub observation: Observation,
    /// The clones in `observation` that do not serve yet.
    pub starting: Vec<DropletId>,
    /// Made-up IDs of starting clones for which DigitalOcean has not given one yet.
    placeholders: Vec<DropletId>,
    spec: &'a ClusterSpec,
    policy: &'a Policy,
}

impl<'a> ExpectedCluster<'a> {
    /// Returns the cluster that a resize starts from, or `None` until it has been read. A waiting
    /// resize is not included.
    pub fn of(cluster: &'a ClusterState) -> Option<Self> {
        let mut expected = Self::after_running_work(cluster)?;
        for change in cluster.waiting_operations() {
            expected.move_droplet(change);
        }
        expected.forget_load();
        Some(expected)
    }

    pub(super) fn after_running_work(cluster: &'a ClusterState) -> Option<Self> {
        let observed = cluster.observation()?;
        let mut expected = Self {
            observation: observed.clone(),
            starting: Vec::new(),
            placeholders: Vec::new(),
            spec: &cluster.spec,
            policy: &cluster.policy,
        };

        expected.observation.history.extend(observed.readings_as_samples(&cluster.policy));
        if cluster.is_operating() || observed.lock().is_some() {
            expected.finish_observed_work(observed);
        }
        if let Some(operation) = &cluster.operation
            && operation.ended_at.is_none_or(|end| end > observed.at)
        {
            expected.finish_own_work(operation);
        }
        if let Some(current) = &cluster.workload.current {
            expected.move_droplet(&current.change);
        }
        Some(expected)
    }

    /// Updates the prediction as if a change that has not started yet had succeeded.
    pub(super) fn finish(&mut self, change: &Change) {
        self.move_droplet(change);
        if let Change::Up(count) = change
            && let Ok(plan) = self.plan_addition(*count)
        {
            for name in plan.new_names() {
                self.add_unlisted(name, None);
            }
        }
    }

    /// Returns true if the droplets that will serve differ from those that serve in `present`.
    pub fn differs_from(&self, present: &Observation) -> bool {
        let id = |member: &Member| member.droplet.id;
        !self.observation.serving().map(id).eq(present.serving().map(id))
    }

    /// Returns the number of droplets that a resize starts from.
    pub fn count(&self) -> usize {
        self.observation.count_planned()
    }

    pub fn plan_addition(&self, clones: usize) -> Result<Plan, Refusal> {
        self.plan(&Change::Up(clones))
    }

    /// Returns the refusal of any other limit that would still prevent another clone if the
    /// policy's maximum were raised.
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

    /// Returns true if a plan removes a clone that has no ID yet. Such a plan cannot be confirmed,
    /// because a name alone does not identify a droplet safely.
    pub fn lacks_id(&self, plan: &Plan) -> bool {
        plan.existing().iter().any(|clone| self.placeholders.contains(&clone.droplet))
    }

    fn plan(&self, change: &Change) -> Result<Plan, Refusal> {
        let retry = Retry { observation: &self.observation, spec: self.spec, policy: self.policy };
        retry.plan(change, Wish::Change)
    }

    /// Clears the load readings, because they were measured with a different set of droplets. Load
    /// estimates must use the real observation.
    fn forget_load(&mut self) {
        self.observation.history.clear();
        self.observation.cluster_readings.clear();
        for member in &mut self.observation.members {
            member.readings.clear();
        }
    }

    /// Updates the prediction as if all unfinished work that the tags show had succeeded, whichever
    /// machine runs it.
    fn finish_observed_work(&mut self, observed: &Observation) {
        self.observation.locks.clear();
        for member in std::mem::take(&mut self.observation.members) {
            match member.stage() {
                Stage::Joining if member.lacks_confirmation() => {
                    self.observation.members.push(member);
                }
                Stage::Creating | Stage::Joining if observed.is_set_aside(&member) => {
                    self.observation.members.push(member);
                }
                Stage::Creating | Stage::Joining => self.add_starting(member),
                Stage::Leaving | Stage::Abandoned => self.leave_balancer(member.droplet.id),
                Stage::InService | Stage::Out(_) | Stage::Off | Stage::Finishing => {
                    self.observation.members.push(member);
                }
            }
        }

        for work in observed.current_work() {
            for id in work.droplets.iter().map(|member| member.droplet.id) {
                match work.kind {
                    WorkKind::Task(Task::Detach) => self.move_droplet(&Change::Detach(id)),
                    WorkKind::Task(Task::Attach) => self.move_droplet(&Change::Attach(id)),
                    _ => {}
                }
            }
        }
        // A droplet that a reboot or a command has taken out of service has the rolling tag, and is
        // expected to return unless its recovery has failed. A droplet that was already detached
        // before its reboot has no such tag, and stays detached.
        for member in &observed.members {
            if member.is_rolling() && !observed.is_set_aside(member) {
                self.put_into_service(member.droplet.id, self.health_after_check());
            }
        }
    }

    /// Updates the prediction as if a detach or an attach had succeeded. An attached droplet's
    /// health stays unknown, because the next change does not wait for its health check.
    fn move_droplet(&mut self, change: &Change) {
        match *change {
            Change::Detach(id) => self.detach(id),
            Change::Attach(id) => self.put_into_service(id, Health::Unknown),
            _ => {}
        }
    }

    fn detach(&mut self, id: DropletId) {
        let Some(member) = self.member_mut(id) else { return };
        member.attached = false;
        if member.role == Role::Clone {
            member.droplet.tags.extend([DETACHED_TAG, PROTECT_TAG].map(str::to_owned));
        }
        self.leave_balancer(id);
    }

    fn put_into_service(&mut self, id: DropletId, health: Health) {
        let Some(member) = self.member_mut(id) else { return };
        member.droplet.status = DropletStatus::Active;
        member.attached = true;
        member.failing_since = None;
        member.is_returning = false;
        member.health = health;

        if let Some(balancer) = &mut self.observation.load_balancer
            && !balancer.has(id)
        {
            balancer.members.push(id);
        }
    }

    /// Returns the health to assume for a droplet that enters service. If no droplet is known to be
    /// healthy, it is unknown too. Otherwise, the prediction would have one healthy droplet, next
    /// to which all others would look doubtful.
    fn health_after_check(&self) -> Health {
        let is_known = self.observation.members.iter().any(|it| it.health == Health::Healthy);
        if is_known { Health::Healthy } else { Health::Unknown }
    }

    fn leave_balancer(&mut self, id: DropletId) {
        if let Some(balancer) = &mut self.observation.load_balancer {
            balancer.members.retain(|member| *member != id);
        }
    }

    fn member_mut(&mut self, id: DropletId) -> Option<&mut Member> {
        self.observation.members.iter_mut().find(|member| member.droplet.id == id)
    }

    /// Updates the prediction with the clones that this process's operation adds or removes, which
    /// the last refresh may not show yet.
    fn finish_own_work(&mut self, operation: &OperationState) {
        for clone in &operation.clones {
            if matches!(clone.outcome, Some(Outcome::Failed(_) | Outcome::Refused(_))) {
                continue;
            }
            match (operation.kind, &clone.name) {
                (Kind::Up, Some(name)) => self.add_unlisted(name, clone.droplet),
                (Kind::Down, _) => self.remove_listed(clone),
                _ => {}
            }
        }
    }

    fn remove_listed(&mut self, clone: &CloneProgress) {
        let Some(id) = clone.droplet else { return };
        self.observation.members.retain(|member| member.droplet.id != id);
        self.leave_balancer(id);
    }

    fn add_unlisted(&mut self, name: &str, known_id: Option<DropletId>) {
        let observation = &self.observation;
        let Some(base) = observation.base_member() else { return };
        if observation.members.iter().any(|member| member.droplet.name == name) {
            return;
        }

        let id = known_id.unwrap_or(DropletId(u64::MAX - self.placeholders.len() as u64));
        if known_id.is_none() {
            self.placeholders.push(id);
        }
        let name = name.to_owned();
        let mut droplet = Droplet { id, name, created_at: observation.at, ..base.droplet.clone() };
        droplet.size.price = observation.clone_price(self.spec);
        droplet.image = None;
        self.add_starting(Member::new(droplet, Role::Clone, true));
    }

    fn add_starting(&mut self, mut clone: Member) {
        clone.droplet.tags = vec![self.spec.tag.clone(), self.spec.ownership_tag()];
        let id = clone.droplet.id;
        let health = self.health_after_check();
        self.starting.push(id);
        self.observation.members.push(clone);
        self.put_into_service(id, health);
    }
}
