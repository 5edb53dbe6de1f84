//! What people ask for around releases, in any order. In the end, someone does what a blocked
//! release advises.

use std::cell::RefCell;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use clap::{CommandFactory, FromArgMatches};
use dropscale::app::commands::{Cli, CliCommand};
use dropscale::cluster::{Advice, Lock, Observation, Pause, TemporaryLimits};
use dropscale::model::findings::{FindingKind, ReleaseFinding, findings};
use dropscale::model::release::{Blockage, NamedRollback, NextStep, ReleaseProgress};
use dropscale::observe::find_image;
use dropscale::policy::{NotReleased, Refusal};
use dropscale::scaling::{Change, Deployment, Operation, Selection};
use dropscale::simulator::{Flaw, World};
use dropscale::util::advice::ShellCommand;
use dropscale::worker::cancelled_by;
use dropscale::worker::{Controller, ReleaseError};
use tokio::time::{sleep, timeout};

use super::controllers::Living;
use super::{RandomRun, lock};
use crate::support::driving::Drive;

/// The caller who follows the advice.
pub const HELPER: u32 = 950_000;

/// The caller who releases a version before the faults start.
pub const FIRST: u32 = 960_000;

/// How often a version whose clones keep failing is tried again, before the advice to release
/// another one is followed.
const MAX_RETRIES: usize = 8;

/// Sizes with their prices. The last one is mistyped.
pub const SIZES: [(&str, u32); 4] =
    [("s-1vcpu-1gb", 6), ("s-1vcpu-2gb", 12), ("s-4vcpu-8gb", 48), ("s-1vcpu-1g", 0)];

type Machine = Controller;

impl RandomRun {
    /// Releases a version, so that there is one to undo.
    pub(super) async fn release_first(&self) {
        let mut first = self.life(self.plan.next, FIRST);
        let mut machine = first.controller(first.nonces());
        if let Ok(seen) = machine.read_for_release().await {
            let release = Box::pin(first.command("dropscale deploy", &seen, &mut machine));
            let _ = timeout(Duration::from_secs(3600), release).await;
        }
    }

    fn check_advice(&self, seen: &Observation) {
        let (spec, policy) = (&self.plan.spec, &self.plan.policy.in_force(seen));
        let undone = Deployment::undo(seen).map(|undo| undo.version().image);
        let images = seen.snapshots.iter().map(|image| (image.name.clone(), image.id)).collect();
        let texts = findings(seen, spec, policy).into_iter().map(|finding| finding.text());
        for text in texts.chain([ReleaseProgress::new(seen, spec, policy).text]) {
            lock(&self.checker).check_advice(&text.plain(), undone, &images, seen.at);
        }
    }

    pub(super) async fn follow_advice(self) {
        let mut helper = self.life(self.plan.next, HELPER);
        let (nonces, mut retries) = (helper.nonces(), 0);
        while self.plan.has_releases() {
            sleep(Duration::from_secs(120)).await;
            let mut machine = helper.controller(Arc::clone(&nonces));
            let Ok(seen) = machine.read_for_release().await else { continue };
            // Like `status`, which knows the configuration of the other machines, and other
            // droplets only if the cluster has to grow.
            let total = seen.count() + seen.other_droplets.unwrap_or_default();
            let is_full = seen.releasing.is_some()
                && seen.droplet_limit.is_some_and(|limit| total as u64 >= limit);
            let status = if is_full { Box::pin(machine.evaluate()).await.ok() } else { None };
            let other_droplets = status.and_then(|status| status.observation.other_droplets);
            let shown = Observation { other_droplets, ..seen.clone() };
            let policy = self.plan.policy.in_force(&seen);
            let progress = ReleaseProgress::new(&shown, &self.plan.spec, &policy);
            lock(&self.checker).note(&self.clock, &progress.text.plain());
            self.check_advice(&shown);
            if let NextStep::Blocked(blockage) = progress.step {
                lock(&self.checker).tally.freed += 1;
                let has_given_up =
                    matches!(blockage.refusal, Refusal::NotReleased(NotReleased::GaveUp { .. }));
                retries += usize::from(has_given_up);
                if has_given_up && retries > MAX_RETRIES {
                    let other = self.world.with(|world| world.add_snapshot("other", Flaw::None));
                    Box::pin(helper.command(
                        &format!("dropscale deploy {other}"),
                        &seen,
                        &mut machine,
                    ))
                    .await;
                } else {
                    Box::pin(helper.free(&blockage, &seen, &mut machine)).await;
                }
            }
            for finding in findings(&shown, &self.plan.spec, &policy) {
                if let FindingKind::Release(ReleaseFinding::ClonesFail { can_roll_back, .. }) =
                    finding.kind
                {
                    let usual =
                        if can_roll_back { "dropscale deploy --undo" } else { "dropscale deploy" };
                    let command = finding.command.map_or_else(|| usual.to_owned(), |it| it.plain());
                    Box::pin(helper.command(&command, &seen, &mut machine)).await;
                }
            }
        }
    }
}

