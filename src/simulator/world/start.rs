//! Creates the account of a scenario.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use super::certificates::Tls;
use super::droplets::DEFAULT_VPC;
use super::{FIRST_IMAGE_ID, Flaw, Image, POOL_TAG, World, ms};
use crate::model::cluster::ownership_tag;
use crate::simulator::balancer::{Balancer, Traffic};
use crate::simulator::clients::Clients;
use crate::simulator::droplet::{Blueprint, State};
use crate::simulator::limits::Limits;
use crate::simulator::reports::CheckLog;
use crate::simulator::scenario::{BalancerConfig, DropletsConfig, SnapshotConfig};
use crate::simulator::telemetry::Telemetry;
use crate::simulator::workload::Workload;
use crate::simulator::{Scenario, ScenarioError, size};

/// The public image of the base droplet.
const PUBLIC_IMAGE: u64 = 155_133_621;
const TWENTY_DAYS_MS: i64 = 20 * 86_400_000;

impl World {
    /// Creates the account of a scenario that starts at `now_ms`. The same seed gives the same
    /// account.
    pub fn new(scenario: &Scenario, seed: u64, now_ms: i64) -> Result<Self, ScenarioError> {
        Self::before_start(scenario, seed, now_ms, now_ms)
    }

    /// Creates the account as it is at `now_ms`, while the scenario only starts later.
    pub(crate) fn before_start(
        scenario: &Scenario,
        seed: u64,
        now_ms: i64,
        scenario_start_ms: i64,
    ) -> Result<Self, ScenarioError> {
        let invalid =
            |problem| ScenarioError::Invalid { name: scenario.description.clone(), problem };
        let workload =
            Workload::new(&scenario.workload, scenario.folder.as_deref(), seed).map_err(invalid)?;
        let start_ms = now_ms - ms(scenario.history);
        let metrics = &scenario.metrics;
        let step_s = ms(metrics.step) / 1000;
        let interval_ms = step_s * 1000;
        let next_sample_ms = (start_ms.div_euclid(interval_ms) + 1) * interval_ms;

        let mut world = Self {
            scenario: Arc::new(scenario.clone()),
            rng: fastrand::Rng::with_seed(seed),
            call_rng: fastrand::Rng::with_seed(!seed),
            now_ms: start_ms,
            updated_ms: start_ms,
            load_ms: start_ms,
            scenario_start_ms,
            simulation_start_ms: start_ms,
            past_requests_per_droplet: 0.0,
            droplets: BTreeMap::new(),
            deleted: Vec::new(),
            former_droplets: Vec::new(),
            first_members: Vec::new(),
            tags: BTreeMap::new(),
            images: Vec::new(),
            unfinished_images: Vec::new(),
            installed: BTreeMap::new(),
            balancers: Vec::new(),
            firewalls: Vec::new(),
            check_log: CheckLog::default(),
            unfollowed_since_ms: BTreeMap::new(),
            tls: Tls::default(),
            actions: Vec::new(),
            replicas: VecDeque::new(),
            last_id: 3_164_000,
            workload,
            clients: Clients::default(),
            load_factor: 1.0,
            has_outage: false,
            lasting: super::lasting::LastingFaults::default(),
            is_database_stalled: false,
            has_crawler: false,
            seed,
            totals: super::Totals::default(),
            telemetry: Telemetry::new(
                step_s,
                ms(metrics.retention) / 1000,
                ms(metrics.past) / 1000,
            ),
            next_sample_ms,
            limits: Limits::new(scenario.limits.hour, scenario.limits.minute),
            injection: None,
            meter: None,
            before_call: None,
            after_call: None,
            log: None,
            calls: 0,
        };

        world.past_requests_per_droplet = world.mean_past_requests_per_droplet();
        world.add_resources(scenario);
        world.advance(now_ms);
        Ok(world)
    }

    fn add_resources(&mut self, scenario: &Scenario) {
        self.add_other_resources();
        self.add_cluster();
        self.add_configured_firewall();
        for config in &scenario.droplets {
            self.add_neighbours(config);
        }
        for version in &scenario.versions {
            if version.built_elsewhere {
                self.add_built_image(&version.name, version.flaw);
            } else {
                self.add_snapshot(&version.name, version.flaw);
            }
        }
        self.remember_first_members();
    }

