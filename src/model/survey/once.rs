//! Finds what must exist only once: scheduled jobs, the identity of a VPN, and first-boot scripts.

use super::facts::{Facts, Process, Section};
use super::report::{Risk, SurveyReport, Topic};
use crate::util::amount::plural;

const JOB: Risk = Risk {
    topic: Topic::RunsOnce,
    consequence: "Each clone would run the same jobs again.",
    remedy: "Limit them to this droplet's host name",
};
const IDENTITY: Risk = Risk {
    topic: Topic::RunsOnce,
    consequence: "Each clone would connect as this droplet, and take its traffic.",
    remedy: "Limit its service to this droplet's host name",
};
const FIRST_BOOT: Risk = Risk {
    topic: Topic::RunsOnce,
    consequence: "Each clone would run it, which can reset passwords and sites.",
    remedy: "Remove the script",
};

const SCHEDULERS: [&str; 8] = [
    "celery-beat",
    "schedule:work",
    "airflow-scheduler",
    "apscheduler",
    "clockwork",
    "rqscheduler",
    "supercronic",
    "ofelia",
];
const TUNNELS: [&str; 9] = [
    "tailscaled",
    "zerotier-one",
    "openvpn",
    "cloudflared",
    "ngrok",
    "frpc",
    "nebula",
    "netbird",
    "autossh",
];

/// Name prefixes of the jobs and scripts that installers create outside of any package.
const INSTALLED_FILES: [&str; 7] = [
    "snap.",
    "do-agent",
    "droplet-agent",
    "machine_id",
    "popularity-contest",
    "netdata",
    "cloudflared-update",
];

pub fn judge(facts: &Facts, report: &mut SurveyReport) {
    find_jobs(facts, report);
    find_identities(facts, report);
    for script in &facts.first_boot_scripts {
        if !is_from_installer(script) {
            report.add(&FIRST_BOOT, format!("{script} runs on every new droplet"));
        }
    }

    report.require(Topic::RunsOnce, facts, &[Section::Processes, Section::Jobs]);
    report.conclude(Topic::RunsOnce, "found no job or VPN that clones would repeat");
}

fn find_jobs(facts: &Facts, report: &mut SurveyReport) {
    for table in &facts.cron_tables {
        if table.jobs > 0 && !is_from_installer(&table.path) {
            report.add(&JOB, format!("{} has {}", table.path, plural(table.jobs, "cron job")));
        }
    }

    for timer in &facts.timers {
        let service = timer.replace(".timer", ".service");
        let is_limited =
            facts.units_for_one_host.contains(timer) || facts.units_for_one_host.contains(&service);
        if !is_limited && !is_from_installer(timer) {
            report.add(&JOB, format!("{timer} is enabled"));
        }
    }

    for process in unlimited_processes(facts) {
        let name = process.name.as_str();
        if SCHEDULERS.contains(&name) {
            report.add(&JOB, format!("the scheduler {name} runs here"));
        } else if matches!(name, "cron" | "crond")
            && let Some(container) = facts.container_of(process)
        {
            report.add(&JOB, format!("cron runs in the container {}", container.name));
        }
    }
}

fn find_identities(facts: &Facts, report: &mut SurveyReport) {
    for key in &facts.vpn_keys {
        if !facts.units_for_one_host.contains(&key.service) {
            report.add(&IDENTITY, format!("{} has the key of a VPN", key.path));
        }
    }
    for process in unlimited_processes(facts) {
        let is_named_by_key =
            facts.vpn_keys.iter().any(|key| key.service.starts_with(&process.name));
        if TUNNELS.contains(&process.name.as_str()) && !is_named_by_key {
            report.add(&IDENTITY, format!("{} keeps a tunnel open", process.name));
        }
    }
}

/// Returns the processes whose service is not limited to one host.
fn unlimited_processes(facts: &Facts) -> impl Iterator<Item = &Process> {
    let is_limited = |service: &str| facts.units_for_one_host.contains(service);
    facts.processes.values().filter(move |process| !process.service().is_some_and(is_limited))
}

fn is_from_installer(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path);
    INSTALLED_FILES.iter().any(|beginning| name.starts_with(beginning))
}
