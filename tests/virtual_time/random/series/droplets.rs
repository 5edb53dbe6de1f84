//! What has really happened on the simulated droplets, and the laws for that.

use std::collections::BTreeSet;
use std::future::{pending, ready};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dropscale::cluster::Droplet;
use dropscale::io::ssh::{RemoteCommand, RemoteResult, RemoteShell};
use dropscale::simulator::World;
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::{Instant, sleep};

use super::day::{Day, Stage};
use crate::random::monitor::has_operation;

const ROLLING_TAG: &str = "dropscale-rolling";
const LOGIN_TIME: Duration = Duration::from_secs(3);

/// How long an operation that has started can take until its first change shows, besides late reads.
const TIME_TO_FIRST_CHANGE: Duration = Duration::from_secs(15);

struct CommandRun {
    droplet: u64,
    /// A command goes on when its connection is gone.
    ends_at: Instant,
}

#[derive(Default)]
pub struct Truth {
    runs: Vec<CommandRun>,
    /// How often a command was tried, including the times when its login failed.
    attempts: usize,
    /// The processes that have exited or were killed, by their callers.
    pub dead: BTreeSet<u32>,
    pub outage_until: Option<Instant>,
    /// When the running series was stopped.
    pub stopped_at: Option<Instant>,
    /// The minimum that a reload has brought, and its time.
    pub raised_min: Option<(usize, Instant)>,
    existing: BTreeSet<u64>,
    rolling: BTreeSet<u64>,
    pub faults: Vec<String>,
}

impl Truth {
    pub fn count_runs(&self) -> usize {
        self.runs.len()
    }

    fn count_runs_on(&self, droplet: u64) -> usize {
        self.runs.iter().filter(|run| run.droplet == droplet).count()
    }

    /// Returns the stage of a series before which there were this many runs.
    pub fn stage(&self, world: &World, earlier_runs: usize) -> Stage {
        let runs = &self.runs[earlier_runs..];
        if runs.iter().any(|run| Instant::now() < run.ends_at) {
            return Stage::Command;
        }
        if let Some(&rolling) = self.rolling.first() {
            return if self.count_runs_on(rolling) > 0 { Stage::Return } else { Stage::Drain };
        }
        if world.droplets().any(has_operation) {
            return Stage::Addition;
        }
        if runs.is_empty() { Stage::Start } else { Stage::BetweenSteps }
    }

    /// Checks the steps and additions that have begun since the last call.
    pub fn watch(&mut self, world: &World, day: &Day) {
        let rolling = world.droplets().filter(|droplet| droplet.tags.contains(ROLLING_TAG));
        let rolling: BTreeSet<u64> = rolling.map(|droplet| droplet.id).collect();
        let existing: BTreeSet<u64> = world.droplets().map(|droplet| droplet.id).collect();
        let has_new_step = !rolling.is_subset(&self.rolling);
        let has_new_clone = !existing.is_subset(&self.existing);
        let is_known = |since: Instant| since.elapsed() > TIME_TO_FIRST_CHANGE + day.read_lag * 3;

        // Autoscaling replaces a droplet that a failed command has left outside.
        let may_autoscale = day.is_autoscaling && day.failure.is_some();
        let has_bought_clone = has_new_clone && !may_autoscale;
        if (has_new_step || has_bought_clone) && self.stopped_at.is_some_and(is_known) {
            self.faults.push("law 3: a stopped series has started more work".to_owned());
        }
        if let Some((min, reloaded_at)) = self.raised_min
            && has_new_step
            && is_known(reloaded_at)
        {
            let members = world.balancers().last().unwrap().members.keys();
            let serving = members.filter(|id| !rolling.contains(id)).count();
            if serving < min {
                self.faults.push(format!("law 2: a step leaves {serving} droplets, not {min}"));
            }
        }
        self.rolling = rolling;
        self.existing = existing;
    }

    /// Checks the runs at the end of a day. `is_complete` says that no advice was lost.
    pub fn check_runs(&mut self, world: &World, confirmed: &[u64], is_complete: bool) {
        for droplet in world.droplets() {
            let count = self.count_runs_on(droplet.id);
            let most = usize::from(confirmed.contains(&droplet.id));
            let name = &droplet.name;
            if count > most {
                self.faults.push(format!("law 1: the command has run {count} times on {name}"));
            } else if count < most && is_complete {
                self.faults.push(format!("law 4: the command has never run on {name}"));
            }
            if droplet.tags.contains(ROLLING_TAG) {
                self.faults.push(format!("law 4: nothing has put {name} back"));
            }
        }
    }
}

/// The logins of one process.
pub struct Shell {
    pub truth: Arc<Mutex<Truth>>,
    pub day: Day,
    pub caller: u32,
}

impl RemoteShell for Shell {
    fn run<'a>(
        &'a self,
        droplet: &'a Droplet,
        command: &'a RemoteCommand,
        _stop: BoxFuture<'a, ()>,
    ) -> BoxFuture<'a, RemoteResult> {
        let mut truth = self.truth.lock().unwrap();
        let success = RemoteResult::ended(0, "");
        if truth.dead.contains(&self.caller) {
            return pending().boxed();
        }
        if command.line == "true" {
            return sleep(LOGIN_TIME).map(|()| success).boxed();
        }

        let result = match &self.day.failure {
            Some((number, failure)) if *number == truth.attempts => failure.clone(),
            _ => success,
        };
        truth.attempts += 1;
        if !result.may_have_started {
            return ready(result).boxed();
        }
        let time = self.day.command_time;
        truth.runs.push(CommandRun { droplet: droplet.id.0, ends_at: Instant::now() + time });
        sleep(time).map(|()| result).boxed()
    }
}
