//! What differs in the runs of a cluster without a load balancer: its workers, and what is checked.

use std::collections::BTreeSet;
use std::time::Duration;

use dropscale::cluster::{OperationTag, PROTECT_TAG};
use dropscale::config::parse_str;
use dropscale::simulator::World;
use fastrand::Rng;
use tokio::time::sleep;

use super::plan::{ActorKind, Plan};
use super::workers::use_workers;
use super::{RandomRun, lock};

pub const LONGEST_JOB: Duration = Duration::from_secs(900);

const CONFIGURATION: &str = r#"
[clusters.web]
tag = "web"
base_droplet = "base"
snapshot = "snapshot"
clone_prefix = "web"
load_balancer = false
metrics.backlog = { command = "count", per_droplet = 8 }
"#;

impl Plan {
    /// Scales by the length of a queue. Neither `scale.go` nor earlier versions can manage such a cluster.
    pub(super) fn with_jobs(mut self) -> Self {
        use_workers(&mut self.spec);
        self.spec.clone.drain_timeout = LONGEST_JOB / 2;
        let own = parse_str(CONFIGURATION, "jobs").unwrap().cluster().policy.clone();
        (self.policy.targets, self.policy.own_metrics) = (own.targets.clone(), own.own_metrics.clone());
        (self.policy.scale_up, self.policy.scale_down) = Default::default();
        self.policy.stabilization_down = Duration::from_secs(60);
        self.policy.release.retires_base = false;
        for actor in self.actors.iter_mut().filter(|actor| matches!(actor.kind, ActorKind::Old | ActorKind::Earlier)) {
            actor.kind = ActorKind::Watch;
        }
        self
    }

    pub(super) fn has_jobs(&self) -> bool {
        self.spec.load_balancer.is_empty()
    }
}

impl RandomRun {
    /// Changes the queue and breaks the programs, until the faults end.
    pub(super) async fn vary_jobs(self) {
        let mut rng = Rng::with_seed(self.plan.seed ^ 0x10b5);
        loop {
            let is_over = lock(&self.chaos).is_over();
            {
                let queue = &mut *lock(&self.workers.queue);
                queue.job_time = LONGEST_JOB.mul_f64(rng.f64().powi(3));
                queue.waits = rng.bool();
                queue.backlog = if is_over { 0 } else { rng.usize(0..=8 * self.plan.policy.max) }.to_string();
                queue.broken =
                    ["drain", "check", "count"].into_iter().filter(|_| !is_over && rng.u8(0..10) == 0).collect();
            }
            if is_over {
                return;
            }
            sleep(Duration::from_secs(rng.u64(30..300))).await;
        }
    }

    /// Returns what is wrong in the end. Clones that people have changed may wait for them.
    pub(super) fn check_jobs_settled(&self, world: &World) -> Result<(), String> {
        let spec = &self.plan.spec;
        let is_ours = |tags: &BTreeSet<String>| {
            tags.contains(&spec.ownership_tag()) && tags.contains(&spec.tag) && !tags.contains(PROTECT_TAG)
        };
        let clones = || world.droplets().filter(|droplet| is_ours(&droplet.tags) && droplet.status() != "new");
        if let Some(clone) = clones().find(|clone| clone.tags.iter().any(|tag| OperationTag::is_unfinished(tag))) {
            return Err(format!("{} is not settled: {:?}", clone.name, clone.tags));
        }
        let is_left =
            |tag: &&str| ["dropscale:deploying:", "dropscale:claim:"].iter().any(|start| tag.starts_with(start));
        let needs_person = world.droplets().any(|it| it.tags.iter().any(|tag| tag.starts_with("dropscale:finishing:")));
        match world.tags().into_iter().map(|(tag, _)| tag).find(is_left) {
            Some(tag) if !needs_person => Err(format!("the tag {tag} is left")),
            _ => Ok(()),
        }
    }
}
