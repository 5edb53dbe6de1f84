//! A simulated account in virtual time, which the benches and the random suites build their sites on.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use dropscale::cluster::Nonce;
use dropscale::scaling::Nonces;
use dropscale::simulator::{Scenario, SharedWorld, SimulatedCloud, TokioClock};
use jiff::Timestamp;

pub struct Simulation {
    pub world: SharedWorld,
    pub clock: TokioClock,
    /// They count up from 1, so that a seed determines the whole run.
    pub nonces: Nonces,
}

impl Simulation {
    /// The start decides where the steps of the metrics fall, so a suite's seeds only hold with its own.
    pub fn start(scenario: &Scenario, seed: u64, start_s: i64) -> Self {
        let clock = TokioClock::starting_at(Timestamp::from_second(start_s).unwrap());
        let counter = AtomicU64::new(1);
        Self {
            world: SharedWorld::new(scenario, seed, Arc::new(clock)).unwrap(),
            clock,
            nonces: Arc::new(move || Nonce::new(counter.fetch_add(1, Ordering::Relaxed))),
        }
    }

    pub fn cloud(&self) -> SimulatedCloud {
        SimulatedCloud::new(self.world.clone(), Arc::new(self.clock))
    }
}
