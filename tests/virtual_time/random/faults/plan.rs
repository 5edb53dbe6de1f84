//! A cluster, its traffic, and the fault that it meets. Times are seconds since the start.

use std::sync::Arc;

use dropscale::simulator::{RequestKind, Scenario};
use dropscale::worker::ClusterSetup;

use super::fault::{CPU, Fault, LOAD, REQUESTS};
use crate::support::actors::queue_workers::use_workers;

pub const MINUTE_S: u64 = 60;

/// The requests per second that keep one droplet at its target. A hundred keep it fully busy.
pub const RATE_PER_DROPLET: f64 = 58.0;
pub const JOBS_PER_DROPLET: f64 = 8.0;
const IDLE_PERCENT: f64 = 2.0;

/// The time after a fault in which everything must be finished.
const AFTERMATH_S: u64 = 60 * MINUTE_S;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Driver {
    Service,
    /// `auto` from a timer. Each run starts without any memory.
    Timer {
        every_s: u64,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClusterKind {
    BalancerById,
    BalancerByTag,
    QueueWorkers,
}

/// What the cluster scales by.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rule {
    Cpu,
    Forecast,
    Load,
    CpuAndRequests,
    Backlog,
}

/// From this time on, the traffic is this many times that of the start.
#[derive(Debug, Clone, Copy)]
pub struct Shift {
    pub at_s: u64,
    pub factor: f64,
}

#[derive(Debug, Clone)]
pub struct Plan {
    pub seed: u64,
    pub driver: Driver,
    pub cluster_kind: ClusterKind,
    pub rule: Rule,
    pub droplets: usize,
    pub min: usize,
    pub max: usize,
    /// The requests per second at the start.
    pub rate: f64,
    pub creation_s: u64,
    /// How late reads can be.
    pub lag_s: u64,
    pub fault: Fault,
    pub from_s: u64,
    pub until_s: u64,
    pub aftermath_s: u64,
    pub fall: Option<Shift>,
    pub rise: Option<Shift>,
    pub second_rise: Option<Shift>,
    /// When a person starts to release a good version.
    pub release_at_s: Option<u64>,
    /// Further lines of the cluster's configuration.
    pub settings: &'static str,
    /// The application's troubles, as a scenario lists them.
    pub troubles: &'static str,
}

impl Plan {
    /// The service at steady traffic, which needs all droplets. The fault lasts for 75 minutes.
    pub fn new(droplets: usize, fault: Fault) -> Self {
        Self {
            seed: 1,
            driver: Driver::Service,
            cluster_kind: ClusterKind::BalancerByTag,
            rule: Rule::Cpu,
            droplets,
            min: 1,
            max: droplets * 3 + 3,
            rate: (droplets as f64 - 0.3) * RATE_PER_DROPLET,
            creation_s: 50,
            lag_s: 0,
            fault,
            from_s: 6 * MINUTE_S,
            until_s: 81 * MINUTE_S,
            aftermath_s: AFTERMATH_S,
            fall: None,
            rise: None,
            second_rise: None,
            release_at_s: None,
            settings: "",
            troubles: "",
        }
    }

    pub fn rising(self, factor: f64) -> Self {
        Self { rise: Some(Shift { at_s: self.from_s + 20 * MINUTE_S, factor }), ..self }
    }

    /// Lets an addition meet the fault before the traffic doubles.
    pub fn rising_twice(self) -> Self {
        Self {
            rise: Some(Shift { at_s: self.from_s + 10 * MINUTE_S, factor: 1.5 }),
            second_rise: Some(Shift { at_s: self.from_s + 40 * MINUTE_S, factor: 3.0 }),
            ..self
        }
    }

    /// Lets removals meet the fault before the traffic more than doubles.
    pub fn falling_and_rising(self) -> Self {
        Self {
            fall: Some(Shift { at_s: self.from_s, factor: 0.6 }),
            rise: Some(Shift { at_s: self.from_s + 40 * MINUTE_S, factor: 1.6 }),
            ..self
        }
    }

    pub fn end_s(&self) -> u64 {
        self.until_s + self.aftermath_s
    }

    pub fn has_fault_at(&self, second: u64) -> bool {
        (self.from_s..self.until_s).contains(&second)
    }

    pub fn is_brief(&self) -> bool {
        self.until_s - self.from_s < 5 * MINUTE_S
    }

    /// Returns how much later than the service the driver may react.
    pub fn delay_s(&self) -> u64 {
        match self.driver {
            Driver::Service => 0,
            Driver::Timer { every_s } => every_s,
        }
    }

    pub fn factor_at(&self, second: u64) -> f64 {
        let mut newest_first = [self.second_rise, self.rise, self.fall].into_iter().flatten();
        newest_first.find(|shift| shift.at_s <= second).map_or(1.0, |shift| shift.factor)
    }

    /// Returns how many droplets keep the highest traffic at the target.
    pub fn most_needed(&self) -> usize {
        let rate = self.rate * self.second_rise.or(self.rise).map_or(1.0, |rise| rise.factor);
        (1..self.max).find(|count| *count as f64 * RATE_PER_DROPLET >= rate).unwrap_or(self.max)
    }

    /// Returns true if this many droplets are clearly too few.
    pub fn is_too_few(&self, serving: usize, second: u64) -> bool {
        // The forecast lets droplets run at up to 80%.
        let limit_percent = if self.rule == Rule::Forecast { 88.0 } else { 70.0 };
        self.rate * self.factor_at(second) > serving as f64 * (limit_percent - IDLE_PERCENT)
    }

    /// Returns DigitalOcean's metrics that have a target.
    pub fn targets(&self) -> &'static [RequestKind] {
        match self.rule {
            Rule::Cpu | Rule::Forecast => &[CPU],
            Rule::Load => &[LOAD],
            Rule::CpuAndRequests => &[CPU, REQUESTS],
            Rule::Backlog => &[],
        }
    }

    pub fn scenario(&self) -> Scenario {
        // Queue workers do not know the load balancer, which only gives them their work.
        let selection =
            if self.cluster_kind == ClusterKind::BalancerById { "" } else { ", tag = 'web'" };
        // The real client keeps to the limit of a minute by waiting. The one in memory would fail.
        let text = format!(
            "description = 'a lasting fault'\n\
             history = '30m'\n\
             account = {{ droplet_limit = 100 }}\n\
             limits = {{ minute = 5000 }}\n\
             cluster = {{ size = 's-1vcpu-2gb', clones = {} }}\n\
             load_balancer = {{ name = 'web-lb'{selection} }}\n\
             boot = {{ time = '{}s', ready_after = '20s' }}\n\
             metrics = {{ lag = '45s', past = '7h' }}\n\
             consistency = {{ lag = '{}s', late_share = 0.5, lag_jitter = 0.5 }}\n\
             workload = {{ base = {:?}, noise = 0.01, troubles = [{}] }}\n",
            self.droplets - 1,
            self.creation_s,
            self.lag_s,
            self.rate,
            self.troubles,
        );
        Scenario::parse(&text, "stuck").unwrap()
    }

    pub fn setup(&self) -> ClusterSetup {
        let has_workers = self.cluster_kind == ClusterKind::QueueWorkers;
        let balancer = if has_workers { "false" } else { "'web-lb'" };
        let rule = match self.rule {
            Rule::Cpu => "target.cpu = 60",
            Rule::Forecast => "target.cpu = 60\nforecast = 'full'",
            Rule::Load => "target.load = 0.6",
            Rule::CpuAndRequests => "target.cpu = 60\ntarget.requests = 58",
            Rule::Backlog => "metrics.backlog = { command = 'count', per_droplet = 8 }",
        };
        // The service refreshes once a minute, unless `--every` says otherwise.
        let text = format!(
            "[clusters.web]\ntag = 'web'\nbase_droplet = 'web-base'\nsnapshot = 'web-snapshot'\n\
             clone_prefix = 'web'\nload_balancer = {balancer}\nmin = {}\nmax = {}\n\
             timing.poll = '60s'\n{rule}\n{}",
            self.min, self.max, self.settings
        );

        let config = dropscale::config::parse_str(&text, "stuck").unwrap();
        let mut spec = Arc::clone(&config.cluster().spec);
        if has_workers {
            use_workers(Arc::make_mut(&mut spec));
        }
        ClusterSetup { spec, policy: Arc::clone(&config.cluster().policy), auto: true }
    }
}
