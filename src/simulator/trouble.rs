//! Bad days: what makes droplets unequal, or their load something else than traffic. A scenario
//! lists them under `[[workload.troubles]]`, each for a time, and for one droplet or all.

use std::time::Duration;

use jiff::fmt::serde::unsigned_duration::{optional, required};
use serde::Deserialize;

use super::application::Workers;
use super::chance::SlowPages;
use super::clients::Habits;
use super::database::{Connections, Database, Throughput};

/// The share of the requests that a droplet gets while connections stay on the others.
const STICKY_WEIGHT: f64 = 0.01;

/// The random variation of how long overload fails a health check. Without it, droplets would fail
/// in step, and every sample could show the same moment of their cycle.
const REST_VARIATION: f64 = 0.4;

/// A quick error takes this share of the CPU time of a page.
const ERROR_WORK: f64 = 0.3;

#[derive(Debug, Clone, PartialEq, Deserialize)]
pub struct Trouble {
    #[serde(flatten)]
    pub kind: TroubleKind,
    /// The name of the only droplet that the trouble affects.
    #[serde(default)]
    pub droplet: Option<String>,
    /// The name of the snapshot whose droplets are affected, which simulates a faulty version.
    #[serde(default)]
    pub snapshot: Option<String>,
    /// The trouble only lasts while a droplet of this snapshot serves, but can affect others too.
    #[serde(default)]
    pub while_serving: Option<String>,
    /// When the trouble starts, counted from the start of the scenario. Without a start, it is also
    /// active during the scenario's `history`.
    #[serde(default, deserialize_with = "optional::deserialize")]
    pub from: Option<Duration>,
    #[serde(default, deserialize_with = "optional::deserialize")]
    pub until: Option<Duration>,
}

/// What goes wrong in a trouble. `cpu` is always a share of a droplet's processors.
#[derive(Debug, Clone, Copy, PartialEq, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub enum TroubleKind {
    /// Other work, which competes with the requests.
    Job { cpu: f64 },
    /// Other work, which only takes what the requests leave.
    Backup {},
    /// Requests take this many times the CPU time.
    Slow { factor: f64 },
    /// Work after a boot, which fades away within `time`.
    WarmUp {
        cpu: f64,
        #[serde(deserialize_with = "required::deserialize")]
        time: Duration,
    },
    /// The CPU time of requests varies by up to this share, from sample to sample.
    Noise { share: f64 },
    /// Connections stay on the droplets that exist when the trouble starts.
    Sticky {},
    /// This many programs wait for a mount, which raises the load average.
    Hang { programs: f64 },
    /// This share of the requests fails, and all take `delay` longer. Waiting requests only use the
    /// share `work` of their CPU time.
    Database {
        failing: f64,
        work: f64,
        #[serde(default, deserialize_with = "required::deserialize")]
        delay: Duration,
    },
    /// A shared database serves `rate` requests a second. Beyond that, all wait for `timeout`, and
    /// the excess fails.
    Throughput {
        rate: f64,
        #[serde(default, deserialize_with = "required::deserialize")]
        timeout: Duration,
    },
    /// A shared database accepts `limit` connections, and `each` droplet opens some. The oldest get
    /// theirs first, and workers without one fail at once.
    Connections { each: u16, limit: u16 },
    /// With this `chance`, up to twice the share `failing` of a sample's requests fails at once.
    Bursts { failing: f64, chance: f64 },
    /// The application is down, and fails its health check.
    Crash {},
    /// Like a crash, but the application is up for the share `up` of each period.
    Flapping {
        up: f64,
        #[serde(deserialize_with = "required::deserialize")]
        period: Duration,
    },
    /// Like a crash, but only on the droplets that exist when the trouble starts.
    Exit {},
    /// The application has `count` workers, which are all busy once the requests use the share
    /// `cpu`. Further requests wait, and fail after `timeout`. Of several limits, the lowest counts.
    Workers {
        count: u16,
        cpu: f64,
        #[serde(deserialize_with = "required::deserialize")]
        timeout: Duration,
    },
    /// The health check waits in the same queue as the requests. An overloaded droplet fails it for
    /// about the time `rest`.
    QueuedCheck {
        #[serde(deserialize_with = "required::deserialize")]
        rest: Duration,
    },
    /// Overloaded droplets and databases go on working for visitors who have left, so few requests
    /// succeed.
    Collapse {},
    /// Droplets created after the trouble starts fail every request, but pass their health check.
    OutdatedSnapshot {},
    /// The host takes this share of the processors, which the metrics show as `steal`.
    Steal { cpu: f64 },
    /// The memory is full, and this share of the requests fails.
    FullMemory { failing: f64 },
    /// This share of the pages takes `time`. Samples then count whole requests, which come by chance.
    SlowPages {
        share: f64,
        #[serde(deserialize_with = "required::deserialize")]
        time: Duration,
    },
    /// Clients repeat a failed request up to this many times.
    Retries { times: u16 },
    /// A visit has this many requests, but ends at the first one that fails.
    GiveUp { clicks: u16 },
    /// Bots send `rate` requests a second to an address that always fails. Each takes the share
    /// `work` of a visitor's request.
    Bots { rate: f64, work: f64 },
}