    fn add_other_resources(&mut self) {
        let others = self.scenario.others;
        for (tag, count) in [("other", others.droplets), (POOL_TAG, others.pool_droplets)] {
            for n in 1..=count {
                self.add_running_droplet(Blueprint {
                    name: format!("{tag}-{n:03}"),
                    size: size::SIZES[0],
                    region: self.scenario.region.clone(),
                    vpc: DEFAULT_VPC.to_owned(),
                    image: 1,
                    tags: BTreeSet::from([tag.to_owned()]),
                    monitoring: false,
                    is_private: false,
                    has_ipv6: false,
                });
            }
        }

        for n in 1..=others.snapshots {
            self.add_image(&format!("other-snapshot-{n:03}"), 1);
        }
        for n in 1..=others.load_balancers {
            self.add_balancer(&format!("other-lb-{n:03}"), None);
        }
        self.tags.extend((1..=others.tags).map(|n| (format!("other-tag-{n:03}"), self.now_ms)));
    }

    fn add_neighbours(&mut self, config: &DropletsConfig) {
        let size = size::by_slug(&config.size).unwrap_or(size::SIZES[0]);
        for n in 1..=config.count {
            let id = self.add_droplet(Blueprint {
                name: if config.count == 1 {
                    config.name.clone()
                } else {
                    format!("{}-{n}", config.name)
                },
                size,
                region: self.scenario.region.clone(),
                vpc: DEFAULT_VPC.to_owned(),
                image: PUBLIC_IMAGE,
                tags: config.tags.iter().cloned().collect(),
                monitoring: config.agent,
                is_private: false,
                has_ipv6: false,
            });

            // The load is set first, because the droplet's past is calculated from it.
            if let Some(droplet) = self.droplets.get_mut(&id) {
                droplet.machine.own_vcpus = Some(config.cpu * f64::from(size.vcpus));
            }
            self.backdate(id);

            let Some(droplet) = self.droplets.get_mut(&id) else { continue };
            let is_last = n == config.count;
            if is_last {
                droplet.machine.fill_disk(config.disk);
            }
            if config.off {
                droplet.state = State::Off;
                droplet.ready_at_ms = None;
            }
        }
    }

    fn add_cluster(&mut self) {
        let scenario = Arc::clone(&self.scenario);
        let cluster = &scenario.cluster;
        if cluster.plain {
            self.add_cluster_droplet(cluster.base.clone(), PUBLIC_IMAGE, BTreeSet::new());
            return;
        }

        let tags = BTreeSet::from([cluster.tag.clone()]);
        let base = self.add_cluster_droplet(cluster.base.clone(), PUBLIC_IMAGE, tags);
        let mut members = vec![base];
        members.extend(self.add_snapshots_and_clones(&scenario, base));
        if cluster.rebuilt {
            self.add_action(base, "rebuild", Some(0));
        }

        self.add_cluster_balancer(&scenario.load_balancer, members);
        if !scenario.metrics.past.is_zero() {
            self.backdate_health_checks();
        }
    }

    fn add_cluster_droplet(&mut self, name: String, image: u64, tags: BTreeSet<String>) -> u64 {
        let cluster = &self.scenario.cluster;
        self.add_running_droplet(Blueprint {
            name,
            size: size::by_slug(&cluster.size).unwrap_or(size::SIZES[0]),
            region: self.scenario.region.clone(),
            vpc: DEFAULT_VPC.to_owned(),
            image,
            tags,
            monitoring: true,
            is_private: cluster.private,
            has_ipv6: cluster.ipv6,
        })
    }

    /// Adds the cluster's snapshots and clones, and returns the IDs of the clones.
    fn add_snapshots_and_clones(&mut self, scenario: &Scenario, base: u64) -> Vec<u64> {
        let cluster = &scenario.cluster;
        let old_image = if cluster.old_clones > 0 {
            Some(self.add_image(&format!("{}-old", cluster.snapshot), base))
        } else {
            None
        };
        let current_image = self.add_image(&cluster.snapshot, base);
        self.change_snapshot(&scenario.snapshot);

        let mut tags = BTreeSet::from([cluster.tag.clone()]);
        if !cluster.foreign {
            tags.insert(ownership_tag(&cluster.tag, &cluster.prefix));
        }

        let mut clones = Vec::new();
        for number in 1..=cluster.clones {
            let name = format!("{}{number:03}", cluster.prefix);
            let image = match old_image {
                Some(old_image) if number <= cluster.old_clones => old_image,
                _ => current_image,
            };
            let id = self.add_cluster_droplet(name, image, tags.clone());
            if cluster.requests_per_droplet.is_some() {
                self.date_clone_by_demand(id, number);
            }
            clones.push(id);
        }
        clones
    }

