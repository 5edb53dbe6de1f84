//! The words of findings: problem, consequence and solution. The same finding on many droplets
//! takes one line.

use std::mem::discriminant;

use super::{Finding, FindingKind, Level};
use crate::model::cluster::{
    DropletId, LoadBalancer, StuckDrain, dollars, format_duration, format_time_left, plural,
    short_list,
};
use crate::util::advice;

/// What stands before a problem that has ended, and before that of a droplet that was deleted.
pub const RESOLVED: &str = "Resolved";
pub const GONE: &str = "Gone with the droplet";

/// The same finding on one or more droplets. Never empty.
#[derive(Debug)]
pub struct FindingGroup<'a>(pub(super) Vec<&'a Finding>);

/// Groups droplets with the same finding and solution, in the order of the first one.
pub fn group_findings<'a>(
    findings: impl IntoIterator<Item = &'a Finding>,
) -> Vec<FindingGroup<'a>> {
    let mut groups: Vec<FindingGroup> = Vec::new();
    for finding in findings {
        match groups.iter_mut().find(|group| belong_together(group.first(), finding)) {
            Some(FindingGroup(members)) => members.push(finding),
            None => groups.push(FindingGroup(vec![finding])),
        }
    }
    groups
}

/// Returns the end of a sentence about errors that may be those of a version.
pub(super) fn after_release(version: Option<&str>) -> String {
    version.map(|version| format!(" after the release of {version}")).unwrap_or_default()
}

/// Returns true if one line can describe both findings and their solution.
fn belong_together(first: &Finding, other: &Finding) -> bool {
    let are_about_droplets = first.droplet.is_some() && other.droplet.is_some();
    let is_same_problem = match first.kind {
        // Each reason has its own text.
        FindingKind::NotDrained(_) => first.kind == other.kind,
        _ => discriminant(&first.kind) == discriminant(&other.kind),
    };
    let is_same_solution = first.is_removable == other.is_removable
        && first.command.is_some() == other.command.is_some();
    are_about_droplets && is_same_problem && is_same_solution
}