/// The effect of all troubles on one droplet.
#[derive(Debug, Clone, Copy, PartialEq)]
#[expect(clippy::struct_excessive_bools, reason = "independent troubles")]
pub struct Conditions {
    pub job_share: f64,
    /// The part of `job_share` that the host takes.
    pub stolen_share: f64,
    pub is_memory_full: bool,
    pub warm_up_share: f64,
    pub has_backup: bool,
    /// Factors for the CPU time of a request: the lasting one, and that of the moment.
    pub slowness: f64,
    pub work_factor: f64,
    pub waiting_programs: f64,
    pub failing_share: f64,
    pub delay_s: f64,
    /// The droplet's share of the requests, relative to the other droplets.
    pub weight: f64,
    pub is_down: bool,
    pub workers: Option<Workers>,
    /// How long overload makes the droplet fail the health check, if it does so at all.
    pub rest_s: Option<f64>,
    pub can_collapse: bool,
    /// Whether requests time out in front of a database that has collapsed.
    pub waits_for_database: bool,
}

impl Default for Conditions {
    fn default() -> Self {
        Self {
            job_share: 0.0,
            stolen_share: 0.0,
            is_memory_full: false,
            warm_up_share: 0.0,
            has_backup: false,
            slowness: 1.0,
            work_factor: 1.0,
            waiting_programs: 0.0,
            failing_share: 0.0,
            delay_s: 0.0,
            weight: 1.0,
            is_down: false,
            workers: None,
            rest_s: None,
            can_collapse: false,
            waits_for_database: false,
        }
    }
}

/// A droplet at one moment. Times are in seconds since the start of the scenario.
#[derive(Debug, Clone, Copy)]
pub struct Subject<'a> {
    pub name: &'a str,
    pub snapshot: Option<&'a str>,
    pub now_s: f64,
    pub created_at_s: f64,
    pub ready_at_s: f64,
    /// A random seed that differs for each droplet and each sample.
    pub noise_seed: u64,
    /// A random seed that differs for each sample, but is the same for all droplets.
    pub sample_seed: u64,
}

impl Subject<'_> {
    /// Returns a random number from -1 to 1.
    fn chance(&self) -> f64 {
        2.0 * fastrand::Rng::with_seed(self.noise_seed).f64() - 1.0
    }

    fn is_newer_than(&self, trouble: &Trouble) -> bool {
        self.created_at_s > trouble.from.unwrap_or_default().as_secs_f64()
    }
}

