//! Draws a day: its traffic, the commands of the CI job, and the keys of a person.

use std::time::Duration;

use fastrand::Rng;

use crate::random::traffic::day::{Day, Driver, Rule};
use crate::random::traffic::run::MINUTE;

/// The machine of the commands.
pub const CI: &str = "ci-7";

/// The machine of the interface that is open all day, and acts by keys.
pub const BASTION: &str = "bastion";

/// The machine of the interface that opens late, and only watches.
pub const LAPTOP: &str = "laptop";

/// The machine of the service, unless that runs on the bastion.
pub const SERVER: &str = "prod-1";

/// The end of a day is left to the last operations, and to the health checks after them.
const QUIET_MINUTES: u32 = 30;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Job {
    ScaleUp(usize),
    ScaleDown,
    /// `detach`, and `attach` a few minutes later.
    DetachAndAttach,
    /// Somebody cuts the power, and `power-on` follows a few minutes later.
    PowerOn,
    Reboot,
    RebootAll,
    RunRolling,
    Replace,
    Release,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mishap {
    /// Ctrl-C, this long after the start of the job's last command.
    Interruption(Duration),
    /// `kill -9`, at such a time.
    Kill(Duration),
    /// A new clone never serves, a droplet does not come back from its reboot, or the command fails on it.
    BrokenDroplet,
}

#[derive(Debug, Clone, Copy)]
pub struct ScheduledCommand {
    /// The time since the end of the previous scheduled command.
    pub pause: Duration,
    pub job: Job,
    /// Chooses among the clones that exist by then.
    pub clone: usize,
    pub mishap: Option<Mishap>,
}

#[derive(Debug, Clone, Copy)]
pub struct KeyPress {
    /// The time since the start of the day.
    pub at: Duration,
    /// The row of the droplet that is selected.
    pub row: usize,
    pub key: char,
    /// Whether that row and the one above it are marked first.
    pub has_marks: bool,
}

#[derive(Debug, Clone)]
pub struct Plan {
    pub day: Day,
    /// Such a day has a plan of its own.
    pub has_queue_workers: bool,
    pub service_host: &'static str,
    pub laptop_opens_at: Duration,
    pub scheduled_commands: Vec<ScheduledCommand>,
    /// The earliest comes first.
    pub keys: Vec<KeyPress>,
}

impl Plan {
    /// A day on which nothing happens by itself.
    pub fn calm(droplets: u32, minutes: u32) -> Self {
        let day = Day::new(droplets, 38.0, minutes).by(Rule::Cpu, Driver::Service);
        let day = Day {
            min: droplets as usize,
            past_hours: 2,
            balancer_tag: None,
            has_default_timing: true,
            // `status` runs much more often than anybody would run it.
            request_limit_factor: 10,
            ..day
        };
        Self {
            day,
            has_queue_workers: false,
            service_host: SERVER,
            laptop_opens_at: MINUTE,
            scheduled_commands: Vec::new(),
            keys: Vec::new(),
        }
    }

    pub fn draw(seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed);
        let calm = Self::calm(rng.u32(4..=5), 75);

        let rise = calm.day.rate * f64::from(rng.u32(6..=12)) / 10.0;
        let rises_at = rng.u32(2..30);
        let falls_at = rises_at + rng.u32(12..25);
        let day = Day {
            seed,
            min: 2,
            max: 8,
            balancer_tag: rng.choice([Some("web"), None]).unwrap(),
            ..calm.day
        };

        let mut plan = Self {
            has_queue_workers: false,
            day: day.with_ramp(rises_at, 4, rise).with_ramp(falls_at, 4, -rise),
            service_host: rng.choice([SERVER, BASTION]).unwrap(),
            laptop_opens_at: Duration::from_secs(rng.u64(60..1500)),
            scheduled_commands: (0..6).map(|_| draw_scheduled_command(&mut rng)).collect(),
            keys: draw_keys(&mut rng),
        };

        plan.has_queue_workers = rng.u8(..6) == 0;
        if rng.u8(..4) == 0 {
            plan.scheduled_commands[rng.usize(..2)].job = Job::Release;
        }
        if rng.u8(..3) == 0 {
            let after = Duration::from_secs(rng.u64(5..200));
            plan.scheduled_commands[rng.usize(..3)].mishap = Some(Mishap::Kill(after));
        }
        plan
    }

    /// Returns the time after which no command starts.
    pub fn last_start(&self) -> Duration {
        MINUTE * self.day.minutes.saturating_sub(QUIET_MINUTES).max(5)
    }
}

fn draw_scheduled_command(rng: &mut Rng) -> ScheduledCommand {
    let jobs = [
        Job::ScaleUp(rng.usize(1..=3)),
        Job::ScaleDown,
        Job::DetachAndAttach,
        Job::PowerOn,
        Job::Reboot,
        Job::RebootAll,
        Job::RunRolling,
        Job::Replace,
    ];
    let mishap = match rng.u8(..8) {
        0 | 1 => Some(Mishap::Interruption(Duration::from_secs(rng.u64(5..200)))),
        2 => Some(Mishap::BrokenDroplet),
        _ => None,
    };
    ScheduledCommand {
        pause: Duration::from_secs(rng.u64(20..400)),
        job: rng.choice(jobs).unwrap(),
        clone: rng.usize(..8),
        mishap,
    }
}

fn draw_keys(rng: &mut Rng) -> Vec<KeyPress> {
    let mut keys = Vec::new();
    let mut at = Duration::ZERO;
    for _ in 0..rng.usize(..=3) {
        at += Duration::from_secs(rng.u64(60..700));
        let row = rng.usize(1..3);
        let key = rng.choice(['u', 'd', 'D', 'b', 'C']).unwrap();
        // This takes no random number, so that the days of older seeds stay as they are.
        let has_marks = key == 'b' && at.as_secs().is_multiple_of(2);
        keys.push(KeyPress { at, row, key, has_marks });
        if key == 'D' {
            at += Duration::from_secs(rng.u64(60..240));
            keys.push(KeyPress { at, row, key: 'A', has_marks: false });
        }
    }
    keys
}
