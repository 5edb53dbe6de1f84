//! Advances time: droplets change their state, load balancers check their members and distribute
//! the requests, and metrics are recorded.

use std::collections::BTreeSet;

use super::{Image, World, ms};
use crate::simulator::access::{CRAWLER_REQUEST_FACTOR, CRAWLER_WORK_FACTOR};
use crate::simulator::balancer::Traffic;
use crate::simulator::droplet::{Droplet, State};
use crate::simulator::telemetry::{BalancerSample, DropletSample};
use crate::simulator::trouble::{
    Conditions, Subject, Trouble, database_at, habits_at, slow_pages_at,
};

/// The longest step of the simulation. With longer steps, load averages would not be smooth.
const MAX_STEP_MS: i64 = 15_000;
/// The shortest time between two calculations of the load, which only the samples show.
const MIN_LOAD_STEP_MS: i64 = 1000;
/// How many droplets add one millisecond to the time between updates of the account. Otherwise
/// every request to a large account would update all droplets.
const DROPLETS_PER_MS: usize = 100;
/// The port on which the server of each droplet listens.
const SERVER_PORT: u16 = 80;

impl World {
    pub fn advance(&mut self, now_ms: i64) {
        while self.now_ms < now_ms {
            let next = now_ms.min(self.next_sample_ms).min(self.now_ms + MAX_STEP_MS);
            self.step(next);
            if self.now_ms == self.next_sample_ms {
                self.record_metrics();
                self.next_sample_ms += ms(self.scenario.metrics.step);
            }
        }
    }

    fn step(&mut self, to_ms: i64) {
        self.replicate();
        self.now_ms = to_ms;

        let is_sample_due = to_ms == self.next_sample_ms;
        // The more droplets there are, the less often they are updated.
        let interval_ms = i64::try_from(self.droplets.len() / DROPLETS_PER_MS).unwrap_or(i64::MAX);
        let is_update_due = is_sample_due || to_ms - self.updated_ms >= interval_ms;
        if !is_update_due {
            return;
        }

        self.updated_ms = to_ms;
        self.update_droplets();
        self.update_conditions();
        self.finish_images();
        self.update_members();
        if let Some(balancer) = self.balancers.last() {
            self.check_log.record(balancer, to_ms, &self.scenario.load_balancer.reports);
        }
        let since_load_update_ms = to_ms - self.load_ms;
        if since_load_update_ms >= MIN_LOAD_STEP_MS || is_sample_due {
            self.distribute_requests(since_load_update_ms as f64 / 1000.0);
            self.load_ms = to_ms;
        }

        self.forget_unlisted();
    }

    /// Forgets the droplets and tags that not even an outdated list shows any more.
    fn forget_unlisted(&mut self) {
        let listed_ms = self.listed_ms();
        self.deleted.retain(|(deleted_at, _)| *deleted_at >= listed_ms);
        for droplet in self.droplets.values_mut() {
            droplet.forget_tags(listed_ms);
        }
    }

    pub(super) fn update_droplets(&mut self) {
        let now = self.now_ms;
        let ready_after = ms(self.scenario.boot.ready_after);
        let mut vanished = Vec::new();
        for droplet in self.droplets.values_mut() {
            match droplet.state {
                State::New { active_at_ms: Some(at) } if at <= now && droplet.vanishes => {
                    vanished.push(droplet.id);
                }
                State::New { active_at_ms: Some(at) } | State::PoweringOn { active_at_ms: at }
                    if at <= now =>
                {
                    droplet.state = State::Active;
                    droplet.ready_at_ms = Some(at + ready_after);
                }
                State::ShuttingDown { off_at_ms } if off_at_ms <= now => {
                    droplet.state = State::Off;
                    droplet.ready_at_ms = None;
                }
                _ => {}
            }
        }

        for id in vanished {
            self.remove(id);
        }
    }

