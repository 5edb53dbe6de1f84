//! What differs in the runs whose hooks run over SSH, on droplets that have a rough first minute.

use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::{CloneSpec, HookCommand, Preparation};
use dropscale::io::hook::Hooks;
use dropscale::simulator::{FirstMinute, SharedWorld, SshServers};
use fastrand::Rng;

use super::RandomRun;
use super::plan::{ActorKind, Plan};

pub const PREPARE_TIMEOUT: Duration = Duration::from_secs(120);

/// The longest time by which the first minute delays one clone.
pub const LONGEST_DELAY: Duration = Duration::from_mins(15);

/// Runs `clone.prepare` on the droplet, and with `has_jobs` the programs of `Workers`, too.
pub fn remote_hooks(timeout: Duration, has_jobs: bool) -> CloneSpec {
    let prepare =
        Some(Preparation { command: HookCommand::Remote("fetch secret".to_owned()), timeout });
    let [check, drain] =
        ["check", "drain"].map(|line| has_jobs.then(|| HookCommand::Remote(line.to_owned())));
    CloneSpec { prepare, check, drain, ..CloneSpec::default() }
}

/// Gives `clone` the hooks that `hooks` has.
pub fn add_hooks(clone: &mut CloneSpec, hooks: CloneSpec) {
    clone.prepare = hooks.prepare;
    clone.check = hooks.check.or(clone.check.take());
    clone.drain = hooks.drain.or(clone.drain.take());
}

impl Plan {
    /// Half of the seeds with workers have them, and a quarter of the others.
    pub(super) fn has_remote_hooks(&self) -> bool {
        if self.has_jobs() { self.seed / 5 % 2 == 1 } else { self.seed / 5 % 4 == 3 }
    }

    /// Neither `scale.go` nor earlier versions prepare clones.
    pub(super) fn with_remote_hooks(mut self) -> Self {
        let hooks = remote_hooks(PREPARE_TIMEOUT, self.has_jobs());
        add_hooks(&mut self.spec.clone, hooks);
        self.chaos += LONGEST_DELAY / 2;
        for actor in self
            .actors
            .iter_mut()
            .filter(|actor| matches!(actor.kind, ActorKind::Old | ActorKind::Earlier))
        {
            actor.kind = ActorKind::Watch;
        }
        self
    }

    pub(super) fn servers(&self, world: &SharedWorld) -> SshServers {
        let seed = self.seed;
        SshServers::new(world, move |id| {
            FirstMinute::random(&mut Rng::with_seed((seed << 24) ^ id), PREPARE_TIMEOUT)
        })
    }
}

impl RandomRun {
    pub(super) fn hooks(&self, caller: u32) -> Arc<dyn Hooks> {
        let programs = Arc::new(self.workers.clone());
        if !self.plan.has_remote_hooks() {
            return programs;
        }
        self.servers.client(caller, self.plan.spec.clone.prepare.clone(), programs)
    }
}
