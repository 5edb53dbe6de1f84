//! What a seed decides: a cluster, a rolling command, and what disturbs each attempt to run it.

use std::time::Duration;

use dropscale::io::ssh::{RemoteResult, SshError};

/// How far a series is, as the simulated droplets show it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// The series tries its logins, or waits for its first turn.
    Start,
    Addition,
    Drain,
    Command,
    /// The command has ended, and its droplet is not known to work yet.
    Return,
    BetweenSteps,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disturbance {
    /// The person lets the series end after its present step. In a shell, this is Ctrl-C.
    Stop,
    Quit,
    /// The interface stops as if the person had quit, but nobody can read its last lines.
    HangUp,
    Kill,
    /// The API fails for four minutes.
    Outage,
    /// A reload raises `min` until no droplet is spare. A shell reads no reload.
    Reload,
}

#[derive(Debug, Clone, Copy)]
pub struct Incident {
    pub disturbance: Disturbance,
    pub stage: Stage,
    /// The time from the start of that stage.
    pub delay: Duration,
}

#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
pub struct Day {
    pub seed: u64,
    pub droplets: usize,
    pub min: usize,
    pub batch: usize,
    pub starts_in_shell: bool,
    pub is_autoscaling: bool,
    /// Whether a colleague has the lock when the series starts.
    pub is_locked: bool,
    pub command_time: Duration,
    /// The number of the one run that does not succeed, and its result.
    pub failure: Option<(usize, RemoteResult)>,
    /// One incident for each attempt. Any further attempts are left in peace.
    pub incidents: Vec<Incident>,
    pub read_lag: Duration,
    pub selects_by_tag: bool,
}

impl Day {
    pub fn draw(seed: u64) -> Self {
        use Disturbance::{HangUp, Kill, Outage, Quit, Reload, Stop};
        use Stage::{Addition, BetweenSteps, Command, Drain, Return, Start};

        let mut rng = fastrand::Rng::with_seed(seed);
        let droplets = rng.usize(2..=4);
        let lacks_clone = rng.u32(..4) == 0;
        let stages: &[Stage] = if lacks_clone {
            &[Start, Start, Addition, Addition, Command, Return]
        } else {
            &[Start, Drain, Command, Command, Return, Return, BetweenSteps]
        };
        let disturbances = [Stop, Stop, Quit, Quit, Quit, HangUp, Kill, Outage, Reload, Reload];
        let mut incidents = Vec::new();
        for _ in 0..rng.usize(1..=2) {
            incidents.push(Incident {
                disturbance: disturbances[rng.usize(..disturbances.len())],
                stage: stages[rng.usize(..stages.len())],
                delay: Duration::from_secs([0, 2, 8, 20][rng.usize(..4)]),
            });
        }
        let failure = match rng.u32(..8) {
            0 => Some(RemoteResult::ended(1, "disk full")),
            1 => Some(SshError::Connection("the connection was lost".to_owned()).into()),
            2 => {
                let error = SshError::Connection("the network is unreachable".to_owned());
                Some(RemoteResult { may_have_started: false, ..error.into() })
            }
            _ => None,
        };

        Self {
            seed,
            droplets,
            min: if lacks_clone { droplets } else { 1 },
            batch: if droplets > 2 && rng.u32(..3) == 0 { 2 } else { 1 },
            starts_in_shell: rng.u32(..5) == 0,
            is_autoscaling: rng.bool(),
            is_locked: rng.u32(..3) == 0,
            command_time: Duration::from_secs(rng.u64(3..90)),
            failure: failure.map(|result| (rng.usize(..droplets), result)),
            incidents,
            read_lag: Duration::from_secs(if rng.u32(..4) == 0 { rng.u64(2..10) } else { 0 }),
            selects_by_tag: rng.u32(..3) == 0,
        }
    }

    pub fn scenario(&self) -> String {
        let tag = if self.selects_by_tag { "load_balancer.tag = 'serving'" } else { "" };
        format!(
            "description = 'patch day'
             history = '0s'
             cluster = {{ size = 's-1vcpu-2gb', clones = {} }}
             boot = {{ time = '50s', ready_after = '20s' }}
             metrics.lag = '45s'
             workload.base = 20.0
             consistency.lag = '{}s'
             {tag}",
            self.droplets - 1,
            self.read_lag.as_secs()
        )
    }
}
