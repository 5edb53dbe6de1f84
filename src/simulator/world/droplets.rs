//! Droplets, their images and their actions.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

use super::invoice::FormerDroplet;
use super::lasting::ENDLESS_MS;
use super::{Action, Flaw, POOL_TAG, World, ms};
use crate::io::cloud::{ActionStatus, NewDroplet, RebootMethod};
use crate::model::cluster::{
    DropletId, Health, MAX_NEW_DROPLETS, Metric, Pool, PoolEvent, PoolMember, PoolStatus,
};
use crate::simulator::balancer::PROJECT;
use crate::simulator::droplet::{Blueprint, DEFAULT_PROJECT, Droplet, State};
use crate::simulator::machine::Machine;
use crate::simulator::{ApiError, size};

/// How long the action of a shutdown without effect runs.
const SHUTDOWN_WITHOUT_EFFECT: Duration = Duration::from_secs(300);

const POOL_MAXIMUM: usize = 5;
const POOL_TARGET_SHARE: f64 = 0.5;

/// The VPC of droplets that do not ask for one.
pub const DEFAULT_VPC: &str = "760e09ef-dc84-11e8-981e-3cfdfeaae000";

impl World {
    /// Returns the droplets with this tag, ordered by id. Like all lists, it is outdated by
    /// `consistency.list_lag`.
    pub fn droplets_tagged(&self, tag: &str) -> Vec<&Droplet> {
        let at = self.listed_ms();
        let deleted = self
            .deleted
            .iter()
            .filter(|(deleted_at, _)| *deleted_at > at)
            .map(|(_, droplet)| droplet);

        let had_tag = |droplet: &&Droplet| {
            self.is_visible(droplet) && droplet.tags_at(at).is_some_and(|tags| tags.contains(tag))
        };
        let mut found: Vec<&Droplet> =
            self.droplets.values().chain(deleted).filter(had_tag).collect();
        found.sort_by_key(|droplet| droplet.id);
        found
    }

    /// Returns the time whose state lists show, in milliseconds since 1970.
    pub(crate) fn listed_ms(&self) -> i64 {
        self.now_ms - ms(self.scenario.consistency.list_lag)
    }

    /// Returns all droplets in their current state, even those that the API cannot find yet.
    pub fn droplets(&self) -> impl Iterator<Item = &Droplet> {
        self.droplets.values()
    }

    /// Returns true if the API can find a droplet. New ones are missing for
    /// `consistency.droplet_found_after`.
    pub(crate) fn is_visible(&self, droplet: &Droplet) -> bool {
        self.now_ms - droplet.created_at_ms >= ms(self.scenario.consistency.droplet_found_after)
    }

    /// Returns one droplet, if the API can find it.
    pub fn droplet(&self, id: u64) -> Result<&Droplet, ApiError> {
        self.droplets
            .get(&id)
            .filter(|droplet| self.is_visible(droplet))
            .ok_or_else(ApiError::not_found)
    }

    /// Creates a droplet and returns its id.
    pub fn create_droplet(&mut self, new: &NewDroplet) -> Result<(u64, Action), ApiError> {
        let size = size::by_slug(&new.size).ok_or_else(ApiError::invalid_size)?;
        self.check_new_droplet(new, size)?;
        self.lasting.check_new_droplet(new)?;
        self.check_room_for_droplet()?;

        let id = self.add_droplet(Blueprint {
            name: new.name.clone(),
            size,
            region: new.region.clone(),
            vpc: new.vpc.clone().unwrap_or_else(|| DEFAULT_VPC.to_owned()),
            image: new.image,
            tags: new.tags.iter().cloned().collect(),
            monitoring: new.monitoring,
            is_private: new.is_private,
            has_ipv6: new.has_ipv6,
        });
        self.set_subnet(id, new.subnet.as_deref());
        let boot_ms = self.start_boot(id);
        Ok((id, self.add_action(id, "create", boot_ms)))
    }

