//! The effect of requests on a droplet: load, CPU time, memory, traffic and response times. A
//! request takes [`CPU_SECONDS`] of one vCPU. Work beyond the capacity waits in a queue, and fails
//! if the queue is full. The `application` may limit the requests before that.

use super::access::{Access, FailureReason};
use super::application::Application;
use super::trouble::Conditions;

/// The CPU time of a request.
const CPU_SECONDS: f64 = 0.010;
/// The size of a response, about 20 kB.
const RESPONSE_MEGABITS: f64 = 0.16;
const REQUEST_MEGABITS: f64 = 0.016;
/// The longest queue, in seconds of work for all vCPUs.
const MAX_QUEUE_S: f64 = 1.0;
/// The vCPUs that an idle droplet uses.
const IDLE_VCPUS: f64 = 0.02;
/// The number of processes that one second of queued work adds to the load.
const PROCESSES_PER_QUEUED_S: f64 = 2.0;
/// How steeply the successes of a collapsing application fall. With a quarter more requests than it
/// can serve, 87% fail.
pub(super) const COLLAPSE_EXPONENT: i32 = 8;
/// The share of a full memory that is still available.
const LAST_MEMORY_SHARE: f64 = 0.02;
const MIB: f64 = 1_048_576.0;
const GIB: f64 = 1_073_741_824.0;

/// All metrics of a droplet at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Snapshot {
    /// The 1-minute load average.
    pub load: f64,
    /// CPU seconds of all vCPUs since the last boot, for each of [`CPU_MODES`].
    pub(crate) cpu_s: [f64; 8],
    /// Bytes of memory without any use.
    pub(crate) memory_free: f64,
    /// Bytes of memory that programs can get, including page cache.
    pub(crate) memory_available: f64,
    /// Bytes of page cache.
    pub(crate) memory_cached: f64,
    /// Bytes of memory.
    pub(crate) memory_total: f64,
    /// Free bytes on the disk.
    pub(crate) disk_free: f64,
    /// Bytes of the disk.
    pub(crate) disk_size: f64,
    /// Megabits per second to the internet.
    pub(crate) public_out: f64,
    /// Megabits per second from the internet.
    pub(crate) public_in: f64,
    /// Megabits per second into the VPC.
    pub(crate) private_out: f64,
    /// Megabits per second from the VPC.
    pub(crate) private_in: f64,
    pub(super) access: Access,
}

/// The modes of [`Snapshot::cpu_s`].
pub const CPU_MODES: [&str; 8] =
    ["idle", "iowait", "irq", "nice", "softirq", "steal", "system", "user"];

#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Response {
    /// Successful responses per second.
    pub(crate) per_second: f64,
    /// The 95th percentile of the response time.
    pub p95_s: f64,
}

/// The load and the metrics of a droplet.
#[derive(Debug, Clone)]
pub struct Machine {
    vcpus: f64,
    /// The time constant of the load average.
    load_smoothing_s: f64,
    /// The factor for this droplet's CPU time, so that droplets differ slightly.
    variation: f64,
    /// Queued work in CPU seconds.
    queue: f64,
    pub(super) busy_vcpus: f64,
    /// The vCPUs that work of its own keeps busy. Only droplets beside the cluster have any.
    pub(super) own_vcpus: Option<f64>,
    /// When a runaway program started, in seconds since 1970. It uses up to one idle vCPU.
    pub(super) runaway_since_s: Option<i64>,
    pub(super) conditions: Conditions,
    pub(super) application: Application,
    /// The vCPUs that its requests and jobs need, apart from what only lasts for a moment.
    demanded_vcpus: f64,
    metrics: Snapshot,
    response: Response,
}

impl Machine {
    pub(super) fn fill_disk(&mut self, share: f64) {
        self.metrics.disk_free = self.metrics.disk_size * (1.0 - share);
    }

