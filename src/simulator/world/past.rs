//! Serves metrics. Samples from before the simulation are generated on request, so a long history
//! does not slow down the start. They assume that all droplets were healthy and shared the load
//! evenly. Their number was always the same, or followed the requests if the scenario says so.

use std::time::Duration;

use super::{World, ms};
use crate::model::cluster::{DropletSeries, LoadBalancerSeries};
use crate::simulator::access::Access;
use crate::simulator::balancer::Traffic;
use crate::simulator::droplet::Droplet;
use crate::simulator::machine::Machine;
use crate::simulator::request_kind::RequestKind;
use crate::simulator::telemetry::{
    BalancerSample, DropletSample, LabelledSamples, Range, THINNING,
};

const ONE_DAY: Duration = Duration::from_hours(24);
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
const MAX_PAST_DROPLETS: f64 = 20.0;

/// Returns true for the cluster's droplets. The others have no agent, or a load of their own.
fn is_in_cluster(droplet: &Droplet) -> bool {
    droplet.monitoring && droplet.machine.own_vcpus.is_none()
}

/// Offsets the CPU counters of generated samples, so that they end where the recorded ones start.
fn join_cpu_counters(
    samples: &mut [(i64, DropletSample)],
    generated: &Machine,
    recorded: &Machine,
) {
    let generated_end = generated.snapshot().cpu_s;
    let recorded_start = recorded.snapshot().cpu_s;
    for (_, sample) in samples {
        for (mode, seconds) in sample.metrics.cpu_s.iter_mut().enumerate() {
            *seconds += recorded_start[mode] - generated_end[mode];
        }
    }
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
        if self.lasting.is_empty_metric(RequestKind::DropletMetric(series)) {
            return Vec::new();
        }
        self.telemetry.droplet(
            id,
            series,
            self.visible_range(start, end, None),
            &self.generate_past_droplet_samples(id, start, end),
        )
    }

    /// Returns what a droplet's web server did, from `start` until a sample after `end`.
    pub(in crate::simulator) fn access_history(
        &self,
        id: u64,
        start: i64,
        end: i64,
    ) -> Vec<(i64, Access)> {
        let end = end + self.telemetry.step(start, end) * THINNING;
        let generated = self.generate_past_droplet_samples(id, start, end);
        let mut history: Vec<_> =
            generated.iter().map(|(at, sample)| (*at, sample.metrics.access)).collect();
        history.extend(self.telemetry.access(id, start, end));
        history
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
        if self.lasting.is_empty_metric(RequestKind::BalancerMetric(series)) {
            return Vec::new();
        }
        let reports = &self.scenario.load_balancer.reports;
        let range = self.visible_range(start, end, reports.lag(series));
        let past = self.generate_past_balancer_samples(id, series, range);
        let mut all = self.telemetry.balancer(id, series, range, &past);
        reports.reshape(series, &mut all);
        all
    }

    fn visible_range(&self, start: i64, end: i64, own_lag: Option<Duration>) -> Range {
        let lag = own_lag.unwrap_or(self.scenario.metrics.lag);
        Range { start, end, arrived_until: (self.now_ms - ms(lag)).div_euclid(1000) }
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
        let times = (0..WORKLOAD_SAMPLES)
            .map(|index| start - (past * f64::from(index) / f64::from(WORKLOAD_SAMPLES)) as i64);
        let total: f64 = times.map(|at| self.requests_per_droplet(at)).sum();
        total / f64::from(WORKLOAD_SAMPLES)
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
        // The cluster follows the requests with a delay, and shrinks more slowly than it grows.
        let mut recent_peak: f64 = 0.0;
        for reactions in 1..=REACTIONS_BEFORE_REMOVAL {
            let earlier = self.seconds_since_start(at_s - reactions * reaction_s);
            recent_peak = recent_peak.max(self.workload.usual_requests_per_second(earlier));
        }
        (recent_peak / capacity).ceil().clamp(1.0, MAX_PAST_DROPLETS) as u32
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
        let Some(droplet) = self.droplets.get(&id) else { return Vec::new() };
        if !self.existed_at_start(droplet) {
            return Vec::new();
        }
        let start_s = start_s.max(droplet.created_at_ms / 1000);
        let times = self.past_sample_times(self.visible_range(start_s, end_s, None));
        let Some(first) = times.first() else { return Vec::new() };

        let mut machine = self.steady_state_machine(droplet);
        let mut advanced_to_s = first - FINE_STEPPED_S;
        let mut samples = Vec::with_capacity(times.len());
        for time in times {
            self.advance_machine(&mut machine, is_in_cluster(droplet), advanced_to_s, time);
            let sample =
                DropletSample { metrics: machine.snapshot(), agent_reports: droplet.agent_reports };
            samples.push((time, sample));
            advanced_to_s = time;
        }

        // The CPU counters of the past have to end where those of the simulation begin.
        self.advance_machine(
            &mut machine,
            is_in_cluster(droplet),
            advanced_to_s,
            self.simulation_start_s(),
        );
        join_cpu_counters(&mut samples, &machine, &self.machine_at_simulation_start(droplet));
        samples
    }

    fn generate_past_balancer_samples(
        &self,
        id: &str,
        series: LoadBalancerSeries,
        range: Range,
    ) -> Vec<(i64, BalancerSample)> {
        let cluster_balancer = self
            .balancers
            .iter()
            .rfind(|balancer| balancer.created_at_ms <= self.simulation_start_ms);
        let is_cluster_balancer = cluster_balancer.is_some_and(|balancer| balancer.id == id);
        if !is_cluster_balancer {
            return Vec::new();
        }
        let times = self.past_sample_times(range);
        let Some(first) = times.first() else { return Vec::new() };

        // Running the machines takes most of the time, and only their responses need that.
        let mut machines: Vec<Machine> = Vec::new();
        if matches!(series, LoadBalancerSeries::Responses | LoadBalancerSeries::ResponseTimeP95) {
            machines.extend(self.initial_members().map(|it| self.steady_state_machine(it)));
        }
        let is_member = true;
        let mut advanced_to_s = first - FINE_STEPPED_S;
        let mut samples = Vec::with_capacity(times.len());
        for time in times {
            for machine in &mut machines {
                self.advance_machine(machine, is_member, advanced_to_s, time);
            }
            samples.push((time, self.past_balancer_sample(&machines, time)));
            advanced_to_s = time;
        }
        samples
    }

    fn past_balancer_sample(&self, machines: &[Machine], time: i64) -> BalancerSample {
        // Droplets that are gone get made-up IDs, and have answered like the others.
        let count = self.past_droplet_count(time) as usize;
        let responses = machines.iter().cycle().take(count).map(Machine::response);
        let existing =
            self.first_members.iter().filter(|(_, created_at_ms)| created_at_ms / 1000 <= time);
        let ids = existing.map(|(id, _)| *id).chain(FIRST_DELETED_ID..).take(count);

        let traffic = Traffic::new(self.requests_per_second(time), responses);
        BalancerSample {
            traffic: self.sample_traffic(traffic, time * 1000),
            answers_failures: true,
            health: ids.map(|id| (id, 100.0)).collect(),
        }
    }

    /// Returns the times of the samples before the simulation, at the same interval as the recorded
    /// ones.
    fn past_sample_times(&self, Range { start, end, arrived_until }: Range) -> Vec<i64> {
        let earliest =
            self.simulation_start_s().saturating_sub(ms(self.scenario.metrics.past) / 1000);
        let last = end.min(self.simulation_start_s()).min(arrived_until);
        let step = self.telemetry.step(start, end);
        // Rounded up to a multiple of the step.
        let first =
            start.max(earliest).saturating_add(step - 1).div_euclid(step).saturating_mul(step);
        std::iter::successors(Some(first), |at| at.checked_add(step))
            .take_while(|at| *at <= last)
            .collect()
    }

    pub(super) fn remember_first_members(&mut self) {
        self.first_members =
            self.initial_members().map(|droplet| (droplet.id, droplet.created_at_ms)).collect();
    }

    fn initial_members(&self) -> impl Iterator<Item = &Droplet> {
        self.droplets().filter(|droplet| is_in_cluster(droplet) && self.existed_at_start(droplet))
    }

    fn simulation_start_s(&self) -> i64 {
        self.simulation_start_ms.div_euclid(1000)
    }

    fn existed_at_start(&self, droplet: &Droplet) -> bool {
        droplet.created_at_ms < self.simulation_start_ms
    }

    /// Returns the state of a droplet's machine at the start of the simulation.
    pub(super) fn machine_at_simulation_start(&self, droplet: &Droplet) -> Machine {
        let smoothing = self.scenario.metrics.load_smoothing;
        let warm_up = smoothing.saturating_mul(CONVERGENCE_TIME_CONSTANTS).min(ONE_DAY);
        let to = self.simulation_start_s();
        let from = to - ms(warm_up) / 1000;

        let mut machine = self.steady_state_machine(droplet);
        self.advance_in_fine_steps(&mut machine, is_in_cluster(droplet), from, to);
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
        self.advance_one_step(machine, is_member, fine_from - from, i64::midpoint(from, fine_from));
        self.advance_in_fine_steps(machine, is_member, fine_from, to);
    }

    fn advance_in_fine_steps(&self, machine: &mut Machine, is_member: bool, from: i64, to: i64) {
        let step = FINE_STEP_S.min(ms(self.scenario.metrics.step) / 1000).max(1);
        let mut at = from;
        while at < to {
            let next = to.min(at + step);
            self.advance_one_step(machine, is_member, next - at, next);
            at = next;
        }
    }

    /// Advances a machine at the request rate of `moment`.
    fn advance_one_step(&self, machine: &mut Machine, is_member: bool, seconds: i64, moment: i64) {
        let share = if is_member { self.requests_per_droplet(moment) } else { 0.0 };
        machine.advance(seconds as f64, share);
    }

    fn requests_per_droplet(&self, at: i64) -> f64 {
        self.requests_per_second(at) / f64::from(self.past_droplet_count(at))
    }
}