    fn update_conditions(&mut self) {
        let seconds = |ms: i64| (ms - self.scenario_start_ms) as f64 / 1000.0;
        let stall = self.is_database_stalled.then_some(Trouble::STALLED_DATABASE);
        let mut troubles: Vec<&Trouble> =
            self.scenario.workload.troubles.iter().chain(&stall).collect();
        troubles.retain(|it| it.while_serving.as_ref().is_none_or(|name| self.is_served(name)));
        let sample_seed = self.sample_seed(self.next_sample_ms);

        for droplet in self.droplets.values_mut() {
            // A droplet with a load of its own runs another application, so a trouble has to name it.
            let is_neighbour = droplet.machine.own_vcpus.is_some();
            let applies =
                |it: &&Trouble| !is_neighbour || it.droplet.as_ref() == Some(&droplet.name);
            if is_neighbour && !troubles.iter().any(applies) {
                continue;
            }

            let subject = Subject {
                name: &droplet.name,
                snapshot: snapshot_name(droplet, &self.images),
                now_s: seconds(self.now_ms),
                created_at_s: seconds(droplet.created_at_ms),
                ready_at_s: seconds(droplet.ready_at_ms.unwrap_or(self.now_ms)),
                noise_seed: sample_seed.wrapping_add(droplet.id),
                sample_seed,
            };
            let conditions = Conditions::of(subject, troubles.iter().copied().filter(applies));
            droplet.machine.conditions = conditions;
            let error_share = if droplet.answers_errors { 1.0 } else { droplet.error_share };
            droplet.machine.conditions.failing_share =
                error_share + (1.0 - error_share) * conditions.failing_share;
        }
    }

    fn sample_seed(&self, at_ms: i64) -> u64 {
        self.seed ^ at_ms.cast_unsigned().rotate_left(24)
    }

    /// Returns what a sample shows of the traffic. On a site with slow pages, that is left to chance.
    pub(super) fn sample_traffic(&self, traffic: Traffic, at_ms: i64) -> Traffic {
        let since_start = (at_ms - self.scenario_start_ms) as f64 / 1000.0;
        let Some(pages) = slow_pages_at(since_start, &self.scenario.workload.troubles) else {
            return traffic;
        };
        let mut rng = fastrand::Rng::with_seed(self.sample_seed(at_ms));
        pages.draw(traffic, self.scenario.metrics.step, &mut rng)
    }

    fn is_served(&self, snapshot: &str) -> bool {
        let mut serving =
            self.serving_droplets().into_iter().filter_map(|id| self.droplets.get(&id));
        serving.any(|droplet| snapshot_name(droplet, &self.images) == Some(snapshot))
    }

    /// Selects the members of load balancers with a tag, and checks the health of all members.
    pub(super) fn update_members(&mut self) {
        self.follow_tags();

        let now = self.now_ms;
        let healthy_after = ms(self.scenario.load_balancer.healthy_after);
        let droplets = &self.droplets;
        for balancer in &mut self.balancers {
            let is_right_port = balancer.health_port == SERVER_PORT || balancer.checks_ssh();
            let answers_in_time = |droplet: &Droplet| {
                droplet.is_ready(now) && !droplet.machine.application.is_resting()
            };
            let is_ready = |id| is_right_port && droplets.get(&id).is_some_and(answers_in_time);
            balancer.check_health(now, healthy_after, is_ready);
        }
    }

