//! Changes that are made without the API: in the control panel, or with the keys of the demo.

use std::sync::Arc;

use super::{Flaw, World};
use crate::simulator::droplet::State;
use crate::simulator::trouble::Trouble;

impl World {
    /// Multiplies the current load.
    pub fn scale_load(&mut self, factor: f64) {
        self.set_load_factor(self.load_factor * factor);
    }

    /// Multiplies the load of the scenario.
    pub fn set_load_factor(&mut self, factor: f64) {
        self.load_factor = factor.clamp(0.05, 20.0);
    }

    /// Changes how late samples and the results of health checks arrive.
    pub fn set_metrics_lag(&mut self, lag: std::time::Duration) {
        std::sync::Arc::make_mut(&mut self.scenario).metrics.lag = lag;
    }

    /// Makes all API requests fail, or ends that.
    pub fn set_outage(&mut self, has_outage: bool) {
        self.has_outage = has_outage;
    }

    /// Lets many requests fail while the droplets wait for the database, or ends that.
    pub fn stall_database(&mut self, is_stalled: bool) {
        self.is_database_stalled = is_stalled;
    }

    /// Lets a crawler send most of the requests, or ends that.
    pub fn set_crawler(&mut self, has_crawler: bool) {
        self.has_crawler = has_crawler;
    }

    /// Powers a droplet off, as in a crash. Returns false if it was off.
    pub fn power_off(&mut self, id: u64) -> bool {
        let Some(droplet) = self.droplets.get_mut(&id) else { return false };
        if !droplet.is_on() {
            return false;
        }

        droplet.state = State::Off;
        droplet.ready_at_ms = None;
        droplet.machine.reboot();
        self.update_members();
        true
    }

    /// Adds a snapshot of the base droplet, and returns its id.
    pub fn add_snapshot(&mut self, name: &str, flaw: Flaw) -> u64 {
        let base =
            self.droplets.values().find(|droplet| droplet.name == self.scenario.cluster.base);
        self.add_version(name, flaw, base.map_or(0, |base| base.id))
    }

    /// Adds a snapshot of a droplet that existed only to build it, and returns its id.
    pub fn add_built_image(&mut self, name: &str, flaw: Flaw) -> u64 {
        self.add_version(name, flaw, 1)
    }

    fn add_version(&mut self, name: &str, flaw: Flaw, droplet: u64) -> u64 {
        let id = self.add_image(name, droplet);
        let now = self.now_ms;
        if let Some(image) = self.images.last_mut() {
            image.created_at_ms = now;
            image.flaw = flaw;
        }
        id
    }

    pub fn delete_snapshot(&mut self, id: u64) {
        self.images.retain(|image| image.id != id);
    }

    pub fn rename_snapshot(&mut self, id: u64, name: &str) {
        if let Some(image) = self.images.iter_mut().find(|image| image.id == id) {
            name.clone_into(&mut image.name);
        }
    }

    /// Deletes a droplet in any state.
    pub fn delete_by_hand(&mut self, id: u64) {
        self.remove(id);
    }

    pub fn rename(&mut self, id: u64, name: &str) {
        if let Some(droplet) = self.droplets.get_mut(&id) {
            name.clone_into(&mut droplet.name);
        }
    }

    pub fn rename_balancer(&mut self, id: &str, name: &str) {
        if let Some(balancer) = self.balancers.iter_mut().find(|balancer| balancer.id == id) {
            name.clone_into(&mut balancer.name);
        }
    }

    /// Fills a droplet's disk to this share.
    pub fn fill_disk(&mut self, id: u64, share: f64) {
        if let Some(droplet) = self.droplets.get_mut(&id) {
            droplet.machine.fill_disk(share);
        }
    }

    /// Starts or stops a program that keeps a vCPU busy.
    pub fn toggle_runaway(&mut self, id: u64) {
        if let Some(droplet) = self.droplets.get_mut(&id) {
            droplet.machine.runaway_since_s = match droplet.machine.runaway_since_s {
                Some(_) => None,
                None => Some(self.now_ms / 1000),
            };
        }
    }

    /// Starts or stops a droplet's metrics agent.
    pub fn set_agent(&mut self, id: u64, reports: bool) {
        if let Some(droplet) = self.droplets.get_mut(&id) {
            droplet.agent_reports = reports;
        }
    }

    /// Makes a droplet answer with errors although it passes its health check, or ends that.
    pub fn set_errors(&mut self, id: u64, answers_errors: bool) {
        if let Some(droplet) = self.droplets.get_mut(&id) {
            droplet.answers_errors = answers_errors;
        }
    }

    /// Like [`Self::set_errors`], for a share of the requests from 0 to 1.
    pub fn set_error_share(&mut self, id: u64, share: f64) {
        if let Some(droplet) = self.droplets.get_mut(&id) {
            droplet.error_share = share;
        }
    }

    /// Starts a trouble that the scenario does not have.
    pub fn add_trouble(&mut self, trouble: Trouble) {
        Arc::make_mut(&mut self.scenario).workload.troubles.push(trouble);
    }

    /// Installs a version on a droplet, so that its later snapshots have the same flaw.
    pub fn install(&mut self, id: u64, flaw: Flaw) {
        self.installed.insert(id, flaw);
        self.set_errors(id, flaw == Flaw::Errors);
        self.set_unhealthy(id, flaw == Flaw::Dead);
    }

    /// Rebuilds a droplet from a snapshot at once. It keeps its id and its tags.
    pub fn rebuild(&mut self, id: u64, image: u64) {
        let flaw = self.images.iter().find(|known| known.id == image).map(|image| image.flaw);
        if let Some(droplet) = self.droplets.get_mut(&id) {
            droplet.image = image;
        }
        self.install(id, flaw.unwrap_or_default());
        self.add_action(id, "rebuild", Some(0));
    }

    /// Makes a droplet fail all requests, or ends that.
    pub fn set_unhealthy(&mut self, id: u64, unhealthy: bool) {
        if let Some(droplet) = self.droplets.get_mut(&id) {
            droplet.unhealthy = unhealthy;
        }
        self.update_members();
    }

    /// Changes how many droplets the account may have.
    pub fn set_droplet_limit(&mut self, limit: usize) {
        Arc::make_mut(&mut self.scenario).account.droplet_limit = limit;
    }

    /// Ends all random faults of the scenario.
    pub fn stop_faults(&mut self) {
        let scenario = Arc::make_mut(&mut self.scenario);
        scenario.boot.stuck = 0.0;
        scenario.boot.vanish = 0.0;
        scenario.boot.sick = 0.0;
        scenario.metrics.silent = 0.0;
        scenario.faults.clear();
    }

    /// Removes a droplet from all load balancers, even busy ones.
    pub fn detach_by_hand(&mut self, id: u64) {
        for balancer in self.balancers.iter_mut().filter(|balancer| balancer.tag.is_none()) {
            balancer.members.remove(&id);
        }
    }
}