    /// Returns a machine that has just booted.
    pub fn new(
        vcpus: u32,
        memory_mib: u64,
        disk_gib: u64,
        seed: u64,
        load_smoothing_s: f64,
    ) -> Self {
        let memory_total = memory_mib as f64 * MIB;
        let disk_size = disk_gib as f64 * GIB;
        let mut machine = Self {
            vcpus: f64::from(vcpus),
            load_smoothing_s,
            // Machines need up to 6% more or less CPU for the same work.
            variation: 0.94 + 0.12 * fastrand::Rng::with_seed(seed).f64(),
            queue: 0.0,
            busy_vcpus: 0.0,
            own_vcpus: None,
            runaway_since_s: None,
            conditions: Conditions::default(),
            application: Application::default(),
            demanded_vcpus: 0.0,
            metrics: Snapshot {
                memory_total,
                disk_size,
                disk_free: disk_size * 0.7,
                ..Snapshot::default()
            },
            response: Response::default(),
        };
        machine.update_memory(0.0);
        machine
    }

    /// Advances time while this many requests per second arrive.
    pub fn advance(&mut self, seconds: f64, requests_per_second: f64) {
        if seconds <= 0.0 {
            return;
        }

        let Conditions { job_share, warm_up_share, slowness, work_factor, workers, .. } =
            self.conditions;
        let processor_rate = self.vcpus / CPU_SECONDS / self.variation / slowness.max(0.01);
        let intake =
            self.application.take_in(workers, seconds, requests_per_second, processor_rate);

        let started_vcpus = intake.started_per_second * CPU_SECONDS * slowness;
        let requested_vcpus = requests_per_second * CPU_SECONDS * slowness;
        let own_vcpus = self.own_vcpus.unwrap_or(0.0);
        let other_vcpus = job_share * self.vcpus + IDLE_VCPUS;
        self.demanded_vcpus = (requested_vcpus + own_vcpus) * self.variation + other_vcpus;
        let needed_vcpus = (started_vcpus * work_factor + own_vcpus) * self.variation
            + other_vcpus
            + warm_up_share * self.vcpus;

        // Work is counted in CPU seconds. What is not done is queued, and what does not fit into
        // the queue is dropped.
        let work = needed_vcpus * seconds + self.queue;
        let done = work.min(self.vcpus * seconds);
        let max_queue = self.vcpus * MAX_QUEUE_S;
        self.queue = (work - done).min(max_queue);
        let dropped = (work - done - max_queue).max(0.0);

        let working_vcpus = done / seconds;
        self.update_load(seconds, needed_vcpus, working_vcpus);
        self.update_cpu(seconds);
        self.update_memory(seconds);

        let dropped_requests = dropped / CPU_SECONDS / self.variation / slowness.max(0.01);
        let failures_per_second = dropped_requests / seconds + intake.timeouts_per_second;
        let is_stuck = self.conditions.waits_for_database && requests_per_second > 0.0;
        let drops_requests = failures_per_second > 0.0 || is_stuck;
        self.application.update_health(seconds, drops_requests, self.conditions.rest_s);

        let mut handled = requests_per_second - failures_per_second.min(requests_per_second);
        if self.conditions.can_collapse && handled > 0.0 {
            handled *= (handled / requests_per_second).powi(COLLAPSE_EXPONENT);
        }
        let responses = handled * (1.0 - self.conditions.failing_share);
        let busy_share = (working_vcpus / self.vcpus).max(intake.all_busy_share);
        let p95_s = self.p95_s(busy_share) + intake.wait_s + self.conditions.delay_s;
        self.response = Response { per_second: responses, p95_s };
        self.update_bandwidth(responses);
        self.update_access(requests_per_second);
    }

    fn update_access(&mut self, requests_per_second: f64) {
        let failures_per_second = requests_per_second - self.response.per_second;
        self.metrics.access = Access {
            requests_per_second,
            failing_share: failures_per_second / requests_per_second.max(f64::EPSILON),
            cause: if self.conditions.failing_share > 0.0 {
                FailureReason::Database
            } else {
                FailureReason::Overload
            },
            crawler_share: 0.0,
            p95_s: self.response.p95_s,
        };
    }