impl Conditions {
    pub fn of<'a>(subject: Subject<'_>, troubles: impl Iterator<Item = &'a Trouble>) -> Self {
        let mut conditions = Self::default();
        for trouble in troubles.filter(|trouble| trouble.affects(subject)) {
            conditions.add(trouble, subject);
        }
        conditions
    }

    fn add(&mut self, trouble: &Trouble, subject: Subject<'_>) {
        match trouble.kind {
            TroubleKind::Job { cpu } => self.job_share += cpu,
            TroubleKind::Backup {} => self.has_backup = true,
            TroubleKind::Slow { factor } => self.slowness *= factor,
            TroubleKind::WarmUp { cpu, time } => {
                let progress = (subject.now_s - subject.ready_at_s) / time.as_secs_f64().max(1.0);
                self.warm_up_share += cpu * (1.0 - progress).clamp(0.0, 1.0);
            }
            TroubleKind::Noise { share } => self.work_factor *= 1.0 + share * subject.chance(),
            TroubleKind::Sticky {} => {
                if subject.is_newer_than(trouble) {
                    self.weight = STICKY_WEIGHT;
                }
            }
            TroubleKind::Hang { programs } => self.waiting_programs += programs,
            TroubleKind::Database { failing, work, delay } => {
                self.failing_share = self.failing_share.max(failing);
                self.work_factor *= work;
                self.delay_s += delay.as_secs_f64();
            }
            TroubleKind::Bursts { failing, chance } => {
                let mut rng = fastrand::Rng::with_seed(subject.sample_seed);
                if rng.f64() < chance {
                    self.failing_share = self.failing_share.max(2.0 * failing * rng.f64());
                }
            }
            TroubleKind::Collapse {} => self.can_collapse = true,
            TroubleKind::OutdatedSnapshot {} => {
                if subject.is_newer_than(trouble) {
                    self.failing_share = 1.0;
                    self.work_factor *= ERROR_WORK;
                }
            }
            TroubleKind::Steal { cpu } => {
                self.job_share += cpu;
                self.stolen_share += cpu;
            }
            TroubleKind::FullMemory { failing } => {
                self.is_memory_full = true;
                self.failing_share = self.failing_share.max(failing);
                self.work_factor *= 1.0 - failing;
            }
            TroubleKind::Crash {} => self.is_down = true,
            TroubleKind::Flapping { up, period } => {
                let periods = subject.now_s / period.as_secs_f64().max(1.0);
                self.is_down |= periods.rem_euclid(1.0) >= up;
            }
            TroubleKind::Exit {} => {
                if !subject.is_newer_than(trouble) {
                    self.is_down = true;
                }
            }
            TroubleKind::Workers { count, cpu, timeout } => {
                if self.workers.is_none_or(|workers| cpu < workers.cpu_share) {
                    let timeout_s = timeout.as_secs_f64();
                    self.workers = Some(Workers { count, cpu_share: cpu, timeout_s });
                }
            }
            TroubleKind::QueuedCheck { rest } => {
                self.rest_s = Some(rest.as_secs_f64() * (1.0 + REST_VARIATION * subject.chance()));
            }
            TroubleKind::Retries { .. }
            | TroubleKind::SlowPages { .. }
            | TroubleKind::GiveUp { .. }
            | TroubleKind::Bots { .. }
            | TroubleKind::Throughput { .. }
            | TroubleKind::Connections { .. } => {}
        }
    }
}

/// Returns how the clients behave, this many seconds after the start of the scenario.
pub fn habits_at(now_s: f64, troubles: &[Trouble]) -> Habits {
    let mut habits = Habits::default();
    for trouble in troubles.iter().filter(|trouble| trouble.is_active(now_s)) {
        match trouble.kind {
            TroubleKind::Retries { times } => habits.retries = times,
            TroubleKind::GiveUp { clicks } => habits.clicks = Some(clicks),
            TroubleKind::Bots { rate, work } => {
                habits.bot_requests_per_second += rate;
                habits.bot_work_per_second += rate * work;
            }
            _ => {}
        }
    }
    habits
}

/// Returns the site's slow pages, this many seconds after the start of the scenario.
pub fn slow_pages_at(now_s: f64, troubles: &[Trouble]) -> Option<SlowPages> {
    troubles.iter().filter(|trouble| trouble.is_active(now_s)).find_map(|it| match it.kind {
        TroubleKind::SlowPages { share, time } => Some(SlowPages { share, time }),
        _ => None,
    })
}

/// Returns the limits of the shared database, this many seconds after the start of the scenario.
pub fn database_at(now_s: f64, troubles: &[Trouble]) -> Database {
    let mut database = Database::default();
    for trouble in troubles.iter().filter(|trouble| trouble.is_active(now_s)) {
        match trouble.kind {
            TroubleKind::Throughput { rate, timeout } => {
                database.throughput = Some(Throughput {
                    requests_per_second: rate,
                    timeout_s: timeout.as_secs_f64(),
                });
            }
            TroubleKind::Connections { each, limit } => {
                database.connections = Some(Connections { each, free: limit });
            }
            _ => {}
        }
    }
    database
}

impl Trouble {
    /// The stalled database that a key of the demo turns on and off.
    pub(crate) const STALLED_DATABASE: Self = Self {
        kind: TroubleKind::Database { failing: 0.4, work: 0.2, delay: Duration::from_secs(2) },
        droplet: None,
        snapshot: None,
        while_serving: None,
        from: None,
        until: None,
    };

    fn is_active(&self, now_s: f64) -> bool {
        self.from.is_none_or(|from| now_s >= from.as_secs_f64())
            && self.until.is_none_or(|until| now_s < until.as_secs_f64())
    }

    fn affects(&self, subject: Subject<'_>) -> bool {
        self.is_active(subject.now_s)
            && self.droplet.as_ref().is_none_or(|name| name == subject.name)
            && (self.snapshot.is_none() || self.snapshot.as_deref() == subject.snapshot)
    }