    /// Puts a droplet into a subnet of its VPC, or into the default one.
    pub fn set_subnet(&mut self, id: u64, subnet: Option<&str>) {
        if let Some(droplet) = self.droplets.get_mut(&id) {
            droplet.subnet = subnet.map(str::to_owned);
        }
    }

    fn check_room_for_droplet(&self) -> Result<(), ApiError> {
        if self.droplets.len() >= self.scenario.account.droplet_limit {
            return Err(ApiError::droplet_limit());
        }

        let booting = self
            .droplets()
            .filter(|droplet| matches!(droplet.state, State::New { active_at_ms: Some(_) }));
        if booting.count() >= MAX_NEW_DROPLETS {
            return Err(ApiError::too_many_new_droplets());
        }
        Ok(())
    }

    pub(super) fn add_droplet(&mut self, mut blueprint: Blueprint) -> u64 {
        let id = self.next_id();
        blueprint.tags =
            blueprint.tags.into_iter().map(|tag| self.find_or_create_tag(tag)).collect();

        let load_smoothing_s = self.scenario.metrics.load_smoothing.as_secs_f64();
        let size = blueprint.size;
        let machine = Machine::new(
            size.vcpus,
            size.memory_mib,
            size.disk_gib,
            self.rng.u64(..),
            load_smoothing_s,
        );
        self.droplets.insert(id, Droplet::new(id, self.now_ms, blueprint, machine));
        id
    }

    /// Chooses random faults for a new droplet. Returns its boot time, or `None` if it never
    /// becomes active.
    fn start_boot(&mut self, id: u64) -> Option<i64> {
        let boot = &self.scenario.boot;
        let variation = 1.0 + boot.jitter * (self.rng.f64() * 2.0 - 1.0);
        let varied_boot_ms = ms(boot.time.mul_f64(variation));

        // The number of random numbers is always the same, so that one setting does not change the
        // effect of others.
        let mut happens = |probability: f64| self.rng.f64() < probability;
        let is_stuck = happens(boot.stuck);
        let vanishes = happens(boot.vanish);
        let unhealthy = happens(boot.sick);
        let silent = happens(self.scenario.metrics.silent);

        let mut boot_ms = if is_stuck { None } else { Some(varied_boot_ms) };
        if self.lasting.catch_creation(id) {
            boot_ms = Some(ENDLESS_MS);
        }
        let active_at_ms = boot_ms.map(|boot_ms| self.now_ms + boot_ms);
        if let Some(droplet) = self.droplets.get_mut(&id) {
            let flaw =
                self.images.iter().find(|image| image.id == droplet.image).map(|image| image.flaw);
            droplet.state = State::New { active_at_ms };
            droplet.vanishes = vanishes;
            droplet.unhealthy = unhealthy || flaw == Some(Flaw::Dead);
            droplet.answers_errors = flaw == Some(Flaw::Errors);
            droplet.agent_reports &= !silent;
        }
        boot_ms
    }

    pub(crate) fn assign_to_project(&mut self, project: &str, id: u64) -> Result<(), ApiError> {
        if ![PROJECT, DEFAULT_PROJECT].contains(&project) {
            return Err(ApiError::not_found());
        }
        self.droplet(id)?;
        let droplet = self.droplets.get_mut(&id).ok_or_else(ApiError::not_found)?;
        project.clone_into(&mut droplet.project);
        Ok(())
    }

    pub(crate) fn pool_members(&self) -> Vec<u64> {
        self.droplets()
            .filter(|droplet| droplet.tags.contains(POOL_TAG))
            .map(|droplet| droplet.id)
            .collect()
    }