impl FindingGroup<'_> {
    /// Returns the finding that stands for the whole group.
    pub(super) fn first(&self) -> &Finding {
        self.findings()[0]
    }

    pub(crate) fn only_droplet(&self) -> Option<DropletId> {
        if let [only] = self.findings() { only.droplet } else { None }
    }

    pub fn level(&self) -> Level {
        self.first().level()
    }

    pub fn findings(&self) -> &[&Finding] {
        &self.0
    }

    /// Describes the problem and the solution in one line.
    pub fn text(&self) -> String {
        match self.short_solution().as_str() {
            "" => self.what(),
            solution => format!("{}: {solution}", self.what()),
        }
    }

    pub fn what(&self) -> String {
        match &self.first().kind {
            FindingKind::Problem(problem) => problem.what(),
            FindingKind::Release(found) => found.what(),
            FindingKind::TooManyDroplets { count, max, guests } => {
                let guests = match guests {
                    0 => String::new(),
                    _ => format!(" ({guests} of them not created by dropscale)"),
                };
                format!(
                    "the cluster has {}{guests}, more than the maximum of {max}",
                    plural(*count, "droplet")
                )
            }
            FindingKind::MassFailure(failure) => failure.to_string(),
            FindingKind::ServerErrors { percent, released } => {
                let after = after_release(released.as_deref());
                format!("{percent:.1}% of all responses are server errors{after}")
            }
            FindingKind::DuplicateName { name, count } => {
                format!("{count} droplets are named {name}")
            }
            FindingKind::DropletsOutsideCluster { droplets } => {
                format!(
                    "the load balancer has droplets outside the cluster ({})",
                    short_list(droplets, |id| *id)
                )
            }
            FindingKind::FirewallGap { name, protects_serving: false } => {
                format!("the firewall {name:?} protects the base droplet, but not its clones")
            }
            FindingKind::FirewallGap { name, .. } => {
                format!(
                    "the firewall {name:?} does not protect clones that are leaving the load \
                     balancer"
                )
            }
            FindingKind::FutureMarker { at } => {
                format!("ignoring a cooldown tag dated in the future ({at})")
            }
            FindingKind::InvalidBackoff { until } => {
                format!("ignoring a backoff that ends too late ({until})")
            }
            FindingKind::Paused { remaining } => {
                format!("autoscaling is paused for another {}", format_time_left(*remaining))
            }
            FindingKind::TemporaryLimits { limits, until } => {
                format!("other limits apply until {until}: {limits}")
            }
            FindingKind::NobodyScales { host, since, .. } => {
                let since = since.strftime("%a %Y-%m-%d %H:%M UTC");
                format!("nothing has scaled this cluster since {since} ({host})")
            }
            FindingKind::OtherLimits { host, limits: (min, max), own: (own_min, own_max) } => {
                format!(
                    "{host} keeps {min} to {max} droplets, and this machine {own_min} to {own_max}"
                )
            }
            FindingKind::Releasing { snapshot, new, all } => {
                format!(
                    "{snapshot} is being released: it runs on {new} of {}",
                    plural(*all, "clone")
                )
            }
            FindingKind::ScaledRepeatedly { times } => {
                format!("the cluster was scaled {times} times within its cooldown")
            }
            FindingKind::SeveralLocks { count } => {
                format!(
                    "{count} operations are starting simultaneously: one of them continues, the \
                     others stop"
                )
            }
            FindingKind::NoLiveSamples { error } => {
                format!("the fast path cannot read enough droplets over SSH ({error})")
            }
            _ => self.what_of_droplets(),
        }
    }

    pub(super) fn who(&self) -> String {
        match self.findings().len() {
            1 => self.first().name.clone(),
            count => format!(
                "{count} droplets ({})",
                short_list(self.findings(), |finding| finding.name.clone())
            ),
        }
    }

    fn what_of_droplets(&self) -> String {
        let who = self.who();
        let is = self.number("is", "are");
        let was = self.number("was", "were");
        let cost = self.cost();

        match &self.first().kind {
            FindingKind::DiskFull { percent } if self.findings().len() == 1 => {
                format!("the disk of {who} is {percent:.0}% full")
            }
            FindingKind::DiskFull { .. } => format!("the disks of {who} are nearly full"),
            FindingKind::LeftOut => {
                format!("a reboot or a rolling command was interrupted on {who}")
            }
            FindingKind::BeingCreated { since, usual } => {
                let usual = match usual {
                    Some(usual) => format!(", usually {}", format_duration(*usual)),
                    None => String::new(),
                };
                format!("{who} {is} being created ({} so far{usual})", format_duration(*since))
            }
            FindingKind::Finishing { since } => {
                format!(
                    "{who} {is} finishing {} jobs ({} so far)",
                    self.number("its", "their"),
                    format_duration(*since)
                )
            }
            FindingKind::Drained => {
                format!("{who} {} no jobs left, and can be removed", self.number("has", "have"))
            }
            FindingKind::NotDrained(why) => {
                format!("{who} did not drain and {is} still billed{cost}, because {why}")
            }
            FindingKind::PartlyCreated => {
                format!("{who} {is} only partly created and {is} being billed{cost}")
            }
            FindingKind::PartlyRemoved => {
                format!("{who} {is} only partly removed and {is} still billed{cost}")
            }
            FindingKind::ForeignOperationTag { .. } => {
                let has = self.number("has", "have");
                let them = self.number("it", "them");
                format!("{who} {has} the tag of an operation, but dropscale did not create {them}")
            }
            FindingKind::FailsCheck => {
                format!("{who} {} `clone.check`", self.number("fails", "fail"))
            }
            FindingKind::Off => format!("{who} {is} off and still billed{cost}"),
            FindingKind::NeverActive => format!("{who} {is} still not active{cost}"),
            FindingKind::Detached | FindingKind::DetachedTogether => {
                format!("{who} {is} not behind the load balancer and still billed{cost}")
            }
            FindingKind::TakenOut => format!("{who} {was} taken out of the load balancer{cost}"),
            FindingKind::Outdated => {
                format!("{who} {} another version than the one in use", self.number("runs", "run"))
            }
            FindingKind::BaseNotReplaced => format!("{who} was not replaced by the last release"),
            FindingKind::Untagged { tag } => {
                format!("{who} {} the cluster's tag {tag:?}", self.number("lacks", "lack"))
            }
            FindingKind::Unhealthy => {
                format!("{who} {} the load balancer's health check", self.number("fails", "fail"))
            }
            FindingKind::NoMetrics { silent_for: Some(time) } if self.findings().len() == 1 => {
                format!("{who} has sent no metrics for {}", format_duration(*time))
            }
            FindingKind::NoMetrics { .. } => {
                format!("{who} {} no metrics", self.number("sends", "send"))
            }
            FindingKind::Guest => {
                format!("{who} {was} not created by dropscale and will not be changed{cost}")
            }
            // `what` describes the findings about the whole cluster.
            _ => who,
        }
    }

    /// Describes what follows from the problem. Empty if the problem says it.
    pub fn consequence(&self) -> &'static str {
        match &self.first().kind {
            FindingKind::Problem(problem) => problem.consequence(),
            FindingKind::Release(found) => found.consequence(),
            FindingKind::DetachedTogether => {
                "They get no requests. Terraform does this with `droplet_ids`, but not with \
                 `droplet_tag`."
            }
            FindingKind::TooManyDroplets { .. } => {
                "Autoscaling removes clones until the maximum is reached."
            }
            FindingKind::MassFailure(_) => "Autoscaling removes nothing until it passes.",
            FindingKind::NoLiveSamples { .. } => {
                "Scaling by the metrics of DigitalOcean continues."
            }
            FindingKind::ServerErrors { .. } => "Requests of users fail.",
            FindingKind::DiskFull { .. } => "Writing will fail soon.",
            FindingKind::LeftOut => "The reboot or the command may have run, and is not repeated.",
            FindingKind::DuplicateName { .. } => "Commands need an ID to tell them apart.",
            FindingKind::DropletsOutsideCluster { .. } => {
                "They get requests, but are neither counted nor measured."
            }
            FindingKind::FirewallGap { protects_serving: true, .. } => {
                "A clone still runs while its connections end."
            }
            FindingKind::FirewallGap { .. } => {
                "Everything that listens on a clone can be reached from the internet."
            }
            FindingKind::FutureMarker { .. } | FindingKind::InvalidBackoff { .. } => {
                "A machine that manages this cluster has a wrong clock."
            }
            FindingKind::BeingCreated { .. } => {
                "Restoring a large snapshot takes up to half an hour. Autoscaling or the next \
                 command will continue."
            }
            FindingKind::PartlyCreated | FindingKind::PartlyRemoved => {
                "An operation was interrupted."
            }
            FindingKind::Finishing { .. } | FindingKind::Drained => {
                "Autoscaling or `dropscale doctor --fix` continues the removal."
            }
            FindingKind::NotDrained(StuckDrain::Fails) => {
                "Autoscaling removes no other clone meanwhile, unless a single clone is stuck and \
                 also fails `clone.check`. `dropscale doctor --fix` shows the error."
            }
            FindingKind::NotDrained(StuckDrain::TimedOut) => {
                "Autoscaling removes no other clone meanwhile, unless a single clone is stuck and \
                 also fails `clone.check`."
            }
            FindingKind::NotDrained(_) => "Autoscaling removes no other clone meanwhile.",
            FindingKind::ForeignOperationTag { .. } => "dropscale ignores the tag.",
            FindingKind::Off
            | FindingKind::NeverActive
            | FindingKind::Detached
            | FindingKind::Unhealthy => {
                self.number("It gets no requests.", "They get no requests.")
            }
            FindingKind::TakenOut if self.first().command.is_none() => {
                "A base droplet must not be deleted. Once it is corrected, `dropscale deploy` lets \
                 it return."
            }
            FindingKind::TakenOut => {
                self.number("Autoscaling does not remove it.", "Autoscaling does not remove them.")
            }
            FindingKind::BaseNotReplaced => "It may run another version than the clones.",
            FindingKind::Untagged { .. } => {
                "Droplets without the tag get requests, but do not count as serving."
            }
            FindingKind::NoMetrics { .. } => "Missing data prevents scaling down.",
            _ => "",
        }
    }

    /// Describes what to do, with all commands. Empty if there is nothing to do.
    pub fn solution(&self) -> String {
        let finding = self.first();
        let solution = self.short_solution();
        match (&finding.kind, &finding.command) {
            (FindingKind::NoMetrics { .. }, _) => self.with_command(&solution),
            (FindingKind::Unhealthy | FindingKind::MassFailure(_), Some(check)) => {
                format!(
                    "{solution}. `{check}` must succeed, for HTTP with a 2xx status. {}",
                    LoadBalancer::FIREWALL_ADVICE
                )
            }
            _ => solution,
        }
    }

    /// Describes what to do, without the commands to run on the droplet itself. They do not fit a
    /// line.
    fn short_solution(&self) -> String {
        let has_command = self.first().command.is_some();
        match &self.first().kind {
            FindingKind::Problem(problem) => problem.solution(),
            FindingKind::Release(found) => found.solution(self.first().command.as_deref()),
            FindingKind::TooManyDroplets { count, .. } => {
                format!("to keep them, set `max = {count}` in the configuration")
            }
            FindingKind::MassFailure(_) if !has_command => {
                "correct `clone.check`, or the droplets. If all fail, a new clone included, only a \
                 metric adds more"
                    .to_owned()
            }
            FindingKind::MassFailure(_) => {
                "correct the load balancer's settings, or the servers".to_owned()
            }
            FindingKind::DuplicateName { .. } => "rename all but one with `doctl compute \
                                                  droplet-action rename ID --droplet-name NAME`"
                .to_owned(),
            FindingKind::DropletsOutsideCluster { .. } => {
                self.with_command("detach them, or tag them")
            }
            FindingKind::FirewallGap { .. } => self.with_command("attach it to their tag"),
            FindingKind::FutureMarker { .. } | FindingKind::InvalidBackoff { .. } => {
                "run `sudo timedatectl set-ntp true` on the machine that wrote it, then `dropscale \
                 doctor --fix`"
                    .to_owned()
            }
            FindingKind::NobodyScales { has_stopped: true, .. } => {
                "to scale automatically, run `dropscale auto --watch`".to_owned()
            }
            FindingKind::NobodyScales { host, .. } => {
                format!("check `dropscale auto --watch` on {host}")
            }
            FindingKind::ServerErrors { released: Some(_), .. } => {
                let command = self.first().command.as_deref().unwrap_or("dropscale rollback");
                format!("to roll back, run `{command}`")
            }
            FindingKind::ServerErrors { .. } => {
                "find the cause with `dropscale logs --summary`".to_owned()
            }
            FindingKind::OtherLimits { .. } => {
                "use the same `min` and `max` on both machines".to_owned()
            }
            FindingKind::Paused { .. } => "run `dropscale resume` to end the pause".to_owned(),
            FindingKind::TemporaryLimits { .. } => {
                "run `dropscale limits --end` to end them now".to_owned()
            }
            FindingKind::NoLiveSamples { .. } => {
                "check that `dropscale top` works for this user".to_owned()
            }
            _ => self.solution_for_droplets(),
        }
    }

    fn solution_for_droplets(&self) -> String {
        let them = self.number("it", "them");
        let has_command = self.first().command.is_some();

        match &self.first().kind {
            // A droplet that may run a rejected version gets no command that puts it back.
            kind if kind.is_out_of_service() && !has_command => {
                let runs = self.number("it runs", "they run");
                self.or_remove(&format!(
                    "leave {them} out of service while {runs} a version that is not in use"
                ))
            }
            FindingKind::DetachedTogether => {
                "put them back with `dropscale attach --all`".to_owned()
            }
            FindingKind::NotDrained(StuckDrain::Kept) => {
                self.with_command("start the workers again, and end the removal")
            }
            FindingKind::NotDrained(_) => self.with_command(&format!(
                "check the command and the jobs, or give the jobs up by powering {them} off"
            )),
            FindingKind::DiskFull { .. } => self.with_command("free some space"),
            FindingKind::LeftOut => format!("run `dropscale doctor --fix` to put {them} back"),
            FindingKind::PartlyCreated | FindingKind::PartlyRemoved => {
                format!("run `dropscale doctor --fix` to finish or remove {them}")
            }
            FindingKind::ForeignOperationTag { .. } => self.with_command("delete the tag"),
            FindingKind::Off => self.or_remove(&self.with_command(&format!("power {them} on"))),
            FindingKind::NeverActive => {
                self.or_replace(&format!("check {them} at https://cloud.digitalocean.com/droplets"))
            }
            // It may be the base droplet, whose update nothing shows until its release starts.
            FindingKind::Detached if !self.first().is_removable => {
                let holds = self.number("it holds", "they hold");
                self.with_command(&format!("unless {holds} an untried update, put {them} back"))
            }
            FindingKind::Detached => {
                self.or_remove(&self.with_command(&format!("put {them} back")))
            }
            FindingKind::Outdated => {
                format!(
                    "run `{}` to replace {them}",
                    self.first().command.as_deref().unwrap_or("dropscale deploy")
                )
            }
            FindingKind::TakenOut => {
                self.or_replace(&self.with_command(&format!("put {them} back")))
            }
            FindingKind::BaseNotReplaced if !has_command => "update it by hand".to_owned(),
            FindingKind::BaseNotReplaced => self.with_command("let a clone take its place"),
            FindingKind::Untagged { .. } => self.with_command("add the tag"),
            FindingKind::FailsCheck => {
                self.or_replace(&format!("check {them} with `dropscale ssh`"))
            }
            FindingKind::Unhealthy => {
                self.or_replace(self.number("check its server", "check their servers"))
            }
            FindingKind::NoMetrics { silent_for: Some(_) } => {
                format!("restart the metrics agent on {them}")
            }
            FindingKind::NoMetrics { silent_for: None } => {
                format!("install the metrics agent on {them}")
            }
            FindingKind::Guest => self.with_command(&format!("let dropscale manage {them}")),
            _ => String::new(),
        }
    }

    /// Adds the command for the first droplet.
    fn with_command(&self, solution: &str) -> String {
        let Some(command) = &self.first().command else { return solution.to_owned() };
        format!("{solution}{} `{command}`", self.number(" with", ", starting with"))
    }

    fn or_remove(&self, solution: &str) -> String {
        self.or_else(solution, "remove", "down")
    }

    /// For sick clones, whose place the cluster may still need.
    fn or_replace(&self, solution: &str) -> String {
        self.or_else(solution, "replace", "replace")
    }

    fn or_else(&self, solution: &str, verb: &str, command: &str) -> String {
        if !self.first().is_removable {
            return solution.to_owned();
        }
        let [only] = self.findings() else { return format!("{solution}, or {verb} them") };

        // The next clone gets the name of one that was removed.
        let clone = match only.droplet {
            Some(id) => id.to_string(),
            None => only.name.clone(),
        };
        format!("{solution}, or {verb} it with `{}`", advice::command([command, &clone]))
    }

    pub(super) fn number(&self, one: &'static str, many: &'static str) -> &'static str {
        if self.findings().len() == 1 { one } else { many }
    }

    /// What the droplets cost together: ` ($24/mo)`.
    fn cost(&self) -> String {
        let known: Vec<f64> = self.findings().iter().filter_map(|finding| finding.price).collect();
        let at_least = if known.len() < self.findings().len() { "at least " } else { "" };
        if known.is_empty() {
            String::new()
        } else {
            format!(" ({at_least}{}/mo)", dollars(known.iter().sum()))
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::model::cluster::{Droplet, Problem};

    fn findings(kind: &FindingKind, droplets: std::ops::RangeInclusive<u64>) -> Vec<Finding> {
        let finding = |id| Finding {
            command: kind.is_out_of_service().then(|| "on".to_owned()),
            ..Finding::for_droplet(
                kind.clone(),
                &Droplet::example(id, &format!("web{id:03}")),
                true,
            )
        };
        droplets.map(finding).collect()
    }

    #[test]
    fn the_same_finding_on_many_droplets_takes_one_line() {
        let mut all = findings(&FindingKind::Off, 1..=1000);
        all.extend(findings(&FindingKind::NoMetrics { silent_for: None }, 1001..=1001));
        let texts: Vec<String> = group_findings(&all).iter().map(FindingGroup::text).collect();
        assert_eq!(
            texts,
            [
                "1000 droplets (web001, web002 … web1000) are off and still billed ($12000/mo): \
                 power them on, starting with `on`, or remove them",
                "web1001 sends no metrics: install the metrics agent on it",
            ]
        );
        let command = |finding: Finding| Finding {
            command: Some(format!("adopt {}", finding.name)),
            ..finding
        };
        let guests: Vec<Finding> =
            findings(&FindingKind::Guest, 4..=5).into_iter().map(command).collect();
        assert_eq!(
            group_findings(&guests)[0].text(),
            "2 droplets (web004, web005) were not created by dropscale and will not be changed \
             ($24/mo): let dropscale manage them, starting with `adopt web004`"
        );
    }

    #[test]
    fn droplets_that_dropscale_cannot_remove_get_their_own_line() {
        let mut all = findings(&FindingKind::Off, 1..=3);
        all[0].is_removable = false;
        let texts: Vec<String> = group_findings(&all).iter().map(FindingGroup::text).collect();
        assert_eq!(
            texts,
            [
                "web001 is off and still billed ($12/mo): power it on with `on`",
                "2 droplets (web002, web003) are off and still billed ($24/mo): power them on, \
                 starting with `on`, or remove them",
            ]
        );
    }

    #[test]
    fn a_finding_is_recognised_when_its_numbers_change() {
        let silent = |minutes: u64| FindingKind::NoMetrics {
            silent_for: Some(Duration::from_secs(minutes * 60)),
        };
        let [first, later, other] = [(silent(12), 1), (silent(13), 1), (silent(12), 2)]
            .map(|(kind, id)| findings(&kind, id..=id).remove(0).key());
        assert_eq!(first, later);
        assert_ne!(first, other);
        let unread = |source: &str| {
            let problem = Problem::MetricsUnread {
                sources: vec![source.to_owned()],
                error: source.to_owned(),
            };
            Finding::for_cluster(FindingKind::Problem(problem)).key()
        };
        assert_eq!(unread("web001"), unread("web002"));
    }
}