    pub fn check(&self) -> Result<(), String> {
        let is_shared = matches!(
            self.kind,
            TroubleKind::Retries { .. }
                | TroubleKind::SlowPages { .. }
                | TroubleKind::GiveUp { .. }
                | TroubleKind::Bots { .. }
                | TroubleKind::Throughput { .. }
                | TroubleKind::Connections { .. }
        );
        let is_aimed =
            self.droplet.is_some() || self.snapshot.is_some() || self.while_serving.is_some();
        if is_shared && is_aimed {
            return Err("workload.troubles names a droplet or a snapshot, but clients and the \
                        database's limits always affect the whole cluster"
                .to_owned());
        }

        match self.kind {
            TroubleKind::Job { cpu }
            | TroubleKind::Steal { cpu }
            | TroubleKind::WarmUp { cpu, .. } => check_range("cpu", cpu, 0.0, 1.0),
            TroubleKind::Slow { factor } => check_range("factor", factor, 0.0, 100.0),
            TroubleKind::Flapping { up, .. } => check_range("up", up, 0.0, 1.0),
            TroubleKind::FullMemory { failing } => check_range("failing", failing, 0.0, 1.0),
            TroubleKind::Noise { share } | TroubleKind::SlowPages { share, .. } => {
                check_range("share", share, 0.0, 1.0)
            }
            TroubleKind::Hang { programs } => check_range("programs", programs, 0.0, 100_000.0),
            TroubleKind::Database { failing, work, .. } => {
                check_range("failing", failing, 0.0, 1.0)?;
                check_range("work", work, 0.0, 1.0)
            }
            TroubleKind::Workers { count, cpu, .. } => {
                check_range("count", f64::from(count), 1.0, 10_000.0)?;
                check_range("cpu", cpu, 0.01, 1.0)
            }
            TroubleKind::Throughput { rate, .. } => check_range("rate", rate, 0.0, 1_000_000.0),
            TroubleKind::Connections { each, .. } => {
                check_range("each", f64::from(each), 1.0, 10_000.0)
            }
            TroubleKind::Bursts { failing, chance } => {
                check_range("failing", failing, 0.0, 0.5)?;
                check_range("chance", chance, 0.0, 1.0)
            }
            TroubleKind::Retries { times } => check_range("times", f64::from(times), 0.0, 100.0),
            TroubleKind::GiveUp { clicks } => check_range("clicks", f64::from(clicks), 1.0, 100.0),
            TroubleKind::Bots { rate, work } => {
                check_range("rate", rate, 0.0, 1_000_000.0)?;
                check_range("work", work, 0.0, 1.0)
            }
            TroubleKind::Backup {}
            | TroubleKind::Sticky {}
            | TroubleKind::Crash {}
            | TroubleKind::Exit {}
            | TroubleKind::OutdatedSnapshot {}
            | TroubleKind::Collapse {}
            | TroubleKind::QueuedCheck { .. } => Ok(()),
        }
    }
}

fn check_range(name: &str, value: f64, least: f64, most: f64) -> Result<(), String> {
    if !(least..=most).contains(&value) {
        return Err(format!(
            "workload.troubles.{name} is {value}, but must be from {least} to {most}"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trouble_has_a_time_and_a_droplet() {
        let text = "kind = 'job'\ncpu = 0.3\ndroplet = 'base'\nfrom = '1m'\nuntil = '2m'";
        let job: Trouble = toml::from_str(text).unwrap();
        let share = |name, now_s| {
            let subject = Subject {
                name,
                snapshot: None,
                now_s,
                created_at_s: 0.0,
                ready_at_s: 0.0,
                noise_seed: 0,
                sample_seed: 0,
            };
            Conditions::of(subject, [&job].into_iter()).job_share
        };
        let shares = [share("base", 59.0), share("base", 60.0), share("base", 120.0)];
        assert!(shares.iter().map(|share| *share > 0.0).eq([false, true, false]));
        assert!(share("web001", 60.0) <= 0.0);
    }

    #[test]
    fn mistakes_are_refused_by_name() {
        let typo = toml::from_str::<Trouble>("kind = 'backup'\nuntill = '2m'").unwrap_err();
        assert!(typo.to_string().contains("untill"), "{typo}");
        let too_much: Trouble = toml::from_str("kind = 'job'\ncpu = 30").unwrap();
        assert!(too_much.check().unwrap_err().contains("cpu is 30"));
        let no_visit: Trouble = toml::from_str("kind = 'give_up'\nclicks = 0").unwrap();
        assert!(no_visit.check().unwrap_err().contains("clicks is 0"));
        let aimed: Trouble = toml::from_str("kind = 'retries'\ntimes = 1\ndroplet = 'a'").unwrap();
        assert!(aimed.check().unwrap_err().contains("whole cluster"));
    }
}