impl Living {
    pub(super) async fn releaser(&mut self) {
        let mut machine = self.controller(self.nonces());
        let mut must_undo = self.run.plan.starts_with_undo() && self.caller % 1000 == 1;
        while !self.is_over() {
            match machine.read_for_release().await {
                Ok(seen) if std::mem::take(&mut must_undo) => {
                    Box::pin(self.undo_at_maximum(&seen, &mut machine)).await;
                }
                Ok(seen) => Box::pin(self.ask_for_something(&seen, &mut machine)).await,
                Err(_) => {}
            }
            sleep(Duration::from_secs(self.rng.u64(1..60))).await;
        }
    }

    async fn ask_for_something(&mut self, seen: &Observation, machine: &mut Machine) {
        self.run.check_advice(seen);
        let until = seen.at + Duration::from_secs(self.rng.u64(60..900));
        let snapshot = self.rng.choice(seen.snapshots.iter().rev().take(4)).map(|image| image.id);
        let what = match self.rng.u8(0..if self.run.plan.has_jobs() { 20 } else { 16 }) {
            16.. => return Box::pin(self.undo_at_maximum(seen, machine)).await,
            0 => {
                return self.change_account("deletes a snapshot", |world, _| {
                    if let Some(id) = snapshot {
                        world.delete_snapshot(id);
                    }
                });
            }
            1 => return self.change_account("erases the tags", erase_tags),
            2 => {
                let tag = Pause { until }.tag("web");
                self.change_account("creates a pause", |world, _| world.create_tag(&tag).unwrap());
                sleep(self.run.plan.scenario.consistency.tag_usable_after).await;
                return self.change_account("pauses", |world, base| {
                    world.tag_droplet(&tag, base).unwrap();
                });
            }
            3 => {
                let min = self.rng.usize(1..=3);
                let limits =
                    TemporaryLimits { at: seen.at, until, min, max: min + self.rng.usize(0..=3) };
                return run(machine, Change::Limit(Some(limits))).await;
            }
            4..=6 => "--undo".to_owned(),
            8 if seen.load_balancer.is_some() => {
                return Box::pin(self.update_base(seen, machine)).await;
            }
            7 | 8 => String::new(),
            9 => snapshot.unwrap_or_default().to_string(),
            10 => seen.release.as_ref().map_or(0, |release| release.in_use.image).to_string(),
            _ => {
                let add =
                    if self.rng.bool() { World::add_snapshot } else { World::add_built_image };
                let flaw = [Flaw::None, Flaw::None, Flaw::None, Flaw::Dead, Flaw::Errors]
                    [self.rng.usize(0..5)];
                self.run.world.with(|world| add(world, "next", flaw)).to_string()
            }
        };
        let size = if what == "--undo" {
            String::new()
        } else {
            format!("--size {}", SIZES[self.rng.usize(0..4)].0)
        };
        let options: Vec<&str> = [&size, "--extra", "--retire-base"]
            .into_iter()
            .filter(|_| self.rng.u8(0..3) == 0)
            .collect();
        self.command(&format!("dropscale deploy {what} {}", options.join(" ")), seen, machine)
            .await;
    }

    /// Does what the guide teaches. The snapshot is sometimes released by its name, as after an
    /// interruption.
    async fn update_base(&mut self, seen: &Observation, machine: &mut Machine) {
        let Some(base) = seen.base else { return };
        self.command(&format!("dropscale detach {base}"), seen, machine).await;

        let Ok(seen) = machine.read_for_release().await else { return };
        let mut name = String::new();
        if self.rng.bool() {
            let flaw = if self.rng.bool() { Flaw::None } else { Flaw::Errors };
            name = self.run.world.with(|world| world.add_snapshot("next", flaw)).to_string();
        }
        self.command(&format!("dropscale deploy {name} --retire-base"), &seen, machine).await;
    }

