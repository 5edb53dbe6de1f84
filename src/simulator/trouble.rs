//! Bad days: what makes droplets unequal, or their load something else than traffic. A scenario
//! lists them under `[[workload.troubles]]`, each for a time, and for one droplet or all.

use std::time::Duration;

use jiff::fmt::serde::unsigned_duration::{optional, required};
use serde::Deserialize;

/// The share of the requests that a droplet gets while connections stay on the others.
const STICKY_WEIGHT: f64 = 0.01;

#[derive(Debug, Clone, PartialEq, Deserialize)]
pub struct Trouble {
    #[serde(flatten)]
    pub kind: TroubleKind,
    /// The name of the only droplet that it affects.
    #[serde(default)]
    pub droplet: Option<String>,
    /// Its start and its end, counted from the start of the scenario. Without a start, it is there
    /// during the scenario's `history`, too.
    #[serde(default, deserialize_with = "optional::deserialize")]
    pub from: Option<Duration>,
    #[serde(default, deserialize_with = "optional::deserialize")]
    pub until: Option<Duration>,
}

/// `cpu` is a share of a droplet's processors.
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
    /// Connections stay on the droplets that exist at its start.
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
    /// The application is down, and fails its health check.
    Crash {},
}

/// The effect of all troubles on one droplet.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Conditions {
    pub job_share: f64,
    pub warm_up_share: f64,
    pub has_backup: bool,
    /// Factors for the CPU time of a request: the lasting one, and that of the moment.
    pub slowness: f64,
    pub work_factor: f64,
    pub waiting_programs: f64,
    pub failing_share: f64,
    pub delay_s: f64,
    /// Its share of the requests, compared with the other droplets.
    pub weight: f64,
    pub is_down: bool,
}

impl Default for Conditions {
    fn default() -> Self {
        Self {
            job_share: 0.0,
            warm_up_share: 0.0,
            has_backup: false,
            slowness: 1.0,
            work_factor: 1.0,
            waiting_programs: 0.0,
            failing_share: 0.0,
            delay_s: 0.0,
            weight: 1.0,
            is_down: false,
        }
    }
}

/// A droplet at one moment. Times are in seconds since the start of the scenario.
#[derive(Debug, Clone, Copy)]
pub struct Subject<'a> {
    pub name: &'a str,
    pub now_s: f64,
    pub created_at_s: f64,
    pub ready_at_s: f64,
    /// Differs for each droplet and each sample.
    pub noise_seed: u64,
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
            TroubleKind::Noise { share } => {
                let chance = fastrand::Rng::with_seed(subject.noise_seed).f64();
                self.work_factor *= 1.0 + share * (2.0 * chance - 1.0);
            }
            TroubleKind::Sticky {} => {
                if subject.created_at_s > trouble.from.unwrap_or_default().as_secs_f64() {
                    self.weight = STICKY_WEIGHT;
                }
            }
            TroubleKind::Hang { programs } => self.waiting_programs += programs,
            TroubleKind::Database { failing, work, delay } => {
                self.failing_share = self.failing_share.max(failing);
                self.work_factor *= work;
                self.delay_s += delay.as_secs_f64();
            }
            TroubleKind::Crash {} => self.is_down = true,
        }
    }
}

impl Trouble {
    /// The trouble behind the demo's key.
    pub const STALLED_DATABASE: Self = Self {
        kind: TroubleKind::Database { failing: 0.4, work: 0.2, delay: Duration::ZERO },
        droplet: None,
        from: None,
        until: None,
    };

    fn affects(&self, subject: Subject<'_>) -> bool {
        self.from.is_none_or(|from| subject.now_s >= from.as_secs_f64())
            && self.until.is_none_or(|until| subject.now_s < until.as_secs_f64())
            && self.droplet.as_ref().is_none_or(|name| name == subject.name)
    }

    pub fn check(&self) -> Result<(), String> {
        let numbers = match self.kind {
            TroubleKind::Job { cpu } | TroubleKind::WarmUp { cpu, .. } => vec![("cpu", cpu, 1.0)],
            TroubleKind::Slow { factor } => vec![("factor", factor, 100.0)],
            TroubleKind::Noise { share } => vec![("share", share, 1.0)],
            TroubleKind::Hang { programs } => vec![("programs", programs, 100_000.0)],
            TroubleKind::Database { failing, work, .. } => {
                vec![("failing", failing, 1.0), ("work", work, 1.0)]
            }
            TroubleKind::Backup {} | TroubleKind::Sticky {} | TroubleKind::Crash {} => Vec::new(),
        };
        for (name, value, most) in numbers {
            if !(0.0..=most).contains(&value) {
                return Err(format!(
                    "workload.troubles.{name} is {value}, but must be from 0 to {most}"
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trouble_has_a_time_and_a_droplet() {
        let text = "kind = 'job'\ncpu = 0.3\ndroplet = 'base'\nfrom = '1m'\nuntil = '2m'";
        let job: Trouble = toml::from_str(text).unwrap();
        let share = |name, now_s| {
            let subject =
                Subject { name, now_s, created_at_s: 0.0, ready_at_s: 0.0, noise_seed: 0 };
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
    }
}