    /// Distributes the requests over the healthy members of the cluster's load balancer. Without a
    /// load balancer, users reach the droplets directly.
    fn distribute_requests(&mut self, seconds: f64) {
        let since_start = (self.now_ms - self.scenario_start_ms) as f64 / 1000.0;
        let habits = habits_at(since_start, &self.scenario.workload.troubles);
        let mut wanted = self.workload.requests_per_second(since_start) * self.load_factor;
        if self.has_crawler {
            wanted *= CRAWLER_WORK_FACTOR;
        }
        let arriving = if self.is_balancer_errored() { 0.0 } else { wanted };
        let of_visitors = arriving * self.clients.request_factor(habits);
        let total = of_visitors + habits.bot_work_per_second;

        let serving = self.serving_droplets();
        let of_serving = serving.iter().filter_map(|id| self.droplets.get(id));
        let weights: f64 = of_serving.map(|droplet| droplet.machine.conditions.weight).sum();

        let mut database = database_at(since_start, &self.scenario.workload.troubles);
        let sample_seed = self.sample_seed(self.next_sample_ms);
        let mut responses = Vec::with_capacity(serving.len());
        for droplet in self.droplets.values_mut().filter(|droplet| droplet.is_on()) {
            let is_serving = serving.contains(&droplet.id);
            let share = total * droplet.machine.conditions.weight / weights;
            if droplet.machine.own_vcpus.is_none() {
                database.serve(&mut droplet.machine.conditions, of_visitors, sample_seed);
            }
            droplet.machine.advance(seconds, if is_serving { share } else { 0.0 });
            droplet.complete_access(self.has_crawler);
            if is_serving && !droplet.answers_errors {
                responses.push(droplet.machine.response());
            }
        }

        let mut traffic = Traffic::new(of_visitors + habits.bot_requests_per_second, responses);
        if habits.bot_work_per_second > 0.0 {
            // The droplets have worked for the bots too, but only visitors get a good response.
            traffic.responses_per_second *= of_visitors / total;
        }
        let failed = (of_visitors - traffic.responses_per_second).max(0.0);
        self.clients.experience(seconds, if failed > 0.0 { failed / of_visitors } else { 0.0 });

        self.totals.requests += of_visitors * seconds;
        self.totals.failed_requests += failed * seconds;
        self.totals.droplet_hours += self.droplets.len() as f64 * seconds / 3600.0;
        if self.has_crawler {
            traffic.requests_per_second *= CRAWLER_REQUEST_FACTOR;
            traffic.responses_per_second *= CRAWLER_REQUEST_FACTOR;
        }
        if let Some(balancer) = self.balancers.last_mut() {
            balancer.traffic = traffic;
        }
    }

    fn serving_droplets(&self) -> BTreeSet<u64> {
        if let Some(balancer) = self.balancers.last() {
            let healthy = balancer.members.iter().filter(|(_, member)| member.healthy);
            return healthy.map(|(id, _)| *id).collect();
        }
        // A droplet with a load of its own runs another application.
        let of_cluster = self.droplets().filter(|droplet| droplet.machine.own_vcpus.is_none());
        let ready = of_cluster.filter(|droplet| droplet.is_ready(self.now_ms));
        ready.map(|droplet| droplet.id).collect()
    }

    fn record_metrics(&mut self) {
        let at = self.now_ms / 1000;
        for droplet in self.droplets.values().filter(|droplet| droplet.is_on()) {
            let sample = DropletSample {
                metrics: droplet.machine.snapshot(),
                agent_reports: droplet.agent_reports,
            };
            self.telemetry.record_droplet(at, droplet.id, sample);
        }

        let measured = self.read_meter();
        // Only the cluster's load balancer, which is the last one, has traffic.
        if let Some(balancer) = self.balancers.last() {
            let traffic =
                measured.unwrap_or_else(|| self.sample_traffic(balancer.traffic, self.now_ms));
            let reports = &self.scenario.load_balancer.reports;
            let sample = BalancerSample {
                traffic,
                answers_failures: reports.answers_failures(&traffic),
                health: self.check_log.report(balancer, self.now_ms, reports),
            };
            self.telemetry.record_balancer(at, &balancer.id, sample);
        }
    }

    fn read_meter(&mut self) -> Option<Traffic> {
        let mut meter = self.meter.take()?;
        let traffic = meter(self);
        self.meter = Some(meter);
        Some(traffic)
    }
}

fn snapshot_name<'a>(droplet: &Droplet, images: &'a [Image]) -> Option<&'a str> {
    images.iter().find(|image| image.id == droplet.image).map(|image| image.name.as_str())
}
