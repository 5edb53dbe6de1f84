//! What to do about each kind of finding.

use super::{Finding, FindingGroup, FindingKind};
use crate::model::cluster::{Advice, DropletId, LoadBalancer, Remedy, Setting, StuckDrain, advise};
use crate::util::advice::{self, dropscale};

impl Finding {
    /// Returns the finding's command as a `Remedy`, which the interface can show as a key.
    pub(crate) fn remedy(&self) -> Option<Remedy> {
        let line = self.command.clone()?;
        Some(match (&self.kind, self.droplet) {
            (FindingKind::Off, Some(droplet)) => Remedy::PowerOn { droplet, line },
            (
                FindingKind::Detached | FindingKind::TakenOut | FindingKind::Untagged { .. },
                Some(droplet),
            ) => Remedy::Attach { droplet, line },
            (FindingKind::DiskFull { .. }, Some(droplet)) => Remedy::LogIn { droplet, line },
            _ => Remedy::Command(line),
        })
    }
}

impl FindingGroup<'_> {
    /// Describes what to do, with all commands. Empty if there is nothing to do.
    pub(super) fn solution(&self) -> Advice {
        let finding = self.first();
        let solution = self.short_solution();
        match (&finding.kind, &finding.command) {
            (FindingKind::NoMetrics { .. }, _) => self.with_command(solution),
            (FindingKind::Unhealthy | FindingKind::MassFailure(_), Some(_)) => solution
                .then(advise!(". {}. {}", self.describe_check(), LoadBalancer::FIREWALL_ADVICE)),
            _ => solution,
        }
    }

    /// Says how to repeat the load balancer's health check by hand.
    pub(super) fn describe_check(&self) -> Advice {
        match &self.first().command {
            Some(check) => advise!("{} must succeed, for HTTP with a 2xx status", check),
            None => Advice::default(),
        }
    }

    /// Describes what to do, without the commands to run on the droplet itself. They do not fit a
    /// line.
    pub(super) fn short_solution(&self) -> Advice {
        let command = self.first().command.as_ref();
        match &self.first().kind {
            FindingKind::Problem(problem) => problem.advice(),
            FindingKind::Release(found) => found.solution(command),
            FindingKind::TooManyDroplets { count, .. } => {
                advise!("to keep them, set {}", Setting::new("max").with_value(count))
            }
            FindingKind::MassFailure(_) if command.is_none() => Advice::new(
                "correct `clone.check`, or the droplets. If all fail, a new clone included, only a \
                 metric adds more",
            ),
            FindingKind::MassFailure(_) => {
                "correct the load balancer's settings, or the servers".into()
            }
            FindingKind::DuplicateName { .. } => Advice::new(
                "rename all but one with `doctl compute droplet-action rename ID --droplet-name \
                 NAME`",
            ),
            FindingKind::DropletsOutsideCluster { .. } => {
                self.with_command("detach them, or tag them")
            }
            FindingKind::FirewallGap { .. } => self.with_command("attach it to their tag"),
            FindingKind::Firewall { fault, .. } => self.with_command(fault.solution()),
            FindingKind::FirewallsForbidden => {
                "use a token with the scopes firewall:read and firewall:update".into()
            }
            FindingKind::FutureCooldownTag { .. } | FindingKind::InvalidBackoff { .. } => advise!(
                "run `sudo timedatectl set-ntp true` on the machine that wrote it, then {}",
                dropscale("doctor --fix")
            ),
            FindingKind::NobodyScales { has_stopped: true, .. } => {
                advise!("to scale automatically, run {}", dropscale("auto --watch"))
            }
            FindingKind::NobodyScales { host, .. } => {
                advise!("check {} on {host}", dropscale("auto --watch"))
            }
            FindingKind::ServerErrors { released: Some(_), .. } => {
                Advice::new("to roll back, ").run(Remedy::rollback(command))
            }
            FindingKind::ServerErrors { .. } => {
                Advice::new("find the cause with ").name(Remedy::SummarizeLogs)
            }
            FindingKind::OtherLimits { .. } => {
                "use the same `min` and `max` on both machines".into()
            }
            FindingKind::Paused { .. } => run("resume").then(" to end the pause"),
            FindingKind::TemporaryLimits { .. } => run("limits --end").then(" to end them now"),
            FindingKind::NoLiveSamples { .. } => {
                Advice::new("check that ").name(Remedy::ShowPrograms).then(" works for this user")
            }
            FindingKind::UncheckedClones { failing, .. } if !failing.is_empty() => {
                let repair = Advice::new("repair the clone");
                match &self.first().command {
                    Some(replace) => {
                        repair.then(", or replace it with ").name(Remedy::Command(replace.clone()))
                    }
                    None => repair,
                }
            }
            FindingKind::UncheckedClones { .. } => advise!(
                "correct the hook, or a firewall that locks it out, and repeat it with {}",
                dropscale("doctor --fix")
            ),
            FindingKind::HookFails { .. } => advise!(
                "correct the hook, or a firewall that locks it out, and test it with {}",
                dropscale("doctor")
            ),
            _ => self.solution_for_droplets(),
        }
    }

    fn solution_for_droplets(&self) -> Advice {
        let them = self.number("it", "them");
        let command = self.first().command.as_ref();

        match &self.first().kind {
            // A droplet that may run a rejected version gets no command that puts it back.
            kind if kind.is_out_of_service() && command.is_none() => {
                let runs = self.number("it runs", "they run");
                self.or_remove(format!(
                    "leave {them} out of service while {runs} a version that is not in use"
                ))
            }
            FindingKind::DetachedTogether => {
                Advice::new("put them back with ").name(Remedy::command("attach --all"))
            }
            FindingKind::NotDrained(StuckDrain::Kept) => {
                self.with_command("start the workers again, and end the removal")
            }
            FindingKind::NotDrained(_) => self.with_command(format!(
                "check the command and the jobs, or give the jobs up by powering {them} off"
            )),
            FindingKind::DiskFull { .. } => self.with_command("free some space"),
            FindingKind::LeftOut => {
                advise!("run {} to put {them} back", dropscale("doctor --fix"))
            }
            FindingKind::PartlyCreated | FindingKind::PartlyRemoved => {
                advise!("run {} to finish or remove {them}", dropscale("doctor --fix"))
            }
            FindingKind::ForeignOperationTag { .. } => self.with_command("delete the tag"),
            FindingKind::Off => self.or_remove(self.with_command(format!("power {them} on"))),
            FindingKind::NeverActive => {
                self.or_replace(format!("check {them} at https://cloud.digitalocean.com/droplets"))
            }
            // The droplet may be a base whose update is invisible until its release starts.
            FindingKind::Detached if !self.first().is_removable => {
                let holds = self.number("it holds", "they hold");
                self.with_command(format!("unless {holds} an untried update, put {them} back"))
            }
            FindingKind::Detached | FindingKind::TakenOut => {
                self.or_remove(self.with_command(format!("put {them} back")))
            }
            FindingKind::Outdated => match command {
                Some(release) => Advice::default()
                    .run(Remedy::Command(release.clone()))
                    .then(format!(" to replace {them}")),
                None => "a release replaces no clone that is out, off or protected".into(),
            },
            FindingKind::BaseNotReplaced if command.is_none() => "update it by hand".into(),
            FindingKind::BaseNotReplaced => self.with_command("let a clone take its place"),
            FindingKind::Untagged { .. } => self.with_command("add the tag"),
            FindingKind::FailsCheck => self
                .or_replace(Advice::new(format!("check {them} with ")).name(Remedy::LogInAnywhere)),
            FindingKind::Unhealthy => {
                self.or_replace(self.number("check its server", "check their servers"))
            }
            FindingKind::NoMetrics { silent_for: Some(_) } => {
                format!("restart the metrics agent on {them}").into()
            }
            FindingKind::NoMetrics { silent_for: None } => {
                format!("install the metrics agent on {them}").into()
            }
            FindingKind::Guest => self.with_command(format!("let dropscale manage {them}")),
            _ => Advice::default(),
        }
    }

    /// Adds the command for the first droplet.
    fn with_command(&self, solution: impl Into<Advice>) -> Advice {
        let solution = solution.into();
        let Some(remedy) = self.first().remedy() else { return solution };
        solution.then(self.number(" with ", ", starting with ")).name(remedy)
    }

    fn or_remove(&self, solution: impl Into<Advice>) -> Advice {
        // `down` refuses a clone that `detach` has protected.
        if self.first().kind == FindingKind::TakenOut {
            return self.or_else(solution.into(), "delete", Remedy::Replace);
        }
        let remove = |id: DropletId| Remedy::Command(advice::command(["down", &id.to_string()]));
        self.or_else(solution.into(), "remove", remove)
    }

    /// Offers to replace an unhealthy clone, because the cluster may still need its capacity.
    fn or_replace(&self, solution: impl Into<Advice>) -> Advice {
        self.or_else(solution.into(), "replace", Remedy::Replace)
    }

    fn or_else(
        &self,
        solution: Advice,
        verb: &'static str,
        remedy: fn(DropletId) -> Remedy,
    ) -> Advice {
        if !self.first().is_removable {
            return solution;
        }
        match self.only_droplet() {
            Some(id) => solution.or(verb, remedy(id)),
            None => solution.then(format!(", or {verb} them")),
        }
    }
}

fn run(command: &str) -> Advice {
    Advice::default().run(Remedy::command(command))
}