    pub(super) fn access_mut(&mut self) -> &mut Access {
        &mut self.metrics.access
    }

    fn update_load(&mut self, seconds: f64, needed_vcpus: f64, working_vcpus: f64) {
        let has_runaway = self.runaway_since_s.is_some() || self.conditions.has_backup;
        let runaway_vcpus = if has_runaway { 1.0 } else { 0.0 };
        self.busy_vcpus = (working_vcpus + runaway_vcpus).min(self.vcpus);

        let load = needed_vcpus.min(self.vcpus)
            + runaway_vcpus
            + self.queue * PROCESSES_PER_QUEUED_S
            + self.conditions.waiting_programs;
        let old_weight = (-seconds / self.load_smoothing_s.max(0.1)).exp();
        self.metrics.load = self.metrics.load * old_weight + load * (1.0 - old_weight);
    }

    /// As in a single queue, responses take longer near saturation. Queued work adds to that.
    fn p95_s(&self, busy_share: f64) -> f64 {
        let utilisation = busy_share.min(0.97);
        let average_s = CPU_SECONDS * 3.0 / (1.0 - utilisation) + self.queue / self.vcpus;
        average_s * 2.4
    }

    fn update_bandwidth(&mut self, responses: f64) {
        self.metrics.public_out = responses * RESPONSE_MEGABITS * self.variation;
        self.metrics.public_in = responses * REQUEST_MEGABITS;
        self.metrics.private_out = responses * REQUEST_MEGABITS * 0.5;
        self.metrics.private_in = responses * REQUEST_MEGABITS * 0.7;
    }

    fn update_cpu(&mut self, seconds: f64) {
        let busy = self.busy_vcpus * seconds;
        let idle = (self.vcpus * seconds - busy).max(0.0);
        let stolen = (self.conditions.stolen_share * self.vcpus * seconds).min(busy);
        let own = busy - stolen;
        // In the order of `CPU_MODES`.
        let parts = [
            idle * 0.99,
            idle * 0.01,
            0.0,
            0.0,
            own * 0.03,
            own * 0.02 + stolen,
            own * 0.2,
            own * 0.75,
        ];
        for (mode, part) in self.metrics.cpu_s.iter_mut().zip(parts) {
            *mode += part;
        }
    }

    /// Programs need more memory under load. The page cache slowly fills the rest.
    fn update_memory(&mut self, seconds: f64) {
        let utilisation = self.busy_vcpus / self.vcpus;
        let queue = self.queue / self.vcpus;
        let total = self.metrics.memory_total;
        let mut available =
            total * (1.0 - (0.26 + 0.22 * utilisation.min(1.0) + 0.1 * queue.min(1.0)));
        if self.conditions.is_memory_full {
            available = total * LAST_MEMORY_SHARE;
        }

        let keep = (-seconds / 3600.0).exp();
        let cached = self.metrics.memory_cached * keep + available * 0.8 * (1.0 - keep);
        self.metrics.memory_cached = cached.min(available * 0.95);
        self.metrics.memory_free = available - self.metrics.memory_cached;
        self.metrics.memory_available = available * 0.97;
    }

    /// Restarts the machine, which resets all counters.
    pub fn reboot(&mut self) {
        self.queue = 0.0;
        self.busy_vcpus = 0.0;
        self.runaway_since_s = None;
        self.conditions = Conditions::default();
        self.application = Application::default();
        let Snapshot { memory_total, disk_free, disk_size, .. } = self.metrics;
        self.metrics = Snapshot { memory_total, disk_free, disk_size, ..Snapshot::default() };
        self.response = Response::default();
        self.update_memory(0.0);
    }

    /// Returns the current metrics.
    pub fn snapshot(&self) -> Snapshot {
        self.metrics
    }

    /// Returns the share of its CPU that the droplet needs while the database works. Above 1,
    /// requests fail.
    pub fn demand(&self) -> f64 {
        self.demanded_vcpus / self.vcpus
    }