    /// Returns the Autoscale Pool, if it has droplets.
    pub(crate) fn pools(&self) -> Vec<Pool> {
        let mut members = BTreeMap::new();
        for id in self.pool_members() {
            let reason = self.pool_unhealthy_reason(id);
            let health = if reason.is_none() { Health::Healthy } else { Health::Unhealthy };
            let unhealthy_reason = reason.unwrap_or_default().to_owned();
            members.insert(DropletId(id), PoolMember { health, unhealthy_reason });
        }
        if members.is_empty() {
            return Vec::new();
        }

        vec![Pool {
            id: "0d3db13e-a604-4944-9827-7ec2642d32ac".to_owned(),
            name: "pool".to_owned(),
            limits: Some((1, members.len().max(POOL_MAXIMUM))),
            targets: [(Metric::Cpu, POOL_TARGET_SHARE * 100.0)].into(),
            status: if self.has_pool_failed() { PoolStatus::Error } else { PoolStatus::Normal },
            members,
            history: None,
        }]
    }

    pub(crate) fn pool_unhealthy_reason(&self, id: u64) -> Option<&'static str> {
        let droplet = self.droplets.get(&id)?;
        let is_down = droplet.unhealthy || droplet.machine.conditions.is_down;
        if is_down { Some("the droplet does not respond") } else { None }
    }

    /// Returns true if the pool needs another droplet, but the account has reached its limit.
    pub(crate) fn has_pool_failed(&self) -> bool {
        let members = self.pool_members();
        let is_busy = |droplet: &Droplet| {
            let target_vcpus = POOL_TARGET_SHARE * f64::from(droplet.size.vcpus);
            droplet.machine.own_vcpus.is_some_and(|vcpus| vcpus > target_vcpus)
        };
        members.len() < POOL_MAXIMUM
            && members.iter().filter_map(|id| self.droplets.get(id)).any(is_busy)
            && self.droplets.len() >= self.scenario.account.droplet_limit
    }

    /// Returns how the pool grew to its size, one droplet every 20 minutes before the start. If it has
    /// failed, it did so five minutes before the start.
    pub(crate) fn pool_history(&self) -> Vec<PoolEvent> {
        let count = self.pool_members().len();
        let mut changes = Vec::new();
        let mut second = self.scenario_start_ms / 1000;
        if self.has_pool_failed()
            && let Ok(at) = Timestamp::from_second(second - 5 * 60)
        {
            let error_reason = ApiError::droplet_limit().message;
            changes.push(PoolEvent {
                at,
                from: count,
                to: count + 1,
                has_failed: true,
                error_reason,
            });
        }

        for size in (2..=count).rev() {
            second -= 20 * 60;
            if let Ok(at) = Timestamp::from_second(second) {
                changes.push(PoolEvent { at, from: size - 1, to: size, ..PoolEvent::default() });
            }
        }
        changes
    }

    pub fn delete_droplet(&mut self, id: u64) -> Result<(), ApiError> {
        self.droplet(id)?;
        if self.has_running_action(id) {
            return Err(self.pending_event());
        }
        self.remove(id);
        Ok(())
    }

    /// Returns a droplet that can execute an action.
    pub(super) fn idle_droplet(&self, id: u64) -> Result<&Droplet, ApiError> {
        let droplet = self.droplet(id)?;
        if droplet.is_locked() || self.has_running_action(id) {
            Err(self.pending_event())
        } else {
            Ok(droplet)
        }
    }

    /// Returns the error for a busy droplet. Its two wordings alternate from call to call.
    pub(super) fn pending_event(&self) -> ApiError {
        ApiError::pending_event(self.calls.is_multiple_of(2))
    }

    fn has_running_action(&self, droplet: u64) -> bool {
        let mut actions = self.actions.iter().rev().filter(|action| action.droplet == droplet);
        actions.any(|action| action.status(self.now_ms) == ActionStatus::InProgress)
    }

    /// Removes a droplet and everything that refers to it.
    pub(super) fn remove(&mut self, id: u64) {
        let Some(droplet) = self.droplets.remove(&id) else { return };
        for balancer in &mut self.balancers {
            balancer.members.remove(&id);
        }
        self.telemetry.forget(id);
        self.add_action(id, "destroy", Some(0));
        self.former_droplets.push(FormerDroplet::new(&droplet, self.now_ms));
        self.deleted.push((self.now_ms, droplet));
    }

    /// Shuts a droplet down. The request is also accepted if it has no effect, for example because
    /// the droplet is off. Then its action blocks other changes for minutes.
    pub fn shut_down(&mut self, id: u64) -> Result<Action, ApiError> {
        let is_off = self.idle_droplet(id)?.state == State::Off;
        if is_off || self.is_shutdown_ignored() {
            return Ok(self.add_action(id, "shutdown", Some(ms(SHUTDOWN_WITHOUT_EFFECT))));
        }

        let hangs = self.lasting.catch_shutdown(id);
        let shutdown_ms = if hangs { ENDLESS_MS } else { ms(self.scenario.boot.shutdown) };
        let off_at_ms = self.now_ms + shutdown_ms;
        let droplet = self.droplets.get_mut(&id).ok_or_else(ApiError::not_found)?;
        droplet.state = State::ShuttingDown { off_at_ms };
        // The droplet is off a moment before its action ends.
        Ok(self.add_action(id, "shutdown", Some(shutdown_ms * 5 / 4)))
    }

    fn is_shutdown_ignored(&mut self) -> bool {
        let ignored = self.scenario.boot.ignored_shutdowns;
        ignored > 0.0 && self.rng.f64() < ignored
    }

    /// Reboots a droplet, which cures its application unless the image is broken. Only a power
    /// cycle shows in its status.
    pub(crate) fn reboot(&mut self, id: u64, method: RebootMethod) -> Result<Action, ApiError> {
        if !self.idle_droplet(id)?.is_on() {
            return Err(ApiError::unprocessable("Droplet is currently off."));
        }
        if method == RebootMethod::Graceful && self.is_shutdown_ignored() {
            return Ok(self.add_action(id, method.action(), None));
        }

        let duration_ms = ms(self.scenario.boot.shutdown * 2);
        let active_at_ms = self.now_ms + duration_ms;
        let droplet = self.droplets.get_mut(&id).ok_or_else(ApiError::not_found)?;
        if method == RebootMethod::PowerCycle {
            droplet.state = State::PoweringOn { active_at_ms };
        }
        droplet.ready_at_ms = Some(active_at_ms + ms(self.scenario.boot.ready_after));
        droplet.unhealthy =
            self.images.iter().any(|image| image.id == droplet.image && image.flaw == Flaw::Dead);
        droplet.machine.reboot();

        self.update_droplets();
        self.update_members();
        Ok(self.add_action(id, method.action(), Some(duration_ms)))
    }

    pub fn cut_power(&mut self, id: u64) -> Result<Action, ApiError> {
        self.idle_droplet(id)?;
        if !self.power_off(id) {
            return Err(ApiError::unprocessable("Droplet is already powered off."));
        }
        Ok(self.add_action(id, "power_off", Some(0)))
    }

    pub fn power_on(&mut self, id: u64) -> Result<Action, ApiError> {
        if self.idle_droplet(id)?.state != State::Off {
            return Err(ApiError::unprocessable("Droplet is already powered on."));
        }

        let hangs = self.lasting.catch_power_on(id);
        let duration_ms = if hangs { ENDLESS_MS } else { ms(self.scenario.boot.shutdown) };
        let active_at_ms = self.now_ms + duration_ms;
        let droplet = self.droplets.get_mut(&id).ok_or_else(ApiError::not_found)?;
        droplet.state = State::PoweringOn { active_at_ms };
        let action = self.add_action(id, "power_on", Some(duration_ms));
        self.update_droplets();
        Ok(action)
    }

    pub fn action(&self, id: u64) -> Result<&Action, ApiError> {
        self.actions.iter().find(|action| action.id == id).ok_or_else(ApiError::not_found)
    }

    /// Returns the actions on all droplets, including deleted ones, newest first.
    pub fn all_actions(&self) -> impl Iterator<Item = &Action> {
        self.actions.iter().rev()
    }

    /// Returns the actions on a droplet, newest first.
    pub fn actions(&self, droplet: u64) -> Result<Vec<&Action>, ApiError> {
        self.droplet(droplet)?;
        Ok(self.all_actions().filter(|action| action.droplet == droplet).collect())
    }
}
