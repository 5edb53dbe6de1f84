//! Finds programs that run now, but that nothing would start on a clone.

use std::collections::BTreeSet;

use super::data::database_product;
use super::facts::{Facts, Pm2Application, Process, Section};
use super::report::{Risk, SurveyReport, Topic};
use crate::model::cluster::short_list;

const MISSING_ON_CLONES: &str = "It would not run on a clone.";
const BY_HAND: Risk = Risk {
    topic: Topic::Starts,
    consequence: MISSING_ON_CLONES,
    remedy: "Run it as an enabled systemd service",
};
const NOT_ENABLED: Risk = Risk { remedy: "Enable it with `systemctl enable`", ..BY_HAND };
const NO_LINGERING: Risk = Risk { remedy: "Run `loginctl enable-linger` as its user", ..BY_HAND };
const PM2_NOT_RESTORED: Risk =
    Risk { remedy: "Run `pm2 startup` and `pm2 save` as that user", ..BY_HAND };
const PM2_UNSAVED: Risk = Risk { remedy: "Run `pm2 save` as that user", ..BY_HAND };
const PM2_STALE: Risk = Risk {
    topic: Topic::Starts,
    consequence: "A clone would start it, and it could take your application's port.",
    remedy: "Run `pm2 save --force` as that user",
};
const NO_RESTART_POLICY: Risk =
    Risk { remedy: "Give it the restart policy `unless-stopped`", ..BY_HAND };

/// Name prefixes of servers that belong to the machine or a login session, not the application.
const TOOLS: &str = "ssh systemd init dbus tmux screen SCREEN mosh gpg dirmngr keyboxd editor \
                     nvim emacs containerd docker snapd fail2ban exim master rpc chronyd \
                     multipathd lxd uuidd PM2 supervisord memcached";

/// Name prefixes of queue workers, which fetch their own work.
const QUEUE_WORKERS: &str = "celery [celery sidekiq queue:work rq dramatiq huey";
const RUNTIMES: &str = "python node ruby bundle php java dotnet bun deno";

/// How many starters of a unit are followed. Real chains are short, and the limit ends cycles.
const MAX_STARTER_DEPTH: usize = 3;

pub fn judge(facts: &Facts, is_queue_worker: bool, report: &mut SurveyReport) {
    judge_containers(facts, report);

    let mut programs: BTreeSet<&str> =
        facts.containers.iter().map(|container| container.name.as_str()).collect();
    if facts.finished.contains(&Section::Units) {
        judge_pm2(facts, report);
        for process in facts.processes.values() {
            if must_start(facts, process, is_queue_worker) {
                judge_process(facts, process, report);
                programs.insert(&process.name);
            }
        }
    }

    let sections = [Section::Processes, Section::Listeners, Section::Units, Section::Containers];
    report.require(Topic::Starts, facts, &sections);
    let programs = Vec::from_iter(programs);
    let seen = match programs[..] {
        [] => "found nothing that was started by hand".to_owned(),
        [only] => format!("{only} starts at boot"),
        [first, second] => format!("{first} and {second} start at boot"),
        _ => format!("{} start at boot", short_list(&programs, |name| *name)),
    };
    report.conclude(Topic::Starts, &seen);
}

/// Returns true if a process can run the user's code.
pub(super) fn is_application(facts: &Facts, process: &Process) -> bool {
    if is_named(process, TOOLS)
        || is_named(process, "nginx caddy haproxy")
        || database_product(process).is_some()
    {
        return false;
    }
    if process.is_in_container() || is_named(process, QUEUE_WORKERS) || has_own_unit(facts, process)
    {
        return true;
    }
    // The processes of a server share its socket, but the script names only one of them. So both
    // the process and its parent are checked.
    let is_server = facts
        .lineage(process)
        .take(2)
        .any(|relative| relative.is_server && relative.name == process.name);
    is_server || is_under_pm2(facts, process)
}

fn is_named(process: &Process, beginnings: &str) -> bool {
    beginnings.split(' ').any(|beginning| process.name.starts_with(beginning))
}

fn is_under_pm2(facts: &Facts, process: &Process) -> bool {
    facts.lineage(process).any(|ancestor| ancestor.name == "PM2")
}