    /// Returns true if overload makes the droplet drop requests or fail its health check.
    pub fn is_overloaded(&self) -> bool {
        self.application.is_overloaded()
    }

    pub(crate) fn response(&self) -> Response {
        self.response
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::simulator::application::Workers;

    fn machine(vcpus: u32) -> Machine {
        Machine::new(vcpus, 1024 * u64::from(vcpus), 25, 7, 60.0)
    }

    /// A machine with one vCPU after ten minutes at this rate.
    fn after(requests_per_second: f64) -> Machine {
        let mut machine = machine(1);
        (0..600).for_each(|_| machine.advance(1.0, requests_per_second));
        machine
    }

    #[test]
    fn half_the_requests_are_half_the_load() {
        let all = after(60.0).snapshot();
        let half = after(30.0).snapshot();
        assert!((1.8..2.1).contains(&(all.load / half.load)));
        assert!(all.memory_available < half.memory_available);
        assert!(all.public_out > 1.9 * half.public_out);
    }

    #[test]
    fn requests_queue_and_fail_beyond_the_capacity() {
        let calm = after(40.0);
        let overloaded = after(140.0);
        assert!(overloaded.snapshot().load > 1.5);
        assert!(overloaded.response().per_second < 120.0 && calm.response().per_second > 39.9);
    }

    #[test]
    fn a_limit_of_workers_fails_requests_while_the_processors_are_free() {
        let mut machine = machine(1);
        machine.conditions.workers = Some(Workers { count: 8, cpu_share: 0.3, timeout_s: 5.0 });
        (0..600).for_each(|_| machine.advance(1.0, 60.0));
        assert!((0.31..0.33).contains(&machine.busy_vcpus));
        assert!((28.0..32.0).contains(&machine.response().per_second));
        assert!(machine.response().p95_s > 5.0 && machine.is_overloaded());
    }

    #[test]
    fn response_times_rise_near_saturation_and_stay_finite() {
        let p95: Vec<f64> =
            [10.0, 50.0, 80.0, 92.0, 140.0].map(|rate| after(rate).response().p95_s).into();
        assert!(p95.is_sorted() && p95[3] - p95[2] > p95[1] - p95[0], "{p95:?}");
        assert!(after(100_000.0).response().p95_s < 20.0);
    }

    #[test]
    fn cpu_seconds_count_all_vcpus_and_only_fall_at_a_reboot() {
        let mut machine = machine(2);
        let mut last = machine.snapshot().cpu_s;
        for rate in [0.0, 30.0, 500.0, 90.0, 0.0].repeat(20) {
            machine.advance(7.0, rate);
            let now = machine.snapshot().cpu_s;
            assert!(now.iter().zip(last).all(|(now, last)| *now >= last), "{last:?} {now:?}");
            assert!((13.9..14.1).contains(&(now.iter().sum::<f64>() - last.iter().sum::<f64>())));
            last = now;
        }
        machine.reboot();
        assert_eq!(machine.snapshot(), self::machine(2).snapshot());
    }

    #[test]
    fn the_load_average_does_not_depend_on_the_step() {
        let in_steps = |steps: u32| {
            let mut machine = machine(2);
            (0..steps).for_each(|_| machine.advance(60.0 / f64::from(steps), 80.0));
            machine.snapshot().load
        };
        assert!((in_steps(240) - in_steps(4)).abs() < 1e-9);
        // After one time constant, 63% of the way is done.
        assert!((0.60..0.66).contains(&(in_steps(1) / after(80.0).snapshot().load)));
    }

    #[test]
    fn the_page_cache_uses_free_memory_but_not_available_memory() {
        let mut machine = machine(1);
        machine.advance(10.0, 30.0);
        let young = machine.snapshot();
        (0..500).for_each(|_| machine.advance(60.0, 30.0));
        let old = machine.snapshot();
        assert!(old.memory_free < 0.4 * young.memory_free);
        assert!(
            (old.memory_available - young.memory_available).abs() < 0.05 * young.memory_available
        );
    }
}
