//! What differs in the runs of a cluster without a load balancer: its queue, and what people do to
//! its workers.

use std::time::Duration;

use dropscale::cluster::PROTECT_TAG;
use dropscale::config::parse_str;
use dropscale::model::findings::{Finding, FindingKind, findings};
use dropscale::simulator::World;
use dropscale::util::advice::ShellCommand;
use fastrand::Rng;
use tokio::time::sleep;

use super::plan::{ActorKind, Plan};
use super::queue_workers::use_workers;
use super::releases::HELPER;
use super::{RandomRun, lock};

pub const LONGEST_JOB: Duration = Duration::from_mins(15);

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
    /// Scales by the length of a queue. Neither `scale.go` nor earlier versions can manage such a
    /// cluster.
    pub(super) fn with_jobs(mut self) -> Self {
        use_workers(&mut self.spec);
        self.spec.clone.drain_timeout = LONGEST_JOB / 2;
        let own = parse_str(CONFIGURATION, "jobs").unwrap().cluster().policy.clone();
        (self.policy.targets, self.policy.own_metrics) =
            (own.targets.clone(), own.own_metrics.clone());
        (self.policy.scale_up, self.policy.scale_down) = Default::default();
        self.policy.stabilization_down = Duration::from_secs(60);
        self.policy.release.retires_base = None;
        // One removal can take as long as a job.
        self.chaos += LONGEST_JOB;
        for actor in self
            .actors
            .iter_mut()
            .filter(|actor| matches!(actor.kind, ActorKind::Old | ActorKind::Earlier))
        {
            actor.kind = ActorKind::Watch;
        }
        self
    }

    /// Returns true if a version is released before the faults start, and the first request is to
    /// undo that.
    pub(super) fn starts_with_undo(&self) -> bool {
        self.has_jobs() && self.has_releases() && self.seed.is_multiple_of(2)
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
            self.world.with(|world| {
                let queue = &mut *lock(&self.workers.queue);
                queue.job_time = LONGEST_JOB.mul_f64(rng.f64().powi(3));
                queue.waits = rng.bool();
                queue.backlog =
                    if is_over { 0 } else { rng.usize(0..=8 * self.plan.policy.max) }.to_string();
                queue.broken = ["drain", "check", "count"]
                    .into_iter()
                    .filter(|_| !is_over && rng.u8(0..10) == 0)
                    .collect();
                lock(&self.checker).set_check_broken(queue.broken.contains(&"check"), world);
            });
            if is_over {
                return;
            }
            sleep(Duration::from_secs(rng.u64(30..300))).await;
        }
    }

    /// Lets people restart the workers that drain, or keep them from their removal, until the
    /// faults end.
    pub(super) async fn meddle_with_drains(self) {
        let Some(every) = self.plan.people_every else { return };
        let mut rng = Rng::with_seed(self.plan.seed ^ 0xd2a1);
        loop {
            sleep(every.mul_f64(rng.f64())).await;
            if lock(&self.chaos).is_over() {
                return;
            }
            self.world.with(|world| {
                if let Some((what, id)) = self.change_draining_worker(&mut rng, world) {
                    lock(&self.checker).people(&format!("{what} {id}"), id, world);
                }
            });
        }
    }

    fn change_draining_worker(
        &self,
        rng: &mut Rng,
        world: &mut World,
    ) -> Option<(&'static str, u64)> {
        let finishing = world.droplets().filter_map(|droplet| {
            Some((
                droplet.id,
                droplet.tags.iter().find(|tag| tag.starts_with("dropscale:finishing:"))?.clone(),
            ))
        });
        let (id, tag) = rng.choice(finishing.collect::<Vec<_>>())?;
        let what = match rng.u8(0..4) {
            0 => {
                world
                    .create_tag(PROTECT_TAG)
                    .and_then(|()| world.tag_droplet(PROTECT_TAG, id))
                    .ok()?;
                world.untag_droplet(&tag, id).unwrap();
                lock(&self.workers.queue).start_again(id, world);
                "keep"
            }
            1 => {
                world.untag_droplet(&self.plan.spec.ownership_tag(), id).ok()?;
                tokio::spawn(self.clone().adopt(id, rng.bool()));
                "disown"
            }
            _ => {
                // Each fails if the droplet is off already, or busy with another action.
                let was_stopped = world.cut_power(id).is_ok();
                if world.power_on(id).is_err() && !was_stopped {
                    return None;
                }
                lock(&self.checker).tally.restarted += 1;
                "restart"
            }
        };
        Some((what, id))
    }

    /// Does what `status` advises for the workers that did not drain, if they are frozen or people
    /// have kept them.
    pub(super) async fn end_stuck_removals(self) {
        let reader = self.life(self.plan.next, HELPER);
        loop {
            sleep(Duration::from_secs(120)).await;
            let Ok(seen) = reader.controller(reader.nonces()).read_for_release().await else {
                continue;
            };
            for finding in findings(&seen, &self.plan.spec, &self.plan.policy.in_force(&seen)) {
                self.world.with(|world| {
                    if let Some((what, id)) = self.end_removal(&finding, world) {
                        lock(&self.checker).people(&format!("{what} {id}"), id, world);
                    }
                });
            }
        }
    }

    fn end_removal(&self, finding: &Finding, world: &mut World) -> Option<(&'static str, u64)> {
        let (id, queue) = (finding.droplet?.0, &mut *lock(&self.workers.queue));
        let line = finding.command.as_ref().map(ShellCommand::plain);
        let words: Vec<&str> = line.iter().flat_map(|line| line.split(' ')).collect();
        if let ["doctl", "compute", "droplet", "untag", id, "--tag-name", tag] = words[..] {
            let id = id.parse().unwrap();
            world.untag_droplet(tag, id).ok()?;
            queue.start_again(id, world);
            return Some(("end the removal of", id));
        }
        let is_frozen =
            matches!(finding.kind, FindingKind::NotDrained(_)) && queue.frozen.contains(&id);
        (is_frozen && world.power_off(id)).then_some(("give up the jobs of", id))
    }
}