fn has_own_unit(facts: &Facts, process: &Process) -> bool {
    let Some(service) = process.service() else { return false };
    let is_agent = matches!(service, "do-agent.service" | "droplet-agent.service")
        || service.starts_with("snap.");
    !is_agent && facts.units.get(service).is_some_and(|unit| unit.is_own)
}

fn must_start(facts: &Facts, process: &Process, is_queue_worker: bool) -> bool {
    if process.is_in_container() || is_named(process, TOOLS) {
        return false;
    }
    process.is_server
        || is_named(process, QUEUE_WORKERS)
        || (is_queue_worker && is_named(process, RUNTIMES))
        || has_own_unit(facts, process)
        || is_under_pm2(facts, process)
}

fn judge_process(facts: &Facts, process: &Process, report: &mut SurveyReport) {
    if is_under_pm2(facts, process) {
        return;
    }

    let Some(service) = process.service() else {
        judge_started_by_hand(facts, &process.name, report);
        return;
    };
    let is_user_service = process.cgroup.contains("/user@");
    if is_user_service {
        if !facts.lingering_users.contains(&process.user) {
            report.add(&NO_LINGERING, format!("{service} only starts when its user logs in"));
        }
    } else if !starts_at_boot(facts, service, MAX_STARTER_DEPTH) {
        report.add(&NOT_ENABLED, format!("{service} runs, but is not enabled"));
    }
}

/// Reports where pm2 would not restore what it runs now. Each user has a separate pm2 and list.
fn judge_pm2(facts: &Facts, report: &mut SurveyReport) {
    for (pid, pm2) in &facts.pm2_daemons {
        let Some(daemon) = facts.processes.get(pid) else { continue };
        if pm2.is_restored || daemon.is_in_container() {
            continue;
        }
        // A service can also start the applications from a file, without a saved list.
        let has_service =
            daemon.service().is_some_and(|service| facts.enabled_services.contains(service));
        // Every pm2 command leaves a daemon running, so only one with applications matters.
        let has_applications = facts.processes.values().any(|process| process.parent == *pid);
        if has_applications && !has_service {
            let user = &pm2.user;
            let evidence = format!("pm2 does not restore its applications at boot for {user}");
            report.add(&PM2_NOT_RESTORED, evidence);
        }
    }

    for application in &facts.unsaved_applications {
        let Pm2Application { user, name } = application;
        let problem = if facts.stale_applications.contains(application) {
            "has saved it with another path"
        } else {
            "has not saved it"
        };
        report.add(&PM2_UNSAVED, format!("pm2 runs {name} for {user}, but {problem}"));
    }
    for application in &facts.stale_applications {
        if !facts.unsaved_applications.contains(application) {
            let Pm2Application { user, name } = application;
            report.add(&PM2_STALE, format!("pm2 has saved {name} for {user}, but does not run it"));
        }
    }
}

fn judge_started_by_hand(facts: &Facts, name: &str, report: &mut SurveyReport) {
    if facts.enabled_services.contains(&format!("{name}.service")) {
        return;
    }
    match facts.boot_scripts.first() {
        Some(script) => {
            let reason = format!("{name} was started by hand, but {script} may start it at boot");
            report.add_gap(Topic::Starts, &reason, "Reboot the droplet to find out");
        }
        None => report.add(&BY_HAND, format!("{name} was started by hand")),
    }
}

/// Returns true if a unit or one of its starters is enabled. The script only describes services and
/// sockets, so an unknown unit is a target or a timer, and counts as enabled.
fn starts_at_boot(facts: &Facts, name: &str, depth: usize) -> bool {
    let Some(unit) = facts.units.get(name) else { return true };
    if unit.is_enabled {
        return true;
    }
    depth > 0 && unit.starters.iter().any(|starter| starts_at_boot(facts, starter, depth - 1))
}

fn judge_containers(facts: &Facts, report: &mut SurveyReport) {
    if facts.containers.is_empty() || facts.has_unit_for_containers {
        return;
    }
    for container in &facts.containers {
        if !container.restarts {
            report.add(
                &NO_RESTART_POLICY,
                format!("the container {} does not restart at boot", container.name),
            );
        }
    }
    // With only `docker.socket` enabled, Docker would not start until someone runs a command.
    if facts.units.get("docker.service").is_some_and(|unit| !unit.is_enabled) {
        report.add(&NOT_ENABLED, "docker.service runs, but is not enabled".to_owned());
    }
}
