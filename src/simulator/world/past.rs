//! Serves metrics. Samples from before the simulation are generated on request, so a long history
//! does not slow down the start. They assume that all droplets were healthy and shared the load
//! evenly. Their number was always the same, or followed the requests if the scenario says so.

use std::time::Duration;

use super::{World, ms};
use crate::model::cluster::{DropletSeries, LoadBalancerSeries};
use crate::simulator::balancer::Traffic;
use crate::simulator::droplet::Droplet;
use crate::simulator::machine::Machine;
use crate::simulator::telemetry::{BalancerSample, DropletSample, LabelledSamples, Range};

const ONE_DAY: Duration = Duration::from_secs(86_400);
/// The last 30 seconds before each sample are simulated in small steps to catch short waves. The
/// rest is one step.
const FINE_STEPPED_S: i64 = 30;
const FINE_STEP_S: i64 = 15;
/// The precision of the times at which the number of droplets rose.
const RISE_STEP_S: i64 = 5;
/// A load average has converged after this many time constants.
const CONVERGENCE_TIME_CONSTANTS: u32 = 5;
/// The first id of droplets that were deleted before the simulation.
const FIRST_DELETED_ID: u64 = 3_100_000;
/// After more requests arrive, droplets are added after one reaction time, and removed after this
/// many.
const REACTIONS_BEFORE_REMOVAL: i64 = 4;
/// The number of points in time at which the mean workload is sampled.
const WORKLOAD_SAMPLES: u32 = 64;

/// Other droplets have no agent, or work of their own.
fn is_in_cluster(droplet: &Droplet) -> bool {
    droplet.monitoring && droplet.machine.own_vcpus.is_none()
}

impl World {
    /// Returns a metric of a droplet between two times in seconds since 1970.
    pub fn droplet_series(
        &self,
        id: u64,
        series: DropletSeries,
        start: i64,
        end: i64,
    ) -> Vec<LabelledSamples> {
        self.telemetry.droplet(
            id,
            series,
            self.visible_range(start, end),
            &self.generate_past_droplet_samples(id, start, end),
        )
    }

    /// Returns a metric of a load balancer between two times in seconds since 1970.
    pub fn balancer_series(
        &self,
        id: &str,
        series: LoadBalancerSeries,
        start: i64,
        end: i64,
    ) -> Vec<LabelledSamples> {
        let is_network =
            self.balancers.iter().any(|balancer| balancer.id == id && balancer.is_network);
        if is_network && series != LoadBalancerSeries::HealthChecks {
            return Vec::new();
        }
        self.telemetry.balancer(
            id,
            series,
            self.visible_range(start, end),
            &self.generate_past_balancer_samples(id, start, end),
        )
    }

    fn visible_range(&self, start: i64, end: i64) -> Range {
        Range {
            start,
            end,
            arrived_until: (self.now_ms - ms(self.scenario.metrics.lag)).div_euclid(1000),
        }
    }

    /// Returns the uptime of the initial droplets at the start of the simulation.
    pub(super) fn uptime(&self) -> Duration {
        self.scenario.metrics.past.saturating_add(ONE_DAY)
    }

