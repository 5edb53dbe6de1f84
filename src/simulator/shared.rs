//! A world that several users share: a server and the keys of the demo, or several controllers in a
//! test.

use std::sync::{Arc, Mutex, PoisonError};

use jiff::Timestamp;

use super::{Scenario, ScenarioError, World};
use crate::io::cloud::Clock;

/// A shared world and its clock.
#[derive(Clone)]
pub struct SharedWorld {
    world: Arc<Mutex<World>>,
    clock: Arc<dyn Clock>,
}

impl std::fmt::Debug for SharedWorld {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SharedWorld").finish_non_exhaustive()
    }
}

impl SharedWorld {
    /// Creates the world of a scenario, which starts now. The same seed gives the same world.
    pub fn new(
        scenario: &Scenario,
        seed: u64,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, ScenarioError> {
        let world = World::new(scenario, seed, clock.now().as_millisecond())?;
        Ok(Self { world: Arc::new(Mutex::new(world)), clock })
    }

    /// Creates the world of a scenario that starts later. Until then, it has the workload of its
    /// past.
    pub(crate) fn before_start(
        scenario: &Scenario,
        seed: u64,
        clock: Arc<dyn Clock>,
        start: Timestamp,
    ) -> Result<Self, ScenarioError> {
        let world = World::before_start(
            scenario,
            seed,
            clock.now().as_millisecond(),
            start.as_millisecond(),
        )?;
        Ok(Self { world: Arc::new(Mutex::new(world)), clock })
    }

    /// Advances the world to the current time and calls `f` with it.
    pub fn with<T>(&self, f: impl FnOnce(&mut World) -> T) -> T {
        let now_ms = self.clock.now().as_millisecond();
        let mut world = self.world.lock().unwrap_or_else(PoisonError::into_inner);
        world.advance(now_ms);
        f(&mut world)
    }

    /// Returns the same world, which follows another clock from now on.
    pub(crate) fn with_clock(self, clock: Arc<dyn Clock>) -> Self {
        Self { clock, ..self }
    }

    pub fn clock(&self) -> &Arc<dyn Clock> {
        &self.clock
    }
}