    /// Sets the creation of a clone to the time when the cluster last grew to need it.
    fn date_clone_by_demand(&mut self, id: u64, clone_number: u32) {
        let count_with_base = clone_number + 1;
        if let Some(created_at_s) = self.last_rise_to(count_with_base)
            && let Some(droplet) = self.droplets.get_mut(&id)
        {
            droplet.created_at_ms = created_at_s * 1000;
            droplet.ready_at_ms = Some(created_at_s * 1000);
        }
    }

    fn add_cluster_balancer(&mut self, config: &BalancerConfig, members: Vec<u64>) {
        if let Some(name) = &config.second {
            self.add_balancer(name, None);
            if let Some(second) = self.balancers.last_mut() {
                second.set_members(members.clone());
            }
        }

        self.add_balancer(&config.name, config.tag.clone());
        if let Some(balancer) = self.balancers.last_mut() {
            balancer.is_network = config.network;
            balancer.health_port = config.health_port;
            balancer.vpc = config.vpc.clone().unwrap_or_else(|| DEFAULT_VPC.to_owned());
            if balancer.tag.is_none() {
                balancer.set_members(members);
            }
        }
        self.update_members();
    }

    /// Makes the droplets count as healthy since before the simulation.
    fn backdate_health_checks(&mut self) {
        let since_ms = self.now_ms - ms(self.uptime());
        for balancer in &mut self.balancers {
            for member in balancer.members.values_mut() {
                member.passing_since_ms = Some(since_ms);
            }
        }
        self.update_members();
    }

    /// Returns when a resource was created, in milliseconds since 1970. The times follow the order
    /// of the ids.
    fn created_at_ms(&self, id: u64) -> i64 {
        self.now_ms - ms(self.uptime()) + i64::try_from(id % 1000).unwrap_or(0) * 1000
    }

    /// Adds a droplet that has been running for a long time.
    fn add_running_droplet(&mut self, blueprint: Blueprint) -> u64 {
        let id = self.add_droplet(blueprint);
        self.backdate(id);
        id
    }

    /// Turns a new droplet into one that has been running for as long as the scenario's past.
    fn backdate(&mut self, id: u64) {
        let reports = self.rng.f64() >= self.scenario.metrics.silent;
        let created_at_ms = self.created_at_ms(id);
        let has_past_metrics = !self.scenario.metrics.past.is_zero();
        let aged_machine = match self.droplets.get(&id) {
            Some(droplet) if has_past_metrics => Some(self.machine_at_simulation_start(droplet)),
            _ => None,
        };

        let Some(droplet) = self.droplets.get_mut(&id) else { return };
        if let Some(machine) = aged_machine {
            droplet.machine = machine;
        }
        droplet.created_at_ms = created_at_ms;
        droplet.state = State::Active;
        droplet.ready_at_ms = Some(created_at_ms);
        droplet.agent_reports &= reports;
        // An empty change at the earliest time makes even outdated lists show the current tags.
        droplet.change_tags(i64::MIN + 1, |_| {});
    }

    pub(super) fn add_image(&mut self, name: &str, droplet: u64) -> u64 {
        let number = self.next_id();
        let id = FIRST_IMAGE_ID + number;
        self.images.push(Image {
            id,
            name: name.to_owned(),
            created_at_ms: self.created_at_ms(number),
            droplet,
            min_disk_gib: 25,
            region: self.scenario.region.clone(),
            flaw: Flaw::None,
        });
        id
    }

    /// Applies the settings of the cluster's snapshot, which is the last one.
    fn change_snapshot(&mut self, config: &SnapshotConfig) {
        let Some(image) = self.images.last_mut() else { return };
        if let Some(age) = config.age {
            image.created_at_ms = self.now_ms - ms(age);
        }
        if let Some(min_disk) = config.min_disk {
            image.min_disk_gib = min_disk;
        }
        if let Some(region) = &config.region {
            image.region.clone_from(region);
        }
    }

    pub(super) fn add_balancer(&mut self, name: &str, tag: Option<String>) {
        let number = self.next_id();
        self.balancers.push(Balancer {
            id: format!("4de7ac8b-495b-4884-9a69-{number:012x}"),
            name: name.to_owned(),
            region: self.scenario.region.clone(),
            vpc: DEFAULT_VPC.to_owned(),
            created_at_ms: self.now_ms - TWENTY_DAYS_MS,
            tag,
            is_network: false,
            port: 80,
            health_port: 80,
            health_path: "/".to_owned(),
            active_at_ms: 0,
            members: BTreeMap::new(),
            busy_until_ms: 0,
            traffic: Traffic::default(),
        });
    }
}
