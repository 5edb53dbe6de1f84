//! A day: the cluster, its settings, its traffic and its troubles. Times are in minutes.

use std::fmt::Write;

use dropscale::simulator::Scenario;
use dropscale::worker::ClusterSetup;

pub const MAX_DROPLETS: usize = 14;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rule {
    /// What `init` writes.
    Forecast,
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
    /// A share of the requests always fails.
    UsualErrors(f64),
    Crash,
}

impl Kind {
    fn settings(self) -> String {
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
            Self::UsualErrors(share) => {
                format!("kind = 'database'\nfailing = {share:?}\nwork = 1.0")
            }
            Self::Crash => "kind = 'crash'".to_owned(),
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
    pub add: f64,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Day {
    pub seed: u64,
    pub minutes: u32,
    pub rule: Rule,
    pub driver: Driver,
    pub droplets: u32,
    /// Requests per second. A hundred keep one droplet fully busy.
    pub rate: f64,
    /// How much lower the traffic is at night.
    pub night: f64,
    pub steps: Vec<Step>,
    pub troubles: Vec<Trouble>,
    /// The hours of calm traffic that the metrics have before the day.
    pub past_hours: u32,
}

impl Day {
    /// The service with the settings of `init`, and droplets with this CPU usage.
    pub fn new(droplets: u32, cpu_percent: f64, minutes: u32) -> Self {
        Self {
            seed: 1,
            minutes,
            rule: Rule::Forecast,
            driver: Driver::Service,
            droplets,
            rate: f64::from(droplets) * (cpu_percent - 2.0),
            night: 0.0,
            steps: Vec::new(),
            troubles: Vec::new(),
            past_hours: 30,
        }
    }

    pub fn with(mut self, trouble: Trouble) -> Self {
        self.troubles.push(trouble);
        self
    }

    pub fn with_step(mut self, at: u32, add: f64) -> Self {
        self.steps.push(Step { at, add });
        self
    }

    pub fn by(self, rule: Rule, driver: Driver) -> Self {
        Self { rule, driver, ..self }
    }

    /// Returns the last start or end of anything, up to this minute.
    pub fn last_change(&self, minute: u32) -> u32 {
        let of_troubles = self.troubles.iter().flat_map(|it| [Some(it.from), it.until]).flatten();
        let all = of_troubles.chain(self.steps.iter().map(|step| step.at));
        all.filter(|at| *at <= minute).max().unwrap_or(0)
    }

    pub fn has(&self, is_kind: impl Fn(Kind) -> bool, from: u32, until: u32) -> bool {
        self.troubles.iter().any(|trouble| is_kind(trouble.kind) && trouble.touches(from, until))
    }

    pub fn scenario(&self) -> Scenario {
        let Self { rate, night, past_hours, .. } = self;
        let mut text = format!(
            "description = 'a day'\n\
             history = '14m'\n\
             cluster = {{ size = 's-1vcpu-2gb', clones = {} }}\n\
             load_balancer = {{ name = 'web-lb', tag = 'web' }}\n\
             boot = {{ time = '50s', ready_after = '20s' }}\n\
             metrics = {{ lag = '45s', past = '{past_hours}h' }}\n\
             [workload]\nbase = {rate:?}\nnight = {night:?}\nnoise = 0.02\n",
            self.droplets - 1
        );
        for Step { at, add } in &self.steps {
            writeln!(text, "[[workload.ramps]]\nat = '{at}m'\nover = '0s'\nadd = {add:?}").unwrap();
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
        let text = format!(
            "[clusters.web]\ntag = 'web'\nbase_droplet = 'web-base'\nsnapshot = 'web-snapshot'\n\
             clone_prefix = 'web'\nload_balancer = 'web-lb'\nmax = {MAX_DROPLETS}\n\
             timing = {{ poll = '60s', step_poll = '15s' }}\n{}",
            self.rule.settings()
        );
        let config = dropscale::config::parse_str(&text, "day").unwrap();
        let cluster = config.cluster();
        ClusterSetup { spec: cluster.spec.clone(), policy: cluster.policy.clone(), auto: true }
    }
}