    /// Undoes a release in a cluster that has no room for another worker. If there is none, it
    /// releases a version for the next time.
    async fn undo_at_maximum(&mut self, seen: &Observation, machine: &mut Machine) {
        if Deployment::undo(seen).is_none() {
            return self.command("dropscale deploy", seen, machine).await;
        }
        for _ in 0..10 {
            run(machine, Change::Up(self.run.plan.policy.max)).await;
            let Ok(seen) = machine.read_for_release().await else { continue };
            if seen.count() >= self.run.plan.policy.in_force(&seen).max {
                return self.command("dropscale deploy --undo", &seen, machine).await;
            }
            sleep(Duration::from_secs(20)).await;
            if self.is_over() {
                return;
            }
        }
    }

    fn change_account(&self, what: &str, change: impl FnOnce(&mut World, u64)) {
        self.run.world.with(|world| {
            let base = world
                .droplets()
                .find(|droplet| droplet.name == self.run.plan.spec.base_droplet)
                .unwrap()
                .id;
            change(world, base);
            lock(&self.run.checker).account_changed(what, world);
        });
    }

    /// Runs the command that a blockage shows. Some need a person to raise a limit.
    async fn free(&mut self, blockage: &Blockage, seen: &Observation, machine: &mut Machine) {
        let is_raised = self.raise_limit(&blockage.refusal, blockage.command.is_some());
        let line = blockage.command.as_ref().filter(|_| !is_raised).map(ShellCommand::plain);
        self.command(line.as_deref().unwrap_or("dropscale deploy"), seen, machine).await;
    }

    /// Raises the limit that a refusal names, if it has no command instead.
    fn raise_limit(&self, refusal: &Refusal, has_command: bool) -> bool {
        use dropscale::cluster::FailureClass::Limit;
        use dropscale::policy::NotReleased::{Blocked, TooExpensive};
        match refusal {
            Refusal::BackingOff { class: Limit, .. } => {
                self.run.world.with(|world| world.set_droplet_limit(100));
            }
            Refusal::NotReleased(Blocked { why, .. }) => return self.raise_limit(why, has_command),
            _ if has_command => return false,
            Refusal::DropletLimit { .. } => {
                self.run.world.with(|world| world.set_droplet_limit(100));
            }
            Refusal::SpendingLimit { .. } | Refusal::NotReleased(TooExpensive { .. }) => {
                lock(&self.run.checker).configured.max_monthly_cost = None;
            }
            _ => return false,
        }
        true
    }

    async fn command(&mut self, line: &str, seen: &Observation, machine: &mut Machine) {
        lock(&self.run.checker).asks(&self.run.clock, line);
        if let ["doctl", "compute", "droplet", "tag", id, "--tag-name", tag] =
            line.split(' ').collect::<Vec<_>>()[..]
        {
            return self.change_account(line, |world, _| {
                drop(world.tag_droplet(tag, id.parse().unwrap()));
            });
        }
        if let Some(arguments) = line.strip_prefix("dropscale rollback --from ") {
            return self.roll_back_from(arguments, seen, machine).await.unwrap_or_default();
        }
        let find = |name: Option<String>| {
            let is_named = |droplet: &&dropscale::cluster::Droplet| {
                [&droplet.name, &droplet.id.to_string()].contains(&name.as_ref().unwrap())
            };
            let id = seen.members.iter().map(|member| &member.droplet).find(is_named).unwrap().id;
            lock(&self.run.checker).requested.insert(id.0);
            id
        };
        let change = match parse_command(line) {
            CliCommand::Deploy(args) => {
                return self.deploy(&args, seen, machine).await.unwrap_or_default();
            }
            CliCommand::Attach(args) => Change::Attach(find(args.name)),
            CliCommand::Detach(args) => Change::Detach(find(Some(args.name))),
            CliCommand::Down(args) => Change::Down(Selection::Droplets(vec![find(args.name)])),
            CliCommand::Limits(args) => {
                let (min, until) =
                    (self.run.plan.policy.in_force(seen).min, seen.at + Duration::from_hours(6));
                Change::Limit(Some(TemporaryLimits {
                    at: seen.at,
                    until,
                    min,
                    max: args.max.unwrap().into(),
                }))
            }
            _ => unreachable!("{line}"),
        };
        run(machine, change).await;
    }

    /// Reads the options of `rollback --from` as those of `deploy`.
    async fn roll_back_from(
        &mut self,
        arguments: &str,
        seen: &Observation,
        machine: &mut Machine,
    ) -> Option<()> {
        let line = format!("dropscale deploy {arguments}");
        let CliCommand::Deploy(args) = parse_command(&line) else { unreachable!() };
        let retires_base = args.retire_base == Some(true);
        let rollback = NamedRollback::new(args.snapshot.as_ref()?, retires_base, seen).unwrap();
        let plan = &self.run.plan;
        let deployment = rollback.deployment(seen, &plan.spec, &plan.policy).ok()?;
        self.release(deployment, &args, seen, machine).await;
        Some(())
    }

