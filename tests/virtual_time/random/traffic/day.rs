//! A day: the cluster, its settings, its traffic and its troubles. Times are in minutes.

use std::fmt::Write;

use dropscale::simulator::Scenario;
use dropscale::worker::ClusterSetup;
use fastrand::Rng;

use crate::api_variants::reports::Reports;

pub const MAX_DROPLETS: usize = 14;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rule {
    /// What `init` writes.
    Forecast,
    ForecastAndResponseTime,
    Cpu,
    Load,
    ResponseTime,
    Memory,
    DefaultThresholds,
}

impl Rule {
    fn settings(self) -> &'static str {
        match self {
            Self::Forecast => "target.cpu = 60\nforecast = 'full'",
            Self::ForecastAndResponseTime => {
                "target = { cpu = 60, response_time = 800 }\nforecast = 'full'"
            }
            Self::Cpu => "target.cpu = 60",
            Self::Load => "target.load = 0.6",
            Self::ResponseTime => "target = { cpu = 60, response_time = 800 }",
            Self::Memory => "target.memory = 20",
            Self::DefaultThresholds => "",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Driver {
    Service,
    /// `auto` every two minutes, which remembers nothing but the requests for the forecast.
    Timer,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Kind {
    Job(f64),
    Backup,
    Slow(f64),
    WarmUp(f64),
    Noise(f64),
    Sticky,
    Hang,
    FailingDatabase(f64),
    SlowDatabase,
    /// A third party adds this many milliseconds to each response.
    ThirdParty(u32),
    /// The database serves this many requests a second. The others fail after `timeout_s`.
    Throughput {
        rate: f64,
        timeout_s: u32,
    },
    /// The database accepts this many connections, and each droplet opens five.
    Connections(u16),
    /// About 1% of the requests fail, all within this share of the samples.
    Bursts(f64),
    /// A share of the requests always fails.
    UsualErrors(f64),
    Crash,
    /// The application is down on the droplets that exist at its start.
    Exit,
    Workers(Workers),
    /// Overloaded droplets fail the health check, rest and return.
    QueuedCheck,
    /// Overloaded droplets work for visitors who have left.
    Collapse,
    /// Every request fails at once, but the health check passes.
    Broken,
    /// The same on the droplets that are created after its start.
    OutdatedSnapshot,
    /// Nearly all requests wait for a lock until they fail.
    LockedDatabase,
    /// The application fails its health check every few minutes.
    Flapping,
    /// The host takes this share of the processors.
    Steal(f64),
    /// This share of the requests fails for lack of memory.
    FullMemory(f64),
    /// This share of the pages takes over a second, and samples count whole requests.
    SlowPages(f64),
    /// Clients repeat a failed request up to this many times.
    Retries(u16),
    /// A visit has this many requests, but ends at the first one that fails.
    GiveUp(u16),
    /// Requests per second for an address that always fails. They are cheap to answer.
    Bots(f64),
}

/// What limits an application before its processors do.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Workers {
    pub count: u16,
    /// The share of the processors at which they are all busy.
    pub full_at: f64,
    pub timeout_s: u32,
}

impl Workers {
    pub fn full_at(share: f64) -> Self {
        Self { count: 8, full_at: share, timeout_s: 5 }
    }

    pub fn draw(rng: &mut Rng) -> Self {
        Self {
            count: rng.choice([1, 4, 16]).unwrap(),
            full_at: rng.choice([0.3, 0.5, 0.7]).unwrap(),
            timeout_s: rng.choice([1, 5, 30]).unwrap(),
        }
    }
}

impl Kind {
    /// Returns true if more droplets cannot end the harm that it does.
    pub fn is_beyond_scaling(self) -> bool {
        matches!(
            self,
            Self::Sticky
                | Self::Crash
                | Self::Exit
                | Self::Broken
                | Self::OutdatedSnapshot
                | Self::LockedDatabase
                | Self::Flapping
                | Self::FullMemory(_)
                | Self::FailingDatabase(_)
                | Self::SlowDatabase
                | Self::Throughput { .. }
                | Self::Connections(_)
                | Self::Bursts(_)
        )
    }

    /// Returns the fields of its entry in a scenario's `troubles`.
    pub fn settings(self) -> String {
        match self {
            Self::Job(cpu) => format!("kind = 'job'\ncpu = {cpu:?}"),
            Self::Backup => "kind = 'backup'".to_owned(),
            Self::Slow(factor) => format!("kind = 'slow'\nfactor = {factor:?}"),
            Self::WarmUp(cpu) => format!("kind = 'warm_up'\ncpu = {cpu:?}\ntime = '5m'"),
            Self::Noise(share) => format!("kind = 'noise'\nshare = {share:?}"),
            Self::Sticky => "kind = 'sticky'".to_owned(),
            Self::Hang => "kind = 'hang'\nprograms = 350.0".to_owned(),
            Self::FailingDatabase(share) => {
                format!("kind = 'database'\nfailing = {share:?}\nwork = 0.2")
            }
            Self::SlowDatabase => {
                "kind = 'database'\nfailing = 0.0\nwork = 0.8\ndelay = '2s'".to_owned()
            }
            Self::ThirdParty(ms) => {
                format!("kind = 'database'\nfailing = 0.0\nwork = 1.0\ndelay = '{ms}ms'")
            }
            Self::Throughput { rate, timeout_s } => {
                format!("kind = 'throughput'\nrate = {rate:?}\ntimeout = '{timeout_s}s'")
            }
            Self::Connections(limit) => format!("kind = 'connections'\neach = 5\nlimit = {limit}"),
            Self::Bursts(chance) => {
                format!("kind = 'bursts'\nfailing = {:?}\nchance = {chance:?}", 0.01 / chance)
            }
            Self::UsualErrors(share) => {
                format!("kind = 'database'\nfailing = {share:?}\nwork = 1.0")
            }
            Self::Crash => "kind = 'crash'".to_owned(),
            Self::Exit => "kind = 'exit'".to_owned(),
            Self::Workers(Workers { count, full_at, timeout_s }) => {
                format!(
                    "kind = 'workers'\ncount = {count}\ncpu = {full_at:?}\ntimeout = '{timeout_s}s'"
                )
            }
            Self::QueuedCheck => "kind = 'queued_check'\nrest = '25s'".to_owned(),
            Self::Collapse => "kind = 'collapse'".to_owned(),
            Self::Broken => "kind = 'database'\nfailing = 1.0\nwork = 0.3".to_owned(),
            Self::OutdatedSnapshot => "kind = 'outdated_snapshot'".to_owned(),
            Self::LockedDatabase => {
                "kind = 'database'\nfailing = 0.97\nwork = 0.05\ndelay = '30s'".to_owned()
            }
            Self::Flapping => "kind = 'flapping'\nup = 0.6\nperiod = '170s'".to_owned(),
            Self::Steal(cpu) => format!("kind = 'steal'\ncpu = {cpu:?}"),
            Self::FullMemory(share) => format!("kind = 'full_memory'\nfailing = {share:?}"),
            Self::SlowPages(share) => {
                format!("kind = 'slow_pages'\nshare = {share:?}\ntime = '1200ms'")
            }
            Self::Retries(times) => format!("kind = 'retries'\ntimes = {times}"),
            Self::GiveUp(clicks) => format!("kind = 'give_up'\nclicks = {clicks}"),
            Self::Bots(rate) => format!("kind = 'bots'\nrate = {rate:?}\nwork = 0.01"),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Trouble {
    pub kind: Kind,
    /// `None` for all droplets.
    pub droplet: Option<&'static str>,
    pub from: u32,
    pub until: Option<u32>,
}

impl Trouble {
    pub fn always(kind: Kind) -> Self {
        Self { kind, droplet: None, from: 0, until: None }
    }

    pub fn since(kind: Kind, from: u32) -> Self {
        Self { from, ..Self::always(kind) }
    }

    pub fn between(kind: Kind, from: u32, until: u32) -> Self {
        Self { from, until: Some(until), ..Self::always(kind) }
    }

    pub fn on(self, droplet: &'static str) -> Self {
        Self { droplet: Some(droplet), ..self }
    }

    /// Returns true if it is there at any time of a period.
    pub fn touches(&self, from: u32, until: u32) -> bool {
        self.from <= until && self.until.is_none_or(|end| end >= from)
    }
}

/// A lasting change of the requests per second.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Step {
    pub at: u32,
    /// How long it takes.
    pub minutes: u32,
    pub add: f64,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Day {
    pub seed: u64,
    pub minutes: u32,
    pub rule: Rule,
    /// `scale_on_errors = false`.
    pub ignores_errors: bool,
    /// A learned limit in the form of version 0.7.0, with its age in minutes at the start.
    pub stored_limit: Option<(f64, u32)>,
    pub driver: Driver,
    pub droplets: u32,
    pub min: usize,
    pub max: usize,
    pub size: &'static str,
    /// Requests per second. A hundred keep one vCPU fully busy.
    pub rate: f64,
    /// How much lower the traffic is at night.
    pub night: f64,
    pub steps: Vec<Step>,
    pub troubles: Vec<Trouble>,
    /// The hours of calm traffic that the metrics have before the day.
    pub past_hours: u32,
    /// How long the troubles without a start have been there before the day.
    pub history_minutes: u32,
    pub reports: Reports,
    /// Otherwise, dropscale polls less often than by default, which makes a day cheaper.
    pub has_default_timing: bool,
    /// The tag by which the load balancer selects its droplets. Without one, it lists them by ID.
    pub balancer_tag: Option<&'static str>,
    /// How many times DigitalOcean's usual number of requests the API allows.
    pub request_limit_factor: u32,
}

impl Day {
    /// The service with the settings of `init`, and droplets with this CPU usage.
    pub fn new(droplets: u32, cpu_percent: f64, minutes: u32) -> Self {
        Self {
            seed: 1,
            minutes,
            rule: Rule::Forecast,
            ignores_errors: false,
            stored_limit: None,
            driver: Driver::Service,
            droplets,
            min: 1,
            max: MAX_DROPLETS,
            size: "s-1vcpu-2gb",
            rate: f64::from(droplets) * (cpu_percent - 2.0),
            night: 0.0,
            steps: Vec::new(),
            troubles: Vec::new(),
            past_hours: 30,
            history_minutes: 14,
            reports: Reports::default(),
            has_default_timing: false,
            request_limit_factor: 1,
            balancer_tag: Some("web"),
        }
    }

    /// A whole day without trouble. It starts at noon, and at night the traffic is 60% lower.
    pub fn good() -> Self {
        Self { night: 0.6, past_hours: 14 * 24, ..Self::new(7, 70.0, 24 * 60) }
    }

    /// The good day, for an application that can only use one of its two vCPUs.
    pub fn with_one_thread() -> Self {
        let thread = Workers { count: 1, ..Workers::full_at(0.5) };
        Self { size: "s-2vcpu-2gb", ..Self::good() }.with(Trouble::always(Kind::Workers(thread)))
    }

    pub fn with(mut self, trouble: Trouble) -> Self {
        self.troubles.push(trouble);
        self
    }

    pub fn with_step(self, at: u32, add: f64) -> Self {
        self.with_ramp(at, 0, add)
    }

    pub fn with_ramp(mut self, at: u32, minutes: u32, add: f64) -> Self {
        self.steps.push(Step { at, minutes, add });
        self
    }

    pub fn by(self, rule: Rule, driver: Driver) -> Self {
        Self { rule, driver, ..self }
    }

    /// Returns the last start or end of anything, up to this minute.
    pub fn last_change(&self, minute: u32) -> u32 {
        let of_troubles = self.troubles.iter().flat_map(|it| [Some(it.from), it.until]).flatten();
        let of_steps = self.steps.iter().flat_map(|step| step.at..=step.at + step.minutes);
        let all = of_troubles.chain(of_steps);
        all.filter(|at| *at <= minute).max().unwrap_or(0)
    }

    pub fn has(&self, is_kind: impl Fn(Kind) -> bool, from: u32, until: u32) -> bool {
        self.troubles.iter().any(|trouble| is_kind(trouble.kind) && trouble.touches(from, until))
    }

    pub fn can_collapse(&self) -> bool {
        self.has(|kind| kind == Kind::Collapse, 0, 0)
    }

    pub fn scenario(&self) -> Scenario {
        let Self { size, rate, night, past_hours, history_minutes, .. } = self;
        let hour_limit = 5000 * self.request_limit_factor;
        let minute_limit = 250 * self.request_limit_factor;
        // Without lags of their own, all sources follow `World::set_metrics_lag`.
        let reports = if self.reports == Reports::default() {
            "reports = { health_window = '0s' }".to_owned()
        } else {
            self.reports.settings()
        };
        let lag_s = self.reports.droplet_lag_s();
        let tag = self.balancer_tag.map_or_default(|tag| format!("tag = '{tag}',"));
        let mut text = format!(
            "description = 'a day'\n\
             history = '{history_minutes}m'\n\
             account.droplet_limit = 100\n\
             limits = {{ hour = {hour_limit}, minute = {minute_limit} }}\n\
             cluster = {{ size = '{size}', clones = {} }}\n\
             load_balancer = {{ name = 'web-lb', {tag} {reports} }}\n\
             boot = {{ time = '50s', ready_after = '20s' }}\n\
             metrics = {{ lag = '{lag_s}s', past = '{past_hours}h' }}\n\
             [workload]\nbase = {rate:?}\nnight = {night:?}\nnoise = 0.02\n",
            self.droplets - 1
        );
        for Step { at, minutes, add } in &self.steps {
            let ramp = format!("at = '{at}m'\nover = '{minutes}m'\nadd = {add:?}");
            writeln!(text, "[[workload.ramps]]\n{ramp}").unwrap();
        }
        for Trouble { kind, droplet, from, until } in &self.troubles {
            writeln!(text, "[[workload.troubles]]\n{}", kind.settings()).unwrap();
            if *from > 0 {
                writeln!(text, "from = '{from}m'").unwrap();
            }
            if let Some(name) = droplet {
                writeln!(text, "droplet = '{name}'").unwrap();
            }
            if let Some(until) = until {
                writeln!(text, "until = '{until}m'").unwrap();
            }
        }
        Scenario::parse(&text, "day").unwrap()
    }

    pub fn setup(&self) -> ClusterSetup {
        let Self { min, max, .. } = self;
        let timing = if self.has_default_timing { "" } else { "poll = '60s', step_poll = '15s'" };
        let text = format!(
            "[clusters.web]\ntag = 'web'\nbase_droplet = 'web-base'\nsnapshot = 'web-snapshot'\n\
             clone_prefix = 'web'\nload_balancer = 'web-lb'\nmin = {min}\nmax = {max}\n\
             timing = {{ {timing} }}\nscale_on_errors = {}\n{}",
            !self.ignores_errors,
            self.rule.settings()
        );
        let config = dropscale::config::parse_str(&text, "day").unwrap();
        let cluster = config.cluster();
        ClusterSetup { spec: cluster.spec.clone(), policy: cluster.policy.clone(), auto: true }
    }
}
