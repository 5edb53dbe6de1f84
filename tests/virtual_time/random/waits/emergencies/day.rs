//! What a seed decides: the routine work, who does it, and the emergency that meets it.

use std::time::Duration;

use fastrand::Rng;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Work {
    Reboot,
    /// The application never returns from the reboot.
    FailedReboot,
    RebootAll,
    /// `run --rolling` on two droplets, with a command that takes five minutes.
    Command,
    Up,
    Down,
    AutomaticDown,
    Replace,
    Release,
}

const WORKS: [Work; 9] = [
    Work::Reboot,
    Work::FailedReboot,
    Work::RebootAll,
    Work::Command,
    Work::Up,
    Work::Down,
    Work::AutomaticDown,
    Work::Replace,
    Work::Release,
];

impl Work {
    /// Returns about how long the work takes.
    fn seconds(self) -> u64 {
        match self {
            Self::Down | Self::AutomaticDown => 80,
            Self::Reboot | Self::Up => 240,
            Self::FailedReboot | Self::Replace => 480,
            Self::RebootAll | Self::Command => 900,
            Self::Release => 1200,
        }
    }

    fn has_key(self) -> bool {
        !matches!(self, Self::RebootAll | Self::Command | Self::AutomaticDown)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Emergency {
    /// `detach` on the person's machine.
    Detach,
    /// `D` in the person's interface.
    Key,
    Rush,
}

/// Who does the routine work, unless autoscaling does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Worker {
    Colleague,
    /// The colleague's command is killed this long after its start.
    KilledColleague(Duration),
    /// The person's own interface.
    Interface,
}

#[derive(Debug, Clone)]
pub struct Day {
    pub work: Work,
    pub worker: Worker,
    pub emergency: Emergency,
    /// How long after the start of the work the person acts, or a rush is likely to show in the metrics.
    pub moment: Duration,
    pub has_service: bool,
    pub selects_by_tag: bool,
    pub read_lag: Duration,
    creation_s: u64,
    healthy_after_s: u64,
    metrics_lag_s: u64,
}

impl Day {
    /// Any 27 seeds in a row let each emergency meet each kind of work.
    pub fn draw(seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed);
        let index = usize::try_from(seed).unwrap();
        let work = WORKS[index % WORKS.len()];
        let emergencies = [Emergency::Detach, Emergency::Key, Emergency::Rush];
        let emergency = emergencies[index / WORKS.len() % emergencies.len()];

        let moment_s = rng.u64(1..work.seconds());
        let worker = match rng.u32(..6) {
            0 => Worker::KilledColleague(Duration::from_secs(rng.u64(1..moment_s + 20))),
            1 | 2 if work.has_key() => Worker::Interface,
            _ => Worker::Colleague,
        };
        let needs_service = emergency == Emergency::Rush || work == Work::AutomaticDown;

        Self {
            work,
            worker,
            emergency,
            moment: Duration::from_secs(moment_s),
            has_service: needs_service || rng.u32(..3) > 0,
            selects_by_tag: rng.u32(..3) == 0,
            read_lag: Duration::from_secs(if rng.u32(..4) == 0 { rng.u64(2..45) } else { 0 }),
            creation_s: rng.u64(40..130),
            healthy_after_s: rng.u64(10..90),
            metrics_lag_s: rng.u64(20..120),
        }
    }

    pub fn scenario(&self) -> String {
        let tag = if self.selects_by_tag { "load_balancer.tag = 'serving'" } else { "" };
        format!(
            "{tag}
             load_balancer.healthy_after = '{}s'
             boot = {{ time = '{}s', shutdown = '10s' }}
             metrics = {{ step = '2m', lag = '{}s' }}
             consistency.lag = '{}s'",
            self.healthy_after_s,
            self.creation_s,
            self.metrics_lag_s,
            self.read_lag.as_secs()
        )
    }
}