    async fn deploy(
        &mut self,
        args: &dropscale::app::commands::DeployArgs,
        seen: &Observation,
        machine: &mut Machine,
    ) -> Option<()> {
        let RandomRun { plan, .. } = self.run.clone();
        let mut planned_on = seen.clone();
        let deployment = match (&args.snapshot, Deployment::resume(seen)) {
            _ if args.undo => Deployment::undo(seen)?,
            (None, Some(running)) => running,
            (name, _) => {
                let name = name.clone().unwrap_or_else(|| {
                    self.run.take_snapshot_for_release(&mut self.rng).to_string()
                });
                let cloud = self.cloud();
                let mut image = find_image(&*cloud, &name).await.ok()?;
                // The real command waits until a late API shows its snapshot.
                if image.is_err() && self.caller == HELPER {
                    sleep(plan.spec.timing.attach).await;
                    image = find_image(&*cloud, &name).await.ok()?;
                }
                let image = image.ok()?;
                let deployment =
                    Deployment::of(&image, args.size.as_deref(), seen, &plan.spec).ok()?;
                if seen.snapshots.iter().all(|known| known.id != image.id) {
                    planned_on.snapshots = seen.snapshots.iter().cloned().chain([image]).collect();
                }
                Deployment { is_fresh: args.snapshot.is_none(), ..deployment }
            }
        };
        self.release(deployment, args, &planned_on, machine).await;
        Some(())
    }

    async fn release(
        &mut self,
        deployment: Deployment,
        args: &dropscale::app::commands::DeployArgs,
        planned_on: &Observation,
        machine: &mut Machine,
    ) {
        let RandomRun { clock, world, checker, plan, .. } = self.run.clone();
        let deployment = deployment
            .with_options(args.extra, args.retire_base)
            .with_default_retirement(planned_on, &plan.spec, &plan.policy.in_force(planned_on));
        if args.retire_base == Some(true) || deployment.prefers_retirement {
            lock(&checker).requested.extend(planned_on.base.map(|base| base.0));
        }
        let longest = if self.rng.bool() { 300 } else { 3000 };
        let (patience, caller) = (Duration::from_secs(self.rng.u64(0..longest)), self.caller);
        let signal = async {
            sleep(patience).await;
            if [HELPER, FIRST].contains(&caller) {
                pending::<()>().await;
            }
            lock(&checker).stops(&clock, caller);
        };
        let say = |text: &Advice| lock(&checker).note(&clock, &text.plain());
        let confirmed = machine.plan_deletions(&deployment, planned_on).await;
        let named = confirmed.approved_snapshots.iter().map(|proof| proof.image).collect();
        lock(&checker).snapshots.confirm_plan(deployment.version().image, named);
        let release =
            cancelled_by(signal, |stop| machine.release(&confirmed, &say, Arc::new(|_| {}), stop));
        let end = Box::pin(release).await;
        say(&format!("{:?}", end.result).into());
        if let (Err(ReleaseError::Refused(refusal)), HELPER) = (&end.result, caller) {
            self.raise_limit(refusal, false);
        }
        if matches!((&end.result, caller), (Err(ReleaseError::Blocked(why)), HELPER) if why.plain().contains("droplet limit"))
        {
            world.with(|world| world.set_droplet_limit(100));
        }
        lock(&checker).tally.released += u64::from(end.result.is_ok());
    }
}

async fn run(machine: &Machine, change: Change) {
    machine.run(Operation::requested(change), Arc::new(|_| {}), pending()).await;
}

/// Does what Terraform does. Locks stay: without them, nothing keeps two machines apart.
fn erase_tags(world: &mut World, base: u64) {
    let tags = world.droplets().find(|droplet| droplet.id == base).unwrap().tags.clone();
    for tag in
        tags.iter().filter(|tag| tag.starts_with("dropscale") && Lock::parse("web", tag).is_none())
    {
        world.untag_droplet(tag, base).unwrap();
    }
}

fn parse_command(line: &str) -> CliCommand {
    thread_local! {
        /// Building it takes far longer than parsing a line.
        static PARSER: RefCell<clap::Command> = RefCell::new(Cli::command());
    }
    let words = line.split_whitespace();
    let matches = PARSER.with_borrow_mut(|parser| parser.try_get_matches_from_mut(words)).unwrap();
    Cli::from_arg_matches(&matches).unwrap().command.unwrap()
}