    /// Returns the mean requests per second of each droplet, over `metrics.past` before the
    /// scenario starts.
    pub(super) fn mean_past_requests_per_droplet(&self) -> f64 {
        let past = self.scenario.metrics.past.as_secs_f64();
        let start = self.scenario_start_ms.div_euclid(1000);
        #[expect(
            clippy::cast_possible_truncation,
            reason = "a few years in seconds fit into an i64"
        )]
        let at = |n| start - (past * f64::from(n) / f64::from(WORKLOAD_SAMPLES)) as i64;
        let rate = |n| self.requests_per_second(at(n)) / f64::from(self.past_droplet_count(at(n)));
        (0..WORKLOAD_SAMPLES).map(rate).sum::<f64>() / f64::from(WORKLOAD_SAMPLES)
    }

    /// Returns how many droplets of the cluster served at a time before the simulation.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "clamped to the account's limit"
    )]
    pub(super) fn past_droplet_count(&self, at_s: i64) -> u32 {
        let Some(capacity) = self.scenario.cluster.requests_per_droplet else {
            return self.scenario.cluster.clones + 1;
        };
        let boot = &self.scenario.boot;
        let reaction_s =
            ms(boot.time + boot.ready_after + self.scenario.load_balancer.healthy_after) / 1000;
        let requests = |reactions: i64| {
            self.workload
                .usual_requests_per_second(self.seconds_since_start(at_s - reactions * reaction_s))
        };
        let recent_peak = (1..=REACTIONS_BEFORE_REMOVAL).map(requests).fold(0.0, f64::max);
        (recent_peak / capacity).ceil().clamp(1.0, 20.0) as u32
    }

    /// Returns when the last rise to this number of droplets happened, in seconds since 1970, if
    /// that is not too long ago.
    pub(super) fn last_rise_to(&self, count: u32) -> Option<i64> {
        let start = self.simulation_start_s();
        let past = ms(self.scenario.metrics.past.min(ONE_DAY)) / 1000;
        (1..past / RISE_STEP_S)
            .map(|n| start - n * RISE_STEP_S)
            .find(|at| self.past_droplet_count(*at) < count)
    }

    fn generate_past_droplet_samples(
        &self,
        id: u64,
        start_s: i64,
        end_s: i64,
    ) -> Vec<(i64, DropletSample)> {
        let Some(droplet) = self.droplets.get(&id).filter(|droplet| self.existed_at_start(droplet))
        else {
            return Vec::new();
        };
        let times = self.past_sample_times(start_s.max(droplet.created_at_ms / 1000), end_s);
        let Some(first) = times.first() else { return Vec::new() };
        let mut machine = self.steady_state_machine(droplet);
        let mut at = first - FINE_STEPPED_S;
        let mut samples = Vec::with_capacity(times.len());
        for time in times {
            self.advance_machine(&mut machine, is_in_cluster(droplet), at, time);
            samples.push((time, (machine.snapshot(), droplet.agent_reports)));
            at = time;
        }
        // Offsets the CPU counters to join up with the recorded samples.
        self.advance_machine(&mut machine, is_in_cluster(droplet), at, self.simulation_start_s());
        let (calculated, recorded) =
            (machine.snapshot().cpu_s, self.machine_at_simulation_start(droplet).snapshot().cpu_s);
        for (_, (snapshot, _)) in &mut samples {
            for (mode, (calculated, recorded)) in
                snapshot.cpu_s.iter_mut().zip(calculated.iter().zip(recorded))
            {
                *mode += recorded - calculated;
            }
        }
        samples
    }

    fn generate_past_balancer_samples(
        &self,
        id: &str,
        start_s: i64,
        end_s: i64,
    ) -> Vec<(i64, BalancerSample)> {
        let times = self.past_sample_times(start_s, end_s);
        let newest = self
            .balancers
            .iter()
            .rfind(|balancer| balancer.created_at_ms <= self.simulation_start_ms);
        let is_cluster_balancer = newest.is_some_and(|balancer| balancer.id == id);
        let Some(first) = times.first().filter(|_| is_cluster_balancer) else { return Vec::new() };
        let members = self
            .droplets
            .values()
            .filter(|droplet| is_in_cluster(droplet) && self.existed_at_start(droplet));
        let mut machines: Vec<Machine> =
            members.map(|droplet| self.steady_state_machine(droplet)).collect();
        let mut at = first - FINE_STEPPED_S;
        let mut samples = Vec::with_capacity(times.len());
        for time in times {
            for machine in &mut machines {
                self.advance_machine(machine, true, at, time);
            }
            // Droplets that are gone have answered like the others.
            let count = self.past_droplet_count(time) as usize;
            let responses = machines.iter().cycle().take(count).map(Machine::response);
            let existing =
                self.first_members.iter().filter(|(_, created_at_ms)| created_at_ms / 1000 <= time);
            let ids = existing.map(|(id, _)| *id).chain(FIRST_DELETED_ID..);
            let health = ids.take(count).map(|id| (id, true)).collect();
            samples.push((time, (Traffic::new(self.requests_per_second(time), responses), health)));
            at = time;
        }
        samples
    }

    /// Returns the times of the samples before the simulation, at the same interval as the recorded
    /// ones.
    fn past_sample_times(&self, start: i64, end: i64) -> Vec<i64> {
        let earliest =
            self.simulation_start_s().saturating_sub(ms(self.scenario.metrics.past) / 1000);
        let last =
            end.min(self.simulation_start_s()).min(self.visible_range(start, end).arrived_until);
        let step = self.telemetry.step(start, end);
        let first =
            start.max(earliest).saturating_add(step - 1).div_euclid(step).saturating_mul(step);
        std::iter::successors(Some(first), |at| at.checked_add(step))
            .take_while(|at| *at <= last)
            .collect()
    }

    pub(super) fn remember_first_members(&mut self) {
        let members = self
            .droplets
            .values()
            .filter(|droplet| is_in_cluster(droplet) && self.existed_at_start(droplet));
        self.first_members = members.map(|droplet| (droplet.id, droplet.created_at_ms)).collect();
    }

    fn simulation_start_s(&self) -> i64 {
        self.simulation_start_ms.div_euclid(1000)
    }

    fn existed_at_start(&self, droplet: &Droplet) -> bool {
        droplet.created_at_ms < self.simulation_start_ms
    }

    /// Returns the state of a droplet's machine at the start of the simulation.
    pub(super) fn machine_at_simulation_start(&self, droplet: &Droplet) -> Machine {
        let mut machine = self.steady_state_machine(droplet);
        let time = self
            .scenario
            .metrics
            .load_smoothing
            .saturating_mul(CONVERGENCE_TIME_CONSTANTS)
            .min(ONE_DAY);
        let start = self.simulation_start_s();
        self.advance_in_fine_steps(
            &mut machine,
            is_in_cluster(droplet),
            start - ms(time) / 1000,
            start,
        );
        machine
    }

    /// Returns a machine that has been under average load for a long time.
    fn steady_state_machine(&self, droplet: &Droplet) -> Machine {
        let mut machine = droplet.machine.clone();
        machine.reboot();
        let requests_per_second =
            if is_in_cluster(droplet) { self.past_requests_per_droplet } else { 0.0 };
        machine.advance(self.uptime().as_secs_f64(), requests_per_second);
        machine
    }

    fn requests_per_second(&self, at: i64) -> f64 {
        self.workload.requests_per_second(self.seconds_since_start(at))
    }

    fn seconds_since_start(&self, at: i64) -> f64 {
        (at - self.scenario_start_ms.div_euclid(1000)) as f64
    }

    fn advance_machine(&self, machine: &mut Machine, is_member: bool, from: i64, to: i64) {
        let fine_from = (to - FINE_STEPPED_S).max(from);
        self.advance_one_step(
            machine,
            is_member,
            (from, fine_from),
            i64::midpoint(from, fine_from),
        );
        self.advance_in_fine_steps(machine, is_member, fine_from, to);
    }

    fn advance_in_fine_steps(&self, machine: &mut Machine, is_member: bool, from: i64, to: i64) {
        let step = FINE_STEP_S.min(ms(self.scenario.metrics.step) / 1000).max(1);
        let mut at = from;
        while at < to {
            let next = to.min(at + step);
            self.advance_one_step(machine, is_member, (at, next), next);
            at = next;
        }
    }

    /// Advances a machine at the request rate of `moment`.
    fn advance_one_step(
        &self,
        machine: &mut Machine,
        is_member: bool,
        (from, to): (i64, i64),
        moment: i64,
    ) {
        let count = f64::from(self.past_droplet_count(moment));
        let share = if is_member { self.requests_per_second(moment) / count } else { 0.0 };
        machine.advance((to - from) as f64, share);
    }
}
