//! What a seed decides: a cluster, one change of a person, and what goes wrong meanwhile.

use std::time::Duration;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wish {
    Up,
    Attach,
    PowerOn,
    Reboot,
    Detach,
    /// Rolls back a version that is in use.
    Rollback,
    /// Rolls back a release while its canary joins.
    RollbackOfCanary,
}

/// What becomes of the droplet that the person adds or brings back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    Works,
    /// Its application never starts.
    Dead,
    /// DigitalOcean accepts the power-on, but the droplet stays off.
    StaysOff,
}

/// The droplet that somebody deletes in the control panel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Victim {
    OfPerson,
    /// A clone that autoscaling or a release is adding.
    NewClone,
}

#[derive(Debug, Clone)]
pub struct Day {
    pub seed: u64,
    pub wish: Wish,
    pub fate: Fate,
    /// Whether the service is adding two clones to the three droplets.
    pub has_rush: bool,
    pub max: usize,
    pub selects_by_tag: bool,
    /// How long after the clones were requested the person asks.
    pub asks_after: Duration,
    /// How long the droplet of an `attach` or `power-on` has been away.
    pub absence: Duration,
    /// The time counts from the victim's boot or return.
    pub deletion: Option<(Victim, Duration)>,
    pub read_lag: Duration,
    creation_s: u64,
    healthy_after_s: u64,
    metrics_lag_s: u64,
}

impl Day {
    pub fn draw(seed: u64) -> Self {
        use Wish::{Attach, Detach, PowerOn, Reboot, Rollback, RollbackOfCanary, Up};

        let mut rng = fastrand::Rng::with_seed(seed);
        let wishes =
            [Up, Attach, Attach, PowerOn, PowerOn, Reboot, Detach, Rollback, RollbackOfCanary];
        let wish = wishes[rng.usize(..wishes.len())];
        let fates: &[Fate] = match wish {
            PowerOn => &[Fate::Works, Fate::Dead, Fate::StaysOff],
            Up | Attach | Reboot => &[Fate::Works, Fate::Dead],
            Detach | Rollback | RollbackOfCanary => &[Fate::Works],
        };
        let has_rush = match wish {
            Up | Reboot | RollbackOfCanary => false,
            Attach | PowerOn => rng.u32(..3) > 0,
            Detach | Rollback => true,
        };
        let victim = match wish {
            Up | Reboot => Victim::OfPerson,
            Attach | PowerOn if !has_rush || rng.bool() => Victim::OfPerson,
            _ => Victim::NewClone,
        };
        let deletion = (victim, Duration::from_secs(rng.u64(1..90)));

        Self {
            seed,
            wish,
            fate: fates[rng.usize(..fates.len())],
            has_rush,
            max: [5, 5, 6, 9][rng.usize(..4)],
            selects_by_tag: rng.u32(..3) == 0,
            asks_after: Duration::from_secs(rng.u64(5..150)),
            absence: Duration::from_secs([10, 40, 600][rng.usize(..3)]),
            deletion: if rng.u32(..3) == 0 { Some(deletion) } else { None },
            read_lag: Duration::from_secs(if rng.u32(..4) == 0 { rng.u64(5..60) } else { 0 }),
            creation_s: rng.u64(40..130),
            healthy_after_s: rng.u64(10..90),
            metrics_lag_s: rng.u64(20..200),
        }
    }

    pub fn scenario(&self) -> String {
        let tag = if self.selects_by_tag { "load_balancer.tag = 'serving'" } else { "" };
        let is_new_clone_dead = self.wish == Wish::Up && self.fate == Fate::Dead;
        let sick_share = if is_new_clone_dead { "1.0" } else { "0.0" };
        format!(
            "{tag}
             load_balancer.healthy_after = '{}s'
             boot = {{ time = '{}s', sick = {sick_share}, shutdown = '10s' }}
             metrics = {{ step = '2m', lag = '{}s' }}
             consistency.lag = '{}s'",
            self.healthy_after_s,
            self.creation_s,
            self.metrics_lag_s,
            self.read_lag.as_secs()
        )
    }
}
